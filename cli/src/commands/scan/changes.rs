//! Compares findings and gaps with those of a baseline. A finding is *unchanged* if the baseline has
//! the same vulnerability in the same package, whatever its version and path, and at least as often.
//! Unchanged findings are suppressed, so every gate, policy and fix plan sees only the new ones.

use super::data::Query;
use super::document::{Changes, ScanDocument};
use super::gap_identity;
use super::ignore::{self, IgnoreFile};
use super::shipping::{BaselineProjects, ProjectInventory, Shipping, directories_of};
use super::target::Content;
use kedge_api::kedge::findings::{self as api, convert};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::distro::Distro;
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::finding_identity::FindingIdentity;
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_policy::Policy;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The rule of a suppressed finding that the baseline has too.
pub(super) const RULE: &str = "baseline";

/// Rules that hide a finding without showing that the package is not affected.
const FILTER_RULES: [&str; 5] = [RULE, "accepted_risk", "ignored_state", "severity", "not_fixed"];

/// A package without its version, and one ID of a vulnerability.
type Key = (String, String);

struct Occurrence {
    /// Index into [`Baseline::findings`].
    finding_index: usize,
    name: String,
    version: String,
    path: String,
    severity: SeverityRank,
    copies: usize,
}

pub(super) struct Baseline {
    findings: Vec<api::Finding>,
    affected: HashMap<Key, Vec<Occurrence>>,
    /// A report cannot be matched again. An advisory that is newer than the report would have
    /// affected these packages too. The values are numbers of copies.
    packages_of_report: HashMap<String, usize>,
    /// Matches that the report rules out, such as for a function that was not linked.
    ruled_out: HashSet<Key>,
    /// The identities of the gaps that have one, and the number of all gaps.
    gaps: Vec<String>,
    gap_count: usize,
    /// A policy with rules about paths may accept a finding only where it was.
    compares_paths: bool,
    /// Only two lists of projects have comparable numbers of copies.
    counts_copies: bool,
    has_development: bool,
    /// With `--dev`, the baseline without its development packages. A finding that starts to ship is new.
    shipped: Option<Box<Self>>,
    pub(super) projects: BaselineProjects,
    /// The ignore files as the baseline has them. Only a Git revision has any.
    pub(super) ignore_files: Option<Vec<IgnoreFile>>,
}

/// Returns a package's name as it is compared. Tools differ in case and separators.
fn identity(kind: &str, name: &str) -> String {
    format!("{kind} {}", name.to_lowercase().replace('_', "-"))
}

fn release(kind: &str, name: &str, version: &str) -> String {
    format!("{} {version}", identity(kind, name))
}

fn release_of(package: &Package) -> String {
    release(package.kind.as_str(), &package.name, &package.version)
}

/// Lists the packages that a scan has checked, each once for every copy.
pub(super) fn inventory(sbom: &Sbom, has_development: bool) -> Vec<String> {
    let shipping = Shipping::of(sbom, has_development, &BTreeSet::new());
    let checked = sbom.packages.iter().filter(|package| has_development || !package.development);
    checked.flat_map(|package| vec![release_of(package); shipping.copies(&package.id)]).collect()
}

/// Lists the packages of each project. A single project needs no list, because the number of copies tells all.
pub(super) fn project_inventory(sbom: &Sbom, has_development: bool) -> ProjectInventory {
    let directories = sbom.projects.iter().flat_map(directories_of).map(str::to_owned);
    let mut inventory: ProjectInventory = directories.map(|it| (it, BTreeSet::new())).collect();
    if inventory.len() < 2 {
        return ProjectInventory::new();
    }

    let shipping = Shipping::of(sbom, has_development, &BTreeSet::new());
    for package in &sbom.packages {
        for directory in shipping.directories(&package.id) {
            inventory.entry(directory.to_owned()).or_default().insert(release_of(package));
        }
    }
    inventory
}

fn development_packages(sbom: &Sbom) -> HashSet<&PackageId> {
    sbom.packages.iter().filter(|package| package.development).map(|package| &package.id).collect()
}

fn tally(lines: Vec<String>) -> HashMap<String, usize> {
    let mut counts = HashMap::new();
    for line in lines {
        *counts.entry(line).or_default() += 1;
    }
    counts
}

fn subject(finding: FindingIdentity<'_>) -> String {
    finding.lineage().unwrap_or_else(|| identity(finding.kind.as_str(), finding.package))
}

