//! Rules that warn until a date and block after it.

use crate::common::{NOW, at, image, policy, read, rule};
use kedge_policy::Validity;
use kedge_policy::difference::difference;
use kedge_policy::earlier::required_version;
use kedge_policy::{Action, Policy, evaluate, parse};
use serde_json::Value;

const DATE: &str = "2026-07-01T00:00:00Z";

fn dated(mut rule: Value, date: &str) -> Value {
    rule["warn_until"] = date.into();
    policy(&[rule])
}

fn always(action: &str) -> Value {
    rule("r", "always", "always", action, "")
}

#[test]
fn a_rule_warns_before_its_date_and_blocks_from_it() {
    for date in [DATE, "2026-07-01", "2026-07-01T02:00:00+02:00"] {
        let policy = Policy::new(read(&dated(always("STOP"), date)));
        let verdict = |offset_ms| evaluate(&policy, &image().facts(), at(DATE).plus_ms(offset_ms));
        let (before, after) = (verdict(-1), verdict(0));
        assert_eq!((before.final_action, before.findings[0].action), (Action::Warn, Action::Warn));
        assert_eq!((after.final_action, after.findings[0].action), (Action::Stop, Action::Stop));
        assert_eq!(before.findings[0].trigger_id, after.findings[0].trigger_id);
        assert!(before.problems[0].details.contains("warns until 2026-07-01"), "{before:?}");
        assert!(after.problems.is_empty(), "{after:?}");
    }
    assert_eq!(image().evaluate(&dated(always("GO"), DATE)).final_action, Action::Go);
    assert_eq!(image().evaluate(&dated(always("STOP"), "")).final_action, Action::Stop);
}

#[test]
fn a_rule_that_cannot_be_evaluated_is_a_gap_only_when_it_blocks() {
    let mut overdue = rule("r", "vulnerabilities", "package", "STOP", "package_type=all");
    overdue["params"]
        .as_array_mut()
        .unwrap()
        .push(serde_json::json!({"name": "overdue", "value": "true"}));
    let policy = Policy::new(read(&dated(overdue, DATE)));
    let gap_count = |now| evaluate(&policy, &image().facts(), at(now)).not_checked().len();
    assert_eq!([gap_count(NOW), gap_count(DATE)], [0, 1]);
}

#[test]
fn the_date_invalidates_earlier_verdicts() {
    let (policy, date) = (Policy::new(read(&dated(always("STOP"), DATE))), at(DATE));
    let validity = |now| evaluate(&policy, &image().facts(), now).validity;
    assert_eq!(validity(at(NOW)), Validity { until: date, ..Validity::default() });
    assert_eq!(validity(date), Validity { from: date, ..Validity::default() });
}

#[test]
fn the_date_is_validated_compared_and_requires_cluster_version_14() {
    let lint = |action, date| parse(dated(always(action), date).to_string().as_bytes());
    assert_eq!(lint("STOP", "soon").unwrap_err()[0].place, "rule_sets[0].rules[0].warn_until");
    assert!(lint("WARN", DATE).unwrap().1[0].message.contains("no effect"));
    let (document, warnings) = lint("STOP", DATE).unwrap();
    assert!(warnings.is_empty(), "{warnings:?}");
    let feature = "rule_sets[0].rules[0]: warn_until".to_owned();
    assert_eq!(required_version(&document, 13), Some((14, feature)));
    assert_eq!(required_version(&document, 14), None);

    let plain = read(&policy(&[always("STOP")]));
    assert!(difference(&plain, &document)[0].text.contains("-> warn until 2026-07-01"));
    // The stored bytes are part of the key of a stored verdict.
    assert!(!serde_json::to_string(&plain).unwrap().contains("warn_until"));
}
