//! Compares an image's operating system with NVD's platform conditions.

use kedge_artifact::sbom::Sbom;

/// os-release IDs and their products in the CPE dictionary.
const DISTRIBUTIONS: [(&str, &str); 17] = [
    ("almalinux", "almalinux:almalinux"),
    ("alpine", "alpinelinux:alpine_linux"),
    ("amzn", "amazon:amazon_linux"),
    ("arch", "archlinux:arch_linux"),
    ("centos", "centos:centos"),
    ("debian", "debian:debian_linux"),
    ("fedora", "fedoraproject:fedora"),
    ("gentoo", "gentoo:linux"),
    ("ol", "oracle:linux"),
    ("opensuse-leap", "opensuse:leap"),
    ("opensuse-tumbleweed", "opensuse:tumbleweed"),
    ("photon", "vmware:photon_os"),
    ("rhel", "redhat:enterprise_linux"),
    ("rocky", "rockylinux:rocky_linux"),
    ("sled", "suse:linux_enterprise_desktop"),
    ("sles", "suse:linux_enterprise_server"),
    ("ubuntu", "canonical:ubuntu_linux"),
];

/// The operating system of an image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct System {
    is_windows: bool,
    /// CPE product and release of the distribution.
    distro: Option<(&'static str, String)>,
}

impl System {
    /// Returns the SBOM's operating system. Defaults to Linux, as most containers use it.
    pub(crate) fn of(sbom: &Sbom) -> Self {
        let platform = sbom.target.platform.as_ref();
        let distro = sbom.distro.as_ref().and_then(|distro| {
            let row = DISTRIBUTIONS.iter().find(|(id, _)| *id == distro.id)?;
            Some((row.1, distro.version_id.clone()))
        });
        Self { is_windows: platform.is_some_and(|platform| platform.os == "windows"), distro }
    }

    /// Returns true if `part:vendor:product:version` matches this system.
    pub(crate) fn is(&self, platform: &str) -> bool {
        let Some((product, version)) =
            platform.strip_prefix("o:").and_then(|rest| rest.rsplit_once(':'))
        else {
            return false;
        };
        match product.split_once(':') {
            // The kernel is the host's, so its version is unknown.
            Some(("linux", "linux_kernel")) => !self.is_windows,
            Some(("microsoft", _)) => self.is_windows,
            Some(_) | None => self.distro.as_ref().is_some_and(|(own, release)| {
                *own == product && (matches!(version, "*" | "-") || is_release(release, version))
            }),
        }
    }

    /// Returns true if software with the CPE `target_sw` value `target` runs on this system.
    pub(crate) fn runs(&self, target: &str) -> bool {
        match target {
            "" | "*" | "-" => true,
            "linux" | "linux_kernel" | "unix" => !self.is_windows,
            "windows" => self.is_windows,
            _ => false,
        }
    }
}

/// Returns true if the installed release matches the named release. `12` equals `12.0`.
fn is_release(installed: &str, named: &str) -> bool {
    let parts = |text: &str| {
        let mut parts: Vec<String> = text.split('.').map(str::to_owned).collect();
        while parts.len() > 1 && parts.last().is_some_and(|part| part == "0") {
            parts.pop();
        }
        parts
    };
    let (installed, named) = (parts(installed), parts(named));
    installed.starts_with(&named)
}
