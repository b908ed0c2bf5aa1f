//! The assessment of an asset: its findings, gaps and verdict. Nodes and local scans both use it, and
//! nothing else calls the matcher or the policy engine.
//!
//! An [`Asset`] is an image, a source repository or a standalone SBOM, under one [`Name`]. A
//! [`Finder`] matches its SBOM against the feeds and applies the [`Adjustments`] for that name. An
//! [`Assessment`] evaluates policies on the result, and a [`Gate`] decides whether assets pass.
//!
//! Callers load the inputs, cache results and convert them to their formats. This crate does no I/O
//! and takes the time as an argument. See `docs/decisions/042-assessment.md`.

mod assessment;
mod asset;
mod findings;
mod gate;
mod name;
mod unanalyzed;

pub use assessment::{Assessment, Verdict};
pub use asset::{Asset, AssetKind, ImageDetails};
pub use findings::{Adjustments, Finder, NameBits, PartlyClosed, Waivers, unreadable_data};
pub use gate::{ALL_GAPS, Evidence, Gate, GateReason, GateResult, Rating, Threshold};
pub use kedge_matcher::{PlainMatch, Suppression, adjust};
pub use name::Name;
pub use unanalyzed::UnanalyzedImage;
