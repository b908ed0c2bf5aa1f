//! Validation of policy documents.

use crate::common::{policy, rule};
use kedge_policy::limits::{
    ALLOWLIST_ITEMS_MAX, ALLOWLIST_PATTERNS_MAX, POLICY_BYTES_MAX, RULES_MAX,
};
use kedge_policy::spec::spec;
use kedge_policy::validate::ValidationProblem;
use kedge_policy::{parse, validate};
use proptest::prelude::*;
use serde_json::{Value, json};

fn refused(document: &Value) -> Vec<ValidationProblem> {
    parse(document.to_string().as_bytes()).expect_err("a bad document")
}

fn refusal(document: &Value, level: u32) -> Option<(u32, String)> {
    kedge_policy::earlier::required_version(&crate::common::read(document), level)
}

fn classes(problems: &[ValidationProblem]) -> Vec<&str> {
    problems.iter().map(|problem| problem.class.as_str()).collect()
}

#[test]
fn every_mistake_of_a_rule_is_reported_with_its_class() {
    let problems = refused(&policy(&[
        rule("1", "vulnerabilites", "package", "STOP", "package_type=all"),
        rule("2", "vulnerabilities", "packages", "STOP", "package_type=all"),
        rule("3", "vulnerabilities", "package", "STOP", "package_type=all;severty=high"),
        rule("4", "vulnerabilities", "package", "STOP", "severity=high"),
        rule("5", "vulnerabilities", "package", "STOP", "package_type=some"),
        rule("6", "always", "always", "EXPLODE", ""),
        rule("7", "anchoresec", "cvehigh", "STOP", ""),
        rule("8", "files", "name_match", "STOP", "regex=(a"),
        rule("9", "metadata", "attribute", "STOP", "attribute=size;check=>;value=big"),
        rule("10", "dockerfile", "instruction", "STOP", "instruction=RUN;check=like;value=("),
        rule("11", "vulnerabilities", "stale_feed_data", "STOP", "max_days_since_sync=-1"),
        rule("12", "packages", "denylist", "STOP", "name=a;name=b"),
    ]));
    assert_eq!(
        classes(&problems),
        [
            "GateNotFoundError",
            "TriggerNotFoundError",
            "InvalidParameterError",
            "RequiredParameterNotSetError",
            "ParameterValueInvalidError",
            "InvalidGateAction",
            "EndOfLifedError",
            "ParameterValueInvalidError",
            "ParameterValueInvalidError",
            "ParameterValueInvalidError",
            "ParameterValueInvalidError",
            "InvalidParameterError",
        ]
    );
    for (index, expect) in [
        (0, "did you mean 'vulnerabilities'?"),
        (1, "did you mean 'package'?"),
        (2, "did you mean 'severity'?"),
        (6, "use gate 'vulnerabilities'"),
        (7, "unclosed group"),
        (11, "set more than once"),
    ] {
        assert!(problems[index].message.contains(expect), "{}", problems[index]);
    }
    assert_eq!(problems[4].place, "rule_sets[0].rules[4].params.package_type");
}

#[test]
fn names_compare_in_any_case_and_old_words_are_understood() {
    let document = policy(&[
        rule("1", "Vulnerabilities", "PACKAGE", "stop", "Package_Type=ALL;SEVERITY=High"),
        rule("2", "packages", "blacklist", "Warn", "name=a"),
        rule("3", "npms", "blacklisted_name_version", "GO", "name=a"),
        rule("4", "passwd_file", "blacklist_usernames", "GO", "user_names=a"),
        rule("5", "dockerfile", "exposed_ports", "GO", "ports=1;type=Blacklist"),
    ]);
    assert!(parse(document.to_string().as_bytes()).unwrap().1.is_empty());
}

#[test]
fn a_deprecated_gate_is_a_warning() {
    let document = policy(&[rule("1", "image_source_drift", "package_removed", "STOP", "")]);
    let (_, problems) = parse(document.to_string().as_bytes()).unwrap();
    assert_eq!(classes(&problems), ["DeprecationWarning"]);
    assert!(problems[0].warning);
}

