//! Distinguishes an image's own package databases from those under other roots.

use crate::links::split;
use crate::stack::Stack;
use kedge_artifact::package::PackageKind;
use kedge_catalogers::{chisel, is_package_file, snap};

/// Standard database locations. A database under another root, such as a chroot inside the image,
/// does not describe this image.
const DPKG_DIRECTORY: &str = "var/lib/dpkg";
pub(crate) const APK_DATABASES: [&str; 2] = ["lib/apk/db/installed", "usr/lib/apk/db/installed"];
pub(crate) const DPKG_STATUS: &str = "var/lib/dpkg/status";

/// Paths of the image's own package databases, with links resolved.
pub(crate) struct Databases {
    dpkg_directory: String,
    dpkg_lists: String,
    dpkg_status: Option<String>,
    apk: Vec<String>,
}

impl Databases {
    pub(crate) fn of(stack: &Stack<'_>) -> Self {
        let directory = stack.resolve_parent(DPKG_STATUS).unwrap_or_default();
        let list = format!("{DPKG_DIRECTORY}/info/any.list");
        let lists = stack.resolve_parent(&list).unwrap_or_default();
        let opened = |path: &str| stack.open(path).map(|seen| seen.path.to_string());
        Self {
            dpkg_directory: split(&directory).0.to_owned(),
            dpkg_lists: split(&lists).0.to_owned(),
            dpkg_status: opened(DPKG_STATUS),
            apk: APK_DATABASES.iter().filter_map(|path| opened(path)).collect(),
        }
    }

    pub(crate) fn has_dpkg_status(&self) -> bool {
        self.dpkg_status.is_some()
    }

    /// Returns true if the file at `path` may list the files of this image's packages.
    pub(crate) fn lists(&self, kind: PackageKind, path: &str) -> bool {
        let beside = kind == PackageKind::Deb && split(path).0 == self.dpkg_lists;
        beside || self.holds(kind, path)
    }

    /// Returns true if the file at `path` may list this image's installed packages.
    pub(crate) fn holds(&self, kind: PackageKind, path: &str) -> bool {
        if is_package_file(path) {
            return true;
        }
        if kind == PackageKind::Deb {
            let (directory, _) = split(path);
            return directory == self.dpkg_directory
                || directory.strip_suffix("/status.d") == Some(self.dpkg_directory.as_str())
                || directory.strip_prefix(DPKG_DIRECTORY) == Some("/status.d")
                || self.dpkg_status.as_deref() == Some(path)
                || self.dpkg_status.is_none()
                    && (snap::is_root_package_list(path) || path == chisel::MANIFEST);
        }
        // The other catalogers select only standard locations, whose links point to each other.
        kind != PackageKind::Apk || self.apk.iter().any(|known| known == path)
    }
}
