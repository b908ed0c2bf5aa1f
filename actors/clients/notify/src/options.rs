//! Endpoint settings that are encrypted together with the secrets.

use crate::check_url;
use crate::limits::{OPTIONS_BYTES_MAX, RESPONSE_CHARS_MAX};
use crate::message::line;
use kedge_model::notification::Mail;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use zeroize::Zeroize;

/// The OAuth 2.0 client of an email endpoint. The endpoint's password is the client secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize, Zeroize)]
#[serde(default)]
pub struct OAuth {
    pub token_url: String,
    pub client_id: String,
    pub scope: String,
    /// A secret. Empty for the client credentials grant.
    pub refresh_token: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, Zeroize)]
#[serde(default)]
pub struct JiraOptions {
    pub components: Vec<String>,
    /// Fields of new issues, as `ID=VALUE`.
    pub fields: Vec<String>,
    /// Name of the transition that closes an issue; empty to detect it.
    pub close_transition: String,
}

fn check_size<'a>(name: &str, texts: impl IntoIterator<Item = &'a String>) -> Result<(), String> {
    match texts.into_iter().map(String::len).sum::<usize>() > OPTIONS_BYTES_MAX {
        true => Err(format!("the {name} settings exceed the limit of {OPTIONS_BYTES_MAX} bytes")),
        false => Ok(()),
    }
}

impl OAuth {
    pub(crate) fn check(&self, mail: &Mail, client_secret: &str) -> Result<(), String> {
        check_size("OAuth", [&self.token_url, &self.client_id, &self.scope, &self.refresh_token])?;
        for (name, value, meaning) in [
            ("oauth.token_url", self.token_url.as_str(), "the provider's token URL"),
            ("oauth.client_id", self.client_id.as_str(), "the application's client ID"),
            ("username", mail.user.as_str(), "the address of the sending mailbox"),
            ("password", client_secret, "the client secret"),
        ] {
            if value.is_empty() {
                return Err(format!("'{name}' is a required property: OAuth needs {meaning}"));
            }
        }
        let url =
            check_url(&self.token_url).map_err(|error| format!("OAuth token URL: {error}"))?;
        if url.scheme() != "https" || !mail.uses_tls {
            let text = "OAuth requires TLS; use an https:// token URL and enable TLS for SMTP";
            return Err(text.to_owned());
        }
        Ok(())
    }
}

impl JiraOptions {
    pub(crate) fn check(&self) -> Result<(), String> {
        let texts = self.components.iter().chain(&self.fields).chain([&self.close_transition]);
        check_size("Jira", texts)?;
        self.fields.iter().try_for_each(|field| parse_field(field).map(drop))
    }
}

/// Parses `ID=VALUE`, where the value is JSON or plain text.
pub(crate) fn parse_field(text: &str) -> Result<(&str, Value), String> {
    let invalid = |cause: &str| format!("Jira field '{}': {cause}", line(text, RESPONSE_CHARS_MAX));
    let pair = text.split_once('=').map(|(id, value)| (id.trim(), value.trim()));
    let Some((id, value)) = pair.filter(|(id, _)| !id.is_empty() && !id.contains(' ')) else {
        return Err(invalid("expected ID=VALUE, with an ID such as customfield_10010"));
    };
    if ["project", "issuetype", "summary"].contains(&id) {
        return Err(invalid("use the endpoint's project, issue type or title template instead"));
    }
    match serde_json::from_str(value) {
        Ok(value) => Ok((id, value)),
        Err(error) if value.starts_with(['{', '[']) => {
            Err(invalid(&format!("invalid JSON ({error}); put plain text in double quotes")))
        }
        Err(_) => Ok((id, Value::from(value))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_field_is_json_or_text() {
        assert_eq!(parse_field("environment=a=b").unwrap(), ("environment", json!("a=b")));
        assert_eq!(parse_field(r#"c = {"value": "x"}"#).unwrap(), ("c", json!({"value": "x"})));
        for bad in ["c", "=1", "Story points=1", "c={value: x}", "summary=x"] {
            assert!(parse_field(bad).is_err(), "{bad}");
        }
        let components = vec!["a".repeat(OPTIONS_BYTES_MAX + 1)];
        assert!(JiraOptions { components, ..JiraOptions::default() }.check().is_err());
    }
}
