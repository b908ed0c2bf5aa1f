//! Recovers the name of an archive that a build tool or a Dockerfile has renamed. The file name is
//! only a hint: the manifest and the classes decide how to read it.
//!
//! | Tool | File name |
//! | --- | --- |
//! | Quarkus, sbt-native-packager, Maven's `prependGroupId` | `GROUP.ARTIFACT-VERSION.jar` |
//! | Ivy, as Spark configures it | `GROUP_ARTIFACT-VERSION.jar` |
//! | Maven's WAR and EAR plugins | `GROUP-ARTIFACT-VERSION.jar` |

use super::libraries::{Library, Name};
use super::metadata::Manifest;
use super::names::FileName;
use super::origin;
use kedge_artifact::java::{is_organization, resembles, words};

/// Minimum length of a checksum at the start of a name.
const CHECKSUM_DIGITS_MIN: usize = 8;

/// Maximum length of a top-level domain at the start of a group.
const DOMAIN_BYTES_MAX: usize = 4;

/// Returns the name under which the archive was published. `classes` is the Java package of most of
/// its classes, and `library` is the only known library among them.
pub(super) fn original(
    mut file: FileName,
    manifest: &Manifest,
    classes: &str,
    library: Option<Library>,
) -> FileName {
    let title = manifest.implementation_title.as_str();

    // An agent's module is named after the library that it instruments, but does not contain it.
    if !manifest.woven_classes.is_empty() && origin::is_group(title) || is_agent_module(title) {
        return FileName::of_content(None, title);
    }

    remove_decorations(&mut file, manifest);

    if let Some(named) = library.and_then(|library| by_library(&file, manifest, library)) {
        return named;
    }

    let is_package = is_java_package(&file.artifact, manifest, classes);
    if let Some((group, artifact)) = split_group(&file.artifact).filter(|_| !is_package) {
        (file.group, file.artifact) = (Some(group.to_owned()), artifact.to_owned());
        return file;
    }

    let Some(stated) = stated_name(manifest, classes).filter(|it| *it != file.artifact) else {
        return file;
    };

    let is_shortened = stated.strip_prefix(&file.artifact).is_some_and(|it| it.starts_with('-'));
    // The manifest omits Scala's version in `akka-actor_2.13`.
    let has_scala_suffix = file.artifact.strip_prefix(stated).is_some_and(|it| it.starts_with('_'));
    let is_extended = file.version.is_none() && file.artifact.contains(stated) && !has_scala_suffix;
    let is_known = origin::of_project(classes, &file.artifact).is_some();
    let is_related =
        [classes, title, manifest.bundle()].iter().any(|it| resembles(&file.artifact, it));
    let is_unrelated = !is_known && !is_related && manifest.version().is_some();

    match is_shortened || is_extended || is_unrelated {
        true => {
            let mut renamed = FileName::of_content(None, stated);
            renamed.version = file.version.filter(|_| !is_unrelated);
            renamed
        }
        false => file,
    }
}

/// Returns the name of an archive that is the library itself. Otherwise, the archive is a fork, or an
/// application that contains the library.
fn by_library(file: &FileName, manifest: &Manifest, library: Library) -> Option<FileName> {
    if library.is_edition(&file.artifact) {
        return Some(file.clone());
    }

    // A fork has a related name, or another Java package.
    let usual = library.name("");
    let is_like = |text: &str| resembles(usual.artifact, text) || resembles(usual.group, text);
    let is_stated = is_like(&manifest.implementation_title) || is_like(manifest.bundle());
    let is_unrelated = is_stated && !is_like(&file.artifact) && manifest.version().is_some();

    let version = file.version.clone().filter(|_| !is_unrelated);
    let likely =
        library.name(version.as_deref().or_else(|| manifest.version()).unwrap_or_default());

    // `lucene`, `org.apache.lucene.core` and `org.apache.lucene-lucene-core` add no word.
    let has_all_words = |name: &Name| {
        let own = || words(name.group).chain(words(name.artifact));
        let mut used = words(&file.artifact).peekable();
        used.peek().is_some() && used.all(|word| own().any(|it| it.eq_ignore_ascii_case(word)))
    };
    let mut names = std::iter::once(likely).chain(library.names());
    let name = names.find(has_all_words).or_else(|| is_unrelated.then_some(likely))?;

    // The manifest may know a better group, such as that of a fork.
    if name.artifact == file.artifact {
        return Some(file.clone());
    }

    let mut named = FileName::of_content(Some(name.group), name.artifact);
    named.version = version;
    Some(named)
}

