//! Reports on the assets of an account, generated from live data. A *template* defines a report's
//! rows, columns and filters (`template`, `filters`). Rows are generated as fast as the client
//! reads them (`output`), or saved to a blob (`stored`).
//!
//! Memory is bounded for any number of rows: images are processed in batches, each distinct finding
//! is held once, and only a few hundred rows are buffered. The report of a saved `view` is the
//! exception: it holds a compact copy of its rows, whose number is limited.

mod filters;
mod findings;
mod fixes;
mod licenses;
mod output;
mod selection;
mod smallest;
mod stored;
mod subject;
mod template;
mod verdicts;
mod view;
mod words;

pub use kedge_report::{Cell, Color, Column, Format, Head, Sheet, TextStyle, Writer};
pub use subject::NotAdded;
pub use template::{Source, TEMPLATES, Template};
pub use view::ResolvedView;
pub use words::schedule_in_words;

use crate::checks::evaluator::Evaluator;
use crate::checks::matcher::Matcher;
use crate::estate::PackageScope;
use crate::estate::finding_list::{AssetFilter, FindingFilter, FindingQuery};
use crate::estate::{Estate, ReportImage};
use crate::limits::{REPORT_PIECES_WAITING, REPORT_QUEUE_TIMEOUT, REPORTS_AT_ONCE};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use crate::runtime::task::AbortOnDrop;
use filters::ReportFilters;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::schedule::Schedule;
use kedge_model::report::{Definition, Report};
use kedge_model::team::NO_TEAM;
use kedge_model::tokens::AccountName;
use output::{Field, Output, Piece, Stop};
use std::collections::HashMap;
use std::sync::Arc;
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Number of characters of the generation ID to display.
const GENERATION_CHARS: usize = 12;

/// Appended to reports generated without KEV data.
const EXPLOITED_UNKNOWN: &str = "CISA KEV data is missing, so exploited vulnerabilities are unknown. Fetch it with \
                                 'kedgectl feed sync kev'.";

/// Label of the filter list in a report's header. Do not reword it: `result_has_runtime_data` finds
/// the filters of a stored result by this label to authorize access.
const FILTERS_FACT: &str = "Only";
/// Label of a saved view's filter in the header. Do not reword it, for the same reason.
const VIEW_FACT: &str = "View filter";
/// Label of the number of sources in the header. Do not reword it, for the same reason.
const SOURCES_FACT: &str = "Sources and SBOMs";

/// Generates reports. Cheap to share.
pub struct Reports {
    shared: Arc<Shared>,
    estate: Arc<Estate>,
    matcher: Arc<Matcher>,
    evaluator: Arc<Evaluator>,
    places: Arc<Semaphore>,
}

/// A request for a report.
#[derive(Debug, Clone)]
pub struct ReportRequest {
    pub account: AccountName,
    pub definition: Definition,
    /// Number of running containers per image; `None` if the caller may not see them.
    pub containers: Option<Arc<HashMap<Digest, u64>>>,
    /// Running images that were never added. A report on running images has a row for each.
    pub not_added: Vec<NotAdded>,
    /// Why running images may be missing. A report on running images then fails.
    pub inventory_gap: Option<String>,
    /// The current assets that the caller may see.
    pub assets: AssetFilter,
    /// Required by the template for a saved view.
    pub view: Option<ResolvedView>,
    /// Maximum number of rows.
    pub limit: Option<u64>,
}

/// A validated report request.
struct ReportContext {
    account: AccountName,
    template: &'static Template,
    choice: ReportFilters,
    takes: FindingFilter,
    now: Timestamp,
    data: Option<Arc<Dataset>>,
    /// The caller may not see sources and uploaded SBOMs.
    images_only: bool,
    /// The assets of any age that the caller may see.
    visible: PackageScope,
    /// The report of licenses has a row for each declared name.
    lists_declared: bool,
}

impl ReportContext {
    /// Returns true if KEV data is available.
    fn has_kev_data(&self) -> bool {
        self.data.as_ref().is_some_and(|data| !data.kev_entries().is_empty())
    }

    /// Adds a remark if KEV data is missing.
    fn remarked(&self, mut notes: Vec<String>) -> Vec<String> {
        if self.data.is_some() && !self.has_kev_data() {
            notes.push(EXPLOITED_UNKNOWN.to_owned());
        }
        notes
    }
}

/// The images in a report, followed by its sources and uploaded SBOMs.
struct Images {
    all: Vec<Arc<ReportImage>>,
    not_added: Vec<NotAdded>,
    containers: Option<Arc<HashMap<Digest, u64>>>,
    /// Notes about the selection, each of which becomes a row.
    notes: Vec<String>,
}

