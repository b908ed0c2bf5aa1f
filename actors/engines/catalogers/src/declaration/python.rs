//! Python manifests: `pyproject.toml` (PEP 621, PEP 735, Poetry), `Pipfile` and `requirements.in`.

use super::requirement::{Requirement, with_extra};
use super::{Declaration, Usage, is_exact, table, version_of};
use crate::development::is_development_file_name;
use crate::python::{listed, pinned_requirement, requirement_name};
use kedge_artifact::package::PackageKind;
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
        let version = version_of(dependency).map(|it| it.trim_start_matches(['=', ' ']));
        let version = version.filter(|version| is_exact(version, 1));
        let usage = match usage {
            Usage::Required if is_conditional(dependency) => Usage::Conditional,
            Usage::Required | Usage::Conditional | Usage::Development => usage,
        };
        declaration.add(&name, usage, version.and_then(|version| listed(&name, version, &[])));
    }
}

fn is_conditional(dependency: &Value) -> bool {
    let conditions = ["optional", "markers", "platform", "python", "sys_platform"];
    conditions.iter().any(|key| dependency.get(key).is_some())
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

    require_of_project(&mut declaration, manifest);

    let excluded = uv_list(manifest, "exclude-dependencies");
    declaration.required.retain(|name| !excluded.contains(name));

    let overridden = [excluded, overridden(manifest)].concat();
    declaration
        .pinned
        .retain(|it| requirement_name(&it.name).is_none_or(|name| !overridden.contains(&name)));
    declaration.overridden = overridden;
    declaration
}

/// Adds the requirements of a project and of its extras.
fn require_of_project(declaration: &mut Declaration, manifest: &Table) {
    let project = table(manifest, &["project"]);
    let of_poetry = table(manifest, &["tool", "poetry", "dependencies"]);

    let supported = [(project, "requires-python"), (of_poetry, "python")];
    let supported = supported.into_iter().find_map(|(table, key)| table?.get(key)?.as_str());
    let has_environments =
        table(manifest, &["tool", "uv"]).is_some_and(|it| it.contains_key("environments"));
    let targets = Targets { oldest_python: supported.and_then(lower_bound), has_environments };

    let mut lists = vec![(project.and_then(|it| it.get("dependencies")), Usage::Required)];
    let extras = table(manifest, &["project", "optional-dependencies"]).into_iter().flatten();
    lists.extend(extras.map(|(name, list)| (Some(list), usage_of_group(name))));

    for (list, usage) in lists {
        for text in list.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str) {
            require(declaration, text, usage, &targets);
        }
    }

    require_table(declaration, of_poetry, &targets);
}

/// Adds a PEP 508 requirement to those that a lock file must have.
fn require(declaration: &mut Declaration, text: &str, usage: Usage, targets: &Targets<'_>) {
    let (text, marker) = text.split_once(';').unwrap_or((text, ""));
    let Some(requirement) = parse(text).filter(|_| targets.may_need(marker)) else { return };

    let is_conditional = usage == Usage::Required && !marker.is_empty();
    declaration.require(requirement, if is_conditional { Usage::Conditional } else { usage });
}

/// Adds the requirements in a table of Poetry or Pipenv.
fn require_table(
    declaration: &mut Declaration,
    dependencies: Option<&Table>,
    targets: &Targets<'_>,
) {
    // Poetry has a list of constraints if they differ between environments.
    let constraints = dependencies.into_iter().flatten().flat_map(|(name, value)| {
        let all = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        all.iter().map(move |dependency| (name, dependency))
    });

    for (name, dependency) in constraints {
        let text = |key: &str| dependency.get(key).and_then(Value::as_str).unwrap_or_default();
        let is_locked = name != "python"
            && dependency.get("path").is_none()
            && targets.may_need(text("markers"))
            && targets.includes_python(text("python"));
        if !is_locked {
            continue;
        }

        let extras = dependency.get("extras").and_then(Value::as_array).into_iter().flatten();
        let extras =
            extras.filter_map(Value::as_str).map(|extra| with_extra(name, extra)).collect();
        let range = version_of(dependency).unwrap_or_default();

        let usage = if is_conditional(dependency) { Usage::Conditional } else { Usage::Required };
        declaration.require(Requirement { extras, ..Requirement::new(name, range) }, usage);
    }
}

