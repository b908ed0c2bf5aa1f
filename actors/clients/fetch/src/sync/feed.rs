//! The sync of one feed.

use super::segment::{self, Job};
use super::sources::Route;
use super::{FeedSync, SyncError, stopped};
use crate::fetcher::{self, FetchResult, Request};
use crate::http::{Http, RequestStats};
use crate::limits::{PARALLEL, PUBLIC_COPY_TIMEOUT, RATINGS_TIMEOUT};
use crate::nvd::latest::prefetch_during;
use crate::options::NvdSelection;
use crate::outcome::{
    DocumentResult, DocumentState, DriverResult, DriverState, FeedProgress, Stage,
};
use crate::remarks::{fewer_findings, only_fixed, wrong_clock};
use crate::site::Site;
use crate::successor;
use futures::{StreamExt, TryStreamExt};
use kedge_feeds::Source;
use kedge_feeds::dataset::{Entry, InputManifest, MissingInput, NORMALIZER_VERSION, RETIRED};
use kedge_feeds::source::{
    AMAZON_EXTRAS, Documents, Format, GO_ADVISORIES, NVD_EXPLOITED, NVD_LOOKUPS, UBUNTU_RECORDS,
    single_release,
};
use kedge_task::{Blocking, try_blocking};
use std::sync::Arc;

/// The result of a document, and its entry if that is not in the generation yet.
type ProcessedDocument = (DocumentResult, Option<Entry>);

/// The result of each document, or an error message if the documents could not be listed.
pub(super) type FetchedDocuments = Result<Vec<DocumentResult>, String>;

impl FeedSync {
    pub(super) async fn feed(&self, source: &'static Source) -> Result<DriverResult, SyncError> {
        let mut remarks = Vec::new();
        let (state, documents) = if self.options.fetches(source) {
            match self.fetch_in_order(source, &mut remarks).await? {
                Ok(documents) => (self.summary(source, &documents), documents),
                Err(reason) => (DriverState::Failed { reason }, Vec::new()),
            }
        } else if self.options.disabled.contains(source.name) {
            (DriverState::Disabled, Vec::new())
        } else {
            (DriverState::NotRequested, Vec::new())
        };
        let is_failed = matches!(state, DriverState::Failed { .. });
        let (records, seen) = {
            let state = self.state.lock();
            let clients = state.progress.get(source.name).map_or(&[][..], |(_, clients)| clients);
            let records = state.of_feed(source.name).map(|entry| entry.input.records).sum();
            (records, RequestStats::of(clients))
        };
        self.update_progress(source, |progress| {
            progress.stage = if is_failed { Stage::Failed } else { Stage::Done };
            progress.records = records;
        });
        let clock = seen.clock.and_then(|clock| wrong_clock(clock, self.options.now));
        remarks.extend(clock.into_iter().chain(only_fixed(source, &documents)));
        if records > 0 || self.options.scopes.is_some() {
            remarks.extend(documents.iter().filter_map(fewer_findings));
        }
        remarks.extend(documents.iter().filter_map(|it| Some(it.omission.clone()?.remark)));

        let pause = seen.pause_ms.filter(|_| is_failed).and_then(|ms| i64::try_from(ms).ok());
        Ok(DriverResult {
            driver: source.name,
            state,
            documents,
            records,
            fetched: None,
            received_bytes: seen.received_bytes,
            requests: seen.requests,
            not_before: pause.map(|ms| self.options.now.plus_ms(ms)),
            remarks,
        })
    }

