//! Builds an [`Sbom`] from the packages and relationships that a format's reader collects.
//!
//! Nothing is dropped silently: data that cannot be imported is counted as a loss, and each defect
//! of the document is an [`Issue`].

mod cpes;
mod credits;
mod table;

pub(super) use credits::Credits;

use self::table::Table;
use crate::development::development_only_ids;
use crate::extras::{Extras, Header};
use crate::foreign::{bare, from_purl};
use crate::ids::Ids;
use crate::limits::{
    SBOM_ISSUES_MAX, SBOM_LEFT_NAMES_MAX, SBOM_PURL_BYTES_MAX, SBOM_RELATIONSHIPS_MAX,
};
use crate::unstated::outside_of_modules;
use crate::{Document, DocumentInfo, Format, Issue, Level, Loss, SbomError, unstated};
use kedge_artifact::anchore::{STATED_NAME, is_package_name};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{FIELD_BYTES_MAX, LICENSES_MAX, LOCATIONS_MAX};
use kedge_artifact::package::{
    Location, Package, PackageDetails, PackageId, PackageKind, SourcePackage,
};
use kedge_artifact::problem::{Problem, SBOM_FOREIGN};
use kedge_artifact::sbom::{
    Authorship, Generator, Relationship, RelationshipKind, SBOM_SCHEMA, Sbom, Target, TargetKind,
};
use std::collections::BTreeMap;

/// A package as listed in a document.
#[derive(Debug, Default)]
pub(super) struct PackageEntry {
    /// The ID in the document.
    pub(super) id: String,
    pub(super) name: String,
    pub(super) version: String,
    pub(super) purl: String,
    pub(super) licenses: Vec<String>,
    pub(super) locations: Vec<Location>,
    /// The supplier.
    pub(super) origin: Option<String>,
    pub(super) cpes: Vec<String>,
    /// [`Extras`] as JSON, if kedge wrote the document.
    pub(super) extras: Option<String>,
    /// Data that only some formats provide.
    pub(super) facts: Facts,
    /// Whether the entry only groups other packages (the target, a lock file or a distribution), so
    /// no advisories are expected for it.
    pub(super) is_grouping: bool,
}

impl PackageEntry {
    /// Returns true if the entry has no identifier to match advisories by.
    fn has_no_key(&self) -> bool {
        self.purl.is_empty() && self.cpes.is_empty() && self.facts.kind.is_none()
    }
}

/// Data that supplements the purl. Each value is used only if present.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) kind: Option<PackageKind>,
    pub(super) architecture: Option<String>,
    pub(super) source: Option<SourcePackage>,
    /// The module label of an RPM package.
    pub(super) module: Option<String>,
    pub(super) size: Option<u64>,
    pub(super) details: Option<PackageDetails>,
    /// From the manifest of a Java archive.
    pub(super) implementation_version: String,
    pub(super) specification_version: String,
    /// Whether Anchore's rules know the package by the document's name.
    pub(super) keeps_name: bool,
    /// Whether the package is a development-only dependency.
    pub(super) development: bool,
    pub(super) credits: Credits,
}

/// A relationship between two packages of a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Edge {
    DependsOn,
    /// A development-only dependency.
    DevelopsWith,
    Contains,
    Owns,
}

/// The code of the issue that marks the list as truncated.
const ISSUES_CUT: &str = "issues_cut";

/// Collects a reader's results.
#[derive(Debug, Default)]
pub(super) struct DocumentBuilder {
    pub(super) packages: Vec<PackageEntry>,
    /// [`Header`] as JSON, if kedge wrote the document.
    pub(super) header: Option<String>,
    /// The distribution, if a component names it.
    pub(super) distro: Option<Distro>,
    /// Tool name and version.
    pub(super) tool: (String, String),
    /// The target that the document describes, if stated.
    pub(super) target: Option<Target>,
    pub(super) subject: Option<Problem>,
    /// Problems of the original analysis, in a document without kedge's header.
    pub(super) problems: Vec<Problem>,
    pub(super) info: DocumentInfo,
    /// Whether the document has a creation time.
    pub(super) dated: bool,
    pub(super) authors: Vec<String>,
    pub(super) authorship: Authorship,
    texts: credits::SuppliedTexts,
    pub(super) signed: bool,
    pub(super) edges: Vec<(String, String, Edge)>,
    /// IDs that are valid in relationships but are not packages: the document, the target and
    /// files.
    pub(super) others: Ids,
    pub(super) issues: Vec<Issue>,
    /// Whether truncation dropped an issue that indicates a missing package.
    is_gap_truncated: bool,
    left: BTreeMap<String, usize>,
    /// The number of packages that cannot be matched, and the name of the first.
    unidentified: (usize, String),
}

