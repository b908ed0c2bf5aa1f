//! Searches an image's configuration, which everyone who pulls the image can read.

use super::{Scan, SecretSearch};
use crate::manifest::ImageConfig;
use kedge_artifact::extras::SecretFinding;
use regex::Regex;
use std::sync::LazyLock;

/// The generic rules need quotes, because a bare word in a file is usually code. Here it is a value.
static UNQUOTED_VALUE: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r#"=([^\s"']+)"#).expect("a test uses the expression"));

/// Returns the secrets in the variables, labels and build steps. The line of a secret is the position of
/// its entry.
#[must_use]
pub fn in_config(search: &SecretSearch, config: &ImageConfig) -> Vec<SecretFinding> {
    let labels = config.labels.iter().map(|(name, value)| format!("{name}={value}"));
    let steps = config.history.iter().map(|step| step.created_by.clone());
    let parts = [
        ("config:env", config.env.clone()),
        ("config:labels", labels.collect()),
        ("config:command", [config.entrypoint.as_slice(), &config.cmd].concat()),
        ("config:history", steps.collect()),
    ];

    let mut found: Vec<SecretFinding> = Vec::new();
    let mut scan = Scan::default();
    for (path, entries) in parts {
        // The history repeats the other parts, and each step repeats the build arguments.
        let earlier_count = found.len();

        for (line, entry) in (1..).zip(entries) {
            let mut find = |text: &str| {
                scan.begin();
                scan.feed(search, text.as_bytes());
                scan.end(search).0
            };

            let mut hits = find(&entry);
            if hits.is_empty() {
                hits = find(&UNQUOTED_VALUE.replace_all(&entry, r#"="$1""#));
            }

            for hit in hits {
                let rule = &search.rules()[usize::from(hit.rule)].name;
                let compared =
                    if hit.fingerprint.is_some() { &found[..] } else { &found[..earlier_count] };
                if compared.iter().any(|it| it.rule == *rule && it.fingerprint == hit.fingerprint) {
                    continue;
                }

                found.push(SecretFinding {
                    path: path.to_owned(),
                    line,
                    rule: rule.clone(),
                    fingerprint: hit.fingerprint,
                    checked: hit.checked,
                    layer: None,
                    removed: false,
                });
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_needs_no_quotes() {
        let env = [
            "DB_PASSWORD_FILE=/run/secrets/db1",
            "DB_PASSWORD=",
            "DB_PASSWORD=changeme1",
            "DB_PASSWORD=${PASSWORD_1}",
            "DB_PASSWORD=k3Vq9zLp2Rw7",
        ];
        let config = ImageConfig { env: env.map(str::to_owned).into(), ..ImageConfig::default() };

        let found = in_config(&SecretSearch::builtin(), &config);
        let found: Vec<_> = found.iter().map(|it| (it.rule.as_str(), it.line)).collect();
        assert_eq!(found, [("GENERIC_PASSWORD", 5)]);
    }
}
