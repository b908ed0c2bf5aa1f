//! Finds the standard license texts in a file.
//!
//! Texts are compared as sets of *trigrams*: hashes of three consecutive words. So a file can have several licenses,
//! in any layout. Decision 062 has the reasons.

use super::grants;
use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};
use std::ops::Range;
use std::sync::LazyLock;

/// The licenses that are recognized by their text. Near twins with other terms must be listed too, such as `JSON`
/// beside `MIT`.
#[rustfmt::skip]
const IDS: [&str; 93] = [
    "0BSD", "AFL-2.1", "AFL-3.0", "AGPL-3.0-only", "Apache-1.1", "Apache-2.0", "Artistic-1.0-Perl",
    "Artistic-2.0", "Beerware", "blessing", "BlueOak-1.0.0", "BSD-2-Clause", "BSD-2-Clause-Patent",
    "BSD-2-Clause-Views", "BSD-3-Clause", "BSD-3-Clause-LBNL", "BSD-3-Clause-No-Nuclear-License", "BSD-4-Clause",
    "BSD-4-Clause-UC", "BSL-1.0", "BUSL-1.1", "bzip2-1.0.6", "CC-BY-3.0", "CC-BY-4.0",
    "CC-BY-NC-4.0", "CC-BY-NC-ND-4.0", "CC-BY-NC-SA-4.0", "CC-BY-ND-4.0", "CC-BY-SA-4.0", "CC0-1.0",
    "CDDL-1.0", "CDDL-1.1",
    "CPAL-1.0", "CPL-1.0", "curl", "Elastic-2.0", "EPL-1.0", "EPL-2.0", "EUPL-1.2", "FSL-1.1-ALv2", "FSL-1.1-MIT",
    "FTL", "GFDL-1.3-only", "GPL-1.0-only", "GPL-2.0-only", "GPL-3.0-only", "Hippocratic-2.1", "HPND",
    "HPND-sell-variant", "ICU", "IJG", "ImageMagick", "ISC", "JSON", "LGPL-2.0-only",
    "LGPL-2.1-only", "LGPL-3.0-only", "Libpng", "libpng-2.0", "libselinux-1.0", "libtiff", "MIT",
    "MIT-0", "MIT-CMU", "MIT-open-group", "MPL-1.1", "MPL-2.0", "MS-PL", "NCSA", "OFL-1.1",
    "OLDAP-2.8", "OpenSSL", "OSL-3.0", "Parity-7.0.0", "PolyForm-Noncommercial-1.0.0",
    "PolyForm-Small-Business-1.0.0", "PostgreSQL", "PSF-2.0",
    "Ruby", "Sleepycat", "SSH-short", "SSPL-1.0", "SUL-1.0", "TCL", "Unicode-3.0", "Unicode-DFS-2016",
    "Unlicense", "UPL-1.0", "WTFPL", "X11", "X11-distribute-modifications-variant", "Zlib",
    "ZPL-2.1",
];

/// Selected at compile time, so that the program does not contain the other 4 MB of texts.
static TEXTS: [&str; IDS.len()] = {
    let mut texts = [""; IDS.len()];
    let mut index = 0;
    while index < IDS.len() {
        let mut row = 0;
        while !spdx::text::LICENSE_TEXTS[row].0.eq_ignore_ascii_case(IDS[index]) {
            row += 1;
        }
        texts[index] = spdx::text::LICENSE_TEXTS[row].1;
        index += 1;
    }
    texts
};

/// Phrases that a copy of a short license must have, because one changed word in them can take a right away. `|`
/// separates wordings of a phrase.
const GRANTS: [(&[&str], &[&str]); 3] = [
    (
        &["MIT", "MIT-0", "X11"],
        &[
            "is hereby granted free of charge",
            "any person obtaining|any person or|any person who|anyone obtaining",
            "without restriction including without|without restriction including but",
            "modify merge publish",
            "or sell|and sell",
        ],
    ),
    (
        &["0BSD", "ISC"],
        &[
            "fee is hereby granted|purpose is hereby granted",
            "software for any purpose|documentation for any purpose",
        ],
    ),
    (
        &["BSD-2-Clause", "BSD-3-Clause"],
        &["or without modification|or without modifications", "are permitted|is permitted"],
    ),
];

/// The share of a license's trigrams that a file must have. Holders' names replace up to a fifth of a short one.
const PRESENT_PERCENT_MIN: usize = 72;

/// By how many trigrams a further license must explain a file better than those found before.
const GAIN_MIN: usize = 20;

/// A shorter run of a license's trigrams is a common phrase.
const RUN_MIN: usize = 5;

