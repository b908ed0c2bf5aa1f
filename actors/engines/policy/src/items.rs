//! Splits list-valued parameters.
//!
//! The contract uses commas. Users also paste lists from emails and spreadsheets, separated by
//! newlines, spaces or semicolons, so each of these is a separator wherever it cannot be part of an
//! element. [`Items::flaw`] reports elements that still cannot match.

/// The kind of element in a list, which determines the separators.
///
/// - `Ids`, `Numbers` and `Words`: comma, newline, semicolon and whitespace.
/// - `Names`: the same, but a name with spaces is also kept whole.
/// - `Texts`: comma, newline and semicolon.
/// - `Lines`: comma and newline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Items {
    /// Vulnerability IDs.
    Ids,
    /// Numbers with an optional unit.
    Numbers,
    /// Names and patterns that never contain spaces, such as Git branches.
    Words,
    /// Names of users, shells, packages, directories, distributions or problems. A few contain
    /// spaces, such as `NT AUTHORITY\SYSTEM`.
    Names,
    /// Licenses, such as `GPL 2`.
    Texts,
    /// Arguments of a Dockerfile instruction, such as `apt-get update; make`.
    Lines,
}

impl Items {
    pub(crate) fn split(self, text: &str) -> Vec<&str> {
        let is_line = |c| matches!(c, ',' | '\n' | '\r');
        let is_part = |c| matches!(c, ',' | '\n' | '\r' | ';');
        match self {
            Self::Ids | Self::Numbers | Self::Words => parts(text, is_separator),
            Self::Names => {
                let names = parts(text, is_part);
                let with_blanks = names.iter().copied().filter(|name| name.contains(is_separator));
                let inner = with_blanks.flat_map(|name| parts(name, is_separator));
                names.iter().copied().chain(inner).collect()
            }
            Self::Texts => parts(text, is_part),
            Self::Lines => parts(text, is_line),
        }
    }

    /// Returns the reason why an element can never match, if any.
    pub(crate) fn flaw(self, text: &str) -> Option<String> {
        match self {
            Self::Ids => {
                let bad = self.split(text).into_iter().find(|item| !is_vulnerability_id(item))?;
                let bad: String = bad.chars().take(80).collect();
                Some(format!("'{bad}' is not a vulnerability ID such as CVE-2021-44228"))
            }
            Self::Numbers | Self::Words | Self::Names | Self::Texts | Self::Lines => None,
        }
    }
}

fn parts(text: &str, separates: impl Fn(char) -> bool) -> Vec<&str> {
    text.split(separates).map(str::trim).filter(|part| !part.is_empty()).collect()
}

pub(crate) fn is_separator(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | ';')
}

/// Returns the reason why `text` cannot be a single name or version, such as a package, registry or
/// tag.
pub(crate) fn flaw_of_name(text: &str) -> Option<String> {
    let found = text.chars().find(|c| is_separator(*c))?;
    let found = match found {
        ',' => "a comma",
        ';' => "a semicolon",
        _ => "whitespace",
    };
    Some(format!(
        "contains {found}, but only one value is allowed; use a separate entry for each value"
    ))
}

/// Returns true if `text` has the form of a vulnerability ID, such as `CVE-2021-44228` or
/// `openSUSE-SU-2021:1234-1`. Rejects the dashes that email clients substitute for hyphens.
pub(crate) fn is_vulnerability_id(text: &str) -> bool {
    let is_inner = |b: u8| b.is_ascii_alphanumeric() || b"-_.:+/".contains(&b);
    let ends = [text.bytes().next(), text.bytes().next_back()];
    text.contains('-')
        && text.bytes().all(is_inner)
        && ends.iter().all(|end| end.is_some_and(|b| b.is_ascii_alphanumeric()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separators_depend_on_the_element_kind() {
        let text = "GPL 2, a;b\r\nc  d";
        for (items, expect) in [
            (Items::Ids, &["GPL", "2", "a", "b", "c", "d"][..]),
            (Items::Numbers, &["GPL", "2", "a", "b", "c", "d"]),
            (Items::Names, &["GPL 2", "a", "b", "c  d", "GPL", "2", "c", "d"]),
            (Items::Texts, &["GPL 2", "a", "b", "c  d"]),
            (Items::Lines, &["GPL 2", "a;b", "c  d"]),
        ] {
            assert_eq!(items.split(text), expect, "{items:?}");
            assert!(items.split(" ,;\n").iter().all(|item| *item == ";"), "{items:?}");
            assert_eq!(items.split("x,y , z"), ["x", "y", "z"], "{items:?}: the contract's way");
        }
    }

    #[test]
    fn ids_from_all_feeds_are_accepted() {
        for id in [
            "CVE-2021-44228",
            "cve-2021-44228",
            "GHSA-jfh8-c2jp-5v3q",
            "openSUSE-SU-2021:1234-1",
            "RHSA-2021:1234",
            "ALAS2023-2024-500",
            "TEMP-0000000-0A1B2C",
            "GO-2022-0001",
            "MAL-2024-1",
        ] {
            assert!(is_vulnerability_id(id), "{id}");
            assert_eq!(Items::Ids.flaw(id), None);
        }
        for bad in
            ["CVE\u{2011}2021\u{2011}1", "\"CVE-2021-1\"", "CVE-2021-1.", "[CVE-1-1]", "-", "x"]
        {
            assert!(!is_vulnerability_id(bad), "{bad}");
            assert!(Items::Ids.flaw(&format!("CVE-2021-2 {bad}")).unwrap().contains(bad), "{bad}");
        }
    }
}
