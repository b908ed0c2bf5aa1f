//! Predicted verdicts and the reasons for them.

use crate::fixture::*;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_plan::{Asset, Checks, Threshold};
use kedge_remedy::{FixStep, PlanVerdict};

const HIGH: Threshold = Threshold { severity: Some(SeverityRank::High), known_exploited: false };

fn feed() -> Feed {
    Feed::default()
        .high("npm a", "CVE-2030-1", &["..1.0.1"])
        .with("npm b", "CVE-2030-2", SeverityRank::Low, &["..1.0.2"])
        .high("npm c", "CVE-2030-3", &[".."])
}

#[test]
fn only_the_steps_that_the_policy_needs_are_required() {
    let setup = Setup { policy: Some(&policy(Vec::new())), ..Setup::default() };
    let plan = setup.plan(&sbom(vec![npm("b", "1.0.0"), npm("a", "1.0.0")]), &feed());
    assert_eq!(plan.summary, "1 change makes this image pass");
    assert!(plan.effect.starts_with("The required part of the plan fixes 1 of 2 open findings"));
    assert_eq!(headlines(plan.main_steps()), ["Upgrade a 1.0.0 → 1.0.1"]);
    assert_eq!((plan.after_required.findings.low, plan.after_all.findings.low), (1, 0));
    assert_eq!(plan.reasons[0].sentence, "1 high finding is open.");
}

#[test]
fn a_blocker_without_a_fix_remains() {
    let setup = Setup { policy: Some(&policy(Vec::new())), ..Setup::default() };
    let plan = setup.plan(&sbom(vec![npm("a", "1.0.0"), npm("c", "1.0.0")]), &feed());
    assert_eq!(plan.summary, "1 change helps, but this image stays blocked");
    assert_eq!(plan.remaining[0].packages[0].vulnerabilities, ["CVE-2030-3"]);
    assert!(plan.remaining[0].advice.starts_with("1 has no fix yet."));
    let markdown = plan.markdown();
    assert!(markdown.contains("Cause: c 1.0.0"), "{markdown}");
}

#[test]
fn a_required_step_stays_in_its_series_if_that_passes() {
    let plan = |later| {
        let feed = feed().with("npm a", "CVE-2030-4", later, &["..2.0.0"]);
        let setup = Setup { policy: Some(&policy(Vec::new())), ..Setup::default() };
        setup.plan(&sbom(vec![npm("a", "1.0.0")]), &feed)
    };

    let small = plan(SeverityRank::Low);
    assert!(small.steps[0].to.starts_with("1."), "{}", small.steps[0].to);
    assert!(small.steps[0].notes[0].starts_with("2.0.0 also fixes CVE-2030-4"));
    assert_eq!(small.after_required.findings.low, 1);
    assert!(small.unfixed.is_empty());

    let major = plan(SeverityRank::High);
    assert_eq!(major.steps[0].to, "2.0.0");
    assert!(major.steps[0].description.contains("This is a major upgrade"));
}

#[test]
fn a_gap_prevents_a_predicted_pass() {
    let mut sbom = sbom(vec![npm("a", "1.0.0")]);
    sbom.problems.push(Problem::degraded("archive_unreadable", "/app/a.jar", "truncated"));
    let policy = policy(Vec::new());
    for (policy, threshold) in [(Some(&policy), Threshold::default()), (None, HIGH)] {
        let plan = Setup { policy, threshold, ..Setup::default() }.plan(&sbom, &feed());
        assert_eq!(plan.after_required.verdict, Some(PlanVerdict::Incomplete));
        assert_eq!(plan.not_checked[0].code, "archive_unreadable");
    }
}

#[test]
fn a_failure_to_match_the_target_is_not_a_pass() {
    let sbom = sbom(vec![npm("a", "1.0.0")]);
    let matches = feed().find(&sbom);
    let asset = Asset {
        name: "a",
        noun: "image",
        sbom: &sbom,
        matches: &matches,
        problems: &[],
        base: None,
        candidates: &[],
    };
    let without_data = |sbom: &Sbom| Feed::default().find(sbom);
    let plan = kedge_plan::plan(
        &asset,
        &Checks {
            find: &without_data,
            policy: None,
            threshold: HIGH,
            secret_count: 0,
            accepts_gap: &|_| false,
        },
    );
    assert_eq!(plan.after_required.verdict, Some(PlanVerdict::Incomplete));
    assert!(plan.after_required.estimate && !plan.not_checked.is_empty());
}

