//! Opens scan targets and runs their analysis.
//!
//! A *target* is an image (in a registry, a container engine, an OCI layout or a Docker archive), a
//! Git repository, a directory or a single file. `spec` parses the user's target string, and
//! `sources` opens it. `analyze` streams each layer through `kedge-layers` to get its *facts*, then
//! *squashes* the facts into an SBOM. `cache` reuses facts, and `isolate` can read layers in a
//! sandboxed child process. An image produces the same SBOM bytes from any source.
//!
//! The CLI uses this crate for local scans, and the node for its analyses. It does not extract
//! layers to disk, follow URLs found in an image or interpret package data. Its only state between
//! calls is the caller's cache.

pub mod admission;
pub mod analyze;
pub mod cache;
pub mod clamd;
pub mod crew;
pub mod entries;
pub mod error;
#[cfg_attr(not(target_os = "linux"), path = "isolate/unsupported.rs")]
pub mod isolate;
pub mod limits;
pub mod memory;
pub mod progress;
pub mod signed;
pub mod source;
pub mod sources;
pub mod spec;

mod archive;
mod bodies;
mod document;
mod index;
mod local_cache;
#[cfg_attr(unix, path = "os/unix.rs")]
#[cfg_attr(windows, path = "os/windows.rs")]
mod os;
mod pipeline;
mod ranges;
mod reading;
mod reread;

pub use admission::Admission;
pub use analyze::{AnalyzeOptions, PreparedTarget, Stack, TargetAnalysis, analyze};
pub use cache::{LayerCache, LayerKey, NoCache};
pub use clamd::{Clamd, ClamdError};
pub use error::TargetError;
pub use index::ListedImage;
#[cfg(target_os = "linux")]
pub use isolate::{ChildBudget, Isolation};
pub use local_cache::LocalCache;
pub use memory::{ContainerMemory, Reservation};
pub use progress::{Progress, ProgressSink, quiet};
pub use ranges::READ_IN_PART;
pub use signed::{SignedError, SigningKey, signed_classifiers};
pub use source::{Image, ImageSource, LayerInput, LayerSource, LayerStream, RawDocument};
pub use sources::{
    Checkout, DirectorySource, DockerArchiveSource, Engine, EngineSettings, GIT_COMMIT,
    GIT_COMMIT_TIME, GitLocation, LocalEnvironment, MavenRepository, OciArchiveSource,
    OciLayoutSource, RegistrySource, Revision, from_engine, from_git, from_stream, is_in_docker,
    open, open_local,
};
pub use spec::{SpecError, TargetSpec};

/// Code of the remark that names the platforms of an index that were not read.
pub const OTHER_PLATFORMS: &str = "other_platforms";
