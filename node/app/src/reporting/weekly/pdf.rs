//! Draws the weekly report on one A4 page. Each section has a fixed place, and text that exceeds
//! its box ends with an ellipsis.

use super::wording::{self, counted, known, number};
use kedge_actors::reports::{Color, Sheet, TextStyle};
use kedge_api::kedge::summary::DaySummary;
use kedge_api::kedge::summary::FindingChanges;
use kedge_api::kedge::weekly_report::WeeklyTeam;
use kedge_api::kedge::weekly_report::{WeeklyItem, WeeklyReport};
use kedge_artifact::time::Timestamp;

pub(super) const MEDIA_TYPE: &str = "application/pdf";

const LEFT: f32 = 40.0;
const RIGHT: f32 = 555.0;
/// The left edge of the second column, and the width of both columns.
const MIDDLE: f32 = 308.0;
const COLUMN: f32 = RIGHT - MIDDLE;

const LINE: Color = 0x00e3_e6eb;
const ACCENT: Color = 0x001f_5fd6;
const CRITICAL: Color = 0x00b3_153f;
const HIGH: Color = 0x00d9_601a;
const GOOD: Color = 0x0014_6c3c;

const PLAIN: TextStyle = TextStyle { size: 9.5, is_bold: false, color: 0x0017_1b22 };
const BOLD: TextStyle = TextStyle { is_bold: true, ..PLAIN };
const HEADING: TextStyle = TextStyle { size: 10.5, ..BOLD };
const SOFT: TextStyle = TextStyle { color: 0x0054_5d6b, ..PLAIN };
const SMALL: TextStyle = TextStyle { size: 8.0, ..SOFT };

/// The right edges of the numbers in the table of teams, and the left edge of the causes.
const TEAM_COLUMNS: [(f32, &str); 5] =
    [(165.0, "Open"), (205.0, "New"), (253.0, "Resolved"), (297.0, "Change"), (343.0, "Overdue")];
const CAUSES: f32 = 357.0;

pub(super) fn file_name(report: &WeeklyReport) -> String {
    format!("weekly-report-{}.pdf", wording::date(report.generated_at))
}

/// Draws up to `lines_max` lines from the baseline `at`, and returns the next baseline.
fn paragraph(
    sheet: &mut Sheet,
    at: (f32, f32),
    width: f32,
    lines_max: usize,
    style: TextStyle,
    text: &str,
) -> f32 {
    let (x, mut y) = at;
    for line in style.lines(text, width, lines_max) {
        sheet.text(x, y, style, &line);
        y += style.size * 1.35;
    }
    y
}

fn rule(sheet: &mut Sheet, left: f32, right: f32, y: f32) {
    sheet.line(&[(left, y), (right, y)], 0.6, LINE);
}

fn figures(sheet: &mut Sheet, report: &WeeklyReport, top: f32) {
    let (width, bottom) = ((RIGHT - LEFT) / 4.0, top + 62.0);
    sheet.line(&[(LEFT, top), (RIGHT, top), (RIGHT, bottom), (LEFT, bottom)], 0.6, LINE);
    for (index, figure) in report.figures.iter().enumerate() {
        let x = LEFT + width * index as f32;
        sheet.line(&[(x, top), (x, bottom)], 0.6, LINE);
        sheet.text(x + 10.0, top + 17.0, SOFT, &figure.label);
        let value = known(&figure.findings);
        sheet.text(x + 10.0, top + 39.0, TextStyle { size: 19.0, ..BOLD }, &value);
        let color = match figure.change {
            Some(..0) if report.changes.is_some_and(|it| it.closed == it.fixed) => GOOD,
            Some(1..) => CRITICAL,
            Some(..=0) | None => SMALL.color,
        };
        let detail = wording::figure_detail(figure);
        sheet.text(x + 10.0, top + 53.0, TextStyle { color, ..SMALL }, &detail);
    }
}

