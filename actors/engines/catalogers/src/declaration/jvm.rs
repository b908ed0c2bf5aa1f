//! Gradle and sbt build files. They are programs, so only literal coordinates are read, and any
//! dependency makes the declaration partial.
//!
//! Sources: docs.gradle.org, "Declaring Dependencies" and "Version Catalogs"; scala-sbt.org,
//! "Library dependencies".

use super::requirement::Requirement;
use super::{Declaration, Usage, is_exact, table};
use crate::java::gradle::is_development_configuration;
use crate::java::listed;
use regex::Regex;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::LazyLock;
use toml::{Table, Value};

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// A configuration and its argument: `implementation("g:a:1")`, `testImplementation libs.junit`.
static GRADLE_DEPENDENCY: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r#"(?m)(?:^|[{;])[ \t]*"?([A-Za-z]*(?:[iI]mplementation|[aA]pi|[cC]ompile(?:Only)?"#,
        r#"|[rR]untime(?:Only)?|Library|[cC]ompileOnlyApi)|classpath|shadow|bundled?|embed(?:ded)?|deploy|earlib)"?(?:[ \t]*\([ \t\r\n]*|[ \t]+)([A-Za-z"'\[][^\n;]*)"#
    ))
});

/// The start of `add("implementation", …)` or `dependencies.implementation …`, with the configuration.
static GRADLE_CALL: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#"\b(?:dependencies\.)?add[ (]+["'](\w+)["'] *,\s*|\bdependencies\.(\w+)[ (]+"#)
});

/// Any configuration, followed by coordinates or an entry of a catalog.
static GRADLE_CUSTOM: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"(?m)(?:^|[{;])[ \t]*"?([A-Za-z]\w*)"?[ \t(]+(?:["'][\w-]+(?:\.[\w-]+)*:[\w.-]+[:"']|libs\.)"#,
    )
});

/// Methods that take coordinates without adding a dependency.
const NOT_CONFIGURATIONS: [&str; 6] =
    ["because", "dependency", "dependencySet", "exclude", "module", "replacedBy"];

/// Kotlin's plugin, which adds its standard library.
static KOTLIN_PLUGIN: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#"(?m)(?:kotlin\("jvm"\)|\bid[ (]+["']org\.jetbrains\.kotlin\.jvm["']).*$"#)
});

static GRADLE_PROJECT: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"^project[^"']*["'][^"']*?([\w.-]+)["']"#));

/// `group: 'g', name: 'a', version: '1'`, with `=` in Kotlin.
static GRADLE_NAMED: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"group *[:=] *["']([^"']+)["'], *name *[:=] *["']([^"']+)["'](?:, *version *[:=] *["']([^"']+))?"#,
    )
});

static ASSIGNMENT: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"([A-Za-z_][A-Za-z0-9_]*) *:?= *["']([0-9][^"'$\n]*)["']"#));

/// `"g" %% "a" % "1" % Test`; the version may be a variable.
static SBT_DEPENDENCY: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#""([^"\n]+)" *(%{1,3}) *"([^"\n]+)" *% *"?([A-Za-z0-9_.+-]+)"?( *% *"?[A-Za-z]+)?"#)
});

/// Removes comment lines.
fn code(text: &str) -> String {
    let is_comment =
        |line: &&str| ["//", "/*", "*"].iter().any(|it| line.trim_start().starts_with(it));
    text.lines().filter(|line| !is_comment(line)).collect::<Vec<_>>().join("\n")
}

/// Returns the variables that are assigned a version. Conflicting assignments give an empty value.
fn variables(code: &str) -> HashMap<&str, &str> {
    let mut values = HashMap::new();
    for (_, [name, value]) in ASSIGNMENT.captures_iter(code).map(|found| found.extract()) {
        let known = values.entry(name).or_insert(value);
        if *known != value {
            *known = "";
        }
    }
    values
}

