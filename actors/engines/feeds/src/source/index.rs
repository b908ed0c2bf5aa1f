//! Discovers the releases of a feed. The built-in document list is used for sources without an
//! index, and discovered documents follow the same naming pattern.

use super::{Dialect, Format, Source};
use crate::limits;
use serde::Deserialize;
use std::collections::BTreeSet;

/// Where an upstream lists its releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReleaseIndex {
    /// The directory listing of the base URL.
    Directory,
    /// A JSON file at this path with the releases as `branches`.
    Branches(&'static str),
    /// No list exists, but each release has the next major number.
    NextMajor,
}

/// The documents of one product: `PREFIX`, a release, `SUFFIX`.
struct Series {
    feed: &'static str,
    prefix: &'static str,
    suffix: &'static str,
    /// The oldest release to fetch. Other releases must have the same number of components: SUSE
    /// also publishes minor releases separately, but the major release's document includes them.
    first: &'static [u32],
}

const fn suse(feed: &'static str, prefix: &'static str, first: &'static [u32]) -> Series {
    Series { feed, prefix, suffix: ".xml.bz2", first }
}

const SERIES: [Series; 6] = [
    suse("sles", "suse.linux.enterprise.server.", &[11]),
    suse("sles", "suse.linux.enterprise.micro.", &[5]),
    suse("sles", "suse.linux.micro.", &[6]),
    suse("opensuse", "opensuse.leap.", &[15, 4]),
    Series { feed: "photon", prefix: "cve_data_photon", suffix: ".json", first: &[1, 0] },
    Series { feed: "azurelinux", prefix: "azurelinux-", suffix: "-oval.xml", first: &[3, 0] },
];

impl Series {
    fn document(&self, release: &str) -> Option<String> {
        let number = |part: &str| part.parse().ok().filter(|it: &u32| it.to_string() == part);
        let numbers: Vec<u32> = release.split('.').map(number).collect::<Option<_>>()?;
        let is_fetched = numbers.len() == self.first.len() && numbers.as_slice() >= self.first;
        is_fetched.then(|| format!("{}{release}{}", self.prefix, self.suffix))
    }
}

#[derive(Deserialize)]
struct Branches {
    branches: Vec<String>,
}

impl Source {
    /// Returns where the upstream lists releases beyond [`Source::document_names`].
    #[must_use]
    pub fn release_index(&self) -> Option<ReleaseIndex> {
        match self.name {
            "sles" | "opensuse" => Some(ReleaseIndex::Directory),
            "photon" => Some(ReleaseIndex::Branches("photon_versions.json")),
            "azurelinux" => Some(ReleaseIndex::NextMajor),
            _ => None,
        }
    }

    /// Returns the sorted documents that the feed's index lists.
    ///
    /// # Errors
    /// Fails if the index is malformed or lists more than [`limits::INDEX_RELEASES`] releases.
    pub fn indexed_documents(&self, index: &str) -> Result<BTreeSet<String>, String> {
        let documents: BTreeSet<String> = match self.release_index() {
            Some(ReleaseIndex::Directory) => {
                let files = index.split(|c: char| !c.is_ascii_alphanumeric() && !".-_".contains(c));
                files.filter_map(|file| self.document_of_file(file)).collect()
            }
            Some(ReleaseIndex::Branches(_)) => {
                let Branches { branches } = serde_json::from_str(index)
                    .map_err(|error| format!("is not the expected JSON: {error}"))?;
                branches.iter().filter_map(|branch| self.document_of_release(branch)).collect()
            }
            Some(ReleaseIndex::NextMajor) | None => BTreeSet::new(),
        };
        if documents.len() > limits::INDEX_RELEASES {
            return Err(format!("lists too many releases (limit: {})", limits::INDEX_RELEASES));
        }
        Ok(documents)
    }

    /// Returns the document of a release such as `4.0`.
    #[must_use]
    pub fn document_of_release(&self, release: &str) -> Option<String> {
        self.series().find_map(|series| series.document(release))
    }

