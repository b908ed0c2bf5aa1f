//! Finds the licenses that a sentence names, as in "released under the terms of the MIT license".

use super::category::release;
use super::{REFERENCE, names};

/// The most words in the name of a license, and between its name and its version.
const NAME_WORDS_MAX: usize = 10;

/// The most words between the name of a GNU license and "later".
const GRANT_WORDS_MAX: usize = 28;

/// The most words between a negation and "under".
const NEGATION_WORDS_MAX: usize = 8;

/// Grants found in one passage. Files that list bundled code repeat a few dozen.
const GRANTS_MAX: usize = 64;

/// Phrases that make any license restricted, and the name to report.
const RESTRICTIONS: [(&str, &str); 6] = [
    ("commons clause", "Commons-Clause"),
    ("commercial use is prohibited", "non-commercial"),
    ("commercial use is not", "non-commercial"),
    ("commercial use only", "non-commercial"),
    ("commercial purposes only", "non-commercial"),
    ("not be used for commercial", "non-commercial"),
];

/// Phrases that set terms of their own. The standard texts have them too, so only other passages are searched.
const CONDITIONS: [&str; 22] = [
    "are proprietary",
    "commercial agreement",
    "commercial license",
    "end user license",
    "enterprise license",
    "for use only",
    "is not permitted",
    "is prohibited",
    "is proprietary",
    "license key",
    "may not",
    "must not",
    "not allowed to",
    "not authorized",
    "only be used",
    "only use",
    "shall not",
    "solely for",
    "strictly prohibited",
    "terms of service",
    "terms of use",
    "you must",
];

/// Phrases that no permissive license has, whichever words are near.
const PROHIBITIONS: [&str; 23] = [
    "are not permitted",
    "cannot be sold",
    "cannot be used",
    "confidential",
    "decompilation",
    "decompile",
    "everyone except",
    "for commercial purpose",
    "for non commercial",
    "for noncommercial",
    "may be reproduced",
    "may be sold by",
    "may only be",
    "military",
    "no rights to",
    "not be sold",
    "not granted",
    "not sell",
    "nuclear facility",
    "permitted only",
    "reverse engineer",
    "reverse engineering",
    "with restrictions",
];

/// Words that narrow a license if they are inserted into its clauses.
const LIMITS: [&str; 9] = [
    "and that",
    "commercially",
    "except",
    "excluding",
    "must",
    "needs to",
    "only",
    "should",
    "unless",
];

/// Words near one of the `CONDITIONS` that make it a usual clause of a permissive license, in some other wording.
const USUAL_WORDS: [&str; 14] = [
    "advertising",
    "bsd",
    "claim",
    "compliance",
    "damages",
    "endorse",
    "laws",
    "liable",
    "misrepresented",
    "mit",
    "name",
    "names",
    "notice",
    "trademarks",
];

/// Words by which a short text refers to a well-known license, or to other files.
const REFERRAL_WORDS: [&str; 12] = [
    "apache",
    "bsd",
    "directory",
    "domain",
    "file",
    "files",
    "folder",
    "isc",
    "mit",
    "mozilla",
    "publicdomain",
    "readme",
];

/// How many words before and after a phrase are near.
const NEAR_WORDS: usize = 10;

const FILLERS: [&str; 8] = ["the", "a", "an", "terms", "of", "and", "conditions", "either"];

/// Splits lowercase text into words. A version keeps its dots, and loses its `v`.
fn words(lowercase: &str) -> Vec<&str> {
    let parts = lowercase.split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '+');
    let parts = parts.map(|part| part.trim_matches('.')).filter(|part| !part.is_empty());

    let mut words = Vec::new();
    for part in parts {
        match part.find(|c: char| c.is_ascii_digit()).map(|at| part.split_at(at)) {
            Some((name, version)) if name == "v" || name.trim_end_matches('v').ends_with("gpl") => {
                words.extend(
                    [name.trim_end_matches('v'), version].into_iter().filter(|it| !it.is_empty()),
                );
            }
            Some(_) | None => words.push(part),
        }
    }
    words
}

