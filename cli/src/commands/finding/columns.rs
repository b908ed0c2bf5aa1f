//! The table of each grouping.

use super::summary::by_state;
use crate::commands::asset::verdict;
use crate::output::list::{Column, column, extra, spare, whole, wide, wraps};
use crate::output::table::{Cell, Tone};
use crate::text;
use kedge_api::kedge::finding_list::{AssetKind, FindingGrouping, FindingRow, FindingState};
use kedge_artifact::advisory::SeverityRank;

pub(super) fn of(group: FindingGrouping) -> Vec<Column<FindingRow>> {
    let mut columns = match group {
        FindingGrouping::Vulnerability => vulnerability_columns(),
        FindingGrouping::Upgrade => upgrade_columns(),
        FindingGrouping::Asset => asset_columns(),
        FindingGrouping::Team => return team_columns(),
        FindingGrouping::Finding => finding_columns(),
    };
    // Scripts read CSV columns by position, so additions go last.
    columns.extend([extra("TEAM", teams), extra("DUE", due), extra("FIRST SEEN", first_seen)]);
    // In a group, these fields describe only one of the findings.
    if group == FindingGrouping::Finding {
        columns.extend([
            extra("ASSIGNEE", |row: &FindingRow| row.assignee.clone().unwrap_or_default().into()),
            wide("ORIGIN", |row| row.origin.as_str().into()),
            wide("DECISION", |row| row.decision.map_or_else(|| "".into(), count)),
            wide("TICKET", |row| row.ticket.map_or_else(|| "".into(), count)),
            wide("ISSUE", |row| row.ticket_issue.as_ref().map_or("", |it| &it.key).into()),
        ]);
    }
    if group == FindingGrouping::Upgrade {
        columns.push(wide("RISK REMOVED", |row| format!("{:.1}", row.risk_removed).into()));
    }

    columns.push(if matches!(group, FindingGrouping::Asset | FindingGrouping::Finding) {
        wide("EXPOSURE", |row: &FindingRow| row.asset.exposure.map_or("", |it| it.as_str()).into())
    } else {
        wide("EXPOSED", |row: &FindingRow| count(row.exposed_asset_count))
    });
    columns.push(wide("DUE REASON", |row| row.due_reason.as_str().into()));
    columns
}

fn vulnerability_columns() -> Vec<Column<FindingRow>> {
    vec![
        whole("VULNERABILITY", |row| row.vulnerability.id.as_str().into()),
        whole("SEVERITY", severity),
        whole("RISK", risk),
        column("PACKAGE", |row| {
            let package = format!("{} {}", row.package.name, row.package.version);
            match row.package_count.saturating_sub(1) {
                0 => package.into(),
                more => format!("{package} +{more} more").into(),
            }
        }),
        column("FIXED IN", fixed_in),
        whole("ASSETS", |row| row.asset_count.to_string().into()),
        spare("RUNNING", |row| count(row.running_asset_count)),
        spare("STATE", states),
        wide("EPSS", epss),
        wide("ALIASES", |row| row.vulnerability.aliases.join(" ").into()),
        wide("SUMMARY", |row| row.vulnerability.title.as_str().into()),
    ]
}

fn upgrade_columns() -> Vec<Column<FindingRow>> {
    vec![
        whole("PACKAGE", |row| row.package.name.as_str().into()),
        column("VERSION", |row| row.package.version.as_str().into()),
        column("FIXED IN", fixed_in),
        spare("TYPE", |row| row.package.kind.as_str().into()),
        whole("ASSETS", |row| row.asset_count.to_string().into()),
        spare("RUNNING", |row| count(row.running_asset_count)),
        spare("KEV", exploited_count),
        spare("CRITICAL", |row| toned_count(row.findings.critical, Tone::Bad)),
        spare("HIGH", |row| toned_count(row.findings.high, Tone::Severe)),
        whole("FINDINGS", |row| row.finding_count.to_string().into()),
        spare("FIXABLE", |row| count(row.findings.fixable)),
        wide("STATE", states),
    ]
}

fn asset_columns() -> Vec<Column<FindingRow>> {
    vec![
        whole("ASSET", asset_name),
        spare("KIND", |row| match row.asset.current {
            true => row.asset.kind.as_str().into(),
            false => format!("{} (older)", row.asset.kind.as_str()).into(),
        }),
        spare("CONTAINERS", |row| count(row.asset.containers)),
        spare("VERDICT", asset_verdict),
        whole("KEV", exploited_count),
        whole("CRITICAL", |row| toned_count(row.findings.critical, Tone::Bad)),
        whole("HIGH", |row| toned_count(row.findings.high, Tone::Severe)),
        whole("FINDINGS", |row| row.finding_count.to_string().into()),
        spare("STATE", states),
        wide("FIXABLE", |row| count(row.findings.fixable)),
        wide("ASSET ID", |row| row.asset.id.as_str().into()),
    ]
}