fn trend(sheet: &mut Sheet, days: &[DaySummary], y: f32) {
    sheet.text(LEFT, y, HEADING, "Open findings, last 12 weeks");
    let [newest, .., oldest] = days else {
        let text = "kedge records the counts once a day. The trend appears after two days.";
        paragraph(sheet, (LEFT, y + 20.0), COLUMN, 2, SOFT, text);
        return;
    };
    let (left, right, top, bottom) = (LEFT + 34.0, LEFT + COLUMN - 34.0, y + 16.0, y + 126.0);
    let most = days.iter().map(|day| day.critical.max(day.high)).max().unwrap_or_default();
    let needed = most.div_ceil(3).max(1);
    let step = needed.next_multiple_of(10_u64.pow(needed.ilog10()));
    let height = |count: u64| bottom - (bottom - top) * count as f32 / (3 * step) as f32;
    for count in [0, step, 2 * step, 3 * step] {
        rule(sheet, left, right, height(count));
        sheet.text_before(left - 5.0, height(count) + 3.0, SMALL, &number(count));
    }
    let time = |day: &DaySummary| {
        format!("{}T00:00:00Z", day.date).parse::<Timestamp>().map_or(0, |time| time.0)
    };
    let span = (time(newest) - time(oldest)).max(1) as f32;
    let x = |day: &DaySummary| left + (right - left) * (time(day) - time(oldest)) as f32 / span;
    sheet.text(left, bottom + 13.0, SMALL, &wording::month_and_day(&oldest.date));
    sheet.text_before(right, bottom + 13.0, SMALL, &wording::month_and_day(&newest.date));
    for (name, color, offset) in [("High", HIGH, 222.0), ("Critical", CRITICAL, 178.0)] {
        let pair = |day: &DaySummary| match color {
            HIGH => (day.high, day.critical),
            _ => (day.critical, day.high),
        };
        let points: Vec<(f32, f32)> = days.iter().map(|it| (x(it), height(pair(it).0))).collect();
        sheet.line(&points, 1.5, color);
        sheet.rectangle(LEFT + offset, y - 6.0, 6.0, 6.0, color);
        sheet.text(LEFT + offset + 9.0, y, SMALL, name);
        // Move the labels apart if the lines end close to each other.
        let (own, other) = pair(newest);
        let shift = (9.0 - (height(own) - height(other)).abs()).max(0.0) / 2.0;
        let is_upper = own > other || (own == other && color == HIGH);
        let end = height(own) + if is_upper { -shift } else { shift };
        sheet.text(right + 4.0, end + 3.0, TextStyle { size: 8.0, color, ..BOLD }, &number(own));
    }
}

fn items(sheet: &mut Sheet, at: (f32, f32), prefix: &str, items: &[WeeklyItem], empty: &str) {
    let (x, y) = at;
    if items.is_empty() {
        sheet.text(x, y + 20.0, SOFT, empty);
    }
    for (index, item) in items.iter().enumerate() {
        let (top, left, width) = (y + 7.0 + 43.0 * index as f32, x + 16.0, COLUMN - 16.0);
        rule(sheet, x, x + COLUMN, top);
        sheet.text(x, top + 14.0, TextStyle { color: ACCENT, ..BOLD }, &(index + 1).to_string());
        // A long title takes the line of the teams, because its versions must stay readable.
        let next = paragraph(sheet, (left, top + 14.0), width, 2, BOLD, &item.title) - 1.5;
        let detail = format!("{prefix}{}", wording::item_detail(item));
        let next = paragraph(sheet, (left, next), width, 1, SMALL, &detail);
        if next < top + 43.0 && !item.teams.is_empty() {
            paragraph(sheet, (left, next), width, 1, SMALL, &format!("Owned by {}", item.teams));
        }
    }
}

fn teams(sheet: &mut Sheet, report: &WeeklyReport, top: f32, empty: &str) {
    sheet.text(LEFT, top, HEADING, "Critical and high findings by team");
    if report.teams.is_empty() {
        sheet.text(LEFT, top + 20.0, SOFT, empty);
        return;
    }
    if report.team_count > report.teams.len() as u64 {
        let text = format!("{} of {}", report.teams.len(), counted(report.team_count, "team"));
        sheet.text_before(RIGHT, top, SMALL, &text);
    }

    let mut y = top + 18.0;
    let title = TextStyle { is_bold: true, ..SMALL };
    sheet.text(LEFT, y, title, "Team");
    for (edge, text) in TEAM_COLUMNS {
        sheet.text_before(edge, y, title, text);
    }
    sheet.text(CAUSES, y, title, "Resolved as");
    sheet.text_before(RIGHT, y, title, "Within target");

    for team in &report.teams {
        rule(sheet, LEFT, RIGHT, y + 6.0);
        y += 18.0;
        team_row(sheet, team, y);
    }
}

fn team_row(sheet: &mut Sheet, team: &WeeklyTeam, y: f32) {
    paragraph(sheet, (LEFT, y), 85.0, 1, BOLD, wording::team(&team.name));

    let is_late = team.overdue.count.is_some_and(|count| count > 0);
    let late = if is_late { TextStyle { color: CRITICAL, ..BOLD } } else { PLAIN };
    let change =
        |text: fn(&FindingChanges) -> String| team.changes.as_ref().map_or("–".to_owned(), text);
    let new = team.changes.map_or_else(|| known(&team.new), |changes| number(changes.opened));
    let cells = [
        (known(&team.severe), PLAIN),
        (new, PLAIN),
        (change(|changes| number(changes.closed)), PLAIN),
        (change(|changes| wording::signed(changes.net())), PLAIN),
        (known(&team.overdue), late),
    ];
    for ((edge, _), (text, style)) in TEAM_COLUMNS.into_iter().zip(cells) {
        sheet.text_before(edge, y, style, &text);
    }

    let causes = team.changes.as_ref().map(wording::causes).unwrap_or_default();
    paragraph(sheet, (CAUSES, y), RIGHT - CAUSES - 30.0, 1, SMALL, &causes);

    let percent =
        team.within_target_percent.map_or("–".to_owned(), |percent| format!("{percent}%"));
    sheet.text_before(RIGHT, y, SOFT, &percent);
}