/// The share of a license's trigrams that may also occur in a preface, or only in a later copy.
const EDGE_PERCENT: usize = 10;

/// One bit for each of [`IDS`].
type LicenseSet = u128;

#[derive(Default, Clone, Copy)]
struct Trigram {
    required_by: LicenseSet,
    /// Includes the licenses that have the trigram in an appendix.
    found_in: LicenseSet,
}

#[derive(Default)]
struct Unhashed(u64);

impl Hasher for Unhashed {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, _: &[u8]) {}

    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

struct Index {
    numbers: HashMap<u64, u32, BuildHasherDefault<Unhashed>>,
    trigrams: Vec<Trigram>,
    /// The number of trigrams that each license requires.
    sizes: [usize; IDS.len()],
}

static INDEX: LazyLock<Index> = LazyLock::new(|| {
    let mut index =
        Index { numbers: HashMap::default(), trigrams: Vec::new(), sizes: [0; IDS.len()] };
    index.numbers.reserve(1 << 16);

    for (license, text) in TEXTS.iter().enumerate() {
        let terms_end = terms_end(IDS[license], text);
        let words = words(text);

        for (hash, last) in trigrams(&words).zip(words.iter().skip(2)) {
            let number = *index.numbers.entry(hash).or_insert_with(|| {
                index.trigrams.push(Trigram::default());
                index.trigrams.len() as u32 - 1
            });

            let trigram = &mut index.trigrams[number as usize];
            trigram.found_in |= 1 << license;
            if last.range.end <= terms_end && trigram.required_by >> license & 1 == 0 {
                trigram.required_by |= 1 << license;
                index.sizes[license] += 1;
            }
        }
    }
    index
});

/// Builds the index of the texts, which the first match would do otherwise.
pub fn prepare() {
    LazyLock::force(&INDEX);
}

/// Returns where a license's optional appendix starts. The LGPL 3 has the whole GPL as its appendix.
fn terms_end(id: &str, text: &str) -> usize {
    let heading = match id {
        "BUSL-1.1" => "MariaDB hereby grants",
        "LGPL-3.0-only" => "GNU GENERAL PUBLIC LICENSE",
        _ => "END OF TERMS AND CONDITIONS",
    };
    text.find(heading).unwrap_or(text.len())
}

/// Returns the text of a license, if it is one of the common ones.
pub(super) fn standard(name: &str) -> Option<&'static str> {
    let id = name.split(' ').next()?.trim_end_matches('+').replace("-or-later", "-only");
    IDS.iter().position(|known| *known == id).map(|index| TEXTS[index])
}

struct Word {
    hash: u64,
    range: Range<usize>,
}

/// Splits a text into words. Numbers and single letters are left out, because lists and years vary.
fn words(text: &str) -> Vec<Word> {
    let mut words = Vec::with_capacity(text.len() / 6);
    let mut hash = 0_u64;
    let mut start = 0;

    for (at, byte) in text.bytes().chain(*b" ").enumerate() {
        if byte.is_ascii_alphabetic() {
            hash = (hash ^ u64::from(byte | 0x20)).wrapping_mul(0x0100_0000_01b3);
            continue;
        }

        if at - start > 1 {
            words.push(Word { hash, range: start..at });
        }
        hash = 0;
        start = at + 1;
    }
    words
}

fn trigrams(words: &[Word]) -> impl Iterator<Item = u64> {
    words.windows(3).map(|three| {
        let mixed = three[0].hash ^ three[1].hash.rotate_left(21) ^ three[2].hash.rotate_left(42);
        let mixed = mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        mixed ^ mixed >> 32
    })
}

fn members(mut set: LicenseSet) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let license = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(license)
    })
}

/// Selects licenses one by one, each time the one that explains most of the remaining trigrams and lacks the fewest.
fn select(mut present: Vec<LicenseSet>) -> LicenseSet {
    let count = |sets: &[LicenseSet], among: LicenseSet| {
        let mut counts = [0_usize; IDS.len()];
        sets.iter().flat_map(|set| members(set & among)).for_each(|license| counts[license] += 1);
        counts
    };

    let totals = count(&present, LicenseSet::MAX);
    let is_whole =
        |license: &usize| totals[*license] * 100 >= INDEX.sizes[*license] * PRESENT_PERCENT_MIN;
    let mut candidates =
        (0..IDS.len()).filter(is_whole).fold(0, |set: LicenseSet, license| set | 1 << license);

    let mut selected = 0;
    while candidates != 0 {
        let unexplained = count(&present, candidates);
        let gain = |license: &usize| {
            unexplained[*license].saturating_sub(INDEX.sizes[*license] - totals[*license])
        };
        let Some(best) = members(candidates).max_by_key(gain).filter(|best| gain(best) >= GAIN_MIN)
        else {
            break;
        };

        selected |= 1 << best;
        candidates &= !(1 << best);
        present.retain(|set| set >> best & 1 == 0);
    }
    selected
}

