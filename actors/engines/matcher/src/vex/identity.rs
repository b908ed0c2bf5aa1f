//! Compares package URLs as VEX products.

use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Package, PackageKind};
use kedge_version::Scheme;
use packageurl::PackageUrl;

use super::release::{self, Release};
use crate::matchers::kinds;
use crate::row::canonical;

/// A parsed package URL.
#[derive(Debug)]
pub(super) struct Identity {
    purl: PackageUrl<'static>,
    kind: Option<PackageKind>,
    release: Release,
}

impl Identity {
    /// Returns `None` for text that is not a package URL, such as a CPE or web address.
    pub(super) fn parse(text: &str) -> Option<Self> {
        if !text.starts_with("pkg:") {
            return None;
        }
        let purl: PackageUrl<'static> = text.parse().ok()?;
        let kind = PackageKind::of_purl_type(purl.ty());
        Some(Self { release: Release::of(&purl, None), purl, kind })
    }

    /// Returns the identities of a package and of its source package, which distributions'
    /// statements refer to.
    pub(super) fn of(package: &Package, distro: Option<&Distro>) -> Vec<Self> {
        let Some(mut own) = Self::parse(&package.purl) else { return Vec::new() };
        own.release = Release::of(&own.purl, distro.filter(|_| package.kind.is_os()));
        let source = package.source.as_ref().and_then(|source| {
            let mut purl = PackageUrl::new(own.purl.ty().to_owned(), source.name.clone()).ok()?;
            if let Some(namespace) = own.purl.namespace() {
                purl.with_namespace(namespace.to_owned()).ok()?;
            }
            let version = source.version.as_deref().or(own.purl.version());
            purl.with_version(version?.to_owned()).ok()?;
            for (key, value) in own.purl.qualifiers() {
                let value = if key == "arch" { SOURCE.into() } else { value.to_string() };
                purl.add_qualifier(key.to_string(), value).ok()?;
            }
            Some(Self { purl, kind: own.kind, release: own.release.clone() })
        });
        [Some(own), source].into_iter().flatten().collect()
    }

    /// Returns the digest in an image's package URL.
    pub(super) fn digest(&self) -> Option<&str> {
        let is_image = matches!(self.purl.ty(), "oci" | "docker");
        self.purl.version().filter(|version| is_image && version.starts_with("sha256:"))
    }

    /// Returns the last segment of an image's repository.
    pub(super) fn short_name(&self) -> Option<&str> {
        self.purl.name().rsplit('/').next()
    }

    /// Returns the tag in an image's package URL.
    pub(super) fn tag(&self) -> Option<&str> {
        let version = self.purl.version().filter(|_| self.digest().is_none());
        version.or_else(|| self.purl.qualifiers().get("tag").map(AsRef::as_ref))
    }

    /// Returns false if an image's package URL names another architecture.
    pub(super) fn runs_on(&self, actual: &str) -> bool {
        let qualifier = |key| self.purl.qualifiers().get(key).map(AsRef::<str>::as_ref);
        let named = qualifier("arch").or_else(|| qualifier("platform")?.split('/').nth(1));
        named.is_none_or(|named| architecture(named) == architecture(actual))
    }

    /// Returns true if a statement about `self` applies to `other`. Omitted parts match anything,
    /// so a statement without a version covers all versions.
    pub(super) fn covers(&self, other: &Self) -> bool {
        let (own, other_purl) = (&self.purl, &other.purl);
        // An OS package's namespace is the distribution, which some tools omit. A language
        // package's namespace is part of its name.
        let of_distro = self.kind.is_some_and(PackageKind::is_os);
        let namespaces = match (own.namespace(), other_purl.namespace()) {
            (None, _) if of_distro => true,
            (Some(a), Some(b)) if of_distro => release::canonical(a) == release::canonical(b),
            (a, b) => a == b,
        };
        let version = match (own.version(), other_purl.version()) {
            (None | Some(""), _) => true,
            (Some(_), None) => false,
            (Some(version), Some(installed)) => {
                let (epoch, version) = self.split_epoch(version);
                let (installed_epoch, installed) = other.split_epoch(installed);
                // Package URLs of RPM packages often omit the epoch.
                let is_omitted = epoch.is_none() && self.kind == Some(PackageKind::Rpm);
                (is_omitted || epoch.unwrap_or("0") == installed_epoch.unwrap_or("0"))
                    && self.is_same_version(version, installed)
            }
        };
        let qualifiers = own.qualifiers().iter().all(|(key, value)| {
            let theirs = other_purl.qualifiers().get(key);
            // Grype used to require an image's repository without the name.
            let with_name = || format!("{}/{}", value.trim_end_matches('/'), own.name());
            theirs.is_none_or(|theirs| {
                is_same_value(key, value, theirs)
                    || own.ty() == "oci"
                        && key == "repository_url"
                        && place(&with_name()) == place(theirs)
            })
        });
        own.ty() == other_purl.ty()
            && own.name() == other_purl.name()
            && namespaces
            && version
            && qualifiers
            && self.release.agrees(&other.release)
            && own.subpath().is_none_or(|path| other_purl.subpath() == Some(path))
    }

    /// Splits off the epoch, which is in the version or in the qualifier that Trivy writes.
    fn split_epoch<'a>(&'a self, version: &'a str) -> (Option<&'a str>, &'a str) {
        if !matches!(self.kind, Some(PackageKind::Deb | PackageKind::Rpm)) {
            return (None, version);
        }
        match version.split_once(':') {
            Some((epoch, rest)) => (Some(epoch), rest),
            None => (self.purl.qualifiers().get("epoch").map(AsRef::as_ref), version),
        }
    }

    fn is_same_version(&self, version: &str, installed: &str) -> bool {
        let scheme = self.kind.map_or(Scheme::Fuzzy, kinds::scheme_of);
        version == installed
            || (scheme != Scheme::Fuzzy
                && scheme.compare(version, installed).is_ok_and(std::cmp::Ordering::is_eq))
    }
}

/// The architecture of source packages. RPM calls it `src`.
const SOURCE: &str = "source";

fn is_same_value(key: &str, a: &str, b: &str) -> bool {
    match key {
        "arch" => architecture(a) == architecture(b),
        // Compared as a `Release`.
        "distro" | "os_name" | "os_version" | "os_distro" => true,
        "repository_url" => place(a) == place(b),
        _ => a == b,
    }
}

fn architecture(word: &str) -> &str {
    if word == "src" { SOURCE } else { canonical(word) }
}

/// Normalizes a repository URL, including Docker Hub's aliases.
fn place(url: &str) -> String {
    let url = url.trim_start_matches("https://").trim_start_matches("http://");
    let url = url.trim_end_matches('/');
    let (host, path) = url.split_once('/').unwrap_or((url, ""));
    let host = match host {
        "index.docker.io" | "registry-1.docker.io" | "hub.docker.com" => "docker.io",
        host => host,
    };
    format!("{host}/{path}")
}
