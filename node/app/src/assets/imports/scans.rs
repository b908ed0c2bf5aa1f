//! One-time scans: an SBOM comes in, findings and a verdict go out. No image is added; the documents are
//! collected like all others that nothing refers to.

pub(crate) mod anchore;

use super::{check_size, searches};
use crate::Context;
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::{Checked, MemoryBudget, full_tag};
use crate::findings::vulnerabilities::{Chosen, Class, Selection, choose};
use crate::identity::Identity;
use crate::limits::SCAN_PART_BYTES_MAX;
use crate::upload::document;
use crate::upload::{DocumentUpload, Kind, Received, Turn, check_shape};
use kedge_actors::checks::vex::EXTENDED_SUPPORT;
use kedge_actors::images::contents::Contents;
use kedge_actors::images::imported::{ImportAttachments, not_sent};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::reference::Reference;
use kedge_model::image::{AnalysisState, Image, ImageTag};
use kedge_model::permission::Permission;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::sync::Arc;

/// What is found in an SBOM.
pub(crate) struct Scanned {
    /// What was scanned, as if it were an image of the account.
    pub image: Image,
    /// Everything the matcher said.
    pub matches: Arc<Matches>,
    /// The chosen ones, in the matcher's order.
    pub chosen: Vec<Chosen>,
    /// What was not looked at.
    pub not_checked: Vec<NotChecked>,
}

/// An SBOM with what clients find beside packages. Each part is read by who knows it.
#[derive(Deserialize)]
struct Parts<'a> {
    #[serde(borrow)]
    sbom: Option<&'a RawValue>,
    #[serde(borrow)]
    secret_scan: Option<&'a RawValue>,
    #[serde(borrow)]
    content_search: Option<&'a RawValue>,
    #[serde(borrow)]
    retrieved_files: Option<&'a RawValue>,
}

/// The SBOM of a request, and what came beside it.
fn read_parts(mut bytes: Vec<u8>) -> Result<(Vec<u8>, Contents), AppError> {
    // The error for any other JSON value would quote that value.
    if bytes.trim_ascii_start().first() != Some(&b'{') {
        return Err(AppError::invalid("the body must be a JSON object with the property 'sbom'"));
    }
    let parts: Parts<'_> =
        serde_json::from_slice(&bytes).map_err(|error| AppError::invalid(error.to_string()))?;
    let sbom = parts.sbom.ok_or_else(|| AppError::invalid("'sbom' is a required property"))?;
    for part in [parts.secret_scan, parts.content_search, parts.retrieved_files].iter().flatten() {
        let part = part.get().as_bytes();
        check_size("a search result", part, SCAN_PART_BYTES_MAX, "scan attachments")?;
        check_shape(part)?;
    }
    let mut found = Contents { extras: not_sent(), ..Contents::default() };
    if let Some(part) = parts.secret_scan {
        searches::secrets(&mut found, part.get().as_bytes())?;
    }
    if let Some(part) = parts.content_search {
        searches::content(&mut found, part.get().as_bytes())?;
    }
    if let Some(part) = parts.retrieved_files {
        searches::files(&mut found, part.get().as_bytes())?;
    }
    // The SBOM is a slice of `bytes`. Cutting it out in place avoids a second copy.
    let start = sbom.get().as_ptr().addr() - bytes.as_ptr().addr();
    let end = start + sbom.get().len();
    bytes.truncate(end);
    bytes.drain(..start);
    Ok((bytes, found))
}

/// Begins to receive an SBOM that is scanned once. The permission is checked before the first byte is
/// taken.
///
/// # Errors
/// 403.
pub(crate) fn receive_scan(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
) -> Result<DocumentUpload, AppError> {
    cx.allow(caller, permission)?;
    Ok(document::document_upload(cx, Kind::Sbom))
}

/// The vulnerabilities of an SBOM.
///
/// # Errors
/// 400 when it cannot be read, 403.
pub(crate) async fn scan_sbom(
    cx: &Context,
    caller: &Identity,
    upload: DocumentUpload,
    extended_support: Option<bool>,
) -> Result<Scanned, AppError> {
    cx.allow(caller, Permission::GetImage)?;
    let received = upload.finish().await?;
    let documents = (received.bytes, ImportAttachments::default());
    scan(cx, caller, &received.turn, documents, (None, extended_support)).await
}

/// The vulnerabilities of an SBOM with what came beside it, and the verdict on both under a tag.
///
/// # Errors
/// 400 for what cannot be read, 403, 404 when there is no such policy.
pub(crate) async fn scan_and_judge(
    cx: &Context,
    caller: &Identity,
    upload: DocumentUpload,
    (tag, policy, extended_support): (&str, Option<&str>, Option<bool>),
    memory: &MemoryBudget,
) -> Result<(Scanned, Checked), AppError> {
    cx.allow(caller, Permission::GetImageEvaluation)?;
    let tag = full_tag(tag)?;
    let policy_id = checks::policy_to_use(cx, caller, policy).await?;
    let Received { bytes, digest, turn } = upload.finish().await?;
    let (sbom, contents) = turn.run(crate::blocking(move || read_parts(bytes))).await??;
    let papers = ImportAttachments {
        image: Some(digest),
        contents: Some(contents),
        ..ImportAttachments::default()
    };
    let scanned = scan(cx, caller, &turn, (sbom, papers), (Some(&tag), extended_support)).await?;
    drop(turn);
    let evaluator = cx.system().evaluator();
    let judged = evaluator.evaluate(&scanned.image, &tag, Some(&policy_id), false, memory).await?;
    let image = scanned.image.clone();
    Ok((scanned, Checked { image, tag, policy_id, evaluations: vec![judged], base: None }))
}

async fn scan(
    cx: &Context,
    caller: &Identity,
    turn: &Turn,
    (sbom, papers): (Vec<u8>, ImportAttachments),
    (tag, extended_support): (Option<&str>, Option<bool>),
) -> Result<Scanned, AppError> {
    let imports = cx.system().imports();
    let sbom = document::parse_sbom(cx, turn, sbom).await?;
    let stored = imports.store(sbom, papers).await?;
    let now = cx.now();
    let digest = Digest::of(format!("scan\0{}", stored.result.sbom_content).as_bytes());
    let named = tag.and_then(|tag| tag.parse::<Reference>().ok());
    let seen = named.map(|name| ImageTag {
        registry: name.registry,
        repository: name.repository,
        tag: name.tag.unwrap_or_default(),
        detected_at: now,
    });
    let support = extended_support.map(|it| (EXTENDED_SUPPORT.to_owned(), it.to_string()));
    let image = Image {
        account: caller.account.clone(),
        digest,
        parent_digest: digest,
        image_id: Some(stored.result.image_id),
        tags: seen.into_iter().collect(),
        analysis: AnalysisState::Analyzed,
        created_at: now,
        last_updated: now,
        analyzed_at: Some(now),
        annotations: support.into_iter().collect(),
        dockerfile: None,
        platform: stored.platform,
        result: Some(stored.result),
        failure: None,
    };
    let sbom = cx.system().results().sbom(&image).await?;
    let matches = cx.system().matcher().of_image(&image, Arc::clone(&sbom)).await?;
    let selection = Selection { class: Class::All, vendor_only: false, base: None };
    let chosen = choose(&image, &matches, &Matches::default(), &selection);
    let not_checked = not_checked(&matches.gaps(&sbom));
    Ok(Scanned { image, matches, chosen, not_checked })
}
