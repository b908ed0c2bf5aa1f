//! Reads values from verified claims.

use crate::{Error, plain};
use serde_json::{Map, Value};

/// Returns the claim at a path such as `realm_access.roles`. Names may contain dots themselves, as
/// URLs and client IDs do, so the longest matching name takes precedence.
pub(crate) fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let nested =
        |(dot, _): (usize, &str)| find(claims.get(&path[..dot])?.as_object()?, &path[dot + 1..]);
    claims.get(path).or_else(|| path.rmatch_indices('.').find_map(nested))
}

/// Parses a groups claim, which is a list or a single string. Returns `None` if it is missing.
pub(super) fn groups(
    claims: &Map<String, Value>,
    path: &str,
) -> Result<Option<Vec<String>>, Error> {
    let values = match find(claims, path) {
        None => return Ok(None),
        Some(Value::Array(values)) => values.as_slice(),
        Some(value) => std::slice::from_ref(value),
    };
    let names: Vec<String> = values.iter().filter_map(Value::as_str).map(str::to_owned).collect();
    if names.is_empty() && !values.iter().all(Value::is_null) {
        return Err(Error::Groups(format!(
            "claim '{path}' contains no strings; set groups_claim to a list of names, such as \
             realm_access.roles"
        )));
    }
    Ok(Some(names))
}

/// Returns true if the token refers to another source for a claim (OpenID Connect Core 5.6.2, and
/// Entra ID's `hasgroups`).
pub(super) fn is_distributed(claims: &Map<String, Value>, name: &str) -> bool {
    claims.get("_claim_names").is_some_and(|names| names.get(name).is_some())
        || (name == "groups" && claims.contains_key("hasgroups"))
}

/// Requires a verified email address in one of `domains`, unless that list is empty.
pub(super) fn check_email_domain(
    claims: &Map<String, Value>,
    domains: &[String],
) -> Result<(), Error> {
    let is_verified = claims.get("email_verified") == Some(&Value::Bool(true));
    let email = claims.get("email").and_then(Value::as_str).filter(|_| is_verified);
    let domain = email.and_then(|email| email.rsplit_once('@')).map(|(_, domain)| domain);
    check_domain(domain, domains, "it has no verified email address (claim 'email_verified')")
}

/// Requires `domain` to be in `allowed`, unless that list is empty. `if_missing` is the reason
/// given to a user without a domain.
pub(super) fn check_domain(
    domain: Option<&str>,
    allowed: &[String],
    if_missing: &str,
) -> Result<(), Error> {
    let reason = match domain {
        _ if allowed.is_empty() => return Ok(()),
        Some(domain) if allowed.iter().any(|name| name.eq_ignore_ascii_case(domain)) => {
            return Ok(());
        }
        Some(domain) => format!("its domain {} is not allowed", plain(domain)),
        None => if_missing.to_owned(),
    };
    Err(Error::Domain(format!("{reason}; use an account of your organization")))
}
