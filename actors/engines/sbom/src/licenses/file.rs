//! Reads a package's license files.

use super::grants;
use super::texts::{self, TextMatch};
use kedge_artifact::license::{COPYRIGHTS_MAX, LicenseFile, LicenseTexts, Licensing, text_id};
use kedge_artifact::text::truncate_chars;

/// A file with more words beside its standard texts and copyright lines is stored. A title and the holder's name in
/// the clauses take up to this many.
const OWN_WORDS_MAX: usize = 24;

/// Stands for conditions that belong to no recognized license.
pub(super) const OWN_TERMS: &str = "LicenseRef-custom-terms";

/// Stands for a file whose text is no recognized license.
pub(super) const UNRECOGNIZED_TEXT: &str = "LicenseRef-unrecognized-text";

/// A file that only refers to other files has up to this many words.
const REFERRAL_WORDS_MAX: usize = 50;

/// A title with the holder's name has up to this many words.
const TITLE_WORDS_MAX: usize = 15;

/// A holder's name in the clauses of a license has up to this many words.
const INSERTED_WORDS_MAX: usize = 17;

/// Four Chinese or Japanese characters, or a long word with an accent.
const WORD_BYTES: usize = 12;

/// The first line of a file without a known text may be the name of its license.
const TITLE_BYTES_MAX: usize = 100;

const COPYRIGHT_CHARS_MAX: usize = 200;

/// The letters and digits of the lines in which a license names the holder of its own text.
const LICENSE_HOLDERS: [&str; 10] = [
    "c1989freesoftwarefoundation",
    "c19891991freesoftwarefoundation",
    "c1991freesoftwarefoundation",
    "c19911999freesoftwarefoundation",
    "c200020012002freesoftwarefoundation",
    "c20002001200220072008freesoftwarefoundation",
    "c2004samhocevar",
    "c2007freesoftwarefoundation",
    "c2018mongodbinc",
    "c19891991thefreesoftwarefoundation",
];

const STEMS: [&str; 6] = ["license", "licence", "copying", "copyright", "unlicense", "notice"];

/// The endings of source code and data, as in `license.go`.
const OTHER_ENDINGS: [&str; 30] = [
    "c", "cjs", "class", "cpp", "cs", "css", "dll", "exe", "go", "gz", "h", "jar", "java", "js",
    "json", "map", "mjs", "o", "pdf", "php", "png", "py", "pyc", "pyi", "rb", "rs", "sh", "so",
    "ts", "xml",
];

/// What a file is to its package, by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FileRole {
    /// The package's own terms.
    Terms,
    /// Attributions, and the terms of bundled code.
    Notice,
}

impl FileRole {
    /// Returns `None` for a file that is no license file.
    #[must_use]
    pub fn of(name: &str) -> Option<Self> {
        // This runs for every file of an image.
        let has_stem = name.as_bytes().windows(4).any(|four| {
            matches!(
                &[four[0] | 0x20, four[1] | 0x20, four[2] | 0x20, four[3] | 0x20],
                b"lice" | b"copy" | b"noti"
            )
        });
        if !has_stem {
            return None;
        }

        let name = name.to_ascii_lowercase();
        let words: Vec<&str> =
            name.split(['.', '-', '_']).map(|word| word.trim_end_matches('s')).collect();
        let is_other =
            name.rsplit_once('.').is_some_and(|(_, ending)| OTHER_ENDINGS.contains(&ending));
        if is_other || !words.iter().any(|word| STEMS.contains(word)) {
            return None;
        }

        let of_others = ["notice", "third", "3rd", "bundled", "vendor", "external", "misc"];
        Some(if of_others.iter().any(|word| name.contains(word)) {
            Self::Notice
        } else {
            Self::Terms
        })
    }
}

