//! Parses the file name of a Java archive: `artifact[-version[-classifier]].jar`.
//!
//! This is Maven's "default" repository layout. It has no escaping, so both artifacts
//! (`log4j-1.2-api`) and classifiers (`shaded-protobuf`) can look like versions. The rules were
//! tested on the archives in Debian's `lib*-java` packages.

/// Extensions of Java archives, without the dot, in lower case.
pub(super) const EXTENSIONS: [&str; 10] =
    ["jar", "war", "ear", "par", "sar", "nar", "jpi", "hpi", "kar", "lpkg"];

/// Words that are part of the version when they follow it after a hyphen.
const VERSION_WORDS: [&str; 27] = [
    "alpha",
    "beta",
    "rc",
    "cr",
    "m",
    "milestone",
    "ga",
    "final",
    "release",
    "snapshot",
    "sp",
    "b",
    "jre",
    "android",
    "dev",
    "pre",
    "preview",
    "ea",
    "incubating",
    "redhat",
    "build",
    "jbossorg",
    "patch",
    "p",
    "r",
    "v",
    "debian",
];

/// Prefixes that Bazel's `rules_jvm_external` adds to the archives that it rewrites.
const BAZEL_PREFIXES: [&str; 3] = ["processed_", "stamped_", "header_"];

/// A parsed file name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FileName {
    /// `log4j-1.2-api`; the whole stem when there is no version.
    pub(super) artifact: String,
    /// `2.20.0`.
    pub(super) version: Option<String>,
    /// The group, if a build tool has put it into the name.
    pub(super) group: Option<String>,
    /// The name without its extension.
    stem: String,
}

impl FileName {
    /// Returns the name of an archive whose content states its artifact.
    pub(super) fn of_content(group: Option<&str>, artifact: &str) -> Self {
        let group = group.map(str::to_owned);
        Self { artifact: artifact.to_owned(), version: None, group, stem: artifact.to_owned() }
    }

    /// Returns true if this is the file name for the coordinates, with or without the group.
    pub(super) fn is_of(&self, group: &str, artifact: &str, version: &str) -> bool {
        let after_group =
            self.stem.strip_prefix(group).and_then(|it| it.strip_prefix(['.', '_', '-']));
        let mut stems = [Some(self.stem.as_str()), after_group].into_iter().flatten();
        stems.any(|stem| Self::starts_with(stem, artifact, version))
    }

    fn starts_with(stem: &str, artifact: &str, version: &str) -> bool {
        let rest = stem.strip_prefix(artifact).and_then(|rest| rest.strip_prefix('-'));
        let rest = rest.and_then(|rest| rest.strip_prefix(version));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    }
}

/// Returns true if a path or member name has a Java archive extension.
pub(super) fn is_archive(path: &[u8]) -> bool {
    let Some(dot) = memchr::memrchr(b'.', path) else { return false };
    let extension = &path[dot + 1..];
    EXTENSIONS.iter().any(|known| extension.eq_ignore_ascii_case(known.as_bytes()))
}

/// Parses the last component of `path`.
pub(super) fn parse(path: &str) -> FileName {
    let name = path.rsplit(['/', '!']).next().unwrap_or(path);
    let stem = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
    let stem = BAZEL_PREFIXES.iter().find_map(|it| stem.strip_prefix(it)).unwrap_or(stem);
    let tokens: Vec<&str> = stem.split('-').collect();
    let digit = |index: &usize| tokens[*index].starts_with(|c: char| c.is_ascii_digit());
    let dotted = |index: &usize| digit(index) && tokens[*index].contains('.');
    let Some(mut start) = (1..tokens.len()).find(digit) else {
        return osgi(stem);
    };
    let mut end = version_end(&tokens, start);
    // A later dotted number, after words that are not part of a version, is the real version.
    while let Some(later) = (end..tokens.len()).find(dotted) {
        start = later;
        end = version_end(&tokens, start);
    }
    FileName {
        artifact: tokens[..start].join("-"),
        version: Some(tokens[start..end].join("-")),
        group: None,
        stem: stem.to_owned(),
    }
}

/// Returns the index of the first token after the version that starts at `start`.
fn version_end(tokens: &[&str], start: usize) -> usize {
    let belongs = |token: &&str| {
        let word = token.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
        token.starts_with(|c: char| c.is_ascii_digit())
            || VERSION_WORDS.iter().any(|known| word.eq_ignore_ascii_case(known))
    };
    start + 1 + tokens[start + 1..].iter().take_while(|token| belongs(token)).count()
}

/// Parses the OSGi form, `org.eclipse.osgi_3.18.0.v2022`. At least three numbers are required,
/// because `kafka_2.13` is an artifact name.
fn osgi(stem: &str) -> FileName {
    let whole = FileName::of_content(None, stem);
    let Some((artifact, version)) = stem.rsplit_once('_') else { return whole };
    let numbers = version.split('.').take(3);
    let numeric = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if artifact.is_empty() || version.split('.').count() < 3 || !numbers.into_iter().all(numeric) {
        return whole;
    }
    let (artifact, version) = (artifact.to_owned(), Some(version.to_owned()));
    FileName { artifact, version, ..whole }
}
