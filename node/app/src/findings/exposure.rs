//! The exposure rules and the preset of remediation targets.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_api::kedge::triage as api;
use kedge_api::kedge::triage::{GetExposureSettings, PutExposureSettings};
use kedge_model::deadline::Preset;
use kedge_model::exposure::{Assessment, Change, Exposure, Rule, Settings};
use kedge_state::exposure as state;

pub(super) async fn get_settings(
    cx: &Context,
    caller: &Identity,
    _: GetExposureSettings,
) -> Result<api::ExposureSettings, AppError> {
    let Settings { rules, preset } =
        cx.handle().read(|view| state::settings(view, &caller.account))?;
    let preset = match preset {
        Some(Preset::Bod2604) => api::TargetPreset::Bod2604,
        None => api::TargetPreset::None,
    };
    Ok(api::ExposureSettings { preset, rules: rules.into_iter().map(to_rule).collect() })
}

pub(super) async fn put_settings(
    cx: &Context,
    caller: &Identity,
    PutExposureSettings { body }: PutExposureSettings,
) -> Result<api::ExposureSettings, AppError> {
    let api::ExposureSettings { preset, rules } = body.clone();
    let rules = rules.into_iter().map(from_rule).collect();
    let settings = Settings { rules, preset: from_preset(preset) };

    let account = caller.account.clone();
    cx.change(caller.caller(), Change::SetSettings { account, settings }).await?;
    Ok(body)
}

fn to_rule(rule: Rule) -> api::ExposureRule {
    let Rule { cluster, namespace, ingress_class, repository, is_exposed } = rule;
    let exposure =
        if is_exposed { api::RuleExposure::Exposed } else { api::RuleExposure::Internal };
    api::ExposureRule { exposure, cluster, namespace, ingress_class, repository }
}

fn from_rule(rule: api::ExposureRule) -> Rule {
    let api::ExposureRule { exposure, cluster, namespace, ingress_class, repository } = rule;
    let is_exposed = exposure == api::RuleExposure::Exposed;
    Rule { cluster, namespace, ingress_class, repository, is_exposed }
}

pub(super) const fn from_preset(preset: api::TargetPreset) -> Option<Preset> {
    match preset {
        api::TargetPreset::Bod2604 => Some(Preset::Bod2604),
        api::TargetPreset::None => None,
    }
}

pub(crate) const fn from_exposure(exposure: api::Exposure) -> Exposure {
    match exposure {
        api::Exposure::Exposed => Exposure::Exposed,
        api::Exposure::Internal => Exposure::Internal,
        api::Exposure::Unknown => Exposure::Unknown,
    }
}

pub(crate) const fn to_exposure(exposure: Exposure) -> api::Exposure {
    match exposure {
        Exposure::Exposed => api::Exposure::Exposed,
        Exposure::Internal => api::Exposure::Internal,
        Exposure::Unknown => api::Exposure::Unknown,
    }
}

/// Warns that a list of exposed things omits `count` of them, which may be exposed too.
pub(crate) fn unknown_warning(count: u64, noun: &str) -> Option<String> {
    let plural = if count == 1 { "" } else { "s" };
    (count > 0).then(|| {
        format!(
            "Not included: {count} {noun}{plural} with unknown exposure. Run 'kedgectl workload list \
             --exposure unknown -o wide' for the reasons."
        )
    })
}

/// Returns the fields `exposure` and `exposure_reason` of a row.
pub(crate) fn to_fields(assessment: Option<Assessment>) -> (Option<api::Exposure>, String) {
    assessment.map(|it| (Some(to_exposure(it.exposure)), it.reason)).unwrap_or_default()
}
