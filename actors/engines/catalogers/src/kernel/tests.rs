//! The module fixtures are one small ELF file with `.modinfo` entries, built from our own source
//! with `gcc -c`: uncompressed, and compressed with gzip, xz and zstd.

use super::*;

fn read(path: &str, bytes: &[u8]) -> CatalogResult {
    assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
    catalog(CatalogerInput { path, bytes })
}

macro_rules! fixture {
    ($name:literal) => {
        include_bytes!(concat!("../../testdata/kernel/", $name))
    };
}

/// Builds a bzImage with the given version.
fn bz_image(version: &str, wide: bool) -> Vec<u8> {
    let mut bytes = vec![0u8; 0x4000];
    bytes[..2].copy_from_slice(b"MZ");
    bytes[0x202..0x206].copy_from_slice(b"HdrS");
    bytes[0x206..0x208].copy_from_slice(&0x020fu16.to_le_bytes());
    bytes[0x20e..0x210].copy_from_slice(&0x3000u16.to_le_bytes());
    bytes[0x236] = u8::from(wide);
    bytes[0x3200..0x3200 + version.len()].copy_from_slice(version.as_bytes());
    bytes
}

#[test]
fn x86_version_is_read_from_the_image() {
    let text = "6.1.0-18-amd64 (builder@example.org) #1 SMP";
    let found = read("boot/vmlinuz", &bz_image(text, true));
    let package = &found.packages[0];
    assert_eq!(package.purl, "pkg:generic/linux-kernel@6.1.0-18-amd64");
    assert_eq!(package.architecture.as_deref(), Some("x86_64"));
    let cpes = vec!["cpe:2.3:o:linux:linux_kernel:6.1.0:*:*:*:*:*:*:*".to_owned()];
    let evidence = "kernel-image".to_owned();
    assert_eq!(package.details, PackageDetails::Program { evidence, cpes });
    // The version in the image overrides the file name.
    let found = read("boot/vmlinuz-5.5.5", &bz_image("4.19.0-custom ", false));
    assert_eq!(found.packages[0].version, "4.19.0-custom");
    assert_eq!(found.packages[0].architecture.as_deref(), Some("i386"));
}

#[test]
fn other_images_have_the_version_in_their_name() {
    let mut arm = vec![0u8; 512];
    arm[56..60].copy_from_slice(b"ARM\x64");
    let version = |path: &str, bytes: &[u8]| {
        read(path, bytes).packages.first().map(|package| package.version.clone())
    };
    assert_eq!(version("boot/vmlinuz-6.6.8-arm64", &arm).as_deref(), Some("6.6.8-arm64"));
    assert_eq!(version("lib/modules/6.7.1-2/vmlinuz", &arm).as_deref(), Some("6.7.1-2"));
    assert_eq!(version("boot/vmlinux-6.6.8", b"\x7fELF").as_deref(), Some("6.6.8"));
    assert_eq!(version("srv/vmlinuz", &arm), None);
    assert_eq!(read("srv/vmlinuz", &arm).problems[0].code, "kernel_version_unknown");
    // Unrelated files with a kernel's name, and suffixes that are not a release.
    assert_eq!(read("doc/kernel-6.1", b"about kernels"), CatalogResult::default());
    assert_eq!(version("boot/vmlinuz-rescue", &arm), None);
}

#[test]
fn modules_packed_and_unpacked() {
    let directory = "lib/modules/6.1.0-18-amd64/kernel/drivers/net";
    for (name, bytes) in [
        ("acme-net.ko", &fixture!("acme-net.ko")[..]),
        ("acme-net.ko.gz", &fixture!("acme-net.ko.gz")[..]),
        ("acme-net.ko.xz", &fixture!("acme-net.ko.xz")[..]),
        ("acme-net.ko.zst", &fixture!("acme-net.ko.zst")[..]),
    ] {
        let found = read(&format!("{directory}/{name}"), bytes);
        assert_eq!(found.problems, [], "{name}");
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:generic/acme_net@2.4.1", "{name}");
        assert_eq!(package.licenses, ["Dual MIT/GPL"]);
        let needs: Vec<_> = found
            .needs
            .iter()
            .map(|need| (need.kind, need.any_of[0].as_str(), need.version.as_str()))
            .collect();
        assert_eq!(
            needs,
            [
                (PackageKind::Kernel, "linux-kernel", "6.1.0-18-amd64"),
                (PackageKind::KernelModule, "mii", ""),
                (PackageKind::KernelModule, "usbcore", ""),
            ]
        );
    }
}

#[test]
fn modules_without_a_version_have_that_of_their_kernel() {
    let info =
        Info::parse(b"license=GPL\0vermagic=5.10.0 SMP mod_unload \0depends=\0author=A\0author=B");
    assert_eq!((info.version, info.kernel.as_deref()), (None, Some("5.10.0")));
    assert_eq!((info.author.as_deref(), info.depends.len()), (Some("A"), 0));
}

#[test]
fn malformed_modules_are_reported() {
    let path = |name: &str| format!("usr/lib/modules/6.1/{name}");
    let whole = fixture!("acme-net.ko");
    for (name, bytes) in [
        ("x.ko", &b""[..]),
        ("x.ko", b"text"),
        ("x.ko", &whole[..whole.len() - 200]),
        ("x.ko.gz", &fixture!("acme-net.ko.gz")[..60]),
        ("x.ko.xz", &fixture!("acme-net.ko.xz")[..60]),
        ("x.ko.zst", &fixture!("acme-net.ko.zst")[..60]),
        ("x.ko.zst", whole),
        ("x.ko.xz", b"\xfd7zXZ\0\0\x01\0\0\0\0\xff"),
    ] {
        let found = read(&path(name), bytes);
        assert_eq!((found.packages.len(), found.problems.len()), (0, 1), "{name}");
        assert_eq!(found.problems[0].code, "kernel_module_not_read");
    }
    // A window of 4 GiB is not allocated.
    let mut xz = fixture!("acme-net.ko.xz").to_vec();
    let filter = xz[12..30].windows(2).position(|pair| pair == [0x21, 1]).unwrap() + 14;
    xz[filter] = 40;
    assert_eq!(
        read(&path("x.ko.xz"), &xz).problems[0].message,
        "unsupported xz header (expected only LZMA2, with a window of at most 64 MiB)"
    );
    for at in 0..whole.len() {
        let mut damaged = whole.to_vec();
        damaged[at] ^= 0xff;
        assert!(read(&path("x.ko"), &damaged).packages.len() <= 1);
    }
}

#[test]
fn names() {
    for path in ["lib/modules/x.ko.bz2", "srv/x.ko", "boot/vmlinuzx", "a/kernels", "x.komodo"] {
        assert_eq!(wants(path, 0, 1), Want::No, "{path}");
    }
}
