//! Limits on the resources that a target can consume, in addition to those of `kedge-layers` and
//! the registry client.

use std::time::Duration;

/// Nesting depth of indexes. Real images have one index, or two in an OCI layout.
pub const INDEX_DEPTH_MAX: usize = 4;

/// Images of one index that are analyzed together. Official images have up to twelve.
pub const INDEX_IMAGES_MAX: usize = 64;

/// Children of one index that are fetched to list its images: each image may have several attestations.
pub const INDEX_DOCUMENTS_MAX: usize = 4 * INDEX_IMAGES_MAX;

/// Members of an archive. `docker save` writes three per layer, plus one per image.
pub const ARCHIVE_MEMBERS_MAX: usize = 100_000;

/// Bytes of one extension header (long name, pax) of an archive.
pub const ARCHIVE_META_BYTES_MAX: u64 = 1024 * 1024;

/// Bytes examined after an archive's end marker. Tools pad the last record with zeros: usually 10
/// KiB, and rarely more than 1 MiB.
pub const ARCHIVE_PADDING_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Links followed inside an archive to find a layer. Older versions of `docker save` link identical
/// layers.
pub const ARCHIVE_LINKS_MAX: usize = 8;

/// Bytes of `index.json`, `manifest.json` and `oci-layout`.
pub const LAYOUT_DOCUMENT_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Directory depth. The kernel's PATH_MAX allows 2048, but real trees are far shallower.
pub const DIRECTORY_DEPTH_MAX: usize = 512;

/// Concurrent HEAD requests that check access to layers.
pub const LAYER_ACCESS_CHECKS_MAX: usize = 8;

/// Chunks of `CHUNK_BYTES` queued between the two threads of one layer; enough to absorb scheduling
/// delays.
pub const PIPELINE_CHUNKS: usize = 8;

/// Bytes of a blob between two progress messages.
pub const PROGRESS_STEP_BYTES: u64 = 1024 * 1024;

/// Names listed in an error message.
pub const NAMES_SHOWN_MAX: usize = 10;

/// Memory for the file bodies of one analysis, with each body counted twice to cover the
/// catalogers' results. A larger body is held alone.
pub const BODIES_BYTES_MAX: u64 = 128 << 20;

/// Minimum memory reserved for an analysis: the process, inflate windows and queued chunks.
pub const ANALYSIS_BYTES_MIN: u64 = 40 << 20;

/// Maximum memory reserved for an analysis: file bodies (`BODIES_BYTES_MAX`) plus the facts of the
/// largest measured images. An analysis that needs more is killed at `CHILD_MEMORY_BYTES`.
pub const ANALYSIS_BYTES_MAX: u64 = 256 << 20;

/// Memory reserved per compressed byte. Text layers decompress to four times their size, and may
/// consist entirely of package metadata.
pub const ANALYSIS_LAYER_FACTOR: u64 = 4;

/// Share of a container's memory limit that its processes may use. The rest is for the program's code,
/// the kernel, and growth between two measurements.
pub const MEMORY_USABLE_PERCENT: u64 = 90;

/// Share of that limit up to which work starts beside other work. The rest is for a feed sync and for
/// requests, which reserve nothing while they run.
pub const MEMORY_RESERVABLE_PERCENT: u64 = 80;

/// Interval between two measurements while work waits for memory.
pub const MEMORY_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Time that work waits for memory before it starts anyway, once no other work has a reservation.
pub const MEMORY_WAIT_ALONE: Duration = Duration::from_secs(30);

/// Memory that a sandboxed function gets even in a full container. A child cannot start with much less.
pub const CALL_MEMORY_BYTES_MIN: u64 = 128 << 20;

/// Memory of an analysis process. The largest measured images need half of it. Exceeding it
/// indicates a decompression bomb or a bug, and fails only that analysis.
pub const CHILD_MEMORY_BYTES: u64 = 512 << 20;

/// CPU time of an analysis process, in seconds. A layer of the maximum size (`TAR_BYTES_MAX`) takes
/// about five minutes.
pub const CHILD_CPU_SECONDS: u64 = 900;

/// Layers that one analysis process reads concurrently. This is more than the number of permits
/// that any node has.
pub const CHILD_LAYERS_MAX: usize = 32;

/// Size of a layer's pipe and of one read from it: the kernel's default maximum for unprivileged
/// users.
pub const CHILD_PIPE_BYTES: usize = 1 << 20;

/// Size of a request to an analysis process. It contains cataloger names, user-defined classifiers,
/// and up to 100 expressions and 100 paths of 4 KiB each.
pub const CHILD_ORDER_BYTES_MAX: usize = 2 << 20;

