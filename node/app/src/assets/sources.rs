//! Source repositories: their packages, vulnerabilities and verdicts.

pub(crate) mod anchore;

use crate::Context;
use crate::assets::sboms::SbomFormat;
use crate::error::AppError;
use crate::findings::vulnerabilities::{Chosen, Selection, choose};
use crate::identity::Identity;
use kedge_actors::checks::sources::SourceVerdict;
use kedge_artifact::finding::Matches;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::sbom::Sbom;
use kedge_model::command::entities::{Answer, Change};
use kedge_model::command::{Command, Response};
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::{self, Source};
use kedge_sbom::{DocumentInfo, Format, write};
use kedge_state::source as state;
use std::sync::Arc;

/// What is found in a source repository.
pub(crate) struct SourceFindings {
    /// The repository.
    pub source: Source,
    /// Everything the matcher said.
    pub matches: Arc<Matches>,
    /// The chosen ones, in the matcher's order.
    pub chosen: Vec<Chosen>,
    /// What was not looked at.
    pub not_checked: Vec<NotChecked>,
}

/// The source repositories of the account, by name.
///
/// # Errors
/// 403.
pub(crate) async fn list_sources(cx: &Context, caller: &Identity) -> Result<Vec<Source>, AppError> {
    cx.allow(caller, Permission::ListSources)?;
    let account = caller.account.clone();
    let read = move |handle: &kedge_cluster::Handle| {
        let mut all = handle.read(|view| state::list(view, &account))?;
        all.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
        Ok::<_, kedge_state::row::StateError>(all)
    };
    cx.read_blocking(read).await
}

/// One of them.
///
/// # Errors
/// 403, 404.
pub(crate) fn get_source(cx: &Context, caller: &Identity, id: &str) -> Result<Source, AppError> {
    cx.allow(caller, Permission::GetSource)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::SourceNotFound, "source repository not found");
    Ok(found.ok_or_else(missing)?)
}

/// Deletes one.
///
/// # Errors
/// 403, 404.
pub(crate) async fn delete_source(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(), AppError> {
    let (account, id) = (caller.account.clone(), id.to_owned());
    change_source(cx, caller, source::Change::Delete { account, id }).await?;
    Ok(())
}

pub(crate) async fn change_source(
    cx: &Context,
    caller: &Identity,
    change: source::Change,
) -> Result<source::Answer, AppError> {
    let command = Command::Entity(Box::new(Change::Source(change)));
    if let Response::Entity(answer) = cx.propose(caller.caller(), command).await?
        && let Answer::Source(answer) = *answer
    {
        return Ok(answer);
    }
    Err(AppError::unexpected("a source repository"))
}

/// The packages of a source repository.
///
/// # Errors
/// 403, 404.
pub(crate) async fn source_packages(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(Source, Arc<Sbom>), AppError> {
    let source = get_source(cx, caller, id)?;
    let sbom = cx.system().results().sbom(&source.as_image()).await?;
    Ok((source, sbom))
}

/// Its SBOM as a JSON document.
///
/// # Errors
/// 403, 404.
pub(crate) async fn source_sbom(
    cx: &Context,
    caller: &Identity,
    id: &str,
    format: SbomFormat,
) -> Result<Vec<u8>, AppError> {
    let (source, sbom) = source_packages(cx, caller, id).await?;
    let format = match format {
        SbomFormat::Native => Format::Native,
        SbomFormat::CycloneDx => Format::CYCLONEDX,
        SbomFormat::Spdx => Format::SPDX,
    };
    let stored = cx.system().results().sbom_bytes(&source.as_image()).await?;
    let name = source.name.to_string();
    crate::blocking(move || write(&sbom, format, &DocumentInfo::of_stored(&stored, name, None)))
        .await
}

/// Its vulnerabilities against the advisory data in use.
///
/// # Errors
/// 403, 404.
pub(crate) async fn source_findings(
    cx: &Context,
    caller: &Identity,
    id: &str,
    selection: &Selection,
) -> Result<SourceFindings, AppError> {
    let (source, sbom) = source_packages(cx, caller, id).await?;
    let image = source.as_image();
    let matches = cx.system().matcher().of_image(&image, Arc::clone(&sbom)).await?;
    let not_checked = not_checked(&matches.gaps(&sbom));
    let chosen = choose(&image, &matches, &Matches::default(), selection);
    Ok(SourceFindings { source, matches, chosen, not_checked })
}

/// The verdict on it by a policy, the active one when none is named.
///
/// # Errors
/// 403, 404 when there is no such source repository or policy.
pub(crate) async fn check_source(
    cx: &Context,
    caller: &Identity,
    id: &str,
    policy: Option<&str>,
) -> Result<(Source, SourceVerdict), AppError> {
    cx.allow(caller, Permission::GetSourceEvaluation)?;
    let source = get_source(cx, caller, id)?;
    let verdict = cx.system().evaluator().evaluate_source(&source, policy).await?;
    Ok((source, verdict))
}