    pub(super) async fn fetch(
        &self,
        source: &'static Source,
        route: Route,
    ) -> Result<FetchedDocuments, SyncError> {
        let is_copy = matches!(route, Route::PublicCopy(_));
        let old = self.intact_entries(source).await?;
        let cache = self
            .cache
            .driver(source.name)
            .map_err(|error| format!("failed to open the download cache: {error}"));
        let (cache, http) = match (cache, Http::new(&self.options, source)) {
            (Ok(cache), Ok(http)) => (cache, http),
            (Err(reason), _) | (_, Err(reason)) => return Ok(Err(reason)),
        };

        let (base, http) = match &route {
            Route::PublicCopy(copy) => (copy.clone(), http.with_timeout(PUBLIC_COPY_TIMEOUT)),
            Route::Publisher => (self.options.base(source), http),
            Route::LatestChanges => (self.options.base(source), http.with_timeout(RATINGS_TIMEOUT)),
        };
        let http = Arc::new(http);
        if let Some((_, clients)) = self.state.lock().progress.get_mut(source.name) {
            clients.push(Arc::clone(&http));
        }
        let is_updatable = |input: &&InputManifest| {
            input.normalizer == NORMALIZER_VERSION && !self.options.force_shrink
        };
        let stored: Vec<InputManifest> = old.iter().map(|entry| entry.input.clone()).collect();
        let previous: Vec<InputManifest> = stored.iter().filter(is_updatable).cloned().collect();
        let is_complete = previous.len() == old.len()
            && self.state.lock().missing.iter().all(|missing| missing.driver != source.name);
        let site = Site {
            base,
            previous: &previous,
            stored: &stored,
            is_complete,
            previous_root: self.previous_root.as_ref(),
            ..Site::new(&self.options, source, &http, &cache)
        };

        let listed = match route {
            Route::PublicCopy(_) => fetcher::copy_requests(&site).await,
            Route::Publisher => fetcher::requests(&site).await,
            Route::LatestChanges => fetcher::latest_requests(&site).await,
        };
        let mut requests = match listed {
            Ok(requests) if is_copy && requests.is_empty() => return Ok(Ok(Vec::new())),
            Ok(requests) => requests,
            Err(error) => return Ok(Err(error.to_string())),
        };

        let has_excerpts = requests.iter().any(|request| is_excerpt(&request.document));
        let is_obsolete = |entry: &&Entry| {
            let document = entry.input.document.trim_end_matches(RETIRED);
            !has_excerpts
                && !is_excerpt(document)
                && requests.iter().all(|request| request.document != document)
        };
        let obsolete: Vec<Entry> = old.iter().filter(is_obsolete).cloned().collect();
        let count = requests.len();
        requests.retain(|request| self.options.selects(source, &request.document));
        let is_partial = has_excerpts || requests.len() < count;

        // NVD's yearly files and its API replace each other, because keeping the data of both would
        // list CVEs twice.
        let is_replacing = !obsolete.is_empty() && !source.keeps_retired;
        self.begin(source, &requests, &old, is_replacing, is_partial);
        let work = requests.iter().map(|request| self.document(&site, request, &old, is_replacing));
        let work: Vec<_> = work.collect();
        let work = futures::stream::iter(work).buffer_unordered(PARALLEL).try_collect();
        let mut processed: Vec<ProcessedDocument> =
            if is_copy { prefetch_during(work, &site).await? } else { work.await? };

        processed.sort_by_key(|(it, _)| requests.iter().position(|r| r.document == it.document));
        self.record_omissions(source, &mut processed);
        let documents = self.commit(source, processed, old, obsolete).await?;
        if let Err(error) = cache.sweep(!is_partial && !is_copy) {
            tracing::warn!(%error, feed = source.name, "failed to delete old cached documents");
        }
        Ok(Ok(documents))
    }

    /// Records the absent documents without which packages would look clean. An Alpine release without
    /// `main.json` has also failed.
    fn record_omissions(&self, source: &Source, processed: &mut [ProcessedDocument]) {
        let mut state = self.state.lock();
        for (result, _) in processed.iter_mut().filter(|(it, _)| it.state == DocumentState::Absent)
        {
            // A release without any data is already a gap.
            let has =
                |prefix| state.of_feed(source.name).any(|it| it.input.document.starts_with(prefix));
            let release = result.document.split_inclusive('/').next().unwrap_or_default();
            let is_main = source.documents == Documents::AlpineReleases
                && result.document.ends_with("/main.json");
            let hides_findings = match result.document.as_str() {
                // Go's own database is another feed.
                GO_ADVISORIES => true,
                UBUNTU_RECORDS => has("vex/"),
                _ => has(release) && (is_main || fewer_findings(result).is_some()),
            };
            if !hides_findings {
                continue;
            }

            if is_main {
                let reason = format!("{}: document was not found", result.location);
                result.state = DocumentState::Failed { reason, kept: false };
            }

            let driver = source.name.to_owned();
            state.missing.insert(MissingInput { driver, document: result.document.clone() });
        }
    }

    /// Returns the feed's previous segments. Damaged segments are removed from the generation and
    /// rebuilt.
    async fn intact_entries(&self, source: &Source) -> Result<Vec<Entry>, SyncError> {
        let entries: Vec<Entry> = self.state.lock().of_feed(source.name).cloned().collect();
        let verify = |entry: Entry| (entry.segment.verify().err(), entry);
        let verified: Vec<_> =
            try_blocking(move || Ok(entries.into_iter().map(verify).collect()), stopped).await?;
        let (mut state, mut intact) = (self.state.lock(), Vec::new());
        for (damage, entry) in verified {
            let Some(damage) = damage else {
                intact.push(entry);
                continue;
            };
            let (driver, document) = (entry.driver, entry.input.document);
            state.damage = Some(format!("{driver} {document}: {damage}"));
            state.entries.remove(&(driver.clone(), document.clone()));
            state.missing.insert(MissingInput { driver, document });
        }
        Ok(intact)
    }

