//! Tells approvers how many findings of a requested decision are known exploited or in running assets.

use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_model::notification::{Delivery, Resource};
use kedge_state::decision;

const REQUESTED_EVENT: &str = "user.decision.requested";

/// Maximum number of exploited vulnerabilities that a message names for one request.
const NAMES_MAX: usize = 5;

/// The numbers of findings, as text.
struct Risk {
    exploited: String,
    running: String,
}

/// Adds the risk to the details of a single request, and to the notes of several.
pub(super) async fn add_risks(services: &Services, delivery: &mut Delivery) -> Result<(), Fault> {
    for topic in delivery.topics.iter_mut().filter(|topic| topic.event == REQUESTED_EVENT) {
        for resource in &mut topic.resources {
            let Some(Risk { exploited, running }) = risk(services, resource).await? else {
                continue;
            };

            if topic.count == 1 {
                topic.details.push(("exploited".to_owned(), exploited));
                topic.details.push(("running".to_owned(), running));
            } else {
                let separator = if resource.note.is_empty() { "" } else { "; " };
                resource.note += &format!("{separator}exploited: {exploited}; running: {running}");
            }
        }
    }
    Ok(())
}

/// Returns `None` if the request has been answered.
async fn risk(services: &Services, resource: &Resource) -> Result<Option<Risk>, Fault> {
    let Ok(id) = resource.id.parse() else { return Ok(None) };
    let row = services.shared.handle.read(|view| decision::get(view, &resource.account, id))?;
    let Some(row) = row.filter(|row| row.request.is_some()) else { return Ok(None) };

    let assets = services.estate.current_assets(&row.account);
    let has_inventory = !assets.containers.is_empty();
    let has_kev_data = services.feeds.has_kev_data().await?;
    let findings = services.estate.requested_findings(&row, assets).await?;

    // "None" needs the findings of all assets.
    let is_checked = findings.assets.checked == findings.assets.assets;
    let covered = findings.covered;
    let mut exploited = describe(covered.attacked_count, is_checked && has_kev_data);
    if !covered.attacked.is_empty() {
        let mut names: Vec<&str> =
            covered.attacked.iter().take(NAMES_MAX).map(String::as_str).collect();
        names.extend((covered.attacked.len() > NAMES_MAX).then_some("and more"));
        exploited += &format!(" ({})", names.join(", "));
    }

    let running = describe(covered.running_finding_count, is_checked && has_inventory);
    Ok(Some(Risk { exploited, running }))
}

fn describe(count: u64, is_complete: bool) -> String {
    match count {
        0 if is_complete => "none".to_owned(),
        0 => "unknown".to_owned(),
        1 => "1 finding".to_owned(),
        _ => format!("{count} findings"),
    }
}
