//! Answers the challenge of a second registry, to which the first one has redirected a pull.

use crate::challenge;
use crate::client::{check_repository, pull_scope};
use crate::endpoint::{Credential, Endpoint};
use crate::error::Error;
use crate::request::RegistryRequest;
use crate::session::{Session, same_origin};
use http::StatusCode;
use http::header::WWW_AUTHENTICATE;
use reqwest::Response;
use std::sync::Arc;
use tokio::time::Instant;

impl Session {
    /// Repeats the request at the host of a 401 response, with an anonymous token. Returns any
    /// other response unchanged.
    pub(crate) async fn answer_other_registry(
        &self,
        response: Response,
        request: &RegistryRequest,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let url = response.url().clone();
        let is_challenge =
            response.status() == StatusCode::UNAUTHORIZED && !same_origin(&url, &self.base);
        let Some(scope) = repository(url.path()).filter(|_| is_challenge).map(pull_scope) else {
            return Ok(response);
        };

        // The endpoint keeps its host, so the second registry inherits no egress or TLS exception.
        let endpoint = Endpoint {
            credential: Credential::Anonymous,
            repositories: String::new(),
            ..Endpoint::clone(&self.endpoint)
        };
        let mut base = url.clone();
        base.set_path("/");
        base.set_query(None);
        let other = Self { shared: self.shared.clone(), endpoint: Arc::new(endpoint), base };
        let request = RegistryRequest { url, scope, ..request.clone() };

        let key = other.token_key(&request.scope);
        if let Some(token) = self.shared.tokens.get(&key) {
            let (response, _) = other.follow(&request, Some(&token), deadline).await?;
            if response.status() != StatusCode::UNAUTHORIZED {
                return Ok(response);
            }
        }

        let lines = response.headers().get_all(WWW_AUTHENTICATE);
        let challenges = challenge::parse(lines.iter().filter_map(|line| line.to_str().ok()));
        let (token, until) = other.authorize(&challenges, &request.scope, deadline).await?;
        self.shared.tokens.remember(key, token.clone(), until);

        let (response, _) = other.follow(&request, Some(&token), deadline).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            return Err(Error::AuthFailed { host: other.host(), what: other.rejection_message() });
        }
        Ok(response)
    }
}

/// Returns `NAME` for `/v2/NAME/manifests/TAG`. It may differ from the name at the first registry.
fn repository(path: &str) -> Option<&str> {
    let name = path.strip_prefix("/v2/")?.rsplitn(3, '/').nth(2)?;
    check_repository(name).is_ok().then_some(name)
}
