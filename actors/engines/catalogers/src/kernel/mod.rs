//! Linux kernels and their modules. `compressed` decompresses modules before their `.modinfo`
//! section is read.
//!
//! Sources: kernel.org, "The Linux/x86 Boot Protocol" (setup header at 0x1f1, `kernel_version` at
//! 0x20e) and "Booting AArch64 Linux" (magic at 56, no version); `include/linux/module.h` for
//! `.modinfo`, whose entries are NUL-terminated `key=value` strings.
//!
//! On architectures other than x86, the version is in the compressed part of the image. For these
//! kernels, the version is taken from the file name that the distribution assigns
//! (`vmlinuz-6.1.0-18-arm64`).

pub(crate) mod compressed;
mod limits;
#[cfg(test)]
mod tests;

use self::limits::{HEAD_BYTES, MODULE_BYTES_MAX, NEEDS_MAX, VERSION_BYTES_MAX};
use super::binary::elf::Elf;
use super::octets::{FileProblems, Order, u16_at};
use super::{CatalogResult, Cataloger, CatalogerInput, Need, Reads, Want, blank, cpe, text};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};

pub(super) const CATALOGER: Cataloger = Cataloger {
    name: "linux-kernel",
    about: "Linux kernels and modules: vmlinuz-*, lib/modules/*.ko with .gz, .xz, .zst",
    reads: Reads::Installed,
    version: 1,
    endings: &[],
    wants,
    catalog,
};

/// The kernel's package name, also used in the dependencies of modules.
const KERNEL: &str = "linux-kernel";

/// File names of kernel images, optionally followed by `-<release>`.
const IMAGES: [&str; 6] = ["vmlinuz", "vmlinux", "bzImage", "zImage", "kernel", "Image"];

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let name = path.rsplit('/').next().unwrap_or(path);
    if name.ends_with(".ko") || name.contains(".ko.") {
        let below = path.starts_with("lib/modules/") || path.contains("/lib/modules/");
        let packed = name
            .rsplit_once(".ko")
            .is_some_and(|(_, end)| matches!(end, "" | ".gz" | ".xz" | ".zst"));
        return if below && packed {
            Want::Whole { bytes_max: MODULE_BYTES_MAX }
        } else {
            Want::No
        };
    }
    if image_suffix(name).is_some() { Want::Head { bytes: HEAD_BYTES } } else { Want::No }
}

/// Returns the release suffix of a kernel image name (possibly empty), or `None` for other names.
fn image_suffix(name: &str) -> Option<&str> {
    let rest = IMAGES.iter().find_map(|image| name.strip_prefix(image))?;
    if rest.is_empty() { Some("") } else { rest.strip_prefix('-') }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut problems = FileProblems::of(file.path);
    let mut found = CatalogResult::default();
    let name = file.path.rsplit('/').next().unwrap_or(file.path);
    match image_suffix(name) {
        Some(_) => found.packages.extend(image(file, &mut problems)),
        None => module(file, name, &mut problems, &mut found),
    }
    found.problems = problems.finish();
    found
}

/// The image type according to its first bytes.
enum Head {
    /// An x86 setup header, with its version.
    X86(Option<String>),
    /// A kernel identified by its magic, or a compressed or executable file that may be a kernel.
    Other(Option<&'static str>),
}

fn head(bytes: &[u8]) -> Option<Head> {
    if bytes.get(0x202..0x206) == Some(b"HdrS") {
        return Some(Head::X86(x86_version(bytes)));
    }
    if bytes.get(56..60) == Some(b"ARM\x64") {
        return Some(Head::Other(Some("aarch64")));
    }
    let packed = bytes.starts_with(b"\x1f\x8b") || bytes.starts_with(b"\x28\xb5\x2f\xfd");
    let other = packed || bytes.starts_with(b"\x7fELF") || bytes.starts_with(b"MZ");
    other.then_some(Head::Other(None))
}

/// Reads the string that `kernel_version` points to, relative to the end of the boot sector.
fn x86_version(bytes: &[u8]) -> Option<String> {
    let offset = usize::from(u16_at(bytes, 0x20e, Order::Little)?);
    if offset == 0 {
        return None;
    }
    let text = bytes.get(offset + 0x200..)?;
    let text = &text[..text.len().min(VERSION_BYTES_MAX)];
    let end = text.iter().position(|byte| byte.is_ascii_whitespace() || *byte == 0)?;
    release(std::str::from_utf8(&text[..end]).ok()?)
}

/// A release begins with a number: `6.1.0-18-amd64`.
fn release(text: &str) -> Option<String> {
    let is_release = text::is_token(text) && text.starts_with(|c: char| c.is_ascii_digit());
    is_release.then(|| text.to_owned())
}

fn image(file: CatalogerInput<'_>, problems: &mut FileProblems) -> Option<Package> {
    let (stated, architecture) = match head(file.bytes)? {
        Head::X86(version) => (version, Some(x86_width(file.bytes))),
        Head::Other(architecture) => (None, architecture),
    };
    let Some(version) = stated.or_else(|| version_by_name(file.path)) else {
        if architecture.is_some() {
            problems
                .info("kernel_version_unknown", "no version in the kernel image or its file name");
        }
        return None;
    };
    let mut package = blank::with_purl(PackageKind::Kernel, KERNEL, &version, &[])?;
    package.architecture = architecture.map(str::to_owned);
    let upstream = version.split('-').next().unwrap_or(&version);
    let cpes = vec![cpe::name('o', "linux", "linux_kernel", upstream, "")];
    package.details = PackageDetails::Program { evidence: "kernel-image".to_owned(), cpes };
    Some(package)
}

/// `xloadflags` (0x236, protocol 2.12) indicates a 64-bit entry point.
fn x86_width(bytes: &[u8]) -> &'static str {
    let protocol = u16_at(bytes, 0x206, Order::Little).unwrap_or(0);
    let flags = u16_at(bytes, 0x236, Order::Little).unwrap_or(0);
    if protocol >= 0x20c && flags & 1 == 1 { "x86_64" } else { "i386" }
}

