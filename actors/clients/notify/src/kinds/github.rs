//! Creates, closes and reopens issues with GitHub's REST API.

use super::issues::{check_exists, created, issue_id, label, updated};
use super::{MessageText, named_or_bearer, under};
use crate::DeliveryOutcome;
use crate::limits::GITHUB_BACKOFF_MS;
use crate::message::{Closing, Message};
use crate::request::{Request, Response, call, in_time, pause};
use crate::template::Markup;
use crate::throttle::Permit;
use http::Method;
use kedge_artifact::time::Timestamp;
use kedge_egress::Client;
use kedge_model::notification::{GitHub, SendResult};
use serde_json::{Value, json};
use url::Url;

pub(crate) struct GitHubApi<'a> {
    pub(crate) client: &'a Client,
    pub(crate) target: &'a GitHub,
    pub(crate) token: &'a str,
    pub(crate) permit: Permit,
    pub(crate) now: Timestamp,
}

fn new_issue(target: &GitHub, key: &str, words: &MessageText) -> Value {
    let text = format!("{}\n\n<!-- {} -->", words.text, label(key));
    let mut body = json!({"title": words.title, "body": text});
    if !target.labels.is_empty() {
        body["labels"] = json!(target.labels);
    }
    if !target.assignees.is_empty() {
        body["assignees"] = json!(target.assignees);
    }
    if let Some(milestone) = target.milestone {
        body["milestone"] = json!(milestone);
    }
    body
}

/// Returns the delay before the next request, following "Best practices for using the REST API". A
/// successful response can also exhaust the quota.
fn rate_limit_ms(response: &Response, now: Timestamp) -> i64 {
    let number = |name: &str| response.headers.get(name)?.to_str().ok()?.parse::<u32>().ok();
    let reset = number("x-ratelimit-reset").filter(|_| number("x-ratelimit-remaining") == Some(0));
    let reset_ms = reset.map_or(0, |seconds| i64::from(seconds) * 1_000 - now.0);
    let is_limited = response.status == 429
        || response.status == 403 && String::from_utf8_lossy(&response.body).contains("rate limit");
    match pause(&response.headers, now).max(reset_ms) {
        0 if is_limited => GITHUB_BACKOFF_MS,
        delay_ms => delay_ms,
    }
}

impl GitHubApi<'_> {
    pub(crate) async fn send(
        mut self,
        base: &Url,
        message: &Message,
        words: &MessageText,
    ) -> Result<DeliveryOutcome, DeliveryOutcome> {
        let issues = under(base, &["repos", &self.target.owner, &self.target.repository, "issues"]);
        if let Some(closing) = message.issue_update() {
            return in_time(base, self.update(&issues, &closing)).await;
        }
        let body = new_issue(self.target, &message.id, words);
        let response = self.call(Method::POST, issues.clone(), &body).await?;
        self.check(&response)?;
        let number = response.json()["number"].as_u64().map(|number| number.to_string());
        let page_url = response.json()["html_url"].as_str().and_then(|url| url.parse().ok());
        Ok(created(&response, &issues, number.as_deref(), page_url, self.now))
    }

    async fn update(
        &mut self,
        issues: &Url,
        closing: &Closing<'_>,
    ) -> Result<DeliveryOutcome, DeliveryOutcome> {
        let id = issue_id(issues, closing)?;
        let body = if closing.is_reopening {
            json!({"state": "open", "state_reason": "reopened"})
        } else {
            json!({"state": "closed", "state_reason": "completed"})
        };
        let response = self.call(Method::PATCH, under(issues, &[id]), &body).await?;
        check_exists(&response, id, closing.verb())?;
        self.check(&response)?;
        let body = json!({"body": Markup::Markdown.escape(&closing.note)});
        let comment = self.call(Method::POST, under(issues, &[id, "comments"]), &body).await;
        Ok(updated(&response, id, closing, comment.is_ok_and(|it| it.status.is_success())))
    }

    async fn call(
        &mut self,
        method: Method,
        url: Url,
        body: &Value,
    ) -> Result<Response, DeliveryOutcome> {
        let headers = vec![
            ("accept", "application/vnd.github+json".to_owned()),
            ("x-github-api-version", "2022-11-28".to_owned()),
        ];
        let authorization = named_or_bearer("", self.token);
        let request = Request { method, authorization, headers, ..Request::json(url, body) };
        self.permit.wait().await?;
        let response = call(self.client, &request).await?;
        self.permit.pause(rate_limit_ms(&response, self.now));
        Ok(response)
    }

    fn check(&self, response: &Response) -> Result<(), DeliveryOutcome> {
        let mut outcome = response.outcome(self.now);
        match &mut outcome.result {
            SendResult::Delivered => return Ok(()),
            SendResult::Failed { pause_ms } => *pause_ms = rate_limit_ms(response, self.now),
            SendResult::Refused => {}
        }
        Err(outcome)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limit_headers_set_the_delay() {
        let delay = |status: u16, remaining: &str, retry_after: &str, body: &str| {
            let mut headers = http::HeaderMap::new();
            headers.insert("x-ratelimit-remaining", remaining.parse().unwrap());
            headers.insert("x-ratelimit-reset", "1900".parse().unwrap());
            headers.insert("retry-after", retry_after.parse().unwrap());
            let status = http::StatusCode::from_u16(status).unwrap();
            let response = Response { host: String::new(), status, headers, body: body.into() };
            rate_limit_ms(&response, Timestamp(1_000_000))
        };
        assert_eq!(delay(201, "9", "", "rate limit"), 0);
        assert_eq!(delay(201, "0", "", ""), 900_000);
        assert_eq!(delay(403, "0", "", ""), 900_000);
        assert_eq!(delay(403, "9", "7", "secondary rate limit"), 7_000);
        assert_eq!(delay(403, "9", "", "secondary rate limit"), 60_000);
        assert_eq!(delay(403, "9", "", "Forbidden"), 0);
    }

    #[test]
    fn an_issue_has_only_the_configured_fields() {
        let target = GitHub {
            url: String::new(),
            user: "bot".into(),
            owner: "corp".into(),
            repository: "app".into(),
            milestone: Some(3),
            labels: Vec::new(),
            assignees: Vec::new(),
        };
        let body =
            new_issue(&target, "msg_1", &MessageText { title: "t".into(), text: "b".into() });
        assert_eq!((body["milestone"].as_u64(), body.get("labels")), (Some(3), None));
    }
}
