//! Parses Alpine's list of vulnerabilities that do not affect it, regardless of NVD's data.
//!
//! Format: `main.yaml` and `community.yaml` in
//! <https://gitlab.alpinelinux.org/alpine/security/security-rejections>. The files use a subset of
//! YAML: package names, a list of IDs for each, and comments. The list applies to all releases.

use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record, text};
use kedge_artifact::advisory::{Advisory, Level};

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let bytes = json::read_all(input, limits::SMALL_DOCUMENT_BYTES, "document size in bytes")?;
    let document = String::from_utf8(bytes)
        .map_err(|_| ParseError::Format("rejection list is not valid UTF-8".into()))?;
    let scope = record::distro("alpine", "", "");
    let mut package: Option<&str> = None;
    for (line, number) in document.lines().zip(1usize..) {
        let content = line.split(" #").next().unwrap_or_default().trim_end();
        let word = content.trim_start();
        if word.is_empty() || word == "---" || word.starts_with('#') {
            continue;
        }
        let place = format!("line {number}");
        if let Some(id) = word.strip_prefix("- ") {
            let id = unquoted(id);
            match package {
                Some(package) if text::is_id(id) => {
                    let vulnerability = record::vulnerability(driver, id);
                    let affected = vec![record::unaffected(&scope, package, Level::Source)];
                    out.advisory(Advisory { vulnerability, affected });
                }
                Some(_) => out.skip("rejection_unusable", &place, "invalid vulnerability ID"),
                None => {
                    out.skip("rejection_unusable", &place, "vulnerability ID without a package")
                }
            }
            continue;
        }
        let name = word.strip_suffix(':').map(unquoted);
        package = name.filter(|name| content == word && text::is_word(name, limits::NAME_CHARS));
        if package.is_none() {
            out.skip("rejection_unusable", &place, "expected a package name or a vulnerability ID");
        }
    }
    Ok(())
}

fn unquoted(text: &str) -> &str {
    text.trim().trim_matches(['"', '\''])
}
