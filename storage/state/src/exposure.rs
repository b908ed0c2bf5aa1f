//! Exposure rules, the marks that the leader derives from them, and the schedule of due dates.

use crate::apply::{Result, Work, reject};
use crate::row::{self, StateError, rows};
use crate::usage::check_batch;
use crate::{image, refresh, triage};
use kedge_artifact::digest::Digest;
use kedge_model::deadline::Schedule;
use kedge_model::exposure::{AnnouncedRepository, Answer, Change, Exposure, Mark, Settings};
use kedge_model::limits::{EXPOSURE_RULE_BYTES_MAX, EXPOSURE_RULES_MAX};
use kedge_model::message;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::AccountName;
use kedge_storage::keyspaces::{Key, Keyspace};
use kedge_storage::kv::View;

rows! {
    Settings => ExposureSettings, 1, "exposure settings", [];
    Mark => ExposureMarks, 1, "exposure mark", [];
    AnnouncedRepository => AnnouncedRepositories, 1, "announced repository", [];
}

type Read<T> = std::result::Result<T, StateError>;

fn settings_of(account: &AccountName) -> Key {
    Key::new(Keyspace::ExposureSettings).text(&account.0)
}

fn marks_of(account: &AccountName) -> Key {
    Key::new(Keyspace::ExposureMarks).text(&account.0)
}

fn repositories_of(account: &AccountName) -> Key {
    Key::new(Keyspace::AnnouncedRepositories).text(&account.0)
}

pub fn settings(view: &dyn View, account: &AccountName) -> Read<Settings> {
    Ok(row::get(view, settings_of(account))?.unwrap_or_default())
}

pub fn schedule(view: &dyn View, account: &AccountName) -> Read<Schedule> {
    Ok(Schedule::new(triage::settings(view, account)?.targets, settings(view, account)?.preset))
}

pub fn mark(view: &dyn View, account: &AccountName, image: &Digest) -> Read<Option<Mark>> {
    row::get(view, marks_of(account).fixed(image.as_bytes()))
}

pub fn marks(view: &dyn View, account: &AccountName) -> Read<Vec<Mark>> {
    row::all(view, &marks_of(account))
}

pub fn announced(view: &dyn View, account: &AccountName) -> Read<Vec<AnnouncedRepository>> {
    row::all(view, &repositories_of(account))
}

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    match change {
        Change::SetSettings { account, settings } => set_settings(work, account, settings)?,
        Change::Mark { account, marks } => {
            check_batch(work, account, marks.len())?;
            marks.iter().try_for_each(|new| replace_mark(work, account, &new.image, Some(new)))?;
        }
        Change::Unmark { account, images } => {
            check_batch(work, account, images.len())?;
            images.iter().try_for_each(|image| replace_mark(work, account, image, None))?;
        }
        Change::Remember { account, repositories } => {
            check_batch(work, account, repositories.len())?;
            for repository in repositories {
                let key = repositories_of(account).text(&repository.name);
                row::put(&mut work.txn, key, repository)?;
            }
        }
        Change::Forget { account, repositories } => {
            check_batch(work, account, repositories.len())?;
            for name in repositories {
                row::delete(&mut work.txn, repositories_of(account).text(name))?;
            }
        }
    }
    Ok(Answer::Done)
}

fn set_settings(work: &mut Work<'_, '_>, account: &AccountName, new: &Settings) -> Result<()> {
    triage::check_account(work, account)?;
    if new.rules.len() > EXPOSURE_RULES_MAX {
        return reject(RejectionCode::Limit, message::too_many_exposure_rules(&EXPOSURE_RULES_MAX));
    }

    for (number, rule) in (1_usize..).zip(&new.rules) {
        let bytes: usize = rule.conditions().iter().map(|(_, pattern)| pattern.len()).sum();
        if bytes == 0 {
            return reject(RejectionCode::Invalid, message::exposure_rule_empty(&number));
        }
        if bytes > EXPOSURE_RULE_BYTES_MAX {
            let text = message::exposure_rule_too_long(&number, &EXPOSURE_RULE_BYTES_MAX);
            return reject(RejectionCode::Limit, text);
        }
    }
    Ok(row::put(&mut work.txn, settings_of(account), new)?)
}

fn replace_mark(
    work: &mut Work<'_, '_>,
    account: &AccountName,
    digest: &Digest,
    new: Option<&Mark>,
) -> Result<()> {
    let exposure = |mark: Option<&Mark>| -> Option<Exposure> { Some(mark?.assessment.exposure) };
    let has_changed = exposure(mark(&work.txn, account, digest)?.as_ref()) != exposure(new);

    let key = marks_of(account).fixed(digest.as_bytes());
    match new {
        Some(new) => row::put(&mut work.txn, key, new)?,
        None => row::delete(&mut work.txn, key)?,
    }

    // Under the preset, the verdict of an `overdue` rule depends on the exposure.
    if has_changed
        && settings(&work.txn, account)?.preset.is_some()
        && image::brief(&work.txn, account, digest)?.is_some_and(|image| image.result.is_some())
    {
        refresh::queue_reevaluation(work, account, digest)?;
    }
    Ok(())
}
