//! The behavior that Jira and GitHub share.

use super::under;
use crate::DeliveryOutcome;
use crate::limits::RESPONSE_CHARS_MAX;
use crate::message::{Closing, line};
use crate::request::Response;
use http::StatusCode;
use kedge_artifact::time::Timestamp;
use kedge_model::ticket::Issue;
use url::Url;

/// Returns a label with the message key, which identifies duplicates from repeated deliveries.
pub(super) fn label(key: &str) -> String {
    format!("kedge-{key}")
}

/// Returns the outcome of a successful request to the `issues` collection.
pub(super) fn created(
    response: &Response,
    issues: &Url,
    id: Option<&str>,
    page_url: Option<Url>,
    now: Timestamp,
) -> DeliveryOutcome {
    let Some(id) = id.map(|id| line(id, RESPONSE_CHARS_MAX)) else { return response.outcome(now) };
    let text = format!("{}: created issue {id}", response.summary());

    // The console links to the page, so a response must not supply another kind of URL.
    let page_url = page_url.filter(|url| matches!(url.scheme(), "http" | "https"));
    let issue = Issue {
        api_url: under(issues, &[&id]).to_string(),
        page_url: page_url.map(String::from).unwrap_or_default(),
    };
    DeliveryOutcome { issue: Some(issue), ..DeliveryOutcome::delivered(text) }
}

/// Returns the ID of the issue to close. If the endpoint's server or repository has changed, the
/// same ID belongs to an unrelated issue.
pub(super) fn issue_id<'a>(
    issues: &Url,
    closing: &Closing<'a>,
) -> Result<&'a str, DeliveryOutcome> {
    let url = closing.issue_url;
    let cause = match url.rsplit_once('/') {
        Some((parent, id)) if parent == issues.as_str() => return Ok(id),
        Some(_) => format!("the endpoint's address or repository changed after it created {url}"),
        None => format!("the response to {} did not identify an issue", closing.key),
    };
    Err(DeliveryOutcome::refused(format!("{cause}; {} the issue manually", closing.verb())))
}

/// Stops the retries for a deleted or moved issue, which would delay the endpoint's other messages.
pub(super) fn check_exists(
    response: &Response,
    id: &str,
    verb: &str,
) -> Result<(), DeliveryOutcome> {
    if !matches!(response.status, StatusCode::NOT_FOUND | StatusCode::MOVED_PERMANENTLY) {
        return Ok(());
    }
    Err(DeliveryOutcome::refused(format!(
        "{}: issue {id} was deleted or moved, or the token cannot read it; {verb} it manually",
        response.summary()
    )))
}

/// A failed comment is not retried, because the issue has already changed.
pub(super) fn updated(
    response: &Response,
    id: &str,
    closing: &Closing<'_>,
    has_comment: bool,
) -> DeliveryOutcome {
    let note = if has_comment { "" } else { ", but failed to add a comment" };
    let verb = if closing.is_reopening { "reopened" } else { "closed" };
    DeliveryOutcome::delivered(format!("{}: {verb} issue {id}{note}", response.summary()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_issue_of_another_repository_is_not_closed() {
        let issues = under(&Url::parse("https://a.example").unwrap(), &["a/../b", "issues"]);
        let id = |issue_url: &'static str| {
            issue_id(
                &issues,
                &Closing { key: "msg_1", issue_url, note: String::new(), is_reopening: false },
            )
            .ok()
        };
        assert_eq!(id("https://a.example/a%2F..%2Fb/issues/7"), Some("7"));
        assert_eq!((id("https://a.example/b/issues/7"), id("")), (None, None));
    }
}