impl Images {
    fn containers(&self, image: &ReportImage) -> Cell {
        let Some(counts) = &self.containers else { return Cell::Unknown };
        Cell::Count(counts.get(&image.digest).copied().unwrap_or_default())
    }
}

/// A report's header and its stream of rows.
pub struct Table {
    /// The title, metadata and columns.
    pub head: Head,
    pieces: Receiver<Piece>,
    _maker: AbortOnDrop<()>,
}

/// The next part of a report.
#[derive(Debug)]
pub enum ReportPart {
    Rows(Vec<Vec<Cell>>),
    /// The report is complete; holds its closing remarks.
    End(Vec<String>),
}

impl Table {
    /// Returns a table whose rows are already known.
    #[must_use]
    pub fn of_rows(head: Head, rows: Vec<Vec<Cell>>, notes: Vec<String>) -> Self {
        let (sender, pieces) = channel(1);
        let maker = kedge_task::spawn(async move {
            for piece in [Piece::Rows(rows), Piece::End(Ok(notes))] {
                // The reader may be gone.
                let _ = sender.send(piece).await;
            }
        });
        Self { head, pieces, _maker: AbortOnDrop(maker) }
    }

    /// Returns the next part. An error means that the rows so far are incomplete.
    pub async fn next(&mut self) -> Result<ReportPart, Fault> {
        match self.pieces.recv().await {
            Some(Piece::Rows(rows)) => Ok(ReportPart::Rows(rows)),
            Some(Piece::End(ended)) => ended.map(ReportPart::End),
            None => Err(Fault::permanent("report_failed", 500, "the report ended unexpectedly")),
        }
    }
}

fn invalid(what: impl Into<String>) -> Fault {
    Fault::permanent("invalid", 400, what)
}

/// A report of the template `licences` keeps its released rows, whatever its columns.
fn lists_declared(template: &Template, columns: &[String]) -> bool {
    template.columns.contains(&"licence") || columns.iter().any(|column| column == "licence")
}

/// Validates a report definition and returns its template. Returns status 400 for an unknown
/// template, column or filter, or a malformed value.
pub fn check(definition: &Definition) -> Result<&'static Template, Fault> {
    let template = Template::named(&definition.template).ok_or_else(|| {
        let known: Vec<&str> = TEMPLATES.iter().map(|template| template.name).collect();
        invalid(format!("unknown template; available templates: {}", known.join(", ")))
    })?;
    ReportFilters::read(template, &definition.filters).map_err(invalid)?;
    let all = template.all_columns();
    if let Some(name) = definition.columns.iter().find(|name| !all.contains(&name.as_str())) {
        let name: String = name.chars().take(60).collect();
        let text = format!("unknown column '{name}'; available columns: {}", all.join(", "));
        return Err(invalid(text));
    }
    Ok(template)
}

/// Returns true if a report reveals running images, which requires a separate permission.
#[must_use]
pub fn has_runtime_data(definition: &Definition) -> bool {
    let Some(template) = Template::named(&definition.template) else { return false };
    let columns: Vec<&str> = match definition.columns.as_slice() {
        [] => template.columns.to_vec(),
        columns => columns.iter().map(String::as_str).collect(),
    };
    let choice = ReportFilters::read(template, &definition.filters);
    columns.contains(&"containers") || choice.is_ok_and(|choice| choice.running)
}

/// Like `has_runtime_data`, for a stored result, whose report may have been redefined since the
/// run.
#[must_use]
pub fn result_has_runtime_data(head: &Head) -> bool {
    let mut filters = head.facts.iter().filter(|(name, _)| name == FILTERS_FACT);
    head.columns.iter().any(|column| column.name == "containers")
        || filters.any(|(_, list)| list.split(", ").any(|filter| filter == "running=true"))
}

/// Returns true if a stored result covers sources or uploaded SBOMs, which requires a separate
/// permission.
#[must_use]
pub fn result_has_sources(head: &Head) -> bool {
    head.facts.iter().any(|(name, _)| name == SOURCES_FACT)
}

/// Returns the filter of the saved view that a stored result is based on, if any.
#[must_use]
pub fn result_view_filter(head: &Head) -> Option<&str> {
    head.facts.iter().find(|(name, _)| name == VIEW_FACT).map(|(_, filter)| filter.as_str())
}

/// Parses a report's schedule: words, a cron pattern or an interval. Returns `None` for empty text.
pub fn schedule(text: &str) -> Result<Option<Schedule>, Fault> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    let text = words::translate(text).map_err(invalid)?;
    text.parse::<Schedule>().map(Some).map_err(|error| invalid(error.to_string()))
}

