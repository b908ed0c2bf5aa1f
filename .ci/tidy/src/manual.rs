//! Extracts pages, links and command lines from the documentation.

use crate::{files, relative, root};
use clap::error::ErrorKind;
use std::fs;
use std::path::{Path, PathBuf};

#[derive(Debug)]
pub struct Page {
    pub path: PathBuf,
    pub text: String,
}

/// Returns the Markdown pages in the workspace root, `docs/` and `benchmarks/results/`.
#[must_use]
pub fn pages() -> Vec<Page> {
    let root = root();
    let folders = [root.join("docs"), root.join("benchmarks/results")];
    let of_root = files(&root, ".md").into_iter().filter(|path| path.parent() == Some(&root));
    let below = folders.iter().flat_map(|folder| files(folder, ".md"));
    let read = |path: PathBuf| {
        let text =
            fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        Page { path, text }
    };
    of_root.chain(below).map(read).collect()
}

/// Returns each line except code fences, with a flag that is true inside a code block.
fn lines(text: &str) -> impl Iterator<Item = (bool, &str)> {
    let mut is_code = false;
    text.lines().filter_map(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        (!is_fence).then_some((is_code, line))
    })
}

/// Splits text into its code spans and the remaining prose.
fn spans(text: &str) -> (Vec<&str>, String) {
    let parts: Vec<&str> = text.split('`').collect();
    let code = parts.iter().skip(1).step_by(2).copied().collect();
    (code, parts.iter().step_by(2).copied().collect::<Vec<_>>().join("`"))
}

/// Returns the broken relative links of a page.
#[must_use]
pub fn dead_links(page: &Page) -> Vec<String> {
    let prose = lines(&page.text).filter(|(is_code, _)| !is_code).map(|(_, line)| line);
    let prose = prose.collect::<Vec<_>>().join("\n");
    let (_, prose) = spans(&prose);
    let targets = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    let relative_ones = targets.filter(|target| !target.contains("://"));
    let is_dead = |target: &&str| {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let folder = page.path.parent().unwrap_or(Path::new(""));
        let path = if file.is_empty() { page.path.clone() } else { folder.join(file) };
        !path.exists() || (!anchor.is_empty() && !anchors(&path).iter().any(|a| a == anchor))
    };
    relative_ones
        .filter(is_dead)
        .map(|target| format!("{}: broken link to {target}", relative(&page.path)))
        .collect()
}

/// Returns the anchors that GitHub generates for a page's headings.
fn anchors(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let headings = lines(&text).filter(|(is_code, line)| !is_code && line.starts_with('#'));
    let anchor = |line: &str| -> String {
        let heading = line.trim_start_matches('#').trim().to_lowercase();
        let kept = heading.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c));
        kept.map(|c| if c == ' ' { '-' } else { c }).collect()
    };
    headings.map(|(_, line)| anchor(line)).collect()
}

struct CommandLine {
    /// Path of the page.
    place: String,
    /// The program and its arguments.
    words: Vec<String>,
    /// Whether the command is in a code block, and so must run as written.
    is_complete: bool,
}

/// The command lines of a program in the documentation.
fn command_lines(program: &str) -> Vec<CommandLine> {
    let mut found = Vec::new();
    for page in pages() {
        let place = relative(&page.path);
        let mut add = |text: &str, is_complete: bool| {
            found.extend(commands(text, program).into_iter().map(|words| CommandLine {
                place: place.clone(),
                words,
                is_complete,
            }));
        };
        let (mut code, mut prose) = (String::new(), String::new());
        for (is_code, line) in lines(&page.text) {
            let text = if is_code { &mut code } else { &mut prose };
            text.push_str(line);
            text.push('\n');
        }
        add(&code.replace("\\\n", " "), true);
        for span in spans(&prose).0 {
            add(&span.replace('\n', " "), false);
        }
    }
    found
}

/// Returns the errors from parsing the documented command lines with `command`.
#[must_use]
pub fn refused(command: &clap::Command) -> Vec<String> {
    let lines = command_lines(command.get_name());
    assert!(lines.len() > 5, "too few command lines found; did the documentation move?");
    let why = |line: &CommandLine| {
        let error = command.clone().try_get_matches_from(&line.words).err()?;
        let text = error.to_string();
        let first = text.lines().next().unwrap_or_default();
        (!line.excuses(error.kind()))
            .then(|| format!("{}: `{}`: {first}", line.place, line.words.join(" ")))
    };
    lines.iter().filter_map(why).collect()
}

impl CommandLine {
    /// Returns true if the error is acceptable in documentation: inline commands may omit
    /// arguments, and placeholders such as `N` are not valid values.
    #[expect(clippy::wildcard_enum_match_arm, reason = "every other kind is a mistake")]
    fn excuses(&self, kind: ErrorKind) -> bool {
        let is_placeholder =
            |word: &String| word.chars().all(|c| c.is_ascii_uppercase() || c == '…');
        match kind {
            ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
            ErrorKind::MissingRequiredArgument
            | ErrorKind::MissingSubcommand
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => !self.is_complete,
            ErrorKind::InvalidValue | ErrorKind::ValueValidation => {
                !self.is_complete || self.words.iter().any(is_placeholder)
            }
            _ => false,
        }
    }
}

