//! Maps the name or URL of one license to its SPDX ID.
//!
//! Names are compared by a key that ignores case, punctuation and filler words, so one row covers
//! `Apache License, Version 2.0`, `The Apache License v2` and `apache-2`.

use std::collections::HashMap;
use std::sync::OnceLock;

/// Names that mean exactly one license and are neither its SPDX ID nor its full SPDX name. Sources:
/// Debian's copyright format 1.0, Fedora's former short names, Python's trove classifiers and the
/// poms of common Java libraries. GNU licenses are listed without `-only` or `-or-later`.
const ALIASES: &[(&str, &[&str])] = &[
    ("0BSD", &["BSD 0-Clause", "Zero-Clause BSD"]),
    ("AGPL-3.0", &["Affero GPL 3"]),
    ("Aladdin", &["Aladdin Free Public (AFPL)"]),
    ("Apache-1.1", &["Apache Software 1.1", "ASL 1.1"]),
    ("Apache-2.0", &["Apache Software 2", "Apache Public 2", "ASL 2", "AL 2"]),
    ("Apache-2.0 WITH LLVM-exception", &["Apache 2 LLVM exceptions"]),
    ("BlueOak-1.0.0", &["Blue Oak Model (BlueOak-1.0.0)"]),
    ("BSD-2-Clause", &["BSD 2", "2-Clause BSD", "Simplified BSD", "Two-Clause BSD"]),
    ("BSD-3-Clause", &["BSD 3", "3-Clause BSD", "Three-Clause BSD", "New BSD", "BSD New"]),
    ("BSD-3-Clause", &["Modified BSD", "Revised BSD", "Eclipse Distribution 1", "EDL 1"]),
    ("BSD-4-Clause", &["BSD 4", "4-Clause BSD", "Original BSD"]),
    ("BSL-1.0", &["Boost", "Boost 1", "Boost Software"]),
    ("BUSL-1.1", &["BSL 1.1"]),
    ("CC0-1.0", &["CC0", "CC0 1.0 Universal", "Public Domain, per Creative Commons CC0"]),
    ("CC0-1.0", &["CC0 1.0 Universal (CC0 1.0) Public Domain Dedication"]),
    ("CECILL-2.1", &["CEA CNRS Inria Logiciel Libre 2.1 (CeCILL-2.1)"]),
    ("CNRI-Python", &["Python (CNRI Python)"]),
    ("ECL-2.0", &["Educational Community 2"]),
    ("Elastic-2.0", &["ELv2"]),
    ("FSL-1.1-ALv2", &["FSL-1.1-Apache-2.0"]),
    ("GFDL-1.2-no-invariants", &["GFDL-NIV-1.2"]),
    ("GFDL-1.3-no-invariants", &["GFDL-NIV-1.3"]),
    ("GPL-2.0-only WITH Classpath-exception-2.0", &["GPLv2+CE"]),
    ("MIT", &["Expat", "MIT/Expat", "MIT/X11", "Bouncy Castle"]),
    ("MIT-CMU", &["CMU (MIT-CMU)"]),
    ("MulanPSL-2.0", &["Mulan Permissive Software 2"]),
    ("OFL-1.1", &["SIL 1.1", "SIL OFL 1.1"]),
    ("OLDAP-2.8", &["OpenLDAP 2.8"]),
    ("PSF-2.0", &["Python Software Foundation", "PSF", "PSFL"]),
    ("SSPL-1.0", &["SSPL", "Server Side Public"]),
    ("UPL-1.0", &["Universal Permissive"]),
    ("Zlib", &["zlib/libpng"]),
];

/// Deprecated IDs that include an exception, and their current form. SPDX validators refuse the old one.
const WITH_EXCEPTION: &[(&str, &str)] = &[
    ("eCos-2.0", "GPL-2.0-or-later WITH eCos-exception-2.0"),
    ("GPL-2.0-with-autoconf-exception", "GPL-2.0-only WITH Autoconf-exception-2.0"),
    ("GPL-2.0-with-bison-exception", "GPL-2.0-only WITH Bison-exception-2.2"),
    ("GPL-2.0-with-classpath-exception", "GPL-2.0-only WITH Classpath-exception-2.0"),
    ("GPL-2.0-with-font-exception", "GPL-2.0-only WITH Font-exception-2.0"),
    ("GPL-2.0-with-GCC-exception", "GPL-2.0-only WITH GCC-exception-2.0"),
    ("GPL-3.0-with-autoconf-exception", "GPL-3.0-only WITH Autoconf-exception-3.0"),
    ("GPL-3.0-with-GCC-exception", "GPL-3.0-only WITH GCC-exception-3.1"),
    ("wxWindows", "LGPL-2.0-or-later WITH WxWindows-exception-3.1"),
];