#[test]
fn references_and_ids_are_checked() {
    let mut document = policy(&[]);
    document["mappings"][0]["rule_set_ids"] = json!(["rs", "gone"]);
    document["mappings"][0]["allowlist_ids"] = json!(["lost"]);
    let set = document["rule_sets"][0].clone();
    document["rule_sets"] = json!([set, set]);
    let problems = refused(&document);
    assert_eq!(
        classes(&problems),
        [
            "DuplicateIdentifierFoundError",
            "ReferencedObjectNotFoundError",
            "ReferencedObjectNotFoundError"
        ]
    );
    assert!(problems[0].message.starts_with("Object identifier found multiple times, not unique"));
    assert!(problems[1].message.starts_with("Referenced object not found"));
}

#[test]
fn other_versions_are_refused() {
    let mut document = policy(&[]);
    document["version"] = json!("3");
    let problems = refused(&document);
    assert_eq!(classes(&problems), ["UnsupportedVersionError"]);
    assert_eq!(problems[0].message, "Found version 3, expected one of supported versions ['2']");
}

/// Version 1 uses different names and omits IDs.
#[test]
fn documents_of_version_1_are_converted() {
    let image = json!({"type": "tag", "value": "*"});
    let document = json!({
        "id": "p", "name": "old", "version": "1_0", "comment": "from the engine",
        "policies": [{"id": "rs", "name": "rules", "version": "1_0", "comment": "",
            "rules": [{"gate": "dockerfile", "trigger": "exposed_ports", "action": "STOP",
                "params": [{"name": "ports", "value": "22"}, {"name": "type", "value": "blacklist"}]},
                {"gate": "packages", "trigger": "blacklist", "action": "STOP",
                "params": [{"name": "name", "value": "white-list"}]}]}],
        "whitelists": [{"id": "al", "name": "list", "version": "1_0",
            "items": [{"gate": "always", "trigger_id": "x"}]}],
        "mappings": [{"name": "m", "registry": "*", "repository": "*", "image": image,
            "policy_id": "rs", "whitelist_ids": ["al"]}],
        "whitelisted_images": [], "blacklisted_images": []
    });
    let (read, warnings) = parse(document.to_string().as_bytes()).unwrap();
    assert_eq!(classes(&warnings), ["DeprecationWarning"]);
    assert!(warnings[0].message.contains("converted to version 2"));
    let rules = &read.rule_sets[0].rules;
    assert_eq!((read.version.as_str(), rules[1].trigger.as_str()), ("2", "denylist"));
    assert_eq!((rules[0].params[1].value.as_str(), rules[0].id.as_str()), ("denylist", "rules-1"));
    assert_eq!(rules[1].params[0].value, "white-list", "names are the user's");
    assert_eq!(
        (&read.mappings[0].rule_set_ids, &read.mappings[0].allowlist_ids),
        (&vec!["rs".to_owned()], &vec!["al".to_owned()])
    );
    // The stored document round-trips unchanged.
    let stored = serde_json::to_vec(&read).unwrap();
    assert_eq!(parse(&stored).unwrap(), (read, Vec::new()));
}

/// One mistake must not prevent the evaluation of the other rules.
#[test]
fn mistakes_that_concern_one_rule_or_item_are_warnings() {
    let mut document = policy(&[
        rule("1", "files", "name_match", "STOP", "regex=(/etc.*"),
        rule("2", "always", "always", "WARN", ""),
    ]);
    document["allowlists"][0]["items"] = json!([
        {"id": "1", "gate": "vulnerabilities", "trigger_id": "a", "expires_on": "tomorrow"},
        {"id": "2", "gate": "vulnrabilities", "trigger_id": "a"},
        {"id": "3", "gate": "vulnerabilities", "trigger_id": "regexp:("},
        {"id": "4", "gate": "always", "trigger_id": "always", "expires_on": ""}
    ]);
    let unmapped = rule("3", "no_such_gate", "x", "STOP", "");
    document["rule_sets"]
        .as_array_mut()
        .unwrap()
        .push(json!({"id": "draft", "name": "draft", "version": "2", "rules": [unmapped]}));
    let (read, warnings) = parse(document.to_string().as_bytes()).unwrap();
    assert!(warnings.iter().all(|problem| problem.warning));
    let places: Vec<&str> = warnings.iter().map(|problem| problem.place.as_str()).collect();
    assert_eq!(
        places,
        [
            "rule_sets[0].rules[0].params.regex",
            "rule_sets[1].rules[0].gate",
            "allowlists[0].items[0].expires_on",
            "allowlists[0].items[1].gate",
            "allowlists[0].items[2].trigger_id",
        ]
    );
    let image = crate::common::image();
    let policy = kedge_policy::Policy::new(read);
    let now = crate::common::at(crate::common::NOW);
    let evaluation = kedge_policy::evaluate(&policy, &image.facts(), now);
    // The rule is reported as not evaluated, and the item without an expiry applies.
    assert!(
        evaluation.findings[0].message.contains("invalid regular expression"),
        "{:?}",
        evaluation.findings
    );
    assert!(evaluation.findings[1].allowlisted);
    assert_eq!(evaluation.final_action, kedge_policy::Action::Warn);
    assert_eq!(evaluation.not_checked().len(), 1);
}

