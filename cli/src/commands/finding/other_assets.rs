//! Reports the sources and uploaded SBOMs that a search of images leaves out.

use super::columns::state_name;
use super::summary::incompleteness;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::limits::ASSETS_SHOWN;
use crate::text;
use kedge_api::kedge::finding_list::{
    ALL_STATES, AssetKind, FindingGrouping, FindingPage, FindingRow, ListFindings,
    ListFindingsQuery,
};

/// Prints a note for each kind of asset that has the vulnerability. A failed request is at most a
/// warning, because the images have already been listed.
pub(crate) async fn report(session: &Session, id: Option<&str>, kev: bool) -> Result<(), Failure> {
    let client = session.client()?;
    let request = |kind| {
        let query = ListFindingsQuery {
            vulnerability: id.map(str::to_owned),
            exploited: kev.then_some(true),
            state: vec![ALL_STATES.to_owned()],
            kind: Some(kind),
            group: Some(FindingGrouping::Asset),
            limit: Some(ASSETS_SHOWN),
            ..Default::default()
        };
        client.call(ListFindings { query })
    };
    let (sources, sboms) = futures::join!(request(AssetKind::Source), request(AssetKind::Sbom));
    let kinds = [(AssetKind::Source, "source", sources), (AssetKind::Sbom, "uploaded SBOM", sboms)];
    for (kind, noun, response) in kinds {
        match response.map_err(Failure::from) {
            Ok(page) => report_page(session, &page, noun, &command(id, kev, kind)),
            // An older node does not have the operation.
            Err(failure) if failure.exit == Exit::NotFound => {}
            Err(failure) => {
                session.ui.warn(&format!("{noun}s were not searched: {}", failure.message));
            }
        }
    }
    Ok(())
}

fn report_page(session: &Session, page: &FindingPage, noun: &str, command: &str) {
    if !page.rows.is_empty() {
        let mut names: Vec<String> = page.rows.iter().map(name).collect();
        let more = page.row_count.saturating_sub(names.len() as u64);
        names.extend((more > 0).then(|| format!("and {more} more")));
        let assets = text::count_u64(page.row_count, noun);
        session.ui.note(&format!("found in {assets}: {}", names.join(", ")));
        session.ui.note(&format!("  list with: {command}"));
    }
    if let Some(cause) = incompleteness(page) {
        session.ui.note(&format!("the search of {noun}s is incomplete: {cause}"));
    }
}

fn name(row: &FindingRow) -> String {
    match row.states.open {
        0 => format!("{} ({})", row.asset.name, state_name(row.state)),
        _ => row.asset.name.clone(),
    }
}

fn command(id: Option<&str>, kev: bool, kind: AssetKind) -> String {
    let id = id.map(|id| format!(" --vulnerability {}", text::shell(id))).unwrap_or_default();
    let exploited = if kev { " --exploited" } else { "" };
    let kind = kind.as_str();
    format!("kedgectl finding list{id}{exploited} --kind {kind} --group asset --state all")
}