/// Returns the GNU licenses in a declared name.
pub(super) fn in_name(name: &str) -> Vec<String> {
    let lowercase = name.to_ascii_lowercase();
    let words = words(&lowercase);

    // An exception may name other licenses.
    let words = words.split(|word| *word == "with").next().unwrap_or_default();
    let found = (0..words.len()).filter_map(|at| gnu(words, at));
    super::distinct_licenses(found.take(GRANTS_MAX).collect())
}

/// Returns the licenses that a passage grants, and its restrictions.
pub(super) fn in_passage(passage: &str) -> Vec<String> {
    if passage.len() < "under MIT".len() {
        return Vec::new();
    }
    let lowercase = passage.to_ascii_lowercase();
    let words = words(&lowercase);

    let is_granted = |at: usize| {
        let before = |at: usize| at.saturating_sub(NAME_WORDS_MAX)..at;
        let verb = before(at)
            .rfind(|at| matches!(words[*at], "under" | "subject" | "governed" | "covered"));

        let is_negation =
            |word: &&str| matches!(*word, "not" | "doesn" | "mean" | "combine" | "previously");
        verb.is_some_and(|verb| {
            !words[before(at).start.min(verb.saturating_sub(NEGATION_WORDS_MAX))..at]
                .iter()
                .any(is_negation)
        })
    };
    let grants = (0..words.len()).filter_map(|at| match words[at] {
        "under" | "subject" => named(&words[at + 1..]),
        _ => gnu(&words, at).filter(|_| is_granted(at)),
    });

    let tags: Vec<String> = passage
        .lines()
        .filter_map(|line| super::normal(line.split_once("SPDX-License-Identifier:")?.1))
        .collect();

    // A sentence that explains a tag's choice adds no license.
    let is_offered = |id: &String| {
        let mut offered =
            tags.iter().filter(|tag| tag.contains(" OR ")).flat_map(|tag| tag.split(' '));
        offered.any(|name| release(name) == release(id))
    };
    let grants = grants.filter(|id| !is_offered(id));

    let plain = if lowercase.contains("comm") { words.join(" ") } else { String::new() };
    let restrictions = RESTRICTIONS.iter().filter(|(phrase, _)| plain.contains(phrase));

    let restrictions = restrictions.map(|(_, name)| format!("{REFERENCE}{name}"));
    restrictions.chain(tags.iter().cloned()).chain(grants).take(GRANTS_MAX).collect()
}

/// Returns true if a paragraph forbids or demands something, beyond the usual clauses.
pub(super) fn has_conditions(paragraph: &str) -> bool {
    has_unusual(paragraph, &CONDITIONS)
}

/// Returns true if words that were inserted into a license narrow it.
pub(super) fn has_limits(insertion: &str) -> bool {
    has_unusual(insertion, &LIMITS)
}

fn has_unusual(paragraph: &str, conditions: &[&str]) -> bool {
    let lowercase = paragraph.to_ascii_lowercase();
    let words = words(&lowercase);

    let has_phrase = |at: usize, phrases: &[&str]| {
        phrases.iter().any(|phrase| {
            phrase.starts_with(words[at])
                && phrase.split(' ').zip(at..).all(|(word, at)| words.get(at) == Some(&word))
        })
    };
    let is_usual = |at: usize| {
        let near = &words[at.saturating_sub(NEAR_WORDS)..words.len().min(at + NEAR_WORDS)];
        near.iter().any(|word| USUAL_WORDS.contains(word))
    };
    (0..words.len())
        .any(|at| has_phrase(at, &PROHIBITIONS) || has_phrase(at, conditions) && !is_usual(at))
}

/// Returns true if a text names a well-known license or other files.
pub(super) fn refers_elsewhere(text: &str) -> bool {
    let lowercase = text.to_ascii_lowercase();
    let mut words = lowercase.split(|c: char| !c.is_ascii_alphabetic());

    words.any(|word| REFERRAL_WORDS.contains(&word))
}

pub(super) fn has_classpath_exception(passage: &str) -> bool {
    let has_word = passage.contains("lasspath") || passage.contains("CLASSPATH");
    has_word
        && words(&passage.to_ascii_lowercase())
            .windows(2)
            .any(|pair| pair == ["classpath", "exception"])
}

/// Returns true for the exception that LLVM adds to the Apache License. It names the GPL, but does not grant it.
pub(super) fn is_llvm_exception(passage: &str) -> bool {
    passage.contains("LLVM Exceptions to the Apache 2.0 License")
}