#[test]
fn rules_for_source_repositories_are_checked_like_those_for_images() {
    let mut document = policy(&[rule("1", "vulnerabilites", "package", "STOP", "")]);
    document["rule_sets"][0]["artifact_type"] = json!("source");
    document["mappings"] = json!([]);
    document["source_mappings"] = json!([{"id": "s", "name": "s", "host": "*", "repository": "*",
        "rule_set_ids": ["rs"], "allowlist_ids": []}]);
    assert_eq!(classes(&refused(&document)), ["GateNotFoundError"]);
}

#[test]
fn features_unsupported_by_version_7_are_reported() {
    let one = |gate: &str, trigger: &str, params: &str| {
        policy(&[rule("1", gate, trigger, "STOP", params)])
    };
    for document in [
        one("Packages", "blacklist", "Name=a"),
        one("image_source_drift", "package_removed", "package_type=npm"),
        one("licenses", "denylist_exact_match", "licenses=MIT"),
    ] {
        assert_eq!(refusal(&document, 7), None, "{document}");
    }
    let (mut endless, mut for_sboms, mut unmapped) = (policy(&[]), policy(&[]), one("x", "y", ""));
    endless["allowlists"][0]["items"] =
        json!([{"id": "1", "gate": "always", "trigger_id": "always", "expires_on": ""}]);
    for_sboms["rule_sets"][0]["artifact_type"] = json!("sbom");
    unmapped["mappings"] = json!([]);
    for (document, word) in [
        (one("packages", "metadata", "name=a"), "packages/metadata"),
        (one("stig", "no_stig_evaluations_available", ""), "trigger stig/"),
        (one("vulnerabilities", "package", "package_type=all;epss_score=0.1"), "epss_score"),
        (one("files", "name_match", "regex=(a"), "params.regex"),
        (endless, "expires_on"),
        (for_sboms, "artifact_type"),
        (unmapped, "unknown gate"),
    ] {
        let (needed, found) = refusal(&document, 7).unwrap_or_default();
        assert!(needed == 8 && found.contains(word), "{word}: {needed} {found}");
        assert_eq!(refusal(&document, 8), None, "{word}");
    }
}

#[test]
fn features_unsupported_by_version_8_are_reported() {
    let params = "package_type=all;epss_score=0.1;Inherited_From_Base=false";
    let inherited = policy(&[rule("1", "vulnerabilities", "package", "STOP", params)]);
    let mut for_sboms = policy(&[]);
    for_sboms["sbom_mappings"] = json!([{"id": "s", "name": "s", "rule_set_ids": ["rs"]}]);
    assert_eq!(refusal(&for_sboms, 8), None, "that release takes them beside other mappings");
    for_sboms.as_object_mut().unwrap().remove("mappings");
    for (document, what) in [
        (inherited, "rule_sets[0].rules[0]: parameter inherited_from_base"),
        (for_sboms, "sbom_mappings without other mappings"),
    ] {
        for level in [7, 8] {
            assert_eq!(refusal(&document, level), Some((9, what.to_owned())));
        }
        assert_eq!(refusal(&document, 9), None, "{what}");
    }
}