/// Alternative names of license exceptions.
const EXCEPTION_ALIASES: &[(&str, &[&str])] = &[
    ("Classpath-exception-2.0", &["Classpath", "CPE", "CE"]),
    ("Font-exception-2.0", &["Font"]),
    ("GCC-exception-3.1", &["GCC Runtime 3.1", "GCC Runtime Library 3.1"]),
    ("Universal-FOSS-exception-1.0", &["Universal FOSS"]),
];

/// Keys of SPDX licenses that packages also use for other licenses. Vim's `OPL-1+` is the Open
/// Publication License, not the Open Public License.
const AMBIGUOUS_KEYS: &[&str] = &["opl 1"];

/// The abbreviations of license families, longest phrase first.
const FAMILIES: &[(&str, &str)] = &[
    ("library or lesser general public", "lgpl"),
    ("lesser general public", "lgpl"),
    ("library general public", "lgpl"),
    ("affero general public", "agpl"),
    ("free documentation", "gfdl"),
    ("general public", "gpl"),
    ("lesser gpl", "lgpl"),
    ("fdl", "gfdl"),
];

const FILLER_WORDS: &[&str] = &["the", "gnu", "license", "licence", "version", "v", "only"];

/// URL prefixes that are followed by a license name, each with the text to put before that name.
const URL_PREFIXES: &[(&str, &str)] = &[
    ("apache.org/licenses/", "apache "),
    ("boost.org/license_1_0", "boost"),
    ("choosealicense.com/licenses/", ""),
    ("creativecommons.org/licenses/", "cc "),
    ("creativecommons.org/publicdomain/zero/", "cc0 "),
    ("eclipse.org/legal/epl-v10", "epl 1"),
    ("eclipse.org/legal/epl-v20", "epl 2"),
    ("eclipse.org/legal/", ""),
    ("eclipse.org/org/documents/edl-v10", "edl 1"),
    ("eclipse.org/org/documents/epl-v10", "epl 1"),
    ("eclipse.org/org/documents/epl-2.0/", ""),
    ("gnu.org/licenses/old-licenses/", ""),
    ("gnu.org/licenses/", ""),
    ("gnu.org/software/classpath/license", "GPLv2+CE"),
    ("mozilla.org/en-us/mpl/", "mpl "),
    ("mozilla.org/mpl/mpl-", "mpl "),
    ("mozilla.org/mpl/", "mpl "),
    ("opensource.org/license/", ""),
    ("opensource.org/licenses/", ""),
    ("oss.oracle.com/licenses/upl", "upl 1"),
    ("spdx.org/licenses/", ""),
    ("unlicense.org", "unlicense"),
];

/// Endings of a URL that select a format or language, in the order in which they are removed.
const URL_SUFFIXES: &[&str] =
    &["/", ".html", ".txt", ".php", ".md", ".en", "-standalone", "/legalcode", "/index"];

/// Returns the SPDX license for an unambiguous name or URL. A few names include an exception.
pub(super) fn license(name: &str) -> Option<String> {
    if let Some(id) = listed(name) {
        return Some(id);
    }
    if is_url(name) {
        return by_key(&name_in_url(name)?);
    }
    // A whole classifier: `License :: OSI Approved :: MIT License`.
    let name = name.rsplit(" :: ").next().unwrap_or(name);
    by_key(name).or_else(|| without_abbreviation(name))
}

/// Returns the expression for the name or URL under which the Java EE libraries offer a choice.
pub(super) fn choice(name: &str) -> Option<&'static str> {
    let is_of_java_ee = name.starts_with("CDDL")
        && key(name) == "cddl + gpl 2 with classpath exception"
        || is_url(name) && name.contains("/CDDL+GPL");
    is_of_java_ee.then_some("CDDL-1.1 OR GPL-2.0-only WITH Classpath-exception-2.0")
}

