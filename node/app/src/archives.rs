//! The archive: images out of the working set, and the rules that move them there.

use crate::App;
use crate::error::AppError;
use crate::identity::Identity;
use crate::images::{ImageView, read_digest};
use crate::limits::ARCHIVED_AT_ONCE_MAX;
use kedge_actors::archives::PlannedTransition;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_cluster::Handle;
use kedge_model::archive::{Answer, ArchivedImage, Change, Moved, Rule, Terms};
use kedge_model::command::{Command, Response, entities};
use kedge_model::limits::ARCHIVE_IMAGES_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::row::StateError;
use kedge_state::{archive, image, tag};

/// How much is archived.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ArchiveSummary {
    /// Images.
    pub images: u64,
    /// Their tags.
    pub tags: u64,
    /// Bytes of their documents.
    pub bytes: u64,
    /// When the last one was archived.
    pub last_archived: Option<Timestamp>,
    /// Rules of the account.
    pub rules: u64,
    /// When the last one was made.
    pub last_rule: Option<Timestamp>,
}

/// What became of an image that was to be archived: why it was not, if so.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Archiving {
    /// As it was asked for.
    pub digest: String,
    /// Why it stayed where it was.
    pub refusal: Option<String>,
}

fn archived_not_found() -> AppError {
    Rejection::new(RejectionCode::ArchivedNotFound, "archived image not found").into()
}

fn refusal(moved: Moved) -> Option<&'static str> {
    match moved {
        Moved::Done => None,
        Moved::NotFound => Some("image not found"),
        Moved::NotAnalyzed => Some("the image is not analyzed, so there is nothing to archive"),
        Moved::Busy => Some("the image is being analyzed; try again later"),
    }
}

/// Why an image that runs stays.
const RUNS: &str = "the image is running, and archived images are no longer checked";

impl App {
    /// How much is archived.
    ///
    /// # Errors
    /// 403.
    pub async fn archive_summary(&self, identity: &Identity) -> Result<ArchiveSummary, AppError> {
        self.allow(identity, Permission::ListArchives)?;
        let account = identity.account.clone();
        let count = move |handle: &Handle| {
            handle.read(|view| {
                let (images, rules) =
                    (archive::list(view, &account)?, archive::rules(view, &account)?);
                Ok::<_, StateError>(ArchiveSummary {
                    images: images.len() as u64,
                    tags: images.iter().map(|it| it.image.tags.len() as u64).sum(),
                    bytes: images.iter().map(|it| it.size_bytes).sum(),
                    last_archived: images.iter().map(|it| it.archived_at).max(),
                    rules: rules.len() as u64,
                    last_rule: rules.iter().map(|it| it.created_at).max(),
                })
            })
        };
        self.read_blocking(count).await
    }

    /// The archived images, those that were archived last first.
    ///
    /// # Errors
    /// 403.
    pub async fn list_archived(&self, identity: &Identity) -> Result<Vec<ArchivedImage>, AppError> {
        self.allow(identity, Permission::ListArchivedImages)?;
        let account = identity.account.clone();
        let read = move |handle: &Handle| handle.read(|view| archive::list(view, &account));
        let mut images = self.read_blocking(read).await?;
        images.sort_by_key(|it| (std::cmp::Reverse(it.archived_at), it.image.digest));
        Ok(images)
    }

    /// An archived image with all its tags.
    ///
    /// # Errors
    /// 400, 403, 404.
    pub fn get_archived(
        &self,
        identity: &Identity,
        digest: &str,
    ) -> Result<ArchivedImage, AppError> {
        self.allow(identity, Permission::GetArchivedImage)?;
        self.archived(identity, &read_digest(digest)?)
    }

    fn archived(&self, identity: &Identity, digest: &Digest) -> Result<ArchivedImage, AppError> {
        let found = self.handle().read(|view| {
            let Some(mut archived) = archive::get(view, &identity.account, digest)? else {
                return Ok(None);
            };
            let older = tag::older_tags(view, &archived.image)?;
            archived.image.tags.extend(older);
            Ok::<_, StateError>(Some(archived))
        })?;
        found.ok_or_else(archived_not_found)
    }

    /// Archives images one by one: they leave lists, searches and checks, and can be had back. One that
    /// runs stays. Answers for each.
    ///
    /// # Errors
    /// 400 for too many, 403, or when it cannot be read what runs.
    pub async fn archive_images(
        &self,
        identity: &Identity,
        texts: &[String],
    ) -> Result<Vec<Archiving>, AppError> {
        self.allow(identity, Permission::CreateArchivedImage)?;
        if texts.len() > ARCHIVED_AT_ONCE_MAX {
            return Err(AppError::invalid(format!(
                "too many images in one request (limit: {ARCHIVED_AT_ONCE_MAX})"
            )));
        }
        let (account, archives) = (&identity.account, self.system().archives());
        let running = archives.running(account).await?;
        let mut results = Vec::with_capacity(texts.len());
        let mut wanted: Vec<(usize, Digest)> = Vec::new();
        for (at, text) in texts.iter().enumerate() {
            let refusal = match text.parse::<Digest>() {
                Err(error) => Some(error.to_string()),
                Ok(digest) => {
                    let image = self.handle().read(|view| image::get(view, account, &digest))?;
                    let runs = image.is_some_and(|image| running.has(&image));
                    if !runs {
                        wanted.push((at, digest));
                    }
                    runs.then(|| RUNS.to_owned())
                }
            };
            results.push(Archiving { digest: text.clone(), refusal });
        }
        for wanted in wanted.chunks(ARCHIVE_IMAGES_MAX) {
            let digests: Vec<Digest> = wanted.iter().map(|(_, digest)| *digest).collect();
            let images = archives.with_sizes(account, &digests)?;
            let change = Change::Archive { account: account.clone(), images, rule: None };
            let Answer::Moved(moved) = self.change_archive(identity, change).await? else {
                return Err(AppError::unexpected("archived images"));
            };
            for ((at, _), moved) in wanted.iter().zip(moved) {
                results[*at].refusal = refusal(moved).map(str::to_owned);
            }
        }
        Ok(results)
    }

