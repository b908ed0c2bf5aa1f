//! Consistency checks for the route table.

use super::*;
use kedge_model::audit::class::AuditClass;
use kedge_model::cluster::LEVEL;
use std::collections::BTreeSet;

#[test]
fn operation_ids_and_method_paths_are_unique() {
    let ids: BTreeSet<_> = all().map(|route| route.operation_id).collect();
    assert_eq!(ids.len(), all().count());
    let places: BTreeSet<_> = all().map(|route| (route.method, route.path)).collect();
    assert_eq!(places.len(), all().count());
}

#[test]
fn native_routes_have_the_kedge_prefix() {
    for route in all() {
        let is_ours = route.path.starts_with("/kedge/v1/");
        assert_eq!(route.api_family == ApiFamily::Kedge, is_ours, "{}", route.path);
    }
}

#[test]
fn requests_that_need_a_login_count_against_a_limit() {
    for route in all() {
        let is_limited = !matches!(
            route.limit,
            ConcurrencyLimit::Unlimited | ConcurrencyLimit::Monitoring | ConcurrencyLimit::Logins
        );
        // Admission routes authenticate with a key in the path, and cost as much as other verdicts.
        let has_key_in_path = matches!(route.operation_id, "review_admission" | "pin_admission");
        let has_key = has_key_in_path || route.limit == ConcurrencyLimit::Workers;
        assert_eq!(route.auth() == Auth::Basic || has_key, is_limited, "{}", route.path);
    }
}

#[test]
fn only_the_listed_routes_are_open() {
    let open: Vec<_> =
        all().filter(|route| route.auth() == Auth::None).map(|route| route.path).collect();
    assert_eq!(
        open,
        [
            "/",
            "/v2",
            "/health",
            "/health/ready",
            "/v2/health",
            "/version",
            "/v2/version",
            "/swagger.json",
            "/v2/openapi.json",
            "/livez",
            "/readyz",
            "/readyz/write",
            "/metrics",
            "/v2/rbac-manager/saml/login/{idp_name}",
            "/v2/rbac-manager/saml/sso/{idp_name}",
            "/v2/oauth/token",
            "/v1/oauth/token",
            "/v2/oauth/revoke",
            "/v2/system/anchorectl",
            "/kedge/v1/session",
            "/kedge/v1/cli-sessions",
            "/kedge/v1/token-exchange",
            "/kedge/v1/sign-on/{provider}/metadata",
            "/kedge/v1/sign-on",
            "/kedge/v1/sign-on/{provider}",
            "/kedge/v1/sign-on/{provider}/session",
            "/kedge/v1/registry-notices",
            "/kedge/v1/admission/{account}/{webhook}/{key}",
            "/kedge/v1/admission/{account}/{webhook}/{key}/pin",
            "/kedge/v1/worker/leases",
            "/kedge/v1/worker/leases/{job}/{epoch}/renewal",
            "/kedge/v1/worker/leases/{job}/{epoch}/queue",
            "/kedge/v1/worker/leases/{job}/{epoch}/result",
            "/kedge/v1/worker/leases/{job}/{epoch}/failure",
            "/kedge/v1/worker/leases",
        ]
    );
}

#[test]
fn account_routes_are_authorized_in_that_account_or_in_the_system() {
    for route in all().filter(|route| route.path.contains("{account_name}")) {
        assert!(
            matches!(route.access, Access::InPathAccount(_) | Access::InSystem(_)),
            "{}",
            route.path
        );
    }
    for route in all() {
        if let Access::InPathAccount(_) = route.access {
            assert!(route.path.contains("{account_name}"), "{}", route.path);
        }
    }
}

#[test]
fn changes_need_a_permission() {
    // Users may always change their own credentials, and machine endpoints have their own secrets.
    // Every other change requires a permission.
    for route in all().filter(|route| route.method != Method::Get) {
        let own = [
            "/v2/user/",
            "/kedge/v1/api-keys",
            "/kedge/v1/session",
            "/kedge/v1/cli-sessions",
            "/kedge/v1/token-exchange",
            "/v1/oauth/",
            "/v2/oauth/",
            "/v2/rbac-manager/saml/sso/",
            "/kedge/v1/sign-on/",
            "/kedge/v1/registry-notices",
            "/kedge/v1/admission/",
            "/kedge/v1/worker/",
        ];
        let own = own.iter().any(|place| route.path.starts_with(place));
        assert!(own || route.permission().is_some(), "{} {}", route.method.as_str(), route.path);
    }
}

#[test]
fn node_local_routes_are_few_and_listed() {
    let local: Vec<_> = all()
        .filter(|route| route.reads == Reads::Node && route.auth() == Auth::Basic)
        .map(|route| route.operation_id)
        .collect();
    assert_eq!(
        local,
        [
            "get_status",
            "get_service_detail",
            "describe_error_codes",
            "describe_policy",
            "list_services",
            "get_services_by_name",
            "get_services_by_name_and_host",
            "delete_service",
            "list_configurations",
            "get_configuration_schema",
            "get_configuration",
            "get_stig_entitlement",
            "list_clients",
            "get_cluster_status",
            "transfer_leadership",
            "make_snapshot",
            "create_backup",
            "list_backups",
            "run_backup",
            "test_backup",
            "get_diagnosis",
            "get_support_bundle",
            "get_log_filters",
            "set_log_filter",
            "list_actors",
            "get_scanner_metadata",
        ]
    );
}

#[test]
fn changes_accept_an_idempotency_key_unless_request_or_response_is_large() {
    let cannot: Vec<_> = all()
        .filter(|route| route.method != Method::Get && !route.takes_idempotency_key())
        .map(|route| route.operation_id)
        .collect();
    assert_eq!(
        cannot,
        [
            "saml_sso",
            "get_oauth_token",
            "get_oauth_token_v1",
            "revoke_oauth_token",
            "upload_system_feed",
            "post_kubernetes_inventory",
            "post_ecs_inventory",
            "stateless_scan",
            "vulnerability_scan_sbom",
            "post_image_stig",
            "put_image_stig",
            "import_feeds",
            "create_backup",
            "restore_document",
            "begin_session",
            "begin_cli_session",
            "exchange_token",
            "begin_sign_on",
            "finish_sign_on",
            "registry_notice",
            "review_admission",
            "pin_admission",
            "lease_analysis",
            "renew_analysis",
            "finish_analysis",
            "fail_analysis",
            "release_analyses",
        ]
    );
}

#[test]
fn both_ways_to_sync_feeds_may_wait_for_its_end() {
    for operation in ["post_system_feeds", "sync_feed_drivers"] {
        assert_eq!(by_operation(operation).unwrap().timeout, Timeout::FeedSync, "{operation}");
    }
}

#[test]
fn tail_parameters_become_router_tails() {
    let route = by_operation("get_registry").unwrap();
    assert_eq!(route.pattern(), "/v2/registries/{*registry}");
    assert_eq!(by_operation("get_image").unwrap().pattern(), "/v2/images/{image_digest}");
    assert_eq!(
        by_operation("get_account_user").unwrap().path_params().collect::<Vec<_>>(),
        ["account_name", "username"]
    );
}

#[test]
fn every_audited_operation_has_a_retention_class() {
    let audited = all().filter(|route| route.is_audited).map(|route| route.operation_id);
    let missing: Vec<_> = audited.filter(|id| AuditClass::of(id, LEVEL).is_none()).collect();

    assert!(missing.is_empty(), "add to storage/model/src/audit/classes.txt: {missing:?}");
}
