//! Gate `licenses`.

use super::packages::{TYPE, is_type};
use super::{CannotEvaluate, Gate, Param, RestsOn, Rule, Sink, State, Trigger, Validator};
use crate::items::Items;
use crate::license::{denied, is_compound, is_same};
use kedge_artifact::package::Package;
use std::collections::HashMap;

const LICENSES: Param = Param {
    name: "licenses",
    description: "Licences; unknown for packages of which none is known.",
    example: "GPL-3.0-only,AGPL-3.0-only",
    required: true,
    validator: Validator::List(Items::Texts),
};

/// The gate.
pub const GATE: Gate = Gate {
    name: "licenses",
    description: "Judges the licences of packages. Of a choice (OR) one may take what is not denied.",
    state: State::Active,
    triggers: &[
        Trigger {
            name: "denylist_exact_match",
            description: "Fires when a package has one of the licences.",
            params: &[LICENSES, TYPE],
            rests_on: RestsOn::Contents,
            check: |rule, sink| match_licenses(rule, sink, "LICFULLMATCH", is_same),
        },
        Trigger {
            name: "denylist_partial_match",
            description: "Fires when a package's licence contains one of the texts.",
            params: &[LICENSES, TYPE],
            rests_on: RestsOn::Contents,
            check: |rule, sink| match_licenses(rule, sink, "LICSUBMATCH", contains),
        },
    ],
};

/// What a rule calls the licence of a package that states none.
const UNKNOWN: &str = "unknown";

fn contains(own: &str, wanted: &str) -> bool {
    own.to_lowercase().contains(&wanted.to_lowercase())
}

fn match_licenses(
    rule: &Rule<'_>,
    sink: &mut Sink<'_, '_>,
    code: &str,
    matches: fn(&str, &str) -> bool,
) -> Result<(), CannotEvaluate> {
    let wanted = rule.params.list("licenses");
    let compounds: Vec<&str> = wanted.iter().copied().filter(|name| is_compound(name)).collect();
    let is_denied = |own: &str| wanted.iter().any(|wanted| matches(own, wanted));
    let is_unknown_denied = wanted.iter().any(|wanted| wanted.eq_ignore_ascii_case(UNKNOWN));
    let kind = rule.params.text("package_type");
    let packages = rule.facts.sbom.packages.iter().filter(|package| is_type(package, kind));
    let mut found = Vec::new();
    // Thousands of packages state a few dozen licences.
    let mut read: HashMap<&str, Vec<&str>> = HashMap::new();
    for package in packages {
        if is_unstated(package) {
            found.extend(is_unknown_denied.then(|| format!("{}({UNKNOWN})", package.name)));
            continue;
        }
        for text in &package.licenses {
            let names = read.entry(text).or_insert_with(|| denied(text, &compounds, &is_denied));
            found.extend(names.iter().map(|name| format!("{}({name})", package.name)));
        }
    }
    if !found.is_empty() {
        sink.fire(format!(
            "{code} Packages are installed that have blacklisted licenses: {}",
            found.join(", ")
        ));
    }
    Ok(())
}

/// `NOASSERTION` says that nobody knows; `NONE` that there is no licence, which is one to deny.
fn is_unstated(package: &Package) -> bool {
    let says_nothing = |text: &String| {
        ["", "noassertion", UNKNOWN].iter().any(|word| text.trim().eq_ignore_ascii_case(word))
    };
    package.licenses.iter().all(says_nothing)
}
