//! Applies VEX (Vulnerability Exploitability eXchange) statements to findings.
//!
//! A statement applies if it names the vulnerability and a *product* that covers the package: the
//! package itself, the image, the owning OS package, or every archive or binary that contains it.
//! The newest applicable statement wins. `not_affected` and `fixed` suppress the match; the other
//! two statuses are shown with the finding. See OpenVEX 0.2.0, "Status labels".
//!
//! `names` prefilters statements, `identity` and `release` compare package URLs, and `applications`
//! follows dependencies to the project's own packages. `attached` adds the statements of the image's
//! vendor, which apply only if the user's own sources have none.

pub(crate) mod adjust;
mod applications;
pub(crate) mod attached;
mod identity;
mod names;
mod release;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use kedge_artifact::finding::Finding;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{RelationshipKind, Sbom};
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{
    ATTACHED_VEX_NOT_APPLIED, Remark, SBOM_DESCRIBES, Statement, StatementSource, Status,
};

use crate::MatchOptions;
use crate::limits::{STATEMENTS_HELD_MAX, VEX_EDGES_FOLLOWED_MAX, VEX_MISMATCHES_MAX};
use applications::Applications;
use attached::AttachedVex;
use identity::Identity;
use names::Names;

/// The VEX statements and package relationships for one SBOM.
pub(crate) struct Statements<'a> {
    sources: &'a [Arc<dyn StatementSource>],
    attached: &'a [AttachedVex],
    sbom: &'a Sbom,
    /// Cached statements by uppercase vulnerability ID.
    statements_by_id: HashMap<String, Arc<[ParsedStatement]>>,
    held: usize,
    /// Prefilter with every name in the SBOM.
    names: Names,
    /// Digests and package URLs of the SBOM's target.
    target: Vec<String>,
    target_identities: Vec<Identity>,
    applications: Applications<'a>,
    packages: HashMap<&'a PackageId, &'a Package>,
    /// The archives that contain each package, and the binaries that link each Go module.
    containers: HashMap<&'a PackageId, Vec<&'a PackageId>>,
    /// Parsed package URLs.
    identities: HashMap<&'a PackageId, Arc<[Identity]>>,
    problems: Vec<Problem>,
    /// Why attached statements do not apply, by vulnerability.
    mismatches: BTreeMap<String, String>,
}

/// A statement with parsed package URLs.
struct ParsedStatement {
    statement: Statement,
    /// False for a statement in an attached document.
    is_own: bool,
    products: Vec<Option<Identity>>,
    parts: Vec<Option<Identity>>,
}

impl ParsedStatement {
    fn new(statement: Statement, is_own: bool) -> Self {
        let parse = |names: &[String]| names.iter().map(|name| Identity::parse(name)).collect();
        let (products, parts) = (parse(&statement.products), parse(&statement.subcomponents));
        Self { statement, is_own, products, parts }
    }
}

/// The identities of a package, its owner and its containers.
struct PackageIdentities {
    id: PackageId,
    own: Arc<[Identity]>,
    owner: Option<Arc<[Identity]>>,
    containers: Vec<Arc<[Identity]>>,
}

impl PackageIdentities {
    /// Returns true if `names` cover the package, its owner, or all of its containers.
    fn is_within(&self, names: &[Option<Identity>]) -> bool {
        let is_one_of = |own: &Arc<[Identity]>| {
            names.iter().flatten().any(|name| own.iter().any(|own| name.covers(own)))
        };
        is_one_of(&self.own)
            || self.owner.as_ref().is_some_and(is_one_of)
            || (!self.containers.is_empty() && self.containers.iter().all(is_one_of))
    }
}

impl<'a> Statements<'a> {
    /// Prepares statement lookups for one SBOM. Returns `None` if there are no VEX sources.
    pub(crate) fn new(sbom: &'a Sbom, options: &'a MatchOptions) -> Option<Self> {
        if options.vex.is_empty() && options.attached_vex.is_empty() {
            return None;
        }

        let subjects = options.attached_vex.iter().map(|document| document.subject.to_string());
        let products = own_products(sbom).chain(subjects).chain(options.products.iter().cloned());
        let (target, target_identities) = target(products.collect());

        let packages: HashMap<_, _> =
            sbom.packages.iter().map(|package| (&package.id, package)).collect();
        let containers = containers(sbom, &packages);
        Some(Self {
            sources: &options.vex,
            attached: &options.attached_vex,
            sbom,
            statements_by_id: HashMap::new(),
            held: 0,
            names: Names::of(sbom, &target),
            target,
            target_identities,
            applications: Applications::of(sbom),
            packages,
            containers,
            identities: HashMap::new(),
            mismatches: BTreeMap::new(),
            problems: options.attached_vex.iter().filter_map(AttachedVex::problem).collect(),
        })
    }

