//! Tracks which packages were checked against which data, and reports the gaps.

use std::collections::BTreeMap;

use kedge_artifact::advisory::{AdvisorySource, Scope, SeverityRank};
use kedge_artifact::enrichment::RATINGS_MISSING;
use kedge_artifact::finding::{Coverage, Finding};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::{PRODUCT_UNKNOWN, Problem};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_products::catalog;

use crate::matchers::cpe::added_products;
use crate::matchers::kinds::{self, Data};
use crate::matchers::{CPE, Context, Plan, conda, os, place};
use crate::rating::Ratings;
use crate::support;

/// Code of the gap that only a download of all of NVD resolves.
pub const NVD_DATA_MISSING: &str = "nvd_data_missing";

/// Ends the message of a gap whose feed the user may do without.
pub(crate) const MIRROR_REMEDY: &str = "if a mirror omits the feed, add it there or disable it";

/// The source packages of Alpine's base image.
const ALPINE_BASE: [&str; 11] = [
    "alpine-base",
    "alpine-baselayout",
    "alpine-keys",
    "apk-tools",
    "busybox",
    "ca-certificates",
    "libc-dev",
    "musl",
    "openssl",
    "pax-utils",
    "zlib",
];

/// Returns a gap if OS packages should also be matched against NVD, but NVD has no data.
pub(crate) fn unfixed_without_nvd(
    context: &Context<'_>,
    source: &dyn AdvisorySource,
) -> Option<Problem> {
    let distro = context.distro.filter(|_| context.uses_nvd_for_os)?;
    let what = "NVD has not been downloaded yet: vulnerabilities without a fix are not reported";
    source
        .coverage(&CPE)
        .is_none()
        .then(|| Problem::error(NVD_DATA_MISSING, distro.base.label(), what))
}

/// Returns a remark if a package was looked up under names that neither the catalog nor any
/// advisory has. The absence of findings then shows nothing.
pub(crate) fn unknown_product(
    package: &Package,
    plan: &Plan<'_>,
    context: &Context<'_>,
    source: &dyn AdvisorySource,
) -> Option<Problem> {
    let guess = plan.lookups.first().filter(|lookup| *lookup.scope == CPE)?;

    // Conda's packages such as `_openmp_mutex` only guide its solver.
    let needs_no_name = package.kind == PackageKind::Conda
        && (context.owners.has_python(package) || package.name.starts_with('_'));
    if needs_no_name || source.coverage(&CPE).is_none() {
        return None;
    }

    let is_known = plan.lookups.iter().any(|lookup| {
        catalog().by_cpe(&lookup.name).is_some()
            || !source.rows(lookup.scope, &lookup.name).is_ok_and(|rows| rows.is_empty())
    });
    (!is_known).then(|| {
        let what = format!(
            "no feed has the product {}: either it has no advisories, or they use another name, \
             which a correction can set",
            guess.name
        );
        Problem::info(PRODUCT_UNKNOWN, place(package), what)
    })
}

/// Returns true if another feed may have a severity for the finding.
#[must_use]
pub fn lacks_rating(finding: &Finding) -> bool {
    finding.severity == SeverityRank::Unknown && !finding.cves.is_empty()
}

/// Returns a gap if findings have no severity while a feed that may rate them is pending. A rating
/// from another ecosystem does not close the gap, because NVD's may be higher.
pub(crate) fn pending_ratings(
    findings: &[Finding],
    ratings: &Ratings<'_>,
    source: &dyn AdvisorySource,
) -> Option<Problem> {
    let awaits_nvd = |finding: &&Finding| {
        let mut cves =
            finding.cves.iter().filter(|cve| lacks_rating(finding) || ratings.needs_nvd(cve));
        cves.any(|cve| source.is_rating_pending(cve))
    };
    if let count @ 1.. = findings.iter().filter(awaits_nvd).count() {
        let what = format!(
            "NVD has not been downloaded yet: findings without a severity: {count}; {MIRROR_REMEDY}"
        );
        return Some(Problem::error(RATINGS_MISSING, "", what));
    }

    let feed = ["osv", "bitnami"].into_iter().find(|feed| source.is_pending(feed))?;
    let count = findings.iter().filter(|finding| lacks_rating(finding)).count();
    let what = format!(
        "the {feed} feed has not been downloaded yet: findings without a severity: {count}"
    );
    (count > 0).then(|| Problem::error(RATINGS_MISSING, "", what))
}

