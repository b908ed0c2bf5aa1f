//! The `npms` and `ruby_gems` gates, which compare installed packages with their public registries.

use super::{
    CannotEvaluate, CheckFn, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator,
};
use crate::facts::{PublishedVersions, Versions};
use kedge_artifact::package::{Package, PackageKind};
use kedge_version::Scheme;
use std::collections::BTreeSet;

const fn param(
    name: &'static str,
    description: &'static str,
    example: &'static str,
    required: bool,
) -> Param {
    Param { name, description, example, required, validator: Validator::Name }
}

const NAME: Param = param("name", "Package name.", "lodash", true);
const VERSION: Param = param("version", "Match only this version.", "4.0.1", false);

const fn trigger(
    name: &'static str,
    description: &'static str,
    params: &'static [Param],
    check: CheckFn,
) -> Trigger {
    Trigger { name, description, params, depends_on: Dependency::Contents, check }
}

pub const RUBY_GEMS: Gate = Gate {
    name: "ruby_gems",
    description: "Checks Ruby gems against the published versions in the gems feed.",
    state: State::Active,
    triggers: &[
        trigger(
            "newer_version_found_in_feed",
            "Fires for each gem that is not at the latest version.",
            &[],
            |rule, sink| GEM.not_latest(rule, sink),
        ),
        trigger(
            "not_found_in_feed",
            "Fires for each gem that is not in the feed.",
            &[],
            |rule, sink| GEM.not_official(rule, sink),
        ),
        trigger(
            "version_not_found_in_feed",
            "Fires for each gem whose version is not in the feed.",
            &[],
            |rule, sink| GEM.bad_version(rule, sink),
        ),
        trigger("denylist", "Fires when the gem is installed.", &[NAME, VERSION], |rule, sink| {
            GEM.denylist(rule, sink)
        }),
        trigger(
            "feed_data_unavailable",
            "Fires when the image has gems and the feed has no data.",
            &[],
            |rule, sink| GEM.no_feed(rule, sink),
        ),
    ],
};

pub const NPMS: Gate = Gate {
    name: "npms",
    description: "Checks npm packages against the published versions in the npms feed.",
    state: State::Active,
    triggers: &[
        trigger(
            "newer_version_in_feed",
            "Fires for each package that is not at the latest version.",
            &[],
            |rule, sink| NPM.not_latest(rule, sink),
        ),
        trigger(
            "unknown_in_feeds",
            "Fires for each package that is not in the feed.",
            &[],
            |rule, sink| NPM.not_official(rule, sink),
        ),
        trigger(
            "version_not_in_feeds",
            "Fires for each package whose version is not in the feed.",
            &[],
            |rule, sink| NPM.bad_version(rule, sink),
        ),
        trigger(
            "denylisted_name_version",
            "Fires when the package is installed.",
            &[NAME, VERSION],
            |rule, sink| NPM.denylist(rule, sink),
        ),
        trigger(
            "feed_data_unavailable",
            "Fires when the image has npm packages and the feed has no data.",
            &[],
            |rule, sink| NPM.no_feed(rule, sink),
        ),
    ],
};

/// A package registry and the fragments of its finding messages.
struct Registry {
    kind: PackageKind,
    scheme: Scheme,
    published: fn(&PublishedVersions) -> Option<&Versions>,
    is_prerelease: fn(&str) -> bool,
    /// Name of the package type in messages.
    word: &'static str,
    /// Name of the feed in messages.
    feed: &'static str,
    /// Prefix of the message for an outdated package.
    not_latest: &'static str,
    not_official: &'static str,
    bad_version: &'static str,
}

const GEM: Registry = Registry {
    kind: PackageKind::Gem,
    scheme: Scheme::Gem,
    published: |all| all.gems.as_ref(),
    is_prerelease: |version| version.bytes().any(|byte| byte.is_ascii_alphabetic()),
    word: "Gem",
    feed: "gem",
    not_latest: "",
    not_official: "GEMNOTOFFICIAL ",
    bad_version: "GEMBADVERSION ",
};

