//! Fix plans for images of 5,000 packages, compared with matching and evaluating the same images.
//! The times are CPU times.

use super::{Data, Dice, package, report, timed};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_artifact::time::Timestamp;
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching, find_matches};
use kedge_plan::{Asset, Checks, PolicyCheck, Prediction, Threshold};
use kedge_policy::facts::Previous;
use kedge_policy::{Evaluation, ImageFacts, Policy, PolicyContext};
use std::collections::HashMap;

fn evaluate(policy: &Policy, sbom: &Sbom, matches: &Matches) -> Evaluation {
    let facts = ImageFacts {
        registry: "registry.example.com",
        repository: "team/app",
        tag: "1",
        digest: &Digest::of(b"app"),
        image_id: None,
        sbom,
        files: None,
        extras: None,
        altered: None,
        matches: Some(matches),
        first_seen: None,
        since: None,
        previous: Previous::Unknown,
        context: PolicyContext::default(),
        dockerfile: None,
        size: None,
        layer_count: None,
        architecture: "amd64",
        os: "linux",
    };
    kedge_policy::evaluate(policy, &facts, Timestamp(2))
}

/// Returns an image with about 2,000 findings. They are spread over many packages, so that the plan
/// has many steps.
fn outdated_image(data: &Data, dice: &mut Dice) -> Sbom {
    let mut sbom = super::image(data, 2, dice);
    let known = data.known.iter().filter(|_| dice.below(2) == 0);
    sbom.packages = known.map(|it| package(it.kind, &it.name, &it.old)).collect();
    let mut counts = HashMap::new();
    for finding in find_matches(&sbom, &data.dataset, &MatchOptions::default()).findings {
        *counts.entry(finding.package).or_insert(0) += 1;
    }
    let count = |package: &Package| counts.get(&package.id).copied().unwrap_or(0);
    sbom.packages.sort_by_key(count);
    let mut sum = 0;
    sbom.packages.retain(|package| {
        sum += count(package);
        sum <= 2_000
    });
    let unknown = |number| package(PackageKind::Python, &format!("unknown-{number}"), "1.0");
    sbom.packages.extend((sbom.packages.len()..5_000).map(unknown));
    sbom
}

pub(super) fn run(data: &Data) {
    const RUNS: usize = 20;
    let mut dice = Dice(3);
    let policy = Policy::new(kedge_policy::default::default_policy());
    let options = &MatchOptions::default();
    let (mut checks_times, mut plan_times) = (Vec::new(), Vec::new());
    let (mut findings, mut steps, mut required) = (0, 0, 0);
    for _ in 0..RUNS {
        let sbom = &outdated_image(data, &mut dice);
        let cache = &AdvisoryCache::new();
        let find = &|sbom: &Sbom| Matching { sbom, source: &data.dataset, options, cache }.find();
        let (matches, match_time) = timed(|| find(sbom));
        let (current, policy_time) = timed(|| evaluate(&policy, sbom, &matches));
        checks_times.push(match_time + policy_time);

        let (matches, current) = (&matches, &current);
        let evaluate = &|it: &Prediction<'_>| evaluate(&policy, it.sbom, it.matches);
        let policy = Some(PolicyCheck { document: policy.document(), current, evaluate });
        let asset = Asset {
            name: "app",
            noun: "image",
            sbom,
            matches,
            problems: &[],
            base: None,
            candidates: &[],
        };
        let checks = Checks {
            find,
            policy,
            threshold: Threshold::default(),
            secret_count: 0,
            accepts_gap: &|_| false,
        };
        let (plan, plan_time) = timed(|| kedge_plan::plan(&asset, &checks));
        plan_times.push(plan_time);
        findings += matches.findings.len();
        steps += plan.steps.len();
        required += plan.steps.iter().filter(|step| step.required).count();
    }
    let [findings, steps, required] = [findings, steps, required].map(|sum| sum / RUNS);
    println!("5,000 packages: {findings} findings, {steps} steps, {required} required on average");
    report("  match and evaluate", checks_times);
    report("  fix plan", plan_times);
}
