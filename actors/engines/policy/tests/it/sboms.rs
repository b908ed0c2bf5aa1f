//! Mappings for standalone SBOMs.

use crate::common::{NOW, at, image, policy, read, rule};
use kedge_policy::difference::difference;
use kedge_policy::limits::OBJECTS_MAX;
use kedge_policy::{Action, Evaluation, ImageFacts, Policy, evaluate_source, parse};
use serde_json::{Value, json};

/// Warns on repositories, stops firmware 1, and allowlists other firmware.
fn document() -> Value {
    let set = |id: &str, artifact: &str, action: &str| {
        json!({"id": id, "name": id, "version": "2", "artifact_type": artifact,
            "rules": [rule("r", "always", "always", action, "")]})
    };
    let mut document = policy(&[]);
    let images = document["rule_sets"][0].clone();
    document["rule_sets"] =
        json!([images, set("sources", "source", "WARN"), set("sboms", "sbom", "STOP")]);
    document["allowlists"][0]["items"] =
        json!([{"id": "1", "gate": "always", "trigger_id": "always"}]);
    document["source_mappings"] = json!([{"id": "all", "name": "all", "host": "*",
        "repository": "*", "rule_set_ids": ["sources"], "allowlist_ids": []}]);
    document["sbom_mappings"] = json!([
        {"id": "old", "name": "old", "sbom_name": "firm*", "sbom_version": "1.*",
            "rule_set_ids": ["sboms"], "allowlist_ids": []},
        {"id": "new", "name": "new", "sbom_name": "firm*",
            "rule_set_ids": ["sboms"], "allowlist_ids": ["al"]}]);
    document
}

/// Returns the verdict and the mapping ID.
fn evaluate_target(
    document: &Value,
    host: &str,
    name: &str,
    version: &str,
) -> (Evaluation, String) {
    let image = image();
    let facts = ImageFacts { registry: host, repository: name, tag: version, ..image.facts() };
    let (verdict, mapping) = evaluate_source(&Policy::new(read(document)), &facts, at(NOW));
    (verdict, mapping.map(|mapping| mapping.id).unwrap_or_default())
}

#[test]
fn the_first_mapping_that_matches_name_and_version_applies() {
    for (host, name, version, mapping, action) in [
        ("", "firmware", "1.4", "old", Action::Stop),
        ("", "firmware", "2.0", "new", Action::Go),
        ("", "driver", "1.4", "all", Action::Warn),
        ("git.example.com", "firmware", "1.4", "all", Action::Warn),
    ] {
        let (verdict, chosen) = evaluate_target(&document(), host, name, version);
        assert_eq!((chosen.as_str(), verdict.final_action), (mapping, action), "{verdict:?}");
        assert!(verdict.problems.is_empty(), "{verdict:?}");
    }
}

#[test]
fn a_mistake_stops_only_the_sboms_that_are_mapped_to_it() {
    let (mut misspelt, mut dangling) = (document(), document());
    misspelt["rule_sets"][2]["rules"][0]["gate"] = json!("allways");
    dangling["sbom_mappings"][1]["rule_set_ids"] = json!(["gone"]);
    for (document, place) in [(misspelt, "rule_sets[2].rules[0]"), (dangling, "sbom_mappings[1]")] {
        let (_, warnings) = parse(document.to_string().as_bytes()).unwrap();
        assert!(warnings.iter().any(|it| it.place.starts_with(place)), "{warnings:?}");
        let (verdict, _) = evaluate_target(&document, "", "firmware", "2.0");
        assert_eq!(verdict.final_action, Action::Stop);
        assert!(verdict.problems.iter().any(|it| it.details.starts_with(place)), "{verdict:?}");
        assert_eq!(image().evaluate(&document).final_action, Action::Go);
    }
}

#[test]
fn an_invalid_mapping_is_a_warning_and_matches_nothing() {
    for bad in [json!(null), json!({"sbom_name": "regexp:(", "rule_set_ids": ["sboms"]})] {
        let mut document = document();
        document["sbom_mappings"][0] = bad;
        let (verdict, chosen) = evaluate_target(&document, "", "firmware", "1.4");
        assert_eq!(chosen, "new");
        let (_, warnings) = parse(document.to_string().as_bytes()).unwrap();
        assert!(warnings.len() == 1 && warnings[0].place == "sbom_mappings[0]", "{verdict:?}");
    }
}

#[test]
fn rule_sets_that_are_not_for_sboms_let_none_pass() {
    for (sets, mapping, action) in [
        (json!(["sources"]), "all", Action::Warn),
        (json!(["rs"]), "all", Action::Warn),
        (json!(["sboms", "sources"]), "s", Action::Stop),
    ] {
        let mut document = document();
        document["sbom_mappings"] =
            json!([{"id": "s", "name": "s", "rule_set_ids": sets, "allowlist_ids": ["al"]}]);
        let (verdict, chosen) = evaluate_target(&document, "", "firmware", "1.4");
        assert_eq!((chosen.as_str(), verdict.final_action), (mapping, action), "{verdict:?}");
        let (_, warnings) = parse(document.to_string().as_bytes()).unwrap();
        assert!(warnings.len() == 1 && warnings[0].place == "sbom_mappings[0]", "{warnings:?}");
        assert_eq!(image().evaluate(&document).final_action, Action::Go);
    }
}

#[test]
fn a_document_for_sboms_alone_needs_no_mappings_of_images() {
    let mut document = policy(&[rule("r", "always", "always", "STOP", "")]);
    document.as_object_mut().unwrap().remove("mappings");
    assert!(parse(document.to_string().as_bytes()).is_err());
    document["sbom_mappings"] = json!([{"id": "s", "name": "s", "rule_set_ids": ["rs"]}]);
    assert_eq!(evaluate_target(&document, "", "firmware", "1.4").0.final_action, Action::Stop);
}

#[test]
fn mappings_of_repositories_and_sboms_are_compared() {
    let mut after = document();
    after["source_mappings"][0]["host"] = json!("git.example.com");
    after["sbom_mappings"][0]["sbom_version"] = json!("0.*");
    after["sbom_mappings"].as_array_mut().unwrap().reverse();
    let found = difference(&read(&document()), &read(&after));
    let parts: Vec<&str> = found.iter().map(|it| it.part).collect();
    assert_eq!(parts, ["source mapping", "SBOM mapping", "order of SBOM mappings"]);
}

#[test]
fn mappings_over_the_limit_are_named() {
    let mut document = document();
    document["sbom_mappings"] = Value::Array(vec![json!({"rule_set_ids": []}); OBJECTS_MAX + 1]);
    let (_, warnings) = parse(document.to_string().as_bytes()).unwrap();
    assert!(warnings[0].message.contains("only the first 2000 mappings"), "{warnings:?}");
}

#[test]
fn many_mappings_that_cannot_be_read_stop_no_image() {
    let mut document = document();
    let count = kedge_policy::limits::VALIDATION_PROBLEMS_MAX + 1;
    document["sbom_mappings"] = Value::Array(vec![Value::Null; count]);
    assert_eq!(image().evaluate(&document).final_action, Action::Go);
}
