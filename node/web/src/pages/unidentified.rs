//! The card with the unidentified software of an image, source or SBOM.

use crate::limits::ROWS_MAX;
use crate::page::PageError;
use kedge_api::kedge::findings::{FindingsQuery, ImageFindings};
use minijinja::value::Serde;
use minijinja::{Value, context};

/// Selects no finding, which keeps the response small.
pub(super) fn query() -> FindingsQuery {
    FindingsQuery { vulnerability: Some("none".to_owned()), ..FindingsQuery::default() }
}

pub(super) fn card(response: Result<ImageFindings, PageError>) -> Value {
    match response {
        Ok(ImageFindings { mut unidentified, .. }) => {
            unidentified.items.truncate(ROWS_MAX);
            context! { software => Serde(unidentified) }
        }
        Err(error) => context! { problem => error.value() },
    }
}
