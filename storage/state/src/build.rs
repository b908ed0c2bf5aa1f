//! The marks of retired builds, and the settings, pins and activity from which the leader derives them.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::{alert, application, image, tag, triage, usage};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::application::Version;
use kedge_model::build::{
    Activity, Answer, Change, EndOfSupport, INACTIVE_LEVEL, Inactivity, LEVEL, Pin, Replacement,
    Settings, SettingsV1, Supersession, Support,
};
use kedge_model::event::Event;
use kedge_model::image::{Image, ImageTag};
use kedge_model::limits::{BUILDS_MARKED_MAX, MINOR_LINE_PATTERNS_MAX};
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::RejectionCode;
use kedge_model::retention::SUPPORT_LEVEL;
use kedge_model::subscription::SubscriptionTarget;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Settings => BuildSettings, 2, "build settings", [], earlier [1: SettingsV1 => INACTIVE_LEVEL];
    Supersession => Supersessions, 1, "supersession", [];
    Pin => Pins, 1, "pin", [];
    Support => EndsOfSupport, 2, "end of support", [], earlier [1: EndOfSupport => SUPPORT_LEVEL];
    Inactivity => InactiveBuilds, 1, "inactive build", [];
    Activity => BuildActivities, 1, "build activity", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn of_account(keyspace: Keyspace, account: &AccountName) -> Key {
    Key::new(keyspace).text(&account.0)
}

fn of_image(keyspace: Keyspace, account: &AccountName, image: &Digest) -> Key {
    of_account(keyspace, account).fixed(image.as_bytes())
}

/// Prefix of the rows of an application's versions.
pub(crate) fn ends_of_support(account: &AccountName, application: &str) -> Key {
    of_account(Keyspace::EndsOfSupport, account).text(application)
}

/// Returns `None` if the account has never chosen.
pub fn settings(view: &dyn View, account: &AccountName) -> Read<Option<Settings>> {
    row::get(view, of_account(Keyspace::BuildSettings, account))
}

pub fn supersession(
    view: &dyn View,
    account: &AccountName,
    image: &Digest,
) -> Read<Option<Supersession>> {
    row::get(view, of_image(Keyspace::Supersessions, account, image))
}

pub fn supersessions(view: &dyn View, account: &AccountName) -> Read<Vec<Supersession>> {
    row::all(view, &of_account(Keyspace::Supersessions, account))
}

pub fn is_inactive(view: &dyn View, account: &AccountName, image: &Digest) -> Read<bool> {
    Ok(row::get::<Inactivity>(view, of_image(Keyspace::InactiveBuilds, account, image))?.is_some())
}

/// Returns true if the image is superseded or inactive.
pub fn is_retired(view: &dyn View, account: &AccountName, image: &Digest) -> Read<bool> {
    Ok(supersession(view, account, image)?.is_some() || is_inactive(view, account, image)?)
}

/// Returns the images that are superseded or inactive.
pub fn retired(view: &dyn View, account: &AccountName) -> Read<Vec<Digest>> {
    let superseded = supersessions(view, account)?.into_iter().map(|mark| mark.image);
    let inactive = row::all::<Inactivity>(view, &of_account(Keyspace::InactiveBuilds, account))?;
    Ok(superseded.chain(inactive.into_iter().map(|mark| mark.image)).collect())
}

/// An image needs no row until something happens after its first push.
pub fn activity(view: &dyn View, image: &Image) -> Read<Activity> {
    let stored = row::get(view, activity_key(image))?;
    Ok(stored.unwrap_or_else(|| {
        let at = image.tags.first().map_or(image.created_at, |newest| newest.detected_at);
        Activity { at, deleted_tags: Vec::new() }
    }))
}

fn activity_key(image: &Image) -> Key {
    of_image(Keyspace::BuildActivities, &image.account, &image.digest)
}

pub fn pin(view: &dyn View, account: &AccountName, image: &Digest) -> Read<Option<Pin>> {
    row::get(view, of_image(Keyspace::Pins, account, image))
}

pub fn pins(view: &dyn View, account: &AccountName) -> Read<Vec<Pin>> {
    row::all(view, &of_account(Keyspace::Pins, account))
}

pub fn is_supported(view: &dyn View, version: &Version) -> Read<bool> {
    Ok(support(view, version)?.is_none_or(|support| support.is_supported))
}

