//! Converts the `versions` of a CNA's product to ranges.
//!
//! Format: `schema/docs/versions.md` in <https://github.com/CVEProject/cve-schema>. Read literally,
//! many real records mark their own fixed versions as affected. Three rules prevent this:
//! `unaffected` takes precedence where entries overlap, a fix covers the rest of its release
//! branch, and every range has an upper bound.

use super::notation;
use crate::bounds::{Bounds, Versions};
use crate::json::null_default;
use crate::limits;
use kedge_products::Product;
use kedge_version::Scheme;
use serde::Deserialize;
use std::cmp::Ordering;

const AFFECTED: &str = "affected";

/// Version types that sort like dotted numbers. Linux uses the last type for mainline releases.
const ORDERED_TYPES: [&str; 8] =
    ["", "semver", "custom", "python", "maven", "release", "patch", "original_commit_for_fix"];

/// Version types whose entries repeat the releases as commits.
const COMMIT_TYPES: [&str; 2] = ["git", "hg"];

/// The last component of the highest version in a branch, for an upper bound such as `2.*`.
const BRANCH_END: &str = "99999";

/// One item of `versions`.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Entry {
    #[serde(default, deserialize_with = "null_default")]
    pub(super) version: String,
    #[serde(default, deserialize_with = "null_default")]
    status: String,
    #[serde(default, deserialize_with = "null_default")]
    version_type: String,
    pub(super) less_than: Option<String>,
    pub(super) less_than_or_equal: Option<String>,
    #[serde(default, deserialize_with = "null_default")]
    changes: Vec<Change>,
}

impl Entry {
    /// Returns the exclusive end of an affected range, as written.
    pub(super) fn fixed(&self) -> Option<&str> {
        self.less_than.as_deref().filter(|_| self.status == AFFECTED)
    }
}

#[derive(Clone, Deserialize)]
struct Change {
    at: String,
    status: String,
}

/// A position between versions.
#[derive(Debug, Clone)]
enum Edge {
    Lowest,
    Before(String),
    After(String),
    Highest,
}

impl Edge {
    fn version(&self) -> Option<&str> {
        match self {
            Self::Before(version) | Self::After(version) => Some(version),
            Self::Lowest | Self::Highest => None,
        }
    }

    fn compare(&self, other: &Self) -> Ordering {
        let rank = |edge: &Self| match edge {
            Self::Lowest => 0,
            Self::Before(_) => 1,
            Self::After(_) => 2,
            Self::Highest => 3,
        };
        let versions = self.version().zip(other.version());
        let order = versions.and_then(|(a, b)| Scheme::Fuzzy.compare(a, b).ok());
        order.unwrap_or(Ordering::Equal).then(rank(self).cmp(&rank(other)))
    }

    fn is_below(&self, other: &Self) -> bool {
        self.compare(other).is_lt()
    }
}

/// The versions between two edges, with one status.
#[derive(Debug, Clone)]
pub(super) struct Span {
    start: Edge,
    end: Edge,
    is_affected: bool,
}

impl Span {
    fn is_single_version(&self) -> bool {
        self.start.version().is_some() && self.start.version() == self.end.version()
    }
}

/// Returns the spans of one product, or `None` if an unreadable entry may exclude versions.
pub(super) fn spans(
    entries: &[Entry],
    default_status: &str,
    product: Option<&Product>,
) -> Option<Vec<Span>> {
    let mut spans = Vec::new();
    for entry in entries {
        // The vendors of cataloged products label their release numbers with any type, even `git`.
        let kind = entry.version_type.to_ascii_lowercase();
        let is_commit = COMMIT_TYPES.contains(&kind.as_str());
        let read = match product {
            _ if is_commit && !entry.version.contains('.') => None,
            Some(product) => entry.spans_of_product(product),
            None => entry.spans(None).filter(|_| ORDERED_TYPES.contains(&kind.as_str())),
        };

        match read {
            Some(found) => spans.extend(found),
            None if is_commit || entry.is_affected() && entry.changes.is_empty() => {}
            None => return None,
        }
    }

    // Mozilla's records list only the fixed versions, without a default.
    let lists_only_fixes =
        product.is_some() && default_status.is_empty() && !entries.iter().any(Entry::is_affected);

    // PHP's records set the default status to `affected` although they list all affected ranges.
    // The default is therefore used only if the record also states that all versions from some
    // version onward are fixed, as Linux's records do.
    let fixed = spans.iter().find(|span| !span.is_affected && matches!(span.end, Edge::Highest));
    if let Some(fixed) = fixed.filter(|_| default_status == AFFECTED || lists_only_fixes) {
        spans.push(Span { start: Edge::Lowest, end: fixed.start.clone(), is_affected: true });
    }
    Some(spans)
}

impl Entry {
    pub(super) fn is_affected(&self) -> bool {
        self.status == AFFECTED
    }

