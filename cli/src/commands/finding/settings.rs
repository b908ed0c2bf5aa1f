//! `kedgectl finding settings`: remediation targets, exposure rules and the approval setting.

use super::filters::{PRESETS, choice};
use crate::Session;
use crate::exit::Failure;
use crate::output::list::ListOutput;
use crate::output::table::Cell;
use crate::text;
use clap::{ArgAction, Args};
use kedge_api::kedge::finding_list::{ListFindings, ListFindingsQuery};
use kedge_api::kedge::triage::{
    ExposureRule, ExposureSettings, GetExposureSettings, GetTriageSettings, PutExposureSettings,
    PutTriageSettings, TargetDays, TargetPreset, TriageSettings,
};
use kedge_api::kedge::waivers::EndVexExemption;
use kedge_client::{Client, Error};
use serde::Serialize;

#[derive(Debug, Args)]
pub(crate) struct SettingsArgs {
    /// Set the days to fix a known exploited vulnerability or malware, or none
    #[arg(long, value_name = "DAYS", value_parser = days)]
    exploited_days: Option<Days>,
    /// Set the days to fix a critical finding, or none
    #[arg(long, value_name = "DAYS", value_parser = days)]
    critical_days: Option<Days>,
    /// Set the days to fix a high finding, or none
    #[arg(long, value_name = "DAYS", value_parser = days)]
    high_days: Option<Days>,
    /// Set the days to fix a medium finding, or none
    #[arg(long, value_name = "DAYS", value_parser = days)]
    medium_days: Option<Days>,
    /// Set the days to fix a low finding, or none
    #[arg(long, value_name = "DAYS", value_parser = days)]
    low_days: Option<Days>,
    /// Set due dates from exploitation, exposure and SSVC ratings instead of these days
    #[arg(long, value_name = "PRESET", value_parser = choice::<TargetPreset>(PRESETS))]
    preset: Option<TargetPreset>,
    /// Replace the exposure rules, such as internal:cluster=prod,namespace=batch-*; repeatable, or none
    #[arg(long, value_name = "RULE", value_parser = rule)]
    exposure_rule: Vec<Rule>,
    /// Require a second user's approval to close findings; =false disables approval
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    require_approval: Option<bool>,
    /// Require approval for uploaded VEX documents too; this cannot be undone
    #[arg(long)]
    end_vex_exemption: bool,
    #[command(flatten)]
    output: ListOutput,
}

/// `None` removes the target.
#[derive(Debug, Clone, Copy)]
struct Days(Option<u32>);

fn days(text: &str) -> Result<Days, String> {
    if text == "none" {
        return Ok(Days(None));
    }
    let days = text.strip_suffix('d').unwrap_or(text).parse();
    days.map(|days| Days(Some(days))).map_err(|_| "use a number of days, or none".to_owned())
}

/// `None` adds no rule, so that it alone removes all.
#[derive(Debug, Clone)]
struct Rule(Option<ExposureRule>);

fn rule(text: &str) -> Result<Rule, String> {
    Ok(Rule(if text == "none" { None } else { Some(text.parse()?) }))
}

/// Without a preset and rules, this is the body of the triage settings.
#[derive(Serialize)]
struct AllSettings {
    #[serde(flatten)]
    triage: TriageSettings,
    #[serde(skip_serializing_if = "Option::is_none")]
    preset: Option<TargetPreset>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    exposure_rules: Vec<ExposureRule>,
}

async fn overdue_count(client: &Client, preset: TargetPreset) -> Result<u64, Failure> {
    let query = ListFindingsQuery {
        overdue: Some(true),
        preset: Some(preset),
        limit: Some(0),
        ..ListFindingsQuery::default()
    };
    Ok(client.call(ListFindings { query }).await?.finding_count)
}

async fn update_exposure(
    session: &Session,
    client: &Client,
    args: &SettingsArgs,
) -> Result<ExposureSettings, Failure> {
    if args.exposure_rule.len() > 1 && args.exposure_rule.iter().any(|rule| rule.0.is_none()) {
        return Err(Failure::usage("--exposure-rule none cannot be combined with other rules"));
    }

    let is_read_only = args.preset.is_none() && args.exposure_rule.is_empty();
    let stored = match client.call(GetExposureSettings {}).await {
        // Nodes before 0.27 lack the route.
        Err(Error::Refused(refusal)) if is_read_only && refusal.status == 404 => {
            return Ok(ExposureSettings { preset: TargetPreset::None, rules: Vec::new() });
        }
        stored => stored?,
    };

    let mut body =
        ExposureSettings { preset: args.preset.unwrap_or(stored.preset), ..stored.clone() };
    if !args.exposure_rule.is_empty() {
        body.rules = args.exposure_rule.iter().filter_map(|rule| rule.0.clone()).collect();
    }
    if body == stored {
        return Ok(stored);
    }

    if body.preset != stored.preset {
        let before = overdue_count(client, stored.preset).await?;
        let after = overdue_count(client, body.preset).await?;
        let preset = body.preset.as_str();
        session.ui.note(&format!(
            "overdue findings: {before} now, {after} with the preset {preset}; to list them, run \
             'kedgectl finding list --overdue --preset {preset}'"
        ));
        session.confirm("change the due dates of all findings?")?;
    }

    let updated = client.call(PutExposureSettings { body }).await?;
    session.ui.note("updated the exposure settings");
    for rule in stored.rules.iter().filter(|rule| !updated.rules.contains(rule)) {
        session.ui.note(&format!("removed the rule {rule}"));
    }
    Ok(updated)
}

pub(super) async fn run(session: &Session, args: &SettingsArgs) -> Result<(), Failure> {
    let client = session.client()?;
    let ExposureSettings { preset, rules } = update_exposure(session, &client, args).await?;
    let preset = Some(preset).filter(|preset| *preset != TargetPreset::None);

    let mut settings = client.call(GetTriageSettings {}).await?;
    let or = |new: Option<Days>, current| new.map_or(current, |days| days.0);
    let current = settings.target_days;
    let body = TriageSettings {
        target_days: TargetDays {
            exploited: or(args.exploited_days, current.exploited),
            critical: or(args.critical_days, current.critical),
            high: or(args.high_days, current.high),
            medium: or(args.medium_days, current.medium),
            low: or(args.low_days, current.low),
        },
        require_approval: args.require_approval.unwrap_or(settings.require_approval),
    };
    if body != settings {
        settings = client.call(PutTriageSettings { body }).await?;
        session.ui.note("updated the triage settings");
    }
    if args.end_vex_exemption {
        session.confirm("require approval for uploaded VEX documents?")?;
        client.send(EndVexExemption {}).await?;
        session.ui.note("uploaded VEX documents are no longer exempt from approval");
    }

    let target = |days: Option<u32>| -> Cell {
        days.map_or_else(|| "no target".to_owned(), |days| text::count_u64(days.into(), "day"))
            .into()
    };
    let TargetDays { exploited, critical, high, medium, low } = settings.target_days;
    let mut facts = vec![
        ("exploited", target(exploited)),
        ("critical", target(critical)),
        ("high", target(high)),
        ("medium", target(medium)),
        ("low", target(low)),
        ("approval", if settings.require_approval { "required" } else { "not required" }.into()),
    ];
    facts.extend(
        preset.map(|it| ("preset", format!("{} (replaces the days above)", it.as_str()).into())),
    );
    facts.extend(rules.iter().map(|rule| ("exposure rule", rule.to_string().into())));

    let all = AllSettings { triage: settings, preset, exposure_rules: rules };
    args.output.object(session.out, "TriageSettings", &all, facts)
}
