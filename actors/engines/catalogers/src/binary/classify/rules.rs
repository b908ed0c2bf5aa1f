//! Parses and validates classifier files.
//!
//! A file is TOML: `format = 1`, then any number of `[[classifier]]` tables with these keys:
//!
//! | key | meaning |
//! | --- | --- |
//! | `name` | classifier name, unique within the file |
//! | `files` | file names; `*` and `?` are allowed |
//! | `directories` | if set, the path of the file's directory must end with one of these |
//! | `versions` | byte patterns with a `version` group; the first in the list that matches wins |
//! | `markers` | byte patterns that only this product has; a match without a version is a gap |
//! | `path_versions` | patterns over the path, used if `versions` do not match |
//! | `bare_versions` | patterns of last resort; a marker must match, and all matches must agree |
//! | `package` | package name |
//! | `purl` | package URL without a version |
//! | `cpes` | `vendor:product` pairs from the CPE dictionary |
//! | `group` | within a group, only the first classifier in the file that matches is used |
//! | `number_of_name` | the version must start with the number in the file name |
//! | `text` | the file is a script, not a binary; `files` must not contain `*` or `?` |
//!
//! Patterns use the syntax of the `regex` crate over bytes: `\x00` is a zero byte, and `.` is any
//! byte except a line feed. A match must fit in 4 KiB.

use super::super::limits::{
    CLASSIFIER_BYTES_MAX, CLASSIFIER_CPES_MAX, CLASSIFIER_FILES_MAX, CLASSIFIER_PATTERN_BYTES_MAX,
    CLASSIFIER_PATTERNS_MAX, CLASSIFIER_REGEX_BYTES_MAX, CLASSIFIER_SCRIPT_BYTES_MIN,
    CLASSIFIER_TEXT_BYTES_MAX, CLASSIFIERS_MAX,
};
use crate::places::file_name;
use crate::text::is_token;
use kedge_artifact::digest::Digest;
use packageurl::PackageUrl;
use regex::bytes::{Regex, RegexBuilder};
use serde::Deserialize;
use std::collections::{HashMap, HashSet};
use std::str::FromStr as _;
use std::sync::OnceLock;

/// An invalid classifier file.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ClassifierError {
    /// The file does not follow the format.
    #[error("classifier file is malformed: {0}")]
    Form(String),
    #[error("classifier file exceeds the limit of {0}")]
    Limit(&'static str),
    /// One classifier is invalid.
    #[error("classifier '{name}': {what}")]
    Classifier { name: String, what: String },
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    format: u32,
    #[serde(default, rename = "classifier")]
    classifiers: Vec<Row>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Row {
    name: String,
    files: Vec<String>,
    #[serde(default)]
    directories: Vec<String>,
    #[serde(default)]
    versions: Vec<String>,
    #[serde(default)]
    markers: Vec<String>,
    #[serde(default)]
    path_versions: Vec<String>,
    #[serde(default)]
    bare_versions: Vec<String>,
    package: String,
    purl: String,
    #[serde(default)]
    cpes: Vec<String>,
    #[serde(default)]
    group: String,
    #[serde(default)]
    number_of_name: bool,
    #[serde(default)]
    text: bool,
}

#[derive(Debug)]
pub(in super::super) struct Rule {
    pub(super) name: String,
    pub(super) files: Vec<String>,
    directories: Vec<String>,
    /// In order of priority.
    pub(super) patterns: Vec<Pattern>,
    pub(super) package: String,
    /// Type, namespace and name.
    pub(super) purl: (String, String, String),
    /// Vendor and product.
    pub(super) cpes: Vec<(String, String)>,
    pub(super) group: String,
    pub(super) number_of_name: bool,
    pub(super) text: bool,
}

impl Rule {
    /// Returns true if the file at `path` is in a directory that this rule applies to.
    pub(super) fn accepts_directory(&self, path: &str) -> bool {
        let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
        let is_suffix = |directory: &String| {
            let above = parent.strip_suffix(directory.as_str());
            above.is_some_and(|above| above.is_empty() || above.ends_with('/'))
        };

        self.directories.is_empty() || self.directories.iter().any(is_suffix)
    }
}

/// The key under which a classifier lists a pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Version,
    Marker,
    PathVersion,
    BareVersion,
}

