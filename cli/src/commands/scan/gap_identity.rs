//! Identifies a gap across scans, for baselines. What a gap hides is unknown, so a gap in a file is
//! the same only while the file's content is.

use super::accepted::path_of;
use super::target::Content;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::image::FileEntry;
use kedge_artifact::problem::{Problem, ProblemSeverity};

/// Endings of the files that form one build. Each can change the dependencies of the others.
const BUILDS: [&[&str]; 3] = [
    &["/pom.xml"],
    &[".gradle", ".gradle.kts", ".versions.toml", "/gradle.properties"],
    &[".csproj", ".fsproj", ".vbproj", ".props"],
];

/// Returns the gaps that the target itself causes, each with its identity if it has one. Missing feed
/// data would be missing on both sides, and must not let a gate pass.
pub(super) fn own_gaps<'a>(
    content: &'a Content,
    matches: &'a Matches,
) -> Vec<(&'a Problem, Option<String>)> {
    let is_own = |it: &&Problem| it.severity == ProblemSeverity::Degraded && !it.place.is_empty();
    let problems = content.sbom.problems.iter().chain(matches.problems.iter().filter(is_own));

    let files = content.analysis.as_ref().map_or(&[][..], |it| &it.analysis.files);
    let builds = BUILDS.map(|endings| build_digest(files, endings));
    problems.filter(|it| it.is_gap()).map(|gap| (gap, identity(gap, files, &builds))).collect()
}

/// Returns the identities of a target's gaps.
pub(super) fn all(content: &Content, matches: &Matches) -> Vec<String> {
    own_gaps(content, matches).into_iter().filter_map(|(_, identity)| identity).collect()
}

fn is_of_build(path: &str, endings: &[&str]) -> bool {
    endings.iter().any(|ending| path.ends_with(ending))
}

fn build_digest(files: &[FileEntry], endings: &[&str]) -> Digest {
    let members = files.iter().filter(|file| is_of_build(&file.path, endings));
    let mut digests: Vec<String> = members.filter_map(|file| Some(file.sha256?.hex())).collect();

    digests.sort();
    Digest::of(digests.concat().as_bytes())
}

fn identity(gap: &Problem, files: &[FileEntry], builds: &[Digest]) -> Option<String> {
    let Problem { code, place, message, .. } = gap;
    let relative = path_of(place);
    if relative == place {
        return Some(format!("{code} {place} {message}"));
    }

    // A package with a version is the same wherever it is.
    let (package, path) = place.split_at(place.len() - relative.len() - 1);
    if !package.is_empty() && !package.ends_with("@ ") {
        return Some(format!("{code} {package}"));
    }

    let path = path.split_once('!').map_or(path, |(archive, _)| archive);
    let index = files.binary_search_by(|file| file.path.as_str().cmp(path)).ok()?;
    let build = BUILDS.iter().zip(builds).find(|(endings, _)| is_of_build(path, endings));
    let build = build.map(|(_, digest)| digest.hex()).unwrap_or_default();

    // The message tells a stale lock file from a deleted one.
    Some(format!("{code} {package}{}{build} {message}", files[index].sha256?.hex()))
}
