//! Triage settings, saved views, and messages to teams.

use super::list::{self, Reader};
use super::{exposure, notices};
use crate::Context;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::NOTICE_ASSETS_MAX;
use kedge_actors::estate::finding_list::{FindingQuery, Grouping};
use kedge_api::kedge::decisions::Selection;
use kedge_api::kedge::triage as api;
use kedge_api::kedge::triage::{
    DeleteView, GetTriageSettings, ListViews, NotifyTeams, Operations, PutTriageSettings, PutView,
};
use kedge_model::limits::TRIAGE_TEXT_BYTES_MAX;
use kedge_model::message;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::team::NO_TEAM;
use kedge_model::triage::{
    Answer, Change, Notice, SENT_FINDINGS_EVENT, SavedView, Settings, Targets,
};
use kedge_state::{team, triage as state};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(get_triage_settings)
        .add(put_triage_settings)
        .add(exposure::get_settings)
        .add(exposure::put_settings)
        .add(list_views)
        .add(put_view)
        .add(delete_view)
        .add(notify_teams)
}

async fn get_triage_settings(
    cx: &Context,
    caller: &Identity,
    _: GetTriageSettings,
) -> Result<api::TriageSettings, AppError> {
    let settings = cx.handle().read(|view| state::settings(view, &caller.account))?;
    let Targets { exploited, critical, high, medium, low } = settings.targets;
    let target_days = api::TargetDays { exploited, critical, high, medium, low };
    Ok(api::TriageSettings { target_days, require_approval: settings.requires_approval })
}

async fn put_triage_settings(
    cx: &Context,
    caller: &Identity,
    PutTriageSettings { body }: PutTriageSettings,
) -> Result<api::TriageSettings, AppError> {
    let api::TriageSettings { target_days, require_approval } = body;
    let api::TargetDays { exploited, critical, high, medium, low } = target_days;
    let (account, targets) =
        (caller.account.clone(), Targets { exploited, critical, high, medium, low });
    // The state checks the user's permission, but does not know the limits of an API key.
    if cx.handle().read(|view| state::settings(view, &account))?.requires_approval
        != require_approval
    {
        cx.allow(caller, Permission::CreateRoleMember)?;
    }
    let settings = Settings { targets, requires_approval: require_approval };
    cx.change(caller.caller(), Change::SetSettings { account, settings }).await?;
    Ok(body)
}

async fn list_views(
    cx: &Context,
    caller: &Identity,
    _: ListViews,
) -> Result<api::ViewList, AppError> {
    let views = cx.handle().read(|view| state::views(view, &caller.account))?;
    Ok(api::ViewList { views: views.into_iter().map(to_view).collect() })
}

/// Returns a view's endpoints, if the caller may change it to have `new` ones.
fn allow_view(
    cx: &Context,
    caller: &Identity,
    name: &str,
    new: &[String],
) -> Result<Vec<String>, AppError> {
    let known = cx.handle().read(|view| state::saved_view(view, &caller.account, name))?;
    let known = known.map(|view| view.endpoints).unwrap_or_default();
    if !(known.is_empty() && new.is_empty()) {
        cx.allow(caller, Permission::UpdateNotificationEndpointConfiguration)?;
    }
    Ok(known)
}

async fn put_view(
    cx: &Context,
    caller: &Identity,
    PutView { name, body }: PutView,
) -> Result<api::SavedView, AppError> {
    let api::ViewRequest { filter, endpoints } = body;
    let (account, name) = (caller.account.clone(), name.trim().to_owned());
    let known = allow_view(cx, caller, &name, &endpoints)?;
    let filter = list::normalize(cx, &account, &filter)?;
    let selection = Selection { filter: filter.clone(), rows: Vec::new() };
    Reader::of_caller(cx, caller).await?.select(cx, selection).await?;
    let endpoints = notices::endpoint_ids(cx, &account, &endpoints, &known)?;
    match cx.change(caller.caller(), Change::PutView { account, name, filter, endpoints }).await? {
        Answer::View(view) => Ok(to_view(*view)),
        Answer::Done => Err(AppError::unexpected("a saved view")),
    }
}

async fn delete_view(
    cx: &Context,
    caller: &Identity,
    DeleteView { name }: DeleteView,
) -> Result<(), AppError> {
    allow_view(cx, caller, &name, &[])?;
    let change = Change::DeleteView { account: caller.account.clone(), name };
    cx.change(caller.caller(), change).await.map(drop)
}

fn to_view(
    SavedView { name, filter, endpoints, updated_by, updated_at }: SavedView,
) -> api::SavedView {
    api::SavedView { name, filter, endpoints, updated_by, updated_at }
}

async fn notify_teams(
    cx: &Context,
    caller: &Identity,
    NotifyTeams { body }: NotifyTeams,
) -> Result<api::NotifyResult, AppError> {
    let api::NotifyRequest { selection, note, dry_run } = body;
    let limit = cx.team_limit(caller, Permission::CreateVulnAnnotation)?;
    if note.len() > TRIAGE_TEXT_BYTES_MAX {
        let text = message::triage_text_too_long(&"note", &TRIAGE_TEXT_BYTES_MAX);
        return Err(Rejection::of(RejectionCode::Limit, text).into());
    }
    let account = &caller.account;
    let query = Reader::of_caller(cx, caller).await?.select(cx, selection).await?;
    let by_team = FindingQuery { limit: usize::MAX, ..query.regrouped(Grouping::Team) };
    let found = cx.system().estate().findings(account, by_team).await?;
    let mut result = api::NotifyResult { teams: Vec::new(), warnings: list::warnings(&found) };
    if found.page.rows.is_empty() {
        result.warnings.push("The selection has no findings.".to_owned());
    }
    let enabled = notices::enabled_endpoints(cx, account)?;
    for row in found.page.rows {
        let (name, asset_count) = (row.team, row.asset_count);
        if limit.as_ref().is_some_and(|teams| !teams.contains(&name)) {
            result.warnings.push(format!("Not notified: your role does not cover team {name}."));
            continue;
        }
        let own = cx.handle().read(|view| team::get(view, account, &name))?;
        let own = own.map(|team| team.endpoints).unwrap_or_default();
        let endpoints: Vec<_> =
            enabled.iter().filter(|endpoint| own.contains(&endpoint.id)).collect();
        if name == NO_TEAM {
            result.warnings.push(format!("Not notified: assets without a team ({asset_count})."));
        } else if endpoints.is_empty() {
            result.warnings.push(format!("Not notified: team {name} has no enabled endpoint."));
        } else if !dry_run {
            let mut share = query.clone();
            share.assets.teams = vec![name.clone()];
            let mut text = notices::Text::of_user(SENT_FINDINGS_EVENT, caller, &note);
            text.details.push(("team".to_owned(), name.clone()));
            if let Some(topic) = notices::topic(cx, account, share, text, NOTICE_ASSETS_MAX).await?
            {
                let notice = Box::new(Notice { endpoints: own, topic });
                cx.change(caller.caller(), Change::Send { account: account.clone(), notice })
                    .await?;
            }
        }
        let endpoints = endpoints.iter().map(|endpoint| endpoint.description.clone()).collect();
        result.teams.push(api::NotifiedTeam {
            name,
            finding_count: row.tally.total(),
            asset_count,
            endpoints,
        });
    }
    Ok(result)
}
