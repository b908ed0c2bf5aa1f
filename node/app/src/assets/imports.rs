//! Imports: images and source repositories whose SBOM was made elsewhere. It comes in parts, as the
//! contract has it, or all at once.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::assets::images;
use crate::assets::images::ImageView;
use crate::assets::sources;
use crate::error::AppError;
use crate::findings::vex;
use crate::identity::Identity;
use crate::limits::{IMPORT_PART_BYTES_MAX, IMPORT_TAGS_MAX};
use crate::upload::document;
use crate::upload::{DocumentUpload, Kind, Received, check_shape};
use kedge_actors::images::contents::Contents;
use kedge_actors::images::imported::{ImportAttachments, StoredImport, not_sent};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::sbom::Sbom;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{AddImage, Command, PutVex, Response};
use kedge_model::image::Image;
use kedge_model::import::{self, ImageImport, Import, Outcome, Part, PartKind, Subject};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::{self, Build, Source, SourceImport, SourceName};
use kedge_state::import as state;

pub(crate) mod scans;
mod searches;

pub(crate) use scans::Scanned;

/// How an import stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ImportStatus {
    /// It takes documents.
    Pending,
    /// Something was made of it.
    Complete,
    /// It was given up.
    Cancelled,
    /// It waited too long.
    Expired,
}

/// An image that is made of an import.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NewImage {
    /// Digest of its manifest; else the documents tell it.
    pub digest: Option<String>,
    /// Digest of the index that it is in.
    pub parent_digest: Option<String>,
    /// Its names, at least one.
    pub tags: Vec<String>,
    /// Keys to set; without a value they are removed.
    pub annotations: Vec<(String, Option<String>)>,
    /// Replace a result that is there.
    pub force: bool,
    /// Its platform, when no document tells it.
    pub platform: Option<String>,
}

/// A source repository that is made of an import.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewSource {
    /// Host, repository and commit.
    pub name: SourceName,
    /// The build that sent it.
    pub build: Option<Build>,
}

/// What comes beside an SBOM.
#[derive(Default)]
pub(crate) struct Beside {
    /// Manifest of the image.
    pub manifest: Option<Vec<u8>>,
    /// Configuration of the image.
    pub config: Option<Vec<u8>>,
    /// Files and findings of other analyzers, in the form of [`Contents`].
    pub contents: Option<DocumentUpload>,
    /// Dockerfile.
    pub dockerfile: Option<Vec<u8>>,
    /// VEX document, and the name to store it under.
    pub vex: Option<(String, Vec<u8>)>,
}

/// Everything of an image, ready for the state.
struct Ready {
    image: Digest,
    stored: StoredImport,
    dockerfile: Option<Digest>,
    import: Option<String>,
    vex: Option<PutVex>,
}

fn digest(name: &str, text: &str) -> Result<Digest, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("{name}: {error}")))
}

/// The names of an image: registry, repository and tag.
fn tags(texts: &[String]) -> Result<Vec<(String, String, String)>, AppError> {
    if !(1..=IMPORT_TAGS_MAX).contains(&texts.len()) {
        return Err(AppError::invalid(format!(
            "tags: an image requires 1 to {IMPORT_TAGS_MAX} tags"
        )));
    }
    let read = |text: &String| {
        let reference: Reference =
            text.parse().map_err(|error| AppError::invalid(format!("tags: {error}")))?;
        let none = || AppError::invalid(format!("tags: '{text}' has no tag"));
        let tag = reference.tag.ok_or_else(none)?;
        Ok((reference.registry, reference.repository, tag))
    };
    texts.iter().map(read).collect()
}

/// Begins an import.
///
/// # Errors
/// 403, 400 when there are too many.
pub(crate) async fn begin_import(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
) -> Result<Import, AppError> {
    let account = caller.account.clone();
    change_import(cx, caller, import::Change::Begin { account, subject }).await
}