/// Size of a user's classifier file; the same limit as in the parser.
pub const CLASSIFIER_FILE_BYTES_MAX: u64 = 1 << 20;

/// Size of one reply. Facts are bounded by `HELD_BYTES_MAX`, whose estimate exceeds their encoded
/// size.
pub const CHILD_REPLY_BYTES_MAX: usize = 512 << 20;

/// Bytes retained of a panic message.
pub const CHILD_PANIC_BYTES_MAX: usize = 1000;

/// Bytes retained of a crashed process's standard error.
pub const CHILD_STDERR_BYTES_MAX: usize = 500;

/// Interval between memory checks of an analysis process. A process can allocate a few hundred MiB
/// between checks, but the kernel's limit is not far above the budget.
pub const CHILD_WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// Connect timeout for clamd, which runs on the same machine or nearby.
pub const CLAMD_CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout for scanning one file; the same as clamd's default.
pub const CLAMD_REPLY_TIMEOUT: Duration = Duration::from_secs(120);

pub const CLAMD_REPLY_BYTES_MAX: u64 = 4096;

/// Size of a streamed image archive, which is spooled to a temporary file.
pub const SPOOL_BYTES_MAX: u64 = 64 << 30;

/// Memory for decompressing an xz archive, in KiB: slightly more than `xz -9` needs.
pub const XZ_MEMORY_KIB: u32 = 100 << 10;

/// Size of the status line and headers of a container engine's response.
pub const ENGINE_HEAD_BYTES_MAX: u64 = 64 << 10;

/// Size of Docker's `config.json` or of a context. Hundreds of stored tokens fit.
pub const ENGINE_CONFIG_BYTES_MAX: u64 = 4 << 20;

/// Output of `docker` or `podman` that is read at a time: the capacity of a pipe on Linux.
pub const ENGINE_CHUNK_BYTES: u64 = 64 << 10;

/// The end of the error output of `docker` or `podman` that an error quotes: a few lines.
pub const ENGINE_MESSAGE_BYTES_MAX: u64 = 1 << 10;

/// Read timeout for a container engine, which collects all layers before it responds.
pub const ENGINE_TIMEOUT: Duration = Duration::from_secs(300);

/// Timeout for fetching a Git repository.
pub const GIT_TIMEOUT: Duration = Duration::from_secs(600);

/// Size of a shallow clone, including its working tree.
pub const GIT_BYTES_MAX: u64 = 8 << 30;

/// Bytes of a list of files from git. That fits more than five million paths.
pub const GIT_LIST_BYTES_MAX: u64 = 1 << 30;

/// Levels of submodules in a revision. Real projects have up to three.
pub const SUBMODULE_DEPTH_MAX: usize = 16;

/// Bytes read from git's output.
pub const GIT_OUTPUT_BYTES_MAX: u64 = 16 << 10;
/// Maximum size of a `.gitmodules` file that is read. That fits about 10,000 submodules.
pub const GITMODULES_BYTES_MAX: u64 = 1 << 20;

/// Compressed size of a layer's table of contents. Each file takes about 300 bytes of JSON, which
/// compress to a tenth.
pub const TABLE_PACKED_BYTES_MAX: u64 = 32 << 20;
/// Uncompressed size of a layer's table of contents.
pub const TABLE_BYTES_MAX: u64 = 256 << 20;

/// Size of one range request.
pub const RANGE_BYTES_MAX: u64 = 4 << 20;

/// Largest distance between two selected files for which the bytes between them are downloaded too,
/// to save a request. Downloading these bytes is faster than another round trip.
pub const RANGE_GAP_BYTES_MAX: u64 = 128 << 10;

/// Concurrent range requests.
pub const RANGES_AHEAD: usize = 4;

/// Length of a chain of files that include each other (`-r base.txt`); real ones have up to four.
pub const INCLUDE_DEPTH_MAX: usize = 16;

/// Bytes of a POM in the local Maven repository, or of `settings.xml`. The largest BOMs have about 1 MB.
pub const MAVEN_FILE_BYTES_MAX: u64 = 8 << 20;

/// Versions of one artifact listed in the local Maven repository. Daily releases come to a few thousand.
pub const MAVEN_VERSIONS_MAX: usize = 10_000;

/// Maximum size of the layer cache of `kedgectl`. A layer with 50,000 files takes about 1 MiB.
pub const LOCAL_CACHE_BYTES_MAX: u64 = 256 << 20;

/// Maximum size of one layer's decoded entry in that cache. A larger layer is always read.
pub const LOCAL_CACHE_ENTRY_BYTES_MAX: usize = 256 << 20;
