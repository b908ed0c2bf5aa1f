//! Installed Erlang/OTP applications: `ebin/*.app`.
//!
//! Format: Erlang/OTP "Application Resource File" (`{application, Name, [{vsn, "1.0"}, …]}.`).
//! Elixir and Erlang releases have one such file per application. The file does not record whether
//! an application came from hex.pm, so all applications get the purl type `otp`, following
//! purl-spec.

use super::listing::{Listing, malformed};
use super::places::components;
use super::terms::{Dialect, Term, terms};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::PackageKind;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "otp",
    about: "installed Erlang/OTP applications: ebin/*.app",
    reads: Reads::Installed,
    version: 1,
    endings: &[".app"],
    wants,
    catalog,
};

const MALFORMED: &str = "otp_application_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let resource = path.ends_with(".app") && components(path).nth(1) == Some("ebin");
    if resource { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let terms = match terms(&content, Dialect::Erlang) {
        Ok(terms) => terms,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    let Some([head, name, keys]) = terms.first().map(Term::tuple) else {
        return malformed(file.path, MALFORMED, "not an application resource file");
    };
    if head.text() != Some("application") {
        return malformed(file.path, MALFORMED, "not an application resource file");
    }
    let mut list = Listing::new(file.path, MALFORMED);
    // purl-spec requires a lowercase name. Application names are normally lowercase already.
    let name = name.text().unwrap_or("").to_ascii_lowercase();
    let version = keys.value("vsn").and_then(Term::text).unwrap_or("");
    if let Some(from) = list.add(blank::installed_with_purl(PackageKind::Otp, &name, version, &[]))
    {
        for key in ["applications", "included_applications", "optional_applications"] {
            for need in keys.value(key).map_or(&[][..], Term::list) {
                list.need_named(from, &need.text().unwrap_or("").to_ascii_lowercase(), "");
            }
        }
    }
    list.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        let path = "usr/lib/erlang/lib/ssl-10.9/ebin/ssl.app";
        assert_ne!(wants(path, 0o644, 1), Want::No);
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn application() {
        let found = read(include_str!("../testdata/otp/ssl.app"));
        assert_eq!(found.packages[0].purl, "pkg:otp/ssl@10.9");
        assert_eq!(found.packages[0].kind, PackageKind::Otp);
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["crypto", "public_key", "kernel", "stdlib"]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn invalid_resource_files() {
        for text in [
            "",
            "{application, ssl}.",
            "{release, ssl, []}.",
            "{application, ssl, [{vsn, git}",
            "{application, 7, [{vsn, \"1\"}]}.",
            "\u{0}",
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        assert_eq!(read("{application, ssl, [{vsn, \"\"}]}.").packages[0].version, "");
        assert_eq!(wants("src/ssl.app.src", 0, 1), Want::No);
        assert_eq!(wants("Applications/Safari.app", 0, 1), Want::No);
    }
}
