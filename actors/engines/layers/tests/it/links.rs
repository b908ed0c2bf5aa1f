//! Files that are recognizable only by their hard links.

use crate::support::{Raw, TarBytes, codes, deb, image, module, names, squashed, tar};
use kedge_layers::budget::Reserve;
use kedge_layers::decode::Encoding;
use kedge_layers::entries::NewEntry;
use kedge_layers::layer::{LayerExpectation, LayerFacts, Limits, read_layer};
use kedge_layers::linked::LinkNames;
use kedge_layers::tree::{Analysis, SquashOptions, squash, unread_links};
use std::sync::Arc;

/// Returns a name in the style of a content store.
fn hash(index: usize) -> String {
    format!("{index:02x}/{:062x}", index * 7919)
}

fn locations(analysis: &Analysis) -> Vec<&str> {
    let packages = analysis.sbom.packages.iter();
    packages.flat_map(|package| &package.locations).map(|place| place.path.as_str()).collect()
}

/// pnpm's store, sorted before the application that it is linked into.
fn pnpm(modules: usize) -> TarBytes {
    let mut layer = tar();
    let store = |index: usize| format!("a-store/v10/files/{}", hash(index));
    for index in 0..modules {
        layer.file(&store(2 * index), module(&format!("m{index:02}"), "1.0.0"));
        layer.file(&store(2 * index + 1), format!("\"use strict\"; // {}", "x".repeat(200)));
    }
    for index in 0..modules {
        let folder = format!("app/node_modules/.pnpm/m@1/node_modules/m{index:02}");
        layer.hardlink(&format!("{folder}/package.json"), &store(2 * index));
        layer.hardlink(&format!("{folder}/index.js"), &store(2 * index + 1));
    }
    layer
}

fn rpm_database() -> Vec<u8> {
    let packed = include_bytes!("../../../catalogers/testdata/rpm/rpmdb.sqlite.zst");
    zstd::decode_all(&packed[..]).unwrap()
}

/// A binary with an ELF header and identifying text.
fn program(text: &str) -> Vec<u8> {
    let mut bytes = b"\x7fELF\x02\x01\x01".to_vec();
    bytes.resize(4096, 0);
    bytes.extend_from_slice(text.as_bytes());
    bytes.resize(20_000, 0);
    bytes
}

impl TarBytes {
    fn program(&mut self, name: &str, bytes: &[u8]) -> &mut Self {
        let size = bytes.len() as u64;
        self.header(&Raw { name: name.as_bytes(), flag: b'0', mode: 0o755, link: b"", size });
        self.body(bytes)
    }

    fn program_link(&mut self, name: &str, target: &str) -> &mut Self {
        let (name, link) = (name.as_bytes(), target.as_bytes());
        self.header(&Raw { name, flag: b'1', mode: 0o755, link, size: 0 })
    }
}

/// ostree objects, each followed by its links as the exporter writes them, or with all links last.
fn bootable(sorted: bool) -> TarBytes {
    let object = |index: usize| format!("sysroot/ostree/repo/objects/{}.file", hash(index));
    let files: [(&str, Vec<u8>); 4] = [
        ("usr/share/rpm/rpmdb.sqlite", rpm_database()),
        ("usr/lib/os-release", b"ID=fedora\nVERSION_ID=42\n".to_vec()),
        ("usr/share/doc/a/README", vec![b'-'; 3000]),
        ("usr/lib/python3.13/site-packages/six-1.17.0.dist-info/METADATA", {
            b"Metadata-Version: 2.1\nName: six\nVersion: 1.17.0\n\n".repeat(9)
        }),
    ];
    let mut layer = tar();
    layer.symlink("var/lib/rpm", "../../usr/share/rpm");
    let mut links = tar();
    for (index, (name, bytes)) in files.iter().enumerate() {
        layer.file(&object(index), bytes);
        if sorted { &mut links } else { &mut layer }.hardlink(name, &object(index));
    }
    layer.0.extend_from_slice(&links.0);
    layer
}

#[test]
fn modules_of_a_store_that_comes_first() {
    let analysis = squashed(&[&pnpm(54)]);
    assert_eq!(analysis.sbom.packages.len(), 54);
    assert_eq!(codes(&analysis), ["no_os_packages"]);
    let first = "/app/node_modules/.pnpm/m@1/node_modules/m00/package.json";
    assert_eq!(locations(&analysis)[0], first, "not the file in the store");
    assert_eq!(locations(&analysis).len(), 54);
    let manifest = analysis.files.iter().find(|file| file.path == first).unwrap();
    assert!(manifest.sha256.is_some());
}

#[test]
fn package_databases_among_objects() {
    for sorted in [false, true] {
        let analysis = squashed(&[&bootable(sorted)]);
        let names = names(&analysis);
        let rpms = names.iter().filter(|name| name.starts_with("rpm ")).count();
        assert!(rpms > 0 && names.contains(&"python six 1.17.0".to_owned()), "{names:?}");
        assert_eq!(codes(&analysis), [""; 0], "sorted: {sorted}");
        assert_eq!(analysis.sbom.distro.unwrap().label(), "fedora:42");
    }
}

#[test]
fn a_program_under_another_name() {
    let mut layer = tar();
    layer.program("bin/[", &program("BusyBox v1.36.1 (2024)"));
    for name in ["[[", "ar", "busybox", "getopt", "gzip"] {
        layer.program_link(&format!("bin/{name}"), "bin/[");
    }
    let analysis = squashed(&[&layer]);
    assert_eq!(names(&analysis), ["binary busybox 1.36.1"]);
    assert_eq!(locations(&analysis), ["/bin/busybox"]);
    assert_eq!(codes(&analysis), ["no_os_packages"]);
}

