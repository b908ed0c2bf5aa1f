//! Renders a scan result in each output format.

use super::document::{Changes, GateDocument, ScanDocument, secrets};
use super::gaps::Gaps;
use super::grouped::{self, Row};
use super::subject::Copies;
use super::target::Content;
use super::{changes, gap_identity, reports};
use crate::exit::Failure;
use crate::not_checked::repeats_gap;
use crate::output::page::Page;
use crate::output::table::{Cell, Table, Tone, plain};
use crate::output::{Out, Spec, named, plan, pretty};
use kedge_api::kedge::findings::convert::{fix_word, weight_word};
use kedge_api::kedge::fix_plan::escape_markdown;
use kedge_api::kedge::fix_plan::{FixPlan, PlanVerdict};
use kedge_artifact::advisory::{Scope, SeverityRank};
use kedge_artifact::extras::{State, analyzer};
use kedge_artifact::finding::{Finding, Matches};
use kedge_policy::evaluation::with_cve;
use kedge_policy::{Action, Evaluation};
use kedge_sbom as documents;
use std::str::FromStr;

/// Longest line of the summary below a table, unless the terminal is narrower. Scripts search these
/// lines, so few are wrapped.
const SUMMARY_CHARS: usize = 160;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScanFormat {
    /// The default: `Grouped`, but outside a terminal each finding's line also names its package.
    Auto,
    Grouped,
    Table,
    Wide,
    Json,
    JsonLines,
    Csv,
    Markdown,
    CycloneDx,
    CycloneDxXml,
    Spdx,
    NativeSbom,
    Sarif,
    Gitlab,
    Junit,
}

impl ScanFormat {
    /// Returns true for the formats that people read in a terminal or a log.
    pub(crate) const fn is_text(self) -> bool {
        matches!(self, Self::Auto | Self::Grouped | Self::Table | Self::Wide)
    }

    /// Returns true if the format's reader compares reports itself, and would take a finding that is
    /// omitted because of a baseline for fixed.
    pub(crate) const fn lists_unchanged(self) -> bool {
        matches!(self, Self::Sarif | Self::Gitlab | Self::CycloneDx | Self::CycloneDxXml)
    }

    /// Returns true if the format shows gaps to the user.
    pub(crate) const fn shows_gaps(self) -> bool {
        match self {
            Self::Auto | Self::Grouped | Self::Table | Self::Wide | Self::Json | Self::Markdown => {
                true
            }
            // CI reports include gaps, but the job log does not show them.
            Self::Sarif | Self::Gitlab | Self::Junit => false,
            Self::JsonLines | Self::Csv | Self::Spdx | Self::NativeSbom => false,
            Self::CycloneDx | Self::CycloneDxXml => false,
        }
    }

    /// Returns true if the format shows any part of the fix plan.
    pub(crate) const fn shows_plan(self, is_requested: bool) -> bool {
        match self {
            Self::Auto | Self::Grouped | Self::Table | Self::Wide | Self::Sarif => true,
            Self::Json | Self::Markdown => is_requested,
            Self::JsonLines | Self::Csv | Self::Gitlab | Self::Junit => false,
            Self::CycloneDx | Self::CycloneDxXml | Self::Spdx | Self::NativeSbom => false,
        }
    }
}

impl FromStr for ScanFormat {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        named(
            text,
            &[
                ("grouped", Self::Grouped),
                ("table", Self::Table),
                ("wide", Self::Wide),
                ("json", Self::Json),
                ("kedge-json", Self::Json),
                ("jsonl", Self::JsonLines),
                ("csv", Self::Csv),
                ("markdown", Self::Markdown),
                ("sarif", Self::Sarif),
                ("gitlab", Self::Gitlab),
                ("junit", Self::Junit),
                ("cyclonedx-json", Self::CycloneDx),
                ("cyclonedx-xml", Self::CycloneDxXml),
                ("spdx-json", Self::Spdx),
                ("kedge-sbom", Self::NativeSbom),
            ],
        )
    }
}

