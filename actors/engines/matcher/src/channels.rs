//! Support channels: RHEL EUS and E4S, Ubuntu ESM and FIPS, SUSE LTSS.
//!
//! An installed channel fix counts even without a subscription, because the version identifies the
//! build's stream. A fix that is not installed is recommended only to subscribers.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use kedge_artifact::advisory::Scope;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::rpm_module::is_modular;
use kedge_artifact::sbom::Sbom;

use crate::matchers::Role;

/// Red Hat's streams for one minor release. They share the release's builds.
const RHEL_MINOR: [&str; 5] = ["eus", "e4s", "aus", "tus", "eus-long-life"];

const UBUNTU_FIPS: [&str; 3] = ["fips-updates", "fips", "fips-preview"];

/// The channels of one image.
#[derive(Debug, Default)]
pub(crate) struct Channels {
    /// Channels for every package.
    general: Vec<Scope>,
    /// Whether the fixes of `general` are available to the system.
    is_subscribed: bool,
    /// Channels for Ubuntu's FIPS builds.
    pub(crate) fips: Vec<Scope>,
    /// Channels for RHEL builds, by the minor release (`9.4`) in their version.
    by_minor: BTreeMap<String, Vec<Scope>>,
    /// Channels for the minor release of a RHEL system.
    of_system: Vec<Scope>,
}

/// Returns true if the packages of an SBOM show a subscription to Ubuntu Pro or SUSE LTSS.
#[must_use]
pub fn has_extended_support(sbom: &Sbom) -> bool {
    sbom.packages.iter().any(shows_extended_support)
}

/// Returns true if an SBOM has one of Ubuntu's FIPS builds.
#[must_use]
pub fn has_fips_builds(sbom: &Sbom) -> bool {
    sbom.packages.iter().any(|package| package.kind == PackageKind::Deb && is_fips(package))
}

/// Returns true if only a subscriber can install the package.
#[must_use]
pub fn shows_extended_support(package: &Package) -> bool {
    let is_esm = || ["+esm", "~esm"].iter().any(|mark| package.version.contains(mark));
    package.kind == PackageKind::Deb && is_esm()
        || package.kind == PackageKind::Rpm && package.name == "sles-ltss-release"
}

impl Channels {
    /// `versions` are the spellings of the release in `feed`, the most precise first.
    pub(crate) fn of(sbom: &Sbom, feed: &str, versions: &[String], setting: Option<bool>) -> Self {
        if setting == Some(false) {
            return Self::default();
        }
        let scopes = |versions: &[String], channels: &[&str]| -> Vec<Scope> {
            let scope = |channel: &str, version: &String| Scope::Distro {
                id: feed.to_owned(),
                version: version.clone(),
                channel: channel.to_owned(),
            };
            channels.iter().flat_map(|it| versions.iter().map(|v| scope(it, v))).collect()
        };
        let is_subscribed = setting.unwrap_or_else(|| has_extended_support(sbom));
        let mut channels = Self { is_subscribed, ..Self::default() };
        match (feed, versions) {
            ("ubuntu", _) => {
                channels.fips = scopes(versions, &UBUNTU_FIPS);
                channels.general = scopes(versions, if is_subscribed { &["esm"] } else { &[] });
            }
            ("sles", _) => channels.general = scopes(versions, &["ltss"]),
            ("rhel", [minors @ .., major]) => {
                // ELS (extended lifecycle support) continues the last minor release. Only RHEL 7
                // and older have had ELS.
                if is_subscribed || major.parse::<u32>().is_ok_and(|major| major <= 7) {
                    channels.general = scopes(std::slice::from_ref(major), &["els"]);
                }
                channels.of_system = scopes(minors, &RHEL_MINOR);
                if is_subscribed {
                    channels.general.extend(channels.of_system.clone());
                }
                let built_for = sbom.packages.iter().filter_map(minor_release);
                for minor in built_for.filter(|it| it.split('.').next() == Some(major)) {
                    let streams = |minor: &String| scopes(std::slice::from_ref(minor), &RHEL_MINOR);
                    channels.by_minor.entry(minor).or_insert_with_key(streams);
                }
            }
            _ => {}
        }
        channels
    }

