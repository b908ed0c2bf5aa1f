//! The table of feeds. Each feed (or *driver*) is a `Source` constant in `distros`, `languages` or
//! `others`, plus a parser if its format is new.
//!
//! A `Source` describes where a feed's *documents* are, how to download and update them, and their
//! format. `index` discovers the documents of new releases, and `needs` maps scopes to the
//! documents that they require. `single` names the documents that have only one release.

use crate::published::Registry;
use kedge_artifact::advisory::Scope;

mod distros;
mod index;
mod languages;
mod needs;
mod others;
mod single;

pub use index::ReleaseIndex;
pub use single::{UBUNTU_RELEASES, single_release};

/// The path of the catalog of Amazon Linux 2 extras. It is also the name of the document that holds
/// the errata of all topics (extra repositories).
pub const AMAZON_EXTRAS: &str = "2/extras-catalog.json";

/// The name of Amazon Linux 2027's document. Amazon has the part after `al2027/` on a host of its own. A
/// feed with its own base URL has it under this path.
pub const AMAZON_2027: &str = "al2027/core/mirrors/latest/x86_64/mirror.list";

/// File name suffix of the members of the `AMAZON_EXTRAS` document. Each member is the `updateinfo`
/// of the topic that it is named after.
pub const TOPIC_ENDING: &str = ".updateinfo";

/// The file that names a CSAF provider's newest archive, and the name of the resulting document.
pub const ARCHIVE_LATEST: &str = "archive_latest.txt";

/// Red Hat's map from content sets to products, at the feed's second base URL.
pub const CONTENT_SETS: &str = "repository-to-cpe.json";

/// Start of the paths of NVD's feed files (<https://nvd.nist.gov/vuln/data-feeds>).
pub const NVD_FILES: &str = "feeds/json/cve/2.0/nvdcve-2.0-";

/// The year of NVD's oldest file, which also has the CVEs since 1999.
pub const NVD_FIRST_YEAR: u16 = 2002;

/// The name of the document with the NVD records that scans have looked up by ID.
pub const NVD_LOOKUPS: &str = "lookups";

/// The name of the document with NVD's records of the CVEs in KEV.
pub const NVD_EXPLOITED: &str = "known-exploited";

/// osv.dev's archive with GitHub's advisories and the malware records for Go.
pub const GO_ADVISORIES: &str = "Go/all.zip";

/// osv.dev's archive with CVSS vectors for the CVEs in Alpine's secdb.
pub const ALPINE_RATINGS: &str = "Alpine/all.zip";

/// Ubuntu's archive with the affected packages. Its other archive only adds their states.
pub const UBUNTU_RECORDS: &str = "osv/osv-all.tar.xz";

/// The successor of the secdb of both Wolfi and Chainguard.
pub const CHAINGUARD_ARCHIVE: &str = "chainguard/v3/osv/chainguard-osv.tar.gz";

/// Returns true for the secdb of Alpine's `community` repository, which began with release 3.3.
#[must_use]
pub fn is_alpine_community(document: &str) -> bool {
    document.ends_with("/community.json") && !document.starts_with("v3.2/")
}

/// Returns the year of the NVD file that has a CVE.
#[must_use]
pub fn nvd_year(cve: &str) -> Option<u16> {
    let year: u16 = cve.strip_prefix("CVE-")?.get(..4)?.parse().ok()?;
    (year < 2100).then_some(year.max(NVD_FIRST_YEAR))
}

/// Returns the path of NVD's file for a year.
#[must_use]
pub fn nvd_document(year: u16) -> String {
    format!("{NVD_FILES}{year}.json.gz")
}

/// The definition of one feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Source {
    /// The name used in settings, reports and records.
    pub name: &'static str,
    /// Human-readable description.
    pub description: &'static str,
    /// SPDX ID of the data's license, or a placeholder if there is none.
    pub license: &'static str,
    /// The attribution to include when the data is redistributed.
    pub attribution: &'static str,
    /// Whether the license permits redistribution, for example in an offline bundle.
    pub is_redistributable: bool,
    /// The upstream URL, without a trailing slash.
    pub base_url: &'static str,
    /// The documents to fetch, relative to the base URL.
    pub documents: Documents,
    pub format: Format,
    /// Default interval between fetches.
    pub interval_minutes: u32,
    /// Maximum size of a document.
    pub document_bytes_max: u64,
    /// Whether upstream drops unsupported releases, in which case kedge keeps their last rows.
    pub keeps_retired: bool,
    /// Whether the feed is enabled by default. If not, the description explains why.
    pub default_enabled: bool,
}

