//! A rule that lacks data reports the missing data and the fix.

use crate::common::{Image, image, policy, rule};
use crate::gates::{findings, given, made_for, with_ancestors};
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::extras::{State, analyzer};
use kedge_artifact::problem::Problem;
use kedge_policy::{Action, DockerfileMode};
use std::collections::BTreeSet;

/// Returns the reason why a `STOP` rule was not evaluated, or an empty string.
fn gap_reason(image: &Image, gate: &str, trigger: &str, params: &str) -> String {
    let verdict = image.evaluate(&policy(&[rule("r", gate, trigger, "STOP", params)]));
    let errors = verdict.findings.iter().filter(|it| it.trigger_id == "evaluation_error");
    let text: String = errors.map(|it| it.message.as_str()).collect();
    assert_eq!(verdict.not_checked().is_empty(), text.is_empty(), "{text}");
    text
}

#[test]
fn data_missing_from_an_imported_sbom_is_a_gap() {
    let mut image = image();
    let root = |image: &Image| {
        gap_reason(image, "dockerfile", "effective_user", "users=nobody;type=denylist")
    };
    image.dockerfile = None;
    assert_eq!(root(&image), "", "the scan of an SBOM file");
    image.sbom.problems =
        vec![Problem::info("config_missing", "", "a"), Problem::info("file_list_missing", "", "b")];
    image.dockerfile = Some(("FROM scratch\n".into(), DockerfileMode::Guessed));
    (image.files, image.size) = (Some(Vec::new()), Some(0));
    assert!(root(&image).contains("its configuration or Dockerfile"));
    let given_only = "ports=22;type=denylist;actual_dockerfile_only=true";
    assert_eq!(gap_reason(&image, "dockerfile", "exposed_ports", given_only), "");
    let large = "attribute=size;check=>;value=1mb";
    assert!(gap_reason(&image, "metadata", "attribute", large).contains("size"));
    assert!(gap_reason(&image, "files", "suid_or_guid_set", "").contains("imported without"));
    given(&mut image);
    assert_eq!(root(&image), "");
}

#[test]
fn a_missing_checksum_reports_the_fix() {
    let params = "filename=/usr/bin/sudo;checksum=00";
    let text = gap_reason(&image(), "files", "attribute_match", params);
    assert!(text.contains("work.analyzers.package_files"), "{text}");
    let needs = |params: &str| {
        let document = policy(&[rule("r", "files", "attribute_match", "STOP", params)]);
        crate::common::read(&document).needs_checksums()
    };
    assert!(needs(params) && !needs("filename=/usr/bin/sudo;mode=0755"));
}

/// A rule whose data is missing reports the cause and the fix, and no CI gate passes.
#[test]
fn missing_data_is_never_a_clean_result() {
    let no_ratings: fn(&mut Image) = |image| {
        image.matches.as_mut().unwrap().enrichment = Enrichment::default();
        findings(image).iter_mut().for_each(|it| {
            (it.kev, it.epss) = (None, None);
            it.severities.clear();
        });
    };
    let nothing: fn(&mut Image) = |image| {
        (image.ancestry, image.published, image.stigs, image.sources) = (None, None, None, None);
        (image.previous, image.altered, image.extras) = (None, None, None);
    };
    for (gate, trigger, params, change, reported) in [
        ("vulnerabilities", "kev_list", "", no_ratings, "feed sync kev"),
        (
            "vulnerabilities",
            "package",
            "package_type=all;known_exploited_vulnerability=true",
            no_ratings,
            "feed sync kev",
        ),
        (
            "vulnerabilities",
            "package",
            "package_type=all;known_exploited_vulnerability=false",
            no_ratings,
            "feed sync kev",
        ),
        (
            "vulnerabilities",
            "package",
            "package_type=all;epss_score=0.1",
            no_ratings,
            "feed sync epss",
        ),
        (
            "vulnerabilities",
            "package",
            "package_type=all;epss_percentile=0.1",
            no_ratings,
            "feed sync epss",
        ),
        (
            "vulnerabilities",
            "package",
            "package_type=all;cvss_v3_base_score=9",
            no_ratings,
            "feed sync nvd",
        ),
        (
            "vulnerabilities",
            "package",
            "package_type=all;cvss_v3_impact_score=5",
            no_ratings,
            "feed sync nvd",
        ),
        ("packages", "verify", "", nothing, "package_files"),
        ("npms", "unknown_in_feeds", "", nothing, "feed driver enable npms"),
        ("ruby_gems", "not_found_in_feed", "", nothing, "feed driver enable gems"),
        ("ancestry", "no_ancestors_analyzed", "", nothing, "ancestors are unknown"),
        ("tag_drift", "packages_added", "", nothing, "is unknown"),
        ("stig", "no_stig_evaluations_available", "", nothing, "not available"),
        ("image_source_drift", "no_related_sources", "", nothing, "sources are unknown"),
    ] {
        let mut image = made_for(gate, trigger);
        change(&mut image);
        let evaluation = image.evaluate(&policy(&[rule("r", gate, trigger, "STOP", params)]));
        let place = format!("{gate}/{trigger} {params}");
        assert_eq!(evaluation.final_action, Action::Warn, "{place}");
        let message = &evaluation.findings[0].message;
        assert!(
            message.starts_with("cannot be evaluated: ") && message.contains(reported),
            "{message}"
        );
        let gaps = evaluation.not_checked();
        assert!(gaps[0].message.contains(&format!("rule 'r' ({gate}/{trigger})")), "{gaps:?}");
    }
}

