//! Completes the command tree that clap derives: headings in the top-level help, examples for each
//! command, and synonyms of the common verbs.

use crate::cli::Cli;
use clap::builder::StyledStr;
use clap::{Arg, Command, CommandFactory};
use std::collections::HashMap;
use std::fmt::Write;
use std::sync::LazyLock;

/// The top-level commands by heading, in the order of the help.
pub(crate) const GROUPS: [(&str, &[&str]); 8] = [
    ("Scan without a server", &["scan", "fix", "sbom", "db", "explain", "verify", "attest"]),
    ("Connect to a node", &["login", "logout", "whoami", "context"]),
    (
        "Images and SBOMs",
        &[
            "asset",
            "image",
            "package",
            "registry",
            "repo",
            "source",
            "application",
            "relationship",
            "archive",
            "lifecycle",
        ],
    ),
    (
        "Vulnerabilities and policies",
        &[
            "finding",
            "waiver",
            "decision",
            "view",
            "team",
            "vuln",
            "policy",
            "signer",
            "alert",
            "exception",
            "annotation",
            "vex",
            "correction",
            "report",
            "feed",
        ],
    ),
    (
        "Workloads and integrations",
        &[
            "workload",
            "admission",
            "agent",
            "inventory",
            "integration",
            "notification",
            "subscription",
            "event",
        ],
    ),
    (
        "Access control",
        &["account", "user", "role", "group", "key", "trust", "sso", "session", "audit"],
    ),
    ("Operations", &["cluster", "system", "config", "migrate", "job", "doctor", "install"]),
    ("Other", &["version", "completion", "help"]),
];

/// The commands of the first help page. `kedgectl help commands` lists all.
const COMMON: [&str; 25] = [
    "scan",
    "fix",
    "sbom",
    "db",
    "login",
    "asset",
    "image",
    "package",
    "registry",
    "repo",
    "application",
    "finding",
    "waiver",
    "policy",
    "report",
    "feed",
    "workload",
    "admission",
    "notification",
    "user",
    "cluster",
    "system",
    "doctor",
    "install",
    "help",
];

/// Released commands that do what another command does. Only the reference lists them.
const SUPERSEDED: [(&str, &str); 10] = [
    ("decision approve", "waiver approve"),
    ("decision reject", "waiver reject"),
    ("exception delete", "waiver revoke"),
    ("exception list", "waiver list"),
    ("group add", "group user"),
    ("group grant", "group role"),
    ("group remove", "group user"),
    ("group revoke", "group role"),
    ("vuln export", "report run"),
    ("vuln images", "finding list"),
];

/// The IDs of the arguments in `scan -h`.
const COMMON_SCAN_ARGUMENTS: [&str; 9] = [
    "target",
    "output",
    "fail_on",
    "fail_on_kev",
    "severity",
    "only_fixed",
    "policy",
    "fix_plan",
    "platform",
];
const SCAN_SUMMARY: &str = "\
Examples:
  kedgectl scan alpine:3.20
  kedgectl scan registry.example.com/app:1 --fail-on high --only-fixed
  kedgectl scan dir:. --fail-on high --baseline auto  # fail only on what a pull request adds

For all options, run 'kedgectl scan --help'.";

/// Groups of verbs with the same meaning. A command named by the first verb gets the other verbs as
/// hidden aliases, unless a sibling command already uses them.
const SYNONYMS: [&[&str]; 7] = [
    &["add", "create"],
    &["get", "show"],
    &["delete", "remove", "rm", "del"],
    &["vuln", "vulns", "vulnerabilities"],
    &["check", "evaluate"],
    &["content", "contents"],
    &["ancestors", "ancestor"],
];

/// Maximum examples in the help of a command with subcommands: one for each of its first
/// subcommands.
const OVERVIEW_EXAMPLES: usize = 5;

/// Examples by command path, such as `image add`. The file has one `[path]` section per command.
static EXAMPLES: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    let sections = include_str!("examples.txt").trim_start_matches('[').split("\n\n[");
    let sections = sections.filter_map(|section| section.split_once("]\n"));
    sections.map(|(path, examples)| (path, examples.trim_end())).collect()
});

/// Returns the complete command tree.
pub(crate) fn command() -> Command {
    let root = with_subcommands(Cli::command(), "");
    let globals: Vec<Arg> = root.get_arguments().cloned().collect();
    let root = root.mut_subcommand("scan", |scan| with_short_help(scan, globals));

    let header = root.get_styles().get_header();
    let groups = groups(&root, |name| COMMON.contains(&name));
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n{groups}\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    root.help_template(template)
}

/// Returns the text of `kedgectl help commands`.
pub(crate) fn all_commands() -> String {
    let styled = StyledStr::from(groups(&command(), |_| true));
    styled.to_string().trim_start().to_owned()
}

/// Leaves only the common arguments in `-h`. Copies of the global arguments replace the inherited ones.
fn with_short_help(scan: Command, globals: Vec<Arg>) -> Command {
    let examples = scan.get_after_help().cloned().unwrap_or_default();
    let scan = scan.args(globals).mut_args(|argument| {
        let is_common = COMMON_SCAN_ARGUMENTS.contains(&argument.get_id().as_str());
        argument.hide_short_help(!is_common)
    });
    scan.after_help(SCAN_SUMMARY).after_long_help(examples)
}

