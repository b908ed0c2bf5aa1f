//! Determines which documents are needed to match the packages of a scope.

use super::{
    ALPINE_RATINGS, AMAZON_EXTRAS, CONTENT_SETS, Dialect, Documents, Format, GO_ADVISORIES, Source,
};
use kedge_artifact::advisory::Scope;

/// Feeds whose name differs from their distribution IDs.
const DISTRIBUTIONS: [(&str, &[&str]); 7] = [
    ("dhi", &["dhi-alpine", "dhi-debian"]),
    ("rhel", &["rhel", "hummingbird"]),
    ("alpine-rejections", &["alpine"]),
    ("debian-advisories", &["debian"]),
    ("alma", &["almalinux"]),
    ("sles", &["sles", "sle-micro"]),
    ("opensuse", &["opensuse-leap", "opensuse-tumbleweed"]),
];

impl Source {
    /// Returns true if matching in `scope` reads the document. An empty name stands for any document.
    #[must_use]
    pub fn is_used_for(&self, document: &str, scope: &Scope) -> bool {
        match scope {
            Scope::Cpe => {
                matches!(self.format, Format::Nvd | Format::NvdOverrides)
                    || self.name == "osv" && (document.is_empty() || document.starts_with("PSF/"))
            }
            Scope::Ecosystem { name } if self.format == Format::TrustedRoot => name == self.name,
            Scope::Ecosystem { name } => {
                let Documents::Listed(list) = self.documents else { return false };
                let mut listed =
                    list.iter().filter(|it| document.is_empty() || it.path == document);
                listed.any(|it| match it.ecosystem {
                    Some(ecosystem) => ecosystem == name,
                    None if it.path == GO_ADVISORIES => name == "go",
                    None => name == "packagist" && it.path.starts_with("Packagist"),
                })
            }
            Scope::Distro { id, .. } if self.format == Format::NvdOverrides => id == "alpine",
            Scope::Distro { id, .. } if self.name == "osv" => {
                id == "alpine" && matches!(document, "" | ALPINE_RATINGS)
            }
            Scope::Distro { id, version, .. } => {
                let named = DISTRIBUTIONS.iter().find(|(name, _)| *name == self.name);
                named.map_or(self.name == id, |(_, ids)| ids.contains(&id.as_str()))
                    && (document.is_empty() || self.has_release(document, id, version))
            }
        }
    }

    /// Returns true if `scope` is not covered without the document.
    #[must_use]
    pub fn is_required_for(&self, document: &str, scope: &Scope) -> bool {
        let is_supplement = match scope {
            Scope::Cpe => self.format != Format::Nvd,
            Scope::Ecosystem { .. } if document.is_empty() => self.supplements(document, scope),
            Scope::Ecosystem { .. } => self.ecosystem_of(document).is_none(),
            Scope::Distro { .. } => {
                matches!(
                    self.format,
                    Format::Rejections | Format::DebianAdvisories | Format::NvdOverrides
                ) || matches!(document, AMAZON_EXTRAS | CONTENT_SETS)
                    || super::is_alpine_community(document)
                    || self.name == "osv"
            }
        };
        !is_supplement && !Self::has_fallback(self.name) && self.is_used_for(document, scope)
    }

    /// Returns true if `scope` is covered without the document, but would lack some findings.
    #[must_use]
    pub fn supplements(&self, document: &str, scope: &Scope) -> bool {
        let adds_findings = match scope {
            Scope::Cpe => self.format == Format::NvdOverrides,
            Scope::Ecosystem { name } => self.name == "osv" && name == "go",
            Scope::Distro { .. } => {
                document == AMAZON_EXTRAS || super::is_alpine_community(document)
            }
        };
        adds_findings && self.is_used_for(document, scope)
    }

    /// Returns true if other feeds give a result without this one, which would then lack findings or
    /// gaps. The absence of any other feed shows as a scope without data.
    #[must_use]
    pub const fn completes_other_feeds(&self) -> bool {
        matches!(
            self.format,
            Format::Nvd
                | Format::NvdOverrides
                | Format::Kev
                | Format::EndOfLife
                | Format::RedHatVex
                | Format::DebianTracker
        )
    }

