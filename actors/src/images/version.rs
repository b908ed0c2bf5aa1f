//! Determines which analyzer produced a stored result, and whether this node has a newer analyzer.
//!
//! `AnalysisResult::catalogers` is `RELEASE+CATALOGERS[+CLASSIFIERS].rREVISION` for an image that a
//! node pulled; earlier releases wrote no revision. For an import it is `TOOL VERSION`.

use kedge_catalogers::{CATALOGERS, FACTS_VERSION, binary};
use kedge_model::image::AnalysisResult;
use std::cmp::Ordering;
use std::sync::LazyLock;

/// Hex digits of the digest of a cataloger set.
const DIGEST_DIGITS: usize = 12;

static CURRENT: LazyLock<String> = LazyLock::new(|| with_revision(&kedge_catalogers::version()));

/// Appends the revision to the version of an SBOM's generator. Cataloger versions only increase, so
/// their sum shows which of two builds of one release is newer. The digest of the cataloger set
/// cannot show that.
pub(super) fn with_revision(generator: &str) -> String {
    let catalogers: u32 = CATALOGERS.iter().map(|cataloger| cataloger.version).sum();
    format!("{generator}.r{}", FACTS_VERSION + binary::VERSION + catalogers)
}

/// The version of this node's analyzer, without custom classifiers.
#[must_use]
pub fn current() -> &'static str {
    &CURRENT
}

struct Version<'a> {
    release: &'a str,
    catalogers: &'a str,
    revision: u32,
}

impl<'a> Version<'a> {
    /// Returns `None` for the tool name of an import.
    fn parse(text: &'a str) -> Option<Self> {
        let (release, build) = text.split_once('+')?;
        kedge_version::semver::validate_strict(release).ok()?;
        let (digests, revision) = build.split_once(".r").unwrap_or((build, "0"));
        let is_digest = |part: &str| {
            part.len() == DIGEST_DIGITS && part.bytes().all(|byte| byte.is_ascii_hexdigit())
        };
        let catalogers = digests.split('+').next().filter(|_| digests.split('+').all(is_digest))?;
        Some(Self { release, catalogers, revision: revision.parse().ok()? })
    }

    /// A strict order, so that two nodes never replace each other's results in turn. A release with
    /// unchanged catalogers is not newer: it would find the same packages.
    fn is_older_than(&self, other: &Self) -> bool {
        let releases = kedge_version::semver::compare(self.release, other.release);
        let order = releases.unwrap_or(Ordering::Equal).then(self.revision.cmp(&other.revision));
        self.catalogers != other.catalogers && order.is_lt()
    }
}

fn is_older(stored: &str, own: &str) -> bool {
    let versions = Version::parse(stored).zip(Version::parse(own));
    versions.is_some_and(|(stored, own)| stored.is_older_than(&own))
}

/// Returns true if an older analyzer than this node's produced the result. Imports are never outdated.
#[must_use]
pub fn is_outdated(result: &AnalysisResult) -> bool {
    is_older(&result.catalogers, current())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_versions_at_most_one_is_older() {
        let ascending = [
            "0.9.0+aaaaaaaaaaaa.r900",
            "0.10.0+ffffffffffff",
            "0.10.0+bbbbbbbbbbbb.r99",
            "0.10.0+000000000000+123456789abc.r100",
            "0.11.0-rc.1+cccccccccccc.r100",
            "0.11.0+dddddddddddd.r90",
        ];
        for (i, one) in ascending.iter().enumerate() {
            for (j, other) in ascending.iter().enumerate() {
                assert_eq!(is_older(one, other), i < j, "{one} {other}");
            }
        }
    }

    #[test]
    fn the_same_catalogers_are_current_in_every_release() {
        assert!(!is_older("0.10.0+aaaaaaaaaaaa", "0.11.0+aaaaaaaaaaaa.r100"));
        assert!(!is_older("0.10.0+aaaaaaaaaaaa+bbbbbbbbbbbb.r9", "0.11.0+aaaaaaaaaaaa.r9"));
        assert!(Version::parse(current()).is_some_and(|own| own.revision > FACTS_VERSION));
    }

    #[test]
    fn imports_have_no_analyzer_version() {
        for tool in ["", "syft 1.18.1", "kedge 0.1.0+aaaaaaaaaaaa", "0.1.0", "0.1.0+build5", "a+b"]
        {
            assert!(Version::parse(tool).is_none() && !is_older(tool, current()), "{tool}");
        }
    }
}
