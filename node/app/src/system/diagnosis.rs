//! The checks of `doctor`, which find problems in the cluster and recommend fixes.
//!
//! Each check is a function of `Facts`, which are read once. It reports a message and advice for
//! each problem. `early` contains the checks for problems that have not caused an outage yet.

mod actors;
mod disk;
mod documents;
mod early;
mod growth;
mod policies;

use crate::Context;
use crate::access::keys::reach;
use crate::error::AppError;
use crate::identity::Identity;
use crate::system::feeds::availability::is_unclaimed;
use crate::system::status;
use crate::system::support::{self, NodeQuery, NodeResponse};
use crate::system::warnings;
use crate::system::warnings::Warnings;
use kedge_actors::backups::BackupStatus;
use kedge_actors::disk_growth::DiskGrowth;
use kedge_actors::feeds::age::{FEED_STALE_MS, FeedAge};
use kedge_actors::feeds::driver::FeedDriver;
use kedge_actors::feeds::statements::FeedStatements;
use kedge_actors::runtime::fault::is_outage;
use kedge_api::kedge::actors::Actor;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_cluster::status::ClusterStatus;
use kedge_model::feed::DriverReport;
use kedge_model::job::{Job, JobKind, JobState};
use kedge_model::permission::Permission;
use kedge_model::tokens::JobId;
use kedge_state::{driver, feed, schedule};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// The maximum number of failing feeds in a message. `kedgectl feed list` shows all of them.
const LISTED_FEEDS_MAX: usize = 3;
/// The number of delayed analyses that are searched for an outage of a registry.
const DELAYED_JOBS_MAX: usize = 100;
/// Certificates are valid for 30 days and renew after 15.
const CERTIFICATE_LEFT_MS_MIN: i64 = 5 * DAY_MS;
const BACKUP_STATUS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    /// Users are blocked, or data may be lost.
    Fail,
    /// The cluster works, but is degraded or will fail soon.
    Warn,
    Ok,
}

impl Level {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Fail => "fail",
            Self::Warn => "warn",
            Self::Ok => "ok",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Finding {
    pub level: Level,
    pub check: &'static str,
    pub message: String,
    /// The recommended fix. Empty if no action is needed.
    pub advice: String,
}

impl Finding {
    pub(crate) fn new(
        level: Level,
        check: &'static str,
        message: impl Into<String>,
        advice: impl Into<String>,
    ) -> Self {
        Self { level, check, message: message.into(), advice: advice.into() }
    }
}

struct Facts {
    now: Timestamp,
    cluster: ClusterStatus,
    is_disk_low: bool,
    notice: String,
    is_drill: bool,
    has_data: bool,
    /// False while the data is only what an unfinished first sync has activated.
    has_synced: bool,
    /// The oldest feed that any image needs.
    oldest_feed: Result<Option<FeedAge>, String>,
    statements: Vec<FeedStatements>,
    failed_probes: Vec<String>,
    drivers: Vec<FeedDriver>,
    reports: Vec<DriverReport>,
    /// A feed sync that is overdue because no node has started it.
    unclaimed_sync: Option<JobId>,
    parked_count: u64,
    /// Some of the analyses that wait for a retry.
    delayed: Vec<Job>,
    actors: Vec<NodeResponse<Vec<Actor>>>,
    backups: Result<BackupStatus, String>,
    warnings: Arc<Warnings>,
    /// Expiry of the REST API certificate of each reachable node, in milliseconds since 1970.
    api_certificates: Vec<NodeResponse<Option<i64>>>,
    disks: Vec<NodeResponse<DiskGrowth>>,
}

/// Receives the level, message and advice of a finding.
type Report<'a> = &'a mut dyn FnMut(Level, String, &str);

type Check = (&'static str, fn(&Facts, Report<'_>));

/// Findings of the same level are listed in this order.
const CHECKS: [Check; 15] = [
    ("quorum", quorum),
    ("nodes", nodes),
    ("disk", disk::check),
    ("version", version),
    ("access", access),
    ("feeds", feeds),
    ("jobs", jobs),
    ("watches", early::watches),
    ("backups", backups),
    ("tasks", actors::failures),
    ("actors", actors::restarts),
    ("clock", early::clock),
    ("certificates", early::certificates),
    ("keys", early::keys),
    ("notifications", early::notifications),
];

