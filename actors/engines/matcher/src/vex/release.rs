//! The release of a distribution in a package URL, which each tool spells differently.

use kedge_artifact::distro::Distro;
use packageurl::PackageUrl;

use crate::distro::release_of_codename;

/// A distribution and its release; either is empty when unknown.
#[derive(Debug, Clone, Default)]
pub(super) struct Release {
    name: String,
    version: String,
}

impl Release {
    /// Parses `distro=debian-12.5`, `distro=3.22.1` (Trivy), `distro=bookworm`, or Docker Scout's
    /// `os_name`, `os_version` and `os_distro`. Missing parts default to the `distro` argument.
    pub(super) fn of(purl: &PackageUrl<'_>, distro: Option<&Distro>) -> Self {
        let qualifier = |key: &str| purl.qualifiers().get(key).map_or("", |value| value.as_ref());
        // Trivy appends a name: `amazon-2 (Karoo)`.
        let stated = qualifier("distro").split_whitespace().next().unwrap_or_default();
        let is_name = purl.namespace().is_some_and(|it| canonical(it) == canonical(stated));
        let (name, version) = match stated.rsplit_once('-') {
            _ if is_name => (stated, ""),
            Some(both) => both,
            None => (qualifier("os_name"), stated),
        };
        let first = |texts: &[&str]| {
            texts.iter().find(|text| !text.is_empty()).map(|text| text.to_ascii_lowercase())
        };
        let (id, number, codename) =
            distro.map_or(("", "", ""), |it| (&*it.id, &*it.version_id, &*it.codename));
        let versions = [version, qualifier("os_version"), qualifier("os_distro"), number, codename];
        let version = first(&versions).unwrap_or_default();
        Self {
            name: canonical(&first(&[name, id]).unwrap_or_default()).to_owned(),
            version: release_of_codename(&version).map_or(version, str::to_owned),
        }
    }

    /// Returns false if the two are known to differ. `12` agrees with its point release `12.5`.
    pub(super) fn agrees(&self, other: &Self) -> bool {
        let extends = |a: &str, b: &str| {
            b.is_empty() || a.strip_prefix(b).is_some_and(|it| it.is_empty() || it.starts_with('.'))
        };
        (self.name.is_empty() || other.name.is_empty() || self.name == other.name)
            && (extends(&self.version, &other.version) || extends(&other.version, &self.version))
    }
}

/// Maps other tools' distribution names to the os-release ID.
pub(super) fn canonical(name: &str) -> &str {
    match name {
        "redhat" | "redhatlinux" => "rhel",
        "alma" => "almalinux",
        "rockylinux" => "rocky",
        "amazon" | "amazonlinux" => "amzn",
        "oracle" | "oraclelinux" => "ol",
        "cbl-mariner" => "mariner",
        "opensuse.leap" => "opensuse-leap",
        other => other,
    }
}