    /// Records which documents are missing until they arrive.
    fn begin(
        &self,
        source: &Source,
        requests: &[Request],
        old: &[Entry],
        is_replacing: bool,
        is_partial: bool,
    ) {
        self.update_progress(source, |progress| {
            *progress =
                FeedProgress { document_count: requests.len(), ..FeedProgress::new(source.name) };
        });
        let driver = || source.name.to_owned();
        let was_incomplete = self.previous_missing.iter().any(|it| it.driver == source.name);
        // If a feed has a fixed list of documents and was already usable without one of them, its
        // scopes stay covered.
        let is_established = !old.is_empty()
            && !was_incomplete
            && self.options.scopes.is_none()
            && source.document_names().is_some();
        let mut state = self.state.lock();
        state.missing.retain(|missing| {
            missing.driver != source.name
                || !missing.document.is_empty()
                    && (!self.options.selects(source, &missing.document)
                        || requests.iter().any(|request| request.document == missing.document))
        });
        if is_partial && source.format == Format::Nvd {
            state.missing.insert(MissingInput { driver: driver(), document: String::new() });
            return;
        }

        for Request { document, .. } in requests.iter().filter(|_| !is_replacing) {
            let is_supplement = matches!(document.as_str(), GO_ADVISORIES | AMAZON_EXTRAS);
            if (is_supplement || !is_established)
                && old.iter().all(|entry| entry.input.document != *document)
            {
                state.missing.insert(MissingInput { driver: driver(), document: document.clone() });
            }
        }
    }

    async fn document(
        &self,
        site: &Site<'_>,
        request: &Request,
        old: &[Entry],
        is_replacing: bool,
    ) -> Result<ProcessedDocument, SyncError> {
        let (source, document) = (site.source, request.document.clone());
        let old = old.iter().find(|entry| entry.input.document == document).cloned();
        let (kept, old_records) = (old.is_some(), old.as_ref().map_or(0, |it| it.input.records));
        let FetchResult { location, result } = fetcher::fetch(site, request).await;

        let mut omission = None;
        let built = match result {
            Ok(Some(mut content)) => {
                successor::mark_if_frozen(site, &document, &mut content);
                omission = content.omission.take();

                let job = Job {
                    source,
                    document: document.clone(),
                    location: location.clone(),
                    content,
                    old,
                    cache: site.cache.clone(),
                    options: self.options.clone(),
                    is_stopped: Arc::clone(&self.is_stopped),
                };
                let _parser = match job.unchanged() {
                    Some(_) => None,
                    None => self.parser(source, &document).await,
                };
                let parsing = Blocking::start(move || job.run(), self.options.spawn_parser);
                let built = parsing.await.map_err(stopped)??;
                built.map(Some).map_err(|reason| format!("{location}: {reason}"))
            }
            Ok(None) if kept => Err(format!("{location}: document no longer exists")),
            Ok(None) => Ok(None),
            Err(error) => Err(error.to_string()),
        };
        let (state, problems, mut entry) = match built {
            Ok(Some(built)) => (built.state, built.problems, Some(built.entry)),
            Ok(None) => (DocumentState::Absent, Vec::new(), None),
            Err(reason) => (DocumentState::Failed { reason, kept }, Vec::new(), None),
        };
        let omission = omission.filter(|_| entry.is_some());
        let records = entry.as_ref().map_or(old_records, |entry| entry.input.records);
        self.update_progress(source, |progress| {
            progress.documents_done += 1;
            progress.records += records;
        });
        // A new document is usable immediately. Updated documents are committed together, along
        // with the releases that they retire.
        if let Some(new) = entry.take_if(|_| !kept && !is_replacing) {
            self.state.lock().put(new);
        } else if state == DocumentState::Absent {
            let missing = MissingInput { driver: source.name.into(), document: document.clone() };
            self.state.lock().missing.remove(&missing);
        }
        Ok((DocumentResult { document, location, state, records, problems, omission }, entry))
    }

