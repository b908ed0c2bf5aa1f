//! Policy packs, document diffs and verdict explanations.

use crate::common::{image, policy, read, rule};
use kedge_policy::difference::difference;
use kedge_policy::explain::explain;
use kedge_policy::packs::{self, PACKS};
use kedge_policy::{Action, parse};
use serde_json::json;
use std::collections::BTreeSet;

#[test]
fn packs_are_valid_and_every_rule_is_evaluated() {
    let ids: BTreeSet<&str> = PACKS.iter().map(|pack| pack.id).collect();
    assert_eq!(ids.len(), PACKS.len());
    let mut image = image();
    image.sbom.packages.iter_mut().for_each(|package| package.licenses = vec!["MIT".into()]);
    for pack in PACKS {
        let bytes = serde_json::to_vec(&pack.document()).unwrap();
        let (document, warnings) = parse(&bytes).unwrap();
        assert!(warnings.is_empty(), "{}: {warnings:?}", pack.id);
        let evaluation = image.evaluate(&serde_json::to_value(&document).unwrap());
        let errors = evaluation.findings.iter().filter(|it| it.trigger_id == "evaluation_error");
        assert_eq!(errors.count(), 0, "{}: {:?}", pack.id, evaluation.problems);
        let rules = document.rule_sets.iter().flat_map(|set| &set.rules);
        let is_default = pack.id == "default";
        assert!(is_default || rules.into_iter().all(|rule| rule.description.is_some()));
    }
}

#[test]
fn packs_fire_on_their_subjects() {
    let stops = |id: &str, gate: &str| {
        let document = packs::find(id).unwrap().document();
        let evaluation = image().evaluate(&serde_json::to_value(document).unwrap());
        evaluation.findings.iter().any(|it| it.gate == gate && it.action == Action::Stop)
    };
    assert!(stops("known-exploited", "vulnerabilities") && stops("cis-docker", "secret_scans"));
    assert!(stops("nist-800-190", "malware") && stops("nist-800-190", "dockerfile"));
    assert!(!stops("cis-docker", "dockerfile"), "the image runs as a user of its own");
}

#[test]
fn differences_are_listed_by_part() {
    let before = policy(&[
        rule("a", "always", "always", "WARN", ""),
        rule("b", "always", "always", "GO", ""),
    ]);
    let mut after = policy(&[
        rule("a", "always", "always", "STOP", ""),
        rule("c", "distro", "deny", "GO", "distro=x"),
    ]);
    after["name"] = json!("another name");
    after["allowlists"][0]["items"] = json!([{"id": "i", "gate": "always", "trigger_id": "always", "expires_on": "2030-01-01T00:00:00Z"}]);
    after["mappings"][0]["repository"] = json!("team/*");
    let reported: Vec<String> = difference(&read(&before), &read(&after))
        .into_iter()
        .map(|it| format!("{} {} {}: {}", it.change, it.part, it.id, it.text))
        .collect();
    assert_eq!(
        reported,
        [
            "changed rule rs/a: warn always/always -> stop always/always",
            "removed rule rs/b: go always/always",
            "added rule rs/c: go distro/deny distro=x",
            "added allowlist item al/i: always always until 2030-01-01T00:00:00Z",
            "changed mapping m: */*:* rule sets rs allowlists al -> */team/*:* rule sets rs allowlists al",
        ]
    );
    assert!(difference(&read(&before), &read(&before)).is_empty());
}

#[test]
fn a_verdict_is_explained_line_by_line() {
    let mut document = policy(&[
        rule("a", "vulnerabilities", "package", "STOP", "package_type=all"),
        rule("b", "distro", "deny", "STOP", "distro=alpine"),
        rule("c", "packages", "verify", "WARN", ""),
    ]);
    document["allowlists"][0]["items"] =
        json!([{"id": "i", "gate": "vulnerabilities", "trigger_id": "GHSA-aaaa+*"}]);
    let mut image = image();
    image.altered = None;
    let evaluation = image.evaluate(&document);
    let lines = explain(&read(&document), &evaluation);
    let steps: Vec<(&str, &str, Action)> =
        lines.iter().map(|line| (line.step, line.id.as_str(), line.action)).collect();
    assert_eq!(
        steps,
        [
            ("mapping", "m", Action::Go),
            ("rule", "rs/a", Action::Stop),
            ("rule", "rs/b", Action::Go),
            ("rule", "rs/c", Action::Warn),
            ("verdict", "", Action::Stop),
        ]
    );
    assert!(
        lines[1].text.contains("(and 2 more); 1 waived by allowlist 'list'"),
        "{}",
        lines[1].text
    );
    assert_eq!(lines[2].text, "no findings");
    assert!(lines[3].text.starts_with("cannot be evaluated"));
}
