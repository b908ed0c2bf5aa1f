//! Where content to analyse comes from, and how it is read.
//!
//! A target is an image in a registry, in a container engine, in an OCI layout (directory or
//! archive) or in a docker archive, a git repository, a directory tree or a single file. `spec` reads what a person typed, `sources` open it, and
//! `analyze` streams every layer once through the analyzer and squashes the result. The same
//! image gives the same SBOM bytes from wherever it comes.
//!
//! Called by the CLI for local scans and by the node's analyzer actor. It unpacks nothing to
//! disk, follows no URL that an image names, interprets no package data itself (the analyzer
//! does), and keeps nothing between calls but what the caller's cache keeps.

pub mod admission;
pub mod analyze;
pub mod cache;
pub mod clamd;
pub mod crew;
pub mod error;
pub mod isolate;
pub mod limits;
pub mod progress;
pub mod signed;
pub mod source;
pub mod sources;
pub mod spec;

mod again;
mod archive;
mod bodies;
mod document;
mod index;
mod pipeline;
mod ranges;
mod reading;

pub use admission::Admission;
pub use analyze::{AnalyzeOptions, Prepared, Stack, TargetAnalysis, analyze};
pub use cache::{LayerCache, LayerKey, NoCache};
pub use clamd::{Clamd, ClamdError};
pub use error::TargetError;
pub use index::ListedImage;
pub use isolate::{ChildBudget, Isolation};
pub use progress::{Progress, ProgressSink, quiet};
pub use ranges::READ_IN_PART;
pub use signed::{SignedError, SigningKey, signed_classifiers};
pub use source::{Image, ImageSource, LayerInput, LayerSource, LayerStream, RawDocument};
pub use sources::{
    DirectorySource, DockerArchiveSource, Engine, GitPlace, MavenRepository, OciArchiveSource,
    OciLayoutSource, RegistrySource, Surroundings, from_engine, from_git, from_stream, open,
    open_local,
};
pub use spec::{SpecError, TargetSpec};
