//! Limits of the binary scanner, with their reasons.

/// Smallest file that is scanned. An ELF header alone is 64 bytes.
pub(super) const FILE_BYTES_MIN: u64 = 128;

/// Bytes buffered to parse the headers. In real binaries, ELF program headers and notes, PE section
/// tables and Mach-O load commands end before this offset.
pub(super) const HEAD_BYTES: usize = 16 << 10;

/// Bytes that must follow a possible start of a compressed stream before it is tested. In real
/// data, the first deflate block produces output within this distance.
pub(super) const LOOK_AHEAD_BYTES: usize = 512;

/// Bytes of Go build info (version and module list). Kubernetes has about 60 KB.
pub(super) const GO_INFO_BYTES_MAX: usize = 4 << 20;

/// Lines of the module list.
pub(super) const GO_MODULES_MAX: usize = 20_000;

/// Writable data buffered for a Go binary that may predate Go 1.18. Kubernetes has 2 MB.
pub(super) const GO_DATA_BYTES_MAX: u64 = 16 << 20;

/// Candidate toolchain version strings in a binary that may predate Go 1.18. Real binaries have
/// about ten.
pub(super) const GO_VERSION_TEXTS_MAX: usize = 10_000;

/// Length of a toolchain version such as `go1.16.7 X:regabi`.
pub(super) const GO_VERSION_BYTES_MAX: usize = 128;

/// Size of a Go function table up to the end of its names. The largest binary seen has 16 MB of
/// names.
pub(super) const GO_FUNCTION_TABLE_BYTES_MAX: u64 = 256 << 20;

/// Function tables per binary: its own and those of embedded binaries.
pub(super) const GO_FUNCTION_TABLES_MAX: usize = 8;

/// Bytes kept of a Go function name. The rest is type parameters.
pub(super) const GO_FUNCTION_BYTES_MAX: usize = 4096;

/// Go function names per binary. The largest seen has 212,000.
pub(super) const GO_FUNCTIONS_MAX: usize = 1_000_000;

/// Functions per Go module that are kept in the SBOM. Each takes about nine bits. The standard
/// library contributes up to 17,000, and modules with more functions are generated interfaces.
pub(super) const GO_MODULE_FUNCTIONS_MAX: usize = 20_000;

/// Decompressed size of a cargo-auditable dependency list. cargo-auditable uses the same limit.
pub(super) const AUDIT_JSON_BYTES_MAX: usize = 8 << 20;

/// Bytes before an ELF section table that are searched for section names, which take about 400.
/// `patchelf` leaves the old table and up to a page of padding in between.
pub(super) const SECTION_NAMES_BYTES: u64 = 8 << 10;

/// Crates per dependency list.
pub(super) const AUDIT_CRATES_MAX: usize = 20_000;

/// Candidate dependency lists that are kept until the section table identifies the real list.
pub(super) const AUDIT_CANDIDATES_MAX: usize = 4;

/// Possible starts of a dependency list tried per file; each costs a few microseconds. Random
/// bytes have about 25,000 per gigabyte.
pub(super) const AUDIT_TRIALS_MAX: usize = 200_000;

/// Bytes of an ELF section table: 65,280 sections of 64 bytes.
pub(super) const SECTION_TABLE_BYTES_MAX: u64 = 65_280 * 64;

/// Length of a name or version.
pub(super) const NAME_BYTES_MAX: usize = 1024;

/// Compressed streams that are fully decompressed per file. Without this limit, a file that
/// consists of such streams could take minutes.
pub(super) const AUDIT_STREAMS_MAX: usize = 16;

/// Size of a note segment. The largest seen are 2 KB.
pub(super) const NOTES_BYTES_MAX: u64 = 64 << 10;

/// Note segments per file. Linkers write one or two.
pub(super) const NOTE_SEGMENTS_MAX: usize = 8;

/// Size of the window that classifiers search.
pub(super) const CLASSIFIER_WINDOW_BYTES: usize = 256 << 10;

/// Overlap between windows, and so the longest match that is always found.
pub(super) const CLASSIFIER_OVERLAP_BYTES: usize = 4 << 10;

/// Smallest script that a classifier reads: a file with only a version, such as `1.2.3`.
pub(super) const CLASSIFIER_SCRIPT_BYTES_MIN: u64 = 5;

/// Length of a version that a pattern extracts.
pub(super) const CLASSIFIER_VERSION_BYTES_MAX: usize = 64;

/// Size of a classifier file. The built-in classifiers take about 45 KB.
pub(super) const CLASSIFIER_BYTES_MAX: usize = 1 << 20;

/// Classifiers per set.
pub(super) const CLASSIFIERS_MAX: usize = 2000;

/// File names, and directories, per classifier.
pub(super) const CLASSIFIER_FILES_MAX: usize = 32;

/// Patterns per classifier. Each costs one pass over the file.
pub(super) const CLASSIFIER_PATTERNS_MAX: usize = 16;

/// CPE names per classifier.
pub(super) const CLASSIFIER_CPES_MAX: usize = 16;

pub(super) const CLASSIFIER_PATTERN_BYTES_MAX: usize = 1024;

/// Length of a name in a classifier file.
pub(super) const CLASSIFIER_TEXT_BYTES_MAX: usize = 256;

/// Size of a compiled pattern. `.{0,1000}` takes about 100 KB.
pub(super) const CLASSIFIER_REGEX_BYTES_MAX: usize = 2 << 20;

/// Bytes read of a Windows version resource. Translations make the resource long, but the first
/// translation has every field.
pub(super) const PRODUCT_INFO_BYTES_MAX: usize = 8 << 10;

/// UTF-16 code units per string in the version resource.
pub(super) const PRODUCT_TEXT_UNITS_MAX: usize = 200;

/// Size of the ELF program headers that are searched for embedded applications: 146 segments.
/// Linkers write about 15.
pub(super) const PROGRAM_TABLE_BYTES_MAX: u64 = 8 << 10;

/// Length of a bundler's marker with its context. The longest is 40 bytes.
pub(super) const MARKER_BYTES_MAX: usize = 64;

/// Bytes searched for UPX's header, which follows a few program headers.
pub(super) const UPX_HEADER_BYTES: usize = 1 << 10;

/// Bytes searched at the start of a writable segment. .NET and GraalVM put their variables in the
/// first 200 KB.
pub(super) const VARIABLES_BYTES_MAX: u64 = 1 << 20;

/// Smallest read-only segment that is searched. Python's standard library alone takes 4 MB.
pub(super) const CONSTANTS_BYTES_MIN: u64 = 2 << 20;

/// Bytes searched at each end of a read-only segment. Nuitka's strings are next to its payload.
pub(super) const CONSTANTS_EDGE_BYTES: u64 = 256 << 10;

/// Possible package lists that are buffered per binary and format. Normally there is one.
pub(super) const EMBEDDED_CANDIDATES_MAX: usize = 4;

/// Bytes read of a .NET bundle's header, enough for the longest ID.
pub(super) const BUNDLE_HEADER_BYTES: u64 = 512;

/// Size of the `deps.json` in a .NET bundle. A package takes about 1 KB.
pub(super) const BUNDLE_TEXT_BYTES_MAX: u64 = 8 << 20;

/// Compressed size of GraalVM's SBOM. Oracle's example with class-level metadata has 1.1 MB.
pub(super) const NATIVE_SBOM_GZIP_BYTES_MAX: u64 = 4 << 20;

/// Decompressed size of GraalVM's SBOM. The same example has 13.7 MB.
pub(super) const NATIVE_SBOM_BYTES_MAX: u64 = 32 << 20;