    fn spans_of_product(&self, product: &Product) -> Option<Vec<Span>> {
        let entries = notation::standardize(self, product);
        let spans: Option<Vec<_>> =
            entries.iter().map(|entry| entry.spans(Some(product))).collect();
        spans.map(|spans| spans.concat())
    }

    /// Splits the entry at its status changes.
    fn spans(&self, product: Option<&Product>) -> Option<Vec<Span>> {
        let (mut start, end) = self.edges()?;
        if self.changes.len() > limits::CNA_CHANGES {
            return None;
        }
        let change = |it: &Change| Some((Edge::Before(version(&it.at)?), it.status == AFFECTED));
        let mut changes = self.changes.iter().map(change).collect::<Option<Vec<_>>>()?;
        changes.sort_by(|a, b| a.0.compare(&b.0));
        if product.is_some() && self.is_affected() {
            changes = with_backports(&changes, &end, product);
        }

        let (mut spans, mut is_affected) = (Vec::new(), self.status == AFFECTED);
        for (at, becomes_affected) in changes.into_iter().filter(|(at, _)| at.is_below(&end)) {
            if start.is_below(&at) {
                spans.push(Span { start, end: at.clone(), is_affected });
                start = at;
            }
            is_affected = becomes_affected;
        }
        start.is_below(&end).then(|| {
            spans.push(Span { start, end, is_affected });
            spans
        })
    }

    fn edges(&self) -> Option<(Edge, Edge)> {
        let first = self.version.trim();
        let (last, edge): (&str, fn(String) -> Edge) =
            match (&self.less_than, &self.less_than_or_equal) {
                (Some(last), _) => (last.trim(), Edge::Before),
                (None, Some(last)) => (last.trim(), Edge::After),
                (None, None) => return comparisons(first),
            };
        let end = match branch_pattern(last) {
            None if last == "*" => Edge::Highest,
            None => edge(version(last)?),
            // End the range inside the branch. Otherwise the next branch's first version would be
            // reported as the fix.
            Some(branch) if self.status == AFFECTED => {
                Edge::After(format!("{branch}.{BRANCH_END}"))
            }
            Some(branch) => Edge::Before(next_branch(branch)?),
        };
        // Chrome's records repeat the fixed version in `version`, which is then not a lower bound.
        let is_open =
            matches!(first, "0" | "*" | "unspecified") || self.less_than.is_some() && first == last;
        let start = match is_open {
            true => Edge::Lowest,
            false => Edge::Before(version(branch_pattern(first).unwrap_or(first))?),
        };
        Some((start, end))
    }
}

/// Limits each fix to its release line if the entry has another fix, or its end, in a later line.
/// With fixes in 1.26.2 and 1.27.1, version 1.27.0 is affected.
fn with_backports(
    changes: &[(Edge, bool)],
    end: &Edge,
    product: Option<&Product>,
) -> Vec<(Edge, bool)> {
    let mut completed = Vec::new();
    for (index, (at, becomes_affected)) in changes.iter().enumerate() {
        completed.push((at.clone(), *becomes_affected));

        let next_fix = match changes.get(index + 1) {
            Some((next, is_affected)) => (!is_affected).then_some(next),
            None => end.version().map(|_| end),
        };
        let next_line =
            at.version().and_then(|fix| next_branch(Product::release_line(product, fix)));
        if let Some((line, fix)) = next_line.map(Edge::Before).zip(next_fix)
            && !becomes_affected
            && line.is_below(fix)
        {
            completed.push((line, true));
        }
    }
    completed
}

/// Parses one version, or GitHub's notation: `= 1.2`, `< 1.2`, `>= 1.0, <= 1.2`.
fn comparisons(text: &str) -> Option<(Edge, Edge)> {
    if let Some(only) = version(text.strip_prefix('=').unwrap_or(text)) {
        return (only != "0").then(|| (Edge::Before(only.clone()), Edge::After(only)));
    }
    let (start, end) = match text.split_once(',') {
        Some((start, end)) => (Some(start.trim()), end.trim()),
        None => (None, text),
    };
    let start = match start.map(|start| (start.strip_prefix(">="), start)) {
        None => Edge::Lowest,
        Some((Some(first), _)) => Edge::Before(version(first)?),
        Some((None, start)) => Edge::After(version(start.strip_prefix('>')?)?),
    };
    let end = match end.strip_prefix("<=") {
        Some(last) => Edge::After(version(last)?),
        None => Edge::Before(version(end.strip_prefix('<')?)?),
    };
    Some((start, end))
}

pub(super) fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit()) && text.parse::<u32>().is_ok()
}

