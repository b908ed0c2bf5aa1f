//! Keys and key prefixes of the core entities.

use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::account::Role;
use kedge_model::inventory::Runtime;
use kedge_model::job::{Job, JobKind, Priority};
use kedge_model::tokens::{AccountName, JobId, NodeId};
use kedge_storage::keyspaces::{Key, Keyspace};

use super::Share;

#[must_use]
pub fn nodes() -> Key {
    Key::new(Keyspace::Nodes)
}

#[must_use]
pub fn node(id: NodeId) -> Key {
    nodes().number(id.0)
}

#[must_use]
pub fn join_tokens() -> Key {
    Key::new(Keyspace::JoinTokens)
}

#[must_use]
pub fn join_token(hash: &[u8; 32]) -> Key {
    join_tokens().fixed(hash)
}

#[must_use]
pub fn authorities() -> Key {
    Key::new(Keyspace::Authorities)
}

/// A cluster CA, by the number of its installation, newest first.
#[must_use]
pub fn authority(number: u64) -> Key {
    authorities().newest_first(number)
}

#[must_use]
pub fn cluster_version() -> Key {
    Key::new(Keyspace::System).text("cluster_version")
}

#[must_use]
pub fn stable_names() -> Key {
    Key::new(Keyspace::System).text("stable_names")
}

/// The time at which a cluster with vulnerability data reached the version in which that data expires.
#[must_use]
pub fn data_expiry() -> Key {
    Key::new(Keyspace::System).text("data_expiry")
}

/// The time against which pruning measures the age of rows.
#[must_use]
pub fn prune_time() -> Key {
    Key::new(Keyspace::System).text("prune_time")
}

#[must_use]
pub fn parameters() -> Key {
    Key::new(Keyspace::Parameters)
}

#[must_use]
pub fn parameter(name: &str) -> Key {
    parameters().text(name)
}

/// A system-wide counter.
#[must_use]
pub fn system_counter(name: &str) -> Key {
    Key::new(Keyspace::Counters).text(name)
}

#[must_use]
pub fn account(name: &AccountName) -> Key {
    Key::new(Keyspace::Accounts).text(&name.0)
}

#[must_use]
pub fn user(name: &str) -> Key {
    Key::new(Keyspace::Users).text(name)
}

/// Index: users of an account.
#[must_use]
pub fn users_of(account: &AccountName) -> Key {
    Key::new(Keyspace::UsersByAccount).text(&account.0)
}

#[must_use]
pub fn role_members(account: &AccountName) -> Key {
    Key::new(Keyspace::RoleMembers).text(&account.0)
}

#[must_use]
pub fn roles_in(account: &AccountName, user: &str) -> Key {
    role_members(account).text(user)
}

#[must_use]
pub fn role_member(account: &AccountName, user: &str, role: Role) -> Key {
    roles_in(account, user).text(role.as_str())
}

/// Index: roles of a user in all accounts.
#[must_use]
pub fn roles_of(user: &str) -> Key {
    Key::new(Keyspace::RolesByUser).text(user)
}

/// Index: one role of a user.
#[must_use]
pub fn role_of(user: &str, account: &AccountName, role: Role) -> Key {
    roles_of(user).text(&account.0).text(role.as_str())
}

/// A registry's connection settings.
#[must_use]
pub fn registry_reach(account: &AccountName, registry: &str) -> Key {
    Key::new(Keyspace::RegistryReach).text(&account.0).text(registry)
}

/// A registry's short-lived token.
#[must_use]
pub fn registry_pass(account: &AccountName, registry: &str) -> Key {
    Key::new(Keyspace::RegistryPasses).text(&account.0).text(registry)
}

/// A registry's current login failure.
#[must_use]
pub fn registry_trouble(account: &AccountName, registry: &str) -> Key {
    Key::new(Keyspace::RegistryTroubles).text(&account.0).text(registry)
}

/// An account's daily statistics, newest first.
#[must_use]
pub fn days(account: &AccountName) -> Key {
    Key::new(Keyspace::Days).text(&account.0)
}

#[must_use]
pub fn day(account: &AccountName, day: u32) -> Key {
    days(account).newest_first(u64::from(day))
}

#[must_use]
pub fn audit() -> Key {
    Key::new(Keyspace::Audit)
}

#[must_use]
pub fn audit_record(number: u64) -> Key {
    audit().number(number)
}

#[must_use]
pub fn registries(account: &AccountName) -> Key {
    Key::new(Keyspace::Registries).text(&account.0)
}

#[must_use]
pub fn registry(account: &AccountName, registry: &str) -> Key {
    registries(account).text(registry)
}

#[must_use]
pub fn images(account: &AccountName) -> Key {
    Key::new(Keyspace::Images).text(&account.0)
}

