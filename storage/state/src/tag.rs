//! The mapping from tags to images and from images to tags.
//!
//! The tag row and the image row hold only the newest items, which bounds their size. Older items
//! overflow into separate rows, so an image can be found by every tag that it ever had. Clusters
//! below version 6 drop the overflow instead; `build` recovers as much as possible.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, at};
use crate::version::OLDER_TAGS_SINCE;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::AddImage;
use kedge_model::event::Event;
use kedge_model::image::{Image, ImageTag, OlderDigest, OlderTag, Tag};
use kedge_model::limits::{IMAGE_TAGS_MAX, PAGE_ROWS_MAX, TAG_HISTORY_MAX, TAGS_PER_IMAGE_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, KeyReader, Keyspace};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet, HashSet};

type Read<T> = std::result::Result<T, StateError>;

/// Adds the submitted tag to the image's tags.
pub(crate) fn see(work: &mut Work<'_, '_>, image: &mut Image, command: &AddImage) -> Result<()> {
    let seen = ImageTag {
        registry: command.registry.clone(),
        repository: command.repository.clone(),
        tag: command.tag.clone(),
        detected_at: work.at(),
    };
    if image.tags.iter().any(|known| known.is_same_tag(&seen)) || is_older(work, image, &seen)? {
        return Ok(());
    }
    image.tags.insert(0, seen);
    for oldest in image.tags.split_off(image.tags.len().min(IMAGE_TAGS_MAX)) {
        if work.level < OLDER_TAGS_SINCE {
            forget(work, image, &oldest)?;
        } else {
            keep(work, image, &oldest)?;
        }
    }
    Ok(())
}

fn key_of(image: &Image, seen: &ImageTag) -> Key {
    let of_image = at::older_tags(&image.account, &image.digest);
    of_image.text(&seen.registry).text(&seen.repository).text(&seen.tag)
}

/// Returns true if the image has the tag in an overflow row.
fn is_older(work: &Work<'_, '_>, image: &Image, seen: &ImageTag) -> Result<bool> {
    // Most images have few tags and need no store lookup.
    Ok(image.tags.len() >= IMAGE_TAGS_MAX
        && work.level >= OLDER_TAGS_SINCE
        && row::get::<OlderTag>(&work.txn, key_of(image, seen))?.is_some())
}

/// Stores a tag that does not fit in the image's row.
fn keep(work: &mut Work<'_, '_>, image: &Image, seen: &ImageTag) -> Result<()> {
    let counter = at::older_tag_count(&image.account, &image.digest);
    let order = row::counter(&work.txn, counter.clone())? + 1;
    if order as usize + IMAGE_TAGS_MAX > TAGS_PER_IMAGE_MAX {
        return reject(RejectionCode::Limit, message::too_many_tags(&TAGS_PER_IMAGE_MAX));
    }
    row::set_counter(&mut work.txn, counter, order)?;
    let older = OlderTag { order, detected_at: seen.detected_at };
    Ok(row::put(&mut work.txn, key_of(image, seen), &older)?)
}

/// Points the submitted tag to its image. Returns true if the tag pointed to another image before.
pub(crate) fn point(work: &mut Work<'_, '_>, command: &AddImage) -> Result<bool> {
    let AddImage { account, registry, repository, tag: name, digest, .. } = command;
    let key = at::tag(account, registry, repository, name);
    let mut tag = row::get::<Tag>(&work.txn, key.clone())?.unwrap_or_else(|| Tag {
        registry: registry.clone(),
        repository: repository.clone(),
        tag: name.clone(),
        history: Vec::new(),
    });
    if tag.history.first().is_some_and(|(newest, _)| newest == digest) {
        return Ok(false);
    }
    if let Some((before, _)) = tag.history.first() {
        work.announce(Event::ImageChanged { account: account.clone(), digest: *before });
    }
    tag.history.insert(0, (*digest, work.at()));
    let oldest = tag.history.split_off(tag.history.len().min(TAG_HISTORY_MAX));
    for (digest, since) in oldest.iter().filter(|_| work.level >= OLDER_TAGS_SINCE) {
        let older = at::older_digests(account, registry, repository, name);
        let row = OlderDigest { order: work.index, since: *since };
        row::put(&mut work.txn, older.fixed(digest.as_bytes()), &row)?;
    }
    row::put(&mut work.txn, key, &tag)?;
    Ok(tag.history.len() > 1)
}

