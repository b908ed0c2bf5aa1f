//! `kedgectl policy history` and `restore`.

use crate::Session;
use crate::commands::scan::read_policy;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, wraps};
use crate::text;
use clap::Args;
use kedge_api::kedge::policies::{
    GetPolicyVersion, ListPolicyVersions, PolicyVersion, PolicyVersionList, RestorePolicyVersion,
};
use kedge_policy::PolicyDocument;
use std::path::Path;

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// Policy ID
    id: String,
    #[command(flatten)]
    output: ListOutput,
}

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Policy ID
    id: String,
    /// Version number (see 'kedgectl policy history')
    version: u64,
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn history(session: &Session, args: &HistoryArgs) -> Result<(), Failure> {
    let list = list(session, &args.id).await?;
    let columns = [
        column("VERSION", |row: &PolicyVersion| row.version.to_string().into()),
        column("CHANGED", |row| text::age(row.changed_at).into()),
        column("BY", |row| row.changed_by.clone().unwrap_or_default().into()),
        wraps("NAME", |row| row.name.as_str().into()),
    ];
    args.output.list(session.out, "PolicyVersions", &list.versions, &columns)
}

pub(super) async fn list(session: &Session, id: &str) -> Result<PolicyVersionList, Failure> {
    Ok(session.client()?.call(ListPolicyVersions { policy_id: id.to_owned() }).await?)
}

pub(crate) async fn restore(session: &Session, args: &RestoreArgs) -> Result<(), Failure> {
    let (id, version) = (args.id.as_str(), args.version);
    session.confirm(&format!("restore policy {id} to version {version}?"))?;
    let operation = RestorePolicyVersion { policy_id: id.to_owned(), version };
    let record = session.client()?.call(operation).await?;
    super::show(session, &args.output, &record)
}

/// Loads a document from a file, a stored policy (`ID`) or a stored version (`ID@3`).
pub(super) async fn document(session: &Session, name: &Path) -> Result<PolicyDocument, Failure> {
    let text = name.to_string_lossy();
    if text == "-" || name.exists() {
        return read_policy(session, name);
    }
    let version = text.rsplit_once('@').and_then(|(id, number)| Some((id, number.parse().ok()?)));
    let (id, number): (&str, u64) = match version {
        Some(found) => found,
        None => {
            let missing = |failure: Failure| {
                if failure.exit != Exit::NotFound {
                    return failure;
                }
                let what = format!("no file or policy named '{text}'");
                Failure::not_found(what).hint("refer to a policy version as ID@3")
            };
            let newest = list(session, &text).await.map_err(missing)?;
            (&text, newest.versions.first().map_or(1, |version| version.version))
        }
    };
    stored(session, id, number).await
}

pub(super) async fn stored(
    session: &Session,
    id: &str,
    version: u64,
) -> Result<PolicyDocument, Failure> {
    let operation = GetPolicyVersion { policy_id: id.to_owned(), version };
    let found = session.client()?.call(operation).await?;
    serde_json::from_str(found.policy.get()).map_err(Failure::error)
}
