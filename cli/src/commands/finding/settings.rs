//! `kedgectl finding settings`: remediation targets and the approval setting.

use crate::Session;
use crate::exit::Failure;
use crate::output::list::ListOutput;
use crate::output::table::Cell;
use crate::text;
use clap::{ArgAction, Args};
use kedge_api::kedge::triage::{GetTriageSettings, PutTriageSettings, TargetDays, TriageSettings};
use kedge_api::kedge::waivers::EndVexExemption;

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

pub(super) async fn run(session: &Session, args: &SettingsArgs) -> Result<(), Failure> {
    let client = session.client()?;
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
    let facts = vec![
        ("exploited", target(exploited)),
        ("critical", target(critical)),
        ("high", target(high)),
        ("medium", target(medium)),
        ("low", target(low)),
        ("approval", if settings.require_approval { "required" } else { "not required" }.into()),
    ];
    args.output.object(session.out, "TriageSettings", &settings, facts)
}
