//! Generates `docs/reference/limits.md` from the limits that users can reach.

use kedge_app::limits as app;
use kedge_layers::limits as layers;
use kedge_matcher::limits as matcher;
use kedge_model::limits as model;
use kedge_policy::limits as policy;
use kedge_registry::limits as registry;
use kedge_sbom::limits as sbom;
use std::fmt::Display;

fn count(value: impl Display) -> String {
    let digits = value.to_string();
    let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
    groups.collect::<Vec<_>>().join(",")
}

/// Formats `value` in the largest unit that divides it.
fn exact(value: impl Display, units: &[(u64, &str)]) -> String {
    let value: u64 = value.to_string().parse().unwrap();
    let (size, unit) = units.iter().find(|(size, _)| value.is_multiple_of(*size)).unwrap();
    format!("{} {unit}", count(value / size))
}

fn bytes(value: impl Display) -> String {
    exact(value, &[(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB"), (1, "bytes")])
}

fn time(milliseconds: i64) -> String {
    exact(milliseconds, &[(86_400_000, "days"), (3_600_000, "h"), (60_000, "min")])
}

fn section(title: &str, rows: &[(&str, String)]) -> String {
    let rows: Vec<_> = rows.iter().map(|(name, value)| format!("| {name} | {value} |\n")).collect();
    format!("## {title}\n\n| Item | Maximum |\n| --- | --- |\n{}\n", rows.concat())
}

fn inputs() -> String {
    let images = [
        ("Layers per image", count(layers::LAYERS_MAX)),
        ("Uncompressed size of a layer", bytes(layers::TAR_BYTES_MAX)),
        ("Files and directories per layer", count(layers::ENTRIES_MAX)),
        ("Packages per layer", count(layers::PACKAGES_PER_LAYER_MAX)),
        ("Files in an image's file list", count(layers::FILES_LISTED_MAX)),
        ("Size of a manifest or index", bytes(layers::MANIFEST_DOCUMENT_BYTES_MAX)),
        ("Size of an image configuration", bytes(layers::CONFIG_DOCUMENT_BYTES_MAX)),
        ("Size of a Dockerfile", bytes(app::DOCKERFILE_BYTES_MAX)),
        ("Findings per image or SBOM", count(matcher::FINDINGS_MAX)),
        ("Signatures and attestations per image", count(registry::ATTACHMENTS_MAX)),
        ("Size of a signature or attestation", bytes(registry::ATTACHMENT_BYTES_MAX)),
        ("Tags per image", count(model::TAGS_PER_IMAGE_MAX)),
        ("Key-value annotations per image", count(model::ANNOTATIONS_MAX)),
        ("Tags listed from one repository", count(registry::TAGS_MAX)),
        ("Watched tags per repository", count(model::WATCHED_TAGS_MAX)),
    ];
    let requests = [
        ("Size of a JSON request body, unless listed below", bytes(app::JSON_BODY_BYTES_MAX)),
        ("Size of a query string", bytes(app::QUERY_BYTES_MAX)),
        ("Size of an SBOM", bytes(sbom::SBOM_DOCUMENT_BYTES_MAX)),
        ("Packages per SBOM", count(sbom::SBOM_PACKAGES_MAX)),
        ("Size of a VEX document", bytes(app::VEX_UPLOAD_BYTES_MAX)),
        ("Size of a feed bundle upload", bytes(app::FEED_UPLOAD_BYTES_MAX)),
        ("Size of an inventory report", bytes(app::INVENTORY_UPLOAD_BYTES_MAX)),
        ("Size of an admission review", bytes(app::ADMISSION_BODY_BYTES_MAX)),
        ("Size of a STIG evaluation", bytes(app::STIG_FILE_BYTES_MAX)),
        ("Images deleted per request", count(app::DELETE_IMAGES_MAX)),
        ("Items per page of a search", count(app::SEARCH_PAGE_MAX)),
    ];
    let policies = [
        ("Size of a policy", bytes(policy::POLICY_BYTES_MAX)),
        ("Rules per policy", count(policy::RULES_MAX)),
        ("Allowlist items per policy", count(policy::ALLOWLIST_ITEMS_MAX)),
        ("Length of a regular expression", bytes(policy::REGEX_BYTES_MAX)),
        (
            "Findings listed per rule (all count for the verdict)",
            count(policy::FINDINGS_PER_RULE_MAX),
        ),
    ];
    section("Images", &images) + &section("Requests", &requests) + &section("Policies", &policies)
}

fn objects() -> String {
    let account = [
        ("Unfinished jobs, such as analyses", count(model::JOBS_WAITING_MAX)),
        ("Registries", count(model::REGISTRIES_MAX)),
        ("Watched repositories", count(model::WATCHES_MAX)),
        ("Subscriptions", count(model::SUBSCRIPTIONS_MAX)),
        ("Policies", count(model::POLICIES_MAX)),
        ("Trusted signers", count(model::SIGNERS_MAX)),
        ("Exceptions", count(model::EXCEPTIONS_MAX)),
        ("VEX documents", count(model::VEX_DOCUMENTS_MAX)),
        ("Corrections", count(model::CORRECTIONS_MAX)),
        ("Changes that await approval, apart from decisions", count(model::APPROVAL_REQUESTS_MAX)),
        ("Repository patterns for minor lines", count(model::MINOR_LINE_PATTERNS_MAX)),
        ("Source revisions", count(model::SOURCES_MAX)),
        ("Applications", count(model::APPLICATIONS_MAX)),
        ("Versions of each application", count(model::APPLICATION_VERSIONS_MAX)),
        ("Archive rules", count(model::ARCHIVE_RULES_MAX)),
        ("Saved reports", count(model::REPORTS_MAX)),
        ("Notification endpoints", count(model::ENDPOINTS_MAX)),
        ("Admission webhooks", count(model::WEBHOOKS_MAX)),
        ("Agents", count(model::INTEGRATIONS_MAX)),
    ];
    let user = [
        ("API keys, including expired and revoked keys", count(model::KEYS_MAX)),
        ("Lifetime of an API key", time(model::KEY_MS_MAX)),
        ("Lifetime of a console session", time(model::SESSION_MS_MAX)),
        ("User groups", count(model::GROUPS_OF_USER_MAX)),
        ("Open event streams", count(app::EVENT_STREAMS_PER_USER_MAX)),
        ("Characters in a password", count(app::PASSWORD_CHARS_MAX)),
    ];
    let cluster = [
        ("Nodes", count(model::NODES_MAX)),
        ("Voters", count(model::VOTERS_MAX)),
        ("Lifetime of a join token", time(model::JOIN_TOKEN_MS_MAX)),
        ("Identity providers", count(model::PROVIDERS_MAX)),
        ("User groups", count(model::GROUPS_MAX)),
        ("Custom roles", count(model::OWN_ROLES_MAX)),
        ("Lifecycle policies", count(model::LIFECYCLE_POLICIES_MAX)),
    ];
    section("Per account", &account)
        + &section("Per user", &user)
        + &section("Per cluster", &cluster)
}

#[test]
fn the_limits_in_the_manual_are_current() {
    kedge_tidy::manual::assert_generated("docs/reference/limits.md", &(inputs() + &objects()));
}
