//! Access for callers whose role is limited to teams.
//!
//! Such a role counts only on the routes that are listed here, and `Context::allow` never accepts
//! it. The handler of a listed route must limit its response with `Context::team_limit` or
//! `Context::is_visible`.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use crate::runtime::inventory::running::placement;
use kedge_actors::estate::finding_list::{AssetFilter, AssetKind, AssetReader};
use kedge_api::routes::{Access, Method, Route};
use kedge_artifact::digest::Digest;
use kedge_artifact::text::wildcard;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::source::SourceName;
use kedge_model::team::TeamRule;
use kedge_model::tokens::AccountName;
use kedge_state::{image, team, team_role};
use std::collections::HashSet;

const READS: &[&str] = &[
    "/kedge/v1/alerts",
    "/kedge/v1/alerts/{id}",
    "/kedge/v1/assets",
    "/kedge/v1/build-settings",
    "/kedge/v1/decisions",
    "/kedge/v1/decisions/{id}",
    "/kedge/v1/findings",
    "/kedge/v1/images",
    "/kedge/v1/packages",
    "/kedge/v1/report-templates",
    "/kedge/v1/report-templates/{template}/report",
    "/kedge/v1/reports",
    "/kedge/v1/summary",
    "/kedge/v1/teams",
    "/kedge/v1/triage-settings",
    "/kedge/v1/exposure-settings",
    "/kedge/v1/views",
    "/kedge/v1/waivers",
    "/kedge/v1/waivers/{waiver}",
    "/kedge/v1/workloads",
    "/v2/applications",
    "/v2/policies",
    "/v2/policies/{policy_id}",
    "/v2/sources",
    // These find their image with `existing_image`.
    "/kedge/v1/images/{image_digest}/analyzers",
    "/kedge/v1/images/{image_digest}/build",
    "/kedge/v1/images/{image_digest}/changes",
    "/kedge/v1/images/{image_digest}/explain/{vulnerability}",
    "/kedge/v1/images/{image_digest}/findings",
    "/kedge/v1/images/{image_digest}/fix-plan",
    "/kedge/v1/images/{image_digest}/signatures",
    "/kedge/v1/images/{image_digest}/tag-images",
    "/v2/images/{image_digest}",
    "/v2/images/{image_digest}/check",
    "/v2/images/{image_digest}/content",
    "/v2/images/{image_digest}/content-summary",
    "/v2/images/{image_digest}/content/files",
    "/v2/images/{image_digest}/content/java",
    "/v2/images/{image_digest}/content/licenses",
    "/v2/images/{image_digest}/content/malware",
    "/v2/images/{image_digest}/content/{content_type}",
    "/v2/images/{image_digest}/metadata",
    "/v2/images/{image_digest}/metadata/{metadata_type}",
    "/v2/images/{image_digest}/sboms/cyclonedx-json",
    "/v2/images/{image_digest}/sboms/native-json",
    "/v2/images/{image_digest}/sboms/spdx-json",
    "/v2/images/{image_digest}/vuln",
    "/v2/images/{image_digest}/vuln/{vuln_type}",
    // These find their source with `find_source`.
    "/kedge/v1/sources/{source_id}/fix-plan",
    "/kedge/v1/sources/{source_id}/explain/{vulnerability}",
    "/kedge/v1/sources/{source_id}/findings",
    "/kedge/v1/sources/{source_id}/verdicts",
    "/kedge/v1/sources/{source_id}/vuln/{vuln_type}/cyclonedx-json",
    "/kedge/v1/sources/{source_id}/vuln/{vuln_type}/cyclonedx-xml",
    "/v2/sources/{source_id}",
    "/v2/sources/{source_id}/check",
    "/v2/sources/{source_id}/content",
    "/v2/sources/{source_id}/content-summary",
    "/v2/sources/{source_id}/content/{content_type}",
    "/v2/sources/{source_id}/sbom/cyclonedx-json",
    "/v2/sources/{source_id}/sbom/native-json",
    "/v2/sources/{source_id}/sbom/spdx-json",
    "/v2/sources/{source_id}/vuln",
    "/v2/sources/{source_id}/vuln/{vuln_type}",
    // These find their application with `find_application`.
    "/kedge/v1/applications/{application}/versions/{version}/artifacts",
    "/kedge/v1/applications/{application}/versions/{version}/export",
    "/kedge/v1/applications/{application}/versions/{version}/findings",
    "/kedge/v1/applications/{application}/versions/{version}/packages",
    "/kedge/v1/applications/{application}/versions/{version}/sbom",
    "/kedge/v1/applications/{application}/versions/{version}/support",
    "/kedge/v1/applications/{application}/versions/{version}/verdict",
    "/kedge/v1/applications/{application}/versions/{version}/vex",
    "/v2/applications/{application_id}",
    "/v2/applications/{application_id}/versions",
    "/v2/applications/{application_id}/versions/{application_version_id}",
    "/v2/applications/{application_id}/versions/{application_version_id}/artifacts",
    "/v2/applications/{application_id}/versions/{application_version_id}/sboms/native-json",
    "/v2/applications/{application_id}/versions/{application_version_id}/vulnerabilities",
];

