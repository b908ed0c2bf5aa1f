//! The sentences of the weekly report, shared by the console, the CLI, the PDF and the email.

use kedge_actors::feeds::age::FeedAge;
use kedge_api::kedge::finding_list::{AssetCoverage, FindingRow};
use kedge_api::kedge::summary::FindingChanges;
use kedge_api::kedge::weekly_report::{FixTime, LinkedCount, WeeklyFigure, WeeklyItem};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_model::deadline::Schedule;
use kedge_model::team::NO_TEAM;

const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
/// Maximum number of teams named for one risk or upgrade.
const TEAMS_NAMED_MAX: usize = 3;

pub(super) const fn fix_time_rule(supersedes_builds: bool) -> &'static str {
    if supersedes_builds {
        "A fix counts when a tag or a line of builds gets a fixed image, once no old image is in use."
    } else {
        "A fix counts when a tag moves to a fixed image, once no old image is in use. A fix under a \
         new tag does not count."
    }
}

/// Formats a number with thousands separators.
pub(super) fn number(count: u64) -> String {
    match count {
        0..1_000 => count.to_string(),
        _ => format!("{},{:03}", number(count / 1_000), count % 1_000),
    }
}

pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

pub(super) fn known(findings: &LinkedCount) -> String {
    findings.count.map_or_else(|| "Unknown".to_owned(), number)
}

/// Returns the date in UTC, such as `2030-01-31`.
pub(super) fn date(at: Timestamp) -> String {
    at.to_string().chars().take(10).collect()
}

/// Formats a [`date`] as `Jan 31`.
pub(super) fn month_and_day(date: &str) -> String {
    let part = |range: std::ops::Range<usize>| date.get(range)?.parse::<usize>().ok();
    let month = part(5..7).and_then(|month| MONTHS.get(month.wrapping_sub(1)));
    format!("{} {}", month.unwrap_or(&""), part(8..10).unwrap_or_default())
}

pub(super) fn period(now: Timestamp) -> String {
    let (first, last) = (date(now.plus_ms(-7 * DAY_MS)), date(now));
    let year = last.get(..4).unwrap_or_default();
    format!("{} – {}, {year}", month_and_day(&first), month_and_day(&last))
}

pub(super) fn team(name: &str) -> &str {
    if name == NO_TEAM { "No team" } else { name }
}

pub(super) fn teams(names: &[String]) -> String {
    let names: Vec<&str> = names.iter().map(String::as_str).filter(|it| *it != NO_TEAM).collect();
    match names.split_at_checked(TEAMS_NAMED_MAX) {
        Some((first, rest @ [_, ..])) => format!("{} and {} more", first.join(", "), rest.len()),
        Some(_) | None => names.join(", "),
    }
}

/// Lists the closed findings by cause, such as `3 fixed, 120 accepted`.
pub(super) fn causes(changes: &FindingChanges) -> String {
    let causes =
        changes.causes().into_iter().map(|(cause, count)| format!("{} {cause}", number(count)));
    causes.collect::<Vec<_>>().join(", ")
}

pub(super) fn signed(change: i64) -> String {
    let sign = ["-", "", "+"][(change.signum() + 1) as usize];
    format!("{sign}{}", number(change.unsigned_abs()))
}

/// Only fixes make the findings "fall". Any other cause is named.
fn state(severe: u64, changes: Option<&FindingChanges>) -> String {
    let open = match severe {
        1 => "1 critical or high finding is open".to_owned(),
        _ => format!("{} critical and high findings are open", number(severe)),
    };

    match changes {
        Some(changes) if changes.closed > changes.fixed => {
            let fixed = if changes.fixed == 0 { "0 fixed, " } else { "" };
            let since = if changes.full_week {
                String::new()
            } else {
                format!(" since {}", month_and_day(&date(changes.since)))
            };
            format!("{open} ({} new, {fixed}{}{since})", number(changes.opened), causes(changes))
        }
        Some(changes) if changes.full_week && changes.net() == 0 => {
            format!("Critical and high findings are unchanged at {}", number(severe))
        }
        Some(changes) if changes.full_week => {
            let percent = (changes.net().unsigned_abs() * 100).checked_div(changes.opening);
            let percent = percent.filter(|percent| *percent > 0);
            let amount =
                percent.map_or_else(|| format!("to {}", number(severe)), |it| format!("{it}%"));
            let verb = if changes.net() < 0 { "fell" } else { "rose" };
            format!("Critical and high findings {verb} {amount}")
        }
        Some(_) | None => open,
    }
}

/// `exploited` is the most urgent known exploited vulnerability.
pub(super) fn headline(
    severe: u64,
    changes: Option<&FindingChanges>,
    exploited: Option<&FindingRow>,
) -> String {
    let state = state(severe, changes);
    let Some(row) = exploited else { return state };

    let link = if state.contains(" fell ") { "but" } else { "and" };
    format!("{state}, {link} known exploited {} is open in {}", row.vulnerability.id, assets(row))
}

/// States the opening count, the changes and the closing count.
pub(super) fn balance(changes: &FindingChanges) -> String {
    let since = month_and_day(&date(changes.since));
    let causes =
        if changes.closed == 0 { String::new() } else { format!(" ({})", causes(changes)) };
    format!(
        "Since {since}, critical and high findings went from {} to {}: {} new and {} closed{causes}.",
        number(changes.opening),
        number(changes.closing),
        number(changes.opened),
        number(changes.closed),
    )
}

