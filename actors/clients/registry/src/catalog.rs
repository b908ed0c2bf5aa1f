//! Lists repositories (Docker Registry HTTP API V2, "Listing Repositories"). The OCI distribution
//! specification does not include this request, and many hosted registries reject it.

use crate::client::{Client, check_repository};
use crate::endpoint::{Credential, Endpoint};
use crate::error::Error;
use crate::limits::{REPOSITORIES_MAX, TAG_PAGE_BYTES_MAX, TAG_PAGE_COUNT, TAG_PAGES_MAX};
use crate::request::RegistryRequest;
use crate::session::{Session, same_origin};
use crate::tags::next_page;

#[derive(serde::Deserialize)]
struct Page {
    /// Some registries write `null` for an empty catalog.
    repositories: Option<Vec<String>>,
}

impl Client {
    /// Lists the repositories that the credentials may see, without malformed names.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::AuthFailed`] or [`Error::NotARegistry`] if the registry offers
    /// no catalog to these credentials. [`Error::TooLarge`] if the catalog exceeds a limit.
    pub async fn catalog(&self, endpoint: &Endpoint) -> Result<Vec<String>, Error> {
        let deadline = self.deadline();
        let session = Session::open(self.shared(), endpoint, deadline).await?;
        let mut url = session.url("/v2/_catalog");
        url.set_query(Some(&format!("n={TAG_PAGE_COUNT}")));
        let mut request = RegistryRequest {
            url,
            scope: "registry:catalog:*".into(),
            accept: "application/json",
            offset: 0,
            end: None,
            may_leave_host: false,
            head: false,
            subject: "the catalog".into(),
        };
        let over = |limit: usize, name| Error::TooLarge {
            host: session.host(),
            what: "the catalog".into(),
            limit: limit as u64,
            name,
        };
        let mut names = Vec::new();
        for page_index in 0..TAG_PAGES_MAX {
            let limit = (TAG_PAGE_BYTES_MAX, "bytes");
            let (headers, body) = session.fetch_body(&request, limit, deadline).await?;
            if page_index == 0 && self.log_in_if_unchallenged(&session, &request.scope).await? {
                request.scope.clear();
                continue;
            }
            let page: Page = serde_json::from_slice(&body).map_err(|_| Error::NotARegistry {
                host: session.host(),
                what: "invalid catalog".into(),
            })?;
            let listed = page.repositories.unwrap_or_default().into_iter();
            names.extend(listed.filter(|name| check_repository(name).is_ok()));
            if names.len() > REPOSITORIES_MAX {
                return Err(over(REPOSITORIES_MAX, "repositories"));
            }
            let Some(next) = next_page(&headers, &request.url) else { return Ok(names) };
            if !same_origin(&next, &session.base) {
                let what = "the next page of the catalog is on another host".into();
                return Err(Error::RedirectRefused { host: session.host(), what });
            }
            request.url = next;
        }
        Err(over(TAG_PAGES_MAX, "pages"))
    }

    /// Logs in at `/v2/` if the request for `scope` did not use the credentials. Returns true if
    /// that request must be repeated without a scope. Quay returns an empty or public catalog
    /// instead of a challenge, and rejects the catalog scope (`endpoints/v2/catalog.py` and
    /// `v2auth.py`).
    async fn log_in_if_unchallenged(&self, session: &Session, scope: &str) -> Result<bool, Error> {
        let has_token = |scope: &str| self.shared().tokens.get(&session.token_key(scope)).is_some();
        if matches!(session.endpoint.credential, Credential::Anonymous) || has_token(scope) {
            return Ok(false);
        }
        self.ping(&session.endpoint).await?;
        Ok(has_token(""))
    }
}
