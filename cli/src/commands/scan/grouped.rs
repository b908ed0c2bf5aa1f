//! The default output of a scan: findings by file or layer, and then by package.

use super::target::Content;
use crate::output::page::{Page, keep_end, keep_start};
use crate::output::table::plain;
use kedge_api::kedge::findings::convert::fix_word;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::{Finding, Suppressed};
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::project::ProjectIndex;
use kedge_layers::dockerfile;
use kedge_layers::extras::secrets::redact;
use owo_colors::OwoColorize;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::Hash;

const SEVERITY_CHARS: usize = "Negligible".len();

/// A longer fixed version pushes its title to the right, and not those of all rows.
const FIX_CHARS_MAX: usize = 20;

/// The same for a package with its version. Scripts search for them, so they are never shortened.
const PACKAGE_CHARS_MAX: usize = 40;

/// A title that has less room is omitted.
const TITLE_CHARS_MIN: usize = 12;

/// Maximum further files that are named for one package.
const COPIES_SHOWN_MAX: usize = 3;

/// A finding and the text of its last column.
pub(super) struct Row<'a> {
    finding: &'a Finding,
    title: String,
}

impl<'a> Row<'a> {
    pub(super) fn open(finding: &'a Finding) -> Self {
        let text = if finding.summary.is_empty() { &finding.details } else { &finding.summary };
        let title = text.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
        let mark = if finding.kev.is_some() { "[KEV] " } else { "" };
        Self { finding, title: format!("{mark}{title}") }
    }

    pub(super) fn suppressed(suppressed: &'a Suppressed) -> Self {
        let title = format!("{}: {}", suppressed.rule, suppressed.reason);
        Self { finding: &suppressed.finding, title }
    }
}

/// Groups items in the order in which their keys first appear.
pub(super) fn group_by<T, K: Hash + Eq + Clone>(
    items: impl IntoIterator<Item = T>,
    key: impl Fn(&T) -> K,
) -> Vec<(K, Vec<T>)> {
    let mut indexes = HashMap::new();
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();

    for item in items {
        let index = *indexes.entry(key(&item)).or_insert_with_key(|key| {
            groups.push((key.clone(), Vec::new()));
            groups.len() - 1
        });
        groups[index].1.push(item);
    }
    groups
}

/// Returns a path as the user knows it: relative in a directory, and without the inside of an archive.
pub(super) fn file_name<'p>(content: &Content, path: &'p str) -> &'p str {
    let file = path.split_once('!').map_or(path, |(archive, _)| archive);
    if content.kind == "directory" { file.trim_start_matches('/') } else { file }
}

/// Writes the rows. The group and the package with the highest risk come first. With
/// `repeats_package`, each row starts with its package, for tools that search by line.
pub(super) fn write(
    page: &mut Page,
    content: &Content,
    last_column: &str,
    mut rows: Vec<Row<'_>>,
    repeats_package: bool,
) {
    if rows.is_empty() {
        return;
    }
    rows.sort_by(|a, b| b.finding.risk.score.total_cmp(&a.finding.risk.score));

    let widest = |text: fn(&Finding) -> String, title: &str| {
        rows.iter().map(|row| text(row.finding).chars().count()).fold(title.len(), usize::max)
    };
    let columns = Columns {
        package: repeats_package
            .then(|| widest(name_and_version, "PACKAGE").min(PACKAGE_CHARS_MAX)),
        id: widest(|it| it.display_id().clone(), "ID"),
        fix: widest(fix, "FIXED IN").min(FIX_CHARS_MAX),
    };
    let header = columns.line(page, ["SEVERITY", "ID", "FIXED IN", last_column]);
    page.verbatim(&columns.prefix("PACKAGE"), &header);

    let packages: HashMap<&PackageId, &Package> =
        content.sbom.packages.iter().map(|package| (&package.id, package)).collect();
    let layers = layer_headings(content);
    let projects = ProjectIndex::of(&content.sbom);

    // The heading, and whether it is that of a layer.
    let heading = |row: &Row<'_>| {
        let location = packages.get(&row.finding.package).and_then(|it| it.locations.first());
        match (
            location.and_then(|it| layers.get(&it.layer?)),
            file_name(content, &row.finding.path),
        ) {
            (Some(layer), _) => (layer.clone(), true),
            (None, "") => (content.name.clone(), false),
            (None, file) => (file.to_owned(), false),
        }
    };

    for ((heading, is_layer), rows) in group_by(rows, heading) {
        page.heading(&keep_end(&heading, page.width));

        for (id, mut rows) in group_by(rows, |row| &row.finding.package) {
            rows.sort_by_key(|row| Reverse((row.finding.kev.is_some(), row.finding.severity)));
            write_package(page, content, rows[0].finding, packages.get(id).copied(), is_layer);
            write_path(page, &projects, id);
            for row in &rows {
                columns.write(page, row);
            }
        }
    }
    page.text.push('\n');
}