/// Returns when a saved report runs next, or `None` if it only runs on request.
#[must_use]
pub fn next_run(report: &Report) -> Option<Timestamp> {
    schedule(&report.schedule).ok()??.exactly_after(report.begun_at)
}

impl Reports {
    pub(crate) fn new(
        shared: Arc<Shared>,
        estate: Arc<Estate>,
        matcher: Arc<Matcher>,
        evaluator: Arc<Evaluator>,
    ) -> Self {
        let places = Arc::new(Semaphore::new(REPORTS_AT_ONCE));
        Self { shared, estate, matcher, evaluator, places }
    }

    /// Starts generating a report. Returns status 400 for a definition that [`check`] rejects, and
    /// 503 if too many reports are running.
    pub async fn open(self: &Arc<Self>, request: ReportRequest) -> Result<Table, Fault> {
        let template = check(&request.definition)?;
        let place = self.place().await?;
        let choice = ReportFilters::read(template, &request.definition.filters).map_err(invalid)?;
        if let Some(gap) = request.inventory_gap.as_ref().filter(|_| choice.running) {
            return Err(Fault::permanent("document_unreadable", 500, gap));
        }

        let data = self.matcher.dataset().await?;
        let (account, takes) = (request.account.clone(), choice.finding_filter());
        let (now, images_only) = (self.shared.now(), request.assets.images_only);
        let lists_declared = lists_declared(template, &request.definition.columns);
        let order = ReportContext {
            account,
            template,
            choice,
            takes,
            now,
            data,
            images_only,
            visible: self.visible_assets(&request).await?,
            lists_declared,
        };
        let mut not_added = request.not_added.clone();
        let ReportFilters { running, images, teams, .. } = &order.choice;
        let includes_no_team = teams.is_empty() || teams.iter().any(|team| team == NO_TEAM);
        let is_limited = request.assets.visible_teams.is_some();
        not_added.retain(|it| *running && includes_no_team && !is_limited && it.fits(images));
        let mut all = self.images(&order, &request).await?;
        all.extend(self.sources(&order, &request).await?);
        let images = Images {
            not_added,
            notes: selection::notes(&order, all.is_empty()),
            all,
            containers: request.containers.clone(),
        };
        let of_view = request.view.as_ref().map(|it| view::columns(it.query.grouping));
        let defaults = of_view.as_deref().unwrap_or(template.columns);
        let columns = match request.definition.columns.as_slice() {
            [] => defaults.iter().map(|&name| name.to_owned()).collect(),
            columns => columns.to_vec(),
        };
        let mut head = Head {
            title: template.title.to_owned(),
            facts: facts(&order, &request.definition, &images),
            columns: Vec::new(),
        };
        let making = ReportRun { reports: Arc::clone(self), order, images, _place: place };
        let (sender, pieces) = channel(REPORT_PIECES_WAITING);
        let to = (columns.as_slice(), sender, request.limit);
        let maker = match template.source {
            Source::Findings | Source::Vulnerabilities => {
                let output = output(findings::FIELDS, to, &mut head)?;
                kedge_task::spawn(making.findings(output))
            }
            Source::Verdicts => {
                let output = output(verdicts::FIELDS, to, &mut head)?;
                kedge_task::spawn(making.verdicts(output))
            }
            Source::Licenses => {
                let output = output(licenses::FIELDS, to, &mut head)?;
                kedge_task::spawn(making.licenses(output))
            }
            Source::Fixes => {
                let output = output(fixes::FIELDS, to, &mut head)?;
                kedge_task::spawn(making.fixes(output))
            }
            Source::View => {
                let ResolvedView { filter, query } =
                    request.view.ok_or_else(|| invalid("the report has no saved view"))?;
                let name = request.definition.filters.iter().find(|(name, _)| *name == "view");
                head.title = name.map_or(head.title, |(_, name)| name.clone());
                head.facts.push((VIEW_FACT.to_owned(), filter));
                let output = output(view::FIELDS, to, &mut head)?;
                kedge_task::spawn(making.view(query, output))
            }
        };
        Ok(Table { head, pieces, _maker: AbortOnDrop(maker) })
    }

    async fn place(&self) -> Result<OwnedSemaphorePermit, Fault> {
        let place = Arc::clone(&self.places).acquire_owned();
        match tokio::time::timeout(REPORT_QUEUE_TIMEOUT, place).await {
            Ok(Ok(place)) => Ok(place),
            Ok(Err(_)) | Err(_) => {
                let text = "too many reports are running; try again later";
                Err(Fault::transient("reports_busy", 503, text))
            }
        }
    }
}

