//! Creates, closes and reopens issues with Jira's REST API v2, which Cloud and Data Center support.

mod transitions;

use super::issues::{check_exists, created, issue_id, label, updated};
use super::{MessageText, named_or_bearer, under};
use crate::DeliveryOutcome;
use crate::limits::JIRA_LIST_CHARS_MAX;
use crate::message::{Closing, Message, line};
use crate::options::{JiraOptions, parse_field};
use crate::request::{Request, Response, call, in_time};
use crate::template::Markup;
use http::Method;
use kedge_artifact::time::Timestamp;
use kedge_egress::Client;
use kedge_model::notification::Jira;
use serde_json::{Value, json};
use url::Url;

const GATEWAY_PATH: &str = "/ex/jira/";
const SITE_SUFFIX: &str = ".atlassian.net";

pub(crate) struct JiraApi<'a> {
    pub(crate) client: &'a Client,
    pub(crate) target: &'a Jira,
    pub(crate) options: JiraOptions,
    pub(crate) token: &'a str,
    pub(crate) now: Timestamp,
}

/// Tokens with scopes use `https://api.atlassian.com/ex/jira/CLOUD_ID` instead of the site's URL.
fn is_cloud(base: &Url) -> bool {
    base.host_str().is_some_and(|host| host.ends_with(SITE_SUFFIX))
        || base.path().starts_with(GATEWAY_PATH)
}

fn new_issue(
    base: &Url,
    target: &Jira,
    options: &JiraOptions,
    key: &str,
    words: &MessageText,
) -> Value {
    let mut labels = target.labels.clone();
    labels.push(label(key));
    let mut fields = json!({
        "project": {"key": target.project},
        "issuetype": {"name": target.issue_type},
        "summary": words.title,
        "description": words.text,
        "labels": labels,
    });
    if !target.priority.is_empty() {
        fields["priority"] = json!({"name": target.priority});
    }
    if !target.assignee.is_empty() {
        // Cloud identifies users by account ID, and Data Center by name.
        let by = if is_cloud(base) { "accountId" } else { "name" };
        fields["assignee"] = json!({by: target.assignee});
    }
    if !options.components.is_empty() {
        fields["components"] = options.components.iter().map(|it| json!({"name": it})).collect();
    }
    for (id, value) in options.fields.iter().flat_map(|field| parse_field(field)) {
        fields[id] = value;
    }
    // Jira rejects a field that is not on the project's create screen, even if it is null.
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    json!({"fields": fields})
}

/// Lists every rejected field of an error response, followed by `fix`.
fn check(response: &Response, fix: &str, now: Timestamp) -> Result<(), DeliveryOutcome> {
    if response.status.is_success() {
        return Ok(());
    }
    let (mut outcome, body) = (response.outcome(now), response.json());
    let errors = body["errors"].as_object().into_iter().flatten();
    let errors: Vec<String> = errors
        .filter_map(|(id, text)| Some(format!("{id}: {}", text.as_str()?.trim_end_matches('.'))))
        .collect();
    if !errors.is_empty() {
        let errors = line(&errors.join("; "), JIRA_LIST_CHARS_MAX);
        outcome.text = format!("{}: {errors}; {fix}", response.summary());
    }
    // A site reports a token with scopes as a missing permission or project.
    let is_denied = matches!(response.status.as_u16(), 401 | 403 | 404)
        || body["errors"]["project"].is_string();
    if is_denied && response.host.ends_with(SITE_SUFFIX) {
        outcome.text += &format!(
            "; if the API token has scopes, use the address \
             https://api.atlassian.com/ex/jira/CLOUD_ID with the ID from https://{}/_edge/tenant_info",
            response.host
        );
    }
    Err(outcome)
}

