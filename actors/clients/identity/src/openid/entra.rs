//! Microsoft Entra ID: group overage, and refresh errors that do not mean that a user was removed.

use crate::discovery::{Provider, check_url};
use crate::exchange::{Body, OauthError, Request, send};
use crate::limits::GRAPH_GROUPS_MAX;
use crate::{Error, plain};
use http::{Method, StatusCode};
use kedge_egress::{Client, label};
use serde::Deserialize;
use serde_json::{Value, json};
use url::Url;

/// The AADSTS code for a Conditional Access sign-in frequency that has elapsed.
const SIGN_IN_FREQUENCY: u64 = 70_043;
/// Multifactor authentication is required, has expired, or needs enrollment.
const MULTIFACTOR: [u64; 3] = [50_076, 50_078, 50_079];
/// Two retryable server errors, and the rate limit for repeated requests.
const TRANSIENT: [u64; 3] = [50_033, 50_087, 50_196];

/// Returns true if the error has AADSTS codes, and all of them are in `known`.
fn has_only(error: &OauthError, known: &[u64]) -> bool {
    let is_known = |code: &Value| code.as_u64().is_some_and(|code| known.contains(&code));
    error
        .error_codes
        .as_array()
        .is_some_and(|codes| !codes.is_empty() && codes.iter().all(is_known))
}

pub(super) fn requires_login(error: &OauthError) -> bool {
    has_only(error, &[SIGN_IN_FREQUENCY])
        || (error.error == "invalid_grant" && has_only(error, &MULTIFACTOR))
}

pub(super) fn is_transient(error: &OauthError) -> bool {
    has_only(error, &TRANSIENT)
}

/// Returns the URL of Graph's `checkMemberGroups`, or `None` for other providers. The URL in the
/// token's `_claim_sources` is not used, because it can refer to the older Azure AD Graph.
pub(super) fn membership_url(provider: &Provider) -> Option<Url> {
    let (scheme, host) = (provider.token.scheme(), provider.graph_host.as_ref()?);
    check_url(&format!("{scheme}://{host}/v1.0/me/checkMemberGroups")).ok()
}

#[derive(Deserialize)]
struct GroupIds {
    value: Vec<String>,
}

/// Returns the groups among `mapped` that contain the user, directly or through other groups.
pub(super) async fn member_groups(
    client: &Client,
    url: &Url,
    access_token: &str,
    mapped: &[String],
) -> Result<Vec<String>, Error> {
    let overage = |cause: &str| {
        Error::Groups(format!(
            "Entra ID omitted them from the token (group overage), and {cause}, or limit the \
             groups claim to the groups assigned to the application"
        ))
    };
    if let Some(name) = mapped.iter().find(|name| !is_object_id(name)) {
        let name = plain(name);
        return Err(overage(&format!("mapped group '{name}' is not an object ID; map object IDs")));
    }
    let mut groups = Vec::new();
    for batch in mapped.chunks(GRAPH_GROUPS_MAX) {
        let body = Some(Body::Json(json!({ "groupIds": batch })));
        let request = Request { method: Method::POST, url, authorization: None, body };
        let response = send(client, request.with_bearer(access_token)).await?;
        if matches!(response.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
            return Err(overage("Microsoft Graph denied access; add the scope User.Read"));
        }
        groups.extend(response.read::<GroupIds>(&label(url))?.value);
    }
    Ok(groups)
}

fn is_object_id(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}
