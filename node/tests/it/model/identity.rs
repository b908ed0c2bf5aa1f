//! The baseline of `image check` and the search by vulnerability, which must recognize a finding
//! under each of its names.

use super::answers::{Differences, rows};
use super::baseline::{Comparison, former_ids};
use super::world::{Name, Verdict};
use super::{Scenario, text};
use kedge_api::anchore::checks::{PolicyEvaluationResult, PolicyStatus};
use kedge_api::kedge::findings::{Finding, ImageFindings};
use kedge_artifact::finding_identity::FindingIdentity;
use std::collections::BTreeSet;

fn identities(image: &ImageFindings) -> Vec<FindingIdentity<'_>> {
    let suppressed = image.suppressed.iter().map(|suppressed| &suppressed.finding);
    image.findings.iter().chain(suppressed).filter_map(Finding::identity).collect()
}

impl Scenario {
    /// Sends the requests of `image check --baseline` for one of its two images.
    async fn check_with_findings(
        &self,
        name: Name,
        image: usize,
    ) -> (PolicyEvaluationResult, ImageFindings) {
        let digest = &self.world.images[image].id;
        let query = format!("tag={}&detail=true&interactive=true", self.world.full(name));
        let mut check = self.get(&format!("/v2/images/{digest}/check?{query}")).await;
        let findings = self.get(&format!("/kedge/v1/images/{digest}/findings")).await;

        let result = serde_json::from_value(check["evaluations"][0].take()).unwrap();
        (result, serde_json::from_value(findings).unwrap())
    }

    pub(super) async fn compare_baseline(&self, name: Name, image: usize, baseline: usize) {
        let world = &self.world;
        let assets = [image, baseline].map(|index| &world.images[index]);
        let is_denylisted =
            assets.iter().any(|it| world.policy.denylisted.as_ref() == Some(&it.id));
        if is_denylisted || world.image_verdict(image, name) != Verdict::Stop {
            return;
        }

        let (result, after) = self.check_with_findings(name, image).await;
        let (earlier, before) = self.check_with_findings(name, baseline).await;
        let former = former_ids(&identities(&before), &identities(&after));
        let compared = Comparison::of(&result, &earlier, &former);

        let [now, then] = assets.map(|asset| world.violations(asset, name.repository));
        let counts = [compared.new.len(), compared.unchanged_count, compared.fixed_count];
        let expected = [&now - &then, &now & &then, &then - &now].map(|numbers| numbers.len());

        let place = format!("image {image} as {name:?} with the baseline {baseline}");
        assert_eq!(counts, expected, "new, unchanged and fixed in {place} after {:#?}", self.log);
        let has_passed = compared.status == PolicyStatus::Pass;
        assert_eq!(has_passed, now.is_subset(&then), "{place} after {:#?}", self.log);
    }

    pub(super) async fn wrong_search(&self, number: usize) -> Differences {
        let world = &self.world;
        let ids = world.advisories[number].ids();
        let id = &ids[self.log.len() % ids.len()];

        let path = format!("/kedge/v1/query/images/by-vulnerability?vulnerability_id={id}");
        let page = self.get(&path).await;
        let digests = rows(&page, "images").iter().map(|row| text(&row["image"]["image_digest"]));
        let found: BTreeSet<String> = digests.collect();

        let mut wrong = Differences::default();
        for image in world.current_images() {
            let asset = &world.images[image];
            let is_affected =
                world.listed_findings(image).iter().any(|it| it.advisory.number == number);
            let place = format!("{id} in image {image}");
            wrong.compare(&place, &found.contains(&asset.id), &is_affected);
        }
        wrong
    }
}
