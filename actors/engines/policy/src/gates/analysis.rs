//! The `kedge_analysis` gate: gaps in the analysis, and unidentified software.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::document::PolicyRule;
use crate::items::Items;
use kedge_artifact::problem::Problem;
use kedge_artifact::unidentified::{UnidentifiedKind, outdated_gap, unidentified};
use std::collections::BTreeMap;

pub const GATE: Gate = Gate {
    name: "kedge_analysis",
    description: "Checks whether the analysis of the image is complete.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "degraded",
            description: "Fires once for each kind of content that the analysis skipped or could not read.",
            params: &[
                Param {
                    name: "codes",
                    description: "Problem codes to report. Default: all.",
                    example: "file_not_read,entry_skipped",
                    required: false,
                    validator: Validator::List(Items::Names),
                },
                Param {
                    name: "ignore",
                    description: "Problem codes to ignore.",
                    example: "directory_skipped",
                    required: false,
                    validator: Validator::List(Items::Names),
                },
            ],
            depends_on: Dependency::Nothing,
            check: degraded,
        },
        UNIDENTIFIED,
    ],
};

const UNIDENTIFIED: Trigger = Trigger {
    name: "unidentified",
    description: "Fires for each executable that no package accounts for, and for each package whose guessed name is in no feed.",
    params: &[
        Param {
            name: "kinds",
            description: "Kinds of software to report. The entry point is also an executable. Default: all.",
            example: "entry_point,package",
            required: false,
            validator: Validator::WordList(&UnidentifiedKind::NAMES),
        },
        Param {
            name: "ignore_paths",
            description: "Files and directories to ignore, such as your own programs.",
            example: "/app,/usr/local/bin/healthcheck",
            required: false,
            validator: Validator::List(Items::Lines),
        },
    ],
    depends_on: Dependency::Advisories,
    check: unidentified_software,
};

pub(crate) fn is_unidentified_rule(rule: &PolicyRule) -> bool {
    rule.gate.eq_ignore_ascii_case(GATE.name)
        && rule.trigger.eq_ignore_ascii_case(UNIDENTIFIED.name)
}

fn unidentified_software(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let words = rule.params.words("kinds");
    let mut kinds = UnidentifiedKind::ALL.to_vec();
    kinds.retain(|kind| words.is_empty() || words.contains(&kind.as_str()));

    let ignored_paths = rule.params.list("ignore_paths");
    let mut items = unidentified(rule.facts.problems());
    items.retain(|item| item.kind.is_selected_by(&kinds));
    items.retain(|item| !ignored_paths.iter().any(|ignored| is_within(item.path, ignored)));

    for item in items {
        let noun = item.kind.as_str().replace('_', " ");
        let message = format!("Unidentified {noun}: {}", item.problem.place);
        sink.fire_as(format!("unidentified+{}", item.name), message);
    }

    if rule.facts.matches.is_none() && kinds.contains(&UnidentifiedKind::Package) {
        return Err(CannotEvaluate::because("vulnerability data is not available"));
    }
    if let Some(gap) = outdated_gap(rule.facts.sbom, &kinds) {
        return Err(CannotEvaluate::because(gap.message.as_str()));
    }
    match rule.facts.problems().find(|remark| kinds.iter().any(|kind| kind.is_hidden_by(remark))) {
        Some(remark) => Err(CannotEvaluate::because(remark.message.as_str())),
        None => Ok(()),
    }
}

fn is_within(path: &str, ancestor: &str) -> bool {
    let rest = path.strip_prefix(ancestor.trim_end_matches('/'));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '!']))
}

fn degraded(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let (codes, ignore) = (rule.params.list("codes"), rule.params.list("ignore"));
    let counts = |problem: &&Problem| {
        let code = problem.code.as_str();
        problem.is_gap() && (codes.is_empty() || codes.contains(&code)) && !ignore.contains(&code)
    };
    let mut kinds: BTreeMap<&str, (usize, &Problem)> = BTreeMap::new();
    for problem in rule.facts.sbom.problems.iter().filter(counts) {
        kinds.entry(&problem.code).or_insert((0, problem)).0 += 1;
    }
    for (code, (count, first)) in kinds {
        let place = if first.place.is_empty() { "the image" } else { &first.place };
        let more = match count {
            1 => String::new(),
            count => format!(" (and {} more)", count - 1),
        };
        // One finding per code, so that an allowlist can waive each code separately.
        sink.fire_as(
            format!("degraded+{code}"),
            format!("Analysis is degraded: {code}: {place}: {}{more}", first.message),
        );
    }
    Ok(())
}