/// Returns true if an issue with this code means that packages are missing. Other issues are only
/// formal defects.
fn hides_packages(code: &str) -> bool {
    ["purl_invalid", "package_too_long", "id_missing"].contains(&code)
}

impl DocumentBuilder {
    /// Counts one item that is not imported.
    pub(super) fn left(&mut self, what: &str) {
        self.count_losses(what, 1);
    }

    /// Counts `more` items that are not imported.
    pub(super) fn count_losses(&mut self, what: &str, more: usize) {
        if let Some(count) = self.left.get_mut(what) {
            *count += more;
        } else if self.left.len() < SBOM_LEFT_NAMES_MAX {
            self.left.insert(what.chars().take(80).collect(), more);
        } else {
            *self.left.entry("more".to_owned()).or_default() += more;
        }
    }

    /// Records a defect of the document.
    pub(super) fn issue(&mut self, level: Level, code: &'static str, place: &str, message: &str) {
        self.is_gap_truncated |= self.issues.len() >= SBOM_ISSUES_MAX && hides_packages(code);
        if self.issues.len() < SBOM_ISSUES_MAX {
            let cut = |text: &str| text.chars().take(200).collect();
            self.issues.push(Issue { level, code, place: cut(place), message: cut(message) });
        } else if self.issues.len() == SBOM_ISSUES_MAX {
            self.issues.push(Issue {
                level: Level::Error,
                code: ISSUES_CUT,
                place: String::new(),
                message: format!("more than {SBOM_ISSUES_MAX} issues; the rest are omitted"),
            });
        }
    }

    /// Records a relationship.
    pub(super) fn edge(&mut self, from: &str, to: &str, edge: Edge) -> Result<(), SbomError> {
        if self.edges.len() >= SBOM_RELATIONSHIPS_MAX {
            let max = SBOM_RELATIONSHIPS_MAX;
            return Err(SbomError::Limit { limit: "relationships", max });
        }
        self.edges.push((from.to_owned(), to.to_owned(), edge));
        Ok(())
    }

    /// Builds the document.
    pub(super) fn document(mut self, format: Format) -> Document {
        let mut from_purl = None;
        let mut table = Table::default();
        for stated in std::mem::take(&mut self.packages) {
            self.take(stated, &mut table, &mut from_purl);
        }
        let related = !self.edges.is_empty();
        let relationships = self.relationships(&mut table);
        let Table { mut packages, named, .. } = table;
        packages.sort_by(|a, b| {
            (a.kind, &a.name, &a.version, &a.id).cmp(&(b.kind, &b.name, &b.version, &b.id))
        });
        let has_owners = unstated::has_owners(format, &self.tool.0);
        let notes = unstated::notes(&packages, has_owners).collect();
        let ours = self.header.take().and_then(|text| serde_json::from_str::<Header>(&text).ok());
        let header = match ours {
            Some(header) => header,
            None => self.foreign_header(from_purl, notes),
        };

        let mut sbom = Sbom {
            schema: SBOM_SCHEMA,
            generator: header.generator,
            target: header.target,
            distro: header.distro,
            packages,
            problems: header.problems,
            relationships,
            projects: header.projects,
            authorship: header.authorship,
            license_texts: header.license_texts,
        };
        crate::compatibility::remove_gaps(&mut sbom);

        Document {
            format,
            sbom,
            info: self.info,
            dated: self.dated,
            related,
            packages_with_cpe: named,
            authors: self.authors,
            signed: self.signed,
            issues: self.issues,
            losses: self.left.into_iter().map(|(fact, count)| Loss::gone(fact, count)).collect(),
        }
    }