#[test]
fn values_of_users_stay_as_they_are_in_version_1() {
    let image = json!({"type": "tag", "value": "whitelist"});
    let for_sboms = json!([{"id": "s", "rule_set_ids": [], "value": "blacklist"}]);
    let document = json!({"id": "p", "version": "1_0", "sbom_mappings": for_sboms,
        "policies": [{"id": "rs", "version": "1_0", "rules": [
            rule("1", "packages", "blacklist", "STOP", "name=blacklist;version=Whitelist_a"),
            rule("2", "dockerfile", "effective_user", "STOP", "users=whitelist;Type=Whitelist")]}],
        "mappings": [{"name": "m", "registry": "*", "repository": "*", "policy_id": "rs",
            "image": image}],
        "blacklisted_images": [{"name": "b", "registry": "*", "repository": "*", "image": image}]});
    let read = crate::common::read(&document);
    let params = read.rule_sets[0].rules.iter().flat_map(|rule| &rule.params);
    let values: Vec<&str> = params.map(|param| param.value.as_str()).collect();
    assert_eq!(values, ["blacklist", "Whitelist_a", "whitelist", "allowlist"]);
    assert_eq!(read.rule_sets[0].rules[0].trigger, "denylist");
    assert_eq!(read.mappings[0].image.value, "whitelist");
    assert_eq!(read.denylisted_images[0].image.value, "whitelist");
    assert_eq!(read.sbom_mappings[0]["value"], "blacklist");
}

#[test]
fn thousands_of_vulnerabilities_may_be_accepted_in_any_package() {
    let with = |package: &str| {
        let mut document =
            policy(&[rule("r", "vulnerabilities", "package", "STOP", "package_type=os")]);
        let item = |number: usize| {
            let id = format!("CVE-2026-{number}+{package}");
            json!({"id": number.to_string(), "gate": "vulnerabilities", "trigger_id": id})
        };
        document["allowlists"][0]["items"] = (0..=ALLOWLIST_PATTERNS_MAX).map(item).collect();
        document
    };
    let verdict = crate::common::image().evaluate(&with("*"));
    assert_eq!(verdict.findings[0].allowlist_match.as_ref().unwrap().matched_rule_id, "1");
    assert_eq!(refusal(&with("*"), 8).map(|(needed, _)| needed), Some(9));
    assert_eq!(refusal(&with("*"), 9), None);
    assert_eq!(classes(&refused(&with("lib*"))), ["LimitExceededError"]);
}

#[test]
fn version_1_may_have_dates_two_descriptions_and_no_names() {
    let document = json!({"id": "p", "version": "1_0", "created_at": 1, "last_modified": 2,
        "comment": "short", "description": "long",
        "policies": [{"id": "rs", "version": "1_0", "rules": []}],
        "whitelists": [{"id": "al", "version": "1_0", "items": []}],
        "mappings": [{"name": "m", "registry": "*", "repository": "*", "policy_id": "rs",
            "image": {"type": "tag", "value": "*"}}]});
    let document = crate::common::read(&document);
    assert_eq!(document.description.as_deref(), Some("short\nlong"));
    assert_eq!(
        [&document.name, &document.rule_sets[0].name, &document.allowlists[0].name],
        ["p", "rs", "al"]
    );
}

#[test]
fn parts_for_other_artifact_types_are_preserved() {
    let mut document = policy(&[]);
    document["sbom_mappings"] = json!([{"id": "s", "name": "s", "rule_set_ids": []}]);
    let (read, warnings) = parse(document.to_string().as_bytes()).unwrap();
    assert!(warnings.is_empty());
    assert_eq!(serde_json::to_value(read).unwrap()["sbom_mappings"], document["sbom_mappings"]);
}

#[test]
fn unknown_members_and_wrong_shapes_are_named_with_their_place() {
    let mut document = policy(&[]);
    document["whitelists"] = json!([]);
    let problems = refused(&document);
    assert_eq!(classes(&problems), ["InvalidDocumentError"]);
    assert!(problems[0].message.contains("whitelists"));
    for text in ["", "{", "[]", "null", "{\"id\":1}", "\u{0}", &"[".repeat(100_000)] {
        assert_eq!(classes(&parse(text.as_bytes()).unwrap_err()), ["InvalidDocumentError"]);
    }
}

