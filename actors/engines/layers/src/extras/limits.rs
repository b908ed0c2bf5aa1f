//! Limits of the optional analyzers. An exceeded limit is reported in the analyzer's state.

/// Maximum number of altered or missing package files to report. An image with its documentation
/// removed lacks about 10,000 files.
pub const ALTERED_FILES_MAX: usize = 100_000;

/// Bytes per file that are searched for secrets. Configuration and source files are far smaller.
/// Larger text files are data, and only their start is searched.
pub const SECRET_FILE_BYTES_MAX: u64 = 32 << 20;

/// Bytes used to detect binary files, which are not searched. As in git, a NUL byte means binary.
pub const SNIFF_BYTES: usize = 8000;

/// Bytes after a keyword that a rule can match. A PEM block of a 4096-bit RSA key is 3.3 KB.
pub const SECRET_WINDOW_BYTES: usize = 4096;

/// Bytes buffered before a search, so that small chunks are as efficient as large ones.
pub const SEARCH_BLOCK_BYTES: usize = 128 << 10;

/// Secrets reported per file. A data dump can contain thousands of secrets of the same kind, and
/// reporting the first secrets is enough.
pub const SECRETS_PER_FILE_MAX: usize = 100;

/// Keyword matches examined per file: one per 32 bytes of the largest file. Only malicious files
/// have more.
pub const SECRET_CANDIDATES_PER_FILE_MAX: u64 = 1 << 20;

/// Findings of one kind (secrets, matching lines, malware) per layer.
pub const FINDINGS_PER_LAYER_MAX: usize = 10_000;

pub const RULES_BYTES_MAX: usize = 1 << 20;

pub const RULES_MAX: usize = 1000;

/// Compiled size of one built-in or user-defined expression.
pub const REGEX_BYTES_MAX: usize = 1 << 20;

/// Length of one user-defined expression.
pub const CONTENT_PATTERN_BYTES_MAX: usize = 4096;

pub const CONTENT_PATTERNS_MAX: usize = 100;

/// Bytes per file that the content search reads.
pub const CONTENT_FILE_BYTES_MAX: u64 = 32 << 20;

/// Bytes of one line that are matched at a time. Longer lines are matched in chunks.
pub const CONTENT_LINE_BYTES_MAX: usize = 64 << 10;

/// Overlap between the chunks of a long line, so that matches across a boundary are found.
pub const CONTENT_OVERLAP_BYTES: usize = 4096;

/// Lines reported per file and expression.
pub const CONTENT_LINES_MAX: usize = 1000;

pub const RETRIEVED_FILES_MAX: usize = 100;

/// Size of one retrieved file, unless a lower limit is configured.
pub const RETRIEVED_FILE_BYTES_MAX: u64 = 1 << 20;

/// Total size of an image's retrieved files, which are stored in one document with the file list.
pub const RETRIEVED_BYTES_TOTAL_MAX: usize = 16 << 20;

/// Size of `/etc/passwd` or `/etc/shadow`; enough for 10,000 accounts.
pub const ACCOUNT_FILE_BYTES_MAX: u64 = 1 << 20;

/// Accounts per image.
pub const ACCOUNTS_MAX: usize = 10_000;

pub const ACCOUNT_FIELD_BYTES_MAX: usize = 1024;

/// Length of a malware signature's name.
pub const SIGNATURE_BYTES_MAX: usize = 256;

/// Bytes that a process searches for secrets before it builds the faster automaton, which takes about as long.
pub const SECRET_NFA_BYTES_MAX: usize = 1 << 20;
