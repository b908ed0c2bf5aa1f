//! Accounts, users, roles, credentials, single sign-on and the audit log.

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
pub(crate) mod sign_on;
pub(crate) mod throttle;
mod users;

use crate::Context;
use crate::error::AppError;
use crate::handler::Handler;
use crate::limits::KEY_USE_INTERVAL;

pub(crate) struct State {
    passwords: passwords::Passwords,
    attempts: audit::Attempts,
    key_uses: keys::KeyUses,
    session_uses: sessions::SessionUses,
}

impl State {
    pub(crate) fn new() -> Result<Self, AppError> {
        Ok(Self {
            passwords: passwords::Passwords::new()?,
            attempts: audit::Attempts::default(),
            key_uses: keys::KeyUses::default(),
            session_uses: sessions::SessionUses::default(),
        })
    }
}

pub(crate) fn start(cx: &Context) {
    cx.every(KEY_USE_INTERVAL, |cx| {
        Box::pin(async move {
            keys::tell_key_uses(cx).await;
            sessions::tell_session_uses(cx).await;
            audit::tell_refusals(cx).await;
        })
    });
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        accounts::anchore::handlers().into_vec(),
        audit::kedge::handlers().into_vec(),
        groups::anchore::handlers().into_vec(),
        keys::anchore::handlers().into_vec(),
        keys::kedge::handlers().into_vec(),
        logins::anchore::handlers().into_vec(),
        providers::kedge::handlers().into_vec(),
        roles::anchore::handlers().into_vec(),
        roles::kedge::handlers().into_vec(),
        saml::anchore::handlers().into_vec(),
        sessions::kedge::handlers().into_vec(),
        users::anchore::handlers().into_vec(),
        users::kedge::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
