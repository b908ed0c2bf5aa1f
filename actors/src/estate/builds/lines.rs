//! Finds the builds that newer builds in the same lines replace. Does no I/O.

use super::line::{self, Version};
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_state::inventory::is_untagged;
use std::cmp::Ordering;
use std::collections::HashMap;

/// Reproducible builds set their time to 1970 or 1980. This is the year 2010.
const BUILD_TIME_MIN: Timestamp = Timestamp(1_262_304_000_000);

/// Without build times, images that were added within this time of each other have no order, because
/// a new watch adds old tags in any order.
const ADDED_GAP_MS: i64 = 10 * 60_000;

/// An analyzed image that a tag points to.
#[derive(Debug, Clone)]
pub(super) struct Build<'a> {
    /// `REGISTRY/REPOSITORY:TAG`.
    pub(super) tags: &'a [String],
    pub(super) platform: String,
    pub(super) built_at: Option<Timestamp>,
    pub(super) added_at: Timestamp,
    pub(super) has_unread_files: bool,
}

impl Build<'_> {
    fn known_time(&self) -> Option<Timestamp> {
        self.built_at.filter(|at| *at >= BUILD_TIME_MIN)
    }

    pub(super) fn time(&self) -> Timestamp {
        self.known_time().unwrap_or(self.added_at)
    }

    fn is_later_than(&self, other: &Self) -> bool {
        match self.known_time().zip(other.known_time()) {
            Some((own, other)) if own != other => own > other,
            Some(_) | None => self.added_at > other.added_at.plus_ms(ADDED_GAP_MS),
        }
    }
}

/// A tag in its line.
#[derive(Debug)]
pub(super) struct Member<'a> {
    /// Position among the builds.
    pub(super) build: usize,
    pub(super) tag: &'a str,
    pub(super) version: Option<Version>,
}

/// Whether a build is replaced, apart from anything that keeps it current.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing<'a> {
    /// By the build at this position, under this tag.
    Replaced(usize, &'a str),
    /// This tag has no newer build in its line.
    Newest(&'a str),
    /// This tag is not a version, commit, date or build number.
    OwnLine(&'a str),
}

pub(super) struct Lines<'a> {
    builds: &'a [Build<'a>],
    /// The members of each line, newest first.
    pub(super) all: Vec<Vec<Member<'a>>>,
    /// By build: a tag that is in no line.
    own_lines: Vec<Option<&'a str>>,
    /// By build: whether it is a pre-release or the build of a pull request.
    previews: Vec<bool>,
}

impl<'a> Lines<'a> {
    /// `minor_lines` has lowercase patterns.
    pub(super) fn new(builds: &'a [Build<'a>], minor_lines: &[String]) -> Self {
        let mut lines: HashMap<_, Vec<Member<'a>>> = HashMap::new();
        let mut own_lines = vec![None; builds.len()];
        let previews = builds.iter().map(is_preview).collect();

        for (position, build) in builds.iter().enumerate() {
            for (name, repository, tag) in names(build) {
                let Some(parsed) = line::parse(tag, matches(minor_lines, repository)) else {
                    own_lines[position] = Some(name);
                    continue;
                };
                let member = Member { build: position, tag: name, version: parsed.version };
                lines.entry((repository, &build.platform, parsed.line)).or_default().push(member);
            }
        }

        let mut all: Vec<Vec<Member<'a>>> = lines.into_values().collect();
        for members in &mut all {
            let times = |it: &Member<'_>| (builds[it.build].time(), builds[it.build].added_at);
            members
                .sort_by(|a, b| (&b.version, times(b), b.tag).cmp(&(&a.version, times(a), a.tag)));
        }

        // A version is a better explanation than a commit, so its lines come first.
        all.sort_by_key(|members| (members[0].version.is_none(), members[0].tag));
        Self { builds, all, own_lines, previews }
    }

    pub(super) fn is_preview(&self, member: &Member<'_>) -> bool {
        member.version.as_ref().map_or(self.previews[member.build], |it| !it.is_release)
    }

    /// Returns the standing of each build.
    pub(super) fn standings(&self) -> Vec<Option<Standing<'a>>> {
        let mut standings: Vec<_> =
            self.own_lines.iter().map(|it| it.map(Standing::OwnLine)).collect();

        for members in &self.all {
            for (position, member) in members.iter().enumerate() {
                let newer = members[..position].iter().find(|it| self.replaces(it, member));
                let standing = &mut standings[member.build];
                match (*standing, newer) {
                    (None, Some(newer)) => {
                        *standing = Some(Standing::Replaced(newer.build, newer.tag))
                    }
                    (None | Some(Standing::Replaced(..)), None) => {
                        *standing = Some(Standing::Newest(member.tag));
                    }
                    (Some(_), _) => {}
                }
            }
        }
        standings
    }

    /// Returns the newest build that this build replaces.
    pub(super) fn previous(&self, build: usize) -> Option<usize> {
        self.all.iter().find_map(|members| {
            let own = members.iter().find(|member| member.build == build)?;
            let older = members.iter().find(|it| it.build != build && self.replaces(own, it));
            older.map(|member| member.build)
        })
    }

    fn replaces(&self, newer: &Member<'_>, older: &Member<'_>) -> bool {
        let new_build = &self.builds[newer.build];
        let old_build = &self.builds[older.build];

        // The missing findings of a partly read image must not count as fixed.
        if new_build.has_unread_files && !old_build.has_unread_files {
            return false;
        }

        let order = match newer.version.as_ref().zip(older.version.as_ref()) {
            _ if self.is_preview(newer) && !self.is_preview(older) => None,
            Some((new, old)) => new.compare(old),
            None => Some(Ordering::Equal),
        };
        match order {
            // An image with the tags `1.2.3` and `1.2.4` is as current as its higher version.
            Some(Ordering::Greater) => true,
            Some(Ordering::Equal) => new_build.is_later_than(old_build),
            Some(Ordering::Less) | None => false,
        }
    }
}

