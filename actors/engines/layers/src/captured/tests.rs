use super::*;
use crate::linked::LinkNames;
use kedge_catalogers::Selection;

const STATUS: &[u8] = b"Package: a\nStatus: install ok installed\nVersion: 1\nDepends: b\n\n\
    Package: b\nStatus: install ok installed\nVersion: 2\n\nPackage: c\n\n";

struct File {
    path: &'static str,
    link: &'static str,
    mode: u32,
    bytes: Vec<u8>,
    sparse: bool,
}

fn file(path: &'static str, mode: u32, bytes: impl Into<Vec<u8>>) -> File {
    File { path, link: "", mode, bytes: bytes.into(), sparse: false }
}

const OBJECT: &str = "objects/ab/cdef0123456789abcdef0123456789abcdef.file";
const PROGRAM: &str = "objects/ab/0123456789abcdef0123456789abcdef.file";

fn link(path: &'static str, link: &'static str) -> File {
    File { link, ..file(path, 0o755, "") }
}

/// A layer with one file for each way of capturing.
fn files() -> Vec<File> {
    let manifest = |name: &str| format!(r#"{{"name":"{name}","version":"1.0.0"}}"#);
    vec![
        file("./../climbs", 0o644, ""),
        file("var/lib/dpkg/status", 0o644, STATUS),
        file("a/node_modules/x/package.json", 0o644, manifest("x")),
        file("b/node_modules/x/package.json", 0o644, manifest("x")),
        file("app/broken.jar", 0o644, "PK no archive"),
        file("usr/bin/tool", 0o755, [b"\x7fELF".as_slice(), &[0; 4096]].concat()),
        File { sparse: true, ..file("etc/os-release", 0o644, "ID=x\n") },
        file("gone/.wh.file", 0o644, ""),
        file(OBJECT, 0o644, manifest("linked")),
        link("c/node_modules/linked/package.json", OBJECT),
        file(PROGRAM, 0o755, [b"\x7fELF".as_slice(), &[0; 4096]].concat()),
        link("usr/bin/busybox", PROGRAM),
    ]
}

fn read(files: &[File], limits: &Limits) -> LayerFacts {
    let mut collector = Collector::new(limits);
    for file in files {
        let wanted = collector.entry(&NewEntry {
            path: file.path.as_bytes(),
            link: file.link.as_bytes(),
            kind: if file.link.is_empty() { FileKind::File } else { FileKind::Hardlink },
            mode: file.mode,
            uid: 1,
            gid: 2,
            size: file.bytes.len() as u64,
            sparse: file.sparse,
        });
        if wanted.unwrap() {
            file.bytes.chunks(100).for_each(|chunk| collector.body(chunk));
            collector.end_body();
        }
    }
    collector.finish()
}

fn limits(catalogers: &str, capture: bool) -> Limits {
    let catalogers = Selection::parse(catalogers, Selection::none()).unwrap();
    Limits { catalogers, capture, ..Limits::default() }
}

fn captured(catalogers: &str) -> (LayerFacts, Captured) {
    let mut facts = read(&files(), &limits(catalogers, true));
    let captured = *facts.captured.take().unwrap();
    (facts, captured)
}

const READERS: &str = "dpkg,node,java,distro,binary";

#[test]
fn replay_matches_the_original_facts() {
    let (facts, captured) = captured(READERS);
    assert!(facts.problems.len() >= 4 && facts.found.len() >= 3, "{facts:?}");
    assert_eq!(replay(&facts, &captured, &limits(READERS, true)).unwrap(), facts);
    // Identical files are stored once.
    let nodes =
        captured.files.iter().filter(|file| captured.readers[file.reader as usize].0 == "node");
    let places: Vec<Body> = nodes.map(|file| file.body).collect();
    assert!(places.len() == 3 && places[0] == places[1], "{places:?}");
}

#[test]
fn fewer_catalogers_need_no_layer_and_more_do() {
    let (facts, captured) = captured(READERS);
    for fewer in ["dpkg", "node,binary", "none"] {
        let cold = read(&files(), &limits(fewer, false));
        let again = replay(&facts, &captured, &limits(fewer, true)).unwrap();
        assert_eq!(again, cold, "{fewer}");
    }
    let (facts, captured) = self::captured("dpkg");
    assert_eq!(replay(&facts, &captured, &limits("dpkg,node", true)), None);
}

#[test]
fn a_new_version_replays_only_stored_bodies() {
    let (facts, mut captured) = captured(READERS);
    let raise = |captured: &mut Captured, name: &str| {
        let reader = captured.readers.iter_mut().find(|(reader, _)| reader == name).unwrap();
        reader.1 += 1;
    };
    let mut older = facts.clone();
    older.found.clear();
    raise(&mut captured, "dpkg");
    raise(&mut captured, "node");
    let again = replay(&older, &captured, &limits("dpkg,node,distro", true)).unwrap();
    assert_eq!(again, read(&files(), &limits("dpkg,node,distro", false)), "read, not copied");
    // Executables and archives are not stored.
    assert!(replay(&facts, &captured, &limits(READERS, true)).is_some());
    for unkept in [BINARY, "java"] {
        let mut captured = captured.clone();
        raise(&mut captured, unkept);
        assert_eq!(replay(&facts, &captured, &limits(READERS, true)), None, "{unkept}");
    }
}

#[test]
fn a_file_that_is_there_twice_is_read_with_its_layer_only() {
    let mut files = files();
    files.push(file("var/lib/dpkg/status", 0o644, "older"));
    assert_eq!(read(&files, &limits(READERS, true)).captured, None);
}

#[test]
fn damage_is_a_miss() {
    let (facts, captured) = captured(READERS);
    let limits = limits(READERS, true);
    let wrong = |change: &dyn Fn(&mut Captured)| {
        let mut captured = captured.clone();
        change(&mut captured);
        assert_eq!(replay(&facts, &captured, &limits), None);
    };
    wrong(&|captured| captured.facts_version += 1);
    wrong(&|captured| captured.packed.truncate(20));
    wrong(&|captured| captured.packed.clear());
    wrong(&|captured| captured.files.clear());
    wrong(&|captured| captured.files.iter_mut().for_each(|file| file.reader = 99));
    wrong(&|captured| {
        for file in &mut captured.files {
            if let Body::Kept { at, .. } = &mut file.body {
                *at = u32::MAX - 1;
            }
        }
    });
}

/// The file is read under the name of a symbolic link elsewhere, which is known only in the second
/// pass.
#[test]
fn symlink_results_stay_valid_until_the_cataloger_changes() {
    let files = [file("blobs/x", 0o644, r#"{"name":"m","version":"1.0.0"}"#)];
    let mut names = LinkNames::default();
    names.add("blobs/x", "app/package.json");
    let limits = Limits { links: Some(Arc::new(names)), ..limits("node", true) };
    let mut facts = read(&files, &limits);
    let mut captured = *facts.captured.take().unwrap();
    assert_eq!(facts.found[0].found.packages[0].name, "m");
    assert_eq!(replay(&facts, &captured, &limits).unwrap(), facts);
    captured.readers[0].1 += 1;
    assert_eq!(replay(&facts, &captured, &limits).unwrap().found, [], "the squash will miss it");
}
