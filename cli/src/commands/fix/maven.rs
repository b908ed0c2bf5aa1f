//! Upgrades a dependency of a Maven project. Maven has no lock file, so each method edits the POMs, and then Maven
//! or `--fetch-poms` provides the POMs of the new versions.

use super::editors::pom::{self, Coordinates};
use super::methods::{Attempt, Bench, Method};
use super::ranges::numbers;
use super::upgrade::{Locked, Upgrade};
use crate::Session;
use crate::commands::scan::build_tools::{self, Build, DEPENDENCY_PLUGIN};
use crate::commands::scan::poms;
use crate::commands::scan::trial::Trial;
use crate::tool::ToolError;
use kedge_artifact::java::manager_of;
use kedge_artifact::package::PackageKind;
use kedge_plan::is_plain_package;
use std::path::Path;

/// Lets Maven resolve the projects that are not resolved yet. Returns false if there are none.
pub(super) async fn resolve_first(session: &Session, bench: &Bench<'_>, trial: &Trial) -> bool {
    let mut files = build_tools::unresolved(&trial.sbom, trial.has_development);
    files.retain(|path| path.ends_with("pom.xml") && bench.scanner.fetch_poms().is_none());

    build_tools::resolve(session.ui, &bench.files.workspace, &files).await;
    !files.is_empty()
}

pub(super) async fn make(
    bench: &mut Bench<'_>,
    method: Method,
    upgrade: &Upgrade,
    before: &Trial,
) -> Result<Attempt, ToolError> {
    let paths = before.sbom.projects.iter().map(|project| project.path.trim_start_matches('/'));
    let paths: Vec<&str> = paths.filter(|path| path.ends_with("pom.xml")).collect();

    // A parent or BOM has chosen versions that work together, so it is upgraded before anything that it manages.
    let manager = manager_of(&before.sbom.problems, &format!("{}:{}", upgrade.name, upgrade.from));
    let manager = manager
        .and_then(|it| it.rsplit_once(':'))
        .filter(|(name, it)| is_plain_package(PackageKind::Java, name, it));
    let manager = manager
        .map(|(name, version)| Locked { name: name.to_owned(), version: version.to_owned() });
    let parents = manager.map_or_else(|| upgrade.parents.clone(), |manager| vec![manager]);

    let mut is_edited = false;
    for (member, to) in &upgrade.family {
        is_edited |= set_version(bench, &paths, member, to)?;
    }

    let how = match method {
        Method::Package => "raised the declared version".to_owned(),
        Method::Exact => return Ok(Attempt::NotApplicable),
        Method::Parents | Method::ParentRanges | Method::MajorParents => {
            let mut upgraded = Vec::new();
            for parent in &parents {
                if let Some(to) = newest(bench, upgrade, parent, method).await?
                    && set_version(bench, &paths, parent, &to)?
                {
                    upgraded.push(format!("{} {} → {to}", parent.name, parent.version));
                }
            }

            is_edited = !upgraded.is_empty();
            format!("upgraded {}", upgraded.join(", "))
        }
        Method::Override => {
            let entries: Vec<_> = upgrade
                .family
                .iter()
                .filter_map(|(it, to)| Coordinates::of(&it.name, to))
                .collect();
            let path = outermost_parent(bench, &upgrade.project);
            is_edited = bench.files.edit(&path, |text| pom::with_managed(text, &entries))?;
            "added an entry to dependencyManagement".to_owned()
        }
    };
    if !is_edited {
        return Ok(Attempt::NotApplicable);
    }

    if let Some(build) = build(bench, upgrade) {
        build.resolve(&bench.files.workspace).await?;
    }
    Ok(Attempt::Made(how))
}

/// Returns `None` if POMs are downloaded without Maven.
fn build(bench: &Bench<'_>, upgrade: &Upgrade) -> Option<Build> {
    Build::of(bench.files.root(), Path::new(&upgrade.project))
        .filter(|_| bench.scanner.fetch_poms().is_none())
}

