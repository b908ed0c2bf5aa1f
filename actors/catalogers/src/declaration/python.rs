//! Python manifests: `pyproject.toml` (PEP 621, PEP 735, Poetry), `Pipfile` and `requirements.in`.

use super::{Declaration, Usage, is_exact, table, version_of};
use crate::development::is_development_file_name;
use crate::python::{listed, pinned_requirement, requirement_name};
use std::collections::HashSet;
use toml::{Table, Value};

/// Adds a PEP 508 requirement.
pub(crate) fn add(declaration: &mut Declaration, requirement: &str, usage: Usage) {
    let requirement = requirement.split(" #").next().unwrap_or(requirement);
    let (requirement, marker) = requirement.split_once(';').unwrap_or((requirement, ""));
    let Some(name) = requirement_name(requirement) else { return };
    let is_conditional = usage == Usage::Required && !marker.trim().is_empty();
    let usage = if is_conditional { Usage::Conditional } else { usage };
    declaration.add(&name, usage, pinned_requirement(requirement));
}

fn add_list(declaration: &mut Declaration, list: Option<&Value>, usage: Usage) {
    for requirement in list.and_then(Value::as_array).into_iter().flatten() {
        add(declaration, requirement.as_str().unwrap_or_default(), usage);
    }
}

/// Adds the `name = "version"` entries of Poetry and Pipenv.
fn add_table(declaration: &mut Declaration, dependencies: Option<&Table>, usage: Usage) {
    for (name, dependency) in dependencies.into_iter().flatten() {
        let is_local = dependency.get("path").is_some();
        let Some(name) = requirement_name(name).filter(|it| it != "python" && !is_local) else {
            continue;
        };
        let conditions = ["optional", "markers", "platform", "python", "sys_platform"];
        let is_conditional = conditions.iter().any(|key| dependency.get(key).is_some());
        let version = version_of(dependency).map(|it| it.trim_start_matches(['=', ' ']));
        let version = version.filter(|version| is_exact(version, 1));
        let usage = match usage {
            Usage::Required if is_conditional => Usage::Conditional,
            Usage::Required | Usage::Conditional | Usage::Development => usage,
        };
        declaration.add(&name, usage, version.and_then(|version| listed(&name, version, &[])));
    }
}

pub(super) fn pyproject(manifest: &Table) -> Declaration {
    let (project, poetry) = (table(manifest, &["project"]), table(manifest, &["tool", "poetry"]));
    let name = project.or(poetry).and_then(|it| requirement_name(it.get("name")?.as_str()?));
    let dynamic = project.and_then(|it| it.get("dynamic")?.as_array()).into_iter().flatten();
    let of_poetry = table(manifest, &["tool", "poetry", "dependencies"]);
    let mut declaration = Declaration {
        project: name.unwrap_or_default(),
        is_partial: of_poetry.is_none()
            && dynamic.filter_map(Value::as_str).any(|field| field == "dependencies"),
        ..Declaration::default()
    };
    add_list(&mut declaration, project.and_then(|it| it.get("dependencies")), Usage::Required);
    add_table(&mut declaration, of_poetry, Usage::Required);
    for path in [&["project", "optional-dependencies"][..], &["dependency-groups"]] {
        for (name, list) in table(manifest, path).into_iter().flatten() {
            add_list(&mut declaration, Some(list), usage_of_group(name));
        }
    }
    let older = table(manifest, &["tool", "poetry", "dev-dependencies"]);
    add_table(&mut declaration, older, Usage::Development);
    for (name, group) in table(manifest, &["tool", "poetry", "group"]).into_iter().flatten() {
        let dependencies = group.get("dependencies").and_then(Value::as_table);
        add_table(&mut declaration, dependencies, usage_of_group(name));
    }

    let overridden = overridden(manifest);
    declaration
        .pinned
        .retain(|it| requirement_name(&it.name).is_none_or(|name| !overridden.contains(&name)));
    declaration
}

/// Returns the packages for which uv or PDM installs another version than the project pins.
fn overridden(manifest: &Table) -> HashSet<String> {
    let of_uv = table(manifest, &["tool", "uv"]).and_then(|it| it.get("override-dependencies"));
    let of_uv = of_uv.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let of_pdm = table(manifest, &["tool", "pdm", "resolution", "overrides"]).into_iter().flatten();

    of_uv.chain(of_pdm.map(|(name, _)| name.as_str())).filter_map(requirement_name).collect()
}

/// Classifies an extra or group by its name: `test` is for development, but `postgres` is not.
fn usage_of_group(name: &str) -> Usage {
    if kedge_sbom::development::is_group(name) { Usage::Development } else { Usage::Conditional }
}

pub(super) fn pipfile(manifest: &Table) -> Declaration {
    let mut declaration = Declaration::default();
    add_table(&mut declaration, table(manifest, &["packages"]), Usage::Required);
    add_table(&mut declaration, table(manifest, &["dev-packages"]), Usage::Development);
    declaration
}

/// Parses an input file of `pip-compile`.
pub(super) fn requirements_input(name: &str, text: &str) -> Declaration {
    let usage = if is_development_file_name(name) { Usage::Development } else { Usage::Required };
    let mut declaration = Declaration::default();
    for line in text.lines() {
        add(&mut declaration, line, usage);
    }
    declaration
}
