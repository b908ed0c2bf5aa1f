//! The matching pipeline for one SBOM.

use std::collections::BTreeSet;
use std::sync::Arc;

use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::package::{Family, Package};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;

use crate::cache::AdvisoryCache;
use crate::coverage::{self, CountedIn, CoverageTracker};
use crate::distro::{self, DistroData};
use crate::examine::{Examiner, PackageRows, Verdicts};
use crate::ids::Ids;
use crate::ignore::Suppressor;
use crate::limits::FINDINGS_MAX;
use crate::matchers::go::LinkedCode;
use crate::matchers::{self, CPE, Context, Plan, kinds};
use crate::owner::Owner;
use crate::rating::Ratings;
use crate::remarks::{finalize_problems, go_by_version, os_by_nvd};
use crate::reuse::{PackageMatches, PackageResult, ResultKeys};
use crate::shared::{self, RatedDrafts};
use crate::vex::Statements;
use crate::vex::adjust::resolve;
use crate::{MatchOptions, Matching, RULES_VERSION, dedupe, headers, malware, support, windows};

/// Code of the rule that suppresses the findings of rejected CVEs.
pub(crate) const REJECTED: &str = "rejected";
/// Code of the remark that development dependencies were skipped.
const DEVELOPMENT_NOT_MATCHED: &str = "development_not_matched";

impl Matching<'_> {
    /// Matches every package, including development dependencies if the options enable them.
    #[must_use]
    pub fn find(&self) -> Matches {
        let setting = ImageSetup::of(self);
        let context = setting.context(self);
        let mut run = Run::new(self, &context);
        run.add_all(self.options);
        run.finish(&setting.problems)
    }

    /// Returns the CVEs of the findings whose severity depends on NVD, because their own feeds do
    /// not rate them.
    #[must_use]
    pub fn cves_to_rate(&self) -> BTreeSet<String> {
        let setting = ImageSetup::of(self);
        let context = setting.context(self);
        let mut run = Run::new(self, &context);
        for PlannedPackage { package, owner, plan } in planned(self.sbom, &context) {
            run.add(package, owner, &plan);
        }

        let cves = run.findings.iter().flat_map(|finding| &finding.cves);
        cves.filter(|cve| run.ratings.needs_nvd(cve)).cloned().collect()
    }
}

/// Image-level state that is determined before any package is matched.
pub(crate) struct ImageSetup {
    chosen: Option<DistroData>,
    uses_nvd_for_os: bool,
    pub(crate) problems: Vec<Problem>,
}

impl ImageSetup {
    pub(crate) fn of(matching: &Matching<'_>) -> Self {
        let Matching { sbom, source, options, cache: shelf } = matching;
        shelf.open(&source.generation());
        let mut problems = Vec::new();
        let chosen = distro::choose(sbom, *source, options, &mut problems);
        let at = options.data_time.or_else(|| newest(*source, chosen.as_ref()));
        problems.extend(windows::version_problems(sbom, *source, at));
        let asks_nvd_for_os = chosen.as_ref().is_some_and(|chosen| {
            problems.extend(support::problem(chosen, at, source.enrichment()));
            (options.nvd_for_alpine && chosen.is_alpine)
                || (options.nvd_after_end_of_life && support::has_ended(chosen, at))
        });
        Self { chosen, uses_nvd_for_os: asks_nvd_for_os, problems }
    }

    pub(crate) fn context<'a>(&'a self, matching: &Matching<'a>) -> Context<'a> {
        let chosen = self.chosen.as_ref();
        let mut context =
            Context::new(matching.sbom, chosen, matching.source, self.uses_nvd_for_os);
        context.matches_development = matching.options.development;
        context.matches_kernel_headers = matching.options.kernel_headers;
        context.cpes = Some(&matching.options.cpes);
        context
    }
}

