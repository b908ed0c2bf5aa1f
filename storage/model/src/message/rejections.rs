//! The wording of rejections. Anchore clients match on some of these texts, such as "Not
//! authorized". The tests of the REST API check that those texts do not change.

messages! {
    permission_required(domain, permission) =
        "Not authorized. Requires permissions: domain={domain} action={permission} target=*";
    caller_account_not_enabled(account) = "Not authorized. Account {account} not enabled.";
    caller_not_found() = "user not found";
    unknown_to_provider() =
        "Not authorized. Your identity provider no longer recognizes your user; log in again";

    cluster_already_initialized() = "the cluster is already initialized";
    account_name_reserved() = "account name is reserved";
    account_exists() = "Account already exists";
    email_too_long(limit) = "the email address exceeds the limit of {limit} bytes";
    account_not_found() = "Account not found";
    account_state_change_invalid(from, to) =
        "Invalid account state change requested. Cannot go from state {from} to state {to}";

    action_plan_too_large(limit) = "the action plan exceeds the limit of {limit} bytes";

    too_many_webhooks(limit) = "the account has reached its limit of {limit} webhooks";
    webhook_not_found(name) = "admission webhook {name} not found";
    webhook_name_invalid(limit) =
        "the webhook name must be 1 to {limit} characters from a-z, 0-9 and '-'";
    too_many_admission_rules(limit) = "too many admission rules (limit: {limit})";
    admission_rules_too_large(limit) =
        "the admission rules exceed the combined limit of {limit} bytes";
    admission_rule_name_invalid(name) = "admission rule name '{name}' is empty or not unique";
    too_many_decisions(limit) = "too many decisions in one command (limit: {limit})";

    alert_superseded(newer) = "cannot reopen the alert, because its tag has a newer alert: {newer}";
    too_many_alert_items(limit, what, limit_name) =
        "too many {what} in one request (limit: {limit})";
    alert_not_found() = "alert not found";
    alert_text_too_long(limit) = "the alert's reason or assignee exceeds the limit of {limit} bytes";
    alert_closed_cannot_snooze() = "cannot snooze a closed alert; reopen it first";
    snooze_in_past() = "snoozed_until is in the past";

    job_not_analysis(id) = "job {id} is not an analysis";
    image_deleted_during_job() = "the image was deleted while the job was running";

    annotation_not_found() = "vulnerability annotation not found";
    image_not_found() = "image not found";
    annotation_exists(id) = "an annotation for this vulnerability and package already exists: {id}";
    too_many_image_vuln_annotations(limit) =
        "the image has reached its limit of {limit} vulnerability annotations";
    annotation_cannot_accept_risk() = "an annotation cannot accept a risk; create an exception instead";
    expiry_in_past() = "expires_at is in the past";
    vulnerability_id_length(limit) =
        "vulnerability_id must be 1 to {limit} bytes long";
    package_identifier_too_long(limit) =
        "package_identifier exceeds the limit of {limit} bytes";
    annotation_texts_too_long(limit) =
        "the annotation's text fields exceed the combined limit of {limit} bytes";
    annotation_batch_too_large(limit) = "too many annotations (limit: {limit})";

    application_part_not_found(what) = "{what} not found";
    application_name_length(what, limit) =
        "the name of {what} must be 1 to {limit} bytes long";
    too_many_application_parts(limit, limit_name) = "the limit of {limit} applications or application versions has been reached";
    application_description_too_long(limit) =
        "the application's description exceeds the limit of {limit} bytes";
    artifact_batch_too_large(limit) =
        "too many artifacts in one request (limit: {limit})";
    too_many_artifacts(limit) = "the application version has reached its limit of {limit} artifacts";
    application_exists() = "Application with name already exists";
    application_version_exists() =
        "Application version with version_name already exists on the specified application";

    only_that_node(node) = "only {node} itself can perform this operation";
    only_nodes() = "only cluster nodes can perform this operation";
    nested_audit() = "audited commands cannot be nested";
    row_too_large(bytes, limit) =
        "the row value is {bytes} bytes (limit: {limit}); store it as a blob";
    row_key_too_large(bytes, limit) = "the row key is {bytes} bytes (limit: {limit})";

    archived_image_not_found() = "archived image not found";
    archive_rule_not_found() = "archive rule not found";
    archive_batch_too_large(limit, limit_name) =
        "too many images in one command (limit: {limit})";
    global_rule_outside_admin() = "only the admin account can have global archive rules";
    image_cap_needs_global_rule() = "max_images_per_account requires system_global";
    pattern_too_long(limit) = "a pattern exceeds the limit of {limit} bytes";
    too_many_archive_rules(limit) = "the account has reached its limit of {limit} archive rules";

    attempt_batch_too_large(limit) = "too many requests to record in the audit log in one command (limit: {limit})";
    retention_out_of_range(name, limit, max) =
        "retention setting {name} must be between {limit} and {max}";

    ca_size_invalid(what, limit) =
        "the CA {what} must be 1 to {limit} bytes long";
    ca_exists() = "this CA is already installed";
    too_many_cas(limit) =
        "the cluster has reached its limit of {limit} trusted CAs; retire one first";
    ca_not_found() = "CA not found";
    ca_still_signing() = "cannot retire the newest CA, because it signs node certificates";

    cluster_version_too_old(level, needed) =
        "this operation requires cluster version {needed}, but the cluster has version {level}; \
         finalize the upgrade first";

    too_many_affected_images(limit) = "too many affected images in one command (limit: {limit})";
    too_many_corrections(limit) = "the account has reached its limit of {limit} corrections";
    correction_not_found() = "correction not found";
    correction_too_large(limit) = "the correction exceeds the limit of {limit} bytes";

    day_batch_too_large(limit) = "too many days in one command (limit: {limit})";

    driver_changed(name) = "the settings of feed {name} were changed by another request";
    too_many_drivers(limit) = "settings can be stored for at most {limit} feeds";
    driver_text_too_long(limit) =
        "a feed's name, schedule or URL exceeds the limit of {limit} bytes";
    driver_credentials_too_long(limit) =
        "the feed's CA certificates or token are too long (limits: {limit} bytes of \
         certificates, 10000 bytes for the encrypted token)";
    driver_batch_too_large(limit) = "too many feeds in one command (limit: {limit})";
    too_many_segments(limit) = "the generation has more than {limit} segments";

    evaluation_batch_too_large(limit) = "too many evaluations in one command (limit: {limit})";
    job_not_evaluation(id) = "job {id} is not an evaluation";
    job_evaluates_other_image(id, digest) = "job {id} is not the evaluation of {digest}";

    event_batch_too_large(limit) = "too many events in one request (limit: {limit})";

    exception_still_active() = "the exception has not expired";
    exception_field_length(what, limit, limit_name) =
        "{what} must be 1 to {limit} bytes long";
    too_many_exceptions(limit) = "the account has reached its limit of {limit} exceptions";
    exception_not_found() = "exception not found";

    feed_sync_running() = "a feed sync is already running";
    job_not_feed_sync(id) = "job {id} is not a feed sync";
    generation_not_active(from) = "generation {from} is not active";
    no_previous_generation() = "no previous generation to roll back to; kedge keeps only one previous generation";
    no_held_generation() = "no generation is waiting to be activated";

    group_role_not_found() = "role not found in the user group";
    group_not_found() = "User group not found";
    group_description_too_long(limit) = "the user group's description exceeds the limit of {limit} bytes";
    group_name_length(limit) =
        "the name of a user group must be 1 to {limit} bytes long";
    group_exists(name) = "user group '{name}' already exists";
    too_many_groups(limit) = "too many user groups (limit: {limit})";
    role_for_group_not_found(role) = "Role not found: {role}";
    too_many_group_roles(limit) = "a user group can have at most {limit} roles";
    user_in_too_many_groups(user, limit) =
        "user {user} would exceed the limit of {limit} user groups";
    named_user_not_found(user) = "User not found: {user}";
    not_a_direct_group_member(user) = "user {user} is not a direct member of this user group";

    dockerfile_requires_force() =
        "Cannot specify dockerfile for an image that already exists unless using force=True for re-analysis";
    image_annotation_too_long(limit) =
        "the key or value of an image annotation exceeds the limit of {limit} bytes";
    too_many_image_annotations(limit) = "the image has too many annotations (limit: {limit})";
    image_annotations_too_large(limit) =
        "the image's annotations exceed the combined limit of {limit} bytes";
    image_being_analyzed() = "cannot delete image that is being analyzed";

    import_not_found() = "import not found";
    too_many_imports(limit) = "the account has reached its limit of {limit} recent imports";
    too_many_import_documents(limit) = "the import has reached its limit of {limit} documents";
    import_closed() = "the import is finished, canceled or expired; start a new import";
    import_kind_mismatch() = "the import has the wrong type; an image import cannot create a source, and a source \
         import cannot create an image";

    integration_active() = "the integration is active; delete it with force=true";
    integration_not_found() = "integration not found";
    health_interval_invalid(least, limit) =
        "health_report_interval must be between {least} and {limit} seconds";
    integration_too_large(limit) = "the integration's registration exceeds the limit of {limit} bytes";
    integration_of_other_user() = "the integration is registered by another user; delete the integration first";
    too_many_integrations(limit) = "the account has reached its limit of {limit} integrations";

    too_many_inventory_parts(limit) = "too many inventory parts (limit: {limit})";
    cluster_name_length(limit) =
        "the cluster name must be 1 to {limit} bytes long";
    too_many_inventories(limit) = "the account has reached its limit of {limit} inventories";
    running_image_batch_too_large(limit) = "too many images in one command (limit: {limit})";

    too_many_open_jobs(limit) = "the account has reached its limit of {limit} queued or running jobs";
    job_not_found(id) = "job {id} not found";
    lease_lost(id, epoch) = "the lease of job {id} with epoch {epoch} was lost";
    job_not_queued(id) = "job {id} is not queued";
    node_not_accepting_jobs(node) = "{node} is not accepting jobs";
    lease_batch_too_large(limit) = "too many leases in one command (limit: {limit})";
    job_not_retryable(id, state) =
        "job {id} is {state}; only parked or cancelled jobs can be retried";
    job_image_deleted() = "the image of this job was deleted";
    duplicate_job(id, state) = "an identical job {id} is already {state}";
    job_already_ended(id, state) = "job {id} has already ended (state: {state})";

    key_outlives_role(name, account, end) =
        "Not authorized. An API key for user {name} cannot expire later than your role in \
         account {account}; set expires_at to {end} or earlier";
    key_not_found() = "API key not found";
    key_name_length(limit) =
        "the name of an API key must be 1 to {limit} bytes long";
    key_exists(user, name) = "user {user} already has an API key named '{name}'";
    key_expiry_invalid(days) = "expires_at must be within the next {days} days";
    too_many_keys(user, limit) = "user {user} has reached the limit of {limit} API keys; delete unused keys";
    key_batch_too_large(limit) = "too many API keys in one command (limit: {limit})";

    lifecycle_policy_not_found() = "lifecycle policy not found";
    lifecycle_text_length(limit) =
        "the name of a lifecycle policy must be 1 to {limit} bytes long, and its description at \
         most {limit} bytes";
    lifecycle_policy_exists(name) = "lifecycle policy '{name}' already exists";
    too_many_lifecycle_policies(limit) =
        "the limit of {limit} lifecycle policies has been reached";

    node_not_found(id) = "{id} not found";
    node_removed(name, id) = "{name} ({id}) was removed and cannot rejoin";
    node_address_invalid() = "a node's address must be host:port";
    node_version_length(limit) =
        "the node's kedge version must be 1 to {limit} bytes long";
    node_key_in_use(name, id) = "node {name} ({id}) already uses this public key; remove that node first";
    first_node_exists() = "the cluster already has a first node";
    first_node_too_old() = "this kedge release is too old to start a cluster";
    node_name_invalid(limit) =
        "a node's name must have 1 to {limit} letters, digits, '-', '_' or '.'";
    too_many_nodes(limit) = "the cluster has reached its limit of {limit} nodes";
    too_many_voters(limit) = "the cluster has reached its limit of {limit} voters";
    node_already_replaced(name, id, replaced) =
        "{name} ({id}) is already replacing {replaced}; remove {name} first";
    role_change_needs_learner(name, id, before) =
        "{name} ({id}) is a {before} and cannot change to this role directly; make it a learner \
         first";
    last_voter(name, id) = "{name} ({id}) is the last voter, and a cluster needs at least one voter";
    removal_leaves_one_voter(name, id) =
        "removing {name} ({id}) leaves a single voter, whose failure would stop the cluster; \
         use force to remove the node anyway";
    program_too_old(program, known, level) =
        "kedge {program} supports cluster version {known}, but the cluster has version {level}; \
         install a newer release";
    program_too_new(program, known, level, newest) =
        "kedge {program} supports cluster version {known}, but the cluster has version {level} \
         and accepts nodes only up to version {newest}; finalize the last upgrade first";

    reminder_batch_too_large(limit) = "too many expiry reminders (limit: {limit})";
    endpoint_not_found() = "notification endpoint not found";
    endpoint_account_not_enabled() = "the account is not enabled";
    endpoint_changed() = "the notification endpoint was changed by another request; reload it and try again";
    too_many_endpoints(limit) = "the account has reached its limit of {limit} notification endpoints";
    too_many_selectors(limit) = "the notification endpoint has too many selectors (limit: {limit})";
    global_selector_outside_admin() = "only the admin account can select events from all accounts";
    endpoint_secrets_too_long() = "the notification endpoint's secrets are too long (limit: 20000 bytes when encrypted)";
    endpoint_text_too_long(limit) =
        "the notification endpoint's description, templates and selectors exceed the combined \
         limit of {limit} bytes";
    outcome_batch_too_large(limit) = "too many delivery results in one command (limit: {limit})";
    delivery_batch_too_large(limit) = "too many notifications in one request (limit: {limit})";
    delivery_not_found() = "notification not found";

    role_not_found(name) = "Role not found: {name}";
    custom_role_invalid(own_role_name_bytes_max, policy_text_bytes_max) =
        "a custom role requires a unique name of at most {own_role_name_bytes_max} bytes and a \
         description of at most {policy_text_bytes_max} bytes";
    permission_not_grantable(action) = "{action} is not a permission that a role can grant";
    too_many_custom_roles(limit) = "the limit of {limit} custom roles has been reached";
    role_not_deletable(name) = "the role {name} is built in and cannot be deleted";
    grant_expiry_in_past() = "the expiry of the role grant is in the past";
    too_many_custom_grants(user, limit) = "user {user} has reached the limit of {limit} custom role grants";
    custom_grant_not_found(user, name, account) = "user {user} does not have the role {name} in account {account}";

    parameter_version_conflict(name, now, expected) =
        "parameter {name} has version {now}, but the request expected version {expected}";
    parameter_name_length(limit) =
        "a parameter's name must be 1 to {limit} bytes long";
    parameter_too_large(name, limit) =
        "parameter {name} exceeds the limit of {limit} bytes";
    too_many_parameters(limit) = "the cluster has reached its limit of {limit} parameters";
    parameter_not_found(name) = "parameter {name} not found";

    policy_text_length(policy_id_bytes_max, policy_text_bytes_max) =
        "the policy ID must be 1 to {policy_id_bytes_max} bytes long, and the name and \
         description at most {policy_text_bytes_max} bytes";
    policy_exists(id) = "policy with id {id} already exists";
    policy_to_update_not_found() = "Existing policyId not found to update";
    cannot_deactivate_policy() =
        "cannot deactivate an active policy - can only activate an inactive policy";
    too_many_policies(limit) = "the account has reached its limit of {limit} policies";
    policy_not_found() = "policy not found";
    cannot_delete_active_policy() =
        "cannot delete an active policy - activate a different policy then delete this one";

    too_many_progress_layers(limit) = "too many layers in one progress report (limit: {limit})";

    user_check_batch_too_large(limit) = "too many identity provider user checks in one command (limit: {limit})";
    provider_not_found() = "identity provider not found";
    provider_issuer_changed(name, authority) =
        "cannot change the issuer of identity provider {name}, because its users belong to \
         {authority}; add another provider, or delete this provider first";
    too_many_providers(limit) = "the limit of {limit} identity providers has been reached";
    provider_setting_too_long(limit) = "an identity provider setting exceeds the limit of {limit} bytes";
    provider_too_large(provider_certificates_bytes_max, group_mappings_max) =
        "an identity provider can have at most {provider_certificates_bytes_max} bytes of \
         certificates and {group_mappings_max} group mappings";
    subject_length(limit) = "the subject (the user's ID at the identity provider) must be 1 to {limit} bytes long";
    login_replayed() = "this login was already completed; log in again";
    too_many_logins(limit) = "too many recent logins (limit: {limit}); try again later";
    user_name_taken(user) =
        "the user name {user} is taken by another user; an administrator can rename your \
         account at the identity provider, or delete the other user";
    provider_creates_no_users(user, provider) =
        "user {user} does not exist, and identity provider {provider} does not create users; \
         ask an administrator to add you";
    provider_token_too_long(limit) = "the identity provider's token is too long (limit: {limit} bytes when encrypted)";

    registry_token_too_long() = "the registry token is too long (limits: 20000 bytes when encrypted, 512 bytes for its \
         user name)";
    registry_certificates_too_large(limit) =
        "the registry's certificates exceed the combined limit of {limit} bytes";
    too_many_registry_hosts(limit) =
        "a registry can have at most {limit} token servers, mirrors and proxies, and each \
         address can have at most 512 bytes";

    job_not_refresh(id) = "job {id} is not a refresh";
    refresh_batch_too_large(limit) = "too many images in one command (limit: {limit})";
    refresh_already_recorded() = "the changes for these images were already recorded";

    registry_exists() = "registry already exists in DB";
    registry_to_update_not_found() = "could not find existing registry to update";
    too_many_registries(limit) = "the account has reached its limit of {limit} registries";
    registry_field_too_long(limit) = "a registry field exceeds the limit of {limit} bytes";
    registry_password_too_long(limit) = "the registry password is too long (limit: {limit} bytes when encrypted)";
    registry_not_found() = "registry not found in DB";

    relationship_not_found(id) = "relationship '{id}' not found";
    relationship_sides_invalid() =
        "a relationship requires a different artifact_id on each side";
    relationship_text_too_long(limit) =
        "the IDs, comment and metadata of a relationship are limited to {limit} bytes each";
    too_many_relationships(limit) =
        "the account has reached its limit of {limit} relationships; delete some first";

    report_retention_invalid(limit) = "report retention must be between 1 and {limit} days";
    too_many_reports(limit) = "the account has reached its limit of {limit} reports";
    report_name_length(limit) = "the name of a report must be 1 to {limit} bytes long";
    report_too_large(limit) = "the report definition exceeds the limit of {limit} bytes";
    report_not_found() = "report not found";
    report_running() = "the report is already running";
    report_run_not_active() = "the report run does not exist or has ended";

    administrator_outside_admin() =
        "the role administrator can be granted only in the account admin, to users of that account, \
         and not in a team; grant full-control instead";
    administrator_cannot_expire() =
        "the role administrator cannot expire, because an administrator can make any access \
         permanent; grant it without an expiry, and revoke it later";
    last_administrator(name) =
        "{name} is the last administrator; first grant the role administrator directly to another user";
    audit_selector_outside_admin() =
        "only endpoints of the account admin can receive the audit log; add the endpoint there";
    trust_rule_not_found(name) = "trust rule {name} not found";
    trust_rule_name_taken(name) =
        "the name {name} belongs to a user or to another account's rule; choose another name";
    trust_rule_has_no_secret(name) = "{name} is a trust rule, which cannot have a password or API key; add a user";
    trust_rule_invalid(cause) = "invalid trust rule: {cause}";
    too_many_trust_rules(limit) = "the limit of {limit} trust rules has been reached; delete unused rules";
    too_many_role_members(limit) = "the account has reached its limit of {limit} role members";
    role_exceeds_caller(role, permission, account) =
        "Not authorized. You need all permissions of the role {role} for as long as the grant \
         lasts; you lack {permission} in account {account}, or your own role expires earlier";
    grant_not_found(name, role, account) = "user {name} does not have the role {role} in account {account}";

    scan_credentials_too_long(limit) = "the registry credentials are too long (limit: {limit} bytes when encrypted)";

    nodes_have_no_sessions() = "nodes cannot have sessions";
    session_not_found() = "session not found";
    session_batch_too_large(limit) = "too many sessions in one command (limit: {limit})";

    source_not_found() = "source repository not found";
    source_field_empty(what) = "{what} is empty";
    source_text_too_long(limit) =
        "a field of the source repository exceeds the limit of {limit} bytes";
    too_many_sources(limit) = "the account has reached its limit of {limit} source repositories";

    stig_profile_length(limit) =
        "the name of the STIG profile must be 1 to {limit} bytes long";
    image_not_in_database() = "image not found in DB";
    stig_not_found() = "STIG evaluation not found";
    too_many_stigs(limit) =
        "the image has reached its limit of {limit} STIG evaluations; delete one first";

    subscription_exists() = "subscription already exists in DB";
    subscription_key_mismatch() =
        "repo_update requires a repository; all other subscription types require a tag";
    subscription_not_found() = "subscription not found in DB";
    too_many_subscriptions(limit) = "the account has reached its limit of {limit} subscriptions";
    too_many_watches(limit) = "the account has reached its limit of {limit} watched repositories";
    too_many_patterns(limit) = "too many include or exclude patterns (limit: {limit} of each)";
    too_many_platforms(limit) = "too many platforms (limit: {limit})";
    too_many_tag_images(limit) = "too many platform images for one tag (limit: {limit})";
    tag_batch_too_large(limit) = "too many tags in one command (limit: {limit})";
    repository_batch_too_large(limit) =
        "too many repositories in one command (limit: {limit})";

    too_many_tags(limit) = "the image has reached its limit of {limit} tags";

    join_token_lifetime_invalid(limit) =
        "the lifetime of a join token must be between 1 and {limit} ms";
    join_token_invalid() = "the join token is invalid or already exists";
    replaced_node_removed(name) = "{name} was already removed and cannot be replaced";
    too_many_join_tokens(limit) = "the limit of {limit} unused join tokens has been reached";
    join_token_not_found() = "join token not found";
    join_token_used(by) = "the join token was already used by {by}; create a new token";
    join_token_expired(expires_at) = "the join token expired at {expires_at}; create a new token";

    user_exists() = "User already exists";
    user_not_found() = "User not found";
    external_user_has_no_password(name) =
        "user {name} logs in through an identity provider and has no local password";
    cannot_delete_self() = "users cannot delete themselves";

    proposer_removed(name, id) = "{name} ({id}) was removed from the cluster";
    cluster_version_downgrade(before, level) =
        "cannot downgrade the cluster from version {before} to {level}";
    cluster_version_unconfirmed(level) = "no node has reported support for cluster version {level}";
    nodes_too_old(level, older) = "these nodes do not support cluster version {level}: {older}";

    vex_name_length(limit) =
        "the name of a VEX document must be 1 to {limit} bytes long";
    too_many_vex_documents(limit) = "the account has reached its limit of {limit} VEX documents";
    vex_not_found(name) = "VEX document {name} not found";

    approval_required() =
        "this account requires a second user's approval to close findings; request it with \
         'kedgectl finding accept' or 'kedgectl finding not-affected'";
    triage_name_invalid(field, limit) = "{field} must be one line of 1 to {limit} bytes";
    triage_text_too_long(field, limit) = "{field} is too long (limit: {limit} bytes)";
    target_too_long(limit) = "a remediation target must be at most {limit} days";
    too_many_exposure_rules(limit) = "too many exposure rules (limit: {limit}); use * in a condition";
    exposure_rule_empty(number) = "exposure rule {number} has no condition; set a cluster, namespace, ingress class or repository";
    exposure_rule_too_long(number, limit) = "the conditions of exposure rule {number} exceed the limit of {limit} bytes";
    too_many_notice_endpoints(limit) = "too many notification endpoints (limit: {limit})";
    notice_endpoint_disabled(name) = "notification endpoint '{name}' is disabled; enable it first";
    too_many_views(limit) = "the account has reached its limit of {limit} saved views";
    view_not_found() = "saved view not found";
    sighting_batch_too_large(limit) = "too many repositories in one batch (limit: {limit})";

    decision_not_found(id) = "decision {id} not found";
    decision_changed(id) = "decision {id} was changed meanwhile; review it and try again";
    decision_closed(id) = "decision {id} was rejected or revoked; make a new decision";
    decision_not_pending(id) = "decision {id} has no request that awaits approval";
    decision_own_request(id) = "you requested decision {id}; another user must approve it";
    decision_without_reason() = "a reason is required to close findings";
    too_many_triage_decisions(limit) =
        "the account has reached its limit of {limit} active decisions; revoke some first";
    decisions_too_large(limit) =
        "the account's decisions would name more than {limit} packages and places; use a wider \
         scope, or revoke some decisions first";

    team_not_found() = "team not found";
    team_name_invalid(name, limit) =
        "invalid team name '{name}': use up to {limit} lowercase letters, digits, '-', '_' and \
         '.', starting with a letter or digit; 'none' is reserved";
    team_has_rule(name, position) = "rule {position} assigns assets to team {name}; remove it first";
    too_many_teams(limit) = "the account has reached its limit of {limit} teams";
    team_rule_without_condition(position) =
        "rule {position} has no condition; to match all assets, use the repository '*'";
    team_rule_without_team(position) =
        "rule {position} needs a team, or exactly one of label and namespace_label, whose value \
         then names the team";
    team_rules_too_large(limit) =
        "the team rules are too large (limit: {limit} bytes); use patterns or labels";
    team_grant_not_found() = "the user or group does not have this role in the team";
    role_not_for_teams(role) =
        "role {role} has no permission for assets or findings; choose another, such as read-only";
    too_many_team_grants(limit) =
        "the account has reached its limit of {limit} team roles; grant roles to user groups";
    decision_exceeds_teams() =
        "the decision would cover assets outside the teams in which you may decide; select only \
         the findings of those teams, and use the scope 'asset'";
    notice_exceeds_teams() = "your role is limited to teams, so you can notify only those teams";
    team_rules_changed() = "the team rules were changed meanwhile; load them and try again";

    worker_name_invalid(limit) =
        "the name of a worker or worker key must be 1 to {limit} letters, digits, '-', '_' and '.', \
         and must not start with '.'";
    worker_key_exists(name) = "worker key {name} already exists; choose another name";
    worker_key_not_found() = "worker key not found";
    too_many_worker_keys(limit) =
        "the cluster has reached its limit of {limit} worker keys; delete unused keys";
    too_many_workers(limit) =
        "the cluster has reached its limit of {limit} remote workers; use fewer, larger workers";

    signer_not_found() = "signer not found";
    too_many_signers(limit) =
        "the account has reached its limit of {limit} signers; delete unused signers";
}
