//! Explains why a vulnerability is not among the findings.

use std::collections::{BTreeSet, HashSet};

use kedge_artifact::advisory::{
    Advisory, Affected, Candidate, Verdict, Vulnerability, VulnerabilityStatus,
};
use kedge_artifact::finding::{Finding, Reason, ReasonKind, Suppressed};
use kedge_artifact::package::{Package, PackageId};

use crate::Matching;
use crate::errata::EARLIER_ERRATUM;
use crate::headers::is_kernel_headers;
use crate::ids::{self, Ids};
use crate::limits::REASONS_MAX;
use crate::matchers::java::Evidence;
use crate::matchers::{self, Context, Lookup};
use crate::row::{self, BoundIds, ComparisonError, Mismatch, Place, VersionComparer, Versions};
use crate::run::{ImageSetup, PlannedPackage, REJECTED, Run, planned};

impl Matching<'_> {
    /// Explains why the vulnerability `id` is not reported for `package` (a name, source name, ID
    /// or package URL) or for any package. Returns at least one reason, strongest first. If the
    /// vulnerability is reported, the first reason states that.
    #[must_use]
    pub fn explain_absence(&self, id: &str, package: Option<&str>) -> Vec<Reason> {
        let setting = ImageSetup::of(self);
        let mut context = setting.context(self);
        // Also match the packages that are normally skipped, to show whether they are affected.
        context.matches_development = true;
        context.matches_kernel_headers = true;
        let packages: Vec<PlannedPackage<'_>> = planned(self.sbom, &context)
            .into_iter()
            .filter(|planned| package.is_none_or(|name| is_called(planned.package, name)))
            .collect();
        let records = self.source.by_id(id);
        let mut reasons = BTreeSet::new();
        if let Some(name) = package.filter(|_| packages.is_empty()) {
            let text = format!("the SBOM has no package '{name}'");
            reasons.insert(general(ReasonKind::NoSuchPackage, text));
        }
        let about = Explainer { matching: self, context: &context, ids: names(id, &records) };
        let mut run = Run::new(self, &context);
        run.headers_only_for = Some(&about.ids);
        for PlannedPackage { package, owner, plan } in &packages {
            if !package.development || self.options.development {
                run.count(package, *owner, plan);
            }
            run.add(package, *owner, plan);
        }
        let explained = about.explain_matches(&run, &mut reasons);
        for planned in packages.iter().filter(|planned| !explained.contains(&planned.package.id)) {
            if reasons.len() >= REASONS_MAX {
                break;
            }
            about.explain_package(planned, &mut reasons);
        }
        let coverage = run.finish(&[]).coverage;
        for part in coverage.into_iter().filter(|part| part.fetched.is_none()) {
            let place = if part.scope.is_empty() { "some package types" } else { &part.scope };
            let noun = if part.package_count == 1 { "package" } else { "packages" };
            let text = format!("no data for {place}: {} {noun} not matched", part.package_count);
            reasons.insert(Reason { scope: part.scope, ..general(ReasonKind::NoData, text) });
        }
        match records {
            Ok(records) => of_records(id, &records, &mut reasons),
            Err(error) => {
                reasons.insert(general(ReasonKind::NoData, error.to_string()));
            }
        }
        reasons.into_iter().take(REASONS_MAX).collect()
    }

    /// Returns the suppressed matches of the vulnerability `id` in kernel headers, which
    /// [`Matching::find`] does not list by default.
    #[must_use]
    pub fn kernel_header_matches(&self, id: &str) -> Vec<Suppressed> {
        let setting = ImageSetup::of(self);
        let mut context = setting.context(self);
        context.matches_kernel_headers = true;
        let mut ids = names(id, &self.source.by_id(id));
        ids.insert(id.to_ascii_uppercase());
        let mut run = Run::new(self, &context);
        run.headers_only_for = Some(&ids);
        for package in self.sbom.packages.iter().filter(|package| is_kernel_headers(package)) {
            run.add(package, None, &matchers::plan(package, &context));
        }
        run.suppressed
    }
}

fn general(kind: ReasonKind, text: String) -> Reason {
    let (package_name, scope, record) = (String::new(), String::new(), String::new());
    Reason { kind, package: None, package_name, scope, record, text }
}

fn is_called(package: &Package, name: &str) -> bool {
    let source = package.source.as_ref().map(|source| source.name.as_str());
    [package.name.as_str(), package.id.0.as_str(), package.purl.as_str()].contains(&name)
        || source == Some(name)
}

/// Returns `id` and all of its aliases.
fn names<E>(id: &str, records: &Result<Vec<Advisory>, E>) -> Ids {
    let mut ids = Ids::from([id.to_owned()]);
    for record in records.iter().flatten() {
        ids.extend(ids::names(&record.vulnerability).cloned());
    }
    ids
}

