//! Upgrades a pin in a requirements file. uv checks that all pins can be installed together, and moves the others
//! that must move. Only their lines change.

use super::files::Files;
use super::methods::{Attempt, raise_ranges};
use super::upgrade::{Locked, Upgrade};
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

pub(super) async fn make(files: &mut Files, upgrade: &Upgrade) -> Result<Attempt, ToolError> {
    let text = files.read(&upgrade.project).unwrap_or_default();
    let before = pins(&text);
    if before.iter().filter(|pin| pin.name == upgrade.name).count() != 1 {
        return Ok(Attempt::NotApplicable);
    }

    let resolved = resolve(files, upgrade, &text).await?;
    files.write(&upgrade.project, &patched(&text, &resolved))?;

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
    Ok(Attempt::Made("raised the pin"))
}

/// Returns uv's pins. It prefers the versions that its output file already has.
async fn resolve(files: &Files, upgrade: &Upgrade, text: &str) -> Result<String, ToolError> {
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

    let mut tool = Tool::new(
        "uv",
        &["pip", "compile", "--quiet", "--no-header", "--no-annotate", "--no-build"],
    );
    tool = tool.with(text.contains("--hash=").then_some("--generate-hashes"));
    tool = tool.with(pins.iter().any(|pin| !pin.marker.is_empty()).then_some("--universal"));
    tool = tool.with(PYTHON.captures(text).map(|found| format!("--python-version={}", &found[1])));

    tool.with(["--output-file"])
        .with([&output, &input])
        .run(&files.root().join(&upgrade.directory))
        .await?;
    Ok(std::fs::read_to_string(output)?)
}

/// Returns the text with the resolved versions. A generated file also gets the packages that are new.
fn patched(text: &str, resolved: &str) -> String {
    let old_pins = pins(text);
    let new_pins = pins(resolved);
    let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let mut patched = text.to_owned();

    for old in old_pins.iter().rev() {
        let namesakes = || new_pins.iter().filter(|new| new.name == old.name);
        let Some(new) =
            namesakes().next().filter(|_| namesakes().all(|new| new.version != old.version))
        else {
            continue;
        };

        patched.replace_range(
            old.hashes_span.clone(),
            &resolved[new.hashes_span.clone()].replace('\n', newline),
        );
        patched.replace_range(old.version_span.clone(), new.version);
    }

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
