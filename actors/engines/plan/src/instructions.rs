//! Writes the commands and file changes of a step.
//!
//! Names and versions come from untrusted images and feeds. A step gets instructions only if they
//! consist of characters that its ecosystem allows, none of which has a meaning in a shell or in
//! XML. Quoting alone is not enough: a package manager reads `--index-url=…` as an option and
//! `user/repository` as a download.

use crate::limits::VIA_MAX;
use crate::origin::{Origin, allows, is_application};
use crate::versions::{inexactness, is_go_toolchain, is_in_series, series_range};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use kedge_remedy::StepInstruction;
use std::collections::BTreeSet;

/// The package that provides each OS package manager, and its command to upgrade packages.
const OS_MANAGERS: [(&str, &str); 8] = [
    ("apt", "apt-get update && apt-get install -y --only-upgrade"),
    ("apk-tools", "apk upgrade --no-cache"),
    ("dnf", "dnf upgrade -y"),
    ("dnf5", "dnf upgrade -y"),
    ("microdnf", "microdnf update -y"),
    ("tdnf", "tdnf upgrade -y"),
    ("yum", "yum update -y"),
    ("zypper", "zypper --non-interactive update"),
];

/// An installed package and its replacement.
pub(crate) type Upgrade<'a> = (&'a Package, &'a Package);

fn instruction(label: impl Into<String>, language: &str, text: String) -> StepInstruction {
    StepInstruction { label: label.into(), language: language.to_owned(), text }
}

