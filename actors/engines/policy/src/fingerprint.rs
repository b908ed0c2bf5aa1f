//! Fingerprints of findings, which show whether a verdict can have changed without evaluating it.

use crate::gates::ratings::EpssConditions;
use kedge_artifact::advisory::Fix;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, PackageFinding};
use kedge_artifact::vex::Status;
use std::hash::{Hash, Hasher};

/// The properties of a finding that rules and allowlists read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RuleInput {
    /// See [`Self::match_hash`].
    pub match_hash: u64,
    pub statement: Option<Status>,
    /// In whole percents. They change daily, and few policies read them.
    pub epss: Option<[u8; 2]>,
}

impl RuleInput {
    #[must_use]
    pub fn of(finding: &Finding) -> Self {
        Self {
            match_hash: Self::match_hash(finding),
            statement: finding.vex.as_ref().map(|remark| remark.status),
            epss: finding.epss.map(|epss| epss.percentages()),
        }
    }

    /// Returns a hash of the properties that neither statements nor EPSS scores change. It names
    /// every field, so that a new field does not compile until its author decides whether rules
    /// read it.
    #[must_use]
    pub fn match_hash(finding: &Finding) -> u64 {
        // The SBOM determines the package and its path.
        let Finding { shared, vex: _, package: _, path: _ } = finding;
        let PackageFinding {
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
            kev,
            ssvc,
            epss: _,
            purl: _,
            // Only messages contain a reference, and no rule reads the others.
            references: _,
            scope: _,
            driver: _,
            summary: _,
            details: _,
            risk: _,
            why: _,
        } = &**shared;

        let Fix { state, versions, advisory, available } = fix;

        let mut bytes = ByteHasher(Vec::with_capacity(512));
        (vulnerability, aliases, cves).hash(&mut bytes);
        (package_kind, package_name, package_version).hash(&mut bytes);
        (state, versions, advisory, available).hash(&mut bytes);
        (severity, published, kev.as_ref().map(|kev| kev.added), ssvc).hash(&mut bytes);
        for rating in severities {
            (&rating.source, &rating.value, rating.score.map(f64::to_bits)).hash(&mut bytes);
        }
        bytes.finish()
    }

    /// Returns this finding's term of [`fingerprint`].
    #[must_use]
    pub fn term(self, conditions: &EpssConditions) -> u64 {
        let mix = |hash: u64, score: Option<u8>| {
            let score = score.map_or(0, |score| u64::from(score) + 1);
            (hash ^ score).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31)
        };
        let stated = mix(self.match_hash, self.statement.map(|status| status as u8));
        conditions.relevant(self.epss).fold(stated, mix)
    }
}

/// The standard hasher's algorithm is unspecified, but all nodes must compute the same value.
struct ByteHasher(Vec<u8>);

impl Hasher for ByteHasher {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }

    fn finish(&self) -> u64 {
        short_hash(&self.0)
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
pub fn short_hash(text: &(impl AsRef<[u8]> + ?Sized)) -> u64 {
    let digest = Digest::of(text.as_ref());
    digest.as_bytes().iter().take(8).fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}