/// How a feed's documents are located.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Documents {
    /// Fixed paths. At least one must exist; a mirror may omit the others.
    Listed(&'static [Document]),
    /// The landing page lists the release directories; see [`crate::release_documents`].
    AlpineReleases,
    /// Responses of a paginated API, packed into one archive in page order.
    Pages(Paging),
    /// NVD's yearly files and its file of recent changes. If the source does not have these files,
    /// the API is used, as with [`Documents::Pages`].
    Nvd(Paging),
    /// A dated archive of CSAF documents, named in `archive_latest.txt`, plus `changes.csv` and
    /// `deletions.csv` for later changes. The listed directories are tried in order until one has
    /// the archive. There are several because publishers move their data, and mirrors adopt the new
    /// path later.
    CsafArchive(&'static [&'static str]),
    /// A small JSON file at this path that points to the newest document with `latest_url` and
    /// `sha256`. The target is stored under the pointer's path.
    Pointer(&'static str),
    /// RPM repositories. Each is the path of a `repomd.xml`, or of a `mirror.list` that leads to
    /// one. The repository's `updateinfo` is stored under that path.
    Repositories(&'static [Repository]),
}

/// How an API is paginated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Paging {
    /// NVD's CVE API 2.0: `startIndex`, at most 2,000 records per page, and `lastModStartDate` for
    /// incremental updates (<https://nvd.nist.gov/developers/vulnerabilities>).
    Nvd {
        /// Path relative to the base URL.
        path: &'static str,
    },
    /// Bodhi's list of updates: `page` and `pages`.
    Bodhi {
        /// The document name: the path relative to the base URL, with the query that was originally
        /// used.
        path: &'static str,
    },
    /// GitHub's GraphQL API, which requires a token. `query` is posted with the variables `after`
    /// (the previous page's `endCursor`) and `since` (RFC 3339), both initially null, until
    /// `hasNextPage` is false.
    GitHub {
        /// Path relative to the base URL.
        path: &'static str,
        query: &'static str,
    },
}

/// An RPM repository with advisories.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repository {
    /// Path of `repomd.xml` or `mirror.list` relative to the base URL, or [`AMAZON_EXTRAS`].
    pub path: &'static str,
    /// The release that the advisories apply to.
    pub release: &'static str,
}

/// How a listed document is updated incrementally.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Updates {
    /// No incremental updates: the whole document is downloaded when it changes.
    Whole,
    /// osv.dev: `modified_id.csv` next to the archive lists `time,id`, newest first, and each
    /// record is at `<id>.json`.
    ModifiedIds,
    /// Like `ModifiedIds`, but for a small subset of an export: the records in `folder` whose IDs
    /// start with `prefix` are fetched individually. If there are no such records, the document is
    /// read as with [`Updates::ModifiedIds`].
    ByPrefix {
        /// Directory relative to the base URL.
        folder: &'static str,
        prefix: &'static str,
    },
}

/// A feed document with a fixed path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Document {
    /// URL-encoded path, relative to the base URL.
    pub path: &'static str,
    /// The language ecosystem that the document fully covers, or `None` if the rows determine
    /// coverage (distributions).
    pub ecosystem: Option<&'static str>,
    /// A directory of JSON records that a local source may have instead of the archive.
    pub directory: Option<&'static str>,
    pub updates: Updates,
}

/// The format of a feed's documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Archive of OSV records.
    Osv,
    /// Alpine's secdb JSON, which other distributions also use.
    Secdb,
    /// Alpine's rejections, YAML.
    Rejections,
    /// Debian security tracker JSON.
    DebianTracker,
    /// Debian's advisory lists.
    DebianAdvisories,
    /// Ubuntu's archives of OSV records and of OpenVEX statements.
    Ubuntu,
    /// Archive of Red Hat's CSAF VEX documents.
    RedHatVex,
    /// OVAL definitions.
    Oval(Dialect),
    Photon,
    /// `updateinfo.xml` of RPM repositories.
    UpdateInfo,
    /// Pages of Fedora's updates.
    Bodhi,
    Arch,
    Echo,
    /// CISA's KEV catalog.
    Kev,
    /// FIRST's EPSS scores, as gzipped CSV.
    Epss,
    /// Pages of GitHub's GraphQL API.
    GitHub,
    /// The advisories of Ruby's repository, from GitHub's REST API.
    Ruby,
    /// Wordfence Intelligence, JSON.
    Wordfence,
    /// Pages of NVD's CVE API 2.0.
    Nvd,
    /// Configurations that replace NVD's.
    NvdOverrides,
    /// endoflife.date, API v1.
    EndOfLife,
    /// A registry's compact index: names and versions.
    Published(Registry),
    /// Sigstore's trusted root, which is fetched from a TUF repository.
    TrustedRoot,
}

