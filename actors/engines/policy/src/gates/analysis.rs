//! The `kedge_analysis` gate: gaps in the analysis.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::items::Items;
use kedge_artifact::problem::Problem;
use std::collections::BTreeMap;

pub const GATE: Gate = Gate {
    name: "kedge_analysis",
    description: "Checks whether the analysis of the image is complete.",
    state: State::Active,
    triggers: &[Trigger {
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
    }],
};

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
