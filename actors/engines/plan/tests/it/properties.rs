//! Compares plans with a brute-force search on small random assets.

use crate::fixture::*;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::sbom::Sbom;
use kedge_policy::Policy;
use kedge_remedy::{FixStep, PlanVerdict};
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

const PACKAGE_COUNT: usize = 4;
const VERSION_COUNT: usize = 12;

fn version(index: usize) -> String {
    format!("{}.{}.0", 1 + index / 4, index % 4)
}

/// An advisory affects the versions from each even bound up to the next bound.
#[derive(Debug, Clone)]
struct Advisory {
    package: usize,
    bounds: Vec<usize>,
    is_high: bool,
    is_denied: bool,
}

impl Advisory {
    fn affects(&self, version: usize) -> bool {
        self.bounds.iter().filter(|bound| **bound <= version).count() % 2 == 1
    }

    fn fixes(&self) -> impl Iterator<Item = usize> {
        self.bounds.iter().copied().skip(1).step_by(2)
    }

    fn is_fixable_at(&self, version: usize) -> bool {
        self.affects(version) && self.fixes().any(|fix| fix > version)
    }
}

fn advisories() -> impl Strategy<Value = Vec<Advisory>> {
    let parts =
        (0..PACKAGE_COUNT, btree_set(0..VERSION_COUNT, 1..=4), any::<bool>(), any::<bool>());
    let advisory = parts.prop_map(|(package, bounds, is_high, is_denied)| Advisory {
        package,
        bounds: bounds.into_iter().collect(),
        is_high,
        is_denied,
    });
    vec(advisory, 1..12)
}

fn feed(advisories: &[Advisory]) -> Feed {
    advisories.iter().enumerate().fold(Feed::default(), |feed, (index, advisory)| {
        let range = |ends: &[usize]| {
            format!(
                "{}..{}",
                version(ends[0]),
                ends.get(1).map(|it| version(*it)).unwrap_or_default()
            )
        };
        let ranges: Vec<String> = advisory.bounds.chunks(2).map(range).collect();
        let ranges: Vec<&str> = ranges.iter().map(String::as_str).collect();
        let rank = if advisory.is_high { SeverityRank::High } else { SeverityRank::Low };
        feed.with(
            &format!("npm p{}", advisory.package),
            &format!("CVE-2030-{index}"),
            rank,
            &ranges,
        )
    })
}

/// Denies some vulnerabilities and some installed versions. The rules about versions name no
/// finding, so only the evaluation of subsets can attribute them.
fn policy_for(advisories: &[Advisory], installed: &[usize], denied_mask: usize) -> Policy {
    let denied = advisories.iter().enumerate().filter(|(_, advisory)| advisory.is_denied);
    let ids: Vec<String> = denied.map(|(index, _)| format!("CVE-2030-{index}")).collect();
    let rule = stop_rule("vulnerabilities", "denylist", &[("vulnerability_ids", &ids.join(","))]);
    let mut rules = if ids.is_empty() { Vec::new() } else { vec![rule] };
    for index in (0..PACKAGE_COUNT).filter(|index| denied_mask >> index & 1 == 1) {
        let (name, version) = (format!("p{index}"), version(installed[index]));
        rules.push(stop_rule("packages", "denylist", &[("version", &version), ("name", &name)]));
    }
    policy(rules)
}

/// Returns the SBOM that a new build has after the steps.
fn built(installed: &[usize], steps: &[&FixStep]) -> Sbom {
    let package = |(index, installed): (usize, &usize)| {
        let name = format!("p{index}");
        let step = steps.iter().find(|step| step.packages[0].name == name);
        npm(&name, &step.map_or_else(|| version(*installed), |step| step.to.clone()))
    };
    sbom(installed.iter().enumerate().map(package).collect())
}

proptest! {
    #[test]
    fn the_target_is_the_lowest_version_without_a_fixable_finding(
        advisories in advisories(),
        installed in vec(0..VERSION_COUNT / 2, PACKAGE_COUNT),
    ) {
        let plan = Setup::default().plan(&built(&installed, &[]), &feed(&advisories));
        for (package, &installed) in installed.iter().enumerate() {
            let own = || advisories.iter().filter(|advisory| advisory.package == package);
            let lowest = (installed..VERSION_COUNT).find(|&it| !own().any(|a| a.is_fixable_at(it)));
            let helps = |target: &usize| own().any(|a| a.affects(installed) && !a.affects(*target));
            let step = plan.steps.iter().find(|step| step.packages[0].name == format!("p{package}"));
            prop_assert_eq!(step.map(|step| step.to.clone()), lowest.filter(helps).map(version));
        }
    }

    #[test]
    fn the_required_steps_are_the_smallest_set_that_passes(
        advisories in advisories(),
        installed in vec(0..VERSION_COUNT / 2, PACKAGE_COUNT),
        denied_mask in prop_oneof![Just(0), 0..1_usize << PACKAGE_COUNT],
    ) {
        let (feed, policy) = (feed(&advisories), policy_for(&advisories, &installed, denied_mask));
        let plan = Setup { policy: Some(&policy), ..Setup::default() }.plan(&built(&installed, &[]), &feed);
        let scan = |steps: &[&FixStep]| {
            let sbom = built(&installed, steps);
            let matches = feed.find(&sbom);
            (evaluate(&policy, &sbom, &matches).passed, matches.findings.len() as u64)
        };
        let all: Vec<&FixStep> = plan.steps.iter().collect();
        let required: Vec<&FixStep> = plan.steps.iter().filter(|step| step.required).collect();
        for (steps, outcome) in [(&required, plan.after_required), (&all, plan.after_all)] {
            let passes = outcome.verdict != Some(PlanVerdict::Blocked);
            prop_assert_eq!(scan(steps), (passes, outcome.findings.high + outcome.findings.low));
        }
        let subset = |mask: usize| -> Vec<&FixStep> {
            (0..all.len()).filter(|index| mask >> index & 1 == 1).map(|index| all[index]).collect()
        };
        let passing = (0..1 << all.len()).map(subset).filter(|steps| scan(steps).0);
        if let Some(smallest) = passing.map(|steps| steps.len()).min() {
            prop_assert!(scan(&required).0, "a set of {smallest} steps passes");
            prop_assert_eq!(required.len(), smallest);
        }
    }
}
