//! Resolves the product IDs of a CSAF document to packages and releases.

use super::{Id, IdMap};
use crate::skips::OTHER_PRODUCT;
use crate::{limits, record, text};
use kedge_artifact::advisory::{Level, Scope};
use kedge_artifact::rpm_module::{UNKNOWN_STREAM, is_modular};
use kedge_products::red_hat::Stream;
use serde::Deserialize;
use std::borrow::Cow;

/// Maximum depth of relationships to follow, as in a package in a module in a platform.
const STEPS: usize = 4;

#[derive(Deserialize, Default)]
pub(super) struct Tree<'a> {
    #[serde(borrow, default)]
    branches: Vec<Branch<'a>>,
    #[serde(borrow, default)]
    relationships: Vec<Relationship<'a>>,
}

#[derive(Deserialize)]
struct Branch<'a> {
    #[serde(borrow, default)]
    branches: Vec<Branch<'a>>,
    #[serde(borrow)]
    product: Option<Product<'a>>,
}

#[derive(Deserialize)]
struct Product<'a> {
    #[serde(borrow)]
    product_id: Id<'a>,
    #[serde(borrow)]
    product_identification_helper: Option<Helper<'a>>,
}

#[derive(Deserialize)]
struct Helper<'a> {
    #[serde(borrow)]
    cpe: Option<Id<'a>>,
    #[serde(borrow)]
    purl: Option<Id<'a>>,
}

#[derive(Deserialize)]
struct Relationship<'a> {
    #[serde(borrow)]
    full_product_name: FullProductName<'a>,
    #[serde(borrow)]
    product_reference: Id<'a>,
    #[serde(borrow)]
    relates_to_product_reference: Id<'a>,
}

#[derive(Deserialize)]
struct FullProductName<'a> {
    #[serde(borrow)]
    product_id: Id<'a>,
}

/// An RPM package.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Package<'a> {
    pub(super) name: Cow<'a, str>,
    /// `None` if the package URL has no architecture.
    pub(super) level: Option<Level>,
    /// Includes the epoch. Empty if the statement applies to all versions.
    pub(super) version: String,
    /// `name:stream`, [`UNKNOWN_STREAM`], or empty for a non-modular package.
    pub(super) module: String,
    /// Set if the product is a whole module, which stands for the source package of the same name.
    pub(super) module_version: Option<u64>,
    /// Set only for builds that are numbered differently from other builds of the same fix.
    pub(super) architecture: String,
}

pub(super) enum Platform {
    Release(Scope),
    Layered(Scope),
}

enum ResolvedProduct<'a> {
    Platform(Platform),
    Package(Package<'a>),
    /// Another platform, or a component that is not installed as a system package.
    Other,
}

/// The products of one document.
pub(super) struct Products<'a> {
    known: IdMap<&'a str, ResolvedProduct<'a>>,
    parts: IdMap<&'a str, (&'a str, &'a str)>,
}

impl<'a> Products<'a> {
    pub(super) fn new(tree: &'a Tree<'a>) -> Self {
        let mut known = IdMap::default();
        let mut waiting: Vec<&Branch<'_>> = tree.branches.iter().collect();
        while let Some(branch) = waiting.pop() {
            waiting.extend(&branch.branches);
            let Some(product) = &branch.product else { continue };
            let helper = product.product_identification_helper.as_ref();
            if let Some(resolved) = helper.and_then(Helper::resolve) {
                known.insert(product.product_id.0.as_ref(), resolved);
            }
        }
        let part = |relationship: &'a Relationship<'a>| {
            let whole = relationship.full_product_name.product_id.0.as_ref();
            let (part, of) =
                (&relationship.product_reference.0, &relationship.relates_to_product_reference.0);
            (whole, (part.as_ref(), of.as_ref()))
        };
        Self { known, parts: tree.relationships.iter().map(part).collect() }
    }

    /// Returns the platform and package for a product ID, or the reason to skip the product.
    pub(super) fn find(&self, id: &str) -> Result<(&Platform, &Package<'a>), &'static str> {
        const UNKNOWN: &str = "unknown_product";

        let (part, mut whole) = self.parts.get(id).copied().unwrap_or((id, id));
        for _ in 0..STEPS {
            let Some((_, outer)) = self.parts.get(whole) else { break };
            whole = outer;
        }

        let ResolvedProduct::Platform(platform) = self.known.get(whole).ok_or(UNKNOWN)? else {
            return Err(OTHER_PRODUCT);
        };
        match (platform, self.known.get(part)) {
            (_, Some(ResolvedProduct::Package(package))) => Ok((platform, package)),
            (Platform::Release(_), None) => Err(UNKNOWN),
            // The Java libraries of a product often have no package URL.
            (Platform::Layered(_), None) | (_, Some(_)) => Err(OTHER_PRODUCT),
        }
    }
}

impl Helper<'_> {
    /// Returns `None` if the identifier has an unknown form.
    fn resolve(&self) -> Option<ResolvedProduct<'_>> {
        let cpe = self.cpe.as_ref().map_or("", |cpe| &cpe.0);
        let purl = self.purl.as_ref().map_or("", |purl| &purl.0);
        if let Some(scope) = release(cpe) {
            return Some(ResolvedProduct::Platform(Platform::Release(scope)));
        }
        if let Some(stream) = Stream::of_cpe(cpe) {
            let scope = Scope::of_label(&stream.label());
            return Some(ResolvedProduct::Platform(Platform::Layered(scope)));
        }

