//! Finds the OpenID token that a pipeline or pod can log in with.

use crate::environment as env;
use kedge_api::anchore::users::Secret;
use kedge_client::{JobLogin, JobToken};
use url::Url;

const TOKEN: &str = "KEDGE_ID_TOKEN";
const TOKEN_FILE: &str = "KEDGE_ID_TOKEN_FILE";

/// Returns the default audience of a cluster's tokens. A token for one URL is useless at another.
pub(crate) fn audience(node: &Url) -> String {
    node.as_str().trim_end_matches('/').to_owned()
}

/// Returns true if a variable of kedge names a token.
pub(crate) fn is_named() -> bool {
    env::first(&[TOKEN, TOKEN_FILE]).is_some()
}

pub(crate) fn find(node: &Url) -> Option<JobLogin> {
    let token = if is_named() { JobToken::Local(read) } else { github(node)? };
    Some(JobLogin { token, rule: env::get("KEDGE_TRUST_RULE") })
}

fn read() -> Result<Secret, String> {
    if let Some(token) = env::get(TOKEN) {
        return Ok(Secret::new(token));
    }

    // The message omits the path, because the variable may have the token itself by mistake.
    let token = std::fs::read_to_string(env::get(TOKEN_FILE).unwrap_or_default());
    token.map(Secret::new).map_err(|error| format!("cannot read the file in {TOKEN_FILE}: {error}"))
}

/// GitHub sets these variables in jobs with the permission `id-token: write`.
fn github(node: &Url) -> Option<JobToken> {
    let bearer = Secret::new(env::get("ACTIONS_ID_TOKEN_REQUEST_TOKEN")?);
    let mut url = Url::parse(&env::get("ACTIONS_ID_TOKEN_REQUEST_URL")?).ok()?;

    let audience = env::get("KEDGE_AUDIENCE").unwrap_or_else(|| audience(node));
    url.query_pairs_mut().append_pair("audience", &audience);
    Some(JobToken::GitHub { url, bearer })
}
