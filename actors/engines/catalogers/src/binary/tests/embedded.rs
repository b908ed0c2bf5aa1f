//! Bundled applications, with their markers where the bundlers put them.

use super::*;
use crate::listing::testing::{codes, purls};
use flate2::write::GzEncoder;

const CHUNKS: [usize; 4] = [7, 100, 4096, 1 << 24];
const DEPS: &[u8] = include_bytes!("../../../testdata/dotnet-deps/Shop.deps.json");

/// An executable with one writable segment, and a named section that is beyond its first bytes.
fn executable(section: &str, body: &[u8]) -> Vec<u8> {
    let mut program = Program::new(true, false);
    program.section(&[0; HEAD_BYTES]);
    program.section(body);
    program.section(format!("\0{section}\0").as_bytes());
    program.put(16, 2, 2);
    program.put(62, 2, 2);

    let mut bytes = program.finish();
    let second_header = bytes.len() - 128;
    bytes[second_header] = 1;
    bytes
}

/// An executable with program headers beyond its first bytes, and `body` as a read-only segment.
fn with_segment(kind: u64, body: &[u8]) -> Vec<u8> {
    let start = HEAD_BYTES as u64 + 1000;
    let headers = [[3, 0, 0, 0, 0, 0, 0], [kind, start + 112, 0, 0, body.len() as u64, 0, 0]];

    let mut bytes = executable(".data", b"");
    bytes[32..40].copy_from_slice(&start.to_le_bytes());
    bytes[56] = 2;
    bytes.resize(start as usize, 0);
    bytes.extend(headers.as_flattened().iter().flat_map(|field| field.to_le_bytes()));
    [&bytes, body].concat()
}

#[track_caller]
fn assert_packed(bytes: &[u8], packer: &str) {
    for chunk in CHUNKS {
        let found = scan(bytes, chunk);
        assert_eq!(codes(&found), [PACKED_NOT_READ], "{packer}, chunks of {chunk}");
        assert!(found.problems[0].message.contains(packer), "{:?}", found.problems);
    }
}

fn host(header_offset: usize) -> Vec<u8> {
    let signature = "8b1202b96a612038727b930214d7a03213f5b9e6efae3318ee3b2dce24b36aae";
    let offset = (header_offset as u64).to_le_bytes();
    executable(".data", &[&offset[..], &hex::decode(signature).unwrap()].concat())
}

fn bundle(version: u32, before: &[u8]) -> Vec<u8> {
    let offset = host(0).len() + before.len();
    let files = [before, DEPS, b"MZ\x90\0"].concat();

    let mut bytes = [host(host(0).len() + files.len()), files].concat();
    bytes.extend([version, 0, 3].map(u32::to_le_bytes).concat());
    bytes.extend(b"\x0cabcdefghijkl");
    bytes.extend([offset as u64, DEPS.len() as u64].map(u64::to_le_bytes).concat());
    bytes
}

const RESOURCE: &[u8] = b"{\"runtimeTarget\":{},\"libraries\":{\"A/1\":{\"type\":\"package\"}}}\0";

#[test]
fn a_dotnet_bundle_lists_its_libraries_and_runtime() {
    let expected = crate::dotnet::deps::CATALOGER.read("Shop.deps.json", DEPS);

    for chunk in CHUNKS {
        let found = scan(&bundle(6, RESOURCE), chunk);
        assert_eq!(found.problems, []);
        assert_eq!(purls(&found), purls(&expected));
    }
}

#[test]
fn an_unreadable_dotnet_bundle_is_a_gap_but_a_plain_host_is_not() {
    let whole = bundle(6, b"");

    assert_packed(&whole[..whole.len() - 1], ".NET");
    assert_packed(&bundle(1, b""), ".NET");
    assert_packed(&bundle(6, &RESOURCE.repeat(limits::EMBEDDED_CANDIDATES_MAX)), ".NET");
    assert_eq!(scan(&host(0), 100).problems, []);
}

