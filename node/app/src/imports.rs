//! Imports: images and source repositories whose SBOM was made elsewhere. It comes in parts, as the
//! contract has it, or all at once.

use crate::App;
use crate::error::AppError;
use crate::identity::Identity;
use crate::images::ImageView;
use crate::limits::{IMPORT_PART_BYTES_MAX, IMPORT_TAGS_MAX};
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

mod scans;
mod searches;

pub use scans::Scanned;

/// How an import stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImportStatus {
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
pub struct NewImage {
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
pub struct NewSource {
    /// Host, repository and commit.
    pub name: SourceName,
    /// The build that sent it.
    pub build: Option<Build>,
}

/// What comes beside an SBOM.
#[derive(Default)]
pub struct Beside {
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

impl App {
    /// Begins an import.
    ///
    /// # Errors
    /// 403, 400 when there are too many.
    pub async fn begin_import(
        &self,
        identity: &Identity,
        subject: Subject,
    ) -> Result<Import, AppError> {
        let account = identity.account.clone();
        self.change_import(identity, import::Change::Begin { account, subject }).await
    }

    /// The imports of the last days, the newest first.
    pub fn list_imports(
        &self,
        identity: &Identity,
        subject: Subject,
    ) -> Result<Vec<Import>, AppError> {
        self.allow(identity, subject.permission())?;
        let mut all = self.handle().read(|view| state::list(view, &identity.account))?;
        all.retain(|import| import.subject == subject);
        all.sort_by_key(|import| std::cmp::Reverse(import.created_at));
        Ok(all)
    }

    /// One of them.
    pub fn get_import(
        &self,
        identity: &Identity,
        subject: Subject,
        id: &str,
    ) -> Result<Import, AppError> {
        self.allow(identity, subject.permission())?;
        let found = self.handle().read(|view| state::get(view, &identity.account, id))?;
        let missing = || Rejection::new(RejectionCode::ImportNotFound, "import not found");
        Ok(found.filter(|import| import.subject == subject).ok_or_else(missing)?)
    }

    /// How an import stands now.
    #[must_use]
    pub fn import_status(&self, import: &Import) -> ImportStatus {
        match &import.outcome {
            Some(Outcome::Complete(_)) => ImportStatus::Complete,
            Some(Outcome::Cancelled) => ImportStatus::Cancelled,
            None if import.is_open_at(self.now()) => ImportStatus::Pending,
            None => ImportStatus::Expired,
        }
    }

    /// Gives an import up.
    pub async fn cancel_import(
        &self,
        identity: &Identity,
        subject: Subject,
        id: &str,
    ) -> Result<Import, AppError> {
        self.get_import(identity, subject, id)?;
        let (account, id) = (identity.account.clone(), id.to_owned());
        self.change_import(identity, import::Change::Cancel { account, id }).await
    }

    async fn change_import(
        &self,
        identity: &Identity,
        change: import::Change,
    ) -> Result<Import, AppError> {
        match self.import_answer(identity, change).await? {
            import::Answer::Import(import) => Ok(*import),
            import::Answer::Image(_) => Err(AppError::unexpected("an import")),
        }
    }

    async fn import_answer(
        &self,
        identity: &Identity,
        change: import::Change,
    ) -> Result<import::Answer, AppError> {
        let command = Command::Entity(Box::new(Change::Import(change)));
        if let Response::Entity(answer) = self.propose(identity.caller(), command).await?
            && let Answer::Import(answer) = *answer
        {
            return Ok(answer);
        }
        Err(AppError::unexpected("an import"))
    }

    /// Begins to receive an SBOM. The permission is checked before the first byte is taken.
    pub fn receive_sbom(
        &self,
        identity: &Identity,
        subject: Subject,
    ) -> Result<DocumentUpload, AppError> {
        self.allow(identity, subject.permission())?;
        Ok(self.document_upload(Kind::Sbom))
    }

    /// Adds an SBOM to an import. Answers the digest of what was sent.
    ///
    /// # Errors
    /// 400 when it cannot be read or the import has ended, 403, 404.
    pub async fn add_import_sbom(
        &self,
        identity: &Identity,
        subject: Subject,
        id: &str,
        upload: DocumentUpload,
    ) -> Result<Part, AppError> {
        self.get_import(identity, subject, id)?;
        let received = upload.finish().await?;
        let imports = self.system().imports();
        let sbom = self.parse_sbom(&received.turn, received.bytes).await?;
        let blob = imports.stage(sbom).await?;
        drop(received.turn);
        self.add_part(identity, id, Part { kind: PartKind::Sbom, digest: received.digest, blob })
            .await
    }

    /// Adds another document to the import of an image.
    ///
    /// # Errors
    /// 400 when it is too large or the import has ended, 403, 404.
    pub async fn add_import_part(
        &self,
        identity: &Identity,
        id: &str,
        kind: PartKind,
        bytes: Vec<u8>,
    ) -> Result<Part, AppError> {
        self.get_import(identity, Subject::Image, id)?;
        check_size("the document", &bytes, IMPORT_PART_BYTES_MAX, "import documents")?;
        let digest = Digest::of(&bytes);
        let blob = self.system().put_blob(bytes).await?;
        self.add_part(identity, id, Part { kind, digest, blob }).await
    }

