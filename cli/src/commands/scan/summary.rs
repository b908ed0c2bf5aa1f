//! The closing paragraphs of a scan result: counts, changes, remarks and gaps.

use super::changes;
use super::document::Changes;
use super::gaps::Gap;
use super::grouped::{file_name, group_by};
use super::render::{Outcome, totals};
use crate::limits::LISTED_MAX;
use crate::text::{count, listed};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::finding::Suppressed;
use kedge_artifact::unidentified::{Unidentified, UnidentifiedKind, unidentified};
use kedge_layers::tree::PATHS_EXCLUDED;
use kedge_matcher::{GO_BY_VERSION, KERNEL_HEADERS_SUPPRESSED, OS_BY_NVD};
use std::path::Path;

/// Problem codes that are not gaps but are still shown.
const REMARKS: [&str; 14] = [
    kedge_source::OTHER_PLATFORMS,
    super::revision::IGNORED_BY_GIT,
    kedge_artifact::problem::EXECUTABLES_CUT,
    PATHS_EXCLUDED,
    kedge_layers::test_data::DEVELOPMENT_DIRECTORIES,
    kedge_catalogers::LOCK_NOT_ENFORCED,
    kedge_matcher::JAVA_NOT_IDENTIFIED,
    kedge_sbom::MODULE_NOT_STATED,
    kedge_sbom::OWNER_NOT_STATED,
    kedge_matcher::VENDOR_RECORDS_MISSING,
    super::on_demand::NVD_CHANGES_MISSING,
    GO_BY_VERSION,
    OS_BY_NVD,
    kedge_matcher::CHECKED_AS_PARENT,
];

/// Why findings are suppressed, by rule. Other rules are shown by their code.
const REASONS: [(&str, &str); 11] = [
    ("accepted_risk", "accepted on the node"),
    (super::ignore::RULE, "by an ignore file"),
    ("ignored_state", "by --ignore-states"),
    ("severity", "by --severity"),
    ("not_fixed", "by --only-fixed"),
    ("owned_by_os_package", "covered by an OS package"),
    ("fixed_by_os_package", "fixed by an OS package"),
    ("not_affected", "not affected according to the distribution"),
    ("vulnerable_code_not_present", "without the vulnerable code"),
    ("vex_not_affected", "not affected according to VEX"),
    ("vex_fixed", "fixed according to VEX"),
];

pub(super) fn unidentified_names(items: &[Unidentified<'_>]) -> Vec<String> {
    let name = |item: &Unidentified<'_>| match item.kind {
        UnidentifiedKind::EntryPoint => format!("{} (entry point)", item.name),
        UnidentifiedKind::Executable | UnidentifiedKind::Package => item.name.to_owned(),
    };
    items.iter().map(name).collect()
}

