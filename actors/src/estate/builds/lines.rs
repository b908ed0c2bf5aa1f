//! Compares the builds of each line, and decides which of them retire. Does no I/O, and depends only on
//! the parser of tags, so that `benchmarks/release_lines.py` can compile it alone.

use kedge_model::line::ParsedTag;
use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};

const DAY_MS: i64 = 86_400_000;

/// A build becomes inactive after this many days without a push, check or use.
pub const INACTIVE_DAYS: i64 = 30;

/// Reproducible builds set their time to 1970 or 1980. This is the year 2010.
const BUILD_TIME_MIN_MS: i64 = 1_262_304_000_000;

/// Within this time, a new watch adds old tags, and a pipeline builds its variants, in any order.
const BATCH_MS: i64 = 10 * 60_000;

/// Numbers that are further apart, as in `ubuntu-2204` and `ubuntu-2404`, are unlikely to count builds.
const COUNTER_STEP_MAX: u64 = 50;

/// An analyzed image that a tag points to.
#[derive(Debug, Clone, Default)]
pub(super) struct Build {
    pub(super) tags: Vec<BuildTag>,
    pub(super) platform: String,
    pub(super) built_at_ms: Option<i64>,
    pub(super) added_at_ms: i64,
    /// The last push, check or use.
    pub(super) active_at_ms: i64,
    pub(super) has_unread_files: bool,
    /// Whether it had the tag of a pull request, which has moved on.
    pub(super) was_pull_request: bool,
    /// Whether it has passed its gate, and no inventory shows whether it runs.
    pub(super) may_be_deployed: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct BuildTag {
    /// `REGISTRY/REPOSITORY:TAG`.
    pub(super) name: String,
    pub(super) parsed: ParsedTag,
    pub(super) has_moved: bool,
    pub(super) is_deleted: bool,
}

impl BuildTag {
    pub(super) fn new(name: &str) -> Self {
        Self { name: name.to_owned(), parsed: ParsedTag::new(split(name).1), ..Self::default() }
    }

    fn repository(&self) -> &str {
        split(&self.name).0
    }

    /// Returns true for a tag such as `prod`, which deployments may follow for years.
    fn is_lasting(&self) -> bool {
        let is_plain = !split(&self.name).1.bytes().any(|byte| byte.is_ascii_digit());
        let is_temporary = self.parsed.is_pull_request || self.parsed.stamp.is_some();
        (is_plain || self.has_moved) && !is_temporary && !self.is_deleted
    }
}

fn split(name: &str) -> (&str, &str) {
    name.rsplit_once(':').unwrap_or((name, ""))
}

impl Build {
    /// A fixed date, or one in the future, is no evidence.
    fn known_time_ms(&self) -> Option<i64> {
        let plausible = BUILD_TIME_MIN_MS..self.added_at_ms.saturating_add(DAY_MS);
        self.built_at_ms.filter(|at| plausible.contains(at))
    }

    pub(super) fn time_ms(&self) -> i64 {
        self.known_time_ms().unwrap_or(self.added_at_ms)
    }

    fn times(&self) -> (i64, i64) {
        (self.time_ms(), self.added_at_ms)
    }

    fn is_later_than(&self, other: &Self, margin_ms: i64) -> bool {
        match self.known_time_ms().zip(other.known_time_ms()) {
            Some((own, other)) if own != other => own - other > margin_ms,
            Some(_) | None => self.added_at_ms.saturating_sub(other.added_at_ms) > BATCH_MS,
        }
    }

    /// A commit tag looks the same on every branch, so the build's other tags decide.
    fn is_preview(&self) -> bool {
        let tags = || self.tags.iter().map(|tag| &tag.parsed);
        let is_release = |it: &ParsedTag| it.is_version() && !it.is_preview() && it.stamp.is_none();
        !tags().any(is_release) && (self.was_pull_request || tags().any(ParsedTag::is_preview))
    }
}

/// A tag in its line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Member<'a> {
    /// Position among the builds.
    pub(super) build: usize,
    pub(super) tag: &'a BuildTag,
    /// Whether it is a pre-release or the build of a pull request.
    pub(super) is_preview: bool,
}

/// Why a tag keeps its build from being superseded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeepReason {
    /// It is not a version, and has no counter, date or hash.
    OwnLine,
    Moved,
    Newest,
    /// It is the newest of its minor version, and a higher one exists.
    NewestOfMinor,
    /// Its line has a build that seems newer, but not all evidence agrees.
    InDoubt,
    /// No newer build has passed its gate.
    LastPassed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InactiveReason {
    Idle,
    TagsDeleted,
}

