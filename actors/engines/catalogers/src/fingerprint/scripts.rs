//! The fingerprint of a Gradle or sbt build. Any of its scripts, and any code that they load, can change the
//! dependencies of every project, so all files have one fingerprint.
//!
//! Sources: docs.gradle.org, "Sharing Build Logic" and "Build Environment"; scala-sbt.org, "Organizing the build".

use super::{Inputs, canonical, without_comment};
use crate::listing::{self, json};
use crate::places::{file_name, joined};
use crate::{CatalogerInput, evidence};
use kedge_artifact::project::Fingerprint;
use regex::Regex;
use std::sync::LazyLock;

/// Maximum files and directories that one script refers to. Real scripts have a few.
const REFERENCES_MAX: usize = 200;

const SOURCE_ENDINGS: [&str; 5] = [".kt", ".java", ".groovy", ".scala", ".properties"];

/// Gradle's output below `build`. It has copies of the scripts.
const GENERATED: [&str; 7] = [
    "classes",
    "generated",
    "generated-sources",
    "groovy-dsl-plugins",
    "kotlin-dsl",
    "resources",
    "tmp",
];

/// Properties that configure Gradle, publishing or the project's description.
const HARMLESS_PROPERTIES: [&str; 5] =
    ["org.gradle.", "POM_", "systemProp.", "sonar.", "description"];

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

static INCLUDED_BUILD: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"includeBuild *\(? *["']([^"'\n]+)["']"#));

/// A file name in a string, after any variable for its directory.
static DATA_FILE: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r#"["'](?:\$\{?[\w.]+\}?/)?([\w./-]+\.(?:properties|props|toml|txt|json|ya?ml|groovy|kts))["']"#,
    )
});

static OWN_VERSION: LazyLock<Regex> = LazyLock::new(|| {
    regex(r#"^(?:project\.|ThisBuild / )?(?:version|description) ?:?=? ?["'][^"'$]*["'],?$"#)
});

static APP_VERSION: LazyLock<Regex> =
    LazyLock::new(|| regex(r#"^version(?:Code|Name) ?=? ?["']?[\w.+-]+["']?$"#));

/// A dependency whose version is the project's own.
static USES_OWN_VERSION: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r#"(?:["'][\w.${}-]+:[\w.${}-]+:(?:["'] ?\+ ?|\$\{?)|group.*version ?[:=] ?["']?\$?\{?|useVersion.*|% ?)"#,
        r"(?:\w+\.)?\b(?:version|VERSION_NAME)\b"
    ))
});

/// A whole statement that adds a dependency to a test configuration.
static TEST_DEPENDENCY: LazyLock<Regex> = LazyLock::new(|| {
    regex(concat!(
        r"^(?:test|[a-z]\w*Test)\w*?(?:Implementation|Api|Compile|CompileOnly|Runtime|RuntimeOnly|AnnotationProcessor)",
        r"[ (][^;]*[^{,(;]$"
    ))
});

pub(crate) fn is_script(path: &str) -> bool {
    [".gradle", ".gradle.kts", ".versions.toml", "gradle.properties", "build.sbt"]
        .iter()
        .any(|ending| path.ends_with(ending))
}

/// Returns the build logic and the data files that a script may read.
pub(crate) fn includes(file: CatalogerInput<'_>) -> Vec<String> {
    let below = |directory: &str, endings: &[&str]| -> Vec<String> {
        let directory = joined(file.path, directory).map(|it| format!("{it}/**"));
        let patterns = endings.iter().filter_map(|ending| Some(directory.clone()? + ending));
        patterns.map(|pattern| pattern.trim_start_matches('/').to_owned()).collect()
    };

    let name = file_name(file.path);
    if name == "build.sbt" {
        return [below("project", &[".scala", ".sbt"]), below(".", &[".sbt"])].concat();
    }
    if !name.contains(".gradle") {
        return Vec::new();
    }

    let text = json::text(file.bytes);
    let mut paths = below("buildSrc", &SOURCE_ENDINGS);
    for found in INCLUDED_BUILD.captures_iter(&text).take(REFERENCES_MAX) {
        paths.extend(below(&found[1], &SOURCE_ENDINGS));
    }

    // The second name is that of the plugin `com.palantir.consistent-versions`.
    let data = DATA_FILE.captures_iter(&text).filter_map(|found| found.get(1));
    for name in data.map(|it| it.as_str()).take(REFERENCES_MAX).chain(["versions.props"]) {
        // The path may be relative to the root project.
        let scripts = std::iter::successors(Some(file.path), |path| Some(path.rsplit_once('/')?.0));
        paths.extend(scripts.filter_map(|script| joined(script, name)));
    }
    paths
}