#[test]
fn exceeded_limits_are_reported() {
    let rules: Vec<Value> = (0..=RULES_MAX)
        .map(|index| rule(&index.to_string(), "always", "always", "GO", ""))
        .collect();
    assert!(refused(&policy(&rules))[0].message.contains("rules (limit: 2000)"));
    let mut document = policy(&[]);
    let item = json!({"id": "", "gate": "always", "trigger_id": ""});
    document["allowlists"][0]["items"] = json!(vec![item; ALLOWLIST_ITEMS_MAX + 1]);
    assert!(refused(&document)[0].message.contains("items (limit: 20000)"));
    let huge = vec![b' '; POLICY_BYTES_MAX + 1];
    assert!(parse(&huge).unwrap_err()[0].message.contains("limit of 2097152 bytes"));
    let regex = format!("regex={}", "a".repeat(5000));
    let long = policy(&[rule("1", "files", "name_match", "GO", &regex)]);
    let (_, warnings) = parse(long.to_string().as_bytes()).unwrap();
    assert!(warnings[0].message.contains("limit of 4096 bytes"));
    let params: Vec<Value> = (0..100).map(|_| json!({"name": "x", "value": "y"})).collect();
    let mut flooded = rule("1", "always", "always", "GO", "");
    flooded["params"] = json!(params);
    assert!(refused(&policy(&[flooded]))[0].message.contains("parameters (limit: 64)"));
}

#[test]
fn excess_problems_are_truncated() {
    let rules: Vec<Value> = (0..RULES_MAX).map(|_| rule("r", "nonsense", "x", "BAD", "")).collect();
    let problems = refused(&policy(&rules));
    assert_eq!(problems.len(), kedge_policy::limits::VALIDATION_PROBLEMS_MAX + 1);
    assert!(problems.last().unwrap().message.contains("3800 more problems"));
}

#[test]
fn the_language_describes_itself() {
    let gates = spec(false);
    let gates = gates.as_array().unwrap();
    let vulnerabilities = gates.iter().find(|gate| gate["name"] == "vulnerabilities").unwrap();
    let package = &vulnerabilities["triggers"][0];
    let severity = package["parameters"]
        .as_array()
        .unwrap()
        .iter()
        .find(|parameter| parameter["name"] == "severity")
        .unwrap();
    assert_eq!(
        *severity,
        json!({
            "name": "severity", "description": "Severity to compare with. Default: unknown.",
            "example": "high", "required": false, "state": "active", "superseded_by": null,
            "validator": {
                "type": "EnumString",
                "enum": ["unknown", "negligible", "low", "medium", "high", "critical"]
            }
        })
    );
    assert!(!gates.iter().any(|gate| gate["state"] == "eol"));
    let all = spec(true);
    let old = all.as_array().unwrap().iter().find(|gate| gate["name"] == "pkgcheck").unwrap();
    assert_eq!(old["superseded_by"], "packages");
}

#[test]
fn the_examples_of_the_language_are_accepted_by_its_validators() {
    for gate in kedge_policy::gates::GATES {
        for trigger in gate.triggers {
            let params: Vec<Value> = trigger
                .params
                .iter()
                .map(|param| json!({"name": param.name, "value": param.example}))
                .collect();
            let mut row = rule("r", gate.name, trigger.name, "GO", "");
            row["params"] = json!(params);
            let document = serde_json::from_value(policy(&[row])).unwrap();
            let problems: Vec<_> =
                validate(&document).into_iter().filter(|problem| !problem.warning).collect();
            assert!(problems.is_empty(), "{problems:?}");
        }
    }
}

proptest! {
    #[test]
    fn no_text_makes_the_reader_panic(text in ".{0,200}") {
        prop_assert!(parse(text.as_bytes()).is_err());
    }

    #[test]
    fn no_parameter_makes_evaluation_panic(
        gate in 0..kedge_policy::gates::GATES.len(),
        trigger in 0_usize..8,
        value in "[ -~]{0,20}",
    ) {
        let gate = &kedge_policy::gates::GATES[gate];
        if let Some(trigger) = gate.triggers.get(trigger) {
            let params: Vec<Value> = trigger
                .params
                .iter()
                .map(|param| json!({"name": param.name, "value": value}))
                .collect();
            let mut row = rule("r", gate.name, trigger.name, "STOP", "");
            row["params"] = json!(params);
            let document: kedge_policy::PolicyDocument =
                serde_json::from_value(policy(&[row])).unwrap();
            let image = crate::common::image();
            let evaluation =
                kedge_policy::evaluate(&kedge_policy::Policy::new(document.clone()), &image.facts(), crate::common::at(crate::common::NOW));
            let refused = validate(&document).iter().any(|problem| !problem.warning);
            prop_assert_eq!(evaluation.final_action == kedge_policy::Action::Stop
                && evaluation.findings.is_empty(), refused);
        }
    }
}
