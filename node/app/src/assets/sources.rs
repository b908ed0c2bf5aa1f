//! Sources: their packages, vulnerabilities and policy evaluations.
//!
//! This module looks up sources for the handlers in `anchore` and for other features.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::sbom::Sbom;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::Source;
use kedge_state::source as state;
use std::sync::Arc;

/// A source outside the caller's teams is reported as missing.
pub(crate) async fn find_source(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<Source, AppError> {
    cx.team_limit(caller, Permission::GetSource)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::SourceNotFound, "source repository not found");
    let source = found.ok_or_else(missing)?;
    let is_visible = cx.is_visible(caller, Permission::GetSource, &source.id).await?;
    Ok(is_visible.then_some(source).ok_or_else(missing)?)
}

/// Returns a source with its SBOM.
pub(crate) async fn load_source_sbom(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(Source, Arc<Sbom>), AppError> {
    let source = find_source(cx, caller, id).await?;
    let sbom = cx.system().results().sbom(&source).await?;
    Ok((source, sbom))
}
