//! Changes of the base image.

use crate::fixture::*;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_plan::{BaseCandidate, CurrentBase, is_newer_tag};
use kedge_remedy::{FixPlan, PlanVerdict};

fn feed() -> Feed {
    Feed::default()
        .high("debian:12 curl", "CVE-2030-1", &["..7.1-2"])
        .with("debian:12 curl", "CVE-2030-2", SeverityRank::Low, &["..7.1-3"])
        .high("debian:12 git", "CVE-2030-3", &["..2.1-2"])
        .high("npm a", "CVE-2030-4", &["..1.0.1"])
}

fn base(curl: &str) -> Sbom {
    image(vec![(curl, vec![deb("apt", "2.6.1"), deb("curl", curl)])])
}

fn plan(own: Vec<Package>, candidates: &[(&str, &Sbom)]) -> FixPlan {
    let current = base("7.1-1");
    let sbom = image(vec![("7.1-1", current.packages.clone()), ("own", own)]);
    let candidates: Vec<_> =
        candidates.iter().map(|&(name, sbom)| BaseCandidate { name, digest: "", sbom }).collect();
    let base =
        Some(CurrentBase { name: "base:1", digest: "", layer_count: 1, sbom: Some(&current) });
    let policy = policy(Vec::new());
    Setup { policy: Some(&policy), base, candidates: &candidates, ..Setup::default() }
        .plan(&sbom, &feed())
}

#[test]
fn the_base_with_the_lowest_risk_is_one_step() {
    let plan =
        plan(vec![npm("a", "1.0.0")], &[("base:2", &base("7.1-2")), ("base:3", &base("7.1-3"))]);
    assert_eq!(headlines(&plan.steps), ["Rebuild on base:3", "Upgrade a 1.0.0 → 1.0.1"]);
    assert_eq!(plan.summary, "2 changes make this image pass");
    let step = &plan.steps[0];
    assert_eq!(step.instructions[0].text, "-FROM base:1\n+FROM base:3");
    assert_eq!((step.fixed.len(), step.other_bases[0].findings.low), (2, 1));
    let of_base = plan.base.expect("a base").findings;
    assert_eq!((of_base.high, of_base.low, plan.own_findings.high), (1, 1, 1));
}

#[test]
fn a_base_in_the_current_series_is_preferred() {
    let plan = plan(Vec::new(), &[("base:2", &base("7.1-3")), ("base:1.5", &base("7.1-2"))]);
    assert_eq!(headlines(plan.main_steps()), ["Rebuild on base:1.5"]);
    assert_eq!(plan.steps[0].other_bases[0].name, "base:2");
}

#[test]
fn a_base_from_another_repository_is_an_estimate() {
    for (name, is_estimate) in [("other:2", true), ("mirror.example/base:2", false)] {
        let plan = plan(Vec::new(), &[(name, &base("7.1-3"))]);
        assert_eq!(plan.steps[0].estimate, is_estimate, "{name}");
    }
}

#[test]
fn own_os_packages_make_the_result_an_estimate() {
    let plan = plan(vec![deb("git", "2.1-1")], &[("base:3", &base("7.1-3"))]);
    assert_eq!(headlines(plan.main_steps()), ["Rebuild on base:3", "Upgrade git 2.1-1 → 2.1-2"]);
    assert_eq!(plan.summary, "2 changes should make this image pass");
    assert!(plan.steps[0].notes[0].contains("install or upgrade 1 OS package"));
}

#[test]
fn without_a_better_base_the_os_packages_are_upgraded() {
    let mut unchecked = base("7.1-1");
    unchecked.distro.as_mut().expect("a distribution").version_id = "13".into();
    let plan = plan(Vec::new(), &[("base:0", &base("7.0-1")), ("base:13", &unchecked)]);
    assert_eq!(headlines(&plan.steps), ["Upgrade curl 7.1-1 → 7.1-3"]);
    assert_eq!(plan.after_required.verdict, Some(PlanVerdict::Passed));
    assert_eq!(plan.notes[1], "A rebuild on base:0 would not lower the risk.");
    assert!(plan.notes[0].starts_with("base:13 is not offered: it was not completely checked"));
}

/// Plans for an image on Debian 10, which has ended like Debian 11. The feed has no data for Debian 13.
fn plan_from_ended_release(own: Vec<Package>, releases: &[&str]) -> FixPlan {
    let on = |release: &str, mut sbom: Sbom| {
        sbom.distro.as_mut().expect("a distribution").version_id = release.into();
        sbom
    };
    let feed = feed().high("debian:10 curl", "CVE-2030-1", &[".."]).high(
        "debian:11 git",
        "CVE-2030-3",
        &[".."],
    );

    let current = on("10", base("7.1-1"));
    let sbom = on("10", image(vec![("7.1-1", current.packages.clone()), ("own", own)]));
    let bases: Vec<_> =
        releases.iter().map(|it| (format!("base:{it}"), on(it, base("7.1-2")))).collect();
    let candidates: Vec<_> =
        bases.iter().map(|(name, sbom)| BaseCandidate { name, digest: "", sbom }).collect();

    let base =
        Some(CurrentBase { name: "base:10", digest: "", layer_count: 1, sbom: Some(&current) });
    Setup { base, candidates: &candidates, ..Setup::default() }.plan(&sbom, &feed)
}

#[test]
fn a_supported_release_is_preferred_to_an_ended_one_with_fewer_findings() {
    let plan = plan_from_ended_release(Vec::new(), &["11", "12"]);
    assert_eq!(plan.steps[0].to, "base:12");
}

#[test]
fn a_rebuild_on_another_ended_release_is_an_estimate() {
    let step = plan_from_ended_release(Vec::new(), &["11"]).steps.remove(0);

    assert!(step.estimate);
    assert!(step.notes.last().unwrap().contains("will not count as fixed"), "{:?}", step.notes);
}

#[test]
fn missing_data_for_an_ecosystem_does_not_excuse_a_base_without_data() {
    let gem = package(PackageKind::Gem, "rack", "1.0.0", "/app/rack.gemspec");
    let plan = plan_from_ended_release(vec![gem], &["13"]);

    assert!(plan.notes[0].starts_with("base:13 is not offered"), "{:?}", plan.notes);
}

#[test]
fn a_newer_tag_has_the_same_variant() {
    for (current, candidate, expected) in [
        ("11.0.12", "11.0.22", true),
        ("11.0.12", "11", true),
        ("3.9-slim", "3.12-slim", true),
        ("3.9", "3.9-r2", true),
        ("latest", "latest", true),
        ("3.12-slim", "3.9-slim", false),
        ("3.9-slim", "3.12-alpine", false),
    ] {
        assert_eq!(is_newer_tag(current, candidate), expected, "{current} {candidate}");
    }
}
