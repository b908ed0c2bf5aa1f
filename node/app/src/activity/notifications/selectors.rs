//! Validation and defaults for an endpoint's selectors.

use super::new_id;
use crate::error::AppError;
use kedge_model::notification::Selector;

/// Validates a selector, and assigns an ID if it has none.
pub(super) fn validate_selector(mut selector: Selector) -> Result<Selector, AppError> {
    let is_pattern = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || "-_.*".contains(c);
    if selector.event.is_empty() || !selector.event.chars().all(is_pattern) {
        let text = "event.type must be an event type such as user.image.analysis.failed; * matches any \
             text";
        return Err(AppError::invalid(text));
    }
    if selector.resource_kind.is_empty() {
        return Err(AppError::invalid(
            "event.resource_type must not be empty; use * for all types",
        ));
    }
    if selector.condition.labels.iter().any(|label| !label.contains('=')) {
        return Err(AppError::invalid(
            "labels: each label must be an image annotation in the form key=value",
        ));
    }
    if selector.id.is_empty() {
        selector.id = new_id()?;
    }
    Ok(selector)
}

pub(super) fn default_selectors() -> Result<Vec<Selector>, AppError> {
    Selector::defaults().map(validate_selector).collect()
}
