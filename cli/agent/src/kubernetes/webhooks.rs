//! Reads the addresses of kedge's webhooks from their `ValidatingWebhookConfiguration`.
//!
//! The API server shows the URL of a failed webhook call to the user of `kubectl`. A webhook that
//! calls the agent therefore keeps its key in an annotation. Its path contains only a token, and
//! the nodes do not accept that token as a key.

use super::api::{Access, Api, Error};
use crate::limits::{REPLACED_WEBHOOK_TTL, WEBHOOK_LIST_INTERVAL};
use kedge_api::kedge::admission::{PATH_ANNOTATION, agent_token};
use serde::Deserialize;
use std::collections::HashMap;
use tokio::time::{Instant, sleep_until};

const RESOURCE: &str = "apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations";

#[derive(Deserialize)]
struct Configuration {
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Metadata {
    annotations: Option<HashMap<String, String>>,
}

struct Listing {
    started_at: Instant,
    /// `None` if the request that started this listing was canceled.
    result: Option<Result<(), Error>>,
}

struct NodePath {
    path: String,
    /// The first listing that no longer had the path.
    replaced_at: Option<Instant>,
}

impl NodePath {
    fn is_valid(&self) -> bool {
        self.replaced_at.is_none_or(|at| at.elapsed() < REPLACED_WEBHOOK_TTL)
    }
}

/// The webhooks that are registered in the cluster.
pub struct Webhooks {
    api: Api,
    /// The paths at which the nodes serve the webhooks, by token.
    paths: parking_lot::Mutex<HashMap<String, NodePath>>,
    /// Held while listing, so that waiting requests share one result.
    last_listing: tokio::sync::Mutex<Option<Listing>>,
}

impl Webhooks {
    /// Sets up the client; nothing is listed until a token is looked up.
    ///
    /// # Errors
    /// When TLS cannot be set up.
    pub fn new(access: Access) -> Result<Self, Error> {
        let api = Api::new(access)?;
        Ok(Self { api, paths: Default::default(), last_listing: Default::default() })
    }

    fn known(&self, token: &str) -> Option<String> {
        let paths = self.paths.lock();
        paths.get(token).filter(|known| known.is_valid()).map(|known| known.path.clone())
    }

    /// Returns the path at which the nodes serve the token's webhook. An unknown token triggers a
    /// rate-limited listing of the webhook configurations.
    pub(crate) async fn find(&self, token: &str) -> Result<Option<String>, Error> {
        let requested_at = Instant::now();
        if let Some(path) = self.known(token) {
            return Ok(Some(path));
        }
        let mut last = self.last_listing.lock().await;
        if let Some(path) = self.known(token) {
            return Ok(Some(path));
        }
        match &*last {
            Some(Listing { started_at, result: Some(result) }) if *started_at > requested_at => {
                return result.clone().map(|()| None);
            }
            Some(listing) => sleep_until(listing.started_at + WEBHOOK_LIST_INTERVAL).await,
            None => {}
        }
        let listing = last.insert(Listing { started_at: Instant::now(), result: None });
        let result = self.list().await;
        listing.result = Some(result.clone());
        result.map(|()| self.known(token))
    }

    async fn list(&self) -> Result<(), Error> {
        let mut paths = HashMap::new();
        let take = |page: Vec<Configuration>| {
            let annotated =
                page.into_iter().filter_map(|it| it.metadata.annotations?.remove(PATH_ANNOTATION));
            paths.extend(
                annotated.map(|path| (agent_token(&path), NodePath { path, replaced_at: None })),
            );
        };
        self.api.list(RESOURCE, take).await?;

        // After a key rotation, another API server or the mutating webhook may still send the old
        // token. The nodes decide whether its key is valid.
        let mut known = self.paths.lock();
        for (token, mut old) in known.drain().filter(|(_, old)| old.is_valid()) {
            old.replaced_at.get_or_insert_with(Instant::now);
            paths.entry(token).or_insert(old);
        }
        *known = paths;
        Ok(())
    }
}
