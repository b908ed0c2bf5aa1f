//! Workspaces of npm, Yarn, Bun and pnpm: the directories whose packages belong to the project.
//!
//! Format: docs.npmjs.com, "package.json", `workspaces`; Yarn also accepts `{"packages": [...]}`.

use serde_json::Value;
use serde_json::value::RawValue;

/// Maximum patterns read from one project. Large monorepos list a few hundred. Workspace members
/// beyond the limit are matched against advisories like public packages.
pub(crate) const PATTERNS_MAX: usize = 2_000;

/// Bytes of one pattern, which is a relative path.
const PATTERN_BYTES_MAX: usize = 256;

/// Returns the patterns of a `workspaces` field.
pub(crate) fn patterns(field: Option<&RawValue>) -> Vec<String> {
    let value: Value =
        field.and_then(|raw| serde_json::from_str(raw.get()).ok()).unwrap_or_default();
    let items = value.get("packages").unwrap_or(&value).as_array().into_iter().flatten();
    let texts = items.filter_map(Value::as_str).filter(|text| text.len() <= PATTERN_BYTES_MAX);
    texts.take(PATTERNS_MAX).map(str::to_owned).collect()
}

/// Returns true if the patterns include a directory, given relative to the project. Supports `**`, one `*`
/// in a path component, and `!` for exclusions.
#[must_use]
pub fn includes(patterns: &[String], directory: &str) -> bool {
    let path: Vec<&str> = directory.split('/').collect();
    // Try an exact comparison first, because it is cheap: pnpm's lock file lists every member by
    // its path, and each manifest is compared with all of these paths.
    let is_included = patterns.iter().any(|pattern| pattern == directory)
        || patterns.iter().any(|pattern| !pattern.starts_with('!') && matches(pattern, &path));
    let mut exclusions =
        patterns.iter().filter(|pattern| pattern.as_bytes().first() == Some(&b'!'));
    is_included && !exclusions.any(|pattern| matches(&pattern[1..], &path))
}

fn matches(pattern: &str, path: &[&str]) -> bool {
    let components = pattern.split('/').filter(|component| !matches!(*component, "" | "."));
    if !pattern.contains('*') {
        return components.eq(path.iter().copied());
    }
    // `reached[index]` is true if the pattern components so far can match the first `index`
    // components of the path.
    let mut reached = vec![false; path.len() + 1];
    reached[0] = true;
    for component in components {
        if component == "**" {
            let first = reached.iter().position(|is| *is).unwrap_or(reached.len());
            reached[first..].fill(true);
            continue;
        }
        for (index, name) in path.iter().enumerate().rev() {
            let fits = match component.split_once('*') {
                Some((start, end)) => name.strip_prefix(start).is_some_and(|it| it.ends_with(end)),
                None => component == *name,
            };
            reached[index + 1] = reached[index] && fits;
        }
        reached[0] = false;
    }
    reached[path.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_select_directories() {
        let field = r#"{"packages": ["./packages/*", "apps/**", "tool-*/", "!apps/vendor/**"]}"#;
        let patterns = patterns(Some(serde_json::from_str(field).unwrap()));
        for member in ["packages/a", "apps/a/b", "tool-x"] {
            assert!(includes(&patterns, member), "{member}");
        }
        for other in ["packages", "packages/a/vendor/b", "apps/vendor/a", "tools", "x/packages/a"] {
            assert!(!includes(&patterns, other), "{other}");
        }
    }
}