/// Whether a build is replaced, apart from its use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing<'a> {
    /// By the build at this position, under this name.
    Replaced(usize, &'a str),
    Kept(KeepReason, &'a str),
}

pub(super) struct Lines<'a> {
    builds: &'a [Build],
    /// The members of each line, newest first.
    pub(super) all: Vec<Vec<Member<'a>>>,
    /// The tags that are their own lines.
    singles: Vec<Member<'a>>,
    /// The highest version in each repository and line of a major version.
    highest: HashMap<(&'a str, Option<String>), &'a ParsedTag>,
}

impl<'a> Lines<'a> {
    /// `has_minor_lines` tests whether the settings name a repository.
    pub(super) fn new(builds: &'a [Build], has_minor_lines: impl Fn(&str) -> bool) -> Self {
        let mut members = Vec::new();
        for (position, build) in builds.iter().enumerate() {
            let is_preview = build.is_preview();
            members.extend(build.tags.iter().map(|tag| Member {
                build: position,
                tag,
                is_preview: is_preview || tag.parsed.is_preview(),
            }));
        }

        let order = |it: &Member<'a>| {
            let BuildTag { parsed, name, .. } = it.tag;
            (&parsed.version, !parsed.is_preview(), builds[it.build].times(), name)
        };
        members.sort_by(|a, b| order(b).cmp(&order(a)));

        let mut minor_lines: HashSet<&str> = members.iter().map(|it| it.tag.repository()).collect();
        minor_lines.retain(|repository| has_minor_lines(repository));
        minor_lines.extend(repositories_with_hotfixes(builds, &members));

        let mut lines: HashMap<_, Vec<Member<'a>>> = HashMap::new();
        let mut singles = Vec::new();
        for member in members {
            let repository = member.tag.repository();
            let platform = &builds[member.build].platform;
            let line = member.tag.parsed.line(minor_lines.contains(repository));

            match line.filter(|_| !member.tag.has_moved) {
                Some(line) => lines.entry((repository, platform, line)).or_default().push(member),
                None => singles.push(member),
            }
        }

        // A version is a better explanation than a commit, so its lines come first.
        let mut all: Vec<Vec<Member<'a>>> = lines.into_values().collect();
        all.sort_by_key(|members| (!members[0].tag.parsed.is_version(), &members[0].tag.name));

        let mut highest = HashMap::new();
        for BuildTag { name, parsed, .. } in all.iter().map(|members| members[0].tag) {
            let known: &mut &ParsedTag =
                highest.entry((split(name).0, parsed.line(false))).or_insert(parsed);
            *known = std::cmp::max_by_key(*known, parsed, |it| &it.version);
        }
        Self { builds, all, singles, highest }
    }

    /// Returns the standing of each build.
    pub(super) fn standings(&self) -> Vec<Option<Standing<'a>>> {
        let mut standings = vec![None; self.builds.len()];
        for Member { build, tag, .. } in &self.singles {
            let reason = if tag.has_moved { KeepReason::Moved } else { KeepReason::OwnLine };
            standings[*build] = Some(Standing::Kept(reason, &tag.name));
        }

        for members in &self.all {
            for (position, member) in members.iter().enumerate() {
                let standing = self.standing(member, &members[..position]);
                let is_decisive = matches!(
                    (standings[member.build], standing),
                    (None, _) | (Some(Standing::Replaced(..)), Standing::Kept(..))
                );
                if is_decisive {
                    standings[member.build] = Some(standing);
                }
            }
        }
        standings
    }

    fn standing(&self, member: &Member<'a>, newer: &[Member<'a>]) -> Standing<'a> {
        let may_be_deployed = |it: &Member<'_>| self.builds[it.build].may_be_deployed;
        let mut successors = newer.iter().filter(|it| self.replaces(it, member)).peekable();
        let has_successor = successors.peek().is_some();

        if let Some(by) = successors.find(|it| may_be_deployed(it) || !may_be_deployed(member)) {
            return Standing::Replaced(by.build, &by.tag.name);
        }

        let tag = member.tag;
        let reason = if has_successor {
            KeepReason::LastPassed
        } else if newer.iter().any(|it| it.build != member.build && !it.is_preview) {
            KeepReason::InDoubt
        } else if self.has_higher_minor(member) {
            KeepReason::NewestOfMinor
        } else {
            KeepReason::Newest
        };
        Standing::Kept(reason, &tag.name)
    }

    fn has_higher_minor(&self, member: &Member<'a>) -> bool {
        let parsed = &member.tag.parsed;
        let highest = self.highest.get(&(member.tag.repository(), parsed.line(false)));
        highest.is_some_and(|highest| highest.version.get(..2) > parsed.version.get(..2))
    }

    /// Returns for each build whether it is inactive, apart from its use.
    pub(super) fn inactivity(&self, now_ms: i64) -> Vec<Option<InactiveReason>> {
        let mut repositories: HashMap<_, Vec<Member<'a>>> = HashMap::new();
        for member in self.all.iter().flatten().chain(&self.singles) {
            let key = (member.tag.repository(), &self.builds[member.build].platform);
            repositories.entry(key).or_default().push(*member);
        }
        for members in repositories.values_mut() {
            members.sort_by_key(|it| std::cmp::Reverse((self.builds[it.build].times(), it.build)));
        }

        let versions = self.all.iter().filter(|members| members[0].tag.parsed.is_version());
        let newest: HashSet<usize> =
            versions.chain(repositories.values()).flat_map(|it| self.newest(it)).collect();

        let reason = |(position, build): (usize, &Build)| {
            if newest.contains(&position) || build.tags.iter().any(BuildTag::is_lasting) {
                return None;
            }
            if build.tags.iter().all(|tag| tag.is_deleted) {
                return Some(InactiveReason::TagsDeleted);
            }

            let idle_ms = now_ms.saturating_sub(build.active_at_ms);
            (idle_ms >= INACTIVE_DAYS * DAY_MS).then_some(InactiveReason::Idle)
        };
        self.builds.iter().enumerate().map(reason).collect()
    }

    /// Returns the first build, the first release and the first release that may be deployed.
    fn newest(&self, members: &[Member<'_>]) -> Vec<usize> {
        let releases = || members.iter().filter(|it| !it.is_preview && !it.tag.is_deleted);
        let deployed = releases().find(|it| self.builds[it.build].may_be_deployed);
        [members.first(), releases().next(), deployed].iter().flatten().map(|it| it.build).collect()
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
        let is_partial = new_build.has_unread_files && !old_build.has_unread_files;
        let is_withdrawn = newer.tag.is_deleted && !older.tag.is_deleted;
        if is_partial || is_withdrawn || (newer.is_preview && !older.is_preview) {
            return false;
        }

        match newer.tag.parsed.compare_versions(&older.tag.parsed) {
            // An image with the tags `1.2.3` and `1.2.4` is as current as its higher version.
            Some(Ordering::Greater) => !old_build.is_later_than(new_build, 0),
            Some(Ordering::Equal) if counts_higher(&newer.tag.parsed, &older.tag.parsed) => {
                !old_build.is_later_than(new_build, 0)
            }
            Some(Ordering::Equal) => required_margin_ms(&newer.tag.parsed, &older.tag.parsed)
                .is_some_and(|margin_ms| new_build.is_later_than(old_build, margin_ms)),
            Some(Ordering::Less) | None => false,
        }
    }
}

