//! Rules about overdue findings and first-seen times.

use crate::common::{Image, NOW, image, policy, read, rule};
use kedge_artifact::finding::Finding;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_policy::earlier::required_version;
use kedge_policy::facts::FindingHistory;
use kedge_policy::{Action, Policy, evaluate};
use serde_json::Value;

fn now() -> Timestamp {
    NOW.parse().expect("a valid time")
}

/// The findings in openssl and lodash are 10 days old. All but lodash have a target of 10 days.
#[derive(Debug)]
struct History {
    has_exploited_target: bool,
}

impl FindingHistory for History {
    fn first_seen(&self, finding: &Finding) -> Option<Timestamp> {
        let is_known = ["openssl", "lodash"].contains(&finding.package_name.as_str());
        is_known.then(|| now().plus_ms(-10 * DAY_MS))
    }

    fn target_days(&self, finding: &Finding) -> Option<u32> {
        (finding.package_name != "lodash").then_some(10)
    }

    fn latest_start(&self, _: &Finding) -> Option<Timestamp> {
        None
    }

    fn explain_target(&self, _: &Finding) -> Option<String> {
        None
    }

    fn has_exploited_target(&self) -> bool {
        self.has_exploited_target
    }
}

fn document(param: &str) -> Value {
    let params = format!("package_type=all;{param}");
    policy(&[rule("r", "vulnerabilities", "package", "STOP", &params)])
}

fn trigger_ids(image: &Image, history: &History, param: &str, later_ms: i64) -> Vec<String> {
    let mut facts = image.facts();
    facts.context.history = Some(history);
    let verdict = evaluate(&Policy::new(read(&document(param))), &facts, now().plus_ms(later_ms));
    verdict.findings.into_iter().map(|it| it.trigger_id).collect()
}

#[test]
fn a_finding_matches_once_its_time_has_passed() {
    let history = History { has_exploited_target: false };
    let found = |param, later_ms| trigger_ids(&image(), &history, param, later_ms);
    assert!(found("overdue=true", 0).is_empty());
    assert_eq!(found("overdue=true", 1), ["CVE-2026-1+openssl"]);
    assert_eq!([found("overdue=false", 0).len(), found("overdue=false", 1).len()], [4, 3]);
    assert!(found("max_days_since_first_seen=10", 0).is_empty());
    assert_eq!(found("max_days_since_first_seen=10", 1).len(), 2);
    assert_eq!(found("max_days_since_first_seen=0", 0).len(), 2, "the others are new");
}

#[test]
fn due_dates_without_kev_data_are_a_gap() {
    let mut image = image();
    image.matches.as_mut().unwrap().enrichment = kedge_artifact::enrichment::Enrichment::default();
    let history = History { has_exploited_target: true };
    assert_eq!(trigger_ids(&image, &history, "overdue=true", 0), ["evaluation_error"]);
}

#[test]
fn the_parameters_require_a_history_the_date_and_cluster_version_12() {
    for param in ["Overdue=true", "max_days_since_first_seen=30"] {
        let document = document(param);
        let verdict = image().evaluate(&document);
        assert_eq!(verdict.final_action, Action::Warn, "{param}");
        assert!(!verdict.not_checked().is_empty(), "{param}");
        let policy = Policy::new(read(&document));
        assert!(policy.required_context().history, "{param}");
        let needed = |level| required_version(&read(&document), level).map(|it| it.0);
        assert_eq!([needed(8), needed(11), needed(12)], [Some(12), Some(12), None], "{param}");
    }
    assert!(!Policy::new(read(&document("fix_available=true"))).required_context().is_any());
}