    /// Atomically adds the updated documents to the generation, and retires or drops obsolete ones.
    async fn commit(
        &self,
        source: &'static Source,
        processed: Vec<ProcessedDocument>,
        old: Vec<Entry>,
        obsolete: Vec<Entry>,
    ) -> Result<Vec<DocumentResult>, SyncError> {
        let (mut documents, updated): (Vec<_>, Vec<_>) = processed.into_iter().unzip();
        let updated: Vec<Entry> = updated.into_iter().flatten().collect();
        let has_failure =
            documents.iter().any(|it| matches!(it.state, DocumentState::Failed { .. }));
        if !obsolete.is_empty() && !source.keeps_retired && (has_failure || updated.is_empty()) {
            return Ok(documents);
        }
        let mut entries: Vec<Entry> = self.state.lock().of_feed(source.name).cloned().collect();
        let is_in = |list: &[Entry], entry: &Entry| {
            list.iter().any(|other| other.input.document == entry.input.document)
        };
        entries.retain(|entry| !is_in(&updated, entry) && !is_in(&obsolete, entry));
        entries.extend(updated);
        let is_compiled = source.document_names().is_some();
        if source.keeps_retired && (!is_compiled || source.release_index().is_some()) {
            documents.extend(obsolete.iter().map(|entry| DocumentResult {
                document: entry.input.document.clone(),
                location: entry.input.document.trim_end_matches(RETIRED).to_owned(),
                state: DocumentState::Retired,
                records: entry.input.records,
                problems: Vec::new(),
                omission: None,
            }));
            entries.extend(obsolete);
        }
        if source.keeps_retired && is_compiled {
            let output = self.options.output.clone();
            entries =
                try_blocking(move || segment::with_retired(entries, old, &output), stopped).await?;
        }
        drop_superseded(source, &documents, &mut entries);
        if self.options.nvd == NvdSelection::All && !has_failure {
            entries.retain(|entry| entry.input.document != NVD_EXPLOITED);
        }

        let mut state = self.state.lock();
        let had_new_document = state.has_new_document;
        state.entries.retain(|(driver, _), _| driver != source.name);
        entries.into_iter().for_each(|entry| state.put(entry));
        state.has_new_document = had_new_document;
        Ok(documents)
    }

    /// Derives the state of a feed from the states of its documents.
    fn summary(&self, source: &Source, documents: &[DocumentResult]) -> DriverState {
        let reasons: Vec<&str> = documents
            .iter()
            .filter_map(|document| match &document.state {
                DocumentState::Failed { reason, .. } => Some(reason.as_str()),
                DocumentState::Updated
                | DocumentState::Unchanged
                | DocumentState::Absent
                | DocumentState::Retired => None,
            })
            .collect();
        if !reasons.is_empty() {
            return DriverState::Failed { reason: reasons.join("; ") };
        }
        let any = |state: &DocumentState| documents.iter().any(|document| document.state == *state);
        if any(&DocumentState::Updated) {
            return DriverState::Updated;
        }
        if any(&DocumentState::Unchanged) {
            return DriverState::Unchanged;
        }
        let location = self.options.base(source).to_string();
        let mut state = self.state.lock();
        let has_data = state.of_feed(source.name).next().is_some();

        // If only some scopes were requested, the feed may not have that release.
        let is_absent =
            self.options.scopes.is_some() || self.options.is_mirrored(source) && !has_data;

        if !has_data && (!is_absent || source.completes_other_feeds()) {
            let driver = source.name.to_owned();
            state.missing.insert(MissingInput { driver, document: String::new() });
        }

        if is_absent {
            return DriverState::Absent { location };
        }
        DriverState::Failed {
            reason: format!("{location}: none of the feed's documents were found"),
        }
    }
}

/// Returns true if the document has a part of the data in the feed's regular documents.
fn is_excerpt(document: &str) -> bool {
    [NVD_LOOKUPS, NVD_EXPLOITED].contains(&document) || single_release(document).is_some()
}

/// Drops the excerpts of the documents that were read, so that no outdated copy of a record remains.
fn drop_superseded(source: &Source, documents: &[DocumentResult], entries: &mut Vec<Entry>) {
    let is_read = |it: &&DocumentResult| {
        matches!(it.state, DocumentState::Updated | DocumentState::Unchanged)
    };
    for read in documents.iter().filter(is_read).filter(|it| !is_excerpt(&it.document)) {
        entries.retain(|entry| {
            let document = entry.input.document.trim_end_matches(RETIRED);
            document != NVD_LOOKUPS && !source.supersedes(&read.document, document)
        });
    }
}
