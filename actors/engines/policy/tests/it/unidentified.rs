//! The trigger `kedge_analysis/unidentified`.

use crate::common::{Image, image, policy, read, rule};
use kedge_artifact::problem::{
    ENTRY_POINT_UNIDENTIFIED, EXECUTABLE_UNIDENTIFIED, PRODUCT_UNKNOWN, Problem, SBOM_FOREIGN,
};
use kedge_policy::Policy;
use kedge_policy::earlier::required_version;
use serde_json::Value;

fn document(params: &str) -> Value {
    policy(&[rule("r", "kedge_analysis", "unidentified", "STOP", params)])
}

fn trigger_ids(image: &Image, params: &str) -> Vec<String> {
    image.evaluate(&document(params)).findings.into_iter().map(|it| it.trigger_id).collect()
}

#[test]
fn kinds_and_paths_select_the_software() {
    let mut image = image();
    image.sbom.problems = vec![
        Problem::info(ENTRY_POINT_UNIDENTIFIED, "/app/server", ""),
        Problem::info(EXECUTABLE_UNIDENTIFIED, "/apps/tool", ""),
    ];
    image.matches.as_mut().unwrap().problems =
        vec![Problem::info(PRODUCT_UNKNOWN, "binary acme@1 /opt/acme", "")];

    let server = "unidentified+/app/server";
    let tool = "unidentified+/apps/tool";
    assert_eq!(trigger_ids(&image, ""), [server, tool, "unidentified+acme@1"]);
    assert_eq!(trigger_ids(&image, "kinds=entry_point"), [server]);
    assert_eq!(trigger_ids(&image, "kinds=executable"), [server, tool]);
    assert_eq!(trigger_ids(&image, "ignore_paths=/app/,/opt/acme"), [tool]);
}

#[test]
fn a_list_that_may_be_incomplete_cannot_be_evaluated() {
    let mut image = image();
    image.sbom.problems = vec![Problem::info(SBOM_FOREIGN, "", "written by another tool")];
    assert_eq!(trigger_ids(&image, "kinds=executable"), ["evaluation_error"]);
    assert!(trigger_ids(&image, "kinds=package").is_empty());

    image.matches.as_mut().unwrap().problems = vec![Problem::info("problems_truncated", "", "")];
    assert_eq!(trigger_ids(&image, "kinds=package"), ["evaluation_error"]);

    image.matches = None;
    assert_eq!(trigger_ids(&image, "kinds=package"), ["evaluation_error"]);
}

#[test]
fn the_trigger_needs_cluster_version_21() {
    let document = read(&document(""));

    assert_eq!(required_version(&document, 20).map(|it| it.0), Some(21));
    assert_eq!(required_version(&document, 21), None);
}

#[test]
fn verdicts_with_the_trigger_follow_every_feed_update() {
    let other = policy(&[rule("r", "kedge_analysis", "degraded", "STOP", "")]);

    assert!(Policy::new(read(&document(""))).depends_on_generation());
    assert!(!Policy::new(read(&other)).depends_on_generation());
}