/// The vendor of an OVAL document. Each vendor uses tests differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dialect {
    Oracle,
    /// SUSE Linux Enterprise.
    Suse,
    /// Azure Linux and CBL-Mariner.
    AzureLinux,
}

/// Defines a document that has no incremental updates.
pub(super) const fn archive(
    path: &'static str,
    ecosystem: Option<&'static str>,
    folder: Option<&'static str>,
) -> Document {
    Document { path, ecosystem, directory: folder, updates: Updates::Whole }
}

/// User-supplied advisories: a single OSV record or an archive of them. It is not in the feed
/// table, because nothing is fetched, and its rows cover no ecosystem.
pub const GIVEN: Source = Source {
    name: "given",
    description: "user-supplied advisories",
    license: "NOASSERTION",
    attribution: "",
    is_redistributable: true,
    base_url: "",
    documents: Documents::Listed(&[]),
    format: Format::Osv,
    interval_minutes: 0,
    document_bytes_max: crate::limits::STREAM_DOCUMENT_BYTES,
    keeps_retired: false,
    default_enabled: false,
};

/// Every feed, in the order used by generations and the API. Append new feeds, so that existing
/// feeds keep their positions.
pub const SOURCES: &[Source] = &[
    languages::OSV,
    languages::GOVULNDB,
    distros::ALPINE,
    distros::ALPINE_REJECTIONS,
    distros::WOLFI,
    distros::CHAINGUARD,
    distros::MINIMOS,
    distros::SECUREOS,
    distros::DEBIAN,
    distros::DEBIAN_ADVISORIES,
    distros::UBUNTU,
    distros::RHEL,
    distros::ALMA,
    distros::ROCKY,
    distros::ORACLE,
    distros::SLES,
    distros::OPENSUSE,
    distros::AZURELINUX,
    distros::MARINER,
    distros::PHOTON,
    distros::AMAZON,
    distros::FEDORA,
    distros::ARCH,
    distros::ECHO,
    others::KEV,
    others::EPSS,
    languages::BITNAMI,
    languages::GHSA,
    languages::WORDFENCE,
    others::NVD,
    others::NVD_OVERRIDES,
    others::EOL,
    others::GEMS,
    others::NPMS,
    others::SIGSTORE,
    distros::DHI,
    languages::RUBY,
];

