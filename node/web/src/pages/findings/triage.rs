//! The form for a decision on selected findings, or for a message to their teams.
//!
//! A list posts its selection to this page. A link selects everything that matches `filter`.

use crate::client::encode;
use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::pages::notifications::endpoint_choices;
use crate::{BASE, links, parse};
use http::StatusCode;
use jiff::civil::Date;
use jiff::{SignedDuration, Timestamp};
use kedge_api::kedge::decisions::{
    CreateDecision, DecisionAction, DecisionPreviewRequest, DecisionRequest, DecisionScope,
    DecisionStatus, JUSTIFICATIONS, PreviewDecision, Selection,
};
use kedge_api::kedge::triage::{NotifyRequest, NotifyResult, NotifyTeams};
use minijinja::context;
use minijinja::value::Serde;
use std::collections::BTreeMap;

/// The value of `kind` that sends messages. Every other value is the action of a decision.
const NOTIFY: &str = "notify";

/// The parameters of the page's URL.
const PARAMETERS: [&str; 4] = ["filter", "kind", "scope", "from"];

/// The fields that determine the preview.
struct Draft {
    selection: Selection,
    /// `None` notifies the teams.
    action: Option<DecisionAction>,
    scope: DecisionScope,
    /// The vulnerability or image whose page the visitor came from. Empty for the Findings page.
    from: String,
}

impl Draft {
    fn read(visit: &Visit, form: Option<&Form>) -> Result<Self, PageError> {
        // An ignored filter would widen the selection to all findings.
        let mut names = visit.parameters().keys();
        if let Some(name) = names.find(|name| !PARAMETERS.contains(&name.as_str())) {
            return Err(PageError::invalid(&format!(
                "The triage page has no parameter '{name}'. Select the findings on the Findings \
                 page, or pass URL-encoded filters in 'filter', as in filter=team%3Dpayments."
            )));
        }
        let field = |name: &str| match form {
            Some(form) => form.optional(name),
            None => visit.query_text(name),
        };
        let mut rows = Vec::new();
        if let Some(form) = form.filter(|form| !form.is_checked("all")) {
            rows.extend(form.all("row").map(str::to_owned));
            // The API reads an empty list as all rows.
            if rows.is_empty() {
                return Err(PageError::invalid("No row is selected. Go back and select a row."));
            }
        }
        let action = match field("kind").as_deref() {
            None => Some(DecisionAction::Accept),
            Some(NOTIFY) => None,
            Some(kind) => Some(parse::variant("kind", kind)?),
        };
        let scope = field("scope").map(|scope| parse::variant("scope", &scope)).transpose()?;
        Ok(Self {
            selection: Selection { filter: field("filter").unwrap_or_default(), rows },
            action,
            scope: scope.unwrap_or(DecisionScope::Repository),
            from: field("from").unwrap_or_default(),
        })
    }

    /// Returns the path of the list that the selection came from.
    fn list(&self, done: &str) -> String {
        let (path, mut query) = match self.from.as_str() {
            "" => ("/findings".to_owned(), links::parse_query(&self.selection.filter)),
            digest if digest.starts_with("sha256:") => {
                (format!("/images/{}/vulnerabilities", encode(digest)), BTreeMap::new())
            }
            id => (format!("/vulnerabilities/{}", encode(id)), BTreeMap::new()),
        };
        query.insert("done".to_owned(), done.to_owned());
        links::place(&path, &query)
    }
}

/// Returns the teams that a message about the selection would reach.
pub(crate) async fn recipients(
    visit: &Visit,
    selection: Selection,
) -> Result<NotifyResult, PageError> {
    let body = NotifyRequest { selection, note: String::new(), dry_run: true };
    visit.client.call(NotifyTeams { body }).await
}

