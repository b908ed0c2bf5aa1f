//! Google Artifact Registry and Container Registry. Key files (`_json_key`, `_json_key_base64`) and
//! access tokens (`oauth2accesstoken`) are used as stored. The service account of a machine or pod
//! provides an access token that lasts an hour.

use super::addresses::at;
use super::web::ProviderRequest;
use super::{LoginContext, TemporaryCredentials, names};
use crate::endpoint::Password;
use crate::error::Error;
use crate::limits::TEMPORARY_CREDENTIALS_TTL_DEFAULT;

#[derive(serde::Deserialize)]
struct Token {
    access_token: String,
    expires_in: Option<u64>,
}

/// Fetches a token from the metadata service ("Verify VM identity", "Access tokens for applications
/// on GKE").
pub(super) async fn exchange(
    context: &LoginContext<'_>,
    account: &Password,
) -> Result<TemporaryCredentials, Error> {
    let account = if account.expose().is_empty() { "default" } else { account.expose() };
    let is_name = |b: u8| b.is_ascii_alphanumeric() || b"@.-_".contains(&b);
    if !account.bytes().all(is_name) {
        let what = "the name of the service account is malformed".to_owned();
        return Err(Error::AuthFailed { host: "google".into(), what });
    }
    let base = context.options.addresses.google_metadata()?;
    let path = format!("computeMetadata/v1/instance/service-accounts/{account}/token");
    let url = at(base, &path);
    let request = ProviderRequest::get(&url, &[("metadata-flavor", "Google")]);
    let answer = context.web.send_request(request, context.deadline).await?;
    match answer.status {
        200 => {}
        404 => {
            return Err(answer.auth_error(format!("this machine has no service account {account}")));
        }
        status => {
            return Err(answer.auth_error(format!(
                "the service account token request returned status {status}"
            )));
        }
    }
    let token: Token = answer.json()?;
    let life = token.expires_in.unwrap_or(TEMPORARY_CREDENTIALS_TTL_DEFAULT.as_secs()).min(3_600);
    Ok(TemporaryCredentials {
        username: names::GOOGLE_TOKEN.to_owned(),
        password: Password::new(token.access_token),
        expires_at: context.now.plus_ms(life as i64 * 1_000),
    })
}