/// Programs whose arguments may have the same name as a kedge binary.
const WITH_NAMES: [&str; 5] = ["cargo", "helm", "kubectl", "podman", "systemctl"];

/// Extracts the invocations of `program` from shell text. Handles words, quotes, comments, a `$ `
/// prompt, `[…]` around optional parts, and `…` for omitted text.
fn commands(text: &str, program: &str) -> Vec<Vec<String>> {
    let mut found = Vec::new();
    let mut lines: Vec<String> = text.lines().rev().map(str::to_owned).collect();
    while let Some(line) = lines.pop() {
        let substituted = line.split_once("$(").and_then(|(before, rest)| {
            let (inner, after) = rest.split_once(')')?;
            Some((format!("{before}OUTPUT{after}"), inner.to_owned()))
        });
        if let Some((outer, inner)) = substituted {
            lines.extend([inner, outer]);
            continue;
        }
        let words = words(&line);
        let words = words.split(|word| word == "#").next().unwrap_or_default();
        for command in words.split(|word| [";", "|", "&&", "<", ">"].contains(&word.as_str())) {
            let Some(at) = command.iter().position(|word| word == program) else { continue };
            // `cargo build -p kedge` names a package, `systemctl start kedge` a service.
            if command[..at].iter().any(|word| WITH_NAMES.contains(&word.as_str())) {
                continue;
            }
            let mut command: Vec<String> =
                command[at..].iter().map(|word| required(word)).collect();
            // A trailing `…` stands for either a flag's value or the remaining arguments.
            if let [.., before, last] = command.as_slice()
                && last == "…"
                && !before.starts_with('-')
            {
                command.pop();
            }
            found.push(command);
        }
    }
    found
}

/// Strips the brackets around an optional word, but keeps those in `HOST[:PORT]`.
fn required(word: &str) -> String {
    let word = word.strip_prefix('[').unwrap_or(word);
    if word.contains('[') { word.to_owned() } else { word.trim_end_matches(']').to_owned() }
}

/// Splits a line into words. Command separators are separate words.
fn words(line: &str) -> Vec<String> {
    let (mut found, mut word, mut quote, mut is_word) = (Vec::new(), String::new(), None, false);
    for c in line.chars() {
        match (quote, c) {
            (Some(open), c) if c == open => quote = None,
            (None, '\'' | '"') => (quote, is_word) = (Some(c), true),
            (None, ' ' | ';' | '|') => {
                if std::mem::take(&mut is_word) {
                    found.push(std::mem::take(&mut word));
                }
                if c != ' ' {
                    found.push(c.to_string());
                }
            }
            (_, c) => {
                word.push(c);
                is_word = true;
            }
        }
    }
    if is_word {
        found.push(word);
    }
    found
}

/// Compares the generated part of a page with `expected`. `UPDATE_GOLDEN=1` rewrites that part.
///
/// The generated part is everything after the line `<!-- Generated… -->`.
pub fn assert_generated(page: &str, expected: &str) {
    let path = root().join(page);
    let text = fs::read_to_string(&path).expect("the page exists");
    let marker = text.find("<!-- Generated").expect("the page marks its generated part");
    let end = marker + text[marker..].find('\n').expect("the marker ends with a line break");
    let current = format!("{}\n\n{}\n", &text[..end], expected.trim());
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, &current).expect("the page is writable");
    } else {
        assert!(text == current, "{page} is outdated; regenerate it with UPDATE_GOLDEN=1");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_found_where_a_shell_finds_them() {
        let all = |text: &str| -> Vec<String> {
            commands(text, "kedgectl").iter().map(|words| words.join(" ")).collect()
        };
        assert_eq!(
            all("$ kedgectl scan x --fail-on high; echo $?  # kedgectl no"),
            ["kedgectl scan x --fail-on high"]
        );
        assert_eq!(
            all("kedge join A --token \"$(kedgectl cluster token -q)\" -x"),
            ["kedgectl cluster token -q"]
        );
        assert_eq!(
            all("*/5 * * * *  kedgectl job list | head; syft x | kedgectl scan -"),
            ["kedgectl job list", "kedgectl scan -"]
        );
        assert!(all("cargo run -p kedgectl -- --help\nsystemctl stop kedgectl").is_empty());
        assert_eq!(all("kedgectl add HOST[:PORT] [--json]"), ["kedgectl add HOST[:PORT] --json"]);
        assert_eq!(words("a --schedule '15 */6 * * *'"), ["a", "--schedule", "15 */6 * * *"]);
        let shortened = all("kedgectl feed …
kedgectl system verify FILE --passphrase-file …");
        assert_eq!(shortened, ["kedgectl feed", "kedgectl system verify FILE --passphrase-file …"]);
    }

    #[test]
    fn anchors_are_those_of_headings() {
        let page = Page {
            path: root().join("README.md"),
            text: "[a](#start) [b](#no-such) [c](none.md) `[d](code)` [e](https://example.com)"
                .to_owned(),
        };
        assert_eq!(
            dead_links(&page),
            ["README.md: broken link to #no-such", "README.md: broken link to none.md"]
        );
    }
}