fn keys(finding: &api::Finding) -> Vec<Key> {
    let Some(finding) = finding.identity() else { return Vec::new() };
    finding.all_ids().map(|id| (subject(finding), id.clone())).collect()
}

fn key(finding: &Finding, id: &str) -> Key {
    (subject(finding.identity()), id.to_owned())
}

/// Returns the findings that no waiver of the user suppresses.
fn present(matches: &Matches) -> impl Iterator<Item = &Finding> {
    let unchanged = matches.suppressed.iter().filter(|it| it.rule == RULE);
    matches.findings.iter().chain(unchanged.map(|it| &it.finding))
}

fn has_path_rules(policy: &Policy) -> bool {
    let rules = policy.document().rule_sets.iter().flat_map(|set| &set.rules);
    rules
        .flat_map(|rule| &rule.params)
        .any(|it| it.name.eq_ignore_ascii_case("package_path_exclude"))
}

impl Baseline {
    fn new(
        findings: Vec<api::Finding>,
        packages: &HashMap<String, usize>,
        has_projects: bool,
        query: &Query<'_>,
    ) -> Self {
        let counts_copies = has_projects && query.content.kind != "image";

        let mut affected: HashMap<Key, Vec<_>> = HashMap::new();
        for (finding_index, finding) in findings.iter().enumerate() {
            let api::FindingPackage { kind, name, version, path, .. } = &finding.package;
            let copies = packages.get(&release(kind, name, version)).filter(|_| counts_copies);
            let copies = copies.copied().unwrap_or(1);
            let severity = SeverityRank::parse(&finding.severity).unwrap_or_default();

            for key in keys(finding) {
                let occurrence = Occurrence {
                    finding_index,
                    name: name.clone(),
                    version: version.clone(),
                    path: path.clone(),
                    severity,
                    copies,
                };
                affected.entry(key).or_default().push(occurrence);
            }
        }

        Self {
            findings,
            affected,
            packages_of_report: HashMap::new(),
            ruled_out: HashSet::new(),
            gaps: Vec::new(),
            gap_count: 0,
            compares_paths: query.policy.is_some_and(has_path_rules),
            counts_copies,
            has_development: query.args.dev,
            shipped: None,
            projects: BaselineProjects::default(),
            ignore_files: None,
        }
    }

    pub(super) fn of_target(content: &Content, matches: &Matches, query: &Query<'_>) -> Self {
        let has_development = query.args.dev;
        let shipped =
            has_development.then(|| Box::new(Self::of_packages(content, matches, query, false)));

        Self {
            gaps: gap_identity::all(content, matches, has_development),
            gap_count: gap_identity::own_gaps(content, matches).count(),
            shipped,
            ..Self::of_packages(content, matches, query, has_development)
        }
    }

    fn of_packages(
        content: &Content,
        matches: &Matches,
        query: &Query<'_>,
        has_development: bool,
    ) -> Self {
        let sbom = &content.sbom;
        let skipped = if has_development { HashSet::new() } else { development_packages(sbom) };
        let findings = matches.findings.iter().filter(|it| !skipped.contains(&it.package));

        let packages = tally(inventory(sbom, has_development));
        let has_projects = Shipping::of(sbom, true, &BTreeSet::new()).has_projects();
        let inventory = project_inventory(sbom, has_development);

        Self {
            has_development,
            projects: BaselineProjects { inventory, ..BaselineProjects::default() },
            ..Self::new(findings.map(convert::finding).collect(), &packages, has_projects, query)
        }
    }

    pub(super) fn of_report(report: &ScanDocument, query: &Query<'_>) -> Self {
        let shipped = report.sbom.shipped.as_ref().filter(|_| query.args.dev).map(|packages| {
            let is_shipped = |it: &api::Finding| {
                let api::FindingPackage { kind, name, version, .. } = &it.package;
                packages.contains(&release(kind, name, version))
            };

            let mut report = report.clone();
            report.findings.retain(is_shipped);
            report.suppressed.retain(|it| is_shipped(&it.finding));
            report.sbom.packages = Some(packages.clone());
            report.sbom.projects.clear();
            Box::new(Self { has_development: false, ..Self::of_listed(&report, query) })
        });

        Self { shipped, ..Self::of_listed(report, query) }
    }