fn team_columns() -> Vec<Column<FindingRow>> {
    vec![
        whole("TEAM", |row| row.key.as_str().into()),
        whole("ASSETS", |row| count(row.asset_count)),
        spare("RUNNING", |row| count(row.running_asset_count)),
        whole("KEV", exploited_count),
        whole("CRITICAL", |row| toned_count(row.findings.critical, Tone::Bad)),
        whole("HIGH", |row| toned_count(row.findings.high, Tone::Severe)),
        whole("FINDINGS", |row| count(row.finding_count)),
        whole("OVERDUE", |row| toned_count(row.overdue_count, Tone::Bad)),
        extra("DUE", |row| row.due_at.map(text::date).unwrap_or_default().into()),
        extra("FIRST SEEN", first_seen),
        wide("FIXABLE", |row| count(row.findings.fixable)),
        wide("STATE", states),
    ]
}

fn finding_columns() -> Vec<Column<FindingRow>> {
    vec![
        whole("VULNERABILITY", |row| row.vulnerability.id.as_str().into()),
        whole("SEVERITY", severity),
        spare("RISK", risk),
        column("PACKAGE", |row| format!("{} {}", row.package.name, row.package.version).into()),
        column("FIXED IN", fixed_in),
        wraps("ASSET", asset_name),
        spare("CONTAINERS", |row| count(row.asset.containers)),
        whole("STATE", |row| state_name(row.state).into()),
        wide("EPSS", epss),
        wide("TYPE", |row| row.package.kind.as_str().into()),
        wide("PATH", |row| row.package.path.as_str().into()),
        wide("KIND", |row| row.asset.kind.as_str().into()),
        wide("ASSET ID", |row| row.asset.id.as_str().into()),
        wide("REASON", |row| row.reason.as_str().into()),
    ]
}

pub(super) fn state_name(state: FindingState) -> String {
    state.as_str().replace('_', " ")
}

fn asset_name(row: &FindingRow) -> Cell {
    let asset = &row.asset;
    if asset.name.is_empty() { asset.id.as_str().into() } else { asset.name.as_str().into() }
}

fn asset_verdict(row: &FindingRow) -> Cell {
    match (row.asset.verdict, row.asset.last_verdict) {
        (None, Some(last)) => format!("{} (last)", verdict(last).text).into(),
        (None, None) if row.asset.kind != AssetKind::Image => {
            Cell::toned("not evaluated", Tone::Dim)
        }
        (None, None) => "–".into(),
        (Some(current), _) => verdict(current),
    }
}

fn teams(row: &FindingRow) -> Cell {
    match row.teams.as_slice() {
        [] => "".into(),
        [team] => team.as_str().into(),
        [team, others @ ..] => format!("{team} +{}", others.len()).into(),
    }
}

fn first_seen(row: &FindingRow) -> Cell {
    let mark = if row.first_seen_estimated { " (est.)" } else { "" };
    row.first_seen.map(|at| format!("{}{mark}", text::date(at))).unwrap_or_default().into()
}

fn due(row: &FindingRow) -> Cell {
    let date = row.due_at.map(text::date).unwrap_or_default();
    match (row.overdue_count, row.finding_count) {
        (0, _) => date.into(),
        (_, 1) => Cell::toned(format!("{date} (overdue)"), Tone::Bad),
        (count, _) => Cell::toned(format!("{date} ({count} overdue)"), Tone::Bad),
    }
}

fn severity(row: &FindingRow) -> Cell {
    Cell::severity(SeverityRank::parse(&row.vulnerability.severity).unwrap_or_default())
}

fn risk(row: &FindingRow) -> Cell {
    match (row.vulnerability.malicious, row.vulnerability.exploited) {
        (true, _) => Cell::toned("malware", Tone::Bad),
        (false, true) => Cell::toned("KEV", Tone::Bad),
        (false, false) => epss(row),
    }
}

fn epss(row: &FindingRow) -> Cell {
    row.vulnerability.epss.map(|score| format!("{:.1}%", score * 100.0)).unwrap_or_default().into()
}

fn fixed_in(row: &FindingRow) -> Cell {
    row.package.fixed_in.as_str().into()
}

fn states(row: &FindingRow) -> Cell {
    let present = by_state(row.states).into_iter().filter(|(_, count)| *count > 0);
    let parts = present.map(|(state, count)| format!("{count} {}", state_name(state)));
    let text = parts.collect::<Vec<_>>().join(", ");
    // Fixed findings have no count by state.
    if text.is_empty() { state_name(row.state).into() } else { text.into() }
}

fn exploited_count(row: &FindingRow) -> Cell {
    match row.findings.known_exploited {
        Some(number) => toned_count(number, Tone::Bad),
        None => Cell::toned("unknown", Tone::Warn),
    }
}

fn count(number: u64) -> Cell {
    number.to_string().into()
}

fn toned_count(number: u64, tone: Tone) -> Cell {
    Cell::toned(number.to_string(), if number == 0 { Tone::Dim } else { tone })
}
