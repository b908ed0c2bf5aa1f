//! Collects the per-node and cluster-wide files of a support bundle.

use super::Files;
use super::redact::redact;
use crate::system::diagnosis::Finding;
use crate::system::{logging, status, support};
use crate::{Context, blocking};
use kedge_cluster::status::NodeStatus;
use serde_json::{Value, json};
use std::fmt::Write as _;

/// The number of most recent failed jobs in a bundle.
const FAILED_JOBS_MAX: usize = 200;

fn pretty(value: &Value) -> String {
    serde_json::to_string_pretty(value).unwrap_or_default()
}

fn node_json(node: &NodeStatus) -> Value {
    json!({
        "id": node.id.to_string(), "name": node.name, "address": node.address, "api_url": node.api_url,
        "role": node.role.as_str(), "state": format!("{:?}", node.state), "reachable": node.reachable,
        "silent_ms": node.silent_ms, "leader": node.is_leader, "lag_entries": node.lag_entries,
        "store_bytes": node.store_bytes, "jobs": node.jobs_count, "uptime_ms": node.uptime_ms,
        "version": node.version, "level": node.level, "clock_skew_ms": node.clock_skew_ms,
        "certificate_expires_ms": node.certificate_expires_ms, "problems": node.problems,
    })
}

/// Describes the host. Values that the operating system does not provide are empty.
fn describe_host() -> String {
    let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
    let lines =
        |path: &str, count: usize| read(path).lines().take(count).collect::<Vec<_>>().join("\n");
    let cpus = std::thread::available_parallelism().map_or(0, std::num::NonZero::get);
    format!(
        "{}\nCPUs {cpus}\nload {}\n{}\n{}\n",
        read("/proc/version").trim(),
        read("/proc/loadavg").trim(),
        lines("/proc/meminfo", 5),
        lines("/etc/os-release", 4)
    )
}

pub(super) async fn node_files(cx: &Context) -> Files {
    let mut status = String::new();
    let _ = writeln!(status, "node {}, kedge {}", cx.system().node(), env!("CARGO_PKG_VERSION"));
    for check in status::write_readiness(cx) {
        let mark = if check.ok { "ok " } else { "BAD" };
        let _ = writeln!(status, "{mark} {} {}", check.name, check.text);
    }
    let _ = writeln!(status, "\n{:?}\n", status::consensus(cx));
    for task in cx.system().tasks().status().into_iter().filter(|task| task.is_here) {
        let _ = writeln!(status, "task {}: {:?}", task.name, task.last);
    }
    for actor in cx.system().tree().status().iter().filter(|actor| actor.last_error.is_some()) {
        let _ = writeln!(status, "{actor:?}");
    }
    let _ = writeln!(status, "\n{}", describe_host());
    let metrics = support::metrics_text(cx).await;
    let files = [
        ("status.txt", status),
        ("settings.toml", cx.options().settings.clone()),
        ("metrics.txt", metrics),
        ("log.txt", logging::newest()),
    ];
    let redacted = blocking(move || {
        files.into_iter().map(|(name, text)| (name.to_owned(), redact(&text))).collect()
    });
    redacted.await.unwrap_or_default()
}

/// Returns this node's view of the cluster-wide state. A failed read puts its error in the file.
pub(super) fn shared_files(cx: &Context, findings: &[Finding]) -> Files {
    let status = cx.handle().cluster_status();
    let cluster = json!({
        "cluster": status.cluster.to_string(), "asked": status.node.to_string(),
        "leader": status.leader.map(|node| node.to_string()), "term": status.term,
        "level": status.level, "level_available": status.level_available,
        "voters": status.voters_count, "quorum": status.quorum,
        "voters_reachable": status.voters_reachable_count, "problems": status.problems,
        "nodes": status.nodes.iter().map(node_json).collect::<Vec<_>>(),
    });
    let feeds = match cx.handle().read(kedge_state::driver::reports) {
        Ok(reports) => json!(reports.iter().map(|report| json!({
            "feed": report.name, "records": report.record_count, "last_success": report.last_success,
            "last_attempt": report.last_attempt, "failures": report.failure_count, "error": report.error,
        })).collect::<Vec<_>>()),
        Err(error) => json!({ "error": error.to_string() }),
    };
    let jobs = match cx.handle().read(kedge_state::job::list) {
        Ok(mut jobs) => {
            jobs.retain(|job| job.failure.is_some());
            let newest = jobs.iter().rev().take(FAILED_JOBS_MAX);
            json!(newest.map(|job| json!({
                "job": job.id.to_string(), "kind": job.task.kind().as_str(), "state": job.state.as_str(),
                "attempts": job.attempts, "failure": job.failure.as_ref().map(|it| format!("{it:?}")),
            })).collect::<Vec<_>>())
        }
        Err(error) => json!({ "error": error.to_string() }),
    };
    let findings = findings.iter().map(|finding| {
        json!({
            "level": finding.level.as_str(), "check": finding.check,
            "message": finding.message, "advice": finding.advice,
        })
    });
    let files = [
        ("cluster.json", cluster),
        ("doctor.json", json!(findings.collect::<Vec<_>>())),
        ("feeds.json", feeds),
        ("failed-jobs.json", jobs),
    ];
    files.into_iter().map(|(name, value)| (name.to_owned(), redact(&pretty(&value)))).collect()
}
