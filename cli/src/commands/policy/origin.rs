//! Detects that a policy has changed since its file was exported.
//!
//! `policy export` records the time of the exported version in the document's `last_updated`.

use super::versions;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::text;
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::policies::PolicyVersion;
use kedge_policy::PolicyDocument;
use kedge_policy::difference::difference;
use serde_json::value::RawValue;

/// The number of changes that a message names.
const CHANGES_SHOWN_MAX: usize = 5;

/// Returns the versions, newest first. A role in a team can read the active policy, but not these.
async fn history(session: &Session, id: &str) -> Result<Vec<PolicyVersion>, Failure> {
    match versions::list(session, id).await {
        Err(failure) if failure.exit == Exit::Auth => Ok(Vec::new()),
        list => Ok(list?.versions),
    }
}

fn seconds(version: &PolicyVersion) -> f64 {
    std::time::Duration::from_millis(version.changed_at.0.unsigned_abs()).as_secs_f64()
}

/// Returns the `last_updated` for an export of the policy's current version.
pub(super) async fn mark(session: &Session, id: &str) -> Result<Option<f64>, Failure> {
    Ok(history(session, id).await?.first().map(seconds))
}

/// Fails if a file with the mark `file_mark` would discard a later change. `stored_mark` is the mark
/// of the stored document.
pub(super) async fn check(
    session: &Session,
    id: &str,
    file: &RawValue,
    file_mark: f64,
    stored_mark: Option<f64>,
) -> Result<(), Failure> {
    let history = history(session, id).await?;
    let is_file = |mark: f64| (mark - file_mark).abs() < 0.0005;

    // The mark of another deployment or program says nothing about this policy's history.
    let base = history.iter().find(|version| is_file(seconds(version)));
    let Some((base, newest)) = base.zip(history.first()) else { return Ok(()) };
    // The node reports the errors of an invalid document.
    let Ok(file) = serde_json::from_str(file.get()) else { return Ok(()) };

    let base = versions::stored(session, id, base.version).await?;
    let current = versions::stored(session, id, newest.version).await?;
    let Some(lost) = lost_changes(&base, &current, &file) else { return Ok(()) };

    // A file that is kept in Git is edited and applied many times after one export.
    let user = session.client()?.call(GetUser {}).await?.username;
    if stored_mark.is_some_and(is_file) && newest.changed_by.as_ref() == Some(&user) {
        session.ui.warn(&format!("this file replaces changes since its export: {lost}"));
        return Ok(());
    }

    let author = newest.changed_by.as_deref().unwrap_or("another user");
    let message = format!(
        "policy {id} has changed since this file was exported: {author} saved version {} {}, and \
         the file would undo: {lost}",
        newest.version,
        text::age(newest.changed_at)
    );
    Err(Failure::error(message).code("policy_changed").hint(format!(
        "compare with 'kedgectl policy diff {} FILE' and export again, or pass --force to \
         overwrite the change",
        text::shell(id)
    )))
}

/// Describes the changes from `base` to `current` that `file` does not have.
fn lost_changes(
    base: &PolicyDocument,
    current: &PolicyDocument,
    file: &PolicyDocument,
) -> Option<String> {
    let kept = difference(base, file);
    let mut lost = difference(base, current);
    lost.retain(|change| !kept.contains(change));

    let shown = lost.iter().take(CHANGES_SHOWN_MAX);
    let mut names: Vec<_> =
        shown.map(|it| format!("{} {} {}", it.change, it.part, it.id)).collect();
    if lost.len() > names.len() {
        names.push(format!("and {} more", lost.len() - names.len()));
    }
    (!names.is_empty()).then(|| names.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn policy(items: &[&str]) -> PolicyDocument {
        let item = |id| json!({"id": id, "gate": "vulnerabilities", "trigger_id": id});
        let items: Vec<_> = items.iter().map(item).collect();
        let list = json!({"id": "list", "name": "list", "version": "2", "items": items});
        let document = json!({
            "id": "p", "name": "p", "version": "2", "rule_sets": [], "mappings": [], "allowlists": [list],
        });
        serde_json::from_str(&document.to_string()).unwrap()
    }

    #[test]
    fn only_changes_that_the_file_lacks_are_lost() {
        let base = policy(&["old"]);
        let current = policy(&["new"]);
        let lost = |items| lost_changes(&base, &current, &policy(items));

        assert_eq!(lost(&["new", "own"]), None);
        assert_eq!(lost(&["own"]).unwrap(), "added allowlist item list/new");
        assert_eq!(lost(&["old", "new"]).unwrap(), "removed allowlist item list/old");
    }
}