        // Nearly half of the packages are for debugging.
        let path = purl.split(['@', '?']).next().unwrap_or_default();
        if path.ends_with("-debuginfo") || path.ends_with("-debugsource") {
            return Some(ResolvedProduct::Other);
        }
        if let Some(package) = package(purl) {
            return Some(ResolvedProduct::Package(package));
        }

        let is_other = cpe.starts_with("cpe:/")
            || purl.starts_with("pkg:")
                && (!purl.starts_with("pkg:rpm/") || purl.contains("flatpak"));
        is_other.then_some(ResolvedProduct::Other)
    }
}

/// Returns the release or support stream for a CPE such as
/// `cpe:/o:redhat:enterprise_linux:9::baseos`, `cpe:/a:redhat:rhel_eus:9.2::appstream` or
/// `cpe:/o:redhat:enterprise_linux_eus:10.0`. The main line of a major release is one scope for all
/// minor releases.
fn release(cpe: &str) -> Option<Scope> {
    let mut words = cpe.split(':').skip(2);
    let (vendor, product, version) = (words.next()?, words.next()?, words.next()?);
    if (vendor, product) == ("redhat", "hummingbird") {
        return Some(record::distro("hummingbird", "rolling", ""));
    }

    let major = version.split('.').next().unwrap_or(version);
    // Releases 3 and 4 predate module labels, source packages and most of the data.
    let supported = major.parse::<u32>().is_ok_and(|major| major >= 5);
    if vendor != "redhat" || !supported || !record::is_release(version) {
        return None;
    }
    // Red Hat lists the fixes of Extras under their own CPE, but unfixed packages under RHEL's.
    if matches!(product, "enterprise_linux" | "rhel_extras_other") {
        return Some(record::distro("rhel", major, ""));
    }
    let stream = product.strip_prefix("rhel_").or(product.strip_prefix("enterprise_linux_"))?;
    let channel = match stream {
        "eus" | "aus" | "tus" | "e4s" | "els" => stream,
        "eus_long_life" => "eus-long-life",
        _ => return None,
    };
    Some(record::distro("rhel", version, channel))
}

/// The parts of a package URL. `PackageUrl` copies each part, which is too slow for this archive.
#[derive(Default)]
struct RpmUrl<'a> {
    name: Cow<'a, str>,
    version: Cow<'a, str>,
    architecture: Cow<'a, str>,
    epoch: Cow<'a, str>,
    module: Cow<'a, str>,
}

impl<'a> RpmUrl<'a> {
    /// Parses `pkg:rpm/redhat/NAME@VERSION?arch=…&epoch=…&rpmmod=NAME:STREAM:VERSION:CONTEXT`.
    fn parse(purl: &'a str) -> Option<Self> {
        let rest = purl.strip_prefix("pkg:rpm/redhat/")?.split('#').next()?;
        let (rest, qualifiers) = rest.split_once('?').unwrap_or((rest, ""));
        let (path, version) = rest.split_once('@').unwrap_or((rest, ""));
        let name = decode(path.rsplit('/').next()?)?;

        let mut url = Self { name, version: decode(version)?, ..Self::default() };
        for (key, value) in qualifiers.split('&').filter_map(|pair| pair.split_once('=')) {
            match key {
                "arch" => url.architecture = decode(value)?,
                "epoch" => url.epoch = decode(value)?,
                "rpmmod" => url.module = decode(value)?,
                _ => {}
            }
        }
        Some(url)
    }
}

fn decode(text: &str) -> Option<Cow<'_, str>> {
    if !text.contains('%') {
        return Some(Cow::Borrowed(text));
    }
    percent_encoding::percent_decode_str(text).decode_utf8().ok()
}

