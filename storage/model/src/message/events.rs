//! The wording of events.

messages! {
    account_deleting() = "account is being deleted";

    alert_opened() = "the active policy stops the image of a tag";
    alert_closed() = "an alert was closed";

    analysis_completed() = "image analysis completed";

    images_archived() = "images were archived";
    archived_images_deleted() = "images were deleted from the archive";
    image_restored() = "an image was restored";

    ca_installed() = "a new authority signs";
    ca_retired() = "an authority is not trusted any more";

    backup_completed() = "a backup was made";
    backup_tested() = "a backup was restored for a test";
    backup_failed() = "a scheduled backup failed";

    driver_updated() = "the settings of a feed driver changed";

    evaluation_changed() = "policy evaluation changed";

    verbatim(text) = "{text}";

    generation_activated() = "a new generation of vulnerability data is in use";
    generation_rolled_back() = "vulnerability data went back to the generation before";

    image_deleted() = "image was deleted";

    agent_active(name, cluster) = "an agent reports again: {name} in cluster {cluster}";
    agent_inactive(name, cluster) = "an agent has stopped reporting: {name} in cluster {cluster}";

    first_node_added() = "the first node of the cluster";
    node_joined() = "a node joined";
    node_rejoined() = "a node that lost its log came back under a new number";
    node_updated() = "a node has another address or program";
    node_became_voter() = "a node votes";
    voter_became_learner() = "a node does not vote any more";
    worker_became_learner() = "a node keeps blobs";
    node_became_worker() = "a node keeps no blobs any more";
    node_draining() = "a node takes no new work";
    node_undrained() = "a node takes work again";
    node_left() = "a node was removed";

    key_expiring(name, ends_at) = "an API key ends soon: {name}, at {ends_at}";
    exception_expiring(name, ends_at) = "an exception ends soon: {name}, at {ends_at}";
    endpoint_failed(name, detail) = "the notification endpoint {name} does not answer{detail}";
    endpoint_restored(name, detail) = "the notification endpoint {name} answers again{detail}";
    delivery_failed(name, detail) =
        "the notification endpoint {name} did not take a message{detail}";

    active_policy_edited() = "content of the active policy changed";
    policy_activated() = "active policy changed";

    registry_login_failed(name, message) = "the login for {name} does not work: {message}";
    registry_login_restored(name) = "the login for {name} works again";

    new_image_exploited() = "a new image has vulnerabilities that are known to be exploited";
    vulnerabilities_changed() = "vulnerabilities of the image changed with new data";

    report_completed(row_count) = "the report has {row_count} rows";
    report_failed(why) = "the report failed: {why}";
    report_skipped(why) = "the report did not run: {why}";

    source_imported() = "source repository imported";

    watched_registry_deleted() =
        "the registry was deleted: watched repositories have no login any more";
    tag_verdict_changed() = "the tag moved to an image with another verdict";
    tag_added() = "a new tag was found in a watched repository";
    tag_moved_back() = "the tag moved back to an earlier image";
    tag_moved() = "the tag moved to another image";
    tags_vanished() = "the registry has watched tags no more; their images stay";
    watch_recovered() = "the repository can be watched again";

    join_token_created() = "a join token was made";
    join_token_revoked() = "a join token was withdrawn";

    upgrade_finalized() = "the upgrade of the cluster was finalized";
}
