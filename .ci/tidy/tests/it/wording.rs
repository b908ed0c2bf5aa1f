//! Rejects words that have a standard technical term (see STYLE.md), in names, comments, messages,
//! templates and documentation.

use kedge_tidy::source::{product, strings};
use kedge_tidy::{files, relative, root};
use std::collections::BTreeMap;
use std::fs;

const EXCEPTIONS: &str = ".ci/tidy/wording.txt";

/// The sum of the counts in the exceptions file. Lower this when a count is lowered; never raise
/// it.
const EXCEPTIONS_MAX: usize = 3;

/// Rejected words, and what to write instead.
const WORDS: [(&[&str], &str); 7] = [
    (&["anew"], "again, or a verb with re-"),
    (&["judge", "judges", "judged", "judging", "unjudged"], "evaluate"),
    (&["told"], "reported, notified, returned"),
    (&["nobody", "somebody", "whoever"], "the user, client or node that is meant"),
    (&["mend", "mends", "mended"], "fix, repair"),
    (&["heed", "heeds", "heeded"], "apply, honor"),
    (&["aloud"], "explicitly"),
];

/// Returns the rejected words in `text`. Words joined by `_` are left alone: error codes and JSON
/// fields are released names.
fn rejected(text: &str) -> Vec<String> {
    let words = text.split(|c: char| !c.is_alphanumeric() && c != '_');
    let advice = |word: &str| {
        let is_listed = |listed: &&str| listed.eq_ignore_ascii_case(word);
        let (_, instead) = WORDS.iter().find(|(words, _)| words.iter().any(is_listed))?;
        Some(format!("'{word}' (write: {instead})"))
    };
    words.filter_map(advice).collect()
}

/// Like [`rejected`], without the string literals of tests, which hold data such as the user `nobody`.
fn rejected_in_rust(name: &str, text: &str) -> Vec<String> {
    let is_test = name.contains("/tests/") || name.ends_with("tests.rs");
    let in_strings = |text: &str| strings(text).into_iter().flat_map(rejected).collect::<Vec<_>>();
    let mut found = rejected(text);
    if found.is_empty() {
        return found;
    }
    for word in in_strings(text) {
        let position = found.iter().position(|other| *other == word);
        position.map(|position| found.remove(position));
    }
    if !is_test {
        found.extend(in_strings(&product(text)));
    }
    found
}

#[test]
fn only_whole_words_outside_test_data_are_rejected() {
    assert_eq!(rejected("Judged anew; policy_rule_not_judged; recommended").len(), 2);
    let text = "// told\nconst A: &str = \"anew\";\n#[cfg(test)]\nconst B: &str = \"nobody\";\n";
    let found = rejected_in_rust("src/a.rs", text).concat();
    assert!(found.contains("'told'") && found.contains("'anew'") && !found.contains("'nobody'"));
}

#[test]
fn text_uses_standard_terms() {
    let list = fs::read_to_string(root().join(EXCEPTIONS)).unwrap();
    let lines = list.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let allowed: BTreeMap<&str, usize> = lines
        .map(|line| line.rsplit_once(' ').expect("a path and a count"))
        .map(|(path, count)| (path, count.parse().expect("a count")))
        .collect();
    assert!(allowed.values().sum::<usize>() <= EXCEPTIONS_MAX, "{EXCEPTIONS} only shrinks");

    let mut found: BTreeMap<String, Vec<String>> =
        allowed.keys().map(|path| ((*path).to_owned(), Vec::new())).collect();
    for path in [".rs", ".md", ".html"].iter().flat_map(|ending| files(&root(), ending)) {
        let name = relative(&path);
        if name == file!() || name.contains("/testdata/") {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let words =
            if name.ends_with(".rs") { rejected_in_rust(&name, &text) } else { rejected(&text) };
        let owner = allowed.keys().find(|prefix| name.starts_with(**prefix));
        found
            .entry(owner.map_or(name.clone(), |prefix| (*prefix).to_owned()))
            .or_default()
            .extend(words);
    }
    let describe = |(path, mut words): (String, Vec<String>)| {
        let (count, limit) = (words.len(), allowed.get(path.as_str()).copied().unwrap_or(0));
        words.sort();
        words.dedup();
        (count != limit).then(|| {
            format!("{path}: {count} found, {limit} in {EXCEPTIONS}: {}", words.join(", "))
        })
    };
    let broken: Vec<String> = found.into_iter().filter_map(describe).collect();
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}
