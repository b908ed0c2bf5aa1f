//! Computes the weekly report. Each count comes with the filter of the list that has its findings.

use super::fix_time;
use super::wording::{self, counted, number};
use crate::Context;
use crate::error::AppError;
use crate::findings::list::{self, Reader};
use crate::findings::summary::{self, Week};
use kedge_api::kedge::finding_list::{
    BaseImageRow, FINDING_PAGE_MAX, FindingPage, FindingRow, ListFindingsQuery, NewerBaseImage,
    Upgrade,
};
use kedge_api::kedge::summary::{DaySummary, FindingChanges, FindingCounts, update_trend};
use kedge_api::kedge::weekly_report::{
    LinkedCount, WeeklyFigure, WeeklyItem, WeeklyReport, WeeklyTeam,
};
use kedge_artifact::time::DAY_MS;
use kedge_model::ledger::{Movement, OTHER_TEAMS};
use kedge_state::{build, exposure};
use std::cmp::Reverse;

/// The numbers of rows that fit on the page.
const TEAM_ROWS: usize = 6;
const ITEM_ROWS: usize = 3;
const TREND_DAYS: i64 = 12 * 7;

type Filter<'a> = [(&'a str, &'a str)];

const SEVERE: &Filter<'static> = &[("severity", "critical,high")];
const NEW: &Filter<'static> = &[("severity", "critical,high"), ("max_age_days", "7")];
const OVERDUE: &Filter<'static> = &[("overdue", "true")];
const FIXABLE: &Filter<'static> = &[("fixable", "true")];
const EXPLOITED: &Filter<'static> = &[("exploited", "true")];
const EXPLOITED_RUNNING: &Filter<'static> = &[("exploited", "true"), ("running", "true")];

fn encode(filter: &Filter<'_>) -> String {
    serde_urlencoded::to_string(filter).expect("pairs of strings can be encoded")
}

fn linked(count: u64, filter: &Filter<'_>) -> LinkedCount {
    LinkedCount { count: Some(count), filter: encode(filter) }
}

async fn page(
    cx: &Context,
    reader: &Reader,
    filter: &Filter<'_>,
    group: &str,
    limit: usize,
) -> Result<FindingPage, AppError> {
    let query = ListFindingsQuery::from_filter(&format!("{}&group={group}", encode(filter)));
    let query = ListFindingsQuery { limit: Some(limit), ..query.map_err(AppError::internal)? };
    list::page(cx, reader, query).await
}

/// The pages that the report is made of. The first three are grouped by team.
struct Pages {
    all: FindingPage,
    severe: FindingPage,
    new: FindingPage,
    overdue: FindingPage,
    risks: FindingPage,
    upgrades: FindingPage,
    /// `None` without KEV data.
    exploited: Option<FindingPage>,
    has_workloads: bool,
}

impl Pages {
    async fn load(cx: &Context, reader: &Reader) -> Result<Self, AppError> {
        let mut all = page(cx, reader, &[], "team", FINDING_PAGE_MAX).await?;
        let severe_count = |row: &FindingRow| row.findings.critical + row.findings.high;
        all.rows.sort_by_key(|row| Reverse((row.overdue_count, severe_count(row))));
        let has_workloads = !reader.assets.containers.is_empty();
        let filter = if has_workloads { EXPLOITED_RUNNING } else { EXPLOITED };
        let exploited = match all.findings.known_exploited {
            Some(_) => Some(page(cx, reader, filter, "vulnerability", 1).await?),
            None => None,
        };
        Ok(Self {
            all,
            severe: page(cx, reader, SEVERE, "team", FINDING_PAGE_MAX).await?,
            new: page(cx, reader, NEW, "team", FINDING_PAGE_MAX).await?,
            overdue: page(cx, reader, OVERDUE, "team", 0).await?,
            risks: page(cx, reader, &[], "vulnerability", ITEM_ROWS).await?,
            upgrades: page(cx, reader, FIXABLE, "upgrade", ITEM_ROWS).await?,
            exploited,
            has_workloads,
        })
    }

    /// If false, a count of zero would mean nothing.
    const fn is_checked(&self) -> bool {
        self.all.coverage.checked > 0
    }

    fn figures(&self, change: Option<i64>) -> Vec<WeeklyFigure> {
        let figure = |name: &str, label: &str, findings, detail: String| {
            let (findings, detail) = match self.is_checked() {
                true => (findings, detail),
                false => (LinkedCount { count: None, ..findings }, "No asset was checked".into()),
            };
            let (name, label) = (name.to_owned(), label.to_owned());
            WeeklyFigure { name, label, findings, detail, change: None }
        };
        let (label, filter) = match self.has_workloads {
            true => ("Exploited and running", EXPLOITED_RUNNING),
            false => ("Known exploited", EXPLOITED),
        };
        let count = self.exploited.as_ref().map(|page| page.finding_count);
        let exploited = match &self.exploited {
            Some(page) => format!("from {}", counted(page.row_count, "CVE")),
            None => "CISA KEV data is missing".to_owned(),
        };
        let open = format!("of {}", counted(self.all.finding_count, "open finding"));
        let FindingCounts { critical, high, .. } = self.severe.findings;
        let detail = format!("{} critical, {} high", number(critical), number(high));
        let severe = linked(self.severe.finding_count, SEVERE);
        let new = linked(self.new.finding_count, NEW);
        vec![
            figure("exploited", label, LinkedCount { count, filter: encode(filter) }, exploited),
            figure("overdue", "Overdue", linked(self.overdue.finding_count, OVERDUE), open),
            WeeklyFigure { change, ..figure("severe", "Critical and high", severe, detail) },
            figure("new", "New critical and high", new, "in the last 7 days".to_owned()),
        ]
    }