/// Removes an image from the histories of all its tags.
pub(crate) fn forget_all(work: &mut Work<'_, '_>, image: &Image) -> Result<()> {
    for seen in &image.tags {
        forget(work, image, seen)?;
    }
    if work.level < OLDER_TAGS_SINCE {
        return Ok(());
    }
    for seen in older_tags(&work.txn, image)? {
        forget(work, image, &seen)?;
        row::delete(&mut work.txn, key_of(image, &seen))?;
    }
    Ok(row::delete(&mut work.txn, at::older_tag_count(&image.account, &image.digest))?)
}

/// Removes an image from the histories of all its tags so that it can be restored later. For each
/// tag in the image's row, returns the time at which the tag started pointing to the image.
pub(crate) fn withdraw(work: &mut Work<'_, '_>, image: &Image) -> Result<Vec<Timestamp>> {
    let mut pointed_at = Vec::with_capacity(image.tags.len());
    for seen in &image.tags {
        let key = at::tag(&image.account, &seen.registry, &seen.repository, &seen.tag);
        let history = row::get::<Tag>(&work.txn, key)?.map(|tag| tag.history).unwrap_or_default();
        let since = history.iter().find(|(digest, _)| *digest == image.digest);
        pointed_at.push(since.map_or(seen.detected_at, |(_, since)| *since));
        forget(work, image, seen)?;
    }
    for seen in older_tags(&work.txn, image)? {
        forget(work, image, &seen)?;
    }
    Ok(pointed_at)
}

/// Restores an image to the histories of all its tags.
pub(crate) fn give_back(
    work: &mut Work<'_, '_>,
    image: &Image,
    pointed_at: &[Timestamp],
) -> Result<()> {
    for (seen, since) in image.tags.iter().zip(pointed_at) {
        recall(work, image, seen, *since)?;
    }
    for seen in older_tags(&work.txn, image)? {
        recall(work, image, &seen, seen.detected_at)?;
    }
    Ok(())
}

/// Inserts an image into a tag's history in time order.
fn recall(work: &mut Work<'_, '_>, image: &Image, seen: &ImageTag, since: Timestamp) -> Result<()> {
    let (account, digest) = (&image.account, image.digest);
    let ImageTag { registry, repository, tag: name, .. } = seen;
    let key = at::tag(account, registry, repository, name);
    let mut tag = row::get::<Tag>(&work.txn, key.clone())?.unwrap_or_else(|| Tag {
        registry: registry.clone(),
        repository: repository.clone(),
        tag: name.clone(),
        history: Vec::new(),
    });
    let place = tag.history.iter().position(|(_, other)| *other <= since);
    let place = place.unwrap_or(tag.history.len());
    if let Some((before, _)) = tag.history.first().filter(|_| place == 0) {
        work.announce(Event::ImageChanged { account: account.clone(), digest: *before });
    }
    tag.history.insert(place, (digest, since));
    for (digest, since) in tag.history.split_off(tag.history.len().min(TAG_HISTORY_MAX)) {
        let older = at::older_digests(account, registry, repository, name);
        // The restored image may be older than all images that overflowed before.
        let order = if digest == image.digest { 0 } else { work.index };
        row::put(&mut work.txn, older.fixed(digest.as_bytes()), &OlderDigest { order, since })?;
    }
    Ok(row::put(&mut work.txn, key, &tag)?)
}

