//! Determines the licenses of packages, as SPDX expressions.
//!
//! `expression` parses a declared string, and `names` maps each license name to its SPDX ID. `texts`
//! and `grants` find the licenses in a file. `conclusion` combines both kinds of evidence into a
//! [`License`], and `category` rates it. `notices` writes the attribution file of a release.
//!
//! Only unambiguous names are mapped. `BSD` could mean several licenses, so it becomes a
//! `LicenseRef-` reference to the original text. A package without license data is `NOASSERTION`;
//! `NONE` is an explicit statement that it has no license.

mod category;
mod conclusion;
mod expression;
mod file;
mod grants;
mod license;
mod names;
pub mod notices;
mod texts;

pub use category::Category;
pub(crate) use conclusion::stated_conclusion;
pub use conclusion::{conclude, join, key, of, rated, stated_choice};
pub use expression::{Expression, Term};
pub use file::{FileRole, copyright, read_file};
pub use license::License;
pub use texts::{distinct_licenses, licenses_in, prepare};

use kedge_artifact::package::Package;
use std::collections::{BTreeMap, HashMap};

/// No license information is available.
pub(super) const NO_ASSERTION: &str = "NOASSERTION";
/// An explicit statement that there is no license. Stored under this name in a package's licenses.
pub(super) const NONE: &str = "NONE";

/// Returns the SPDX ID if `text` is exactly one license ID.
pub(super) fn id(text: &str) -> Option<&'static str> {
    spdx::license_id(text).filter(|id| id.name == text).map(|id| id.name)
}

/// Returns the SPDX expression for `text` if every license in it is recognized. SBOMs and policy
/// rules both use these IDs.
#[must_use]
pub fn normal(text: &str) -> Option<String> {
    Expression::parse(text).write(&mut |_| None)
}

/// Replaces recognized licenses with their SPDX IDs and leaves the others as written.
pub(super) fn with_ids(text: &str) -> String {
    let expression = Some(Expression::parse(text)).filter(Expression::has_id);
    let written = expression.and_then(|it| it.write(&mut |name| Some(name.to_owned())));
    written.unwrap_or_else(|| text.to_owned())
}

/// Maximum length of the readable part of a generated reference.
const REFERENCE_BYTES_MAX: usize = 64;

const REFERENCE: &str = "LicenseRef-";

/// Returns the SPDX reference for a name that is not on the SPDX list.
#[must_use]
pub fn reference(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' };
    let name = name.trim_start_matches(REFERENCE);
    let readable: String = name.chars().take(REFERENCE_BYTES_MAX).map(plain).collect();

    format!("{REFERENCE}{}", readable.trim_matches('-'))
}

/// Returns a package's license if it has an SPDX ID, or says more than the declared names.
pub(super) fn known(package: &Package) -> Option<License> {
    let is_concluded = !key(package).1.is_empty();
    of(package).filter(|license| {
        is_concluded || license.names().iter().any(|name| !name.starts_with(REFERENCE))
    })
}

/// Maps references for licenses that are not on the SPDX list to their original text.
#[derive(Debug, Default)]
pub(super) struct References(pub(super) BTreeMap<String, String>);

impl References {
    /// Combines all licenses of a package into one expression.
    pub(super) fn expression(&mut self, licenses: &[String]) -> String {
        match licenses {
            [] => NO_ASSERTION.to_owned(),
            [one] if one == NONE => NONE.to_owned(),
            [one] => self.term(one),
            many => {
                let mut terms: Vec<String> = Vec::with_capacity(many.len());
                for license in many {
                    let term = self.term(license);
                    if !terms.contains(&term) {
                        terms.push(term);
                    }
                }
                if let [one] = terms.as_slice() {
                    return one.clone();
                }
                let wrapped = terms.iter().map(|term| match term.contains(' ') {
                    true => format!("({term})"),
                    false => term.clone(),
                });
                wrapped.collect::<Vec<_>>().join(" AND ")
            }
        }
    }

    /// Returns a package's concluded license, and defines its references. Call this after all declared licenses are
    /// added, because they have the original names.
    pub(super) fn concluded(&mut self, package: &Package) -> String {
        // A declaration alone is no conclusion.
        let license = package.licensing.as_ref().and_then(|_| known(package));
        let Some(license) = license else { return NO_ASSERTION.to_owned() };

        for name in license.names().into_iter().filter(|name| name.starts_with(REFERENCE)) {
            self.0
                .entry(name.to_owned())
                .or_insert_with(|| name[REFERENCE.len()..].replace('-', " "));
        }
        license.to_string()
    }