/// Extracts the release from `boot/vmlinuz-<release>` or `lib/modules/<release>/vmlinuz`.
fn version_by_name(path: &str) -> Option<String> {
    let mut parts = path.rsplit('/');
    let suffix = image_suffix(parts.next()?)?;
    if !suffix.is_empty() {
        return release(suffix);
    }
    let directory = parts.next()?;
    (parts.next() == Some("modules")).then(|| release(directory))?
}

fn module(
    file: CatalogerInput<'_>,
    name: &str,
    problems: &mut FileProblems,
    found: &mut CatalogResult,
) {
    let read = compressed::inflate(file.bytes, name).and_then(|bytes| {
        let elf = Elf::parse(&bytes).ok_or("kernel module is not an ELF file")?;
        let info =
            elf.section(&bytes, b".modinfo").ok_or("kernel module has no .modinfo section")?;
        Ok(Info::parse(info))
    });
    let info = match read {
        Ok(info) => info,
        // Only a remark: vulnerabilities are published for the kernel, not for its modules.
        Err(reason) => return problems.info("kernel_module_not_read", reason),
    };
    let stem = name.split(".ko").next().unwrap_or(name).replace('-', "_");
    let kernel = info.kernel.as_deref().unwrap_or("");
    // In-tree modules rarely have their own version, so the kernel's version is used.
    let version = info.version.as_deref().unwrap_or(kernel);
    let own_name = info.name.as_deref().unwrap_or(&stem);
    let Some(mut package) = blank::with_purl(PackageKind::KernelModule, own_name, version, &[])
    else {
        let what = "kernel module has neither its own version nor a kernel version";
        return problems.info("kernel_module_unnamed", what);
    };
    info.licenses.iter().for_each(|one| text::push_license(&mut package.licenses, one));
    package.origin = info.author.as_deref().map(text::cut);
    let evidence = "kernel-module".to_owned();
    package.details = PackageDetails::Program { evidence, cpes: Vec::new() };
    found.packages.push(package);
    let mut need = |kind, name: &str, version: &str| {
        let (any_of, version) = (vec![name.to_owned()], version.to_owned());
        found.needs.push(Need { from: 0, kind, any_of, version });
    };
    if !kernel.is_empty() {
        need(PackageKind::Kernel, KERNEL, kernel);
    }
    for other in info.depends.iter().take(NEEDS_MAX) {
        need(PackageKind::KernelModule, other, "");
    }
}

/// The `.modinfo` entries that identify a module.
#[derive(Debug, Default)]
struct Info {
    name: Option<String>,
    version: Option<String>,
    /// Release of the kernel it was built for: the first word of `vermagic`.
    kernel: Option<String>,
    author: Option<String>,
    licenses: Vec<String>,
    depends: Vec<String>,
}

impl Info {
    fn parse(section: &[u8]) -> Self {
        let mut info = Self::default();
        for entry in section.split(|byte| *byte == 0) {
            let entry = String::from_utf8_lossy(&entry[..entry.len().min(VERSION_BYTES_MAX)]);
            let Some((key, value)) = entry.split_once('=') else { continue };
            let value = value.trim();
            match key {
                "name" => info.name = Some(value.to_owned()),
                "version" if !value.is_empty() => info.version = Some(value.to_owned()),
                "vermagic" => info.kernel = value.split(' ').next().and_then(release),
                "author" => info.author = info.author.or_else(|| Some(value.to_owned())),
                "license" => text::push_license(&mut info.licenses, value),
                "depends" => {
                    let names = value.split(',').filter(|name| text::is_token(name));
                    info.depends = names.map(str::to_owned).collect();
                }
                // Parameters, aliases, sources and signatures.
                _ => {}
            }
        }
        info
    }
}
