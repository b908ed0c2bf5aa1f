//! The version to advise in outputs that have findings but no plan.
//!
//! The version that fixes one finding often has another. As in the first round of a plan's search,
//! the advice is the highest of the nearest fixes of all findings in the package.

use kedge_artifact::finding::Finding;
use kedge_artifact::package::PackageId;
use kedge_version::Scheme;
use std::cmp::Ordering;
use std::collections::HashMap;

#[derive(Debug)]
pub struct Advice<'a>(HashMap<&'a PackageId, &'a str>);

impl<'a> Advice<'a> {
    #[must_use]
    pub fn new(findings: &'a [Finding]) -> Self {
        let mut highest = HashMap::new();
        for finding in findings {
            let Some(fix) = nearest_fix(finding) else { continue };
            let known = highest.entry(&finding.package).or_insert(fix);
            if compare(finding, fix, known).is_gt() {
                *known = fix;
            }
        }
        Self(highest)
    }

    /// Returns the advised version if it is later than the finding's own fix.
    #[must_use]
    pub fn later_version(&self, finding: &Finding) -> Option<String> {
        let own = nearest_fix(finding)?;
        let advised = *self.0.get(&finding.package)?;
        compare(finding, advised, own).is_gt().then(|| advised.to_owned())
    }
}

fn nearest_fix(finding: &Finding) -> Option<&str> {
    finding.fix.versions.iter().map(String::as_str).min_by(|a, b| compare(finding, a, b))
}

fn compare(finding: &Finding, a: &str, b: &str) -> Ordering {
    let scheme = finding.why.scheme.parse().unwrap_or(Scheme::Fuzzy);
    scheme.compare(a, b).unwrap_or(Ordering::Equal)
}