    fn of_listed(report: &ScanDocument, query: &Query<'_>) -> Self {
        let unchanged = report.suppressed.iter().filter(|it| it.rule == RULE);
        let findings = report.findings.iter().chain(unchanged.map(|it| &it.finding));
        let ruled_out = report.suppressed.iter().filter(|it| !FILTER_RULES.contains(&&*it.rule));

        let mut packages = tally(report.sbom.packages.clone().unwrap_or_default());
        let has_projects = report.target.kind == "directory" && !packages.is_empty();
        let baseline = Self::new(findings.cloned().collect(), &packages, has_projects, query);

        // Another release of the distribution has other advisories for the same version.
        if report.target.distro != query.content.sbom.distro.as_ref().map(Distro::label) {
            packages.clear();
        }

        Self {
            packages_of_report: packages,
            ruled_out: ruled_out.flat_map(|it| keys(&it.finding)).collect(),
            gaps: report.sbom.gaps.clone(),
            gap_count: report.sbom.gaps.len(),
            projects: BaselineProjects {
                inventory: report.sbom.projects.clone(),
                ..BaselineProjects::default()
            },
            ..baseline
        }
    }

    /// Moves the unchanged findings to the suppressed list. Malware is never suppressed.
    pub(super) fn suppress(&self, sbom: &Sbom, matches: &mut Matches) {
        let generated = &self.projects.generated;
        let are_new = self.are_new(sbom, matches, generated);
        let start_to_ship = self.shipped.as_ref().map(|it| it.are_new(sbom, matches, generated));

        for (index, finding) in std::mem::take(&mut matches.findings).into_iter().enumerate() {
            let is_new = are_new[index] || start_to_ship.as_ref().is_some_and(|all| all[index]);

            if finding.is_malware() || is_new {
                matches.findings.push(finding);
            } else {
                let reason = "the baseline has this finding too".to_owned();
                matches.suppressed.push(Suppressed { finding, rule: RULE.to_owned(), reason });
            }
        }
    }

    /// Returns for each finding whether it is new. `generated` has the paths of projects that do not count.
    fn are_new(&self, sbom: &Sbom, matches: &Matches, generated: &BTreeSet<String>) -> Vec<bool> {
        let shipping = Shipping::of(sbom, self.has_development, generated);
        let skipped =
            if self.has_development { HashSet::new() } else { development_packages(sbom) };
        let count_of = |finding: &Finding| match shipping.copies(&finding.package) {
            _ if skipped.contains(&finding.package) => 0,
            count if self.counts_copies => count,
            count => count.min(1),
        };

        let mut totals: HashMap<Key, usize> = HashMap::new();
        for finding in present(matches) {
            *totals.entry(key(finding, &finding.vulnerability)).or_default() += count_of(finding);
        }

        let is_new = |finding: &Finding| {
            let total = totals[&key(finding, &finding.vulnerability)];
            let count = count_of(finding);
            count > 0
                && (!self.has(finding, count, total) || self.starts_to_ship(finding, &shipping))
        };
        matches.findings.iter().map(is_new).collect()
    }

    /// Returns true if a project of the baseline gains the finding. Another project may lose it at the same time.
    fn starts_to_ship(&self, finding: &Finding, shipping: &Shipping<'_>) -> bool {
        let kind = finding.package_kind.as_str();
        let earlier = self.occurrences(finding.identity()).unwrap_or_default();

        let earlier = earlier.iter().map(|it| release(kind, &it.name, &it.version));
        let own = release(kind, &finding.package_name, &finding.package_version);
        let releases: Vec<String> = earlier.chain([own]).collect();
        shipping
            .directories(&finding.package)
            .any(|directory| self.projects.lacks(directory, &releases))
    }

    /// Returns the findings that only the change's own lines in the ignore files suppress.
    fn ignored_by_change(&self, sbom: &Sbom, matches: &Matches) -> Vec<api::SuppressedFinding> {
        let Some(files) = &self.ignore_files else { return Vec::new() };
        let ignored = matches.suppressed.iter().filter(|it| it.rule == ignore::RULE);

        let findings = ignored.clone().map(|it| it.finding.clone()).collect();
        let mut earlier = Matches { findings, suppressed: Vec::new(), ..matches.clone() };
        files.iter().for_each(|file| file.apply(sbom, &mut earlier));

        let open: HashSet<_> =
            earlier.findings.iter().map(|it| (&it.package, &it.vulnerability)).collect();
        let hidden =
            ignored.filter(|it| open.contains(&(&it.finding.package, &it.finding.vulnerability)));
        hidden.map(convert::suppressed).collect()
    }

