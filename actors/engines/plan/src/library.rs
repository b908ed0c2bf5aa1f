//! Describes the upgrade of a library or program, in each place that has a copy.

use crate::base::BaseLayers;
use crate::instructions::{self, Upgrade};
use crate::limits::{PLACES_MAX, VIA_MAX};
use crate::origin::{Graph, Origin};
use crate::places;
use crate::text::{agree, list, list_up_to};
use crate::units::family;
use crate::versions::{compatibility, inexactness, is_go_toolchain, is_pre_release};
use kedge_artifact::java::manager_of;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_remedy::{FixStep, StepInstruction};
use std::collections::BTreeSet;

/// The upgrade in one place.
struct Part {
    /// `None` for the top directory of an asset that has no other copy.
    place: Option<String>,
    origin: Origin,
    instructions: Vec<StepInstruction>,
}

pub(crate) fn describe(
    step: &mut FixStep,
    upgrades: &[Upgrade<'_>],
    sbom: &Sbom,
    graph: &Graph<'_>,
    base: &BaseLayers,
) {
    let (old, new) = upgrades[0];
    let places = places::of(upgrades);
    let has_several = places.len() > 1;
    let part = |place: &places::Place<'_>| {
        let upgrades = place.upgrades();
        let members: Vec<&Package> = upgrades.iter().map(|(old, _)| *old).collect();
        let origin = graph.origin(&members, has_several.then_some(place.path));
        let is_inherited = !step.from_base && base.contains(members[0]);
        let mark = if is_inherited { " (from the base image)" } else { "" };
        Part {
            place: (has_several || !place.path.is_empty())
                .then(|| format!("{}{mark}", place.name(sbom))),
            instructions: place.run_there(sbom, instructions::upgrade(&upgrades, &origin)),
            origin,
        }
    };
    let parts: Vec<Part> = places.iter().map(part).collect();
    let via: BTreeSet<&String> = parts.iter().flat_map(|part| &part.origin.via).collect();
    step.via = via.into_iter().take(VIA_MAX).cloned().collect();
    step.title = format!("Upgrade {}", short_name(old));
    (step.from, step.to) = (old.version.clone(), new.version.clone());
    step.compatibility = compatibility(old, &new.version).to_owned();
    step.description = description(upgrades, &parts, &step.via);
    if step.compatibility == "major" {
        step.description += " This is a major upgrade, which can break the code that uses it.";
    }
    step.description.extend(management_advice(old, sbom, step.compatibility == "major"));
    step.instructions = merged_instructions(&parts);
    if step.compatibility == "major" && manager(old, sbom).is_some() {
        for instruction in &mut step.instructions {
            instruction.label = format!("Only as a last resort, in {}", instruction.label);
        }
    }

    let bundles: BTreeSet<&String> = parts.iter().flat_map(|it| &it.origin.bundled_in).collect();
    let is_only_bundled = parts.iter().all(|part| part.origin.is_only_bundled);
    if let Some(outer) = bundles.first().filter(|_| is_only_bundled && is_go_toolchain(old)) {
        step.title = format!("Upgrade {outer} for a newer Go");
    } else if let Some(outer) =
        bundles.first().filter(|_| is_only_bundled && old.kind == PackageKind::Binary)
    {
        step.title = format!("Upgrade {outer} for a newer {}", old.name);
    }
    for outer in bundles.iter().take(VIA_MAX) {
        step.estimate = true;
        step.notes.push(format!(
            "The result is an estimate: {outer} has its own copy, and kedge does not know which \
             release of {outer} contains the fix."
        ));
    }
    if is_pre_release(old, &new.version) && !is_pre_release(old, &old.version) {
        step.notes.push(format!(
            "{} is a pre-release, but advisories name no other fix. Use a later release if there \
             is one.",
            new.version
        ));
    }
    step.notes.extend(inexactness(new));
    let built_into = parts.iter().find_map(|part| part.origin.built_into.as_ref());
    step.bundled_in = bundles.first().copied().or(built_into).cloned().unwrap_or_default();
}

fn manager<'s>(package: &Package, sbom: &'s Sbom) -> Option<&'s str> {
    manager_of(&sbom.problems, &format!("{}:{}", package.name, package.version))
}