fn package(purl: &str) -> Option<Package<'_>> {
    let purl = RpmUrl::parse(purl)?;
    let mut module = String::new();
    let label = purl.module;
    // Satellite's packages have a build target such as `el8` in place of a module.
    let is_target = label.strip_prefix("el").is_some_and(|it| it.parse::<u8>().is_ok());
    if !label.is_empty() && !is_target {
        let mut words = label.split(':');
        let (name, stream) = (words.next()?, words.next()?);
        // Flatpaks are built as modules of this stream and are not system packages.
        if name.is_empty() || stream.is_empty() || stream == "flatpak" {
            return None;
        }
        module = format!("{name}:{stream}");
    }
    let version = match (purl.epoch.as_ref(), purl.version.as_ref()) {
        (_, "") => String::new(),
        ("", version) => ["0:", version].concat(),
        (epoch, version) => [epoch, ":", version].concat(),
    };
    let name = purl.name;
    let usable = text::is_word(&name, limits::NAME_CHARS) && version.len() <= limits::VERSION_CHARS;
    if !usable || version.chars().any(char::is_control) {
        return None;
    }
    let architecture = purl.architecture.as_ref();
    let mut level = match architecture {
        "" => None,
        "src" | "source" => Some(Level::Source),
        _ => Some(Level::Binary),
    };

    let build = module_build(&purl.version);
    if let Some((stream, _)) = build {
        module = format!("{name}:{stream}");
        level = Some(Level::Source);
    } else if module.is_empty() && is_modular(&version) {
        UNKNOWN_STREAM.clone_into(&mut module);
    }
    let module_version = build.map(|(_, version)| version);

    // "Alternative enterprise Linux": the same fix, with separate version numbers for one
    // architecture.
    let apart = version.contains(".ael") && level == Some(Level::Binary);
    let architecture = if apart { architecture.to_owned() } else { String::new() };
    Some(Package { name, level, version, module, module_version, architecture })
}

/// Returns the stream and version of a module build such as `3.9-8100020240826142629.d47b87a4`.
fn module_build(version: &str) -> Option<(&str, u64)> {
    let (stream, release) = version.rsplit_once('-')?;
    let (number, context) = release.split_once('.')?;

    // The number is a platform version followed by a timestamp with 14 digits.
    let is_build =
        number.len() > 14 && context.len() == 8 && context.bytes().all(|it| it.is_ascii_hexdigit());
    Some((stream, number.parse().ok().filter(|_| is_build)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn platforms_are_releases_and_streams() {
        let check = |cpe: &str, expect: Option<&str>| {
            assert_eq!(release(cpe).map(|scope| scope.label()).as_deref(), expect, "{cpe}");
        };
        check("cpe:/o:redhat:enterprise_linux:9::baseos", Some("rhel:9"));
        check("cpe:/o:redhat:enterprise_linux:10.1", Some("rhel:10"));
        check("cpe:/a:redhat:rhel_eus:9.2::appstream", Some("rhel:9.2+eus"));
        check("cpe:/o:redhat:enterprise_linux_eus:10.0", Some("rhel:10.0+eus"));
        check("cpe:/o:redhat:rhel_els:7", Some("rhel:7+els"));
        check("cpe:/o:redhat:enterprise_linux:4::as", None);
        check("cpe:/a:redhat:enterprise_linux_ai:3", None);
        check("cpe:/a:redhat:rhel_satellite_client:6::el7", None);
        check("cpe:/a:redhat:openshift:4.12::el8", None);
        check("cpe:/a:redhat:rhel_extras_other:7", Some("rhel:7"));
        check("cpe", None);
    }

    #[test]
    fn packages_with_epochs_and_modules() {
        let found = package(
            "pkg:rpm/redhat/httpd@2.4.37-65.module%2Bel8.10.0%2B1?arch=src&rpmmod=httpd:2.4:81:48",
        );
        let found = found.unwrap();
        assert_eq!((found.name.as_ref(), found.level), ("httpd", Some(Level::Source)));
        assert_eq!(found.version, "0:2.4.37-65.module+el8.10.0+1");
        assert_eq!(found.module, "httpd:2.4");
        let plain = package("pkg:rpm/redhat/openssl@3.0.7-27.el9?arch=s390x&epoch=1").unwrap();
        assert_eq!((plain.version.as_str(), plain.module.as_str()), ("1:3.0.7-27.el9", ""));
        assert_eq!(plain.architecture, "");
        let apart = package("pkg:rpm/redhat/a@1.4.7-3.ael7b_1?arch=ppc64le").unwrap();
        assert_eq!(apart.architecture, "ppc64le");
        assert_eq!(package("pkg:rpm/redhat/firefox@1?rpmmod=firefox:flatpak:1:2"), None);
        assert_eq!(package("pkg:rpm/redhat/x@1?rpmmod=oops"), None);
        assert_eq!(package("pkg:oci/ubi9@sha256%3Aab"), None);
    }
}
