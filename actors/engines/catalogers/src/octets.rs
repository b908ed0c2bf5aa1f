//! Bounds-checked reads from untrusted bytes, for the binary formats (RPM databases, ZIP, ELF, PE,
//! Mach-O). An out-of-range read returns `None`. Also holds the bounded problem list of a file.

use kedge_artifact::problem::Problem;

/// Byte order of a format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Order {
    Little,
    Big,
}

/// Returns `length` bytes at `offset`, or `None` if they are out of range.
pub(super) fn slice(bytes: &[u8], offset: u64, length: u64) -> Option<&[u8]> {
    let start = usize::try_from(offset).ok()?;
    let end = usize::try_from(offset.checked_add(length)?).ok()?;
    bytes.get(start..end)
}

fn array<const N: usize>(bytes: &[u8], offset: usize) -> Option<[u8; N]> {
    bytes.get(offset..offset.checked_add(N)?)?.try_into().ok()
}

pub(super) fn u16_at(bytes: &[u8], offset: usize, order: Order) -> Option<u16> {
    let raw = array(bytes, offset)?;
    Some(match order {
        Order::Little => u16::from_le_bytes(raw),
        Order::Big => u16::from_be_bytes(raw),
    })
}

pub(super) fn u32_at(bytes: &[u8], offset: usize, order: Order) -> Option<u32> {
    let raw = array(bytes, offset)?;
    Some(match order {
        Order::Little => u32::from_le_bytes(raw),
        Order::Big => u32::from_be_bytes(raw),
    })
}

pub(super) fn u64_at(bytes: &[u8], offset: usize, order: Order) -> Option<u64> {
    let raw = array(bytes, offset)?;
    Some(match order {
        Order::Little => u64::from_le_bytes(raw),
        Order::Big => u64::from_be_bytes(raw),
    })
}

/// Maximum problems kept per file, so that a corrupt database cannot flood the report. The rest are
/// only counted.
const PROBLEMS_PER_FILE_MAX: usize = 50;

/// The problems of one file, bounded.
#[derive(Debug)]
pub(super) struct FileProblems {
    place: String,
    list: Vec<Problem>,
    left_out: usize,
    gap_left_out: bool,
}

impl FileProblems {
    /// Creates an empty list for the file at `path` (without a leading slash).
    pub(super) fn of(path: &str) -> Self {
        Self { place: format!("/{path}"), list: Vec::new(), left_out: 0, gap_left_out: false }
    }

    /// Reports that packages of the file may be missing.
    pub(super) fn degraded(&mut self, code: &str, message: impl Into<String>) {
        self.push(Problem::degraded(code, self.place.as_str(), message));
    }

    /// Reports that no result for this file is reliable.
    pub(super) fn error(&mut self, code: &str, message: impl Into<String>) {
        self.push(Problem::error(code, self.place.as_str(), message));
    }

    /// Adds a remark.
    pub(super) fn info(&mut self, code: &str, message: impl Into<String>) {
        self.push(Problem::info(code, self.place.as_str(), message));
    }

    /// Adds a finished problem, whose place may be a member of the file.
    pub(super) fn push(&mut self, problem: Problem) {
        if self.list.len() < PROBLEMS_PER_FILE_MAX {
            self.list.push(problem);
            return;
        }
        // A more severe problem replaces a less severe one.
        self.left_out += 1;
        let lesser = self.list.iter().position(|kept| kept.severity < problem.severity);
        let left_out = match lesser {
            Some(lesser) => {
                self.list.push(problem);
                self.list.remove(lesser)
            }
            None => problem,
        };
        self.gap_left_out |= left_out.is_gap();
    }

    /// Returns the problems, plus a summary entry if some were omitted.
    pub(super) fn finish(mut self) -> Vec<Problem> {
        if self.left_out > 0 {
            let message = format!(
                "additional problems that are not listed: {} (limit: 50 per file)",
                self.left_out
            );
            self.list.push(match self.gap_left_out {
                true => Problem::degraded("problems_left_out", self.place, message),
                false => Problem::info("problems_left_out", self.place, message),
            });
        }
        self.list
    }
}

/// Truncates `text` to at most `bytes_max` bytes at a character boundary.
pub(super) fn cut(mut text: String, bytes_max: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_reads_return_none() {
        let bytes = [1u8, 2, 3];
        assert_eq!(u16_at(&bytes, 1, Order::Big), Some(0x0203));
        assert_eq!(u16_at(&bytes, 1, Order::Little), Some(0x0302));
        assert_eq!(u16_at(&bytes, 2, Order::Big), None);
        assert_eq!(u32_at(&bytes, 0, Order::Big), None);
        assert_eq!(u64_at(&bytes, usize::MAX, Order::Big), None);
        assert_eq!(slice(&bytes, u64::MAX, 2), None);
        assert_eq!(slice(&bytes, 1, 2), Some(&bytes[1..]));
    }

    #[test]
    fn problems_are_bounded_and_counted() {
        let mut problems = FileProblems::of("a");
        for _ in 0..PROBLEMS_PER_FILE_MAX + 7 {
            problems.degraded("x", "y");
        }
        let list = problems.finish();
        assert_eq!(list.len(), PROBLEMS_PER_FILE_MAX + 1);
        assert!(list.last().unwrap().message.contains("are not listed: 7 ("));
    }

    #[test]
    fn severe_problems_displace_minor_ones() {
        let mut problems = FileProblems::of("a");
        for _ in 0..PROBLEMS_PER_FILE_MAX {
            problems.info("small", "y");
        }
        problems.error("grave", "y");
        problems.info("late", "y");
        let list = problems.finish();
        assert_eq!(list.len(), PROBLEMS_PER_FILE_MAX + 1);
        assert!(list.iter().any(|problem| problem.code == "grave"));
        assert!(list.iter().all(|problem| problem.code != "late"));
        assert!(list.last().unwrap().message.contains("are not listed: 2 ("));
    }

    #[test]
    fn cuts_at_characters() {
        assert_eq!(cut("aé".to_owned(), 2), "a");
        assert_eq!(cut("aé".to_owned(), 3), "aé");
    }
}
