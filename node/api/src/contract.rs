//! Operations of the contract that kedge intentionally does not support. The response to such an
//! operation gives the reason and an alternative. `docs/reference/api.md` has the same table.

use crate::routes::Method;

/// An operation of the contract that kedge does not support.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UnsupportedOperation {
    pub method: Method,
    /// Full path, with parameters in braces.
    pub path: &'static str,
    pub operation_id: &'static str,
    /// Why the operation is unsupported, and what to use instead.
    pub reason: &'static str,
}

const fn unsupported(
    method: Method,
    path: &'static str,
    operation_id: &'static str,
    reason: &'static str,
) -> UnsupportedOperation {
    UnsupportedOperation { method, path, operation_id, reason }
}

pub const UNSUPPORTED_OPERATIONS: &[UnsupportedOperation] = &[
    unsupported(
        Method::Delete,
        "/v2/system/feeds/{feed}",
        "delete_feed",
        "feed data is replaced as a whole; to stop using a feed, disable it",
    ),
    unsupported(
        Method::Post,
        "/v2/system/webhooks/{webhook_type}/test",
        "test_webhook",
        "webhooks are notification endpoints; test one with \
         /v2/notifications/endpoints/webhook/test",
    ),
];

/// Returns the unsupported operation that matches a request, if any.
#[must_use]
pub fn find(method: &str, path: &str) -> Option<&'static UnsupportedOperation> {
    let is_path = |pattern: &str| {
        let mut given = path.split('/');
        let fits = pattern.split('/').all(|part| match given.next() {
            Some(given) => part == given || (part.starts_with('{') && !given.is_empty()),
            None => false,
        });
        fits && given.next().is_none()
    };
    UNSUPPORTED_OPERATIONS.iter().find(|row| row.method.as_str() == method && is_path(row.path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::{ApiFamily, Route, all};
    use std::collections::{BTreeMap, BTreeSet};

    /// Method and path, ignoring parameter names.
    type OperationKey = (String, String);

    fn operation_key(method: &str, path: &str) -> OperationKey {
        let parts = path.trim_end_matches('/').split('/');
        let parts = parts.map(|part| if part.starts_with('{') { "{}" } else { part });
        (method.to_owned(), parts.collect::<Vec<_>>().join("/"))
    }

    /// Notification endpoint types. The official document repeats each path for every type.
    const KINDS: [&str; 6] = ["github", "jira", "slack", "smtp", "teams", "webhook"];

    /// Returns the contract operations that a route serves: one, or one per endpoint type.
    fn operation_keys(route: &Route) -> Vec<OperationKey> {
        let kind = route.path.strip_prefix("/v2/notifications/endpoints/{kind}/");
        let Some(rest) = kind else {
            return vec![operation_key(route.method.as_str(), route.path)];
        };
        let of_kind = |kind| format!("/v2/notifications/endpoints/{kind}/{rest}");
        KINDS.iter().map(|kind| operation_key(route.method.as_str(), &of_kind(kind))).collect()
    }

    /// Returns the official document's operations and their IDs.
    fn official() -> BTreeMap<OperationKey, &'static str> {
        let lines = include_str!("../testdata/operations.txt").lines();
        lines
            .filter(|line| !line.starts_with('#'))
            .map(|line| {
                let [method, path, name] =
                    line.split(' ').collect::<Vec<_>>().try_into().expect("three words");
                (operation_key(method, &format!("/v2{path}")), name)
            })
            .collect()
    }

    /// Routes that are not in the contract but that its clients use.
    const EXTRA_ROUTES: &[&str] = &[
        "/",
        "/health",
        "/health/ready",
        "/livez",
        "/metrics",
        "/readyz",
        "/readyz/write",
        "/swagger.json",
        "/v1/oauth/token",
        "/v2/openapi.json",
        "/version",
    ];

    /// Routes whose handler never succeeds.
    const NOT_IMPLEMENTED_ROUTES: &[&str] = &["saml_sso", "delete_service"];

    #[test]
    fn every_contract_operation_is_served_or_listed_as_unsupported() {
        let official = official();
        assert_eq!(official.len(), 345);
        let served: BTreeSet<OperationKey> = all().flat_map(operation_keys).collect();
        let unsupported: BTreeSet<OperationKey> = UNSUPPORTED_OPERATIONS
            .iter()
            .map(|row| operation_key(row.method.as_str(), row.path))
            .collect();
        let missing: Vec<_> = official
            .keys()
            .filter(|place| !served.contains(*place) && !unsupported.contains(*place))
            .collect();
        assert!(missing.is_empty(), "{} missing: {missing:#?}", missing.len());
        let both: Vec<_> = served.intersection(&unsupported).collect();
        assert!(both.is_empty(), "served, and said to be left out: {both:?}");
        assert!(unsupported.iter().all(|place| official.contains_key(place)));
        let refused = unsupported.len() + NOT_IMPLEMENTED_ROUTES.len();
        assert!(refused <= 15, "more is left out than a drop-in may leave out");
        let implemented = official.len() - refused - missing.len();
        println!(
            "operations of the official document: {}, implemented {implemented}, unsupported \
             {refused}, missing {}",
            official.len(),
            missing.len()
        );
    }

    #[test]
    fn routes_of_the_contract_have_its_paths_and_names() {
        let official = official();
        for route in all()
            .filter(|it| it.api_family == ApiFamily::Anchore && !EXTRA_ROUTES.contains(&it.path))
        {
            for place in operation_keys(route) {
                let found = official.get(&place);
                let found = found.unwrap_or_else(|| panic!("{place:?} is not in the contract"));
                assert!(
                    *found == route.operation_id || operation_keys(route).len() > 1,
                    "{place:?}: {found}"
                );
            }
        }
        for row in UNSUPPORTED_OPERATIONS {
            let found = official.get(&operation_key(row.method.as_str(), row.path));
            assert_eq!(found, Some(&row.operation_id), "{:?} {}", row.method, row.path);
        }
    }

    #[test]
    fn the_docs_have_the_table() {
        let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/api.md");
        let docs = std::fs::read_to_string(file).unwrap();
        for row in UNSUPPORTED_OPERATIONS {
            let call = format!("| `{} {}` | {} |", row.method.as_str(), row.path, row.reason);
            assert!(docs.contains(&call), "docs/reference/api.md lacks this row:\n{call}");
        }
        let rows = docs.lines().filter(|line| line.contains("| `") && line.contains(" /v2/"));
        assert_eq!(
            rows.count(),
            UNSUPPORTED_OPERATIONS.len() + NOT_IMPLEMENTED_ROUTES.len(),
            "it has a row too many"
        );
        let total = official().len();
        let supported = total - UNSUPPORTED_OPERATIONS.len() - NOT_IMPLEMENTED_ROUTES.len();
        assert!(docs.contains(&format!("{supported} of the {total} operations")), "{supported}");
    }

    #[test]
    fn requests_are_recognized() {
        let name = |method, path| find(method, path).map(|row| row.operation_id);
        assert_eq!(name("DELETE", "/v2/system/feeds/packages"), Some("delete_feed"));
        for (method, path) in [
            ("GET", "/v2/system/feeds/packages"),
            ("DELETE", "/v2/system/feeds/"),
            ("DELETE", "/v2/system/feeds"),
            ("DELETE", "/v2/system/feeds/a/b"),
        ] {
            assert_eq!(name(method, path), None, "{method} {path}");
        }
    }
}
