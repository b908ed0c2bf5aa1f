//! Limits applications to the teams that own them.
//!
//! Teams own an application if all its artifacts are theirs, so that no result covers an asset of another
//! team. An application without artifacts belongs to the teams that created it.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::estate::finding_list::AssetFilter;
use kedge_model::application::Application;
use kedge_model::permission::Permission;
use kedge_state::application::{self as state, ArtifactTarget};
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use std::collections::HashSet;

/// The teams to which a caller is limited.
pub(super) struct OwnTeams {
    names: Vec<String>,
    /// The digests of their images and the IDs of their sources.
    assets: HashSet<String>,
}

impl OwnTeams {
    /// Returns `None` if the caller has `permission`, and that of the route, in the whole account.
    pub(super) async fn of(
        cx: &Context,
        caller: &Identity,
        permission: Permission,
    ) -> Result<Option<Self>, AppError> {
        let Some(names) = cx.request_limit(caller, permission)? else { return Ok(None) };

        let current = cx.team_assets(&caller.account, names.clone()).await?;
        let filter = AssetFilter { include_older: true, ..current };
        let assets = cx.system().estate().select_assets(&caller.account, filter).await?;

        Ok(Some(Self { names, assets: assets.iter().map(|asset| asset.id()).collect() }))
    }

    /// Returns `None` if the target is missing.
    pub(super) fn have(&self, target: &ArtifactTarget) -> Option<bool> {
        match target {
            ArtifactTarget::Image(image) => Some(self.assets.contains(&image.digest.to_string())),
            ArtifactTarget::Source(source) => Some(self.assets.contains(&source.id)),
            ArtifactTarget::Missing => None,
        }
    }

    fn own(&self, view: &dyn View, application: &Application) -> Result<bool, StateError> {
        let Application { account, id, .. } = application;

        let mut is_owned = false;
        for version in state::versions(view, account, id)? {
            for association in state::artifacts(view, &version)? {
                match self.have(&state::resolve_artifact(view, account, &association.artifact)?) {
                    Some(false) => return Ok(false),
                    Some(true) => is_owned = true,
                    None => {}
                }
            }
        }

        for team in &self.names {
            is_owned |= state::is_created_by(view, application, team)?;
        }
        Ok(is_owned)
    }
}

/// Returns the applications for which the caller has `permission`.
pub(super) async fn permitted(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    applications: Vec<Application>,
) -> Result<Vec<Application>, AppError> {
    let Some(teams) = OwnTeams::of(cx, caller, permission).await? else { return Ok(applications) };

    let select = move |view: &dyn View| {
        let mut own = Vec::new();
        for application in applications {
            own.extend(teams.own(view, &application)?.then_some(application));
        }
        Ok::<_, StateError>(own)
    };
    cx.read_blocking(move |handle| handle.read(select)).await
}

/// Requires another permission for an application that the caller can see.
pub(super) async fn allow(
    cx: &Context,
    caller: &Identity,
    permission: Permission,
    application: &Application,
) -> Result<(), AppError> {
    if permitted(cx, caller, permission, vec![application.clone()]).await?.is_empty() {
        return cx.allow(caller, permission);
    }
    Ok(())
}
