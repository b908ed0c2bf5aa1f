//! Computes the findings of many images, matching each distinct package only once.

use super::indexer::{Indexer, fault};
use super::row::{Row, System, names_of};
use super::vulnerable::{Source, find_with_problems};
use super::{Estate, off_thread};
use crate::checks::{corrections, exceptions};
use crate::runtime::fault::Fault;
use futures::StreamExt as _;
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_feeds::dataset::Dataset;
use kedge_model::exception::Exception;
use kedge_model::tokens::AccountName;
use kedge_sbom::correct::Correction;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// Maximum number of packages matched per batch.
const ROWS_AT_A_TIME: usize = 256;
/// Target number of full findings in memory, about 8 MB. A kernel package has thousands, so batches
/// of such packages are smaller.
const FINDINGS_AT_A_TIME: usize = 8_192;
/// Number of images matched concurrently when they must be matched individually.
const IMAGES_AT_ONCE: usize = 2;

/// Problem codes for packages that were not matched against any data.
const GAPS: [&str; 3] = ["advisory_data_missing", "distro_unknown", "nvd_data_missing"];

/// Describes a problem if it means that packages were not matched against any data.
pub(super) fn gap_text(problem: &Problem) -> Option<String> {
    GAPS.contains(&problem.code.as_str()).then(|| {
        match (problem.code.as_str(), problem.place.as_str()) {
            ("nvd_data_missing", _) => "no NVD data".to_owned(),
            (_, "") => "unknown distribution".to_owned(),
            (_, place) => format!("no vulnerability data for {place}"),
        }
    })
}

/// A finding without its image-specific details. Equal hits share one allocation.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Hit {
    pub(crate) vulnerability: String,
    pub(crate) package: String,
    pub(crate) version: String,
    pub(crate) kind: PackageKind,
    pub(crate) severity: SeverityRank,
    pub(crate) cves: String,
    pub(crate) fix: FixState,
    pub(crate) fixed_in: String,
    pub(crate) is_exploited: bool,
    /// Exploitation probability, multiplied by 100,000.
    pub(crate) epss: Option<u32>,
    /// Risk score, multiplied by 10.
    pub(crate) risk: u32,
    pub(crate) published: Option<Timestamp>,
    pub(crate) scope: String,
}

impl Hit {
    fn of(finding: &Finding) -> Self {
        // Both values are small and non-negative.
        let scaled = |value: f64, by: f64| (value * by).round() as u32;
        Self {
            vulnerability: finding.vulnerability.clone(),
            package: finding.package_name.clone(),
            version: finding.package_version.clone(),
            kind: finding.package_kind,
            severity: finding.severity,
            cves: finding.cves.join(" "),
            fix: finding.fix.state,
            fixed_in: finding.fix.versions.join(", "),
            is_exploited: finding.kev.is_some(),
            epss: finding.epss.map(|epss| scaled(epss.score, 100_000.0)),
            risk: scaled(finding.risk.score, 10.0),
            published: finding.published,
            scope: finding.scope.label(),
        }
    }
}

#[cfg(test)]
impl Hit {
    pub(crate) fn sample(vulnerability: &str) -> Self {
        Self {
            vulnerability: vulnerability.to_owned(),
            package: "openssl".to_owned(),
            version: "1.0".to_owned(),
            kind: PackageKind::Deb,
            severity: SeverityRank::High,
            cves: String::new(),
            fix: FixState::Fixed,
            fixed_in: "1.1".to_owned(),
            is_exploited: false,
            epss: None,
            risk: 0,
            published: None,
            scope: "debian:12".to_owned(),
        }
    }
}

/// The results for one image.
#[derive(Debug, Clone, Default)]
pub(crate) struct ImageHits {
    /// Findings sorted by ID. A package in several locations counts once.
    pub(crate) hits: Vec<Arc<Hit>>,
    /// Descriptions of the packages that were not matched against any data.
    pub(crate) gaps: BTreeSet<Arc<str>>,
}

/// Selects findings.
pub(crate) type FindingFilter = dyn Fn(&Finding) -> bool + Send + Sync;

/// The digests of an image and its SBOM.
pub(crate) type ImageSbom = (Digest, Digest);

/// Interns hits and gap descriptions.
#[derive(Default)]
struct Interner {
    hits: HashSet<Arc<Hit>>,
    gaps: HashSet<Arc<str>>,
}

