//! Limits of the replicated state, each with its reason. Exceeding a limit causes a rejection that
//! states the limit's value.

/// Rows per request or page. Keeps the time to apply one entry short.
pub const PAGE_ROWS_MAX: usize = 1_000;
/// The newest tags stored in an image's row. The tags and annotations share that 32 KiB row. Older
/// tags have their own rows. This is also the maximum number of evaluations per command.
pub const IMAGE_TAGS_MAX: usize = 24;
/// Kinds of gaps in the status of a verdict. Its details list all of them.
pub const VERDICT_GAPS_MAX: usize = 16;
/// Tags per image: enough to tag an unchanged image ten times a day for three years. All tags are
/// deleted in the same entry as the image.
pub const TAGS_PER_IMAGE_MAX: usize = 10_000;
/// The newest digests stored in a tag's row. Older digests have their own rows.
pub const TAG_HISTORY_MAX: usize = 128;
/// Tags that one image list includes in addition to the tags in the images' rows: about 10 MB of
/// JSON. Once this limit is reached, the remaining images show only their newest tags and a count.
pub const LISTED_TAGS_MAX: u64 = 20_000;
/// Annotations per image. They share the 32 KiB row.
pub const ANNOTATIONS_MAX: usize = 64;
/// Bytes of an annotation's key or value.
pub const ANNOTATION_BYTES_MAX: usize = 256;
/// Bytes of all annotations of an image together.
pub const ANNOTATIONS_BYTES_MAX: usize = 8_192;
/// Attempts before a job is parked. A failure that repeats on three nodes is caused by the input.
pub const JOB_ATTEMPTS_MAX: u32 = 3;
/// Initial retry backoff; doubles with each attempt.
pub const JOB_RETRY_BASE_MS: i64 = 2_000;
/// Longest job delay. A due time that is further away was set by a clock that was ahead, so the job
/// counts as due.
pub const JOB_WAIT_MS_MAX: i64 = 60_000;
/// Waiting jobs per account, so that one tenant cannot flood the queue.
pub const JOBS_WAITING_MAX: u64 = 100_000;
/// Longest lease that a worker may request.
pub const LEASE_MS_MAX: i64 = 60_000;
/// Events kept for one account. Pruning removes the oldest events beyond this number.
pub const EVENTS_KEPT_MAX: usize = 10_000;
/// Finished jobs are kept this long for `job list`.
pub const JOB_KEPT_MS: i64 = 7 * 24 * 3_600_000;
/// Retention of request IDs; longer than any client retries.
pub const REQUEST_KEPT_MS: i64 = 24 * 3_600_000;
/// Retention of the response to a command that only the proposing node retries. A node retries for
/// only a few seconds.
pub const ANSWER_KEPT_MS: i64 = 600_000;
/// Largest step of the prune time. It is slightly more than the ten minutes between pruning rounds,
/// so the prune time catches up with a clock that was corrected.
pub const PRUNE_STEP_MS: i64 = 11 * 60_000;
/// Pruning entries that are less than this far apart belong to the same round.
pub const PRUNE_ROUND_MS: i64 = 60_000;
/// How far the clock may run ahead of the last round of pruning. Beyond this, deletions and
/// schedules stop following the clock. The value is long enough for restarts and elections, and
/// short compared with retention periods of days.
pub const CLOCK_TOLERANCE_MS: i64 = 3_600_000;
/// Evaluations kept per image, tag and policy, and verdicts kept per source.
pub const EVALUATIONS_KEPT_MAX: usize = 32;
/// The newest of those evaluations, which are kept even if they did not change the action.
pub const EVALUATIONS_RECENT_MIN: usize = 8;
/// Evaluations that are kept in addition, because they admitted a workload. This is four years of
/// weekly changes for an image that is never rebuilt.
pub const EVALUATIONS_ADMITTED_MAX: usize = 224;
/// Bytes of the error message stored with a job or image.
pub const ERROR_BYTES_MAX: usize = 2_048;
pub const EMAIL_BYTES_MAX: usize = 254;
/// Bytes of a registry string (`host:port/path/*`). The templates in `message/rejections.rs` repeat
/// this value.
pub const REGISTRY_BYTES_MAX: usize = 512;
/// Bytes of an encrypted registry password: a JSON key file is about 2.3 KiB. The templates in
/// `message/rejections.rs` repeat this value.
pub const SEALED_BYTES_MAX: usize = 20_000;
/// Bytes of a registry's certificates. About six certificates fit, and they are stored in one row.
pub const REACH_BYTES_MAX: usize = 16 * 1024;
/// Token servers and mirrors per registry. They fit in the same row as the certificates, even with
/// the longest names.
pub const REACH_HOSTS_MAX: usize = 16;
/// Longest delay that a registry can impose on a job at once. Docker Hub's rate limit window is six
/// hours.
pub const JOB_POSTPONED_MS_MAX: i64 = 24 * 3_600_000;
/// A job older than this is no longer postponed at a registry's request, and each further attempt
/// is counted.
pub const JOB_PATIENCE_MS: i64 = 7 * 24 * 3_600_000;
/// Registries of one account.
pub const REGISTRIES_MAX: usize = 1_000;
/// Policies of one account.
pub const POLICIES_MAX: usize = 1_000;
/// Versions kept per policy. Each document is up to 2 MiB.
pub const POLICY_VERSIONS_MAX: usize = 100;
/// Bytes of a policy's ID. The ID is part of the row keys of the policy's evaluations.
pub const POLICY_ID_BYTES_MAX: usize = 256;
/// Bytes of a policy's name or description in its row.
pub const POLICY_TEXT_BYTES_MAX: usize = 4_096;
/// Longest lifetime of a join token, which is normally used within minutes.
pub const JOIN_TOKEN_MS_MAX: i64 = 60 * 60 * 1_000;
/// Unused join tokens.
pub const JOIN_TOKENS_MAX: usize = 64;
/// Nodes of a cluster: five voters and thirty-two workers, and room to replace some of them.
pub const NODES_MAX: usize = 64;
/// Voters per cluster. More would only slow down writes.
pub const VOTERS_MAX: usize = 7;
/// Bytes of a node's name.
pub const NODE_NAME_BYTES_MAX: usize = 64;
/// Bytes of a node's address: a DNS name is at most 253.
pub const NODE_ADDRESS_BYTES_MAX: usize = 300;
/// Bytes of a CA certificate or encrypted private key; kedge's are about 500.
pub const AUTHORITY_BYTES_MAX: usize = 4_096;
/// CAs trusted at once: the newest, and older CAs whose certificates are still in use.
pub const AUTHORITIES_MAX: usize = 4;
/// Bytes of a parameter's name.
pub const PARAMETER_NAME_BYTES_MAX: usize = 256;
/// Bytes of a parameter's value.
pub const PARAMETER_BYTES_MAX: usize = 16 * 1024;
/// Parameters of a cluster.
pub const PARAMETERS_MAX: u64 = 100_000;
/// Bytes of a node's release version.
pub const NODE_VERSION_BYTES_MAX: usize = 64;
/// Rows of removed nodes kept for reference. Unknown and removed nodes are both rejected, so
/// dropping the oldest is safe.
pub const NODES_REMOVED_KEPT_MAX: usize = 256;
/// Leases examined when a node leaves. A node holds one lease per running job, a few dozen in
/// total. Leases beyond this limit expire normally.
pub const LEASES_LOOK_MAX: usize = 10_000;
/// Delayed jobs moved to their queues per scheduling step. Bounds the time to apply an entry; the
/// next step moves more.
pub const JOBS_WOKEN_MAX: usize = 256;
/// Every Nth leased job comes from a lower priority class, to prevent starvation.
pub const CLASS_TURN: u64 = 8;
/// Bytes of an address in the settings of a feed driver.
pub const DRIVER_ADDRESS_BYTES_MAX: usize = 2_048;
/// Bytes of a feed's CA certificates. An organization typically has two or three roots.
pub const DRIVER_CA_BYTES_MAX: usize = 16 * 1024;
/// Feeds with stored settings or status. About thirty exist.
pub const DRIVERS_MAX: usize = 256;
/// Segments of one generation, whose digests must fit into a row. All feeds have about 200.
pub const SEGMENTS_MAX: usize = 900;
/// Changed images per command: a few KiB including vulnerability IDs.
pub const CHANGES_MAX: usize = 16;
/// Vulnerability IDs listed per image change. The counts also include the vulnerabilities that are
/// not listed.
pub const CHANGES_NAMED_MAX: usize = 20;
/// Role members per account. A user with several roles counts once for each role. The limit is far
/// above the number of users in an account.
pub const ROLE_MEMBERS_MAX: usize = 10_000;
/// API keys per user, including expired and revoked keys.
pub const KEYS_MAX: usize = 100;
/// Minimum password length. Routes and scripts that were released with a lower minimum keep it.
pub const STRONG_PASSWORD_CHARS_MIN: usize = 12;
/// Minimum estimated strength of a password, where `STRONG_PASSWORD_CHARS_MIN` applies. Two common
/// words with a short suffix are not enough.
pub const STRONG_PASSWORD_BITS_MIN: usize = 36;
/// Bytes of an API key's name.
pub const KEY_NAME_BYTES_MAX: usize = 128;
/// Longest lifetime of an API key: a year and a day, so yearly rotation leaves no gap.
pub const KEY_MS_MAX: i64 = 366 * 24 * 3_600_000;
/// API key uses per command.
pub const KEYS_USED_MAX: usize = 100;
/// Concurrent sessions per user. At the limit, a new session ends the oldest session.
pub const SESSIONS_MAX: usize = 20;
/// Sessions of `kedgectl login` per user. Parallel pipelines may each log in as the same user.
pub const CLI_SESSIONS_MAX: usize = 500;
/// Lifetime of a session of `kedgectl login`, which is the default lifetime of an API key.
pub const CLI_SESSION_MS: i64 = 90 * 86_400_000;
/// Trust rules in a cluster: one for each repository of a large company.
pub const TRUST_RULES_MAX: usize = 5_000;
/// Bytes of the texts of a trust rule. A CA certificate and a few RSA keys take about 5 KiB.
pub const TRUST_RULE_BYTES_MAX: usize = 24 << 10;
/// Longest lifetime of a browser session: a working day.
pub const SESSION_MS_MAX: i64 = 12 * 3_600_000;
/// Session idle timeout.
pub const SESSION_IDLE_MS: i64 = 3_600_000;
/// Bytes stored of a browser's user agent.
pub const SESSION_TEXT_BYTES_MAX: usize = 256;
/// Session uses per command.
pub const SESSIONS_USED_MAX: usize = 100;
/// Default number of newest audit records kept: about 30 MB. To keep older records, export them
/// before they are pruned.
pub const AUDIT_KEPT_MAX: u64 = 100_000;
/// Default number of access changes that are kept in addition to the newest audit records.
pub const AUDIT_ACCESS_KEPT: u64 = 100_000;
/// Default number of older admission decisions that an account keeps in addition to its newest
/// events.
pub const DECISIONS_KEPT: u64 = 50_000;
/// Default number of older breakglass decisions that an account keeps in addition to
/// `DECISIONS_KEPT`.
pub const BREAKGLASS_KEPT: u64 = 10_000;
/// Lowest retention setting. It prevents a lowered setting from deleting recent records.
pub const RETENTION_MIN: u64 = 1_000;
/// Highest retention setting for audit records: about 300 MB.
pub const AUDIT_RETENTION_MAX: u64 = 1_000_000;
/// Highest retention setting for events and decisions: a filtered list reads all of them.
pub const EVENT_RETENTION_MAX: u64 = 200_000;
/// Bytes of a text in an audit record.
pub const AUDIT_TEXT_BYTES_MAX: usize = 256;
/// Bytes of a value in an audit record's changes. The permissions of the largest role fit.
pub const AUDIT_VALUE_BYTES_MAX: usize = 3 << 10;
/// Bytes of all changes in an audit record, which must fit in one row.
pub const AUDIT_CHANGES_BYTES_MAX: usize = 16 << 10;
/// Rejected requests per command.
pub const ATTEMPTS_MAX: usize = 100;
/// Daily counts kept per account: over two years, for year-over-year comparisons.
pub const DAYS_KEPT_MAX: usize = 800;
/// Daily counts per command.
pub const DAYS_AT_A_TIME_MAX: usize = 200;
/// VEX documents per account. All are read for each report.
pub const VEX_DOCUMENTS_MAX: usize = 256;
/// Bytes of a VEX document's name.
pub const VEX_NAME_BYTES_MAX: usize = 256;
/// Exceptions per account. All are read for each report.
pub const EXCEPTIONS_MAX: usize = 2_000;
/// Bytes of an exception's reason or owner.
pub const EXCEPTION_TEXT_BYTES_MAX: usize = 2_048;
/// Images re-evaluated per exception command. Any further images are re-evaluated on request.
pub const EXCEPTION_IMAGES_MAX: usize = 1_000;
/// Bytes of a vulnerability ID. The longest published ID has 60 bytes.
pub const VULNERABILITY_ID_BYTES_MAX: usize = 128;
/// Bytes of a package URL, or of a repository with its registry.
pub const PACKAGE_URL_BYTES_MAX: usize = 1_024;
/// Layers per progress command. No builder creates more than 127.
pub const PROGRESS_LAYERS_MAX: usize = 1_000;
/// Stored subscriptions per account: enough for 10,000 watched tags with several subscriptions
/// each.
pub const SUBSCRIPTIONS_MAX: u64 = 100_000;
/// Watched repositories per account. All are read when one is added.
pub const WATCHES_MAX: usize = 10_000;
/// Include or exclude patterns per watch, counted separately. They must fit a 32 KiB row.
pub const WATCH_PATTERNS_MAX: usize = 32;
/// Bytes of a pattern or version range. A tag has at most 128 bytes.
pub const WATCH_PATTERN_BYTES_MAX: usize = 256;
/// Platforms analyzed per watched image.
pub const WATCH_PLATFORMS_MAX: usize = 16;
/// Repository check results per command.
pub const WATCH_CHECKS_MAX: usize = 100;
/// Watched tags per repository. Checking all of them takes about an hour at 200 requests per
/// minute. Their rows are deleted in the same entry as the watch.
pub const WATCHED_TAGS_MAX: usize = 20_000;
/// Tags or repositories listed per event. The counts also include the items that are not listed.
pub const TAGS_NAMED_MAX: usize = 20;
/// User groups per cluster.
pub const GROUPS_MAX: usize = 1_000;
/// Bytes of a user group's name.
pub const GROUP_NAME_BYTES_MAX: usize = 128;
/// Roles per user group. They fit a 32 KiB row even with the longest names.
pub const GROUP_ROLES_MAX: usize = 128;
/// Groups per user. All are read in permission checks.
pub const GROUPS_OF_USER_MAX: usize = 100;
/// Identity providers per cluster. Each is a button on the login page.
pub const PROVIDERS_MAX: usize = 16;
/// Group mappings per identity provider. They fit a row even with the longest names.
pub const GROUP_MAPPINGS_MAX: usize = 64;
/// Bytes of an identity provider setting. LDAP names are long.
pub const PROVIDER_TEXT_BYTES_MAX: usize = 256;
/// Bytes of an identity provider's additional CA certificates.
pub const PROVIDER_CERTIFICATES_BYTES_MAX: usize = 8 * 1024;
/// Retention of completed logins for replay protection: twice the login timeout, to allow for clock
/// skew.
pub const ANSWERED_KEPT_MS: i64 = 20 * 60_000;
/// Completed logins per user within `ANSWERED_KEPT_MS`.
pub const ANSWERED_MAX: usize = 100;
/// Bytes of a subject, the user's ID at an identity provider. OpenID Connect Core, section 2,
/// allows 255.
pub const SUBJECT_BYTES_MAX: usize = 255;
/// External user checks per command. Each has a token of a few KiB.
pub const CHECKS_MAX: usize = 20;
/// Retention of unused registry credentials from a scan request. Harbor abandons a scan after 30
/// minutes.
pub const SCAN_KEPT_MS: i64 = 3_600_000;
/// Admission webhooks per account: one per Kubernetes cluster.
pub const WEBHOOKS_MAX: usize = 1_000;
/// Rules per webhook. They share a 32 KiB row.
pub const ADMISSION_RULES_MAX: usize = 100;
/// Bytes of all texts in the rules of a webhook.
pub const ADMISSION_RULES_BYTES_MAX: usize = 24 * 1024;
/// Bytes of a webhook's name, which is part of its URL.
pub const WEBHOOK_NAME_BYTES_MAX: usize = 64;
/// Bytes of all texts in a webhook's registration: enough for ten CA certificates in a 32 KiB row.
pub const WEBHOOK_REGISTRATION_BYTES_MAX: usize = 28 * 1024;
/// Replaced keys that a webhook accepts at once. Each rotation that was never applied leaves one.
pub const WEBHOOK_OLD_KEYS_MAX: usize = 20;
/// How long a webhook may accept a replaced key: a week, for changes that need a review.
pub const WEBHOOK_OLD_KEY_SECONDS_MAX: u32 = 7 * 24 * 3_600;
/// Admission decisions per command.
pub const DECISIONS_MAX: usize = 100;
/// Inventory parts per account: the namespaces of 100 large clusters.
pub const INVENTORIES_MAX: u64 = 100_000;
/// Inventory parts per command.
pub const INVENTORY_PARTS_MAX: usize = 100;
/// Bytes of a cluster or namespace name. An ARN can have up to 2,048 bytes, but the ARN of an ECS
/// cluster has about 300.
pub const CLUSTER_NAME_BYTES_MAX: usize = 512;
/// Retention of an inventory that is no longer reported. Incident response needs the last few
/// months.
pub const INVENTORY_KEPT_MS: i64 = 120 * 24 * 3_600_000;
/// Agents registered in an account.
pub const INTEGRATIONS_MAX: usize = 1_000;
/// Bytes of an agent's registration, including its configuration. It is one row.
pub const INTEGRATION_BYTES_MAX: usize = 16 * 1024;
/// Errors stored per health report.
pub const INTEGRATION_ERRORS_MAX: usize = 10;
/// Seconds between reports of an agent (contract, `HealthReportInterval`).
pub const INTEGRATION_INTERVAL_S: std::ops::RangeInclusive<u32> = 30..=600;
/// Custom roles per cluster.
pub const OWN_ROLES_MAX: usize = 200;
/// Bytes of a custom role's name.
pub const OWN_ROLE_NAME_BYTES_MAX: usize = 64;
/// Custom role grants per user. They fit a 32 KiB row even with the longest names.
pub const OWN_GRANTS_MAX: usize = 64;
/// Imports kept per account: one every ten seconds for a day.
pub const IMPORTS_MAX: u64 = 10_000;
/// Documents per import: one of each kind, plus re-uploads with different content.
pub const IMPORT_PARTS_MAX: usize = 32;
/// How long an import accepts documents. A build may pause between uploads.
pub const IMPORT_OPEN_MS: i64 = 24 * 3_600_000;
/// Retention of an expired import, for clients that query its status.
pub const IMPORT_KEPT_MS: i64 = 24 * 3_600_000;
/// Builds kept per source revision.
pub const SOURCE_BUILDS_MAX: usize = 20;
/// Bytes of a field that identifies a source repository or build.
pub const SOURCE_TEXT_BYTES_MAX: usize = 512;
/// Sources per account: ten commits each of 10,000 repositories.
pub const SOURCES_MAX: u64 = 100_000;
/// Blocking policy findings that a source's recorded verdict names, and the bytes of each name.
pub const VERDICT_STOPS_MAX: usize = 5;
/// See [`VERDICT_STOPS_MAX`].
pub const VERDICT_STOP_BYTES_MAX: usize = 120;
/// Applications per account. All are read when one is added.
pub const APPLICATIONS_MAX: usize = 2_000;
/// Versions per application: weekly releases for ten years.
pub const APPLICATION_VERSIONS_MAX: usize = 500;
/// Artifacts per version. The results of all artifacts of a version are merged.
pub const APPLICATION_ARTIFACTS_MAX: usize = 500;
/// Artifacts changed per command.
pub const ARTIFACTS_CHANGED_MAX: usize = 100;
/// Bytes of the name of an application or a version.
pub const APPLICATION_NAME_BYTES_MAX: usize = 256;
/// Bytes of an application's description.
pub const APPLICATION_DESCRIPTION_BYTES_MAX: usize = 4_096;
/// Images archived or deleted per command. Each touches the rows of its tags.
pub const ARCHIVE_IMAGES_MAX: usize = 100;
/// Archive rules per account. Every image is compared with all of them.
pub const ARCHIVE_RULES_MAX: usize = 100;
/// Saved reports of an account.
pub const REPORTS_MAX: usize = 200;
/// Bytes of a report's name.
pub const REPORT_NAME_BYTES_MAX: usize = 100;
/// Bytes of a report's filters and columns.
pub const REPORT_TEXT_BYTES_MAX: usize = 8 << 10;
/// Report runs kept per account. All are read to list reports.
pub const REPORT_RUNS_MAX: usize = 500;
/// Longest retention of report results: 13 months, for year-over-year comparisons.
pub const REPORT_DAYS_MAX: u32 = 400;
/// The newest closed alerts kept per account.
pub const ALERTS_CLOSED_KEPT_MAX: u64 = 10_000;
/// Edits per alert request: state, assignee and snooze.
pub const ALERT_EDITS_MAX: usize = 4;
/// Alerts or images rechecked per command. Each reads the rows of a tag.
pub const ALERTS_SETTLED_MAX: usize = 200;
/// The newest causes that a series of alerts remembers in its row. A build is also compared with all
/// causes of the previous build.
pub const SERIES_CAUSES_MAX: usize = 1_024;
/// Incidents of a series, which all close in one log entry. Further incidents close with their own alert.
pub const SERIES_INCIDENTS_MAX: usize = 256;
/// Alerts that leave their series per command. Each may queue a message for every incident and endpoint,
/// and a log entry can number 4,095 rows.
pub const SERIES_LEFT_MAX: usize = 8;
/// Open alerts that the upgrade to cluster version 23 adds to series, in one log entry of about 3 MiB. The
/// other alerts keep their own incidents.
pub const ALERTS_ADOPTED_MAX: usize = 10_000;
/// How long messages about assets in use are collected after an upgrade, which may reopen many alerts.
pub const UPGRADE_GATHER_MS: i64 = 300_000;
/// Number of a tag's images that are searched for other platforms of the same push. An image index
/// has about a dozen images.
pub const IMAGE_PLATFORMS_LOOK_MAX: usize = 32;
/// The newest action plans kept per account.
pub const ACTION_PLANS_KEPT_MAX: usize = 5_000;
/// Bytes of an action plan, which is one row.
pub const ACTION_PLAN_BYTES_MAX: usize = 28 * 1024;
/// Vulnerability annotations per image. All are read for each report.
pub const VULN_ANNOTATIONS_MAX: usize = 1_000;
/// Bytes of an annotation's text fields, which share one row with the package identifiers.
pub const VULN_ANNOTATION_BYTES_MAX: usize = 20 * 1024;
/// Expired annotations processed per command.
pub const VULN_ANNOTATIONS_ENDED_MAX: usize = 200;
/// Corrections per account. Each is compared with every package of a report.
pub const CORRECTIONS_MAX: usize = 1_000;
/// Bytes of a correction: names, versions and some CPEs.
pub const CORRECTION_BYTES_MAX: usize = 8 * 1024;
/// Notification endpoints per account. All are read for every event.
pub const ENDPOINTS_MAX: usize = 100;
/// Selectors per endpoint. They share its row.
pub const ENDPOINT_SELECTORS_MAX: usize = 32;
/// Bytes of an endpoint's description, templates and selectors. With its secrets they fit a 32 KiB
/// row.
pub const ENDPOINT_TEXT_BYTES_MAX: usize = 10 * 1024;
/// Deliveries leased or reported per command.
pub const DELIVERIES_TAKEN_MAX: usize = 64;
/// Concurrent deliveries per endpoint, so that a hanging endpoint does not block the others.
pub const DELIVERIES_OF_ENDPOINT_MAX: usize = 8;
/// Deliveries kept per account, excluding pending deliveries.
pub const DELIVERIES_KEPT_MAX: u64 = 5_000;
/// Pending deliveries per endpoint. Further events are merged into one delivery.
pub const DELIVERIES_UNSENT_MAX: u32 = 5_000;
/// Deliveries per endpoint that can collect events at the same time. Each cause of events has its
/// own delivery.
pub const DELIVERIES_OPEN_MAX: usize = 32;
/// How long a delivery waits for related events after the latest event.
pub const GATHER_MS: i64 = 10_000;
/// How long a delivery waits for related events after the first event.
pub const GATHER_MS_MAX: i64 = 300_000;
/// How long a delivery about new vulnerability data waits for the refresh to finish.
pub const REFRESH_GATHER_MS: i64 = 3_600_000;
/// Event types per delivery. All types, each with its resources and vulnerabilities, must fit in
/// one row.
pub const TOPICS_MAX: usize = 6;
/// See [`TOPICS_MAX`].
pub const TOPIC_RESOURCES_MAX: usize = 8;
/// See [`TOPICS_MAX`].
pub const TOPIC_VULNERABILITIES_MAX: usize = 20;
/// Supported releases that a topic names. See [`TOPICS_MAX`].
pub const TOPIC_RELEASES_MAX: usize = 5;
/// Bytes of each of these names. A longer name ends with an ellipsis.
pub const TOPIC_RELEASE_BYTES_MAX: usize = 48;