fn assets(row: &FindingRow) -> String {
    let is_running = row.running_asset_count == row.asset_count;
    counted(row.asset_count, if is_running { "running asset" } else { "asset" })
}

/// `teams` has all teams, those with the most overdue findings first.
pub(super) fn overdue(teams: &[FindingRow]) -> String {
    if teams.iter().all(|row| row.due_at.is_none()) {
        return "No open finding has a due date.".to_owned();
    }
    let total: u64 = teams.iter().map(|row| row.overdue_count).sum();
    let late = teams.iter().filter(|row| row.overdue_count > 0 && row.key != NO_TEAM);
    let late: Vec<&FindingRow> = late.take(2).collect();
    let owned = number(late.iter().map(|row| row.overdue_count).sum());
    let all = counted(total, "overdue finding");
    match late.as_slice() {
        [] if total == 0 => "No finding is overdue.".to_owned(),
        [] => format!("No team owns the {all}."),
        [one] => format!("Team {} owns {owned} of the {all}.", one.key),
        [one, two, ..] => format!("Teams {} and {} own {owned} of the {all}.", one.key, two.key),
    }
}

pub(super) fn coverage(coverage: &AssetCoverage) -> String {
    let complete = number(coverage.checked.saturating_sub(coverage.incomplete));
    let verb = if coverage.assets == 1 { "is" } else { "are" };
    format!("{complete} of {} {verb} fully checked.", counted(coverage.assets, "asset"))
}

pub(super) fn stale_feed(age: &FeedAge) -> Option<String> {
    let (feed, day) = (&age.feed, date(age.fetched));
    age.is_stale
        .then(|| format!("The {feed} feed was last fetched on {day}, so findings may be missing."))
}

pub(super) fn targets(schedule: Schedule) -> String {
    let Schedule::BySeverity(targets) = schedule else {
        return "Remediation targets: 3, 14 or 60 days, after CISA's BOD 26-04.".to_owned();
    };

    let named = [
        ("known exploited", targets.exploited),
        ("critical", targets.critical),
        ("high", targets.high),
        ("medium", targets.medium),
        ("low", targets.low),
    ];
    let set = named
        .into_iter()
        .filter_map(|(name, days)| Some(format!("{name} {}", counted(days?.into(), "day"))));
    match set.collect::<Vec<_>>().join(", ") {
        list if list.is_empty() => "No remediation targets are set.".to_owned(),
        list => format!("Remediation targets: {list}."),
    }
}

pub(super) fn figure_detail(figure: &WeeklyFigure) -> String {
    match figure.change {
        None => figure.detail.clone(),
        Some(0) => "No change since last week".to_owned(),
        Some(change) => {
            let word = if change < 0 { "fewer" } else { "more" };
            format!("{} {word} than last week", number(change.unsigned_abs()))
        }
    }
}

pub(super) fn item_detail(item: &WeeklyItem) -> String {
    format!("{} {}", counted(item.findings.count.unwrap_or_default(), "finding"), item.detail)
}

pub(super) fn fix_time(time: &FixTime) -> String {
    match time.mean_days {
        Some(days) => format!("{days:.1} days on average, {} fixed", number(time.fixed_count)),
        None => "none fixed yet".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stale_feed_has_a_warning() {
        let (feed, scope) = ("alpine".to_owned(), "alpine:3.9".to_owned());
        let age = FeedAge {
            feed,
            scope,
            fetched: Timestamp(1_798_006_911_000),
            is_stale: true,
            expires_at: None,
        };
        assert!(stale_feed(&age).unwrap().contains("alpine feed was last fetched on 2026-12-23"));
        assert_eq!(stale_feed(&FeedAge { is_stale: false, ..age }), None);
    }

    #[test]
    fn the_headline_describes_the_change() {
        let week = |opening, opened, fixed, accepted| {
            let closed = fixed + accepted;
            let closing = opening + opened - closed;
            FindingChanges {
                full_week: true,
                opening,
                opened,
                closed,
                fixed,
                accepted,
                closing,
                ..Default::default()
            }
        };
        for (changes, expected) in [
            (
                FindingChanges { full_week: false, ..week(0, 1_200, 0, 0) },
                "1,200 critical and high findings are open",
            ),
            (week(100, 0, 12, 0), "Critical and high findings fell 12%"),
            (week(0, 5, 0, 0), "Critical and high findings rose to 5"),
            (week(1_000, 1, 0, 0), "Critical and high findings rose to 1,001"),
            (week(7, 2, 2, 0), "Critical and high findings are unchanged at 7"),
            (
                week(100, 2, 0, 50),
                "52 critical and high findings are open (2 new, 0 fixed, 50 accepted)",
            ),
            (
                FindingChanges { full_week: false, ..week(9, 2, 1, 3) },
                "7 critical and high findings are open (2 new, 1 fixed, 3 accepted since Jan 1)",
            ),
        ] {
            assert_eq!(headline(changes.closing, Some(&changes), None), expected);
        }
        assert_eq!(period(Timestamp(1_798_006_911_000)), "Dec 16 – Dec 23, 2026");
    }
}