/// Returns the evidence in one file. Adds its text to `stored`, unless the standard texts and the copyright lines
/// can stand for it.
pub fn read_file(path: &str, role: FileRole, bytes: &[u8], stored: &mut LicenseTexts) -> Licensing {
    let text = String::from_utf8_lossy(bytes);
    let text = text.trim();
    if text.is_empty() || text.contains('\0') {
        return Licensing::default();
    }

    let found = (role == FileRole::Terms).then(|| texts::find(text));
    let has_own_terms = found.as_ref().is_some_and(|found| has_own_terms(text, found));
    let own_word_count = found.as_ref().map_or(0, |found| {
        found.rest.iter().map(|passage| word_count(&text[passage.clone()])).sum()
    });
    let is_standard = !has_own_terms
        && own_word_count <= OWN_WORDS_MAX
        && found.as_ref().is_some_and(|found| {
            !found.licenses.is_empty()
                && found.licenses.iter().all(|name| texts::standard(name).is_some())
        });

    let copyrights: Vec<String> = text.lines().filter_map(copyright).collect();
    let id = (!is_standard || copyrights.len() > COPYRIGHTS_MAX).then(|| text_id(text));
    stored.extend(id.clone().map(|id| (id, text.to_owned())));

    let mut licenses = found.map(|found| found.licenses).unwrap_or_default();
    if licenses.is_empty() && role == FileRole::Terms {
        licenses.extend(
            text.lines()
                .next()
                .filter(|title| title.len() <= TITLE_BYTES_MAX)
                .and_then(super::normal),
        );
    }

    let states_terms = || {
        own_word_count > REFERRAL_WORDS_MAX
            || own_word_count > TITLE_WORDS_MAX && !grants::refers_elsewhere(text)
    };
    if has_own_terms {
        licenses.push(OWN_TERMS.to_owned());
    } else if licenses.is_empty() && states_terms() {
        licenses.push(UNRECOGNIZED_TEXT.to_owned());
    }

    let mut licensing = Licensing::default();
    licensing.add(&Licensing {
        files: vec![LicenseFile { path: path.to_owned(), licenses, text: id }],
        copyrights,
        ..Licensing::default()
    });
    licensing
}

/// Returns true if a file adds conditions to its first license, inserts a clause into it, or takes a right from it.
fn has_own_terms(text: &str, found: &TextMatch) -> bool {
    if !found.has_whole_grant {
        return true;
    }

    let mut of_main = found.rest.iter().filter(|passage| passage.start < found.main_end);

    of_main.any(|passage| {
        let is_inserted = found.clauses.contains(&passage.start);
        let passage = &text[passage.clone()];

        is_inserted && (word_count(passage) > INSERTED_WORDS_MAX || grants::has_limits(passage))
            || passage.split("\n\n").any(grants::has_conditions)
    })
}

/// Counts the words outside copyright lines. In scripts without spaces, a few characters count as a word.
fn word_count(passage: &str) -> usize {
    let lines = passage.lines().filter(|line| copyright(line).is_none());
    let words =
        lines.flat_map(str::split_whitespace).filter(|word| word.contains(char::is_alphabetic));

    words.map(|word| if word.is_ascii() { 1 } else { word.len().div_ceil(WORD_BYTES) }).sum()
}

