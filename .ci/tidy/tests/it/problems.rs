//! `docs/reference/gaps.md` lists every problem that analysis, matching and policies can report,
//! in the section for its severity.

use kedge_tidy::root;
use kedge_tidy::source::{Source, sources};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

/// Source paths that create problems.
const SOURCES: [&str; 14] = [
    "actors/engines/feeds/src/age.rs",
    "node/app/src/assets/images/",
    "node/app/src/reporting/",
    "actors/src/signatures/",
    "storage/artifact/src",
    "actors/engines/sbom/src",
    "actors/engines/catalogers/src",
    "actors/engines/layers/src",
    "actors/engines/matcher/src",
    "actors/engines/policy/src",
    "actors/clients/registry/src",
    "actors/clients/source/src",
    "cli/src",
    "node/app/src/findings",
];

/// Calls that create a problem, and whether it is a gap. `None` if the code also has other uses.
const MAKERS: [(&str, Option<bool>); 11] = [
    ("Problem::degraded(", Some(true)),
    ("Problem::error(", Some(true)),
    ("Problem::info(", Some(false)),
    (".degraded(", Some(true)),
    (".info(", Some(false)),
    ("unreadable(", None),
    ("malformed(", None),
    ("Listing::new(", None),
    ("nameless(", Some(false)),
    ("Level::Error, ", None),
    ("error(gathered, ", Some(false)),
];

/// Number of arguments that may precede the code.
const BEFORE: usize = 2;

fn is_code(text: &str) -> bool {
    text.contains('_')
        && text.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_')
}

/// `const NAME: &str = "code";`
fn constants(text: &str) -> BTreeMap<&str, &str> {
    let line = |line: &'_ str| -> Option<(usize, usize)> {
        Some((line.find("const ")?, line.find(": &str = \"")?))
    };
    let lines = text.lines().filter_map(|text| {
        let (start, end) = line(text)?;
        Some((text.get(start + 6..end)?, text[end + 10..].split('"').next()?))
    });
    lines.filter(|(_, code)| is_code(code)).collect()
}

/// Finds the problem code among the first arguments of a call.
fn code<'a>(arguments: &'a str, constants: &BTreeMap<&str, &'a str>) -> Option<&'a str> {
    arguments.split(',').take(BEFORE + 1).find_map(|argument| {
        let argument = argument.trim().trim_end_matches([')', ';', '}', ' ']);
        match argument.strip_prefix('"') {
            Some(literal) => literal.split('"').next().filter(|text| is_code(text)),
            None => constants.get(argument.rsplit("::").next()?).copied(),
        }
    })
}

/// Returns every problem code and how it is used.
fn made(makers: &[&Source]) -> BTreeMap<String, BTreeSet<Option<bool>>> {
    let mut found: BTreeMap<String, BTreeSet<Option<bool>>> = BTreeMap::new();
    for Source { text, .. } in makers {
        let constants = constants(text);
        for (maker, is_gap) in MAKERS {
            for (at, _) in text.match_indices(maker) {
                if let Some(code) = code(&text[at + maker.len()..], &constants) {
                    found.entry(code.to_owned()).or_default().insert(is_gap);
                }
            }
        }
    }
    found
}

/// Returns the codes in the tables under `heading`.
fn listed(page: &str, heading: &str) -> BTreeSet<String> {
    let part = page.split("\n## ").find(|part| part.starts_with(heading)).unwrap_or("");
    let rows = part.lines().filter(|line| line.starts_with("| `"));
    let cells = rows.filter_map(|row| row.split('|').nth(1));
    cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).map(str::to_owned).collect()
}

#[test]
fn every_problem_is_in_the_manual() {
    let page = fs::read_to_string(root().join("docs/reference/gaps.md")).expect("the page exists");
    let (gaps, remarks) = (listed(&page, "Gaps"), listed(&page, "Remarks"));
    let is_maker = |source: &&Source| SOURCES.iter().any(|folder| source.name.starts_with(folder));
    let makers: Vec<&Source> = sources().iter().filter(is_maker).collect();
    let made = made(&makers);
    assert!(made.len() > 100, "problems are made otherwise now: {made:?}");
    let mut broken = Vec::new();
    for (code, uses) in &made {
        let (gap, remark) = (uses.contains(&Some(true)), uses.contains(&Some(false)));
        if !gaps.contains(code) && !remarks.contains(code) {
            broken.push(format!("`{code}` is in no table"));
        } else if gap && !gaps.contains(code) {
            broken.push(format!("`{code}` is a gap"));
        } else if remark && !gap && uses.len() == 1 && !remarks.contains(code) {
            broken.push(format!("`{code}` is a remark"));
        }
    }
    let is_made =
        |code: &&String| makers.iter().any(|source| source.text.contains(&format!("\"{code}\"")));
    let stale = gaps.union(&remarks).filter(|code| !is_made(code));
    broken.extend(stale.map(|code| format!("`{code}` is made nowhere")));
    assert!(broken.is_empty(), "docs/reference/gaps.md:\n{}", broken.join("\n"));
}
