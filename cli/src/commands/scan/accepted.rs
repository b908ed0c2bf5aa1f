//! The lines of an ignore file that accept a gap.
//!
//! ```text
//! lock_file_missing path=release/package.json until=2030-06-30  # not deployed
//! ```

use globset::{GlobBuilder, GlobMatcher};
use kedge_artifact::problem::Problem;
use kedge_artifact::time::Timestamp;

const PATH: &str = "path=";

#[derive(Debug)]
pub(super) struct AcceptedGap {
    pub(super) line: usize,
    pub(super) code: String,
    path: GlobMatcher,
    pub(super) until: Timestamp,
    pub(super) reason: String,
}

impl AcceptedGap {
    /// Returns `None` for a line that is not about a gap.
    pub(super) fn parse(line: usize, whole: &str) -> Option<Result<Self, String>> {
        let (text, reason) = whole.split_once('#').unwrap_or((whole, ""));
        let has_path = text.split_whitespace().any(|word| word.starts_with(PATH));
        has_path.then(|| Self::of_words(line, text, reason.trim()))
    }

    fn of_words(line: usize, text: &str, reason: &str) -> Result<Self, String> {
        let form = "write CODE path=PATTERN until=DATE # REASON";
        let words: Vec<&str> = text.split_whitespace().collect();
        let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key));

        let code = words[0];
        if !code.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_')) {
            return Err(format!(
                "path= applies only to a gap, and '{code}' is not the code of one"
            ));
        }

        let Some(date) = value("until=").filter(|_| !reason.is_empty()) else {
            return Err(format!("an accepted gap needs an expiry and a reason; {form}"));
        };
        if words.len() > 3 {
            return Err(format!("a line accepts one code at one path; {form}"));
        }

        let pattern = value(PATH).unwrap_or_default();
        let relative = pattern.trim_start_matches("./").trim_matches('/');
        if relative.is_empty() {
            return Err(format!("'{PATH}{pattern}' names no file; for every place, write path=**"));
        }

        let glob = GlobBuilder::new(relative).literal_separator(true).build();
        let path = glob.map_err(|error| error.to_string())?.compile_matcher();
        let until = super::ignore::expiry(date)?;
        Ok(Self { line, code: code.to_owned(), path, until, reason: reason.to_owned() })
    }

    /// The pattern may match the gap's file, or a directory or archive that contains it.
    pub(super) fn is_about(&self, gap: &Problem) -> bool {
        let path = path_of(&gap.place);
        let containers = path.match_indices(['/', '!']).map(|(end, _)| &path[..end]);

        self.code == gap.code && containers.chain([path]).any(|it| self.path.is_match(it))
    }
}

/// Returns the relative path in a gap's place, or the place itself if it has no path. A package's
/// place is `KIND NAME@VERSION /PATH`.
pub(super) fn path_of(place: &str) -> &str {
    let after_package = || Some(place.split_once(" /")?.1);
    place.strip_prefix('/').or_else(after_package).unwrap_or(place)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn accepts(pattern: &str, place: &str) -> bool {
        let line = format!("a_gap path={pattern} until=2030-01-01 # why");
        let entry = AcceptedGap::parse(1, &line).unwrap().unwrap();
        entry.is_about(&Problem::degraded("a_gap", place, ""))
    }

    #[test]
    fn a_pattern_selects_a_file_or_what_contains_it() {
        for pattern in ["tools/a/pom.xml", "./tools", "tools/", "tools/*/pom.xml", "**/pom.xml"] {
            assert!(accepts(pattern, "/tools/a/pom.xml"), "{pattern}");
        }
        for pattern in ["pom.xml", "tool", "*.xml", "tools/b"] {
            assert!(!accepts(pattern, "/tools/a/pom.xml"), "{pattern}");
        }

        assert!(accepts("app.jar", "java a:b@ /app.jar!lib/b.jar"));
        assert!(accepts("**", ""));
    }

    #[test]
    fn an_entry_needs_a_code_an_expiry_and_a_reason() {
        assert!(AcceptedGap::parse(1, "CVE-2030-1 # path=a").is_none());

        for line in [
            "a_gap path=a # why",
            "a_gap path=a until=2030-01-01",
            "a_gap path=a until=soon # why",
            "a_gap path=a path=b until=2030-01-01 # why",
            "a_gap path= until=2030-01-01 # why",
            "CVE-2030-1 path=a until=2030-01-01 # why",
        ] {
            assert!(AcceptedGap::parse(1, line).unwrap().is_err(), "{line}");
        }
    }
}
