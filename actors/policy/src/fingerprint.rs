//! Fingerprints of findings, which show whether a verdict can have changed without evaluating it.

use crate::gates::ratings::EpssConditions;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use std::fmt::Write as _;

/// The properties of a finding that rules and allowlists read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RuleInput {
    /// A hash of all properties except the EPSS values.
    hash: u64,
    /// In whole percents. They change daily, and few policies read them.
    epss: Option<[u8; 2]>,
}

impl RuleInput {
    /// Names every field, so that a new field does not compile until its author decides whether
    /// rules read it.
    #[must_use]
    pub fn of(finding: &Finding) -> Self {
        let Finding {
            vulnerability,
            aliases,
            cves,
            package_kind,
            package_name,
            package_version,
            severity,
            severities,
            fix,
            published,
            epss,
            kev,
            vex,
            // The SBOM determines these.
            package: _,
            purl: _,
            path: _,
            // Only messages contain a reference, and no rule reads the others.
            references: _,
            scope: _,
            driver: _,
            summary: _,
            details: _,
            risk: _,
            why: _,
        } = finding;

        let ids = (vulnerability, aliases, cves);
        let package = (package_kind.as_str(), package_name, package_version);
        let states = (kev.is_some(), vex.as_ref().map(|remark| remark.status));
        let mut text = format!("{ids:?} {package:?} {severity} {fix:?} {published:?} {states:?}");
        for rating in severities {
            let _ = write!(text, " {} {} {:?}", rating.source, rating.value, rating.score);
        }

        Self { hash: short_hash(&text), epss: epss.map(|epss| epss.percentages()) }
    }

    /// Returns this finding's term of [`fingerprint`].
    #[must_use]
    pub fn term(self, conditions: &EpssConditions) -> u64 {
        let mix = |hash: u64, score: Option<u8>| {
            let score = score.map_or(0, |score| u64::from(score) + 1);
            (hash ^ score).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31)
        };
        conditions.relevant(self.epss).fold(self.hash, mix)
    }
}

/// Returns a number that changes if the findings change in a way that a policy with these conditions
/// can observe. It is a wrapping sum, so it does not depend on the order of the findings.
#[must_use]
pub fn fingerprint(findings: &[Finding], conditions: &EpssConditions) -> u64 {
    findings.iter().map(|it| RuleInput::of(it).term(conditions)).fold(0, u64::wrapping_add)
}

/// Returns the first 64 bits of the text's SHA-256.
#[must_use]
pub fn short_hash(text: &str) -> u64 {
    let digest = Digest::of(text.as_bytes());
    digest.as_bytes().iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}
