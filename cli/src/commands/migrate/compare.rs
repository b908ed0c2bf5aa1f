//! Evaluates each copied image and source in Anchore and in kedge, and explains the differences.

use super::Migration;
use super::anchore::{items, text};
use super::applications::CopiedSource;
use super::images::{LOGGED_EVERY, Row};
use super::report::{Difference, Report};
use crate::exit::Failure;
use crate::limits::NAMES_SHOWN;
use crate::text::count;
use futures::{StreamExt, TryStreamExt, stream};
use kedge_api::anchore::checks::{CheckQuery, GetImagePolicyCheckByDigest};
use kedge_api::anchore::sources::{CheckSourceQuery, GetSourcePolicyCheck};
use kedge_api::anchore::vulnerabilities::{
    GetImageVulnerabilitiesByDigest, NOT_CHECKED, VulnerabilitiesQuery,
};
use kedge_api::operation::Operation;
use kedge_artifact::enrichment::KEV_MISSING;
use serde_json::{Value, json};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

pub(super) async fn compare(migration: &Migration<'_>, tags: &[Row]) -> Result<(), Failure> {
    if tags.is_empty() {
        return Ok(());
    }

    let stage = migration.ui.stage(&format!("Comparing the images of {}", migration.account));
    let done = Cell::new(0_usize);
    let mut digests = BTreeSet::new();

    let comparisons = stream::iter(tags).map(|row| {
        let is_first_tag = digests.insert(&row.tagged.digest);
        let stage = &stage;
        let done = &done;

        async move {
            let result = compare_image(migration, row, is_first_tag).await;

            done.set(done.get() + 1);
            let progress = format!("{} of {} tags", done.get(), tags.len());
            stage.detail(&progress);
            if done.get().is_multiple_of(LOGGED_EVERY) {
                stage.log(&progress);
            }
            migration.attempt(&format!("the comparison of {}", row.label()), result).map(drop)
        }
    });
    comparisons.buffer_unordered(migration.jobs).try_collect::<()>().await?;

    stage.done(&format!("Compared the images of {}", migration.account), &count(tags.len(), "tag"));
    Ok(())
}

/// Returns the responses of Anchore and of the node.
async fn ask_both<O: Operation>(
    migration: &Migration<'_>,
    operation: impl Fn() -> O,
) -> Result<[Value; 2], Failure> {
    let of_anchore = migration.anchore.get(operation()).await?;
    let of_node = migration.node.json(&migration.node.bytes(operation()).await?)?;
    Ok([of_anchore, of_node])
}

async fn compare_image(
    migration: &Migration<'_>,
    Row { tagged, spelling, .. }: &Row,
    with_findings: bool,
) -> Result<(), Failure> {
    let difference = |summary: String, reasons: Vec<String>| Difference {
        account: migration.account.to_owned(),
        tag: tagged.tag.clone(),
        digest: tagged.digest.clone(),
        summary,
        reasons,
    };

    // An interactive evaluation is not stored, so it triggers no notification in Anchore.
    let [theirs, ours] = ask_both(migration, || GetImagePolicyCheckByDigest {
        image_digest: tagged.digest.clone(),
        query: CheckQuery {
            tag: spelling.clone(),
            detail: Some(true),
            interactive: Some(true),
            policy_id: None,
            history: None,
            base_digest: None,
            kedge_passive: None,
            kedge_allow_incomplete: None,
        },
    })
    .await?;
    let verdict = verdict_difference(&theirs, &ours)?;

    let mut findings = None;
    if with_findings {
        let [theirs, ours] = ask_both(migration, || GetImageVulnerabilitiesByDigest {
            image_digest: tagged.digest.clone(),
            vuln_type: "all".to_owned(),
            query: VulnerabilitiesQuery::default(),
        })
        .await?;
        findings = finding_difference(&theirs, &ours);
    }

    let mut report = migration.report.borrow_mut();
    report.compared_count += 1;
    report.verdicts.extend(verdict.map(|(summary, reasons)| difference(summary, reasons)));
    report.findings.extend(findings.map(|(summary, reasons)| difference(summary, reasons)));

    add_gaps(&mut report, &tagged.tag, &ours);
    Ok(())
}