/// Returns true if the tags alone order two builds, as `build-8` and `build-7` do. A stamp may be a hash
/// that consists of digits.
fn counts_higher(new: &ParsedTag, old: &ParsedTag) -> bool {
    let is_certain = |tag: &ParsedTag| {
        tag.doubtful_counter.is_none() && tag.stamp.is_none() && !tag.is_preview()
    };

    is_certain(new)
        && is_certain(old)
        && new.counters.len() == old.counters.len()
        && new.counters > old.counters
}

/// Returns how much later the build `new` must be to replace `old`, or `None` if their counters disagree.
fn required_margin_ms(new: &ParsedTag, old: &ParsedTag) -> Option<i64> {
    // Each stage of a pre-release counts from the start.
    let are_comparable = new.counters.len() == old.counters.len() && !new.is_preview();
    if are_comparable && new.counters < old.counters {
        return None;
    }

    // `python-311` and `python-312` are variants if they come from one pipeline or commit.
    match new.doubtful_counter.zip(old.doubtful_counter) {
        Some((new_counter, old_counter)) if new_counter != old_counter => {
            let is_same_commit = new.stamp.is_some() && new.stamp == old.stamp;
            let is_near = new_counter.abs_diff(old_counter) <= COUNTER_STEP_MAX;
            (is_near && !is_same_commit).then_some(BATCH_MS)
        }
        Some(_) | None => Some(0),
    }
}

