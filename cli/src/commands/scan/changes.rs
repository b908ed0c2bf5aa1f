//! Compares findings and gaps with those of a baseline. A finding is *unchanged* if the baseline has
//! the same vulnerability in the same package, whatever its version and path, and at least as often.
//! Unchanged findings are suppressed, so every gate, policy and fix plan sees only the new ones.

use super::accepted::path_of;
use super::document::{Changes, ScanDocument};
use super::target::Content;
use kedge_api::kedge::findings::{self as api, convert};
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::problem::{Problem, ProblemSeverity};
use kedge_artifact::sbom::Sbom;
use kedge_catalogers::evidence::{self, Role};
use std::collections::{HashMap, HashSet};

/// The rule of a suppressed finding that the baseline has too.
pub(super) const RULE: &str = "baseline";

/// Rules that suppress a finding by the user's choice. The package is still affected.
const WAIVER_RULES: [&str; 6] =
    [RULE, "accepted_risk", "ignore_file", "ignored_state", "severity", "not_fixed"];

/// A package without its version, and one ID of a vulnerability.
type Key = (String, String);

pub(super) struct Baseline {
    findings: Vec<api::Finding>,
    /// The affected versions, each with its number of copies.
    affected: HashMap<Key, Vec<(String, usize)>>,
    /// A report cannot be matched again. An advisory that is newer than the report would have
    /// affected these packages too. The values are numbers of copies.
    packages_of_report: HashMap<String, usize>,
    /// Matches that the report rules out, such as for a function that was not linked.
    ruled_out: HashSet<Key>,
    /// The code and place of each gap.
    gaps: Vec<(String, String)>,
    /// Only two directories have comparable numbers of copies.
    counts_copies: bool,
}

/// Returns a package's name as it is compared. Tools differ in case and separators.
fn identity(kind: &str, name: &str) -> String {
    format!("{kind} {}", name.to_lowercase().replace('_', "-"))
}

fn release(kind: &str, name: &str, version: &str) -> String {
    format!("{} {version}", identity(kind, name))
}

/// Returns the number of projects that list a package. Installed and built copies do not count,
/// because a fresh checkout lacks them.
fn copies(package: &Package) -> usize {
    let is_list = |path: &&str| {
        let role = evidence::find(path).map(|found| found.evidence.role);
        let is_named = matches!(role, Some(Role::LockFile(_) | Role::Manifest(..)));
        (is_named || path.ends_with(".txt")) && !evidence::is_in_installed_package(path)
    };

    let paths = package.locations.iter().map(|it| it.path.trim_start_matches('/')).filter(is_list);
    let directories = paths.map(|path| path.rsplit_once('/').map_or("", |(above, _)| above));
    directories.collect::<HashSet<_>>().len().max(1)
}

/// Lists the packages that a scan has checked, each once for every copy.
pub(super) fn inventory(sbom: &Sbom, has_development: bool) -> Vec<String> {
    let checked = sbom.packages.iter().filter(|package| has_development || !package.development);
    let lines = |it: &Package| vec![release(it.kind.as_str(), &it.name, &it.version); copies(it)];
    checked.flat_map(lines).collect()
}

fn tally(lines: Vec<String>) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    for line in lines {
        *counts.entry(line).or_default() += 1;
    }
    counts
}

fn keys(finding: &api::Finding) -> HashSet<Key> {
    let package = identity(&finding.package.kind, &finding.package.name);
    let ids = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);
    ids.map(|id| (package.clone(), id.clone())).collect()
}

fn key(finding: &Finding, id: &str) -> Key {
    (identity(finding.package_kind.as_str(), &finding.package_name), id.to_owned())
}

/// Returns the findings that affect a package, also if the user has suppressed them.
fn present(matches: &Matches) -> impl Iterator<Item = &Finding> {
    let waived = matches.suppressed.iter().filter(|it| WAIVER_RULES.contains(&it.rule.as_str()));
    matches.findings.iter().chain(waived.map(|it| &it.finding))
}