#[test]
fn an_optional_scan_is_a_gap_if_it_has_failed_but_not_for_an_import() {
    let reason =
        |image: &Image, gate, trigger| gap_reason(image, gate, trigger, "only_if_enabled=true");

    let mut image = image();
    let extras = image.extras.as_mut().unwrap();
    extras.set_state(analyzer::MALWARE, State::NotRun, "");
    extras.set_state(analyzer::SECRETS, State::NotRun, "");
    assert!(reason(&image, "malware", "scans").contains("did not run"));

    image.extras.as_mut().unwrap().malware = None;
    assert_eq!(reason(&image, "malware", "scans"), "");
    assert_eq!(reason(&image, "secret_scans", "content_regex_checks"), "");
}

/// There is no gap if the result does not depend on the missing data.
#[test]
fn a_rating_is_required_only_if_it_affects_the_result() {
    let mut image = made_for("vulnerabilities", "package");
    image.matches.as_mut().unwrap().enrichment = Enrichment::default();
    findings(&mut image).iter_mut().for_each(|it| it.kev = None);
    let evaluate_with = |params: &str| {
        let params = format!(
            "package_type=all;vendor_only=true;known_exploited_vulnerability=true;{params}"
        );
        image
            .evaluate(&policy(&[rule("r", "vulnerabilities", "package", "STOP", &params)]))
            .findings
            .len()
    };
    assert_eq!(evaluate_with("severity=high"), 0, "nothing is worse");
    assert_eq!(evaluate_with("epss_score=0.9"), 0, "a score is known, and too low");
    assert_eq!(evaluate_with("severity=medium"), 1);
    findings(&mut image).clear();
    let evaluation =
        image.evaluate(&policy(&[rule("r", "vulnerabilities", "kev_list", "STOP", "")]));
    assert_eq!(evaluation.final_action, Action::Go, "nothing is found that could be exploited");
}

/// An ancestor cannot be identified unless it is in the account.
#[test]
fn ancestors_whose_layers_are_unknown_are_a_gap() {
    let mut image = image();
    with_ancestors(&mut image);
    image.ancestry.as_mut().unwrap().unknown = BTreeSet::from(["alpine:3".to_owned()]);
    let document = policy(&[rule(
        "r",
        "ancestry",
        "denylist_ancestor_image_tag",
        "STOP",
        "ancestor_tag=alpine:3,docker.io/debian:12",
    )]);
    let evaluation = image.evaluate(&document);
    let ids: Vec<&str> = evaluation.findings.iter().map(|it| it.trigger_id.as_str()).collect();
    assert_eq!(ids, ["ancestor+docker.io/debian:12", "evaluation_error"]);
    assert!(evaluation.findings[1].message.contains("add that image to the account"));
}

#[test]
fn inherited_from_base_requires_the_base_image() {
    let params = "package_type=all;inherited_from_base=true";
    let text = gap_reason(&image(), "vulnerabilities", "package", params);
    assert!(text.contains("add it to the account"), "{text}");
}
