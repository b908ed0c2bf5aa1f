//! Runs the matcher on rows of the package index, without the SBOMs that contain them.

use super::row::{Row, System};
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Candidate, EndOfLife, Epss, Kev, Scope, SourceError, Vulnerability,
};
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::finding::{Finding, Suppressed};
use kedge_artifact::image::Platform;
use kedge_artifact::package::{Package, PackageId, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{Sbom, TargetKind};
use kedge_artifact::time::Timestamp;
use kedge_assess::{Adjustments, Finder};
use kedge_feeds::dataset::Dataset;
use kedge_matcher::{AdvisoryCache, MatchOptions, blank, content_set_remark};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Problem codes that mean findings may be missing: too many findings, too many advisory rows,
/// unreadable data, or too many problems. A truncated list of problems can hide the other three
/// codes.
pub(super) const GAPS: [&str; 4] = [
    "findings_truncated",
    "advisory_rows_truncated",
    "advisory_data_unreadable",
    "problems_truncated",
];

/// The match result for one row.
#[derive(Debug, Clone, Default)]
pub(super) struct RowMatches {
    pub(super) findings: Vec<Finding>,
    pub(super) suppressed: Vec<Suppressed>,
    /// False if findings may be missing.
    pub(super) is_complete: bool,
    /// Labels of the scopes that the rows of the same system were matched against.
    pub(super) scopes: Arc<[String]>,
}

/// Returns each row's findings and suppressed matches.
pub(super) fn find(rows: &[Row], source: &dyn AdvisorySource) -> Vec<RowMatches> {
    let finder = Finder { feeds: source, cache: &AdvisoryCache::default() };
    find_with_problems(rows, finder, &mut |_, _| ())
}

/// Receives each matching problem with the system that it applies to.
pub(super) type ProblemHandler<'a> = &'a mut dyn FnMut(&System, &Problem);

/// Like `find`, but also reports matching problems.
pub(super) fn find_with_problems(
    rows: &[Row],
    finder: Finder<'_>,
    on_problem: ProblemHandler<'_>,
) -> Vec<RowMatches> {
    let mut systems: BTreeMap<&System, Vec<usize>> = BTreeMap::new();
    for (number, row) in rows.iter().enumerate() {
        systems.entry(&row.system).or_default().push(number);
    }
    let mut found: Vec<RowMatches> =
        vec![RowMatches { is_complete: true, ..RowMatches::default() }; rows.len()];
    let mut waiting: Vec<(&System, Vec<usize>)> = systems.into_iter().collect();
    while let Some((system, mut numbers)) = waiting.pop() {
        let sbom = sbom(system, numbers.iter().map(|number| (*number, &rows[*number])));
        let extended_support = system.has_extended_support.then_some(true);
        let options = MatchOptions { extended_support, ..MatchOptions::default() };
        let matches = finder.find(&sbom, Adjustments::from(&options));
        if matches.problems.iter().any(|problem| GAPS.contains(&problem.code.as_str())) {
            // Split the batch and retry. Many packages together can exceed a limit that a single
            // image would not, and unreadable data affects only the packages that need it.
            if numbers.len() > 1 {
                let rest = numbers.split_off(numbers.len() / 2);
                waiting.extend([(system, numbers), (system, rest)]);
                continue;
            }
            numbers.iter().for_each(|number| found[*number].is_complete = false);
        }
        matches.problems.iter().for_each(|problem| on_problem(system, problem));
        let scopes: Arc<[String]> = matches.coverage.into_iter().map(|part| part.scope).collect();
        numbers.iter().for_each(|number| found[*number].scopes = Arc::clone(&scopes));
        let row_of = |finding: &Finding| {
            finding.package.0.parse::<usize>().ok().filter(|number| *number < rows.len())
        };
        for finding in matches.findings {
            if let Some(number) = row_of(&finding) {
                found[number].findings.push(finding);
            }
        }
        for suppressed in matches.suppressed {
            if let Some(number) = row_of(&suppressed.finding) {
                found[number].suppressed.push(suppressed);
            }
        }
    }
    found
}

/// Builds a synthetic SBOM from the rows. Each package's ID is its row number; supporting packages
/// have non-numeric IDs.
pub(super) fn sbom<'a>(system: &System, rows: impl Iterator<Item = (usize, &'a Row)>) -> Sbom {
    let mut packages = Vec::new();
    for (number, row) in rows {
        let owned_by = row.owner.as_ref().map(|_| PackageId(format!("owner of {number}")));
        if let (Some(owner), Some(id)) = (&row.owner, &owned_by) {
            packages.push(Package { id: id.clone(), ..owner.clone() });
        }
        let id = PackageId(number.to_string());
        if row.owns_python {
            let project = named(&format!("project of {number}"), PackageKind::Python);
            packages.push(Package { owned_by: Some(id.clone()), ..project });
        }
        if let Some(program) = &row.program {
            let owned_by = Some(id.clone());
            packages.push(Package {
                id: PackageId(format!("program of {number}")),
                owned_by,
                ..program.clone()
            });
        }
        packages.push(Package { id, owned_by, ..row.package.clone() });
    }
    if system.has_go_stdlib {
        packages.push(named("stdlib", PackageKind::Go));
    }
    let os = if system.is_windows { "windows" } else { "linux" };
    let platform = Platform { os: os.to_owned(), ..Platform::default() };

    let mut sbom = blank::sbom(system.distro.clone(), packages);
    sbom.target.kind = TargetKind::Image;
    sbom.target.platform = Some(platform);
    sbom.problems.extend(system.content_sets.iter().map(|name| content_set_remark(name)));
    sbom
}