const NPM: Registry = Registry {
    kind: PackageKind::Npm,
    scheme: Scheme::Npm,
    published: |all| all.npms.as_ref(),
    is_prerelease: |version| version.split('+').next().is_some_and(|core| core.contains('-')),
    word: "NPM",
    feed: "npm",
    not_latest: "NPMNOTLATEST ",
    not_official: "NPMNOTOFFICIAL ",
    bad_version: "NPMBADVERSION ",
};

impl Registry {
    /// Returns the distinct names and versions of the image's packages from this registry.
    fn installed<'a>(&self, rule: &Rule<'a>) -> BTreeSet<(&'a str, &'a str)> {
        let packages = rule.facts.sbom.packages.iter().filter(|package| package.kind == self.kind);
        packages.map(|package| (package.name.as_str(), package.version.as_str())).collect()
    }

    /// Returns the published versions, or `None` if the image has no packages from this registry.
    fn published<'a>(&self, rule: &Rule<'a>) -> Result<Option<&'a Versions>, CannotEvaluate> {
        if self.installed(rule).is_empty() {
            return Ok(None);
        }
        let known = rule.facts.context.published.and_then(self.published);
        let feed = format!("{}s", self.feed);
        known.map(Some).ok_or_else(|| {
            CannotEvaluate(format!(
                "published versions are not available because the {feed} feed has no data; \
                 enable it with 'kedgectl feed driver enable {feed}'"
            ))
        })
    }

    /// Returns the highest version, preferring stable releases over prereleases.
    fn latest<'a>(&self, versions: &'a [String]) -> Option<&'a str> {
        let versions = versions.iter().map(String::as_str);
        versions.reduce(|best, version| {
            let is_higher = self.scheme.compare(version, best).is_ok_and(|order| order.is_gt());
            match ((self.is_prerelease)(best), (self.is_prerelease)(version)) {
                (true, false) => version,
                (false, true) => best,
                (true, true) | (false, false) if is_higher => version,
                (true, true) | (false, false) => best,
            }
        })
    }

    fn not_latest(&self, rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
        let Some(published) = self.published(rule)? else { return Ok(()) };
        for (name, version) in self.installed(rule) {
            let Some(latest) = published.get(name).and_then(|all| self.latest(all)) else {
                continue;
            };
            // The contract's condition is "not the latest", so a newer prerelease also fires.
            if version != latest {
                sink.fire(format!(
                    "{}Package ({name}) version ({version}) installed but is not the latest version \
                     ({latest})",
                    self.not_latest
                ));
            }
        }
        Ok(())
    }

    fn not_official(&self, rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
        let Some(published) = self.published(rule)? else { return Ok(()) };
        let names: BTreeSet<&str> =
            self.installed(rule).into_iter().map(|(name, _)| name).collect();
        for name in names.into_iter().filter(|name| !published.contains_key(*name)) {
            sink.fire(format!(
                "{}Package ({name}) in container but not in official {} feed.",
                self.not_official,
                self.feed.to_ascii_uppercase()
            ));
        }
        Ok(())
    }

    fn bad_version(&self, rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
        let Some(published) = self.published(rule)? else { return Ok(()) };
        for (name, version) in self.installed(rule) {
            let is_bad = |all: &Vec<String>| !all.iter().any(|known| known == version);
            if published.get(name).is_some_and(is_bad) {
                // Unlike other tools, omit the list of versions: each new release would change the
                // trigger ID.
                sink.fire(format!(
                    "{}Package ({name}) version ({version}) installed but version is not in the \
                     official feed for this package",
                    self.bad_version
                ));
            }
        }
        Ok(())
    }

    fn denylist(&self, rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
        let name = rule.need(rule.params.text("name"), "name")?;
        let version = rule.params.text("version");
        let mut packages = rule.facts.sbom.packages.iter().filter(|it| it.kind == self.kind);
        let is_meant = |package: &Package| {
            package.name == name && version.is_none_or(|version| package.version == version)
        };
        if packages.any(is_meant) {
            let version = version.map(|version| format!("-{version}")).unwrap_or_default();
            sink.fire(format!("{} Package is blacklisted: {name}{version}", self.word));
        }
        Ok(())
    }

    fn no_feed(&self, rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
        if self.published(rule).is_err() {
            sink.fire(format!(
                "{} packages are present but the anchore {} feed is not available - will be unable to \
                 perform checks that require feed data",
                self.word, self.feed
            ));
        }
        Ok(())
    }
}