/// Adds the reasons that do not depend on a package.
fn of_records(id: &str, records: &[Advisory], reasons: &mut BTreeSet<Reason>) {
    for record in records.iter().map(|advisory| &advisory.vulnerability) {
        if let Some((kind, text)) = retraction(record) {
            let record = record.id.clone();
            reasons.insert(Reason { record, ..general(kind, text) });
        }
    }
    if reasons.iter().any(|reason| reason.kind != ReasonKind::NoData) {
        return;
    }
    let places: BTreeSet<String> = records
        .iter()
        .flat_map(|advisory| &advisory.affected)
        .map(|row| format!("{} in {}", row.package, row.scope.label()))
        .collect();
    if places.is_empty() {
        let text = format!("no advisory has the ID {id}");
        reasons.insert(general(ReasonKind::UnknownId, text));
        return;
    }
    let more = places.len().saturating_sub(PLACES);
    let named: Vec<String> = places.into_iter().take(PLACES).collect();
    let more = if more == 0 { String::new() } else { format!(" and {more} more") };
    let text = format!("affects {}{more}, none of which is present", named.join(", "));
    reasons.insert(general(ReasonKind::OtherPackages, text));
}

/// Maximum number of other affected packages that an explanation lists.
const PLACES: usize = 5;

fn retraction(record: &Vulnerability) -> Option<(ReasonKind, String)> {
    if record.status == VulnerabilityStatus::Rejected {
        return Some((ReasonKind::Rejected, format!("{} was rejected", record.id)));
    }
    let time = record.withdrawn?;
    Some((ReasonKind::Withdrawn, format!("{} was withdrawn on {time}", record.id)))
}

/// Explains one vulnerability.
struct Explainer<'a> {
    matching: &'a Matching<'a>,
    context: &'a Context<'a>,
    ids: Ids,
}

impl Explainer<'_> {
    /// Explains the findings and suppressed matches, and returns their packages.
    fn explain_matches(&self, run: &Run<'_>, reasons: &mut BTreeSet<Reason>) -> HashSet<PackageId> {
        let found = run.findings.iter().filter(|finding| self.concerns(finding));
        let found = found.map(|finding| {
            let why = &finding.why;
            let fits = format!("{} is in {}", why.compared_version, why.range);
            match self.is_left_out(&finding.package) && !finding.is_malware() {
                false => (ReasonKind::Reported, finding, format!("reported: {fits}")),
                true => {
                    let text = format!(
                        "not reported because the package is a development dependency: {fits}"
                    );
                    (ReasonKind::Development, finding, text)
                }
            }
        });
        let taken = run.suppressed.iter().filter(|taken| self.concerns(&taken.finding));
        let taken = taken.map(|taken| {
            (kind_of(taken), &taken.finding, format!("{}: {}", taken.rule, taken.reason))
        });
        let mut explained = HashSet::new();
        for (kind, finding, text) in found.chain(taken) {
            explained.insert(finding.package.clone());
            reasons.insert(Reason {
                kind,
                package: Some(finding.package.clone()),
                package_name: format!("{} {}", finding.package_name, finding.package_version),
                scope: finding.scope.label(),
                record: finding.why.record.clone(),
                text,
            });
        }
        explained
    }

    fn is_left_out(&self, id: &PackageId) -> bool {
        let Matching { sbom, options, .. } = self.matching;
        let package = sbom.packages.iter().find(|package| package.id == *id);
        !options.development && package.is_some_and(|package| package.development)
    }

    /// Explains the rows that did not match.
    fn explain_package(&self, planned: &PlannedPackage<'_>, reasons: &mut BTreeSet<Reason>) {
        let PlannedPackage { package, plan, .. } = planned;
        for lookup in &plan.lookups {
            self.explain_rows(package, lookup, reasons);
        }
        if let Some(problem) = &plan.problem {
            reasons.insert(about_package(ReasonKind::NotMatched, package, problem.message.clone()));
        }
    }

    fn concerns(&self, finding: &Finding) -> bool {
        let own = std::iter::once(&finding.vulnerability);
        own.chain(&finding.aliases).chain(&finding.cves).any(|id| self.ids.contains(id))
    }

    fn explain_rows(&self, package: &Package, lookup: &Lookup<'_>, reasons: &mut BTreeSet<Reason>) {
        let rows = lookup.rows(self.matching.source).unwrap_or_default();
        let about = |row: &&Candidate| {
            row.affected.level == lookup.level
                && ids::covered_ids(&row.vulnerability).any(|id| self.ids.contains(id))
        };
        let mut numbers = BoundIds::default();
        let rows: Vec<(Candidate, Versions)> = rows
            .iter()
            .filter(about)
            .cloned()
            .map(|row| {
                let versions = Versions::of(&row.affected, &mut numbers);
                (row, versions)
            })
            .collect();
        let options = kedge_version::Options { rpm_epoch: self.matching.options.rpm_epoch };
        let mut reading = VersionComparer::new(lookup, numbers.count(), options);
        for row in &rows {
            let name = &row.0.affected.package;
            if lookup.is_short()
                && let Some(text) = Evidence::of(package).contradiction(name)
            {
                reasons.insert(about_package(ReasonKind::OtherPackages, package, text));
                continue;
            }
            let Some((kind, text)) = self.place(package, row, &mut reading) else { continue };
            reasons.insert(Reason {
                scope: lookup.scope.label(),
                record: row.0.vulnerability.id.clone(),
                ..about_package(kind, package, text)
            });
        }
    }

    /// Returns the reason why a row produced no finding for a package.
    fn place(
        &self,
        package: &Package,
        (candidate, versions): &(Candidate, Versions),
        reading: &mut VersionComparer<'_>,
    ) -> Option<(ReasonKind, String)> {
        if let Some(reason) = retraction(&candidate.vulnerability) {
            return Some(reason);
        }
        let row = &candidate.affected;
        if let Err(unfit) = row::fits(row, package, self.context) {
            return Some(unfit_reason(unfit, row));
        }
        let version = reading.version().to_owned();
        match (reading.place(row, versions), row.verdict) {
            (Err(ComparisonError::Version(error)), _) => {
                Some((ReasonKind::NotMatched, error.to_string()))
            }
            (Err(ComparisonError::Row(error)), _) => Some((ReasonKind::NotMatched, error)),
            (Ok(Place::Inside(part)), Verdict::Unaffected) => {
                let text = format!("not affected: {}", part.text(row));
                Some((ReasonKind::NotAffected, text))
            }
            (Ok(Place::Fixed), Verdict::Affected) => {
                let fixes = row.ranges.iter().filter_map(|range| range.fixed.as_deref());
                let fixes: Vec<&str> = fixes.collect();
                let text = format!("fixed in {}; {version} is installed", fixes.join(", "));
                Some((ReasonKind::Fixed, text))
            }
            (Ok(Place::Outside), Verdict::Affected) => {
                let text = format!("{version} is outside the affected range {}", ranges(row));
                Some((ReasonKind::OutsideRanges, text))
            }
            (Ok(Place::Inside(_)), Verdict::Affected | Verdict::UnderInvestigation)
            | (
                Ok(Place::Fixed | Place::Outside),
                Verdict::Unaffected | Verdict::UnderInvestigation,
            ) => None,
        }
    }
}

