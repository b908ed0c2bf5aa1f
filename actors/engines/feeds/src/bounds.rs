//! Version intervals with inclusive or exclusive bounds, as used by NVD, GitHub and Wordfence. A
//! [`Range`] always includes its lower bound, so "after 1.0" becomes a range from 1.0 plus a row
//! that marks 1.0 as not affected.

use crate::{limits, text};
use kedge_artifact::advisory::{Affected, Range, RangeKind, Verdict};

/// Both ends of an interval, each inclusive or exclusive or open.
#[derive(Debug, Clone, Default)]
pub(crate) struct Bounds {
    /// Inclusive lower bound.
    pub(crate) from: Option<String>,
    /// Exclusive lower bound.
    pub(crate) after: Option<String>,
    /// Inclusive upper bound.
    pub(crate) until: Option<String>,
    /// Exclusive upper bound.
    pub(crate) before: Option<String>,
}

impl Bounds {
    /// Returns true if no bound is set.
    pub(crate) fn are_open(&self) -> bool {
        self.all().all(|bound| bound.is_none())
    }

    fn all(&self) -> impl Iterator<Item = &Option<String>> {
        [&self.from, &self.after, &self.until, &self.before].into_iter()
    }
}

/// The affected versions of one package.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    ranges: Vec<Range>,
    listed: Vec<String>,
    excluded: Vec<String>,
}

impl Versions {
    /// Adds an interval.
    pub(crate) fn between(&mut self, bounds: Bounds) -> Result<(), String> {
        for bound in bounds.all().flatten() {
            check(bound)?;
        }
        if self.ranges.len() >= limits::RANGES {
            return Err(format!("too many version ranges (limit: {})", limits::RANGES));
        }
        if bounds.from.is_none() {
            self.excluded.extend(bounds.after.clone());
        }
        self.ranges.push(Range {
            kind: RangeKind::Ecosystem,
            introduced: bounds.from.or(bounds.after).filter(|version| version != "0"),
            last_affected: bounds.until.filter(|_| bounds.before.is_none()),
            fixed: bounds.before,
        });
        Ok(())
    }

    /// Adds one version.
    pub(crate) fn exactly(&mut self, version: String) -> Result<(), String> {
        check(&version)?;
        if self.listed.len() >= limits::VERSIONS {
            return Err(format!("too many versions (limit: {})", limits::VERSIONS));
        }
        self.listed.push(version);
        Ok(())
    }

    /// Returns the distinct fixed versions of the ranges.
    pub(crate) fn fixes(&self) -> Vec<String> {
        let mut fixes: Vec<String> = Vec::new();
        for fixed in self.ranges.iter().filter_map(|range| range.fixed.as_ref()) {
            if !fixes.contains(fixed) {
                fixes.push(fixed.clone());
            }
        }
        fixes
    }

    /// Returns `row` with these versions. If there are exclusive lower bounds, a second row marks
    /// them as "not affected". Returns no rows if there are no versions.
    pub(crate) fn rows(mut self, row: Affected) -> Vec<Affected> {
        if self.ranges.is_empty() && self.listed.is_empty() {
            return Vec::new();
        }
        self.listed.dedup();
        self.ranges.dedup();
        let inside = |version: &String| {
            let ends = |range: &Range| range.last_affected.as_ref() == Some(version);
            self.listed.contains(version) || self.ranges.iter().any(ends)
        };
        self.excluded.dedup();
        self.excluded.retain(|version| !inside(version));
        let exception = (!self.excluded.is_empty()).then(|| Affected {
            verdict: Verdict::Unaffected,
            versions: self.excluded,
            fix: kedge_artifact::advisory::Fix::default(),
            ..row.clone()
        });
        let affected = Affected { ranges: self.ranges, versions: self.listed, ..row };
        std::iter::once(affected).chain(exception).collect()
    }
}

fn check(version: &str) -> Result<(), String> {
    match text::is_word(version, limits::VERSION_CHARS) {
        true => Ok(()),
        false => Err("a version is empty, too long or not printable".into()),
    }
}
