//! Combines what the vendor, NVD's analysis and the overrides state about one product and CVE.
//!
//! A later source removes a finding only by stating that the version is not affected. Omitting a
//! product or a release line is not such a statement (docs/decisions/052-product-catalog.md).

use std::collections::HashMap;
use std::sync::Arc;

use kedge_artifact::advisory::{Affected, Candidate, Level, Range, Verdict, Vulnerability};
use kedge_artifact::package::Package;
use kedge_products::{Product, catalog};

use crate::cache::Rows;
use crate::examine::Hit;
use crate::matchers::{Context, Lookup};
use crate::row::{self, Part};

/// The author of a row, earliest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Author {
    Vendor,
    /// Also the vendor, as long as NVD's record has no other rows.
    Nvd,
    Override,
}

impl Author {
    fn of(record: &Vulnerability, row: &Affected) -> Option<Self> {
        match record.driver.as_str() {
            "nvd" if row.qualifiers.is_from_vendor() => Some(Self::Vendor),
            "nvd" => Some(Self::Nvd),
            "nvd-overrides" => Some(Self::Override),
            _ => None,
        }
    }
}

/// One row about a product and a CVE.
struct Statement<'a> {
    author: Author,
    row: &'a Affected,
    /// False if the row is about another platform or language.
    applies: bool,
    /// True if the row applies and contains the installed version.
    is_hit: bool,
}

/// Removes the hits that another source repeats or contradicts. `products` has the rows of the
/// package's lookups by CPE.
pub(crate) fn combine(
    hits: &mut Vec<Hit<'_>>,
    products: &[Arc<Rows>],
    package: &Package,
    context: &Context<'_>,
) {
    if hits.is_empty() || products.is_empty() {
        return;
    }

    let mut hit_rows: HashMap<&str, Vec<&Affected>> = HashMap::new();
    for hit in hits.iter() {
        hit_rows.entry(&hit.vulnerability().id).or_default().push(hit.affected());
    }

    let mut statements: HashMap<(&str, &str), Vec<Statement<'_>>> = HashMap::new();
    for (_, candidate, _) in products.iter().flat_map(|rows| rows.of(Level::Product)) {
        let Candidate { vulnerability, affected: row } = candidate;
        let Some(matched) = hit_rows.get(vulnerability.id.as_str()) else { continue };
        let author = Author::of(vulnerability, row).filter(|_| row.verdict == Verdict::Affected);

        statements.entry(subject(vulnerability, row)).or_default().extend(author.map(|author| {
            Statement {
                author,
                row,
                applies: row::fits(row, package, context).is_ok(),
                is_hit: matched.iter().any(|other| std::ptr::eq(*other, row)),
            }
        }));
    }

    hits.retain(|hit| {
        let author = Author::of(hit.vulnerability(), hit.affected());
        let others = statements.get(&subject(hit.vulnerability(), hit.affected()));
        !author.zip(others).is_some_and(|(author, others)| is_overruled(hit, author, others))
    });
    keep_preferred(hits);
}

/// Keeps the hits of one source for each CVE, which then supplies the fix: the latest source with a fix
/// in the installed release line, or else the latest source.
fn keep_preferred(hits: &mut Vec<Hit<'_>>) {
    let author = |hit: &Hit<'_>| {
        Author::of(hit.vulnerability(), hit.affected())
            .filter(|_| hit.lookup.level == Level::Product)
    };

    let mut preferred: HashMap<String, (bool, Author)> = HashMap::new();
    for hit in hits.iter() {
        let Some(author) = author(hit) else { continue };

        let rank = (InstalledVersion::of(hit).has_fix_in_line(), author);
        let known = preferred.entry(hit.vulnerability().id.clone()).or_insert(rank);
        *known = rank.max(*known);
    }

    hits.retain(|hit| author(hit).is_none_or(|it| it == preferred[&hit.vulnerability().id].1));
}

/// Returns the CVE and a name that all CPEs of the row's product share.
fn subject<'a>(record: &'a Vulnerability, row: &'a Affected) -> (&'a str, &'a str) {
    (&record.id, catalog().by_cpe(&row.package).map_or(&row.package, |product| &product.name))
}