/// Returns a release number. Commits, dates, patterns (`1.x`) and ranges (`1.0-2.0`) are rejected.
pub(super) fn version(text: &str) -> Option<String> {
    let text = text.trim();
    let text = text.strip_prefix(['v', 'V']).unwrap_or(text);
    let (core, suffix) = text.split_once('-').unwrap_or((text, ""));
    let is_release = match core.split_once('.') {
        Some((major, rest)) => {
            is_number(major)
                && rest.starts_with(|c: char| c.is_ascii_digit())
                && rest.split('.').all(|part| !matches!(part, "" | "x" | "X"))
                && !suffix.split_once('.').is_some_and(|(first, _)| is_number(first))
        }
        None => is_number(text) && text.len() <= 4,
    };
    let is_plain = text.chars().all(|c| c.is_ascii_alphanumeric() || ".-_+".contains(c));
    let is_usable = text.len() <= limits::VERSION_CHARS && Scheme::Fuzzy.validate(text).is_ok();
    (is_release && is_plain && is_usable).then(|| text.to_owned())
}

/// Returns `8.2` for `8.2.*` and `8.2.x`.
fn branch_pattern(text: &str) -> Option<&str> {
    let branch = text.strip_suffix(".*").or_else(|| text.strip_suffix(".x"))?;
    (branch.split('.').all(is_number) && version(branch).is_some()).then_some(branch)
}

/// Returns `8.3` for `8.2`.
fn next_branch(branch: &str) -> Option<String> {
    let (head, last) = branch.split_at(branch.rfind('.').map_or(0, |dot| dot + 1));
    Some(format!("{head}{}", last.parse::<u32>().ok()?.checked_add(1)?))
}

/// Limits the affected ranges in two ways. A range without an upper bound ends at the highest
/// listed upper bound. Versions after a fix in the same branch are excluded from all ranges that
/// span that branch. For example, `< 8.0.40` together with `< 8.4.3` does not include 8.0.41.
fn limit_ranges(spans: &mut Vec<Span>, product: Option<&Product>) {
    let is_range = |span: &&Span| span.is_affected && !span.is_single_version();
    let ends = spans.iter().filter(is_range).map(|span| span.end.clone());
    let ends: Vec<Edge> = ends.filter(|end| end.version().is_some()).collect();
    let highest = ends.iter().max_by(|a, b| a.compare(b)).unwrap_or(&Edge::Lowest);
    for span in spans.iter_mut().filter(|it| it.is_affected && matches!(it.end, Edge::Highest)) {
        span.end = highest.clone();
    }
    let fixed_branch = |end: &Edge| {
        let branch = Product::release_line(product, end.version()?);
        let crosses = |span: &Span| {
            span.start.is_below(end)
                && end.is_below(&span.end)
                && span.end.version().map(|last| Product::release_line(product, last))
                    != Some(branch)
        };
        let next = next_branch(branch).map_or(Edge::Highest, Edge::Before);
        let is_crossed = spans.iter().filter(is_range).any(crosses);
        is_crossed.then(|| Span { start: end.clone(), end: next, is_affected: false })
    };
    let fixed: Vec<Span> = ends.iter().filter_map(fixed_branch).collect();
    spans.extend(fixed);
}

/// Returns the versions that are in an affected span and not in any unaffected span.
pub(super) fn affected(
    mut spans: Vec<Span>,
    product: Option<&Product>,
) -> Result<Versions, String> {
    if spans.len() > limits::CNA_VERSIONS {
        return Err(format!("too many version entries (limit: {})", limits::CNA_VERSIONS));
    }
    limit_ranges(&mut spans, product);
    let mut edges: Vec<&Edge> = spans.iter().flat_map(|span| [&span.start, &span.end]).collect();
    edges.sort_by(|a, b| a.compare(b));
    edges.dedup_by(|a, b| a.compare(b).is_eq());
    // The status of the versions between each edge and the next.
    let mut status = vec![false; edges.len()];
    let position = |edge: &Edge| edges.partition_point(|other| other.is_below(edge));
    for is_affected in [true, false] {
        for span in spans.iter().filter(|span| span.is_affected == is_affected) {
            let between = status.get_mut(position(&span.start)..position(&span.end));
            between.unwrap_or_default().fill(is_affected);
        }
    }
    let (mut versions, mut index) = (Versions::default(), 0);
    for run in status.chunk_by(|a, b| a == b) {
        if let (true, Some(end)) = (run[0], edges.get(index + run.len())) {
            add(&mut versions, edges[index], end)?;
        }
        index += run.len();
    }
    Ok(versions)
}

fn add(versions: &mut Versions, start: &Edge, end: &Edge) -> Result<(), String> {
    let sides = |edge: &Edge| match edge {
        Edge::Before(version) => (Some(version.clone()), None),
        Edge::After(version) => (None, Some(version.clone())),
        Edge::Lowest | Edge::Highest => (None, None),
    };
    match (sides(start), sides(end)) {
        ((Some(first), _), (_, Some(last))) if first == last => versions.exactly(first),
        ((from, after), (before, until)) => versions.between(Bounds { from, after, until, before }),
    }
}
