//! Policy evaluations in the v1 format: keyed by digest and tag, with findings as table rows.

use super::policy;
use serde_json::{Map, Value, json};

/// Columns of the table.
const HEADER: [&str; 9] = [
    "Image_Id",
    "Repo_Tag",
    "Trigger_Id",
    "Gate",
    "Trigger",
    "Check_Output",
    "Gate_Action",
    "Whitelisted",
    "Policy_Id",
];

/// Converts the evaluations of `image` to v1.
pub(super) fn older(checked: &Value, image: &Value) -> Value {
    let digest = checked["image_digest"].as_str().unwrap_or_default();
    let tag = checked["evaluated_tag"].as_str().unwrap_or_default();
    let id = image["image_detail"][0]["image_id"].as_str().unwrap_or(digest);
    let evaluations = checked["evaluations"].as_array().into_iter().flatten().map(|verdict| {
        json!({
            "policyId": checked["policy_id"],
            "status": verdict["status"],
            "last_evaluation": verdict["evaluation_time"],
            "detail": detail(verdict, &checked["policy_id"], id, tag, image),
        })
    });
    let by_tag = Map::from_iter([(tag.to_owned(), evaluations.collect())]);
    json!([Map::from_iter([(digest.to_owned(), Value::Object(by_tag))])])
}

/// Returns the allowlist or denylist entry that matched the image, in the v1 format.
fn matched(rule: &Value) -> Value {
    if rule.is_null() { json!(false) } else { rule.clone() }
}

fn detail(verdict: &Value, policy_id: &Value, id: &str, tag: &str, image: &Value) -> Value {
    let details = &verdict["details"];
    if details.is_null() {
        return json!({});
    }
    let bundle = policy::older(details["policy"].clone());
    let findings = details["findings"].as_array().into_iter().flatten();
    let rows: Vec<Value> = findings.map(|finding| row(finding, id, tag)).collect();
    let result = json!({
        "header": HEADER, "row_count": rows.len(), "rows": rows,
        "final_action": details["policy_action"],
    });
    let of_image = Map::from_iter([(id.to_owned(), json!({"result": result}))]);
    let reason = verdict["final_action_reason"].as_str().unwrap_or_default();
    json!({
        "policy": bundle,
        "result": {
            "image_id": id,
            "tag": tag,
            "bundle": bundle,
            "policy_id": policy_id,
            "matched_mapping_rule": matched(&policy::older(verdict["matched_mapping_rule"].clone())),
            "matched_whitelisted_images_rule": matched(&verdict["matched_allowlisted_images_rule"]),
            "matched_blacklisted_images_rule": matched(&verdict["matched_denylisted_images_rule"]),
            "user_id": image["account_name"],
            "final_action": verdict["final_action"],
            "final_action_reason":
                reason.replace("allowlist", "whitelist").replace("denylist", "blacklist"),
            "evaluation_problems": verdict["evaluation_problems"],
            "result": of_image,
            "policy_data": [],
            "whitelist_data": [],
            "policy_name": "",
            "whitelist_names": [],
        }
    })
}

fn row(finding: &Value, id: &str, tag: &str) -> Value {
    let found = &finding["allowlist_match"];
    let whitelisted = match found.is_null() {
        true => json!(false),
        false => json!({
            "whitelist_name": found["name"], "whitelist_id": found["id"],
            "matched_rule_id": found["matched_rule_id"],
        }),
    };
    json!([
        id,
        tag,
        finding["trigger_id"],
        finding["gate"],
        policy::older(json!({"trigger": finding["trigger"]}))["trigger"],
        finding["message"],
        finding["action"],
        whitelisted,
        finding["policy_id"],
    ])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn findings_are_rows() {
        let finding = json!({
            "trigger_id": "CVE-1+zlib", "gate": "vulnerabilities", "trigger": "denylist",
            "message": "found", "action": "go", "policy_id": "rs",
            "allowlist_match": {"id": "a", "name": "A", "matched_rule_id": "i"}
        });
        let checked = json!({
            "policy_id": "p", "image_digest": "sha256:1", "evaluated_tag": "q.io/a:1",
            "evaluations": [{
                "status": "fail", "evaluation_time": "2024-05-01T10:00:00Z", "final_action": "stop",
                "final_action_reason": "denylisted", "evaluation_problems": [],
                "matched_mapping_rule": null, "matched_allowlisted_images_rule": null,
                "matched_denylisted_images_rule": {"id": "d"},
                "details": {"policy": {"version": "2"}, "policy_action": "go", "findings": [finding]}
            }]
        });
        let image = json!({"account_name": "admin", "image_detail": [{"image_id": "77"}]});
        let verdict = &older(&checked, &image)[0]["sha256:1"]["q.io/a:1"][0];
        assert_eq!((&verdict["status"], &verdict["policyId"]), (&json!("fail"), &json!("p")));
        let result = &verdict["detail"]["result"];
        assert_eq!(result["final_action_reason"], "blacklisted");
        assert_eq!(result["matched_blacklisted_images_rule"]["id"], "d");
        assert_eq!(result["matched_mapping_rule"], false);
        assert_eq!(
            result["result"]["77"]["result"]["rows"][0],
            json!(["77", "q.io/a:1", "CVE-1+zlib", "vulnerabilities", "blacklist", "found", "go",
                {"whitelist_name": "A", "whitelist_id": "a", "matched_rule_id": "i"}, "rs"])
        );
    }
}