/// The complete result of a scan.
#[derive(Clone, Copy)]
pub(crate) struct Outcome<'a> {
    pub(crate) content: &'a Content,
    pub(crate) matches: &'a Matches,
    pub(crate) policy: Option<&'a Evaluation>,
    pub(crate) gaps: &'a Gaps,
    /// `None` if the scan has no CI gate.
    pub(crate) gate: Option<&'a reports::GateReport>,
    pub(crate) changes: Option<&'a Changes>,
    /// Number of development packages that were not checked, if any.
    pub(crate) development: Option<usize>,
    pub(crate) has_development: bool,
    pub(crate) show_suppressed: bool,
    pub(crate) plan: Option<&'a FixPlan>,
    /// Whether the user requested the whole plan.
    pub(crate) show_plan: bool,
}

impl Outcome<'_> {
    /// Writes the result in one format.
    pub(crate) fn write(&self, out: Out, spec: &Spec<ScanFormat>) -> Result<(), Failure> {
        let sbom = |format| documents::write(&self.content.sbom, format, &self.content.info);
        let bytes = match spec.format {
            ScanFormat::Auto | ScanFormat::Grouped | ScanFormat::Table => {
                self.text(out, spec, false).into_bytes()
            }
            ScanFormat::Wide => self.text(out, spec, true).into_bytes(),
            ScanFormat::Json => pretty(&self.document())?,
            ScanFormat::JsonLines => self.lines()?,
            ScanFormat::Csv => self.table(ScanFormat::Csv).csv(true).into_bytes(),
            ScanFormat::Markdown => self.markdown().into_bytes(),
            ScanFormat::CycloneDx => reports::cyclonedx::json(self),
            ScanFormat::CycloneDxXml => reports::cyclonedx::xml(self),
            ScanFormat::Sarif => pretty(&reports::sarif::report(&self.report()))?,
            ScanFormat::Gitlab => pretty(&reports::gitlab::report(&self.report()))?,
            ScanFormat::Junit => reports::junit::report(&self.report()).into_bytes(),
            ScanFormat::Spdx => sbom(documents::Format::SPDX),
            ScanFormat::NativeSbom => sbom(documents::Format::Native),
        };
        out.write(spec, &bytes)
    }

    pub(super) fn report(&self) -> reports::Report<'_> {
        let copies = Copies::of(&self.content.sbom);
        let copied = self.matches.findings.iter().filter(|_| self.content.kind == "directory");
        let advice = kedge_plan::Advice::new(&self.matches.findings);
        reports::Report {
            target: &self.content.name,
            is_image: self.content.kind == "image",
            prefix: self.content.prefix.as_deref(),
            directory: self.content.directory.as_deref(),
            distro: self.content.sbom.distro.as_ref().map(|distro| distro.label()),
            findings: self
                .matches
                .findings
                .iter()
                .map(|it| reports::Entry::new(it, &advice))
                .collect(),
            copies: copied.map(|finding| copies.others(finding)).collect(),
            gaps: &self.gaps.all,
            steps: self.plan.map_or(&[], |plan| &plan.steps),
            gate: self.gate,
        }
    }

    fn requested_plan(&self) -> Option<&FixPlan> {
        self.plan.filter(|_| self.show_plan)
    }

    fn document(&self) -> ScanDocument {
        let mut document =
            ScanDocument::new(self.content, self.matches, self.policy.cloned(), &self.gaps.all);
        let sbom = &self.content.sbom;
        document.sbom.packages = Some(changes::inventory(sbom, self.has_development));
        document.sbom.shipped = self.has_development.then(|| changes::inventory(sbom, false));
        document.sbom.projects = changes::project_inventory(sbom, self.has_development);
        document.sbom.gaps = gap_identity::all(self.content, self.matches, self.has_development);

        ScanDocument {
            baseline: self.changes.cloned(),
            development_not_judged: self.development.unwrap_or(0),
            fix_plan: self.requested_plan().cloned(),
            gate: self.gate.map(GateDocument::from),
            ..document
        }
    }

    /// Returns the note about skipped development packages.
    pub(crate) fn development_line(&self) -> Option<String> {
        let packages = crate::text::count(self.development?, "development package");
        Some(format!("{packages} not checked; use --dev to include them"))
    }

    fn lines(&self) -> Result<Vec<u8>, Failure> {
        let mut bytes = Vec::new();
        for finding in self.document().findings {
            serde_json::to_writer(&mut bytes, &finding).map_err(Failure::error)?;
            bytes.push(b'\n');
        }
        Ok(bytes)
    }

    /// Builds one row per finding, highest risk first, followed by the suppressed findings if
    /// requested. CSV is an exception because programs read it: it stays sorted by severity and has
    /// no risk score.
    fn table(&self, format: ScanFormat) -> Table {
        let wide = matches!(format, ScanFormat::Wide | ScanFormat::Csv);
        let has_score = format != ScanFormat::Csv;
        let mut findings: Vec<&Finding> = self.matches.findings.iter().collect();
        if has_score {
            findings.sort_by(|a, b| b.risk.score.total_cmp(&a.risk.score));
        }
        let mut titles = vec![
            "NAME",
            "INSTALLED",
            "FIXED IN",
            "TYPE",
            "VULNERABILITY",
            "SEVERITY",
            "EPSS",
            "RISK",
        ];
        if wide {
            titles.extend(["CVES", "SCOPE", "MATCHED", "PATH", "PURL"]);
        }
        if self.show_suppressed {
            titles.push("SUPPRESSED");
        }
        let mut table = Table::new(&titles);
        table.whole = vec!["VULNERABILITY", "SEVERITY", "RISK"];
        table.spare = vec!["EPSS", "TYPE"];
        table.names = Some("NAME");
        for finding in findings {
            let mut cells = row(finding, wide, has_score);
            if self.show_suppressed {
                cells.push("".into());
            }
            table.row(cells);
        }
        for suppressed in self.matches.suppressed.iter().filter(|_| self.show_suppressed) {
            let mut cells = row(&suppressed.finding, wide, has_score);
            cells.push(Cell::toned(suppressed.rule.clone(), Tone::Dim));
            table.row(cells);
        }
        table
    }

    fn text(&self, out: Out, spec: &Spec<ScanFormat>, wide: bool) -> String {
        let style = out.style(wide, true, spec.file.is_some());
        let is_grouped = matches!(spec.format, ScanFormat::Auto | ScanFormat::Grouped);
        let mut page = Page::new(style);

        if is_grouped {
            self.write_groups(&mut page, spec.format == ScanFormat::Auto && !out.terminal);
        } else {
            let table = self.table(spec.format);
            page.text.extend((!table.rows.is_empty()).then(|| table.text(style)));
            page.width = style.width.map_or(SUMMARY_CHARS, usize::from).min(SUMMARY_CHARS);
        }
        for paragraph in self.summary(spec.format == ScanFormat::Table) {
            page.hanging("", 2, &paragraph);
        }

        let mut text = page.text;
        text.push_str(&secrets_text(self.content, style));
        if let Some(policy) = self.policy {
            text.push_str(&policy_text(policy, style));
        }
        // Prose wraps at the terminal's width in the wide format too.
        let style = out.style(false, true, spec.file.is_some());
        if let Some(requested) = self.requested_plan() {
            text.push_str(&format!("\n{}", plan::whole(requested, wide, style)));
        } else if let Some(found) = self.plan.filter(|plan| !plan.steps.is_empty()) {
            text.push_str(&format!("\n{}", plan::short(found, "add --fix-plan", style)));
            text.extend(self.plan_gaps(found));
        }
        text
    }

    fn write_groups(&self, page: &mut Page, repeats_package: bool) {
        let open = self.matches.findings.iter().map(Row::open);
        grouped::write(page, self.content, "TITLE", open.collect(), repeats_package);

        let suppressed = self.matches.suppressed.iter().filter(|_| self.show_suppressed);
        let rows = suppressed.map(Row::suppressed).collect();
        grouped::write(page, self.content, "SUPPRESSED", rows, repeats_package);
    }

    /// Explains a plan that is incomplete although the scan is not, such as for a target version
    /// that cannot be checked.
    fn plan_gaps(&self, plan: &FixPlan) -> Vec<String> {
        if !self.gaps.all.is_empty() || plan.after_required.verdict != Some(PlanVerdict::Incomplete)
        {
            return Vec::new();
        }
        let messages = plan.not_checked.iter().map(|gap| plain(&gap.message));
        messages.map(|message| format!("NOT CHECKED in the fix plan: {message}\n")).collect()
    }

    fn markdown(&self) -> String {
        if let Some(plan) = self.requested_plan().filter(|_| self.changes.is_none()) {
            return plan.markdown() + &self.gate_markdown();
        }

        let title = plain(&self.content.name).replace('`', "'");
        let mut text = format!("## Scan of `{title}`\n\n");
        text.push_str(self.gate_markdown().trim_start());
        if !self.matches.findings.is_empty() {
            text.push_str(&self.table(ScanFormat::Markdown).markdown());
            text.push('\n');
        }
        for line in self.summary(true) {
            text.push_str(&format!("{}\n\n", escape_markdown(&plain(&line))));
        }

        text.extend(
            self.requested_plan().filter(|plan| !plan.steps.is_empty()).map(FixPlan::markdown),
        );
        text
    }

    /// Returns why the gate did not pass, or nothing.
    fn gate_markdown(&self) -> String {
        self.gate.map(|gate| GateDocument::from(gate).markdown()).unwrap_or_default()
    }
}