/// Changes a version wherever the tree declares it: in the element itself, or in the property that it names.
fn set_version(
    bench: &mut Bench<'_>,
    paths: &[&str],
    package: &Locked,
    to: &str,
) -> Result<bool, ToolError> {
    let Some(coordinates) = Coordinates::of(&package.name, &package.version) else {
        return Ok(false);
    };
    let texts = paths.iter().filter_map(|path| bench.files.read(path));
    let properties: Vec<String> =
        texts.flat_map(|text| pom::version_properties(&text, &coordinates)).collect();

    let mut is_edited = false;
    for path in paths {
        is_edited |= bench
            .files
            .edit(path, |text| pom::with_version(text, &coordinates, &properties, to))?;
    }
    Ok(is_edited)
}

/// Returns the POM in the tree from which the project inherits last, so that all its modules get the entry.
fn outermost_parent(bench: &Bench<'_>, project: &str) -> String {
    let mut path = project.to_owned();

    for directory in Path::new(project).ancestors().skip(2) {
        let candidate = directory.join("pom.xml").to_string_lossy().into_owned();
        let texts = bench.files.read(&path).zip(bench.files.read(&candidate));
        if texts.is_some_and(|(child, parent)| pom::inherits(&child, &parent)) {
            path = candidate;
        }
    }
    path
}

/// Returns the newest release of the same minor version, of the same major version, or of all, by the method.
async fn newest(
    bench: &Bench<'_>,
    upgrade: &Upgrade,
    package: &Locked,
    method: Method,
) -> Result<Option<String>, ToolError> {
    let Some(Coordinates { group, artifact, version }) =
        Coordinates::of(&package.name, &package.version)
    else {
        return Ok(None);
    };

    // Resolving a range makes Maven download the list of versions, even if the version that it picks is unusable.
    if let Some(Build::Maven(directory)) = build(bench, upgrade) {
        let artifact = format!("-Dartifact={group}:{artifact}:[{version},):pom");
        let arguments = [
            "--non-recursive",
            &format!("{DEPENDENCY_PLUGIN}:get"),
            "-Dtransitive=false",
            &artifact,
        ];
        if let Err(error @ ToolError::Missing(_)) =
            build_tools::maven(bench.files.root(), &directory, &arguments).await
        {
            return Err(error);
        }
    }

    let repository =
        poms::repository(bench.scanner.fetch_poms()).ok().flatten().unwrap_or_default();
    let directory = format!("{}/{artifact}", group.replace('.', "/"));
    let versions =
        tokio::task::spawn_blocking(move || repository.published_versions(&directory)).await;

    let common_count = match method {
        Method::Package | Method::Exact | Method::Parents => 2,
        Method::ParentRanges => 1,
        Method::MajorParents | Method::Override => 0,
    };
    Ok(later_release(&package.version, versions.unwrap_or_default(), common_count))
}

/// A release has no qualifier, or that of the current version, such as `Final` or `jre`.
fn later_release(current: &str, versions: Vec<String>, common_count: usize) -> Option<String> {
    let qualifier = |version: &str| {
        version.trim_start_matches(|c: char| c.is_ascii_digit() || ".-".contains(c)).to_owned()
    };
    let own = numbers(current);

    // The oldest releases of some libraries are named after a day, such as 20030211.
    let is_date = |numbers: &[u64]| numbers.first().is_some_and(|first| *first > 19_000_000);

    let is_candidate = |version: &String| {
        let other = numbers(version);
        (qualifier(version).is_empty() || qualifier(version) == qualifier(current))
            && other > own
            && is_date(&other) == is_date(&own)
            && other.iter().take(common_count).eq(own.iter().take(common_count))
    };
    versions.into_iter().filter(is_candidate).max_by_key(|version| numbers(version))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_release_stays_in_the_series_and_is_no_milestone() {
        let versions = [
            "3.2.0",
            "3.2.10",
            "3.2.9",
            "3.3.1",
            "3.4.0-M1",
            "4.0.0",
            "4.1.0-RC1",
            "20030211.134440",
        ]
        .map(str::to_owned);

        for (common_count, expected) in [(2, "3.2.10"), (1, "3.3.1"), (0, "4.0.0")] {
            assert_eq!(
                later_release("3.2.1", versions.to_vec(), common_count).as_deref(),
                Some(expected)
            );
        }
    }
}
