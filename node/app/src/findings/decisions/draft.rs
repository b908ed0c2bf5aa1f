//! Determines what a decision would cover, for its preview, its creation and its approval.

use super::convert::{from_scope, summarize, to_summary};
use super::token;
use crate::Context;
use crate::access::team_limits::intersect;
use crate::error::AppError;
use crate::findings::list::{Reader, coverage_warnings, to_finding_counts};
use crate::identity::Identity;
use crate::limits::PREVIEW_REPOSITORIES_MAX;
use kedge_actors::estate::finding_list::{
    AssetFilter, FindingQuery, FindingTotals, Proposal, State,
};
use kedge_api::kedge::decisions as api;
use kedge_api::kedge::decisions::{DecisionAction, PreviewDecision};
use kedge_model::decision::{Decision, Scope};
use kedge_model::limits::DECISION_NAMES_MAX;
use kedge_model::permission::Permission;
use kedge_model::team::NO_TEAM;
use kedge_state::triage;
use std::collections::BTreeSet;

/// Maximum number of repositories that a warning names.
const WARNING_NAMES_MAX: usize = 3;

/// A selection with what a decision on it would cover.
pub(super) struct Draft {
    pub(super) query: FindingQuery,
    pub(super) scope: Scope,
    pub(super) proposal: Proposal,
    pub(super) warnings: Vec<String>,
    /// Number of selected assets whose findings are not known yet.
    pub(super) pending_count: u64,
    /// Whether the decision would reach assets outside the teams that the caller is limited to.
    pub(super) exceeds_teams: bool,
}

const fn closes_findings(action: DecisionAction) -> bool {
    matches!(action, DecisionAction::Accept | DecisionAction::NotAffected)
}

/// Explains how a decision applies to images that are in several repositories.
fn repository_warnings(proposal: &Proposal, scope: Scope) -> Vec<String> {
    let list = |names: &BTreeSet<String>| {
        let first: Vec<&str> = names.iter().take(WARNING_NAMES_MAX).map(String::as_str).collect();
        match names.len() - first.len() {
            0 => first.join(", "),
            more => format!("{} and {more} more", first.join(", ")),
        }
    };

    let mut warnings = Vec::new();
    if scope == Scope::Asset && !proposal.added_repositories.is_empty() {
        warnings.push(format!(
            "This decision covers a selected image under all its names, in {}. To cover one \
             repository, use the scope 'repository'.",
            list(&proposal.added_repositories)
        ));
    } else if !proposal.added_repositories.is_empty() {
        warnings.push(format!(
            "This decision also covers all builds in {}, because a selected image is there too. \
             To leave them out, filter by repository.",
            list(&proposal.added_repositories)
        ));
    }
    if !proposal.omitted_repositories.is_empty() {
        warnings.push(format!(
            "This decision does not cover {}, where a selected image is too. Its verdict there \
             does not change, and lists show its findings as open. To cover the image under every \
             name, use the scope 'asset'.",
            list(&proposal.omitted_repositories)
        ));
    }
    warnings
}

pub(super) async fn draft(
    cx: &Context,
    caller: &Identity,
    api::DecisionPreviewRequest { selection, action, scope }: api::DecisionPreviewRequest,
) -> Result<Draft, AppError> {
    let query = Reader::of_caller(cx, caller).await?.select(cx, selection).await?;
    if query.findings.states.contains(&State::Fixed) {
        return Err(AppError::invalid("fixed findings need no decision; select another state"));
    }
    let (scope, estate) = (from_scope(scope), cx.system().estate());
    let (mut proposal, coverage) =
        estate.propose(&caller.account, query.clone(), (scope, closes_findings(action))).await?;
    let mut warnings = coverage_warnings(&coverage);
    if proposal.closed_count > 0 {
        warnings.push(format!(
            "Left out: {} of the selected findings, which an exception, a VEX statement or a \
             matching rule has already closed.",
            proposal.closed_count
        ));
    }
    warnings.extend(repository_warnings(&proposal, scope));
    if proposal.selected.vulnerabilities.is_empty() {
        warnings.push("The selection has no findings that this decision could cover.".to_owned());
    }
    // A caller who may not decide at all can still preview.
    let deciding = cx.team_limit(caller, Permission::CreateVulnAnnotation).unwrap_or_default();
    let exceeds_teams = match intersect(query.assets.visible_teams.clone(), deciding) {
        Some(teams) => reaches_other_teams(cx, caller, teams, scope, &proposal).await?,
        None => false,
    };
    if exceeds_teams {
        proposal.covered = proposal.selected.clone();
        let text = "This decision would cover assets outside the teams in which you may decide. \
                    Select only the findings of those teams, and use the scope 'asset'. For an image that is also in \
                    another team's repository, filter by your repository and use the scope 'repository'.";
        warnings.push(text.to_owned());
    }
    Ok(Draft { query, scope, proposal, warnings, pending_count: coverage.pending, exceeds_teams })
}

