//! Runs the catalogers listed here on corrupted copies of a valid file: truncated, with changed
//! bytes, or with duplicated parts. None may panic, and the output must stay small.

use super::{CATALOGERS, CatalogerInput};

/// Cataloger, path and valid content.
const FILES: &[(&str, &str, &[u8])] = &[
    ("opkg", "usr/lib/opkg/status", include_bytes!("../testdata/opkg/status")),
    ("alpm", "var/lib/pacman/local/a-1-1/desc", include_bytes!("../testdata/alpm/desc")),
    ("portage", "var/db/pkg/a/b-1/CONTENTS", include_bytes!("../testdata/portage/CONTENTS")),
    ("snap", "snap/manifest.yaml", include_bytes!("../testdata/snap/manifest.yaml")),
    (
        "homebrew",
        "Cellar/a/1/INSTALL_RECEIPT.json",
        include_bytes!("../testdata/brew/INSTALL_RECEIPT.json"),
    ),
    ("conda", "conda-meta/a.json", include_bytes!("../testdata/conda/requests.json")),
    ("jvm", "release", include_bytes!("../testdata/jvm/release-temurin")),
    (
        "bitnami",
        "opt/bitnami/.bitnami_components.json",
        include_bytes!("../testdata/bitnami/components.json"),
    ),
    ("bitnami", "opt/bitnami/.spdx-a.spdx", include_bytes!("../testdata/bitnami/redis.spdx")),
    ("bitnami", "opt/bitnami/.spdx-a.spdx", include_bytes!("../testdata/bitnami/redis-tags.spdx")),
    (
        "wordpress-plugin",
        "wp-content/plugins/a/a.php",
        include_bytes!("../testdata/wordpress/contact.php"),
    ),
    ("linux-kernel", "lib/modules/1/a.ko", include_bytes!("../testdata/kernel/acme-net.ko")),
    ("linux-kernel", "lib/modules/1/a.ko.xz", include_bytes!("../testdata/kernel/acme-net.ko.xz")),
    ("linux-kernel", "lib/modules/1/a.ko.gz", include_bytes!("../testdata/kernel/acme-net.ko.gz")),
    (
        "linux-kernel",
        "lib/modules/1/a.ko.zst",
        include_bytes!("../testdata/kernel/acme-net.ko.zst"),
    ),
];

/// Deterministic pseudorandom numbers.
struct Noise(u64);

impl Noise {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 % bound as u64) as usize
    }
}

fn damage(good: &[u8], noise: &mut Noise) -> Vec<u8> {
    let mut bytes = good.to_vec();
    match noise.below(4) {
        0 => bytes.truncate(noise.below(good.len())),
        1 => {
            let (start, end) = (noise.below(good.len()), noise.below(good.len()));
            bytes.extend_from_slice(&good[start.min(end)..start.max(end)]);
        }
        2 => {
            let (start, end) = (noise.below(good.len()), noise.below(good.len()));
            bytes.drain(start.min(end)..start.max(end));
        }
        _ => {}
    }
    for _ in 0..noise.below(8) {
        if !bytes.is_empty() {
            let at = noise.below(bytes.len());
            bytes[at] = noise.below(256) as u8;
        }
    }
    bytes
}

#[test]
fn damaged_files_never_panic() {
    let mut noise = Noise(0x1234_5678_9abc_def1);
    for (name, path, good) in FILES {
        let row = CATALOGERS.iter().find(|row| row.name == *name).unwrap();
        let read = |bytes: &[u8]| (row.catalog)(CatalogerInput { path, bytes });
        assert!(!read(good).packages.is_empty(), "{name} finds nothing in {path}");
        for _ in 0..400 {
            let found = read(&damage(good, &mut noise));
            assert!(found.packages.len() < 20 && found.problems.len() < 60, "{name}");
            assert!(found.packages.iter().all(|package| !package.name.is_empty()), "{name}");
        }
    }
}
