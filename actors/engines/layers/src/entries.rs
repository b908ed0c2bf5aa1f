//! A compact table of a layer's entries. All text is in one string, so 100,000 files need two
//! allocations instead of 200,000.

use kedge_artifact::image::FileKind;
use serde::{Deserialize, Serialize};

/// One file, directory or link of a layer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// Path without leading slash; empty for the root itself.
    pub path: &'a str,
    /// Link target; empty for other kinds. Normalized like `path` for hard links, and verbatim for
    /// symbolic links.
    pub link: &'a str,
    pub kind: FileKind,
    /// Permission bits, 0o7777 mask.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    /// Size in bytes; 0 for anything but regular files.
    pub size: u64,
}

/// An entry before normalization.
#[derive(Debug, Clone, Copy)]
pub struct NewEntry<'a> {
    /// Absolute or relative path, not normalized.
    pub path: &'a [u8],
    /// Link target; ignored for other kinds.
    pub link: &'a [u8],
    pub kind: FileKind,
    /// Only the permission bits are stored.
    pub mode: u32,
    pub uid: u32,
    pub gid: u32,
    pub size: u64,
    /// True for a sparse file, whose body is never read.
    pub sparse: bool,
}

/// The entries of a layer. Rows are in path order after [`EntryTable::sort`].
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct EntryTable {
    text: String,
    rows: Vec<Row>,
}

impl PartialEq for EntryTable {
    /// Compares the entries in order, ignoring the layout of their text in memory.
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for EntryTable {}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Row {
    path: u32,
    path_bytes: u16,
    link_bytes: u16,
    kind: FileKind,
    mode: u16,
    uid: u32,
    gid: u32,
    size: u64,
}

impl EntryTable {
    /// Adds an entry and returns its row.
    ///
    /// # Panics
    /// If the caller has not enforced `PATH_BYTES_MAX` and `PATH_BYTES_TOTAL_MAX`.
    pub fn push(&mut self, entry: &Entry<'_>) -> u32 {
        let row = Row {
            path: u32::try_from(self.text.len()).expect("bounded by PATH_BYTES_TOTAL_MAX"),
            path_bytes: u16::try_from(entry.path.len()).expect("bounded by PATH_BYTES_MAX"),
            link_bytes: u16::try_from(entry.link.len()).expect("bounded by PATH_BYTES_MAX"),
            kind: entry.kind,
            mode: (entry.mode & 0o7777) as u16,
            uid: entry.uid,
            gid: entry.gid,
            size: entry.size,
        };
        self.text.push_str(entry.path);
        self.text.push_str(entry.link);
        self.rows.push(row);
        u32::try_from(self.rows.len() - 1).expect("bounded by ENTRIES_MAX")
    }

    #[must_use]
    pub const fn text_bytes(&self) -> usize {
        self.text.len()
    }

    #[must_use]
    pub const fn len(&self) -> usize {
        self.rows.len()
    }

    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Returns the entry in a row. The entry is empty if the row or its text is out of bounds,
    /// which only a corrupt cache file can cause.
    #[must_use]
    pub fn get(&self, row: u32) -> Entry<'_> {
        match self.rows.get(row as usize) {
            Some(row) => self.view(row),
            None => Entry {
                path: "",
                link: "",
                kind: FileKind::Special,
                mode: 0,
                uid: 0,
                gid: 0,
                size: 0,
            },
        }
    }

    fn view(&self, row: &Row) -> Entry<'_> {
        let start = row.path as usize;
        let middle = start + row.path_bytes as usize;
        let end = middle + row.link_bytes as usize;
        Entry {
            path: self.text.get(start..middle).unwrap_or(""),
            link: self.text.get(middle..end).unwrap_or(""),
            kind: row.kind,
            mode: u32::from(row.mode),
            uid: row.uid,
            gid: row.gid,
            size: row.size,
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = Entry<'_>> {
        self.rows.iter().map(|row| self.view(row))
    }

    /// Returns the row of a path. Requires [`EntryTable::sort`].
    #[must_use]
    pub fn find(&self, path: &str) -> Option<u32> {
        let index = self.rows.binary_search_by(|row| self.view(row).path.cmp(path)).ok()?;
        u32::try_from(index).ok()
    }

    /// Sorts by path and keeps the last entry of each path, as extraction would. Returns the new
    /// row for each old row, or `None` if the entry was replaced.
    pub fn sort(&mut self) -> Vec<Option<u32>> {
        let mut order: Vec<u32> = (0..self.rows.len()).map(|index| index as u32).collect();
        // Sorts in place. Rows with the same path stay in archive order.
        order.sort_unstable_by(|a, b| self.get(*a).path.cmp(self.get(*b).path).then(a.cmp(b)));
        let mut moved = vec![None; self.rows.len()];
        let mut kept = 0_u32;
        for (at, row) in order.iter().enumerate() {
            let next = order.get(at + 1);
            if next.is_none_or(|next| self.get(*next).path != self.get(*row).path) {
                moved[*row as usize] = Some(kept);
                kept += 1;
            }
        }
        // Permute in place: three million entries take 100 MB.
        for start in 0..order.len() {
            let mut at = start;
            while order[at] as usize != start {
                let from = order[at] as usize;
                self.rows.swap(at, from);
                order[at] = at as u32;
                at = from;
            }
            order[at] = at as u32;
        }
        self.keep_last(kept as usize);
        moved
    }

    /// Keeps the last of each run of rows with the same path. `count` is the number of rows that
    /// remain.
    fn keep_last(&mut self, count: usize) {
        if count == self.rows.len() {
            return;
        }
        let mut kept = 0;
        for at in 0..self.rows.len() {
            let path = |row: &Row| self.view(row).path;
            let replaced =
                self.rows.get(at + 1).is_some_and(|next| path(next) == path(&self.rows[at]));
            if !replaced {
                self.rows[kept] = self.rows[at];
                kept += 1;
            }
        }
        self.rows.truncate(kept);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str, size: u64) -> Entry<'_> {
        Entry { path, link: "", kind: FileKind::File, mode: 0o644, uid: 0, gid: 0, size }
    }

    #[test]
    fn the_last_entry_of_a_path_wins() {
        let mut table = EntryTable::default();
        for (path, size) in [("b", 1), ("a", 2), ("b", 3), ("a/c", 4), ("b", 5)] {
            table.push(&file(path, size));
        }
        let moved = table.sort();
        let rows: Vec<_> = table.iter().map(|entry| (entry.path, entry.size)).collect();
        assert_eq!(rows, [("a", 2), ("a/c", 4), ("b", 5)]);
        assert_eq!(moved, [None, Some(0), None, Some(1), Some(2)]);
        assert_eq!(table.find("a/c"), Some(1));
        assert_eq!(table.find("c"), None);
        assert_eq!(table.get(99).path, "");
    }
}
