//! Lookups by package and by ID.

use super::index::{IdKind, Place};
use super::joined::every_release;
use super::record::{Head, Pieces, Texts, decode, nth};
use super::{Dataset, DatasetError, Part, id_key, package_key, summary};
use crate::source::{GO_ADVISORIES, NVD_EXPLOITED};
use crate::source::{SOURCES, Source};
use crate::{names, nvd, text};
use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Affected, Candidate, EndOfLife, Epss, Kev, Scope, Severity,
    SourceError, Vulnerability,
};
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::time::Timestamp;
use std::sync::Arc;

/// Callback that receives the requested locations in a record, and the record's head.
type Visit<'a> = dyn FnMut(&[Place], Head<'_>) -> Result<(), DatasetError> + 'a;

impl Dataset {
    /// Calls `visit` for each record in `places`, which must be sorted.
    fn each_record(&self, places: &[Place], visit: &mut Visit<'_>) -> Result<(), DatasetError> {
        let by_block = places.chunk_by(|a, b| a.block == b.block);
        self.will_read(by_block.clone().skip(1).map(|places| places[0].block));

        // A visit may miss a remote block. The other visits still run, so that one round fetches all.
        let mut result = Ok(());
        for in_block in by_block {
            let heads = self.half((in_block[0].block, false))?;
            let mut pieces = Pieces(&heads);
            let mut next = 0;
            for in_record in in_block.chunk_by(|a, b| a.slot == b.slot) {
                let slot = usize::from(in_record[0].slot);
                result = result.and(visit(in_record, Head::read(nth(&mut pieces, slot - next)?)?));
                next = slot + 1;
            }
        }
        result
    }

    /// Returns all records of a block.
    pub(super) fn advisories(&self, block: u32) -> Result<Vec<Advisory>, DatasetError> {
        let (heads, texts) = (self.half((block, false))?, self.half((block, true))?);
        let record = |(head, texts): (Result<&[u8], _>, Result<&[u8], _>)| {
            let head = Head::read(head?)?;
            let mut vulnerability = head.vulnerability()?;
            decode::<Texts>(texts?)?.put(&mut vulnerability);
            Ok(Advisory { vulnerability, affected: head.affected()? })
        };
        Pieces(&heads).zip(Pieces(&texts)).map(record).collect()
    }

    /// Visits every advisory of a part, in file order.
    pub(super) fn each_advisory(
        &self,
        part: &Part,
        visit: &mut dyn FnMut(Advisory),
    ) -> Result<(), DatasetError> {
        for number in part.block_numbers() {
            self.advisories(number)?.into_iter().for_each(&mut *visit);
        }
        Ok(())
    }

    fn texts(&self, place: Place) -> Result<Texts, DatasetError> {
        let texts = self.half((place.block, true))?;
        decode(nth(&mut Pieces(&texts), usize::from(place.slot))?)
    }

    /// Reads all rows of a package from the file. `package` must be normalized.
    pub(super) fn read_rows(
        &self,
        scope: &Scope,
        package: &str,
        with_texts: bool,
    ) -> Result<Vec<Candidate>, DatasetError> {
        let places = self.package_places(scope, package_key(scope, package))?;
        let mut candidates = Vec::with_capacity(places.len());
        self.each_record(&places, &mut |places, head| {
            let mut record: Option<Arc<Vulnerability>> = None;
            let mut rows = head.rows();
            let mut next = 0;
            for place in places {
                let row = usize::from(place.row);
                let affected: Affected = decode(nth(&mut rows, row - next)?)?;
                next = row + 1;
                // Keys can collide, so compare the names.
                if affected.scope != *scope || affected.package != package {
                    continue;
                }
                let vulnerability = match &record {
                    Some(known) => Arc::clone(known),
                    None => {
                        let mut vulnerability = head.vulnerability()?;
                        if *scope == Scope::Cpe && self.is_replaced(&vulnerability)? {
                            return Ok(());
                        }
                        if with_texts {
                            self.texts(*place)?.put(&mut vulnerability);
                        }
                        Arc::clone(record.insert(Arc::new(vulnerability)))
                    }
                };
                candidates.push(Candidate { vulnerability, affected });
            }
            Ok(())
        })?;
        Ok(candidates)
    }

    /// Returns true if another feed retracts the rows of `record`. Otherwise, the matcher combines
    /// the rows of both.
    fn is_replaced(&self, record: &Vulnerability) -> Result<bool, DatasetError> {
        let replacing = SOURCES.iter().find(|source| source.replaces() == Some(&record.driver));
        let Some(Source { name, .. }) = replacing else { return Ok(false) };
        let mut places = self.id_places(id_key(&record.id), |member| member.has_feed(name))?;
        places.retain(|place| place.row == IdKind::Own.number());
        let mut is_replaced = false;
        self.each_record(&places, &mut |_, head| {
            let (id, driver, ..) = head.names()?;
            is_replaced |= id == record.id && driver == *name && nvd::retracts(&head.affected()?);
            Ok(())
        })?;
        Ok(is_replaced)
    }