fn support(view: &dyn View, version: &Version) -> Read<Option<Support>> {
    row::get(view, ends_of_support(&version.account, &version.application).text(&version.id))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::SetSettings { account, settings: new } => {
            let retires_inactive =
                settings(&work.txn, account)?.is_some_and(|it| it.retires_inactive);
            set_settings(work, account, &Settings { retires_inactive, ..new.clone().into() })?;
        }
        Change::SetSettingsV2 { account, settings } => set_settings(work, account, settings)?,
        Change::Pin { account, image, reason } => add_pin(work, account, image, reason)?,
        Change::Unpin { account, image } => remove_pin(work, account, image)?,
        Change::PinInTeam { account, image, reason } => {
            crate::team_role::allow(work, account, Permission::CreateVulnAnnotation)?;
            add_pin(work, account, image, reason)?;
        }
        Change::UnpinInTeam { account, image } => {
            crate::team_role::allow(work, account, Permission::CreateVulnAnnotation)?;
            remove_pin(work, account, image)?;
        }
        Change::SetSupport { account, application, version, is_supported } => {
            application::existing_version(work, account, application, version)?;

            let key = ends_of_support(account, application).text(version);
            if *is_supported && !work.knows(SUPPORT_LEVEL) {
                row::delete(&mut work.txn, key)?;
            } else {
                let support = Support { at: work.at(), is_supported: *is_supported };
                row::put(&mut work.txn, key, &support)?;
            }

            if *is_supported && work.knows(SUPPORT_LEVEL) {
                crate::retention::note_reference(work, account)?;
            }
        }
        Change::Mark { account, superseded, current } => {
            check_batch(superseded.len().max(current.len()))?;

            current.iter().try_for_each(|image| make_current(work, account, image))?;
            superseded.iter().try_for_each(|replacement| supersede(work, account, replacement))?;
        }
        Change::MarkInactive { account, images } => {
            check_batch(images.len())?;
            images.iter().try_for_each(|(image, at)| mark_inactive(work, account, image, *at))?;
        }
        Change::RecordCheck { account, image } => record_activity(work, account, image)?,
    }
    Ok(Answer::Done)
}

fn add_pin(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    image: &Digest,
    reason: &str,
) -> Result<()> {
    triage::check_text("reason", reason)?;
    check_image(work, account, image)?;

    let by = triage::author(work);
    let pin = Pin { image: *image, reason: reason.to_owned(), by, at: work.at() };
    row::put(&mut work.txn, of_image(Keyspace::Pins, account, image), &pin)?;
    usage::on_pin(work, account, image)?;
    make_current(work, account, image)?;
    Ok(())
}

fn remove_pin(work: &mut Work<'_, '_>, account: &AccountName, image: &Digest) -> Result<()> {
    check_image(work, account, image)?;
    row::delete(&mut work.txn, of_image(Keyspace::Pins, account, image))?;
    Ok(())
}

fn check_batch(count: usize) -> Result<()> {
    if count > BUILDS_MARKED_MAX {
        return reject(RejectionCode::Limit, message::build_batch_too_large(&BUILDS_MARKED_MAX));
    }
    Ok(())
}

fn check_image(work: &Work<'_, '_>, account: &AccountName, image: &Digest) -> Result<()> {
    match image::brief(&work.txn, account, image)? {
        Some(_) => Ok(()),
        None => reject(RejectionCode::ImageNotFound, message::image_not_found()),
    }
}

fn set_settings(work: &mut Work<'_, '_>, account: &AccountName, new: &Settings) -> Result<()> {
    triage::check_account(work, account)?;
    if new.minor_lines.len() > MINOR_LINE_PATTERNS_MAX {
        let text = message::too_many_minor_lines(&MINOR_LINE_PATTERNS_MAX);
        return reject(RejectionCode::Limit, text);
    }
    new.minor_lines.iter().try_for_each(|pattern| triage::check_name("repository", pattern))?;

    Ok(row::put(&mut work.txn, of_account(Keyspace::BuildSettings, account), new)?)
}

/// Skips an image if anything that could keep it current has changed since the leader looked.
fn supersede(work: &mut Work<'_, '_>, account: &AccountName, new: &Replacement) -> Result<()> {
    let Some(image) = image::brief(&work.txn, account, &new.image)? else { return Ok(()) };
    let is_wanted = image.last_updated == new.updated_at
        && settings(&work.txn, account)?.is_some_and(|settings| settings.is_enabled)
        && !is_in_use(&work.txn, &image)?
        && image::brief(&work.txn, account, &new.by)?.is_some()
        && supersession(&work.txn, account, &new.image)?.is_none();
    if !is_wanted {
        return Ok(());
    }

    remove_mark(work, account, &new.image)?;
    let mark = Supersession { image: new.image, by: new.by, at: work.at() };
    row::put(&mut work.txn, of_image(Keyspace::Supersessions, account, &new.image), &mark)?;
    on_retired(work, &image)
}

