//! The `stig` gate: checks that an image has a recent STIG evaluation.

use super::vulnerabilities::older;
use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use kedge_artifact::time::Timestamp;

const DAYS: &str = "max_days_since_stig_evaluation";

pub const GATE: Gate = Gate {
    name: "stig",
    description: "Checks that the image has a recent STIG evaluation.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "no_stig_evaluations_available",
            description: "Fires when the image has no STIG evaluation.",
            params: &[],
            depends_on: Dependency::Nothing,
            check: missing,
        },
        Trigger {
            name: "stig_evaluations_outdated",
            description: "Fires when all STIG evaluations of the image are too old.",
            params: &[Param {
                name: DAYS,
                description: "Maximum age of the newest evaluation, in days.",
                example: "7",
                required: true,
                validator: Validator::Integer(0),
            }],
            depends_on: Dependency::Nothing,
            check: outdated,
        },
    ],
};

fn evaluations<'a>(rule: &Rule<'a>) -> Result<&'a [Timestamp], CannotEvaluate> {
    let unknown = || CannotEvaluate::because("the image's STIG evaluations are not available");
    rule.facts.context.stigs.ok_or_else(unknown)
}

fn missing(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    if evaluations(rule)?.is_empty() {
        sink.fire("No STIG evaluations are available for this image".to_owned());
    }
    Ok(())
}

fn outdated(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let days = rule.need(rule.params.integer(DAYS), DAYS)?;
    let found = evaluations(rule)?;
    if !found.is_empty() && found.iter().all(|at| older(rule, *at, days)) {
        sink.fire(format!("All STIG evaluations of this image are older than {days} days"));
    }
    Ok(())
}