    /// Returns all rows of a package, without texts. The result is cached.
    fn rows_of(&self, scope: &Scope, package: &str) -> Result<Arc<[Candidate]>, DatasetError> {
        let package = names::normalized(scope, package);
        let key = package_key(scope, &package);
        let every = every_release(scope);
        let everywhere = |every| self.may_have_package(every, package_key(every, &package));
        if !self.may_have_package(scope, key) && !every.as_ref().is_some_and(everywhere) {
            return Ok(Arc::default());
        }
        // Keys can collide, so compare the names.
        let about = |rows: &Arc<[Candidate]>| {
            let row = rows.first().map(|candidate| &candidate.affected);
            row.is_some_and(|row| {
                row.package == package
                    && (row.scope == *scope || every.as_ref() == Some(&row.scope))
            })
        };
        if let Some(rows) = self.rows.get(key).filter(about) {
            return Ok(rows);
        }
        let rows: Arc<[Candidate]> = self.joined(scope, &package, false)?.into();
        if !rows.is_empty() {
            self.rows.put(key, &rows);
        }
        Ok(rows)
    }

    /// Returns true if the index has a row for the package.
    pub(super) fn has_package(&self, scope: &Scope, package: &str) -> Result<bool, DatasetError> {
        Ok(!self.package_places(scope, package_key(scope, package))?.is_empty())
    }

    /// Returns the records whose ID, alias or (if `upstream` is set) upstream ID is `id`.
    pub(super) fn records(&self, id: &str, upstream: bool) -> Result<Vec<Advisory>, DatasetError> {
        let summary = self.summary.as_deref().filter(|_| !upstream);
        let summary = summary.and_then(|it| Some((it, summary::key(id)?)));

        let mut places = self.id_places(id_key(id), |it| summary.is_none() || !it.is_deferred())?;
        places.retain(|place| upstream || place.row != IdKind::Upstream.number());
        let mut records = Vec::new();
        self.each_record(&places, &mut |places, head| {
            let mut vulnerability = head.vulnerability()?;
            let same = |other: &String| other.eq_ignore_ascii_case(id);
            // Keys can collide, so compare the IDs.
            let named = same(&vulnerability.id)
                || vulnerability.aliases.iter().any(same)
                || (upstream && vulnerability.upstream.iter().any(same));
            if named {
                self.texts(places[0])?.put(&mut vulnerability);
                vulnerability.severities = ratings_for(&vulnerability, id);
                let record = Advisory { vulnerability, affected: head.affected()? };
                records.push((places[0].block, record));
            }
            Ok(())
        })?;

        if let Some((summary, key)) = summary {
            for (part, record) in summary.records(&key)? {
                let part = self.part(&part.driver, &part.document);
                records.extend(part.map(|part| (part.first_block, record)));
            }

            // The order decides between equal ratings.
            records.sort_by_key(|(block, _)| *block);
        }
        Ok(records.into_iter().map(|(_, record)| record).collect())
    }

    /// Adds the texts to a record that was read without them.
    fn with_texts(&self, record: &Arc<Vulnerability>) -> Result<Arc<Vulnerability>, DatasetError> {
        // The record's own feed comes first, which saves reading other feeds' records of the CVE.
        // Only a record from the summary is in none of the available segments.
        for (is_own_feed, is_available) in [(true, true), (false, true), (true, false)] {
            let mut places = self.id_places(id_key(&record.id), |member| {
                member.available().is_some() == is_available
                    && member.has_feed(&record.driver) == is_own_feed
            })?;
            places.retain(|place| place.row == IdKind::Own.number());

            let mut found = None;
            self.each_record(&places, &mut |places, head| {
                if found.is_none() && head.vulnerability()? == **record {
                    found = Some(places[0]);
                }
                Ok(())
            })?;
            let Some(place) = found else { continue };

            let mut whole = Vulnerability::clone(record);
            self.texts(place)?.put(&mut whole);
            return Ok(Arc::new(whole));
        }
        Ok(Arc::clone(record))
    }
}

/// Returns the ratings of a record that was looked up by `id`.
pub(super) fn ratings_for(record: &Vulnerability, id: &str) -> Vec<Severity> {
    let cve = record.upstream.iter().find(|cve| cve.eq_ignore_ascii_case(id));
    record.ratings(cve.map(String::as_str))
}

fn unreadable(error: DatasetError) -> SourceError {
    SourceError(error.to_string())
}

impl AdvisorySource for Dataset {
    fn generation(&self) -> String {
        self.manifest().generation.clone()
    }

    fn candidates(&self, scope: &Scope, package: &str) -> Result<Vec<Candidate>, SourceError> {
        let rows = |name: &str| self.joined(scope, name, true).map_err(unreadable);
        if !scope.is_short(package) {
            return rows(&names::normalized(scope, package));
        }
        let mut found = Vec::new();
        for name in self.full_names(scope, package).map_err(unreadable)? {
            found.append(&mut rows(name)?);
        }
        Ok(found)
    }

    fn rows(&self, scope: &Scope, package: &str) -> Result<Arc<[Candidate]>, SourceError> {
        let rows = |name: &str| self.rows_of(scope, name).map_err(unreadable);
        if !scope.is_short(package) {
            return rows(package);
        }
        let mut found = Vec::new();
        for name in self.full_names(scope, package).map_err(unreadable)? {
            found.extend_from_slice(&rows(name)?);
        }
        Ok(found.into())
    }

