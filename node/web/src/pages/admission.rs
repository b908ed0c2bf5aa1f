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
    ListAdmissionWebhooks, ManifestOptions, PutAdmissionWebhook, PutWebhookQuery, is_namespace,
};
use minijinja::context;
use minijinja::value::Serde;

/// Decisions per page.
const ROWS: u32 = 50;
/// Webhook timeout in the generated configuration, as in `kedgectl admission add`.
const TIMEOUT_S: u32 = 10;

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
    Ok(context! {
        made,
        decisions => decisions.map(|page| Serde(page.results)),
        webhooks => if_allowed(webhooks)?.map(|list| Serde(list.webhooks)),
        previous => (page > 1).then(|| link(page - 1)),
        next => has_next.then(|| link(page + 1)),
    })
}

fn manifest_options(form: &Form) -> Result<ManifestOptions, PageError> {
    let (url, exempt) = (form.text("url").to_owned(), names(form.text("exempt")));
    if !url.starts_with("https://") {
        let text = "The URL must start with https://. Kubernetes calls webhooks over HTTPS only.";
        return Err(PageError::invalid(text));
    }
    if let Some(name) = exempt.iter().find(|name| !is_namespace(name)) {
        return Err(PageError::invalid(&format!("'{name}' is not a valid namespace name.")));
    }
    let ca = form.text("ca");
    if !ca.is_empty() && !ca.contains("-----BEGIN CERTIFICATE-----") {
        return Err(PageError::invalid("The CA certificate must be in PEM format."));
    }
    Ok(ManifestOptions {
        url,
        is_agent: form.is_checked("agent"),
        ca_base64: STANDARD.encode(ca),
        timeout_s: TIMEOUT_S,
        fail_open: form.is_checked("fail_open"),
        exempt,
    })
}

async fn get(visit: &Visit, form: &Form) -> Result<AdmissionRules, PageError> {
    let webhook = form.text("webhook").to_owned();
    let stored = visit.client.call(GetAdmissionWebhook { webhook }).await?;
    Ok(AdmissionRules { rules: stored.rules, unmatched: stored.unmatched })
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

/// Creates a webhook or rotates its key, and returns its Kubernetes configuration.
async fn generate(visit: &Visit, form: &Form) -> Content {
    let options = manifest_options(form)?;
    let rules = if form.action() == "renew" {
        get(visit, form).await?
    } else {
        let (mode, failed) = match form.text("mode") {
            "audit" => ("audit", "block"),
            "warn" => ("policy", "warn"),
            "block" => ("policy", "block"),
            _ => return Err(PageError::invalid("Select a mode.")),
        };
        let (mode, failed) = (Some(mode.to_owned()), Some(failed.to_owned()));
        let rule = AdmissionRule { name: "default".to_owned(), mode, failed, ..Default::default() };
        AdmissionRules { rules: vec![rule], unmatched: "allow".to_owned() }
    };
    let webhook = put(visit, form, rules).await?;
    let manifest = options.manifest(&webhook);
    Ok(context! { name => webhook.name, manifest, calls_agent => options.calls_agent() })
}

async fn set_mode(visit: &Visit, form: &Form) -> Result<(), PageError> {
    let mut stored = get(visit, form).await?;
    let rule = stored.rules.iter_mut().find(|rule| rule.name == form.text("rule"));
    let rule = rule.ok_or_else(|| PageError::invalid("The rule no longer exists."))?;
    // An action for unknown results that was not set separately follows the new action.
    if rule.unknown == rule.failed {
        rule.unknown = None;
    }
    (rule.mode, rule.failed) = (form.optional("mode"), form.optional("failed"));
    put(visit, form, stored).await.map(drop)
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
            manifest_options(&form).and(Err(PageError::Draft))
        }
        "renew" => manifest_options(&form).and(Err(PageError::Draft)),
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
