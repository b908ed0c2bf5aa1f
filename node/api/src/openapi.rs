//! The OpenAPI 3.1 document.
//!
//! Nodes serve the committed `openapi.json`. Only tests compile `generate`, which derives that file
//! from the operations, so `utoipa` is not part of the programs.

#[cfg(test)]
pub(crate) mod generate;

/// The document as committed and served.
pub const OPENAPI_JSON: &str = include_str!("../openapi.json");

/// API version, taken from the contract's document. Version 1 clients check for at least 0.1.6 here
/// before they use the current query format.
pub const API_RELEASE: &str = "2.13.0";