impl GateDocument {
    /// Returns an empty text if the gate has passed.
    pub(crate) fn markdown(&self) -> String {
        let mut lines = self.reasons.iter();
        let Some(explanation) = lines.next() else { return String::new() };

        let escaped = |line: &String| escape_markdown(&plain(line));
        let items: String = lines.map(|line| format!("- {}\n", escaped(line))).collect();
        let end = if items.is_empty() { "" } else { "\n" };
        format!("\n**{}**\n\n{items}{end}", escaped(explanation))
    }
}

/// Formats the locations of secrets, if the secret scan ran.
fn secrets_text(content: &Content, style: crate::output::table::Style) -> String {
    let Some(found) = secrets(content) else { return String::new() };
    if found.is_empty() {
        let is_done = content.analysis.as_ref().is_some_and(|analysis| {
            analysis.analysis.extras.state(analyzer::SECRETS) == State::Done
        });
        let where_ = if is_done { "" } else { " in what could be searched" };
        return format!("no secrets found{where_}\n");
    }
    let mut table = Table::new(&["SECRET", "PLACE", ""]);
    for secret in &found {
        let gone = if secret.removed { "deleted in a later layer" } else { "" };
        let place = format!("{}:{}", secret.path, secret.line);
        table.row(vec![secret.rule.as_str().into(), place.into(), Cell::toned(gone, Tone::Dim)]);
    }
    format!("\n{}{}\n", table.text(style), crate::text::count(found.len(), "secret"))
}