/// The licenses of a text.
pub(super) struct TextMatch {
    /// SPDX expressions, in the order of the text.
    pub(super) licenses: Vec<String>,
    /// The passages that belong to no standard text.
    pub(super) rest: Vec<Range<usize>>,
    /// Where the second standard text starts, which usually belongs to bundled code.
    pub(super) main_end: usize,
    /// The first copy of the first standard text, without its edges. A passage in it changes the license.
    pub(super) clauses: Range<usize>,
    /// False if the first standard text lacks one of its [`GRANTS`].
    pub(super) has_whole_grant: bool,
}

pub(super) fn find(text: &str) -> TextMatch {
    let words = words(text);
    let numbers: Vec<Option<u32>> =
        trigrams(&words).map(|hash| INDEX.numbers.get(&hash).copied()).collect();

    let mut is_seen = vec![false; INDEX.trigrams.len()];
    let distinct =
        numbers.iter().flatten().filter(|it| !std::mem::replace(&mut is_seen[**it as usize], true));
    let selected =
        select(distinct.map(|number| INDEX.trigrams[*number as usize].required_by).collect());

    let sets: Vec<LicenseSet> = numbers
        .iter()
        .map(|it| it.map_or(0, |number| INDEX.trigrams[number as usize].found_in & selected))
        .collect();
    let rest = rest(text, &words, &sets);

    // A license starts where its text first differs from the others.
    let start = |license: usize| {
        let own = sets.windows(RUN_MIN).position(|run| run.iter().all(|set| *set == 1 << license));
        own.or_else(|| sets.iter().position(|set| set >> license & 1 == 1))
            .map_or(0, |at| words[at].range.start)
    };
    let first = members(selected).min_by_key(|license| start(*license));
    let clauses = first.map_or(0..0, |license| clauses(license, &words, &numbers));

    let mut found: Vec<(usize, String)> =
        members(selected).map(|it| (start(it), IDS[it].to_owned())).collect();
    found.sort_by_key(|(start, _)| *start);
    let main_end = found.get(1).map_or(text.len(), |(start, _)| *start);

    let main_words = &words[..words.partition_point(|word| word.range.start < main_end)];
    let has_whole_grant = first.is_none_or(|license| has_whole_grant(IDS[license], main_words));

    let is_llvm_exception =
        |passage: &Range<usize>| grants::is_llvm_exception(&text[passage.clone()]);
    for passage in rest.iter().filter(|passage| !is_llvm_exception(passage)) {
        found.extend(
            grants::in_passage(&text[passage.clone()]).into_iter().map(|id| (passage.start, id)),
        );
    }

    found.sort_by_key(|(start, _)| *start);
    let mut licenses = distinct_licenses(found.into_iter().map(|(_, id)| id).collect());

    if rest.iter().any(|passage| grants::has_classpath_exception(&text[passage.clone()])) {
        let plain = licenses.iter_mut().filter(|id| id.starts_with("GPL-2.0") && !id.contains(' '));
        plain.for_each(|id| id.push_str(" WITH Classpath-exception-2.0"));
    }
    // The GPL of a package's own code comes first, and the exception of a bundled library does not extend to it.
    if text.contains("GCC RUNTIME LIBRARY EXCEPTION") {
        let bundled = licenses.iter_mut().skip(1);
        let plain = bundled.filter(|id| id.starts_with("GPL-3.0") && !id.contains(' '));
        plain.for_each(|id| id.push_str(" WITH GCC-exception-3.1"));
    }
    if rest.iter().any(is_llvm_exception) {
        let plain = licenses.iter_mut().filter(|id| *id == "Apache-2.0");
        plain.for_each(|id| id.push_str(" WITH LLVM-exception"));
    }
    TextMatch { licenses, rest, main_end, clauses, has_whole_grant }
}

fn has_whole_grant(id: &str, text: &[Word]) -> bool {
    let has_wording = |wording: &str| {
        let wanted = words(wording);
        text.windows(wanted.len())
            .any(|run| run.iter().zip(&wanted).all(|(word, other)| word.hash == other.hash))
    };

    let grants = GRANTS.iter().filter(|(ids, _)| ids.contains(&id));
    grants.flat_map(|(_, phrases)| *phrases).all(|phrase| phrase.split('|').any(has_wording))
}