/// A pattern, compiled when it is first needed.
#[derive(Debug)]
pub(super) struct Pattern {
    pub(super) role: Role,
    text: String,
    regex: OnceLock<Result<Regex, String>>,
}

impl Pattern {
    /// Returns the compiled pattern or the compilation error.
    pub(super) fn regex(&self) -> Result<&Regex, &str> {
        let compiled = self.regex.get_or_init(|| {
            let mut builder = RegexBuilder::new(&self.text);
            builder.unicode(false).size_limit(CLASSIFIER_REGEX_BYTES_MAX).nest_limit(20);
            let regex = builder.build().map_err(|error| error.to_string())?;
            let has_version = regex.capture_names().flatten().any(|name| name == "version");
            if has_version || self.role == Role::Marker {
                Ok(regex)
            } else {
                Err("pattern has no group named 'version'".to_owned())
            }
        });
        compiled.as_ref().map_err(String::as_str)
    }
}

#[derive(Debug, Default)]
pub struct Classifiers {
    rules: Vec<Rule>,
    /// Rule indexes by file name, for names without wildcards.
    exact: HashMap<String, Vec<usize>>,
    /// File name globs with their rule index.
    globs: Vec<(String, usize)>,
    digest: String,
}

impl Classifiers {
    /// Parses and validates a classifier file. The file is effectively code, so the caller must
    /// verify its signature first.
    pub fn parse(bytes: &[u8]) -> Result<Self, ClassifierError> {
        if bytes.len() > CLASSIFIER_BYTES_MAX {
            return Err(ClassifierError::Limit("1 MiB"));
        }
        let text =
            std::str::from_utf8(bytes).map_err(|error| ClassifierError::Form(error.to_string()))?;
        Self::of_text(text)?.compiled()
    }

    /// Compiles every pattern, to report the invalid ones.
    pub(super) fn compiled(self) -> Result<Self, ClassifierError> {
        for rule in &self.rules {
            for pattern in &rule.patterns {
                if let Err(what) = pattern.regex() {
                    let (name, what) = (rule.name.clone(), what.to_owned());
                    return Err(ClassifierError::Classifier { name, what });
                }
            }
        }
        Ok(self)
    }

    /// Returns the classifiers of the product catalog. Each takes its package, package URL, CPEs and
    /// default name from its product.
    pub(super) fn of_catalog() -> Result<Self, ClassifierError> {
        let mut rows = Vec::new();
        for product in kedge_products::catalog().products() {
            for mut table in product.classifiers.iter().cloned() {
                table.entry("name").or_insert_with(|| product.name.clone().into());
                table.insert("package".to_owned(), product.name.clone().into());
                table.insert("purl".to_owned(), product.purl().into());
                table.insert(
                    "cpes".to_owned(),
                    [&product.cpes[..], &product.includes].concat().into(),
                );

                rows.push(
                    table
                        .try_into::<Row>()
                        .map_err(|error| ClassifierError::Form(error.to_string()))?,
                );
            }
        }

        Self::of_rows(rows, kedge_products::SOURCE)
    }

    /// Like [`Self::parse`], without compiling the patterns.
    fn of_text(text: &str) -> Result<Self, ClassifierError> {
        let file: File =
            toml::from_str(text).map_err(|error| ClassifierError::Form(error.to_string()))?;
        if file.format != 1 {
            let what = format!("unsupported format {} (expected 1)", file.format);
            return Err(ClassifierError::Form(what));
        }
        if file.classifiers.len() > CLASSIFIERS_MAX {
            return Err(ClassifierError::Limit("2000 classifiers"));
        }
        Self::of_rows(file.classifiers, text)
    }

    fn of_rows(rows: Vec<Row>, text: &str) -> Result<Self, ClassifierError> {
        let mut names = HashSet::new();
        let mut rules = Vec::new();
        for row in rows {
            let name = row.name.clone();
            let fail = |what: String| ClassifierError::Classifier { name: name.clone(), what };
            if !names.insert(row.name.clone()) {
                return Err(fail("duplicate name".to_owned()));
            }
            rules.push(rule(row).map_err(fail)?);
        }
        Ok(Self::of_rules(rules, Digest::of(text.as_bytes()).hex()))
    }

    fn of_rules(rules: Vec<Rule>, digest: String) -> Self {
        let mut set = Self { digest, ..Self::default() };
        for (index, rule) in rules.iter().enumerate() {
            for file in &rule.files {
                if file.contains(['*', '?']) {
                    set.globs.push((file.clone(), index));
                    continue;
                }
                set.exact.entry(file.clone()).or_default().push(index);
            }
        }
        set.rules = rules;
        set
    }

