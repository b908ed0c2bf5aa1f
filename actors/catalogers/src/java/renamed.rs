//! Recovers the name of an archive that a build tool or a Dockerfile has renamed. The file name is
//! only a hint: the manifest and the classes decide how to read it.
//!
//! | Tool | File name |
//! | --- | --- |
//! | Quarkus, sbt-native-packager, Maven's `prependGroupId` | `GROUP.ARTIFACT-VERSION.jar` |
//! | Ivy, as Spark configures it | `GROUP_ARTIFACT-VERSION.jar` |
//! | Maven's WAR and EAR plugins | `GROUP-ARTIFACT-VERSION.jar` |

use super::metadata::Manifest;
use super::names::FileName;
use super::origin;
use kedge_artifact::java::{is_alike, resembles};

/// Maximum length of a top-level domain at the start of a group.
const DOMAIN_BYTES_MAX: usize = 4;

/// Returns the name under which the archive was published. `classes` is the Java package of most of
/// its classes.
pub(super) fn original(mut file: FileName, manifest: &Manifest, classes: &str) -> FileName {
    let title = manifest.implementation_title.as_str();

    // An agent's module is named after the library that it instruments, but does not contain it.
    if !manifest.woven_classes.is_empty() && origin::is_group(title) || is_agent_module(title) {
        return FileName::of_content(None, title);
    }

    let is_package = is_java_package(&file.artifact, manifest, classes);
    if let Some((group, artifact)) = split_group(&file.artifact).filter(|_| !is_package) {
        (file.group, file.artifact) = (Some(group.to_owned()), artifact.to_owned());
        return file;
    }

    let is_confirmed =
        [classes, title, manifest.bundle()].iter().any(|text| resembles(&file.artifact, text));
    let is_versioned_alike =
        file.version.is_some() && file.version.as_deref() == manifest.version();
    let is_kept = is_confirmed && (file.version.is_some() || title.contains(' '))
        || is_versioned_alike && origin::of_project(classes, &file.artifact).is_some()
        || manifest.version().is_none();
    if is_kept {
        return file;
    }

    // A name without a version may also be shortened: `spring.jar` for `spring-webmvc`.
    let stated = stated_name(manifest, classes);
    stated.filter(|it| !is_confirmed || it.artifact.starts_with(&file.artifact)).unwrap_or(file)
}

/// Returns true for an artifact that is named after its Java package, such as `org.eclipse.jgit`. A
/// bundle may also be named after its group and artifact: `org.freemarker.freemarker`.
fn is_java_package(name: &str, manifest: &Manifest, classes: &str) -> bool {
    let repeats_project = name.rsplit_once('.').is_some_and(|(group, last)| resembles(last, group));
    let is_bundle = manifest.bundle() == name && !repeats_project;
    !name.contains('-') && (is_bundle || is_below(classes, name))
}

fn is_agent_module(title: &str) -> bool {
    title.contains(".instrumentation.") && origin::is_group(title)
}

/// Returns true if `package` is `parent` or one of its subpackages.
pub(super) fn is_below(package: &str, parent: &str) -> bool {
    package.strip_prefix(parent).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

/// Returns the name in the manifest, if the classes confirm it, or that of a known project.
fn stated_name(manifest: &Manifest, classes: &str) -> Option<FileName> {
    let bundle = manifest.bundle().rsplit_once('.').filter(|(_, artifact)| artifact.contains('-'));
    let title = Some(manifest.implementation_title.as_str())
        .filter(|title| !title.contains(|c: char| c.is_uppercase() || c == '.'));

    let mut names = [bundle.map(|(_, artifact)| artifact), title].into_iter().flatten();
    let artifact = names.find(|name| origin::is_group(name) && resembles(name, classes));
    let artifact = artifact.or_else(|| origin::only_artifact(classes))?;
    Some(FileName::of_content(None, artifact))
}

/// Splits a name that starts with a group.
fn split_group(name: &str) -> Option<(&str, &str)> {
    let starts_word = |at: &usize| name[at + 1..].starts_with(|c: char| c.is_ascii_alphabetic());
    let places = |mark: char| name.match_indices(mark).map(|(at, _)| at).filter(starts_word);
    let parts = |at: usize| (&name[..at], &name[at + 1..]);

    // The artifact may have dots too: `org.eclipse.jgit.org.eclipse.jgit`.
    let restarts = |(group, artifact): &(&str, &str)| {
        let first = artifact.split('.').next().unwrap_or_default();
        artifact.contains('.') && (is_below(group, first) || ["javax", "jakarta"].contains(&first))
    };
    let repeats_project = |(group, artifact): &(&str, &str)| {
        let project = group.rsplit('.').next().unwrap_or_default();
        let first = artifact.split(['.', '-', '_']).next().unwrap_or_default();
        is_domain(group) && (project.starts_with(first) || is_alike(project, first))
    };
    // Old groups are a single word: `xerces.xercesImpl`, `commons-io.commons-io`.
    let has_group = |(group, artifact): &(&str, &str)| {
        is_domain(group) || !group.contains('.') && artifact.starts_with(group)
    };

    (places('.').map(parts).find(restarts))
        .or_else(|| places('_').map(parts).next().filter(has_group))
        .or_else(|| places('-').map(parts).next().filter(repeats_project))
        .or_else(|| places('.').map(parts).next_back().filter(has_group))
}

/// Returns true for a reversed domain name.
fn is_domain(group: &str) -> bool {
    group.split_once('.').is_some_and(|(first, _)| {
        first.len() <= DOMAIN_BYTES_MAX && first.bytes().all(|byte| byte.is_ascii_lowercase())
    })
}