    fn exploited_rows(&self, product: &str) -> Result<Arc<[Candidate]>, SourceError> {
        match self.summary.as_ref().and_then(|summary| summary.exploited_rows(product)) {
            Some(rows) => rows.map(Into::into).map_err(unreadable),
            None => self.rows(&Scope::Cpe, product).map(|rows| self.only_exploited(&rows)),
        }
    }

    fn described(&self, record: &Arc<Vulnerability>) -> Result<Arc<Vulnerability>, SourceError> {
        self.with_texts(record).map_err(unreadable)
    }

    fn coverage(&self, scope: &Scope) -> Option<Timestamp> {
        self.coverage_all().get(scope).copied()
    }

    fn is_retired(&self, scope: &Scope) -> bool {
        self.has_only_history(scope)
    }

    fn pending_feed(&self, scope: &Scope) -> Option<&str> {
        self.manifest().pending_feed(scope)
    }

    fn pending_supplement(&self, scope: &Scope) -> Option<&str> {
        self.manifest().pending_supplement(scope)
    }

    fn is_rating_pending(&self, cve: &str) -> bool {
        let is_from_nvd = |record: &Advisory| record.vulnerability.driver == "nvd";
        self.pending_feed(&Scope::Cpe).is_some()
            && !self.manifest().has_nvd_year(cve)
            && !self.by_id(cve).is_ok_and(|records| records.iter().any(is_from_nvd))
    }

    fn are_exploited_records_pending(&self) -> bool {
        let manifest = self.manifest();
        self.pending_feed(&Scope::Cpe).is_some()
            && manifest.input("nvd", NVD_EXPLOITED).is_none()
            && !self.kev_entries().keys().all(|cve| manifest.has_nvd_year(cve))
    }

    fn is_pending(&self, feed: &str) -> bool {
        // The lack of Go's advisories is a gap only for Go modules.
        let mut missing = self.manifest().missing.iter();
        missing.any(|missing| missing.driver == feed && missing.document != GO_ADVISORIES)
    }

    fn by_id(&self, id: &str) -> Result<Vec<Advisory>, SourceError> {
        self.records(id, false).map_err(unreadable)
    }

    fn epss(&self, cve: &str) -> Option<Epss> {
        self.scores().get(text::cve_key(cve)?)
    }

    fn kev(&self, cve: &str) -> Option<Kev> {
        self.kev_entries().get(cve).cloned()
    }

    fn enrichment(&self) -> Enrichment {
        Enrichment {
            kev: !self.kev_entries().is_empty(),
            epss: self.epss_len() > 0,
            nvd: self.coverage(&Scope::Cpe).is_some(),
            end_of_life: !self.downloaded_ends_of_life().is_empty(),
        }
    }

    fn end_of_life(&self, product: &str, release: &str) -> Option<EndOfLife> {
        let ends = self.ends_of_life();
        let place =
            |end: &EndOfLife| (end.product.as_str(), end.release.as_str()).cmp(&(product, release));
        ends.binary_search_by(place).ok().map(|index| ends[index].clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::{GenerationBuilder, Origin, PartBuilder};
    use crate::{Item, record};
    use kedge_artifact::advisory::{Fix, Level, Qualifiers, Verdict};

    fn advisory(package: &str, scope: &Scope) -> Item {
        let vulnerability = record::vulnerability("osv", format!("PYSEC-{package}"));
        let affected = Affected {
            scope: scope.clone(),
            package: package.into(),
            level: Level::Module,
            verdict: Verdict::Affected,
            ranges: Vec::new(),
            versions: Vec::new(),
            qualifiers: Qualifiers::default(),
            fix: Fix::default(),
        };
        Item::Advisory(Box::new(Advisory { vulnerability, affected: vec![affected] }))
    }

    /// Keys are short and predictable, so an image can contain a package whose key collides with
    /// that of another package.
    #[test]
    fn ignores_rows_of_a_package_with_a_colliding_key() {
        let scope = Scope::Ecosystem { name: "pypi".into() };
        let mut part = PartBuilder::new(Origin {
            driver: "osv".into(),
            document: "PyPI/all.zip".into(),
            location: "here".into(),
            fetched: Timestamp(1),
            bytes: 1,
            digest: "0".repeat(64),
            changed_until: None,
            statements: Default::default(),
        });
        ["django", "other"].into_iter().for_each(|name| part.add(advisory(name, &scope)));
        let mut builder = GenerationBuilder::new(Vec::new()).unwrap();
        builder.commit(part, 0).unwrap();
        let (bytes, _) = builder.finish(Timestamp(1)).unwrap();
        let data = Dataset::open(Box::new(bytes)).unwrap();
        let other = AdvisorySource::rows(&data, &scope, "other").unwrap();
        data.rows.put(package_key(&scope, "django"), &other);
        let found = AdvisorySource::rows(&data, &scope, "django").unwrap();
        assert_eq!(found[0].affected.package, "django");
    }
}
