//! Opens shared copies of the feeds.

use super::sources::location;
use crate::Session;
use crate::commands::scan::registry::RegistryFlags;
use crate::context::{Config, Connection};
use crate::exit::Failure;
use clap::Args;
use clap::builder::FalseyValueParser;
use futures::future::BoxFuture;
use kedge_api::kedge::feeds::{GetFeedManifest, ReadFeedSegment, ReadSegmentQuery};
use kedge_artifact::reference::Reference;
use kedge_client::Client;
use kedge_feeds::dataset::{Manifest, SegmentFile};
use kedge_fetch::bundle::PublicKey;
use kedge_fetch::shared::{
    Directory, ManifestError, Repository, SharedCopy, SharedError, WithTimeouts,
};
use kedge_fetch::{Location, Options};
use std::ops::Range;
use std::path::{Path, PathBuf};
use url::Url;

/// Bytes of a segment that a node returns for one request.
const NODE_READ_BYTES: usize = 4 << 20;

/// A shared copy that replaces the upstreams.
#[derive(Debug, Clone, Args)]
pub(crate) struct SharedFlags {
    /// Get vulnerability data from a shared copy. PLACE is 'node' (your current node), or a
    /// directory, URL or oci://REGISTRY/REPOSITORY:TAG that holds the output of 'db publish'
    #[arg(long, value_name = "PLACE", env = "KEDGE_FEEDS_FROM", hide_env_values = true)]
    feeds_from: Option<String>,
    /// PEM file with the public keys trusted to sign a published copy
    #[arg(long, value_name = "FILE", env = "KEDGE_FEEDS_KEYS", hide_env_values = true)]
    feeds_keys: Option<PathBuf>,
    /// Use the public sources if the shared copy is unavailable, is stale or lacks a feed
    #[arg(long, env = "KEDGE_FEEDS_FALLBACK", hide_env_values = true, value_parser = FalseyValueParser::new())]
    pub(crate) feeds_fallback: bool,
}

impl SharedFlags {
    /// Returns true if `--feeds-from` is set.
    pub(crate) fn is_set(&self) -> bool {
        self.feeds_from.as_ref().is_some_and(|place| !place.is_empty())
    }

    /// Returns true if the copy is on another machine.
    pub(super) fn is_remote(&self) -> bool {
        self.feeds_from.as_ref().is_some_and(|place| place == "node" || place.contains("://"))
    }

    /// Returns the URLs at which the copy is read, without connecting to them.
    pub(super) fn urls(&self, session: &Session) -> Result<Vec<Url>, Failure> {
        let Some(place) = self.feeds_from.as_deref().filter(|_| self.is_remote()) else {
            return Ok(Vec::new());
        };
        if place == "node" {
            return Ok(Connection::resolve(session.overrides(), &Config::load()?)?.urls);
        }

        if let Some(name) = place.strip_prefix(Repository::SCHEME) {
            let reference: Reference = name.parse().map_err(Failure::usage)?;
            let url = kedge_registry::base_url("https", &reference.registry);
            return Ok(vec![url.map_err(Failure::usage)?]);
        }

        Ok(match location(place)? {
            Location::Web(url) => vec![url],
            Location::Directory(_) => Vec::new(),
        })
    }

    /// Opens the copy, if there is one. `options` has the proxy and the certificates for a URL.
    pub(crate) fn open(
        &self,
        session: &Session,
        options: &Options,
        registry: &RegistryFlags,
    ) -> Result<Option<Box<dyn SharedCopy>>, Failure> {
        let Some(place) = self.feeds_from.as_deref().filter(|it| !it.is_empty()) else {
            return Ok(None);
        };

        let copy = if place == "node" {
            Box::new(Node(session.client()?))
        } else {
            self.published(place, options, registry)?
        };
        Ok(Some(if self.feeds_fallback { Box::new(WithTimeouts::new(copy)) } else { copy }))
    }

    fn published(
        &self,
        place: &str,
        options: &Options,
        registry: &RegistryFlags,
    ) -> Result<Box<dyn SharedCopy>, Failure> {
        let keys = public_keys(self.feeds_keys.as_deref().ok_or_else(|| {
            Failure::usage(
                "a published copy needs its publisher's public key: pass --feeds-keys FILE",
            )
        })?)?;
        Ok(match repository(place, registry)? {
            Some(repository) => Box::new(Repository { keys, ..repository }),
            None => Box::new(Directory::new(location(place)?, keys, options).map_err(failure)?),
        })
    }
}

pub(super) fn public_keys(path: &Path) -> Result<Vec<PublicKey>, Failure> {
    let keys = PublicKey::all_from_pem(&crate::input::text(path)?);
    keys.map_err(|error| Failure::usage(format!("{}: {error}", path.display())))
}

pub(crate) fn failure(error: SharedError) -> Failure {
    Failure::error(error).code("feeds_unavailable")
}

/// Returns the repository that `place` names, or `None` if it names something else.
pub(super) fn repository(
    place: &str,
    flags: &RegistryFlags,
) -> Result<Option<Repository>, Failure> {
    let Some(name) = place.strip_prefix(Repository::SCHEME) else { return Ok(None) };
    let reference: Reference = name.parse().map_err(Failure::usage)?;
    let (client, endpoint) = flags.connect(&reference)?;
    Ok(Some(Repository { client, endpoint, reference, keys: Vec::new() }))
}

/// The active generation of a node. It needs no signature because the connection is trusted.
struct Node(Client);

impl SharedCopy for Node {
    fn place(&self) -> String {
        "the node".to_owned()
    }

    fn manifest(&self) -> BoxFuture<'_, Result<Manifest, ManifestError>> {
        Box::pin(async {
            let bytes = self.0.bytes(GetFeedManifest {}).await;
            Manifest::parse(&bytes.map_err(|it| it.to_string())?)
                .map_err(|it| it.to_string().into())
        })
    }

    fn read(&self, file: SegmentFile, range: Range<u64>) -> BoxFuture<'_, Result<Vec<u8>, String>> {
        Box::pin(async move {
            let (digest, mut bytes) = (file.digest.to_string(), Vec::new());
            for offset in range.clone().step_by(NODE_READ_BYTES) {
                let length = (range.end - offset).min(NODE_READ_BYTES as u64);
                let query = ReadSegmentQuery { offset, length };
                let operation = ReadFeedSegment { digest: digest.clone(), query };
                bytes.extend(self.0.bytes(operation).await.map_err(|it| it.to_string())?);
            }
            Ok(bytes)
        })
    }
}
