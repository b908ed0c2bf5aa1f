//! Paths that the user excludes from a result.

use globset::{GlobBuilder, GlobSet, GlobSetBuilder};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Glob patterns, relative to the root of the target. `*` does not match `/`, but `**` does.
/// Excluding a directory excludes its contents.
#[derive(Debug, Clone, Default)]
pub struct Excluded {
    patterns: Vec<String>,
    /// Two globs per pattern: the path itself and its descendants.
    set: GlobSet,
    /// Whether each pattern has matched a path.
    used: Arc<[AtomicBool]>,
}

/// An invalid exclusion pattern.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid pattern '{pattern}': {what}")]
pub struct PatternError {
    pub pattern: String,
    pub what: String,
}

impl Excluded {
    /// Parses patterns. `./a`, `/a` and `a` all mean the same path below the root.
    pub fn parse(patterns: &[String]) -> Result<Self, PatternError> {
        let mut set = GlobSetBuilder::new();
        for pattern in patterns {
            let wrong = |error: globset::Error| PatternError {
                pattern: pattern.clone(),
                what: error.kind().to_string(),
            };
            let plain = pattern.strip_prefix("./").unwrap_or(pattern).trim_matches('/');
            for text in [plain.to_owned(), format!("{plain}/**")] {
                let glob = GlobBuilder::new(&text).literal_separator(true).build();
                set.add(glob.map_err(wrong)?);
            }
        }
        let set = set.build().map_err(|error| PatternError {
            pattern: patterns.join(" "),
            what: error.kind().to_string(),
        })?;
        let used = patterns.iter().map(|_| AtomicBool::new(false)).collect();
        Ok(Self { patterns: patterns.to_vec(), set, used })
    }

    /// Returns true if `path`, without a leading slash, is excluded.
    #[must_use]
    pub fn matches(&self, path: &str) -> bool {
        if self.patterns.is_empty() {
            return false;
        }
        let found = self.set.matches(path);
        for index in &found {
            self.used[index / 2].store(true, Ordering::Relaxed);
        }
        !found.is_empty()
    }

    /// Returns the patterns as the user wrote them.
    #[must_use]
    pub fn patterns(&self) -> &[String] {
        &self.patterns
    }

    /// Returns the patterns that have not matched any path yet.
    pub fn unused(&self) -> impl Iterator<Item = &str> {
        let rows = self.patterns.iter().zip(&*self.used);
        rows.filter(|(_, used)| !used.load(Ordering::Relaxed)).map(|(pattern, _)| pattern.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn excluded(patterns: &[&str]) -> Excluded {
        let patterns: Vec<String> = patterns.iter().map(|text| (*text).to_owned()).collect();
        Excluded::parse(&patterns).unwrap()
    }

    #[test]
    fn patterns_match_like_syft() {
        for (pattern, path, expected) in [
            ("./out", "out", true),
            ("./out", "out/a/b.json", true),
            ("./out/", "out/a", true),
            ("/etc", "etc/os-release", true),
            ("./out", "a/out", false),
            ("./out", "output", false),
            ("*/test", "a/test/x", true),
            ("*/test", "a/b/test", false),
            ("**/test", "test", true),
            ("**/test", "a/b/test/x", true),
            ("./out/**/*.json", "out/a/b.json", true),
            ("./out/**/*.json", "out/b.json", true),
            ("./out/**/*.json", "out/b.txt", false),
            ("*.json", "a/b.json", false),
            ("**/*.{js,ts}", "a/b.ts", true),
        ] {
            assert_eq!(excluded(&[pattern]).matches(path), expected, "{pattern} {path}");
        }
        assert!(!Excluded::default().matches("a"));
    }

    #[test]
    fn unused_and_invalid_patterns_are_reported() {
        let found = excluded(&["a", "b"]);
        assert!(found.matches("b/c") && !found.matches("c"));
        assert_eq!(found.unused().collect::<Vec<_>>(), ["a"]);
        let error = Excluded::parse(&["a[".to_owned()]).unwrap_err();
        assert!(error.to_string().starts_with("invalid pattern 'a[': "), "{error}");
    }
}
