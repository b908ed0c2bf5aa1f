//! Writes the commands and file changes of a step.
//!
//! Names and versions come from untrusted images and feeds. A step gets instructions only if they
//! consist of characters that its ecosystem allows, none of which has a meaning in a shell or in
//! XML. Quoting alone is not enough: a package manager reads `--index-url=…` as an option and
//! `user/repository` as a download.

use crate::origin::{Origin, is_application};
use crate::versions::{is_exact, is_go_toolchain, is_in_series};
use kedge_api::kedge::fix_plan::StepInstruction;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::sbom::Sbom;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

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

fn has_plain_name(package: &Package) -> bool {
    let name = package.name.as_str();
    let both = |(first, second): (&str, &str)| is_plain(first, "._-") && is_plain(second, "._-");
    if package.kind == PackageKind::Java {
        name.split_once(':').is_some_and(both)
    } else if let Some(scoped) = name.strip_prefix('@').filter(|_| package.kind == PackageKind::Npm)
    {
        scoped.split_once('/').is_some_and(both)
    } else if package.kind == PackageKind::Go {
        is_plain(name, "._-/")
    } else {
        is_plain(name, "._-+")
    }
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
        has_plain_name(old) && has_plain_versions && is_exact(new)
    };
    let (old, new) = upgrades[0];
    if origin.is_only_bundled || is_application(old) || !upgrades.iter().all(is_safe) {
        return Vec::new();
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

fn python(upgrades: &[Upgrade<'_>], _: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    let (name, from, to) = (&old.name, &old.version, &new.version);
    let pin = format!("-{name}=={from}\n+{name}=={to}");
    if is_found_in(old, |path| path.contains(".dist-info") || path.contains(".egg-info")) {
        vec![
            instruction("pip", "sh", format!("pip install '{name}=={to}'")),
            instruction("requirements.txt, if it pins the package", "diff", pin),
        ]
    } else if is_found_in(old, |path| path.ends_with(".txt")) {
        vec![instruction("requirements.txt", "diff", pin)]
    } else {
        Vec::new()
    }
}

fn npm(upgrades: &[Upgrade<'_>], origin: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    let (name, from, to) = (&old.name, &old.version, &new.version);
    let other_tools = ["yarn.lock", "pnpm-lock.yaml", "bun.lock", "/.pnpm/", "/.yarn/"];
    if is_found_in(old, |path| other_tools.iter().any(|mark| path.contains(mark))) {
        return Vec::new();
    }
    if is_found_in(old, |path| {
        path.contains("/lib/node_modules/") && path.matches("/node_modules/").count() == 1
    }) {
        return vec![instruction("npm", "sh", format!("npm install --global {name}@{to}"))];
    }
    let direct = format!("npm install {name}@{to}");
    let indirect = format!("npm pkg set 'overrides[{name}@{from}]={to}' && npm update {name}");
    let is_nested = !is_found_in(old, |path| path.matches("/node_modules/").count() < 2);
    match (origin.via.is_empty() && !is_nested, origin.is_certain || is_nested) {
        (true, true) => vec![instruction("npm", "sh", direct)],
        (false, true) => vec![instruction("npm", "sh", indirect)],
        (_, false) => vec![
            instruction("npm, if package.json lists this version", "sh", direct),
            instruction("npm, otherwise", "sh", indirect),
        ],
    }
}

fn maven(upgrades: &[Upgrade<'_>], _: &Origin) -> Vec<StepInstruction> {
    if is_found_in(upgrades[0].0, |path| path.ends_with(".lockfile")) {
        return Vec::new();
    }
    let mut by_version: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (old, new) in upgrades {
        by_version.entry(&new.version).or_default().insert(&old.name);
    }
    let mut commands = Vec::new();
    let mut managed = String::new();
    for (version, names) in by_version {
        let includes = names.iter().copied().collect::<Vec<_>>().join(",");
        commands.push(format!(
            "mvn versions:use-dep-version -DdepVersion={version} -DforceVersion=true \
             -DprocessProperties=true -Dincludes={includes}"
        ));
        for (group, artifact) in names.iter().filter_map(|name| name.split_once(':')) {
            let _ = writeln!(
                managed,
                "<dependency><groupId>{group}</groupId><artifactId>{artifact}</artifactId>\
                 <version>{version}</version></dependency>"
            );
        }
    }
    vec![
        instruction("Maven, if pom.xml declares the version", "sh", commands.join("\n")),
        instruction(
            "Otherwise, in dependencyManagement of pom.xml",
            "xml",
            managed.trim_end().to_owned(),
        ),
    ]
}

fn go(upgrades: &[Upgrade<'_>], _: &Origin) -> Vec<StepInstruction> {
    let (old, new) = upgrades[0];
    let command = match is_go_toolchain(old) {
        true => format!("go get toolchain@go{}", new.version.trim_start_matches(['g', 'o', 'v'])),
        // Unlike `go get`, this never downgrades a module that an earlier step has upgraded.
        false => format!("go mod edit -require={}@{} && go mod tidy", old.name, new.version),
    };
    let label = if is_go_toolchain(old) { "Go 1.21 or later" } else { "Go" };
    vec![instruction(label, "sh", command)]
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
