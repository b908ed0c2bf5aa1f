//! One page of a sorted list.

use std::cmp::Ordering;

#[derive(Debug, Clone, Copy)]
pub(crate) struct Window {
    pub(crate) offset: u64,
    pub(crate) limit: usize,
}

impl Window {
    /// Drops the rows that follow the first row of the next page, however ties are broken.
    pub(super) fn keep_leading<T: Copy>(
        self,
        rows: &mut Vec<T>,
        compare: impl Fn(&T, &T) -> Ordering,
    ) {
        let end = usize::try_from(self.offset).unwrap_or(usize::MAX).saturating_add(self.limit);
        if end < rows.len() {
            let next = *rows.select_nth_unstable_by(end, &compare).1;
            rows.retain(|row| compare(row, &next).is_le());
        }
    }

    /// Returns the rows of the page, and the offset of the next page. Sorts only as many rows as
    /// necessary.
    pub(crate) fn page<T>(
        self,
        mut rows: Vec<T>,
        compare: impl Fn(&T, &T) -> Ordering,
    ) -> (Vec<T>, Option<u64>) {
        let offset = usize::try_from(self.offset).unwrap_or(usize::MAX);
        let end = offset.saturating_add(self.limit);
        let has_more = end < rows.len();
        if has_more {
            rows.select_nth_unstable_by(end, &compare);
            rows.truncate(end);
        }
        rows.sort_unstable_by(&compare);
        (rows.into_iter().skip(offset).collect(), has_more.then_some(end as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_the_trailing_rows_does_not_change_a_page() {
        let rows: Vec<(u8, u8)> = (0..12).map(|number| (number % 3, number * 5 % 12)).collect();

        for (offset, limit) in [(0, 1), (0, 4), (3, 3), (8, 3), (8, 4), (20, 1)] {
            let window = Window { offset, limit };
            let mut leading = rows.clone();
            window.keep_leading(&mut leading, |a, b| a.0.cmp(&b.0));

            assert_eq!(window.page(leading, Ord::cmp), window.page(rows.clone(), Ord::cmp));
        }
    }
}