/// Returns the gaps that the target itself causes. Missing data would be missing on both sides, and
/// must not let a gate pass.
fn own_gaps<'a>(sbom: &'a Sbom, matches: &'a Matches) -> impl Iterator<Item = &'a Problem> {
    let is_own = |it: &&Problem| it.severity == ProblemSeverity::Degraded && !it.place.is_empty();
    sbom.problems.iter().chain(matches.problems.iter().filter(is_own)).filter(|it| it.is_gap())
}

/// Returns a gap's place without the directories of its path.
fn without_directory(place: &str) -> String {
    let path = path_of(place);
    let name = path.rsplit('/').next().unwrap_or(path);
    format!("{}{name}", &place[..place.len() - path.len()])
}

impl Baseline {
    fn new(
        findings: Vec<api::Finding>,
        packages: &HashMap<String, usize>,
        counts_copies: bool,
    ) -> Self {
        let mut affected: HashMap<Key, Vec<_>> = HashMap::new();
        for finding in &findings {
            let api::FindingPackage { kind, name, version, .. } = &finding.package;
            let count = packages.get(&release(kind, name, version)).filter(|_| counts_copies);
            for key in keys(finding) {
                affected
                    .entry(key)
                    .or_default()
                    .push((version.clone(), count.copied().unwrap_or(1)));
            }
        }

        Self {
            findings,
            affected,
            packages_of_report: HashMap::new(),
            ruled_out: HashSet::new(),
            gaps: Vec::new(),
            counts_copies,
        }
    }

    pub(super) fn of_target(content: &Content, matches: &Matches, scanned: &Content) -> Self {
        let findings = matches.findings.iter().map(convert::finding).collect();
        let packages = tally(inventory(&content.sbom, true));
        let counts_copies = content.kind == "directory" && scanned.kind == "directory";

        let gaps = own_gaps(&content.sbom, matches).map(|it| (it.code.clone(), it.place.clone()));
        Self { gaps: gaps.collect(), ..Self::new(findings, &packages, counts_copies) }
    }

    pub(super) fn of_report(report: &ScanDocument, scanned: &Content) -> Self {
        let (waived, ruled_out): (Vec<_>, Vec<_>) =
            report.suppressed.iter().partition(|it| WAIVER_RULES.contains(&it.rule.as_str()));
        let findings = report.findings.iter().chain(waived.iter().map(|it| &it.finding));

        let mut packages = tally(report.sbom.packages.clone().unwrap_or_default());
        let counts_copies = report.target.kind == "directory"
            && scanned.kind == "directory"
            && !packages.is_empty();
        let baseline = Self::new(findings.cloned().collect(), &packages, counts_copies);

        // Another release of the distribution has other advisories for the same version.
        if report.target.distro != scanned.sbom.distro.as_ref().map(|it| it.label()) {
            packages.clear();
        }

        let gaps = report.problems.iter().filter(|it| it.severity == "degraded");
        Self {
            packages_of_report: packages,
            ruled_out: ruled_out.iter().flat_map(|it| keys(&it.finding)).collect(),
            gaps: gaps.map(|it| (it.code.clone(), it.place.clone())).collect(),
            ..baseline
        }
    }

    /// Moves the unchanged findings to the suppressed list. Malware is never suppressed.
    pub(super) fn suppress(&self, sbom: &Sbom, matches: &mut Matches) {
        let counted = sbom.packages.iter().filter(|_| self.counts_copies);
        let counts: HashMap<&PackageId, usize> = counted.map(|it| (&it.id, copies(it))).collect();
        let count_of = |finding: &Finding| counts.get(&finding.package).copied().unwrap_or(1);

        let mut totals: HashMap<Key, usize> = HashMap::new();
        for finding in present(matches) {
            *totals.entry(key(finding, &finding.vulnerability)).or_default() += count_of(finding);
        }

        for finding in std::mem::take(&mut matches.findings) {
            let total = totals[&key(&finding, &finding.vulnerability)];
            if finding.is_malware() || !self.has(&finding, count_of(&finding), total) {
                matches.findings.push(finding);
            } else {
                let reason = "the baseline has this finding too".to_owned();
                matches.suppressed.push(Suppressed { finding, rule: RULE.to_owned(), reason });
            }
        }
    }

