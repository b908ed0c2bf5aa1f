//! Remediation targets, exposure rules and the approval setting.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::parse;
use futures::try_join;
use kedge_api::kedge::finding_list::{ListFindings, ListFindingsQuery};
use kedge_api::kedge::triage::{
    ExposureSettings, GetExposureSettings, GetTriageSettings, PutExposureSettings,
    PutTriageSettings, TargetDays, TargetPreset, TriageSettings,
};
use minijinja::context;
use minijinja::value::Serde;

async fn overdue_count(visit: &Visit, preset: TargetPreset) -> Result<Option<u64>, PageError> {
    let query = ListFindingsQuery {
        overdue: Some(true),
        preset: Some(preset),
        limit: Some(0),
        ..ListFindingsQuery::default()
    };
    Ok(if_allowed(visit.client.call(ListFindings { query }).await)?.map(|page| page.finding_count))
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (settings, exposure, overdue_by_days, overdue_by_preset) = try_join!(
        visit.client.call(GetTriageSettings {}),
        visit.client.call(GetExposureSettings {}),
        overdue_count(&visit, TargetPreset::None),
        overdue_count(&visit, TargetPreset::Bod2604),
    )?;

    let rules: Vec<String> = exposure.rules.iter().map(ToString::to_string).collect();
    Ok(context! {
        settings => Serde(settings),
        has_preset => exposure.preset == TargetPreset::Bod2604,
        rules => rules.join("\n"),
        overdue_by_days,
        overdue_by_preset,
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    if form.action() == "save-exposure" {
        save_exposure(&visit, &form).await?;
    } else {
        save_targets(&visit, &form).await?;
    }
    Ok("/triage-settings?done=saved".to_owned())
}

async fn save_targets(visit: &Visit, form: &Form) -> Result<(), PageError> {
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
    visit.client.send(PutTriageSettings { body }).await
}

async fn save_exposure(visit: &Visit, form: &Form) -> Result<(), PageError> {
    let text = form.text("rules");
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    let rules: Result<_, String> = lines.map(str::parse).collect();
    let rules = rules.map_err(|message| PageError::invalid(&message))?;

    let preset = if form.is_checked("preset") { TargetPreset::Bod2604 } else { TargetPreset::None };
    visit.client.send(PutExposureSettings { body: ExposureSettings { preset, rules } }).await
}
