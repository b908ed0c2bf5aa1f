//! The report of a saved view: the rows of the findings list, for all kinds of assets.

use super::ReportContext;
use super::findings::severity;
use super::output::{Field, Output, Stop, field};
use crate::checks::decisions::ActiveDecision;
use crate::estate::Estate;
use crate::estate::finding_list::{
    Asset, AssetKind, FindingList, FindingQuery, FindingRow, FirstSeen, Grouping, Origin, Record,
    State,
};
use kedge_artifact::time::Timestamp;
use kedge_model::decision::Action;
use kedge_report::Cell;
use std::collections::HashSet;
use std::sync::Arc;

/// A saved view, as it was when the report started.
#[derive(Debug, Clone)]
pub struct ResolvedView {
    /// The query string of the findings list, for the report's header.
    pub filter: String,
    pub query: FindingQuery,
}

/// A compact form of [`FindingRow`], because a report holds all its rows in memory.
struct Finding {
    record: Arc<Record>,
    asset: Arc<Asset>,
    title: Arc<str>,
    teams: Arc<str>,
    closed_by: Option<Arc<ActiveDecision>>,
    assignment: Option<Arc<ActiveDecision>>,
    first_seen: Option<FirstSeen>,
    due_at: Option<Timestamp>,
    state: State,
    origin: Origin,
    is_running: bool,
    is_overdue: bool,
    /// `None` if the row has only one finding.
    group: Option<Box<Group>>,
}

struct Group {
    fixed_in: String,
    finding_count: u64,
    overdue_count: u64,
    vulnerability_count: u64,
    asset_count: u64,
    running_asset_count: u64,
}

impl Finding {
    /// `texts` has the titles and teams of earlier rows, which are stored once.
    fn new(row: FindingRow, texts: &mut HashSet<Arc<str>>) -> Self {
        let mut share = |text: String| {
            texts.get(text.as_str()).cloned().unwrap_or_else(|| {
                let text: Arc<str> = text.into();
                texts.insert(Arc::clone(&text));
                text
            })
        };
        let group = Group {
            fixed_in: row.fixed_in,
            finding_count: row.tally.total(),
            overdue_count: row.dates.overdue_count,
            vulnerability_count: row.vulnerability_count,
            asset_count: row.asset_count,
            running_asset_count: row.running_asset_count,
        };
        Self {
            record: row.record,
            asset: row.asset,
            title: share(row.title),
            teams: share(row.teams.join(" ")),
            closed_by: row.closed_by,
            assignment: row.assignment,
            first_seen: row.dates.first_seen,
            due_at: row.dates.due_at,
            state: row.state,
            origin: row.origin,
            is_running: group.running_asset_count > 0,
            is_overdue: group.overdue_count > 0,
            group: (group.finding_count > 1).then(|| Box::new(group)),
        }
    }

    /// Returns a count of the group, or `single` for a row with one finding.
    fn count(&self, of_group: fn(&Group) -> u64, single: u64) -> Cell {
        Cell::Count(self.group.as_deref().map_or(single, of_group))
    }

    fn fixed_in(&self) -> Cell {
        Cell::text(self.group.as_ref().map_or(&self.record.fixed_in, |it| &it.fixed_in).as_str())
    }

    fn reason(&self) -> Cell {
        let decided = self.closed_by.as_deref().map(ActiveDecision::reason);
        Cell::text(decided.unwrap_or_else(|| self.record.reason.clone()))
    }

    fn assignee(&self) -> Cell {
        match self.assignment.as_ref().map(|it| &it.row.action) {
            Some(Action::Assign(assignee)) => Cell::text(assignee.as_str()),
            Some(Action::Accept | Action::NotAffected(_) | Action::Ticket(_)) | None => {
                Cell::Absent
            }
        }
    }

    fn state(&self) -> Cell {
        Cell::text(match self.state {
            State::Open => "open",
            State::Accepted => "accepted",
            State::NotAffected => "not_affected",
            State::Suppressed => "suppressed",
            State::Fixed => "fixed",
        })
    }