fn run(facts: &Facts) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, check) in CHECKS {
        let before = findings.len();
        check(facts, &mut |level, message, advice| {
            findings.push(Finding::new(level, name, message, advice));
        });
        if findings.len() == before {
            findings.push(Finding::new(Level::Ok, name, "no problems found", ""));
        }
    }
    findings.sort_by_key(|finding| finding.level);
    findings
}

fn quorum(facts: &Facts, report: Report<'_>) {
    let cluster = &facts.cluster;
    let voters = format!(
        "{} of {} voters are reachable",
        cluster.voters_reachable_count, cluster.voters_count
    );
    match cluster.voters_to_spare() {
        None => {
            let advice = "start the missing nodes with their disks; if a majority is permanently lost, \
                 see docs/guides/lost-quorum.md";
            report(
                Level::Fail,
                format!("quorum is lost and writes are rejected: {voters}"),
                advice,
            );
        }
        Some(0) if cluster.voters_count > 1 => {
            let advice = "restart the missing node, or replace it: kedgectl cluster replace NODE";
            report(
                Level::Warn,
                format!("one more node failure would stop writes: {voters}"),
                advice,
            );
        }
        Some(_) => {}
    }

    if let Some(problem) = cluster.leader_problem() {
        report(Level::Warn, problem.to_owned(), "see kedgectl cluster status");
    }
}

fn nodes(facts: &Facts, report: Report<'_>) {
    for node in &facts.cluster.nodes {
        let name = format!("{} ({})", node.name, node.id);
        if !node.reachable {
            let advice = "start the node, at any address; if the machine is lost: kedgectl cluster \
                 replace NODE";
            report(Level::Warn, format!("{name} is not reachable"), advice);
            continue;
        }
        for problem in &node.problems {
            report(Level::Warn, format!("{name}: {problem}"), "check the node's log");
        }
        if let Some(problem) = node.clock_problem() {
            report(Level::Warn, problem, "synchronize the clocks of the nodes");
        }
        let left_ms = node.certificate_expires_ms.map(|end| end - facts.now.0);
        if left_ms.is_some_and(|left| left < CERTIFICATE_LEFT_MS_MIN) {
            let advice = "certificates renew automatically; search the node's log for 'certificate' and \
                 check its clock";
            report(Level::Warn, format!("the certificate of {name} expires soon"), advice);
        }
    }
}

fn version(facts: &Facts, report: Report<'_>) {
    let cluster = &facts.cluster;
    if cluster.level_available > cluster.level {
        let text = format!(
            "an upgrade is not finalized: the cluster has version {}, and all nodes support \
             version {}",
            cluster.level, cluster.level_available
        );
        report(
            Level::Warn,
            text,
            "after verifying the new release, run: kedgectl cluster finalize",
        );
    }
    let mut versions: Vec<&str> = cluster
        .nodes
        .iter()
        .map(|node| node.version.as_str())
        .filter(|it| !it.is_empty())
        .collect();
    versions.sort_unstable();
    versions.dedup();
    if versions.len() > 1 {
        let text = format!("the nodes run different kedge versions: {}", versions.join(", "));
        report(Level::Warn, text, "upgrade the remaining nodes");
    }
}

fn access(facts: &Facts, report: Report<'_>) {
    if !facts.notice.is_empty() {
        let advice = match facts.is_drill {
            true => "for a production node, restore again without --drill",
            false => {
                "set tls.certificate_file and tls.key_file, or tls.self_signed, in the \
                 configuration file"
            }
        };
        report(Level::Warn, facts.notice.clone(), advice);
    }
}

