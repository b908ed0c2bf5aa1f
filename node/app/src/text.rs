//! Parses times as the contract defines them.

use crate::error::AppError;
use kedge_artifact::time::Timestamp;

pub(crate) use kedge_state::inventory::untagged;

/// Parses an RFC 3339 time from a query parameter.
pub(crate) fn time(name: &str, text: &str) -> Result<Timestamp, AppError> {
    // An unencoded `+` in the time zone arrives as a space.
    text.replace(' ', "+")
        .parse()
        .or_else(|_| text.parse())
        .map_err(|error| AppError::invalid(format!("'{name}': {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times() {
        assert_eq!(time("since", "1970-01-01T00:00:01Z").unwrap(), Timestamp(1000));
        assert_eq!(time("since", "1970-01-01T01:00:01 01:00").unwrap(), Timestamp(1000));
        assert!(time("since", "yesterday").unwrap_err().to_string().contains("since"));
    }
}