/// Removes an image from a tag's history. The tag then points to the newest remaining image.
fn forget(work: &mut Work<'_, '_>, image: &Image, seen: &ImageTag) -> Result<()> {
    let (account, digest) = (&image.account, image.digest);
    let key = at::tag(account, &seen.registry, &seen.repository, &seen.tag);
    let Some(mut tag) = row::get::<Tag>(&work.txn, key.clone())? else { return Ok(()) };
    tag.history.retain(|(known, _)| *known != digest);
    if work.level >= OLDER_TAGS_SINCE {
        let older = at::older_digests(account, &seen.registry, &seen.repository, &seen.tag);
        row::delete(&mut work.txn, older.clone().fixed(digest.as_bytes()))?;
        if tag.history.is_empty() {
            tag.history = take_back(work, &older)?;
        }
    }
    if tag.history.is_empty() {
        row::delete(&mut work.txn, key)?;
    } else {
        if let Some((now, _)) = tag.history.first() {
            work.announce(Event::ImageChanged { account: account.clone(), digest: *now });
        }
        row::put(&mut work.txn, key, &tag)?;
    }
    Ok(())
}

/// Removes and returns the newest of a tag's overflow images, so that they can move back into the
/// tag's row. This reads all overflow rows, but happens only once per `TAG_HISTORY_MAX` deleted
/// images.
fn take_back(work: &mut Work<'_, '_>, older: &Key) -> Result<Vec<(Digest, Timestamp)>> {
    let mut rows = older_digests(&work.txn, older)?;
    rows.truncate(TAG_HISTORY_MAX);
    for (digest, _) in &rows {
        row::delete(&mut work.txn, older.clone().fixed(digest.as_bytes()))?;
    }
    Ok(rows.into_iter().map(|(digest, row)| (digest, row.since)).collect())
}

/// Rebuilds the history of each tag that had more images than fit in its row. The source is the
/// tags that the images still list. Runs once per cluster, in one entry. Reads all tag rows. Reads
/// image rows only if such a tag exists, and writes only for such tags.
pub(crate) fn build(work: &mut Work<'_, '_>) -> Result<()> {
    let mut full: BTreeMap<Vec<u8>, BTreeSet<Digest>> = BTreeMap::new();
    each::<Tag>(work, Keyspace::Tags, |_, key, tag| {
        if tag.history.len() >= TAG_HISTORY_MAX {
            full.insert(key, tag.history.iter().map(|(digest, _)| *digest).collect());
        }
        Ok(())
    })?;
    if full.is_empty() {
        return Ok(());
    }
    each::<Image>(work, Keyspace::Images, |work, _, image| {
        for seen in &image.tags {
            let (registry, repository, tag) = (&seen.registry, &seen.repository, &seen.tag);
            let key = at::tag(&image.account, registry, repository, tag).build();
            if full.get(&key).is_some_and(|known| !known.contains(&image.digest)) {
                let older = at::older_digests(&image.account, registry, repository, tag);
                // With order 0, this row sorts as older than any row that overflows later.
                let row = OlderDigest { order: 0, since: seen.detected_at };
                row::put(&mut work.txn, older.fixed(image.digest.as_bytes()), &row)?;
            }
        }
        Ok(())
    })
}

/// Visits all rows of a keyspace, page by page.
fn each<R: row::Row>(
    work: &mut Work<'_, '_>,
    keyspace: Keyspace,
    mut visit: impl FnMut(&mut Work<'_, '_>, Vec<u8>, R) -> std::result::Result<(), StateError>,
) -> Result<()> {
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = row::page::<R>(&work.txn, Key::new(keyspace), after.as_deref(), PAGE_ROWS_MAX)?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        after = Some(last.clone());
        for (key, row) in page {
            visit(work, key, row)?;
        }
    }
}

/// Registry, repository and tag.
pub type TagName = (String, String, String);

