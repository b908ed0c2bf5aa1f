//! `application vuln` and `application check`.

use super::Names;
use crate::commands::feed::generation::warn_if_stale;
use crate::commands::image::tag;
use crate::commands::scan::render::action_cell;
use crate::commands::scan::reports::GateReport;
use crate::commands::scan::severity;
use crate::exit::{Exit, Failure};
use crate::gate::{self, AllowedGaps};
use crate::not_checked::from_api;
use crate::output::list::{ListOutput, column, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::{Session, text};
use clap::Args;
use kedge_api::kedge::applications::{
    GetVersionComposition, GetVersionFindings, GetVersionVerdict, MemberVerdict, VersionFinding,
    VersionFindings, VersionMember, VersionVerdictQuery,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::not_checked::{NOTHING_TO_CHECK, NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_assess::{Evidence, Gate, GateResult, Rating, Threshold};
use kedge_client::Client;
use kedge_policy::Action;

#[derive(Debug, Args)]
pub(crate) struct VulnArgs {
    #[command(flatten)]
    names: Names,
    /// Show only this severity or higher
    #[arg(long, value_name = "SEVERITY", value_parser = severity)]
    severity: Option<SeverityRank>,
    /// Exit with code 2 if a vulnerability has this severity or higher
    #[arg(short = 'f', long, value_name = "SEVERITY", value_parser = severity)]
    fail_on: Option<SeverityRank>,
    /// Exit with code 2 if a vulnerability is known to be exploited
    #[arg(long)]
    fail_on_kev: bool,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    names: Names,
    /// Policy ID (default: the active policy)
    #[arg(long, value_name = "ID")]
    policy: Option<String>,
    /// Exit with code 2 if the version fails or was not checked completely
    #[arg(long)]
    gate: bool,
    #[command(flatten)]
    accepted: AllowedGaps,
    #[command(flatten)]
    output: ListOutput,
}

fn rank(row: &VersionFinding) -> SeverityRank {
    SeverityRank::parse(&row.severity).unwrap_or_default()
}

fn rating(row: &VersionFinding) -> Rating {
    Rating::new(rank(row), row.exploited)
}

pub(super) async fn vuln(
    session: &Session,
    client: &Client,
    args: &VulnArgs,
) -> Result<Exit, Failure> {
    let threshold = Threshold { severity: args.fail_on, known_exploited: args.fail_on_kev };
    let gate = args.accepted.threshold_gate(threshold);
    let tag_gaps = update_tags(session, client, &args.names, &gate).await?;

    let stage = session.ui.stage("Fetching vulnerabilities");
    let Names { application, version } = args.names.clone();
    let mut found = client.call(GetVersionFindings { application, version }).await?;
    drop(stage);
    found.findings.retain(|row| args.severity.is_none_or(|least| rating(row).severity() >= least));

    // The findings are merged, so all members count as one asset.
    let findings = found.findings.iter().map(rating).collect();
    let finding_gaps = [gaps(&found), tag_gaps].concat();
    let merged = Evidence { findings, finding_gaps, ..Evidence::default() };
    let assets = Vec::from_iter((!found.composition.members.is_empty()).then_some(merged));
    let report = GateReport::new(gate.decide(&assets), "finding", Vec::new());

    let columns = [
        column("VULNERABILITY", |row: &VersionFinding| row.vulnerability.as_str().into())
            .for_people(|row| row.cve.as_ref().unwrap_or(&row.vulnerability).as_str().into()),
        whole("SEVERITY", |row| Cell::severity(rank(row))),
        wraps("NAME", |row| row.package.as_str().into()),
        wraps("INSTALLED", |row| row.package_version.as_str().into()),
        wraps("FIXED IN", |row| row.fixes.join(", ").into()),
        whole("RISK", |row| match row.exploited {
            true => Cell::toned("KEV", Tone::Bad),
            false => "".into(),
        }),
        column("IN", |row| text::count(row.members.len(), "artifact").into()),
        wide("TYPE", |row| row.package_type.as_str().into()),
    ];
    let output = args.output.with_gate(gate.is_set().then_some(&report));
    output.list_in(session.out, "VersionFindings", &found, &found.findings, &columns)?;
    warn_about_gaps(session, &found);
    warn_if_stale(session, found.stale_feed.as_ref());
    if found.hidden_count > 0 {
        let findings = text::count(found.hidden_count, "finding");
        session.ui.note(&format!("not listed: {findings} accepted, not affected or suppressed"));
    }

    gate::enforce(session, &report.result)
}

/// Moves the members that follow a tag to its image in the registry, if there is a gate. Returns their gaps.
async fn update_tags(
    session: &Session,
    client: &Client,
    names: &Names,
    gate: &Gate,
) -> Result<Vec<NotChecked>, Failure> {
    if !gate.is_set() {
        return Ok(Vec::new());
    }

    let Names { application, version } = names.clone();
    let members = client.call(GetVersionComposition { application, version }).await?.members;
    let tags = members.iter().filter(|member| member.kind == "tag" && member.state == "analyzed");

    let gaps = tag::update_tags(session, client, tags.map(|member| member.name.as_str())).await?;
    for gap in &gaps {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
    Ok(gaps)
}

pub(super) fn warn_about_gaps(session: &Session, found: &VersionFindings) {
    for gap in gaps(found) {
        session.ui.warn(&format!("NOT CHECKED: {gap}"));
    }
}

/// Returns the gaps of all members, each with its member's name.
fn gaps(found: &VersionFindings) -> Vec<NotChecked> {
    let mut gaps = Vec::new();
    for row in &found.not_checked {
        let member = found.composition.members.get(row.member as usize);
        let name = member.map_or("", |member| member.name.as_str());

        if row.gaps.is_empty() {
            let state = member.map_or("missing", |member| member.state.as_str());
            let what = format!("{name} is {}", state.replace('_', " "));
            gaps.extend(not_checked([&Problem::error(NOTHING_TO_CHECK, "", what)]));
        }
        for gap in from_api(row.gaps.clone()) {
            gaps.push(NotChecked { message: format!("{name}: {}", gap.message), ..gap });
        }
    }
    gaps
}

pub(super) async fn check(
    session: &Session,
    client: &Client,
    args: &CheckArgs,
) -> Result<Exit, Failure> {
    let gate = args.accepted.policy_gate(args.gate)?;
    let tag_gaps = update_tags(session, client, &args.names, &gate).await?;

    let Names { application, version } = args.names.clone();
    let query = VersionVerdictQuery { policy_id: args.policy.clone() };
    let stage = session.ui.stage("Evaluating");
    let evaluation = client.call(GetVersionVerdict { application, version, query }).await?;
    drop(stage);

    let evidence = |verdict: &MemberVerdict| Evidence {
        action: verdict.action.as_deref().and_then(Action::parse),
        verdict_gaps: [from_api(verdict.not_checked.clone()), tag_gaps.clone()].concat(),
        ..Evidence::default()
    };
    let assets: Vec<Evidence> = evaluation.verdicts.iter().map(evidence).collect();
    let report = GateReport::new(gate.decide(&assets), "finding", Vec::new());

    let members = evaluation.composition.members.iter().zip(&evaluation.verdicts);
    let rows = members.map(|(member, it)| {
        VerdictRow(member.clone(), it.action.clone(), it.verdict.as_deref() == Some("incomplete"))
    });
    let rows: Vec<VerdictRow> = rows.collect();
    let columns = [
        column("NAME", |row: &VerdictRow| row.0.name.as_str().into()),
        column("ACTION", VerdictRow::action).for_people(|row| match row {
            VerdictRow(_, Some(_), true) => Cell::toned("incomplete", Tone::Warn),
            VerdictRow(..) => row.action(),
        }),
    ];
    let output = args.output.with_gate(gate.is_set().then_some(&report));
    output.list_in(session.out, "VersionVerdict", &evaluation, &rows, &columns)?;
    for (row, verdict) in evaluation.composition.members.iter().zip(&evaluation.verdicts) {
        if let Some(name) = verdict.name.as_ref().filter(|name| **name != row.name) {
            session.ui.note(&format!("{} has its worst verdict as {name}", row.name));
        }
        for gap in from_api(verdict.not_checked.clone()) {
            session.ui.warn(&format!("NOT CHECKED: {}: {gap}", row.name));
        }
    }
    warn_if_stale(session, evaluation.stale_feed.as_ref());

    let action = evaluation
        .verdict
        .as_deref()
        .or(evaluation.action.as_deref())
        .unwrap_or("nothing to evaluate");
    let has_passed =
        if gate.is_set() { report.result == GateResult::Passed } else { evaluation.passed };
    let word = if has_passed { "pass" } else { "fail" };
    let (application, version) =
        (&evaluation.composition.application, &evaluation.composition.version);
    session.ui.note(&format!("{application} {version}: {word} ({action})"));

    Ok(match report.result {
        GateResult::Passed => Exit::Ok,
        GateResult::Failed { .. } | GateResult::Incomplete { .. } => Exit::GateFailed,
    })
}

/// A member, its action, and whether its verdict is incomplete.
#[derive(serde::Serialize)]
struct VerdictRow(VersionMember, Option<String>, #[serde(skip)] bool);

impl VerdictRow {
    fn action(&self) -> Cell {
        self.1.as_deref().map_or_else(|| Cell::toned("not evaluated", Tone::Bad), action_cell)
    }
}
