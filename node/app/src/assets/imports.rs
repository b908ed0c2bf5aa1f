//! Imports of images and sources whose SBOM was generated elsewhere.
//!
//! In `anchore`, a client begins an import, uploads its documents (*parts*) one at a time and then
//! finishes it. In `kedge`, a client sends all documents in one request. Both store the result with
//! the functions in this module. `scans` analyzes an SBOM without adding an image, and `searches`
//! parses the analyzer results that Anchore clients send with an SBOM. `history` adds earlier dates.

pub(crate) mod anchore;
mod history;
pub(crate) mod kedge;
mod replacement;
pub(crate) mod scans;
mod searches;

use crate::Context;
use crate::assets::images::{self, ImageView};
use crate::error::AppError;
use crate::findings::waivers::approval;
use crate::identity::Identity;
use crate::limits::IMPORT_TAGS_MAX;
use crate::upload::{DocumentUpload, Kind, document};
use kedge_actors::images::contents::Contents;
use kedge_actors::images::imported::{ImportAttachments, Repository, StoredImport, not_sent};
use kedge_api::anchore::images::AnchoreImage;
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::sbom::Sbom;
use kedge_model::command::{AddImage, PutVex};
use kedge_model::image::Image;
use kedge_model::import::{self, ImageImport, Import, Outcome, PartKind, Subject};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::{self, Build, Source, SourceImport, SourceName};
use kedge_model::waiver::WaiverId;
use kedge_state::import as state;

/// The image to create from an import.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewImage {
    /// The manifest digest. If unset, it is derived from the documents.
    pub digest: Option<String>,
    pub parent_digest: Option<String>,
    pub tags: Vec<String>,
    /// An annotation without a value is removed from the image.
    pub annotations: Vec<(String, Option<String>)>,
    /// Replaces an existing analysis result.
    pub force: bool,
    /// Used if no document specifies the platform.
    pub platform: Option<String>,
}

/// The source to create from an import.
#[derive(Debug, Clone, PartialEq, Eq)]
struct NewSource {
    name: SourceName,
    build: Option<Build>,
}

/// An image whose documents are stored and that is ready to be recorded in the state.
struct PreparedImage {
    image: Digest,
    stored: StoredImport,
    dockerfile: Option<Digest>,
    import: Option<String>,
    vex: Option<PutVex>,
}

fn parse_digest(name: &str, text: &str) -> Result<Digest, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("{name}: {error}")))
}

/// Parses each tag into its registry, repository and tag name.
fn parse_tags(texts: &[String]) -> Result<Vec<(String, String, String)>, AppError> {
    if !(1..=IMPORT_TAGS_MAX).contains(&texts.len()) {
        return Err(AppError::invalid(format!(
            "tags: an image requires 1 to {IMPORT_TAGS_MAX} tags"
        )));
    }
    let parse = |text: &String| {
        let reference: Reference =
            text.parse().map_err(|error| AppError::invalid(format!("tags: {error}")))?;
        let no_tag = || AppError::invalid(format!("tags: '{text}' has no tag"));
        let tag = reference.tag.ok_or_else(no_tag)?;
        Ok((reference.registry, reference.repository, tag))
    };
    texts.iter().map(parse).collect()
}

fn first_repository(caller: &Identity, new: &NewImage) -> Result<Option<Repository>, AppError> {
    let first = parse_tags(&new.tags)?.into_iter().next();
    Ok(first.map(|(host, path, _)| Repository { account: caller.account.clone(), host, path }))
}

async fn begin_import(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
) -> Result<Import, AppError> {
    let account = caller.account.clone();
    change_import(cx, caller, import::Change::Begin { account, subject }).await
}

/// Returns the account's recent imports, newest first.
fn list_imports(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
) -> Result<Vec<Import>, AppError> {
    cx.allow(caller, subject.permission())?;
    let mut all = cx.handle().read(|view| state::list(view, &caller.account))?;
    all.retain(|import| import.subject == subject);
    all.sort_by_key(|import| std::cmp::Reverse(import.created_at));
    Ok(all)
}

fn get_import(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
    id: &str,
) -> Result<Import, AppError> {
    cx.allow(caller, subject.permission())?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::ImportNotFound, "import not found");
    Ok(found.filter(|import| import.subject == subject).ok_or_else(missing)?)
}

