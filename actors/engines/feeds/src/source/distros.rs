//! Feeds for Linux distributions.

use super::languages::OSV_BASE;
use super::{
    AMAZON_2027, AMAZON_EXTRAS, Dialect, Documents, Format, Paging, Repository, Source, archive,
};
use crate::limits::{SMALL_DOCUMENT_BYTES, STREAM_DOCUMENT_BYTES};

/// Defaults for distribution feeds.
const DISTRO: Source = Source {
    name: "",
    description: "",
    license: "NOASSERTION",
    attribution: "",
    is_redistributable: true,
    base_url: "",
    documents: Documents::Listed(&[]),
    format: Format::Secdb,
    interval_minutes: 720,
    document_bytes_max: SMALL_DOCUMENT_BYTES,
    keeps_retired: true,
    default_enabled: true,
};

pub(super) const ALPINE: Source = Source {
    name: "alpine",
    description: "Alpine Linux fixed and rejected issues per release",
    license: "CC-BY-SA-4.0",
    attribution: "Alpine Linux security team",
    is_redistributable: true,
    base_url: "https://secdb.alpinelinux.org",
    documents: Documents::AlpineReleases,
    format: Format::Secdb,
    interval_minutes: 360,
    document_bytes_max: SMALL_DOCUMENT_BYTES,
    keeps_retired: true,
    default_enabled: true,
};

pub(super) const DEBIAN: Source = Source {
    name: "debian",
    description: "Debian security tracker, all supported releases",
    license: "NOASSERTION",
    attribution: "Debian security team",
    is_redistributable: true,
    base_url: "https://security-tracker.debian.org",
    documents: Documents::Listed(&[archive("tracker/data/json", None, None)]),
    format: Format::DebianTracker,
    interval_minutes: 360,
    document_bytes_max: STREAM_DOCUMENT_BYTES,
    keeps_retired: true,
    default_enabled: true,
};

pub(super) const ALMA: Source = Source {
    name: "alma",
    description: "AlmaLinux errata",
    license: "MIT",
    attribution: "AlmaLinux OS Foundation",
    is_redistributable: true,
    base_url: "https://github.com/AlmaLinux/osv-database",
    documents: Documents::Listed(&[archive(
        "archive/refs/heads/master.tar.gz",
        None,
        Some("advisories"),
    )]),
    format: Format::Osv,
    interval_minutes: 720,
    document_bytes_max: 1 << 30,
    keeps_retired: true,
    default_enabled: true,
};

pub(super) const ROCKY: Source = Source {
    name: "rocky",
    description: "Rocky Linux errata, from osv.dev",
    license: "CC-BY-4.0",
    attribution: "Rocky Enterprise Software Foundation, through OSV.dev",
    is_redistributable: true,
    base_url: OSV_BASE,
    documents: Documents::Listed(&[archive("Rocky%20Linux/all.zip", None, Some("Rocky Linux"))]),
    format: Format::Osv,
    interval_minutes: 720,
    document_bytes_max: 1 << 30,
    keeps_retired: true,
    default_enabled: true,
};

pub(super) const ALPINE_REJECTIONS: Source = Source {
    name: "alpine-rejections",
    description: "vulnerabilities that do not affect Alpine packages, regardless of NVD data",
    attribution: "Alpine Linux security team",
    is_redistributable: true,
    base_url: "https://gitlab.alpinelinux.org/alpine/security/security-rejections/-/raw/master",
    documents: Documents::Listed(&[
        archive("main.yaml", None, None),
        archive("community.yaml", None, None),
    ]),
    format: Format::Rejections,
    keeps_retired: false,
    ..DISTRO
};

pub(super) const WOLFI: Source = Source {
    name: "wolfi",
    description: "Wolfi; disabled by default because its license prohibits commercial use and \
        modified redistribution",
    license: "CC-BY-NC-ND-4.0",
    attribution: "Chainguard",
    is_redistributable: false,
    base_url: "https://packages.wolfi.dev",
    documents: Documents::Listed(&[archive("os/security.json", None, None)]),
    document_bytes_max: 4 * STREAM_DOCUMENT_BYTES,
    keeps_retired: false,
    default_enabled: false,
    ..DISTRO
};

pub(super) const CHAINGUARD: Source = Source {
    name: "chainguard",
    description: "Chainguard OS; disabled by default because its license prohibits commercial use and \
        modified redistribution",
    base_url: "https://packages.cgr.dev",
    documents: Documents::Listed(&[archive("chainguard/security.json", None, None)]),
    ..WOLFI
};

