//! Bounds on what a target can make us do, beside the analyzer's and the registry client's.

/// Indexes inside indexes that are followed. Real images have one, with an OCI layout around two.
pub const INDEX_DEPTH_MAX: usize = 4;

/// Images of one index that are analysed together. The official images have up to twelve.
pub const INDEX_IMAGES_MAX: usize = 64;

/// Children of one index that are fetched to list its images: each image may have several attestations.
pub const INDEX_DOCUMENTS_MAX: usize = 4 * INDEX_IMAGES_MAX;

/// Members of an archive. `docker save` writes three per layer, plus one per image.
pub const ARCHIVE_MEMBERS_MAX: usize = 100_000;

/// Bytes of one extension header (long name, pax) of an archive.
pub const ARCHIVE_META_BYTES_MAX: u64 = 1024 * 1024;

/// Bytes after the end marker of an archive that are looked at. Tools fill up their last record with zeros:
/// 10 KiB as a rule, and seldom over 1 MiB.
pub const ARCHIVE_PADDING_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Links followed inside an archive to find a layer; `docker save` used to link equal layers.
pub const ARCHIVE_LINKS_MAX: usize = 8;

/// Bytes of `index.json`, `manifest.json` and `oci-layout`.
pub const LAYOUT_DOCUMENT_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Directories below each other. The kernel's PATH_MAX allows 2048; nobody installs that deep.
pub const DIRECTORY_DEPTH_MAX: usize = 512;

/// Layers that a registry is asked about at a time, a head request each.
pub const LAYERS_ASKED_MAX: usize = 8;

/// Chunks of tar bytes between the two threads that work on one layer, each `CHUNK_BYTES` of the
/// analyzer: enough that neither waits for the other's scheduling.
pub const PIPELINE_CHUNKS: usize = 8;

/// Bytes of a blob between two progress messages.
pub const PROGRESS_STEP_BYTES: u64 = 1024 * 1024;

/// Names listed in an error message.
pub const NAMES_SHOWN_MAX: usize = 10;

/// Bytes of file bodies, counted twice for what catalogers make of them, that the layers of one
/// analysis hold at one time. One larger body is held alone.
pub const BODIES_BYTES_MAX: u64 = 128 << 20;

/// Memory that an analysis is let in with, however small its layers: a process, inflate windows and
/// the chunks between threads.
pub const ANALYSIS_BYTES_MIN: u64 = 40 << 20;

/// The same for the largest image: bodies of files (`BODIES_BYTES_MAX`) and what is learnt of the
/// fullest measured images. One that needs more is ended at `CHILD_MEMORY_BYTES`.
pub const ANALYSIS_BYTES_MAX: u64 = 256 << 20;

/// Bytes of memory for each compressed byte of a small image: layers of text unpack to four times
/// their size, and all of it may be package metadata.
pub const ANALYSIS_LAYER_FACTOR: u64 = 4;

/// Memory of an analysis process. Analyses of the largest measured images take half of it; more is
/// a bomb, or a defect, and ends that analysis only.
pub const CHILD_MEMORY_BYTES: u64 = 512 << 20;

/// Processor time of an analysis process, in seconds: the largest layer that is read at all
/// (`TAR_BYTES_MAX`) takes some five minutes.
pub const CHILD_CPU_SECONDS: u64 = 900;

/// Layers that one analysis process reads at a time; more than any node has permits.
pub const CHILD_LAYERS_MAX: usize = 32;

/// Bytes of the pipe of a layer, and of one read from it: the kernel's default bound for
/// unprivileged users.
pub const CHILD_PIPE_BYTES: usize = 1 << 20;

/// Bytes of an order to an analysis process: names of catalogers, and the users' expressions and
/// paths, of which there may be a hundred each of 4 KiB, and their classifiers.
pub const CHILD_ORDER_BYTES_MAX: usize = 2 << 20;

/// Bytes of a user's file of classifiers: what the analyzer takes.
pub const CLASSIFIER_FILE_BYTES_MAX: u64 = 1 << 20;

/// Bytes of one answer: facts are bounded by the analyzer's `HELD_BYTES_MAX`, which counts more
/// than their encoding takes.
pub const CHILD_REPLY_BYTES_MAX: usize = 512 << 20;

/// Bytes kept of a panic's message.
pub const CHILD_PANIC_BYTES_MAX: usize = 1000;

/// Bytes kept of what a process wrote before it ended.
pub const CHILD_WORDS_BYTES_MAX: usize = 500;

/// How often the memory of an analysis process is looked at. A process can take a few hundred MiB
/// more between two looks; the kernel's own bound is not far above.
pub const CHILD_WATCH_INTERVAL: std::time::Duration = std::time::Duration::from_millis(50);

/// How long connecting to a malware scanner may take; it is on this machine or near it.
pub const CLAMD_CONNECT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// How long a malware scanner may think about one file: its own default bound.
pub const CLAMD_REPLY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(120);

/// Bytes of a malware scanner's answer.
pub const CLAMD_REPLY_BYTES_MAX: u64 = 4096;

/// Bytes of an image archive that comes as a stream and is kept in a temporary file meanwhile.
pub const SPOOL_BYTES_MAX: u64 = 64 << 30;

/// Memory that an xz archive may ask for, in KiB: what `xz -9` needs, and a little more.
pub const XZ_MEMORY_KIB: u32 = 100 << 10;

/// Bytes of status and headers of a container engine's answer.
pub const ENGINE_HEAD_BYTES_MAX: u64 = 64 << 10;

/// How long a container engine may say nothing: it collects layers before it begins.
pub const ENGINE_PATIENCE: std::time::Duration = std::time::Duration::from_secs(300);

/// How long fetching a git repository may take.
pub const GIT_PATIENCE: std::time::Duration = std::time::Duration::from_secs(600);

/// Bytes of a git repository, one commit deep, with its work tree.
pub const GIT_BYTES_MAX: u64 = 8 << 30;

/// Bytes that are read of what git says.
pub const GIT_WORDS_BYTES_MAX: u64 = 16 << 10;

/// Bytes of a layer's table of contents as it is stored, and unpacked: some 300 bytes of JSON a
/// file, which shrink to a tenth.
pub const TABLE_PACKED_BYTES_MAX: u64 = 32 << 20;
/// See [`TABLE_PACKED_BYTES_MAX`].
pub const TABLE_BYTES_MAX: u64 = 256 << 20;

/// Bytes of a blob that are asked for at a time when it is read in part.
pub const RANGE_BYTES_MAX: u64 = 4 << 20;

/// Unwanted bytes between two wanted files that are taken along: fewer than come in the time that
/// another request takes.
pub const RANGE_GAP_BYTES_MAX: u64 = 128 << 10;

/// Such requests under way.
pub const RANGES_AHEAD: usize = 4;

/// Length of a chain of files that include each other (`-r base.txt`); real ones have up to four.
pub const INCLUDE_DEPTH_MAX: usize = 16;

/// Bytes of a POM in the local Maven repository, or of `settings.xml`. The largest BOMs have about 1 MB.
pub const MAVEN_FILE_BYTES_MAX: u64 = 8 << 20;

/// Versions of one artifact listed in the local Maven repository. Daily releases come to a few thousand.
pub const MAVEN_VERSIONS_MAX: usize = 10_000;
