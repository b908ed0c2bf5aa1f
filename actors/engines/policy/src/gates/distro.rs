//! The `distro` gate.

use super::{CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator};
use crate::params::{COMPARISONS, Comparison, order};

pub const GATE: Gate = Gate {
    name: "distro",
    description: "Checks the image's Linux distribution.",
    state: State::Active,
    triggers: &[Trigger {
        name: "deny",
        description: "Fires when the image has the given distribution and version.",
        params: &[
            Param {
                name: "distro",
                description: "Distribution, as in the ID field of os-release.",
                example: "debian",
                required: true,
                validator: Validator::Name,
            },
            Param {
                name: "version",
                description: "Version to compare with. Default: any version.",
                example: "11",
                required: false,
                validator: Validator::Text,
            },
            Param {
                name: "check",
                description: "Operator for comparing the image's version with the given version. \
                     Default: =.",
                example: "<",
                required: false,
                validator: Validator::Words(COMPARISONS),
            },
        ],
        depends_on: Dependency::Contents,
        check: deny,
    }],
};

fn deny(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    let wanted = rule.need(rule.params.text("distro"), "distro")?;
    let Some(distro) = &rule.facts.sbom.distro else {
        return Err(CannotEvaluate::because("the image's distribution is unknown"));
    };
    if !distro.id.eq_ignore_ascii_case(wanted) {
        return Ok(());
    }
    let check = rule.params.comparison("check").unwrap_or(Comparison::Equal);
    let word = rule.params.word("check").unwrap_or("=");
    match rule.params.text("version") {
        None => sink.fire(format!("Image distro '{}' is denied", distro.id)),
        Some(version) if distro.version_id.is_empty() => {
            return Err(CannotEvaluate::because(format!(
                "{} has no version to compare with '{version}'",
                distro.id
            )));
        }
        Some(version) if check.holds(order(&distro.version_id, version)) => sink.fire(format!(
            "Image distro '{}' version '{}' is denied: check '{word}' against '{version}'",
            distro.id, distro.version_id
        )),
        Some(_) => {}
    }
    Ok(())
}
