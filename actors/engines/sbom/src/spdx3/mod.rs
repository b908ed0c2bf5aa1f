//! Reads and writes SPDX 3.0 JSON (spdx.github.io/spdx-spec/v3.0.1), which is a JSON-LD graph of
//! elements. Output uses the canonical serialization: no white space, and sorted keys and elements.

mod elements;
mod read;
mod write;

pub(super) use read::from_bytes;
pub(super) use write::to_bytes;

/// The JSON-LD context.
const CONTEXT: &str = "https://spdx.org/rdf/3.0.1/spdx-context.jsonld";
/// The license IDs for "no assertion" and "no license".
const NO_LICENSE_KNOWN: &str = "expandedlicensing_NoAssertionLicense";
const NO_LICENSE: &str = "expandedlicensing_NoneLicense";
/// The ID prefix of licenses on the SPDX list.
const LISTED: &str = "https://spdx.org/licenses/";
