//! Policies that produce more findings than the budget allows.

use crate::common::{NOW, at, finding, image, policy, read, rule};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::package::PackageKind;
use kedge_policy::{Action, Budget, Evaluation, Policy, evaluate_within};
use serde_json::{Value, json};

const FINDINGS: usize = 50;

/// Evaluates an image with [`FINDINGS`] vulnerabilities.
fn evaluate_with_budget(budget: Budget, document: &Value) -> Evaluation {
    let mut image = image();
    let one = |number: usize| {
        let id = format!("CVE-2030-{number}");
        finding(&id, PackageKind::Deb, "openssl", "/var/lib/dpkg/status", SeverityRank::High)
    };
    image.matches.as_mut().expect("the fixture has matches").findings =
        (0..FINDINGS).map(one).collect();
    evaluate_within(budget, &Policy::new(read(document)), &image.facts(), at(NOW))
}

fn package(id: &str, action: &str) -> Value {
    rule(id, "vulnerabilities", "package", action, "package_type=all")
}

fn few(findings_max: usize) -> Budget {
    Budget { findings_max, ..Budget::default() }
}

#[test]
fn ordinary_policies_list_all_findings() {
    let evaluation = evaluate_with_budget(
        Budget::default(),
        &policy(&[package("a", "WARN"), package("b", "GO")]),
    );
    assert_eq!(evaluation.findings.len(), 2 * FINDINGS);
    assert_eq!(evaluation.unlisted_finding_count, 0);
    assert!(evaluation.problems.is_empty());
    // The serialized verdict is the same as before budgets were introduced.
    assert!(!serde_json::to_string(&evaluation).unwrap().contains("unlisted"));
}

#[test]
fn unlisted_findings_affect_the_verdict() {
    let rules = [package("a", "WARN"), package("b", "WARN"), package("c", "STOP")];
    let evaluation = evaluate_with_budget(few(10), &policy(&rules));
    assert_eq!(evaluation.final_action, Action::Stop);
    // Ten findings of the first rule, and the deciding finding of each other rule.
    let count = |rule: &str| evaluation.findings.iter().filter(|f| f.rule_id == rule).count();
    assert_eq!([count("a"), count("b"), count("c")], [10, 1, 1]);
    assert_eq!(evaluation.unlisted_finding_count, (3 * FINDINGS - 12) as u64);
    let problem = &evaluation.problems[0];
    assert_eq!(problem.problem_type, "TooManyFindingsWarning");
    assert_eq!(
        problem.details,
        "138 more findings of rule 'a' of rule set 'rs' (vulnerabilities/package) and 2 more rules \
         are not listed (limit on total findings); the verdict includes them"
    );
}

#[test]
fn each_limit_is_named() {
    let named = |budget: Budget| {
        let evaluation = evaluate_with_budget(budget, &policy(&[package("a", "STOP")]));
        assert_eq!(evaluation.final_action, Action::Stop);
        evaluation.problems[0].details.clone()
    };
    let of_rule = Budget { findings_per_rule_max: 5, ..Budget::default() };
    assert!(
        named(of_rule).contains("45 more findings") && named(of_rule).contains("findings per rule")
    );
    let bytes = Budget { findings_bytes_max: 500, ..Budget::default() };
    assert!(named(bytes).contains("the size of findings"));
}

#[test]
fn allowlists_apply_to_unlisted_findings() {
    let allow = |trigger_id: &str| {
        let mut document = policy(&[package("a", "GO"), package("b", "STOP")]);
        document["allowlists"][0]["items"] =
            json!([{"id": "i", "gate": "vulnerabilities", "trigger_id": trigger_id}]);
        evaluate_with_budget(few(FINDINGS), &document)
    };
    let all = allow("CVE-2030-*");
    assert_eq!((all.final_action, all.findings.len()), (Action::Go, FINDINGS));
    assert_eq!(all.unlisted_finding_count, FINDINGS as u64);
    // One of the 50 is not allowlisted. It is listed although the budget was already used up.
    let most = allow("regexp:CVE-2030-[0-3]");
    assert_eq!(most.final_action, Action::Stop);
    let reason = most.findings.last().unwrap();
    assert_eq!((reason.rule_id.as_str(), reason.trigger_id.as_str()), ("b", "CVE-2030-4+openssl"));
}
