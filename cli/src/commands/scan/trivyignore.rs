//! Reads `.trivyignore` and `.trivyignore.yaml`. Source: `pkg/result/ignore.go` in Trivy.

use super::grype::{Aliases, Condition, Configuration, Rule, location};
use kedge_artifact::time::Timestamp;
use kedge_catalogers::yaml::Yaml;

/// The list of entries in the YAML form.
pub(super) const LIST: &str = "vulnerabilities";

/// Converts the plain form to kedge's, line by line. Trivy ignores all words after the ID except the
/// expiry, so they become the reason.
pub(super) fn to_native(content: &str) -> String {
    let convert = |line: &str| {
        let mut words = line.split_whitespace();
        let id = words.next().unwrap_or_default();
        let is_expiry = |word: &&str| word.starts_with("exp:") || word.starts_with("until=");
        let (expiry, reason): (Vec<_>, Vec<_>) = words.partition(is_expiry);
        let (expiry, reason) = (expiry.first().copied().unwrap_or_default(), reason.join(" "));
        format!("{id} {expiry} #{}", reason.trim_start_matches('#'))
    };
    content.lines().map(convert).collect::<Vec<_>>().join("\n")
}

/// Returns true if Trivy would read an expiry that kedge's format treats as part of the reason.
pub(super) fn has_expiry_in_comment(content: &str) -> bool {
    let entries = content.lines().filter_map(|line| line.split_once('#'));
    let mut reasons = entries.filter(|(entry, _)| !entry.trim().is_empty());
    reasons.any(|(_, reason)| reason.split_whitespace().any(|word| word.starts_with("exp:")))
}

pub(super) fn parse(document: &Yaml<'_>, now: Timestamp) -> Result<Configuration, String> {
    Configuration::read(document, LIST, |number, item| rule(number, item, now))
}

fn rule(number: usize, item: &Yaml<'_>, now: Timestamp) -> Result<Rule, String> {
    let id = item.field("id").ok_or("it has no id")?;
    let mut conditions = vec![Condition::Vulnerability(id.to_owned(), Aliases::IfSingleCve)];
    for (key, value) in item.entries().iter().filter(|(_, value)| !matches!(value, Yaml::Null)) {
        match &**key {
            "id" | "statement" => {}
            "paths" => conditions.extend(any_of(key, value, location)?),
            "purls" => conditions.extend(any_of(key, value, |it| Ok(Condition::Purl(it.into())))?),
            "expired_at" => {
                let date = value.text().unwrap_or_default();
                let end = date.parse().or_else(|_| format!("{date}T00:00:00Z").parse());
                let end: Timestamp = end.map_err(|_| format!("'{date}' is not a date"))?;
                if end <= now {
                    return Err(format!("the entry for {id} has expired"));
                }
            }
            _ => return Err(format!("'{key}' is not supported")),
        }
    }
    let reason = item.field("statement").unwrap_or_default().trim().to_owned();
    Ok(Rule { number, reason, conditions })
}

/// An empty list imposes no condition.
fn any_of(
    key: &str,
    list: &Yaml<'_>,
    read: fn(&str) -> Result<Condition, String>,
) -> Result<Option<Condition>, String> {
    let invalid = || format!("'{key}' must be a list of strings");
    let Yaml::List(items) = list else { return Err(invalid()) };
    let all = items.iter().map(|item| read(item.text().ok_or_else(invalid)?));
    let all = all.collect::<Result<Vec<_>, _>>()?;
    Ok((!all.is_empty()).then_some(Condition::AnyOf(all)))
}
