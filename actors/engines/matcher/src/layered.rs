//! Assigns RPM packages to Red Hat's layered products, such as OpenShift or Satellite.
//!
//! An image lists its repositories (*content sets*), but not which package came from which. A
//! product's advisories do not apply to RHEL's package of the same name, or the other way around.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use kedge_artifact::advisory::{AdvisorySource, Affected, Scope, SourceError};
use kedge_artifact::package::{Package, PackageId, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_products::red_hat::{ALL, CONTENT_SET, CONTENT_SETS_SCOPE, Stream, split_tag};

use crate::limits::LAYERED_SCOPES_MAX;
use crate::matchers::Role;
use crate::matchers::os::source_name;
use crate::row::module_fits;

/// Code of the gap for a repository or package whose product was not checked.
pub(crate) const LAYERED_PRODUCT: &str = "layered_product";

/// Tags in the releases of packages, each with a part of the names of its products.
const TAGS: [(&str, &str); 9] = [
    ("ap", "ansible"),
    ("cp", "ceph"),
    ("eap", "jboss_enterprise_application_platform"),
    ("jbcs", "jboss_core_services"),
    ("jws", "jboss_enterprise_web_server"),
    ("ost", "openstack"),
    ("rhaos", "openshift"),
    ("sat", "satellite"),
    ("sso", "single_sign_on"),
];

/// Returns the content sets of an SBOM that may belong to layered products.
#[must_use]
pub fn content_sets(sbom: &Sbom) -> BTreeSet<&str> {
    // A merged SBOM has the name of the part before each location.
    let remarks = sbom.problems.iter().filter(|problem| problem.code == CONTENT_SET);
    remarks.filter_map(|remark| remark.place.rsplit('!').next()).map(without_major).collect()
}

/// Some builds append the major release (`__9`), which Red Hat's map omits.
fn without_major(content_set: &str) -> &str {
    let parts = content_set.rsplit_once("__").filter(|(_, suffix)| suffix.parse::<u8>().is_ok());
    parts.map_or(content_set, |(name, _)| name)
}

/// Returns a remark that [`content_sets`] reads.
#[must_use]
pub fn content_set_remark(name: &str) -> Problem {
    Problem::info(CONTENT_SET, name, "")
}

/// The scope of a stream, and those of its parents, as far as they have data.
type StreamScopes = Vec<(Scope, Role)>;

/// The layered products of one image.
#[derive(Debug, Default)]
pub(crate) struct LayeredProducts {
    /// With the label of each stream.
    streams: Vec<(String, StreamScopes)>,
    /// Positions in `streams`.
    by_package: HashMap<PackageId, Vec<usize>>,
}

impl LayeredProducts {
    pub(crate) fn has_packages(&self) -> bool {
        !self.by_package.is_empty()
    }

    /// Reports each content set that cannot be checked in `problems`.
    pub(crate) fn of(
        sbom: &Sbom,
        base: &Scope,
        source: &dyn AdvisorySource,
        problems: &mut Vec<Problem>,
    ) -> Self {
        let support = Support { source, fetched: source.coverage(base) };
        let mut streams = BTreeMap::new();
        let mut inactive = Vec::new();
        for name in content_sets(sbom) {
            match add_streams(name, source, &mut streams) {
                Ok(labels) => inactive.push((name, inactive_products(name, &labels, support))),
                Err(gap) => problems.push(gap),
            }
        }

        let mut products = Self { streams: Vec::from_iter(streams), ..Self::default() };
        if products.streams.is_empty() {
            return products;
        }

        for package in sbom.packages.iter().filter(|it| it.kind == PackageKind::Rpm) {
            let candidates = products.candidates(package);
            match products.is_from(&candidates, package, base, source) {
                Ok(true) => _ = products.by_package.insert(package.id.clone(), candidates),
                Ok(false) => {}
                Err(error) => problems.push(unreadable(&package.name, &error)),
            }
        }

        for (name, names) in inactive {
            if names.iter().any(|product| products.depends_on_inactive(product, support)) {
                let what = "this version of the product is unsupported or has no recent fix, \
                     so newer vulnerabilities may be missing; upgrade to a maintained version";
                problems.push(Problem::degraded(LAYERED_PRODUCT, name, what));
            }
        }
        products
    }

    /// Returns true if the image, or one of its packages, has only inactive streams of a product.
    /// The content set of an older base image does not matter by itself.
    fn depends_on_inactive(&self, product: &str, support: Support<'_>) -> bool {
        let all = Vec::from_iter(0..self.streams.len());
        let selections: BTreeSet<&Vec<usize>> = self.by_package.values().chain([&all]).collect();

        selections.into_iter().any(|selection| {
            let streams = selection.iter().map(|index| self.stream(*index));
            let mut streams = streams.filter(|stream| stream.product == product).peekable();
            streams.peek().is_some() && streams.all(|stream| support.is_inactive(&stream))
        })
    }

    /// Returns the scopes that replace RHEL's for a package.
    pub(crate) fn scopes(&self, package: &Package) -> Option<Vec<(&Scope, Role)>> {
        self.by_package.get(&package.id).map(|streams| self.scopes_of(streams))
    }

    fn scopes_of(&self, streams: &[usize]) -> Vec<(&Scope, Role)> {
        let all = streams.iter().flat_map(|index| &self.streams[*index].1);
        let mut scopes: Vec<_> = all.map(|(scope, role)| (scope, *role)).collect();
        scopes.sort_by_key(|(scope, role)| (*scope, *role != Role::Base));
        scopes.dedup_by_key(|(scope, _)| *scope);
        scopes
    }

    fn stream(&self, index: usize) -> Stream<'_> {
        Stream::of_label(&self.streams[index].0).expect("`add_streams` parsed the label")
    }

    /// Returns the streams that the package's release does not rule out.
    fn candidates(&self, package: &Package) -> Vec<usize> {
        let (_, release) = split_version(&package.version);
        let mut streams = Vec::from_iter(0..self.streams.len());
        if let Some((major, _)) = release.split(['.', '+']).find_map(split_tag) {
            streams.retain(|index| [major, ALL].contains(&self.stream(*index).rhel));
        }

        // An image also has the content sets of its base image, which may be of an older OpenShift.
        let is_named = |index: &usize| {
            let Stream { product, version, .. } = self.stream(*index);
            product == "openshift"
                && (release.contains(&format!(".rhaos{version}."))
                    || release.contains(".assembly.")
                        && package.version.starts_with(&format!("{version}.")))
        };
        if streams.iter().any(is_named) {
            streams.retain(|index| is_named(index) || self.stream(*index).product != "openshift");
        }
        streams
    }

    /// Returns true if the package was built for one of the streams.
    fn is_from(
        &self,
        streams: &[usize],
        package: &Package,
        base: &Scope,
        source: &dyn AdvisorySource,
    ) -> Result<bool, SourceError> {
        let tag = product_tag(&package.version);
        let product = TAGS.iter().find(|(known, _)| Some(*known) == tag).map_or("", |(_, it)| it);
        if tag.is_some() && streams.iter().any(|it| self.stream(*it).product.contains(product)) {
            return Ok(true);
        }

        // Products also ship builds with the tags of other products, or without a tag.
        let scopes = self.scopes_of(streams);
        let of_product = rows(package, scopes.iter().map(|(scope, _)| *scope), source)?;
        if of_product.is_empty() || tag.is_some() {
            return Ok(!of_product.is_empty());
        }

        let of_rhel = rows(package, [base], source)?;
        let (installed, _) = split_version(&package.version);
        let has_same_version = |rows: &[Affected]| {
            let mut fixes = rows.iter().flat_map(|row| &row.fix.versions);
            fixes.any(|fix| product_tag(fix).is_none() && split_version(fix).0 == installed)
        };
        Ok(of_rhel.is_empty() || has_same_version(&of_product) && !has_same_version(&of_rhel))
    }
}

