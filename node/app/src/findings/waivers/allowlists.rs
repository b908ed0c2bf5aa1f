//! The allowlist entries of the active policy, as waivers.

use super::rows::{Row, Source};
use crate::Context;
use crate::error::AppError;
use crate::findings::policies;
use crate::identity::Identity;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use kedge_model::tokens::AccountName;
use kedge_model::waiver::WaiverId;
use kedge_policy::document::{Allowlist, AllowlistItem, ImageSelectionRule};
use kedge_policy::waivers::AllowlistEntry;
use kedge_policy::{Policy, PolicyDocument};
use kedge_state::policy;
use std::sync::Arc;

/// Hex digits of an entry's ID.
const ID_CHARS: usize = 16;

const EFFECT: &str = "allowed by the policy";

pub(super) async fn active_policy(
    cx: &Context,
    account: &AccountName,
) -> Result<Option<(Arc<Policy>, Timestamp)>, AppError> {
    let Some(row) = cx.handle().read(|view| policy::active(view, account))? else {
        return Ok(None);
    };
    Ok(Some((cx.system().evaluator().compiled(row.document).await?, row.last_updated)))
}

pub(super) async fn rows(cx: &Context, account: &AccountName) -> Result<Vec<Row>, AppError> {
    let Some((policy, updated_at)) = active_policy(cx, account).await? else {
        return Ok(Vec::new());
    };
    let document = policy.document();
    let now = cx.now();

    let mut rows = Vec::new();
    for list in &document.allowlists {
        rows.extend(list.items.iter().map(|item| of_item(document, list, item, updated_at, now)));
    }
    rows.extend(
        document.allowlisted_images.iter().map(|rule| of_image_rule(document, rule, updated_at)),
    );
    Ok(rows)
}

/// IDs in a policy can have any length and character, so the waiver's ID is a hash.
fn new_row(document: &PolicyDocument, entry: AllowlistEntry, updated_at: Timestamp) -> Row {
    let name = match &entry {
        AllowlistEntry::Item(list, item) => format!("{}\0{list}\0{item}", document.id),
        AllowlistEntry::Image(rule) => format!("{}\0{rule}", document.id),
    };

    let id = WaiverId::Allowlist(Digest::of(name.as_bytes()).hex()[..ID_CHARS].to_owned());
    Row { source: Source::Allowlist(entry), ..Row::new(id, EFFECT, updated_at) }
}

fn of_item(
    document: &PolicyDocument,
    list: &Allowlist,
    item: &AllowlistItem,
    updated_at: Timestamp,
    now: Timestamp,
) -> Row {
    let mut row =
        new_row(document, AllowlistEntry::Item(list.id.clone(), item.id.clone()), updated_at);

    // An item with an invalid expiry waives nothing.
    let expiry = item.expires_on.as_deref().filter(|text| !text.trim().is_empty());
    row.set_expiry(expiry.map(|text| text.parse().unwrap_or(updated_at)), now);

    let gate = Some(&item.gate).filter(|gate| !gate.eq_ignore_ascii_case("vulnerabilities"));
    row.is_countable = gate.is_none();
    row.waiver.subject =
        gate.map_or_else(|| item.trigger_id.clone(), |it| format!("{it}: {}", item.trigger_id));
    row.waiver.scope = format!("allowlist {} of policy {}", list.name, document.name);
    row.waiver.reason = item.description.clone().unwrap_or_default();
    row
}

fn of_image_rule(
    document: &PolicyDocument,
    rule: &ImageSelectionRule,
    updated_at: Timestamp,
) -> Row {
    let mut row = new_row(document, AllowlistEntry::Image(rule.id.clone()), updated_at);
    "all findings".clone_into(&mut row.waiver.subject);
    row.waiver.scope =
        format!("images {}/{} ({})", rule.registry, rule.repository, rule.image.value);
    row.waiver.reason = rule.description.clone().unwrap_or_else(|| rule.name.clone());
    row
}

pub(super) enum Edit {
    Renew { expires_at: Option<Timestamp>, reason: String },
    Remove,
}

/// Saves a new version of the active policy.
pub(super) async fn edit(
    cx: &Context,
    caller: &Identity,
    entry: &AllowlistEntry,
    edit: Edit,
) -> Result<(), AppError> {
    cx.allow(caller, Permission::UpdatePolicy)?;
    let missing = || policies::policy_not_found("the account has no active policy");
    let (policy, _) = active_policy(cx, &caller.account).await?.ok_or_else(missing)?;
    let mut document = policy.document().clone();

    match entry {
        AllowlistEntry::Image(id) => document.allowlisted_images.retain(|rule| rule.id != *id),
        AllowlistEntry::Item(list, id) => {
            let lists = document.allowlists.iter_mut().filter(|it| it.id == *list);
            lists.for_each(|list| edit_item(list, id, &edit));
        }
    }
    policies::replace_document(cx, caller, document).await
}

fn edit_item(list: &mut Allowlist, id: &str, edit: &Edit) {
    let Edit::Renew { expires_at, reason } = edit else {
        return list.items.retain(|it| it.id != id);
    };

    for item in list.items.iter_mut().filter(|item| item.id == id) {
        item.expires_on = expires_at.map(|at| at.to_string());
        item.description = Some(reason.clone()).filter(|reason| !reason.is_empty());
    }
}