/// Skips an image if anything that could keep it current has changed since the leader looked.
fn mark_inactive(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
    active_at: Timestamp,
) -> Result<()> {
    let Some(image) = image::brief(&work.txn, account, digest)? else { return Ok(()) };
    let is_wanted = activity(&work.txn, &image)?.at == active_at
        && settings(&work.txn, account)?.is_some_and(|settings| settings.retires_inactive)
        && !is_in_use(&work.txn, &image)?
        && !is_inactive(&work.txn, account, digest)?;
    if !is_wanted {
        return Ok(());
    }

    remove_mark(work, account, digest)?;
    let mark = Inactivity { image: *digest, at: work.at() };
    row::put(&mut work.txn, of_image(Keyspace::InactiveBuilds, account, digest), &mark)?;
    on_retired(work, &image)
}

fn is_in_use(view: &dyn View, Image { account, digest, .. }: &Image) -> Read<bool> {
    Ok(pin(view, account, digest)?.is_some() || usage::reason(view, account, digest)?.is_some())
}

fn on_retired(work: &mut Work<'_, '_>, image: &Image) -> Result<()> {
    let account = &image.account;
    work.announce(Event::ImageChanged { account: account.clone(), digest: image.digest });

    image.tags.iter().try_for_each(|tag| alert::settle_tag(work, account, &tag.full_tag()))
}

/// Removes an image's mark. The reconciler then updates its verdicts and alerts.
pub(crate) fn make_current(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    image: &Digest,
) -> Read<()> {
    if work.knows(LEVEL) && remove_mark(work, account, image)? {
        work.announce(Event::ImageChanged { account: account.clone(), digest: *image });
    }
    Ok(())
}

/// Returns false if the image has no mark.
fn remove_mark(work: &mut Work<'_, '_>, account: &AccountName, image: &Digest) -> Read<bool> {
    let keyspace = if supersession(&work.txn, account, image)?.is_some() {
        Keyspace::Supersessions
    } else if is_inactive(&work.txn, account, image)? {
        Keyspace::InactiveBuilds
    } else {
        return Ok(false);
    };

    row::delete(&mut work.txn, of_image(keyspace, account, image))?;
    Ok(true)
}

/// Records a check, or the end of a use. Ignores assets that are not images.
pub(crate) fn record_activity(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    asset: &Digest,
) -> Read<()> {
    let Some(image) = image::brief(&work.txn, account, asset)? else { return Ok(()) };
    let now = work.at();
    update_activity(work, &image, |activity| activity.at = now)
}

/// Records that an image was added under the tag with this full name.
pub(crate) fn record_push(work: &mut Work<'_, '_>, image: &Image, name: &str) -> Read<()> {
    let now = work.at();
    update_activity(work, image, |activity| {
        activity.at = now;
        activity.deleted_tags.retain(|deleted| deleted != name);
    })
}

/// Records that the registry no longer has a tag.
pub(crate) fn record_deleted_tag(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    place: &SubscriptionTarget,
) -> Read<()> {
    let deleted = place.key();
    let row = tag::tag(&work.txn, account, &place.registry, &place.repository, &place.tag)?;

    for (digest, _) in row.into_iter().flat_map(|tag| tag.history) {
        let Some(image) = image::brief(&work.txn, account, &digest)? else { continue };

        // Keeping only the tags in the image's row bounds the list.
        update_activity(work, &image, |activity| {
            let names = image.tags.iter().map(ImageTag::full_tag);
            activity.deleted_tags =
                names.filter(|it| *it == deleted || activity.deleted_tags.contains(it)).collect();
        })?;
    }
    Ok(())
}

fn update_activity(
    work: &mut Work<'_, '_>,
    image: &Image,
    update: impl FnOnce(&mut Activity),
) -> Read<()> {
    if !work.knows(INACTIVE_LEVEL) {
        return Ok(());
    }

    let old = activity(&work.txn, image)?;
    let mut new = old.clone();
    update(&mut new);

    if new != old {
        row::put(&mut work.txn, activity_key(image), &new)?;
    }
    Ok(())
}

pub(crate) fn forget_image(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    image: &Digest,
) -> Read<()> {
    if pin(&work.txn, account, image)?.is_some() {
        row::delete(&mut work.txn, of_image(Keyspace::Pins, account, image))?;
    }
    if work.knows(INACTIVE_LEVEL) {
        row::delete(&mut work.txn, of_image(Keyspace::BuildActivities, account, image))?;
    }
    make_current(work, account, image)
}
