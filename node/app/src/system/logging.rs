//! What the nodes write to their logs, while they run, and their newest lines.
//!
//! The log belongs to the process and not to a node in it, so its control is a global that the program sets
//! when it starts to log.

use crate::Context;
use crate::access::audit;
use crate::error::AppError;
use crate::identity::Identity;
use crate::system::cluster;
use crate::system::support;
use crate::system::support::{Answered, Question};
use kedge_model::permission::Permission;
use kedge_model::tokens::NodeId;
use serde::{Deserialize, Serialize};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Longest time for which another filter may be asked for; without a time it holds until the next start.
pub(crate) const MINUTES_MAX: u32 = 7 * 24 * 60;

/// The log of this process.
pub trait LogControl: Send + Sync + 'static {
    /// The filter in force.
    fn filter(&self) -> String;
    /// Puts another filter in force; `None` for that of the settings.
    ///
    /// # Errors
    /// What is wrong with it, and what to do.
    fn set(&self, filter: Option<&str>) -> Result<(), String>;
    /// The newest lines, as they were written.
    fn newest(&self) -> String;
}

static CONTROL: OnceLock<Box<dyn LogControl>> = OnceLock::new();
/// Counts changes, so that the end of an earlier one does not undo a later one.
static CHANGES: AtomicU64 = AtomicU64::new(0);

/// Lets the log be controlled. The first call counts.
pub fn set_control(control: Box<dyn LogControl>) {
    // Another one logs already, and its choice stands.
    let _ = CONTROL.set(control);
}

/// The newest lines of this process; empty when it keeps none.
pub(crate) fn newest() -> String {
    CONTROL.get().map(|control| control.newest()).unwrap_or_default()
}

/// The filter of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogFilter {
    /// In force; empty when the node does not tell.
    pub filter: String,
}

/// Another filter.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogChange {
    /// A level, or directives such as `kedge_actors=debug,info`; `None` for that of the settings.
    pub filter: Option<String>,
    /// After so many minutes the one of the settings is back; 0 for the next start.
    pub minutes: u32,
}

impl LogChange {
    /// The subject of the audit record.
    fn describe(&self, node: Option<NodeId>) -> String {
        let nodes = node.map_or("all nodes".to_owned(), |node| node.to_string());
        match (&self.filter, self.minutes) {
            (None, _) => format!("{nodes}: log filter reset"),
            (Some(filter), 0) => format!("{nodes}: log filter {filter}"),
            (Some(filter), minutes) => format!("{nodes}, {minutes} min: log filter {filter}"),
        }
    }
}

/// The filter in force here.
pub(crate) fn current() -> LogFilter {
    LogFilter { filter: CONTROL.get().map(|control| control.filter()).unwrap_or_default() }
}

/// Changes the filter here.
pub(crate) fn change(change: &LogChange) -> Result<LogFilter, String> {
    let control = CONTROL.get().ok_or("the log filter of this process cannot be changed")?;
    control.set(change.filter.as_deref())?;
    let number = CHANGES.fetch_add(1, Ordering::Relaxed) + 1;
    tracing::info!(filter = control.filter(), minutes = change.minutes, "log filter changed");
    if change.filter.is_some() && change.minutes > 0 {
        let pause = Duration::from_secs(60 * u64::from(change.minutes));
        kedge_task::spawn(async move {
            tokio::time::sleep(pause).await;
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

/// The filter that gives a service of the contract a level; `None` for the settings' own. All services are
/// parts of one program here.
///
/// # Errors
/// There is no such service or level.
pub(crate) fn filter_of_service(service: &str, level: &str) -> Result<Option<String>, AppError> {
    let parts: &[&str] = match service {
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
    if parts.is_empty() {
        return Ok(Some(level.to_owned()));
    }
    let directives: Vec<String> = parts.iter().map(|part| format!("{part}={level}")).collect();
    Ok(Some(format!("{},info", directives.join(","))))
}

/// What each node writes to its log, by node.
///
/// # Errors
/// 403.
pub(crate) async fn log_filters(
    cx: &Context,
    caller: &Identity,
) -> Result<Vec<Answered<LogFilter>>, AppError> {
    cx.allow_system(caller, Permission::UpdateLoggingLevel)?;
    Ok(support::ask(cx, &Question::LogFilter, None).await)
}

/// Changes what nodes write to their logs: all, or the one that is named by number or name.
///
/// # Errors
/// 400 for a filter that names what does not exist, 403, 404.
pub(crate) async fn set_log_filter(
    cx: &Context,
    caller: &Identity,
    node: Option<&str>,
    wanted: LogChange,
) -> Result<Vec<Answered<LogFilter>>, AppError> {
    cx.allow_system(caller, Permission::UpdateLoggingLevel)?;
    if wanted.minutes > MINUTES_MAX {
        let text = format!("minutes must be at most {MINUTES_MAX}");
        return Err(AppError::invalid(text));
    }
    let node = node.map(|name| cluster::existing_node(cx, name)).transpose()?.map(|node| node.id);
    let subject = wanted.describe(node);
    let answers = support::ask(cx, &Question::SetLogFilter(wanted), node).await;
    // A filter that is wrong is wrong everywhere.
    match answers.iter().all(|answer| answer.result.is_err()) {
        true => {
            let first = answers.into_iter().find_map(|answer| answer.result.err());
            Err(AppError::invalid(first.unwrap_or_else(|| "no node responded".to_owned())))
        }
        false => {
            audit::record_action(cx, caller, &subject).await;
            Ok(answers)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn services_of_the_contract_are_parts_of_the_program() {
        let filter = |service: &str, level: &str| filter_of_service(service, level).unwrap();
        assert_eq!(filter("all", "default"), None);
        assert_eq!(filter("all", "warning").as_deref(), Some("warn"));
        assert_eq!(
            filter("simplequeue", "critical").as_deref(),
            Some("kedge_actors::runtime=error,info")
        );
        for (service, level) in [("all", "loud"), ("nginx", "debug"), ("nginx", "default")] {
            assert!(filter_of_service(service, level).is_err(), "{service} {level}");
        }
    }
}
