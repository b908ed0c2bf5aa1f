//! Computes the findings of an SBOM: corrects its packages, matches them with the VEX statements,
//! and then applies the waivers.

use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::finding::{Finding, Matches, Reason, Suppressed};
use kedge_artifact::package::PackageId;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching};
use kedge_sbom::correct::{Correction, correct};
use std::collections::{BTreeSet, HashMap, HashSet};

/// Suppresses findings after matching. Decisions, ignore files and the flags of a scan are waivers.
pub trait Waivers {
    fn apply(&self, sbom: &Sbom, matches: &mut Matches, partly_closed: &PartlyClosed);
}

/// One bit for each name of an asset: [`Adjustments::options`] first, then the other names.
pub type NameBits = u64;

/// The open findings that statements close under some names, but not under all. A waiver for the
/// remaining names closes them.
#[derive(Debug, Default)]
pub struct PartlyClosed(HashMap<(String, PackageId), NameBits>);

impl PartlyClosed {
    /// Returns the names under which a finding is open, or `None` if it is open under all.
    #[must_use]
    pub fn open_under(&self, finding: &Finding) -> Option<NameBits> {
        if self.0.is_empty() {
            return None;
        }
        self.0.get(&key(finding)).copied()
    }
}

fn key(finding: &Finding) -> (String, PackageId) {
    (finding.vulnerability.clone(), finding.package.clone())
}

/// Everything besides the SBOM and the feeds that changes findings.
#[derive(Clone, Copy)]
pub struct Adjustments<'a> {
    pub corrections: &'a [Correction],
    /// The VEX statements, exceptions and support channel for the asset's name.
    pub options: &'a MatchOptions,
    /// The options for its other names, if no single name is requested. A finding stays open unless
    /// it is closed under every name. There are fewer names than [`NameBits`] has bits.
    pub other_names: &'a [MatchOptions],
    pub waivers: Option<&'a dyn Waivers>,
}

impl<'a> From<&'a MatchOptions> for Adjustments<'a> {
    fn from(options: &'a MatchOptions) -> Self {
        Self { corrections: &[], options, other_names: &[], waivers: None }
    }
}

/// Finds vulnerabilities in one generation of the feeds.
#[derive(Clone, Copy)]
pub struct Finder<'a> {
    pub feeds: &'a dyn AdvisorySource,
    /// May be shared between SBOMs.
    pub cache: &'a AdvisoryCache,
}

impl Finder<'_> {
    #[must_use]
    pub fn find(&self, sbom: &Sbom, adjustments: Adjustments<'_>) -> Matches {
        let mut matches = self.find_before_waivers(sbom, adjustments);
        self.apply_waivers(sbom, adjustments, &mut matches);
        matches
    }

    /// This is the slow part of [`Self::find`]. Its result stays valid when a waiver changes.
    #[must_use]
    pub fn find_before_waivers(&self, sbom: &Sbom, adjustments: Adjustments<'_>) -> Matches {
        let Adjustments { corrections, options, other_names, waivers: _ } = adjustments;
        let find = |options| self.with_matching(sbom, corrections, options, |it| it.find());

        let mut matches = find(options);
        for other in other_names {
            reopen(&mut matches, find(other));
        }
        matches
    }

    /// Completes the result of [`Self::find_before_waivers`].
    pub fn apply_waivers(&self, sbom: &Sbom, adjustments: Adjustments<'_>, matches: &mut Matches) {
        if let Some(waivers) = adjustments.waivers {
            waivers.apply(sbom, matches, &self.partly_closed(sbom, adjustments));
        }
    }

    /// Matches the SBOM under each name, if there are several.
    #[must_use]
    pub fn partly_closed(&self, sbom: &Sbom, adjustments: Adjustments<'_>) -> PartlyClosed {
        let Adjustments { corrections, options, other_names, .. } = adjustments;
        if other_names.is_empty() {
            return PartlyClosed::default();
        }

        let mut open: HashMap<_, NameBits> = HashMap::new();
        for (index, options) in std::iter::once(options).chain(other_names).enumerate() {
            let matches = self.with_matching(sbom, corrections, options, |it| it.find());
            for finding in &matches.findings {
                *open.entry(key(finding)).or_default() |= 1 << index;
            }
        }

        open.retain(|_, names| names.count_ones() as usize <= other_names.len());
        PartlyClosed(open)
    }

    /// Explains why a vulnerability is not reported. Also returns its suppressed matches in kernel
    /// headers, which [`Self::find`] does not list.
    #[must_use]
    pub fn explain_absence(
        &self,
        sbom: &Sbom,
        adjustments: Adjustments<'_>,
        id: &str,
    ) -> (Vec<Reason>, Vec<Suppressed>) {
        self.with_matching(sbom, adjustments.corrections, adjustments.options, |matching| {
            (matching.explain_absence(id, None), matching.kernel_header_matches(id))
        })
    }

    /// Returns the CVEs whose ratings from NVD would change the findings.
    #[must_use]
    pub fn cves_to_rate(&self, sbom: &Sbom, adjustments: Adjustments<'_>) -> BTreeSet<String> {
        let Adjustments { corrections, options, .. } = adjustments;
        self.with_matching(sbom, corrections, options, |matching| matching.cves_to_rate())
    }

    fn with_matching<R>(
        &self,
        sbom: &Sbom,
        corrections: &[Correction],
        options: &MatchOptions,
        run: impl FnOnce(Matching<'_>) -> R,
    ) -> R {
        let Self { feeds: source, cache } = *self;
        let Some(corrected) = correct(sbom, corrections) else {
            return run(Matching { sbom, source, options, cache });
        };

        let options = MatchOptions { cpes: corrected.cpes, ..options.clone() };
        run(Matching { sbom: &corrected.sbom, source, options: &options, cache })
    }
}

/// Returns the first problem that means that the feed data is damaged. Such a result must not be
/// stored or cached.
pub fn unreadable_data<'a>(problems: impl IntoIterator<Item = &'a Problem>) -> Option<&'a Problem> {
    problems.into_iter().find(|problem| problem.code == "advisory_data_unreadable")
}

/// Reopens the findings that are open under another name.
fn reopen(matches: &mut Matches, other: Matches) {
    for problem in other.problems {
        if !matches.problems.contains(&problem) {
            matches.problems.push(problem);
        }
    }

    let open: HashSet<_> = matches.findings.iter().map(key).collect();
    let mut reopened = other.findings;
    reopened.retain(|finding| !open.contains(&key(finding)));
    if reopened.is_empty() {
        return;
    }

    let keys: HashSet<_> = reopened.iter().map(key).collect();
    matches.suppressed.retain(|it| !keys.contains(&key(&it.finding)));
    matches.findings.append(&mut reopened);
    matches.findings.sort_by(Finding::order);
}
