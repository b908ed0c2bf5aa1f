//! The supported version schemes, and dispatch to their modules.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use crate::rpm::EpochPolicy;
use crate::{
    VersionError, alpm, apk, bitnami, composer, conan, cran, deb, fuzzy, gem, go, hackage, hex,
    julia, jvm, kb, maven, npm, nuget, openssl, pep440, portage, pub_semver, rpm, semver,
};

/// A version grammar and its ordering.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Debian and Ubuntu packages (dpkg).
    Deb,
    /// RPM packages: epoch, version, release.
    Rpm,
    /// Alpine, Wolfi and other apk packages.
    Apk,
    /// Arch Linux packages (pacman).
    Alpm,
    /// Gentoo packages.
    Portage,
    /// Semantic versions, parsed leniently (crates, Swift and similar).
    Semver,
    /// npm packages: semantic versions with node-semver's range grammar.
    Npm,
    /// Python packages (PEP 440).
    Pep440,
    /// Maven artifacts.
    Maven,
    /// Go modules and the Go toolchain.
    Go,
    /// Ruby gems.
    Gem,
    /// .NET packages.
    Nuget,
    /// PHP packages.
    Composer,
    /// Erlang and Elixir packages.
    Hex,
    /// Dart and Flutter packages.
    Pub,
    /// R packages.
    Cran,
    /// Haskell packages.
    Hackage,
    /// Conan's C and C++ packages.
    Conan,
    /// Julia packages.
    Julia,
    /// Components of Bitnami images.
    Bitnami,
    /// OpenSSL, whose patch releases use letters.
    Openssl,
    /// Java runtimes.
    Jvm,
    /// Windows updates by article number.
    Kb,
    /// Best-effort ordering for versions without a known scheme.
    Fuzzy,
}

/// Options that affect version comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Options {
    /// How to treat a missing RPM epoch.
    pub rpm_epoch: EpochPolicy,
}

impl Scheme {
    /// Every scheme, in declaration order.
    pub const ALL: [Scheme; 24] = [
        Scheme::Deb,
        Scheme::Rpm,
        Scheme::Apk,
        Scheme::Alpm,
        Scheme::Portage,
        Scheme::Semver,
        Scheme::Npm,
        Scheme::Pep440,
        Scheme::Maven,
        Scheme::Go,
        Scheme::Gem,
        Scheme::Nuget,
        Scheme::Composer,
        Scheme::Hex,
        Scheme::Pub,
        Scheme::Cran,
        Scheme::Hackage,
        Scheme::Conan,
        Scheme::Julia,
        Scheme::Bitnami,
        Scheme::Openssl,
        Scheme::Jvm,
        Scheme::Kb,
        Scheme::Fuzzy,
    ];

    /// Returns the lowercase name, as used for display and parsing.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Scheme::Deb => "deb",
            Scheme::Rpm => "rpm",
            Scheme::Apk => "apk",
            Scheme::Alpm => "alpm",
            Scheme::Portage => "portage",
            Scheme::Semver => "semver",
            Scheme::Npm => "npm",
            Scheme::Pep440 => "pep440",
            Scheme::Maven => "maven",
            Scheme::Go => "go",
            Scheme::Gem => "gem",
            Scheme::Nuget => "nuget",
            Scheme::Composer => "composer",
            Scheme::Hex => "hex",
            Scheme::Pub => "pub",
            Scheme::Cran => "cran",
            Scheme::Hackage => "hackage",
            Scheme::Conan => "conan",
            Scheme::Julia => "julia",
            Scheme::Bitnami => "bitnami",
            Scheme::Openssl => "openssl",
            Scheme::Jvm => "jvm",
            Scheme::Kb => "kb",
            Scheme::Fuzzy => "fuzzy",
        }
    }

    /// Compares two versions with the default [`Options`]. Fails if either is empty, too long or
    /// invalid in this scheme.
    pub fn compare(self, a: &str, b: &str) -> Result<Ordering, VersionError> {
        self.compare_with(a, b, Options::default())
    }

    /// Like [`Scheme::compare`], with custom options.
    pub fn compare_with(
        self,
        a: &str,
        b: &str,
        options: Options,
    ) -> Result<Ordering, VersionError> {
        match self {
            Scheme::Deb => deb::compare(a, b),
            Scheme::Rpm => rpm::compare(a, b, options.rpm_epoch),
            Scheme::Apk => apk::compare(a, b),
            Scheme::Alpm => alpm::compare(a, b),
            Scheme::Portage => portage::compare(a, b),
            Scheme::Semver => semver::compare(a, b),
            Scheme::Npm => npm::compare(a, b),
            Scheme::Pep440 => pep440::compare(a, b),
            Scheme::Maven => maven::compare(a, b),
            Scheme::Go => go::compare(a, b),
            Scheme::Gem => gem::compare(a, b),
            Scheme::Nuget => nuget::compare(a, b),
            Scheme::Composer => composer::compare(a, b),
            Scheme::Hex => hex::compare(a, b),
            Scheme::Pub => pub_semver::compare(a, b),
            Scheme::Cran => cran::compare(a, b),
            Scheme::Hackage => hackage::compare(a, b),
            Scheme::Conan => conan::compare(a, b),
            Scheme::Julia => julia::compare(a, b),
            Scheme::Bitnami => bitnami::compare(a, b),
            Scheme::Openssl => openssl::compare(a, b),
            Scheme::Jvm => jvm::compare(a, b),
            Scheme::Kb => kb::compare(a, b),
            Scheme::Fuzzy => fuzzy::compare(a, b),
        }
    }

    /// Checks that a version is valid in this scheme.
    pub fn validate(self, version: &str) -> Result<(), VersionError> {
        self.compare(version, version).map(|_| ())
    }
}

impl fmt::Display for Scheme {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.as_str())
    }
}

/// An unknown scheme name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown version scheme {0:?}")]
pub struct ParseSchemeError(String);

impl FromStr for Scheme {
    type Err = ParseSchemeError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        Scheme::ALL
            .into_iter()
            .find(|scheme| scheme.as_str() == name)
            .ok_or_else(|| ParseSchemeError(name.chars().take(40).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_unknown_ones_are_refused() {
        for scheme in Scheme::ALL {
            assert_eq!(scheme.to_string().parse::<Scheme>(), Ok(scheme));
        }
        assert!("dpkg".parse::<Scheme>().is_err());
        assert!("Deb".parse::<Scheme>().is_err());
    }
}
