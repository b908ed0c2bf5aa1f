//! Kernel header packages. They are built from the kernel's source package, which has tens of thousands of
//! advisories, and contain none of its code. They are therefore suppressed before the lookup.

use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;

/// Code of the rule that suppresses the matches of kernel headers.
pub const KERNEL_HEADERS: &str = "kernel_headers";

/// Code of the remark that counts the kernel header packages.
pub const KERNEL_HEADERS_SUPPRESSED: &str = "kernel_headers_suppressed";

/// Returns true for a package that is built from the kernel's source and contains no kernel.
pub(crate) fn is_kernel_headers(package: &Package) -> bool {
    let name = package.name.as_str();
    let debian = name == "linux-libc-dev"
        || name.starts_with("linux-kbuild-")
        || (name.starts_with("linux-") && name.contains("headers-"));
    package.kind == PackageKind::Rpm && name == "kernel-headers"
        || package.kind == PackageKind::Deb && debian
        || package.kind == PackageKind::Apk && name == "linux-headers"
}

/// Returns the remark for the kernel headers among `packages`, if there are any.
pub(crate) fn remark(packages: &[Package]) -> Option<Problem> {
    let count = packages.iter().filter(|package| is_kernel_headers(package)).count();
    let noun = if count == 1 { "package" } else { "packages" };
    let message =
        format!("{count} kernel header {noun} suppressed: headers contain no kernel code");
    (count > 0).then(|| Problem::info(KERNEL_HEADERS_SUPPRESSED, "", message))
}
