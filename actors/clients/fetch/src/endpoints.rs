//! The servers that a sync connects to, for firewall rules.

use crate::location::Location;
use crate::options::Options;
use kedge_feeds::SOURCES;
use std::collections::{BTreeMap, BTreeSet};
use url::Url;

/// Returns the origin that a URL is documented to redirect to. GitHub serves the files of releases and
/// the archives of repositories from other hosts.
fn redirect_target(url: &Url) -> Option<&'static str> {
    let is_release = url.path().contains("/releases/");
    let target = if is_release {
        "https://release-assets.githubusercontent.com"
    } else {
        "https://codeload.github.com"
    };

    (url.host_str() == Some("github.com")).then_some(target)
}

impl Options {
    /// Returns the origins (scheme, host and port) that this sync may contact, including known
    /// redirect targets, each with the feeds that need it.
    #[must_use]
    pub fn endpoints(&self) -> BTreeMap<Url, BTreeSet<&'static str>> {
        let mut endpoints = BTreeMap::<Url, BTreeSet<&'static str>>::new();
        for source in SOURCES.iter().filter(|source| self.fetches(source)) {
            let is_lookup = source.name == "nvd" && self.nvd.is_query();
            let second = self.second_base(source).filter(|_| !is_lookup);
            for base in
                [Some(self.base(source)), second, self.public_copy_of(source)].into_iter().flatten()
            {
                let Location::Web(url) = base else { continue };
                let origin = url.origin().ascii_serialization();
                let origins = redirect_target(&url).into_iter().chain([origin.as_str()]);
                for origin in origins.filter_map(|origin| origin.parse().ok()) {
                    endpoints.entry(origin).or_default().insert(source.name);
                }
            }
        }
        endpoints
    }
}