async fn cancel_import(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
    id: &str,
) -> Result<Import, AppError> {
    get_import(cx, caller, subject, id)?;
    let (account, id) = (caller.account.clone(), id.to_owned());
    change_import(cx, caller, import::Change::Cancel { account, id }).await
}

async fn change_import(
    cx: &Context,
    caller: &Identity,
    change: import::Change,
) -> Result<Import, AppError> {
    match cx.change(caller.caller(), change).await? {
        import::Answer::Import(import) => Ok(*import),
        import::Answer::Image(_) => Err(AppError::unexpected("an import")),
    }
}

/// Starts an SBOM upload. Checks the permission before any of the body is read.
fn start_sbom_upload(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
) -> Result<DocumentUpload, AppError> {
    cx.team_limit(caller, subject.permission())?;
    Ok(document::document_upload(cx, Kind::Sbom))
}

/// Creates an image from the uploaded parts that `contents` lists by digest. Repeating the request
/// returns the same image.
pub(crate) async fn finish_image_import(
    cx: &Context,
    caller: &Identity,
    id: &str,
    contents: &[(PartKind, String)],
    new: &NewImage,
) -> Result<ImageView, AppError> {
    let import = get_import(cx, caller, Subject::Image, id)?;
    if let Some(Outcome::Complete(image_digest)) = &import.outcome
        && new.digest.as_ref() == Some(image_digest)
    {
        return images::get_image(cx, caller, image_digest).await;
    }
    let turn = document::document_turn(cx, 0).await;
    let mut attachments = ImportAttachments::default();
    let (mut sbom, mut dockerfile) = (None, None);
    let mut found = Contents { extras: not_sent(), ..Contents::default() };
    for (kind, name) in contents {
        let blob = uploaded_blob(&import, *kind, name)?;
        let bytes = async || cx.system().get_blob(blob).await;
        match kind {
            PartKind::Sbom => sbom = Some(cx.system().imports().load_staged(blob).await?),
            PartKind::Manifest => attachments.manifest = Some(bytes().await?),
            PartKind::Config => attachments.config = Some(bytes().await?),
            PartKind::Dockerfile => dockerfile = Some(blob),
            PartKind::ContentSearches => {
                searches::add_content_matches(&mut found, &bytes().await?)?
            }
            PartKind::SecretSearches => searches::add_secrets(&mut found, &bytes().await?)?,
            PartKind::FileContents => searches::add_files(&mut found, &bytes().await?)?,
            PartKind::ParentManifest => {}
        }
    }
    let sbom = sbom.ok_or_else(|| AppError::invalid("the import has no SBOM"))?;
    let image = image_digest(new, &sbom, &attachments)?;
    (attachments.image, attachments.contents) = (Some(image), Some(found));
    attachments.repository = first_repository(caller, new)?;
    let stored = cx.system().imports().store(sbom, attachments).await?;
    drop(turn);
    let prepared =
        PreparedImage { image, stored, dockerfile, import: Some(id.to_owned()), vex: None };
    put_image(cx, caller, new, prepared).await
}

/// Converts an imported image, and names the SBOM or the VEX document that awaits approval.
pub(crate) fn to_response(
    cx: &Context,
    view: ImageView,
    vex: Option<WaiverId>,
) -> Result<AnchoreImage, AppError> {
    let mut pending = None;
    for waiver in vex.into_iter().chain([WaiverId::Sbom(view.image.digest)]) {
        pending = approval::pending(cx, &view.image.account, &waiver)?.or(pending);
    }
    Ok(AnchoreImage { kedge_pending_approval: pending, ..images::anchore::anchore_image(view) })
}