impl Interner {
    fn hit(&mut self, hit: Hit) -> Arc<Hit> {
        if let Some(known) = self.hits.get(&hit) {
            return Arc::clone(known);
        }
        let hit = Arc::new(hit);
        self.hits.insert(Arc::clone(&hit));
        hit
    }

    fn gap(&mut self, text: String) -> Arc<str> {
        if let Some(known) = self.gaps.get(text.as_str()) {
            return Arc::clone(known);
        }
        let text: Arc<str> = text.into();
        self.gaps.insert(Arc::clone(&text));
        text
    }
}

/// Matches the packages of a set of documents.
struct Search<'a> {
    data: &'a Dataset,
    accepted: &'a [Exception],
    corrected: &'a [Correction],
    filter: &'a FindingFilter,
    known: Interner,
    /// Keyed by document number.
    found: HashMap<u32, ImageHits>,
    /// Documents whose images must be matched individually.
    singles: Numbers,
    rows: Vec<(Row, Numbers)>,
    rows_max: usize,
}

impl Search<'_> {
    fn add(&mut self, row: Row, numbers: Numbers) {
        // The index stores packages as analyzed, without some fields that a correction may test.
        let may_fit = |correction: &Correction| {
            correction.name().is_none_or(|name| names_of(&row.package).any(|own| own == name))
        };
        if self.corrected.iter().any(may_fit) {
            self.singles |= numbers;
            return;
        }
        self.rows.push((row, numbers));
        if self.rows.len() >= self.rows_max {
            self.match_pending();
        }
    }

    /// Matches the pending packages.
    fn match_pending(&mut self) {
        let rows = std::mem::take(&mut self.rows);
        let (row_count, mut finding_count) = (rows.len(), 0);
        // Match each package kind separately, because a problem applies to all packages of one kind
        // in a system.
        let mut kinds: BTreeMap<PackageKind, (Vec<Row>, Vec<Numbers>)> = BTreeMap::new();
        for (row, numbers) in rows {
            let (rows, places) = kinds.entry(row.package.kind).or_default();
            rows.push(row);
            places.push(numbers);
        }
        for (rows, places) in kinds.into_values() {
            finding_count += self.match_kind(&rows, places);
        }
        let fitting = FINDINGS_AT_A_TIME * row_count / finding_count.max(1);
        self.rows_max = fitting.clamp(1, ROWS_AT_A_TIME);
    }

    fn match_kind(&mut self, rows: &[Row], places: Vec<Numbers>) -> usize {
        let mut gaps: BTreeMap<System, BTreeSet<Arc<str>>> = BTreeMap::new();
        let known = &mut self.known;
        let mut on_problem = |system: &System, problem: &Problem| {
            if let Some(text) = gap_text(problem) {
                gaps.entry(system.clone()).or_default().insert(known.gap(text));
            }
        };
        let source = Source { data: self.data, subject: None };
        let all = find_with_problems(rows, &source, &mut on_problem);
        let mut count = 0;
        for ((row, found), numbers) in rows.iter().zip(all).zip(places) {
            count += found.findings.len();
            if !found.is_complete {
                self.singles |= &numbers;
            }
            if let Some(gaps) = gaps.get(&row.system) {
                for number in &numbers {
                    self.found.entry(number).or_default().gaps.extend(gaps.iter().cloned());
                }
            }
            for finding in found.findings {
                self.keep(&finding, &numbers);
            }
        }
        count
    }

    fn keep(&mut self, finding: &Finding, numbers: &Numbers) {
        // The index has neither the functions in Go binaries nor per-image statements.
        if finding.package_kind == PackageKind::Go || exceptions::may_cover(self.accepted, finding)
        {
            self.singles |= numbers;
        } else if (self.filter)(finding) {
            let hit = self.known.hit(Hit::of(finding));
            for number in numbers {
                self.found.entry(number).or_default().hits.push(Arc::clone(&hit));
            }
        }
    }
}

/// The findings and gaps of an individually matched image.
type IndividualResult = (Vec<Hit>, Vec<String>);

/// Results from the index; `None` for images that must be matched individually.
type IndexResults = (Vec<Option<ImageHits>>, Interner);

