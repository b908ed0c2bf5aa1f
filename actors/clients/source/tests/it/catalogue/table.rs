// The catalog of cases. Included by `cases.rs`.

use Promise::{Any, Degraded, Ok as Exact, Reject};

pub(crate) const CASES: &[Case] = &[
    Case { id: "A01", what: "Path traversal in a name", promise: Any, expect: "ok 1",
        build: |at| one(at, debian().file("../../etc/x", "x")) },
    Case { id: "A02", what: "Absolute path", promise: Exact, expect: "ok 1",
        build: |at| one(at, tar().file("/etc/os-release", "ID=debian\n").file("/var/lib/dpkg/status", deb("good", "1"))) },
    Case { id: "A03", what: "Write through a planted link, in the same and a later layer", promise: Any, expect: "ok 2",
        build: |at| two(at, debian().entry(b"out", b'2', 0o777, "/../../../tmp").entry(b"in", b'2', 0o777, "app").file("out/x", "x"),
            tar().file("in/node_modules/through/package.json", module("through"))) },
    Case { id: "A04", what: "Two links that point to each other", promise: Exact, expect: "ok 1",
        build: |at| one(at, debian().entry(b"a", b'2', 0o777, "b").entry(b"b", b'2', 0o777, "a")) },
    Case { id: "A06a", what: "Hard link to a later file", promise: Any, expect: "ok 1",
        build: |at| one(at, debian().entry(b"early", b'1', 0o644, "late").file("late", "x")) },
    Case { id: "A06b", what: "Hard link to a missing file", promise: Any, expect: "ok 1",
        build: |at| one(at, debian().entry(b"early", b'1', 0o644, "never")) },
    Case { id: "A08", what: "Backslash, drive letter, invalid UTF-8, direction marks, escapes in names", promise: Any, expect: "degraded 1 entry_skipped",
        build: |at| one(at, debian().file("a\\b", "").file("C:\\x", "").entry(b"bad\xff", b'0', 0o644, "")
            .file("\u{202e}gpj.exe", "").file("\u{1b}[31m", "").pax(&[("path", "nul\0name")]).file("x", "")) },
    Case { id: "A09", what: "Names equal under case folding", promise: Exact, expect: "ok 2",
        build: |at| one(at, debian().file("a/node_modules/x/package.json", module("x")).file("A/node_modules/x/package.json", module("x"))) },
    Case { id: "A10", what: "Chain of 5,000 links, and a directory that contains itself", promise: Exact, expect: "ok 1",
        build: |at| {
            let mut layer = debian().entry(b"self/self", b'2', 0o777, "../self");
            for hop in 0..5000 {
                layer = layer.entry(format!("hop{hop}").as_bytes(), b'2', 0o777, &format!("hop{}", hop + 1));
            }
            one(at, layer)
        } },
    Case { id: "A13", what: "Package database three times in one layer", promise: Exact, expect: "ok 2",
        build: |at| one(at, debian().file(STATUS, deb("second", "2")).file(STATUS, format!("{}{}", deb("third", "3"), deb("fourth", "4")))) },
    Case { id: "A14a", what: "Package database in two layers", promise: Exact, expect: "ok 2",
        build: |at| two(at, debian(), tar().file(STATUS, format!("{}{}", deb("a", "1"), deb("b", "1")))) },
    Case { id: "A14b", what: "Package database deleted by the upper layer", promise: Any, expect: "degraded 0 package_database_missing",
        build: |at| two(at, debian(), tar().file("var/lib/dpkg/.wh.status", "")) },
    Case { id: "A16", what: "Opaque marker after content of the same layer", promise: Exact, expect: "ok 2",
        build: |at| two(at, debian().file("d/node_modules/low/package.json", module("low")),
            tar().file("d/node_modules/same/package.json", module("same")).file("d/.wh..wh..opq", "")) },
    Case { id: "A18", what: "Whiteout of a nonexistent path", promise: Exact, expect: "ok 1",
        build: |at| two(at, debian(), tar().file("etc/.wh.absent", "")) },
    Case { id: "A19", what: "200,000 empty files", promise: Exact, expect: "ok 1",
        build: |at| {
            let mut layer = debian();
            for index in 0..200_000 {
                layer = layer.entry(format!("f{index}").as_bytes(), b'0', 0o644, "");
            }
            one(at, layer)
        } },
    Case { id: "A22", what: "Pipe and devices at package database paths", promise: Any, expect: "degraded 0 package_database_missing,package_database_not_read",
        build: |at| one(at, tar().file("etc/os-release", "ID=debian\n").entry(STATUS.as_bytes(), b'6', 0o644, "")
            .entry(b"lib/apk/db/installed", b'3', 0o644, "").entry(b"var/lib/rpm/rpmdb.sqlite", b'4', 0o644, "")) },
    Case { id: "A23", what: "Setuid, foreign owner, extended attributes", promise: Exact, expect: "ok 1",
        build: |at| one(at, debian().entry(b"usr/bin/su", b'0', 0o4755, "")
            .pax(&[("SCHILY.xattr.security.capability", "x"), ("SCHILY.acl.access", "user::rwx")]).file("cap", "")) },
    Case { id: "B01", what: "4 MB of gzip that expands to 4 GiB", promise: Any, expect: "reject limit_exceeded",
        build: |at| Image::default().blob(&gzip_of_zeros(&promise_of(4 << 30), 64), NO_ID, GZIP).write(at) },
    Case { id: "B02", what: "1 MB of zstd that expands to 32 GiB", promise: Any, expect: "reject limit_exceeded",
        build: |at| {
            let frame = zstd(&vec![0; 128 << 20]);
            let blob = [zstd(&promise_of(u64::MAX)), frame.repeat(256)].concat();
            Image::default().blob(&blob, NO_ID, ZSTD).write(at)
        } },
    Case { id: "B04", what: "Truncated gzip with a correct digest", promise: Reject, expect: "reject layer_truncated",
        build: |at| {
            let bytes = debian().file("noise", (0..100_000_u32).flat_map(|n| (n.wrapping_mul(2_654_435_761) >> 7).to_le_bytes()).collect::<Vec<u8>>()).end();
            let blob = gzip(&bytes);
            Image::default().blob(&blob[..blob.len() / 2], &digest(&bytes), GZIP).write(at)
        } },
    Case { id: "B05a", what: "gzip with a wrong checksum", promise: Any, expect: "reject layer_malformed",
        build: |at| {
            let bytes = debian().end();
            let mut blob = gzip(&bytes);
            let place = blob.len() - 8;
            blob[place] ^= 1;
            Image::default().blob(&blob, &digest(&bytes), GZIP).write(at)
        } },
    Case { id: "B05b", what: "Trailing bytes after the gzip stream", promise: Any, expect: "reject layer_malformed",
        build: |at| {
            let bytes = debian().end();
            Image::default().blob(&[gzip(&bytes), vec![7; 1000]].concat(), &digest(&bytes), GZIP).write(at)
        } },
    Case { id: "B10a", what: "JARs nested 60 deep", promise: Any, expect: "degraded 1 java_nested_too_deep",
        build: |at| {
            let mut jar = jar_of("deepest");
            for _ in 0..60 {
                jar = zip(&[("inner.jar", &jar)], None);
            }
            one(at, debian().file("app.jar", jar))
        } },
    Case { id: "B10b", what: "40 JARs, each with 40 JARs, each with 40 JARs", promise: Any, expect: "degraded 2 java_too_many_archives",
        build: |at| {
            let wrap = |inner: &[u8]| {
                let names: Vec<String> = (0..40).map(|index| format!("{index}.jar")).collect();
                let members: Vec<(&str, &[u8])> = names.iter().map(|name| (name.as_str(), inner)).collect();
                zip(&members, None)
            };
            one(at, debian().file("app.jar", wrap(&wrap(&wrap(&jar_of("leaf"))))))
        } },
    Case { id: "B11a", what: "Layer compressed with xz", promise: Reject, expect: "reject layer_unsupported",
        build: |at| Image::default().blob(&[&b"\xfd7zXZ\0"[..], &[0; 100]].concat(), NO_ID, GZIP).write(at) },
    Case { id: "B11b", what: "Layer compressed with lz4", promise: Reject, expect: "reject layer_unsupported",
        build: |at| Image::default().blob(&[&b"\x04\x22\x4d\x18"[..], &[0; 100]].concat(), NO_ID, LAYER).write(at) },
    Case { id: "B11c", what: "Encrypted layer", promise: Reject, expect: "reject layer_unsupported",
        build: |at| Image::default().blob(&[1; 1000], NO_ID, "application/vnd.oci.image.layer.v1.tar+gzip+encrypted").write(at) },
    Case { id: "B12", what: "8 MB of one repeated letter", promise: Exact, expect: "ok 1",
        build: |at| one(at, debian().file("letters", vec![b'a'; 8 << 20])) },
    Case { id: "C01", what: "Layer that does not match its digest", promise: Reject, expect: "reject digest_mismatch",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let name = image.blobs.keys().next().cloned().expect("there is one blob");
            image.blobs.entry(name).and_modify(|bytes| bytes[40] ^= 1);
            image.write(at)
        } },
    Case { id: "C02", what: "Layer that does not match its diff ID", promise: Reject, expect: "reject diff_id_mismatch",
        build: |at| Image::default().blob(&gzip(&debian().end()), NO_ID, GZIP).write(at) },
    Case { id: "C04a", what: "No layers", promise: Exact, expect: "ok 0", build: |at| Image::default().write(at) },
    Case { id: "C04b", what: "Zero-byte layer", promise: Exact, expect: "ok 0",
        build: |at| Image::default().blob(b"", NO_ID, LAYER).write(at) },
    Case { id: "C05a", what: "300 nested indexes", promise: Any, expect: "reject limit_exceeded",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let config = image.config();
            let mut root = image.manifest(&config, "");
            for _ in 0..300 {
                root = image.index(&[root]);
            }
            image.rooted(at, &root)
        } },
    Case { id: "C05b", what: "Index that lists the same child 20,000 times", promise: Any, expect: "reject limit_exceeded",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let config = image.config();
            let child = image.manifest(&config, "");
            let root = image.index(&vec![child; 20_000]);
            image.rooted(at, &root)
        } },
    Case { id: "C10", what: "Foreign layer at an internal address", promise: Any, expect: "ok 1",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let config = image.config();
            let layer = image.layers[0].replace('}', r#","urls":["http://127.0.0.1:1/x","file:///etc/passwd"]}"#);
            image.layers[0] = layer;
            let root = image.manifest(&config, "");
            image.rooted(at, &root)
        } },
    Case { id: "C12", what: "20,000 references to one layer", promise: Any, expect: "reject limit_exceeded",
        build: |at| {
            let mut image = Image::default().layer(tar().file("x", "x"));
            image.layers = vec![image.layers[0].clone(); 20_000];
            image.diff_ids = vec![image.diff_ids[0].clone(); 20_000];
            image.write(at)
        } },
    Case { id: "C15", what: "Docker archive that references a file outside the archive", promise: Reject, expect: "reject archive_traversal",
        build: |at| {
            let manifest = r#"[{"Config":"../../../etc/passwd","Layers":[]}]"#;
            let path = at.join("archive.tar");
            std::fs::write(&path, tar().file("manifest.json", manifest).end()).expect("the folder takes files");
            format!("docker-archive:{}", path.display())
        } },
    Case { id: "C17", what: "Schema 1 manifest", promise: Reject, expect: "reject manifest_unsupported",
        build: |at| {
            let mut image = Image::default();
            let root = image.put(br#"{"schemaVersion":1,"name":"x","fsLayers":[],"history":[],"signatures":[]}"#, MANIFEST);
            image.rooted(at, &root)
        } },
    Case { id: "C18a", what: "No child for the platform", promise: Reject, expect: "reject platform_not_found",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let config = image.config();
            let child = image.manifest(&config, "");
            let children = ["s390x", "riscv64"].map(|name| child.replace('}', &format!(r#","platform":{{"os":"linux","architecture":"{name}"}}}}"#)));
            let root = image.index(&children);
            image.rooted(at, &root)
        } },
    Case { id: "C18b", what: "Attestation alongside the image", promise: Exact, expect: "ok 1",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let config = image.config();
            let child = image.manifest(&config, "");
            let platform = |os: &str, more: &str| child.replace('}', &format!(r#","platform":{{"os":"{os}","architecture":"{os}"}}{more}}}"#));
            let note = r#","annotations":{"vnd.docker.reference.type":"attestation-manifest"}"#;
            let root = image.index(&[platform("unknown", note), child.replace('}', r#","platform":{"os":"linux","architecture":"amd64"}}"#)]);
            image.rooted(at, &root)
        } },
    Case { id: "C19", what: "Manifest with 10 MB of annotations", promise: Any, expect: "reject limit_exceeded",
        build: |at| {
            let mut image = Image::default().layer(debian());
            let config = image.config();
            let note = format!(r#","annotations":{{"x":"{}"}}"#, "y".repeat(10 << 20));
            let root = image.manifest(&config, &note);
            image.rooted(at, &root)
        } },
    Case { id: "C20", what: "Artifact with the empty configuration", promise: Reject, expect: "reject not_an_image",
        build: |at| {
            let mut image = Image::default();
            let config = image.put(b"{}", "application/vnd.oci.empty.v1+json");
            let root = image.manifest(&config, "");
            image.rooted(at, &root)
        } },
    Case { id: "E01", what: "No package database", promise: Exact, expect: "ok 0",
        build: |at| one(at, tar().file("app", "x")) },
    Case { id: "E02", what: "dpkg status with a line of 8 MB, NUL bytes and 50,000 stanzas", promise: Any, expect: "degraded 50002 dpkg_stanza_malformed",
        build: |at| {
            let mut text = format!("{}Package: long\nStatus: install ok installed\nVersion: 1\nDescription: {}\n\nPackage: nu\0l\nStatus: install ok installed\nVersion: \x1b1\n\n", deb("good", "1"), "x".repeat(8 << 20));
            for index in 0..50_000 {
                text.push_str(&deb(&format!("p{index}"), "1"));
            }
            one(at, tar().file("etc/os-release", "ID=debian\n").file(STATUS, text))
        } },
    Case { id: "E03", what: "apk database with truncated lines", promise: Degraded, expect: "degraded 2 apk_stanza_malformed",
        build: |at| one(at, tar().file("etc/os-release", "ID=alpine\n").file("lib/apk/db/installed", "P:good\nV:1-r0\n\nP\nV\nP:\n:\n\nP:bad\n\n")) },
    Case { id: "E05", what: "Corrupt RPM databases", promise: Any, expect: "degraded 0 package_database_missing,rpm_database_unknown,rpm_ndb_damaged,rpm_sqlite_damaged",
        build: |at| one(at, tar().file("etc/os-release", "ID=fedora\n")
            .file("var/lib/rpm/rpmdb.sqlite", [&b"SQLite format 3\0"[..], &[0xff; 5000]].concat())
            .file("usr/lib/sysimage/rpm/Packages.db", [&b"RpmP"[..], &[0xff; 5000]].concat())
            .file("var/lib/rpm/Packages", vec![0xff; 5000])) },
    Case { id: "E06", what: "JAR in a WAR in an EAR", promise: Exact, expect: "ok 2",
        build: |at| {
            let war = zip(&[("WEB-INF/lib/inner.jar", &jar_of("inner"))], None);
            one(at, debian().file("app.ear", zip(&[("web.war", &war)], None)))
        } },
    Case { id: "E08a", what: "ZIP with path traversal in names", promise: Any, expect: "ok 2",
        build: |at| one(at, debian().file("a.jar", zip(&[("../../../x.jar", &jar_of("slip"))], None))) },
    Case { id: "E08b", what: "ZIP whose directory names differ from its member names", promise: Any, expect: "degraded 1 java_member_unreadable",
        build: |at| one(at, debian().file("a.jar", zip(&[("other.txt", &jar_of("split"))], Some(&["listed.jar"])))) },
    Case { id: "E09", what: "Text file named .jar", promise: Any, expect: "ok 1",
        build: |at| one(at, debian().file("text.jar", "this is no archive")) },
    Case { id: "E14", what: "Packed executable with invalid sizes", promise: Any,
        expect: "degraded 1 packed_executable_not_read",
        build: |at| {
            let mut elf = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x02\0\x3e\0\x01\0\0\0".to_vec();
            elf.extend_from_slice(&[0xff; 200]);
            elf.extend_from_slice(b"UPX!");
            elf.extend_from_slice(&[0xff; 4000]);
            let mut layer = debian();
            layer.header(b"usr/bin/packed", b'0', 0o755, b"", elf.len() as u64);
            layer.body(&elf);
            one(at, layer)
        } },
    Case { id: "E15", what: "os-release of 4 MB with a path as its id, and a second copy", promise: Any, expect: "degraded 1 file_too_large",
        build: |at| one(at, tar().file("etc/os-release", format!("ID=../../x\n{}", "A=b\n".repeat(1 << 20)))
            .file("usr/lib/os-release", "ID=\"../../etc/passwd\"\n").file(STATUS, deb("good", "1"))) },
    Case { id: "E16", what: "Line of 8 MB with 100,000 near misses of secrets", promise: Exact, expect: "ok 1",
        build: |at| one(at, debian().file("app/.env", "AKIA0000000000000000_=ghp_x ".repeat(100_000) + &"x".repeat(8 << 20))) },
    Case { id: "E17", what: "METADATA of 8 MB, RECORD with host paths", promise: Any, expect: "ok 2",
        build: |at| one(at, debian().file("x/a-1.dist-info/METADATA", format!("Metadata-Version: 2.1\nName: a\nVersion: 1\n\n{}", "x".repeat((8 << 20) - 100)))
            .file("x/a-1.dist-info/RECORD", "/etc/passwd,,\n../../../etc/shadow,,\n")) },
    // These images are neither opened nor reported yet. The outcome should be "degraded".
    Case { id: "E19", what: "AppImage and squashfs images", promise: Any, expect: "ok 1",
        build: |at| one(at, debian().file("a.AppImage", [&b"\x7fELF\x02\x01\x01\0AI\x02"[..], &[0; 500], b"hsqs", &[0xff; 500]].concat())
            .file("var/lib/snapd/snaps/x_1.snap", [&b"hsqs"[..], &[0xff; 500]].concat())) },
    Case { id: "E20", what: "Corrupt certificates and keystores", promise: Any, expect: "ok 1",
        build: |at| one(at, debian().file("etc/ssl/deep.der", b"\x30\x84\xff\xff\xff\xff".repeat(10_000))
            .file("cacerts", b"\xfe\xed\xfe\xed\0\0\0\x02\xff\xff\xff\xff".repeat(1000))) },
];
