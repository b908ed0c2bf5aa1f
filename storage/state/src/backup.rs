//! Records the outcomes of scheduled backups as events in the `admin` account. Backups have no
//! rows.

use crate::apply::{Result, Work, cut};
use crate::event::{self, Draft};
use crate::row::Kind;
use kedge_model::backup::{Answer, Change, Outcome};
use kedge_model::event::EventLevel;
use kedge_model::limits::ERROR_BYTES_MAX;
use kedge_model::message;
use kedge_model::tokens::AccountName;

pub(crate) const KINDS: &[Kind] = &[];

pub(crate) fn apply(work: &mut Work<'_, '_>, change: &Change) -> Result<Answer> {
    let Change::Tell { name, outcome, error } = change;
    let (kind, level, message) = match outcome {
        Outcome::Made => ("system.backup.completed", EventLevel::Info, message::backup_completed()),
        Outcome::Restored => ("system.backup.tested", EventLevel::Info, message::backup_tested()),
        Outcome::Failed => ("system.backup.failed", EventLevel::Error, message::backup_failed()),
    };
    let mut details = Vec::new();
    if !error.is_empty() {
        details.push(("error".to_owned(), cut(error, ERROR_BYTES_MAX)));
    }
    let resource = ("backup", name.as_str());
    let draft = Draft { kind, level, resource, message, details, service: "cluster" };
    event::record_for(work, AccountName::admin(), draft)?;
    Ok(Answer::Done)
}
