//! Limits of the RPM cataloger, with their reasons.

/// Size of a database file. Images stay below 60 MB, and a full workstation has 150 MB.
pub(super) const DATABASE_BYTES_MAX: u64 = 256 << 20;

/// Packages per database. A full workstation has under 6,000.
pub(super) const PACKAGES_MAX: usize = 50_000;

/// Index entries per header: rpm's own limit (`HEADER_TAGS_MAX` in lib/header.c).
pub(super) const HEADER_ENTRIES_MAX: u32 = 0xffff;

/// Data bytes per header: rpm's own limit (`HEADER_DATA_MAX`).
pub(super) const HEADER_DATA_BYTES_MAX: u32 = 0x0fff_ffff;

/// Length of a name, version, release or architecture. Longer values are invalid.
pub(super) const NAME_BYTES_MAX: usize = 256;

/// Bytes kept of free text (license, vendor, module label).
pub(super) const TEXT_BYTES_MAX: usize = 512;

/// Length of a path: Linux's `PATH_MAX`.
pub(super) const PATH_BYTES_MAX: usize = 4096;

/// Total bytes of the paths in one database. A directory name is stored once for all its files, so
/// a small header can expand to terabytes. 200,000 real files take about 16 MB.
pub(super) const PATH_BYTES_TOTAL_MAX: usize = 64 << 20;

/// Memory overhead per path, so that empty names also count against the limit.
pub(super) const PATH_OVERHEAD_BYTES: usize = 32;

/// Files of one package. The largest known packages have about 100,000.
pub(super) const FILES_PER_PACKAGE_MAX: usize = 1_000_000;

/// Header errors kept while a database is read.
pub(super) const DAMAGE_MAX: usize = 1000;
