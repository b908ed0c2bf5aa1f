//! Validates `log.filter` before startup. `EnvFilter` treats a misspelled level as a target name
//! and then logs nothing.
//!
//! Format:
//! <https://docs.rs/tracing-subscriber/latest/tracing_subscriber/filter/struct.EnvFilter.html>.

use crate::environment::nearest;
use tracing_subscriber::EnvFilter;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Valid log targets: every workspace crate that logs, and the libraries that log or that users
/// commonly silence.
const TARGETS: [&str; 28] = [
    "kedge",
    "kedge_actors",
    "kedge_app",
    "kedge_cluster",
    "kedge_fetch",
    "kedge_offsite",
    "kedge_peer",
    "kedge_registry",
    "kedge_rest",
    "kedge_state",
    "kedge_storage",
    "kedge_web",
    "axum",
    "h2",
    "hyper",
    "hyper_util",
    "mio",
    "openraft",
    "ractor",
    "reqwest",
    "rustls",
    "sled",
    "tarpc",
    "tokio",
    "tokio_util",
    "tower",
    "tower_http",
    "want",
];

/// An error message and a hint.
pub(crate) type Fault = (String, String);

/// Rejects a filter with an unknown level or target.
pub(crate) fn check(filter: &str) -> Result<(), Fault> {
    for directive in filter.split(',').map(str::trim).filter(|directive| !directive.is_empty()) {
        let (part, level) = parts(directive);
        if let Some(level) = level
            && !is_level(level)
        {
            return Err((format!("'{level}' is not a log level"), levels_or(near(level, &LEVELS))));
        }
        if !part.is_empty() && !can_log(part) {
            let names = LEVELS.iter().chain(&TARGETS).copied().collect::<Vec<_>>();
            let what = match level {
                None => format!("'{part}' is neither a log level nor a log target"),
                Some(_) => format!("'{part}' is not a log target"),
            };
            let known = near(part, &names).unwrap_or_else(|| {
                "use a level (info) or TARGET=LEVEL (kedge_actors=debug,info)".to_owned()
            });
            return Err((what, known));
        }
    }
    let fault =
        |fault: tracing_subscriber::filter::ParseError| (fault.to_string(), levels_or(None));
    EnvFilter::try_new(filter).map(drop).map_err(fault)
}

fn near(word: &str, names: &[&str]) -> Option<String> {
    nearest(word, names.iter().copied()).map(|near| format!("did you mean '{near}'?"))
}

fn levels_or(near: Option<String>) -> String {
    near.unwrap_or_else(|| format!("use one of {}", LEVELS.join(", ")))
}

/// Splits a directive such as `kedge_actors[job{id=5}]=debug` into its target and level. A lone
/// level name has an empty target.
fn parts(directive: &str) -> (&str, Option<&str>) {
    let (before, after) = match directive.split_once('[') {
        Some((part, rest)) => (part, rest.rsplit_once(']').map_or("", |(_, after)| after)),
        None => match directive.split_once('=') {
            Some((part, level)) => return (part.trim(), Some(level.trim())),
            None if is_level(directive) => return ("", Some(directive)),
            None => return (directive, None),
        },
    };
    (before, after.strip_prefix('='))
}

/// `EnvFilter` also accepts numbers and uppercase names.
fn is_level(word: &str) -> bool {
    LEVELS.iter().any(|level| level.eq_ignore_ascii_case(word))
        || matches!(word, "0" | "1" | "2" | "3" | "4" | "5")
}

/// `EnvFilter` matches prefixes, so `kedge` selects all workspace crates and `openraft::raft` one
/// module.
fn can_log(part: &str) -> bool {
    let name = part.split("::").next().unwrap_or_default();
    match part.contains("::") {
        true => TARGETS.contains(&name),
        false => TARGETS.iter().any(|known| known.starts_with(name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_levels_and_targets_are_accepted() {
        for good in [
            "",
            "info",
            "WARN",
            "kedge_actors=debug,info",
            "info,openraft=debug",
            "openraft::replication=warn, off",
            "kedge_actors[job{id=5}]=debug",
            "[request]=trace,info",
            "sled",
        ] {
            assert_eq!(check(good), Ok(()), "{good}");
        }
    }

    #[test]
    fn unknown_levels_and_targets_are_rejected_with_a_hint() {
        let refused = |filter: &str, what: &str, hint: &str| {
            let (found, advice) = check(filter).unwrap_err();
            assert!(found.contains(what) && advice.contains(hint), "{filter}: {found}; {advice}");
        };
        refused("inf", "'inf' is neither a log level nor a log target", "did you mean 'info'?");
        refused("verbose", "'verbose' is neither a log level", "kedge_actors=debug,info");
        refused("kedge=loud", "'loud' is not a log level", "use one of off, error, warn");
        refused("info,kedge=wran", "'wran' is not a log level", "did you mean 'warn'?");
        refused(
            "kedge_actor_s=debug",
            "'kedge_actor_s' is not a log target",
            "did you mean 'kedge_actors'?",
        );
        refused(
            "kedge-actors=debug",
            "'kedge-actors' is not a log target",
            "did you mean 'kedge_actors'?",
        );
        refused("nginx=debug", "'nginx' is not a log target", "TARGET=LEVEL");
    }

    /// A crate that starts logging must be added to `TARGETS`.
    #[test]
    fn every_part_that_logs_is_known() {
        let lock = std::fs::read_to_string(kedge_tidy::root().join("Cargo.lock")).unwrap();
        let name = |package: &str| package.split('"').nth(1).unwrap().replace('-', "_");
        let packages: Vec<(String, bool)> = lock
            .split("[[package]]")
            .skip(1)
            .map(|package| (name(package), package.contains("\n \"tracing\"")))
            .collect();

        // That crate has no code. It only selects the features of dependencies.
        for (name, logs) in packages.iter().filter(|(name, _)| name != "kedge_features") {
            let is_missing =
                *logs && name.starts_with("kedge") && !TARGETS.contains(&name.as_str());
            assert!(!is_missing, "{name} is not in TARGETS");
        }
        for part in TARGETS {
            assert!(packages.iter().any(|(name, _)| name == part), "{part} is no package any more");
        }
    }
}
