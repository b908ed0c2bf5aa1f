//! Generates the command reference, and tests that the documentation matches the command tree.

use crate::help::{self, GROUPS};
use crate::output::list::ListOutput;
use clap::{Arg, Args, Command};
use std::collections::HashMap;
use std::fmt::Write;
use std::fs;

const PAGE: &str = "docs/reference/commands.md";
const INTRODUCTION: &str = "\
# kedgectl commands

<!-- Generated: UPDATE_GOLDEN=1 cargo test -p kedgectl manual -->

`--help` prints the same text for each command. An argument or option that several commands share is described at the first of
them, and linked at the others. `create` is an alias of `add`, `show` of `get`, and `remove` and `rm` of `delete`.
";

#[derive(Default)]
struct Reference {
    text: String,
    /// For each description of an argument, the path of the command under which it is written.
    described: HashMap<String, String>,
    /// The descriptions of the options that most commands have. They get a section of their own.
    output_options: Vec<String>,
}

fn reference() -> String {
    let root = help::command();
    let mut page = Reference::default();

    let _ = write!(page.text, "{INTRODUCTION}\n| Area | Commands |\n| --- | --- |\n");
    for (heading, names) in GROUPS {
        let links: Vec<_> = names.iter().map(|name| link(name)).collect();
        let _ = writeln!(page.text, "| {heading} | {} |", links.join(", "));
    }

    page.text.push_str("\n## Global options\n");
    page.add_arguments(root.get_arguments(), "");

    let commands = documented_commands(&root);
    page.add_output_options(&commands);
    for (path, command) in &commands {
        page.add_section(command, path);
    }
    page.text
}

/// Returns the path and definition of each command, in the order of the reference.
fn documented_commands(root: &Command) -> Vec<(String, &Command)> {
    let mut commands = Vec::new();
    for name in GROUPS.iter().flat_map(|(_, names)| *names) {
        collect_commands(root.find_subcommand(name).unwrap(), name, &mut commands);
    }
    commands
}

fn collect_commands<'a>(
    command: &'a Command,
    path: &str,
    commands: &mut Vec<(String, &'a Command)>,
) {
    commands.push((path.to_owned(), command));

    for child in command.get_subcommands() {
        let path = format!("{path} {}", child.get_name());
        if !child.is_hide_set() || help::successor(&path).is_some() {
            collect_commands(child, &path, commands);
        }
    }
}

fn link(path: &str) -> String {
    format!("[{path}]({})", anchor(path))
}

fn anchor(path: &str) -> String {
    format!("#kedgectl-{}", path.replace(' ', "-"))
}

impl Reference {
    fn add_output_options(&mut self, commands: &[(String, &Command)]) {
        let options = ListOutput::augment_args(Command::new("options"));
        self.output_options = options.get_arguments().map(line).collect();

        let exceptions: Vec<_> = commands
            .iter()
            .filter(|(_, command)| !command.has_subcommands() && !self.has_output_options(command))
            .map(|(path, _)| format!("`{path}`"))
            .collect();

        let _ = writeln!(
            self.text,
            "\n## Output options\n\n{}\n\nEvery command has these options, except the following, \
             which have their own or none: {}.",
            self.output_options.join("\n"),
            exceptions.join(", ")
        );
    }

    fn has_output_options(&self, command: &Command) -> bool {
        let lines: Vec<_> = command.get_arguments().map(line).collect();
        self.output_options.iter().all(|option| lines.contains(option))
    }

    fn add_section(&mut self, command: &Command, path: &str) {
        let level = if path.contains(' ') { "###" } else { "##" };
        let about = escaped(&command.get_about().unwrap().to_string());
        let advice = help::successor(path).map(|new| format!(" Prefer {}.", link(new)));
        let advice = advice.unwrap_or_default();
        let _ = write!(self.text, "\n{level} kedgectl {path}\n\n{about}.{advice}\n");

        let mut arguments: Vec<_> = command.get_arguments().collect();
        arguments.retain(|argument| !argument.is_global_set());
        if !command.has_subcommands() && self.has_output_options(command) {
            arguments.retain(|argument| !self.output_options.contains(&line(argument)));
        }
        self.add_arguments(arguments.into_iter(), path);

        // An example without arguments only repeats the heading.
        let examples = help::examples(path).filter(|text| *text != format!("kedgectl {path}"));
        if let Some(examples) = examples {
            let _ = writeln!(self.text, "\n```sh\n{examples}\n```");
        }
    }

    fn add_arguments<'a>(&mut self, arguments: impl Iterator<Item = &'a Arg>, path: &str) {
        let mut lines = Vec::new();
        let mut shared = Vec::new();

        for argument in arguments.filter(|it| !it.is_hide_set()) {
            let line = line(argument);
            match (self.described.get(&line), argument.get_long()) {
                (Some(first), Some(long)) => {
                    shared.push(format!("[`--{long}`]({})", anchor(first)));
                }
                // A positional argument keeps its own line, because its order matters.
                (Some(first), None) => {
                    lines.push(format!("- [`{}`]({})", value_name(argument), anchor(first)));
                }
                (None, _) => {
                    self.described.insert(line.clone(), path.to_owned());
                    lines.push(line);
                }
            }
        }

        if !shared.is_empty() {
            lines.push(format!("- Also: {}", shared.join(", ")));
        }
        if !lines.is_empty() {
            let _ = writeln!(self.text, "\n{}", lines.join("\n"));
        }
    }
}

fn value_name(argument: &Arg) -> String {
    let id = argument.get_id().as_str().to_uppercase();
    argument.get_value_names().map_or(id, |names| names[0].to_string())
}

fn line(argument: &Arg) -> String {
    let value = value_name(argument);
    let name = match (argument.get_long(), argument.get_action().takes_values()) {
        (None, _) => value,
        (Some(long), false) => format!("--{long}"),
        (Some(long), true) if argument.is_require_equals_set() => format!("--{long}[={value}]"),
        (Some(long), true) => format!("--{long} {value}"),
    };
    let short = argument.get_short().map(|short| format!("`-{short}`, ")).unwrap_or_default();
    let mut help = escaped(&argument.get_help().map(ToString::to_string).unwrap_or_default());
    let values = argument.get_possible_values();
    if !values.is_empty()
        && argument.get_action().takes_values()
        && !argument.is_hide_possible_values_set()
    {
        let names: Vec<&str> = values.iter().map(|value| value.get_name()).collect();
        let _ = write!(help, " (values: {})", names.join(", "));
    }
    if let [default] = argument.get_default_values() {
        let _ = write!(help, " (default: `{}`)", default.to_string_lossy());
    }
    format!("- {short}`{name}`: {help}")
}

fn escaped(text: &str) -> String {
    text.replace('<', "&lt;").replace('*', "\\*").replace('\n', " ")
}

#[test]
fn the_command_reference_is_current() {
    let path = kedge_tidy::root().join(PAGE);
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, reference()).unwrap();
    }
    let is_current = fs::read_to_string(&path).unwrap() == reference();
    assert!(is_current, "{PAGE} is outdated; regenerate it with UPDATE_GOLDEN=1");
}

/// The reference includes the examples of the help, so this tests them too.
#[test]
fn every_command_line_in_the_documentation_parses() {
    let refused = kedge_tidy::manual::refused(&help::command());
    assert!(refused.is_empty(), "\n{}\n", refused.join("\n"));
}

#[test]
fn the_command_tree_is_valid() {
    help::command().debug_assert();
}