/// Parses a PEP 508 requirement without its marker: `requests[socks] >=2.28`.
pub(crate) fn parse(text: &str) -> Option<Requirement> {
    let name = requirement_name(text)?;
    let is_name = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let rest = text.trim_start().trim_start_matches(is_name).trim_start();

    let (extras, range) =
        rest.strip_prefix('[').and_then(|it| it.split_once(']')).unwrap_or(("", rest));
    let extras = extras.split(',').filter(|extra| !extra.trim().is_empty());
    let extras = extras.map(|extra| with_extra(&name, extra)).collect();

    // `@` starts an address.
    let range = if range.contains('@') { "" } else { range.trim_matches(['(', ')', ' ']) };
    Some(Requirement { extras, ..Requirement::new(&name, range) })
}

/// The environments that a project's lock file covers.
#[derive(Default)]
struct Targets<'a> {
    oldest_python: Option<&'a str>,
    /// True if the project excludes some platforms.
    has_environments: bool,
}

impl Targets<'_> {
    /// Returns true if the marker certainly holds in one of the environments.
    fn may_need(&self, marker: &str) -> bool {
        let comparisons = marker.split("_version").skip(1);
        let mut ranges = comparisons.map(|it| it.split(['"', '\'']).take(2).collect::<String>());

        marker.trim().is_empty()
            || !self.has_environments && ranges.all(|range| self.includes_python(&range))
    }

    /// Returns true if the range has the oldest supported Python, or no upper bound.
    fn includes_python(&self, range: &str) -> bool {
        let range = range.trim();
        let is_open = range.is_empty() || range.starts_with('>') && !range.contains('<');
        let has = |oldest| Requirement::new("python", range).allows(PackageKind::Python, oldest);

        is_open
            || range.starts_with(['<', '=', '!', '^', '~']) && self.oldest_python.is_some_and(has)
    }
}

/// Returns `3.9` for `>=3.9,<4` or `^3.9`.
fn lower_bound(range: &str) -> Option<&str> {
    let clause = range.split(',').map(str::trim).find(|it| !it.starts_with(['<', '!']))?;
    Some(clause.trim_start_matches(['>', '=', '^', '~', ' ']).trim_end_matches(".*"))
}

/// Returns the packages for which uv or PDM installs another version than the project pins.
fn overridden(manifest: &Table) -> Vec<String> {
    let of_pdm = table(manifest, &["tool", "pdm", "resolution", "overrides"]).into_iter().flatten();
    let of_pdm = of_pdm.filter_map(|(name, _)| requirement_name(name));

    uv_list(manifest, "override-dependencies").into_iter().chain(of_pdm).collect()
}

/// Returns the names in a list of requirements in `[tool.uv]`.
fn uv_list(manifest: &Table, key: &str) -> Vec<String> {
    let list = table(manifest, &["tool", "uv"]).and_then(|it| it.get(key)?.as_array());
    list.into_iter().flatten().filter_map(Value::as_str).filter_map(requirement_name).collect()
}

/// Classifies an extra or group by its name: `test` is for development, but `postgres` is not.
fn usage_of_group(name: &str) -> Usage {
    if kedge_sbom::development::is_group(name) { Usage::Development } else { Usage::Conditional }
}

pub(super) fn pipfile(manifest: &Table) -> Declaration {
    let mut declaration = Declaration::default();
    add_table(&mut declaration, table(manifest, &["packages"]), Usage::Required);
    add_table(&mut declaration, table(manifest, &["dev-packages"]), Usage::Development);
    require_table(&mut declaration, table(manifest, &["packages"]), &Targets::default());
    declaration
}

/// Parses an input file of `pip-compile`.
pub(super) fn requirements_input(name: &str, text: &str) -> Declaration {
    let usage = if is_development_file_name(name) { Usage::Development } else { Usage::Required };
    let mut declaration = Declaration::default();
    for line in text.lines() {
        add(&mut declaration, line, usage);

        let requirement = line.split(" #").next().unwrap_or(line);
        require(&mut declaration, requirement, usage, &Targets::default());
    }
    declaration
}
