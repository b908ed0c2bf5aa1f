//! The totals of a table.

use crate::table::{Cell, Head};
use serde::Serialize;
use std::collections::BTreeMap;

/// The note of a table that was cut off at a limit.
pub const MORE_ROWS: &str = "There are more rows.";

/// The columns whose values are counted, and those values in the order of display.
const COUNTED: [(&str, &[&str]); 3] = [
    ("severity", &["critical", "high", "medium", "low", "negligible", "unknown"]),
    ("verdict", &["stop", "warn", "incomplete", "go", "unknown"]),
    (
        "category",
        &[
            "restricted",
            "network-copyleft",
            "strong-copyleft",
            "weak-copyleft",
            "unknown",
            "permissive",
        ],
    ),
];

#[derive(Debug, Serialize)]
pub(crate) struct Totals {
    rows: u64,
    /// False if the table was cut off, so that there are rows that were not counted.
    pub(crate) complete: bool,
    /// The number of rows with each value of the severity, verdict or category column.
    values: BTreeMap<&'static str, u64>,
    #[serde(skip)]
    counted: Option<(usize, &'static [&'static str])>,
}

impl Totals {
    pub(crate) fn new(head: &Head) -> Self {
        let counted = COUNTED.into_iter().find_map(|(name, values)| {
            Some((head.columns.iter().position(|column| column.name == name)?, values))
        });
        Self { rows: 0, complete: true, values: BTreeMap::new(), counted }
    }

    pub(crate) fn add(&mut self, cells: &[Cell]) {
        self.rows += 1;
        let Some((index, values)) = self.counted else { return };
        let text = cells.get(index).map(Cell::plain).unwrap_or_default();
        if let Some(value) = values.iter().find(|value| value.eq_ignore_ascii_case(&text)) {
            *self.values.entry(*value).or_default() += 1;
        }
    }

    /// Returns `notes` after a sentence with the totals.
    pub(crate) fn before(&self, notes: &[String]) -> Vec<String> {
        let values = self.counted.iter().flat_map(|(_, values)| values.iter());
        let counts = values.filter_map(|name| Some(format!("{} {name}", self.values.get(name)?)));
        let counts = counts.collect::<Vec<_>>().join(", ");
        let counts = if counts.is_empty() { counts } else { format!(" ({counts})") };
        let total = (self.rows > 0).then(|| format!("Total rows: {}{counts}.", self.rows));
        total.into_iter().chain(notes.iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Column;

    #[test]
    fn the_totals_count_incomplete_verdicts() {
        let column = Column { name: "verdict".into(), title: "Verdict".into(), share: 1 };
        let mut totals = Totals::new(&Head { columns: vec![column], ..Head::default() });

        totals.add(&[Cell::text("go")]);
        totals.add(&[Cell::text("incomplete")]);

        assert_eq!(totals.before(&[]), ["Total rows: 2 (1 incomplete, 1 go)."]);
    }
}
