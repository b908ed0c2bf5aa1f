//! Upgrades a pin in a requirements file. uv checks that all pins can be installed together, and moves the others
//! that must move. Only their lines change.

use super::files::Files;
use super::methods::{Attempt, raise_ranges};
use super::upgrade::{Locked, Upgrade};
use crate::commands::scan::trial::Trial;
use crate::tool::{Tool, ToolError};
use kedge_plan::is_plain_package;
use kedge_sbom::python_name;
use regex::Regex;
use std::ops::Range;
use std::sync::LazyLock;

/// Options that say where packages come from.
const INDEX_OPTIONS: [&str; 5] = ["--index-url", "--extra-index-url", "--find-links", "-i ", "-f "];

static PIN: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"(?m)^(?<name>[A-Za-z0-9][\w.-]*)(?<extras>\[[^\]]*\])? *== *(?<version>[\w.+!-]+)(?<marker> *;[^\\#\r\n]*[^\\#\s])?(?<hashes>(?:[ \\\r\n]+--hash=\S+)*)";
    Regex::new(pattern).expect("the pattern is valid")
});

/// The version of Python in the header that pip-compile or uv wrote.
static PYTHON: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?mi)^#.*(?:with Python |--python-version[ =])(3\.\d+)")
        .expect("the pattern is valid")
});

static NO_WHEEL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"([\w.-]+)(?:[=<>]\S*)? (?:has|have) no usable wheels")
        .expect("the pattern is valid")
});

struct Pin<'t> {
    name: String,
    extras: &'t str,
    version: &'t str,
    marker: &'t str,
    whole: &'t str,
    version_span: Range<usize>,
    hashes_span: Range<usize>,
}

fn pins(text: &str) -> Vec<Pin<'_>> {
    let pins = PIN.captures_iter(text).filter_map(|found| {
        let part = |name: &str| found.name(name).map_or("", |it| it.as_str());
        Some(Pin {
            name: python_name(part("name")),
            extras: part("extras"),
            version: part("version"),
            marker: part("marker"),
            whole: found.get(0)?.as_str(),
            version_span: found.name("version")?.range(),
            hashes_span: found.name("hashes")?.range(),
        })
    });
    pins.collect()
}

pub(super) async fn make(
    files: &mut Files,
    upgrade: &Upgrade,
    trial: &Trial,
) -> Result<Attempt, ToolError> {
    let text = files.read(&upgrade.project).unwrap_or_default();
    let before = pins(&text);
    if before.iter().filter(|pin| pin.name == upgrade.name).count() != 1 {
        return Ok(Attempt::NotApplicable);
    }

    // Only a build script can tell what a package without a wheel needs, so such a pin is left as it is.
    let mut skipped: Vec<String> = Vec::new();
    let resolved = loop {
        let error = match resolve(files, upgrade, &text, &skipped).await {
            Ok(resolved) => break resolved,
            Err(error) => error,
        };

        let name = NO_WHEEL.captures(&error.to_string()).map(|found| python_name(&found[1]));
        let is_other_pin = |name: &String| {
            *name != upgrade.name
                && !skipped.contains(name)
                && before.iter().any(|pin| pin.name == *name)
        };
        skipped.push(name.filter(is_other_pin).ok_or(error)?);
    };
    files.write(&upgrade.project, &patched(&text, &resolved))?;

    // A file for development is installed together with this one, so a shared pin moves in both.
    let projects = trial
        .sbom
        .projects
        .iter()
        .filter(|it| it.directory.trim_start_matches('/') == upgrade.directory);
    for path in projects.map(|it| it.path.trim_start_matches('/')).filter(|it| it.ends_with(".txt"))
    {
        let is_shared = |pin: &Pin<'_>| {
            before.iter().any(|it| it.name == pin.name && it.version == pin.version)
        };
        let can_move = |pin: &Pin<'_>| {
            is_shared(pin) && (pin.hashes_span.is_empty() || resolved.contains("--hash="))
        };
        files.edit(path, |other| Some(with_versions(other, &resolved, &can_move)))?;
    }

    // The file that the pins were compiled from must allow them.
    for new in
        pins(&resolved).iter().filter(|new| is_plain_package(upgrade.kind, &new.name, new.version))
    {
        if let Some(old) =
            before.iter().find(|old| old.name == new.name && old.version != new.version)
        {
            let locked = Locked { name: old.name.clone(), version: old.version.to_owned() };
            raise_ranges(files, upgrade, &locked, new.version)?;
        }
    }

    Ok(Attempt::Made(if skipped.is_empty() {
        "raised the pin".to_owned()
    } else {
        format!("raised the pin, without checking the requirements of {}", skipped.join(", "))
    }))
}

