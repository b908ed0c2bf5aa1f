//! Sources: their packages, vulnerabilities and policy evaluations.
//!
//! This module looks up sources for the handlers in `anchore` and for other features.

pub(crate) mod anchore;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::sbom::Sbom;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::Source;
use kedge_state::source as state;
use std::sync::Arc;

pub(crate) fn find_source(cx: &Context, caller: &Identity, id: &str) -> Result<Source, AppError> {
    cx.allow(caller, Permission::GetSource)?;
    let found = cx.handle().read(|view| state::get(view, &caller.account, id))?;
    let missing = || Rejection::new(RejectionCode::SourceNotFound, "source repository not found");
    Ok(found.ok_or_else(missing)?)
}

/// Returns a source with its SBOM.
pub(crate) async fn load_source_sbom(
    cx: &Context,
    caller: &Identity,
    id: &str,
) -> Result<(Source, Arc<Sbom>), AppError> {
    let source = find_source(cx, caller, id)?;
    let sbom = cx.system().results().sbom(&source.as_image()).await?;
    Ok((source, sbom))
}