/// Returns the command that does the work of a [`SUPERSEDED`] one.
pub(crate) fn successor(path: &str) -> Option<&'static str> {
    SUPERSEDED.iter().find(|(old, _)| *old == path).map(|(_, new)| *new)
}

/// Returns the examples of the command at `path`, one per line, continued with `\`.
pub(crate) fn examples(path: &str) -> Option<&'static str> {
    EXAMPLES.get(path).copied()
}

/// Lists the commands under their headings. clap supports headings only for flags.
fn groups(root: &Command, is_listed: fn(&str) -> bool) -> String {
    let (header, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut text = String::new();
    for (heading, names) in GROUPS {
        let _ = writeln!(text, "\n{header}{heading}:{header:#}");
        let listed = names.iter().filter(|name| is_listed(name));
        for command in listed.filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(text, "  {literal}{:<12}{literal:#}  {about}", command.get_name());
        }
    }
    text
}

fn with_subcommands(parent: Command, path: &str) -> Command {
    let taken = parent.get_subcommands().flat_map(|it| it.get_all_aliases().chain([it.get_name()]));
    let taken: Vec<String> = taken.map(str::to_owned).collect();
    parent.mut_subcommands(|command| {
        let name = command.get_name().to_owned();
        let path = format!("{path} {name}").trim_start().to_owned();
        let synonyms = SYNONYMS.into_iter().find(|verbs| verbs[0] == name).unwrap_or_default();
        let free = synonyms.iter().filter(|verb| !taken.iter().any(|name| name == *verb));
        let is_hidden = command.is_hide_set() || successor(&path).is_some();
        with_examples(with_subcommands(command.aliases(free).hide(is_hidden), &path), &path)
    })
}

/// Puts the examples before the command's own notes.
fn with_examples(command: Command, path: &str) -> Command {
    let text = examples(path).map_or_else(|| overview(&command, path), str::to_owned);
    if text.is_empty() {
        return command;
    }
    let lines: Vec<String> = text.lines().map(|line| format!("  {line}")).collect();
    let notes = command.get_after_help().map(|notes| format!("\n\n{notes}")).unwrap_or_default();
    command.after_help(format!("Examples:\n{}{notes}", lines.join("\n")))
}

fn overview(command: &Command, path: &str) -> String {
    let listed = command.get_subcommands().filter(|it| !it.is_hide_set());
    let sections = listed.filter_map(|it| examples(&format!("{path} {}", it.get_name())));
    let first = |section: &'static str| section.split("\nkedgectl ").next().unwrap_or(section);
    sections.take(OVERVIEW_EXAMPLES).map(first).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runnable(command: &Command, path: &str, paths: &mut Vec<String>) {
        for child in command.get_subcommands() {
            let path = format!("{path} {}", child.get_name()).trim_start().to_owned();
            if child.is_hide_set() && successor(&path).is_none() {
                continue;
            }
            runnable(child, &path, paths);
            paths.extend((!child.is_subcommand_required_set()).then_some(path));
        }
    }

    #[test]
    fn every_command_has_one_heading() {
        let root = command();
        let visible = root.get_subcommands().filter(|it| !it.is_hide_set());
        let mut names: Vec<&str> = visible.map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        names.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(names, grouped);
    }

    #[test]
    fn the_tables_name_existing_commands_and_arguments() {
        let root = command();
        let paths = SUPERSEDED.into_iter().flat_map(|(old, new)| [old, new]).chain(COMMON);
        for path in paths {
            assert!(path.split(' ').try_fold(&root, Command::find_subcommand).is_some(), "{path}");
        }

        let scan = root.find_subcommand("scan").unwrap();
        let common = scan.get_arguments().filter(|it| !it.is_hide_short_help_set());
        assert_eq!(common.count(), COMMON_SCAN_ARGUMENTS.len());
    }

    #[test]
    fn every_command_has_its_own_examples() {
        let mut paths = Vec::new();
        runnable(&command(), "", &mut paths);
        for path in &paths {
            let own = format!("kedgectl {path}");
            assert!(examples(path).is_some_and(|it| it.contains(&own)), "no example of {own}");
        }
        assert_eq!(paths.len(), EXAMPLES.len(), "examples.txt has a section without a command");
    }

    #[test]
    fn released_spellings_still_parse() {
        for line in [
            "key create ci --until 90d --in team-a",
            "role create releaser --allow listImages",
            "role show releaser",
            "role grant bob read-only --in team-a --until 8h",
            "admission create prod",
            "integration create ci --until 30d",
            "context rm prod",
            "vex remove supplier",
            "image stig remove app:1 ID",
            "vuln show CVE-2021-44228",
            "db search --pkg openssl",
            "cluster token --valid 1h",
            "report run new --exploited --fixable --licence MIT --distribution debian",
            "notification update team --known-exploited --fixable=false",
        ] {
            let words = ["kedgectl"].into_iter().chain(line.split(' '));
            if let Err(error) = command().try_get_matches_from(words) {
                panic!("{line}: {error}");
            }
        }
    }
}