/// Selects a report's columns and creates its output.
fn output<T>(
    fields: &'static [Field<T>],
    (columns, sender, limit): (&[String], Sender<Piece>, Option<u64>),
    head: &mut Head,
) -> Result<Output<T>, Fault> {
    let fields = output::choose(fields, columns).map_err(invalid)?;
    head.columns = fields.iter().map(|field| field.column()).collect();
    Ok(Output::new(fields, sender, limit))
}

/// Formats a time as `2026-12-23 06:21 UTC`.
fn minute(at: &impl std::fmt::Display) -> String {
    let text = at.to_string();
    text.get(..16).map_or(text.clone(), |minute| format!("{} UTC", minute.replace('T', " ")))
}

/// Returns the metadata for a report's header.
fn facts(order: &ReportContext, definition: &Definition, images: &Images) -> Vec<(String, String)> {
    let mut facts = vec![
        ("Account".to_owned(), order.account.to_string()),
        ("Generated at".to_owned(), minute(&order.now)),
    ];
    let data = order.data.as_ref().map_or_else(
        || "none yet".to_owned(),
        |data| {
            let id: String = data.manifest().generation.chars().take(GENERATION_CHARS).collect();
            format!("{id}, built {}", minute(&data.manifest().built))
        },
    );
    facts.push(("Vulnerability data".to_owned(), data));
    let sources = images.all.iter().filter(|image| image.source.is_some()).count();
    let counts = [("Images", images.all.len() - sources), (SOURCES_FACT, sources)];
    let counts = counts.into_iter().filter(|(_, count)| *count > 0);
    facts.extend(counts.map(|(name, count)| (name.to_owned(), count.to_string())));
    if order.images_only {
        let text = "sources and SBOMs, which require the listSources permission";
        facts.push(("Not included".to_owned(), text.to_owned()));
    }
    let preset = order.template.preset.iter().map(|(name, value)| (*name, *value));
    let preset = preset.filter(|(name, _)| definition.filters.iter().all(|(own, _)| own != name));
    let own = definition.filters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let chosen: Vec<String> =
        preset.chain(own).map(|(name, value)| format!("{name}={value}")).collect();
    if !chosen.is_empty() {
        facts.push((FILTERS_FACT.to_owned(), chosen.join(", ")));
    }
    facts
}

/// A report in progress.
struct ReportRun {
    reports: Arc<Reports>,
    order: ReportContext,
    images: Images,
    _place: OwnedSemaphorePermit,
}

impl ReportRun {
    async fn findings(self, mut output: Output<findings::Row>) {
        let with = (&*self.reports.estate, &self.order);
        let ended = match self.order.template.source {
            Source::Vulnerabilities => {
                findings::by_vulnerability(with, &self.images, &mut output).await
            }
            Source::Findings
            | Source::Verdicts
            | Source::Licenses
            | Source::Fixes
            | Source::View => findings::by_image(with, &self.images, &mut output).await,
        };
        output.end(log_failure(ended.map(|notes| self.order.remarked(notes)))).await;
    }

    async fn verdicts(self, mut output: Output<verdicts::Row>) {
        let with = (&*self.reports, &self.order);
        let ended = verdicts::write(with, &self.images, &mut output).await;
        output.end(log_failure(ended)).await;
    }

    async fn licenses(self, mut output: Output<licenses::Row>) {
        let ended = licenses::write((&*self.reports.estate, &self.order), &mut output).await;
        output.end(log_failure(ended)).await;
    }

    async fn view(self, query: FindingQuery, mut output: Output<view::Row>) {
        let with = (&*self.reports.estate, &self.order);
        let ended = view::write(with, query, self.images.containers.is_some(), &mut output).await;
        output.end(log_failure(ended.map(|notes| self.order.remarked(notes)))).await;
    }

    async fn fixes(self, mut output: Output<fixes::Row>) {
        let with = (&*self.reports.estate, &*self.reports.shared, &self.order);
        let ended = fixes::write(with, &self.images, &mut output).await;
        output.end(log_failure(ended.map(|notes| self.order.remarked(notes)))).await;
    }
}

/// Logs the cause of a failed report.
fn log_failure(ended: Result<Vec<String>, Stop>) -> Result<Vec<String>, Stop> {
    if let Err(Stop::Fault(fault)) = &ended {
        tracing::warn!(error = %fault.message, "failed to generate report");
    }
    ended
}