fn feeds(facts: &Facts, report: Report<'_>) {
    let offline = "kedgectl feed sync; without internet access, see docs/guides/air-gap.md";
    if !facts.has_data {
        let text = "there is no vulnerability data, so no image can be checked".to_owned();
        return report(Level::Fail, text, offline);
    }
    if !facts.has_synced {
        let text = "the first feed sync has not finished, so findings are incomplete".to_owned();
        report(
            Level::Warn,
            text,
            "follow it with 'kedgectl feed status', or run 'kedgectl feed sync'",
        );
    }

    match &facts.oldest_feed {
        Ok(Some(FeedAge { feed, scope, fetched, is_stale: true, expires_at })) => {
            let days = facts.now.days_since(*fetched);
            let mut text =
                format!("vulnerability data for {scope} is {days} days old (feed {feed})");
            text.extend(expires_at.map(|at| format!(", and is a gap in gates from {at}")));
            report(Level::Warn, text, offline);
        }
        Ok(_) => {}
        Err(error) => {
            report(
                Level::Warn,
                format!("the age of the vulnerability data is unknown: {error}"),
                offline,
            );
        }
    }

    for FeedStatements { feed, warning, .. } in &facts.statements {
        let Some(warning) = warning else { continue };
        let advice = "the feed's format may have changed, so findings may be missing: check for a \
                      newer kedge release, and see the counts in 'kedgectl feed status'";
        report(Level::Warn, format!("feed {feed}: {warning}"), advice);
    }

    for failure in &facts.failed_probes {
        let advice = "the feed gives a wrong result for a known case, so other results may be \
                      wrong too: check for a newer kedge release, and see \
                      docs/reference/feed-probes.md";
        report(Level::Warn, failure.clone(), advice);
    }

    let mut old = Vec::new();
    for driver in facts.drivers.iter().filter(|driver| driver.enabled) {
        let sync = facts.reports.iter().find(|sync| sync.name == driver.name);
        let Some(sync) = sync.filter(|sync| !sync.error.is_empty()) else { continue };
        let success = sync.last_success.unwrap_or_default();
        if facts.now.0 - success.0 > FEED_STALE_MS {
            old.push(format!("{} ({})", driver.name, sync.error));
        }
    }
    if !old.is_empty() {
        let more = old.len().saturating_sub(LISTED_FEEDS_MAX);
        old.truncate(LISTED_FEEDS_MAX);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        let text = format!(
            "these feeds are failing and have not synced in the last 3 days: {}{more}",
            old.join(", ")
        );
        report(Level::Warn, text, offline);
    }
}

fn jobs(facts: &Facts, report: Report<'_>) {
    if facts.parked_count > 0 {
        let text = format!("permanently failed jobs: {}", facts.parked_count);
        report(
            Level::Warn,
            text,
            "see the causes with 'kedgectl job list --state parked', then run 'kedgectl job \
             retry ID'",
        );
    }

    if let Some(id) = facts.unclaimed_sync {
        let text = format!("no node has started feed sync job {id}");
        let advice = "start a node with work.feeds.sync = true; if all nodes are offline, set \
             work.feeds.interval_hours = 0 and run 'kedgectl job cancel ID'";
        report(Level::Warn, text, advice);
    }

    let mut failures = facts.delayed.iter().filter_map(|job| job.failure.as_ref());
    if let Some(outage) = failures.find(|failure| is_outage(&failure.code)) {
        let text = format!("analyses are waiting for a registry: {}", outage.message);
        let advice = "check the registry; 'kedgectl job list -o wide' shows the waiting jobs";
        report(Level::Warn, text, advice);
    }
}

fn backups(facts: &Facts, report: Report<'_>) {
    let destination = match &facts.backups {
        Ok(destination) => destination,
        Err(error) => {
            let text = format!("the backup destination is unavailable: {error}");
            return report(Level::Fail, text, "check work.backups in the configuration file");
        }
    };
    if destination.to.is_empty() {
        let text = "scheduled backups are not configured".to_owned();
        return report(Level::Warn, text, "set work.backups.to and passphrase_file on all nodes");
    }
    let advice = "run 'kedgectl system backups run' and check the leader's log";
    if let Some((at, error)) = &destination.failure {
        report(Level::Fail, format!("a backup failed at {at}: {error}"), advice);
    }
    if let Some(orphan) = destination.kept.iter().rfind(|backup| backup.is_base_missing) {
        let level = if destination.kept.last() == Some(orphan) { Level::Fail } else { Level::Warn };
        let base = orphan.base.as_deref().unwrap_or_default();
        let text = format!("backup {} cannot be restored: its base {base} is missing", orphan.name);
        let advice = "copy the base back, or delete its incremental backups and run 'kedgectl \
             system backups run'";
        report(level, text, advice);
    }
    if let Some(newest) = destination.kept.last().filter(|backup| backup.is_incomplete) {
        let advice = "run 'kedgectl system repair', and then 'kedgectl system backups run'";
        report(Level::Fail, format!("the newest backup, {}, is incomplete", newest.name), advice);
    }
    // Allow two intervals, because a backup may be in progress.
    let late_ms = 2 * i64::from(destination.interval_minutes) * 60_000;
    // Ignore backups with a future timestamp, which come from a clock that was ahead.
    match destination.kept.iter().rfind(|backup| backup.at <= facts.now) {
        Some(newest) if facts.now.0 - newest.at.0 > late_ms => {
            report(Level::Fail, format!("the newest backup is from {}", newest.at), advice);
        }
        Some(_) => {}
        None => {
            report(Level::Warn, format!("there is no backup in {} yet", destination.to), advice)
        }
    }
}

