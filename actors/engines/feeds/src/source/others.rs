//! Feeds that are not specific to a distribution: NVD, KEV, EPSS, end-of-life dates, registry
//! indexes and Sigstore's trusted root.

use super::{Documents, Format, Paging, Source, archive};
use crate::published::Registry;

pub(super) const KEV: Source = Source {
    name: "kev",
    description: "vulnerabilities known to be exploited",
    license: "CC0-1.0",
    attribution: "CISA",
    is_redistributable: true,
    base_url: "https://www.cisa.gov",
    documents: Documents::Listed(&[archive(
        "sites/default/files/feeds/known_exploited_vulnerabilities.json",
        None,
        None,
    )]),
    format: Format::Kev,
    interval_minutes: 360,
    document_bytes_max: crate::limits::SMALL_DOCUMENT_BYTES,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const EPSS: Source = Source {
    name: "epss",
    description: "probability of exploitation in the next 30 days",
    license: "NOASSERTION",
    attribution: "EPSS by FIRST.org",
    is_redistributable: true,
    base_url: "https://epss.empiricalsecurity.com",
    documents: Documents::Listed(&[archive("epss_scores-current.csv.gz", None, None)]),
    format: Format::Epss,
    interval_minutes: 1440,
    document_bytes_max: 256 << 20,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const NVD: Source = Source {
    name: "nvd",
    description: "all CVEs, with the affected products as CPEs",
    license: "LicenseRef-NVD-Public-Domain",
    attribution: "National Vulnerability Database, NIST; not endorsed or certified by the NVD",
    is_redistributable: true,
    base_url: "https://services.nvd.nist.gov",
    documents: Documents::Nvd(Paging::Nvd { path: "rest/json/cves/2.0" }),
    format: Format::Nvd,
    interval_minutes: 120,
    document_bytes_max: 8 << 30,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const NVD_OVERRIDES: Source = Source {
    name: "nvd-overrides",
    description: "affected products for CVEs that NVD has not analyzed or has matched too broadly",
    license: "CC0-1.0",
    attribution: "Anchore NVD data overrides",
    is_redistributable: true,
    base_url: "https://github.com/anchore/nvd-data-overrides",
    documents: Documents::Listed(&[archive("archive/refs/heads/main.tar.gz", None, Some("data"))]),
    format: Format::NvdOverrides,
    interval_minutes: 720,
    document_bytes_max: 1 << 30,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const EOL: Source = Source {
    name: "eol",
    description: "end-of-life dates of distributions and products",
    license: "MIT",
    attribution: "endoflife.date",
    is_redistributable: true,
    base_url: "https://endoflife.date",
    documents: Documents::Listed(&[archive("api/v1/products/full", None, None)]),
    format: Format::EndOfLife,
    interval_minutes: 1440,
    document_bytes_max: crate::limits::SMALL_DOCUMENT_BYTES,
    keeps_retired: false,
    default_enabled: true,
};

pub(super) const GEMS: Source = Source {
    name: "gems",
    description: "package names and versions on rubygems.org; disabled by default because only the \
        ruby_gems policy gate needs them",
    license: "NOASSERTION",
    attribution: "RubyGems.org",
    is_redistributable: true,
    base_url: "https://index.rubygems.org",
    documents: Documents::Listed(&[archive(
        "versions",
        Some(Registry::RubyGems.ecosystem()),
        None,
    )]),
    format: Format::Published(Registry::RubyGems),
    interval_minutes: 1440,
    document_bytes_max: crate::limits::PUBLISHED_BYTES,
    keeps_retired: false,
    default_enabled: false,
};

pub(super) const NPMS: Source = Source {
    name: "npms",
    description: "npm package names and versions for the npms policy gate; disabled by default because npm \
        publishes no such list, so you must set a base URL that serves one",
    license: "NOASSERTION",
    attribution: "npm",
    is_redistributable: true,
    base_url: "https://registry.npmjs.org",
    documents: Documents::Listed(&[archive("-/versions", Some(Registry::Npm.ecosystem()), None)]),
    format: Format::Published(Registry::Npm),
    interval_minutes: 1440,
    document_bytes_max: crate::limits::PUBLISHED_BYTES,
    keeps_retired: false,
    default_enabled: false,
};

pub(super) const SIGSTORE: Source = Source {
    name: crate::trusted_root::FEED,
    description: "Sigstore's public trusted root, for verifying signatures",
    license: "Apache-2.0",
    attribution: "The Sigstore Authors",
    is_redistributable: true,
    base_url: "https://tuf-repo-cdn.sigstore.dev",
    documents: Documents::Listed(&[archive("trusted_root.json", None, None)]),
    format: Format::TrustedRoot,
    interval_minutes: 1440,
    document_bytes_max: crate::limits::RECORD_BYTES,
    keeps_retired: false,
    default_enabled: true,
};
