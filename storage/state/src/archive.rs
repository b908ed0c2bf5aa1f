//! The archive: images removed from the working set, with all data needed to restore them.
//!
//! An archived image has no image row, so lists, searches and feed refreshes ignore it. Its
//! documents, evaluations and overflow tags stay in place.

use crate::apply::{Result, Work, reject};
use crate::event::{self, Draft};
use crate::image::archiving;
use crate::row::{self, StateError, archive_keys, at, rows};
use crate::{access, refresh};
use kedge_artifact::digest::Digest;
use kedge_model::archive::{Answer, ArchivedImage, Change, LastRun, Moved, Rule, Terms};
use kedge_model::event::EventLevel;
use kedge_model::image::Image;
use kedge_model::limits::{
    ARCHIVE_IMAGES_MAX, ARCHIVE_RULES_MAX, PAGE_ROWS_MAX, TAGS_NAMED_MAX, WATCH_PATTERN_BYTES_MAX,
};
use kedge_model::message::{self, Message};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, uuid_of};
use kedge_storage::keyspaces::{KeyReader, Keyspace};
use kedge_storage::kv::View;
use std::collections::HashMap;

rows! {
    ArchivedImage => Archive, 1, "archived image", [ArchivedImage::blobs];
    Rule => ArchiveRules, 1, "archive rule", [];
    LastRun => LastRuns, 1, "last run of an image", [];
}

type Read<T> = std::result::Result<T, StateError>;

/// Returns an account's archived images, sorted by digest.
pub fn list(view: &dyn View, account: &AccountName) -> Read<Vec<ArchivedImage>> {
    row::all(view, &archive_keys::archive(account))
}

pub fn get(view: &dyn View, account: &AccountName, digest: &Digest) -> Read<Option<ArchivedImage>> {
    row::get(view, archive_keys::archived(account, digest))
}

/// Returns an account's rules, sorted by ID. Global rules belong to the `admin` account.
pub fn rules(view: &dyn View, account: &AccountName) -> Read<Vec<Rule>> {
    row::all(view, &archive_keys::archive_rules(account))
}

/// Returns the time at which each of an account's images last ran.
pub fn last_runs(view: &dyn View, account: &AccountName) -> Read<HashMap<Digest, LastRun>> {
    let mut found = HashMap::new();
    let mut after: Option<Vec<u8>> = None;
    loop {
        let prefix = archive_keys::last_runs(account);
        let page = row::page::<LastRun>(view, prefix, after.as_deref(), PAGE_ROWS_MAX)?;
        let Some((last, _)) = page.last() else { return Ok(found) };
        after = Some(last.clone());
        found.extend(page.into_iter().filter_map(|(key, run)| {
            let mut reader = KeyReader::new(Keyspace::LastRuns, &key)?;
            reader.text()?;
            Some((Digest::from_bytes(reader.fixed::<32>()?), run))
        }));
    }
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::Archive { account, images, rule } => {
            within(images.len(), ARCHIVE_IMAGES_MAX, "ARCHIVE_IMAGES_MAX")?;
            let mut moved = Vec::with_capacity(images.len());
            for (digest, size_bytes) in images {
                moved.push(archive(work, account, digest, *size_bytes, rule.as_ref())?);
            }
            let digests = images.iter().map(|(digest, _)| digest);
            let fact = ("system.analysis_archive.image_archived", message::images_archived());
            record_archive_event(work, account, fact, (&done(digests, &moved), rule.as_ref()))?;
            Ok(Answer::Moved(moved))
        }
        Change::Restore { account, digest } => match restore(work, account, digest)? {
            Some(image) => Ok(Answer::Image(Box::new(image))),
            None => reject(RejectionCode::ArchivedNotFound, message::archived_image_not_found()),
        },
        Change::Delete { account, digests, rule } => {
            within(digests.len(), ARCHIVE_IMAGES_MAX, "ARCHIVE_IMAGES_MAX")?;
            let mut moved = Vec::with_capacity(digests.len());
            for digest in digests {
                moved.push(delete(work, account, digest)?);
            }
            let fact = (
                "system.analysis_archive.archived_image_deleted",
                message::archived_images_deleted(),
            );
            record_archive_event(
                work,
                account,
                fact,
                (&done(digests.iter(), &moved), rule.as_ref()),
            )?;
            Ok(Answer::Moved(moved))
        }
        Change::AddRule { account, terms } => add_rule(work, account, terms),
        Change::DeleteRule { account, id } => {
            let Some(rule) = row::get::<Rule>(&work.txn, archive_keys::archive_rule(account, id))?
            else {
                return reject(
                    RejectionCode::ArchiveRuleNotFound,
                    message::archive_rule_not_found(),
                );
            };
            if rule.terms.is_global {
                access::allow_global(work)?;
            }
            row::delete(&mut work.txn, archive_keys::archive_rule(account, id))?;
            Ok(Answer::Done)
        }
        Change::Ran { account, digests } => {
            within(digests.len(), PAGE_ROWS_MAX, "PAGE_ROWS_MAX")?;
            let run = LastRun { at: work.at() };
            for digest in digests {
                if row::get::<Image>(&work.txn, at::image(account, digest))?.is_some() {
                    row::put(&mut work.txn, archive_keys::last_run(account, digest), &run)?;
                }
            }
            Ok(Answer::Done)
        }
    }
}

