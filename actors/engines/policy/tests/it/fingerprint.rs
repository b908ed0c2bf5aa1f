//! Findings with the same fingerprint get the same verdict.

use crate::common::{image, policy, read, rule};
use kedge_artifact::advisory::{Epss, FixState, SeverityRank};
use kedge_artifact::finding::Finding;
use kedge_artifact::time::Timestamp;
use kedge_policy::Policy;
use kedge_policy::fingerprint::fingerprint;

/// Returns whether a change to the findings changes their fingerprint under a rule.
fn is_noticed(params: &str, change: impl FnOnce(&mut Vec<Finding>)) -> bool {
    let rule =
        rule("r", "vulnerabilities", "package", "STOP", &format!("package_type=all;{params}"));
    let conditions = Policy::new(read(&policy(&[rule]))).epss_conditions();

    let before = image().matches.expect("the fixture has findings").findings;
    let mut after = before.clone();
    change(&mut after);

    fingerprint(&before, &conditions) != fingerprint(&after, &conditions)
}

#[test]
fn every_property_that_a_rule_reads_changes_the_fingerprint() {
    let changes: [fn(&mut Vec<Finding>); 6] = [
        |all| all[0].severity = SeverityRank::Negligible,
        |all| all[0].fix.state = FixState::Deferred,
        |all| all[0].fix.versions.push("99".into()),
        |all| all[0].aliases.push("GHSA-2222-3333-4444".into()),
        |all| all.push(all[0].clone()),
        |all| drop(all.pop()),
    ];

    for (index, change) in changes.into_iter().enumerate() {
        assert!(is_noticed("severity=high", change), "change {index}");
    }
}

#[test]
fn order_and_descriptions_do_not_change_the_fingerprint() {
    assert!(!is_noticed("severity=high", |all| all.reverse()));
    assert!(!is_noticed("severity=high", |all| all[0].summary.push_str(" (updated)")));
}

#[test]
fn epss_counts_only_if_a_rule_reads_it() {
    let epss = Some(Epss { score: 0.9, percentile: 0.9, date: Timestamp(0) });
    let raise_score = |all: &mut Vec<Finding>| all[0].epss = epss;

    assert!(!is_noticed("severity=high", raise_score));
    assert!(is_noticed("epss_score=0.61", raise_score));
}
