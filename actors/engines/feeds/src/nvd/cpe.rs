//! Parses CPE 2.3 formatted strings (NISTIR 7695, section 6.2).

/// One field of a CPE name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Field {
    /// `*`: any value.
    Any,
    /// `-`: not applicable to this product.
    None,
    /// An unescaped, lowercase value.
    Text(String),
}

impl Field {
    /// Reads a field without escapes.
    fn of_plain(text: &str) -> Self {
        match text {
            "*" => Self::Any,
            "-" => Self::None,
            _ => Self::Text(text.to_ascii_lowercase()),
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
pub(super) struct Cpe {
    /// `a` for applications, `o` for operating systems and firmware, `h` for hardware.
    pub(super) part: String,
    pub(super) vendor: String,
    pub(super) product: String,
    pub(super) version: Field,
    pub(super) update: Field,
    pub(super) target_software: Field,
}

/// Number of fields after `cpe:2.3:`.
const FIELDS: usize = 11;

impl Cpe {
    /// Parses a CPE name. Returns `None` if it is invalid or has no product.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let fields = fields(name.strip_prefix("cpe:2.3:")?);
        if fields.len() != FIELDS {
            return None;
        }
        let text = |index: usize| match fields[index].text() {
            "" => None,
            some => Some(some.to_owned()),
        };
        Some(Self {
            part: text(0)?,
            vendor: text(1)?,
            product: text(2)?,
            version: fields[3].clone(),
            update: fields[4].clone(),
            target_software: fields[8].clone(),
        })
    }

    /// Returns `vendor:product`, the package name in
    /// [`Scope::Cpe`](kedge_artifact::advisory::Scope::Cpe).
    pub(super) fn package(&self) -> String {
        format!("{}:{}", self.vendor, self.product)
    }

    /// Returns `part:vendor:product:version`, the format of `Qualifiers::platforms`.
    pub(super) fn platform(&self) -> String {
        format!("{}:{}:{}:{}", self.part, self.vendor, self.product, self.version.written())
    }

    /// Returns the CPE's exact version, including its update. A Java update is joined with an
    /// underscore (`1.8.0` with `update202` is `1.8.0_202`), and other updates with a hyphen
    /// (`3.11.0-alpha1`).
    pub(super) fn exact_version(&self) -> Option<String> {
        let Field::Text(version) = &self.version else { return None };
        let Field::Text(update) = &self.update else { return Some(version.clone()) };
        let number = update.strip_prefix("update").map(|rest| rest.trim_start_matches(['_', ' ']));
        let java = matches!(self.product.as_str(), "jdk" | "jre" | "openjdk" | "java_se");
        Some(match number {
            Some(number) if java && number.starts_with(|c: char| c.is_ascii_digit()) => {
                format!("{version}_{number}")
            }
            Some(_) | None => format!("{version}-{update}"),
        })
    }
}

/// Splits at colons that are not escaped.
fn fields(text: &str) -> Vec<Field> {
    let mut fields = Vec::with_capacity(FIELDS);
    if text.is_ascii() && !text.contains('\\') {
        fields.extend(text.split(':').map(Field::of_plain));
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
                fields.push(if quoted {
                    Field::Text(field.clone())
                } else {
                    Field::of_plain(&field)
                });
                field.clear();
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
            let cpe = Cpe::parse(&format!("cpe:2.3:a:{name}:*:*:*:*:*:*")).unwrap();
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