#[test]
fn an_asset_without_data_is_not_reported_as_clean() {
    let plan = Setup::default().plan(&sbom(vec![npm("a", "1.0.0")]), &Feed::default());
    assert_eq!(plan.summary, "No upgrade is known, but this image was not completely checked");
}

#[test]
fn an_asset_with_a_rule_that_cannot_be_evaluated_is_not_reported_as_clean() {
    let rule = stop_rule("licenses", "denylist_exact_match", &[("licenses", "GPL-2.0-only")]);
    let policy = policy(vec![rule]);
    let setup = Setup { policy: Some(&policy), ..Setup::default() };

    let plan = setup.plan(&sbom(vec![npm("a", "1.0.1")]), &feed());

    assert_eq!(plan.summary, "No upgrade is known, but this image was not completely checked");
}

#[test]
fn no_upgrade_replaces_a_signature() {
    let policy = policy(vec![stop_rule("signatures", "not_signed", &[])]);
    let setup = Setup { policy: Some(&policy), ..Setup::default() };
    let plan = setup.plan(&sbom(vec![npm("a", "1.0.0"), npm("b", "1.0.0")]), &feed());
    assert_eq!(plan.summary, "1 change helps, but this image stays blocked");
    assert!(plan.remaining[0].advice.starts_with("Sign the image"));
    assert!(plan.remaining[0].messages[0].contains("not looked up"));
    assert!(plan.notes.iter().any(|note| note.contains("its own signatures")));
    let plan = setup.plan(&sbom(vec![npm("b", "1.0.0")]), &feed());
    assert_eq!(plan.summary, "This image needs a trusted signature or attestation");
}

/// Returns an image with four OS packages, of which the first two have `CVE-2030-1`.
fn os_packages() -> (Sbom, Feed) {
    let feed = Feed::default()
        .with("debian:12 curl", "CVE-2030-1", SeverityRank::Low, &["..2-1"])
        .with("debian:12 git", "CVE-2030-1", SeverityRank::Low, &["..2-1"])
        .with("debian:12 perl", "CVE-2030-2", SeverityRank::Low, &["..2-1"])
        .with("debian:12 zlib", "CVE-2030-3", SeverityRank::Low, &["..2-1"]);
    let packages = ["curl", "git", "perl", "zlib"].map(|name| deb(name, "1-1"));
    (sbom(packages.into()), feed)
}

fn package_names(step: &FixStep) -> Vec<&str> {
    step.packages.iter().map(|package| package.name.as_str()).collect()
}

#[test]
fn the_one_step_for_os_packages_names_those_that_block() {
    let (sbom, feed) = os_packages();
    let by_id = stop_rule("vulnerabilities", "denylist", &[("vulnerability_ids", "CVE-2030-1")]);
    let by_version = stop_rule("packages", "denylist", &[("name", "perl"), ("version", "1-1")]);

    for (rule, required) in [(by_id, "curl and git"), (by_version, "perl")] {
        let plan =
            Setup { policy: Some(&policy(vec![rule])), ..Setup::default() }.plan(&sbom, &feed);

        assert_eq!(plan.summary, "1 change makes this image pass");
        assert_eq!(plan.steps.len(), 1);
        assert_eq!(package_names(&plan.steps[0]).len(), 4);
        assert_eq!(plan.after_required.findings, plan.after_all.findings);

        let note = format!("Only {required} must change. The other updates lower the risk.");
        assert_eq!(plan.steps[0].notes, [note]);
    }
}

#[test]
fn the_required_and_the_selected_os_packages_are_their_own_steps_in_a_message() {
    let (sbom, feed) = os_packages();
    let feed = feed.with("debian:12 zlib", "CVE-2030-4", SeverityRank::High, &["..2-1"]);
    let matches = feed.find(&sbom);
    let asset = Asset {
        name: "a",
        noun: "image",
        sbom: &sbom,
        matches: &matches,
        problems: &[],
        base: None,
        candidates: &[],
    };
    let find = |sbom: &Sbom| feed.find(sbom);
    let checks = Checks {
        find: &find,
        policy: None,
        threshold: HIGH,
        secret_count: 0,
        accepts_gap: &|_| false,
    };

    let plan = kedge_plan::plan_with_selection(&asset, &checks, &|it| it.is_about("CVE-2030-1"));
    let mut steps: Vec<_> =
        plan.steps.iter().map(|step| (package_names(step), step.required)).collect();
    steps.sort();
    assert_eq!(steps, [(vec!["curl", "git"], false), (vec!["perl"], false), (vec!["zlib"], true)]);
}