/// Returns true if only the file name states the artifact. Even a plausible name may be a shortened
/// one, or that of another module of the project.
pub(super) fn is_unconfirmed(
    file: &FileName,
    manifest: &Manifest,
    classes: &str,
    library: Option<Library>,
) -> bool {
    let artifact = file.artifact.as_str();
    let without_scala = artifact.split('_').next().unwrap_or_default();

    // Nebula writes `GROUP#ARTIFACT;VERSION`.
    let title = manifest.implementation_title.rsplit('#').next().unwrap_or_default();
    let title = title.split(';').next().unwrap_or_default();

    let names = [title, manifest.bundle(), &manifest.module_name];
    let is_stated = title.eq_ignore_ascii_case(without_scala)
        || names.iter().any(|stated| ends_with_name(stated, without_scala));
    let is_known = library.is_some_and(|library| library.is_called(artifact))
        || origin::is_file_of_tomcat(manifest, file);

    file.group.is_none() && !is_stated && !is_known && !classes.is_empty()
}

/// Returns true if the name of a bundle or module ends with the artifact, in any punctuation. One word
/// is not enough: `com.google.protobuf` is also the bundle of `protobuf-javalite`.
fn ends_with_name(stated: &str, artifact: &str) -> bool {
    let lowercase = |text| words(text).map(str::to_ascii_lowercase).collect::<Vec<_>>();
    let artifact = lowercase(artifact);

    artifact.len() > 1 && lowercase(stated).ends_with(&artifact)
}

/// Removes what caches and Dockerfiles add to a name: a checksum, `-latest` or `_VERSION`.
fn remove_decorations(file: &mut FileName, manifest: &Manifest) {
    let is_checksum = |word: &str| {
        word.len() >= CHECKSUM_DIGITS_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let mut name = file.artifact.as_str();

    if let Some((_, rest)) = name.split_once(['-', '_']).filter(|(first, _)| is_checksum(first)) {
        name = rest;
    }
    if file.version.is_none() {
        let version = manifest.version().unwrap_or_default();
        let before_version = name.strip_suffix(version).and_then(|it| it.strip_suffix('_'));
        name = name.strip_suffix("-latest").or(before_version).unwrap_or(name);
    }

    if !name.is_empty() {
        file.artifact = name.to_owned();
    }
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

/// Returns the name in the manifest, if the classes confirm it.
fn stated_name<'m>(manifest: &'m Manifest, classes: &str) -> Option<&'m str> {
    let bundle = manifest.bundle().rsplit_once('.').filter(|(_, artifact)| artifact.contains('-'));
    let title = Some(manifest.implementation_title.as_str())
        .filter(|title| !title.contains(|c: char| c.is_uppercase() || c == '.'));

    let mut names = [bundle.map(|(_, artifact)| artifact), title].into_iter().flatten();
    names.find(|name| origin::is_group(name) && resembles(name, classes))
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
        // `org.apache` alone is not a group, so `org.apache.thrift-libthrift` ends at the hyphen.
        let is_short = words(group).filter(|word| !is_organization(word)).count() == 1;
        // A group may have a hyphen too: `org.scala-lang.scala-library`.
        let continues = artifact.split('.').skip(1).any(|it| it.starts_with(char::is_alphabetic));
        is_domain(group)
            && !continues
            && (is_short || project.starts_with(first) || resembles(project, artifact))
    };
    // Old groups are a single word: `xerces.xercesImpl`, `commons-io.commons-io`.
    let has_group = |(group, artifact): &(&str, &str)| {
        is_domain(group) || !group.contains('.') && artifact.starts_with(group)
    };

    (places('.').map(parts).find(restarts))
        .or_else(|| places('_').map(parts).next().filter(has_group))
        .or_else(|| places('-').map(parts).next().filter(repeats_project))
        .or_else(|| places('-').map(parts).find(|(group, rest)| rest == group))
        .or_else(|| places('.').map(parts).next_back().filter(has_group))
}

/// Returns true for a reversed domain name.
fn is_domain(group: &str) -> bool {
    group.split_once('.').is_some_and(|(first, _)| {
        first.len() <= DOMAIN_BYTES_MAX && first.bytes().all(|byte| byte.is_ascii_lowercase())
    })
}