    /// Returns the variants of a SUSE document that also list unfixed vulnerabilities
    /// (<https://www.suse.com/support/security/oval/>): the product's own, then the one for all
    /// products of the release. gzip is preferred, because decompressing bzip2 takes several times
    /// as long as parsing.
    #[must_use]
    pub fn fuller_documents(&self, document: &str) -> Vec<String> {
        let Some((stem, _)) = document.split_once(".xml") else { return Vec::new() };
        if self.format != Format::Oval(Dialect::Suse) || stem.ends_with("-affected") {
            return Vec::new();
        }

        let mut documents = vec![format!("{stem}-affected.xml.gz")];
        if let Some(major) = stem.strip_prefix("suse.linux.enterprise.server.") {
            documents.push(format!("suse.linux.enterprise.{major}-affected.xml.gz"));
        }
        documents
    }

    /// Returns the variant with unfixed vulnerabilities that a mirror lacks, if a document was read
    /// from `location` without them.
    #[must_use]
    pub fn omitted_variant(&self, document: &str, location: &str) -> Option<String> {
        let fuller = self.fuller_documents(document).into_iter().next()?;
        let is_best = location.contains("-affected.xml") || location.starts_with(self.base_url);
        (!is_best).then_some(fuller)
    }

    /// Returns the major release in the name of a document.
    pub(super) fn major_of<'a>(&self, document: &'a str) -> Option<&'a str> {
        self.series().find_map(|series| document.strip_prefix(series.prefix)?.split('.').next())
    }

    fn series(&self) -> impl Iterator<Item = &'static Series> {
        SERIES.iter().filter(|series| series.feed == self.name)
    }

    /// Returns the document that a listed file belongs to. SUSE lists each document in several
    /// variants and compression formats.
    fn document_of_file(&self, file: &str) -> Option<String> {
        let stem = file.split_once(".xml")?.0.trim_end_matches("-affected");
        let mut compiled = self.document_names().unwrap_or_default().into_iter();
        let compiled = compiled.find(|name| name.strip_suffix(".xml.bz2") == Some(stem));
        let numbered = |series: &Series| series.document(stem.strip_prefix(series.prefix)?);
        compiled.map(str::to_owned).or_else(|| self.series().find_map(numbered))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn documents(feed: &str, index: &str) -> Result<Vec<String>, String> {
        Source::named(feed).unwrap().indexed_documents(index).map(Vec::from_iter)
    }

    #[test]
    fn suse_listing_gives_one_document_for_each_release() {
        let files = [
            "opensuse.leap.15.2.xml.gz",
            "opensuse.leap.16.2-affected.xml.bz2",
            "opensuse.leap.16.2.xml",
            "opensuse.leap.16.3-patch.xml.gz",
            "opensuse.leap.micro.5.2.xml.gz",
            "suse.linux.enterprise.server.10.xml.gz",
            "suse.linux.enterprise.server.15-sp6.xml.gz",
            "suse.linux.enterprise.server.17.xml.gz",
            "suse.linux.micro.6-affected.xml.gz",
            "suse.linux.micro.6.0.xml.bz2",
        ];
        let listing = files.map(|file| format!("<a href=\"{file}\">{file}</a>  3M\n")).concat();
        assert_eq!(documents("opensuse", &listing).unwrap(), ["opensuse.leap.16.2.xml.bz2"]);
        assert_eq!(
            documents("sles", &listing).unwrap(),
            ["suse.linux.enterprise.server.17.xml.bz2", "suse.linux.micro.6.xml.bz2"]
        );
        let many = (0..=limits::INDEX_RELEASES).map(|it| format!("opensuse.leap.16.{it}.xml "));
        let error = documents("opensuse", &many.collect::<String>()).unwrap_err();
        assert!(error.contains("too many releases (limit: 50)"), "{error}");
    }

    #[test]
    fn photon_branches_must_be_release_numbers() {
        let index = r#"{"branches": ["5.0", "6.0", "dev", "../7.0", "+8.0"]}"#;
        assert_eq!(
            documents("photon", index).unwrap(),
            ["cve_data_photon5.0.json", "cve_data_photon6.0.json"]
        );
        assert!(documents("photon", "<html>").is_err());
    }

    #[test]
    fn compiled_documents_keep_their_names() {
        for feed in ["sles", "opensuse"] {
            let mut names = Source::named(feed).unwrap().document_names().unwrap();
            names.sort_unstable();
            assert_eq!(documents(feed, &names.join(" ").replace(".bz2", ".gz")).unwrap(), names);
        }
    }
}
