//! Behavior that follows Anchore Engine. The expected values come from its source: the gates in
//! `services/policy_engine/engine/policy/gates`, `util/docker.py` and `util/matcher.py`.

use crate::common::{Image, NOW, at, file, image, policy, read, rule};
use crate::gates::found;
use crate::ids::{accepts, ids, md5};
use kedge_artifact::finding::Coverage;
use kedge_policy::{Action, DockerfileMode, Policy, evaluate_source};
use serde_json::json;

/// Exceeds the backtracking limit on [`SLOW_TEXT`].
const SLOW_REGEX: &str = "/?(a|b|ab)*(?=c)";
const SLOW_TEXT: &str = "abababababababababababababababababababababababababababababababab";

fn with_run(instruction: &str, created_by: &str) -> Image {
    let mut image = image();
    image.dockerfile = Some((format!("FROM scratch\n{instruction}\n"), DockerfileMode::Guessed));
    image.runs = vec![(instruction.to_owned(), created_by.to_owned())];
    image
}

#[test]
fn guessed_run_lines_have_the_ids_of_anchore_and_of_earlier_releases() {
    let rule = ("dockerfile", "instruction", "instruction=RUN;check=like;value=.*make");
    let id = |line: &str| {
        md5(&format!(
            "dockerfileinstructionDockerfile directive 'RUN' check 'like' matched against '.*make' \
             for line '{line}'"
        ))
    };
    for (created_by, is_printed) in [
        ("/bin/sh -c make", true),
        ("RUN /bin/sh -c make # buildkit", true),
        ("|1 TOKEN=secret /bin/sh -c make", false),
        ("RUN |1 TOKEN=secret /bin/sh -c make # buildkit", false),
    ] {
        let image = with_run("RUN make", created_by);
        let printed = id(if is_printed { created_by } else { "make" });
        assert_eq!(ids(&image, rule.0, rule.1, rule.2), [printed], "{created_by}");
        assert!(accepts(&image, rule, &id(created_by)) && accepts(&image, rule, &id("make")));
        assert!(!accepts(&image, rule, &id("/bin/sh -c make all")));
    }
    let image = with_run("RUN make \\\n  all", "/bin/sh -c make\n  all");
    assert!(
        accepts(&image, rule, &id("/bin/sh -c make")) && accepts(&image, rule, &id("make all"))
    );
}

#[test]
fn run_rules_may_name_the_command_or_the_history_entry() {
    let image = with_run("RUN make", "/bin/sh -c make");
    for (check, value, count) in [
        ("=", "make", 1),
        ("=", "/bin/sh -c make", 1),
        ("like", "/bin/sh -c curl", 0),
        ("not_like", "make", 0),
        ("not_like", "/bin/sh -c make", 0),
        ("not_like", "curl", 1),
    ] {
        let params = format!("instruction=RUN;check={check};value={value}");
        assert_eq!(found(&image, "dockerfile", "instruction", &params).len(), count, "{params}");
    }
}

#[test]
fn size_rules_print_bytes_and_accept_the_earlier_id() {
    let rule = ("metadata", "attribute", "attribute=size;check=>;value=2mb");
    let id = |value: &str| {
        md5(&format!(
            "metadataattributeAttribute check for attribute: 'size' check: '>' check_value: \
             '{value}' matched image value: '3145728'"
        ))
    };
    assert_eq!(ids(&image(), rule.0, rule.1, rule.2), [id("2097152")]);
    assert!(accepts(&image(), rule, &id("2mb")));
}

#[test]
fn attribute_match_with_only_a_file_name_does_not_fire() {
    for (params, count) in [
        ("filename=/etc/passwd", 0),
        ("filename=/etc/passwd;skip_missing=true;mode_op=equals", 0),
        ("filename=/gone", 0),
        ("filename=/gone;skip_missing=false", 1),
    ] {
        assert_eq!(found(&image(), "files", "attribute_match", params).len(), count, "{params}");
    }
}

#[test]
fn stale_feed_data_fires_without_os_packages() {
    let (old, fresh) = (Some(at("2026-06-01T00:00:00Z")), Some(at(NOW)));
    let mut image = image();
    image.sbom.packages.retain(|package| !package.kind.is_os());
    for (dates, count) in [
        (&[old][..], 1),
        (&[fresh, old], 1),
        (&[None], 1),
        (&[fresh], 0),
        (&[fresh, None], 0),
        (&[], 0),
    ] {
        let coverage = dates.iter().zip(["npm", "pypi"]).map(|(fetched, scope)| Coverage {
            scope: scope.into(),
            package_count: 1,
            fetched: *fetched,
        });
        image.matches.as_mut().unwrap().coverage = coverage.collect();
        let found = found(&image, "vulnerabilities", "stale_feed_data", "max_days_since_sync=2");
        assert_eq!(found.len(), count, "{dates:?}");
    }
}