#[must_use]
pub fn image(account: &AccountName, digest: &Digest) -> Key {
    images(account).fixed(digest.as_bytes())
}

/// Index: one image by its image ID.
#[must_use]
pub fn image_by_id(account: &AccountName, id: &Digest, digest: &Digest) -> Key {
    images_by_id(account, id).fixed(digest.as_bytes())
}

/// Index: images with one image ID.
#[must_use]
pub fn images_by_id(account: &AccountName, id: &Digest) -> Key {
    Key::new(Keyspace::ImagesById).text(&account.0).fixed(id.as_bytes())
}

#[must_use]
pub fn tags(account: &AccountName) -> Key {
    Key::new(Keyspace::Tags).text(&account.0)
}

#[must_use]
pub fn tag(account: &AccountName, registry: &str, repository: &str, tag: &str) -> Key {
    repository_tags(account, registry, repository).text(tag)
}

#[must_use]
pub fn repository_tags(account: &AccountName, registry: &str, repository: &str) -> Key {
    tags(account).text(registry).text(repository)
}

/// A tag's overflow history: images older than the history in the tag's row.
#[must_use]
pub fn older_digests(account: &AccountName, registry: &str, repository: &str, tag: &str) -> Key {
    let of_account = Key::new(Keyspace::TagHistory).text(&account.0);
    of_account.text(registry).text(repository).text(tag)
}

/// An image's overflow tags, which do not fit in its row.
#[must_use]
pub fn older_tags(account: &AccountName, digest: &Digest) -> Key {
    Key::new(Keyspace::ImageTags).text(&account.0).fixed(digest.as_bytes())
}

/// Overflow tag counters of all images in an account.
#[must_use]
pub fn older_tag_counts(account: &AccountName) -> Key {
    counter("image_tags", account)
}

/// Overflow tag counter of one image.
#[must_use]
pub fn older_tag_count(account: &AccountName, digest: &Digest) -> Key {
    older_tag_counts(account).fixed(digest.as_bytes())
}

#[must_use]
pub fn job(id: JobId) -> Key {
    Key::new(Keyspace::Jobs).number(id.0)
}

/// Index: waiting jobs of a kind.
#[must_use]
pub fn jobs_ready(kind: JobKind) -> Key {
    Key::new(Keyspace::JobsReady).byte(kind.key_byte())
}

/// Index: one waiting job.
#[must_use]
pub fn job_ready(job: &Job) -> Key {
    jobs_ready(job.task.kind())
        .byte(job.priority.key_byte())
        .signed(job.not_before.0)
        .number(job.id.0)
}

/// Index: an account's due jobs in a priority class, first come, first served.
#[must_use]
pub fn jobs_queued(kind: JobKind, class: Priority, account: &AccountName) -> Key {
    Key::new(Keyspace::JobsQueued).byte(kind.key_byte()).byte(class.key_byte()).text(&account.0)
}

/// Index: one due job.
#[must_use]
pub fn job_queued(job: &Job) -> Key {
    jobs_queued(job.task.kind(), job.priority, &job.account)
        .signed(job.not_before.0)
        .number(job.id.0)
}

/// Index: jobs of a kind that are not yet due.
#[must_use]
pub fn jobs_delayed(kind: JobKind) -> Key {
    Key::new(Keyspace::JobsDelayed).byte(kind.key_byte())
}

/// Index: one job that is not yet due.
#[must_use]
pub fn job_delayed(job: &Job) -> Key {
    jobs_delayed(job.task.kind()).signed(job.not_before.0).number(job.id.0)
}

/// An account's share of the workers for a job kind.
#[must_use]
pub fn job_share(kind: JobKind, account: &AccountName) -> Key {
    Key::new(Keyspace::JobShares).byte(kind.key_byte()).text(&account.0)
}

/// Index: accounts with due jobs in a priority class, in the order in which they are served.
#[must_use]
pub fn jobs_by_share(kind: JobKind, class: Priority) -> Key {
    Key::new(Keyspace::JobsByShare).byte(kind.key_byte()).byte(class.key_byte())
}

/// Index: one account with due jobs in a priority class.
#[must_use]
pub fn job_by_share(kind: JobKind, class: Priority, share: Share, account: &AccountName) -> Key {
    jobs_by_share(kind, class).number(share.running).number(share.served).text(&account.0)
}

/// Index: jobs of an account.
#[must_use]
pub fn jobs_of_account(account: &AccountName) -> Key {
    Key::new(Keyspace::JobsByAccount).text(&account.0)
}

/// Counter of the jobs of a kind that the scheduler has chosen.
#[must_use]
pub fn job_turns(kind: JobKind) -> Key {
    Key::new(Keyspace::Counters).text("job_turns").byte(kind.key_byte())
}