fn add_gaps(report: &mut Report, name: &str, check: &Value) {
    for gap in items(&check["evaluations"][0]["kedge_not_checked"]) {
        let entry = report.not_checked.entry(text(gap, "code")).or_default();
        entry.tag_count += 1;
        entry.example = format!("{name}: {}", text(gap, "message"));
    }
}

pub(super) async fn compare_sources(
    migration: &Migration<'_>,
    sources: &[CopiedSource],
) -> Result<(), Failure> {
    let comparisons = stream::iter(sources).map(async |source| {
        let result = compare_source(migration, source).await;
        migration.attempt(&format!("the comparison of {}", source.label), result).map(drop)
    });
    comparisons.buffer_unordered(migration.jobs).try_collect().await
}

async fn compare_source(migration: &Migration<'_>, source: &CopiedSource) -> Result<(), Failure> {
    let check = |id: &str| GetSourcePolicyCheck {
        source_id: id.to_owned(),
        query: CheckSourceQuery::default(),
    };
    let theirs = as_image_check(migration.anchore.get(check(&source.anchore_id)).await?);
    let ours =
        as_image_check(migration.node.json(&migration.node.bytes(check(&source.id)).await?)?);

    let difference = verdict_difference(&theirs, &ours)?.map(|(summary, reasons)| Difference {
        account: migration.account.to_owned(),
        tag: source.label.clone(),
        digest: String::new(),
        summary,
        reasons,
    });

    let mut report = migration.report.borrow_mut();
    report.compared_source_count += 1;
    report.verdicts.extend(difference);
    add_gaps(&mut report, &source.label, &ours);
    Ok(())
}

fn as_image_check(check: Value) -> Value {
    let mut evaluation = check.as_object().cloned().unwrap_or_default();
    evaluation.insert("details".to_owned(), json!({"findings": check["findings"]}));

    json!({"policy_id": check["policy"]["id"], "evaluations": [evaluation]})
}

/// Returns a summary and the reasons, if the final actions differ.
fn verdict_difference(
    theirs: &Value,
    ours: &Value,
) -> Result<Option<(String, Vec<String>)>, Failure> {
    let results = [theirs, ours].map(|response| &response["evaluations"][0]);
    let [their_action, our_action] =
        results.map(|result| text(result, "final_action").to_ascii_lowercase());

    if their_action.is_empty() {
        return Err(Failure::error("Anchore returned no evaluation"));
    }
    if their_action == our_action {
        return Ok(None);
    }

    let mut reasons = Vec::new();
    if theirs["policy_id"] != ours["policy_id"] {
        reasons.push(format!(
            "Anchore uses the policy {}, and kedge {}",
            theirs["policy_id"], ours["policy_id"]
        ));
    }

    let [their_rules, our_rules] = results.map(triggered);
    for (side, result, own, other) in [
        ("Anchore", results[0], &their_rules, &our_rules),
        ("kedge", results[1], &our_rules, &their_rules),
    ] {
        let reason = text(result, "final_action_reason");
        if reason.ends_with("listed") {
            reasons.push(format!("{side} finds the image {reason}"));
        }

        for (rule, triggers) in own {
            let only: Vec<String> = triggers
                .iter()
                .filter(|it| other.get(rule).is_none_or(|other| !other.contains_key(it.0)))
                .map(|it| it.1.clone())
                .collect();
            reasons.extend(
                (!only.is_empty()).then(|| format!("only {side} has {rule}: {}", listed(&only))),
            );
        }

        let problems = items(&result["evaluation_problems"]).iter();
        reasons.extend(problems.map(|it| format!("{side} reports: {}", text(it, "details"))));
    }

    if reasons.is_empty() {
        reasons.push(
            "the findings are equal; compare the mappings and image lists of the policy".to_owned(),
        );
    }
    Ok(Some((format!("{their_action} in Anchore, {our_action} in kedge"), reasons)))
}

/// Returns the findings that warn or stop: for each rule, a description by trigger ID.
fn triggered(result: &Value) -> BTreeMap<String, BTreeMap<String, String>> {
    let mut rules: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();

    for finding in items(&result["details"]["findings"]) {
        let action = text(finding, "action").to_ascii_lowercase();
        if action == "go" || finding["allowlisted"] == true {
            continue;
        }

        let id = text(finding, "trigger_id");
        let description = if id.contains('+') { id.clone() } else { text(finding, "message") };
        let rule = format!("{action} from {}/{}", text(finding, "gate"), text(finding, "trigger"));
        rules.entry(rule).or_default().insert(id, description);
    }
    rules
}

