//! Runs a package's lookups and classifies the resulting rows.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use kedge_artifact::advisory::{
    AdvisorySource, Affected, Candidate, Level, Scope, Verdict, Vulnerability,
};
use kedge_artifact::package::Package;
use kedge_artifact::problem::{Problem, ProblemSeverity};

use crate::MatchOptions;
use crate::cache::{AdvisoryCache, Row, RowPlace, Rows, Texts, is_active};
use crate::channels::Channels;
use crate::cpe::sources;
use crate::ids::{self, Ids};
use crate::limits::ROWS_MAX;
use crate::matchers::java::{Evidence, Similarity};
use crate::matchers::{Context, Lookup, Role, kinds, place};
use crate::row::{self, ComparisonError, Part, Place};

/// A row that contains the package's version.
#[derive(Debug, Clone)]
pub(crate) struct Hit<'l> {
    row: Row,
    pub(crate) lookup: &'l Lookup<'l>,
    pub(crate) part: Part,
}

impl Hit<'_> {
    pub(crate) fn vulnerability(&self) -> &Vulnerability {
        self.row.vulnerability()
    }

    pub(crate) fn affected(&self) -> &Affected {
        self.row.affected()
    }

    /// Returns the row's position among the rows of the lookup.
    pub(crate) const fn row_number(&self) -> usize {
        self.row.number
    }

    /// Formats the range that contains the version.
    pub(crate) fn range(&self) -> String {
        self.part.text(self.affected())
    }

    /// Returns the package name in the row.
    pub(crate) fn name(&self) -> &str {
        match self.lookup.is_short() {
            true => &self.affected().package,
            false => &self.lookup.name,
        }
    }

    /// Returns the fixed version that ends the matching range.
    pub(crate) fn fixed(&self) -> Option<&str> {
        self.part.fixed(self.affected())
    }
}

/// The classified rows for one package.
#[derive(Debug, Default)]
pub(crate) struct PackageRows<'l> {
    pub(crate) hits: Vec<Hit<'l>>,
    /// Under investigation by the vendor.
    pub(crate) undecided: Vec<Hit<'l>>,
    /// Explicitly not affected.
    pub(crate) not_affected: Ids,
    /// See [`Self::fixed`]. The rows of each lookup, with the numbers of those that are fixed.
    fixed: Vec<(Arc<Rows>, Vec<usize>)>,
    /// Rows of subscribed channels that contain the version, so an update is available.
    pub(crate) channel_hits: Vec<Hit<'l>>,
    /// Fixed in the installed version according to a support channel.
    pub(crate) channel_fixed: Ids,
}

/// An OS package's vulnerability statuses, which also apply to the packages that it owns.
#[derive(Debug)]
pub(crate) struct Verdicts {
    pub(crate) not_affected: Ids,
    pub(crate) open: Ids,
    /// Fixed, and not open in any other row.
    pub(crate) fixed: Ids,
}