/// Returns the gaps and remarks for pending feeds that supplement the data of a result.
pub(crate) fn pending_supplements(
    sbom: &Sbom,
    coverage: &[Coverage],
    context: &Context<'_>,
    source: &dyn AdvisorySource,
) -> Vec<Problem> {
    let gap = |feed: &str, effect: &str| {
        let what = format!("the {feed} feed has not been downloaded yet: {effect}");
        Problem::error("feed_missing", feed, what)
    };

    let mut gaps = Vec::new();
    if let Some(distro) = context.distro.filter(|_| source.is_pending("eol")) {
        if distro.ends.is_some() {
            let what = "the eol feed has not been downloaded yet: the built-in end-of-life dates \
                        are used";
            gaps.push(Problem::info("end_of_life_built_in", distro.base.label(), what));
        } else if !support::is_rolling(distro) {
            let effect =
                format!("the end-of-life status of the release is unknown; {MIRROR_REMEDY}");
            gaps.push(gap("eol", &effect));
        }
    }

    let is_alpine = context.distro.is_some_and(|distro| distro.is_alpine);
    if is_alpine && !context.uses_nvd_for_os {
        let effect = "known exploited vulnerabilities that Alpine has not fixed are not reported";
        if source.is_pending("kev") {
            gaps.push(gap("kev", &format!("{effect}; {MIRROR_REMEDY}")));
        } else if source.are_exploited_records_pending() {
            gaps.push(gap("nvd", &format!("{effect}; {MIRROR_REMEDY}")));
        }
    }

    let fips = context.distro.and_then(|distro| distro.channels.fips.first());
    if let Some(feed) = fips.and_then(|scope| source.pending_supplement(scope))
        && crate::has_fips_builds(sbom)
    {
        gaps.push(gap(&format!("complete {feed}"), "the advisories for FIPS builds are missing"));
    }

    let matched = coverage.iter().filter(|it| it.fetched.is_some());
    let scopes = matched.map(|it| Scope::of_label(&it.scope));
    let uses_nvd = context.uses_nvd_for_os || is_alpine && source.enrichment().kev;
    for scope in scopes.chain(uses_nvd.then_some(Scope::Cpe)) {
        let Some(feed) = source.pending_supplement(&scope) else { continue };
        let (effect, document) = match feed {
            "nvd-overrides" => {
                let effect = "CVEs that NVD has not analyzed may be missing";
                gaps.push(gap(feed, &format!("{effect}; {MIRROR_REMEDY}")));
                continue;
            }
            "alpine" if is_from_alpine_main(sbom, &scope, source) => continue,
            "alpine" => ("the advisories of community packages", "community.json"),
            "amazon" => ("the advisories of extras", "extras-catalog.json"),
            "osv" => ("GitHub's advisories and the malware records for Go", "Go/all.zip"),
            _ => ("the vulnerabilities without a fix", "SUSE's -affected.xml.gz files"),
        };

        let what = format!("the {feed} feed lacks {effect}; a mirror must have {document}");
        gaps.push(Problem::error("feed_missing", feed, what));
    }
    gaps
}