/// Returns the part of a file in which a license's trigrams occur for the first time.
fn clauses(license: usize, words: &[Word], numbers: &[Option<u32>]) -> Range<usize> {
    let is_required =
        |number: &u32| INDEX.trigrams[*number as usize].required_by >> license & 1 == 1;
    let mut is_seen = vec![false; INDEX.trigrams.len()];

    let starts: Vec<usize> = (numbers.iter().zip(words))
        .filter_map(|(number, word)| Some((number.filter(is_required)?, word.range.start)))
        .filter(|(number, _)| !std::mem::replace(&mut is_seen[*number as usize], true))
        .map(|(_, start)| start)
        .collect();

    let edge = starts.len() * EDGE_PERCENT / 100;
    starts[edge]..starts[starts.len() - 1 - edge]
}

/// Returns the SPDX expressions of the licenses that a text contains or grants, in its order.
#[must_use]
pub fn licenses_in(text: &str) -> Vec<String> {
    find(text).licenses
}

/// Returns the passages between the runs of known trigrams.
fn rest(text: &str, words: &[Word], sets: &[LicenseSet]) -> Vec<Range<usize>> {
    let mut rest = Vec::new();
    let mut explained_to = 0;
    let mut first = 0;

    for run in sets.chunk_by(|a, b| (*a == 0) == (*b == 0)) {
        if run[0] != 0 && run.len() >= RUN_MIN {
            rest.push(explained_to..words[first].range.start.max(explained_to));
            explained_to = words[first + run.len() + 1].range.end;
        }
        first += run.len();
    }

    rest.push(explained_to..text.len());
    rest
}

/// Removes what another entry says better: a family without its version, the text of a GNU license beside a grant
/// of later versions, and the GPL that the LGPL 3 refers to.
pub fn distinct_licenses(licenses: Vec<String>) -> Vec<String> {
    let better = |name: &str| {
        let later = name.replace("-only", "-or-later");
        let family = name.strip_prefix(super::REFERENCE).map(|family| format!("{family}-"));

        let is_member =
            |other: &&String| family.as_ref().is_some_and(|family| other.starts_with(family));
        let is_lesser = |other: &&String| {
            name == "GPL-3.0-only" && other.starts_with("LGPL-3.0") && licenses.len() == 2
        };
        let mut others = licenses.iter().filter(|other| *other != name);
        others.find(|other| **other == later || is_member(other) || is_lesser(other))
    };

    let mut distinct: Vec<String> = Vec::new();
    for name in &licenses {
        let name = better(name).unwrap_or(name);
        if !distinct.contains(name) {
            distinct.push(name.clone());
        }
    }
    distinct
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(id: &str) -> &'static str {
        standard(id).unwrap()
    }

    #[test]
    fn every_standard_text_is_recognized_as_itself() {
        let wrong: Vec<_> = IDS
            .iter()
            .map(|id| (id, licenses_in(text(id))))
            .filter(|(id, found)| *found != [**id])
            .collect();
        assert_eq!(wrong, []);
    }

    #[test]
    fn several_texts_are_listed_in_their_order() {
        let file =
            [text("MIT"), "Bundled code:", text("GPL-2.0-only"), text("BSD-3-Clause")].join("\n");
        assert_eq!(licenses_in(&file), ["MIT", "GPL-2.0-only", "BSD-3-Clause"]);
    }

    #[test]
    fn a_restriction_beside_a_permissive_text_is_found() {
        let file = format!("\"Commons Clause\" License Condition v1.0\n\n{}", text("Apache-2.0"));
        assert_eq!(licenses_in(&file), ["LicenseRef-Commons-Clause", "Apache-2.0"]);
    }

    #[test]
    fn the_gcc_exception_applies_only_to_bundled_code() {
        let exception = spdx::exception_id("GCC-exception-3.1").unwrap().text();
        let bundled = format!("{}\n{exception}\n{}", text("MIT"), text("GPL-3.0-only"));
        let own = format!("{}\n{exception}", text("GPL-3.0-only"));

        assert_eq!(licenses_in(&bundled), ["MIT", "GPL-3.0-only WITH GCC-exception-3.1"]);
        assert_eq!(licenses_in(&own), ["GPL-3.0-only"]);
    }

    #[test]
    fn the_llvm_exception_grants_no_gpl() {
        let exception = spdx::exception_id("LLVM-exception").unwrap().text();
        let file = format!("{}\n{exception}", text("Apache-2.0"));

        assert_eq!(licenses_in(&file), ["Apache-2.0 WITH LLVM-exception"]);
    }

    #[test]
    fn a_part_of_a_text_is_no_license() {
        assert_eq!(licenses_in(&text("MIT")[..400]), Vec::<String>::new());
        assert_eq!(licenses_in(""), Vec::<String>::new());
    }
}
