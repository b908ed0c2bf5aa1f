//! Merges records into one finding per package and vulnerability.
//!
//! Records that share an ID or alias form a cluster. The cluster's primary record is chosen in this
//! order of preference: the distribution's record, the ecosystem database's record, a GHSA record,
//! a CVE record. The other records are listed as related and contribute their severities.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, OnceLock};

use kedge_artifact::advisory::{AdvisorySource, Epss, Scope, Severity, Ssvc, Vulnerability};
use kedge_artifact::finding::{MatchEvidence, PackageFinding, Risk};
use kedge_artifact::package::Package;

use crate::cache::Texts;
use crate::examine::{Examiner, Hit, PackageRows};
use crate::ids::{self, Ids};
use crate::matchers::java::{self, Evidence};
use crate::matchers::os::source_name;
use crate::rating::Ratings;
use crate::{fix, risk, severity};

/// A finding before suppression rules are applied.
#[derive(Debug)]
pub(crate) struct Draft {
    pub(crate) finding: Arc<PackageFinding>,
    /// Sorted IDs that identify this vulnerability.
    pub(crate) same: Vec<String>,
    /// True if every record in the cluster is under investigation by the vendor.
    pub(crate) undecided: bool,
    /// Whether all its CVEs were rejected, once that was looked up.
    pub(crate) is_rejected: OnceLock<bool>,
}

/// Hits for the same vulnerability.
struct Cluster<'h, 'l> {
    /// Primary record first. Never empty.
    hits: Vec<&'h Hit<'l>>,
    /// The cluster's CVE, when grouping by CVE.
    cve: Option<&'h str>,
}

/// Returns one package's unrated findings in a deterministic order. With `splits`, each CVE is a
/// separate finding.
pub(crate) fn drafts(
    package: &Package,
    examined: &PackageRows<'_>,
    splits: bool,
    examiner: &mut Examiner<'_>,
) -> Vec<Draft> {
    let mut draft = |cluster: Cluster<'_, '_>, undecided| {
        let texts = texts(&cluster.hits, examiner);
        draft(package, &cluster, &examined.channel_hits, undecided, texts)
    };
    let grouped = if splits { by_cve } else { clusters };
    let mut drafts: Vec<Draft> =
        grouped(&examined.hits).into_iter().map(|cluster| draft(cluster, false)).collect();
    if !examined.undecided.is_empty() {
        let taken: Ids = drafts.iter().flat_map(|draft| &draft.same).cloned().collect();
        let open = grouped(&examined.undecided).into_iter();
        let open = open.map(|cluster| draft(cluster, true));
        // A confirmed match overrides a record that is under investigation.
        drafts.extend(open.filter(|draft| !draft.same.iter().any(|id| taken.contains(id))));
    }
    drafts
}

/// Merges the records' texts. Takes the first non-empty summary and details, and all links with the
/// advisory link first.
fn texts(cluster: &[&Hit<'_>], examiner: &mut Examiner<'_>) -> Texts {
    let Some((first, others)) = cluster.split_first() else { return Texts::default() };
    let mut all = examiner.texts(first).into_owned();
    for hit in others {
        let texts = examiner.texts(hit);
        for (own, other) in [(&mut all.summary, &texts.summary), (&mut all.details, &texts.details)]
        {
            if own.is_empty() {
                own.clone_from(other);
            }
        }
        all.add_links(&texts.references);
    }
    all
}

/// Adds the data keyed by CVE (severity, EPSS, KEV and SSVC) and computes the risk score.
pub(crate) fn rate(
    finding: &mut PackageFinding,
    source: &dyn AdvisorySource,
    ratings: &mut Ratings<'_>,
) {
    ratings.fill_in(finding);
    let cves = &finding.cves;
    finding.epss = highest_epss(cves, source);
    finding.kev = cves.iter().find_map(|cve| source.kev(cve));
    finding.ssvc = ratings.ssvc(cves);
    finding.risk = risk::score(&risk::Facts::of(finding));
}

/// Returns the EPSS values of a finding with these CVEs.
#[must_use]
pub fn highest_epss(cves: &[String], source: &dyn AdvisorySource) -> Option<Epss> {
    cves.iter().filter_map(|cve| source.epss(cve)).max_by(|a, b| a.score.total_cmp(&b.score))
}

/// Groups hits that share an ID, with the primary record first in each group.
fn clusters<'h, 'l>(hits: &'h [Hit<'l>]) -> Vec<Cluster<'h, 'l>> {
    let mut group_of_id: HashMap<&str, usize> = HashMap::new();
    let mut parent: Vec<usize> = (0..hits.len()).collect();
    for (index, hit) in hits.iter().enumerate() {
        for id in ids::names(hit.vulnerability()) {
            let other = *group_of_id.entry(id).or_insert(index);
            let (a, b) = (root(&mut parent, index), root(&mut parent, other));
            parent[a.max(b)] = a.min(b);
        }
    }
    let mut groups: BTreeMap<usize, Vec<&Hit<'_>>> = BTreeMap::new();
    for (index, hit) in hits.iter().enumerate() {
        groups.entry(root(&mut parent, index)).or_default().push(hit);
    }
    let mut groups: Vec<Vec<&Hit<'_>>> = groups.into_values().collect();
    for group in &mut groups {
        group.sort_by_cached_key(|hit| {
            (authority(hit), hit.vulnerability().id.clone(), hit.range())
        });
    }
    groups.sort_by(|a, b| a[0].vulnerability().id.cmp(&b[0].vulnerability().id));
    groups.into_iter().map(|hits| Cluster { hits, cve: None }).collect()
}

