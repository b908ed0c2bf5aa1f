//! Requests the review of waivers whose facts have changed, and notifies their authors and teams.

use super::{node, rules};
use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::findings::notices::{self, Text};
use crate::findings::waivers::to_review;
use kedge_actors::estate::finding_list::{ChangedRisk, FindingQuery, SightingChanges, State};
use kedge_model::decision::Status;
use kedge_model::limits::{NOTICE_ENDPOINTS_MAX, REVIEW_ITEMS_MAX, TOPIC_RESOURCES_MAX};
use kedge_model::notification::{Target, Topic};
use kedge_model::tokens::AccountName;
use kedge_model::triage::{self, Notice};
use kedge_model::waiver::{
    Change, FactChange, LEVEL, RECIPIENT_DETAIL, RENAME_LEVEL, REVIEW_EVENT, Review, WaiverId,
};
use kedge_state::{decision, exception, team, version, waiver};

pub(super) async fn request(
    cx: &Context,
    reader: &Reader,
    changes: &SightingChanges,
) -> Result<(), AppError> {
    let level = cx.handle().read(version::level)?;
    if level < LEVEL {
        return Ok(());
    }

    let estate = cx.system().estate();
    let account = &reader.account;
    let mut risks = Vec::from_iter(estate.changed_risks(account, &reader.assets, changes).await?);
    if level >= RENAME_LEVEL {
        risks.extend(estate.lost_waivers(account, &reader.assets, changes).await?);
    }
    request_all(cx, reader, risks).await
}

pub(super) async fn request_all(
    cx: &Context,
    reader: &Reader,
    risks: Vec<(WaiverId, ChangedRisk)>,
) -> Result<(), AppError> {
    let account = &reader.account;
    for (waiver, risk) in risks {
        let review = Review {
            waiver,
            since: cx.now(),
            changes: risk.changes.iter().take(REVIEW_ITEMS_MAX).cloned().collect(),
            teams: risk.teams.iter().take(REVIEW_ITEMS_MAX).cloned().collect(),
        };
        notify(cx, reader, &review, &risk).await?;

        let Review { waiver, changes, teams, .. } = review;
        cx.change(
            node(cx),
            Change::RequestReview { account: account.clone(), waiver, changes, teams },
        )
        .await?;
    }
    Ok(())
}

/// Returns the author of a waiver that is in effect.
fn active_author(
    cx: &Context,
    account: &AccountName,
    waiver: &WaiverId,
) -> Result<Option<String>, AppError> {
    let now = cx.now();
    if let WaiverId::Decision(id) = waiver {
        let row = cx.handle().read(|view| decision::get(view, account, *id))?;
        return Ok(row
            .filter(|row| row.status_at(now) == Status::Active)
            .map(|row| row.created_by));
    }

    let WaiverId::Exception(id) = waiver else { return Ok(None) };
    let row = cx.handle().read(|view| exception::get(view, account, id))?;
    Ok(row.filter(|row| row.is_active_at(now)).map(|row| row.created_by))
}

fn vulnerabilities(review: &Review) -> Vec<String> {
    review.changes.iter().map(|change| change.vulnerability.clone()).collect()
}

async fn send(
    cx: &Context,
    account: &AccountName,
    endpoints: Vec<String>,
    topic: Topic,
) -> Result<(), AppError> {
    let notice = Box::new(Notice { endpoints, topic });
    cx.change(node(cx), triage::Change::Send { account: account.clone(), notice }).await.map(drop)
}

async fn notify(
    cx: &Context,
    reader: &Reader,
    review: &Review,
    risk: &ChangedRisk,
) -> Result<(), AppError> {
    let account = &reader.account;
    let author = active_author(cx, account, &review.waiver)?.unwrap_or_default();

    let mut query = FindingQuery { assets: reader.assets.clone(), ..FindingQuery::default() };
    query.assets.among = Some(risk.assets.clone());
    query.findings.vulnerabilities = vulnerabilities(review);

    // Teams receive the finding in a renamed package as a new finding, and need no second message.
    let is_rename = review.changes.iter().all(FactChange::is_rename);
    let teams = risk.teams.iter().filter(|_| !is_rename);
    query.findings.states = vec![if is_rename { State::Open } else { State::Accepted }];

    let summary = to_review(review.clone()).summary();
    let note = format!("{summary}. Renew or revoke {}, which {author} made.", review.waiver);
    let topic = async |query, details: Vec<(&str, &str)>| {
        let waiver = review.waiver.to_string();
        let all = [("waiver", &*waiver), ("note", &note)].into_iter().chain(details);
        let details = all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let text =
            Text { event: REVIEW_EVENT, message: format!("{waiver} needs a review"), details };
        notices::topic(cx, account, query, text, TOPIC_RESOURCES_MAX).await
    };

    for name in teams {
        let team = cx.handle().read(|view| team::get(view, account, name))?;
        let Some(team) = team.filter(|team| !team.endpoints.is_empty()) else { continue };

        let mut share = query.clone();
        share.assets.teams = vec![name.clone()];
        if let Some(topic) = topic(share, vec![("team", name)]).await? {
            send(
                cx,
                account,
                team.endpoints.into_iter().take(NOTICE_ENDPOINTS_MAX).collect(),
                topic,
            )
            .await?;
        }
    }

    // kedge stores no addresses of users, but single sign-on usually names users by theirs.
    let mut endpoints = notices::enabled_endpoints(cx, account)?.into_iter();
    if let Some(server) = endpoints.find(|endpoint| matches!(endpoint.target, Target::Smtp(_)))
        && kedge_notify::sender::read_recipients(&author)
            .is_ok_and(|addresses| addresses == [author.clone()])
        && let Some(topic) = topic(query, vec![(RECIPIENT_DETAIL, &author)]).await?
    {
        send(cx, account, vec![server.id], topic).await?;
    }
    Ok(())
}

/// Announces the findings that became worse while a waiver hid them, once that waiver has ended.
pub(super) async fn announce_reopened(cx: &Context, reader: &Reader) -> Result<(), AppError> {
    let account = &reader.account;
    for mut review in cx.handle().read(|view| waiver::reviews(view, account))? {
        if active_author(cx, account, &review.waiver)?.is_some() {
            continue;
        }

        // The finding in a renamed package was announced when it opened.
        review.changes.retain(|change| !change.is_rename());

        for mut rule in rules(cx, reader).await? {
            let is_selected = |own: &[String], name: &String| own.is_empty() || own.contains(name);
            let mut teams = review.teams.clone();
            let mut ids = vulnerabilities(&review);
            teams.retain(|team| is_selected(&rule.query.assets.teams, team));
            ids.retain(|id| is_selected(&rule.query.findings.vulnerabilities, id));
            if teams.is_empty() || ids.is_empty() {
                continue;
            }
            rule.query.assets.teams = teams;
            rule.query.findings.vulnerabilities = ids;

            let note =
                format!("These findings are open again, because {} has ended.", review.waiver);
            rule.send(cx, account, Some(note)).await?;
        }

        cx.change(node(cx), Change::DropReview { account: account.clone(), waiver: review.waiver })
            .await?;
    }
    Ok(())
}