/// Names the parent, BOM or framework that has selected a Java library's version.
fn management_advice(package: &Package, sbom: &Sbom, is_major: bool) -> Option<String> {
    const BOOT: &str = "org.springframework.boot:spring-boot";
    if package.kind != PackageKind::Java {
        return None;
    }

    if let Some(manager) = manager(package, sbom) {
        let risk = if is_major {
            ", because its other libraries may not work with the new version"
        } else {
            ""
        };
        return Some(format!(
            " {manager} manages this version. Prefer a newer release of that{risk}."
        ));
    }

    // An archive or a Gradle lock file does not record who selected a version.
    let files = |it: &Package| -> BTreeSet<String> {
        it.locations.iter().map(|at| places::containing(it, &at.path).to_owned()).collect()
    };
    let mut frameworks =
        sbom.packages.iter().filter(|it| is_major && it.name == BOOT && it.id != package.id);
    let boot = frameworks.find(|it| !files(it).is_disjoint(&files(package)))?;
    Some(format!(
        " If Spring Boot {} uses this library, upgrade Spring Boot instead: it may not work with the \
         new version.",
        boot.version
    ))
}

/// Returns each instruction once. If the places need different ones, the labels name the places.
fn merged_instructions(parts: &[Part]) -> Vec<StepInstruction> {
    if parts.iter().all(|part| part.instructions == parts[0].instructions) {
        return parts[0].instructions.clone();
    }
    let mut merged: Vec<(&StepInstruction, Vec<&str>)> = Vec::new();
    for part in parts {
        for instruction in &part.instructions {
            match merged.iter_mut().find(|(known, _)| *known == instruction) {
                Some((_, places)) => places.extend(part.place.as_deref()),
                None => merged.push((instruction, part.place.as_deref().into_iter().collect())),
            }
        }
    }
    let labeled = |(instruction, places): (&StepInstruction, Vec<&str>)| StepInstruction {
        label: format!("In {}: {}", list_up_to(PLACES_MAX, &places), instruction.label),
        ..instruction.clone()
    };
    merged.into_iter().map(labeled).collect()
}

fn description(upgrades: &[Upgrade<'_>], parts: &[Part], via: &[String]) -> String {
    let (old, new) = upgrades[0];
    let (name, version) = (&old.name, &new.version);
    if kedge_matcher::is_windows(old) {
        return format!(
            "Rebuild with --pull on a base image that has Windows {version} or later. Windows \
             Update does not run in containers."
        );
    }
    if parts.iter().all(|part| part.origin.is_only_bundled) {
        let bundles: BTreeSet<_> = parts.iter().flat_map(|it| &it.origin.bundled_in).collect();
        let outer = list_up_to(PLACES_MAX, &Vec::from_iter(bundles));
        return format!("Upgrade {outer} to a release that contains {name} {version} or later.");
    }
    let mut text = match is_go_toolchain(old) {
        true => format!("Compile with Go {}", version.trim_start_matches(['g', 'o', 'v'])),
        false => format!("Upgrade {name} to {version}"),
    };
    let places: Vec<&str> = parts.iter().filter_map(|part| part.place.as_deref()).collect();
    let built_into = parts[0].origin.built_into.as_ref().filter(|_| parts.len() == 1);
    text += &match places[..] {
        [place] if place.ends_with(".php") => format!(". Its version was read from {place}."),
        [place] if built_into.is_none() => format!(" in {place}."),
        [] | [_] => ".".to_owned(),
        _ => format!(" in each of {} places: {}.", places.len(), list_up_to(PLACES_MAX, &places)),
    };
    let others = upgrades.iter().filter(|(other, _)| other.name != *name);
    let others: Vec<&str> = others.map(|(other, _)| short_name(other)).collect();
    if let Some(project) = family(old).filter(|_| !others.is_empty()) {
        text += &format!(
            " Upgrade {} with it, because {project} is released as a whole.",
            list(&others)
        );
    }
    if !via.is_empty() {
        let that = agree(via.len(), "that package", "those packages");
        text +=
            &format!(" It is installed through {}; you may have to upgrade {that} too.", list(via));
    }
    if let Some(outer) = built_into {
        text += &format!(" It is part of {outer}. If you do not build that, get a newer release.");
    }
    text
}

pub(crate) fn short_name(package: &Package) -> &str {
    if is_go_toolchain(package) {
        return "Go";
    }
    let artifact = package.name.split_once(':').filter(|_| package.kind == PackageKind::Java);
    artifact.map_or(&package.name, |(_, artifact)| artifact)
}