    /// Returns true if the upstream always has the document, although a mirror may omit it.
    /// A 404 from the upstream is then a failure.
    #[must_use]
    pub fn is_always_published(&self, document: &str) -> bool {
        super::is_alpine_community(document)
            || self.is_table()
            || matches!(self.format, Format::Nvd | Format::NvdOverrides)
                && !document.starts_with(super::NVD_FILES)
            || matches!(document, GO_ADVISORIES | ALPINE_RATINGS | AMAZON_EXTRAS | CONTENT_SETS)
    }

    /// Returns true for the tables that every scan uses: KEV, EPSS and end-of-life dates.
    #[must_use]
    pub const fn is_table(&self) -> bool {
        matches!(self.format, Format::Kev | Format::Epss | Format::EndOfLife)
    }

    /// Returns the language ecosystems that the feed has documents for. The records in these
    /// documents also provide severity ratings for findings in other scopes, and may name packages
    /// of several ecosystems.
    pub fn ecosystems(&self) -> impl Iterator<Item = Scope> {
        let documents = if let Documents::Listed(list) = self.documents { list } else { &[] };
        documents.iter().filter_map(|it| Some(Scope::Ecosystem { name: it.ecosystem?.into() }))
    }

    /// Returns true if the documents are gigabytes in size and take minutes to parse.
    #[must_use]
    pub const fn is_large(&self) -> bool {
        matches!(
            self.format,
            Format::Ubuntu | Format::RedHatVex | Format::Oval(Dialect::Suse | Dialect::Oracle)
        )
    }

    fn has_release(&self, document: &str, id: &str, version: &str) -> bool {
        if let Some(release) = super::single_release(document) {
            return id == self.name && release == super::single::covering_release(id, version);
        }

        let major = version.split('.').next().unwrap_or(version);
        match id {
            "alpine" if self.documents == Documents::AlpineReleases => {
                document.trim_start_matches('v').split('/').next() == Some(version)
            }
            "sles" => document.contains(&format!(".server.{major}.")),
            "sle-micro" => document.contains(&format!(".micro.{major}.")),
            "opensuse-leap" => document.contains(&format!(".leap.{version}.")),
            "opensuse-tumbleweed" => document.contains(".tumbleweed."),
            "photon" | "azurelinux" => self.major_of(document) == Some(major),
            _ => self.release_of(document).is_none_or(|release| release == version),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SOURCES;

    fn distro(id: &str, version: &str) -> Scope {
        Scope::Distro { id: id.into(), version: version.into(), channel: String::new() }
    }

    fn used(scope: &Scope) -> Vec<String> {
        let mut found = Vec::new();
        for source in SOURCES {
            let alpine = vec!["v3.2/main.json", "v3.20/main.json", "edge/main.json"];
            let unlisted = if source.name == "alpine" { alpine } else { vec![""] };
            for document in source.document_names().unwrap_or(unlisted) {
                let mark = if source.is_required_for(document, scope) { "!" } else { "" };
                let name = format!("{mark}{} {document}", source.name);
                found.extend(source.is_used_for(document, scope).then_some(name));
            }
        }
        found
    }

    #[test]
    fn a_scope_uses_only_its_own_documents() {
        assert_eq!(
            used(&distro("alpine", "3.2")),
            [
                "osv Alpine/all.zip",
                "!alpine v3.2/main.json",
                "alpine-rejections main.yaml",
                "alpine-rejections community.yaml",
                "nvd-overrides archive/refs/heads/main.tar.gz"
            ]
        );
        assert_eq!(
            used(&distro("sles", "15.6")),
            ["!sles suse.linux.enterprise.server.15.xml.bz2"]
        );
        assert_eq!(used(&distro("photon", "4.0")), ["!photon cve_data_photon4.0.json"]);
        assert_eq!(
            used(&distro("amazon", "2")),
            ["!amazon 2/core/latest/x86_64/mirror.list", "amazon 2/extras-catalog.json"]
        );
        assert_eq!(
            used(&Scope::Ecosystem { name: "go".into() }),
            ["osv Go/all.zip", "!govulndb vulndb.zip"]
        );
        assert_eq!(used(&Scope::Ecosystem { name: "pypi".into() }), ["!osv PyPI/all.zip"]);
        assert_eq!(
            used(&Scope::Cpe),
            ["osv PSF/all.zip", "!nvd ", "nvd-overrides archive/refs/heads/main.tar.gz"]
        );
    }
}
