//! The `retrieved_files` gate.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use kedge_artifact::extras::analyzer;

const CHECKS: &[&str] = &["match", "no_match"];

const PATH: Param = Param {
    name: "path",
    description: "Absolute path.",
    example: "/etc/httpd.conf",
    required: true,
    validator: Validator::Text,
};

pub const GATE: Gate = Gate {
    name: "retrieved_files",
    description: "Checks the content of retrieved files.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "content_not_available",
            description: "Fires when the file was not retrieved.",
            params: &[PATH],
            depends_on: Dependency::Contents,
            check: content_not_available,
        },
        Trigger {
            name: "content_regex",
            description: "Fires when a whitespace-separated word in the file matches (match), or when no \
                 word matches (no_match).",
            params: &[
                PATH,
                Param {
                    name: "regex",
                    description: "Regular expression.",
                    example: "SSLEnabled=1",
                    required: true,
                    validator: Validator::Regex,
                },
                Param {
                    name: "check",
                    description: "Whether to fire on a match or on the absence of a match.",
                    example: "match",
                    required: true,
                    validator: Validator::Words(CHECKS),
                },
            ],
            depends_on: Dependency::Contents,
            check: content_regex,
        },
    ],
};

/// Returns the file's content, or `None` if it was not retrieved.
fn content<'a>(rule: &Rule<'a>, path: &str) -> Option<&'a [u8]> {
    let files = &rule.facts.extras?.retrieved;
    files.iter().find(|file| file.path == path).map(|file| file.content.as_slice())
}

fn content_not_available(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let path = rule.need(rule.params.text("path"), "path")?;
    if content(rule, path).is_none() {
        sink.fire("Cannot locate file in the image analysis");
    }
    Ok(())
}

fn content_regex(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let path = rule.need(rule.params.text("path"), "path")?;
    let text = rule.need(rule.params.text("regex"), "regex")?;
    let regex = rule.need(rule.params.regex("regex"), "regex")?.map_err(CannotEvaluate)?;
    let check = rule.need(rule.params.word("check"), "check")?;
    rule.results_of(analyzer::RETRIEVED)?;
    let Some(bytes) = content(rule, path) else {
        // A file that does not exist in the image is not a gap.
        let files = rule.facts.files;
        return match files.is_some_and(|files| files.iter().all(|file| file.path != path)) {
            true => Ok(()),
            false => Err(CannotEvaluate(format!("{path} was not retrieved"))),
        };
    };
    let content = String::from_utf8_lossy(bytes);
    let matches = content.split_whitespace().any(|word| regex.is_match(word));
    let is_certain = matches || !rule.params.has_overrun();
    if is_certain && matches == (check == CHECKS[0]) {
        let id = format!("{}+file://{path}", rule.id);
        let message =
            format!("Content regex '{text}' check '{check}' found in retrieved file '{path}'");
        sink.fire_as(id, message);
    }
    Ok(())
}
