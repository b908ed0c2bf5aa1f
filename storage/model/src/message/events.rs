//! The wording of events.

messages! {
    account_deleting() = "account is being deleted";

    alert_opened() = "tag failed the active policy";
    alert_closed() = "alert closed";
    alert_verdict_incomplete() =
        "the newest verdict no longer fails, but it is incomplete, so the cause may remain";
    alert_platform_omitted(platform) =
        "the newest build was not checked on {platform}, so the cause may remain";

    analysis_completed() = "image analysis completed";

    images_archived() = "images archived";
    archived_images_deleted() = "images deleted from the archive";
    image_restored() = "image restored from the archive";

    ca_installed() = "new cluster CA installed";
    ca_retired() = "cluster CA retired and no longer trusted";

    backup_completed() = "scheduled backup completed";
    backup_tested() = "test restore of a backup succeeded";
    backup_failed() = "scheduled backup or test restore failed";

    driver_updated() = "feed settings changed";

    evaluation_changed() = "policy evaluation changed";

    verbatim(text) = "{text}";

    generation_activated() = "new vulnerability data activated";
    generation_rolled_back() = "vulnerability data rolled back to the previous generation";

    image_deleted() = "image was deleted";

    agent_active(name, cluster) = "agent {name} in cluster {cluster} resumed reporting";
    agent_inactive(name, cluster) = "agent {name} in cluster {cluster} stopped reporting";

    first_node_added() = "first node added to the cluster";
    node_joined() = "node joined the cluster";
    node_rejoined() = "node lost its Raft log and rejoined with a new ID";
    node_updated() = "node address or version changed";
    node_became_voter() = "node promoted to voter";
    voter_became_learner() = "node demoted from voter to learner";
    worker_became_learner() = "node promoted from worker to learner";
    node_became_worker() = "node demoted to worker";
    node_draining() = "node is draining and accepts no new jobs";
    node_undrained() = "node stopped draining and accepts jobs again";
    node_left() = "node removed from the cluster";

    key_expiring(name, ends_at) = "API key {name} expires at {ends_at}";
    exception_expiring(name, ends_at) = "exception {name} expires at {ends_at}";
    endpoint_failed(name, detail) = "notification endpoint {name} is failing{detail}";
    endpoint_restored(name, detail) = "notification endpoint {name} recovered{detail}";
    delivery_failed(name, detail) =
        "failed to deliver a notification to endpoint {name}{detail}";

    active_policy_edited() = "content of the active policy changed";
    policy_activated() = "active policy changed";

    registry_login_failed(name, message) = "login to registry {name} failed: {message}";
    registry_login_restored(name) = "login to registry {name} succeeded after an earlier failure";

    new_image_exploited() = "new image has known exploited vulnerabilities";
    vulnerabilities_changed() = "image vulnerabilities changed after a feed update";

    report_completed(row_count) = "report completed (rows: {row_count})";
    report_failed(why) = "report failed: {why}";
    report_skipped(why) = "report skipped: {why}";

    source_imported() = "source repository imported";

    watched_registry_deleted() =
        "registry deleted; its watched repositories no longer have credentials";
    tag_verdict_changed() = "tag moved to an image with a different policy verdict";
    tag_added() = "new tag found in a watched repository";
    tag_moved_back() = "tag moved back to an earlier image";
    tag_moved() = "tag moved to a different image";
    tags_vanished() = "watched tags were deleted from the registry; their images are kept";
    watch_recovered() = "watched repository is accessible again";

    join_token_created() = "join token created";
    join_token_revoked() = "join token revoked";

    upgrade_finalized() = "cluster upgrade finalized";

    decision_created(id, title, by) = "{by} made decision {id} ({title})";
    decision_requested(id, title, by) = "{by} requests approval of decision {id} ({title})";
    decision_edited(id, title, by) = "{by} edited decision {id} ({title})";
    decision_approved(id, title, by) = "{by} approved decision {id} ({title})";
    decision_rejected(id, title, by) = "{by} rejected the request for decision {id} ({title})";
    decision_revoked(id, title, by) = "{by} revoked decision {id} ({title})";
    decision_expiring(id, title, ends_at) = "decision {id} ({title}) expires at {ends_at}";
    decision_expired(id, title) = "decision {id} ({title}) has expired";
}
