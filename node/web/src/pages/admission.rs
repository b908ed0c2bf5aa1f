//! Admission webhooks: their setup, rules and decisions.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::pages::registries::names;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::join;
use kedge_api::anchore::events::{ListEvents, ListEventsQuery};
use kedge_api::kedge::admission::{
    AdmissionRule, AdmissionRules, AdmissionWebhook, DeleteAdmissionWebhook, GetAdmissionWebhook,
    KeyRotation, ListAdmissionWebhooks, ManifestOptions, PutAdmissionRegistration,
    PutAdmissionWebhook, PutWebhookQuery, RotateAdmissionKey,
};
use minijinja::context;
use minijinja::value::Serde;

/// Decisions per page.
const ROWS: u32 = 50;
/// How long a replaced key stays valid, unless the user revokes it.
const OLD_KEY_SECONDS: u32 = 3_600;

pub(crate) async fn show(visit: Visit) -> Content {
    // The API returns a key only once, so it is generated while rendering the page that displays it.
    let made = match visit.form().filter(|_| visit.is_draft()) {
        Some(form) => {
            let made = generate(&visit, form).await;
            Some(made.unwrap_or_else(|error| context! { error => error.value() }))
        }
        None => None,
    };
    let page = visit.page();
    let answer = visit.query("answer").unwrap_or_default();
    let query = ListEventsQuery {
        event_type: Some(format!("user.admission.{answer}")),
        page: Some(page),
        limit: Some(ROWS),
        ..Default::default()
    };
    let (decisions, webhooks) = join!(
        visit.client.call(ListEvents { query }),
        visit.client.call(ListAdmissionWebhooks {}),
    );
    let decisions = if_allowed(decisions)?;
    let has_next = decisions.as_ref().is_some_and(|page| page.next_page);
    let link = |page: u32| visit.link("page", &page.to_string());
    let webhooks = if_allowed(webhooks)?.map(|list| list.webhooks);
    let connections: Vec<_> = webhooks.iter().flatten().map(connection).collect();
    Ok(context! {
        made,
        connections,
        decisions => decisions.map(|page| Serde(page.results)),
        webhooks => webhooks.map(Serde),
        previous => (page > 1).then(|| link(page - 1)),
        next => has_next.then(|| link(page + 1)),
    })
}

/// Returns the initial values of the form that regenerates a webhook's configuration.
fn connection(webhook: &AdmissionWebhook) -> minijinja::Value {
    let options = ManifestOptions::of(webhook, "");
    let ca = STANDARD.decode(&options.ca_base64).unwrap_or_default();
    context! {
        url => options.url,
        fail_open => options.fail_open,
        ca => String::from_utf8_lossy(&ca).into_owned(),
        exempt => options.exempt.join(", "),
        agent => options.is_agent,
    }
}

/// Applies the form to `options`, which also has the settings that the form lacks.
fn manifest_options(form: &Form, options: ManifestOptions) -> Result<ManifestOptions, PageError> {
    let url = form.text("url").to_owned();
    if !url.starts_with("https://") {
        let text = "The URL must start with https://. Kubernetes calls webhooks over HTTPS only.";
        return Err(PageError::invalid(text));
    }

    let ca = form.text("ca");
    if ca.contains("PRIVATE KEY") || !(ca.is_empty() || ca.contains("-----BEGIN CERTIFICATE-----"))
    {
        return Err(PageError::invalid("Enter the CA certificate in PEM format, without a key."));
    }

    // Browsers change the line ends of a text area.
    let stored_ca = STANDARD.decode(&options.ca_base64).unwrap_or_default();
    let is_same_ca =
        String::from_utf8_lossy(&stored_ca).split_whitespace().eq(ca.split_whitespace());
    let options = ManifestOptions {
        url,
        is_agent: form.is_checked("agent"),
        ca_base64: if is_same_ca { options.ca_base64 } else { STANDARD.encode(ca) },
        fail_open: form.is_checked("fail_open"),
        exempt: names(form.text("exempt")),
        ..options
    };
    options.check().map_err(|text| PageError::invalid(&text))?;
    Ok(options)
}

