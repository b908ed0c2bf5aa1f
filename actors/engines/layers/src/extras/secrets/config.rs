//! Searches an image's configuration, which everyone who pulls the image can read.

use super::{Scan, SecretSearch};
use crate::manifest::ImageConfig;
use kedge_artifact::extras::SecretFinding;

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
            scan.begin();
            scan.feed(search, entry.as_bytes());

            for hit in scan.end(search).0 {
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
