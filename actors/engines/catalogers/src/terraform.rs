//! Locked Terraform and OpenTofu providers from `.terraform.lock.hcl`.
//!
//! Format: developer.hashicorp.com "Dependency lock file". The HCL is machine-written, with one
//! block per provider and one attribute per line.

use super::listing::Listing;
use super::places::is_named;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "terraform",
    about: "locked Terraform providers: .terraform.lock.hcl",
    reads: Reads::Declared,
    version: 1,
    endings: &[".terraform.lock.hcl"],
    wants,
    catalog,
};

/// The registry implied by a purl without `repository_url`.
const DEFAULT_REGISTRY: &str = "registry.terraform.io";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let locked = is_named(path, ".terraform.lock.hcl");
    if locked { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, "terraform_lock_malformed");
    // Provider address and version of the current block.
    let mut open: Option<(&str, &str)> = None;
    for line in content.lines().map(str::trim) {
        if let Some(rest) = line.strip_prefix("provider ") {
            open.take().into_iter().for_each(|block| close(block, &mut list));
            open = Some((literal(rest), ""));
        } else if line == "}" {
            open.take().into_iter().for_each(|block| close(block, &mut list));
        } else if let Some((key, value)) = line.split_once('=')
            && key.trim() == "version"
            && let Some((_, version)) = &mut open
        {
            *version = literal(value);
        }
    }
    open.into_iter().for_each(|block| close(block, &mut list));
    list.finish()
}

fn close((address, version): (&str, &str), list: &mut Listing) {
    list.add(provider(address, version));
}

/// The text between the first two quotes.
fn literal(text: &str) -> &str {
    text.split('"').nth(1).unwrap_or("")
}

/// Parses `host/namespace/name`. Providers in the default registry are named without the host, as
/// users write them.
fn provider(address: &str, version: &str) -> Option<Package> {
    let (host, path) = address.split_once('/')?;
    let (namespace, bare) = path.split_once('/')?;
    if host.is_empty() || namespace.is_empty() || bare.contains('/') {
        return None;
    }
    let (name, repository) = match host == DEFAULT_REGISTRY {
        true => (path, String::new()),
        false => (address, format!("https://{host}")),
    };
    let purl = build(&PurlParts {
        kind: PackageKind::Terraform.purl_type(),
        namespace,
        name: bare,
        version,
        qualifiers: &[("repository_url", &repository)],
        subpath: "",
    });
    blank::of_purl(PackageKind::Terraform, name, version, purl)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("infra/.terraform.lock.hcl", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "infra/.terraform.lock.hcl", bytes: text.as_bytes() })
    }

    #[test]
    fn lock_file() {
        let found = read(include_str!("../testdata/terraform/.terraform.lock.hcl"));
        let seen: Vec<_> =
            found.packages.iter().map(|p| (p.name.as_str(), p.purl.as_str())).collect();
        assert_eq!(
            seen,
            [
                ("hashicorp/aws", "pkg:terraform/hashicorp/aws@4.67.0"),
                (
                    "registry.opentofu.org/hashicorp/random",
                    "pkg:terraform/hashicorp/random@3.5.1?repository_url=https:%2F%2Fregistry.opentofu.org"
                ),
            ]
        );
        assert_eq!(found.problems, []);
        assert_eq!(read("# nothing is locked\n"), CatalogResult::default());
    }

    #[test]
    fn malformed_lock_files_are_reported() {
        for text in [
            "provider \"registry.terraform.io/hashicorp/aws\" {\n}\n",
            "provider \"aws\" {\n  version = \"1\"\n}\n",
            "provider \"h/a/b/c\" {\n  version = \"1\"\n}\n",
            "provider \"registry.terraform.io/hashicorp/aws",
            "provider \u{0}",
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, "terraform_lock_malformed", "{text:?}");
        }
    }
}