/// Returns a summary and the reasons, if one side has a vulnerability that the other lacks.
fn finding_difference(theirs: &Value, ours: &Value) -> Option<(String, Vec<String>)> {
    let only_theirs = missing(theirs, ours);
    let only_ours = missing(ours, theirs);
    if only_theirs.is_empty() && only_ours.is_empty() {
        return None;
    }

    let mut reasons = Vec::new();
    for (side, only) in [("Anchore", &only_theirs), ("kedge", &only_ours)] {
        reasons.extend((!only.is_empty()).then(|| format!("only {side} has {}", listed(only))));
    }

    // A gap can explain only a finding that kedge lacks.
    let gaps = items(&ours["kedge_not_checked"]).iter();
    let gaps: Vec<_> =
        gaps.filter(|it| !only_theirs.is_empty() && it["code"] != KEV_MISSING).collect();
    reasons.extend(gaps.iter().map(|gap| format!("kedge did not check: {}", text(gap, "message"))));

    if gaps.is_empty() || !only_ours.is_empty() {
        reasons.push(
            "the feeds or matching rules differ; 'kedgectl image explain IMAGE ID' shows why"
                .to_owned(),
        );
    }

    Some((
        format!("{} only in Anchore, {} only in kedge", only_theirs.len(), only_ours.len()),
        reasons,
    ))
}

/// Returns the findings of `own` that `other` has under none of their IDs.
fn missing(own: &Value, other: &Value) -> Vec<String> {
    let known: BTreeSet<(String, String)> = findings(other).flat_map(identities).collect();

    let missing =
        findings(own).filter(|finding| identities(finding).all(|it| !known.contains(&it)));
    let names = missing.map(|it| format!("{} in {}", text(it, "vuln"), text(it, "package_name")));
    names.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Anchore lists the findings that an annotation has closed, and kedge does not.
fn findings(response: &Value) -> impl Iterator<Item = &Value> {
    items(&response["vulnerabilities"]).iter().filter(|it| {
        it["vuln"] != NOT_CHECKED
            && it["annotation_status"] != "not_affected"
            && it["annotation_status"] != "fixed"
    })
}

/// Returns the package with each ID of the vulnerability. A Java package may lack its group.
fn identities(finding: &Value) -> impl Iterator<Item = (String, String)> {
    let name = text(finding, "package_name").to_ascii_lowercase();
    let package = name.rsplit(':').next().unwrap_or_default().replace(['_', '.'], "-");

    let related = items(&finding["nvd_data"]).iter().map(|it| &it["id"]);
    let ids = [&finding["vuln"], &finding["kedge_cve"]].into_iter().chain(related);
    ids.filter_map(Value::as_str).map(move |id| (package.clone(), id.to_owned()))
}

fn listed(names: &[String]) -> String {
    let shown = names[..names.len().min(NAMES_SHOWN)].join(", ");
    match names.len().saturating_sub(NAMES_SHOWN) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_the_same_under_another_id() {
        let list = |finding: Value| json!({"vulnerabilities": [finding]});
        let theirs = list(
            json!({"vuln": "GHSA-1", "package_name": "log4j-core", "nvd_data": [{"id": "CVE-1"}]}),
        );

        let same = list(json!({"vuln": "CVE-1", "package_name": "org.apache:log4j-core"}));
        assert_eq!(finding_difference(&theirs, &same), None);

        let other = list(json!({"vuln": "CVE-1", "package_name": "log4j-api"}));
        let (summary, reasons) = finding_difference(&theirs, &other).unwrap();
        assert_eq!(summary, "1 only in Anchore, 1 only in kedge");
        assert_eq!(reasons[0], "only Anchore has GHSA-1 in log4j-core");
    }

    #[test]
    fn a_missing_evaluation_is_not_an_equal_verdict() {
        let empty = json!({"evaluations": []});
        assert!(verdict_difference(&empty, &empty).is_err());
    }
}
