//! The totals and warnings that follow a list of findings.

use super::columns::state_name;
use crate::commands::decision::names;
use crate::limits::NAMES_SHOWN;
use crate::text;
use crate::ui::Ui;
use kedge_api::kedge::finding_list::{
    ALL_STATES, BaseImageRow, FindingPage, FindingState, ListFindingsQuery, StateCounts,
};
use kedge_api::kedge::teams::NO_TEAM;

pub(super) fn report(ui: Ui, query: &ListFindingsQuery, page: &FindingPage) {
    // The filter by waiver selects findings in any state.
    let all_states = [ALL_STATES.to_owned()];
    let is_any_state = query.waiver.is_some() && query.state.is_empty();
    let states = if is_any_state { &all_states[..] } else { &query.state };

    match query.vulnerability.as_deref().filter(|_| page.vulnerability_known == Some(false)) {
        Some(ids) if ids.contains(',') => {
            ui.note(&totals(states, page));
            ui.warn(&format!(
                "at least one of {ids} is in no feed, so no asset was checked for it; check each ID"
            ));
        }
        Some(id) if page.rows.is_empty() => ui.warn(&format!(
            "no feed has a record of {id}, so no asset was checked for it; check the ID"
        )),
        Some(_) | None => ui.note(&totals(states, page)),
    }
    if let Some(affected) = page.supported_releases.as_ref().filter(|it| it.count > 0) {
        let first: Vec<String> = affected.releases.iter().map(|it| it.name.clone()).collect();
        let listed = names(&first, affected.count, NAMES_SHOWN).text;
        let releases = text::count_u64(affected.count, "supported release");
        ui.note(&format!("Affects {releases}: {listed} (use --application NAME@VERSION)"));
    }
    if page.superseded_count > 0 {
        let builds = text::count_u64(page.superseded_count, "retired build");
        ui.note(&format!("Also found in {builds} (use --assets superseded)"));
    }
    if page.next_offset.is_some() {
        let (shown, all) = (page.rows.len(), page.row_count);
        ui.note(&format!("showing {shown} of {all} rows; add a filter or raise --limit"));
    }
    for row in &page.base_images {
        ui.note(&describe_base(row));
    }
    if !page.base_images.is_empty() {
        let (shown, all) = (page.base_images.len(), page.base_image_count);
        let part = if all > shown as u64 {
            format!("Showing {shown} of {all} base images. ")
        } else {
            String::new()
        };
        ui.note(&format!(
            "{part}To list the findings from a base image, add --base IMAGE --origin base."
        ));
    }
    for warning in &page.warnings {
        ui.warn(warning);
    }
    // The node's warnings already describe incomplete coverage, with its causes.
    if let Some(cause) = incompleteness(page).filter(|_| page.warnings.is_empty()) {
        ui.warn(&format!("the result is incomplete: {cause}"));
    }
}

fn describe_base(row: &BaseImageRow) -> String {
    let teams = match row.teams.iter().filter(|team| *team != NO_TEAM).count() {
        0 => String::new(),
        count => format!(" of {}", text::count(count, "team")),
    };
    let name = if row.name.is_empty() { &row.digest } else { &row.name };
    let findings = text::count_u64(row.finding_count, "finding");
    let images = text::count_u64(row.image_count, "image");
    let advice = row.newer.as_ref().map_or_else(
        || "No better image has been analyzed; rebuild the base image.".to_owned(),
        |newer| {
            let added = match newer.introduced_count {
                0 => String::new(),
                count => format!(" and adds {count} to each image"),
            };
            let removes = if newer.estimate { "may remove" } else { "removes" };
            format!("A rebuild on {} {removes} {}{added}.", newer.name, newer.removed_count)
        },
    );
    format!("Base image {name}: {findings} in {images}{teams}. {advice}")
}

/// Describes the part of the selected assets that the result does not cover.
pub(super) fn incompleteness(page: &FindingPage) -> Option<String> {
    let coverage = page.coverage;
    if page.generation.is_empty() && coverage.assets > 0 {
        return Some("the node has no feed data; see 'kedgectl feed status'".to_owned());
    }
    let causes = [
        (coverage.incomplete, "with gaps"),
        (coverage.pending, "still being matched"),
        (coverage.not_analyzed, "not analyzed"),
        (coverage.failed, "failed"),
    ];
    let causes = causes.into_iter().filter(|(count, _)| *count > 0);
    let mut parts: Vec<String> = causes.map(|(count, cause)| format!("{count} {cause}")).collect();
    if parts.is_empty() && coverage.checked >= coverage.assets {
        return None;
    }
    let assets = text::count_u64(coverage.assets, "asset");
    parts.insert(0, format!("{} of {assets} checked", coverage.checked));
    Some(parts.join(", "))
}

pub(super) fn by_state(counts: StateCounts) -> [(FindingState, u64); 4] {
    [
        (FindingState::Open, counts.open),
        (FindingState::Accepted, counts.accepted),
        (FindingState::NotAffected, counts.not_affected),
        (FindingState::Suppressed, counts.suppressed),
    ]
}

/// `12 open findings. 4 are hidden: 4 accepted (use --state all)`.
fn totals(selected: &[String], page: &FindingPage) -> String {
    if selected.iter().any(|name| name == FindingState::Fixed.as_str()) {
        return format!("{}.", text::count_u64(page.finding_count, "fixed finding"));
    }
    let is_selected = |state: FindingState| match selected {
        [] => state == FindingState::Open,
        names => names.iter().any(|name| name == ALL_STATES || name == state.as_str()),
    };
    let present = by_state(page.states).into_iter().filter(|(_, count)| *count > 0);
    let (shown, hidden): (Vec<_>, Vec<_>) = present.partition(|(state, _)| is_selected(*state));
    let list = |counts: &[(FindingState, u64)]| {
        let parts = counts.iter().map(|(state, count)| format!("{count} {}", state_name(*state)));
        parts.collect::<Vec<_>>().join(", ")
    };
    let is_open_only = selected.iter().all(|name| name == FindingState::Open.as_str());
    let findings = match (is_open_only, shown.is_empty()) {
        (true, _) => text::count_u64(page.finding_count, "open finding"),
        (false, true) => text::count_u64(page.finding_count, "finding"),
        (false, false) => {
            format!("{} ({})", text::count_u64(page.finding_count, "finding"), list(&shown))
        }
    };
    let total = match page.finding_count {
        0 => format!("{findings} in {}.", text::count_u64(page.coverage.checked, "checked asset")),
        _ => format!("{findings}."),
    };
    match hidden.iter().map(|(_, count)| count).sum::<u64>() {
        0 => total,
        1 => format!("{total} 1 is hidden: {} (use --state all)", list(&hidden)),
        count => format!("{total} {count} are hidden: {} (use --state all)", list(&hidden)),
    }
}