#[test]
fn an_appended_application_is_a_gap_but_its_runtime_is_not() {
    for (marker, packer) in [
        (&b"\n---- Bun! ----\n"[..], "bun"),
        (b"KAY\x28\xb5\x2f\xfd", "Nuitka"),
        (b"d3n0l4nd", "deno"),
        (b"MEI\x0c\x0b\x0a\x0b\x0e", "PyInstaller"),
        (b"console, EXECPATH_FD, PAYLOAD_POSITION, PAYLOAD_SIZE", "pkg"),
    ] {
        let runtime = executable(".rodata", marker);

        assert_eq!(scan(&runtime, 100).problems, []);
        assert_packed(&[&runtime, marker].concat(), packer);
    }
}

#[test]
fn an_application_in_a_section_is_a_gap_but_a_placeholder_is_not() {
    for (section, packer) in [
        (".bun", "bun"),
        (".note.sui", "deno"),
        ("pydata", "PyInstaller"),
        (".staticx.archive", "StaticX"),
        ("__managedcode", "Native AOT"),
    ] {
        assert_packed(&executable(section, &[1; 100]), packer);
    }

    assert_eq!(scan(&executable(".bun", &[0; 8]), 100).problems, []);
    assert_eq!(scan(&executable(".strtab", b"\0main\0pydata\0"), 100).problems, []);
}

#[test]
fn segments_are_found_through_moved_program_headers() {
    let note = b"\x0e\0\0\0\x04\0\0\0\0\0\0\0NODE_SEA_BLOB\0\0\0 \xdaC\x01";
    assert_packed(&with_segment(4, note), "SEA");
    assert_eq!(scan(&with_segment(1, note), 100).problems, []);

    let payload = vec![1; limits::CONSTANTS_BYTES_MIN as usize];
    let constants = |text: &[u8]| scan(&with_segment(1, &[&payload, text].concat()), 4096);
    assert_eq!(codes(&constants(b"\0NUITKA_ONEFILE_PARENT\0")), [PACKED_NOT_READ]);
    assert_eq!(constants(b"NUITKA_ONEFILE_PARENT\0").problems, []);
}

#[test]
fn upx_and_appimage_are_recognized_by_their_headers() {
    let mut bytes = executable(".data", b"");
    bytes[236..240].copy_from_slice(b"UPX!");
    assert_eq!(scan(&bytes, 100).problems, []);

    bytes[40..48].fill(0);
    assert_packed(&bytes, "UPX");

    bytes[8..11].copy_from_slice(b"AI\x02");
    assert_packed(&bytes, "AppImage");
}

fn compressed_sbom(components: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    write!(encoder, r#"{{"bomFormat":"CycloneDX","components":[{components}]}}"#).unwrap();
    encoder.finish().unwrap()
}

const LIBRARY: &str = r#"{"type":"library","group":"org.acme","name":"codec","version":"4.1",
    "components":[{"type":"library","name":"unnamed module"}]},{"type":"data","name":"classes"}"#;

#[test]
fn an_embedded_sbom_is_read_only_in_a_graalvm_executable() {
    let sbom = compressed_sbom(LIBRARY);

    for chunk in CHUNKS {
        let found = scan(&executable(".svm_heap", &sbom), chunk);
        assert_eq!(found.problems, []);
        assert_eq!(purls(&found), ["pkg:maven/org.acme/codec@4.1"]);
    }
    assert_eq!(scan(&executable(".data", &sbom), 100).packages, []);
}

#[test]
fn an_incomplete_graalvm_sbom_is_a_gap() {
    let partial = compressed_sbom(&format!(r#"{LIBRARY},{{"type":"library","name":"x"}}"#));

    for sbom in [&partial[..], &partial[..50], &compressed_sbom("")] {
        assert_eq!(codes(&scan(&executable(".svm_heap", sbom), 100)), [NATIVE_IMAGE_NOT_READ]);
    }
}

#[test]
fn libraries_and_object_files_are_not_executables() {
    for (name, file_type, entry, expected) in [
        ("server", 2, 1, true),
        ("server-1.2", 3, 1, true),
        ("libc.so.6", 3, 1, false),
        ("solver.oct", 3, 1, false),
        ("plugin", 3, 0, false),
        ("server.debug", 2, 1, false),
        ("object", 1, 0, false),
    ] {
        let mut bytes = executable(".data", b"");
        bytes[16] = file_type;
        bytes[24] = entry;

        let mut scanner = BinaryScanner::new(name);
        scanner.feed(&bytes);
        assert_eq!(scanner.finish().is_executable, expected, "{name}");
    }
}