impl JiraApi<'_> {
    pub(crate) async fn send(
        self,
        base: &Url,
        message: &Message,
        words: &MessageText,
    ) -> Result<DeliveryOutcome, DeliveryOutcome> {
        let issues = under(base, &["rest", "api", "2", "issue"]);
        if let Some(closing) = message.issue_update() {
            return in_time(base, self.update(&issues, &closing)).await;
        }
        let body = new_issue(base, self.target, &self.options, &message.id, words);
        let response = self.call(Method::POST, issues.clone(), &body).await?;
        check(&response, "set or correct these fields in the endpoint's settings", self.now)?;

        let issue = response.json();
        let key = issue["key"].as_str();
        let page_url =
            self.site(base).await.zip(key).map(|(site, key)| under(&site, &["browse", key]));
        Ok(created(&response, &issues, key, page_url, self.now))
    }

    /// Returns the address that users open. The address for tokens with scopes has no pages.
    async fn site(&self, base: &Url) -> Option<Url> {
        if !base.path().starts_with(GATEWAY_PATH) {
            return Some(base.clone());
        }

        let url = under(base, &["rest", "api", "2", "serverInfo"]);
        let response = self.call(Method::GET, url, &Value::Null).await.ok()?;
        response.json()["baseUrl"].as_str()?.parse().ok()
    }

    async fn update(
        &self,
        issues: &Url,
        closing: &Closing<'_>,
    ) -> Result<DeliveryOutcome, DeliveryOutcome> {
        let id = issue_id(issues, closing)?;
        let verb = closing.verb();
        let issue = self.get(under(issues, &[id]), "fields=status", id, verb).await?;
        if transitions::is_done(&issue.json()["fields"]["status"]) != closing.is_reopening {
            let state = if closing.is_reopening { "open" } else { "closed" };
            let text = format!("{}: issue {id} is already {state}", issue.summary());
            return Ok(DeliveryOutcome::delivered(text));
        }

        let url = under(issues, &[id, "transitions"]);
        let available = self.get(url.clone(), "expand=transitions.fields", id, verb).await?.json();
        let body = if closing.is_reopening {
            transitions::reopen(&available["transitions"])
        } else {
            transitions::close(&available["transitions"], &self.options.close_transition)
        };
        let body = body
            .map_err(|fix| DeliveryOutcome::refused(format!("cannot {verb} issue {id}: {fix}")))?;

        let response = self.call(Method::POST, url, &body).await?;
        check(&response, &format!("{verb} issue {id} manually"), self.now)?;

        let body = json!({"body": Markup::Jira.escape(&closing.note)});
        let comment = self.call(Method::POST, under(issues, &[id, "comment"]), &body).await;
        Ok(updated(&response, id, closing, comment.is_ok_and(|it| it.status.is_success())))
    }

    async fn get(
        &self,
        mut url: Url,
        query: &str,
        id: &str,
        verb: &str,
    ) -> Result<Response, DeliveryOutcome> {
        url.set_query(Some(query));
        let response = self.call(Method::GET, url, &Value::Null).await?;
        check_exists(&response, id, verb)?;
        check(&response, &format!("{verb} issue {id} manually"), self.now)?;
        Ok(response)
    }

    async fn call(
        &self,
        method: Method,
        url: Url,
        body: &Value,
    ) -> Result<Response, DeliveryOutcome> {
        let authorization = named_or_bearer(&self.target.user, self.token);
        call(self.client, &Request { method, authorization, ..Request::json(url, body) }).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cloud_identifies_the_assignee_by_account_id() {
        let target = Jira {
            url: String::new(),
            user: String::new(),
            project: "SEC".into(),
            issue_type: "Bug".into(),
            priority: "High".into(),
            assignee: "x".into(),
            labels: vec!["kedge".into()],
        };
        let options = JiraOptions { fields: vec!["priority=null".into()], ..Default::default() };
        let words = MessageText { title: "t".into(), text: "b".into() };
        for (base, by) in [
            ("https://corp.atlassian.net/", "accountId"),
            ("https://api.atlassian.com/ex/jira/1", "accountId"),
            ("https://jira.example/jira", "name"),
        ] {
            let body = new_issue(&Url::parse(base).unwrap(), &target, &options, "msg_1", &words);
            assert_eq!(body["fields"]["assignee"], json!({by: "x"}));
            assert_eq!(body["fields"]["labels"], json!(["kedge", "kedge-msg_1"]));
            assert_eq!(body["fields"].get("priority"), None);
        }
    }

    #[test]
    fn a_site_that_rejects_the_token_gets_a_hint_about_scopes() {
        let has_hint = |host: &str| {
            let (status, headers) = (http::StatusCode::UNAUTHORIZED, http::HeaderMap::new());
            let response = Response { host: host.into(), status, headers, body: Vec::new() };
            check(&response, "", Timestamp(0)).unwrap_err().text.contains("/ex/jira/CLOUD_ID")
        };
        assert!(has_hint("corp.atlassian.net") && !has_hint("jira.example"));
    }
}
