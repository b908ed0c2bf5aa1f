//! List parameters with various separators. Either every element applies or the document is
//! rejected; a stray space must never disable a rule.

use crate::common::{at, image, policy, rule};
use kedge_policy::{Action, Evaluation, Policy, PolicyDocument, evaluate, parse};
use serde_json::{Value, json};

const SEPARATORS: [&str; 8] = [",", ", ", " ", "  ", ";", "; ", "\n", ",\r\n"];

fn with(gate: &str, trigger: &str, params: &[(&str, &str)]) -> Value {
    let params = params.iter().map(|(name, value)| json!({"name": name, "value": value}));
    let mut row = rule("r", gate, trigger, "STOP", "");
    row["params"] = params.collect();
    policy(&[row])
}

/// Evaluates a document that was stored before validation became stricter.
fn evaluate_stored(document: &Value) -> Evaluation {
    let document: PolicyDocument =
        serde_json::from_value(document.clone()).expect("the document is a policy");
    evaluate(&Policy::new(document), &image().facts(), at(crate::common::NOW))
}

fn refusal(document: &Value) -> String {
    let problems = parse(document.to_string().as_bytes()).expect_err("a document to refuse");
    problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
}

#[test]
fn every_separator_gives_the_elements() {
    for separator in SEPARATORS {
        let list = |elements: [&str; 2]| elements.join(separator);
        let ids = list(["CVE-9999-1", "cve-2026-1"]);
        let users = list(["nobody", "ftp"]);
        let numbers = list(["7", "14"]);
        let shells = list(["/bin/zsh", "/bin/false"]);
        let distros = list(["alpine", "debian"]);
        let layers = list(["4", "5"]);
        let of = |name: &'static str, check: &'static str| [("attribute", name), ("check", check)];
        let attribute = |name, value| [of(name, "in").as_slice(), &[("value", value)]].concat();
        for (gate, trigger, params) in [
            ("vulnerabilities", "denylist", vec![("vulnerability_ids", &*ids)]),
            ("passwd_file", "denylist_usernames", vec![("user_names", &*users)]),
            ("passwd_file", "denylist_userids", vec![("user_ids", &*numbers)]),
            ("passwd_file", "denylist_shells", vec![("shells", &*shells)]),
            ("metadata", "attribute", attribute("distro", &*distros)),
            ("metadata", "attribute", attribute("layer_count", &*layers)),
        ] {
            let evaluation = image().evaluate(&with(gate, trigger, &params));
            assert_eq!(evaluation.findings.len(), 1, "{params:?}: {evaluation:?}");
            assert_eq!(evaluation.final_action, Action::Stop, "{params:?}");
            assert!(evaluation.problems.is_empty(), "{params:?}");
        }
    }
}

#[test]
fn an_allowed_list_separated_by_blanks_allows() {
    let params = [("users", "docker app"), ("type", "allowlist")];
    let evaluation = image().evaluate(&with("dockerfile", "effective_user", &params));
    assert!(evaluation.findings.is_empty(), "{evaluation:?}");
}

/// Email clients turn hyphens into dashes and spreadsheets add quotes. No feed has such IDs.
#[test]
fn invalid_ids_are_rejected_or_reported_for_stored_documents() {
    for bad in ["CVE\u{2011}2026\u{2011}1", "\"CVE-2026-1\"", "all"] {
        let ids = format!("{bad} CVE-2026-1");
        let document = with("vulnerabilities", "denylist", &[("vulnerability_ids", &ids)]);
        assert!(refusal(&document).contains("is not a vulnerability ID"), "{bad}");
        let evaluation = evaluate_stored(&document);
        assert_eq!(evaluation.final_action, Action::Stop, "the others count: {bad}");
        let reported = evaluation.problems.iter().any(|problem| problem.details.contains(bad));
        assert!(reported, "{bad}: {evaluation:?}");
    }
}

#[test]
fn a_single_name_does_not_take_a_list() {
    for (gate, trigger, name, value) in [
        ("packages", "denylist", "name", "openssl, zlib1g"),
        ("packages", "denylist", "name", "openssl zlib1g"),
        ("distro", "deny", "distro", "debian;ubuntu"),
    ] {
        let document = with(gate, trigger, &[(name, value)]);
        assert!(refusal(&document).contains("use a separate entry for each"), "{value}");
        let evaluation = evaluate_stored(&document);
        assert_ne!(evaluation.final_action, Action::Go, "{value}");
        assert_eq!(evaluation.findings[0].trigger_id, "evaluation_error", "{value}");
    }
}

#[test]
fn images_are_named_one_by_one() {
    let entry = |registry: &str, repository: &str, tag: &str| {
        json!([{"id": "d", "name": "d", "registry": registry, "repository": repository,
            "image": {"type": "tag", "value": tag}}])
    };
    for (member, entry) in [
        ("registry", entry("docker.io, q.io", "*", "*")),
        ("repository", entry("*", "app web", "*")),
        ("image.value", entry("*", "*", "1;2")),
    ] {
        for list in ["denylisted_images", "allowlisted_images"] {
            let mut document = policy(&[]);
            document[list] = entry.clone();
            let place = format!("{list}[0].{member}");
            assert!(refusal(&document).contains(&place), "{place}");
            let evaluation = evaluate_stored(&document);
            let reported =
                evaluation.problems.iter().any(|problem| problem.details.contains(&place));
            assert!(reported, "{place}: {evaluation:?}");
        }
    }
    let mut document = policy(&[]);
    document["denylisted_images"] = entry("*", "*", "regexp:(1|2| 3)");
    assert!(parse(document.to_string().as_bytes()).is_ok());
}

fn allowing(trigger_id: &str) -> Value {
    let params = [("package_type", "os"), ("severity", "medium")];
    let mut document = with("vulnerabilities", "package", &params);
    let item = json!({"id": "i", "gate": "vulnerabilities", "trigger_id": trigger_id});
    document["allowlists"][0]["items"] = json!([item]);
    document
}

#[test]
fn an_allowlist_item_takes_several_findings() {
    for separator in SEPARATORS {
        for ids in [["CVE-9999-1+x", "CVE-2026-1+openssl"], ["CVE-2026-1+*", "CVE-9999-1+*"]] {
            let evaluation = image().evaluate(&allowing(&ids.join(separator)));
            assert!(evaluation.findings[0].allowlisted, "{ids:?} by {separator:?}");
        }
    }
    let evaluation = image().evaluate(&allowing(" CVE-2026-1+openssl\n"));
    assert!(evaluation.findings[0].allowlisted, "blanks around it are none of it");
    // Package names may contain spaces, so an ambiguous item waives nothing.
    let evaluation = image().evaluate(&allowing("CVE-2026-1+openssl tools"));
    assert!(!evaluation.findings[0].allowlisted);
}

#[test]
fn an_item_that_names_no_package_is_a_warning() {
    for trigger_id in ["CVE-2026-1", "CVE-2026-1 CVE-2026-2"] {
        let (_, warnings) = parse(allowing(trigger_id).to_string().as_bytes()).unwrap();
        assert_eq!(warnings.len(), 1, "{trigger_id}: {warnings:?}");
        assert!(warnings[0].warning && warnings[0].message.contains("VULNERABILITY+*"));
    }
}