/// Queries only the reachable nodes, because the `nodes` check reports the others.
async fn query_reachable<T: DeserializeOwned>(
    cx: &Context,
    query: &NodeQuery,
) -> Vec<NodeResponse<T>> {
    let (local_id, nodes) = (cx.system().node(), cx.handle().cluster_status().nodes);
    let reachable = nodes.iter().filter(|node| node.reachable || node.id == local_id);
    let queries: Vec<_> =
        reachable.map(|node| support::query_nodes(cx, query, Some(node.id))).collect();
    futures::future::join_all(queries).await.into_iter().flatten().collect()
}

/// Runs all checks and returns the findings, most severe first. A check that passes has at
/// least one `Ok` finding.
pub(crate) async fn diagnose(cx: &Context, caller: &Identity) -> Result<Vec<Finding>, AppError> {
    cx.allow_system(caller, Permission::GetClusterStatus)?;
    let statistics = status::statistics(cx).await?;
    let parked = statistics.jobs.iter().filter(|(_, state, _)| *state == JobState::Parked);
    let backups = tokio::time::timeout(BACKUP_STATUS_TIMEOUT, cx.system().backups().status());
    let backups = match backups.await {
        Ok(destination) => destination.map_err(|fault| fault.message),
        Err(_) => Err(format!("timed out after {} s", BACKUP_STATUS_TIMEOUT.as_secs())),
    };
    let now = cx.system().now();
    let growth = cx.read_blocking(move |handle| growth::check(handle, now)).await?;
    let open_sync = cx.handle().read(feed::open_sync)?;
    let facts = Facts {
        now,
        cluster: cx.handle().cluster_status(),
        is_disk_low: status::is_disk_low(cx),
        notice: cx.options().notice.clone(),
        is_drill: cx.handle().is_drill(),
        has_data: cx.handle().read(feed::state)?.active.is_some(),
        has_synced: super::generations::has_synced_feeds(cx)?,
        oldest_feed: cx.system().estate().oldest_feed(None).await.map_err(|it| it.message),
        // `oldest_feed` reports an unreadable generation.
        statements: cx.system().feeds().statements().await.unwrap_or_default(),
        failed_probes: cx.system().feeds().failed_probes().await.unwrap_or_default(),
        drivers: cx.system().feeds().drivers()?,
        reports: cx.handle().read(driver::reports)?,
        unclaimed_sync: open_sync.filter(|sync| is_unclaimed(sync, now)).map(|sync| sync.id),
        parked_count: parked.map(|(_, _, count)| count).sum(),
        delayed: cx
            .handle()
            .read(|view| schedule::delayed(view, JobKind::Analyze, DELAYED_JOBS_MAX))?,
        actors: query_reachable(cx, &NodeQuery::Actors).await,
        backups,
        warnings: warnings::load(cx, false).await?,
        api_certificates: query_reachable(cx, &NodeQuery::ApiCertificate).await,
        disks: query_reachable(cx, &NodeQuery::DiskGrowth).await,
    };
    let mut findings = run(&facts);
    findings.push(reach::check_integration_keys(cx)?);
    findings.extend(reach::check_policy_access(cx)?);
    findings.extend(crate::findings::waivers::approval::check_vex_exemption(cx)?);
    findings.extend(super::workers::check(cx)?);
    findings.extend(documents::check(cx).await);
    findings.extend(policies::check(cx).await?);
    findings.extend(crate::runtime::inventory::clusters::check(cx).await);
    findings.extend(growth);
    if let Some(warning) = check_shared_copy(cx).await? {
        findings.retain(|it| it.check != warning.check || it.level != Level::Ok);
        findings.push(warning);
    }
    findings.sort_by_key(|finding| finding.level);
    Ok(findings)
}