/// Returns uv's pins. It prefers the versions that its output file already has.
async fn resolve(
    files: &Files,
    upgrade: &Upgrade,
    text: &str,
    skipped: &[String],
) -> Result<String, ToolError> {
    let pins = pins(text);
    let options =
        text.lines().filter(|line| INDEX_OPTIONS.iter().any(|option| line.starts_with(option)));

    // A lower bound keeps uv from downgrading a package instead.
    let requirement = |pin: &Pin<'_>| {
        let range = if pin.name == upgrade.name {
            format!("=={}", upgrade.to)
        } else {
            format!(">={}", pin.version)
        };
        format!("{}{}{range}{}", pin.name, pin.extras, pin.marker)
    };
    let wanted: Vec<String> =
        options.map(str::to_owned).chain(pins.iter().map(requirement)).collect();
    let preferred: Vec<&str> = pins.iter().map(|pin| pin.whole).collect();

    let input = files.workspace.scratch("requirements.in");
    let output = files.workspace.scratch("requirements.txt");
    std::fs::write(&input, wanted.join("\n"))?;
    std::fs::write(&output, preferred.join("\n"))?;

    // An override whose marker never holds removes its package.
    let overrides = files.workspace.scratch("overrides.txt");
    let lines = skipped
        .iter()
        .map(|name| format!("{name}; sys_platform == 'none' and sys_platform != 'none'"));
    std::fs::write(&overrides, lines.collect::<Vec<_>>().join("\n"))?;

    let mut tool = Tool::new(
        "uv",
        &["pip", "compile", "--quiet", "--no-header", "--no-annotate", "--no-build"],
    );
    tool = tool.with(text.contains("--hash=").then_some("--generate-hashes"));
    tool = tool.with(pins.iter().any(|pin| !pin.marker.is_empty()).then_some("--universal"));
    tool = tool.with(PYTHON.captures(text).map(|found| format!("--python-version={}", &found[1])));

    tool.with(["--overrides"])
        .with([&overrides])
        .with(["--output-file"])
        .with([&output, &input])
        .run(&files.root().join(&upgrade.directory))
        .await?;
    Ok(std::fs::read_to_string(output)?)
}

fn newline_of(text: &str) -> &'static str {
    if text.contains("\r\n") { "\r\n" } else { "\n" }
}

/// Gives the pins that may move their resolved versions and hashes.
fn with_versions(text: &str, resolved: &str, may_move: &dyn Fn(&Pin<'_>) -> bool) -> String {
    let new_pins = pins(resolved);
    let mut patched = text.to_owned();

    for old in pins(text).iter().rev().filter(|pin| may_move(pin)) {
        let namesakes = || new_pins.iter().filter(|new| new.name == old.name);
        let Some(new) =
            namesakes().next().filter(|_| namesakes().all(|new| new.version != old.version))
        else {
            continue;
        };

        if !old.hashes_span.is_empty() {
            let hashes = resolved[new.hashes_span.clone()].replace('\n', newline_of(text));
            patched.replace_range(old.hashes_span.clone(), &hashes);
        }
        patched.replace_range(old.version_span.clone(), new.version);
    }
    patched
}

/// Returns the text with the resolved versions. A generated file also gets the packages that are new.
fn patched(text: &str, resolved: &str) -> String {
    let old_pins = pins(text);
    let new_pins = pins(resolved);
    let newline = newline_of(text);
    let mut patched = with_versions(text, resolved, &|_| true);

    // pip-compile omits these unless it is asked for them.
    let is_implied = |pin: &Pin<'_>| matches!(&*pin.name, "pip" | "setuptools");
    let is_generated = text.contains("--hash=") || text.contains("# via");
    for new in new_pins.iter().filter(|new| {
        is_generated && !is_implied(new) && old_pins.iter().all(|old| old.name != new.name)
    }) {
        if !patched.ends_with('\n') {
            patched.push_str(newline);
        }
        patched.push_str(&format!("{}\n", new.whole).replace('\n', newline));
    }
    patched
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_moved_pins_and_their_hashes_change() {
        let text = "# header\nA_B[x]==1.0 ; os_name == 'nt' \\\n    --hash=sha256:1 \\\n    --hash=sha256:2\n    # via c\nc==2.0 \\\n    --hash=sha256:3\n";
        let resolved = "a-b==1.5 ; os_name == 'nt' \\\n    --hash=sha256:4\nc==2.0 \\\n    --hash=sha256:5\nd==1 \\\n    --hash=sha256:6\n";

        assert_eq!(
            patched(text, resolved),
            "# header\nA_B[x]==1.5 ; os_name == 'nt' \\\n    --hash=sha256:4\n    # via c\nc==2.0 \\\n    --hash=sha256:3\nd==1 \\\n    --hash=sha256:6\n"
        );
    }

    #[test]
    fn a_handwritten_file_gets_no_indirect_dependencies() {
        assert_eq!(
            patched("a==1.0  # why\r\nb>=2\r\n", "a==1.5\nc==3\n"),
            "a==1.5  # why\r\nb>=2\r\n"
        );
    }
}
