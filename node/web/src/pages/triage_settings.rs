//! Remediation targets and the approval setting.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use crate::parse;
use kedge_api::kedge::triage::{GetTriageSettings, PutTriageSettings, TargetDays, TriageSettings};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let settings = visit.client.call(GetTriageSettings {}).await?;
    Ok(context! { settings => Serde(settings) })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let days = |name: &str| form.optional(name).map(|text| parse::number(name, &text)).transpose();
    let target_days = TargetDays {
        exploited: days("exploited")?,
        critical: days("critical")?,
        high: days("high")?,
        medium: days("medium")?,
        low: days("low")?,
    };
    let body =
        TriageSettings { target_days, require_approval: form.is_checked("require_approval") };
    visit.client.send(PutTriageSettings { body }).await?;
    Ok("/triage-settings?done=saved".to_owned())
}