#[test]
fn stale_feed_data_fires_for_a_language_feed_beside_os_packages() {
    let mut image = image();
    let stale = || Coverage {
        scope: "npm".into(),
        package_count: 1,
        fetched: Some(at("2026-06-01T00:00:00Z")),
    };
    let count = |image: &Image| {
        found(image, "vulnerabilities", "stale_feed_data", "max_days_since_sync=4").len()
    };
    assert_eq!(count(&image), 0);

    image.matches.as_mut().unwrap().coverage.push(stale());
    assert_eq!(count(&image), 1);
}

#[test]
fn look_ahead_works_in_rules_and_mappings_from_cluster_version_10() {
    let in_rule = policy(&[rule("r", "files", "name_match", "STOP", "regex=(?!/etc).*")]);
    let evaluation = image().evaluate(&in_rule);
    assert_eq!((evaluation.findings.len(), evaluation.problems.len()), (1, 0));
    assert!(evaluation.findings[0].message.contains("/usr/bin/sudo"));
    let mut in_mapping = policy(&[rule("r", "always", "always", "STOP", "")]);
    for (pattern, action) in [("regexp:(?!dev/)", Action::Stop), ("regexp:(?!team/)", Action::Go)] {
        in_mapping["mappings"][0]["repository"] = json!(pattern);
        assert_eq!(image().evaluate(&in_mapping).final_action, action, "{pattern}");
    }
    for document in [in_rule, in_mapping] {
        let needed =
            |level| kedge_policy::earlier::required_version(&read(&document), level).map(|it| it.0);
        assert_eq!([needed(9), needed(10)], [Some(10), None]);
    }
}

#[test]
fn a_rule_at_the_backtracking_limit_is_a_gap_and_keeps_its_other_findings() {
    let mut image = with_run(&format!("RUN {SLOW_TEXT}"), SLOW_TEXT);
    image.files = Some(vec![file(&format!("/{SLOW_TEXT}"), 0o644, None), file("/c", 0o644, None)]);
    let not_like = format!("instruction=RUN;check=not_like;value={SLOW_REGEX}");
    for (gate, trigger, params, action) in [
        ("files", "name_match", format!("regex={SLOW_REGEX}"), Action::Stop),
        ("dockerfile", "instruction", not_like, Action::Warn),
    ] {
        let evaluation = image.evaluate(&policy(&[rule("r", gate, trigger, "STOP", &params)]));
        assert_eq!(evaluation.final_action, action, "{gate}");
        assert!(
            evaluation.not_checked()[0].message.contains("200000 backtracking steps"),
            "{gate}"
        );
    }
}

#[test]
fn a_selector_at_the_backtracking_limit_stops_the_target() {
    let (mut image, slow) = (image(), format!("regexp:{SLOW_REGEX}"));
    image.tag = SLOW_TEXT;
    let entry = |tag: &str| {
        json!([{"id": "e", "name": "e", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": tag}}])
    };
    let mut document = policy(&[]);
    document["allowlisted_images"] = entry("*");
    document["denylisted_images"] = entry(&slow);
    document["source_mappings"] = json!([{"id": "s", "name": "s", "host": "*", "repository": slow,
        "rule_set_ids": [], "allowlist_ids": []}]);
    let source = kedge_policy::ImageFacts { repository: SLOW_TEXT, ..image.facts() };
    let (of_source, _) = evaluate_source(&Policy::new(read(&document)), &source, at(NOW));
    for evaluation in [image.evaluate(&document), of_source] {
        assert_eq!(evaluation.final_action, Action::Stop);
        let gaps = evaluation.not_checked();
        assert!(
            gaps.iter().any(|gap| gap.message.contains("200000 backtracking steps")),
            "{gaps:?}"
        );
    }
}

#[test]
fn an_allowlist_item_at_the_backtracking_limit_accepts_nothing() {
    let mut image = image();
    let findings = &mut image.matches.as_mut().unwrap().findings;
    findings.retain(|finding| finding.kev.is_some());
    findings[0].vulnerability = SLOW_TEXT.into();
    let mut document = policy(&[rule("r", "vulnerabilities", "kev_list", "STOP", "")]);
    document["allowlists"][0]["items"] = json!([
        {"id": "i", "gate": "vulnerabilities", "trigger_id": format!("regexp:{SLOW_REGEX}")}
    ]);
    let evaluation = image.evaluate(&document);
    assert_eq!(evaluation.final_action, Action::Stop);
    assert_eq!(evaluation.problems[0].problem_type, "AllowlistEvaluationError");
}
