//! Keeps the node from announcing old findings. Each asset joins its account's *hold* before it is
//! imported, and the node withholds the notifications about it until the hold is released.

use super::Migration;
use crate::exit::{Exit, Failure};
use futures::future::{Either, select};
use kedge_api::kedge::imports::{HoldImports, HoldRequest, ReleaseImports};
use kedge_api::kedge::jobs::{JobState, ListJobs, ListJobsQuery};
use kedge_api::kedge::teams::ListTeams;
use kedge_api::kedge::triage::ListViews;
use kedge_client::Client;
use std::convert::Infallible;
use std::pin::pin;
use std::time::{Duration, Instant};

/// A hold ends after ten minutes without a renewal, so several renewals may fail.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(120);

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// On a busy node, the queue may never be empty.
const EVALUATIONS_TIMEOUT: Duration = Duration::from_secs(1800);

/// A node looks for the new findings of teams and views at least once a minute.
const TRIAGE_WAIT: Duration = Duration::from_secs(70);

/// `asset` is the digest of an image, or the ID of a source.
pub(super) async fn add(migration: &Migration<'_>, asset: String) -> Result<(), Failure> {
    let body = HoldRequest { asset: Some(asset) };
    Ok(migration.node.send(HoldImports { body }).await?)
}

/// Runs `copy`, and releases the holds when the node has processed what it imported.
pub(super) async fn during(
    migrations: &[Migration<'_>],
    copy: impl Future<Output = Result<(), Failure>>,
) -> Result<(), Failure> {
    let work = async {
        copy.await?;
        wait_for_node(migrations).await
    };

    // A resumed run holds the assets of the interrupted one before it changes them.
    for migration in migrations {
        renew(migration).await?;
    }
    match select(pin!(work), pin!(keep_renewing(migrations))).await {
        Either::Left((result, _)) => result?,
        Either::Right((never, _)) => match never {},
    }

    for migration in migrations {
        migration.node.send(ReleaseImports {}).await?;
    }
    Ok(())
}

async fn renew(migration: &Migration<'_>) -> Result<(), Failure> {
    Ok(migration.node.send(HoldImports { body: HoldRequest::default() }).await?)
}

async fn keep_renewing(migrations: &[Migration<'_>]) -> Infallible {
    loop {
        tokio::time::sleep(RENEWAL_INTERVAL).await;

        for migration in migrations {
            if let Err(Failure { message, .. }) = renew(migration).await {
                let account = migration.account;
                migration
                    .ui
                    .warn(&format!("old findings in {account} may be announced: {message}"));
            }
        }
    }
}

async fn wait_for_node(migrations: &[Migration<'_>]) -> Result<(), Failure> {
    for migration in migrations {
        wait_for_evaluations(migration).await?;
    }

    for migration in migrations {
        if has_subscribers(&migration.node).await? {
            let _stage = migration.ui.stage("Waiting until the node has recorded the findings");
            tokio::time::sleep(TRIAGE_WAIT).await;
            break;
        }
    }
    Ok(())
}

/// Waits until the node has evaluated the account's images, which is when it opens alerts.
async fn wait_for_evaluations(migration: &Migration<'_>) -> Result<(), Failure> {
    let _stage = migration.ui.stage(&format!("Waiting for the verdicts of {}", migration.account));
    let deadline = Instant::now() + EVALUATIONS_TIMEOUT;

    for state in [JobState::Ready, JobState::Leased] {
        let query = || ListJobsQuery {
            state: Some(state),
            kind: Some("evaluate".to_owned()),
            limit: Some(1),
            ..ListJobsQuery::default()
        };

        while !migration.node.call(ListJobs { query: query() }).await?.jobs.is_empty() {
            if Instant::now() > deadline {
                let message =
                    format!("the node is still evaluating the images of {}", migration.account);
                return Err(Failure::new(Exit::TimedOut, message));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}

/// Returns true if a team or a view is notified of new findings.
async fn has_subscribers(client: &Client) -> Result<bool, Failure> {
    let teams = client.call(ListTeams {}).await?.teams;
    let views = client.call(ListViews {}).await?.views;

    Ok(teams.iter().any(|it| !it.endpoints.is_empty())
        || views.iter().any(|it| !it.endpoints.is_empty()))
}