const WRITES: &[(Method, &str)] = &[
    (Method::Patch, "/kedge/v1/alerts/{id}"),
    (Method::Post, "/kedge/v1/decisions"),
    (Method::Post, "/kedge/v1/decisions/preview"),
    (Method::Put, "/kedge/v1/decisions/{id}"),
    (Method::Delete, "/kedge/v1/decisions/{id}"),
    (Method::Post, "/kedge/v1/decisions/{id}/review"),
    (Method::Post, "/kedge/v1/findings/notify"),
    (Method::Put, "/kedge/v1/images/{image_digest}/pin"),
    (Method::Delete, "/kedge/v1/images/{image_digest}/pin"),
    (Method::Delete, "/kedge/v1/waivers/{waiver}"),
    (Method::Post, "/kedge/v1/waivers/{waiver}/renew"),
    (Method::Post, "/kedge/v1/waivers/{waiver}/review"),
    (Method::Post, "/v2/images"),
    (Method::Post, "/kedge/v1/imports/sources"),
    (Method::Post, "/v2/applications"),
    // These find their application with `find_application`.
    (Method::Post, "/kedge/v1/applications/{application}/versions/{version}/artifacts"),
    (Method::Put, "/kedge/v1/applications/{application}/versions/{version}/support"),
    (Method::Put, "/v2/applications/{application_id}"),
    (Method::Delete, "/v2/applications/{application_id}"),
    (Method::Post, "/v2/applications/{application_id}/versions"),
    (Method::Put, "/v2/applications/{application_id}/versions/{application_version_id}"),
    (Method::Delete, "/v2/applications/{application_id}/versions/{application_version_id}"),
    (Method::Post, "/v2/applications/{application_id}/versions/{application_version_id}/artifacts"),
    (
        Method::Delete,
        "/v2/applications/{application_id}/versions/{application_version_id}/artifacts/{association_id}",
    ),
];

/// Returns the permission of a route that accepts roles limited to teams.
#[must_use]
pub fn team_permission(route: &Route) -> Option<Permission> {
    let Access::InAccount(permission) = route.access else { return None };
    let is_listed = match route.method == Method::Get {
        true => READS.contains(&route.path),
        false => WRITES.contains(&(route.method, route.path)),
    };
    is_listed.then_some(permission)
}

/// The teams to which a permission is limited; `None` for the whole account.
pub(crate) type TeamLimit = Option<Vec<String>>;

pub(crate) fn intersect(one: TeamLimit, other: TeamLimit) -> TeamLimit {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.into_iter().filter(|it| other.contains(it)).collect()),
        (one, other) => one.or(other),
    }
}

/// Narrows a limit to the teams of a `team` filter. An empty filter selects all teams.
pub(crate) fn with_requested(limit: TeamLimit, requested: &[String]) -> TeamLimit {
    let teams = requested.iter().map(|team| team.to_lowercase());
    intersect(limit, (!requested.is_empty()).then(|| teams.collect()))
}

impl Context {
    /// Requires a permission in the account or, if the request's route accepts that, in a team.
    pub(crate) fn team_limit(
        &self,
        caller: &Identity,
        permission: Permission,
    ) -> Result<TeamLimit, AppError> {
        let Err(refusal) = self.allow(caller, permission) else { return Ok(None) };
        if caller.team_route.is_none() || !caller.is_in_scope(&caller.account, permission) {
            return Err(refusal);
        }
        let (user, account, now) = (&caller.user, &caller.account, self.now());
        let teams =
            self.handle().read(|it| team_role::teams(it, user, account, permission, now))?;
        if teams.is_empty() { Err(refusal) } else { Ok(Some(teams)) }
    }

    /// Like [`Self::team_limit`], for the teams in which the caller also has the route's permission.
    pub(crate) fn request_limit(
        &self,
        caller: &Identity,
        permission: Permission,
    ) -> Result<TeamLimit, AppError> {
        let limit = self.team_limit(caller, permission)?;
        match caller.team_route.filter(|other| *other != permission) {
            Some(other) => Ok(intersect(limit, self.team_limit(caller, other)?)),
            None => Ok(limit),
        }
    }

    /// Returns true if the caller has `permission`, and that of the route, for an asset of the
    /// account. `id` is an image's own digest or the UUID of a source.
    pub(crate) async fn is_visible(
        &self,
        caller: &Identity,
        permission: Permission,
        id: &(dyn ToString + Sync),
    ) -> Result<bool, AppError> {
        let Some(teams) = self.request_limit(caller, permission)? else { return Ok(true) };
        let account = &caller.account;
        let own = self.team_assets(account, teams.clone()).await?;
        let filter = AssetFilter { ids: vec![id.to_string()], ..own };
        if !self.system().estate().select_assets(account, filter).await?.is_empty() {
            return Ok(true);
        }

        // Until an image is analyzed, its labels cannot assign it to a team.
        let Ok(digest) = id.to_string().parse() else { return Ok(false) };
        let image = self.handle().read(|view| image::brief(view, account, &digest))?;
        match image.filter(|image| image.result.is_none()).and_then(|mut image| image.tags.pop()) {
            Some(tag) => {
                self.owns_repository(
                    account,
                    teams,
                    &format!("{}/{}", tag.registry, tag.repository),
                )
                .await
            }
            None => Ok(false),
        }
    }

