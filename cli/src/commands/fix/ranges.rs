//! Rewrites the version ranges of manifests. A range keeps its operators, so a range stays a range and a pin stays a
//! pin.

use kedge_artifact::package::PackageKind;
use kedge_version::declared;
use regex::Regex;
use std::sync::LazyLock;

/// An operator, and a version that may end in a wildcard.
static COMPARATOR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?<operator>[\^~<>=!]*)(?<prefix> *v?)(?<version>[0-9][0-9A-Za-z.*+-]*)")
        .expect("the pattern is valid")
});

/// Returns false for a range that cannot be compared, such as a tag or an address.
pub(super) fn allows(kind: PackageKind, range: &str, version: &str) -> bool {
    // In Cargo, a bare version is a caret range. In Poetry, it is exact.
    let is_bare = range.starts_with(|c: char| c.is_ascii_digit()) && !range.contains('*');
    let operator = if is_bare && kind == PackageKind::Rust {
        "^"
    } else if is_bare && kind == PackageKind::Python {
        "=="
    } else {
        ""
    };

    matches!(range, "" | "*")
        || declared::allows(kind.purl_type(), &format!("{operator}{range}"), version) == Some(true)
}

pub(super) fn numbers(version: &str) -> Vec<u64> {
    let parts = version.trim_start_matches('v').split(['.', '-', '+']);
    parts.map_while(|part| part.parse().ok()).collect()
}

/// Returns the first version after the series of `version` that has `count` leading numbers in common.
fn next_series(version: &str, count: usize) -> Vec<u64> {
    let mut series = numbers(version);
    series.resize(count.max(1), 0);
    if let Some(last) = series.last_mut() {
        *last += 1;
    }
    series
}

fn joined(numbers: &[u64]) -> String {
    numbers.iter().map(u64::to_string).collect::<Vec<_>>().join(".")
}

/// Returns a range of the same form that starts at `to`, or `None` if there is none.
pub(super) fn raised(kind: PackageKind, range: &str, to: &str) -> Option<String> {
    if range.contains('|') || range.contains(" - ") {
        return None;
    }
    let to = to.trim_start_matches('v');

    let raised = COMPARATOR.replace_all(range, |found: &regex::Captures<'_>| {
        let operator = &found["operator"];
        let version = &found["version"];
        let count = numbers(version).len();
        let with_same_count = || to.split('.').take(count).collect::<Vec<_>>().join(".");

        let new = match operator {
            "!=" => version.to_owned(),
            "<" | "<=" if allows(kind, &found[0], to) => version.to_owned(),
            "<" => {
                let significant =
                    numbers(version).iter().rposition(|it| *it > 0).map_or(1, |index| index + 1);
                let mut bound = next_series(to, significant);
                bound.resize(count.max(significant), 0);
                joined(&bound)
            }
            _ if version.contains(['*', 'x', 'X']) => {
                let wildcard = version.splitn(count + 1, '.').last().unwrap_or("*");
                format!("{}.{wildcard}", with_same_count())
            }
            // The number of parts decides how much these allow.
            "~=" | "~>" => with_same_count(),
            "~" if kind == PackageKind::Composer || count < 2 => with_same_count(),
            "" if kind == PackageKind::Npm && count < 3 => with_same_count(),
            _ => to.to_owned(),
        };
        format!("{}{}{new}", if operator == ">" { ">=" } else { operator }, &found["prefix"])
    });
    Some(raised.into_owned()).filter(|raised| allows(kind, raised, to))
}

/// Returns a range that allows `version` and later ones: those of its major version, or with `is_open` all.
pub(super) fn widened(kind: PackageKind, version: &str, is_open: bool) -> String {
    let version = version.trim_start_matches('v');

    if is_open {
        format!(">={version}")
    } else if matches!(kind, PackageKind::Python | PackageKind::Gem) {
        format!(">={version}, <{}", joined(&next_series(version, 1)))
    } else {
        format!("^{version}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use PackageKind::{Composer, Gem, Npm, Python, Rust};

    #[test]
    fn a_raised_range_keeps_its_form() {
        for (kind, range, to, expected) in [
            (Npm, "1.0.0", "1.2.3", "1.2.3"),
            (Npm, "~1.0.0", "1.2.3", "~1.2.3"),
            (Npm, "^1.0.0", "2.1.0", "^2.1.0"),
            (Npm, "1.0.x", "1.2.3", "1.2.x"),
            (Npm, "1", "2.1.0", "2"),
            (Npm, ">=1.0.0 <1.1.0", "1.2.3", ">=1.2.3 <1.3.0"),
            (Python, "==1.0", "1.2.3", "==1.2.3"),
            (Python, "~=1.0.0", "1.2.3", "~=1.2.3"),
            (Python, "~=1.0", "2.2.3", "~=2.2"),
            (Python, ">1.0,!=1.1,<2", "2.2.3", ">=2.2.3,!=1.1,<3"),
            (Python, "==1.0.*", "1.2.3", "==1.2.*"),
            (Python, "1.0.0", "1.2.3", "1.2.3"),
            (Rust, "0.7", "0.8.1", "0.8.1"),
            (Rust, "=1.0.0", "1.2.3", "=1.2.3"),
            (Gem, "~> 6.0.1, >= 6.0.1.2", "6.1.7", "~> 6.1.7, >= 6.1.7"),
            (Composer, "~5.4", "v6.2.1", "~6.2"),
        ] {
            assert_eq!(raised(kind, range, to).as_deref(), Some(expected), "{range}");
        }
    }

    #[test]
    fn alternatives_tags_and_addresses_are_not_raised() {
        for range in ["^1 || ^2", "latest", "github:a/b#v1.0.0"] {
            assert_eq!(raised(Npm, range, "3.0.0"), None, "{range}");
        }
    }
}
