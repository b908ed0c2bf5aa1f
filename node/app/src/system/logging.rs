//! Changes the log filter at run time and provides the most recent log lines.
//!
//! The log belongs to the process, not to a node in the process. Its control is therefore a global,
//! which the program sets when it initializes logging.

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::identity::Identity;
use crate::system::cluster;
use crate::system::support;
use crate::system::support::{NodeQuery, NodeResponse};
use kedge_model::permission::Permission;
use kedge_model::tokens::NodeId;
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The maximum duration of a temporary filter. A filter without a duration lasts until a restart.
const MINUTES_MAX: u32 = 7 * 24 * 60;

/// Controls the log of this process.
pub trait LogControl: Send + Sync + 'static {
    /// Returns the active filter.
    fn filter(&self) -> String;
    /// Replaces the filter. `None` restores the configured filter.
    ///
    /// # Errors
    /// Returns a message with the cause and the fix if the filter is invalid.
    fn set(&self, filter: Option<&str>) -> Result<(), String>;
    /// Returns the most recent log lines, unmodified.
    fn newest(&self) -> String;
}

static CONTROL: OnceLock<Box<dyn LogControl>> = OnceLock::new();
/// Counts filter changes, so that the expiry of an earlier change does not undo a later change.
static CHANGES: AtomicU64 = AtomicU64::new(0);

/// Installs the log control. Only the first call has an effect.
pub fn set_control(control: Box<dyn LogControl>) {
    let _ = CONTROL.set(control);
}

/// Returns the most recent log lines, or an empty string if the process retains none.
pub(crate) fn newest() -> String {
    CONTROL.get().map(|control| control.newest()).unwrap_or_default()
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogFilter {
    /// The active filter. Empty if the node has no log control.
    pub filter: String,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogChange {
    /// A level, or directives such as `kedge_actors=debug,info`. `None` restores the configured
    /// filter.
    pub filter: Option<String>,
    /// The time until the configured filter is restored. With 0, the change lasts until a restart.
    pub minutes: u32,
}

impl LogChange {
    /// Returns the subject of the audit record.
    fn describe(&self, node: Option<NodeId>) -> String {
        let nodes = node.map_or("all nodes".to_owned(), |node| node.to_string());
        match (&self.filter, self.minutes) {
            (None, _) => format!("{nodes}: log filter reset"),
            (Some(filter), 0) => format!("{nodes}: log filter {filter}"),
            (Some(filter), minutes) => format!("{nodes}, {minutes} min: log filter {filter}"),
        }
    }
}

pub(crate) fn current() -> LogFilter {
    LogFilter { filter: CONTROL.get().map(|control| control.filter()).unwrap_or_default() }
}

/// Changes the filter of this process.
pub(crate) fn apply(change: &LogChange) -> Result<LogFilter, String> {
    let control = CONTROL.get().ok_or("the log filter of this process cannot be changed")?;
    control.set(change.filter.as_deref())?;
    let number = CHANGES.fetch_add(1, Ordering::Relaxed) + 1;
    tracing::info!(filter = control.filter(), minutes = change.minutes, "log filter changed");
    if change.filter.is_some() && change.minutes > 0 {
        let duration = Duration::from_secs(60 * u64::from(change.minutes));
        kedge_task::spawn(async move {
            tokio::time::sleep(duration).await;
            if CHANGES.load(Ordering::Relaxed) == number && control.set(None).is_ok() {
                tracing::info!(
                    filter = control.filter(),
                    "log filter reset to the configured value"
                );
            }
        });
    }
    Ok(current())
}

/// Converts a service and a level of the Anchore API to a filter, or to `None` for the configured
/// filter. kedge is a single process, so each service maps to a set of log targets.
pub(crate) fn service_filter(service: &str, level: &str) -> Result<Option<String>, AppError> {
    let targets: &[&str] = match service {
        "all" => &[],
        "api" => &["kedge_rest", "kedge_app", "kedge_web"],
        "analyzer" => &["kedge_actors::images", "kedge_registry"],
        "policy_engine" => &["kedge_actors::checks", "kedge_actors::feeds", "kedge_fetch"],
        "catalog" => &["kedge_cluster", "kedge_state", "kedge_storage"],
        "simplequeue" => &["kedge_actors::runtime"],
        "notifications" | "reports" | "reports_worker" => &["kedge_actors"],
        _ => return Err(AppError::invalid(format!("service_name: unknown service '{service}'"))),
    };
    let level = match level {
        "default" => return Ok(None),
        "warning" => "warn",
        "critical" => "error",
        "trace" | "debug" | "info" | "error" => level,
        _ => return Err(AppError::invalid(format!("logging_level: unknown level '{level}'"))),
    };
    if targets.is_empty() {
        return Ok(Some(level.to_owned()));
    }
    let directives: Vec<String> =
        targets.iter().map(|target| format!("{target}={level}")).collect();
    Ok(Some(format!("{},info", directives.join(","))))
}

/// Changes the filter of one node, given by ID or name, or of all nodes.
pub(crate) async fn set_log_filter(
    cx: &Context,
    caller: &Identity,
    node: Option<&str>,
    change: LogChange,
) -> Result<Vec<NodeResponse<LogFilter>>, AppError> {
    cx.allow_system(caller, Permission::UpdateLoggingLevel)?;
    if change.minutes > MINUTES_MAX {
        let text = format!("minutes must be at most {MINUTES_MAX}");
        return Err(AppError::invalid(text));
    }
    let node = node.map(|name| cluster::find_node(cx, name)).transpose()?.map(|node| node.id);
    let subject = change.describe(node);
    let responses = support::query_nodes(cx, &NodeQuery::SetLogFilter(change), node).await;
    // An invalid filter fails on every node.
    match responses.iter().all(|response| response.result.is_err()) {
        true => {
            let first = responses.into_iter().find_map(|response| response.result.err());
            Err(AppError::invalid(first.unwrap_or_else(|| "no node responded".to_owned())))
        }
        false => {
            audit::record_action(cx, caller, &subject).await;
            Ok(responses)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn anchore_services_map_to_log_targets() {
        let filter = |service: &str, level: &str| service_filter(service, level).unwrap();
        assert_eq!(filter("all", "default"), None);
        assert_eq!(filter("all", "warning").as_deref(), Some("warn"));
        assert_eq!(
            filter("simplequeue", "critical").as_deref(),
            Some("kedge_actors::runtime=error,info")
        );
        for (service, level) in [("all", "loud"), ("nginx", "debug"), ("nginx", "default")] {
            assert!(service_filter(service, level).is_err(), "{service} {level}");
        }
    }
}
