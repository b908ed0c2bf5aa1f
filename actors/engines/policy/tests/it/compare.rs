//! Comparing the verdicts of two policies.

use crate::common::{NOW, at, image, policy, read, rule};
use kedge_policy::compare::{Change, Comparison};
use kedge_policy::{Action, Policy};
use serde_json::{Value, json};

fn change(before: &Value, after: &Value) -> Option<Change> {
    let image = image();
    let (before, after) = (Policy::new(read(before)), Policy::new(read(after)));
    let comparison = Comparison::new(&before, &after);
    let change = comparison.evaluate(&image.facts(), at(NOW)).change;
    if comparison.differs(&image.facts().name()).is_none() {
        assert_eq!(change, None, "what applies is the same");
    }
    change
}

fn severity(id: &str, severity: &str) -> Value {
    let params = format!("package_type=all;severity_comparison=>=;severity={severity}");
    rule(id, "vulnerabilities", "package", "STOP", &params)
}

/// Returns the actions before and after, and the first cause as `gate rule`.
fn summarize(change: Option<Change>) -> (Action, Action, String) {
    let Change { before, after, causes } = change.expect("a change");
    (before, after, format!("{} {}", causes[0].gate, causes[0].rule))
}

#[test]
fn the_rules_that_decide_are_named_in_both_directions() {
    let warn = rule("w", "dockerfile", "instruction", "WARN", "instruction=USER;check=exists");
    let mild = policy(std::slice::from_ref(&warn));
    let strict = policy(&[warn, severity("s", "high")]);
    let expected = "vulnerabilities s".to_owned();
    assert_eq!(summarize(change(&mild, &strict)), (Action::Warn, Action::Stop, expected.clone()));
    assert_eq!(summarize(change(&strict, &mild)), (Action::Stop, Action::Warn, expected));
    assert_eq!(change(&strict, &strict), None);
    // A different rule with the same verdict.
    assert_eq!(change(&strict, &policy(&[severity("t", "medium")])), None);
}

#[test]
fn lists_of_images_and_mappings_are_causes_too() {
    let strict = policy(&[severity("s", "high")]);
    let entry = json!([{"id": "e", "name": "entry", "registry": "*", "repository": "team/*",
        "image": {"type": "tag", "value": "*"}}]);
    let mut allowed = strict.clone();
    allowed["allowlisted_images"] = entry.clone();
    let go = (Action::Stop, Action::Go, "allowlisted_images e".to_owned());
    assert_eq!(summarize(change(&strict, &allowed)), go);
    let mut denied = policy(&[]);
    denied["denylisted_images"] = entry;
    let stop = (Action::Go, Action::Stop, "denylisted_images e".to_owned());
    assert_eq!(summarize(change(&policy(&[]), &denied)), stop);
    let mut elsewhere = strict.clone();
    elsewhere["mappings"][0]["repository"] = json!("other/*");
    let unmapped = (Action::Stop, Action::Go, "mappings ".to_owned());
    assert_eq!(summarize(change(&strict, &elsewhere)), unmapped);
}

/// An allowlist item waives the finding, so its rule no longer determines the verdict.
#[test]
fn an_allowlist_can_change_the_verdict() {
    let strict = policy(&[severity("s", "high")]);
    let mut accepted = strict.clone();
    accepted["allowlists"][0]["items"] =
        json!([{"id": "i", "gate": "vulnerabilities", "trigger_id": "CVE-2026-*"}]);
    let go = (Action::Stop, Action::Go, "vulnerabilities s".to_owned());
    assert_eq!(summarize(change(&strict, &accepted)), go);
}

#[test]
fn only_rules_that_apply_to_an_image_make_it_different() {
    let mut before = policy(&[severity("s", "high")]);
    before["rule_sets"]
        .as_array_mut()
        .unwrap()
        .push(json!({"id": "other", "name": "o", "version": "2", "rules": [severity("o", "low")]}));
    let mut after = before.clone();
    after["rule_sets"][1]["rules"] = json!([]);
    let [before, after] = [before, after].map(|document| Policy::new(read(&document)));
    let image = image();
    let name = image.facts().name();
    assert!(Comparison::new(&before, &after).differs(&name).is_none());
    let other = Policy::new(read(&policy(&[severity("s", "low")])));
    assert!(Comparison::new(&before, &other).differs(&name).is_some());
}

#[test]
fn losing_or_gaining_a_mapping_is_reported_although_the_verdict_stays_go() {
    let mapped = policy(&[]);
    let mut unmapped = mapped.clone();
    unmapped["mappings"][0]["repository"] = json!("other/*");
    let [mapped, unmapped] = [mapped, unmapped].map(|document| Policy::new(read(&document)));
    let image = image();
    let gaps = |before: &Policy, after: &Policy| {
        let result = Comparison::new(before, after).evaluate(&image.facts(), at(NOW));
        assert_eq!(result.change, None);
        result.gap_change.map(|change| (change.was_incomplete, change.gap.is_some()))
    };
    assert_eq!(gaps(&mapped, &mapped), None);
    assert_eq!(gaps(&mapped, &unmapped), Some((false, true)));
    assert_eq!(gaps(&unmapped, &mapped), Some((true, false)));
    assert_eq!(gaps(&unmapped, &unmapped), Some((true, true)));
}