/// Returns the latest fetch time of the data.
fn newest(source: &dyn AdvisorySource, chosen: Option<&DistroData>) -> Option<Timestamp> {
    let scopes = kinds::ecosystems().chain([&CPE]);
    let fetched = scopes.filter_map(|scope| source.coverage(scope));
    fetched.chain(chosen.and_then(|chosen| chosen.fetched)).max()
}

/// A package, its owner and its lookups.
pub(crate) struct PlannedPackage<'a> {
    pub(crate) package: &'a Package,
    pub(crate) owner: Option<Owner<'a>>,
    pub(crate) plan: Plan<'a>,
}

/// Returns all packages, grouped by owner so that only one owner's results are held at a time.
fn by_owner<'a>(sbom: &'a Sbom, context: &Context<'a>) -> Vec<(&'a Package, Option<Owner<'a>>)> {
    let with_owner = |package| (package, context.owners.of_package(package));

    let mut packages: Vec<_> = sbom.packages.iter().map(with_owner).collect();
    packages.sort_by_key(|(_, owner)| owner.map(|owner| &owner.package.id));
    packages
}

/// Plans all packages, in the order of [`by_owner`].
pub(crate) fn planned<'a>(sbom: &'a Sbom, context: &'a Context<'a>) -> Vec<PlannedPackage<'a>> {
    let plan = |(package, owner)| PlannedPackage {
        package,
        owner,
        plan: matchers::plan(package, context),
    };
    by_owner(sbom, context).into_iter().map(plan).collect()
}

/// The state of matching one SBOM.
pub(crate) struct Run<'a> {
    source: &'a dyn AdvisorySource,
    shelf: &'a AdvisoryCache,
    splits: bool,
    context: &'a Context<'a>,
    examiner: Examiner<'a>,
    ratings: Ratings<'a>,
    /// Kernel headers alone would exceed the limit on severity lookups. They have a separate
    /// budget, so that they cause neither a gap nor unrated findings.
    header_ratings: Ratings<'a>,
    statements: Option<Statements<'a>>,
    coverage: CoverageTracker<'a>,
    sbom: &'a Sbom,
    /// The most recently examined owner and its vulnerability statuses.
    owner: Option<(&'a Package, Verdicts)>,
    /// Restricts the matches of kernel headers to the vulnerability with these IDs.
    pub(crate) headers_only_for: Option<&'a Ids>,
    pub(crate) findings: Vec<Finding>,
    pub(crate) suppressed: Vec<Suppressed>,
    problems: Vec<Problem>,
    /// Number of packages not fully matched because of [`FINDINGS_MAX`].
    left_out: usize,
    /// Number of skipped development dependencies.
    development: usize,
}

impl<'a> Run<'a> {
    pub(crate) fn new(matching: &Matching<'a>, context: &'a Context<'a>) -> Self {
        let Matching { sbom, source, options, cache: shelf } = *matching;
        Self {
            source,
            shelf,
            splits: options.by_cve,
            context,
            examiner: Examiner::new(source, shelf, options),
            ratings: Ratings::new(source, shelf),
            header_ratings: Ratings::new(source, shelf),
            statements: Statements::new(sbom, options),
            coverage: CoverageTracker::default(),
            sbom,
            owner: None,
            headers_only_for: None,
            findings: Vec::new(),
            suppressed: Vec::new(),
            problems: Vec::new(),
            left_out: 0,
            development: 0,
        }
    }

    /// Matches all packages, and reuses the results of equal packages in other SBOMs.
    fn add_all(&mut self, options: &MatchOptions) {
        let shelf = self.shelf;
        let context = self.context;
        let keys = ResultKeys::new(&shelf.hashers, context, options);

        for (package, owner) in by_owner(self.sbom, context) {
            let key = keys.as_ref().and_then(|keys| keys.of(package));
            let known = key.as_ref().and_then(|key| shelf.result(key));
            if known.is_some_and(|result| self.repeat(package, &result)) {
                continue;
            }

            let result = self.match_package(package, owner);
            if let Some((key, result)) = key.zip(result) {
                shelf.share_result(key, result);
            }
        }
    }

