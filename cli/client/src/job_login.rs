//! Logs in with the OpenID token of a pipeline or pod, and renews the access token in time.

use crate::client::unreachable;
use crate::limits::{ERROR_BYTES_MAX, TOKEN_RENEWAL_MARGIN};
use crate::{Client, Error};
use kedge_api::anchore::users::Secret;
use kedge_api::kedge::trust::{ExchangeToken, TokenExchangeRequest};
use serde::Deserialize;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use url::Url;

#[derive(Debug, Clone)]
pub struct JobLogin {
    pub token: JobToken,
    /// The trust rule to use, if several accept the token.
    pub rule: Option<String>,
}

/// The source of the OpenID token.
#[derive(Debug, Clone)]
pub enum JobToken {
    /// Is called for each exchange, because Kubernetes replaces a pod's token.
    Local(fn() -> Result<Secret, String>),
    /// The token service of GitHub Actions. The URL includes the audience.
    GitHub { url: Url, bearer: Secret },
}

/// The access token that all copies of a client share.
pub(crate) struct Exchange {
    login: JobLogin,
    /// Verifies certificates, even if the client for the nodes does not.
    http: reqwest::Client,
    /// With the time at which it is replaced.
    access: Mutex<Option<(Secret, Instant)>>,
}

impl Exchange {
    pub(crate) fn new(login: JobLogin, http: reqwest::Client) -> Arc<Self> {
        Arc::new(Self { login, http, access: Mutex::default() })
    }

    fn current(&self) -> Option<(Secret, Instant)> {
        self.access.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn access_token(&self) -> Option<Secret> {
        self.current().map(|(token, _)| token)
    }

    /// Makes the next request log in again.
    pub(crate) fn forget(&self) {
        *self.access.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Gets an access token, unless the current one lasts long enough.
    pub(crate) async fn renew(&self, client: &Client) -> Result<(), Error> {
        if self.current().is_some_and(|(_, renewal)| Instant::now() < renewal) {
            return Ok(());
        }

        let token = match &self.login.token {
            JobToken::Local(read) => read().map_err(|cause| Error::JobToken { cause })?,
            JobToken::GitHub { url, bearer } => self.github_token(client, url, bearer).await?,
        };
        let body = TokenExchangeRequest { token, rule: self.login.rule.clone() };
        let exchanged = client.without_login().call(ExchangeToken { body }).await?;

        let lifetime = Duration::from_secs(exchanged.expires_in);
        let renewal = Instant::now() + lifetime.saturating_sub(TOKEN_RENEWAL_MARGIN);
        *self.access.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((exchanged.access_token, renewal));
        Ok(())
    }

    async fn github_token(
        &self,
        client: &Client,
        url: &Url,
        bearer: &Secret,
    ) -> Result<Secret, Error> {
        #[derive(Deserialize)]
        struct Issued {
            value: Secret,
        }

        let mut service = url.clone();
        service.set_path("");
        service.set_query(None);

        let response = self.http.get(url.clone()).bearer_auth(bearer.expose()).send().await;
        let response = response.map_err(|source| Error::JobToken {
            cause: unreachable(&service, source).to_string(),
        })?;
        let status = response.status();
        let body = client.body(&service, response, ERROR_BYTES_MAX).await?;

        let issued: Result<Issued, _> = serde_json::from_slice(&body);
        issued.map(|issued| issued.value).map_err(|_| Error::JobToken {
            cause: format!("{service} returned status {status}, and no token"),
        })
    }
}
