//! Warnings about mappings that can never match.

use crate::common::{policy, read};
use kedge_policy::{parse, validate};
use serde_json::{Value, json};

/// Returns a policy with a mapping for each `REGISTRY REPOSITORY TYPE VALUE`.
fn with_mappings(all: &[&str]) -> Value {
    let mapping = |text: &&str| {
        let words: Vec<&str> = text.split(' ').collect();
        json!({
            "id": text, "name": text, "registry": words[0], "repository": words[1],
            "image": {"type": words[2], "value": words[3]}, "rule_set_ids": [], "allowlist_ids": [],
        })
    };
    let mut document = policy(&[]);
    document["mappings"] = all.iter().map(mapping).collect();
    document
}

fn places(document: &Value) -> Vec<String> {
    let (_, warnings) = parse(document.to_string().as_bytes()).expect("the policy is valid");
    warnings.into_iter().map(|warning| warning.place).collect()
}

#[test]
fn a_mapping_after_a_wider_mapping_is_reported() {
    let digest = format!("q.io a digest sha256:{}", "a".repeat(64));
    for (wide, narrow) in [
        ("* * tag *", "q.io shop/web tag 1"),
        ("* * tag *", "q.io regexp:a|b tag *"),
        ("* * tag *", digest.as_str()),
        ("* shop/* tag *", "* shop/web-* tag *"),
        ("*.io * tag *", "q.io * tag *"),
        ("dockerhub * tag *", "docker.io library/* tag *"),
    ] {
        assert_eq!(places(&with_mappings(&[wide, narrow])), ["mappings[1]"], "{narrow}");
        assert!(places(&with_mappings(&[narrow, wide])).is_empty(), "{narrow}");
    }
    for overlapping in [["* * tag 1*", digest.as_str()], ["* r* tag *", "* regexp:a tag *"]] {
        assert!(places(&with_mappings(&overlapping)).is_empty(), "{overlapping:?}");
    }
}

#[test]
fn impossible_values_and_other_kinds_of_mappings_are_reported() {
    let mut document = with_mappings(&["* a digest sha256:*", "*  tag *"]);
    let mapping = |repository: &str| {
        json!({
            "id": repository, "name": repository, "host": "*", "repository": repository,
            "rule_set_ids": [], "allowlist_ids": [],
        })
    };
    document["source_mappings"] = json!([mapping("*"), mapping("shop")]);
    document["sbom_mappings"] =
        json!([{"rule_set_ids": []}, {"sbom_name": "a", "rule_set_ids": []}]);
    let expected = [
        "mappings[0].image.value",
        "mappings[1].repository",
        "source_mappings[1]",
        "sbom_mappings[1]",
    ];
    assert_eq!(places(&document), expected);
    assert!(validate(&read(&document)).is_empty(), "verdicts do not repeat these warnings");
}