/// Returns an image's overflow tags, newest first. `image` must be as stored in its row.
pub fn older_tags(view: &dyn View, image: &Image) -> Read<Vec<ImageTag>> {
    if image.tags.len() < IMAGE_TAGS_MAX {
        return Ok(Vec::new());
    }
    let prefix = at::older_tags(&image.account, &image.digest);
    let mut tags = Vec::new();
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = row::page::<OlderTag>(view, prefix.clone(), after.as_deref(), PAGE_ROWS_MAX)?;
        let Some((last, _)) = page.last() else { break };
        after = Some(last.clone());
        tags.extend(page.iter().filter_map(|(key, row)| {
            let mut reader = KeyReader::new(Keyspace::ImageTags, key)?;
            reader.text()?;
            reader.fixed::<32>()?;
            let (registry, repository, tag) = (reader.text()?, reader.text()?, reader.text()?);
            Some((row.order, ImageTag { registry, repository, tag, detected_at: row.detected_at }))
        }));
    }
    tags.sort_unstable_by_key(|(order, _)| std::cmp::Reverse(*order));
    Ok(tags.into_iter().map(|(_, seen)| seen).collect())
}

/// Returns the number of an image's overflow tags.
pub fn older_tag_count(view: &dyn View, image: &Image) -> Read<u64> {
    if image.tags.len() < IMAGE_TAGS_MAX {
        return Ok(0);
    }
    row::counter(view, at::older_tag_count(&image.account, &image.digest))
}

/// Returns when an image was first seen under a tag, or `None` if it never was. `image` need not
/// include its overflow tags.
pub fn seen_as(view: &dyn View, image: &Image, name: &TagName) -> Read<Option<ImageTag>> {
    let (registry, repository, tag) = name;
    let is_it = |seen: &&ImageTag| {
        seen.tag == *tag && seen.repository == *repository && seen.registry == *registry
    };
    if let Some(seen) = image.tags.iter().find(is_it) {
        return Ok(Some(seen.clone()));
    }
    let older = at::older_tags(&image.account, &image.digest);
    let row = row::get::<OlderTag>(view, older.text(registry).text(repository).text(tag))?;
    Ok(row.map(|row| ImageTag {
        registry: registry.clone(),
        repository: repository.clone(),
        tag: tag.clone(),
        detected_at: row.detected_at,
    }))
}

/// Returns the images under an `at::older_digests` prefix, newest first.
pub(crate) fn older_digests(view: &dyn View, older: &Key) -> Read<Vec<(Digest, OlderDigest)>> {
    let mut digests = Vec::new();
    let mut after: Option<Vec<u8>> = None;
    loop {
        let page = row::page::<OlderDigest>(view, older.clone(), after.as_deref(), PAGE_ROWS_MAX)?;
        let Some((last, _)) = page.last() else { break };
        after = Some(last.clone());
        digests.extend(page.iter().filter_map(|(key, row)| {
            let digest = key.last_chunk::<32>()?;
            Some((Digest::from_bytes(*digest), *row))
        }));
    }
    digests
        .sort_unstable_by_key(|(digest, row)| std::cmp::Reverse((row.order, row.since, *digest)));
    Ok(digests)
}

/// Returns every image that a tag points to or has pointed to, newest first. Deleted images are
/// excluded.
pub fn named(view: &dyn View, account: &AccountName, name: &TagName) -> Read<Vec<Digest>> {
    let (registry, repository, tag) = name;
    let Some(row) = self::tag(view, account, registry, repository, tag)? else {
        return Ok(Vec::new());
    };
    let older = at::older_digests(account, registry, repository, tag);
    let older = older_digests(view, &older)?.into_iter().map(|(digest, _)| digest);
    let mut known = HashSet::new();
    let all = row.history.into_iter().map(|(digest, _)| digest).chain(older);
    Ok(all.filter(|digest| known.insert(*digest)).collect())
}

/// Returns a tag with its recent image history.
pub fn tag(
    view: &dyn View,
    account: &AccountName,
    registry: &str,
    repository: &str,
    tag: &str,
) -> Read<Option<Tag>> {
    row::get(view, at::tag(account, registry, repository, tag))
}

/// Returns a repository's tags, sorted by name.
pub fn of_repository(
    view: &dyn View,
    account: &AccountName,
    registry: &str,
    repository: &str,
) -> Read<Vec<Tag>> {
    row::all(view, &at::repository_tags(account, registry, repository))
}

/// Returns all of an account's tags, sorted by name.
pub fn tags(view: &dyn View, account: &AccountName) -> Read<Vec<Tag>> {
    row::all(view, &at::tags(account))
}