pub(super) const MINIMOS: Source = Source {
    name: "minimos",
    description: "MinimOS; disabled by default because its publisher announced its shutdown",
    attribution: "Minimus",
    is_redistributable: true,
    base_url: "https://packages.mini.dev",
    documents: Documents::Listed(&[archive("advisories/secdb/security.json", None, None)]),
    default_enabled: false,
    ..DISTRO
};

pub(super) const SECUREOS: Source = Source {
    name: "secureos",
    description: "SecureOS",
    attribution: "SecureOS",
    is_redistributable: true,
    base_url: "https://security.secureos.io",
    documents: Documents::Pointer("v1/latest.json"),
    ..DISTRO
};

pub(super) const DEBIAN_ADVISORIES: Source = Source {
    name: "debian-advisories",
    description: "Debian advisories (DSA, DLA): fix dates, and releases that the tracker has dropped",
    attribution: "Debian security team",
    is_redistributable: true,
    base_url: "https://salsa.debian.org/security-tracker-team/security-tracker/raw/master/data",
    documents: Documents::Listed(&[
        archive("DSA/list", None, None),
        archive("DLA/list", None, None),
    ]),
    format: Format::DebianAdvisories,
    ..DISTRO
};

pub(super) const UBUNTU: Source = Source {
    name: "ubuntu",
    description: "Ubuntu and Ubuntu Pro, including vulnerabilities that will not be fixed",
    license: "CC-BY-SA-4.0",
    attribution: "Canonical",
    is_redistributable: true,
    base_url: "https://security-metadata.canonical.com",
    documents: Documents::Listed(&[
        archive(super::UBUNTU_RECORDS, None, Some("osv")),
        archive("vex/vex-all.tar.xz", None, Some("vex")),
    ]),
    format: Format::Ubuntu,
    document_bytes_max: 2 << 30,
    ..DISTRO
};

pub(super) const RHEL: Source = Source {
    name: "rhel",
    description: "Red Hat Enterprise Linux, its support streams, layered products and hardened images, including unfixed vulnerabilities",
    license: "CC-BY-4.0",
    attribution: "Red Hat",
    is_redistributable: true,
    base_url: "https://security.access.redhat.com/data/csaf/v2",
    // The newer `vex-feed/` does not list the packages of a fixed module.
    documents: Documents::CsafArchive(&["vex/", "vex-feed/"]),
    format: Format::RedHatVex,
    interval_minutes: 360,
    document_bytes_max: 4 << 30,
    ..DISTRO
};

pub(super) const ORACLE: Source = Source {
    name: "oracle",
    description: "Oracle Linux errata",
    attribution: "Oracle",
    is_redistributable: true,
    base_url: "https://linux.oracle.com/security/oval",
    documents: Documents::Listed(&[archive("com.oracle.elsa-all.xml.bz2", None, None)]),
    format: Format::Oval(Dialect::Oracle),
    document_bytes_max: 1 << 30,
    ..DISTRO
};

pub(super) const SLES: Source = Source {
    name: "sles",
    description: "SUSE Linux Enterprise Server and Micro, including LTSS and unfixed vulnerabilities",
    license: "CC-BY-4.0",
    attribution: "SUSE",
    is_redistributable: true,
    base_url: "https://ftp.suse.com/pub/projects/security/oval",
    documents: Documents::Listed(&[
        archive("suse.linux.enterprise.server.11.xml.bz2", None, None),
        archive("suse.linux.enterprise.server.12.xml.bz2", None, None),
        archive("suse.linux.enterprise.server.15.xml.bz2", None, None),
        archive("suse.linux.enterprise.server.16.xml.bz2", None, None),
        archive("suse.linux.enterprise.micro.5.xml.bz2", None, None),
        archive("suse.linux.micro.6.xml.bz2", None, None),
    ]),
    format: Format::Oval(Dialect::Suse),
    document_bytes_max: 1 << 30,
    ..DISTRO
};

pub(super) const OPENSUSE: Source = Source {
    name: "opensuse",
    description: "openSUSE Leap and Tumbleweed, including unfixed vulnerabilities",
    documents: Documents::Listed(&[
        archive("opensuse.leap.15.4.xml.bz2", None, None),
        archive("opensuse.leap.15.5.xml.bz2", None, None),
        archive("opensuse.leap.15.6.xml.bz2", None, None),
        archive("opensuse.leap.16.0.xml.bz2", None, None),
        archive("opensuse.leap.16.1.xml.bz2", None, None),
        archive("opensuse.tumbleweed.xml.bz2", None, None),
    ]),
    ..SLES
};