impl PackageRows<'_> {
    fn is_silent(&self) -> bool {
        self.hits.is_empty() && self.undecided.is_empty() && self.not_affected.is_empty()
    }

    /// Returns the rows that are fixed in the installed version or earlier.
    pub(crate) fn fixed(&self) -> impl Iterator<Item = &Candidate> {
        self.fixed.iter().flat_map(|(rows, numbers)| numbers.iter().map(|it| rows.candidate(*it)))
    }

    /// Drops the hits for other vulnerabilities before their texts are loaded.
    pub(crate) fn keep_hits_of(&mut self, wanted: &Ids) {
        let is_wanted =
            |hit: &Hit<'_>| ids::covered_ids(hit.vulnerability()).any(|id| wanted.contains(id));
        self.hits.retain(is_wanted);
        self.undecided.retain(is_wanted);
    }

    /// Reports the missing fixes of the system's RHEL streams that the main line does not show. The
    /// main line may be unaffected, or its fix may have a lower version.
    pub(crate) fn add_stream_fixes(&mut self, package: &Package, channels: &Channels) {
        for hit in &self.channel_hits {
            let id = &hit.vulnerability().id;
            let is_own = channels.is_own_stream(hit.lookup.scope, package);
            let is_known = self.channel_fixed.contains(id)
                || self.hits.iter().any(|other| other.vulnerability().id == *id);

            if is_own && hit.fixed().is_some() && !is_known {
                self.not_affected.remove(id);
                self.undecided.retain(|other| other.vulnerability().id != *id);
                self.hits.push(hit.clone());
            }
        }
    }

    pub(crate) fn verdicts(self) -> Verdicts {
        let open = self.hits.iter().flat_map(|hit| ids::covered_ids(hit.vulnerability()));
        let open: Ids = open.cloned().collect();
        let fixed = self.fixed().flat_map(|row| ids::covered_ids(&row.vulnerability));
        let fixed = fixed.filter(|id| !open.contains(*id)).cloned().collect();
        Verdicts { not_affected: self.not_affected, open, fixed }
    }
}

pub(crate) struct Examiner<'a> {
    source: &'a dyn AdvisorySource,
    shelf: &'a AdvisoryCache,
    options: kedge_version::Options,
    /// Remaining row budget; `None` once it is exceeded.
    rows_left: Option<usize>,
    /// True if an OS package owns the current package, so that the distribution's data covers it.
    pub(crate) is_owned: bool,
    pub(crate) has_unreadable_text: bool,
    /// A set, because every package with the same name encounters the same invalid row.
    pub(crate) problems: BTreeSet<Problem>,
}

impl<'a> Examiner<'a> {
    pub(crate) fn new(
        source: &'a dyn AdvisorySource,
        shelf: &'a AdvisoryCache,
        options: &MatchOptions,
    ) -> Self {
        let options = kedge_version::Options { rpm_epoch: options.rpm_epoch };
        let problems = BTreeSet::new();
        Self {
            source,
            shelf,
            options,
            rows_left: Some(ROWS_MAX),
            is_owned: false,
            has_unreadable_text: false,
            problems,
        }
    }