/// Returns true if every package is known to be from Alpine's `main` repository, whose data `source` has.
/// The package database does not name repositories.
fn is_from_alpine_main(sbom: &Sbom, scope: &Scope, source: &dyn AdvisorySource) -> bool {
    let is_main = |name: &str| {
        ALPINE_BASE.contains(&name) || source.rows(scope, name).is_ok_and(|rows| !rows.is_empty())
    };

    let packages = sbom.packages.iter().filter(|package| package.kind == PackageKind::Apk);
    packages.map(os::source_name).all(is_main)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MissingScope {
    Os(PackageKind),
    /// No feed covers this kind of package.
    Program,
}

/// The part of the coverage that counts a package.
#[derive(Debug, Clone, Copy)]
pub(crate) enum CountedIn {
    Distribution,
    Scope(&'static Scope),
    NoScope,
}

impl CountedIn {
    fn of(package: &Package, plan: &Plan<'_>, context: &Context<'_>) -> Self {
        let kind = kinds::of(package.kind);
        let scope = match kind.data {
            Data::Distro if context.distro.is_some_and(|it| it.is_vendor_build(package)) => None,
            Data::Distro => return Self::Distribution,
            Data::Ecosystem(_) => kind.ecosystem(),
            Data::Cpe(_) if conda::is_namesake(package) => kinds::ecosystem_of(PackageKind::Python),
            Data::EcosystemOrCpe(..) if !context.lacks_ecosystem(package.kind) => kind.ecosystem(),
            Data::EcosystemOrCpe(..) | Data::Cpe(_) | Data::Nowhere => None,
        };

        // Without an ecosystem, any lookup is by CPE.
        let by_cpe = !plan.lookups.is_empty();
        match scope.or(by_cpe.then_some(&CPE)) {
            Some(scope) => Self::Scope(scope),
            None if package.kind.is_os() => Self::Distribution,
            None => Self::NoScope,
        }
    }
}

/// Accumulates coverage during matching.
#[derive(Default)]
pub(crate) struct CoverageTracker<'a> {
    scopes: BTreeMap<&'a Scope, (u32, Option<Timestamp>)>,
    disclosures: BTreeMap<&'a Scope, (u32, Option<Timestamp>)>,
    unscoped: BTreeMap<MissingScope, u32>,
}

impl<'a> CoverageTracker<'a> {
    /// Counts a package in the scope where it was, or would have been, looked up.
    pub(crate) fn count(
        &mut self,
        package: &Package,
        plan: &Plan<'_>,
        context: &Context<'a>,
        source: &dyn AdvisorySource,
    ) -> CountedIn {
        // A product may need an ecosystem's data in addition to NVD's.
        if matches!(kinds::of(package.kind).data, Data::Cpe(_)) && !conda::is_namesake(package) {
            let is_looked_up = |it: &&Scope| plan.lookups.iter().any(|lookup| lookup.scope == *it);
            for other in kinds::ecosystems().filter(is_looked_up) {
                self.count_in(CountedIn::Scope(other), package, context, source);
            }
        }

        if !added_products(package, context).is_empty() {
            self.count_in(CountedIn::Scope(&CPE), package, context, source);
        }

        let counted_in = CountedIn::of(package, plan, context);
        self.count_in(counted_in, package, context, source);
        counted_in
    }

    pub(crate) fn count_in(
        &mut self,
        counted_in: CountedIn,
        package: &Package,
        context: &Context<'a>,
        source: &dyn AdvisorySource,
    ) {
        match counted_in {
            CountedIn::Scope(scope) => {
                let fetched = || (0, source.coverage(scope));
                self.scopes.entry(scope).or_insert_with(fetched).0 += 1;
            }
            CountedIn::Distribution => self.count_os(package, context),
            CountedIn::NoScope => *self.unscoped.entry(MissingScope::Program).or_default() += 1,
        }
    }

    fn count_os(&mut self, package: &Package, context: &Context<'a>) {
        let Some(chosen) = context.distro_of(package) else {
            *self.unscoped.entry(MissingScope::Os(package.kind)).or_default() += 1;
            return;
        };
        let (authority, fetched) = chosen.authority(package);
        self.scopes.entry(authority).or_insert((0, fetched)).0 += 1;

        let hardened = chosen.hardened.as_ref().filter(|it| it.scope != *authority);
        if let Some(hardened) = hardened.filter(|it| it.is_covered || it.fetched.is_some()) {
            self.scopes.entry(&hardened.scope).or_insert((0, hardened.fetched)).0 += 1;
        }
        if let Some((scope, fetched)) = &chosen.disclosures {
            self.disclosures.entry(scope).or_insert((0, Some(*fetched))).0 += 1;
        }
    }

    /// Returns the sorted coverage, and a problem for each scope without data.
    pub(crate) fn finish(
        self,
        sbom: &Sbom,
        source: &dyn AdvisorySource,
    ) -> (Vec<Coverage>, Vec<Problem>) {
        let mut problems = Vec::new();
        let mut coverage = Vec::new();
        for (scope, (package_count, fetched)) in &self.scopes {
            if fetched.is_none() {
                let mut problem = without_data(scope, *package_count);
                if let Some(cause) = cause(scope, source) {
                    problem.message += &format!("; {cause}");
                }
                problems.push(problem);
            } else {
                problems.extend(without_history(scope, source));
            }
        }
        for (scope, (package_count, fetched)) in self.scopes.into_iter().chain(self.disclosures) {
            coverage.push(Coverage { scope: scope.label(), package_count, fetched });
        }
        let unscoped_count: u32 = self.unscoped.values().sum();
        for (unscoped, count) in &self.unscoped {
            problems.push(unscoped_problem(*unscoped, *count, sbom));
        }
        if unscoped_count > 0 {
            let scope = String::new();
            coverage.push(Coverage { scope, package_count: unscoped_count, fetched: None });
        }
        coverage.sort_by(|a, b| a.scope.cmp(&b.scope));
        (coverage, problems)
    }
}

/// Returns the nouns for `count` packages, and for `count` packages that may be binaries.
const fn nouns(count: u32) -> (&'static str, &'static str) {
    match count {
        1 => ("package", "binary or other package"),
        _ => ("packages", "binaries and other packages"),
    }
}

fn without_data(scope: &Scope, package_count: u32) -> Problem {
    let label = scope.label();
    let (packages, binaries) = nouns(package_count);
    match scope {
        // NVD is the largest feed and some users disable it. A separate code lets them accept only
        // this gap.
        Scope::Cpe => Problem::error(
            NVD_DATA_MISSING,
            label,
            format!("no data from NVD: {package_count} {binaries} not matched"),
        ),
        Scope::Distro { .. } | Scope::Ecosystem { .. } => {
            let what =
                format!("no advisory data for {label}: {package_count} {packages} not matched");
            Problem::error("advisory_data_missing", label, what)
        }
    }
}

/// Returns why a scope may have no data.
fn cause(scope: &Scope, source: &dyn AdvisorySource) -> Option<String> {
    if let Some(feed) = source.pending_feed(scope) {
        return Some(format!("the {feed} feed has not been downloaded yet, or a mirror omits it"));
    }
    let Scope::Distro { id, .. } = scope else { return None };
    let reason = if id == "minimos" { "its publisher's shutdown" } else { "its license" };
    match id.as_str() {
        "wolfi" | "chainguard" | "minimos" => Some(format!(
            "the {id} feed is disabled by default because of {reason}: scan with \
             '--enable-feed {id}', or run 'kedgectl db update --driver {id}' for a database that \
             you update, or 'kedgectl feed driver enable {id}' for a node"
        )),
        "debian" | "ubuntu" | "fedora" => Some(format!(
            "check that the {id} feed is fully synced; it omits releases whose support ended \
             before its first download"
        )),
        _ => None,
    }
}

/// Returns a remark if a Debian release is covered only by the lists of DSAs and DLAs. Every
/// release has OpenSSL advisories, so the origin of those advisories shows which feeds have data.
fn without_history(scope: &Scope, source: &dyn AdvisorySource) -> Option<Problem> {
    if !matches!(scope, Scope::Distro { id, .. } if id == "debian") {
        return None;
    }
    let rows = source.rows(scope, "openssl").ok().filter(|rows| !rows.is_empty())?;
    rows.iter().all(|row| row.vulnerability.driver == "debian-advisories").then(|| {
        let what = "no data from Debian's tracker, which omits releases whose support ended before \
                    its first download: only vulnerabilities with a DSA or DLA are known";
        Problem::info("release_history_missing", scope.label(), what)
    })
}

fn unscoped_problem(unscoped: MissingScope, count: u32, sbom: &Sbom) -> Problem {
    let (packages, binaries) = nouns(count);
    let verb = if count == 1 { "is" } else { "are" };
    match (unscoped, &sbom.distro) {
        (MissingScope::Program, _) => Problem::info(
            "binaries_not_matched",
            "",
            format!("{count} {binaries} {verb} not covered by any feed"),
        ),
        (MissingScope::Os(kind), None) => Problem::error(
            "distro_unknown",
            "",
            format!("no distribution was detected: {count} {kind} {packages} not matched"),
        ),
        (MissingScope::Os(kind), Some(distro)) => Problem::error(
            "distro_unknown",
            distro.label(),
            format!(
                "no advisory feed covers this distribution: {count} {kind} {packages} not matched"
            ),
        ),
    }
}
