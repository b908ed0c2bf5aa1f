//! Records the rules, allowlist items and mappings that a change of a policy affects.

use crate::access::audit;
use crate::error::AppError;
use crate::identity::Identity;
use crate::{Context, blocking};
use kedge_artifact::digest::Digest;
use kedge_artifact::text::truncate_bytes;
use kedge_model::audit::FieldChange;
use kedge_model::limits::AUDIT_VALUE_BYTES_MAX;
use kedge_model::policy::Policy;
use kedge_policy::difference::{Difference, difference};

/// `before` is the earlier document, or `None` for a new policy.
pub(super) async fn record_difference(
    cx: &Context,
    caller: &Identity,
    before: Option<Digest>,
    policy: &Policy,
) -> Result<(), AppError> {
    if before == Some(policy.document) {
        return Ok(());
    }

    let after = cx.system().get_blob(policy.document).await?;
    let before = match before {
        Some(document) => Some(cx.system().get_blob(document).await?),
        None => None,
    };

    let compare = move || {
        let before = before.as_deref().map(serde_json::from_slice).transpose()?;
        serde_json::from_slice(&after).map(|after| difference(&before.unwrap_or_default(), &after))
    };
    let differences = blocking(compare).await?;
    let differences =
        differences.map_err(|error| AppError::internal(format!("policy document: {error}")))?;

    let object = format!("policy {} in {}", policy.name, policy.account);
    let changes = differences.iter().map(|it| to_change(&object, it)).collect();
    audit::record_changes(cx, caller, changes).await
}

fn to_change(object: &str, Difference { change, part, id, text }: &Difference) -> FieldChange {
    let (before, after) = match *change {
        "added" => ("", text.as_str()),
        "removed" => (text.as_str(), ""),
        _ => text.split_once(" -> ").unwrap_or(("", text)),
    };

    let field = format!("{part} {id}");
    let [object, field, before, after] = [object, field.trim_end(), before, after]
        .map(|text| truncate_bytes(text, AUDIT_VALUE_BYTES_MAX));
    FieldChange { object, field, before, after }
}