/// Returns one line per gap, without grouping, for `--verbose`.
pub(crate) fn each_gap(matches: &Matches, content: &Content) -> Vec<String> {
    super::gaps::problems(matches, content)
        .filter(|problem| problem.is_gap())
        .map(|problem| {
            let weight = weight_word(problem.severity);
            format!("{weight}: {}: {} ({})", problem.place, problem.message, problem.code)
        })
        .collect()
}

/// Returns the RISK cell: the score from 0 to 100, and a label for known exploited vulnerabilities.
pub(crate) fn risk_cell(score: Option<f64>, kev: Option<&str>) -> Cell {
    let score = score.map(|score| format!("{score:.0}")).unwrap_or_default();
    match kev {
        Some(label) => Cell::toned(format!("{score} {label}").trim_start(), Tone::Bad),
        None => score.into(),
    }
}

/// Formats the totals, such as `2 critical, 5 high · 6 with a fix`. `exploited` is `None` without KEV data.
pub(crate) fn totals(ranks: &[SeverityRank], fixable: usize, exploited: Option<usize>) -> String {
    let counts = SeverityRank::ALL.iter().rev().filter_map(|rank| {
        let count = ranks.iter().filter(|it| *it == rank).count();
        (count > 0).then(|| format!("{count} {rank}"))
    });
    let exploited = match exploited {
        Some(0) => String::new(),
        Some(count) => format!(" · {count} known to be exploited"),
        None => " · exploitation status unknown (the kev feed has no data)".to_owned(),
    };
    format!("{} · {fixable} with a fix{exploited}", counts.collect::<Vec<_>>().join(", "))
}