pub(crate) fn of_build<'a>(
    files: impl Iterator<Item = CatalogerInput<'a>>,
) -> Option<Box<Fingerprint>> {
    let mut files: Vec<_> = files.filter(|file| !is_generated(file.path)).collect();
    files.sort_by_key(|file| file.path);

    let mut build = Build::default();
    for file in files {
        build.add(file);
    }

    let Build { mut inputs, own_versions, uses_own_version } = build;
    for line in own_versions.into_iter().filter(|_| uses_own_version) {
        inputs.add(line, false);
    }
    inputs.finish()
}

fn is_generated(path: &str) -> bool {
    let mut pairs =
        path.split('/').zip(path.split('/').skip(1)).take_while(|(name, _)| *name != "src");
    pairs.any(|(name, next)| {
        name == ".gradle" || name == "target" || name == "build" && GENERATED.contains(&next)
    })
}

#[derive(Default)]
struct Build {
    inputs: Inputs,
    own_versions: Vec<String>,
    uses_own_version: bool,
}

impl Build {
    fn add(&mut self, file: CatalogerInput<'_>) {
        let name = file_name(file.path);
        let text = json::text(file.bytes);

        if name == "gradle-wrapper.properties" || name == "build.properties" {
            return;
        }
        if name.ends_with(".properties") {
            return self.add_properties(&text);
        }
        if let Some(table) =
            name.ends_with(".toml").then(|| listing::toml(file.bytes).ok()).flatten()
        {
            return self
                .inputs
                .add(canonical(&serde_json::to_value(table).unwrap_or_default()), false);
        }

        // The script of an example or of tests configures only that project.
        let is_project = name.starts_with("build.") || name == "version.sbt";
        let development = is_project && evidence::is_for_development(file.path);
        self.inputs.add(name, development);
        self.add_code(&text, is_project, development);
    }

    fn add_properties(&mut self, text: &str) {
        for line in
            text.lines().map(str::trim).filter(|it| !it.is_empty() && !it.starts_with(['#', '!']))
        {
            let key = line.split(['=', ':', ' ']).next().unwrap_or_default();

            if matches!(key, "version" | "VERSION_NAME") {
                self.own_versions.push(line.to_owned());
            } else if line.contains("org.gradle.project.")
                || !HARMLESS_PROPERTIES.iter().any(|prefix| key.starts_with(prefix))
            {
                self.inputs.add(line, false);
            }
        }
    }

    fn add_code(&mut self, text: &str, is_project: bool, development: bool) {
        // For each open bracket, whether its statements configure the project itself.
        let mut blocks: Vec<bool> = Vec::new();

        for line in code_lines(text) {
            self.uses_own_version |= USES_OWN_VERSION.is_match(&line);

            let is_of_project = is_project && blocks.last().copied().unwrap_or(true);
            let is_own_version = is_of_project && OWN_VERSION.is_match(&line)
                || is_project && APP_VERSION.is_match(&line);

            let is_for_projects = matches!(&*line, "allprojects {" | "subprojects {");
            for bracket in line.matches(['{', '(', '[', '}', ')', ']']) {
                if "{([".contains(bracket) {
                    blocks.push(is_for_projects);
                } else {
                    blocks.pop();
                }
            }

            if is_own_version {
                self.own_versions.push(line);
            } else {
                let development = development || TEST_DEPENDENCY.is_match(&line);
                self.inputs.add(line, development);
            }
        }
    }
}

/// Returns the lines without comments and with single spaces. A block comment must start its line, because `/*` is
/// also part of file patterns.
fn code_lines(text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut is_in_comment = false;

    for mut line in text.lines().map(str::trim) {
        if let Some(rest) = line.strip_prefix("/*").filter(|_| !is_in_comment) {
            is_in_comment = true;
            line = rest;
        }
        if is_in_comment {
            let Some((_, rest)) = line.split_once("*/") else { continue };
            is_in_comment = false;
            line = rest;
        }

        let words: Vec<&str> = without_comment(line, "//").split_whitespace().collect();
        lines.extend((!words.is_empty()).then(|| words.join(" ")));
    }
    lines
}
