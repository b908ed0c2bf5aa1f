//! Detects that a policy has changed since its file was exported.
//!
//! `policy export` records the time of the exported version in the document's `last_updated`.

use super::versions;
use crate::Session;
use crate::exit::Failure;
use crate::text;
use kedge_api::anchore::users::GetUser;
use kedge_api::kedge::policies::PolicyVersion;

async fn current(session: &Session, id: &str) -> Result<Option<PolicyVersion>, Failure> {
    Ok(versions::list(session, id).await?.versions.into_iter().next())
}

fn seconds(version: &PolicyVersion) -> f64 {
    std::time::Duration::from_millis(version.changed_at.0.unsigned_abs()).as_secs_f64()
}

/// Returns the `last_updated` for an export of the policy's current version.
pub(super) async fn mark(session: &Session, id: &str) -> Result<Option<f64>, Failure> {
    Ok(current(session, id).await?.as_ref().map(seconds))
}

/// Fails if a file with the mark `file` would discard a later change. `stored` is the mark of the
/// stored document.
pub(super) async fn check(
    session: &Session,
    id: &str,
    file: f64,
    stored: Option<f64>,
) -> Result<(), Failure> {
    let Some(version) = current(session, id).await? else { return Ok(()) };
    let is_file = |mark: f64| (mark - file).abs() < 0.0005;
    if is_file(seconds(&version)) {
        return Ok(());
    }

    // A file that is kept in Git is edited and applied many times after one export.
    let user = session.client()?.call(GetUser {}).await?.username;
    if stored.is_some_and(is_file) && version.changed_by.as_ref() == Some(&user) {
        return Ok(());
    }

    // The mark of another deployment or program says nothing about this policy's history.
    let history = versions::list(session, id).await?.versions;
    if !history.iter().any(|version| is_file(seconds(version))) {
        return Ok(());
    }

    let author = version.changed_by.as_deref().unwrap_or("another user");
    let message = format!(
        "policy {id} has changed since this file was exported: {author} saved version {} {}",
        version.version,
        text::age(version.changed_at)
    );
    Err(Failure::error(message).code("policy_changed").hint(format!(
        "compare with 'kedgectl policy diff {} FILE' and export again, or pass --force to \
         overwrite the change",
        text::shell(id)
    )))
}