async fn put_image(
    cx: &Context,
    caller: &Identity,
    new: &NewImage,
    prepared: PreparedImage,
) -> Result<ImageView, AppError> {
    let PreparedImage { image, stored, dockerfile, mut import, mut vex } = prepared;
    let StoredImport { result, platform } = stored;
    let parent = new.parent_digest.as_deref().map(|text| parse_digest("parent_digest", text));
    let parent_digest = parent.transpose()?.unwrap_or(image);
    let or_null = |value: &Option<String>| {
        without_credentials(value.as_deref().unwrap_or("null")).into_owned()
    };
    let annotations = new.annotations.iter().map(|(key, value)| (key.clone(), or_null(value)));
    let annotations: Vec<(String, String)> = annotations.collect();
    let mut added: Option<Image> = None;
    for (registry, repository, tag) in parse_tags(&new.tags)? {
        let add = AddImage {
            account: caller.account.clone(),
            digest: image,
            parent_digest,
            image_id: Some(result.image_id),
            registry,
            repository,
            tag,
            platform: platform.clone(),
            annotations: annotations.clone(),
            dockerfile,
            // The first command replaces the result. The others only add a tag.
            force: new.force && added.is_none(),
            created_at: None,
        };
        let (import, vex) = (import.take(), vex.take());
        let change = ImageImport { add, result: result.clone(), import, vex };
        let change = import::Change::Image(Box::new(change));
        match cx.change(caller.caller(), change).await? {
            import::Answer::Image(image) => added = Some(*image),
            import::Answer::Import(_) => return Err(AppError::unexpected("an image")),
        }
    }
    added
        .map(ImageView::whole)
        .ok_or_else(|| AppError::invalid("tags: an image requires at least one tag"))
}

/// Unless `force` is set, refuses to replace an SBOM with one that lacks some of its packages.
async fn put_source(
    cx: &Context,
    caller: &Identity,
    new: NewSource,
    sbom: Sbom,
    import: Option<String>,
    vex: Option<PutVex>,
    force: bool,
) -> Result<Source, AppError> {
    let NewSource { name, build } = new;
    let account = caller.account.clone();
    let packages = replacement::releases(&sbom);

    let repository = Repository {
        account: account.clone(),
        host: name.host.clone(),
        path: name.repository.clone(),
    };
    let attachments =
        ImportAttachments { repository: Some(repository), ..ImportAttachments::default() };
    let StoredImport { result, .. } = cx.system().imports().store(sbom, attachments).await?;
    let upload = Box::new(SourceImport { account, name, result, build, import, vex });

    let change = if force {
        source::Change::Put(upload)
    } else {
        replacement::checked(cx, upload, &packages).await?
    };
    match cx.change(caller.caller(), change).await? {
        source::Answer::Source(source) => Ok(*source),
        source::Answer::Done => {
            Err(replacement::conflict("another SBOM was uploaded under this name at the same time"))
        }
    }
}

fn check_size(document: &str, bytes: &[u8], bytes_max: usize, limit: &str) -> Result<(), AppError> {
    if bytes.len() <= bytes_max {
        return Ok(());
    }
    let text = format!("{document} exceeds the limit of {bytes_max} bytes for {limit}");
    Err(AppError::refused(413, "limit", text))
}

/// Returns the blob of the uploaded part whose digest is `name`.
fn uploaded_blob(import: &Import, kind: PartKind, name: &str) -> Result<Digest, AppError> {
    let found = import.part(kind, &parse_digest("contents", name)?).map(|part| part.blob);
    found.ok_or_else(|| {
        AppError::invalid(format!("contents: {name} was not uploaded to import {}", import.id))
    })
}

/// Returns the requested digest, or else the manifest digest, or else the configuration digest.
fn image_digest(
    new: &NewImage,
    sbom: &Sbom,
    attachments: &ImportAttachments,
) -> Result<Digest, AppError> {
    if let Some(text) = &new.digest {
        return parse_digest("digest", text);
    }
    let derived = attachments.manifest.as_deref().map(Digest::of).or(sbom.target.manifest);
    let derived =
        derived.or_else(|| attachments.config.as_deref().map(Digest::of)).or(sbom.target.config);
    derived.ok_or_else(|| {
        AppError::invalid(
            "digest: the SBOM does not identify an image; specify the manifest digest",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn normalizes_and_validates_tags() {
        let parse = |texts: &[&str]| {
            parse_tags(&texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>())
        };
        let found = parse(&["app:1", "q.io/a/b"]).unwrap();
        assert_eq!(found[0].0, "docker.io");
        assert_eq!(found[1], ("q.io".into(), "a/b".into(), "latest".into()));
        for bad in [&[][..], &["https://q.io/a"], &["a"; IMPORT_TAGS_MAX + 1]] {
            assert_eq!(parse(bad).unwrap_err().status(), 400, "{bad:?}");
        }
    }
}
