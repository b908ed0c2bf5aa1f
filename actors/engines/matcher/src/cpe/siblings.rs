//! Known false positives where NVD names a whole project but only one component is vulnerable.
//!
//! The list is deliberately short: each entry comes from an investigated report.

use kedge_artifact::package::{Package, PackageKind};

/// Products, and the name under which descriptions mention a program that their library does not contain.
const PROGRAMS: [(&str, &str); 2] =
    [("sqlite:sqlite", "command-line shell"), ("uclouvain:openjpeg", "OpenJPIP server")];

/// Returns the program that a description is about, if the package is only the product's library.
pub(crate) fn absent_program(
    product: &str,
    package: &Package,
    description: &str,
) -> Option<&'static str> {
    let mut files = package.locations.iter().filter_map(|it| it.path.rsplit('/').next()).peekable();
    let is_library_file = package.kind == PackageKind::Binary
        && files.peek().is_some()
        && files.all(|name| name.starts_with("lib"));
    let is_library =
        is_library_file || package.kind == PackageKind::Conda && package.name.starts_with("lib");

    let (_, program) = PROGRAMS.iter().find(|(known, _)| *known == product)?;
    (is_library && description.contains(program)).then_some(program)
}

/// Packages of a product that a vulnerability does not affect.
struct Sibling {
    product: &'static str,
    /// Vulnerability IDs; empty means all vulnerabilities of the product.
    ids: &'static [&'static str],
    packages: Packages,
    why: &'static str,
}

enum Packages {
    /// Packages whose name contains this string.
    With(&'static str),
    /// Packages whose name does not contain this string.
    Without(&'static str),
}

const SIBLINGS: &[Sibling] = &[
    Sibling {
        product: "zlib:zlib",
        ids: &["CVE-2023-45853"],
        packages: Packages::Without("minizip"),
        why: "the vulnerability is in MiniZip, which is not part of the zlib library",
    },
    Sibling {
        product: "apache:log4j",
        ids: &[],
        packages: Packages::With("log4j-api"),
        why: "log4j-api does not contain the code of log4j-core",
    },
    Sibling {
        product: "google:protobuf",
        ids: &["CVE-2015-5237", "CVE-2021-22570"],
        packages: Packages::With("golang"),
        why: "the vulnerability is in the C++ code, which the Go library does not contain",
    },
];

/// Returns the reason why a match on `product` does not apply to `package`, if any.
pub(crate) fn sibling(product: &str, package: &str, ids: &[String]) -> Option<&'static str> {
    let package = package.to_lowercase();
    let fits = |row: &&Sibling| {
        let named = match row.packages {
            Packages::With(part) => package.contains(part),
            Packages::Without(part) => !package.contains(part),
        };
        let about = row.ids.is_empty() || ids.iter().any(|id| row.ids.contains(&id.as_str()));
        row.product == product && named && about
    };
    SIBLINGS.iter().find(fits).map(|row| row.why)
}