/// The imports of the last days, the newest first.
pub(crate) fn list_imports(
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

/// One of them.
pub(crate) fn get_import(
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

/// How an import stands now.
pub(crate) fn import_status(cx: &Context, import: &Import) -> ImportStatus {
    match &import.outcome {
        Some(Outcome::Complete(_)) => ImportStatus::Complete,
        Some(Outcome::Cancelled) => ImportStatus::Cancelled,
        None if import.is_open_at(cx.now()) => ImportStatus::Pending,
        None => ImportStatus::Expired,
    }
}

/// Gives an import up.
pub(crate) async fn cancel_import(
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
    match import_answer(cx, caller, change).await? {
        import::Answer::Import(import) => Ok(*import),
        import::Answer::Image(_) => Err(AppError::unexpected("an import")),
    }
}

async fn import_answer(
    cx: &Context,
    caller: &Identity,
    change: import::Change,
) -> Result<import::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Import(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Import(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("an import"))
}

/// Begins to receive an SBOM. The permission is checked before the first byte is taken.
pub(crate) fn receive_sbom(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
) -> Result<DocumentUpload, AppError> {
    cx.allow(caller, subject.permission())?;
    Ok(document::document_upload(cx, Kind::Sbom))
}

/// Adds an SBOM to an import. Answers the digest of what was sent.
///
/// # Errors
/// 400 when it cannot be read or the import has ended, 403, 404.
pub(crate) async fn add_import_sbom(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
    id: &str,
    upload: DocumentUpload,
) -> Result<Part, AppError> {
    get_import(cx, caller, subject, id)?;
    let received = upload.finish().await?;
    let imports = cx.system().imports();
    let sbom = document::parse_sbom(cx, &received.turn, received.bytes).await?;
    let blob = imports.stage(sbom).await?;
    drop(received.turn);
    add_part(cx, caller, id, Part { kind: PartKind::Sbom, digest: received.digest, blob }).await
}

/// Adds another document to the import of an image.
///
/// # Errors
/// 400 when it is too large or the import has ended, 403, 404.
pub(crate) async fn add_import_part(
    cx: &Context,
    caller: &Identity,
    id: &str,
    kind: PartKind,
    bytes: Vec<u8>,
) -> Result<Part, AppError> {
    get_import(cx, caller, Subject::Image, id)?;
    check_size("the document", &bytes, IMPORT_PART_BYTES_MAX, "import documents")?;
    let digest = Digest::of(&bytes);
    let blob = cx.system().put_blob(bytes).await?;
    add_part(cx, caller, id, Part { kind, digest, blob }).await
}

async fn add_part(cx: &Context, caller: &Identity, id: &str, part: Part) -> Result<Part, AppError> {
    let (account, id) = (caller.account.clone(), id.to_owned());
    change_import(cx, caller, import::Change::AddPart { account, id, part }).await?;
    Ok(part)
}

/// Makes an image of an import. `contents` names its documents by their digests. Doing it again
/// answers the same image.
///
/// # Errors
/// 400 when a document was not sent, or the import has ended; 403, 404.
pub(crate) async fn finish_image_import(
    cx: &Context,
    caller: &Identity,
    id: &str,
    contents: &[(PartKind, String)],
    new: &NewImage,
) -> Result<ImageView, AppError> {
    let import = get_import(cx, caller, Subject::Image, id)?;
    if let Some(Outcome::Complete(made)) = &import.outcome
        && new.digest.as_ref() == Some(made)
    {
        return images::get_image(cx, caller, made).await;
    }
    let turn = document::document_turn(cx, 0).await;
    let mut papers = ImportAttachments::default();
    let (mut sbom, mut dockerfile) = (None, None);
    let mut found = Contents { extras: not_sent(), ..Contents::default() };
    for (kind, name) in contents {
        let blob = sent(&import, *kind, name)?;
        let bytes = async || cx.system().get_blob(blob).await;
        match kind {
            PartKind::Sbom => sbom = Some(cx.system().imports().load_staged(blob).await?),
            PartKind::Manifest => papers.manifest = Some(bytes().await?),
            PartKind::Config => papers.config = Some(bytes().await?),
            PartKind::Dockerfile => dockerfile = Some(blob),
            PartKind::ContentSearches => searches::content(&mut found, &bytes().await?)?,
            PartKind::SecretSearches => searches::secrets(&mut found, &bytes().await?)?,
            PartKind::FileContents => searches::files(&mut found, &bytes().await?)?,
            PartKind::ParentManifest => {}
        }
    }
    let sbom = sbom.ok_or_else(|| AppError::invalid("the import has no SBOM"))?;
    let image = image_digest(new, &sbom, &papers)?;
    (papers.image, papers.contents) = (Some(image), Some(found));
    let stored = cx.system().imports().store(sbom, papers).await?;
    drop(turn);
    let ready = Ready { image, stored, dockerfile, import: Some(id.to_owned()), vex: None };
    put_image(cx, caller, new, ready).await
}

/// Makes an image of an SBOM and what comes with it, all at once. Doing it again changes nothing.
///
/// # Errors
/// 400 when a document cannot be read, 403.
pub(crate) async fn import_image(
    cx: &Context,
    caller: &Identity,
    new: &NewImage,
    (upload, beside): (DocumentUpload, Beside),
) -> Result<ImageView, AppError> {
    tags(&new.tags)?;
    let received = upload.finish().await?;
    let sbom = document::parse_sbom(cx, &received.turn, received.bytes).await?;
    let Beside { manifest, config, contents, dockerfile, vex } = beside;
    let contents = match contents {
        Some(upload) => Some(upload.parse(read_contents).await??),
        None => None,
    };
    let platform = new.platform.as_deref().map(str::parse::<Platform>).transpose();
    let platform = platform.map_err(|error| AppError::invalid(format!("platform: {error}")))?;
    let mut papers = ImportAttachments { image: None, platform, manifest, config, contents };
    let image = image_digest(new, &sbom, &papers)?;
    papers.image = Some(image);
    let stored = cx.system().imports().store(sbom, papers).await?;
    drop(received.turn);
    let dockerfile = match dockerfile {
        Some(text) => Some(put_dockerfile(cx, text).await?),
        None => None,
    };
    let vex = vex_beside(cx, caller, vex).await?;
    put_image(cx, caller, new, Ready { image, stored, dockerfile, import: None, vex }).await
}

async fn put_dockerfile(cx: &Context, text: Vec<u8>) -> Result<Digest, AppError> {
    check_size("the Dockerfile", &text, IMPORT_PART_BYTES_MAX, "import documents")?;
    if std::str::from_utf8(&text).is_err() {
        return Err(AppError::invalid("dockerfile must be UTF-8 text"));
    }
    Ok(cx.system().put_blob(text).await?)
}

async fn vex_beside(
    cx: &Context,
    caller: &Identity,
    vex: Option<(String, Vec<u8>)>,
) -> Result<Option<PutVex>, AppError> {
    let Some((name, bytes)) = vex else { return Ok(None) };
    let turn = document::document_turn(cx, bytes.len()).await;
    let checked = crate::blocking(move || check_shape(&bytes).map(|()| bytes));
    Ok(Some(vex::read_vex(cx, caller, &name, &turn, checked.await??).await?.0))
}

async fn put_image(
    cx: &Context,
    caller: &Identity,
    new: &NewImage,
    ready: Ready,
) -> Result<ImageView, AppError> {
    let Ready { image, stored, dockerfile, mut import, mut vex } = ready;
    let StoredImport { result, platform } = stored;
    let parent = new.parent_digest.as_deref().map(|text| digest("parent_digest", text));
    let parent_digest = parent.transpose()?.unwrap_or(image);
    let value = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    let annotations = new.annotations.iter().map(|(key, v)| (key.clone(), value(v)));
    let annotations: Vec<(String, String)> = annotations.collect();
    let mut added: Option<Image> = None;
    for (registry, repository, tag) in tags(&new.tags)? {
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
            // The first one replaces the result, the others only add their tag.
            force: new.force && added.is_none(),
            created_at: None,
        };
        let (import, vex) = (import.take(), vex.take());
        let change = ImageImport { add, result: result.clone(), import, vex };
        let change = import::Change::Image(Box::new(change));
        match import_answer(cx, caller, change).await? {
            import::Answer::Image(image) => added = Some(*image),
            import::Answer::Import(_) => return Err(AppError::unexpected("an image")),
        }
    }
    added
        .map(ImageView::whole)
        .ok_or_else(|| AppError::invalid("tags: an image requires at least one tag"))
}

/// Makes a source repository of an import. Doing it again answers the same one.
///
/// # Errors
/// 400 when the SBOM was not sent, or the import has ended; 403, 404.
pub(crate) async fn finish_source_import(
    cx: &Context,
    caller: &Identity,
    id: &str,
    sbom: &str,
    new: NewSource,
) -> Result<Source, AppError> {
    let import = get_import(cx, caller, Subject::Source, id)?;
    if let Some(Outcome::Complete(made)) = &import.outcome
        && *made == new.name.id()
    {
        return sources::get_source(cx, caller, made);
    }
    let blob = sent(&import, PartKind::Sbom, sbom)?;
    let _turn = document::document_turn(cx, 0).await;
    let sbom = cx.system().imports().load_staged(blob).await?;
    put_source(cx, caller, new, sbom, Some(id.to_owned()), None).await
}

/// Makes a source repository of an SBOM, all at once. Doing it again changes nothing.
///
/// # Errors
/// 400 when the SBOM cannot be read, 403.
pub(crate) async fn import_source(
    cx: &Context,
    caller: &Identity,
    new: NewSource,
    (upload, vex): (DocumentUpload, Option<(String, Vec<u8>)>),
) -> Result<Source, AppError> {
    let vex = vex_beside(cx, caller, vex).await?;
    let Received { bytes, turn, .. } = upload.finish().await?;
    let sbom = document::parse_sbom(cx, &turn, bytes).await?;
    put_source(cx, caller, new, sbom, None, vex).await
}

async fn put_source(
    cx: &Context,
    caller: &Identity,
    new: NewSource,
    sbom: Sbom,
    import: Option<String>,
    vex: Option<PutVex>,
) -> Result<Source, AppError> {
    let NewSource { name, build } = new;
    let StoredImport { result, .. } =
        cx.system().imports().store(sbom, ImportAttachments::default()).await?;
    let account = caller.account.clone();
    let change = SourceImport { account, name, result, build, import, vex };
    match sources::change_source(cx, caller, source::Change::Put(Box::new(change))).await? {
        source::Answer::Source(source) => Ok(*source),
        source::Answer::Done => Err(AppError::unexpected("a source repository")),
    }
}

fn check_size(what: &str, bytes: &[u8], most: usize, limit: &str) -> Result<(), AppError> {
    if bytes.len() <= most {
        return Ok(());
    }
    let text = format!("{what} exceeds the limit of {most} bytes for {limit}");
    Err(AppError::refused(413, "limit", text))
}

/// The blob of a document that was sent before.
fn sent(import: &Import, kind: PartKind, name: &str) -> Result<Digest, AppError> {
    let found = import.part(kind, &digest("contents", name)?).map(|part| part.blob);
    found.ok_or_else(|| {
        AppError::invalid(format!("contents: {name} was not uploaded to import {}", import.id))
    })
}

fn read_contents(bytes: &[u8]) -> Result<Contents, AppError> {
    serde_json::from_slice(bytes).map_err(|error| AppError::invalid(format!("contents: {error}")))
}

/// Which image the documents are of.
fn image_digest(
    new: &NewImage,
    sbom: &Sbom,
    papers: &ImportAttachments,
) -> Result<Digest, AppError> {
    if let Some(text) = &new.digest {
        return digest("digest", text);
    }
    let told = papers.manifest.as_deref().map(Digest::of).or(sbom.target.manifest);
    let told = told.or_else(|| papers.config.as_deref().map(Digest::of)).or(sbom.target.config);
    told.ok_or_else(|| {
        AppError::invalid(
            "digest: the SBOM does not identify an image; specify the manifest digest",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_complete_names() {
        let read =
            |texts: &[&str]| tags(&texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>());
        let found = read(&["app:1", "q.io/a/b"]).unwrap();
        assert_eq!(found[0].0, "docker.io");
        assert_eq!(found[1], ("q.io".into(), "a/b".into(), "latest".into()));
        for bad in [&[][..], &["https://q.io/a"], &["a"; IMPORT_TAGS_MAX + 1]] {
            assert_eq!(read(bad).unwrap_err().status(), 400, "{bad:?}");
        }
    }
}