/// Returns the license with the longest name at the start of `words`. GNU licenses have longer sentences.
fn named(words: &[&str]) -> Option<String> {
    let start = words
        .iter()
        .take(NAME_WORDS_MAX)
        .position(|word| *word != "to" && !FILLERS.contains(word))?;
    let words = &words[start..words.len().min(start + NAME_WORDS_MAX)];

    // Many IDs are ordinary words.
    let is_name = |name: &&[&str]| {
        name.iter().any(|word| word.starts_with("licen") || word.contains(['.', '2', '3']))
    };
    let candidates = (1..=words.len()).rev().map(|length| &words[..length]).filter(is_name);

    let mut ids = candidates.filter_map(|name| names::license(&name.join(" ")));
    let vague =
        || matches!(words, ["bsd", "license" | "licence", ..]).then(|| format!("{REFERENCE}BSD"));
    ids.next().filter(|id| !id.contains("GPL")).or_else(vague)
}

/// Returns the second word if it is a version, and not the number of a list item.
fn version<'a>(pair: &[&'a str]) -> Option<&'a str> {
    let is_number = pair[1].starts_with(['1', '2', '3']) && pair[1].len() <= "2.1+".len();
    let follows_name = pair[0].ends_with("gpl")
        || pair[0].starts_with("licen")
        || matches!(pair[0], "v" | "version");

    (is_number && follows_name).then_some(pair[1])
}

/// Returns the GNU license whose abbreviation, or whose words "General Public", are at `at`.
fn gnu(words: &[&str], at: usize) -> Option<String> {
    let is_spelled_out = words[at] == "general" && words.get(at + 1) == Some(&"public");
    let abbreviation = words[at].trim_end_matches('+');
    let is_abbreviated = matches!(abbreviation, "gpl" | "lgpl" | "agpl");
    if !is_spelled_out && !is_abbreviated {
        return None;
    }

    let before = &words[at.saturating_sub(6)..at];
    let after = &words[at + 1..words.len().min(at + GRANT_WORDS_MAX)];
    let family = match (abbreviation, before.last().copied()) {
        ("agpl", _) | (_, Some("affero")) => "AGPL",
        ("lgpl", _) | (_, Some("lesser" | "library")) => "LGPL",
        _ => "GPL",
    };

    let following = words[at..].windows(2).take(NAME_WORDS_MAX + 2).find_map(version);
    let version =
        following.or_else(|| before.windows(2).rev().find_map(version)).unwrap_or_default();

    let is_later = after.iter().any(|word| names::is_later(word)) && !version.ends_with('+');
    let id = names::license(&format!("{family} {version}{}", if is_later { "+" } else { "" }));
    Some(id.unwrap_or_else(|| format!("{REFERENCE}{family}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_names_its_license() {
        for (passage, expected) in [
            ("Licensed under the Apache License, Version 2.0 (the \"License\");", "Apache-2.0"),
            (
                "This Source Code Form is subject to the terms of the Mozilla Public\n License, v. 2.0. If",
                "MPL-2.0",
            ),
            (
                "under the terms of the GNU Lesser General Public License as published by the Free Software \
                 Foundation, either version 3 of the License, or (at your option) any later version.",
                "LGPL-3.0-or-later",
            ),
            ("released under version 2 of the GNU General Public License", "GPL-2.0-only"),
            ("available under the GNU GPL.", "LicenseRef-GPL"),
            (
                "distributed under the BSD license. One test is under the GPL.",
                "LicenseRef-BSD, LicenseRef-GPL",
            ),
            ("// SPDX-License-Identifier: MIT OR Apache-2.0", "MIT OR Apache-2.0"),
            ("This doesn't mean that we're distributing Python under the GPL. 2. Next", ""),
            ("You can combine it with other software that is released under the GPL.", ""),
            ("It was previously distributed under the GNU General Public License (GPL).", ""),
            (
                "SPDX-License-Identifier: MIT OR GPL-2.0\nUse it under the GPL, version 2 or later.",
                "MIT OR GPL-2.0-only",
            ),
            ("All releases are compatible with the GPL. Quoting falls under fair use.", ""),
        ] {
            assert_eq!(in_passage(passage).join(", "), expected, "{passage}");
        }
    }
}
