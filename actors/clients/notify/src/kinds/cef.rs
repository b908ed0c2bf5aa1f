//! ArcSight Common Event Format (CEF) for SIEMs: one line per vulnerability or resource.

use crate::message::{Message, Resource, Topic, line};
use crate::title::is_news;
use kedge_artifact::time::Timestamp;

/// A CEF line and its severity, from 0 to 10.
pub(crate) struct Line {
    pub(crate) severity: u8,
    pub(crate) text: String,
}

/// Event name for vulnerabilities. The details are in the fields.
const VULNERABILITY: &str = "New or worse vulnerability";
/// Event name for vulnerabilities that a user selected.
const SELECTED_VULNERABILITY: &str = "Vulnerability";

type Fields<'a> = Vec<(&'static str, &'a str)>;

fn head(text: &str) -> String {
    line(text, usize::MAX).replace('\\', "\\\\").replace('|', "\\|")
}

fn value(text: &str) -> String {
    text.replace('\\', "\\\\").replace('=', "\\=").replace('\r', "\\r").replace('\n', "\\n")
}

/// Converts a message's severity or level to a CEF severity from 0 to 10.
pub(crate) fn severity(name: &str) -> u8 {
    match name {
        "critical" => 10,
        "high" => 8,
        "error" => 7,
        "medium" => 5,
        "low" => 3,
        _ => 1,
    }
}

fn written(topic: &Topic, name: &str, level: &str, fields: Fields<'_>) -> Line {
    let severity = severity(level);
    let fields = fields.into_iter().filter(|(_, text)| !text.is_empty());
    let fields: Vec<String> = fields.map(|(key, text)| format!("{key}={}", value(text))).collect();
    let (version, event) = (env!("CARGO_PKG_VERSION"), head(&topic.event));
    let text = format!(
        "CEF:0|kedge|kedge|{version}|{event}|{}|{severity}|{}",
        head(name),
        fields.join(" ")
    );
    Line { severity, text }
}

/// Lists the packages and fixed versions of a vulnerability, with the asset of each.
fn affected(topic: &Topic, id: &str) -> String {
    let mut parts = Vec::new();
    for asset in &topic.resources {
        let running = if asset.running == Some(true) { " (running)" } else { "" };
        for finding in asset.findings.iter().filter(|finding| finding.id == id) {
            let fix = match finding.fixed_in.as_str() {
                "" => "no fix yet".to_owned(),
                versions => format!("fixed in {versions}"),
            };
            let (name, package, version) = (&asset.name, &finding.package, &finding.version);
            parts.push(format!("{name}{running}: {package} {version}, {fix}"));
        }
    }
    parts.join("; ")
}

fn audit_fields<'a>(topic: &'a Topic, record: &'a Resource) -> Fields<'a> {
    let detail = |name: &str| topic.details.get(name).map_or("", String::as_str);

    vec![
        ("suser", detail("user")),
        ("src", detail("address")),
        ("request", detail("path")),
        ("outcome", detail("outcome")),
        ("cn1Label", "record"),
        ("cn1", &record.id),
        ("cs1Label", "subject"),
        ("cs1", &record.note),
        ("cs2Label", "account"),
        ("cs2", &record.account),
        ("cs3Label", "apiKey"),
        ("cs3", detail("api_key")),
        ("msg", detail("changes")),
    ]
}

pub(crate) fn lines(message: &Message) -> Vec<Line> {
    // Use epoch milliseconds, because the other CEF time formats lack a time zone.
    let start = message.created_at.parse::<Timestamp>().map_or(0, |at| at.0).to_string();
    let common = || vec![("externalId", message.id.as_str()), ("start", start.as_str())];
    let mut lines = Vec::new();
    for topic in &message.topics {
        for one in &topic.vulnerabilities {
            let (images, affected) = (one.images.to_string(), affected(topic, &one.id));
            let mut fields = common();
            fields.extend([
                ("request", one.url.as_str()),
                ("cs1Label", "vulnerability"),
                ("cs1", one.id.as_str()),
                ("cnt", images.as_str()),
                ("msg", affected.as_str()),
            ]);
            let name = if is_news(topic) { VULNERABILITY } else { SELECTED_VULNERABILITY };
            lines.push(written(topic, name, &one.severity, fields));
        }
        if !topic.vulnerabilities.is_empty() {
            continue;
        }
        for one in &topic.resources {
            let mut fields = common();
            if topic.resource_type == "audit_record" {
                fields.extend(audit_fields(topic, one));
                lines.push(written(topic, &topic.message, &topic.level, fields));
                continue;
            }

            fields.extend([
                (
                    "request",
                    if one.url.is_empty() { message.url.as_str() } else { one.url.as_str() },
                ),
                ("suser", one.account.as_str()),
                ("cs1Label", topic.resource_type.as_str()),
                ("cs1", one.id.as_str()),
                ("msg", one.note.as_str()),
            ]);
            if one.name != one.id {
                fields.extend([("cs2Label", "name"), ("cs2", one.name.as_str())]);
            }
            lines.push(written(topic, &topic.message, &topic.level, fields));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::tests::message;

    #[test]
    fn a_siem_gets_a_line_for_each_vulnerability() {
        let lines = lines(&message());
        assert_eq!(lines.len(), 2);
        let first = &lines[0].text;
        assert!(first.starts_with("CEF:0|kedge|kedge|") && first.contains("|10|"), "{first}");
        assert!(first.contains(" start=1900000000000 "), "{first}");
        assert!(first.ends_with("cs1Label=vulnerability cs1=CVE-2031-1 cnt=5000"), "{first}");
    }

    #[test]
    fn untrusted_text_cannot_inject_fields_or_lines() {
        let mut hostile = message();
        let topic = &mut hostile.topics[0];
        topic.vulnerabilities.clear();
        topic.message = "a|b\nCEF:0".into();
        topic.resources[0].id = "x suser=root\ny".into();
        topic.resources[0].name = "z suser=root".into();
        let lines = lines(&hostile);
        assert_eq!(lines.len(), 1);
        assert!(lines[0].text.contains("|a\\|b CEF:0|1|"), "{}", lines[0].text);
        assert!(lines[0].text.contains("cs1=x suser\\=root\\ny"), "{}", lines[0].text);
        assert!(lines[0].text.ends_with("cs2=z suser\\=root"), "{}", lines[0].text);
    }
}