    fn origin(&self) -> Cell {
        match self.origin {
            Origin::Base => Cell::text("base"),
            Origin::Own => Cell::text("own"),
            Origin::Unknown => Cell::Unknown,
        }
    }

    fn kind(&self) -> Cell {
        Cell::text(match self.asset.kind {
            AssetKind::Image => "image",
            AssetKind::Source => "source",
            AssetKind::Sbom => "sbom",
        })
    }
}

/// A row of the findings list, or a note that the list is incomplete.
pub(super) struct Row {
    finding: Option<Finding>,
    has_kev_data: bool,
    has_runtime_data: bool,
    note: String,
}

impl Row {
    fn of(&self, cell: impl Fn(&Finding) -> Cell) -> Cell {
        self.finding.as_ref().map_or(Cell::Unknown, cell)
    }

    fn if_known(&self, is_known: bool, cell: impl Fn(&Finding) -> Cell) -> Cell {
        self.of(|it| if is_known { cell(it) } else { Cell::Unknown })
    }
}

pub(super) const FIELDS: &[Field<Row>] = &[
    field("asset", "Asset", 24, |row| row.of(|it| Cell::text(it.asset.name()))),
    field("asset_id", "Asset ID", 24, |row| row.of(|it| Cell::text(it.asset.id()))),
    field("kind", "Kind", 7, |row| row.of(Finding::kind)),
    field("vulnerability", "Vulnerability", 16, |row| {
        row.of(|it| Cell::text(it.record.id.as_str()))
    }),
    field("aliases", "Aliases", 16, |row| row.of(|it| Cell::text(it.record.aliases.join(" ")))),
    field("title", "Title", 28, |row| row.of(|it| Cell::text(&*it.title))),
    field("severity", "Severity", 9, |row| row.of(|it| severity(it.record.severity))),
    field("exploited", "Exploited", 9, |row| {
        row.if_known(row.has_kev_data, |it| Cell::Flag(it.record.is_exploited))
    }),
    field("epss", "EPSS", 7, |row| row.of(|it| it.record.epss().map_or(Cell::Absent, Cell::Score))),
    field("package", "Package", 16, |row| row.of(|it| Cell::text(it.record.package.as_str()))),
    field("version", "Version", 11, |row| row.of(|it| Cell::text(it.record.version.as_str()))),
    field("type", "Type", 7, |row| row.of(|it| Cell::text(it.record.kind.as_str()))),
    field("fixed_in", "Fixed in", 13, |row| row.of(Finding::fixed_in)),
    field("team", "Team", 10, |row| row.of(|it| Cell::text(&*it.teams))),
    field("state", "State", 11, |row| row.of(Finding::state)),
    field("reason", "Reason", 24, |row| row.of(Finding::reason)),
    field("first_seen", "First seen", 11, |row| {
        row.of(|it| it.first_seen.map_or(Cell::Unknown, |first| Cell::Time(first.at().into())))
    }),
    field("first_seen_estimated", "Estimated", 9, |row| {
        row.of(|it| it.first_seen.map_or(Cell::Unknown, |first| Cell::Flag(first.is_estimate())))
    }),
    field("due", "Due", 11, |row| row.of(|it| it.due_at.map_or(Cell::Absent, Cell::Time))),
    field("origin", "Origin", 9, |row| row.of(Finding::origin)),
    field("assignee", "Assignee", 10, |row| row.of(Finding::assignee)),
    field("running", "Running", 9, |row| {
        row.if_known(row.has_runtime_data, |it| Cell::Flag(it.is_running))
    }),
    field("findings", "Findings", 8, |row| row.of(|it| it.count(|group| group.finding_count, 1))),
    field("overdue", "Overdue", 8, |row| {
        row.of(|it| it.count(|group| group.overdue_count, it.is_overdue.into()))
    }),
    field("vulnerabilities", "Vulnerabilities", 13, |row| {
        row.of(|it| it.count(|group| group.vulnerability_count, 1))
    }),
    field("assets", "Assets", 7, |row| row.of(|it| it.count(|group| group.asset_count, 1))),
    field("running_assets", "Running assets", 13, |row| {
        row.if_known(row.has_runtime_data, |it| {
            it.count(|group| group.running_asset_count, it.is_running.into())
        })
    }),
    field("note", "Note", 14, |row| Cell::text(row.note.as_str())),
];