/// A shared repository counts even if the other team's assets lack the findings, because the
/// decision would cover their later versions.
async fn reaches_other_teams(
    cx: &Context,
    caller: &Identity,
    teams: Vec<String>,
    scope: Scope,
    proposal: &Proposal,
) -> Result<bool, AppError> {
    if proposal.covered.teams.iter().any(|team| !teams.contains(team)) {
        return Ok(true);
    }
    match scope {
        // The decision would also apply under the names in the repositories of other teams.
        Scope::Asset => {
            Ok(proposal.shared_teams.iter().any(|it| it != NO_TEAM && !teams.contains(it)))
        }
        Scope::Account => Ok(true),
        Scope::Repository | Scope::Team => {
            let own = cx.team_assets(&caller.account, teams).await?;
            let repositories = proposal.coverage.places.clone();
            Ok(cx.system().estate().has_other_assets(&caller.account, own, repositories).await?)
        }
    }
}

pub(super) async fn preview_decision(
    cx: &Context,
    caller: &Identity,
    PreviewDecision { body }: PreviewDecision,
) -> Result<api::DecisionPreview, AppError> {
    let settings = cx.handle().read(|view| triage::settings(view, &caller.account))?;
    let needs_approval = settings.requires_approval && closes_findings(body.action);
    let Draft { query, proposal, warnings, .. } = draft(cx, caller, body).await?;

    let preview = to_preview(cx, &query.assets, &proposal.selected, &proposal.covered).await;
    Ok(api::DecisionPreview { needs_approval, warnings, ..preview })
}

/// Repeats the preview for the approver. `repositories` replaces those of the covered assets, unless it is
/// empty. Returns `None` if the caller may not list findings.
pub(super) async fn preview_request(
    cx: &Context,
    caller: &Identity,
    decision: &Decision,
    repositories: &[String],
) -> Result<Option<api::DecisionPreview>, AppError> {
    if cx.team_limit(caller, Permission::ListImages).is_err() {
        return Ok(None);
    }

    let assets = Reader::of_caller(cx, caller).await?.assets;
    let mut findings = cx.system().estate().requested_findings(decision, assets.clone()).await?;
    if !repositories.is_empty() {
        findings.covered.repositories = repositories.iter().cloned().collect();
    }

    let mut warnings = match findings.assets.assets {
        0 => vec!["This decision covers no current asset.".to_owned()],
        _ => coverage_warnings(&findings.assets),
    };
    let closed = &findings.closed_by_others;
    if closed.finding_count() > 0 {
        warnings.push(format!(
            "Not included: {} of the covered findings, which another decision closes now. Known \
             exploited or malicious among them: {}.",
            closed.finding_count(),
            closed.attacked_count
        ));
    }

    let preview = to_preview(cx, &assets, &findings.covered, &findings.covered).await;
    Ok(Some(api::DecisionPreview { needs_approval: true, warnings, ..preview }))
}

/// Leaves `needs_approval` and `warnings` to the caller.
async fn to_preview(
    cx: &Context,
    assets: &AssetFilter,
    selected: &FindingTotals,
    covered: &FindingTotals,
) -> api::DecisionPreview {
    let has_inventory = !assets.containers.is_empty();
    let has_kev_data = cx.system().feeds().require_kev_data().await.is_ok();

    api::DecisionPreview {
        selected: to_summary(summarize(selected, 0)),
        covered: to_summary(summarize(covered, 0)),
        running_asset_count: has_inventory.then_some(covered.running_count),
        container_count: has_inventory.then_some(covered.container_count),
        blocked_asset_count: covered.blocked_count,
        findings: to_finding_counts(&covered.tally, has_kev_data),
        exploited_count: covered.attacked_count,
        exploited_vulnerabilities: covered
            .attacked
            .iter()
            .take(DECISION_NAMES_MAX)
            .cloned()
            .collect(),
        running_finding_count: has_inventory.then_some(covered.running_finding_count),
        repositories: covered.repositories.iter().take(PREVIEW_REPOSITORIES_MAX).cloned().collect(),
        repository_count: covered.repositories.len() as u64,
        needs_approval: false,
        warnings: Vec::new(),
        token: token::of(&selected.vulnerabilities),
    }
}