fn within(count: usize, most: usize, name: &str) -> Result<()> {
    if count > most {
        return reject(RejectionCode::Limit, message::archive_batch_too_large(&most, &name));
    }
    Ok(())
}

/// Returns the digests of the images that were moved.
fn done<'a>(digests: impl Iterator<Item = &'a Digest>, moved: &[Moved]) -> Vec<&'a Digest> {
    let both = digests.zip(moved);
    both.filter(|(_, moved)| **moved == Moved::Done).map(|(digest, _)| digest).collect()
}

fn archive(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
    size_bytes: u64,
    rule: Option<&String>,
) -> Result<Moved> {
    let Some(image) = row::get::<Image>(&work.txn, at::image(account, digest))? else {
        return Ok(Moved::NotFound);
    };
    if archiving::is_busy(work, account, digest)? {
        return Ok(Moved::Busy);
    }
    if image.result.is_none() {
        return Ok(Moved::NotAnalyzed);
    }
    let pointed_at = archiving::archive_image(work, &image)?;
    let rule = rule.cloned();
    let archived = ArchivedImage { image, pointed_at, archived_at: work.at(), size_bytes, rule };
    row::put(&mut work.txn, archive_keys::archived(account, digest), &archived)?;
    Ok(Moved::Done)
}

/// Restores an image unchanged; `None` if it is not archived. Its findings come from the current
/// feed data, and it is re-evaluated.
pub(crate) fn restore(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
) -> Result<Option<Image>> {
    let Some(archived) = get(&work.txn, account, digest)? else { return Ok(None) };
    row::delete(&mut work.txn, archive_keys::archived(account, digest))?;
    archiving::restore_image(work, &archived)?;
    refresh::queue_reevaluation(work, account, digest)?;
    let fact = ("system.image_analysis.restored_from_archive", message::image_restored());
    record_archive_event(work, account, fact, (&[digest], None))?;
    Ok(row::get(&work.txn, at::image(account, digest))?)
}

fn delete(work: &mut Work<'_, '_>, account: &AccountName, digest: &Digest) -> Result<Moved> {
    let Some(archived) = get(&work.txn, account, digest)? else { return Ok(Moved::NotFound) };
    row::delete(&mut work.txn, archive_keys::archived(account, digest))?;
    archiving::forget(work, &archived.image)?;
    Ok(Moved::Done)
}

/// Records one event per command, instead of one per image. Rules move thousands of images, and
/// that many events would push everything else out of the event list.
fn record_archive_event(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    (kind, message): (&'static str, Message),
    (digests, rule): (&[&Digest], Option<&String>),
) -> Result<()> {
    let Some(first) = digests.first() else { return Ok(()) };
    let names: Vec<String> = digests.iter().take(TAGS_NAMED_MAX).map(ToString::to_string).collect();
    let mut details = vec![
        ("count".to_owned(), digests.len().to_string()),
        ("images".to_owned(), names.join(", ")),
    ];
    details.extend(rule.map(|rule| ("rule".to_owned(), rule.clone())));
    let resource = ("image_digest", &*first.to_string());
    let level = EventLevel::Info;
    event::record_for(
        work,
        account,
        Draft { kind, level, resource, message, details, service: "catalog" },
    )
}

fn add_rule(work: &mut Work<'_, '_>, account: &AccountName, terms: &Terms) -> Result<Answer> {
    if terms.is_global && account != AccountName::admin() {
        return reject(RejectionCode::Forbidden, message::global_rule_outside_admin());
    }
    if terms.is_global {
        access::allow_global(work)?;
    }
    if terms.images_max.is_some() && !terms.is_global {
        return reject(RejectionCode::Invalid, message::image_cap_needs_global_rule());
    }
    let selectors = [Some(&terms.selector), terms.exclude.selector.as_ref()].into_iter().flatten();
    let mut texts = selectors.flat_map(|it| [&it.registry, &it.repository, &it.tag]);
    if texts.any(|text| text.len() > WATCH_PATTERN_BYTES_MAX) {
        return reject(RejectionCode::Limit, message::pattern_too_long(&WATCH_PATTERN_BYTES_MAX));
    }
    let known = row::keys(&work.txn, &archive_keys::archive_rules(account), ARCHIVE_RULES_MAX)?;
    if known.len() >= ARCHIVE_RULES_MAX {
        return reject(RejectionCode::Limit, message::too_many_archive_rules(&ARCHIVE_RULES_MAX));
    }
    let id = uuid_of(&format!("archive rule {}", work.fresh()));
    let (account, terms) = (account.clone(), terms.clone());
    let rule = Rule { account, id, terms, created_at: work.at() };
    row::put(&mut work.txn, archive_keys::archive_rule(&rule.account, &rule.id), &rule)?;
    Ok(Answer::Rule(Box::new(rule)))
}
