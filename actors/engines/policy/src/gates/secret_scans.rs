//! The `secret_scans` gate.

use super::files::{names, spellings};
use super::{
    CannotEvaluate, Dependency, Gate, ONLY_IF_ENABLED, Param, Rule, Sink, State, Trigger, Validator,
};
use kedge_artifact::extras::analyzer;
use std::collections::BTreeSet;

const MATCH_TYPES: &[&str] = &["found", "notfound"];

pub const GATE: Gate = Gate {
    name: "secret_scans",
    description: "Checks the results of the secret scan.",
    state: State::Active,
    triggers: &[Trigger {
        name: "content_regex_checks",
        description: "Fires for each file that contains a secret or, with match_type=notfound, when no \
             file does.",
        params: &[
            Param {
                name: "content_regex_name",
                description: "Name of the secret rule. Default: all.",
                example: "AWS_ACCESS_KEY",
                required: false,
                validator: Validator::Text,
            },
            Param {
                name: "filename_regex",
                description: "Check only files whose path matches this regular expression from the start.",
                example: "/etc/.*",
                required: false,
                validator: Validator::Regex,
            },
            Param {
                name: "match_type",
                description: "Whether to fire when a secret is found or when none is found. Default: \
                     found.",
                example: "found",
                required: false,
                validator: Validator::Words(MATCH_TYPES),
            },
            ONLY_IF_ENABLED,
        ],
        depends_on: Dependency::Contents,
        check: content_regex_checks,
    }],
};

fn content_regex_checks(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let name = rule.params.text("content_regex_name");
    let place = rule.params.regex("filename_regex").transpose().map_err(CannotEvaluate)?;
    let (extras, gap) = rule.results_of(analyzer::SECRETS)?;
    let hits: BTreeSet<(&str, &str)> = extras
        .secrets
        .iter()
        .filter(|hit| name.is_none_or(|wanted| names(extras, &hit.rule, wanted)))
        .filter(|hit| place.as_ref().is_none_or(|place| place.is_match(&hit.path)))
        .map(|hit| (hit.path.as_str(), hit.rule.as_str()))
        .collect();
    if rule.params.word("match_type").unwrap_or(MATCH_TYPES[0]) == MATCH_TYPES[0] {
        for (path, found) in hits {
            let message = |regex: &str| {
                format!(
                    "Secret content search analyzer found regexp match in container: file={path} \
                     regexp={regex}"
                )
            };
            let [newest, earlier @ ..] = spellings(extras, found).map(|regex| message(&regex));
            sink.fire_once(newest, &earlier);
        }
    } else if hits.is_empty() && !rule.params.has_overrun() {
        let message = |files: &str, names: &str| {
            let files = rule.params.text("filename_regex").unwrap_or(files);
            let names = rule.params.text("content_regex_name").unwrap_or(names);
            format!(
                "Secret content search analyzer did not find regexp match in container: \
                 filename_regex={files} content_regex_name={names}"
            )
        };
        sink.fire_once(message("*", "all"), &[message("None", "None")]);
    }
    super::report_gap(gap)
}