    /// Matches a package. Returns its result if it is complete and has no problem.
    fn match_package(
        &mut self,
        package: &'a Package,
        owner: Option<Owner<'a>>,
    ) -> Option<PackageResult> {
        let problem_count = self.problems.len();
        let rows_before = self.examiner.rows_left();
        // The set would hide a problem that an earlier package has too.
        let earlier_problems = std::mem::take(&mut self.examiner.problems);

        let plan = matchers::plan(package, self.context);
        let counted_in = self.count(package, owner, &plan);
        let matches = self.add(package, owner, &plan);

        let own_problems = std::mem::replace(&mut self.examiner.problems, earlier_problems);
        let has_problems = !own_problems.is_empty() || self.problems.len() > problem_count;
        self.examiner.problems.extend(own_problems);

        let row_count = rows_before? - self.examiner.rows_left()?;
        (!has_problems && self.is_complete()).then(|| PackageResult {
            counted_in,
            row_count,
            matches: matches.map(Arc::new),
        })
    }

    /// Adds the result of an equal package. Returns false and adds nothing if it would exceed a limit.
    fn repeat(&mut self, package: &'a Package, result: &PackageResult) -> bool {
        let rated = result.matches.as_ref().map(|matches| &matches.rated);
        let fits = self.examiner.rows_left().is_some_and(|left| left >= result.row_count)
            && self.room() > rated.map_or(0, |rated| rated.drafts.len())
            && rated.is_none_or(|rated| self.ratings.repeat(&rated.lookups));
        if !fits {
            return false;
        }

        self.examiner.consume_budget(result.row_count);
        match result.counted_in {
            Some(part) => self.coverage.count_in(part, package, self.context, self.source),
            None => self.development += 1,
        }
        if let Some(matches) = &result.matches {
            self.add_findings(package, matches);
        }
        true
    }

    /// Records a package's coverage and any problem with its plan.
    pub(crate) fn count(
        &mut self,
        package: &'a Package,
        owner: Option<Owner<'a>>,
        plan: &Plan<'_>,
    ) -> Option<CountedIn> {
        if self.context.matches_only_malware(package) {
            self.development += 1;
            return None;
        }
        // A binary that an OS package owns counts as part of that package.
        let is_program = package.kind.family() == Family::Program;
        let owner = owner.filter(|owner| owner.is_substitute());
        let counted = owner.filter(|_| is_program).map_or(package, |owner| owner.package);
        let counted_in = self.coverage.count(counted, plan, self.context, self.source);
        self.problems.extend(plan.reported_problem(owner.is_some(), self.source));

        if owner.is_none() {
            self.problems.extend(coverage::unknown_product(
                package,
                plan,
                self.context,
                self.source,
            ));
        }
        Some(counted_in)
    }

    fn room(&self) -> usize {
        FINDINGS_MAX.saturating_sub(self.findings.len() + self.suppressed.len())
    }

    /// Returns false if a limit or unreadable data may have changed a finding.
    fn is_complete(&self) -> bool {
        self.left_out == 0 && self.ratings.problems.is_empty() && !self.examiner.has_unreadable_text
    }

    /// Adds the findings of a package, and returns them as they are before VEX statements.
    pub(crate) fn add(
        &mut self,
        package: &'a Package,
        owner: Option<Owner<'a>>,
        plan: &Plan<'_>,
    ) -> Option<PackageMatches> {
        let matches = self.matches_of(package, owner, plan)?;
        self.add_findings(package, &matches);
        Some(matches)
    }

