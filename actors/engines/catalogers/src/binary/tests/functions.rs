//! Tests of the function table layouts of all Go versions.

use super::*;
use kedge_artifact::go::GoCode;
use kedge_artifact::package::Package;

const NAMES: [&str; 8] = [
    "runtime.main",
    "main.main",
    "type:.eq.net/url.URL",
    "net/url.(*URL).Parse",
    "example.org/one/api.Get.func1",
    "example.org/Two/v2.(*Client).Do",
    "gopkg.in/x%2ev3.New",
    "cmpbody",
];

/// The first byte of a layout: Go 1.2, 1.16, 1.18 and 1.20.
const LAYOUTS: [u8; 4] = [0xfb, 0xfa, 0xf0, 0xf1];

fn table(program: &Program, layout: u8, names: &[&str]) -> Vec<u8> {
    let mut bytes = program.number(0xffff_ff00 | u64::from(layout), 4);
    bytes.extend([0, 0, 1, if program.wide { 8 } else { 4 }]);
    let texts: Vec<u8> = names.iter().flat_map(|name| [name.as_bytes(), b"\0"].concat()).collect();
    if layout == 0xfb {
        // Two functions, then the offset of the file table, which comes last.
        let index: Vec<u8> = [2, 1, 2, 3, 4, 5].into_iter().flat_map(|n| program.word(n)).collect();
        bytes.extend(index);
        // A function descriptor ends with a number, and line tables are interleaved with the names.
        let body = [&texts[..], &[2, 0x41, 3, 0, 0x2e, 0], b"runtime.init\0", &[7, 1]].concat();
        let end = bytes.len() + 4 + 8 + body.len();
        bytes.extend(program.number(end as u64, 4));
        bytes.extend([0x61, 0x2e, 0x62, 0, 1, 0, 0, 0]);
        bytes.extend(body);
        bytes.extend(b"no.name\0");
        return bytes;
    }
    let words = if layout == 0xfa { 7 } else { 8 };
    let start = bytes.len() + words * program.word(0).len() + 5;
    let mut header = vec![8, 3, start as u64, (start + texts.len()) as u64];
    if layout != 0xfa {
        header.insert(2, ADDRESS);
    }
    header.resize(words, 0);
    bytes.extend(header.into_iter().flat_map(|number| program.word(number)));
    bytes.resize(start, 0);
    bytes.extend(texts);
    bytes.extend(b"no.name\0");
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

fn program(wide: bool, big: bool, tables: &[Vec<u8>]) -> Vec<u8> {
    let mut program = Program::new(wide, big);
    program.section(&filler(5000));
    for table in tables {
        program.section(table);
    }
    program.section(&go_info("go1.22.3", &marked(LIST)));
    program.section(&filler(900));
    program.finish()
}

fn codes(found: &CatalogResult) -> Vec<GoCode> {
    let code = |package: &Package| {
        let PackageDetails::Go { code, .. } = &package.details else {
            panic!("no Go module: {package:?}")
        };
        code.clone()
    };
    found.packages.iter().map(code).collect()
}

#[test]
fn the_code_of_each_module_is_known_in_all_layouts() {
    for (wide, big) in [(true, false), (true, true), (false, false), (false, true)] {
        for layout in LAYOUTS {
            let table = table(&Program::new(wide, big), layout, &NAMES);
            let bytes = program(wide, big, &[table]);
            for chunk in [1, 100, 512, 4096, bytes.len()] {
                let what = format!("wide {wide} big {big} layout {layout:x} chunk {chunk}");
                let found = scan(&bytes, chunk);
                assert_eq!(listed(&found), GO_LISTED);
                let codes = codes(&found);
                if layout == 0xfb && big {
                    assert!(codes.iter().all(|code| code.open().is_none()), "{what}");
                    assert_eq!(found.problems[0].code, "go_functions_unknown");
                    continue;
                }
                assert_eq!(found.problems, [], "{what}");
                let open: Vec<_> = codes.iter().map(|code| code.open().expect(&what)).collect();
                // The main module, a replaced module, and an unused module.
                assert!(open[0].has_function("cmd/x", "main"), "{what}");
                assert!(open[1].has_function("api", "Get") && !open[1].has_package(""), "{what}");
                assert!(open[2].has_function("", "Client.Do"), "{what}");
                assert!(open[3].is_empty(), "{what}");
                assert!(open[4].has_function("net/url", "URL.Parse"), "{what}");
                assert!(!open[4].has_function("net/url", "Parse") && !open[4].has_package("no"));
            }
        }
    }
}

#[test]
fn programs_in_programs_count_too() {
    let plain = Program::new(true, false);
    let inner = table(&plain, 0xf1, &["runtime.main", "net/url.ParseQuery"]);
    let found = scan(&program(true, false, &[inner, table(&plain, 0xf1, &NAMES)]), 4096);
    let stdlib = codes(&found)[4].open().unwrap();
    assert!(["ParseQuery", "URL.Parse"].iter().all(|name| stdlib.has_function("net/url", name)));
}

#[test]
fn unreadable_table_leaves_the_code_unknown() {
    let plain = Program::new(true, false);
    let unknown = |table: Vec<u8>| {
        let found = scan(&program(true, false, &[table]), 4096);
        assert_eq!(listed(&found), GO_LISTED);
        assert!(codes(&found).iter().all(|code| code.open().is_none()));
        found.problems.len()
    };
    // Not a Go program's table, an unknown layout, or invalid offsets.
    assert_eq!(unknown(table(&plain, 0xf1, &["main.main"])), 0);
    assert_eq!(unknown(table(&plain, 0xf2, &NAMES)), 0);
    for (at, value) in [(32, u64::MAX), (32, 1 << 60), (40, 0), (40, u64::MAX), (32, 3)] {
        let mut table = table(&plain, 0xf1, &NAMES);
        table[at..at + 8].copy_from_slice(&value.to_le_bytes());
        unknown(table);
    }
    // The names extend past the end of the file.
    let mut long = table(&plain, 0xf1, &NAMES);
    long[40..48].copy_from_slice(&(1u64 << 20).to_le_bytes());
    assert_eq!(unknown(long), 1);
    let many = vec![table(&plain, 0xf1, &NAMES); 9].concat();
    assert_eq!(unknown(many), 1);
}

#[test]
fn platform_is_detected() {
    let platforms = |list: &str, wide, big| {
        let mut program = Program::new(wide, big);
        program.section(&go_info("go1.22.3", &marked(list)));
        let mut bytes = program.finish();
        let machine: [u8; 2] = if big { [0, 22] } else { [183, 0] };
        bytes[18..20].copy_from_slice(&machine);
        codes(&scan(&bytes, 4096))[0].platforms.clone()
    };
    assert_eq!(platforms(LIST, true, false), ["linux/arm64"]);
    assert_eq!(platforms(LIST, true, true), ["linux/s390x"]);
    let list = format!("{LIST}build\tGOARCH=mips\nbuild\tGOOS=plan9\n");
    assert_eq!(platforms(&list, true, false), ["plan9/mips"]);
}
