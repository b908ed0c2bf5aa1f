//! Settings for a sync.

use crate::location::Location;
use crate::nvd::latest::PrefetchedChanges;
use crate::token::Token;
use kedge_artifact::advisory::Scope;
use kedge_artifact::time::Timestamp;
use kedge_feeds::Source;
use kedge_feeds::dataset::Dataset;
use kedge_feeds::source::{Format, NVD_EXPLOITED, NVD_FILES, nvd_document, nvd_year};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::time::Duration;
use url::Url;

/// Settings for one sync.
#[derive(Debug, Clone)]
pub struct Options {
    /// Names of the feeds to fetch; empty for all enabled feeds. Other feeds keep their data.
    pub drivers: BTreeSet<String>,
    /// Fetch only the documents that these scopes use, and the tables that every scan uses. The other
    /// documents are kept as they are.
    pub scopes: Option<BTreeSet<Scope>>,
    pub nvd: NvdSelection,
    pub public_copy: PublicCopyUse,
    /// Set if the scan may need NVD's latest changes after its public copy.
    pub prefetched_changes: Option<PrefetchedChanges>,
    /// Whether the file of one Ubuntu release suffices for `scopes`. It lacks FIPS builds, CVSS
    /// vectors and the status "will not fix".
    pub accepts_ubuntu_summary: bool,
    /// Limits the time without progress, including retries, for feeds that add no findings in
    /// `scopes`.
    pub optional_timeout: Option<Duration>,
    /// Feeds that a later sync fetches. The generation lists them as missing.
    pub deferred: BTreeSet<String>,
    /// Feeds to enable although they are disabled by default.
    pub enabled: BTreeSet<String>,
    /// Feeds to disable. Their data is excluded from the new generation.
    pub disabled: BTreeSet<String>,
    /// A mirror for all feeds, laid out as `<mirror>/<host>/<path>`.
    pub mirror: Option<Location>,
    /// Base locations for individual feeds. They take precedence over `mirror`.
    pub bases: BTreeMap<String, Location>,
    /// Connection settings for individual feeds.
    pub connections: BTreeMap<String, Connection>,
    /// Directory for cached copies of the documents.
    pub cache_dir: PathBuf,
    /// Directory for new segments. It is created when the first one is written.
    pub output: PathBuf,
    /// The current time, for the manifest.
    pub now: Timestamp,
    /// PEM CA certificates to trust in addition to the built-in roots, for example for an internal
    /// mirror.
    pub extra_roots_pem: Vec<u8>,
    pub connect_timeout: Duration,
    /// Maximum time without data while reading a body.
    pub read_timeout: Duration,
    /// A request fails if its feed receives less than `STALL_BYTES` in this time.
    pub stall_timeout: Duration,
    /// Accept documents with far fewer records than before (`SHRUNK_PERCENT` in [`crate::limits`]),
    /// instead of keeping their previous rows.
    pub force_shrink: bool,
    /// Pause before the first retry. It doubles with each further retry.
    pub pause_ms: u64,
    /// The TUF root from which the `sigstore` feed is verified.
    pub tuf_anchor: &'static str,
    /// Starts the parser of a document, which can keep a core busy for minutes.
    pub spawn_parser: fn(kedge_task::Work) -> tokio::task::JoinHandle<kedge_task::Output>,
}

/// The part of NVD that a sync fetches. A part does not cover binaries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NvdSelection {
    All,
    Years(BTreeSet<u16>),
    /// These IDs are sent to NVD's API, so the host learns which CVEs were found.
    Cves(BTreeSet<String>),
    /// The CVEs in KEV, with their products. The request names none of them.
    Exploited,
}

impl NvdSelection {
    pub fn years_of<'a>(cves: impl Iterator<Item = &'a String>) -> Self {
        Self::Years(cves.filter_map(|cve| nvd_year(cve)).collect())
    }

    /// Returns true if only NVD's API can select the part.
    #[must_use]
    pub const fn is_query(&self) -> bool {
        matches!(self, Self::Cves(_) | Self::Exploited)
    }
}

/// How a sync uses the fast copy of NVD that a third party releases daily.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PublicCopyUse {
    Never,
    /// The publisher then adds the changes since the copy's release.
    BeforePublisher,
    /// The publisher is contacted only if the copy fails.
    InsteadOfPublisher,
    /// The data is not worth the minutes that the publisher takes. A mirror's own files are still used.
    Only,
}

/// Connection settings for one feed.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Connection {
    /// Proxy URL that overrides the installed [`kedge_egress::ProxyConfig`].
    pub proxy: Option<String>,
    /// PEM CA certificates to trust in addition to [`Options::extra_roots_pem`].
    pub extra_roots_pem: Vec<u8>,
    /// Bandwidth limit for downloads.
    pub bytes_per_second: Option<u64>,
    /// The feed's API token. It is sent only to the host of the feed's base URL, never to the
    /// global mirror or to another host after a redirect.
    pub token: Option<Token>,
}

impl fmt::Debug for Connection {
    /// Omits secrets, including the proxy URL, which can contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection")
            .field("has_proxy", &self.proxy.is_some())
            .field("bytes_per_second", &self.bytes_per_second)
            .field("has_token", &self.token.is_some())
            .finish_non_exhaustive()
    }
}