    fn foreign_header(&mut self, from_purl: Option<Distro>, notes: Vec<Problem>) -> Header {
        let (name, version) = std::mem::take(&mut self.tool);
        let tool = if name.is_empty() { "an unnamed tool" } else { &name };
        let tool = format!("{tool} {version}");
        let message = format!(
            "the SBOM was generated by {}; kedge cannot determine whether it is complete",
            tool.trim_end()
        );
        let mut problems = vec![Problem::info(SBOM_FOREIGN, "", message)];
        for (fact, count) in &self.left {
            let message =
                format!("items of this kind that were not imported from the SBOM: {count}");
            problems.push(Problem::info("sbom_part_left", fact.as_str(), message));
        }
        for issue in self.issues.iter().filter(|issue| issue.level == Level::Error) {
            let is_gap =
                hides_packages(issue.code) || issue.code == ISSUES_CUT && self.is_gap_truncated;
            problems.push(match is_gap {
                true => Problem::degraded(issue.code, &*issue.place, &*issue.message),
                false => Problem::info(issue.code, &*issue.place, &*issue.message),
            });
        }
        if let (count @ 1.., first) = &self.unidentified {
            let message = format!(
                "packages that cannot be matched because they have neither a package URL nor a \
                 CPE name: {count} (first: {first:?})"
            );
            problems.push(Problem::degraded("package_not_identified", "", message));
        }
        problems.extend(notes.into_iter().chain(self.subject.take()));
        problems.append(&mut self.problems);
        problems.sort();
        problems.dedup();
        let target = self.target.take().unwrap_or_else(|| plain_target(TargetKind::Image));
        let distro = self.distro.take().or(from_purl);
        Header {
            generator: Generator { name, version },
            target,
            distro,
            problems,
            projects: Vec::new(),
            authorship: credits::limited(std::mem::take(&mut self.authorship)),
            license_texts: std::mem::take(&mut self.texts.by_id),
        }
    }

    /// Adds one package to the table.
    fn take(&mut self, stated: PackageEntry, table: &mut Table, distro: &mut Option<Distro>) {
        let id = stated.id.clone();
        let place = if id.is_empty() { stated.name.clone() } else { id.clone() };
        if !id.is_empty() && (table.refs.contains_key(&id) || self.others.contains(&id)) {
            self.issue(
                Level::Error,
                "id_repeated",
                &place,
                "duplicate ID: another element of the SBOM has the same ID",
            );
        }
        let is_named = !stated.cpes.is_empty();
        let Some((package, extras)) = self.package(stated, &place, distro) else {
            self.others.insert(id);
            return;
        };
        let kept = table.insert(package);
        if is_named {
            table.named.insert(kept.clone());
        }
        if !id.is_empty() {
            table.refs.entry(id).or_insert_with(|| kept.clone());
        }
        if let Some(extras) = extras {
            table.not_needed.extend(extras.not_needed.into_iter().map(|to| (kept.clone(), to)));
            table.contained.extend(extras.contains.into_iter().map(|to| (kept.clone(), to)));
        }
    }

    fn package(
        &mut self,
        stated: PackageEntry,
        place: &str,
        distro: &mut Option<Distro>,
    ) -> Option<(Package, Option<Extras>)> {
        let longest =
            [&stated.id, &stated.name, &stated.version].into_iter().map(String::len).max();
        if longest > Some(FIELD_BYTES_MAX) || stated.purl.len() > SBOM_PURL_BYTES_MAX {
            let what = "a package was not imported because a field is too long (limit: 1024 bytes for \
                 the ID, name and version, and 8192 bytes for the purl)";
            self.issue(Level::Error, "package_too_long", place, what);
            self.left("packages with an ID, name, version or purl over the length limit");
            return None;
        }
        if let Some(text) = &stated.extras
            && let Ok(extras) = serde_json::from_str::<Extras>(text)
        {
            let package =
                extras.clone().package(stated.id, stated.name, stated.version, stated.purl);
            return Some((package, Some(extras)));
        }
        self.foreign(stated, place, distro).map(|package| (package, None))
    }

