//! Normalizes package names per ecosystem, both when a dataset is written and on lookup.

use kedge_artifact::advisory::Scope;
use std::borrow::Cow;

/// Returns the package name as the dataset indexes it. PyPI names follow PEP 503 (lowercase, with
/// runs of `-`, `_` and `.` replaced by one `-`). NuGet, Packagist, Hex, Pub, GitHub Actions and
/// WordPress names are lowercased. Swift URLs lose their scheme and `.git` suffix. Names in other
/// ecosystems and in all distributions are unchanged.
#[must_use]
pub fn normalize_package(scope: &Scope, name: &str) -> String {
    normalized(scope, name).into_owned()
}

/// Like [`normalize_package`], but borrows a name that is already normalized, as most are.
pub(crate) fn normalized<'a>(scope: &Scope, name: &'a str) -> Cow<'a, str> {
    let Scope::Ecosystem { name: ecosystem } = scope else { return name.into() };
    match ecosystem.as_str() {
        "pypi" if !is_pep503(name) => pep503(name).into(),
        "nuget" | "packagist" | "hex" | "pub" | "github actions" | "wordpress" => lower(name),
        "swifturl" => kedge_artifact::purl::repository_name(name).into(),
        _ => name.into(),
    }
}

fn lower(name: &str) -> Cow<'_, str> {
    match name.bytes().all(|byte| byte.is_ascii() && !byte.is_ascii_uppercase()) {
        true => name.into(),
        false => name.to_lowercase().into(),
    }
}

fn is_pep503(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    name.bytes().all(plain) && !name.contains("--")
}

fn pep503(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    let mut separator = false;
    for c in name.chars() {
        if matches!(c, '-' | '_' | '.') {
            separator = true;
            continue;
        }
        if separator {
            out.push('-');
            separator = false;
        }
        out.extend(c.to_lowercase());
    }
    if separator {
        out.push('-');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_spelling_per_ecosystem() {
        let check = |ecosystem: &str, name: &str, expect: &str| {
            let scope = Scope::Ecosystem { name: ecosystem.into() };
            assert_eq!(normalize_package(&scope, name), expect, "{ecosystem} {name}");
        };
        check("pypi", "Zope.Interface__X", "zope-interface-x");
        check("npm", "@Scope/Name", "@Scope/Name");
        check("nuget", "Newtonsoft.Json", "newtonsoft.json");
        check("packagist", "Symfony/Http-Kernel", "symfony/http-kernel");
        check("swifturl", "https://github.com/Apple/swift-nio.git", "github.com/apple/swift-nio");
        check("maven", "Org:Art", "Org:Art");
        check("pypi", "a--b", "a-b");
        check("nuget", "Ünder", "ünder");
    }
}
