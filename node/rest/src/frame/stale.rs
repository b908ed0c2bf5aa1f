//! Read consistency. By default, a read includes every write that was acknowledged before the request.
//! With `stale=ok` or the header `Kedge-Stale: ok`, it uses this node's state and needs no quorum.

use crate::frame::errors::Failure;
use axum::http::Uri;
use axum::http::request::Parts;
use kedge_api::routes::{Access, Reads, Route};

const PARAMETER: &str = "stale";
const HEADER: &str = "kedge-stale";

/// Returns true if the client accepts a stale read. Removes the parameter from the query, so that the
/// handler does not reject it as unknown.
pub(crate) fn take(route: &Route, parts: &mut Parts) -> Result<bool, Failure> {
    if !route.takes_stale() {
        return Ok(false);
    }
    let header = match parts.headers.get(HEADER).map(|value| value.to_str()) {
        None => false,
        Some(Ok("ok")) => true,
        Some(_) => return Err(wrong("header Kedge-Stale")),
    };
    let query = parts.uri.query().unwrap_or_default();
    let is_ours = |pair: &&str| pair.split('=').next() == Some(PARAMETER);
    let Some(given) = query.split('&').find(is_ours) else { return Ok(header) };
    if given != "stale=ok" {
        return Err(wrong("query parameter stale"));
    }
    let rest: Vec<&str> = query.split('&').filter(|pair| !is_ours(pair)).collect();
    let rest = rest.join("&");
    let path = parts.uri.path();
    let text = if rest.is_empty() { path.to_owned() } else { format!("{path}?{rest}") };
    let uri: Uri = text.parse().map_err(|_| wrong("query"))?;
    parts.uri = uri;
    Ok(true)
}

fn wrong(place: &str) -> Failure {
    Failure::malformed(format!("{place} must be 'ok'"))
}

/// Returns true if the node must confirm that its state is current before it runs the handler.
pub(crate) fn must_confirm(route: &Route, may_be_stale: bool, is_repeatable: bool) -> bool {
    if route.access == Access::Open || may_be_stale {
        return false;
    }
    match route.reads {
        Reads::Cluster => true,
        Reads::Node => false,
        // The result stored for an idempotency key must be current.
        Reads::Nothing => is_repeatable,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::Request;
    use kedge_api::routes::by_operation;

    fn check(operation: &str, uri: &str, header: Option<&str>) -> Result<(bool, String), String> {
        let mut request = Request::builder().uri(uri);
        if let Some(value) = header {
            request = request.header(HEADER, value);
        }
        let (mut parts, ()) = request.body(()).unwrap().into_parts();
        match take(by_operation(operation).unwrap(), &mut parts) {
            Ok(stale) => Ok((stale, parts.uri.to_string())),
            Err(Failure::App(kedge_app::error::AppError::Malformed(text))) => Err(text),
            Err(other) => panic!("{other:?}"),
        }
    }

    #[test]
    fn the_word_is_taken_out_of_the_query() {
        let list = |uri: &str| check("list_images", uri, None).unwrap();
        assert_eq!(list("/v2/images"), (false, "/v2/images".into()));
        assert_eq!(list("/v2/images?stale=ok"), (true, "/v2/images".into()));
        assert_eq!(list("/v2/images?a=1&stale=ok&b=%26"), (true, "/v2/images?a=1&b=%26".into()));
        assert_eq!(list("/v2/images?stales=ok"), (false, "/v2/images?stales=ok".into()));
        for bad in ["/v2/images?stale=yes", "/v2/images?stale", "/v2/images?stale=ok%20"] {
            assert!(check("list_images", bad, None).is_err(), "{bad}");
        }
        assert!(check("list_images", "/", Some("ok")).unwrap().0);
        assert!(check("list_images", "/", Some("yes")).is_err());
    }

    #[test]
    fn changes_are_never_stale_and_health_needs_no_quorum() {
        let confirms = |operation: &str, stale, repeatable| {
            must_confirm(by_operation(operation).unwrap(), stale, repeatable)
        };
        assert_eq!(
            check("add_image", "/?stale=ok", Some("ok")).unwrap(),
            (false, "/?stale=ok".into())
        );
        assert!(confirms("add_image", false, false));
        assert!(confirms("list_images", false, false) && !confirms("list_images", true, false));
        for local in
            ["readyz", "readyz_write", "metrics", "get_cluster_status", "get_service_detail"]
        {
            assert!(!confirms(local, false, false), "{local}");
        }
        assert!(!confirms("put_parameter", false, false) && confirms("put_parameter", false, true));
    }
}