    /// Returns the channel scopes in which a package is looked up.
    pub(crate) fn scopes(&self, package: &Package) -> Vec<(&Scope, Role)> {
        let minor = (!self.by_minor.is_empty()).then(|| minor_release(package)).flatten();
        let own = minor.as_ref().and_then(|minor| self.by_minor.get(minor)).into_iter().flatten();

        // A module's update keeps the unchanged packages that were built for earlier minor releases.
        let is_reused = |scope: &&Scope| {
            is_modular(&package.version)
                && minor_order(scope, minor.as_deref()) == Some(Ordering::Greater)
        };
        let own = own.chain(self.of_system.iter().filter(is_reused));

        // Skip the channels of earlier minor releases. A build for a later minor release always has
        // a higher version than their fixes, even if it does not contain those fixes.
        let is_current =
            |scope: &&Scope| minor_order(scope, minor.as_deref()) != Some(Ordering::Less);
        let general = self.general.iter().filter(is_current);
        let all = general.chain(own.filter(|scope| !self.general.contains(scope)));
        let mut scopes: Vec<_> = all.map(|scope| (scope, Role::Channel)).collect();
        // A FIPS revision such as `2.fips.1` sorts after every regular revision `2.N`. So only the
        // FIPS channel's data can show that a fix is missing.
        for scope in self.fips.iter().filter(|_| is_fips(package)) {
            scopes.extend([(scope, Role::Base), (scope, Role::Channel)]);
        }
        scopes
    }

    /// Returns true if the system subscribes to a RHEL channel, or if both the system and the
    /// package have the channel's minor release.
    pub(crate) fn is_own_stream(&self, scope: &Scope, package: &Package) -> bool {
        let is_rhel = matches!(scope, Scope::Distro { id, .. } if id == "rhel");
        let has_same_minor =
            || minor_order(scope, minor_release(package).as_deref()) == Some(Ordering::Equal);
        is_rhel && self.is_available(scope) || self.of_system.contains(scope) && has_same_minor()
    }

    /// Returns true if the system can install the fixes of a channel.
    pub(crate) fn is_available(&self, scope: &Scope) -> bool {
        self.fips.contains(scope) || self.is_subscribed && self.general.contains(scope)
    }
}

fn is_fips(package: &Package) -> bool {
    let source = package.source.as_ref().map_or("", |source| &source.name);
    package.version.to_ascii_lowercase().contains("fips") || source.ends_with("-fips")
}

fn minor_release(package: &Package) -> Option<String> {
    let version = (package.kind == PackageKind::Rpm).then_some(&package.version)?;
    minor_release_of(version).map(|(major, minor)| format!("{major}.{minor}"))
}

/// Extracts 9 and 4 from `2.9.13-6.el9_4.3` or `1.20.1-1.module+el9.4.0+2+ab`.
pub(crate) fn minor_release_of(version: &str) -> Option<(u8, u8)> {
    let (_, release) = version.rsplit_once('-')?;
    let (tag, separator) = match release.split_once("+el") {
        Some((_, tag)) => (tag, '.'),
        None => (release.split_once(".el")?.1, '_'),
    };
    let (major, rest) = tag.split_once(separator)?;
    let minor = rest.split(|c: char| !c.is_ascii_digit()).next()?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// Compares the minor release of a scope with `minor`.
fn minor_order(scope: &Scope, minor: Option<&str>) -> Option<Ordering> {
    let Scope::Distro { version, .. } = scope else { return None };
    let number = |release: &str| release.split_once('.')?.1.parse::<u8>().ok();
    Some(number(version)?.cmp(&number(minor?)?))
}
