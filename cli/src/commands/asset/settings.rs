//! `kedgectl asset settings`: whether superseded and inactive builds retire.

use crate::Session;
use crate::exit::Failure;
use crate::output::list::{Column, ListOutput, whole, wraps};
use crate::text;
use clap::{ArgAction, Args};
use kedge_api::kedge::builds::{
    BuildPreview, BuildSettings, GetBuildSettings, PreviewBuildSettings, PreviewedRepository,
    PutBuildSettings,
};
use kedge_api::kedge::summary::ApproximateQuery;

#[derive(Debug, Args)]
pub(crate) struct SettingsArgs {
    /// Remove superseded builds from the current assets; =false keeps them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    supersede: Option<bool>,
    /// Remove builds from the current assets after 30 days without a push, check or use; =false keeps them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", require_equals = true, action = ArgAction::Set)]
    retire_inactive: Option<bool>,
    /// Set the repositories whose newest build of each minor version never becomes inactive, or none; * matches any text
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    minor_lines: Option<Vec<String>>,
    /// List the builds that would retire, without changing anything
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: ListOutput,
}

pub(super) async fn run(session: &Session, args: SettingsArgs) -> Result<(), Failure> {
    let SettingsArgs { supersede, retire_inactive, minor_lines, dry_run, output } = args;
    let client = session.client()?;
    let mut settings = client.call(GetBuildSettings {}).await?;

    if retire_inactive == Some(true) && settings.retire_inactive.is_none() {
        return Err(Failure::error(
            "--retire-inactive needs cluster version 23; upgrade all nodes",
        ));
    }

    let is_change = supersede.is_some() || retire_inactive.is_some() || minor_lines.is_some();
    let minor_lines = minor_lines.map(|all| if all == ["none"] { Vec::new() } else { all });
    let body = BuildSettings {
        supersede: supersede.unwrap_or(settings.supersede),
        minor_lines: minor_lines.unwrap_or_else(|| settings.minor_lines.clone()),
        retire_inactive,
        configured: true,
    };

    // Scripts that do not use inactive builds get the output of earlier releases.
    let shows_inactive = retire_inactive.is_some() || settings.retire_inactive == Some(true);

    let query = ApproximateQuery::default();
    if dry_run {
        let columns = &COLUMNS[..COLUMNS.len() - usize::from(!shows_inactive)];
        let preview = client.call(PreviewBuildSettings { query, body }).await?;
        output.list_in(session.out, "BuildPreview", &preview, &preview.repositories, columns)?;
        report(session, &preview);
        return Ok(());
    }

    if is_change {
        let preview = client.call(PreviewBuildSettings { query, body: body.clone() }).await?;
        if preview.image_count > 0 {
            report(session, &preview);
            session.confirm(&format!("retire {}?", builds(&preview)))?;
        }
        settings = client.call(PutBuildSettings { body }).await?;
        session.ui.note("updated the asset settings");
    }

    let mut facts = vec![
        ("supersede builds", if settings.supersede { "yes" } else { "no" }.into()),
        ("minor lines", settings.minor_lines.join(", ").into()),
    ];
    if shows_inactive {
        let value = if settings.retire_inactive == Some(true) { "yes" } else { "no" };
        facts.push(("retire inactive", value.into()));
    }
    output.object(session.out, "BuildSettings", &settings, facts)
}

fn builds(preview: &BuildPreview) -> String {
    text::count_u64(preview.image_count, "build")
}

fn report(session: &Session, preview: &BuildPreview) {
    session.ui.note(&format!(
        "{} would leave the current assets, with {} of {} and {}",
        builds(preview),
        preview.finding_count,
        text::count_u64(preview.total_finding_count, "open finding"),
        text::count_u64(preview.alert_count, "open alert"),
    ));
    for warning in &preview.warnings {
        session.ui.warn(warning);
    }
}

/// Lists the first tags of `count` builds.
fn tags(first: &[String], count: u64) -> String {
    let more = if count > first.len() as u64 { " …" } else { "" };
    format!("{}{more}", first.join(" "))
}

const COLUMNS: [Column<PreviewedRepository>; 5] = [
    whole("REPOSITORY", |row| row.name.as_str().into()),
    whole("BUILDS", |row| (row.superseded_count + row.inactive_count).to_string().into()),
    wraps("SUPERSEDED", |row| tags(&row.superseded_tags, row.superseded_count).into()),
    wraps("STAY CURRENT", |row| tags(&row.current_tags, row.current_count).into()),
    wraps("INACTIVE", |row| tags(&row.inactive_tags, row.inactive_count).into()),
];