fn row(finding: &Finding, wide: bool, has_score: bool) -> Vec<Cell> {
    let fixed = if finding.fix.versions.is_empty() {
        // The wide format shows the origin in its SCOPE column.
        let is_from_nvd = finding.package_kind.is_os() && finding.scope == Scope::Cpe;
        let origin = if is_from_nvd && !wide { " (NVD)" } else { "" };
        Cell::toned(fix_word(finding.fix.state).replace('_', " ") + origin, Tone::Dim)
    } else {
        finding.fix.versions.join(", ").into()
    };
    let kev = finding.kev.as_ref().map(|kev| if kev.ransomware { "KEV ransomware" } else { "KEV" });
    let risk = risk_cell(has_score.then_some(finding.risk.score), kev);
    let epss = finding.epss.map_or_else(String::new, |epss| format!("{:.1}%", epss.score * 100.0));
    let mut cells = vec![
        finding.package_name.as_str().into(),
        finding.package_version.as_str().into(),
        fixed,
        finding.package_kind.as_str().into(),
        // The wide formats have a column for CVE IDs, and programs read them.
        if wide { &finding.vulnerability } else { finding.display_id() }.as_str().into(),
        Cell::severity(finding.severity),
        epss.into(),
        risk,
    ];
    if wide {
        let why = &finding.why;
        cells.extend([
            finding.cves.join(" ").into(),
            finding.scope.label().into(),
            format!("{} {} {}", why.searched_name, why.scheme, why.range).into(),
            finding.path.as_str().into(),
            finding.purl.as_str().into(),
        ]);
    }
    cells
}

/// Returns a cell colored by action.
pub(crate) fn action_cell(word: &str) -> Cell {
    let tone = match word {
        "stop" | "fail" => Tone::Bad,
        "warn" | "incomplete" => Tone::Warn,
        _ => Tone::Good,
    };
    Cell::toned(word, tone)
}

fn policy_text(policy: &Evaluation, style: crate::output::table::Style) -> String {
    let mut table = Table::new(&["ACTION", "GATE", "TRIGGER", "CHECK", "ALLOWLIST"]);
    table.whole = vec!["ACTION", "GATE", "TRIGGER"];
    table.wrapped = vec!["CHECK", "ALLOWLIST"];
    for finding in &policy.findings {
        let allowed = finding.allowlist_match.as_ref().map_or("", |entry| entry.name.as_str());
        table.row(vec![
            action_cell(finding.action.as_str()),
            finding.gate.as_str().into(),
            finding.trigger.as_str().into(),
            with_cve(finding.cve.as_deref(), &finding.message).into(),
            allowed.into(),
        ]);
    }
    let mut text = String::from("\n");
    if !table.rows.is_empty() {
        text.push_str(&table.text(style));
    }
    let verdict = if policy.passed { "pass" } else { "fail" };
    text.push_str(&format!("policy: {verdict} ({})\n", Action::as_str(policy.final_action)));
    let gaps = policy.not_checked();
    for problem in policy.problems.iter().filter(|it| !repeats_gap(&it.details, &gaps)) {
        text.push_str(&format!(
            "policy problem: {}: {}\n",
            problem.problem_type,
            plain(&problem.details)
        ));
    }
    text
}
