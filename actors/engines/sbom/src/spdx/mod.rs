//! SPDX 2 (spdx.github.io/spdx-spec/v2.3) in JSON and tag-value. Writes version 2.3 and reads 2.2
//! and 2.3. Both encodings share one model for writing (`model`) and one for reading (`read`).

mod json;
mod model;
mod read;
mod tag_in;
mod tag_out;

pub(super) use json::{from_bytes, to_bytes};
pub(super) use model::{Actor, actor};
pub(super) use tag_in::from_bytes as from_tag_value;
pub(super) use tag_out::to_bytes as to_tag_value;

/// The comment prefix that Syft uses to mark an ownership relationship: one package's file list
/// contains the other's evidence file.
pub(super) const OWNS: &str = "ownership-by-file-overlap";

/// The comment that kedge writes on an ownership relationship.
pub(super) const OWNS_COMMENT: &str =
    "ownership-by-file-overlap: the file list of the first names the evidence of the second";