fn add(declaration: &mut Declaration, [group, artifact, version]: [&str; 3], usage: Usage) {
    let pinned = listed(group, artifact, version).filter(|_| is_exact(version, 1));
    declaration.add(&format!("{group}:{artifact}"), usage, pinned);
}

/// Returns the outermost blocks with this name.
fn blocks(code: &str, name: &str) -> Vec<Range<usize>> {
    let mut blocks = Vec::new();
    let mut depth = 0_usize;
    let mut open = None;

    for (at, brace) in code.match_indices(['{', '}']) {
        if brace == "{" {
            open = open.or_else(|| code[..at].trim_end().ends_with(name).then_some((at, depth)));
            depth += 1;
        } else {
            depth = depth.saturating_sub(1);
            blocks.extend(open.take_if(|(_, own)| *own == depth).map(|(start, _)| start..at));
        }
    }
    blocks
}

/// `blocks` are sorted and do not overlap.
fn is_inside(blocks: &[Range<usize>], at: usize) -> bool {
    blocks
        .get(blocks.partition_point(|block| block.end <= at))
        .is_some_and(|block| block.contains(&at))
}

/// Returns true if the script adds dependencies whose use only the build knows.
fn has_other_dependencies(code: &str) -> bool {
    let lists = blocks(code, "dependencies");
    let mut custom = GRADLE_CUSTOM.captures_iter(code).filter_map(|found| found.get(1));
    let is_dependency = |name: regex::Match<'_>| {
        is_inside(&lists, name.start())
            && !is_development_configuration(name.as_str())
            && !NOT_CONFIGURATIONS.contains(&name.as_str())
    };

    custom.any(is_dependency)
        || KOTLIN_PLUGIN.find_iter(code).any(|line| !line.as_str().contains("false"))
}

/// Returns true if a file of the build names one of Gradle's switches for locking, or Nebula's plugin.
pub(crate) fn enables_locking(bytes: &[u8]) -> bool {
    let switches = ["lockAllConfigurations", "activateDependencyLocking", "dependency-lock"];
    switches.iter().any(|switch| memchr::memmem::find(bytes, switch.as_bytes()).is_some())
}

/// Returns what a lock file must have: the runtime dependencies that the script names. Constraints and
/// `compileOnly` dependencies may be missing there.
pub(crate) fn gradle_requirements(text: &str) -> Vec<Requirement> {
    let mut code = code(text);
    for block in blocks(&code, "constraints").into_iter().rev() {
        code.replace_range(block, "{");
    }

    let lines: Vec<&str> = code.lines().filter(|line| !line.contains("ompileOnly")).collect();
    let names = gradle(&lines.join("\n")).required.into_iter();
    names.map(|name| Requirement { is_optional: true, ..Requirement::new(&name, "") }).collect()
}

/// Returns true for the script that builds a project's own plugins. Like those of `classpath`, its dependencies run
/// only in the build.
pub(super) fn builds_plugins(path: &str) -> bool {
    let mut names = path.rsplit('/');
    names.next().is_some_and(|name| matches!(name, "build.gradle" | "build.gradle.kts"))
        && names.take(2).any(|directory| matches!(directory, "buildSrc" | "build-logic"))
}

