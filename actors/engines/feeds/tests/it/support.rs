//! Helpers that build archives and parts in memory.

use kedge_artifact::advisory::{Advisory, Scope};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, GenerationBuilder, Origin, PartBuilder};
use kedge_feeds::{Item, ParseError, Report, Source, parse};
use kedge_sha256::Sha256;
use std::io::{Cursor, Write};

#[expect(clippy::disallowed_methods, reason = "the test holds the files, not the engine")]
pub(crate) fn testdata(name: &str) -> Vec<u8> {
    let path = format!("{}/testdata/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

pub(crate) fn zip(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut writer = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in members {
        writer.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        writer.write_all(bytes).unwrap();
    }
    writer.finish().unwrap().into_inner()
}

/// Builds an OSV archive with one record for each Maven package, all rated with `score`.
pub(crate) fn maven(names: &[&str], score: &str) -> Vec<u8> {
    let record = String::from_utf8(testdata("osv/PYSEC-2030-1.json")).unwrap();
    let record = record.replace("PyPI", "Maven").replace("AV:N", score);
    let record = |(number, name): (usize, &&str)| {
        let record = record.replace("Test_Pkg", name);
        let record = record.replace("PYSEC-2030-1", &format!("GHSA-{number}"));
        (format!("{number}.json"), record.replace("CVE-2030-1111", &format!("CVE-2030-{number}")))
    };
    let members: Vec<(String, String)> = names.iter().enumerate().map(record).collect();
    let members: Vec<(&str, &[u8])> =
        members.iter().map(|(name, record)| (name.as_str(), record.as_bytes())).collect();
    zip(&members)
}

pub(crate) fn tar(members: &[(&str, &[u8])]) -> Vec<u8> {
    let mut out = Vec::new();
    for (name, bytes) in members {
        let mut header = [0u8; 512];
        header[..name.len()].copy_from_slice(name.as_bytes());
        header[124..135].copy_from_slice(format!("{:011o}", bytes.len()).as_bytes());
        header[156] = b'0';
        header[257..263].copy_from_slice(b"ustar\0");
        header[148..156].copy_from_slice(b"        ");
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
        out.extend(header);
        out.extend(*bytes);
        out.resize(out.len().div_ceil(512) * 512, 0);
    }
    out.resize(out.len() + 1024, 0);
    out
}

pub(crate) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(crate) fn xz(bytes: &[u8]) -> Vec<u8> {
    let options = lzma_rust2::XzOptions::with_preset(0);
    let mut encoder = lzma_rust2::XzWriter::new(Vec::new(), options).unwrap();
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

pub(crate) fn bzip2(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Builds an archive from the named Ubuntu test records.
pub(crate) fn ubuntu(names: &[&str]) -> Vec<u8> {
    let members: Vec<(String, Vec<u8>)> = names
        .iter()
        .map(|name| (format!("x/2030/{name}.json"), testdata(&format!("ubuntu/{name}.json"))))
        .collect();
    let members: Vec<(&str, &[u8])> =
        members.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())).collect();
    tar(&members)
}

pub(crate) const OSV: &str = "osv/osv-all.tar.xz";
pub(crate) const VEX: &str = "vex/vex-all.tar.xz";
pub(crate) const AMAZON: &str = "2/core/latest/x86_64/mirror.list";

/// Feed name, document name and content.
pub(crate) type Document = (&'static str, &'static str, Vec<u8>);

/// Returns a small, uncompressed document in every distribution format.
pub(crate) fn plain_documents() -> Vec<Document> {
    let ubuntu_osv = ["UBUNTU-CVE-2030-7001", "UBUNTU-CVE-2030-7002", "USN-9001-1"];
    let rhel = testdata("rhel/cve-2030-8001.json");
    vec![
        ("alpine", "v3.19/main.json", testdata("secdb-main.json")),
        ("alpine-rejections", "main.yaml", testdata("rejections.yaml")),
        ("wolfi", "os/security.json", testdata("wolfi.json")),
        ("debian", "tracker/data/json", testdata("debian.json")),
        ("debian-advisories", "DSA/list", testdata("dsa-list")),
        ("ubuntu", OSV, ubuntu(&ubuntu_osv)),
        ("ubuntu", VEX, ubuntu(&["CVE-2030-7001"])),
        ("rhel", "csaf_vex.tar.zst", tar(&[("2030/cve-2030-8001.json", &rhel)])),
        ("oracle", "com.oracle.elsa-all.xml.bz2", testdata("oval/oracle.xml")),
        ("sles", "suse.linux.enterprise.server.15.xml.bz2", testdata("oval/suse.xml")),
        ("azurelinux", "azurelinux-3.0-oval.xml", testdata("oval/azurelinux.xml")),
        ("photon", "cve_data_photon4.0.json", testdata("photon.json")),
        ("amazon", AMAZON, testdata("updateinfo.xml")),
        ("fedora", "updates", tar(&[("1.json", &testdata("bodhi.json"))])),
        ("arch", "all.json", testdata("arch.json")),
        ("echo", "data.json", testdata("echo.json")),
    ]
}

/// Returns the same documents, compressed as upstream publishes them.
pub(crate) fn distributions() -> Vec<Document> {
    let pack = |(driver, name, bytes): Document| {
        let bytes = match driver {
            "ubuntu" => xz(&bytes),
            "rhel" => zstd::encode_all(&*bytes, 1).unwrap(),
            "oracle" | "sles" => bzip2(&bytes),
            "amazon" | "fedora" => gzip(&bytes),
            _ => bytes,
        };
        (driver, name, bytes)
    };
    plain_documents().into_iter().map(pack).collect()
}

pub(crate) fn osv_zip(names: &[&str]) -> Vec<u8> {
    let files: Vec<(String, Vec<u8>)> = names
        .iter()
        .map(|name| (format!("{name}.json"), testdata(&format!("osv/{name}.json"))))
        .collect();
    let members: Vec<(&str, &[u8])> =
        files.iter().map(|(name, bytes)| (name.as_str(), bytes.as_slice())).collect();
    zip(&members)
}

pub(crate) fn read(
    driver: &str,
    document: &str,
    bytes: &[u8],
) -> Result<(Vec<Item>, Report), ParseError> {
    let mut items = Vec::new();
    let source = Source::named(driver).unwrap();
    let report = parse(source, document, &mut Cursor::new(bytes), &mut |item| items.push(item))?;
    assert_eq!(report.items, items.len());
    Ok((items, report))
}

pub(crate) fn advisories(driver: &str, document: &str, bytes: &[u8]) -> (Vec<Advisory>, Report) {
    let (items, report) = read(driver, document, bytes).unwrap();
    let advisory = |item| match item {
        Item::Advisory(advisory) => *advisory,
        other => panic!("not an advisory: {other:?}"),
    };
    (items.into_iter().map(advisory).collect(), report)
}

pub(crate) fn origin(driver: &str, document: &str, bytes: &[u8], fetched: i64) -> Origin {
    Origin {
        driver: driver.into(),
        document: document.into(),
        location: format!("test:{document}"),
        fetched: Timestamp(fetched),
        bytes: bytes.len() as u64,
        digest: hex::encode(Sha256::digest(bytes)),
        ..Origin::default()
    }
}

pub(crate) type Builder = GenerationBuilder<Vec<u8>>;

pub(crate) fn add(builder: &mut Builder, driver: &str, document: &str, bytes: &[u8], fetched: i64) {
    let (items, report) = read(driver, document, bytes).unwrap();
    let mut part = PartBuilder::new(origin(driver, document, bytes, fetched));
    items.into_iter().for_each(|item| part.add(item));
    builder.commit(part, report.skipped as u64).unwrap();
}

pub(crate) const ALMA: &str = "archive/refs/heads/master.tar.gz";
pub(crate) const KEV: &str = "sites/default/files/feeds/known_exploited_vulnerabilities.json";

/// Builds a generation that contains every feed.
pub(crate) fn everything(fetched: i64) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new()).unwrap();
    let pypi = osv_zip(&["PYSEC-2030-1", "PYSEC-2030-2"]);
    add(&mut builder, "osv", "PyPI/all.zip", &pypi, fetched);
    add(&mut builder, "osv", "crates.io/all.zip", &osv_zip(&["RUSTSEC-2030-0001"]), fetched);
    add(&mut builder, "govulndb", "vulndb.zip", &osv_zip(&["GO-2030-0001"]), fetched);
    add(&mut builder, "alpine", "v3.19/main.json", &testdata("secdb-main.json"), fetched);
    add(&mut builder, "debian", "tracker/data/json", &testdata("debian.json"), fetched);
    let alma = testdata("osv/ALSA-2030_100.json");
    let alma = gzip(&tar(&[("top/advisories/almalinux8/ALSA-2030:100.json", &alma)]));
    add(&mut builder, "alma", ALMA, &alma, fetched);
    add(&mut builder, "kev", KEV, &testdata("kev.json"), fetched);
    let epss = gzip(&testdata("epss.csv"));
    add(&mut builder, "epss", "epss_scores-current.csv.gz", &epss, fetched);
    add(&mut builder, "nvd", "rest/json/cves/2.0", &testdata("nvd.json"), fetched);
    add(&mut builder, "eol", "api/v1/products/full", &testdata("eol.json"), fetched);
    builder.finish(Timestamp(fetched + 1)).unwrap().0
}

pub(crate) fn open(bytes: Vec<u8>) -> Dataset {
    Dataset::open(Box::new(bytes)).unwrap()
}

pub(crate) fn distro(id: &str, version: &str) -> Scope {
    Scope::Distro { id: id.into(), version: version.into(), channel: String::new() }
}

pub(crate) fn ecosystem(name: &str) -> Scope {
    Scope::Ecosystem { name: name.into() }
}
