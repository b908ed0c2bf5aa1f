//! Reconstructs an approximate Dockerfile from the history in an image configuration.
//!
//! The classic builder writes `/bin/sh -c <command>` for `RUN` and `/bin/sh -c #(nop) <line>` for
//! everything else. BuildKit writes the instruction itself, followed by `# buildkit`.

use crate::manifest::HistoryEntry;
use std::collections::HashSet;

/// Returns the Dockerfile, one instruction per line, with a trailing newline. It starts with `FROM
/// scratch` because the history does not identify the base image. `ports` are the exposed ports of
/// the configuration, which builders without a Dockerfile do not record in the history.
#[must_use]
pub fn guess(history: &[HistoryEntry], ports: &[String]) -> String {
    let mut out = String::from("FROM scratch\n");
    for entry in history {
        if let Some(line) = instruction(&entry.created_by) {
            out.push_str(&line);
            out.push('\n');
        }
    }
    let lines = out.lines().filter_map(|line| line.strip_prefix("EXPOSE "));
    let recorded: HashSet<&str> =
        lines.flat_map(|it| it.split(|c: char| !c.is_ascii_digit())).collect();
    // Only numbers are copied, so that the configuration cannot add other instructions.
    let numbers = ports.iter().filter_map(|port| port.split('/').next());
    let is_port = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    let mut missing: Vec<&str> =
        numbers.filter(|it| !it.is_empty() && is_port(it) && !recorded.contains(it)).collect();
    missing.dedup();
    if missing.is_empty() { out } else { format!("{out}EXPOSE {}\n", missing.join(" ")) }
}

/// Returns each `RUN` instruction of [`guess`] with the `created_by` of its history entry.
#[must_use]
pub fn runs(history: &[HistoryEntry]) -> Vec<(String, String)> {
    let run = |entry: &HistoryEntry| {
        let line = instruction(&entry.created_by).filter(|line| line.starts_with("RUN "))?;
        Some((line, entry.created_by.clone()))
    };
    history.iter().filter_map(run).collect()
}

const INSTRUCTIONS: [&str; 17] = [
    "ADD",
    "ARG",
    "CMD",
    "COPY",
    "ENTRYPOINT",
    "ENV",
    "EXPOSE",
    "HEALTHCHECK",
    "LABEL",
    "MAINTAINER",
    "ONBUILD",
    "RUN",
    "SHELL",
    "STOPSIGNAL",
    "USER",
    "VOLUME",
    "WORKDIR",
];

#[must_use]
pub fn instruction(created_by: &str) -> Option<String> {
    let text = created_by.trim();
    let text = text.strip_suffix("# buildkit").unwrap_or(text).trim();
    if text.is_empty() {
        return None;
    }
    if let Some(line) = without_shell(text).and_then(|rest| rest.strip_prefix("#(nop)")) {
        return Some(one_line(line));
    }
    // `|2 A=1 B=2 /bin/sh -c command`: build arguments in front of the shell.
    if text.starts_with('|') {
        return Some(format!("RUN {}", one_line(after_arguments(text))));
    }
    if let Some(command) = without_shell(text) {
        return Some(format!("RUN {}", one_line(command)));
    }
    let word = text.split_ascii_whitespace().next().unwrap_or("");
    if !INSTRUCTIONS.contains(&word) {
        // Other builders (kaniko, ko, bazel) write free-form text.
        return Some(format!("# {}", one_line(text)));
    }
    let rest = text[word.len()..].trim_start();
    if word != "RUN" {
        return Some(one_line(text));
    }
    let command = if rest.starts_with('|') { after_arguments(rest) } else { rest };
    Some(format!("RUN {}", one_line(without_shell(command).unwrap_or(command))))
}

fn without_shell(text: &str) -> Option<&str> {
    text.strip_prefix("/bin/sh -c").map(str::trim_start)
}

fn after_arguments(text: &str) -> &str {
    text.split_once("/bin/sh -c").map_or(text, |(_, command)| command.trim_start())
}

/// Joins lines with Dockerfile line continuations.
fn one_line(text: &str) -> String {
    text.trim().lines().map(str::trim_end).collect::<Vec<_>>().join(" \\\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(created_by: &str, expect: &str) {
        let entry = HistoryEntry { created_by: created_by.into(), ..HistoryEntry::default() };
        assert_eq!(guess(&[entry], &[]), format!("FROM scratch\n{expect}"));
    }

    #[test]
    fn classic_and_buildkit_forms() {
        check("/bin/sh -c #(nop) ADD file:abc in / ", "ADD file:abc in /\n");
        check("/bin/sh -c #(nop)  CMD [\"bash\"]", "CMD [\"bash\"]\n");
        check("/bin/sh -c apt-get update", "RUN apt-get update\n");
        check("|1 A=1 /bin/sh -c make", "RUN make\n");
        check("RUN /bin/sh -c apk add curl # buildkit", "RUN apk add curl\n");
        check("RUN |2 A=1 B=2 /bin/sh -c make all # buildkit", "RUN make all\n");
        check("RUN [\"/app\"] # buildkit", "RUN [\"/app\"]\n");
        check("COPY /app /app # buildkit", "COPY /app /app\n");
        check("ENV A=b", "ENV A=b\n");
        check("bazel build ...", "# bazel build ...\n");
        check("", "");
        check("RUN /bin/sh -c a\n  b # buildkit", "RUN a \\\n  b\n");
    }

    #[test]
    fn ports_that_the_history_omits_are_added() {
        let entry =
            HistoryEntry { created_by: "EXPOSE map[80/tcp:{}]".into(), ..HistoryEntry::default() };
        let ports = ["1\nUSER app", "22/tcp", "22/udp", "8/tcp", "80/tcp"].map(String::from);
        assert_eq!(guess(&[entry], &ports), "FROM scratch\nEXPOSE map[80/tcp:{}]\nEXPOSE 22 8\n");
    }

    #[test]
    fn runs_keep_their_history_entries() {
        let entries = ["/bin/sh -c #(nop) USER app", "|1 A=1 /bin/sh -c make", "ENV A=b", ""];
        let history =
            entries.map(|text| HistoryEntry { created_by: text.into(), ..HistoryEntry::default() });
        assert_eq!(runs(&history), [("RUN make".to_owned(), entries[1].to_owned())]);
    }

    #[test]
    fn no_history() {
        assert_eq!(guess(&[], &[]), "FROM scratch\n");
    }
}