async fn get(visit: &Visit, form: &Form) -> Result<AdmissionWebhook, PageError> {
    visit.client.call(GetAdmissionWebhook { webhook: form.text("webhook").to_owned() }).await
}

async fn put(
    visit: &Visit,
    form: &Form,
    body: AdmissionRules,
) -> Result<AdmissionWebhook, PageError> {
    let query = PutWebhookQuery { renew: (form.action() == "renew").then_some(true) };
    let webhook = form.text("webhook").to_owned();
    visit.client.call(PutAdmissionWebhook { webhook, query, body }).await
}

async fn create(visit: &Visit, form: &Form) -> Result<AdmissionWebhook, PageError> {
    let (mode, failed) = match form.text("mode") {
        "audit" => ("audit", "block"),
        "warn" => ("policy", "warn"),
        "block" => ("policy", "block"),
        _ => return Err(PageError::invalid("Select a mode.")),
    };

    let rule = AdmissionRule {
        name: "default".to_owned(),
        mode: Some(mode.to_owned()),
        failed: Some(failed.to_owned()),
        ..Default::default()
    };
    put(visit, form, AdmissionRules { rules: vec![rule], unmatched: "allow".to_owned() }).await
}

async fn renew(
    visit: &Visit,
    form: &Form,
    known: AdmissionWebhook,
) -> Result<AdmissionWebhook, PageError> {
    if form.is_checked("keep_old_key") {
        let body = KeyRotation { keep_old_key_seconds: OLD_KEY_SECONDS };
        return visit.client.call(RotateAdmissionKey { webhook: known.name, body }).await;
    }
    put(visit, form, AdmissionRules { rules: known.rules, unmatched: known.unmatched }).await
}

/// Creates a webhook or rotates its key, and returns its Kubernetes configuration.
async fn generate(visit: &Visit, form: &Form) -> Content {
    let known = if form.action() == "renew" { Some(get(visit, form).await?) } else { None };
    let stored = known.as_ref().map(|known| ManifestOptions::of(known, ""));
    let options = manifest_options(form, stored.unwrap_or_else(|| ManifestOptions::new("")))?;

    let webhook = match known {
        Some(known) => renew(visit, form, known).await?,
        None => create(visit, form).await?,
    };
    let manifest = options.manifest(&webhook);
    let calls_agent = options.calls_agent();

    // The key is shown only once, so a failure must not hide the configuration.
    let body = options.for_rules(&webhook.rules);
    let store = PutAdmissionRegistration { webhook: webhook.name.clone(), body };
    let is_stored = visit.client.call(store).await.is_ok();
    Ok(context! { name => webhook.name, manifest, calls_agent, is_stored })
}

async fn set_mode(visit: &Visit, form: &Form) -> Result<(), PageError> {
    let AdmissionWebhook { mut rules, unmatched, .. } = get(visit, form).await?;
    let rule = rules.iter_mut().find(|rule| rule.name == form.text("rule"));
    let rule = rule.ok_or_else(|| PageError::invalid("The rule no longer exists."))?;

    rule.mode = form.optional("mode").or(rule.mode.take());

    // The form has no field for unknown results, so an action that was not set separately follows.
    if let Some(failed) = form.optional("failed") {
        rule.unknown.take_if(|unknown| Some(&*unknown) == rule.failed.as_ref());
        rule.failed = Some(failed);
    }
    put(visit, form, AdmissionRules { rules, unmatched }).await.map(drop)
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let webhook = form.text("webhook").to_owned();
    match form.action() {
        "add" => {
            // The API would replace the rules of an existing webhook.
            let known = visit.client.call(ListAdmissionWebhooks {}).await?.webhooks;
            if known.iter().any(|known| known.name == webhook) {
                let text = format!("The webhook {webhook} already exists. Choose another name.");
                return Err(PageError::invalid(&text));
            }
            manifest_options(&form, ManifestOptions::new("")).and(Err(PageError::Draft))
        }
        "renew" => manifest_options(&form, ManifestOptions::new("")).and(Err(PageError::Draft)),
        "set-mode" => {
            set_mode(&visit, &form).await?;
            Ok("/admission?done=saved".to_owned())
        }
        "delete" => {
            visit.client.send(DeleteAdmissionWebhook { webhook }).await?;
            Ok("/admission?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
