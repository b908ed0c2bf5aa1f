//! Teams, and the rules that assign assets to them.

use super::list::Reader;
use super::notices;
use crate::Context;
use crate::error::AppError;
use crate::findings::search::anchore::parse_severity;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::{ECHO_CHARS_MAX, TEAM_MOVES_LISTED_MAX};
use kedge_actors::estate::finding_list::{AssetFilter, TeamReport};
use kedge_api::kedge::teams as api;
use kedge_api::kedge::teams::{
    DeleteTeam, GetTeamRules, ListTeams, Operations, PreviewTeamRules, PutTeam, PutTeamRules,
};
use kedge_artifact::advisory::SeverityRank;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::team::{Answer, Change, NO_TEAM, Team, TeamRule};
use kedge_state::team as state;
use std::collections::BTreeSet;

const MIN_SEVERITY_DEFAULT: SeverityRank = SeverityRank::High;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_teams)
        .add(put_team)
        .add(delete_team)
        .add(get_team_rules)
        .add(put_team_rules)
        .add(preview_team_rules)
}

async fn list_teams(
    cx: &Context,
    caller: &Identity,
    _: ListTeams,
) -> Result<api::TeamList, AppError> {
    let reader = Reader::of_caller(cx, caller).await?;
    let visible = reader.assets.visible_teams.clone();
    let report = cx.system().estate().team_report(&reader.account, reader.assets, None).await?;
    let rules = cx.handle().read(|view| state::rules(view, &caller.account))?.rules;
    let mut list = to_list(cx, caller, &rules, &report)?;
    list.teams.retain(|team| visible.as_ref().is_none_or(|own| own.contains(&team.name)));
    Ok(list)
}

/// Rejects a `team` filter with an unknown team. The filtered list may include older assets.
pub(crate) async fn check_filter(
    cx: &Context,
    caller: &Identity,
    requested: &[String],
) -> Result<(), AppError> {
    if requested.is_empty() {
        return Ok(());
    }
    check_names(cx, &Reader::of_caller(cx, caller).await?, requested, true).await
}

/// Rejects an unknown team, whose empty result would look like "not affected". A reader who is
/// limited to teams must not learn which other teams exist, so only the reader's own teams count as
/// known.
pub(crate) async fn check_names(
    cx: &Context,
    reader: &Reader,
    requested: &[String],
    include_older: bool,
) -> Result<(), AppError> {
    let account = &reader.account;
    let mut unknown: Vec<String> = requested.iter().map(|name| name.to_lowercase()).collect();
    unknown.retain(|name| name != NO_TEAM);
    if let Some(own) = &reader.assets.visible_teams {
        unknown.retain(|name| !own.contains(name));
    } else if !unknown.is_empty() {
        let stored = cx.handle().read(|view| state::list(view, account))?;
        let rules = cx.handle().read(|view| state::rules(view, account))?.rules;
        unknown.retain(|name| stored.iter().all(|team| team.name != *name));
        unknown.retain(|name| rules.iter().all(|rule| rule.team != *name));
        // A team that is named by a label exists only while it has an asset.
        if !unknown.is_empty() && rules.iter().any(|rule| rule.team.is_empty()) {
            let assets = AssetFilter { include_older, ..reader.assets.clone() };
            let report = cx.system().estate().team_report(account, assets, None).await?;
            unknown.retain(|name| !report.teams.contains_key(name));
        }
    }
    let Some(name) = unknown.first() else { return Ok(()) };
    let name: String = name.chars().take(ECHO_CHARS_MAX).collect();
    let text = format!("team '{name}' not found; run 'kedgectl team list'");
    Err(Rejection::new(RejectionCode::TeamNotFound, text).into())
}

fn to_list(
    cx: &Context,
    caller: &Identity,
    rules: &[TeamRule],
    report: &TeamReport,
) -> Result<api::TeamList, AppError> {
    let stored = cx.handle().read(|view| state::list(view, &caller.account))?;
    let names = stored.iter().map(|team| &team.name).chain(rules.iter().map(|rule| &rule.team));
    let names = names.chain(report.teams.keys()).filter(|it| !it.is_empty() && *it != NO_TEAM);
    let count = |name: &str| report.teams.get(name).copied().unwrap_or(0);
    let to_team = |name: &String| {
        let own = stored.iter().find(|team| team.name == *name);
        api::Team {
            name: name.clone(),
            description: own.map(|team| team.description.clone()).unwrap_or_default(),
            endpoints: own.map(|team| team.endpoints.clone()).unwrap_or_default(),
            min_severity: own.map_or(MIN_SEVERITY_DEFAULT, |it| it.min_severity).as_str().into(),
            asset_count: count(name),
        }
    };
    let unknown = (report.unknown_count > 0).then(|| {
        format!(
            "Images whose labels have not been read yet have no team: {}.",
            report.unknown_count
        )
    });
    Ok(api::TeamList {
        teams: names.collect::<BTreeSet<_>>().into_iter().map(to_team).collect(),
        unassigned_count: count(NO_TEAM),
        warnings: unknown.into_iter().collect(),
    })
}