fn is_plain(text: &str, punctuation: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

fn is_plain_name(kind: PackageKind, name: &str) -> bool {
    let both = |(first, second): (&str, &str)| is_plain(first, "._-") && is_plain(second, "._-");
    if kind == PackageKind::Java {
        name.split_once(':').is_some_and(both)
    } else if let Some(scoped) = name.strip_prefix('@').filter(|_| kind == PackageKind::Npm) {
        scoped.split_once('/').is_some_and(both)
    } else if kind == PackageKind::Composer {
        name.split_once('/').is_some_and(both)
    } else if kind == PackageKind::Go {
        is_plain(name, "._-/")
    } else {
        is_plain(name, "._-+")
    }
}

/// Returns true if a name and a version are safe as arguments of a package manager, and in its files.
#[must_use]
pub fn is_plain_package(kind: PackageKind, name: &str, version: &str) -> bool {
    is_plain_name(kind, name) && is_plain(version, "._-+")
}

fn has_plain_name(package: &Package) -> bool {
    is_plain_name(package.kind, &package.name)
}

fn is_found_in(package: &Package, is_file: impl Fn(&str) -> bool) -> bool {
    package.locations.iter().any(|location| is_file(&location.path))
}

pub(crate) fn base_image(from: &str, to: &str) -> Vec<StepInstruction> {
    if ![from, to].iter().all(|name| is_plain(name, "._-/:@")) {
        return Vec::new();
    }
    vec![instruction("Dockerfile", "diff", format!("-FROM {from}\n+FROM {to}"))]
}

/// Returns no instruction if the image has no package manager.
pub(crate) fn os_packages(sbom: &Sbom, upgrades: &[Upgrade<'_>]) -> Vec<StepInstruction> {
    let has = |name: &str| sbom.packages.iter().any(|it| it.kind.is_os() && it.name == name);
    let manager = OS_MANAGERS.iter().find(|(package, _)| has(package));
    let Some((_, command)) = manager.filter(|_| upgrades.iter().all(|it| has_plain_name(it.0)))
    else {
        return Vec::new();
    };
    let names: BTreeSet<&str> = upgrades.iter().map(|(old, _)| old.name.as_str()).collect();
    let names = names.into_iter().collect::<Vec<_>>().join(" ");
    vec![instruction("Dockerfile, as root", "dockerfile", format!("RUN {command} {names}"))]
}

pub(crate) fn upgrade(upgrades: &[Upgrade<'_>], origin: &Origin) -> Vec<StepInstruction> {
    let is_safe = |(old, new): &Upgrade<'_>| {
        let has_plain_versions = is_plain(&old.version, "._-+") && is_plain(&new.version, "._-+");
        has_plain_name(old) && has_plain_versions && inexactness(new).is_none()
    };
    let (old, new) = upgrades[0];
    if origin.is_only_bundled || is_application(old) || !upgrades.iter().all(is_safe) {
        return Vec::new();
    }

    let is_installed_by_conda = is_found_in(old, |path| path.contains("/conda-meta/"));
    if let Some(name) = origin.conda_build.as_ref().or(is_installed_by_conda.then_some(&old.name)) {
        return conda(name, &new.version).into_iter().collect();
    }

    type Writer = fn(&[Upgrade<'_>], &Origin) -> Vec<StepInstruction>;
    let writers: [(PackageKind, Writer); 5] = [
        (PackageKind::Python, python),
        (PackageKind::Npm, npm),
        (PackageKind::Java, maven),
        (PackageKind::Go, go),
        (PackageKind::Rust, cargo),
    ];
    let writer = writers.iter().find(|(kind, _)| *kind == new.kind);
    writer.map(|(_, write)| write(upgrades, origin)).unwrap_or_default()
}

/// A channel does not build every release, so the command accepts a later one.
fn conda(name: &str, version: &str) -> Option<StepInstruction> {
    let command = format!("conda install '{name}>={version}'");
    is_plain_name(PackageKind::Conda, name)
        .then(|| instruction("Conda, in that environment", "sh", command))
}

fn python(upgrades: &[Upgrade<'_>], origin: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    let (name, from, to) = (&old.name, &old.version, &new.version);
    let pin = format!("-{name}=={from}\n+{name}=={to}");
    if is_found_in(old, |path| path.contains(".dist-info") || path.contains(".egg-info")) {
        vec![
            instruction("pip", "sh", format!("pip install '{name}=={to}'")),
            instruction("requirements.txt, if it pins the package", "diff", pin),
        ]
    } else if is_found_in(old, |path| path.ends_with(".txt")) {
        vec![instruction("Requirements file (keep extras and markers; update hashes)", "diff", pin)]
    } else if is_found_in(old, |path| path.ends_with("/uv.lock")) {
        uv(new, origin).into_iter().collect()
    } else if is_found_in(old, |path| path.ends_with("/poetry.lock")) {
        vec![poetry(new, origin)]
    } else {
        Vec::new()
    }
}

/// Returns a requirement that is an exact version only if the declared one is.
fn python_requirement(new: &Package, origin: &Origin) -> String {
    let is_pin = |range: &String| {
        range.starts_with(|c: char| c == '=' || c.is_ascii_digit()) && !range.contains('*')
    };
    let operator = if origin.declared_ranges.iter().any(is_pin) { "==" } else { ">=" };
    format!("'{}{operator}{}'", new.name, new.version)
}

/// Returns true if the manifests allow the package. Python's empty range allows every version.
fn is_declared(new: &Package, origin: &Origin) -> bool {
    origin.is_certain
        && origin.declared_ranges.iter().all(|range| range.is_empty() || allows(range, new))
}

fn poetry(new: &Package, origin: &Origin) -> StepInstruction {
    if is_declared(new, origin) {
        return instruction("Poetry", "sh", format!("poetry update --lock {}", new.name));
    }

    let command = format!("poetry add --lock {}", python_requirement(new, origin));
    instruction("Poetry (keep the package's extras)", "sh", command)
}

fn uv(new: &Package, origin: &Origin) -> Option<StepInstruction> {
    let add = |project: &String| {
        let requirement = python_requirement(new, origin);
        is_plain(project, "._-")
            .then(|| format!("uv add --no-sync --package {project} {requirement}"))
    };
    let has_ranges = !origin.declared_ranges.is_empty();
    let project_count =
        if has_ranges && is_declared(new, origin) { 0 } else { origin.projects.len() };

    let command = match project_count {
        0 => format!("uv lock --upgrade-package '{}=={}'", new.name, new.version),
        1 => add(origin.projects.keys().next()?)?,
        // Each `uv add` would fail while another member pins the old version.
        _ => return None,
    };
    Some(instruction("uv", "sh", command))
}

fn npm(upgrades: &[Upgrade<'_>], origin: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    let (name, to) = (&old.name, &new.version);
    let is_from =
        |marks: &[&str]| is_found_in(old, |path| marks.iter().any(|it| path.contains(it)));
    if is_from(&["pnpm-lock.yaml", "/.pnpm/"]) {
        return pnpm(upgrades[0], origin);
    }
    if is_from(&["yarn.lock", "/.yarn/"]) {
        return yarn(upgrades[0], origin);
    }
    if is_from(&["bun.lock"]) {
        return Vec::new();
    }

    if is_found_in(old, |path| {
        path.contains("/lib/node_modules/") && path.matches("/node_modules/").count() == 1
    }) {
        return vec![instruction("npm", "sh", format!("npm install --global {name}@{to}"))];
    }
    if origin.is_within_ranges(new) {
        return vec![instruction("npm", "sh", format!("npm update {name}"))];
    }

    let Some((indirect, workspaces)) =
        npm_override(upgrades[0], origin).zip(npm_workspaces(origin))
    else {
        return Vec::new();
    };
    let is_nested = !is_found_in(old, |path| path.matches("/node_modules/").count() < 2);
    if let Some(alias) = npm_alias(old) {
        let is_direct = !is_nested && origin.dependents.is_empty();
        let command = format!("npm install {alias}@npm:{name}@{to}{workspaces}");
        let is_usable = is_direct && is_plain_name(PackageKind::Npm, alias);
        return is_usable.then(|| instruction("npm", "sh", command)).into_iter().collect();
    }
    // After `npm install` alone, a library that needs the old version gets its own copy.
    let install = format!("npm install {name}@{to}{workspaces}");
    let direct =
        if origin.dependents.is_empty() { install } else { format!("{install} && {indirect}") };
    match (origin.via.is_empty() && !is_nested, origin.is_certain || is_nested) {
        (true, true) => vec![instruction("npm", "sh", direct)],
        (false, true) => vec![instruction("npm", "sh", indirect)],
        (_, false) => vec![
            instruction("npm, if package.json lists this version", "sh", direct),
            instruction("npm, otherwise", "sh", indirect),
        ],
    }
}

/// Returns whether the package may be a direct dependency, and whether it may be an indirect one.
fn usage(origin: &Origin) -> (bool, bool) {
    let is_direct = !origin.projects.is_empty() || !origin.is_certain && origin.via.is_empty();
    (is_direct, !origin.dependents.is_empty() || !is_direct)
}

fn yarn((old, new): Upgrade<'_>, origin: &Origin) -> Vec<StepInstruction> {
    let name = &old.name;
    let to = &new.version;

    // Yarn's lock file does not show which workspace depends on a package, but a resolution covers all.
    let is_anywhere = origin.has_workspaces && origin.projects.is_empty();
    let (is_direct, is_indirect) = if is_anywhere { (false, true) } else { usage(origin) };

    let mut commands = Vec::new();
    for (project, _) in origin.projects.iter().filter(|(_, is_member)| **is_member) {
        if !is_plain_name(PackageKind::Npm, project) {
            return Vec::new();
        }
        commands.push(format!("yarn workspace {project} add {name}@{to}"));
    }
    if is_direct && (commands.is_empty() || origin.projects.values().any(|is_member| !is_member)) {
        commands.push(format!("yarn add {name}@{to}"));
    }

    // A resolution that works in every release of Yarn applies to all versions of the package.
    if is_indirect && origin.has_other_series {
        return Vec::new();
    }
    if is_indirect {
        commands.push(format!("npm pkg set 'resolutions[{name}]={to}' && yarn install"));
    }

    let label = if is_direct {
        "Yarn"
    } else {
        "Yarn (if package.json lists the package, change it there too)"
    };
    vec![instruction(label, "sh", commands.join(" && "))]
}

fn pnpm((old, new): Upgrade<'_>, origin: &Origin) -> Vec<StepInstruction> {
    let name = &old.name;
    let from = &old.version;
    let to = &new.version;

    let (_, is_indirect) = usage(origin);
    if !is_indirect && !origin.has_other_series {
        return vec![instruction("pnpm", "sh", format!("pnpm update --recursive {name}@{to}"))];
    }

    // pnpm keeps the old version in `node_modules` for a week.
    let install = "pnpm install --no-frozen-lockfile && pnpm prune";

    // An earlier override would still apply, so it is replaced. This selector also fits later fixes.
    let earlier =
        origin.overrides.iter().filter_map(|entry| entry.keys.last()).find(|key| is_safe_key(key));
    let selector = earlier.cloned().unwrap_or_else(|| format!("{name}@{}", series_range(from)));
    let command = format!("npm pkg set 'pnpm.overrides[{selector}]=^{to}' && {install}");
    let setting = format!("overrides:\n  '{selector}': ^{to}");
    vec![
        instruction("pnpm 10 or earlier", "sh", command),
        instruction(
            format!("Later releases: add to pnpm-workspace.yaml, and run {install}"),
            "yaml",
            setting,
        ),
    ]
}

/// A constraint raises the version of a direct or indirect dependency. Both of Gradle's languages
/// accept this form.
fn gradle(upgrades: &[Upgrade<'_>]) -> Vec<StepInstruction> {
    let entry =
        |(_, new): &Upgrade<'_>| format!("    implementation(\"{}:{}\")\n", new.name, new.version);
    let entries: BTreeSet<String> = upgrades.iter().map(entry).collect();
    let block =
        format!("dependencies {{\n  constraints {{\n{}  }}\n}}", String::from_iter(entries));

    let label = "build.gradle or build.gradle.kts: replace each declared version, or else add";
    let mut all = vec![instruction(label, "groovy", block)];
    if is_found_in(upgrades[0].0, |path| path.ends_with("/gradle.lockfile")) {
        let command = "gradle dependencies --write-locks".to_owned();
        all.push(instruction("Then, with gradle or your wrapper", "sh", command));
    }
    all
}

/// Returns the package's directory in `node_modules`, if it is never installed under its own name.
fn npm_alias(package: &Package) -> Option<&str> {
    let directories = package.locations.iter().filter_map(|location| {
        location.path.rsplit_once("/node_modules/")?.1.strip_suffix("/package.json")
    });
    directories.max_by_key(|it| *it == package.name).filter(|it| *it != package.name)
}

/// Returns the options that select the workspaces that depend on a package, or `None` if a name is
/// not safe to print.
fn npm_workspaces(origin: &Origin) -> Option<String> {
    let mut options = String::new();
    for (name, _) in origin.projects.iter().filter(|(_, is_member)| **is_member) {
        options += " --workspace ";
        options += is_plain_name(PackageKind::Npm, name).then_some(name)?;
    }
    if !options.is_empty() && origin.projects.values().any(|is_member| !is_member) {
        options += " --include-workspace-root";
    }
    Some(options)
}

fn is_safe_key(key: &str) -> bool {
    key.chars().all(|c| c.is_ascii_alphanumeric() || "@/._-^~<>* ".contains(c))
}

fn npm_override((old, new): Upgrade<'_>, origin: &Origin) -> Option<String> {
    let name = &old.name;
    let update = format!("npm update {name}");
    if !origin.dependent_ranges.is_empty()
        && origin.overrides.is_empty()
        && origin.dependent_ranges.iter().all(|it| allows(it, new))
    {
        return Some(update);
    }

    // An earlier override would still apply, so it is replaced.
    let range = format!("^{}", new.version);
    if !origin.overrides.is_empty() {
        let entries = origin.overrides.iter().map(|entry| {
            let path: String = entry.keys.iter().skip(1).flat_map(|key| ["[", key, "]"]).collect();
            entry
                .keys
                .iter()
                .all(|key| is_safe_key(key))
                .then(|| format!("'overrides{path}={range}'"))
        });
        return Some(format!(
            "npm pkg set {} && {update}",
            entries.collect::<Option<Vec<_>>>()?.join(" ")
        ));
    }

    // A range lets later fixes in. npm compares the override of a direct dependency with its declared range.
    let is_declared = !origin.projects.is_empty() || !origin.is_certain;
    let selector = if is_declared || origin.has_direct_sibling {
        old.version.clone()
    } else {
        series_range(&old.version)
    };
    let entry = |scope: &str| format!("'overrides{scope}[{name}@{selector}]={range}'");
    let mut entries = vec![entry("")];
    // npm rejects a top-level override that overlaps the range of a direct dependency (EOVERRIDE).
    if origin.has_direct_sibling {
        let dependents = &origin.dependents;
        let are_plain = dependents.iter().all(|it| is_plain_name(PackageKind::Npm, it));
        if dependents.len() > VIA_MAX || !are_plain {
            return None;
        }
        if !dependents.is_empty() {
            entries = dependents.iter().map(|it| entry(&format!("[{it}]"))).collect();
        }
    }
    Some(format!("npm pkg set {} && {update}", entries.join(" ")))
}

/// Returns no command: `versions:use-dep-version` succeeds without a change if a parent manages the
/// version, or if a property also sets the version of another artifact.
fn maven(upgrades: &[Upgrade<'_>], _: &Origin) -> Vec<StepInstruction> {
    let endings =
        [".lockfile", ".gradle", ".gradle.kts", ".versions.toml", "/verification-metadata.xml"];
    if is_found_in(upgrades[0].0, |path| endings.iter().any(|ending| path.ends_with(ending))) {
        return gradle(upgrades);
    }

    let entry = |(_, new): &Upgrade<'_>| {
        let (group, artifact) = new.name.split_once(':')?;
        Some(format!(
            "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>\
             <version>{}</version></dependency>",
            new.version
        ))
    };
    let entries: BTreeSet<String> = upgrades.iter().filter_map(entry).collect();
    let label = "pom.xml: replace each declared version, or else add to dependencyManagement";
    vec![instruction(label, "xml", entries.into_iter().collect::<Vec<_>>().join("\n"))]
}

fn go(upgrades: &[Upgrade<'_>], _: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    if !is_go_toolchain(old) {
        // Unlike `go get`, this never downgrades a module that an earlier step has upgraded.
        let command = format!("go mod edit -require={}@{} && go mod tidy", old.name, new.version);
        return vec![instruction("Go", "sh", command)];
    }
    // Advisories write 1.27.0-rc.3 for the toolchain go1.27rc3.
    if new.version.contains('-') {
        return Vec::new();
    }
    // Go ignores a toolchain line in go.mod if GOTOOLCHAIN is `local`, as in the golang images.
    let line = format!("ENV GOTOOLCHAIN=go{}", new.version.trim_start_matches(['g', 'o', 'v']));
    vec![instruction("Dockerfile, before the build (Go 1.21 or later)", "dockerfile", line)]
}

fn cargo(upgrades: &[Upgrade<'_>], _: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    // Another series needs a change in the manifest of each dependent.
    if !is_in_series(old, &new.version) {
        return Vec::new();
    }
    let command = format!("cargo update -p {}@{} --precise {}", old.name, old.version, new.version);
    vec![instruction("Cargo", "sh", command)]
}
