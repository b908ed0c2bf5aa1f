//! Access control for endpoints and deliveries that carry events of all accounts. They are stored
//! in the account `admin`, but a role in that account does not grant access to them.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::audit::EVENT_PREFIX;
use kedge_model::notification::{Delivery, Endpoint};
use kedge_model::permission::Permission;
use kedge_state::notification::audit::receives_audit_log;
use kedge_state::notification::is_global;

/// Requires `permission` in the domain `system` if the endpoint receives events of all accounts, or
/// the audit log.
pub(super) fn allow_global(
    cx: &Context,
    caller: &Identity,
    endpoint: &Endpoint,
    permission: Permission,
) -> Result<(), AppError> {
    let is_restricted =
        is_global(endpoint) || cx.handle().read(|view| receives_audit_log(view, endpoint))?;
    if is_restricted { cx.allow_system(caller, permission) } else { Ok(()) }
}

/// Returns true if the caller may read and resend a delivery of the request's account.
pub(super) fn is_visible(
    caller: &Identity,
    delivery: &Delivery,
    endpoint: Option<&Endpoint>,
) -> bool {
    // The resources are checked too, because the endpoint may have been changed or deleted since.
    let mut resources = delivery.topics.iter().flat_map(|topic| &topic.resources);
    caller.reaches_all_accounts()
        || !endpoint.is_some_and(is_global)
            && !delivery.topics.iter().any(|topic| topic.event.starts_with(EVENT_PREFIX))
            && resources.all(|resource| resource.account == delivery.account)
}
