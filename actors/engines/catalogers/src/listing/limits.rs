//! Limits for lock files and manifests, with their reasons.

/// Size of a lock file. Monorepos have a `package-lock.json` of 74 MB. Parsed values borrow from
/// the input.
pub(crate) const LOCK_BYTES_MAX: u64 = 256 << 20;

/// Size of a TOML file. The largest known `uv.lock` is about 3 MB. [`TOML_MARKS_MAX`] bounds the
/// parsed tree of a malicious file.
pub(crate) const TOML_BYTES_MAX: u64 = 32 << 20;

/// Keys, tables and arrays per TOML file, estimated from punctuation before parsing. In memory, a
/// table takes 100 times as many bytes as its shortest text form. A 3 MB `uv.lock` has about 60,000
/// of these items.
pub(crate) const TOML_MARKS_MAX: usize = 500_000;

/// Size of a manifest or lock file in XML or a line-based format. Real files are under 1 MB.
pub(crate) const TEXT_BYTES_MAX: u64 = 8 << 20;

/// Packages of one file. A lock file of 74 MB has up to 165,000.
pub(crate) const PACKAGES_MAX: usize = 250_000;

/// Dependency edges per file. Each takes about 150 bytes. Dense graphs have eight edges per
/// package.
pub(crate) const NEEDS_MAX: usize = 500_000;

/// Members per JSON object. Lock files list a package once per install path.
pub(crate) const ROWS_MAX: usize = 1_000_000;

/// Length kept of a parser's error message, which may quote the file.
pub(crate) const MESSAGE_BYTES_MAX: usize = 240;

/// Depth of XML elements; project files have under twenty.
pub(crate) const XML_NESTING_MAX: usize = 64;

/// Elements of one XML file; each costs about 150 bytes.
pub(crate) const XML_ELEMENTS_MAX: usize = 200_000;

/// Attributes of one XML element; NuGet's have five.
pub(crate) const XML_ATTRIBUTES_MAX: usize = 64;

/// Names of unversioned packages kept per file, for lookup among the installed packages. Projects
/// list a few hundred.
pub(crate) const UNVERSIONED_MAX: usize = 2_000;

/// Bytes of a declared version range. The longest known ones list about 20 major versions.
pub(crate) const RANGE_BYTES_MAX: usize = 256;