fn is_overruled(hit: &Hit<'_>, author: Author, statements: &[Statement<'_>]) -> bool {
    let installed = InstalledVersion::of(hit);
    let from = |author| statements.iter().filter(move |statement| statement.author == author);
    let ranges = |author| from(author).filter(|it| it.applies).flat_map(|it| &it.row.ranges);
    let reports = |author| from(author).any(|statement| statement.is_hit);

    // A backport may be listed apart from the range that spans its line, as for Firefox ESR.
    // A later source may also have been written before the backport was released.
    let earlier_authors = [Author::Vendor, Author::Nvd].into_iter().filter(|it| *it < author);
    let is_backport = |range| installed.follows_in_line(range) && installed.is_split_by(range);
    if earlier_authors.chain([author]).flat_map(ranges).any(is_backport) {
        return true;
    }

    let vendor_excludes = !reports(Author::Vendor)
        && ranges(Author::Vendor).any(|range| installed.follows_in_line(range));

    // NVD may merge the vendor's ranges for several lines into one.
    if author == Author::Nvd
        && vendor_excludes
        && ranges(Author::Vendor).any(|range| installed.is_merged_from(range))
    {
        return true;
    }

    // The vendor and a second source outweigh the third.
    let has_fix = |author| {
        !reports(author)
            && ranges(author).any(|range| range.fixed.is_some() && installed.follows_in_line(range))
    };
    if vendor_excludes && (has_fix(Author::Nvd) || has_fix(Author::Override)) {
        return true;
    }

    let mut later_authors =
        [Author::Nvd, Author::Override].into_iter().filter(|later| *later > author);
    later_authors.any(|later| {
        let is_for_other_systems =
            from(later).all(|it| !it.applies) && from(later).any(|it| names_system(it.row));

        // A line that has received a fix was affected, even if the later source does not list it.
        let omits_fixed_line = installed.has_fix_in_line()
            && !ranges(later).any(|range| installed.shares_line_with_end(range));

        // NVD starts at the oldest supported release, which is not where the flaw was introduced.
        let is_introduced_later = later == Author::Override
            && !omits_fixed_line
            && installed.range.is_some_and(|range| range.introduced.is_none())
            && ranges(later).next().is_some()
            && ranges(later).all(|range| installed.precedes(range));

        is_for_other_systems
            || is_introduced_later
            || ranges(later).any(|range| installed.is_fixed_by(range))
    })
}

/// Returns true if a row is limited to operating systems, and not only to a language.
fn names_system(row: &Affected) -> bool {
    const SYSTEMS: [&str; 5] = ["android", "iphone_os", "linux", "macos", "windows"];

    row.qualifiers.platforms.iter().any(|platform| platform.starts_with("o:"))
        || SYSTEMS.contains(&row.qualifiers.target_software.as_str())
}

/// The version of a hit, for comparison with the ranges of other sources.
struct InstalledVersion<'a> {
    lookup: &'a Lookup<'a>,
    product: Option<&'static Product>,
    /// The range that contains the version, unless the row lists the version itself.
    range: Option<&'a Range>,
}

impl<'a> InstalledVersion<'a> {
    fn of(hit: &'a Hit<'_>) -> Self {
        let range = match hit.part {
            Part::Range(index) => hit.affected().ranges.get(index),
            Part::Version(_) | Part::Whole => None,
        };
        Self { lookup: hit.lookup, product: catalog().by_cpe(&hit.lookup.name), range }
    }

    /// Returns true if a later source's range shows that the version is fixed.
    fn is_fixed_by(&self, other: &Range) -> bool {
        // Two different ends in one line are often a typing error, so the higher one applies. Only
        // "up to and including the fix" is corrected, unless the vendor never names the fix.
        if let Some(range) = self.range.filter(|range| self.shares_line_with_end(range)) {
            return other.fixed.is_some()
                && !self.product.is_some_and(|product| product.lists_last_affected)
                && other.fixed == range.last_affected
                && self.follows(other);
        }

        self.follows_in_line(other) || self.follows(other) && self.is_split_by(other)
    }

    /// Returns true if `other` has a fix inside a range that is not specific to the version's line.
    fn is_split_by(&self, other: &Range) -> bool {
        let Some((range, fixed)) = self.range.zip(other.fixed.as_deref()) else { return false };

        range.introduced.as_ref().is_none_or(|start| self.is_below(start, fixed))
            && !self.shares_line_with_end(range)
    }

    /// Returns true if the version's range ends in a later line, and `other` ends in that line too.
    fn is_merged_from(&self, other: &Range) -> bool {
        self.range.is_some_and(|range| {
            !self.shares_line_with_end(range)
                && self.end_line(range).is_some()
                && self.end_line(range) == self.end_line(other)
        })
    }

    fn has_fix_in_line(&self) -> bool {
        self.range.is_some_and(|range| range.fixed.is_some() && self.shares_line_with_end(range))
    }

    fn follows_in_line(&self, range: &Range) -> bool {
        self.follows(range) && self.shares_line_with_end(range)
    }

    fn follows(&self, range: &Range) -> bool {
        let Lookup { scheme, version, .. } = self.lookup;
        let bounds = (None, range.fixed.as_deref(), range.last_affected.as_deref());
        kedge_version::ranges::contains_with(
            *scheme,
            kedge_version::Options::default(),
            version,
            bounds,
        )
        .is_ok_and(|is_inside| !is_inside)
    }

    fn precedes(&self, range: &Range) -> bool {
        range.introduced.as_ref().is_some_and(|start| self.is_below(&self.lookup.version, start))
    }

    fn shares_line_with_end(&self, range: &Range) -> bool {
        self.end_line(range) == Some(Product::release_line(self.product, &self.lookup.version))
    }

    fn end_line<'r>(&self, range: &'r Range) -> Option<&'r str> {
        let end = range.fixed.as_deref().or(range.last_affected.as_deref())?;
        Some(Product::release_line(self.product, end))
    }

    fn is_below(&self, lower: &str, higher: &str) -> bool {
        self.lookup.scheme.compare(lower, higher).is_ok_and(|order| order.is_lt())
    }
}