    /// Returns the reasons why statements were not applied.
    pub(crate) fn into_problems(mut self) -> Vec<Problem> {
        if self.applications.is_exhausted() {
            let message = format!(
                "some VEX statements about applications were not applied: exceeded the limit of \
                 {VEX_EDGES_FOLLOWED_MAX} dependency edges"
            );
            self.problems.push(Problem::info("vex_not_heeded", "", message));
        }
        let remark = |(id, message)| Problem::info(ATTACHED_VEX_NOT_APPLIED, id, message);
        self.problems.extend(self.mismatches.into_iter().map(remark));
        self.problems
    }

    /// Returns the statement that applies to a finding. `same` holds the vulnerability's IDs. If
    /// the finding groups several CVEs and the group has no statement, each CVE needs one.
    pub(crate) fn about(
        &mut self,
        same: &[String],
        cves: &[String],
        package: &'a Package,
    ) -> Option<Remark> {
        // Parsing the package's names is slow, and most vulnerabilities have no statement.
        let mut ids = same.iter().chain(cves.iter().filter(|cve| !same.contains(cve)));
        if !ids.any(|id| self.may_be_about(id) && !self.statements_by_id(id).is_empty()) {
            return None;
        }

        let around = self.around(package);
        let whole = match self.newest(same.iter(), &around) {
            Some((true, own)) => return Some(own),
            attached => attached.map(|(_, remark)| remark),
        };
        if cves.len() < 2 {
            return whole;
        }
        let of_cve = |cve| match self.newest([cve].into_iter(), &around) {
            Some((true, own)) => Some(own),
            attached => whole.clone().or(attached.map(|(_, remark)| remark)),
        };
        let each: Option<Vec<Remark>> = cves.iter().map(of_cve).collect();
        // The most cautious status applies to the group.
        each?.into_iter().max_by_key(|remark| remark.status.caution())
    }

    fn may_be_about(&self, id: &str) -> bool {
        !self.attached.is_empty() || self.sources.iter().any(|source| source.may_be_about(id))
    }

    /// Records why no attached statement applies to a reported finding.
    pub(crate) fn record_mismatch(&mut self, finding: &Finding, ids: &[String], package: &Package) {
        let key = &finding.vulnerability;
        if !self.attached.is_empty()
            && finding.vex.is_none()
            && self.mismatches.len() < VEX_MISMATCHES_MAX
            && !self.mismatches.contains_key(key)
        {
            let name = if package.purl.is_empty() { &package.name } else { &package.purl };
            let mismatch = |it: &AttachedVex| ids.iter().find_map(|id| it.mismatch(id, name));
            self.mismatches
                .extend(self.attached.iter().find_map(mismatch).map(|it| (key.clone(), it)));
        }
    }

    /// Returns the newest statement for any of the IDs, and whether it is the user's own. Ties go to
    /// the most cautious status.
    fn newest<'i>(
        &mut self,
        ids: impl Iterator<Item = &'i String>,
        around: &PackageIdentities,
    ) -> Option<(bool, Remark)> {
        let mut best: Option<(bool, Remark)> = None;
        for id in ids {
            for parsed in &*self.statements_by_id(id) {
                let statement = &parsed.statement;
                let newer = best.as_ref().is_none_or(|(is_own, best)| {
                    (*is_own, weight(best.at, best.status))
                        < (parsed.is_own, weight(statement.at, statement.status))
                });
                if newer && self.covers(parsed, around) {
                    best = Some((parsed.is_own, remark(statement)));
                }
            }
        }
        best
    }

    /// Returns a vulnerability's statements that may name something in the SBOM.
    fn statements_by_id(&mut self, id: &str) -> Arc<[ParsedStatement]> {
        let key = id.to_ascii_uppercase();
        if let Some(known) = self.statements_by_id.get(&key) {
            return Arc::clone(known);
        }
        let mut found = Vec::new();
        let (names, target) = (&self.names, &self.target_identities);
        let own = self.sources.iter().map(|it| (true, it.about(id, &|name| names.has(name))));
        let attached =
            self.attached.iter().map(|it| (false, it.about(id, self.sbom, names, target)));
        for (is_own, statements) in own.chain(attached) {
            match statements {
                Ok(all) => found.extend(all.into_iter().map(|it| ParsedStatement::new(it, is_own))),
                Err(error) => {
                    // An unreadable statement may contradict the others, so keep the finding.
                    // An attached document cannot contradict the user's own statements.
                    found.retain(|parsed| parsed.is_own && !is_own);
                    let message = format!("{error}; VEX statements for {id} were not applied");
                    self.problems.push(Problem::info("vex_not_heeded", id, message));
                    break;
                }
            }
        }
        if self.held + found.len() > STATEMENTS_HELD_MAX {
            self.statements_by_id.clear();
            self.held = 0;
        }
        self.held += found.len();
        let found: Arc<[ParsedStatement]> = found.into();
        self.statements_by_id.insert(key, Arc::clone(&found));
        found
    }

    fn covers(&self, parsed: &ParsedStatement, around: &PackageIdentities) -> bool {
        let is_whole = || {
            self.is_target(&parsed.statement.products, &parsed.products)
                || around.is_within(&parsed.products)
                || self.applications.are_only_users(&parsed.products, &around.id)
        };
        (parsed.parts.is_empty() || around.is_within(&parsed.parts)) && is_whole()
    }

    /// Returns true if one of the names identifies the image.
    fn is_target(&self, names: &[String], identities: &[Option<Identity>]) -> bool {
        names.iter().any(|name| self.target.contains(name))
            || identities
                .iter()
                .flatten()
                .any(|identity| self.target_identities.iter().any(|own| identity.covers(own)))
    }

    fn around(&mut self, package: &'a Package) -> PackageIdentities {
        let owner = package.owned_by.as_ref().and_then(|id| self.packages.get(id).copied());
        let containers = self.containers.get(&package.id).cloned().unwrap_or_default();
        let containers = containers.into_iter().map(|id| match self.packages.get(id).copied() {
            Some(container) => self.identity(container),
            // The container is not in the SBOM.
            None => Arc::default(),
        });
        PackageIdentities {
            id: package.id.clone(),
            containers: containers.collect(),
            own: self.identity(package),
            owner: owner.map(|owner| self.identity(owner)),
        }
    }

    fn identity(&mut self, package: &'a Package) -> Arc<[Identity]> {
        let parsed = || Identity::of(package, self.sbom.distro.as_ref()).into();
        Arc::clone(self.identities.entry(&package.id).or_insert_with(parsed))
    }
}