/// Names each layer by its number and the kind of its instruction. The instruction's arguments may
/// contain secrets.
fn layer_headings(content: &Content) -> HashMap<Digest, String> {
    let layers = &content.sbom.target.layers;
    let config = content.analysis.as_ref().and_then(|it| it.image_config.as_ref());
    let steps = config.into_iter().flat_map(|it| &it.history).filter(|step| !step.empty_layer);
    let steps: Vec<_> = steps.collect();

    let heading = |index: usize| {
        let step = steps.get(index).filter(|_| steps.len() == layers.len());
        let instruction = step.and_then(|step| dockerfile::instruction(&redact(&step.created_by)));
        let keyword = instruction.as_deref().and_then(|text| text.split(' ').next());
        let keyword = keyword.map(|word| format!(", from {word}")).unwrap_or_default();
        format!("Layer {} of {}{keyword}", index + 1, layers.len())
    };
    layers.iter().enumerate().map(|(index, layer)| (layer.diff_id, heading(index))).collect()
}

fn write_package(
    page: &mut Page,
    content: &Content,
    finding: &Finding,
    package: Option<&Package>,
    is_in_layer: bool,
) {
    let rest = format!(" {} ({})", finding.package_version, finding.package_kind);
    let room = page.width.saturating_sub(2 + rest.chars().count()).max(TITLE_CHARS_MIN);
    page.verbatim("  ", &plain(&format!("{}{rest}", keep_end(&finding.package_name, room))));

    let locations =
        package.into_iter().flat_map(|it| &it.locations).filter(|it| !it.is_supporting());
    let mut files: Vec<&str> = locations.map(|it| file_name(content, &it.path)).collect();
    files.dedup();

    // The heading has the first file already, and all OS packages have the same one.
    let skipped = usize::from(!is_in_layer || finding.package_kind.is_os());
    let prefix = if skipped == 0 { "    in " } else { "    also in " };
    for file in files.iter().skip(skipped).take(COPIES_SHOWN_MAX) {
        page.verbatim(prefix, &plain(&keep_end(file, page.width.saturating_sub(prefix.len()))));
    }
    if let Some(more @ 1..) = files.len().checked_sub(skipped + COPIES_SHOWN_MAX) {
        page.verbatim("    and in ", &crate::text::count(more, "more file"));
    }
}

/// Shows how an indirect dependency comes into the project. It has no versions, because scripts search for a name
/// with its version to find the affected packages.
fn write_path(page: &mut Page, projects: &ProjectIndex<'_>, package: &PackageId) {
    let names = projects.names_on_path(package);

    if !names.is_empty() {
        page.paragraph("    via ", &names.join(" > "));
    }
}

fn name_and_version(finding: &Finding) -> String {
    format!("{} {}", finding.package_name, finding.package_version)
}

fn fix(finding: &Finding) -> String {
    match finding.fix.versions.as_slice() {
        [] => fix_word(finding.fix.state).replace('_', " "),
        [only] => only.clone(),
        all => Some(all.join(", "))
            .filter(|it| it.len() <= FIX_CHARS_MAX)
            .unwrap_or_else(|| format!("{}, …", all[0])),
    }
}

/// The widths of the columns that depend on the findings.
struct Columns {
    package: Option<usize>,
    id: usize,
    fix: usize,
}

impl Columns {
    /// Returns the text before the severity. It takes no room from the title, which has the KEV mark.
    fn prefix(&self, package: &str) -> String {
        let cell = self.package.map(|width| format!("{:width$}  ", plain(package)));
        format!("    {}", cell.unwrap_or_default())
    }

    fn line(&self, page: &Page, [severity, id, fix, title]: [&str; 4]) -> String {
        let start = format!("{severity:SEVERITY_CHARS$}  {id:0$}  {fix:1$}  ", self.id, self.fix);
        let room = page.width.saturating_sub(4 + start.chars().count());
        let title = if room < TITLE_CHARS_MIN { String::new() } else { keep_start(title, room) };
        plain(format!("{start}{title}").trim_end())
    }

    fn write(&self, page: &mut Page, Row { finding, title }: &Row<'_>) {
        let severity = finding.severity.title();
        let line = self.line(page, [severity, finding.display_id(), &fix(finding), title]);

        let colored = match finding.severity {
            _ if !page.style.color => severity.to_owned(),
            SeverityRank::Critical => severity.red().bold().to_string(),
            SeverityRank::High => severity.red().to_string(),
            SeverityRank::Medium => severity.yellow().to_string(),
            SeverityRank::Low | SeverityRank::Negligible | SeverityRank::Unknown => {
                severity.dimmed().to_string()
            }
        };
        let prefix = self.prefix(&name_and_version(finding));
        page.text.push_str(&format!("{prefix}{colored}{}\n", &line[severity.len()..]));
    }
}
