//! Webhooks in the Standard Webhooks format, and presets for services with their own formats.

use super::{basic, cef, under};
use crate::Secrets;
use crate::message::Message;
use crate::request::Request;
use crate::signature::sign;
use kedge_artifact::time::Timestamp;
use kedge_model::alert::OPENED_EVENT;
use kedge_model::notification::Preset;
use serde_json::{Value, json};
use url::Url;
use zeroize::Zeroizing;

/// Opsgenie's limit on an alert's `message` field.
const OPSGENIE_CHARS_MAX: usize = 130;

/// The destination and options of a webhook request.
pub(crate) struct Hook<'a> {
    pub(crate) endpoint_id: &'a str,
    pub(crate) url: Url,
    pub(crate) user: &'a str,
    pub(crate) preset: Preset,
    pub(crate) secrets: &'a Secrets,
    pub(crate) now: Timestamp,
    /// The rendered custom body template, if any.
    pub(crate) own: Option<String>,
    /// The rendered message text.
    pub(crate) text: &'a str,
}

/// Builds and signs the webhook request for a message.
pub(crate) fn webhook(hook: Hook<'_>, message: &Message) -> Request {
    let key = incident_key(hook.endpoint_id, message);
    let mut request = match (message.closing(), hook.own, hook.preset) {
        (Some(_), _, Preset::PagerDuty) => {
            let routing_key = hook.secrets.password.as_str();
            let event =
                json!({"routing_key": routing_key, "event_action": "resolve", "dedup_key": key});
            Request::json(hook.url, &event)
        }
        (Some(closing), _, Preset::Opsgenie | Preset::Jsm) => {
            let mut url = under(&hook.url, &[&key, "close"]);
            url.query_pairs_mut().append_pair("identifierType", "alias");
            Request::json(url, &json!({"source": "kedge", "note": closing.note}))
        }
        (_, Some(own), _) => {
            let is_json = serde_json::from_str::<serde::de::IgnoredAny>(&own).is_ok();
            let content_type =
                if is_json { "application/json" } else { "text/plain; charset=utf-8" };
            Request {
                content_type,
                body: own.into_bytes(),
                ..Request::json(hook.url, &Value::Null)
            }
        }
        (_, None, Preset::Plain) => Request::json(hook.url, &plain(message)),
        (_, None, Preset::PagerDuty) => {
            Request::json(hook.url, &pager_duty(message, &key, &hook.secrets.password))
        }
        (_, None, Preset::Opsgenie | Preset::Jsm) => {
            Request::json(hook.url, &opsgenie(message, &key, hook.text))
        }
        (_, None, Preset::Cef | Preset::Syslog) => Request {
            content_type: "text/plain; charset=utf-8",
            body: cef::lines(message)
                .into_iter()
                .flat_map(|line| (line.text + "\n").into_bytes())
                .collect(),
            ..Request::json(hook.url, &Value::Null)
        },
    };
    request.authorization = match hook.preset {
        Preset::PagerDuty => None,
        Preset::Opsgenie | Preset::Jsm => {
            Some(Zeroizing::new(format!("GenieKey {}", hook.secrets.password.as_str())))
        }
        Preset::Plain | Preset::Cef | Preset::Syslog => basic(hook.user, &hook.secrets.password),
    };
    let seconds = hook.now.0.div_euclid(1_000);
    let secrets = [hook.secrets.signing.as_str(), hook.secrets.signing_before.as_str()];
    request.headers = vec![
        ("webhook-id", message.id.clone()),
        ("webhook-timestamp", seconds.to_string()),
        ("webhook-signature", sign(&secrets, &message.id, seconds, &request.body)),
    ];
    request.headers.retain(|(_, value)| !value.is_empty());
    request
}

/// Returns the payload that Standard Webhooks recommends: `type`, `timestamp` and `data`.
fn plain(message: &Message) -> Value {
    let kind = match &message.topics[..] {
        [one] => one.event.as_str(),
        _ => "digest",
    };
    json!({"type": kind, "timestamp": message.created_at, "data": message})
}

/// Returns the key of the incident that a message opens or closes. Message IDs repeat between
/// installations, but an endpoint's ID is random and never changes.
fn incident_key(endpoint_id: &str, message: &Message) -> String {
    let opening_id = message.closing().map_or(message.id.as_str(), |closing| closing.key);
    format!("{opening_id}-{endpoint_id}")
}

/// An alert's event has the level `info`, which does not page. An alert is at least `high`, because
/// the lookup of its findings may have failed.
fn incident_severity(message: &Message) -> &str {
    let Some(alerts) = message.topics.iter().find(|topic| topic.event == OPENED_EVENT) else {
        return &message.severity;
    };
    let mut findings = alerts.resources.iter().flat_map(|resource| &resource.findings);
    let is_critical = message.severity == "critical"
        || findings.any(|finding| finding.known_exploited || finding.severity == "critical");
    if is_critical { "critical" } else { "high" }
}