pub(super) const FINDING_COLUMNS: &[&str] = &[
    "asset",
    "vulnerability",
    "severity",
    "package",
    "version",
    "fixed_in",
    "team",
    "state",
    "first_seen",
    "due",
    "origin",
    "assignee",
    "running",
    "note",
];

/// Returns the default columns. Those of a group omit the values that differ between its findings,
/// except for the severity.
pub(super) fn columns(grouping: Grouping) -> Vec<&'static str> {
    let own: &[&str] = match grouping {
        Grouping::Finding => return FINDING_COLUMNS.to_vec(),
        Grouping::Vulnerability => {
            &["vulnerability", "title", "severity", "exploited", "team", "assets"]
        }
        Grouping::Upgrade => {
            &["package", "version", "fixed_in", "severity", "team", "vulnerabilities", "assets"]
        }
        Grouping::Asset => &["asset", "kind", "severity", "team", "vulnerabilities"],
        Grouping::Team => &["team", "severity", "vulnerabilities", "assets"],
    };
    [own, &["findings", "overdue", "first_seen", "due", "running", "note"]].concat()
}

/// Describes why the rows may be incomplete, if they may be.
fn gaps(list: &FindingList, images_only: bool) -> Option<String> {
    if list.generation.is_none() {
        return Some("no asset was checked, because there is no vulnerability data".to_owned());
    }
    let coverage = &list.coverage;
    let unchecked = [
        ("assets not matched yet", coverage.pending),
        ("assets whose analysis is pending or has failed", coverage.not_analyzed),
        ("assets that could not be matched", coverage.failed),
    ];
    let unchecked = unchecked.into_iter().filter(|(_, count)| *count > 0);
    let mut gaps: Vec<_> = unchecked.map(|(cause, count)| format!("{cause}: {count}")).collect();
    gaps.extend(coverage.gaps.iter().map(|(gap, count)| format!("assets with {gap}: {count}")));
    let others = [
        ("no asset matches the view's filters", coverage.assets == 0),
        ("the latest feed update is still being applied", coverage.is_updating),
        ("the labels of some images have not been read", coverage.lacks_details),
        ("sources and SBOMs require the listSources permission", images_only),
    ];
    gaps.extend(others.into_iter().filter(|(_, applies)| *applies).map(|(gap, _)| gap.to_owned()));
    (!gaps.is_empty()).then(|| format!("results may be incomplete: {}", gaps.join("; ")))
}

pub(super) async fn write(
    (estate, order): (&Estate, &ReportContext),
    query: FindingQuery,
    has_runtime_data: bool,
    output: &mut Output<Row>,
) -> Result<Vec<String>, Stop> {
    // One more row than requested makes the output report that there are more.
    let limit = usize::try_from(output.rows_left().saturating_add(1)).unwrap_or(usize::MAX);
    let (images_only, mut texts) = (query.assets.images_only, HashSet::new());
    let compact = move |row| Finding::new(row, &mut texts);
    let (findings, list) =
        estate.export_findings(&order.account, FindingQuery { limit, ..query }, compact).await?;
    let has_kev_data = list.has_kev_data;
    let row = |finding, note| Row { finding, has_kev_data, has_runtime_data, note };
    for finding in findings {
        output.push(&row(Some(finding), String::new())).await?;
    }
    if let Some(note) = gaps(&list, images_only) {
        output.push_note(&row(None, note)).await?;
    }
    let (count, coverage) = (list.page.tally.total(), &list.coverage);
    let (checked, assets) = (coverage.checked, coverage.assets);
    Ok(vec![format!("Findings: {count}. Assets checked: {checked} of {assets}.")])
}