/// Groups hits by CVE. Records for a single CVE come before errata and other records with several.
/// Records without a CVE are grouped by `clusters`.
fn by_cve<'h, 'l>(hits: &'h [Hit<'l>]) -> Vec<Cluster<'h, 'l>> {
    let mut groups: BTreeMap<&str, Vec<&Hit<'_>>> = BTreeMap::new();
    for hit in hits {
        let cves: BTreeSet<&String> = ids::cves(hit.vulnerability()).collect();
        cves.into_iter().for_each(|cve| groups.entry(cve).or_default().push(hit));
    }
    for (cve, group) in &mut groups {
        group.sort_by_cached_key(|hit| {
            let record = hit.vulnerability();
            (!is_about(record, cve), authority(hit), record.id.clone(), hit.range())
        });
    }
    let of_cves = groups.into_iter().map(|(cve, hits)| Cluster { hits, cve: Some(cve) });
    let is_nameless = |cluster: &Cluster<'_, '_>| {
        cluster.hits.iter().all(|hit| ids::cves(hit.vulnerability()).next().is_none())
    };
    of_cves.chain(clusters(hits).into_iter().filter(is_nameless)).collect()
}

/// Returns true if a record covers no CVE other than `cve`.
fn is_about(record: &Vulnerability, cve: &str) -> bool {
    ids::cves(record).all(|other| other == cve)
}

fn root(parent: &mut [usize], mut index: usize) -> usize {
    while parent[index] != index {
        parent[index] = parent[parent[index]];
        index = parent[index];
    }
    index
}

/// Returns a record's priority in its cluster; the lowest is primary.
fn authority(hit: &Hit<'_>) -> u8 {
    match hit.lookup.scope {
        Scope::Distro { .. } => 0,
        Scope::Ecosystem { .. } => match hit.vulnerability().id.split('-').next().unwrap_or("") {
            "GHSA" => 2,
            "CVE" => 3,
            _ => 1,
        },
        Scope::Cpe => 4,
    }
}

fn draft(
    package: &Package,
    cluster: &Cluster<'_, '_>,
    channel_hits: &[Hit<'_>],
    undecided: bool,
    texts: Texts,
) -> Draft {
    let first = cluster.hits[0];
    let record = first.vulnerability();
    let records = || cluster.hits.iter().map(|hit| hit.vulnerability());
    let (id, same, cves) = match cluster.cve {
        None => {
            let cves = ids::sorted(records().flat_map(ids::cves));
            (record.id.clone(), ids::sorted(records().flat_map(ids::names)), cves)
        }
        Some(cve) => {
            // The record's other CVEs are separate findings.
            let is_other = |id: &&String| id.starts_with("CVE-") && id.as_str() != cve;
            let own =
                records().flat_map(|record| std::iter::once(&record.id).chain(&record.aliases));
            let mut same = ids::sorted(own.filter(|id| !is_other(id)));
            if let Err(at) = same.binary_search_by(|id| id.as_str().cmp(cve)) {
                same.insert(at, cve.to_owned());
            }
            (cve.to_owned(), same, vec![cve.to_owned()])
        }
    };
    let mut related = ids::sorted(records().map(|record| &record.id));
    related.retain(|id| *id != record.id);
    let mut severities = statements(cluster);
    let rank = severity::decide(&mut severities);
    let lookup = &first.lookup;
    let finding = PackageFinding {
        aliases: same.iter().filter(|other| **other != id).cloned().collect(),
        vulnerability: id,
        cves,
        package_kind: package.kind,
        package_name: package.name.clone(),
        package_version: package.version.clone(),
        purl: package.purl.clone(),
        severity: rank,
        severities,
        fix: fix::of(package, &cluster.hits, channel_hits, &same),
        scope: lookup.scope.clone(),
        driver: record.driver.clone(),
        summary: texts.summary,
        details: texts.details,
        references: texts.references,
        published: records().find_map(|record| record.published),
        epss: None,
        kev: None,
        ssvc: Ssvc::default(),
        risk: Risk::default(),
        why: MatchEvidence {
            rule: lookup.rule,
            searched_name: first.name().to_owned(),
            compared_version: lookup.version.clone().into_owned(),
            scheme: lookup.scheme.to_string(),
            range: first.range(),
            record: record.id.clone(),
            related,
            assumed: match lookup.is_short() {
                true => Evidence::of(package).assumption(first.name()),
                false => java::doubt(package, lookup).to_owned(),
            },
            source_name: if package.kind.is_os() { source_name(package) } else { "" }.to_owned(),
        },
    };
    Draft { finding: Arc::new(finding), same, undecided, is_rejected: OnceLock::new() }
}

/// Returns the records' severities. An erratum has the severity of its worst CVE. That severity is
/// therefore used for a single CVE only if no record rates that CVE alone.
fn statements(cluster: &Cluster<'_, '_>) -> Vec<Severity> {
    let of = |hits: &mut dyn Iterator<Item = &&Hit<'_>>| -> Vec<Severity> {
        hits.flat_map(|hit| hit.vulnerability().ratings(cluster.cve)).collect()
    };
    let own = cluster
        .cve
        .map(|cve| of(&mut cluster.hits.iter().filter(|hit| is_about(hit.vulnerability(), cve))));
    own.filter(|own| !own.is_empty()).unwrap_or_else(|| of(&mut cluster.hits.iter()))
}