pub(super) const AZURELINUX: Source = Source {
    name: "azurelinux",
    description: "Azure Linux",
    license: "MIT",
    attribution: "Microsoft",
    is_redistributable: true,
    base_url: "https://raw.githubusercontent.com/microsoft/AzureLinuxVulnerabilityData/main",
    documents: Documents::Listed(&[archive("azurelinux-3.0-oval.xml", None, None)]),
    format: Format::Oval(Dialect::AzureLinux),
    document_bytes_max: 1 << 30,
    ..DISTRO
};

pub(super) const MARINER: Source = Source {
    name: "mariner",
    description: "CBL-Mariner, the predecessor of Azure Linux",
    license: "MIT",
    attribution: "Microsoft",
    is_redistributable: true,
    base_url: "https://raw.githubusercontent.com/microsoft/CBL-MarinerVulnerabilityData/main",
    documents: Documents::Listed(&[
        archive("cbl-mariner-1.0-oval.xml", None, None),
        archive("cbl-mariner-2.0-oval.xml", None, None),
    ]),
    format: Format::Oval(Dialect::AzureLinux),
    document_bytes_max: 1 << 30,
    ..DISTRO
};

pub(super) const PHOTON: Source = Source {
    name: "photon",
    description: "VMware Photon OS",
    attribution: "Broadcom",
    is_redistributable: true,
    base_url: "https://packages.broadcom.com/photon/photon_cve_metadata",
    documents: Documents::Listed(&[
        archive("cve_data_photon1.0.json", None, None),
        archive("cve_data_photon2.0.json", None, None),
        archive("cve_data_photon3.0.json", None, None),
        archive("cve_data_photon4.0.json", None, None),
        archive("cve_data_photon5.0.json", None, None),
    ]),
    format: Format::Photon,
    ..DISTRO
};

pub(super) const AMAZON: Source = Source {
    name: "amazon",
    description: "Amazon Linux errata",
    attribution: "Amazon Web Services",
    is_redistributable: true,
    base_url: "https://cdn.amazonlinux.com",
    documents: Documents::Repositories(&[
        Repository { path: "2/core/latest/x86_64/mirror.list", release: "2" },
        Repository { path: "al2023/core/mirrors/latest/x86_64/mirror.list", release: "2023" },
        Repository { path: AMAZON_2027, release: "2027" },
        Repository { path: AMAZON_EXTRAS, release: "2" },
    ]),
    format: Format::UpdateInfo,
    document_bytes_max: STREAM_DOCUMENT_BYTES,
    ..DISTRO
};

pub(super) const FEDORA: Source = Source {
    name: "fedora",
    description: "security updates of supported Fedora releases",
    attribution: "Fedora Project",
    is_redistributable: true,
    base_url: "https://bodhi.fedoraproject.org",
    documents: Documents::Pages(Paging::Bodhi {
        // Bodhi 4 dropped the `active_releases` parameter, so it is not sent. It stays in this path
        // because the path is also the name of the stored data.
        path: "updates/?status=stable&type=security&active_releases=true&rows_per_page=100",
    }),
    format: Format::Bodhi,
    document_bytes_max: 2 << 30,
    ..DISTRO
};

pub(super) const ARCH: Source = Source {
    name: "arch",
    description: "Arch Linux security tracker",
    attribution: "Arch Linux security team",
    is_redistributable: true,
    base_url: "https://security.archlinux.org",
    documents: Documents::Listed(&[archive("all.json", None, None)]),
    format: Format::Arch,
    ..DISTRO
};

pub(super) const ECHO: Source = Source {
    name: "echo",
    description: "Echo, rebuilt Debian packages",
    attribution: "Echo",
    is_redistributable: true,
    base_url: "https://advisory.echohq.com",
    documents: Documents::Listed(&[archive("data.json", None, None)]),
    format: Format::Echo,
    document_bytes_max: STREAM_DOCUMENT_BYTES,
    ..DISTRO
};

pub(super) const DHI: Source = Source {
    name: "dhi",
    description: "Docker Hardened Images, from osv.dev",
    license: "Apache-2.0",
    attribution: "Docker, through OSV.dev",
    base_url: OSV_BASE,
    documents: Documents::Listed(&[archive(
        "Docker%20Hardened%20Images/all.zip",
        None,
        Some("Docker Hardened Images"),
    )]),
    format: Format::Osv,
    interval_minutes: 360,
    document_bytes_max: 1 << 30,
    ..DISTRO
};
