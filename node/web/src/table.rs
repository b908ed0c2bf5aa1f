//! A table that the API sorts and pages with the parameters `sort` and `offset`. The macro in
//! `table.html` renders it.

use crate::page::Visit;
use minijinja::{Value, context};

/// The order of a table whose URL has no `sort`.
const DEFAULT_ORDER: &str = "priority";
/// All other orders are descending.
const ASCENDING_ORDERS: [&str; 4] = ["name", "due", "team", "namespace"];

#[derive(Debug, Clone, Copy)]
pub(crate) struct Column {
    /// Selects the cell's content in the page's template.
    key: &'static str,
    label: &'static str,
    /// Values of `sort`. Each click on the header selects the next value.
    orders: &'static [&'static str],
    /// Whether the column shares the remaining width and truncates its secondary text.
    is_flexible: bool,
}

impl Column {
    pub(crate) const fn new(key: &'static str, label: &'static str) -> Self {
        Self { key, label, orders: &[], is_flexible: false }
    }

    pub(crate) const fn sorted_by(self, orders: &'static [&'static str]) -> Self {
        Self { orders, ..self }
    }

    pub(crate) const fn flexible(self) -> Self {
        Self { is_flexible: true, ..self }
    }

    /// Returns the order that a click on the header selects.
    fn next_order(&self, current: &str) -> Option<&'static str> {
        let after = self.orders.iter().skip_while(|order| **order != current).nth(1);
        after.or(self.orders.first()).copied()
    }

    fn header(&self, visit: &Visit, order: &str) -> Value {
        let is_sorted = self.orders.contains(&order);
        let direction = if ASCENDING_ORDERS.contains(&order) { "ascending" } else { "descending" };
        let link = |order| visit.link_with(&[("sort", order), ("offset", "")]);
        context! {
            key => self.key,
            label => self.label,
            is_flexible => self.is_flexible,
            direction => is_sorted.then_some(direction),
            order => (is_sorted && self.orders.len() > 1).then_some(order),
            link => self.next_order(order).map(link),
        }
    }
}

pub(crate) struct Table {
    pub(crate) columns: &'static [Column],
    /// Name of a row, in the singular and the plural.
    pub(crate) unit: [&'static str; 2],
}

/// The position of a page in the list of all rows.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Window {
    pub(crate) offset: u64,
    pub(crate) limit: u64,
    /// Number of rows on all pages.
    pub(crate) row_count: u64,
    pub(crate) next_offset: Option<u64>,
}

impl Window {
    /// From an offset beyond the end, the previous page is the last page.
    fn previous_offset(self) -> Option<u64> {
        (self.offset > 0).then(|| self.offset.min(self.row_count).saturating_sub(self.limit))
    }
}

impl Table {
    /// Returns the first argument of the `table` macro.
    pub(crate) fn value(&self, visit: &Visit, window: Window) -> Value {
        // The default order is the first order of the first column.
        let default = self.columns.first().and_then(|column| column.orders.first());
        self.value_in_order(visit, window, default.copied().unwrap_or(DEFAULT_ORDER))
    }

    /// Like [`Self::value`], for a list whose order without `sort` is `default`.
    pub(crate) fn value_in_order(&self, visit: &Visit, window: Window, default: &str) -> Value {
        let link = |offset: u64| match offset {
            0 => visit.link("offset", ""),
            offset => visit.link("offset", &offset.to_string()),
        };
        let order = visit.query("sort").unwrap_or(default);
        context! {
            columns => self.columns.iter().map(|column| column.header(visit, order)).collect::<Vec<_>>(),
            unit => self.unit[usize::from(window.row_count != 1)],
            offset => window.offset,
            row_count => window.row_count,
            previous => window.previous_offset().map(link),
            next => window.next_offset.filter(|next| *next > window.offset).map(link),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_header_cycles_through_its_orders() {
        let column = Column::new("id", "ID").sorted_by(&["priority", "name"]);
        let next = ["priority", "name", "epss"].map(|order| column.next_order(order));
        assert_eq!(next, [Some("name"), Some("priority"), Some("priority")]);
        assert_eq!(Column::new("id", "ID").next_order("name"), None);
    }

    #[test]
    fn the_previous_page_has_rows() {
        let previous = |offset| {
            Window { offset, limit: 50, row_count: 120, next_offset: None }.previous_offset()
        };
        assert_eq!([0, 20, 100, 900].map(previous), [None, Some(0), Some(50), Some(70)]);
    }
}