    /// Returns true if the teams have all analyzed, current images of `REGISTRY/REPOSITORY`. A rule on
    /// the name alone also gives them a repository without any.
    pub(crate) async fn owns_repository(
        &self,
        account: &AccountName,
        teams: Vec<String>,
        repository: &str,
    ) -> Result<bool, AppError> {
        let all = self.team_assets(account, Vec::new()).await?;
        let all =
            AssetFilter { visible_teams: None, repository: Some(repository.to_owned()), ..all };
        let read = |reader: &AssetReader<'_>| -> HashSet<String> {
            let analyzed = reader.assets().into_iter().filter(|state| state.asset.is_analyzed());
            analyzed.map(|state| state.team.to_owned()).collect()
        };

        let owners = self.system().estate().read_assets(account, all, read).await?;
        if !owners.is_empty() {
            return Ok(owners.iter().all(|team| teams.contains(team)));
        }

        let path = repository.split_once('/').map_or(repository, |(_, path)| path);
        self.owns_name(account, &teams, [repository, path])
    }

    /// Returns true if the first rule that matches one of these names alone is for one of the teams.
    fn owns_name(
        &self,
        account: &AccountName,
        teams: &[String],
        names: [&str; 2],
    ) -> Result<bool, AppError> {
        let rules = self.handle().read(|view| team::rules(view, account))?.rules;
        let mut by_name =
            rules.iter().filter(|rule| rule.label.is_empty() && !rule.needs_workload());

        let matches = |rule: &&TeamRule| {
            names.iter().any(|name| wildcard(&rule.repository.to_lowercase(), &name.to_lowercase()))
        };
        Ok(by_name.find(matches).is_some_and(|rule| teams.contains(&rule.team)))
    }

    /// Requires the permission to upload a source or SBOM with this name. These have no labels and do
    /// not run, so the name alone decides their team.
    pub(crate) fn allow_source(
        &self,
        caller: &Identity,
        name: &SourceName,
    ) -> Result<(), AppError> {
        let Some(teams) = self.team_limit(caller, Permission::ImportSource)? else { return Ok(()) };

        let path = &name.repository;
        let full =
            if name.is_repository() { format!("{}/{path}", name.host) } else { path.clone() };
        let without_host = full.split_once('/').filter(|_| name.is_repository());
        if self.owns_name(&caller.account, &teams, [&full, without_host.map_or(path, |it| it.1)])? {
            return Ok(());
        }

        let text = format!(
            "{full} does not belong to your teams; use a name that a team rule gives to them, or ask \
             an administrator to add such a rule"
        );
        Err(Rejection::new(RejectionCode::Forbidden, text).into())
    }

    /// Returns the digests of all images of the teams, including older images.
    pub(crate) async fn team_images(
        &self,
        account: &AccountName,
        teams: Vec<String>,
    ) -> Result<Vec<Digest>, AppError> {
        let own = self.team_assets(account, teams).await?;
        let filter = AssetFilter { include_older: true, kind: Some(AssetKind::Image), ..own };
        let assets = self.system().estate().select_assets(account, filter).await?;
        Ok(assets.iter().map(|asset| asset.digest).collect())
    }

    /// Returns the digests of the assets of any age that are within `limit` and belong to one of the
    /// `requested` teams, or `None` if neither restricts the assets.
    pub(crate) async fn team_digests(
        &self,
        account: &AccountName,
        limit: TeamLimit,
        requested: &[String],
    ) -> Result<Option<HashSet<Digest>>, AppError> {
        let Some(teams) = with_requested(limit, requested) else { return Ok(None) };
        let filter = AssetFilter { include_older: true, ..self.team_assets(account, teams).await? };
        let assets = self.system().estate().select_assets(account, filter).await?;
        Ok(Some(assets.iter().map(|asset| asset.digest).collect()))
    }

    /// Returns the filter for the current assets of the teams.
    pub(crate) async fn team_assets(
        &self,
        account: &AccountName,
        teams: Vec<String>,
    ) -> Result<AssetFilter, AppError> {
        let (containers, namespaces) = placement(self, account).await?;
        let (namespaces, visible_teams) = (Some(namespaces), Some(teams));
        Ok(AssetFilter { containers, namespaces, visible_teams, ..AssetFilter::default() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_model::team_role::TEAM_PERMISSIONS;

    #[test]
    fn each_listed_route_exists_and_needs_a_team_permission() {
        let permissions: Vec<_> = kedge_api::routes::all().filter_map(team_permission).collect();
        assert_eq!(permissions.len(), READS.len() + WRITES.len());
        assert!(permissions.iter().all(|permission| TEAM_PERMISSIONS.contains(permission)));
    }
}