    fn term(&mut self, license: &str) -> String {
        let expression = Some(Expression::parse(license)).filter(Expression::has_id);
        let written = expression.and_then(|it| it.write(&mut |name| Some(self.reference(name))));
        written.unwrap_or_else(|| self.reference(license))
    }

    fn reference(&mut self, license: &str) -> String {
        let mut reference = reference(license);
        let taken = self.0.get(&reference).is_some_and(|text| text != license);
        if taken || reference == "LicenseRef-" {
            let digest = kedge_artifact::digest::Digest::of(license.as_bytes());
            reference = format!("{reference}-{}", digest.short()).replace("--", "-");
        }
        self.0.insert(reference.clone(), license.to_owned());
        reference
    }
}

/// Returns the licenses in another tool's expression. If it is a single reference or a plain `AND`
/// list, references are replaced with their text.
pub(super) fn of_expression(text: &str, defined: &HashMap<String, String>) -> Vec<String> {
    let text = text.trim();
    if text.is_empty() || text.eq_ignore_ascii_case(NO_ASSERTION) {
        return Vec::new();
    }
    if text.eq_ignore_ascii_case(NONE) {
        return vec![NONE.to_owned()];
    }
    let flat = !text.contains(['(', ')']) && !text.contains(" OR ");
    if flat && text.contains("LicenseRef-") && !text.contains("DocumentRef-") {
        let named = |term: &str| defined.get(term).cloned().unwrap_or_else(|| term.to_owned());
        return text.split(" AND ").map(|term| named(term.trim())).collect();
    }
    vec![text.to_owned()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_ids_and_expressions() {
        assert_eq!(id("MIT"), Some("MIT"));
        assert_eq!(id("mit"), None);
        let mut references = References::default();
        let mut check = |licenses: &[&str], expect: &str| {
            let licenses: Vec<String> = licenses.iter().map(|l| (*l).to_owned()).collect();
            assert_eq!(references.expression(&licenses), expect);
        };
        check(&[], "NOASSERTION");
        check(&["NONE"], "NONE");
        check(&["MIT"], "MIT");
        check(&["MIT", "Expat"], "MIT");
        check(&["MIT OR Apache-2.0", "ISC"], "(MIT OR Apache-2.0) AND ISC");
        check(&["GPL-2+ with exception"], "LicenseRef-GPL-2--with-exception");
        check(&["a b", "a-b"], "LicenseRef-a-b AND LicenseRef-a-b-d44362d67d92");
        check(&["LicenseRef-x"], "LicenseRef-x");
        check(&["BSD"], "LicenseRef-BSD");
        check(&["GPL-3+ or Less, and X11"], "(GPL-3.0-or-later OR LicenseRef-Less) AND X11");
        check(&["Terms and Conditions"], "LicenseRef-Terms-and-Conditions");
    }

    #[test]
    fn unambiguous_texts_are_normalized() {
        let check = |text: &str, expect: Option<&str>| {
            assert_eq!(normal(text).as_deref(), expect, "{text}");
        };
        check("mit", Some("MIT"));
        check("Apache-2.0/MIT", Some("Apache-2.0 OR MIT"));
        check("(mit or isc) and Expat", Some("(MIT OR ISC) AND MIT"));
        check("GPL-2.0", Some("GPL-2.0-only"));
        check("GPL-2.0+", Some("GPL-2.0-or-later"));
        check("GPL-2+", Some("GPL-2.0-or-later"));
        check("LGPLv2+", Some("LGPL-2.0-or-later"));
        check("gpl-3.0-or-later", Some("GPL-3.0-or-later"));
        check("MPL-2.0+", Some("MPL-2.0+"));
        check(
            "GPL-2.0-only WITH classpath-exception-2.0",
            Some("GPL-2.0-only WITH Classpath-exception-2.0"),
        );
        check("Apache License 2.0", Some("Apache-2.0"));
        check("BSD", None);
        check("GPL", None);
        check("MIT AND", None);
        check(&"(".repeat(100_000), None);
        check("", None);
    }

    #[test]
    fn spellings_full_names_classifiers_and_urls() {
        for (text, expected) in [
            ("GPL-3+", "GPL-3.0-or-later"),
            ("GPL v2", "GPL-2.0-only"),
            ("GPL (>= 2)", "GPL-2.0-or-later"),
            ("GPL 2 or (at your option) any later version", "GPL-2.0-or-later"),
            ("GFDL-NIV-1.3+", "GFDL-1.3-no-invariants-or-later"),
            ("MIT + file LICENSE", "MIT"),
            ("Apache Software License - Version 2.0", "Apache-2.0"),
            ("Eclipse Public License - v 1.0", "EPL-1.0"),
            ("GNU Library General Public License v2.1 or later", "LGPL-2.1-or-later"),
            ("COMMON DEVELOPMENT AND DISTRIBUTION LICENSE (CDDL) Version 1.0", "CDDL-1.0"),
            ("GNU Affero General Public License v3 or later (AGPLv3+)", "AGPL-3.0-or-later"),
            ("License :: OSI Approved :: ISC License (ISCL)", "ISC"),
            ("http://www.apache.org/licenses/LICENSE-2.0.txt", "Apache-2.0"),
            ("https://www.gnu.org/licenses/old-licenses/lgpl-2.1.en.html", "LGPL-2.1-only"),
            ("https://opensource.org/licenses/mit-license.php", "MIT"),
            ("https://creativecommons.org/licenses/by-nc/4.0/legalcode", "CC-BY-NC-4.0"),
            ("https://www.eclipse.org/legal/epl-v20.html or MIT", "EPL-2.0 OR MIT"),
            ("MPL 2.0 or EPL 1.0", "MPL-2.0 OR EPL-1.0"),
            ("GPL-2 | GPL-3", "GPL-2.0-only OR GPL-3.0-only"),
            ("Expat or ISC, and GPL-3+", "(MIT OR ISC) AND GPL-3.0-or-later"),
            ("Apache License, Version 2.0, MIT", "Apache-2.0 AND MIT"),
            ("(GPLv2 or later) and zlib/libpng", "(GPL-2.0-or-later) AND Zlib"),
            (
                "GPL, Version 2, With Classpath Exception",
                "GPL-2.0-only WITH Classpath-exception-2.0",
            ),
            (
                "https://oss.oracle.com/licenses/CDDL+GPL-1.1",
                "CDDL-1.1 OR GPL-2.0-only WITH Classpath-exception-2.0",
            ),
            (
                "CDDL + GPLv2 with classpath exception",
                "CDDL-1.1 OR GPL-2.0-only WITH Classpath-exception-2.0",
            ),
            ("GPL2 w/ CPE", "GPL-2.0-only WITH Classpath-exception-2.0"),
            ("Apache-2.0 with LLVM exception", "Apache-2.0 WITH LLVM-exception"),
        ] {
            assert_eq!(normal(text).as_deref(), Some(expected), "{text}");
            assert!(spdx::Expression::parse(expected).is_ok(), "{expected}");
            assert_eq!(normal(expected).as_deref(), Some(expected));
        }
    }

    #[test]
    fn uncertain_names_are_not_mapped() {
        for text in [
            "BSD License",
            "Apache Software License",
            "GNU Lesser General Public License",
            "https://www.gnu.org/licenses/gpl.html",
            "https://example.com/licenses/MIT",
            "UNLICENSED",
            "Public Domain",
            "MIT (modified)",
            "MIT (GPL-3)",
            "MIT-like",
            "GPL (< 3)",
            "OPL-1+",
            "GPL-3+ with Bison exception",
            "LLVM-exception",
        ] {
            assert_eq!(normal(text), None, "{text}");
        }
        assert_eq!(with_ids("Artistic or GPL-1+"), "Artistic OR GPL-1.0-or-later");
        assert_eq!(with_ids("Terms and Conditions"), "Terms and Conditions");
    }

    #[test]
    fn deep_nesting_is_a_list_of_names() {
        let text = format!("{}MIT or GPL-3{}", "(".repeat(1000), ")".repeat(1000));
        let expression = Expression::parse(&text);
        let denied = expression.unavoidable(&|term| term.normalized == "GPL-3.0-only");
        assert_eq!(denied.iter().map(|term| term.text).collect::<Vec<_>>(), ["GPL-3"]);
    }

    #[test]
    fn foreign_expressions() {
        let defined = HashMap::from([("LicenseRef-a".to_owned(), "A!".to_owned())]);
        assert!(of_expression("NOASSERTION", &defined).is_empty());
        assert_eq!(of_expression("none", &defined), ["NONE"]);
        assert_eq!(of_expression("MIT AND LicenseRef-a", &defined), ["MIT", "A!"]);
        assert_eq!(of_expression("MIT OR LicenseRef-a", &defined), ["MIT OR LicenseRef-a"]);
    }
}