/// The support status of streams at the time when the advisories were fetched.
#[derive(Clone, Copy)]
struct Support<'a> {
    source: &'a dyn AdvisorySource,
    fetched: Option<Timestamp>,
}

impl Support<'_> {
    /// A published date takes precedence over the history of fixes, in both directions.
    fn is_inactive(self, stream: &Stream<'_>) -> bool {
        let name = stream.life_cycle_name();
        let end = name.and_then(|name| self.source.end_of_life(name, stream.version)?.life_ends);

        match end.zip(self.fetched) {
            Some((end, fetched)) if fetched < end => false,
            Some(_) if !stream.has_unlisted_support() => true,
            _ => self.source.is_retired(&Scope::of_label(&stream.label())),
        }
    }
}

/// Returns the products of a content set if all of them are inactive. OpenShift's repositories also
/// list operators, so a product whose version is in the name takes precedence.
fn inactive_products(name: &str, labels: &[String], support: Support<'_>) -> BTreeSet<String> {
    let mut streams: Vec<_> = labels.iter().filter_map(|label| Stream::of_label(label)).collect();
    let named = streams.iter().filter(|stream| name.split('-').any(|word| word == stream.version));
    let named: Vec<&str> = named.map(|stream| stream.product).collect();
    streams.retain(|stream| named.is_empty() || named.contains(&stream.product));

    if !streams.iter().all(|stream| support.is_inactive(stream)) {
        return BTreeSet::new();
    }
    streams.iter().map(|stream| stream.product.to_owned()).collect()
}