    fn foreign(
        &mut self,
        stated: PackageEntry,
        place: &str,
        distro: &mut Option<Distro>,
    ) -> Option<Package> {
        let found = match stated.purl.as_str() {
            "" => None,
            purl => {
                let found = from_purl(purl, distro);
                if found.is_none() {
                    let what = format!("invalid package URL: {}", without_credentials(purl));
                    self.issue(Level::Error, "purl_invalid", place, &what);
                }
                found
            }
        };
        if found.is_none() && !stated.is_grouping && stated.has_no_key() {
            if self.unidentified.0 == 0 {
                self.unidentified.1 = stated.name.chars().take(80).collect();
            }
            self.unidentified.0 += 1;
        }
        let mut package = match found {
            Some(mut package) => {
                // Some purl types are lowercased, so take the case from the document's name. Python
                // names are normalized anyway.
                let is_other = package.kind != PackageKind::Python;
                if is_other && stated.name.eq_ignore_ascii_case(&package.name) {
                    package.name = stated.name;
                } else if stated.facts.keeps_name {
                    self.keep_name(&package, stated.name);
                }
                package
            }
            None if stated.name.is_empty() || stated.version.is_empty() => {
                self.left("packages that have no valid purl and lack a name or version");
                return None;
            }
            None => {
                let kind = stated.facts.kind.unwrap_or(PackageKind::Other);
                let mut package = bare(kind, stated.name, stated.version.clone());
                package.purl = stated.purl;
                package
            }
        };
        if package.version.is_empty() {
            package.version = stated.version;
        }
        let facts = stated.facts;
        package.kind = facts.kind.unwrap_or(package.kind);
        package.architecture = facts.architecture.or(package.architecture);
        package.source = facts.source.or(package.source);
        package.size = facts.size;
        package.development = facts.development;
        package.details = facts.details.unwrap_or(package.details);
        if let PackageDetails::Rpm { module: module @ None, .. } = &mut package.details {
            *module = facts.module.or_else(|| outside_of_modules(&package.version));
        }
        if let PackageDetails::Java { implementation_version, specification_version, .. } =
            &mut package.details
        {
            *implementation_version = facts.implementation_version;
            *specification_version = facts.specification_version;
        }
        package.origin = stated.origin.map(|origin| self.credit(origin));
        package.licenses = stated.licenses.into_iter().take(LICENSES_MAX).collect();
        facts.credits.apply(&mut package, self);
        package.locations = stated.locations;
        package.locations.sort();
        package.locations.dedup();
        package.locations.truncate(LOCATIONS_MAX);
        self.apply_cpes(&mut package, stated.cpes);
        let arch = package.architecture.as_deref().unwrap_or("");
        package.id = PackageId::derive(package.kind, &package.name, &package.version, arch, "");
        Some(package)
    }

    /// Records a name that the package's purl does not give, so that rules can match it.
    fn keep_name(&mut self, package: &Package, name: String) {
        if !name.is_empty() && !is_package_name(package.kind, &package.name, &name) {
            self.problems.push(Problem::info(STATED_NAME, &*package.purl, name));
        }
    }

    /// Returns the sorted relationships between packages. Ownership is stored in the packages
    /// instead.
    fn relationships(&mut self, table: &mut Table) -> Vec<Relationship> {
        self.mark_development(table);
        let mut out = Vec::new();
        for (from, to) in std::mem::take(&mut table.contained) {
            out.push(Relationship { from, to, kind: RelationshipKind::Contains });
        }
        for (from, to, edge) in std::mem::take(&mut self.edges) {
            let (Some(from), Some(to)) = (self.end(&from, table), self.end(&to, table)) else {
                continue;
            };
            // The same package under two IDs, or an invalid self-reference.
            if from == to {
                continue;
            }
            match edge {
                Edge::DependsOn | Edge::DevelopsWith => {
                    if !table.not_needed.contains(&(from.clone(), to.clone())) {
                        out.push(Relationship { from, to, kind: RelationshipKind::DependsOn });
                    }
                }
                Edge::Contains => {
                    out.push(Relationship { from, to, kind: RelationshipKind::Contains });
                }
                Edge::Owns => table.own(&to, from),
            }
        }
        out.retain(|edge| {
            table.index.contains_key(&edge.from) && table.index.contains_key(&edge.to)
        });
        out.sort();
        out.dedup();
        table.drop_dangling_owners();
        out
    }

    /// Marks development-only packages based on relationships. kedge's own documents already flag
    /// each package.
    fn mark_development(&self, table: &mut Table) {
        if self.header.is_some() {
            return;
        }
        for id in development_only_ids(&self.edges) {
            if let Some(at) = table.refs.get(id).and_then(|id| table.index.get(id)) {
                table.packages[*at].development = true;
            }
        }
    }

    /// Resolves a reference to a package, and records an issue if the reference is dangling.
    fn end(&mut self, reference: &str, table: &Table) -> Option<PackageId> {
        if let Some(id) = table.refs.get(reference) {
            return Some(id.clone());
        }
        if !self.others.contains(reference) {
            self.issue(
                Level::Error,
                "reference_dangling",
                reference,
                "a relationship refers to this ID, but no element of the SBOM has it",
            );
            // Report each dangling ID only once.
            self.others.insert(reference);
        }
        None
    }
}

/// Returns a target with only its kind set.
pub(super) const fn plain_target(kind: TargetKind) -> Target {
    Target { kind, manifest: None, config: None, platform: None, layers: Vec::new() }
}

fn cut(text: String) -> String {
    if text.len() <= FIELD_BYTES_MAX { text } else { text.chars().take(200).collect() }
}
