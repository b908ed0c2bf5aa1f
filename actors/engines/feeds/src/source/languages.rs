//! Feeds for language ecosystems.

use super::{
    ALPINE_RATINGS, Document, Documents, Format, GO_ADVISORIES, Paging, Source, Updates, archive,
};
use crate::ghsa::ruby;

pub(super) const OSV_BASE: &str = "https://osv-vulnerabilities.storage.googleapis.com";

/// Defines an osv.dev ecosystem, which has its own directory in the bucket.
const fn ecosystem(
    path: &'static str,
    ecosystem: Option<&'static str>,
    folder: &'static str,
) -> Document {
    let folder = Some(folder);
    Document { path, ecosystem, directory: folder, updates: Updates::ModifiedIds }
}

const OSV_DOCUMENTS: &[Document] = &[
    ecosystem("PyPI/all.zip", Some("pypi"), "PyPI"),
    ecosystem("npm/all.zip", Some("npm"), "npm"),
    ecosystem("Maven/all.zip", Some("maven"), "Maven"),
    ecosystem("crates.io/all.zip", Some("crates.io"), "crates.io"),
    ecosystem("RubyGems/all.zip", Some("rubygems"), "RubyGems"),
    ecosystem("NuGet/all.zip", Some("nuget"), "NuGet"),
    ecosystem("Packagist/all.zip", Some("packagist"), "Packagist"),
    // Drupal modules are Composer packages in a separate registry. Upstream includes their records
    // in the archive above; older mirrors have this archive.
    ecosystem(
        "Packagist%3Ahttps%3A%2F%2Fpackages.drupal.org%2F8/all.zip",
        None,
        "Packagist%3Ahttps%3A%2F%2Fpackages.drupal.org%2F8",
    ),
    ecosystem("Hex/all.zip", Some("hex"), "Hex"),
    ecosystem("Pub/all.zip", Some("pub"), "Pub"),
    ecosystem("SwiftURL/all.zip", Some("swifturl"), "SwiftURL"),
    ecosystem("CRAN/all.zip", Some("cran"), "CRAN"),
    ecosystem("Hackage/all.zip", Some("hackage"), "Hackage"),
    ecosystem("Julia/all.zip", Some("julia"), "Julia"),
    ecosystem("ConanCenter/all.zip", Some("conancenter"), "ConanCenter"),
    ecosystem("opam/all.zip", Some("opam"), "opam"),
    ecosystem("GitHub%20Actions/all.zip", Some("github actions"), "GitHub Actions"),
    // CPython itself. Its records name commits. osv.dev adds the affected releases, and stores
    // these records together with the records of all other Git repositories. Older mirrors have a
    // separate archive.
    Document {
        updates: Updates::ByPrefix { folder: "GIT", prefix: "PSF-" },
        ..ecosystem("PSF/all.zip", None, "PSF")
    },
    // Searchable by ID only. These records describe crashes of fuzz targets, sometimes in the
    // target itself, and their versions are arbitrary repository tags.
    ecosystem("OSS-Fuzz/all.zip", None, "OSS-Fuzz"),
    // These two supplement `govulndb` and `alpine`, and cover no scope by themselves.
    ecosystem(GO_ADVISORIES, None, "Go"),
    ecosystem(ALPINE_RATINGS, None, "Alpine"),
];

pub(super) const OSV: Source = Source {
    name: "osv",
    description: "language packages (PyPI, npm, Maven, crates.io, RubyGems, NuGet, ...) from osv.dev",
    license: "CC-BY-4.0",
    attribution: "OSV.dev and its sources: GitHub Advisory Database, PyPA, RustSec and others",
    is_redistributable: true,
    base_url: OSV_BASE,
    documents: Documents::Listed(OSV_DOCUMENTS),
    format: Format::Osv,
    interval_minutes: 360,
    document_bytes_max: 4 << 30,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const GOVULNDB: Source = Source {
    name: "govulndb",
    description: "Go modules, standard library and toolchain, with symbols",
    license: "CC-BY-4.0",
    attribution: "Go vulnerability database",
    is_redistributable: true,
    base_url: "https://vuln.go.dev",
    documents: Documents::Listed(&[archive("vulndb.zip", Some("go"), Some("ID"))]),
    format: Format::Osv,
    interval_minutes: 360,
    document_bytes_max: 512 << 20,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const BITNAMI: Source = Source {
    name: "bitnami",
    description: "applications in Bitnami images",
    license: "Apache-2.0",
    attribution: "Bitnami vulnerability database, Broadcom Inc.",
    is_redistributable: true,
    base_url: "https://github.com/bitnami/vulndb",
    documents: Documents::Listed(&[archive(
        "archive/refs/heads/main.tar.gz",
        Some("bitnami"),
        Some("data"),
    )]),
    format: Format::Osv,
    interval_minutes: 720,
    document_bytes_max: 1 << 30,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const GHSA: Source = Source {
    name: "ghsa",
    description: "advisories directly from GitHub, minutes after publication; disabled until a token is \
        configured",
    license: "CC-BY-4.0",
    attribution: "GitHub Advisory Database",
    is_redistributable: true,
    base_url: "https://api.github.com",
    documents: Documents::Pages(Paging::GitHub { path: "graphql", query: crate::ghsa::QUERY }),
    format: Format::GitHub,
    interval_minutes: 60,
    document_bytes_max: 4 << 30,
    keeps_retired: false,
    default_enabled: false,
};

pub(super) const WORDFENCE: Source = Source {
    name: "wordfence",
    description: "WordPress core, plugins and themes; disabled until a (free) token is configured",
    license: "LicenseRef-Wordfence-Intelligence",
    attribution: "Wordfence Intelligence, Copyright Defiant Inc.; CVE records Copyright The MITRE \
                  Corporation",
    is_redistributable: true,
    base_url: "https://www.wordfence.com",
    documents: Documents::Listed(&[archive(
        "api/intelligence/v3/vulnerabilities/production",
        Some("wordpress"),
        None,
    )]),
    format: Format::Wordfence,
    interval_minutes: 1440,
    document_bytes_max: crate::limits::STREAM_DOCUMENT_BYTES,
    keeps_retired: false,
    default_enabled: false,
};

pub(super) const RUBY: Source = Source {
    name: "ruby",
    description: "the Ruby interpreter, from its own repository",
    license: "NOASSERTION",
    attribution: "The Ruby project",
    is_redistributable: true,
    base_url: "https://api.github.com",
    documents: Documents::Listed(&[archive(ruby::DOCUMENT, Some(ruby::NAME), None)]),
    format: Format::Ruby,
    interval_minutes: 360,
    document_bytes_max: crate::limits::SMALL_DOCUMENT_BYTES,
    keeps_retired: false,
    default_enabled: true,
};