impl Source {
    /// Returns the feed with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Self> {
        SOURCES.iter().find(|source| source.name == name)
    }

    /// Returns the names of the built-in documents, or `None` if all names depend on the upstream.
    /// A [`Source::release_index`] can add more.
    #[must_use]
    pub fn document_names(&self) -> Option<Vec<&'static str>> {
        match self.documents {
            Documents::Listed(list) => Some(list.iter().map(|document| document.path).collect()),
            Documents::AlpineReleases | Documents::Nvd(_) => None,
            Documents::Pages(
                Paging::Nvd { path } | Paging::Bodhi { path } | Paging::GitHub { path, .. },
            )
            | Documents::Pointer(path) => Some(vec![path]),
            Documents::CsafArchive(_) => Some(vec![ARCHIVE_LATEST, CONTENT_SETS]),
            Documents::Repositories(list) => Some(list.iter().map(|one| one.path).collect()),
        }
    }

    /// Returns a second base URL. For NVD, it is the location of the feed files, for Red Hat that of
    /// [`CONTENT_SETS`], and for Amazon that of [`AMAZON_2027`]. For a feed with one document, it is a fallback or has the [`Source::successor`].
    #[must_use]
    pub fn second_base_url(&self) -> Option<&'static str> {
        match self.name {
            "nvd" => Some("https://nvd.nist.gov"),
            "rhel" => Some("https://security.access.redhat.com/data/metrics"),
            "amazon" => Some("https://cdn-al2027.amazonlinux.com"),
            // CISA's own mirror, for networks that www.cisa.gov blocks.
            "kev" => Some("https://raw.githubusercontent.com/cisagov/kev-data/main"),
            // The former host, which existing mirrors still use in their paths.
            "epss" => Some("https://epss.cyentia.com"),
            "wolfi" | "chainguard" => Some("https://advisories.cgr.dev"),
            _ => None,
        }
    }

    /// Returns the document that replaces the feed's only document when that stops changing.
    #[must_use]
    pub fn successor(&self) -> Option<&'static str> {
        matches!(self.name, "wolfi" | "chainguard").then_some(CHAINGUARD_ARCHIVE)
    }

    /// Returns true if the upstream requires a token. The feed is disabled until one is configured.
    #[must_use]
    pub const fn needs_token(&self) -> bool {
        matches!(self.format, Format::GitHub | Format::Wordfence)
    }

    /// Returns true if the binary has its own copy of the feed's data. The feed is then never
    /// reported as missing.
    #[must_use]
    pub fn has_fallback(name: &str) -> bool {
        name == crate::trusted_root::FEED
    }

    /// Returns the feed whose rows for a vulnerability this feed can retract.
    #[must_use]
    pub fn replaces(&self) -> Option<&'static str> {
        matches!(self.format, Format::NvdOverrides).then_some("nvd")
    }

    /// Returns true if `document` fully covers `scope`, provided that it has rows for it. For
    /// example, a Maven archive that mentions one PyPI package does not cover PyPI.
    #[must_use]
    pub fn is_complete_for(&self, document: &str, scope: &Scope) -> bool {
        match scope {
            Scope::Distro { .. } => {
                document != AMAZON_EXTRAS && self.ecosystem_of(document).is_none()
            }
            Scope::Ecosystem { name } => {
                self.format == Format::GitHub
                    || document == CONTENT_SETS
                    || self.ecosystem_of(document) == Some(name)
            }
            Scope::Cpe => {
                self.format == Format::Nvd && ![NVD_LOOKUPS, NVD_EXPLOITED].contains(&document)
            }
        }
    }

    /// Returns the language ecosystem that `document` fully covers.
    #[must_use]
    pub fn ecosystem_of(&self, document: &str) -> Option<&'static str> {
        match self.documents {
            Documents::Listed(list) => list.iter().find(|d| d.path == document)?.ecosystem,
            Documents::AlpineReleases
            | Documents::Pages(_)
            | Documents::Nvd(_)
            | Documents::CsafArchive(_)
            | Documents::Pointer(_)
            | Documents::Repositories(_) => None,
        }
    }

    /// Returns true if the archive member at `path` is one of the document's OSV records.
    pub(crate) fn reads_member(&self, document: &str, path: &str) -> bool {
        let name = path.rsplit('/').next().unwrap_or_default();
        match (self.name, document) {
            // `govulndb` reads these records from their original source.
            ("osv", GO_ADVISORIES) => !name.starts_with("GO-"),
            // A local directory is packed without the archive's top directories.
            ("bitnami", _) => {
                name.starts_with("BIT-") || !path.contains('/') || path.contains("data/")
            }
            _ => name.starts_with(self.prefix_of(document).unwrap_or_default()),
        }
    }

    /// Returns the ID prefix of the relevant records, if `document` may also contain others.
    fn prefix_of(&self, document: &str) -> Option<&'static str> {
        let Documents::Listed(list) = self.documents else { return None };
        match list.iter().find(|listed| listed.path == document)?.updates {
            Updates::ByPrefix { prefix, .. } => Some(prefix),
            Updates::Whole | Updates::ModifiedIds => None,
        }
    }

    /// Returns the release that a repository's errata apply to.
    #[must_use]
    pub fn release_of(&self, document: &str) -> Option<&'static str> {
        let Documents::Repositories(list) = self.documents else { return None };
        list.iter().find(|repository| repository.path == document).map(|found| found.release)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn released_feeds_keep_their_positions() {
        for (index, name) in [(15, "sles"), (16, "opensuse"), (31, "eol"), (33, "npms")] {
            assert_eq!(SOURCES[index].name, name, "a new driver comes last");
        }
    }

    #[test]
    fn names_are_unique_and_paths_stay_below_the_base() {
        let names: BTreeSet<&str> = SOURCES.iter().map(|source| source.name).collect();
        assert_eq!(names.len(), SOURCES.len());
        for source in SOURCES {
            assert!(source.base_url.starts_with("https://"), "{}", source.name);
            assert!(!source.base_url.ends_with('/'), "{}", source.name);
            let Documents::Listed(list) = source.documents else { continue };
            for document in list {
                assert!(!document.path.starts_with('/') && !document.path.contains(".."));
            }
        }
        assert_eq!(Source::named("govulndb").unwrap().ecosystem_of("vulndb.zip"), Some("go"));
    }
}
