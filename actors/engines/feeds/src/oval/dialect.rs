//! Interprets each vendor's OVAL tests.

use super::tables::{State, Tables};
use crate::record;
use crate::source::Dialect;
use kedge_artifact::advisory::Scope;

/// The affected versions of a package.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum VersionCondition {
    /// Affected before this version.
    Before(String),
    /// Affected up to this version, and no fix is known.
    UpTo(String),
    /// This version is affected (kernels, unless they have a live patch).
    Exactly(String),
    /// The lower bound of another condition. By itself, it affects no version.
    After(String),
    /// Every version is affected.
    Always,
    /// No version is affected.
    Never,
}

/// An interpreted criterion.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Leaf {
    /// One of these releases must be installed. Empty for releases of other products.
    Platform(Vec<Scope>),
    /// A module must be enabled: `nodejs:16`.
    Module(String),
    /// The system must have this architecture.
    Architecture(String),
    /// A package must satisfy a version condition.
    Package(String, VersionCondition),
    /// An irrelevant test, such as a package signature check.
    Ignored,
}

/// Interprets a criterion that refers to a test.
pub(super) fn leaf(dialect: Dialect, tables: &Tables, test: u64) -> Leaf {
    match dialect {
        Dialect::Suse => match tables.find(test) {
            Some((name, State::Version(version))) => Leaf::Platform(suse_releases(name, version)),
            Some((name, State::Since)) => {
                let is_rolling = name == "openSUSE-release";
                let tumbleweed = || record::distro("opensuse-tumbleweed", "rolling", "");
                Leaf::Platform(Vec::from_iter(is_rolling.then(tumbleweed)))
            }
            Some((name, State::Package(condition))) => {
                Leaf::Package(name.into(), condition.clone())
            }
            None if tables.is_kernel_test(test) => Leaf::Platform(Vec::new()),
            None => Leaf::Ignored,
        },
        Dialect::AzureLinux | Dialect::Oracle => match tables.find(test) {
            Some((name, State::Package(condition))) => {
                Leaf::Package(name.into(), condition.clone())
            }
            Some((_, State::Version(_) | State::Since)) | None => Leaf::Ignored,
        },
    }
}

/// Interprets the comment of one of Oracle's criteria.
pub(super) fn oracle(comment: &str) -> Leaf {
    if let Some((name, version)) = comment.split_once(" is earlier than ") {
        // Live patching and FIPS builds have higher versions than fixed regular builds. An RPM does
        // not record which kind of build it is, so the tests for these builds are skipped.
        if version.contains("ksplice") || version.ends_with("_fips") {
            return Leaf::Ignored;
        }
        return Leaf::Package(name.trim().into(), VersionCondition::Before(version.trim().into()));
    }
    if let Some(architecture) = comment.strip_prefix("Oracle Linux arch is ") {
        return Leaf::Architecture(architecture.trim().into());
    }
    if let Some(product) = comment.strip_suffix(" is installed") {
        let release = product.strip_prefix("Oracle Linux ");
        let scope = release.map(|release| record::distro("oracle", release.trim(), ""));
        return Leaf::Platform(Vec::from_iter(scope));
    }
    let module = comment.strip_prefix("Module ").and_then(|rest| rest.strip_suffix(" is enabled"));
    module.map_or(Leaf::Ignored, |module| Leaf::Module(module.trim().into()))
}

/// A temporary channel for the SAP edition, which uses the server's packages. It is never stored;
/// see `rows::inherited_scope`.
pub(super) const SAP: &str = "sap";

/// The modules of SLES 12 have no service packs, and apply to all of these releases.
const SLES_12: [&str; 6] = ["12", "12.1", "12.2", "12.3", "12.4", "12.5"];

/// Maps a SUSE release package to scopes. Modules provide most server packages and share the
/// server's version. Other products (desktop, high performance computing) are ignored, because
/// their rows are duplicates.
fn suse_releases(package: &str, version: &str) -> Vec<Scope> {
    if version == "12" && package.starts_with("sle-module-") {
        return SLES_12.map(|release| record::distro("sles", release, "")).into();
    }

    // Release 16 uses uppercase names.
    let is = |name: &str| package.eq_ignore_ascii_case(name);
    let (id, channel) = if is("sles-release") || package.starts_with("sle-module-") {
        ("sles", "")
    } else if is("sles-ltss-release") {
        ("sles", "ltss")
    } else if is("sles_sap-release") {
        ("sles", SAP)
    } else if ["sle-micro-release", "suse-microos-release", "sl-micro-release"].into_iter().any(is)
    {
        ("sle-micro", "")
    } else if is("opensuse-release") || is("leap-release") {
        ("opensuse-leap", "")
    } else {
        return Vec::new();
    };

    // The version of Leap's package is `16.0+leap`.
    let release = version.split_once('+').map_or(version, |(release, _)| release);
    vec![record::distro(id, release, channel)]
}

/// Returns `3.0` for `azurelinux-3.0-oval.xml`. Such a document covers one release but does not
/// name it in its content.
pub(super) fn release_of(document: &str) -> Option<String> {
    let release = document.strip_suffix("-oval.xml")?.rsplit('-').next()?;
    crate::record::is_release(release).then(|| release.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oracle_comments() {
        let package =
            |version: &str| Leaf::Package("bind".into(), VersionCondition::Before(version.into()));
        assert_eq!(oracle("bind is earlier than 30:9.3.3-8.el5"), package("30:9.3.3-8.el5"));
        assert_eq!(oracle("x is earlier than 2:1.1.1g-15.ksplice1.el8_3"), Leaf::Ignored);
        assert_eq!(oracle("x is earlier than 10:1.1.1k-7.el8_6_fips"), Leaf::Ignored);
        let release = record::distro("oracle", "8", "");
        assert_eq!(oracle("Oracle Linux 8 is installed"), Leaf::Platform(vec![release]));
        assert_eq!(oracle("Oracle VM 3 is installed"), Leaf::Platform(Vec::new()));
        assert_eq!(oracle("Module nodejs:16 is enabled"), Leaf::Module("nodejs:16".into()));
        assert_eq!(oracle("Oracle Linux arch is x86_64"), Leaf::Architecture("x86_64".into()));
        assert_eq!(oracle("bind is signed with the Oracle Linux 5 key"), Leaf::Ignored);
    }

    #[test]
    fn only_the_modules_of_sles_12_apply_to_every_service_pack() {
        let last = record::distro("sles", "12.5", "");

        assert!(suse_releases("sle-module-web-scripting-release", "12").contains(&last));
        assert_eq!(suse_releases("sles-release", "12").len(), 1);
        assert_eq!(suse_releases("sle-module-basesystem-release", "15").len(), 1);
    }

    #[test]
    fn releases_in_names_of_documents() {
        assert_eq!(release_of("cbl-mariner-2.0-oval.xml").as_deref(), Some("2.0"));
        assert_eq!(release_of("com.oracle.elsa-all.xml.bz2"), None);
    }
}