/// Returns each name of a build with its repository and tag. The placeholder of an image that was
/// added by digest counts only if the image has no other tag.
fn names<'a>(build: &Build<'a>) -> Vec<(&'a str, &'a str, &'a str)> {
    let split = |name: &'a String| {
        let (repository, tag) = name.rsplit_once(':').unwrap_or((name, ""));
        (name.as_str(), repository, tag)
    };

    let mut names: Vec<_> = build.tags.iter().map(split).collect();
    if names.iter().any(|(.., tag)| !is_untagged(tag)) {
        names.retain(|(.., tag)| !is_untagged(tag));
    }
    names
}

/// A commit tag looks the same on every branch, so the build's other tags decide.
fn is_preview(build: &Build<'_>) -> bool {
    let tags: Vec<&str> = names(build).into_iter().map(|(.., tag)| tag).collect();
    let versions: Vec<_> = tags.iter().filter_map(|tag| line::parse(tag, false)?.version).collect();
    if versions.iter().any(|version| version.is_release) {
        return false;
    }
    !versions.is_empty() || tags.into_iter().any(line::is_pull_request)
}

/// A pattern matches a repository with or without its host.
fn matches(patterns: &[String], repository: &str) -> bool {
    let path = repository.split_once('/').map_or(repository, |(_, path)| path);
    let short = path.strip_prefix("library/").unwrap_or(path);
    patterns.iter().any(|it| [repository, path, short].iter().any(|name| wildcard(it, name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::HOUR_MS;

    /// Each text has the tags of one build. The builds are an hour apart.
    fn replaced_with(texts: &[&str], change: impl Fn(usize, &mut Build<'_>)) -> Vec<usize> {
        let full =
            |tag: &str| format!("r.example/{}{tag}", if tag.contains(':') { "" } else { "app:" });
        let tags: Vec<Vec<String>> =
            texts.iter().map(|it| it.split(' ').map(full).collect()).collect();

        let mut builds = Vec::new();
        for (hour, tags) in (0..).zip(&tags) {
            let added_at = BUILD_TIME_MIN.plus_ms(hour * HOUR_MS);
            let platform = String::new();
            let mut build = Build {
                tags,
                platform,
                built_at: Some(added_at),
                added_at,
                has_unread_files: false,
            };
            change(builds.len(), &mut build);
            builds.push(build);
        }

        let standings = Lines::new(&builds, &["python".to_owned()]).standings();
        let is_replaced =
            |position: &usize| matches!(standings[*position], Some(Standing::Replaced(..)));
        (0..builds.len()).filter(is_replaced).collect()
    }

    fn replaced(texts: &[&str]) -> Vec<usize> {
        replaced_with(texts, |_, _| {})
    }

    #[test]
    fn the_highest_version_of_each_line_stays() {
        assert_eq!(replaced(&["1.0.6", "1.0.5", "2.0.0", "2.0.1", "1.0.4"]), [1, 2, 4]);
        assert_eq!(replaced(&["library/python:3.11.1", "library/python:3.12.0"]), [0_usize; 0]);
    }

    #[test]
    fn every_tag_needs_a_newer_build() {
        assert_eq!(replaced(&["0a1b2c3 1.4.0", "1a1b2c3 2.0.0", "2a1b2c3 2.0.1"]), [1]);
        assert_eq!(replaced(&["1.0.0 prod", "1.0.1 other:1.0.1", "1.0.2"]), [0_usize; 0]);
    }

    #[test]
    fn a_pre_release_never_replaces_a_release() {
        assert_eq!(replaced(&["1.0.0", "1.1.0-rc.1", "1.1.0-rc.2"]), [1]);
        assert_eq!(replaced(&["1.0.0", "1.1.0-rc.1", "1.1.0"]), [0, 1]);
        assert_eq!(replaced(&["main-0a1b2c3", "pr-7-1a1b2c3"]), [0_usize; 0]);
        assert_eq!(replaced(&["sha-0a1b2c3", "pr-7 sha-1a1b2c3"]), [0_usize; 0]);
        assert_eq!(replaced(&["sha-0a1b2c3", "2.0.0-rc.1 sha-1a1b2c3"]), [0_usize; 0]);
    }

    #[test]
    fn commits_are_ordered_by_build_time_and_not_by_arrival() {
        let older = |position, build: &mut Build<'_>| {
            build.built_at = Some(BUILD_TIME_MIN.plus_ms([2, 1][position]));
        };
        assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3"], older), [1]);
    }

    #[test]
    fn builds_without_a_time_are_ordered_only_if_they_arrived_apart() {
        let undated = |_, build: &mut Build<'_>| build.built_at = Some(Timestamp(0));
        assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3"], undated), [0]);

        let together = |position, build: &mut Build<'_>| {
            build.built_at = None;
            build.added_at = Timestamp([0, 60_000][position]);
        };
        assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3"], together), [0_usize; 0]);
    }

    #[test]
    fn another_platform_or_a_partial_analysis_replaces_nothing() {
        let platform =
            |position: usize, build: &mut Build<'_>| build.platform = position.to_string();
        assert_eq!(replaced_with(&["1.0.0", "1.0.1"], platform), [0_usize; 0]);

        let partial = |position, build: &mut Build<'_>| build.has_unread_files = position == 1;
        assert_eq!(replaced_with(&["1.0.0", "1.0.1"], partial), [0_usize; 0]);
    }
}