    /// Returns the teams with open findings, followed by those that have only changes.
    fn teams(&self, week: Option<&Week>) -> Vec<WeeklyTeam> {
        let mut names: Vec<&str> = self.all.rows.iter().map(|row| row.key.as_str()).collect();
        for (name, movement) in week.iter().flat_map(|week| &week.movements.teams) {
            if movement.closed() > 0 && name != OTHER_TEAMS && !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
        names.into_iter().map(|name| self.team(name, week)).collect()
    }

    fn team(&self, name: &str, week: Option<&Week>) -> WeeklyTeam {
        let own = [("team", name)];
        let of_team = |count, filter: &Filter<'_>| linked(count, &[filter, &own[..]].concat());
        let [all, severe, new] = [&self.all, &self.severe, &self.new]
            .map(|page| page.rows.iter().find(|row| row.key == name));

        let overdue = all.map_or(0, |row| row.overdue_count);
        let with_target = severe.filter(|row| row.due_at.is_some());
        let on_time =
            with_target.map_or(0, |row| row.finding_count.saturating_sub(row.overdue_count));

        // A team that the ledger has merged into the others has no movement of its own.
        let movement = |week: &Week| {
            let teams = &week.movements.teams;
            teams
                .get(name)
                .copied()
                .or_else(|| (!teams.contains_key(OTHER_TEAMS)).then(Movement::default))
        };
        WeeklyTeam {
            name: name.to_owned(),
            overdue: of_team(overdue, OVERDUE),
            severe: of_team(severe.map_or(0, |row| row.finding_count), SEVERE),
            new: of_team(new.map_or(0, |row| row.finding_count), NEW),
            changes: week.and_then(|week| Some(week.changes(&movement(week)?))),
            within_target_percent: (on_time * 100).checked_div(on_time + overdue),
        }
    }

    fn upgrades(&self) -> Vec<WeeklyItem> {
        let item = |change| match change {
            Upgrade::Rebuild(base, newer) => rebuild(base, newer),
            Upgrade::Package(row) => upgrade(row),
        };
        self.upgrades.ranked_upgrades().into_iter().take(ITEM_ROWS).map(item).collect()
    }

    fn headline(&self, changes: Option<&FindingChanges>) -> (String, String) {
        let coverage = &self.all.coverage;
        if coverage.assets == 0 {
            let advice = "Add an image or upload an SBOM to get a report.";
            return ("This account has no assets yet".to_owned(), advice.to_owned());
        }
        if !self.is_checked() {
            return ("No asset was checked".to_owned(), self.all.warnings.join(" "));
        }
        let exploited = self.exploited.as_ref().and_then(|page| page.rows.first());
        let new = counted(self.new.finding_count, "new critical or high finding");
        let movement = changes.map_or_else(|| format!("This week has {new}."), wording::balance);
        let mut summary = format!("{movement} {}", wording::overdue(&self.all.rows));
        if coverage.checked < coverage.assets || coverage.incomplete > 0 {
            summary = format!("{summary} {}", wording::coverage(coverage));
        }
        (wording::headline(self.severe.finding_count, changes, exploited), summary)
    }
}

fn reach(findings: &FindingCounts, asset_count: u64) -> String {
    let assets = counted(asset_count, "asset");
    match findings.known_exploited {
        Some(count @ 1..) => format!("({} exploited) in {assets}", number(count)),
        Some(0) | None => format!("in {assets}"),
    }
}

fn upgrade(row: &FindingRow) -> WeeklyItem {
    let package = &row.package;
    let filter = [
        ("fixable", "true"),
        ("package", package.name.as_str()),
        ("package_version", package.version.as_str()),
        ("package_type", package.kind.as_str()),
    ];
    WeeklyItem {
        title: format!("Upgrade {} {} to {}", artifact(row), package.version, package.upgrade_to),
        findings: linked(row.finding_count, &filter),
        detail: reach(&row.findings, row.asset_count),
        teams: wording::teams(&row.teams),
    }
}

/// Returns the package name without a Maven group.
fn artifact(row: &FindingRow) -> &str {
    row.package.name.rsplit(':').next().unwrap_or_default()
}

fn rebuild(base: &BaseImageRow, newer: &NewerBaseImage) -> WeeklyItem {
    let filter = [
        ("fixable", "true"),
        ("base", base.digest.as_str()),
        ("origin", "base"),
        ("absent_from", newer.digest.as_str()),
    ];
    let old = base.name.split_once('/').map_or(base.name.as_str(), |(_, path)| path);
    let tag = newer.name.rsplit(':').next().unwrap_or_default();
    let remark = if newer.estimate { " (estimate)" } else { "" };

    WeeklyItem {
        title: format!("Upgrade base image {old} to {tag}{remark}"),
        findings: linked(newer.removed_count, &filter),
        detail: reach(&newer.removed, base.image_count),
        teams: wording::teams(&base.teams),
    }
}

fn risk(row: &FindingRow) -> WeeklyItem {
    let it = &row.vulnerability;
    let rating = match (it.malicious, it.exploited) {
        (true, _) => "malware",
        (false, true) => "known exploited",
        (false, false) => it.severity.as_str(),
    };
    let running = match row.running_asset_count {
        0 => String::new(),
        count => format!(" ({} running)", number(count)),
    };
    WeeklyItem {
        title: format!("{} in {}", it.id, artifact(row)),
        findings: linked(row.finding_count, &[("vulnerability", it.id.as_str())]),
        detail: format!("in {}{running}, {rating}", counted(row.asset_count, "asset")),
        teams: wording::teams(&row.teams),
    }
}

/// Returns the daily counts and the change of critical and high findings in seven days.
fn trend(
    cx: &Context,
    reader: &Reader,
    all: &FindingPage,
) -> Result<(Vec<DaySummary>, Option<i64>), AppError> {
    let first = wording::date(cx.now().plus_ms(-TREND_DAYS * DAY_MS));
    let mut days = summary::days(cx, &reader.account)?;
    days.retain(|day| day.date >= first);
    // The daily counts cover all assets, so a partial count would look like an improvement.
    let change =
        if reader.sees_all_assets(cx) { update_trend(&mut days, all, cx.now().0) } else { None };
    Ok((days, change))
}

async fn fix_times(
    cx: &Context,
    reader: &Reader,
    pages: &Pages,
    notes: &mut Vec<String>,
) -> Result<fix_time::FixTimes, AppError> {
    let times = match pages.is_checked() {
        true => fix_time::get(cx, reader, pages.all.coverage.assets).await,
        false => Ok(fix_time::FixTimes::default()),
    };
    let times = times.unwrap_or_else(|error| {
        error.log_cause();
        notes.push(format!("The time to fix is unknown: {error}."));
        fix_time::FixTimes::default()
    });
    if !times.means.is_empty() {
        let builds = cx.handle().read(|view| build::settings(view, &reader.account))?;
        notes.push(wording::fix_time_rule(builds.is_some_and(|it| it.is_enabled)).to_owned());
    }
    if times.incomplete_count > 0 {
        let tags = counted(times.incomplete_count, "tag");
        notes.push(format!("The time to fix omits unchecked or deleted images of {tags}."));
    }
    Ok(times)
}

pub(super) async fn compute(cx: &Context, reader: &Reader) -> Result<WeeklyReport, AppError> {
    let pages = Pages::load(cx, reader).await?;
    let (all, now) = (&pages.all, cx.now());
    let (trend, daily_change) = trend(cx, reader, all)?;
    let week = summary::week(cx, reader).await?.filter(|_| pages.is_checked());
    let changes = week.as_ref().map(|week| week.changes(&week.movements.total()));
    let change = changes.filter(|it| it.full_week).map(|it| it.net()).or(daily_change);

    let mut teams = pages.teams(week.as_ref());
    let team_count = all.row_count + (teams.len() - all.rows.len()) as u64;
    teams.truncate(TEAM_ROWS);

    let mut notes = vec![wording::coverage(&all.coverage)];
    if reader.assets.images_only {
        notes.push("Sources and SBOMs require the listSources permission.".to_owned());
    }
    if all.coverage.assets > 0 {
        notes.extend(all.warnings.iter().cloned());
    }
    let times = fix_times(cx, reader, &pages, &mut notes).await?;
    let schedule = cx.handle().read(|view| exposure::schedule(view, &reader.account))?;
    let (headline, mut summary) = pages.headline(changes.as_ref());
    // Readers of the email and the PDF do not see the feed age in the console's top bar.
    let oldest = cx.system().estate().oldest_feed(Some(&reader.account)).await?;
    if let Some(warning) = oldest.as_ref().and_then(wording::stale_feed) {
        summary = format!("{warning} {summary}");
    }
    let accepted = pages.is_checked().then_some(all.states.accepted);
    Ok(WeeklyReport {
        account: reader.account.to_string(),
        generated_at: now,
        period: wording::period(now),
        headline,
        summary,
        figures: pages.figures(change),
        trend,
        changes,
        teams,
        team_count,
        risks: pages.risks.rows.iter().map(risk).collect(),
        upgrades: pages.upgrades(),
        time_to_fix: times.means,
        accepted: LinkedCount { count: accepted, filter: encode(&[("state", "accepted")]) },
        coverage: all.coverage,
        coverage_notes: notes,
        targets: wording::targets(schedule),
    })
}