/// Returns the expiry time that the macro `expiry_field` submitted.
pub(crate) fn expiry(form: &Form) -> Result<Option<String>, PageError> {
    match form.text("expiry") {
        "never" => Ok(None),
        "keep" => Ok(form.optional("current_expiry")),
        "date" => match form.text("date").parse::<Date>() {
            Ok(date) => Ok(Some(format!("{date}T23:59:59Z"))),
            Err(_) => Err(PageError::invalid("Enter the expiry date as YYYY-MM-DD.")),
        },
        days => {
            let days: u16 = parse::number("expiry", days)?;
            let end = Timestamp::now() + SignedDuration::from_hours(24 * i64::from(days));
            Ok(Some(end.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()))
        }
    }
}

async fn preview(visit: &Visit, draft: &Draft) -> Content {
    let selection = draft.selection.clone();
    let Some(action) = draft.action else {
        let recipients = recipients(visit, selection).await?;
        return Ok(context! { recipients => Serde(recipients) });
    };
    let body = DecisionPreviewRequest { selection, action, scope: Some(draft.scope) };
    let preview = visit.client.call(PreviewDecision { body }).await?;
    Ok(context! { preview => Serde(preview) })
}

pub(crate) async fn show(visit: Visit) -> Content {
    let draft = Draft::read(&visit, visit.form())?;
    let result = match preview(&visit, &draft).await {
        // Keep the form on the page, with the visitor's text.
        Err(PageError::Rejected { message, .. }) => context! { rejection => message },
        result => result?,
    };
    let endpoints = match draft.action == Some(DecisionAction::Ticket) {
        true => endpoint_choices(&visit).await?,
        false => None,
    };
    Ok(context! {
        kind => draft.action.map_or(NOTIFY, DecisionAction::as_str),
        scope => draft.scope.as_str(),
        origin => draft.from.as_str(),
        back => format!("{BASE}{}", draft.list("")),
        filter_text => draft.selection.filter.as_str(),
        rows => Serde(&draft.selection.rows),
        justifications => Serde(JUSTIFICATIONS),
        endpoints,
        ..result
    })
}

async fn notify(visit: &Visit, draft: &Draft, form: &Form) -> Result<String, PageError> {
    let (selection, note) = (draft.selection.clone(), form.text("reason").to_owned());
    let body = NotifyRequest { selection, note, dry_run: false };
    let result = visit.client.call(NotifyTeams { body }).await?;
    match result.teams.iter().filter(|team| !team.endpoints.is_empty()).count() {
        0 => {
            let text = "No message was sent, because no selected team has an enabled endpoint.";
            Err(PageError::new(StatusCode::CONFLICT, text))
        }
        count => Ok(draft.list(&format!("notified-{count}"))),
    }
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let draft = Draft::read(&visit, Some(&form))?;
    if form.action() != "confirm" {
        return Err(PageError::Draft);
    }
    let Some(action) = draft.action else { return notify(&visit, &draft, &form).await };
    // Without JavaScript, the visitor can change the scope without seeing its preview.
    if form.text("shown_scope") != draft.scope.as_str() {
        let text = "The scope has changed. Check the new preview, then submit the form again.";
        return Err(PageError::new(StatusCode::CONFLICT, text));
    }
    if form.is_checked("has_exploited") && !form.is_checked("exploited") {
        let text = "Confirm the known exploited findings, or remove them from the selection.";
        return Err(PageError::invalid(text));
    }

    let field = |name: &str, owner| form.optional(name).filter(|_| action == owner);
    let body = DecisionRequest {
        selection: draft.selection.clone(),
        action,
        scope: Some(draft.scope),
        reason: form.text("reason").to_owned(),
        expires_at: expiry(&form)?,
        justification: field("justification", DecisionAction::NotAffected),
        assignee: field("assignee", DecisionAction::Assign),
        endpoint: field("endpoint", DecisionAction::Ticket),
        preview: form.optional("preview"),
    };
    let decision = visit.client.call(CreateDecision { body }).await?;
    let done = if decision.status == DecisionStatus::Pending { "requested" } else { "decided" };
    Ok(draft.list(&format!("{done}-{}", decision.id)))
}