/// STIG evaluations per image: one a day for a quarter.
pub const STIGS_PER_IMAGE_MAX: usize = 100;
/// Bytes of the name of a STIG profile.
pub const STIG_PROFILE_BYTES_MAX: usize = 256;
/// Relationships per account: a few per image in a large account.
pub const RELATIONSHIPS_MAX: u64 = 100_000;
/// Bytes of each text field of a relationship. All fields fit one row.
pub const RELATIONSHIP_BYTES_MAX: usize = 4_096;
/// Lifecycle policies per cluster. Every image is compared with all of them.
pub const LIFECYCLE_POLICIES_MAX: usize = 50;
/// Versions kept per lifecycle policy.
pub const LIFECYCLE_VERSIONS_MAX: usize = 100;
/// Bytes of a lifecycle policy's name or description.
pub const LIFECYCLE_TEXT_BYTES_MAX: usize = 1_024;

/// Decisions per account: ten a day for over a year. The oldest ended decision makes room.
pub const TRIAGE_DECISIONS_MAX: usize = 5_000;
/// Packages and places that an account's active decisions name. Each node holds them in memory.
pub const DECISIONS_SIZE_MAX: u64 = 2_000_000;
/// Steps in the history of a decision. All steps fit one row.
pub const DECISION_STEPS_MAX: usize = 30;
/// Bytes of the text of one step. The decision has the full current reason.
pub const DECISION_STEP_BYTES_MAX: usize = 200;
/// Vulnerability IDs, assets and teams that a decision's row lists.
pub const DECISION_NAMES_MAX: usize = 50;
/// How long before a decision expires that a reminder is sent: a week.
pub const DECISION_NOTICE_MS: i64 = 7 * 86_400_000;
/// Bytes of a reason, a comment, a team's description or a saved view's filter.
pub const TRIAGE_TEXT_BYTES_MAX: usize = 2_048;
/// Bytes of an assignee, or of the name of a saved view.
pub const TRIAGE_NAME_BYTES_MAX: usize = 128;
/// Days of a remediation target: ten years.
pub const TARGET_DAYS_MAX: u32 = 3_650;
/// Exposure rules per account.
pub const EXPOSURE_RULES_MAX: usize = 100;
/// Bytes of all conditions of an exposure rule.
pub const EXPOSURE_RULE_BYTES_MAX: usize = 500;
/// Bytes of the reason for an exposure. A longer one is cut.
pub const EXPOSURE_REASON_BYTES_MAX: usize = 400;
/// Saved views per account.
pub const SAVED_VIEWS_MAX: usize = 200;
/// Notification endpoints of one team or saved view.
pub const NOTICE_ENDPOINTS_MAX: usize = 10;
/// Teams with settings, per account.
pub const TEAMS_MAX: usize = 1_000;
/// Bytes of a team's name, as for the value of a Kubernetes label.
pub const TEAM_NAME_BYTES_MAX: usize = 63;
/// Bytes of all team rules of an account, which are one row: about 500 rules.
pub const TEAM_RULES_BYTES_MAX: usize = 30_000;
/// Roles limited to a team, per account: five for each team. User groups need fewer.
pub const TEAM_GRANTS_MAX: usize = 5_000;
/// First-seen times per row. Each takes up to 25 bytes.
pub const SIGHTINGS_PER_PAGE: usize = 1_200;
/// Repositories per command that records first-seen times.
pub const SIGHTING_UPDATES_MAX: usize = 500;
/// Recorded names of OS packages per account. An image has a few hundred, and most are shared.
pub const PACKAGE_NAMES_MAX: usize = 50_000;
/// Recorded names per lineage. A new finding is looked up under each of them.
pub const LINEAGE_NAMES_MAX: usize = 512;
/// A recorded name together with its lineage. Both are part of a key.
pub const PACKAGE_NAME_BYTES_MAX: usize = 200;
/// Keeps a command that records names below 48 KiB.
pub const PACKAGE_NAMES_PER_COMMAND: usize = 200;
/// Keys of remote workers. Workers can share a key, and each of their requests reads all keys.
pub const WORKER_KEYS_MAX: usize = 100;
/// Remote workers at a time. Each keeps connections open, of which a node accepts 600.
pub const WORKERS_MAX: usize = 200;
/// How often a running remote worker is recorded, at the cost of one log entry.
pub const WORKER_REFRESH_MS: u64 = 60_000;
/// A remote worker that was not recorded for this long is no longer listed.
pub const WORKER_SILENCE_MS: u64 = 2 * WORKER_REFRESH_MS;
/// Trusted signers per account. Each signature is checked against all of them.
pub const SIGNERS_MAX: usize = 100;
/// Changes per account that await approval, apart from decisions: a month of daily VEX uploads from
/// 50 pipelines.
pub const APPROVAL_REQUESTS_MAX: usize = 2_000;
/// Deleted images per account whose import still needs approval. They share one row.
pub const DELETED_IMAGES_KEPT_MAX: usize = 3_000;
/// Vulnerabilities, and teams, that the review of one waiver names.
pub const REVIEW_ITEMS_MAX: usize = 100;
/// Images per command that marks superseded builds. Each may close alerts and queue messages.
pub const BUILDS_MARKED_MAX: usize = 64;
/// Repository patterns that keep a line for each minor version.
pub const MINOR_LINE_PATTERNS_MAX: usize = 200;
/// Teams in one period of the ledger. Each takes up to 120 bytes of the row.
pub const LEDGER_TEAMS_MAX: usize = 250;
/// The weekly report reads the periods of seven days.
pub const LEDGER_KEPT_MS: i64 = 8 * 86_400_000;

/// How long a hold lasts without a renewal. Migrated assets notify again soon after an interruption.
pub const IMPORT_HOLD_MS: i64 = 10 * 60_000;