    /// Adds the classifiers of `more`. They are evaluated first, and replace existing classifiers
    /// with the same name.
    ///
    /// # Errors
    /// Fails if the result exceeds `CLASSIFIERS_MAX`.
    pub fn extended(self, more: Self) -> Result<Self, ClassifierError> {
        let digest = Digest::of(format!("{}+{}", self.digest, more.digest).as_bytes()).hex();
        let mut rules = more.rules;
        let replaced: HashSet<String> = rules.iter().map(|rule| rule.name.clone()).collect();
        rules.extend(self.rules.into_iter().filter(|rule| !replaced.contains(&rule.name)));
        if rules.len() > CLASSIFIERS_MAX {
            return Err(ClassifierError::Limit("2000 classifiers, including the built-in ones"));
        }
        Ok(Self::of_rules(rules, digest))
    }

    /// Returns the hex SHA-256 of the source. It is part of cache keys unless the set is the
    /// built-in one.
    #[must_use]
    pub fn digest(&self) -> &str {
        &self.digest
    }

    /// Returns the classifier names in evaluation order.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().map(|rule| rule.name.as_str())
    }

    /// Returns true if a classifier reads this path as a script, regardless of the file mode.
    pub(in super::super) fn wants_text(&self, path: &str, size: u64) -> bool {
        let indexes = self.exact.get(file_name(path)).into_iter().flatten();
        let mut rules = indexes.filter_map(|index| self.rule(*index));
        size >= CLASSIFIER_SCRIPT_BYTES_MIN
            && rules.any(|rule| rule.text && rule.accepts_directory(path))
    }

    /// Returns the indexes of the rules that match a file name, in order.
    pub(super) fn of_name(&self, file_name: &str) -> Vec<usize> {
        let mut found = self.exact.get(file_name).cloned().unwrap_or_default();
        let original = without_hashes(file_name);
        let is_match = |glob: &str| {
            matches(glob, file_name) || original.as_ref().is_some_and(|name| matches(glob, name))
        };
        let globs = self.globs.iter().filter(|(glob, _)| is_match(glob));
        found.extend(globs.map(|(_, index)| *index));
        found.sort_unstable();
        found.dedup();
        found
    }

    /// Returns true if some classifier matches the file name `name` but not the file name `other`.
    pub fn has_more_for(&self, name: &str, other: &str) -> bool {
        let others = self.of_name(other);
        self.of_name(name).iter().any(|rule| !others.contains(rule))
    }

    pub(super) fn rule(&self, index: usize) -> Option<&Rule> {
        self.rules.get(index)
    }
}

/// Returns a library's name before auditwheel bundled it: `libavutil-cba138de.so.60` was
/// `libavutil.so.60`. Returns `None` if the name has no such hash.
fn without_hashes(file_name: &str) -> Option<String> {
    let (stem, ending) = file_name.split_once('.')?;
    let is_hash = |text: &str| text.len() == 8 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let mut original = stem;
    while let Some((name, _)) = original.rsplit_once('-').filter(|(_, hash)| is_hash(hash)) {
        original = name;
    }
    (original != stem).then(|| format!("{original}.{ending}"))
}

fn check(is_valid: bool, error: &str) -> Result<(), String> {
    if is_valid { Ok(()) } else { Err(error.to_owned()) }
}