/// Index: one leased job.
#[must_use]
pub fn job_leased(until: Timestamp, id: JobId) -> Key {
    Key::new(Keyspace::JobsLeased).signed(until.0).number(id.0)
}

/// Index: jobs of an image.
#[must_use]
pub fn jobs_of_image(account: &AccountName, digest: &Digest) -> Key {
    Key::new(Keyspace::JobsByImage).text(&account.0).fixed(digest.as_bytes())
}

/// Index: one finished job.
#[must_use]
pub fn job_ended(at: Timestamp, id: JobId) -> Key {
    Key::new(Keyspace::JobsEnded).signed(at.0).number(id.0)
}

#[must_use]
pub fn policies(account: &AccountName) -> Key {
    Key::new(Keyspace::Policies).text(&account.0)
}

#[must_use]
pub fn policy(account: &AccountName, id: &str) -> Key {
    policies(account).text(id)
}

/// The ID of an account's active policy.
#[must_use]
pub fn policy_active(account: &AccountName) -> Key {
    Key::new(Keyspace::PolicyActive).text(&account.0)
}

#[must_use]
pub fn evaluations_of(account: &AccountName, digest: &Digest) -> Key {
    Key::new(Keyspace::Evaluations).text(&account.0).fixed(digest.as_bytes())
}

/// Evaluations of an image under a tag and a policy, newest first.
#[must_use]
pub fn evaluations(account: &AccountName, digest: &Digest, tag: &str, policy: &str) -> Key {
    evaluations_of(account, digest).text(tag).text(policy)
}

/// Events of an account, newest first.
#[must_use]
pub fn events(account: &AccountName) -> Key {
    Key::new(Keyspace::Events).text(&account.0)
}

#[must_use]
pub fn feeds() -> Key {
    Key::new(Keyspace::Feeds)
}

/// Settings of all feed drivers.
#[must_use]
pub fn drivers() -> Key {
    Key::new(Keyspace::FeedDrivers)
}

/// Settings of a feed driver.
#[must_use]
pub fn driver(name: &str) -> Key {
    drivers().text(name)
}

/// Sync results of all feed drivers.
#[must_use]
pub fn driver_reports() -> Key {
    Key::new(Keyspace::FeedReports)
}

/// Sync result of a feed driver.
#[must_use]
pub fn driver_report(name: &str) -> Key {
    driver_reports().text(name)
}

/// The hold that prevents new generations from being activated.
#[must_use]
pub fn feed_hold() -> Key {
    Key::new(Keyspace::FeedHold)
}

#[must_use]
pub fn vex_documents(account: &AccountName) -> Key {
    Key::new(Keyspace::VexDocuments).text(&account.0)
}

#[must_use]
pub fn vex_document(account: &AccountName, name: &str) -> Key {
    vex_documents(account).text(name)
}

#[must_use]
pub fn exceptions(account: &AccountName) -> Key {
    Key::new(Keyspace::Exceptions).text(&account.0)
}

#[must_use]
pub fn exception(account: &AccountName, id: &str) -> Key {
    exceptions(account).text(id)
}

#[must_use]
pub fn scan(account: &AccountName, digest: &Digest) -> Key {
    Key::new(Keyspace::Scans).text(&account.0).fixed(digest.as_bytes())
}

#[must_use]
pub fn webhooks(account: &AccountName) -> Key {
    Key::new(Keyspace::Webhooks).text(&account.0)
}

#[must_use]
pub fn webhook(account: &AccountName, name: &str) -> Key {
    webhooks(account).text(name)
}

/// All inventories of an account.
#[must_use]
pub fn inventories(account: &AccountName) -> Key {
    Key::new(Keyspace::Inventories).text(&account.0)
}

/// The inventories of a cluster.
#[must_use]
pub fn inventories_of(account: &AccountName, runtime: Runtime, cluster: &str) -> Key {
    inventories(account).text(runtime.as_str()).text(cluster)
}

/// The inventory of one namespace of a cluster.
#[must_use]
pub fn inventory(account: &AccountName, runtime: Runtime, cluster: &str, namespace: &str) -> Key {
    inventories_of(account, runtime, cluster).text(namespace)
}

#[must_use]
pub fn integrations(account: &AccountName) -> Key {
    Key::new(Keyspace::Integrations).text(&account.0)
}

#[must_use]
pub fn integration(account: &AccountName, uuid: &str) -> Key {
    integrations(account).text(uuid)
}

/// A per-account counter.
#[must_use]
pub fn counter(name: &str, account: &AccountName) -> Key {
    Key::new(Keyspace::Counters).text(name).text(&account.0)
}