pub(super) fn gradle(text: &str) -> Declaration {
    let code = code(text);
    let code = GRADLE_CALL.replace_all(&code, ";${1}${2}(");
    let variables = variables(&code);
    let mut declaration = Declaration::default();

    // The lock files of the subprojects list these dependencies, and Gradle writes none for the root.
    let for_subprojects = blocks(&code, "subprojects");

    for found in GRADLE_DEPENDENCY.captures_iter(&code) {
        let (_, [configuration, argument]) = found.extract();
        let is_development = is_development_configuration(configuration);
        let project = GRADLE_PROJECT.captures(argument).filter(|_| !is_development);
        declaration.shipped_directories.extend(project.map(|found| crate::text::cut(&found[1])));

        let local = ["project", "files", "fileTree", "gradleApi", "localGroovy", "sourceSets"];
        if local.iter().any(|word| argument.starts_with(word)) {
            continue;
        }
        let start = found.get(1).map_or(0, |it| it.start());
        let usage = if is_development {
            Usage::Development
        } else if is_inside(&for_subprojects, start) {
            Usage::Conditional
        } else {
            Usage::Required
        };
        declaration.has_development |= is_development;
        declaration.has_conditional |= usage == Usage::Conditional;
        declaration.is_partial |= usage == Usage::Required;

        let resolved = |version: &str| match version.strip_prefix('$') {
            Some(name) => variables.get(name.trim_matches(['{', '}'])).unwrap_or(&"").to_string(),
            None => version.split('@').next().unwrap_or(version).trim_end_matches('!').to_owned(),
        };
        if let Some(named) = GRADLE_NAMED.captures(argument) {
            let version = resolved(named.get(3).map_or("", |version| version.as_str()));
            add(&mut declaration, [&named[1], &named[2], &version], usage);
            continue;
        }
        // `platform("g:a:1")` names a list of versions, not a library.
        let texts = argument.split(['"', '\'']).skip(1).step_by(2);
        for coordinates in texts.filter(|_| argument.starts_with(['"', '\'', '['])) {
            if let [group, artifact, version, ..] = coordinates.split(':').collect::<Vec<_>>()[..] {
                add(&mut declaration, [group, artifact, &resolved(version)], usage);
            }
        }
    }

    declaration.has_conditional |= !declaration.is_partial && has_other_dependencies(&code);
    declaration
}

/// A catalog does not record which libraries are used or in which scope, so all are treated as
/// required.
pub(super) fn version_catalog(catalog: &Table) -> Declaration {
    fn plain(version: &Value) -> Option<&str> {
        let rich =
            || ["strictly", "require", "prefer"].iter().find_map(|key| version.get(key)?.as_str());
        version.as_str().or_else(rich)
    }
    let mut declaration = Declaration::default();
    for (_, library) in table(catalog, &["libraries"]).into_iter().flatten() {
        declaration.is_partial = true;
        let field = |key: &str| library.get(key)?.as_str();
        let mut parts = library.as_str().or_else(|| field("module")).unwrap_or_default().split(':');
        let (group, artifact) = (field("group").or(parts.next()), field("name").or(parts.next()));
        let stated = library.get("version").and_then(|version| match version.get("ref") {
            Some(name) => plain(table(catalog, &["versions"])?.get(name.as_str()?)?),
            None => plain(version),
        });
        if let (Some(group), Some(artifact), Some(version)) =
            (group, artifact, parts.next().or(stated))
        {
            add(&mut declaration, [group, artifact, version], Usage::Required);
        }
    }
    declaration
}

pub(super) fn sbt(text: &str) -> Declaration {
    let code = code(text);
    let variables = variables(&code);
    // `%%` appends the binary version of Scala: `_2.13`, `_3`.
    let scala = variables.get("scalaVersion").and_then(|version| {
        let mut parts = version.split('.');
        match (parts.next()?, parts.next()?) {
            ("2", minor) => Some(format!("_2.{minor}")),
            (major, _) => Some(format!("_{major}")),
        }
    });
    let is_partial = code.contains("libraryDependencies");
    let mut declaration = Declaration { is_partial, ..Declaration::default() };
    for found in SBT_DEPENDENCY.captures_iter(&code) {
        let suffix = match &found[2] {
            "%" => Some(""),
            "%%" => scala.as_deref(),
            _ => None,
        };
        let Some(suffix) = suffix else { continue };
        let version = variables.get(&found[4]).copied().unwrap_or(&found[4]);
        let is_test = found.get(5).is_some_and(|it| it.as_str().to_lowercase().ends_with("test"));
        let usage = if is_test { Usage::Development } else { Usage::Required };
        add(&mut declaration, [&found[1], &format!("{}{suffix}", &found[3]), version], usage);
    }
    declaration
}