    fn matches_of(
        &mut self,
        package: &'a Package,
        owner: Option<Owner<'a>>,
        plan: &Plan<'_>,
    ) -> Option<PackageMatches> {
        // Malware runs on installation, so it also counts in development dependencies.
        let only_malware = self.context.matches_only_malware(package);
        let is_needed =
            |lookup| !only_malware || malware::may_apply(lookup, self.source, self.shelf);
        if !plan.lookups.iter().any(is_needed) {
            return None;
        }
        if self.room() == 0 {
            self.left_out += 1;
            return None;
        }
        self.examiner.is_owned = owner.is_some_and(Owner::is_substitute);
        let mut examined = self.examiner.examine(package, &plan.lookups, self.context);
        if let Some(distro) = self.context.distro {
            examined.add_stream_fixes(package, &distro.channels);
            examined.channel_hits.retain(|hit| distro.channels.is_available(hit.lookup.scope));
        }
        let is_headers = headers::is_kernel_headers(package);
        if let Some(ids) = self.headers_only_for.filter(|_| is_headers) {
            examined.keep_hits_of(ids);
        }
        if examined.hits.is_empty() && examined.undecided.is_empty() {
            return None;
        }

        let rated = match only_malware || is_headers {
            true => Arc::new(self.rated_drafts(package, &examined)),
            false => self.shared_drafts(package, &examined),
        };
        if rated.drafts.is_empty() {
            return None;
        }

        if let Some(owner) = owner {
            self.examine_owner(owner.package);
        }
        let owner = owner.zip(self.owner.as_ref().map(|(_, verdicts)| verdicts));
        let (distro, inside) = (self.context.distro, LinkedCode::of(package));
        let suppressor = Suppressor { package, examined: &examined, owner, distro, inside };
        let ratings = if is_headers { &mut self.header_ratings } else { &mut self.ratings };

        let suppression = |draft| {
            // This rule is checked last because it reads NVD's record, which is unnecessary if
            // another rule has already suppressed the finding.
            let rejected = || {
                ratings.is_rejected(draft).then(|| (REJECTED, "the CVE was rejected".to_owned()))
            };
            let by_rule = suppressor.suppress(draft).or_else(rejected);
            by_rule.map(|(rule, reason)| (rule.to_owned(), reason))
        };
        let suppressions = rated.drafts.iter().map(suppression).collect();
        Some(PackageMatches { rated, suppressions })
    }

    /// Applies the VEX statements to the matches of a package.
    fn add_findings(&mut self, package: &'a Package, matches: &PackageMatches) {
        let path = package.locations.first().map_or("", |location| &location.path);

        for (draft, by_rule) in matches.rated.drafts.iter().zip(&matches.suppressions) {
            let statements = self.statements.as_mut();
            let finding = Finding {
                package: package.id.clone(),
                path: path.to_owned(),
                vex: statements.and_then(|it| it.about(&draft.same, &draft.finding.cves, package)),
                shared: Arc::clone(&draft.finding),
            };
            match resolve(by_rule.clone(), finding.vex.as_ref()) {
                None => {
                    if let Some(statements) = &mut self.statements {
                        statements.record_mismatch(&finding, &draft.same, package);
                    }
                    self.findings.push(finding);
                }
                Some((rule, reason)) => self.suppressed.push(Suppressed { finding, rule, reason }),
            }
        }
    }

    /// Like [`Self::rated_drafts`], but reuses the result for an equal package of any SBOM.
    fn shared_drafts(&mut self, package: &Package, examined: &PackageRows<'_>) -> Arc<RatedDrafts> {
        let key = shared::key(package, examined, self.splits);
        if let Some(known) = key.as_deref().and_then(|key| self.shelf.drafts(key))
            && known.drafts.len() <= self.room()
            && self.ratings.repeat(&known.lookups)
        {
            return known;
        }

        let rated = Arc::new(self.rated_drafts(package, examined));
        if let Some(key) = key.filter(|_| self.is_complete()) {
            self.shelf.share_drafts(key, &rated);
        }
        rated
    }

