//! Finds the executable that an image starts. Scripts are not read: a script is assumed to run its
//! arguments, as `docker-entrypoint.sh` does.

use crate::limits::{ENTRY_POINT_WORDS_MAX, SEARCH_DIRECTORIES_MAX};
use crate::links::{normalize_path, split};
use crate::manifest::ImageConfig;
use crate::stack::{Stack, VisibleEntry};
use kedge_artifact::image::FileKind;
use kedge_catalogers::limits::PATH_BYTES_MAX;

/// The `PATH` that container runtimes use if the image sets none.
const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

const SHELLS: [&str; 5] = ["sh", "ash", "bash", "dash", "zsh"];

/// Programs that run their arguments. A name may have a suffix, as in `tini-static`.
const WRAPPERS: [&str; 14] = [
    "busybox",
    "catatonit",
    "chpst",
    "docker-init",
    "dockerize",
    "dumb-init",
    "env",
    "nice",
    "nohup",
    "setpriv",
    "setsid",
    "stdbuf",
    "timeout",
    "tini",
];

/// Wrappers whose first argument is a user, which often has the name of a program.
const USER_WRAPPERS: [&str; 3] = ["gosu", "su-exec", "s6-setuidgid"];

/// The parts of an image configuration that select the program to start. The SBOM depends on them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EntryPoint {
    words: Vec<String>,
    search_path: String,
    working_directory: String,
}

impl EntryPoint {
    #[must_use]
    pub fn of(config: &ImageConfig) -> Self {
        let search_path = config.env.iter().rev().find_map(|it| it.strip_prefix("PATH="));
        let mut entry_point = Self {
            words: Vec::new(),
            search_path: search_path.unwrap_or(DEFAULT_PATH).to_owned(),
            working_directory: config.working_dir.clone(),
        };

        let mut words = config.entrypoint.iter().chain(&config.cmd).take(ENTRY_POINT_WORDS_MAX);
        let mut is_shell = false;
        while let Some(word) = words.next() {
            if is_shell && word.starts_with('-') && !word.starts_with("--") && word.contains('c') {
                let script = words.next().map_or("", String::as_str);
                entry_point.add_script(script, &config.env);

                // The shell passes the remaining words only on request.
                if !script.contains("$@") {
                    break;
                }
            } else {
                is_shell = SHELLS.contains(&split(word).1) || is_shell && word.starts_with('-');
                entry_point.words.push(word.clone());
            }
        }

        entry_point.words.truncate(ENTRY_POINT_WORDS_MAX);
        entry_point
    }

    /// Adds the last command of a shell script. Earlier commands only prepare for it.
    fn add_script(&mut self, script: &str, environment: &[String]) {
        let mut quote = None;
        let ends_command = |c: char| {
            if quote == Some(c) {
                quote = None;
            } else if quote.is_none() && matches!(c, '"' | '\'') {
                quote = Some(c);
            }
            quote.is_none() && matches!(c, ';' | '\n')
        };
        let commands = script.split(ends_command).flat_map(|list| list.split("&&")).map(str::trim);

        let mut last = "";
        for command in commands.filter(|it| !it.is_empty()).take(ENTRY_POINT_WORDS_MAX) {
            match command.strip_prefix("cd ") {
                Some(directory) => {
                    self.working_directory = self.absolute(&expanded(directory, environment))
                }
                None => last = command,
            }
        }

        let words = last.split_whitespace().take(ENTRY_POINT_WORDS_MAX);
        self.words.extend(words.map(|word| expanded(word, environment)));
    }

    /// Returns the first native executable of the command line that is not a wrapper.
    pub(crate) fn executable<'s, 'a>(&self, stack: &'s Stack<'a>) -> Option<&'s VisibleEntry<'a>> {
        let mut words = self.words.iter();
        while let Some(word) = words.next() {
            let name = split(word).1;
            if USER_WRAPPERS.contains(&name) {
                words.next();
                continue;
            }

            let Some(file) = self.look_up(stack, word) else { continue };
            let is_wrapping = words.len() > 0 && is_wrapper(name);
            if !is_wrapping && stack.facts(file.place).is_some_and(|it| it.found.is_executable) {
                return Some(file);
            }
        }
        None
    }

    /// Returns all files that the command line names, including scripts.
    pub(crate) fn files<'s, 'a>(&self, stack: &'s Stack<'a>) -> Vec<&'s VisibleEntry<'a>> {
        self.words.iter().filter_map(|word| self.look_up(stack, word)).collect()
    }

    fn look_up<'s, 'a>(&self, stack: &'s Stack<'a>, word: &str) -> Option<&'s VisibleEntry<'a>> {
        if word.contains('/') {
            return stack.open(&self.absolute(word));
        }

        let directories = self.search_path.split(':').take(SEARCH_DIRECTORIES_MAX);
        let mut files =
            directories.filter_map(|it| stack.open(&self.absolute(&format!("{it}/{word}"))));
        files.find(|file| {
            let entry = stack.entry(stack.content(file.place));
            entry.kind == FileKind::File && entry.mode & 0o111 != 0
        })
    }

    /// Resolves a path against the working directory. The result has no leading slash.
    fn absolute(&self, path: &str) -> String {
        let directory = if path.starts_with('/') { "" } else { &self.working_directory };
        normalize_path(format!("{directory}/{path}").as_bytes()).unwrap_or_default().into_owned()
    }
}

/// Removes the quotes of a word, and replaces each path component that is a variable of the image.
fn expanded(word: &str, environment: &[String]) -> String {
    let word = word.trim().replace(['"', '\''], "");
    let value = |component: &str| {
        let name = component.strip_prefix('$')?.trim_matches(['{', '}']);
        let value =
            environment.iter().rev().find_map(|it| it.strip_prefix(name)?.strip_prefix('='));
        value.filter(|value| value.len() <= PATH_BYTES_MAX)
    };

    let components = word.splitn(ENTRY_POINT_WORDS_MAX, '/');
    components.map(|component| value(component).unwrap_or(component)).collect::<Vec<_>>().join("/")
}

fn is_wrapper(name: &str) -> bool {
    let mut suffixes = WRAPPERS.iter().chain(&SHELLS).filter_map(|it| name.strip_prefix(it));
    suffixes.any(|suffix| matches!(suffix, "" | "-static" | "-amd64" | "-arm64"))
}