/// Returns the repositories in which a minor version got a release after a higher one existed. `members`
/// has the highest version first.
fn repositories_with_hotfixes<'a>(builds: &[Build], members: &[Member<'a>]) -> HashSet<&'a str> {
    let mut series: HashMap<_, Vec<&Member<'a>>> = HashMap::new();
    for member in members.iter().filter(|it| it.tag.parsed.is_version() && !it.is_preview) {
        let platform = &builds[member.build].platform;
        let key = (member.tag.repository(), platform, member.tag.parsed.line(false));
        series.entry(key).or_default().push(member);
    }

    let has_hotfix = |releases: &[&Member<'_>]| {
        let mut first_higher: Option<&Build> = None;
        for minor in
            releases.chunk_by(|a, b| a.tag.parsed.version[..2] == b.tag.parsed.version[..2])
        {
            let patches = || minor.iter().map(|it| &builds[it.build]);
            if first_higher.is_some_and(|higher| patches().any(|it| it.is_later_than(higher, 0))) {
                return true;
            }
            first_higher = patches().chain(first_higher).min_by_key(|build| build.times());
        }
        false
    };
    series.iter().filter(|(_, releases)| has_hotfix(releases)).map(|(key, _)| key.0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NONE: [usize; 0] = [];

    /// Each text has the tags of one build. The builds are a day apart.
    fn builds(texts: &[&str], change: impl Fn(usize, &mut Build)) -> Vec<Build> {
        let tag = |tag: &str| {
            BuildTag::new(&format!("{}{tag}", if tag.contains(':') { "" } else { "app:" }))
        };

        let mut builds = Vec::new();
        for (day, text) in (0..).zip(texts) {
            let at_ms = BUILD_TIME_MIN_MS + day * DAY_MS;
            let mut build = Build {
                tags: text.split(' ').map(tag).collect(),
                built_at_ms: Some(at_ms),
                added_at_ms: at_ms,
                active_at_ms: at_ms,
                ..Build::default()
            };
            change(builds.len(), &mut build);
            builds.push(build);
        }
        builds
    }

    fn replaced_with(texts: &[&str], change: impl Fn(usize, &mut Build)) -> Vec<usize> {
        let builds = builds(texts, change);
        let standings = Lines::new(&builds, |repository| repository == "python").standings();
        (0..builds.len())
            .filter(|it| matches!(standings[*it], Some(Standing::Replaced(..))))
            .collect()
    }

    fn replaced(texts: &[&str]) -> Vec<usize> {
        replaced_with(texts, |_, _| {})
    }

    fn inactive_on(day: i64, texts: &[&str], change: impl Fn(usize, &mut Build)) -> Vec<usize> {
        let builds = builds(texts, change);
        let reasons = Lines::new(&builds, |_| false).inactivity(BUILD_TIME_MIN_MS + day * DAY_MS);
        (0..builds.len()).filter(|it| reasons[*it].is_some()).collect()
    }

    #[test]
    fn the_highest_version_of_each_line_stays() {
        assert_eq!(replaced(&["1.0.5", "1.1.0", "2.0.0", "2.0.1"]), [0, 2]);
        assert_eq!(replaced(&["python:3.11.1", "python:3.12.0"]), NONE);
    }

    #[test]
    fn a_build_replaces_none_that_is_later_or_higher() {
        assert_eq!(replaced(&["1.0.6", "1.0.5"]), NONE);
        assert_eq!(replaced(&["build-8", "build-7"]), NONE);
    }

    #[test]
    fn a_hotfix_gives_each_minor_version_a_line() {
        assert_eq!(replaced(&["5.1.7", "5.2.0", "5.1.8", "5.2.1", "5.3.0"]), [0, 1]);
        assert_eq!(replaced(&["2025.3.2", "2025.1.7", "2025.3.3"]), [0]);
    }

    #[test]
    fn every_tag_needs_a_newer_build() {
        assert_eq!(replaced(&["0a1b2c3 1.4.0", "1a1b2c3 2.0.0", "2a1b2c3 2.0.1"]), [1]);
        assert_eq!(replaced(&["1.0.0 prod", "1.0.1 other:1.0.1", "1.0.2"]), NONE);
    }

    #[test]
    fn a_moved_tag_is_its_own_line() {
        for moved in 0..2 {
            let change = |position, build: &mut Build| build.tags[0].has_moved = position == moved;
            assert_eq!(replaced_with(&["1.1", "1.2"], change), NONE);
        }
    }

    #[test]
    fn a_preview_never_replaces_a_release() {
        assert_eq!(replaced(&["1.0.0", "1.1.0-beta.2", "1.1.0-rc.1"]), [1]);
        assert_eq!(replaced(&["1.0.0", "1.1.0-rc.1", "1.1.0"]), [0, 1]);
        assert_eq!(replaced(&["sha-0a1b2c3", "pr-7 sha-1a1b2c3"]), NONE);
        assert_eq!(replaced(&["sha-0a1b2c3", "2.0.0-rc.1 sha-1a1b2c3"]), NONE);

        let former = |position, build: &mut Build| build.was_pull_request = position == 1;
        assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3", "2a1b2c3 mr-48"], former), [1]);
    }

    #[test]
    fn a_blocked_build_does_not_replace_the_last_that_passed() {
        let tags = ["1.0.0", "1.0.1", "1.0.2", "1.0.3"];
        let passed = |position, build: &mut Build| build.may_be_deployed = position < 2;

        assert_eq!(replaced_with(&tags, passed), [0, 2]);
        assert_eq!(inactive_on(99, &tags, passed), [0, 2]);
    }

    #[test]
    fn numbers_of_variants_are_not_counters() {
        assert_eq!(replaced(&["2041", "2042"]), [0]);
        assert_eq!(replaced(&["ubuntu-2204", "ubuntu-2404"]), NONE);
        assert_eq!(replaced(&["python-311-0a1b2c3", "python-312-0a1b2c3"]), NONE);

        let together = |position: usize, build: &mut Build| {
            build.built_at_ms = Some(BUILD_TIME_MIN_MS + [0, 60_000][position]);
        };
        assert_eq!(replaced_with(&["python-311", "python-312"], together), NONE);
        assert_eq!(replaced_with(&["build-311", "build-312"], together), [0]);
    }

    #[test]
    fn commits_are_ordered_by_build_time_and_not_by_arrival() {
        let older = |position: usize, build: &mut Build| {
            build.built_at_ms = Some(BUILD_TIME_MIN_MS + [2, 1][position]);
        };
        assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3"], older), [1]);
    }

    #[test]
    fn builds_without_a_plausible_time_are_ordered_only_if_they_arrived_apart() {
        for times in [[1, 0], [i64::MAX, i64::MAX - 1], [BUILD_TIME_MIN_MS; 2]] {
            let fixed =
                |position: usize, build: &mut Build| build.built_at_ms = Some(times[position]);
            assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3"], fixed), [0]);
        }

        let together = |position: usize, build: &mut Build| {
            build.built_at_ms = None;
            build.added_at_ms = [0, 60_000][position];
        };
        assert_eq!(replaced_with(&["0a1b2c3", "1a1b2c3"], together), NONE);
        assert_eq!(replaced_with(&["python-311", "python-312"], together), NONE);
        assert_eq!(replaced_with(&["build-7", "build-8"], together), [0]);
    }

    #[test]
    fn another_platform_a_partial_analysis_or_a_deleted_tag_replaces_nothing() {
        let platform = |position: usize, build: &mut Build| build.platform = position.to_string();
        assert_eq!(replaced_with(&["1.0.0", "1.0.1"], platform), NONE);

        let partial = |position, build: &mut Build| build.has_unread_files = position == 1;
        assert_eq!(replaced_with(&["1.0.0", "1.0.1"], partial), NONE);

        let deleted = |position, build: &mut Build| build.tags[0].is_deleted = position == 1;
        assert_eq!(replaced_with(&["1.0.0", "1.0.1"], deleted), NONE);
        assert_eq!(inactive_on(99, &["1.0.0", "1.0.1"], deleted), NONE);
    }

    #[test]
    fn a_build_becomes_inactive_after_30_days_unless_it_is_the_newest() {
        for (day, expected) in [(29, &[][..]), (30, &[0]), (99, &[0, 1])] {
            assert_eq!(inactive_on(day, &["7", "8", "9", "pr-4"], |_, _| {}), expected);
        }
    }

    #[test]
    fn names_moved_tags_and_the_newest_versions_never_become_inactive() {
        let tags = ["16", "pr-4", "prod", "1.0.0", "1.0.1", "2.0.0", "17"];
        let moved = |position, build: &mut Build| build.tags[0].has_moved = position < 2;
        assert_eq!(inactive_on(99, &tags, moved), [1, 3]);
    }

    #[test]
    fn a_build_is_inactive_as_soon_as_all_its_tags_are_deleted() {
        let deleted = |_, build: &mut Build| build.tags[0].is_deleted = true;
        assert_eq!(inactive_on(3, &["topic", "8 9", "10"], deleted), [0]);
    }
}