/// Returns the SPDX exception for the text after `WITH`, if it is unambiguous.
pub(super) fn exception(name: &str) -> Option<&'static str> {
    static KEYS: OnceLock<Index> = OnceLock::new();
    let exception_key = |name: &str| key(&name.to_lowercase().replace("exception", " "));
    let keys = KEYS.get_or_init(|| {
        let ids = spdx::identifiers::EXCEPTIONS.iter().map(|it| (it.name, it.name));
        index(ids.chain(pairs(EXCEPTION_ALIASES)), exception_key)
    });
    spdx::exception_id(name).map(|id| id.name).or_else(|| *keys.get(&exception_key(name))?)
}

pub(super) fn is_url(text: &str) -> bool {
    ["http://", "https://", "www."].iter().any(|start| text.starts_with(start))
}

/// Looks up an SPDX ID in any case, with an optional `+`.
fn listed(name: &str) -> Option<String> {
    static IDS: OnceLock<HashMap<String, &'static str>> = OnceLock::new();
    let ids = IDS.get_or_init(|| {
        let names = spdx::identifiers::LICENSES.iter().map(|license| license.name);
        names.map(|name| (name.to_ascii_lowercase(), name)).collect()
    });
    let base = name.strip_suffix('+');
    let id = ids.get(&base.unwrap_or(name).to_ascii_lowercase())?;
    let current =
        WITH_EXCEPTION.iter().find(|(old, _)| old == id).map(|(_, new)| (*new).to_owned());
    current.or_else(|| Some(complete(id, base.is_some())))
}

/// GNU licenses have "only" or "or later" in the ID; their bare and `+` forms are deprecated.
fn complete(id: &str, or_later: bool) -> String {
    let base = id.strip_suffix("-only").unwrap_or(id);
    match spdx::gnu_license_id(base, or_later) {
        Some(gnu) => gnu.name.to_owned(),
        None if or_later && !id.contains(' ') => format!("{id}+"),
        None => id.to_owned(),
    }
}

/// IDs by key; `None` where different IDs share a key.
type Index = HashMap<String, Option<&'static str>>;

fn index(
    names: impl Iterator<Item = (&'static str, &'static str)>,
    key: impl Fn(&str) -> String,
) -> Index {
    let mut index = Index::new();
    for (id, name) in names {
        let entry = index.entry(key(name)).or_insert(Some(id));
        *entry = entry.filter(|other| *other == id);
    }
    index
}

fn pairs(
    aliases: &'static [(&'static str, &'static [&'static str])],
) -> impl Iterator<Item = (&'static str, &'static str)> {
    aliases.iter().flat_map(|(id, names)| names.iter().map(move |name| (*id, *name)))
}

fn by_key(name: &str) -> Option<String> {
    static KEYS: OnceLock<Index> = OnceLock::new();
    let keys = KEYS.get_or_init(|| {
        let current = spdx::identifiers::LICENSES.iter().filter(|license| {
            license.flags & spdx::flags::IS_DEPRECATED == 0 && !license.name.ends_with("-or-later")
        });
        let names = current.flat_map(|license| {
            let id = license.name.strip_suffix("-only").unwrap_or(license.name);
            [(id, license.name), (id, license.full_name)]
        });
        let mut keys = index(names.chain(pairs(ALIASES)), key);
        keys.retain(|key, _| !AMBIGUOUS_KEYS.contains(&key.as_str()));
        keys
    });
    let key = key(name);
    // R packages add a file with the copyright holder: `MIT + file LICENSE`.
    let key = key.strip_suffix(" + file").unwrap_or(&key);
    let base = without_or_later(key);
    let id = (*keys.get(base.as_deref().unwrap_or(key))?)?;
    Some(complete(id, base.is_some()))
}

/// Returns the key without its "or later" clause, if it has one.
fn without_or_later(key: &str) -> Option<String> {
    // R: `GPL (>= 2)`.
    if let Some((name, version)) = key.split_once(" > = ") {
        return Some(format!("{name} {version}"));
    }
    if let Some(base) = key.strip_suffix(" +") {
        return Some(base.to_owned());
    }
    let (rest, _) = key.rsplit_once(' ').filter(|(_, last)| is_later(last))?;
    let joints = [" or at your option any", " or any", " or", " and"];
    joints.iter().find_map(|joint| rest.strip_suffix(joint)).map(str::to_owned)
}

/// Returns true if the word makes the preceding "or" part of a name.
pub(super) fn is_later(word: &str) -> bool {
    ["later", "newer", "above", "higher", "greater"].iter().any(|it| word.eq_ignore_ascii_case(it))
}