/// Adds the streams of a content set that have data. Returns their labels, or the gap.
fn add_streams(
    name: &str,
    source: &dyn AdvisorySource,
    streams: &mut BTreeMap<String, StreamScopes>,
) -> Result<Vec<String>, Problem> {
    let gap = |reason: &str| {
        let what = format!("the packages from this repository were not checked: {reason}");
        Err(Problem::degraded(LAYERED_PRODUCT, name, what))
    };
    let map = Scope::of_label(CONTENT_SETS_SCOPE);
    if source.coverage(&map).is_none() {
        return gap("the rhel feed lacks repository-to-cpe.json; update the feed and its mirror");
    }

    let entries = source.candidates(&map, name).map_err(|error| unreadable(name, &error))?;
    let Some(entry) = entries.first() else {
        return gap("Red Hat's repository-to-cpe.json does not list it");
    };

    let labels = &entry.affected.versions;
    for stream in labels.iter().filter_map(|label| Stream::of_label(label)) {
        let parents = stream.parents().map(|parent| (parent, Role::Disclosure));
        let all = [(stream, Role::Base)].into_iter().chain(parents);
        let mut scopes: StreamScopes =
            all.map(|(it, role)| (Scope::of_label(&it.label()), role)).collect();
        scopes.retain(|(scope, _)| source.coverage(scope).is_some() || source.is_retired(scope));

        if streams.values().map(Vec::len).sum::<usize>() + scopes.len() > LAYERED_SCOPES_MAX {
            return gap(&format!("the image has too many products (limit: {LAYERED_SCOPES_MAX})"));
        }
        if !scopes.is_empty() {
            streams.insert(stream.label(), scopes);
        }
    }

    let added: Vec<String> =
        labels.iter().filter(|it| streams.contains_key(*it)).cloned().collect();
    if added.is_empty() && !labels.is_empty() {
        return gap("the rhel feed has no advisories for its product");
    }
    Ok(added)
}

fn unreadable(place: &str, error: &SourceError) -> Problem {
    Problem::error("advisory_data_unreadable", place, error.to_string())
}

/// Returns the rows for a package, whatever its version. All lookups run even after an error, so that
/// a published copy fetches their blocks together.
fn rows<'a>(
    package: &Package,
    scopes: impl IntoIterator<Item = &'a Scope>,
    source: &dyn AdvisorySource,
) -> Result<Vec<Affected>, SourceError> {
    let names = BTreeSet::from([package.name.as_str(), source_name(package)]);
    let look_up = |scope| names.iter().map(move |name| source.candidates(scope, name));
    let results: Vec<_> = scopes.into_iter().flat_map(look_up).collect();

    let mut rows = Vec::new();
    for result in results {
        rows.extend(
            result?.into_iter().map(|it| it.affected).filter(|it| module_fits(it, package)),
        );
    }
    Ok(rows)
}

/// Returns the upstream version and the release.
fn split_version(version: &str) -> (&str, &str) {
    let version = version.split_once(':').map_or(version, |(_, rest)| rest);
    version.rsplit_once('-').unwrap_or((version, ""))
}

/// Returns the product's tag in a version, such as `ap` in `1.0-1.el9ap`.
pub(crate) fn product_tag(version: &str) -> Option<&str> {
    split_version(version).1.split('.').find_map(|word| {
        if word.starts_with("rhaos") || word == "assembly" {
            return Some("rhaos");
        }
        if word == "jbcs" {
            return Some(word);
        }

        // `a` is RHEL for another architecture, and `fdp` is part of RHEL's advisories.
        let (_, tag) = split_tag(word)?;
        (tag.len() > 1 && tag != "fdp" && tag.starts_with(char::is_alphabetic)).then_some(tag)
    })
}