    /// `count` is the number of copies of the finding's version, and `total` that of all versions.
    fn has(&self, finding: &Finding, count: usize, total: usize) -> bool {
        let keys = [&finding.vulnerability, finding.display_id()].map(|id| key(finding, id));
        let version = &finding.package_version;

        if let Some(before) = keys.iter().find_map(|key| self.affected.get(key)) {
            let total_before: usize = before.iter().map(|(_, count)| count).sum();
            return total <= total_before
                || before.iter().any(|it| it.0 == *version && count <= it.1);
        }

        let release = release(finding.package_kind.as_str(), &finding.package_name, version);
        self.packages_of_report.get(&release).is_some_and(|before| count <= *before)
            && !keys.iter().any(|key| self.ruled_out.contains(key))
    }

    /// Returns the baseline's findings that the target no longer has.
    fn fixed(&self, matches: &Matches) -> Vec<&api::Finding> {
        let ids = |it: &Finding| [key(it, &it.vulnerability), key(it, it.display_id())];
        let remaining: HashSet<Key> = present(matches).flat_map(ids).collect();
        self.findings.iter().filter(|it| keys(it).is_disjoint(&remaining)).collect()
    }

    /// Returns the target's gaps that the baseline has too. A gap may have moved to another directory.
    pub(super) fn unchanged_gaps<'a>(
        &self,
        sbom: &'a Sbom,
        matches: &'a Matches,
    ) -> Vec<&'a Problem> {
        let known: HashSet<(&String, &String)> =
            self.gaps.iter().map(|it| (&it.0, &it.1)).collect();
        let (mut unchanged, others): (Vec<_>, Vec<_>) =
            own_gaps(sbom, matches).partition(|gap| known.contains(&(&gap.code, &gap.place)));

        let stayed: HashSet<_> = unchanged.iter().map(|gap| (&gap.code, &gap.place)).collect();
        let label = |code: &str, place: &str| format!("{code} {}", without_directory(place));
        let mut gone = tally(known.difference(&stayed).map(|it| label(it.0, it.1)).collect());

        for gap in others {
            if let Some(count) = gone.get_mut(&label(&gap.code, &gap.place)).filter(|it| **it > 0) {
                *count -= 1;
                unchanged.push(gap);
            }
        }
        unchanged
    }

    /// Describes a result to which the baseline was applied.
    pub(super) fn changes(&self, name: &str, content: &Content, matches: &Matches) -> Changes {
        let unchanged_gap_count = self.unchanged_gaps(&content.sbom, matches).len();

        Changes {
            name: name.to_owned(),
            new_count: matches.findings.len(),
            unchanged_count: matches.suppressed.iter().filter(|it| it.rule == RULE).count(),
            fixed: self.fixed(matches).into_iter().cloned().collect(),
            new_gap_count: own_gaps(&content.sbom, matches).count() - unchanged_gap_count,
            unchanged_gap_count,
            fixed_gap_count: self.gaps.len().saturating_sub(unchanged_gap_count),
        }
    }
}

/// Returns the result with the findings that a baseline has suppressed.
pub(super) fn with_unchanged(matches: &Matches) -> Matches {
    let mut matches = matches.clone();
    let unchanged = matches.suppressed.extract_if(.., |it| it.rule == RULE);

    matches.findings.extend(unchanged.map(|it| it.finding));
    matches.findings.sort_by(Finding::order);
    matches
}
