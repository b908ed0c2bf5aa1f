//! Parses query parameters and form fields for typed API operations.

use crate::page::PageError;
use http::StatusCode;
use serde::de::DeserializeOwned;
use serde::de::value::{Error, StrDeserializer};
use std::fmt::Display;
use std::num::ParseIntError;
use std::str::FromStr;

fn invalid(name: &str, reason: &dyn Display) -> PageError {
    PageError::new(StatusCode::BAD_REQUEST, format!("Invalid value for '{name}': {reason}."))
}

/// Parses an enum variant from its name in the API.
pub(crate) fn variant<T: DeserializeOwned>(name: &str, text: &str) -> Result<T, PageError> {
    T::deserialize(StrDeserializer::<Error>::new(text)).map_err(|error| invalid(name, &error))
}

pub(crate) fn flag(name: &str, text: &str) -> Result<bool, PageError> {
    kedge_api::query::parse_flag(text).ok_or_else(|| invalid(name, &"expected true or false"))
}

pub(crate) fn number<T: FromStr<Err = ParseIntError>>(
    name: &str,
    text: &str,
) -> Result<T, PageError> {
    text.parse().map_err(|error| invalid(name, &format!("expected a whole number ({error})")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_api::anchore::images::VerdictAction;

    #[test]
    fn valid_values_are_parsed() {
        assert_eq!(variant("verdict", "stop"), Ok(VerdictAction::Stop));
        assert_eq!(flag("running", "True"), Ok(true));
        assert_eq!(number("days", "7"), Ok(7_u32));
    }

    #[test]
    fn errors_name_the_field() {
        for error in [
            variant::<VerdictAction>("field", "x").unwrap_err(),
            flag("field", "x").unwrap_err(),
            number::<u32>("field", "-1").unwrap_err(),
        ] {
            assert_eq!(error.status(), StatusCode::BAD_REQUEST);
            assert!(error.value().to_string().contains("field"), "{error:?}");
        }
    }
}