    pub(crate) fn examine<'l>(
        &mut self,
        package: &Package,
        lookups: &'l [Lookup<'l>],
        context: &Context<'_>,
    ) -> PackageRows<'l> {
        let mut examined = PackageRows::default();
        let mut disclosed = PackageRows::default();
        let discloses =
            lookups.iter().any(|it| matches!(it.role, Role::Disclosure | Role::Exploited));
        let mut base: Vec<(Arc<Rows>, &Lookup<'_>)> = Vec::new();
        let mut products = Vec::new();

        let is_corrected = context.cpes.is_some_and(|cpes| cpes.contains_key(&package.id));
        let skips_products = context.owners.defers_to_program(package) && !is_corrected;

        for lookup in lookups.iter().filter(|it| !skips_products || it.level != Level::Product) {
            // Stop reading once the budget is exceeded.
            if self.rows_left.is_none() {
                break;
            }
            let rows = self.shelf.rows(self.source, lookup);
            self.problems.extend(rows.problem.clone());
            if !self.consume_budget(rows.read) {
                break;
            }
            let into = match lookup.role {
                Role::Base | Role::Channel => &mut examined,
                Role::Disclosure | Role::Exploited => &mut disclosed,
            };
            self.compare(&rows, package, lookup, context, into);
            if lookup.level == Level::Product {
                products.push(Arc::clone(&rows));
            }
            if discloses && lookup.role == Role::Base {
                base.push((rows, lookup));
            }
        }

        for rows in [&mut examined, &mut disclosed] {
            sources::combine(&mut rows.hits, &products, package, context);
        }
        if !disclosed.is_silent() {
            let known = known(&base, package, context);
            let news = |hit: &Hit<'_>| {
                let record = hit.vulnerability();
                !ids::covers(&known, ids::names(record), ids::cves(record))
                    && !self.is_reviewed(record, package)
            };
            examined.hits.extend(disclosed.hits.into_iter().filter(news));
            examined.undecided.extend(disclosed.undecided.into_iter().filter(news));
            let unknown = |id: &String| !known.contains(id);
            examined.not_affected.extend(disclosed.not_affected.into_iter().filter(unknown));
        }
        examined
    }

    /// Returns true if the database of the package's ecosystem has an advisory for a CVE. That
    /// advisory names the affected packages of a product more precisely.
    fn is_reviewed(&self, record: &Vulnerability, package: &Package) -> bool {
        let Some(ecosystem) = kinds::ecosystem_of(package.kind) else { return false };

        self.source.by_id(&record.id).unwrap_or_default().iter().any(|other| {
            other.vulnerability.driver != "nvd"
                && is_active(&other.vulnerability)
                && other.affected.iter().any(|row| row.scope == *ecosystem)
        })
    }

    /// Returns the number of rows that the SBOM may still read, or `None` if it has exceeded its budget.
    pub(crate) const fn rows_left(&self) -> Option<usize> {
        self.rows_left
    }

    /// Deducts rows from the SBOM's budget. Returns false and records a problem if the budget is
    /// exceeded.
    pub(crate) fn consume_budget(&mut self, rows: usize) -> bool {
        self.rows_left = self.rows_left.and_then(|left| left.checked_sub(rows));
        if self.rows_left.is_none() {
            let message = format!(
                "exceeded the limit of {ROWS_MAX} advisory rows: the remaining packages were \
                 not matched"
            );
            self.problems.insert(Problem::error("advisory_rows_truncated", "", message));
        }
        self.rows_left.is_some()
    }

    fn compare<'l>(
        &mut self,
        rows: &Arc<Rows>,
        package: &Package,
        lookup: &'l Lookup<'l>,
        context: &Context<'_>,
        into: &mut PackageRows<'l>,
    ) {
        if !rows.has(lookup.level) {
            return;
        }
        let nearest = lookup.is_short().then(|| Nearest::of(package, rows, lookup));
        let applies = |it: &&RowPlace| {
            let affected = || &rows.candidate(it.number).affected;
            (it.always_fits || row::fits(affected(), package, context).is_ok())
                && nearest.as_ref().is_none_or(|nearest| nearest.has(affected()))
        };

        let places = rows.places(lookup, self.options);
        let mut fixed = Vec::with_capacity(places.len());
        for RowPlace { number, place, verdict, .. } in places.iter().filter(applies) {
            match place {
                Ok(Place::Fixed)
                    if *verdict == Verdict::Affected && lookup.role != Role::Channel =>
                {
                    fixed.push(*number);
                }
                Ok(place) => classify(rows.row(*number), *place, lookup, into),
                Err(error) => {
                    self.report(error, &rows.candidate(*number).vulnerability, package, lookup);
                }
            }
        }
        into.fixed.push((Arc::clone(rows), fixed));

        if matches!(lookup.scope, Scope::Ecosystem { .. }) {
            into.hits.retain(|hit| !is_replaced(hit, rows));
        }
    }

    /// Returns the texts of a hit's record. If they cannot be read, records a problem and returns
    /// empty texts.
    pub(crate) fn texts<'h>(&mut self, hit: &'h Hit<'_>) -> Cow<'h, Texts> {
        hit.row.texts(self.source).map(Cow::Borrowed).unwrap_or_else(|error| {
            let (code, place) = ("advisory_data_unreadable", hit.vulnerability().id.as_str());
            self.problems.insert(Problem::error(code, place, error.to_string()));
            self.has_unreadable_text = true;
            Cow::default()
        })
    }

    fn report(
        &mut self,
        undecided: &ComparisonError,
        record: &Vulnerability,
        package: &Package,
        lookup: &Lookup<'_>,
    ) {
        let problem = match undecided {
            ComparisonError::Version(error) => Problem {
                severity: match self.is_owned {
                    true => ProblemSeverity::Info,
                    false => ProblemSeverity::Degraded,
                },
                code: "package_version_unreadable".to_owned(),
                place: place(package),
                message: format!("{error}, so the package was not matched"),
            },
            ComparisonError::Row(error) => Problem::degraded(
                "advisory_range_unreadable",
                format!("{} {} {}", record.id, lookup.scope.label(), lookup.name),
                format!("the advisory entry was not matched: {error}"),
            ),
        };
        self.problems.insert(problem);
    }
}