impl Outcome<'_> {
    /// `names_files` is for the formats whose rows do not show a finding's file.
    pub(super) fn summary(&self, names_files: bool) -> Vec<String> {
        let mut lines = vec![self.counts()];
        lines.extend(self.files().filter(|_| names_files));
        lines.extend(self.changes());

        if !self.show_suppressed {
            lines.extend(self.suppressed());
            let headers =
                self.matches.problems.iter().find(|it| it.code == KERNEL_HEADERS_SUPPRESSED);
            lines.extend(
                headers.map(|it| format!("{} (--show-suppressed lists the matches)", it.message)),
            );
        }

        lines.extend(self.development_line());
        let signatures = self.content.attestations.as_ref().map(super::signatures::summary);
        lines.extend(signatures.unwrap_or_default().lines().map(str::to_owned));

        let problems = super::gaps::problems(self.matches, self.content);
        lines.extend(
            problems.filter(|it| REMARKS.contains(&&*it.code)).map(|it| it.message.clone()),
        );
        lines.extend(self.unidentified_lines());
        lines.extend(self.gap_lines());
        lines
    }

    /// "No vulnerabilities found" is qualified if there are gaps.
    fn counts(&self) -> String {
        let findings = &self.matches.findings;
        let new = if self.changes.is_some() { "new " } else { "" };

        if self.content.sbom.packages.is_empty() {
            return "no packages were found, so there was nothing to check".to_owned();
        }
        if findings.is_empty() {
            let qualifier = if self.gaps.all.is_empty() { "" } else { " in what could be checked" };
            return format!("no {new}vulnerabilities found{qualifier}");
        }

        let ranks: Vec<SeverityRank> = findings.iter().map(|it| it.severity).collect();
        let fixable = findings.iter().filter(|it| !it.fix.versions.is_empty()).count();
        let kev = findings.iter().filter(|finding| finding.kev.is_some()).count();
        totals(&ranks, fixable, (kev > 0 || self.matches.enrichment.kev).then_some(kev))
    }

    fn files(&self) -> Option<String> {
        let files = group_by(&self.matches.findings, |it| file_name(self.content, &it.path));
        let texts = files.iter().map(|(file, findings)| format!("{file} ({})", findings.len()));

        (self.content.kind == "directory" && !files.is_empty())
            .then(|| format!("findings by file: {}", listed(&Vec::from_iter(texts))))
    }

    fn changes(&self) -> Vec<String> {
        let Some(changes) = self.changes else { return Vec::new() };
        let fixed_count = changes.fixed.as_ref().map(|all| format!(" {} fixed,", all.len()));
        let mut lines = vec![format!(
            "findings compared with {}: {} new,{} {} unchanged",
            changes.name,
            changes.new_count,
            fixed_count.unwrap_or_default(),
            changes.unchanged_count
        )];

        let fixed = changes.fixed.iter().flatten().map(|finding| {
            let id = finding.cve.as_ref().unwrap_or(&finding.vulnerability);
            format!("{id} in {}", finding.package.name)
        });
        let fixed = listed(&Vec::from_iter(fixed));
        lines.extend((!fixed.is_empty()).then(|| format!("fixed: {fixed}")));

        lines.extend(changes.ignored.iter().map(|ignored| {
            let finding = &ignored.finding;
            let id = finding.cve.as_ref().unwrap_or(&finding.vulnerability);
            let package = &finding.package;
            format!(
                "IGNORED BY THIS CHANGE: {id} ({}) in {} {}: {}",
                finding.severity, package.name, package.version, ignored.reason
            )
        }));

        let Changes {
            new_gap_count: new, fixed_gap_count: gone, unchanged_gap_count: same, ..
        } = *changes;
        if new + gone + same > 0 {
            lines.push(format!("gaps: {new} new or changed, {gone} fixed, {same} unchanged"));
        }
        if gone > 0 && changes.new_count > 0 {
            let text = "the baseline was not completely checked, so some new findings may be older; \
                        scan it to see its gaps";
            let resolves = if self.has_build_projects() {
                ", or resolve both sides with --fetch-poms or --run-build-tools"
            } else {
                ""
            };
            lines.push(format!("{text}{resolves}"));
        }
        lines
    }

    fn has_build_projects(&self) -> bool {
        let manifests = self.content.sbom.projects.iter().flat_map(|project| &project.manifests);
        manifests.map(|manifest| Path::new(&manifest.path)).any(super::build_tools::is_build_file)
    }

    fn suppressed(&self) -> Option<String> {
        let all = self.matches.suppressed.iter().filter(|it| it.rule != changes::RULE);
        let rules = group_by(all, |it: &&Suppressed| it.rule.as_str());
        let total: usize = rules.iter().map(|(_, findings)| findings.len()).sum();

        let reasons = rules.iter().map(|(rule, findings)| {
            let reason = REASONS.iter().find(|it| it.0 == *rule).map(|it| it.1.to_owned());
            format!("{} {}", findings.len(), reason.unwrap_or_else(|| format!("by rule {rule}")))
        });
        let reasons = listed(&Vec::from_iter(reasons));
        (total > 0).then(|| format!("{total} suppressed (--show-suppressed lists them): {reasons}"))
    }

    pub(super) fn unidentified_lines(&self) -> Vec<String> {
        let items = unidentified(super::gaps::problems(self.matches, self.content));
        let groups = group_by(items, |item| item.kind == UnidentifiedKind::Package);

        let lines = groups.into_iter().map(|(is_package, items)| {
            let subject = if is_package {
                count(items.len(), "package") + " whose name is in no feed"
            } else {
                count(items.len(), "executable") + " that no package accounts for"
            };
            format!("UNIDENTIFIED: {subject}: {}", listed(&unidentified_names(&items)))
        });
        lines.collect()
    }

    /// Returns one paragraph for each cause, with its places.
    pub(super) fn gap_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();

        for (code, gaps) in group_by(&self.gaps.each, |gap| &gap.problem.code) {
            let causes = group_by(gaps, |gap| (&gap.problem.message, &gap.excuse));
            lines.extend(causes.iter().take(LISTED_MAX).map(|(_, gaps)| gap_line(gaps)));

            let more: usize = causes.iter().skip(LISTED_MAX).map(|(_, gaps)| gaps.len()).sum();
            if more > 0 {
                lines.push(format!(
                    "NOT CHECKED: {}, which --verbose lists ({code})",
                    count(more, "more part")
                ));
            }
        }

        lines.extend(self.gaps.of_policy.iter().map(|gap| format!("NOT CHECKED: {gap}")));
        lines
    }
}

/// All gaps have the same cause.
fn gap_line(gaps: &[&Gap]) -> String {
    let Gap { problem, excuse } = gaps[0];
    let places = gaps.iter().map(|gap| gap.problem.place.clone());
    let places =
        listed(&Vec::from_iter(places.filter(|place| !problem.message.contains(place.as_str()))));

    let places = if places.is_empty() { places } else { places + ": " };
    let excuse = excuse.as_ref().map(|text| format!("; {text}")).unwrap_or_default();
    format!("NOT CHECKED: {places}{} ({}){excuse}", problem.message, problem.code)
}
