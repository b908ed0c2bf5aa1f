//! Accounts, users, roles, credentials, single sign-on and the audit log.
//!
//! To authenticate a request, `credentials` parses its headers, and `logins` passes the result to
//! `keys`, `sessions` or `authentication`. `authentication` verifies a password with `passwords`,
//! which `throttle` rate-limits, or with an LDAP directory through `sign_on`.
//!
//! Key usage, session usage and rejected requests are buffered in memory. A background task writes
//! them to the replicated state in batches.

pub(crate) mod accounts;
pub mod audit;
pub mod authentication;
pub mod bootstrap;
mod cookie;
pub mod credentials;
mod groups;
pub(crate) mod keys;
pub mod logins;
pub mod passwords;
pub(crate) mod providers;
mod roles;
mod saml;
pub mod sessions;
mod sign_on;
pub mod team_limits;
mod team_roles;
mod throttle;
mod trust;
mod users;

use crate::Context;
use crate::error::AppError;
use crate::handler::Handler;
use crate::limits::USAGE_FLUSH_INTERVAL;
use crate::tasks;
use kedge_actors::runtime::periodic::{RunsOn, Schedule, Task};
use kedge_actors::tree::Group;

pub(crate) struct State {
    passwords: passwords::Passwords,
    audit_queue: audit::Queue,
    key_usage: keys::KeyUsage,
    session_usage: sessions::SessionUsage,
}

impl State {
    pub(crate) fn new() -> Result<Self, AppError> {
        Ok(Self {
            passwords: passwords::Passwords::new()?,
            audit_queue: audit::Queue::default(),
            key_usage: keys::KeyUsage::default(),
            session_usage: sessions::SessionUsage::default(),
        })
    }
}

pub(crate) fn start(cx: &Context) {
    let task = Task {
        name: "flush_audit",
        schedule: Schedule::Every(USAGE_FLUSH_INTERVAL),
        runs_on: RunsOn::AllNodes,
        failure: "failed to write audit records, retrying",
        work: tasks::single(cx, |cx| Box::pin(flush(cx))),
    };
    cx.system().tree().add(Group::Accounts, task);
}

/// Writes the queued audit records, and the times at which API keys and sessions were used.
pub(crate) async fn flush(cx: &Context) -> Result<(), AppError> {
    let audited = audit::flush_queue(cx).await;
    keys::flush_usage(cx).await;
    sessions::flush_usage(cx).await;
    audited
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        accounts::handlers().into_vec(),
        audit::handlers().into_vec(),
        groups::handlers().into_vec(),
        keys::anchore::handlers().into_vec(),
        keys::kedge::handlers().into_vec(),
        logins::handlers().into_vec(),
        providers::kedge::handlers().into_vec(),
        roles::anchore::handlers().into_vec(),
        roles::kedge::handlers().into_vec(),
        saml::handlers().into_vec(),
        sessions::handlers().into_vec(),
        team_roles::handlers().into_vec(),
        trust::handlers().into_vec(),
        users::anchore::handlers().into_vec(),
        users::kedge::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