/// Returns the digests and package URLs by which an SBOM identifies its target.
fn own_products(sbom: &Sbom) -> impl Iterator<Item = String> {
    let digests = sbom.target.manifest.iter().chain(&sbom.target.config);
    let described = sbom.problems.iter().filter(|problem| problem.code == SBOM_DESCRIBES);
    digests.map(ToString::to_string).chain(described.map(|problem| problem.place.clone()))
}

/// Parses the names of a target, and adds the digests in its package URLs.
fn target(mut names: Vec<String>) -> (Vec<String>, Vec<Identity>) {
    let identities: Vec<Identity> = names.iter().filter_map(|name| Identity::parse(name)).collect();
    names.extend(identities.iter().filter_map(Identity::digest).map(str::to_owned));
    (names, identities)
}

fn containers<'a>(
    sbom: &'a Sbom,
    packages: &HashMap<&'a PackageId, &'a Package>,
) -> HashMap<&'a PackageId, Vec<&'a PackageId>> {
    let mut containers: HashMap<&PackageId, Vec<&PackageId>> = HashMap::new();
    for edge in &sbom.relationships {
        let is_container = match edge.kind {
            RelationshipKind::Contains => true,
            RelationshipKind::DependsOn => packages.get(&edge.from).is_some_and(is_go_program),
        };
        if is_container {
            containers.entry(&edge.to).or_default().push(&edge.from);
        }
    }
    containers
}

fn is_go_program(package: &&Package) -> bool {
    package.kind == PackageKind::Go
        && matches!(package.details, PackageDetails::Go { main: true, .. })
}

/// Returns a statement's precedence. An exception overrides even newer documents.
const fn weight(at: Option<Timestamp>, status: Status) -> (bool, Option<Timestamp>, u8) {
    (matches!(status, Status::Accepted), at, status.caution())
}

fn remark(statement: &Statement) -> Remark {
    Remark {
        status: statement.status,
        justification: statement.justification.clone(),
        text: statement.text.clone(),
        author: statement.author.clone(),
        document: statement.document.clone(),
        at: statement.at,
    }
}

/// Returns the suppression rule and reason if a statement suppresses the match.
fn suppression(remark: &Remark) -> Option<(&'static str, String)> {
    let (rule, what) = match remark.status {
        Status::NotAffected => ("vex_not_affected", "not affected"),
        Status::Fixed => ("vex_fixed", "fixed"),
        Status::Accepted => return Some(("accepted_risk", remark.text.clone())),
        Status::Affected | Status::UnderInvestigation => return None,
    };
    let named =
        |text: &str, other: &str| if text.is_empty() { other.into() } else { text.to_owned() };
    let mut reason = format!("{what} according to {}", named(&remark.author, "a VEX document"));
    for (before, text) in [(": ", &remark.justification), (" (", &remark.document)] {
        if !text.is_empty() {
            reason.push_str(before);
            reason.push_str(text);
        }
    }
    if !remark.document.is_empty() {
        reason.push(')');
    }
    Some((rule, reason))
}