/// Returns a line that names a copyright holder. Some licenses name their own, and others have placeholders.
pub fn copyright(line: &str) -> Option<String> {
    let is_decoration = |c: char| c.is_whitespace() || "*#/-=;".contains(c);
    let line =
        line.trim_start_matches(|c| c == '>' || is_decoration(c)).trim_end_matches(is_decoration);
    let line = line.strip_prefix("The Licensed Work is ").unwrap_or(line);
    let rest =
        ["Copyright", "COPYRIGHT", "Portions Copyright", "©", "(c) 1", "(c) 2", "(C) 1", "(C) 2"]
            .iter()
            .find_map(|start| line.strip_prefix(start))?;

    let holder = rest.trim_start_matches([' ', ':', '\t']);
    let first_word = holder.split([' ', ',']).next().unwrap_or_default().to_ascii_lowercase();
    let is_prose = holder.starts_with(|c: char| c.is_ascii_lowercase())
        || ["", "and", "holder", "holders", "license", "notice", "owner"]
            .contains(&first_word.as_str());

    let placeholders = ["yyyy", "<year>", "[year]", "19yy", "name of author"];
    let key =
        holder.replace('©', "c").to_ascii_lowercase().replace(|c: char| !c.is_alphanumeric(), "");
    let is_of_license = LICENSE_HOLDERS.iter().any(|start| key.starts_with(start));

    let is_holder = !is_prose && !is_of_license && !placeholders.iter().any(|it| line.contains(it));
    is_holder.then(|| truncate_chars(line, COPYRIGHT_CHARS_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mit() -> String {
        texts::standard("MIT").unwrap().replace("<year> <copyright holders>", "2020 Acme")
    }

    #[test]
    fn a_standard_text_is_not_stored() {
        let mut stored = LicenseTexts::new();
        let licensing = read_file("/LICENSE", FileRole::Terms, mit().as_bytes(), &mut stored);

        assert_eq!(licensing.files[0].licenses, ["MIT"]);
        assert_eq!(licensing.copyrights, ["Copyright (c) 2020 Acme"]);
        assert_eq!(stored, LicenseTexts::new());
    }

    #[test]
    fn a_text_with_its_own_terms_is_stored() {
        let text = format!("{}\n{}", mit(), "You must also send us a postcard. ".repeat(5).trim());
        let mut stored = LicenseTexts::new();
        let licensing = read_file("/LICENSE", FileRole::Terms, text.as_bytes(), &mut stored);

        assert_eq!(stored[licensing.files[0].text.as_ref().unwrap()], text);
    }

    fn licenses(text: &str) -> Vec<String> {
        read_file("", FileRole::Terms, text.as_bytes(), &mut LicenseTexts::new())
            .files
            .remove(0)
            .licenses
    }

    #[test]
    fn conditions_beside_the_main_license_are_custom_terms() {
        let condition = "\n\nThe watermark must not be removed.\n\n";
        let bundled = texts::standard("Zlib").unwrap();

        assert_eq!(licenses(&format!("{condition}{}", mit())), ["MIT", OWN_TERMS]);
        assert_eq!(
            licenses(&mit().replace("\nTHE SOFTWARE IS", &format!("{condition}THE SOFTWARE IS"))),
            ["MIT", OWN_TERMS]
        );
        assert_eq!(licenses(&format!("{}{bundled}{condition}", mit())), ["MIT", "Zlib"]);
        assert_eq!(
            licenses(&format!("{}\nThe name Acme may not be used for promotion.", mit())),
            ["MIT"]
        );
    }

    #[test]
    fn a_clause_inside_a_standard_text_is_custom_terms() {
        let clause = "Each use in a product that is sold has to be reported to the author, with the \
                      name of the company and of the product.\n\n";

        let inserted = mit().replace("THE SOFTWARE IS", &format!("{clause}THE SOFTWARE IS"));
        assert_eq!(licenses(&inserted), ["MIT", OWN_TERMS]);

        let between_copies = format!("{0}\n{clause}{0}", mit());
        assert_eq!(licenses(&between_copies), ["MIT"]);
    }

    #[test]
    fn a_long_text_without_a_license_is_unrecognized() {
        assert_eq!(licenses(&"Die Weitergabe ist untersagt. ".repeat(20)), [UNRECOGNIZED_TEXT]);
        assert_eq!(licenses(&"本作品の再配布を禁止します。".repeat(20)), [UNRECOGNIZED_TEXT]);
        assert_eq!(licenses("See the files in the directory LICENSES."), Vec::<String>::new());
    }

    #[test]
    fn a_short_text_that_refers_to_nothing_is_unrecognized() {
        let terms = "Copies of this program are allowed as long as they are never sold for money, and this text stays.";
        let referral = "You can use this program under the terms of either license in the files next to this one.";

        assert_eq!(licenses(terms), [UNRECOGNIZED_TEXT]);
        assert_eq!(licenses(referral), Vec::<String>::new());
    }

    #[test]
    fn a_narrowed_grant_is_custom_terms() {
        for (id, words, replacement) in [
            ("BSD-3-Clause", "with or without", "without"),
            ("MIT", "hereby granted", "hereby not granted"),
            ("MIT", "and/or sell", "but not sell"),
            ("MIT", "furnished to do so", "furnished to do so, only on our devices"),
            ("ISC", "is hereby", "is not hereby"),
        ] {
            let standard = texts::standard(id).unwrap().replace('\n', " ");
            assert_eq!(
                licenses(&standard.replace(words, replacement)),
                [id, OWN_TERMS],
                "{replacement}"
            );
        }
    }

    #[test]
    fn a_file_without_a_text_may_have_a_title() {
        assert_eq!(licenses("Business Source License 1.1\nLicensor: Acme"), ["BUSL-1.1"]);
    }

    #[test]
    fn the_classpath_exception_belongs_to_the_gpl() {
        let text = format!(
            "{}\n\"CLASSPATH\" EXCEPTION TO THE GPL",
            texts::standard("GPL-2.0-only").unwrap()
        );
        assert_eq!(licenses(&text), ["GPL-2.0-only WITH Classpath-exception-2.0"]);
    }

    #[test]
    fn the_holder_of_a_license_text_is_not_that_of_the_package() {
        for id in ["GPL-2.0-only", "LGPL-2.1-only", "AGPL-3.0-only", "SSPL-1.0"] {
            assert_eq!(texts::standard(id).unwrap().lines().find_map(copyright), None, "{id}");
        }

        let line = "Copyright (C) 1996-2022 Free Software Foundation, Inc. <bug@example.org>";
        assert_eq!(copyright(line).as_deref(), Some(line));
    }

    #[test]
    fn the_name_of_a_file_gives_its_role() {
        for (name, role) in [
            ("LICENSE", Some(FileRole::Terms)),
            ("MIT-LICENCE.txt", Some(FileRole::Terms)),
            ("COPYING.LESSER", Some(FileRole::Terms)),
            ("NOTICE.md", Some(FileRole::Notice)),
            ("LICENSE-3RD-PARTY.txt", Some(FileRole::Notice)),
            ("license.go", None),
            ("slice.txt", None),
        ] {
            assert_eq!(FileRole::of(name), role, "{name}");
        }
    }
}