/// Returns a PagerDuty Events API v2 event. `dedup_key` merges retries into one incident.
fn pager_duty(message: &Message, key: &str, routing_key: &str) -> Value {
    let severity = match incident_severity(message) {
        "critical" => "critical",
        "high" | "error" => "error",
        "medium" => "warning",
        _ => "info",
    };
    let mut event = json!({
        "routing_key": routing_key,
        "event_action": "trigger",
        "dedup_key": key,
        "client": "kedge",
        "payload": {
            "summary": message.title,
            "source": format!("kedge account {}", message.account),
            "severity": severity,
            "timestamp": message.created_at,
            "custom_details": {"topics": message.topics},
        },
    });
    if !message.url.is_empty() {
        event["client_url"] = json!(message.url);
        event["links"] = json!([{"href": message.url, "text": "Open the console"}]);
    }
    event
}

/// Returns an Opsgenie alert. `alias` merges retries into one alert.
fn opsgenie(message: &Message, key: &str, text: &str) -> Value {
    let priority = match incident_severity(message) {
        "critical" => "P1",
        "high" | "error" => "P2",
        "medium" => "P3",
        "low" => "P4",
        _ => "P5",
    };
    json!({
        "message": crate::message::line(&message.title, OPSGENIE_CHARS_MAX),
        "alias": key,
        "description": text.chars().take(15_000).collect::<String>(),
        "priority": priority,
        "source": "kedge",
        "details": {"account": message.account, "url": message.url},
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::asset::AssetFinding;
    use crate::message::tests::message;
    use crate::new_secret;

    fn sent(preset: Preset, own: Option<&str>) -> Request {
        let mut secrets = Secrets::default();
        secrets.password = "key".into();
        secrets.signing = new_secret([1; 32]);
        let hook = Hook {
            endpoint_id: "e1",
            url: Url::parse("https://a.example").unwrap(),
            user: "",
            preset,
            secrets: &secrets,
            now: Timestamp(1_900_000_000_123),
            own: own.map(str::to_owned),
            text: "text",
        };
        webhook(hook, &message())
    }

    #[test]
    fn a_webhook_is_signed_and_has_the_messages_key() {
        let request = sent(Preset::Plain, None);
        assert_eq!(request.headers[0], ("webhook-id", message().id));
        assert_eq!(request.headers[1], ("webhook-timestamp", "1900000000".to_owned()));
        assert!(request.headers[2].1.starts_with("v1,"));
        let body: Value = serde_json::from_slice(&request.body).unwrap();
        assert_eq!(body["type"], "user.checks.tag.vulnerabilities.update");
        assert_eq!(body["data"]["topics"][0]["vulnerabilities"][0]["images"], 5_000);
        assert_eq!(sent(Preset::Plain, Some("{\"a\": 1}")).content_type, "application/json");
        assert!(sent(Preset::Plain, Some("a")).content_type.starts_with("text/plain"));
    }

    #[test]
    fn an_alert_pages_according_to_its_findings() {
        for (event, finding, severity, priority) in [
            (OPENED_EVENT, None, "error", "P2"),
            (OPENED_EVENT, Some(("low", false)), "error", "P2"),
            (OPENED_EVENT, Some(("low", true)), "critical", "P1"),
            (OPENED_EVENT, Some(("critical", false)), "critical", "P1"),
            ("user.notification.test", None, "info", "P5"),
        ] {
            let finding = finding.map(|(severity, known_exploited)| AssetFinding {
                id: "CVE-2031-1".into(),
                severity: severity.into(),
                known_exploited,
                package: "openssl".into(),
                version: "1.0".into(),
                fixed_in: String::new(),
            });
            let mut message = Message { severity: "info".into(), ..message() };
            message.topics[0].event = event.into();
            message.topics[0].resources[0].findings.extend(finding);
            assert_eq!(pager_duty(&message, "", "")["payload"]["severity"], severity);
            assert_eq!(opsgenie(&message, "", "")["priority"], priority);
        }
    }

    #[test]
    fn services_get_their_own_form() {
        let body = |preset| serde_json::from_slice::<Value>(&sent(preset, None).body).unwrap();
        let event = body(Preset::PagerDuty);
        assert_eq!(
            (&event["routing_key"], &event["payload"]["severity"]),
            (&json!("key"), &json!("critical"))
        );
        assert_eq!(event["dedup_key"], "msg_0000000000000007-e1");
        assert_eq!(body(Preset::Jsm)["alias"], event["dedup_key"]);
        assert_eq!(body(Preset::Opsgenie)["priority"], "P1");
        assert_eq!(sent(Preset::Opsgenie, None).authorization.unwrap().as_str(), "GenieKey key");
    }
}
