//! Limits on untrusted input, each with its rationale.

/// Maximum length of a version. The longest real versions (Go pseudo-versions, Debian backports of
/// Git snapshots) are under 200 bytes. The limit keeps a comparison under a tenth of a millisecond.
pub const VERSION_BYTES_MAX: usize = 1_024;

/// Maximum length of a range expression. Real npm advisories with dozens of alternatives are under
/// 4 KiB.
pub const RANGE_BYTES_MAX: usize = 64 * 1_024;

/// Maximum number of comparators in a range expression. Real ranges list a few hundred versions.
/// Each is compared with the whole version, so this bounds an evaluation to a few milliseconds. The
/// error message in `constraint` repeats the value.
pub const COMPARATORS_MAX: usize = 1_024;

/// Characters of an invalid input that an error message includes.
pub const EXCERPT_CHARS: usize = 80;