/// Lowercase words and version numbers without filler words and without a final `.0`:
/// `GNU GPLv2.0+` becomes `gpl 2 +`.
fn key(name: &str) -> String {
    let lower = name.to_lowercase();
    let mut key = String::with_capacity(lower.len() + 8);
    let mut rest = lower.as_str();
    while let Some(first) = rest.chars().next() {
        let end = if first.is_alphabetic() {
            rest.find(|c: char| !c.is_alphabetic())
        } else if first.is_ascii_digit() {
            rest.find(|c: char| !c.is_ascii_digit() && c != '.')
        } else {
            Some(first.len_utf8())
        };
        let (mut word, after) = rest.split_at(end.unwrap_or(rest.len()));
        rest = after;
        if first.is_ascii_digit() {
            word = word.trim_end_matches('.').trim_end_matches(".0");
        } else if rest.starts_with(|c: char| c.is_ascii_digit()) && word.ends_with("lv") {
            word = &word[..word.len() - 1];
        }
        let counts = first.is_alphanumeric() || matches!(first, '+' | '<' | '>' | '=' | '!');
        if counts && !FILLER_WORDS.contains(&word) {
            if !key.is_empty() {
                key.push(' ');
            }
            key.push_str(word);
        }
    }
    let abbreviated = FAMILIES.iter().find_map(|(phrase, short)| {
        key.strip_prefix(phrase).map(|version| format!("{short}{version}"))
    });
    abbreviated.unwrap_or(key)
}

/// Looks up a name that includes its abbreviation: `Mozilla Public License 2.0 (MPL 2.0)`.
fn without_abbreviation(name: &str) -> Option<String> {
    let (before, rest) = name.split_once('(')?;
    let (inside, after) = rest.split_once(')')?;
    let outside = format!("{before} {after}");
    let id = by_key(&outside)?;
    let abbreviates = || {
        let mut letters = outside.chars();
        let mut short = inside.chars().filter(|c| c.is_alphanumeric());
        short.all(|c| letters.any(|letter| letter.eq_ignore_ascii_case(&c)))
    };
    by_key(inside).map_or_else(abbreviates, |other| other == id).then_some(id)
}

fn name_in_url(url: &str) -> Option<String> {
    let lower = url.to_ascii_lowercase();
    let location = lower.split_once("://").map_or(lower.as_str(), |(_, rest)| rest);
    let location = location.strip_prefix("www.").unwrap_or(location);
    let location = location.split(['?', '#']).next()?;
    let path = URL_SUFFIXES.iter().fold(location, |it, end| it.strip_suffix(end).unwrap_or(it));
    URL_PREFIXES
        .iter()
        .find_map(|(prefix, name)| path.strip_prefix(prefix).map(|rest| format!("{name}{rest}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_alias_maps_to_a_valid_expression_for_its_license() {
        for (id, name) in pairs(ALIASES) {
            let expected = complete(id, false);
            assert_eq!(license(name).as_ref(), Some(&expected), "{name}");
            assert!(spdx::Expression::parse(&expected).is_ok(), "{expected}");
        }
        for (id, name) in pairs(EXCEPTION_ALIASES) {
            assert_eq!(exception(name), spdx::exception_id(id).map(|id| id.name), "{name}");
            assert!(exception(name).is_some(), "{name}");
        }
    }

    #[test]
    fn a_deprecated_id_with_an_exception_becomes_a_current_expression() {
        let ids = spdx::identifiers::LICENSES.iter().filter(|it| it.name.contains("-with-"));
        for it in ids.filter(|it| it.flags & spdx::flags::IS_DEPRECATED != 0) {
            let current = license(it.name).unwrap();
            assert!(current.contains(" WITH "), "{current}");
            assert!(spdx::Expression::parse(&current).is_ok(), "{current}");
        }
    }

    #[test]
    fn no_name_of_the_spdx_list_maps_to_another_license() {
        let list = spdx::identifiers::LICENSES.iter();
        for it in list.filter(|it| it.flags & spdx::flags::IS_DEPRECATED == 0) {
            let own = complete(it.name, false);
            assert_eq!(license(it.name).as_ref(), Some(&own));
            let by_name = license(it.full_name);
            assert!(by_name.as_ref().is_none_or(|id| *id == own), "{}: {by_name:?}", it.name);
        }
    }
}