async fn put_team(
    cx: &Context,
    caller: &Identity,
    PutTeam { name, body }: PutTeam,
) -> Result<(), AppError> {
    let api::TeamSettings { description, endpoints, min_severity } = body;
    let account = caller.account.clone();
    let known = cx.handle().read(|view| state::get(view, &account, &name))?;
    let known = known.map(|team| team.endpoints).unwrap_or_default();
    let team = Team {
        name,
        description,
        endpoints: notices::endpoint_ids(cx, &account, &endpoints, &known)?,
        min_severity: parse_severity(min_severity.as_deref())?.unwrap_or(MIN_SEVERITY_DEFAULT),
    };
    cx.change(caller.caller(), Change::Put { account, team }).await.map(drop)
}

async fn delete_team(
    cx: &Context,
    caller: &Identity,
    DeleteTeam { name }: DeleteTeam,
) -> Result<(), AppError> {
    cx.change(caller.caller(), Change::Delete { account: caller.account.clone(), name })
        .await
        .map(drop)
}

async fn get_team_rules(
    cx: &Context,
    caller: &Identity,
    _: GetTeamRules,
) -> Result<api::TeamRules, AppError> {
    let stored = cx.handle().read(|view| state::rules(view, &caller.account))?;
    Ok(to_rules(stored.rules, stored.revision))
}

async fn put_team_rules(
    cx: &Context,
    caller: &Identity,
    PutTeamRules { body }: PutTeamRules,
) -> Result<api::TeamRules, AppError> {
    let api::TeamRules { rules, revision } = body;
    let (account, rules) = (caller.account.clone(), parse_rules(rules)?);
    let change = Change::SetRules { account, rules: rules.clone(), revision };
    match cx.change(caller.caller(), change).await? {
        Answer::Revision(revision) => Ok(to_rules(rules, revision)),
        Answer::Done => Err(AppError::unexpected("a revision")),
    }
}

async fn preview_team_rules(
    cx: &Context,
    caller: &Identity,
    PreviewTeamRules { body }: PreviewTeamRules,
) -> Result<api::TeamRulesPreview, AppError> {
    let (rules, reader) = (parse_rules(body.rules)?, Reader::of_caller(cx, caller).await?);
    let estate = cx.system().estate();
    let report = estate.team_report(&reader.account, reader.assets, Some(rules.clone())).await?;
    let api::TeamList { teams, unassigned_count, mut warnings } =
        to_list(cx, caller, &rules, &report)?;
    for (position, _) in (1..).zip(&report.rule_counts).filter(|(_, count)| **count == 0) {
        warnings.push(format!(
            "Rule {position} assigns no current asset: none matches, or earlier rules take them all."
        ));
    }
    let moves = report.moves.iter().take(TEAM_MOVES_LISTED_MAX).map(|(asset, from, to)| {
        api::TeamMove { asset: asset.name().to_owned(), from: from.clone(), to: to.clone() }
    });
    Ok(api::TeamRulesPreview {
        teams,
        unassigned_count,
        move_count: report.moves.len() as u64,
        moves: moves.collect(),
        rule_counts: report.rule_counts,
        warnings,
    })
}

fn parse_rules(rules: Vec<api::TeamRule>) -> Result<Vec<TeamRule>, AppError> {
    let parse = |api::TeamRule { team, repository, label, cluster, namespace, namespace_label }| {
        let [team, repository, label, cluster, namespace, namespace_label] =
            [team, repository, label, cluster, namespace, namespace_label]
                .map(|it| it.trim().to_owned());
        TeamRule { team, repository, label, cluster, namespace, namespace_label }
    };
    let rules: Vec<TeamRule> = rules.into_iter().map(parse).collect();
    match state::check_rules(&rules) {
        Some(problem) => Err(Rejection::of(RejectionCode::Invalid, problem).into()),
        None => Ok(rules),
    }
}

fn to_rules(rules: Vec<TeamRule>, revision: u32) -> api::TeamRules {
    let convert = |TeamRule { team, repository, label, cluster, namespace, namespace_label }| {
        api::TeamRule { team, repository, label, cluster, namespace, namespace_label }
    };
    api::TeamRules { rules: rules.into_iter().map(convert).collect(), revision: Some(revision) }
}
