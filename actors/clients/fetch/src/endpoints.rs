//! The servers that a sync connects to, for firewall rules.

use crate::location::Location;
use crate::options::{NvdSelection, Options};
use kedge_feeds::SOURCES;
use std::collections::{BTreeMap, BTreeSet};
use url::Url;

/// Upstream hosts and the URLs that they are documented to redirect to. GitHub serves repository
/// archives from another host.
const REDIRECTS: [(&str, &str); 1] = [("github.com", "https://codeload.github.com")];

impl Options {
    /// Returns the origins (scheme, host and port) that this sync may contact, including known
    /// redirect targets, each with the feeds that need it.
    #[must_use]
    pub fn endpoints(&self) -> BTreeMap<Url, BTreeSet<&'static str>> {
        let mut endpoints = BTreeMap::<Url, BTreeSet<&'static str>>::new();
        for source in SOURCES.iter().filter(|source| self.fetches(source)) {
            let is_lookup = source.name == "nvd" && matches!(self.nvd, NvdSelection::Cves(_));
            let second = self.second_base(source).filter(|_| !is_lookup);
            for base in [Some(self.base(source)), second].into_iter().flatten() {
                let Location::Web(url) = base else { continue };
                let origin = url.origin().ascii_serialization();
                let redirects = REDIRECTS.iter().filter(|(host, _)| url.host_str() == Some(host));
                let origins = redirects.map(|(_, target)| *target).chain([origin.as_str()]);
                for origin in origins.filter_map(|origin| origin.parse().ok()) {
                    endpoints.entry(origin).or_default().insert(source.name);
                }
            }
        }
        endpoints
    }
}