    async fn add_part(&self, identity: &Identity, id: &str, part: Part) -> Result<Part, AppError> {
        let (account, id) = (identity.account.clone(), id.to_owned());
        self.change_import(identity, import::Change::AddPart { account, id, part }).await?;
        Ok(part)
    }

    /// Makes an image of an import. `contents` names its documents by their digests. Doing it again
    /// answers the same image.
    ///
    /// # Errors
    /// 400 when a document was not sent, or the import has ended; 403, 404.
    pub async fn finish_image_import(
        &self,
        identity: &Identity,
        id: &str,
        contents: &[(PartKind, String)],
        new: &NewImage,
    ) -> Result<ImageView, AppError> {
        let import = self.get_import(identity, Subject::Image, id)?;
        if let Some(Outcome::Complete(made)) = &import.outcome
            && new.digest.as_ref() == Some(made)
        {
            return self.get_image(identity, made).await;
        }
        let turn = self.document_turn(0).await;
        let mut papers = ImportAttachments::default();
        let (mut sbom, mut dockerfile) = (None, None);
        let mut found = Contents { extras: not_sent(), ..Contents::default() };
        for (kind, name) in contents {
            let blob = sent(&import, *kind, name)?;
            let bytes = async || self.system().get_blob(blob).await;
            match kind {
                PartKind::Sbom => sbom = Some(self.system().imports().load_staged(blob).await?),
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
        let stored = self.system().imports().store(sbom, papers).await?;
        drop(turn);
        let ready = Ready { image, stored, dockerfile, import: Some(id.to_owned()), vex: None };
        self.put_image(identity, new, ready).await
    }

    /// Makes an image of an SBOM and what comes with it, all at once. Doing it again changes nothing.
    ///
    /// # Errors
    /// 400 when a document cannot be read, 403.
    pub async fn import_image(
        &self,
        identity: &Identity,
        new: &NewImage,
        (upload, beside): (DocumentUpload, Beside),
    ) -> Result<ImageView, AppError> {
        tags(&new.tags)?;
        let received = upload.finish().await?;
        let sbom = self.parse_sbom(&received.turn, received.bytes).await?;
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
        let stored = self.system().imports().store(sbom, papers).await?;
        drop(received.turn);
        let dockerfile = match dockerfile {
            Some(text) => Some(self.put_dockerfile(text).await?),
            None => None,
        };
        let vex = self.vex_beside(identity, vex).await?;
        self.put_image(identity, new, Ready { image, stored, dockerfile, import: None, vex }).await
    }

    async fn put_dockerfile(&self, text: Vec<u8>) -> Result<Digest, AppError> {
        check_size("the Dockerfile", &text, IMPORT_PART_BYTES_MAX, "import documents")?;
        if std::str::from_utf8(&text).is_err() {
            return Err(AppError::invalid("dockerfile must be UTF-8 text"));
        }
        Ok(self.system().put_blob(text).await?)
    }

    async fn vex_beside(
        &self,
        identity: &Identity,
        vex: Option<(String, Vec<u8>)>,
    ) -> Result<Option<PutVex>, AppError> {
        let Some((name, bytes)) = vex else { return Ok(None) };
        let turn = self.document_turn(bytes.len()).await;
        let checked = crate::blocking(move || check_shape(&bytes).map(|()| bytes));
        Ok(Some(self.read_vex(identity, &name, &turn, checked.await??).await?.0))
    }

    async fn put_image(
        &self,
        identity: &Identity,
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
                account: identity.account.clone(),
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
            match self.import_answer(identity, change).await? {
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
    pub async fn finish_source_import(
        &self,
        identity: &Identity,
        id: &str,
        sbom: &str,
        new: NewSource,
    ) -> Result<Source, AppError> {
        let import = self.get_import(identity, Subject::Source, id)?;
        if let Some(Outcome::Complete(made)) = &import.outcome
            && *made == new.name.id()
        {
            return self.get_source(identity, made);
        }
        let blob = sent(&import, PartKind::Sbom, sbom)?;
        let _turn = self.document_turn(0).await;
        let sbom = self.system().imports().load_staged(blob).await?;
        self.put_source(identity, new, sbom, Some(id.to_owned()), None).await
    }

    /// Makes a source repository of an SBOM, all at once. Doing it again changes nothing.
    ///
    /// # Errors
    /// 400 when the SBOM cannot be read, 403.
    pub async fn import_source(
        &self,
        identity: &Identity,
        new: NewSource,
        (upload, vex): (DocumentUpload, Option<(String, Vec<u8>)>),
    ) -> Result<Source, AppError> {
        let vex = self.vex_beside(identity, vex).await?;
        let Received { bytes, turn, .. } = upload.finish().await?;
        let sbom = self.parse_sbom(&turn, bytes).await?;
        self.put_source(identity, new, sbom, None, vex).await
    }

    async fn put_source(
        &self,
        identity: &Identity,
        new: NewSource,
        sbom: Sbom,
        import: Option<String>,
        vex: Option<PutVex>,
    ) -> Result<Source, AppError> {
        let NewSource { name, build } = new;
        let StoredImport { result, .. } =
            self.system().imports().store(sbom, ImportAttachments::default()).await?;
        let account = identity.account.clone();
        let change = SourceImport { account, name, result, build, import, vex };
        match self.change_source(identity, source::Change::Put(Box::new(change))).await? {
            source::Answer::Source(source) => Ok(*source),
            source::Answer::Done => Err(AppError::unexpected("a source repository")),
        }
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