/// Returns the package of a row in the result of [`sbom`].
pub(super) fn package_of_row(sbom: &Sbom, number: usize) -> &Package {
    let id = number.to_string();
    sbom.packages.iter().find(|package| package.id.0 == id).expect("the SBOM has the row")
}

/// Returns a package that has only a name.
fn named(name: &str, kind: PackageKind) -> Package {
    blank::package(kind, name, "")
}

/// An advisory source for bulk queries. It skips descriptions.
pub(super) struct Source<'a> {
    pub(super) data: &'a Dataset,
}

impl AdvisorySource for Source<'_> {
    fn generation(&self) -> String {
        self.data.generation()
    }

    fn candidates(&self, scope: &Scope, package: &str) -> Result<Vec<Candidate>, SourceError> {
        self.data.rows(scope, package).map(|rows| rows.to_vec())
    }

    fn rows(&self, scope: &Scope, package: &str) -> Result<Arc<[Candidate]>, SourceError> {
        self.data.rows(scope, package)
    }

    fn described(&self, record: &Arc<Vulnerability>) -> Result<Arc<Vulnerability>, SourceError> {
        Ok(Arc::clone(record))
    }

    fn coverage(&self, scope: &Scope) -> Option<Timestamp> {
        self.data.coverage(scope)
    }

    fn is_retired(&self, scope: &Scope) -> bool {
        self.data.is_retired(scope)
    }

    fn by_id(&self, id: &str) -> Result<Vec<Advisory>, SourceError> {
        self.data.by_id(id)
    }

    fn epss(&self, cve: &str) -> Option<Epss> {
        self.data.epss(cve)
    }

    fn kev(&self, cve: &str) -> Option<Kev> {
        self.data.kev(cve)
    }

    fn enrichment(&self) -> Enrichment {
        self.data.enrichment()
    }

    fn end_of_life(&self, product: &str, release: &str) -> Option<EndOfLife> {
        self.data.end_of_life(product, release)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn package(name: &str, kind: PackageKind) -> Package {
        Package { version: "1.0".to_owned(), ..named(name, kind) }
    }

    pub(crate) fn sbom(packages: Vec<Package>) -> Sbom {
        Sbom { packages, ..super::sbom(&System::default(), std::iter::empty()) }
    }

    /// An advisory source whose data for one package is unreadable.
    struct PartlyUnreadable(&'static str);

    impl AdvisorySource for PartlyUnreadable {
        fn generation(&self) -> String {
            String::new()
        }

        fn candidates(&self, _: &Scope, package: &str) -> Result<Vec<Candidate>, SourceError> {
            if package == self.0 { Err(SourceError("damaged".to_owned())) } else { Ok(Vec::new()) }
        }

        fn coverage(&self, _: &Scope) -> Option<Timestamp> {
            Some(Timestamp(0))
        }

        fn by_id(&self, _: &str) -> Result<Vec<Advisory>, SourceError> {
            Ok(Vec::new())
        }

        fn epss(&self, _: &str) -> Option<Epss> {
            None
        }

        fn kev(&self, _: &str) -> Option<Kev> {
            None
        }

        fn end_of_life(&self, _: &str, _: &str) -> Option<EndOfLife> {
            None
        }
    }

    /// Two equal but incomplete results do not prove that nothing changed.
    #[test]
    fn only_packages_with_unreadable_data_are_incomplete() {
        let row = |name| {
            let package = package(name, PackageKind::Python);
            Row {
                package,
                owner: None,
                owns_python: false,
                program: None,
                system: System::default(),
            }
        };
        let rows: Vec<Row> = ["a", "b", "torn", "c", "d"].map(row).into();
        let whole: Vec<bool> =
            find(&rows, &PartlyUnreadable("torn")).iter().map(|it| it.is_complete).collect();
        assert_eq!(whole, [true, true, false, true, true]);
    }
}
