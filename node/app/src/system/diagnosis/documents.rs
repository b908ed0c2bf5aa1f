//! Reports lost and corrupt blobs.

use super::early::join_names;
use super::{Finding, Level};
use crate::Context;
use crate::system::repairs::{describe, lost_documents};
use kedge_api::kedge::repairs::LostDocument;
use std::collections::BTreeMap;

const CHECK: &str = "documents";
/// Owners that get their own finding. The repair command lists all of them.
const LISTED_OWNERS_MAX: usize = 20;

pub(super) async fn check(cx: &Context) -> Vec<Finding> {
    match lost_documents(cx).await {
        Ok(lost) => findings(&lost, cx.handle().peer_blobs().status().corrupt_total),
        Err(error) => {
            let message = format!("the stored documents were not checked: {error}");
            vec![Finding::new(Level::Warn, CHECK, message, "check the node's log")]
        }
    }
}

fn findings(lost: &[LostDocument], corrupt_count: u64) -> Vec<Finding> {
    let failure = |message| {
        let advice = "run 'kedgectl system repair'; until then, backups are incomplete";
        Finding::new(Level::Fail, CHECK, message, advice)
    };

    let mut by_owners: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for LostDocument { digest, owners } in lost {
        let owners = join_names(owners.iter().map(describe));
        by_owners.entry(owners).or_default().push(digest.short());
    }

    let unlisted_count = by_owners.len().saturating_sub(LISTED_OWNERS_MAX);
    let mut findings = Vec::new();
    for (owners, digests) in by_owners.into_iter().take(LISTED_OWNERS_MAX) {
        let digests = join_names(digests.into_iter());
        findings.push(failure(format!("lost documents of {owners}: {digests}")));
    }
    if unlisted_count > 0 {
        findings.push(failure(format!("more objects with lost documents: {unlisted_count}")));
    }
    if corrupt_count > 0 {
        let message = format!("corrupt documents found since this node started: {corrupt_count}");
        let advice =
            "check the node's disk, and verify all documents with 'kedgectl system repair'";
        findings.push(Finding::new(Level::Warn, CHECK, message, advice));
    }
    findings
}
