//! Parses CPE 2.3 formatted strings (NISTIR 7695, section 6.2).

use crate::text::all_bytes;
use kedge_products::catalog;
use std::borrow::Cow;

/// One field of a CPE name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Field<'a> {
    /// `*`: any value.
    Any,
    /// `-`: not applicable to this product.
    None,
    /// An unescaped, lowercase value.
    Text(Cow<'a, str>),
}

impl<'a> Field<'a> {
    /// Reads a lowercase field without escapes.
    fn of_plain(text: Cow<'a, str>) -> Self {
        match &*text {
            "*" => Self::Any,
            "-" => Self::None,
            _ => Self::Text(text),
        }
    }

    /// Returns the value, or an empty string for `Any` and `None`.
    pub(super) fn text(&self) -> &str {
        match self {
            Self::Any | Self::None => "",
            Self::Text(text) => text,
        }
    }

    /// Returns the field as it appears in a CPE name, unescaped.
    fn written(&self) -> &str {
        match self {
            Self::Any => "*",
            Self::None => "-",
            Self::Text(text) => text,
        }
    }
}

/// The CPE fields that matching needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Cpe<'a> {
    /// `a` for applications, `o` for operating systems and firmware, `h` for hardware.
    pub(super) part: Cow<'a, str>,
    pub(super) vendor: Cow<'a, str>,
    pub(super) product: Cow<'a, str>,
    pub(super) version: Field<'a>,
    pub(super) update: Field<'a>,
    pub(super) edition: Field<'a>,
    pub(super) target_software: Field<'a>,
}

/// Number of fields after `cpe:2.3:`.
const FIELDS: usize = 11;

impl<'a> Cpe<'a> {
    /// Parses a CPE name. Returns `None` if it is invalid or has no product.
    pub(super) fn parse(name: &'a str) -> Option<Self> {
        let fields = fields(name.strip_prefix("cpe:2.3:")?);
        if fields.len() != FIELDS {
            return None;
        }
        let text = |index: usize| match &fields[index] {
            Field::Text(text) if !text.is_empty() => Some(text.clone()),
            Field::Text(_) | Field::Any | Field::None => None,
        };
        Some(Self {
            part: text(0)?,
            vendor: text(1)?,
            product: text(2)?,
            version: fields[3].clone(),
            update: fields[4].clone(),
            edition: fields[7].clone(),
            target_software: fields[8].clone(),
        })
    }

    /// Returns `vendor:product`, the package name in
    /// [`Scope::Cpe`](kedge_artifact::advisory::Scope::Cpe). A cataloged edition has its own name.
    pub(super) fn package(&self) -> String {
        let package = [&*self.vendor, &self.product].join(":");
        if self.edition.text() != "enterprise" {
            return package;
        }

        let edition = catalog().by_cpe(&package).and_then(|product| product.enterprise.as_ref());
        edition.map_or(package, |edition| edition.cpe.clone())
    }

    /// Returns `part:vendor:product:version`, the format of `Qualifiers::platforms`.
    pub(super) fn platform(&self) -> String {
        [&*self.part, &self.vendor, &self.product, self.version.written()].join(":")
    }

    /// Returns the CPE's exact version, including its update. A Java update is joined with an
    /// underscore (`1.8.0` with `update202` is `1.8.0_202`), and other updates with a hyphen
    /// (`3.11.0-alpha1`).
    pub(super) fn exact_version(&self) -> Option<String> {
        let Field::Text(version) = &self.version else { return None };
        let Field::Text(update) = &self.update else { return Some(version.to_string()) };
        let number = update.strip_prefix("update").map(|rest| rest.trim_start_matches(['_', ' ']));
        let java = matches!(&*self.product, "jdk" | "jre" | "openjdk" | "java_se");
        Some(match number {
            Some(number) if java && number.starts_with(|c: char| c.is_ascii_digit()) => {
                format!("{version}_{number}")
            }
            Some(_) | None => format!("{version}-{update}"),
        })
    }
}

/// Splits at colons that are not escaped.
fn fields(text: &str) -> Vec<Field<'_>> {
    let mut fields = Vec::with_capacity(FIELDS);
    if all_bytes(text, |byte| byte.is_ascii() && byte != b'\\' && !byte.is_ascii_uppercase()) {
        fields.extend(text.split([':']).map(|field| Field::of_plain(field.into())));
        return fields;
    }

    let mut field = String::new();
    let mut escaped = false;
    let mut quoted = false;
    for c in text.chars().chain([':']) {
        match c {
            _ if escaped => {
                field.extend(c.to_lowercase());
                escaped = false;
            }
            '\\' => {
                escaped = true;
                quoted = true;
            }
            ':' => {
                let value = std::mem::take(&mut field).into();
                fields.push(if quoted { Field::Text(value) } else { Field::of_plain(value) });
                quoted = false;
            }
            _ => field.extend(c.to_lowercase()),
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_and_unescapes_names() {
        let name = r"cpe:2.3:a:Soap\:\:lite_project:soap\:\:lite:1.0\-2:*:*:*:*:perl:*:*";
        let cpe = Cpe::parse(name).unwrap();
        assert_eq!(cpe.package(), "soap::lite_project:soap::lite");
        assert_eq!(cpe.version, Field::Text("1.0-2".into()));
        assert_eq!(cpe.target_software.text(), "perl");
        let cpe = Cpe::parse("cpe:2.3:o:debian:debian_linux:-:*:*:*:*:*:*:*").unwrap();
        assert_eq!(cpe.platform(), "o:debian:debian_linux:-");
        assert_eq!((cpe.version.clone(), cpe.exact_version()), (Field::None, None));
        for bad in [
            "",
            "cpe:/a:x:y:1",
            "cpe:2.3:a:x",
            r"cpe:2.3:a:x:y:1:*:*:*:*:*:*:\",
            "cpe:2.3:a:*:y:1:*:*:*:*:*:*:*",
            "cpe:2.3:a:x:-:1:*:*:*:*:*:*:*",
            "cpe:2.3:a:x:y:1:*:*:*:*:*:*:*:*",
        ] {
            assert_eq!(Cpe::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn updates_are_part_of_the_version() {
        let check = |name: &str, expect: &str| {
            let name = format!("cpe:2.3:a:{name}:*:*:*:*:*:*");
            let cpe = Cpe::parse(&name).unwrap();
            assert_eq!(cpe.exact_version().as_deref(), Some(expect), "{name}");
        };
        check("oracle:jdk:1.8.0:update202", "1.8.0_202");
        check("oracle:jre:1.8.0:update_202", "1.8.0_202");
        check("python:python:3.11.0:alpha1", "3.11.0-alpha1");
        check("ntp:ntp:4.2.8:p1", "4.2.8-p1");
        check("x:y:1.0:*", "1.0");
        check("x:y:1.0:-", "1.0");
    }
}