    /// Has an archived image back as it was, with its tags; findings and verdicts are those of today.
    ///
    /// # Errors
    /// 400, 403, 404.
    pub async fn restore_image(
        &self,
        identity: &Identity,
        digest: &str,
    ) -> Result<ImageView, AppError> {
        self.allow(identity, Permission::CreateImage)?;
        let (account, digest) = (identity.account.clone(), read_digest(digest)?);
        match self.change_archive(identity, Change::Restore { account, digest }).await? {
            Answer::Image(image) => Ok(ImageView::whole(*image)),
            Answer::Moved(_) | Answer::Rule(_) | Answer::Done => {
                Err(AppError::unexpected("an image"))
            }
        }
    }

    /// Deletes an archived image for good; with `force` also one that runs.
    ///
    /// # Errors
    /// 400, also when it runs, 403, 404.
    pub async fn delete_archived(
        &self,
        identity: &Identity,
        digest: &str,
        force: bool,
    ) -> Result<(), AppError> {
        self.allow(identity, Permission::DeleteArchivedImage)?;
        let (account, digest) = (identity.account.clone(), read_digest(digest)?);
        let archived = self.archived(identity, &digest)?;
        if !force && self.system().archives().running(&account).await?.has(&archived.image) {
            let text = "the image is running; restore it, or delete it with force";
            return Err(AppError::refused(400, "image_running", text));
        }
        let change = Change::Delete { account, digests: vec![digest], rule: None };
        match self.change_archive(identity, change).await? {
            Answer::Moved(moved) if moved == [Moved::Done] => Ok(()),
            Answer::Moved(_) => Err(archived_not_found()),
            Answer::Image(_) | Answer::Rule(_) | Answer::Done => {
                Err(AppError::unexpected("a deletion"))
            }
        }
    }

    /// The archive rules of the account; with `everywhere` also those for all accounts.
    ///
    /// # Errors
    /// 403.
    pub fn list_archive_rules(
        &self,
        identity: &Identity,
        everywhere: bool,
    ) -> Result<Vec<Rule>, AppError> {
        self.allow(identity, Permission::ListArchiveRules)?;
        let mut rules = self.system().archives().rules(&identity.account)?;
        rules.retain(|rule| everywhere || !rule.terms.is_global);
        rules.sort_by_key(|rule| rule.created_at);
        Ok(rules)
    }

    /// An archive rule.
    ///
    /// # Errors
    /// 403, 404.
    pub fn get_archive_rule(&self, identity: &Identity, id: &str) -> Result<Rule, AppError> {
        self.allow(identity, Permission::GetArchiveRule)?;
        let rules = self.system().archives().rules(&identity.account)?;
        rules.into_iter().find(|rule| rule.id == id).ok_or_else(|| {
            Rejection::new(RejectionCode::ArchiveRuleNotFound, "archive rule not found").into()
        })
    }

    /// Adds an archive rule. It is applied within the hour.
    ///
    /// # Errors
    /// 400 for a rule that makes no sense, 403.
    pub async fn add_archive_rule(
        &self,
        identity: &Identity,
        terms: Terms,
    ) -> Result<Rule, AppError> {
        self.allow(identity, Permission::CreateArchiveRule)?;
        if terms.is_global {
            self.allow_system(identity, Permission::CreateArchiveRule)?;
        }
        let change = Change::AddRule { account: identity.account.clone(), terms: Box::new(terms) };
        match self.change_archive(identity, change).await? {
            Answer::Rule(rule) => Ok(*rule),
            Answer::Image(_) | Answer::Moved(_) | Answer::Done => {
                Err(AppError::unexpected("a rule"))
            }
        }
    }

    /// Deletes an archive rule. What it archived stays so.
    ///
    /// # Errors
    /// 403, 404.
    pub async fn delete_archive_rule(&self, identity: &Identity, id: &str) -> Result<(), AppError> {
        self.allow(identity, Permission::DeleteArchiveRule)?;
        let rules =
            self.handle().read(|view| kedge_state::archive::rules(view, &identity.account))?;
        if rules.iter().any(|rule| rule.id == id && rule.terms.is_global) {
            self.allow_system(identity, Permission::DeleteArchiveRule)?;
        }
        let change = Change::DeleteRule { account: identity.account.clone(), id: id.to_owned() };
        self.change_archive(identity, change).await.map(drop)
    }

    /// What archive rules would move now: those that hold, or one that is not stored.
    ///
    /// # Errors
    /// 403, or when it cannot be read what runs.
    pub async fn preview_archive(
        &self,
        identity: &Identity,
        terms: Option<Terms>,
    ) -> Result<Vec<PlannedTransition>, AppError> {
        self.allow(identity, Permission::ListArchiveRules)?;
        Ok(self.system().archives().preview(&identity.account, terms).await?)
    }

    async fn change_archive(
        &self,
        identity: &Identity,
        change: Change,
    ) -> Result<Answer, AppError> {
        let command = Command::Entity(Box::new(entities::Change::Archive(change)));
        if let Response::Entity(answer) = self.propose(identity.caller(), command).await?
            && let entities::Answer::Archive(answer) = *answer
        {
            return Ok(answer);
        }
        Err(AppError::unexpected("an archive result"))
    }
}