/// Returns true if a hit has only the range of the CVE's author, while the ecosystem's database has
/// a reviewed advisory for the same CVE.
fn is_replaced(hit: &Hit<'_>, rows: &Rows) -> bool {
    let is_from_nvd = |record: &Vulnerability| record.driver == "nvd";
    let record = hit.vulnerability();

    is_from_nvd(record)
        && rows.of(hit.lookup.level).any(|(_, other, _)| {
            !is_from_nvd(&other.vulnerability)
                && ids::covered_ids(&other.vulnerability).any(|id| *id == record.id)
        })
}

/// Selects the most similar packages among those that share a short name.
struct Nearest<'a> {
    evidence: Evidence<'a>,
    likeness: Similarity,
}

impl<'a> Nearest<'a> {
    fn of(package: &'a Package, rows: &Rows, lookup: &Lookup<'_>) -> Self {
        let evidence = Evidence::of(package);
        let likeness = rows.of(lookup.level).map(|(_, row, _)| &row.affected.package);
        let likeness = likeness.map(|name| evidence.likeness(name)).max().unwrap_or_default();
        Self { evidence, likeness }
    }

    fn has(&self, row: &Affected) -> bool {
        self.evidence.is_plausible(&row.package)
            || self.evidence.likeness(&row.package) == self.likeness
    }
}

/// Returns the IDs that the distribution's own feed covers. The upstream distribution's advisories
/// are used only for other IDs. "Not affected" rows are excluded, so that the upstream match is
/// kept and then listed as suppressed.
fn known(base: &[(Arc<Rows>, &Lookup<'_>)], package: &Package, context: &Context<'_>) -> Ids {
    let rows = base.iter().flat_map(|(rows, lookup)| rows.of(lookup.level));
    rows.map(|(_, candidate, _)| candidate)
        .filter(|candidate| candidate.affected.verdict != Verdict::Unaffected)
        .filter(|candidate| row::fits(&candidate.affected, package, context).is_ok())
        .flat_map(|candidate| ids::covered_ids(&candidate.vulnerability))
        .cloned()
        .collect()
}

fn classify<'l>(row: Row, place: Place, lookup: &'l Lookup<'l>, into: &mut PackageRows<'l>) {
    let channel = lookup.role == Role::Channel;
    let record_ids = || ids::covered_ids(row.vulnerability()).cloned();
    match (row.affected().verdict, place) {
        (Verdict::Affected, Place::Inside(part)) if channel => {
            into.channel_hits.push(Hit { row, lookup, part });
        }
        (Verdict::Affected, Place::Inside(part)) => into.hits.push(Hit { row, lookup, part }),
        (Verdict::Affected, Place::Fixed) if channel => into.channel_fixed.extend(record_ids()),
        (Verdict::Unaffected, Place::Inside(_)) => into.not_affected.extend(record_ids()),
        (Verdict::UnderInvestigation, Place::Inside(part)) if !channel => {
            into.undecided.push(Hit { row, lookup, part });
        }
        (Verdict::UnderInvestigation, Place::Inside(_) | Place::Fixed | Place::Outside)
        | (Verdict::Unaffected, Place::Fixed | Place::Outside)
        | (Verdict::Affected, Place::Fixed | Place::Outside) => {}
    }
}