fn rule(row: Row) -> Result<Rule, String> {
    let short = |text: &str| is_token(text) && text.len() <= CLASSIFIER_TEXT_BYTES_MAX;
    check(short(&row.name), "'name' is empty, is longer than 256 bytes or contains whitespace")?;
    check(
        short(&row.package),
        "'package' is empty, is longer than 256 bytes or contains whitespace",
    )?;
    check(
        row.group.is_empty() || short(&row.group),
        "'group' is longer than 256 bytes or contains whitespace",
    )?;
    check(
        (1..=CLASSIFIER_FILES_MAX).contains(&row.files.len()),
        "'files' must have 1 to 32 entries",
    )?;
    let is_name = |file: &String| {
        // A name made only of wildcards would cause every binary to be scanned.
        short(file) && !file.contains('/') && file.trim_matches(['*', '?']).len() >= 2
    };
    check(
        row.files.iter().all(is_name),
        "each entry of 'files' must have 2 to 256 bytes and no slash or whitespace; leading and \
         trailing wildcards do not count toward the minimum",
    )?;
    let scripts = !row.text || row.files.iter().all(|file| !file.contains(['*', '?']));
    check(scripts, "file names must not contain * or ? when 'text' is set")?;

    let is_directory = |path: &String| {
        short(path) && !path.contains(['*', '?']) && !path.split('/').any(str::is_empty)
    };
    check(row.directories.len() <= CLASSIFIER_FILES_MAX, "'directories' has more than 32 entries")?;
    check(
        row.directories.iter().all(is_directory),
        "each entry of 'directories' must have 1 to 256 bytes, no wildcard or whitespace, and no \
         slash at either end",
    )?;

    let patterns = patterns(&row)?;
    check(row.cpes.len() <= CLASSIFIER_CPES_MAX, "'cpes' has more than 16 entries")?;
    let cpes: Option<Vec<_>> = row.cpes.iter().map(|cpe| vendor_and_product(cpe)).collect();
    let cpes = cpes.ok_or("a CPE is not of the form vendor:product")?;
    let purl = PackageUrl::from_str(&row.purl).map_err(|error| format!("invalid purl: {error}"))?;
    let bare = purl.version().is_none() && purl.qualifiers().is_empty() && purl.subpath().is_none();
    check(bare, "'purl' must not have a version, qualifiers or a subpath")?;
    let namespace = purl.namespace().unwrap_or_default().to_owned();
    Ok(Rule {
        name: row.name,
        files: row.files,
        directories: row.directories,
        patterns,
        package: row.package,
        purl: (purl.ty().to_owned(), namespace, purl.name().to_owned()),
        cpes,
        group: row.group,
        number_of_name: row.number_of_name,
        text: row.text,
    })
}

fn patterns(row: &Row) -> Result<Vec<Pattern>, String> {
    let has_markers = !row.markers.is_empty();
    check(has_markers || row.bare_versions.is_empty(), "'bare_versions' requires 'markers'")?;
    check(
        has_markers || !row.versions.is_empty() || !row.path_versions.is_empty(),
        "'versions' must have 1 to 16 patterns, unless 'markers' or 'path_versions' is set",
    )?;

    let mut patterns = Vec::new();
    for (role, texts) in [
        (Role::Version, &row.versions),
        (Role::Marker, &row.markers),
        (Role::PathVersion, &row.path_versions),
        (Role::BareVersion, &row.bare_versions),
    ] {
        for text in texts {
            check(
                text.len() <= CLASSIFIER_PATTERN_BYTES_MAX,
                "a pattern is longer than 1024 bytes",
            )?;
            patterns.push(Pattern { role, text: text.clone(), regex: OnceLock::new() });
        }
    }

    check(patterns.len() <= CLASSIFIER_PATTERNS_MAX, "more than 16 patterns in total")?;
    Ok(patterns)
}

fn vendor_and_product(cpe: &str) -> Option<(String, String)> {
    let (vendor, product) = cpe.split_once(':')?;
    let good = |part: &str| {
        is_token(part) && part.len() <= CLASSIFIER_TEXT_BYTES_MAX && !part.contains([':', '*', '?'])
    };
    (good(vendor) && good(product)).then(|| (vendor.to_owned(), product.to_owned()))
}

/// Matches a name against a glob with `*` (any bytes) and `?` (one byte). The time is at most
/// proportional to the product of the two lengths.
pub(super) fn matches(glob: &str, name: &str) -> bool {
    let (glob, name) = (glob.as_bytes(), name.as_bytes());
    let (mut at, mut seen) = (0, 0);
    // Position of the last `*`, and the offset in the name up to which it has matched.
    let mut star: Option<(usize, usize)> = None;
    while seen < name.len() {
        match glob.get(at) {
            Some(b'*') => {
                star = Some((at, seen));
                at += 1;
            }
            Some(byte) if *byte == b'?' || *byte == name[seen] => {
                at += 1;
                seen += 1;
            }
            _ => {
                let Some((star_at, taken)) = star else { return false };
                star = Some((star_at, taken + 1));
                (at, seen) = (star_at + 1, taken + 1);
            }
        }
    }
    glob[at..].iter().all(|byte| *byte == b'*')
}