fn about_package(kind: ReasonKind, package: &Package, text: String) -> Reason {
    let package_name = format!("{} {}", package.name, package.version);
    Reason { package: Some(package.id.clone()), package_name, ..general(kind, text) }
}

/// Returns the reason kind for a suppression rule.
fn kind_of(taken: &Suppressed) -> ReasonKind {
    match taken.rule.as_str() {
        "not_affected" => ReasonKind::NotAffected,
        REJECTED => ReasonKind::Rejected,
        "under_investigation" => ReasonKind::UnderInvestigation,
        "owned_by_os_package" => ReasonKind::OwnedByOsPackage,
        "other_platform" => ReasonKind::OtherPlatform,
        "fixed_in_channel" | "fixed_by_os_package" | EARLIER_ERRATUM => ReasonKind::Fixed,
        "vex_not_affected" | "vex_fixed" | "accepted_risk" => ReasonKind::Vex,
        _ => ReasonKind::Suppressed,
    }
}

fn unfit_reason(unfit: Mismatch, row: &Affected) -> (ReasonKind, String) {
    let qualifiers = &row.qualifiers;
    match unfit {
        Mismatch::Architecture => {
            let text = format!("only on {}", qualifiers.architectures.join(", "));
            (ReasonKind::OtherArchitecture, text)
        }
        Mismatch::Module => {
            let module = qualifiers.module.as_deref().filter(|module| !module.is_empty());
            let text = module.map_or("only for non-modular packages".to_owned(), |module| {
                format!("only in module {module}")
            });
            (ReasonKind::OtherModule, text)
        }
        Mismatch::Platform => {
            let software = Some(&qualifiers.target_software).filter(|text| !text.is_empty());
            let wanted: Vec<&str> =
                software.into_iter().chain(&qualifiers.platforms).map(String::as_str).collect();
            let text = match wanted.as_slice() {
                [] => "only for a library with that name".to_owned(),
                wanted => format!("only with {}", wanted.join(", ")),
            };
            (ReasonKind::OtherPlatform, text)
        }
    }
}

fn ranges(row: &Affected) -> String {
    let ranges = (0..row.ranges.len()).map(|index| row::Part::Range(index).text(row));
    let mut texts: Vec<String> = ranges.collect();
    if !row.versions.is_empty() {
        let noun = if row.versions.len() == 1 { "version" } else { "versions" };
        texts.push(format!("{} listed {noun}", row.versions.len()));
    }
    texts.join(" and ")
}