impl Options {
    /// Creates options with default settings.
    #[must_use]
    pub fn new(cache_dir: PathBuf, output: PathBuf, now: Timestamp) -> Self {
        Self {
            drivers: BTreeSet::new(),
            scopes: None,
            nvd: NvdSelection::All,
            public_copy: PublicCopyUse::BeforePublisher,
            prefetched_changes: None,
            accepts_ubuntu_summary: false,
            spawn_parser: kedge_task::on_blocking_thread,
            optional_timeout: None,
            deferred: BTreeSet::new(),
            enabled: BTreeSet::new(),
            disabled: BTreeSet::new(),
            mirror: None,
            bases: BTreeMap::new(),
            connections: BTreeMap::new(),
            cache_dir,
            output,
            now,
            extra_roots_pem: Vec::new(),
            connect_timeout: Duration::from_secs(15),
            read_timeout: Duration::from_secs(60),
            stall_timeout: Duration::from_secs(600),
            force_shrink: false,
            pause_ms: 1000,
            tuf_anchor: kedge_signature::tuf::ANCHOR,
        }
    }

    /// Restricts the sync to a part of NVD.
    pub fn select_nvd(&mut self, part: NvdSelection) {
        self.nvd = part;
        self.drivers = ["nvd".to_owned()].into();
        self.scopes = Some([Scope::Cpe].into());
    }

    /// Returns true unless NVD is read from a directory, which cannot answer a query.
    #[must_use]
    pub fn has_nvd_api(&self) -> bool {
        !matches!(self.bases.get("nvd").or(self.mirror.as_ref()), Some(Location::Directory(_)))
    }

    /// Returns the parts of NVD that have the CVEs of `current`'s KEV catalog, smallest first.
    #[must_use]
    pub fn exploited_selections(&self, current: &Dataset) -> Vec<NvdSelection> {
        let manifest = current.manifest();
        let cves = current.kev_entries().keys();

        // A source that has answered the query before must keep that answer current.
        let uses_years = manifest.input("nvd", NVD_EXPLOITED).is_none()
            && cves.clone().all(|cve| manifest.has_nvd_year(cve));
        let query = (self.has_nvd_api() && !uses_years).then_some(NvdSelection::Exploited);

        query.into_iter().chain([NvdSelection::years_of(cves)]).collect()
    }

    /// Returns the base location of the documents of `source`.
    #[must_use]
    pub fn base(&self, source: &Source) -> Location {
        if let Some(base) = self.bases.get(source.name) {
            return base.clone();
        }
        self.upstream(source.base_url)
    }

    /// Returns the location of [`Source::second_base_url`], unless the feed has its own base
    /// location.
    pub(crate) fn second_base(&self, source: &Source) -> Option<Location> {
        let url = source.second_base_url().filter(|_| !self.bases.contains_key(source.name))?;
        Some(self.upstream(url))
    }

    /// Returns the location of the feed's public copy, if it has one that this sync may use.
    pub(crate) fn public_copy_of(&self, source: &Source) -> Option<Location> {
        let is_used = source.format == Format::Nvd
            && self.public_copy != PublicCopyUse::Never
            && !self.bases.contains_key(source.name)
            && !self.nvd.is_query();

        is_used.then(|| self.upstream(crate::nvd::copy::BASE_URL))
    }

    fn upstream(&self, url: &str) -> Location {
        match &self.mirror {
            Some(mirror) => mirror.join(url.trim_start_matches("https://")),
            None => {
                url.parse().expect("a test checks that every base URL in the feed table is valid")
            }
        }
    }

    /// Returns the host names of [`Options::endpoints`].
    #[must_use]
    pub fn hosts(&self) -> BTreeSet<String> {
        self.endpoints().keys().filter_map(Url::host_str).map(str::to_owned).collect()
    }

    /// Returns the feed's own URL, ignoring the global mirror, or `None` for a local directory.
    pub(crate) fn own_base(&self, source: &Source) -> Option<Url> {
        match self.bases.get(source.name) {
            Some(Location::Web(url)) => Some(url.clone()),
            Some(Location::Directory(_)) => None,
            None => Url::parse(source.base_url).ok(),
        }
    }

    /// Returns true if `source` is read from a mirror or directory instead of its upstream.
    #[must_use]
    pub fn is_mirrored(&self, source: &Source) -> bool {
        self.mirror.is_some() || self.bases.contains_key(source.name)
    }

    /// Returns true if this sync fetches `source`.
    #[must_use]
    pub fn fetches(&self, source: &Source) -> bool {
        if self.disabled.contains(source.name) {
            return false;
        }
        let is_on = source.default_enabled || self.enabled.contains(source.name);
        (self.drivers.contains(source.name) || (self.drivers.is_empty() && is_on))
            && self.selects(source, "")
    }

    /// Returns true if findings in [`Options::scopes`] depend on the document. An empty name stands
    /// for any.
    pub(crate) fn needs(&self, source: &Source, document: &str) -> bool {
        let mut scopes = self.scopes.iter().flatten();
        scopes.any(|it| source.is_required_for(document, it) || source.supplements(document, it))
    }

    /// Returns true if a scan is waiting for this sync.
    pub(crate) const fn is_for_scan(&self) -> bool {
        self.optional_timeout.is_some()
    }

    /// Returns [`Options::optional_timeout`] if it applies to the feed.
    pub(crate) fn timeout_of(&self, source: &Source) -> Option<Duration> {
        let only_rates = source.format == Format::Nvd && self.nvd != NvdSelection::All;
        self.optional_timeout.filter(|_| only_rates || !self.needs(source, ""))
    }

    /// Returns true if [`Options::scopes`] includes the document. An empty name stands for any.
    pub(crate) fn selects(&self, source: &Source, document: &str) -> bool {
        if let NvdSelection::Years(years) = &self.nvd
            && document.starts_with(NVD_FILES)
        {
            return years.iter().any(|year| nvd_document(*year) == document);
        }

        let Some(scopes) = self.scopes.as_ref().filter(|_| !source.is_table()) else { return true };
        scopes.iter().any(|scope| source.is_used_for(document, scope))
    }
}