async fn check_shared_copy(cx: &Context) -> Result<Option<Finding>, AppError> {
    let reason = cx.system().feeds().fallback_reason().await?;

    let advice = "syncs use the public sources instead: check work.feeds.from and the job that runs \
                  'kedgectl db publish'";
    Ok(reason.map(|reason| Finding::new(Level::Warn, "feeds", reason, advice)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_actors::backups::StoredBackup;
    use kedge_artifact::time::HOUR_MS;
    use kedge_cluster::{ClusterId, NodeId};

    fn healthy() -> Facts {
        let now = Timestamp(100 * DAY_MS);
        let cluster = ClusterStatus {
            cluster: ClusterId([1; 16]),
            node: NodeId(1),
            leader: Some(NodeId(1)),
            term: 1,
            level: 8,
            level_available: 8,
            voters_count: 3,
            quorum: 2,
            voters_reachable_count: 3,
            nodes: Vec::new(),
            problems: Vec::new(),
        };
        let at = Timestamp(now.0 - HOUR_MS);
        let newest = StoredBackup { name: "a".to_owned(), at, ..StoredBackup::default() };
        let backups = BackupStatus {
            to: "/b".to_owned(),
            interval_minutes: 60,
            kept: vec![newest],
            failure: None,
        };
        Facts {
            now,
            cluster,
            is_disk_low: false,
            notice: String::new(),
            is_drill: false,
            has_data: true,
            has_synced: true,
            oldest_feed: Ok(None),
            statements: Vec::new(),
            failed_probes: Vec::new(),
            drivers: Vec::new(),
            reports: Vec::new(),
            unclaimed_sync: None,
            parked_count: 0,
            delayed: Vec::new(),
            actors: Vec::new(),
            backups: Ok(backups),
            warnings: Arc::default(),
            api_certificates: Vec::new(),
            disks: Vec::new(),
        }
    }

    pub(super) fn most_severe(change: impl FnOnce(&mut Facts)) -> Finding {
        let mut facts = healthy();
        change(&mut facts);
        run(&facts).remove(0)
    }

    #[test]
    fn a_healthy_cluster_has_one_finding_per_check() {
        let findings = run(&healthy());
        assert_eq!(findings.len(), CHECKS.len());
        assert!(findings.iter().all(|finding| finding.level == Level::Ok), "{findings:?}");
    }

    #[test]
    fn a_failed_probe_is_a_warning() {
        let failure = "feed kev: CVE-2021-44228 is not listed";
        let finding = most_severe(|facts| facts.failed_probes.push(failure.to_owned()));

        assert_eq!(finding.level, Level::Warn);
        assert_eq!(finding.message, failure);
    }

    #[test]
    fn the_most_severe_finding_comes_first_and_has_advice() {
        let check = |found: Finding, level: Level, check: &str, text: &str| {
            assert_eq!((found.level, found.check), (level, check), "{found:?}");
            assert!(found.message.contains(text) && !found.advice.is_empty(), "{found:?}");
        };
        let found = most_severe(|facts| {
            facts.cluster.voters_reachable_count = 1;
            facts.parked_count = 2;
        });
        check(found, Level::Fail, "quorum", "1 of 3 voters");
        let found = most_severe(|facts| facts.cluster.voters_reachable_count = 2);
        check(found, Level::Warn, "quorum", "one more node failure");
        check(most_severe(|facts| facts.is_disk_low = true), Level::Fail, "disk", "nearly full");
        check(
            most_severe(|facts| facts.has_data = false),
            Level::Fail,
            "feeds",
            "no vulnerability data",
        );
        let (feed, scope, fetched) = ("osv".to_owned(), "npm".to_owned(), Timestamp(90 * DAY_MS));
        let stale = Ok(Some(FeedAge { feed, scope, fetched, is_stale: true, expires_at: None }));
        check(
            most_severe(|facts| facts.oldest_feed = stale),
            Level::Warn,
            "feeds",
            "npm is 10 days old",
        );
        check(most_severe(|facts| facts.parked_count = 2), Level::Warn, "jobs", "failed jobs: 2");
        let found = most_severe(|facts| facts.unclaimed_sync = Some(JobId(7)));
        check(found, Level::Warn, "jobs", "no node has started feed sync job");
        let found = most_severe(|facts| facts.cluster.leader = None);
        check(found, Level::Warn, "quorum", "there is no leader");
        check(most_severe(|facts| facts.cluster.level = 7), Level::Warn, "version", "version 7");
        check(
            most_severe(|facts| facts.now.0 += 3 * HOUR_MS),
            Level::Fail,
            "backups",
            "newest backup",
        );
        let found = most_severe(|facts| facts.backups = Err("403".to_owned()));
        check(found, Level::Fail, "backups", "403");
        let found = most_severe(|facts| facts.backups.as_mut().unwrap().to.clear());
        check(found, Level::Warn, "backups", "backups are not configured");
    }
}