fn read(layer: &TarBytes, limits: &Limits) -> Arc<LayerFacts> {
    let bytes = layer.end();
    Arc::new(read_layer(&bytes[..], Encoding::Plain, &LayerExpectation::default(), limits).unwrap())
}

/// Returns the results after the first and the second pass.
fn read_twice(layer: &TarBytes, limits: &Limits) -> (Analysis, Analysis) {
    let options = SquashOptions::default();
    let layers = [read(layer, limits)];
    let first = squash(&image(), &layers, &options).unwrap();
    let mut unread = unread_links(&layers, &options);
    let links = Some(Arc::new(unread.remove(&0).unwrap()));
    let mut facts = (*read(layer, &Limits { links, ..limits.clone() })).clone();
    facts.add_missing(&layers[0]);
    let layers = [Arc::new(facts)];
    assert!(unread_links(&layers, &options).is_empty(), "there is no third time");
    (first, squash(&image(), &layers, &options).unwrap())
}

#[test]
fn unbuffered_files_are_read_in_the_second_pass() {
    let limits = Limits { reserve: Reserve::new(0), ..Limits::default() };
    for layer in [pnpm(3), bootable(true)] {
        let (first, second) = read_twice(&layer, &limits);
        assert!(codes(&first).contains(&"link_target_not_read"));
        assert!(names(&first).is_empty(), "{:?}", names(&first));
        assert_eq!(second.sbom, squashed(&[&layer]).sbom, "as with room");
    }
    // A file with a descriptive name is not buffered.
    let mut renamed = tar();
    renamed.file("cache/left-pad", module("left-pad", "1.3.0"));
    renamed.hardlink("app/package.json", "cache/left-pad");
    let (first, second) = read_twice(&renamed, &Limits::default());
    assert_eq!((names(&first).len(), names(&second).len()), (0, 1));
}

#[test]
fn the_second_pass_keeps_the_first_results() {
    let limits = Limits { reserve: Reserve::new(10_000), ..Limits::default() };
    let (first, second) = read_twice(&pnpm(54), &limits);
    assert!((1..54).contains(&names(&first).len()), "{}", names(&first).len());
    assert_eq!(second.sbom, squashed(&[&pnpm(54)]).sbom, "as with room");
}

/// An upper layer must not change the cached facts of a lower layer.
#[test]
fn names_from_other_layers_count_for_one_image() {
    let (mut base, mut upper, mut inside) = (tar(), tar(), tar());
    base.file("data/packages", deb("bash", "1"));
    upper.symlink("var/lib/dpkg/status", "/data/packages");
    inside
        .file("data/packages", deb("bash", "1"))
        .symlink("var/lib/dpkg/status", "../../../data/packages");
    let limits = Limits::default();
    for (layers, is_of_image) in [(vec![&base, &upper], true), (vec![&inside], false)] {
        let layers: Vec<_> = layers.into_iter().map(|layer| read(layer, &limits)).collect();
        let unread = unread_links(&layers, &SquashOptions::default());
        assert_eq!(unread[&0].is_of_image(), is_of_image);
    }
}

#[test]
fn files_unread_in_both_passes_are_reported() {
    let mut layer = tar();
    layer.hardlink("early/package.json", "plain").file("plain", module("a", "1"));
    let (first, second) = read_twice(&layer, &Limits::default());
    assert_eq!(codes(&first), codes(&second));
    assert!(codes(&second).contains(&"link_target_not_read"));
}

#[test]
fn files_that_symbolic_links_name_are_read_the_second_time() {
    let (mut cache, mut database) = (tar(), tar());
    cache.file(&format!("cache/blobs/{}", hash(1)), module("left-pad", "1.3.0"));
    cache.symlink("app/package.json", &format!("../cache/blobs/{}", hash(1)));
    database
        .symlink("var/lib/dpkg/status", "/data/packages")
        .file("data/packages", deb("bash", "1"));
    for (layer, package) in [(cache, "npm left-pad 1.3.0"), (database, "deb bash 1")] {
        let (first, second) = read_twice(&layer, &Limits::default());
        assert!(codes(&first).contains(&"link_target_not_read"));
        assert_eq!(names(&second), [package]);
        assert!(!codes(&second).contains(&"link_target_not_read"));
        assert!(!codes(&second).contains(&"package_database_not_read"));
    }
}

#[test]
fn links_of_upper_layers_show_what_links_of_lower_ones_do() {
    let (mut upper, mut top) = (tar(), tar());
    let lower = "app/node_modules/.pnpm/m@1/node_modules/m00/package.json";
    upper.hardlink("copy/package.json", lower);
    top.whiteout("a-store").whiteout("app");
    let analysis = squashed(&[&pnpm(1), &upper, &top]);
    assert_eq!(names(&analysis), ["npm m00 1.0.0"]);
    assert_eq!(locations(&analysis), ["/copy/package.json"]);
}

#[test]
fn names_are_known_from_a_table_of_contents() {
    let limits = Limits::default();
    let layer = pnpm(2);
    let facts = read(&layer, &limits);
    let entries = facts.entries.iter().map(|entry| NewEntry {
        path: entry.path.as_bytes(),
        link: entry.link.as_bytes(),
        kind: entry.kind,
        mode: entry.mode,
        uid: 0,
        gid: 0,
        size: entry.size,
        sparse: false,
    });
    let entries: Vec<NewEntry<'_>> = entries.collect();
    let links = LinkNames::among(entries.iter().copied(), &limits);
    assert!(!links.is_empty());
    let again = read(&layer, &Limits { links: Some(Arc::new(links)), ..limits });
    assert_eq!(again, facts);
}