    /// Returns the baseline's findings that a finding continues, if there are any.
    fn occurrences(&self, finding: FindingIdentity<'_>) -> Option<Vec<&Occurrence>> {
        let is_known = |occurrence: &&Occurrence| {
            self.findings[occurrence.finding_index]
                .identity()
                .is_some_and(|earlier| finding.is_known_from(earlier))
        };

        let by_id =
            finding.ids().filter_map(|id| self.affected.get(&(subject(finding), id.clone())));
        by_id
            .map(|all| all.iter().filter(is_known).collect::<Vec<_>>())
            .find(|known| !known.is_empty())
    }

    /// `count` is the number of copies of the finding's version, and `total` that of all versions.
    fn has(&self, finding: &Finding, count: usize, total: usize) -> bool {
        let keys = [&finding.vulnerability, finding.display_id()].map(|id| key(finding, id));
        let name = &finding.package_name;
        let version = &finding.package_version;

        let release = release(finding.package_kind.as_str(), name, version);
        let is_in_report =
            self.packages_of_report.get(&release).is_some_and(|before| count <= *before)
                && !keys.iter().any(|key| self.ruled_out.contains(key));

        let Some(before) = self.occurrences(finding.identity()) else {
            return is_in_report;
        };
        if self.compares_paths && before.iter().all(|it| it.path != finding.path) {
            return false;
        }

        // Another release of a distribution may rate a vulnerability higher.
        let is_as_severe = before.iter().any(|it| it.severity >= finding.severity);
        let is_same =
            |it: &Occurrence| it.name == *name && it.version == *version && count <= it.copies;
        let is_as_frequent =
            total <= before.iter().map(|it| it.copies).sum() || before.iter().copied().any(is_same);

        is_in_report || is_as_severe && is_as_frequent
    }

    /// Returns the baseline's findings that the target no longer has, neither open nor suppressed.
    fn fixed(&self, matches: &Matches) -> Vec<api::Finding> {
        let all = matches.findings.iter().chain(matches.suppressed.iter().map(|it| &it.finding));
        let continued = all.filter_map(|finding| self.occurrences(finding.identity())).flatten();
        let remaining: HashSet<usize> =
            continued.map(|occurrence| occurrence.finding_index).collect();

        let gone = self.findings.iter().enumerate().filter(|(index, _)| !remaining.contains(index));
        gone.map(|(_, finding)| finding.clone()).collect()
    }

    /// Returns the target's gaps that the baseline has too, at least as often.
    pub(super) fn unchanged_gaps<'a>(
        &self,
        content: &'a Content,
        matches: &'a Matches,
    ) -> Vec<&'a Problem> {
        let mut before = tally(self.gaps.clone());
        let mut unchanged = Vec::new();

        let identities = gap_identity::Identities::of(content, self.has_development);
        for gap in gap_identity::own_gaps(content, matches) {
            // A report of an older release has only identities by content.
            let candidates = [identities.by_declarations(gap), identities.by_content(gap)];
            let known = candidates
                .into_iter()
                .flatten()
                .find(|it| before.get(it).is_some_and(|count| *count > 0));

            if let Some(count) = known.and_then(|it| before.get_mut(&it)) {
                *count -= 1;
                unchanged.push(gap);
            }
        }
        unchanged
    }

    /// Describes a result to which the baseline was applied.
    pub(super) fn changes(&self, name: &str, content: &Content, matches: &Matches) -> Changes {
        let unchanged_gap_count = self.unchanged_gaps(content, matches).len();
        let new_gap_count = gap_identity::own_gaps(content, matches).count() - unchanged_gap_count;

        Changes {
            name: name.to_owned(),
            new_count: matches.findings.len(),
            unchanged_count: matches.suppressed.iter().filter(|it| it.rule == RULE).count(),
            // A new gap may hide a finding that is still there.
            fixed: (new_gap_count == 0).then(|| self.fixed(matches)),
            ignored: self.ignored_by_change(&content.sbom, matches),
            new_gap_count,
            unchanged_gap_count,
            fixed_gap_count: self.gap_count.saturating_sub(unchanged_gap_count + new_gap_count),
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
