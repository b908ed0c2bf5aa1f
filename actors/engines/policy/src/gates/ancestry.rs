//! The `ancestry` gate: the images that an image was built on.

use super::{
    CannotEvaluate, Dependency, Gate, Param, Rule, Sink, State, Trigger, Validator, report_gap,
};
use crate::facts::{Ancestor, Ancestry};
use crate::items::Items;
use kedge_artifact::reference::Reference;

const fn list(name: &'static str, description: &'static str, example: &'static str) -> Param {
    Param { name, description, example, required: true, validator: Validator::List(Items::Names) }
}

const DIGEST: &str = "sha256:4ad1d1fae1d3f1a5a1bd7a2dc6fbb2a8dd0e7c1a1f4c0d4f3ea8a0ee7ce0c9f4";
const TAG: &str = "docker.io/library/debian:12";

pub const GATE: Gate = Gate {
    name: "ancestry",
    description: "Checks the images that an image was built on: those named in its metadata, and images \
         in the account whose layers are its lowest layers.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "allowed_base_image_digest",
            description: "Fires when the base image is unknown or has none of the listed digests.",
            params: &[list("base_digest", "Digests of the allowed base images.", DIGEST)],
            depends_on: Dependency::Nothing,
            check: |rule, sink| allowed(rule, sink, "base_digest"),
        },
        Trigger {
            name: "allowed_base_image_tag",
            description: "Fires when the base image is unknown or has none of the listed tags.",
            params: &[list("base_tag", "Tags of the allowed base images.", TAG)],
            depends_on: Dependency::Nothing,
            check: |rule, sink| allowed(rule, sink, "base_tag"),
        },
        Trigger {
            name: "denylist_ancestor_image_digest",
            description: "Fires for each listed digest that belongs to an ancestor.",
            params: &[list("ancestor_digest", "Digests of the denied ancestors.", DIGEST)],
            depends_on: Dependency::Nothing,
            check: |rule, sink| denied(rule, sink, "ancestor_digest"),
        },
        Trigger {
            name: "denylist_ancestor_image_tag",
            description: "Fires for each listed tag that belongs to an ancestor.",
            params: &[list("ancestor_tag", "Tags of the denied ancestors.", TAG)],
            depends_on: Dependency::Nothing,
            check: |rule, sink| denied(rule, sink, "ancestor_tag"),
        },
        Trigger {
            name: "no_ancestors_analyzed",
            description: "Fires when no ancestor is known.",
            params: &[],
            depends_on: Dependency::Nothing,
            check: none_known,
        },
    ],
};

/// Parameters that name ancestors whose layers must be known.
pub(crate) const DENIED: &[&str] = &["ancestor_digest", "ancestor_tag"];

fn ancestry<'a>(rule: &Rule<'a>) -> Result<&'a Ancestry, CannotEvaluate> {
    let unknown = || CannotEvaluate::because("the image's ancestors are unknown");
    rule.facts.context.ancestry.ok_or_else(unknown)
}

/// Returns true if `wanted` is a digest or tag of the ancestor. Tags are normalized before
/// comparison.
fn is_named(ancestor: &Ancestor, wanted: &str) -> bool {
    if let Ok(digest) = wanted.parse() {
        return ancestor.digests.contains(&digest);
    }
    let same = |tag: &String| match (tag.parse::<Reference>(), wanted.parse::<Reference>()) {
        (Ok(tag), Ok(wanted)) => tag == wanted,
        (Err(_), _) | (_, Err(_)) => tag == wanted,
    };
    ancestor.tags.iter().any(same)
}

fn display_name(ancestor: &Ancestor) -> String {
    let digest = || ancestor.digests.first().map(ToString::to_string).unwrap_or_default();
    ancestor.tags.first().cloned().unwrap_or_else(digest)
}

fn allowed(rule: &Rule<'_>, sink: &mut Sink<'_, '_>, name: &str) -> Result<(), CannotEvaluate> {
    let wanted = rule.params.list(name);
    let bases: Vec<&Ancestor> = ancestry(rule)?.ancestors.iter().filter(|it| it.is_base).collect();
    if bases.iter().any(|base| wanted.iter().any(|wanted| is_named(base, wanted))) {
        return Ok(());
    }
    // The ID does not include the base image, so an allowlist item keeps matching after a rebuild.
    let message = match bases.first() {
        Some(base) => format!("Base image is not allowed: {}", display_name(base)),
        None => "Base image is unknown, so it is not allowed: add the allowed base images to the \
             account so that their layers can be compared"
            .to_owned(),
    };
    sink.fire_as("base_image_not_allowed", message);
    Ok(())
}

fn denied(rule: &Rule<'_>, sink: &mut Sink<'_, '_>, name: &str) -> Result<(), CannotEvaluate> {
    let Ancestry { ancestors, unknown } = ancestry(rule)?;
    let mut gap = None;
    for wanted in rule.params.list(name) {
        if ancestors.iter().any(|ancestor| is_named(ancestor, wanted)) {
            sink.fire_as(format!("ancestor+{wanted}"), format!("Image is built on {wanted}"));
        } else if unknown.contains(wanted) {
            let what = format!(
                "cannot determine whether the image is built on {wanted}; add that image to the \
                 account so that its layers can be compared"
            );
            gap = gap.or(Some(CannotEvaluate(what)));
        }
    }
    report_gap(gap)
}

fn none_known(rule: &Rule<'_>, sink: &mut Sink<'_, '_>) -> Result<(), CannotEvaluate> {
    if ancestry(rule)?.ancestors.is_empty() {
        sink.fire("No ancestor of this image is known");
    }
    Ok(())
}