fn fixes(sheet: &mut Sheet, report: &WeeklyReport, top: f32) {
    sheet.text(MIDDLE, top, HEADING, "Time to fix");
    if report.time_to_fix.is_empty() {
        sheet.text(MIDDLE, top + 20.0, SOFT, "Unknown");
    }
    for (index, time) in report.time_to_fix.iter().enumerate() {
        let y = top + 21.0 + 21.0 * index as f32;
        rule(sheet, MIDDLE, RIGHT, y - 14.0);
        let (first, rest) = time.severity.split_at_checked(1).unwrap_or_default();
        sheet.text(MIDDLE, y, BOLD, &(first.to_uppercase() + rest));
        sheet.text_before(RIGHT, y, SOFT, &wording::fix_time(time));
    }
    sheet.text(MIDDLE, top + 80.0, HEADING, "Accepted risks");
    let text = match report.accepted.count {
        None => "Unknown".to_owned(),
        Some(0) => "No finding is accepted.".to_owned(),
        Some(count) => format!("Not counted above: {}.", counted(count, "accepted finding")),
    };
    paragraph(sheet, (MIDDLE, top + 97.0), COLUMN, 2, SOFT, &text);
}

pub(super) fn draw(report: &WeeklyReport) -> Vec<u8> {
    let mut page = Sheet::default();
    let (sheet, width) = (&mut page, RIGHT - LEFT);
    sheet.text(LEFT, 46.0, TextStyle { size: 14.0, color: ACCENT, ..BOLD }, "kedge");
    let account = SOFT.lines(&report.account, 220.0, 1).concat();
    let title = format!("Weekly report · account {account} · {}", report.period);
    sheet.text_before(RIGHT, 46.0, SOFT, &title);
    rule(sheet, LEFT, RIGHT, 57.0);
    let large = TextStyle { size: 15.0, ..BOLD };
    let is_long = large.lines(&report.headline, width, 3).len() > 2;
    let headline = if is_long { TextStyle { size: 12.0, ..BOLD } } else { large };
    let y = paragraph(sheet, (LEFT, 81.0), width, 2, headline, &report.headline);
    let y = paragraph(sheet, (LEFT, y - 3.0), width, 3, SOFT, &report.summary);
    figures(sheet, report, y);
    let is_checked = report.coverage.checked > 0;
    let empty = if is_checked { "No open findings." } else { "Unknown" };
    let y = y + 86.0;
    trend(sheet, &report.trend, y);
    sheet.text(MIDDLE, y, HEADING, "Recommended this week");
    let no_fix = if is_checked { "No open finding has a fix." } else { empty };
    items(sheet, (MIDDLE, y), "Fixes ", &report.upgrades, no_fix);
    teams(sheet, report, y + 164.0, empty);
    let y = y + 210.0 + 18.0 * report.teams.len() as f32;
    sheet.text(LEFT, y, HEADING, "Top risks");
    items(sheet, (LEFT, y), "", &report.risks, empty);
    fixes(sheet, report, y);
    sheet.text(LEFT, y + 157.0, HEADING, "Coverage");
    let coverage = report.coverage_notes.join(" ");
    paragraph(sheet, (LEFT, y + 172.0), width, 5, TextStyle { size: 9.0, ..SOFT }, &coverage);
    rule(sheet, LEFT, RIGHT, 798.0);
    paragraph(sheet, (LEFT, 811.0), width, 1, SMALL, &report.targets);
    page.end(&title)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_fullest_report_has_one_page() {
        let (long, count) =
            ("Платежи 日本語 text ".repeat(40), json!({"count": 123_456, "filter": ""}));
        let figure = json!({"name": "", "label": "Critical and high", "findings": count,
            "detail": "", "change": -1_234});
        let team = json!({"name": long, "overdue": count, "severe": count, "new": count,
            "within_target_percent": 61});
        let item =
            |title: &str| json!({"title": title, "findings": count, "detail": long, "teams": long});
        let items = [item("short"), item(&long), item("short")];
        let day = |day: u64| DaySummary {
            date: format!("2030-01-{day:02}"),
            critical: 900 - day * 10,
            high: 100 + day * day,
            ..DaySummary::default()
        };
        let report = json!({
            "account": long, "generated_at": "2030-01-24T08:00:00Z", "period": "Jan 17 – Jan 24, 2030",
            "headline": long, "summary": long, "figures": vec![figure; 4],
            "trend": (1..25).rev().map(day).collect::<Vec<_>>(), "teams": vec![team; 6],
            "team_count": 40, "risks": items, "upgrades": items, "accepted": count,
            "time_to_fix": [{"severity": "critical", "fixed_count": 12, "mean_days": 4.25}],
            "coverage": kedge_api::kedge::finding_list::AssetCoverage::default(),
            "coverage_notes": [long, long], "targets": long,
        });
        let bytes = draw(&serde_json::from_value(report).unwrap());
        let text = String::from_utf8_lossy(&bytes);
        assert!(text.contains("/Pages/Count 1/") && text.contains("/Subtype/Type3"));
    }
}
