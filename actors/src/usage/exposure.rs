//! Keeps the replicated marks of exposure equal to the agents' reports and the account's rules.

use super::AssetsInUse;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::text::truncate_bytes;
use kedge_model::exposure::{Assessment, Change, Exposure, LEVEL, Mark};
use kedge_model::limits::{BUILDS_MARKED_MAX, EXPOSURE_REASON_BYTES_MAX};
use kedge_model::tokens::AccountName;
use kedge_state::{exposure, version};
use std::collections::HashMap;

/// Returns the repository of a reported image with its host, as exposure rules match it.
#[must_use]
pub fn repository_of(reference: &str) -> String {
    match reference.parse() {
        Ok(Reference { registry, repository, .. }) => format!("{registry}/{repository}"),
        Err(_) => String::new(),
    }
}

/// Keeps the worst assessment of each image.
pub(super) fn offer(
    marks: &mut HashMap<Digest, Mark>,
    image: Digest,
    reference: &str,
    assessment: &Assessment,
) {
    let reason = truncate_bytes(&assessment.reason, EXPOSURE_REASON_BYTES_MAX).to_owned();
    let assessment = Assessment { exposure: assessment.exposure, reason };
    let repository = repository_of(reference);

    let is_worse =
        |known: &Mark| (&assessment, &repository) > (&known.assessment, &known.repository);
    if marks.get(&image).is_none_or(is_worse) {
        marks.insert(image, Mark { image, assessment, repository });
    }
}

pub(super) async fn update_marks(
    shared: &Shared,
    account: &AccountName,
    in_use: &AssetsInUse,
) -> Result<(), Fault> {
    if shared.handle.read(version::level)? < LEVEL {
        return Ok(());
    }

    let handle = shared.handle.clone();
    let owner = account.clone();
    let stored = blocking(move || Ok(handle.read(|view| exposure::marks(view, &owner)))).await??;
    let (changed, unused) = differences(stored, in_use);

    for marks in changed.chunks(BUILDS_MARKED_MAX) {
        let change = Change::Mark { account: account.clone(), marks: marks.to_vec() };
        shared.propose(change.into()).await?;
    }
    for images in unused.chunks(BUILDS_MARKED_MAX) {
        let change = Change::Unmark { account: account.clone(), images: images.to_vec() };
        shared.propose(change.into()).await?;
    }
    Ok(())
}

/// Returns the marks to store, and the images that no workload uses.
fn differences(stored: Vec<Mark>, in_use: &AssetsInUse) -> (Vec<Mark>, Vec<Digest>) {
    let mut stored: HashMap<_, _> = stored.into_iter().map(|mark| (mark.image, mark)).collect();

    let mut changed = Vec::new();
    for mark in in_use.exposures.values() {
        let mut mark = mark.clone();
        if in_use.lost_report.is_some() && mark.assessment.exposure == Exposure::Internal {
            let reason = "The report of a namespace is lost".to_owned();
            mark.assessment = Assessment { exposure: Exposure::Unknown, reason };
        }

        if stored.remove(&mark.image).as_ref() != Some(&mark) {
            changed.push(mark);
        }
    }
    (changed, stored.into_keys().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_image_is_internal_while_a_report_is_lost() {
        let internal = Assessment { exposure: Exposure::Internal, reason: String::new() };
        let mut marks = HashMap::new();
        offer(&mut marks, Digest::of(b"image"), "example.com/web:1", &internal);

        let stored: Vec<Mark> = marks.values().cloned().collect();
        let mut in_use = AssetsInUse { exposures: marks.into(), ..AssetsInUse::default() };
        assert_eq!(differences(stored.clone(), &in_use), (Vec::new(), Vec::new()));

        in_use.lost_report = Some(Fault::permanent("document_unreadable", 500, "lost"));
        assert_eq!(differences(stored, &in_use).0[0].assessment.exposure, Exposure::Unknown);
    }
}