impl Indexer {
    fn match_from_index(
        &self,
        account: &AccountName,
        images: &[ImageSbom],
        data: &Dataset,
        filter: &FindingFilter,
    ) -> Result<IndexResults, Fault> {
        self.index.flush(true).map_err(fault)?;
        let accepted = exceptions::of_account(&self.shared, account)?;
        let corrected = corrections::of_account(&self.shared, account)?;
        let corrected: Vec<_> = corrected.iter().map(|it| corrections::rule(&it.rule)).collect();
        let (accepted, corrected) = (accepted.as_slice(), corrected.as_slice());
        let mut numbers: Vec<Option<u32>> = Vec::with_capacity(images.len());
        for (digest, content) in images {
            // Annotations apply to individual images.
            let notes = self
                .shared
                .handle
                .read(|view| kedge_state::annotation::list(view, account, digest))?;
            numbers.push(self.index.number(content.as_bytes()).filter(|_| notes.is_empty()));
        }
        let documents: Numbers = numbers.iter().flatten().copied().collect();
        let (known, found) = Default::default();
        let (singles, rows, rows_max) = (Numbers::new(), Vec::new(), ROWS_AT_A_TIME);
        let mut search =
            Search { data, accepted, corrected, filter, known, found, singles, rows, rows_max };
        let visit = |row: &[u8], numbers: Numbers| match Row::decode(row) {
            // A license row.
            _ if row.is_empty() => {}
            Ok(row) => search.add(row, numbers),
            Err(_) => search.singles |= numbers,
        };
        self.index.rows_of(&documents, visit).map_err(fault)?;
        search.match_pending();
        let written = self.index.written();
        let Search { found, singles, known, .. } = search;
        let image_hits = |number: Option<u32>| {
            let number = number.filter(|it| written.contains(*it) && !singles.contains(*it))?;
            Some(found.get(&number).cloned().unwrap_or_default())
        };
        Ok((numbers.into_iter().map(image_hits).collect(), known))
    }
}

impl Estate {
    /// Returns the results for analyzed images, in order, with an error message for each unreadable
    /// image.
    pub(crate) async fn findings_in(
        &self,
        account: &AccountName,
        images: Vec<ImageSbom>,
        data: &Arc<Dataset>,
        filter: &Arc<FindingFilter>,
    ) -> Result<Vec<Result<ImageHits, String>>, Fault> {
        let has_vex = !self.matcher.vex(account).await?.mark.is_empty();
        let (places, owner) = (images.clone(), account.clone());
        let (indexed, mut known) = if has_vex {
            (vec![None; images.len()], Interner::default())
        } else {
            let (keeper, data, filter) =
                (Arc::clone(&self.indexer), Arc::clone(data), Arc::clone(filter));
            off_thread(move || keeper.match_from_index(&owner, &places, &data, &*filter)).await?
        };
        let looking = images.into_iter().zip(indexed).map(|((digest, _), image_hits)| async move {
            match image_hits {
                Some(image_hits) => Ok((image_hits, Default::default())),
                None => {
                    let alone = self.match_image(account, digest, filter).await;
                    alone.map(|alone| (ImageHits::default(), alone))
                }
            }
        });
        let mut all = Vec::new();
        let mut looking = futures::stream::iter(looking).buffered(IMAGES_AT_ONCE);
        while let Some(image_hits) = looking.next().await {
            all.push(image_hits.map(
                |(mut image_hits, (own, gaps)): (ImageHits, IndividualResult)| {
                    image_hits.hits.extend(own.into_iter().map(|hit| known.hit(hit)));
                    image_hits.gaps.extend(gaps.into_iter().map(|text| known.gap(text)));
                    image_hits.hits.sort_unstable();
                    image_hits.hits.dedup();
                    image_hits
                },
            ));
        }
        Ok(all)
    }

    /// Matches one image individually, applying all its statements.
    async fn match_image(
        &self,
        account: &AccountName,
        digest: Digest,
        filter: &Arc<FindingFilter>,
    ) -> Result<IndividualResult, String> {
        let text = |error: Fault| error.message;
        let image = self.indexer.read(account, [digest]).map_err(text)?.pop();
        let image = image.ok_or("the image was just deleted")?;
        let sbom = self.results.sbom(&image).await.map_err(text)?;
        let matches = self.matcher.of_image(&image, sbom).await.map_err(text)?;
        let hits = matches.findings.iter().filter(|finding| filter(finding)).map(Hit::of).collect();
        Ok((hits, matches.problems.iter().filter_map(gap_text).collect()))
    }
}
