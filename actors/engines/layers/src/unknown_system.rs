//! Reports an operating system whose packages are unknown.

use crate::coverage::{DATABASE_NOT_READ, OS_NOT_SUPPORTED};
use crate::databases::{APK_DATABASES, DPKG_STATUS};
use crate::tree::Squash;
use kedge_artifact::distro::Distro;
use kedge_artifact::image::{FileKind, Platform};
use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;

impl Squash<'_> {
    pub(crate) fn account_for_os(
        &mut self,
        packages: &[Package],
        distro: Option<&Distro>,
        platform: Option<&Platform>,
    ) {
        if self.stack.visible().is_empty() {
            self.problems.push(Problem::info("image_empty", "", "the image has no files"));
        }
        // The evidence table matches only regular files at these paths, but the paths may be links.
        for path in [DPKG_STATUS].into_iter().chain(APK_DATABASES) {
            let Some(visible) = self.stack.open(path) else { continue };
            let entry = self.stack.entry(visible.place);
            let what = match entry.kind {
                FileKind::File if entry.size == 0 => continue,
                FileKind::File | FileKind::Hardlink
                    if self.stack.facts(visible.place).is_some() =>
                {
                    continue;
                }
                FileKind::File | FileKind::Hardlink => "package database was not read",
                FileKind::Directory | FileKind::Symlink | FileKind::Special => {
                    "package database is not a regular file"
                }
            };
            self.problems.push(Problem::degraded(DATABASE_NOT_READ, format!("/{path}"), what));
        }
        if let Some(os) = platform.map(|it| it.os.as_str()).filter(|os| is_unsupported(os)) {
            self.problems.retain(|problem| problem.code != OS_NOT_SUPPORTED);
            let what = format!("no feed covers {os}, so the operating system was not checked");
            self.problems.push(Problem::degraded(OS_NOT_SUPPORTED, os, what));
        } else if !packages.iter().any(|package| package.kind.is_os()) {
            let what = "the distribution has no package database, so its packages are unknown";
            self.problems.push(match distro {
                Some(distro) => Problem::degraded("package_database_missing", distro.label(), what),
                None if self.windows.is_some() => return,
                None => Problem::info("no_os_packages", "", "no OS packages found"),
            });
        }
    }
}

fn is_unsupported(os: &str) -> bool {
    matches!(os, "freebsd" | "netbsd" | "openbsd" | "solaris" | "illumos" | "darwin")
}