    /// Builds and rates as many of a package's findings as there is room for.
    fn rated_drafts(&mut self, package: &Package, examined: &PackageRows<'_>) -> RatedDrafts {
        let mut drafts = dedupe::drafts(package, examined, self.splits, &mut self.examiner);
        malware::rate(&mut drafts, examined);
        if self.context.matches_only_malware(package) {
            drafts.retain(|draft| draft.finding.is_malware());
        }
        if drafts.len() > self.room() {
            drafts.truncate(self.room());
            self.left_out += 1;
        }

        let is_headers = headers::is_kernel_headers(package);
        let ratings = if is_headers { &mut self.header_ratings } else { &mut self.ratings };
        for draft in &mut drafts {
            dedupe::rate(Arc::make_mut(&mut draft.finding), self.source, ratings);
        }
        RatedDrafts { drafts, lookups: std::mem::take(&mut ratings.recent) }
    }

    /// Examines an owner, unless it was the last one examined.
    fn examine_owner(&mut self, owner: &'a Package) {
        if self.owner.as_ref().is_some_and(|(known, _)| std::ptr::eq(*known, owner)) {
            return;
        }
        // The problems of the owner's plan are reported when the owner itself is matched. The
        // examiner's problems are deduplicated, so examining the owner twice is harmless.
        let plan = matchers::plan(owner, self.context);
        self.examiner.is_owned = false;
        let verdicts = self.examiner.examine(owner, &plan.lookups, self.context).verdicts();
        self.owner = Some((owner, verdicts));
    }

    /// Returns the result in the order that [`Matches`] guarantees. `before` holds the image-level
    /// problems.
    pub(crate) fn finish(mut self, before: &[Problem]) -> Matches {
        let mut problems = std::mem::take(&mut self.problems);
        problems.extend_from_slice(before);
        problems.extend(self.examiner.problems);
        problems.extend(std::mem::take(&mut self.ratings.problems));
        problems.extend(self.statements.into_iter().flat_map(Statements::into_problems));
        if self.left_out > 0 {
            let what = if self.left_out == 1 { "package was" } else { "packages were" };
            let message = format!(
                "exceeded the limit of {FINDINGS_MAX} findings: {} {what} not matched",
                self.left_out
            );
            problems.push(Problem::error("findings_truncated", "", message));
        }
        if self.development > 0 {
            let noun = if self.development == 1 { "dependency" } else { "dependencies" };
            let message = format!("{} development {noun}", self.development);
            problems.push(Problem::info(DEVELOPMENT_NOT_MATCHED, "", message));
        }
        problems.extend(headers::remark(&self.sbom.packages));
        problems.extend(matchers::java::unidentified(self.sbom));
        problems.extend(matchers::java::without_vendor_records(self.sbom, self.source));
        problems.extend(windows::without_vendor_records(self.sbom, self.source));
        problems.extend(go_by_version(self.sbom, &self.findings));
        let is_alpine = self.context.distro.is_some_and(|distro| distro.is_alpine);
        problems.extend(
            os_by_nvd(&self.findings).filter(|_| self.context.uses_nvd_for_os || is_alpine),
        );
        problems.extend(coverage::unfixed_without_nvd(self.context, self.source));
        problems.extend(coverage::pending_ratings(&self.findings, &self.ratings, self.source));
        let (coverage, mut uncovered) = self.coverage.finish(self.sbom, self.source);
        problems.append(&mut uncovered);
        problems.extend(coverage::pending_supplements(
            self.sbom,
            &coverage,
            self.context,
            self.source,
        ));

        self.findings.sort_by(Finding::order);
        self.suppressed
            .sort_by(|a, b| a.finding.order(&b.finding).then_with(|| a.rule.cmp(&b.rule)));
        Matches {
            generation: self.source.generation(),
            engine: RULES_VERSION.to_owned(),
            findings: self.findings,
            suppressed: self.suppressed,
            coverage,
            problems: finalize_problems(problems),
            enrichment: self.source.enrichment(),
        }
    }
}
