//! Anchore opens alerts only for tags with an `alerts` subscription. kedge opens them for every tag,
//! so every such subscription is active without being stored.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kedge_api::anchore::subscriptions::Subscription;

pub(super) const TYPE: &str = "alerts";

pub(super) fn subscription(cx: &Context, caller: &Identity, key: &str) -> Subscription {
    Subscription {
        subscription_key: key.to_owned(),
        subscription_type: TYPE.to_owned(),
        subscription_value: None,
        account_name: caller.account.0.clone(),
        active: true,
        subscription_id: URL_SAFE_NO_PAD.encode(format!("{TYPE}:{key}")),
        created_at: cx.now(),
        last_updated: cx.now(),
    }
}

/// Returns the tag or repository in the ID of such a subscription.
pub(super) fn key_of(id: &str) -> Option<String> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(id).ok()?).ok()?;
    Some(text.strip_prefix(TYPE)?.strip_prefix(':')?.to_owned())
}

pub(super) fn always_on() -> AppError {
    AppError::invalid(
        "alerts are always on; to receive fewer, change the events of the notification endpoints",
    )
}
