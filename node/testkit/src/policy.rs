//! Policy documents.

use serde_json::{Value, json};

/// Returns the policy `signed`, which requires a signature by the signer `release`.
#[must_use]
pub fn signed_by_release() -> Value {
    let mapping = json!({"id": "m", "name": "m", "registry": "*", "repository": "*",
        "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["r"], "allowlist_ids": []});
    let rule = json!({"id": "1", "gate": "signatures", "trigger": "not_signed", "action": "STOP",
        "params": [{"name": "signers", "value": "release"}]});
    json!({"id": "signed", "name": "signed", "version": "2", "mappings": [mapping],
        "allowlists": [], "allowlisted_images": [], "denylisted_images": [],
        "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image", "rules": [rule]}]})
}
