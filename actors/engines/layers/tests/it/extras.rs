//! Tests the optional analyzers on whole layers and images.

use crate::support::{TarBytes, image, paths, tar};
use kedge_artifact::extras::{FileChange, MalwareOutcome, Password, State, analyzer};
use kedge_layers::decode::Encoding;
use kedge_layers::extras::{BodyScan, ExtrasOptions, ExtrasSpec, MalwareScanner, Verdict};
use kedge_layers::layer::{LayerExpectation, LayerFacts, LayerWalk, Limits, read_layer};
use kedge_layers::tree::{Analysis, SquashOptions, squash};
use std::sync::Arc;

/// Assembles a token with a valid checksum. Its owner published it after revoking it.
fn token() -> String {
    ["ghp_zQWBuTSOoRi4A9", "spHcVY5ncnsDkxkJ", "0mLq17"].concat()
}

/// A hash in shadow(5) format.
const HASH: &str = "$6$pepper$0123456789abcdefghij";

fn all() -> ExtrasOptions {
    let spec = ExtrasSpec {
        secrets: Some(Vec::new()),
        content: vec![("todo".into(), "TO-?DO".into())],
        retrieve: vec!["/etc/passwd".into(), "/etc/os-release".into(), "/none".into()],
        retrieve_bytes_max: 1000,
        accounts: true,
        package_files: true,
    };
    spec.compile().unwrap()
}

fn read(layer: &TarBytes, extras: &ExtrasOptions) -> Arc<LayerFacts> {
    let limits = Limits { extras: extras.clone(), ..Limits::default() };
    let bytes = layer.end();
    Arc::new(
        read_layer(&bytes[..], Encoding::Plain, &LayerExpectation::default(), &limits).unwrap(),
    )
}

fn analyzed(layers: &[&TarBytes], extras: &ExtrasOptions) -> Analysis {
    let layers: Vec<_> = layers.iter().map(|layer| read(layer, extras)).collect();
    let options = SquashOptions { extras: extras.clone(), ..SquashOptions::default() };
    squash(&image(), &layers, &options).unwrap()
}

fn sample() -> (TarBytes, TarBytes) {
    let (mut low, mut high) = (tar(), tar());
    low.file("app/.env", format!("# first\nGITHUB={}\n", token()));
    low.file("app/kept.env", format!("\n\nA=1\nTOKEN={}\nTODO: move\n", token()));
    low.file("etc/passwd", format!("root:x:0:0:r:/root:/bin/sh\nold:{HASH}:7:7::/:/bin/sh\n"));
    low.file("etc/shadow", format!("root:{HASH}:1::::::\n"));
    low.symlink("etc/os-release", "../usr/lib/os-release").file("usr/lib/os-release", "ID=x\n");
    low.file("bin/tool", b"\0ELF TODO");
    high.whiteout("app/.env").file("new", "nothing\nTO-DO\n");
    (low, high)
}

#[test]
fn secrets_of_all_layers_are_found_and_distinguished() {
    let (low, high) = sample();
    let analysis = analyzed(&[&low, &high], &all());
    let found = &analysis.extras.secrets;
    let rows: Vec<_> =
        found.iter().map(|it| (it.path.as_str(), it.line, it.rule.as_str(), it.removed)).collect();
    assert_eq!(
        rows,
        [("/app/.env", 2, "GITHUB_TOKEN", true), ("/app/kept.env", 4, "GITHUB_TOKEN", false)]
    );
    assert!(found.iter().all(|it| it.checked && it.layer == low.facts().diff_id));
    // The same secret has the same fingerprint in both files.
    assert_eq!(found[0].fingerprint, found[1].fingerprint);
    assert!(analysis.extras.pattern("GITHUB_TOKEN").starts_with("gh"));
    assert!(!paths(&analysis).contains(&"/app/.env"));
    // The SBOM does not depend on the enabled analyzers.
    assert_eq!(analysis.sbom, analyzed(&[&low, &high], &ExtrasOptions::default()).sbom);
}

#[test]
fn lines_kept_files_and_accounts() {
    let (low, high) = sample();
    let extras = analyzed(&[&low, &high], &all()).extras;
    let content: Vec<_> =
        extras.content.iter().map(|it| (it.path.as_str(), it.lines.as_slice())).collect();
    assert_eq!(content, [("/app/kept.env", &[5_u64][..]), ("/new", &[2][..])]);
    let kept: Vec<&str> = extras.retrieved.iter().map(|it| it.path.as_str()).collect();
    assert_eq!(kept, ["/etc/passwd"]);
    let row = |name: &str| extras.states.iter().find(|row| row.name == name).unwrap();
    let retrieved = row(analyzer::RETRIEVED);
    assert_eq!(retrieved.state, State::Partial);
    let reported = "/etc/os-release resolves to /usr/lib/os-release, which is not in the list of \
                files to retrieve; files to retrieve that are not in the image: 1 of 3";
    assert_eq!(retrieved.why, reported);
    let accounts: Vec<_> =
        extras.accounts.iter().map(|it| (it.name.as_str(), it.password)).collect();
    assert_eq!(accounts, [("root", Password::Set), ("old", Password::Set)]);
    assert_eq!(row(analyzer::SECRETS).state, State::Done);
    assert!(row(analyzer::SECRETS).why.contains("1 file binary"), "{}", row(analyzer::SECRETS).why);
    assert_eq!(row(analyzer::MALWARE).state, State::Off);
    assert_eq!(row(analyzer::CONFIG).state, State::NotRun);
}

#[test]
fn no_value_and_no_hash_is_in_any_output() {
    let (low, high) = sample();
    let options = all();
    let facts = read(&low, &options);
    let analysis = analyzed(&[&low, &high], &options);
    let config = bincode::config::standard();
    let outputs = [
        bincode::serde::encode_to_vec(&*facts, config).unwrap(),
        bincode::serde::encode_to_vec(&analysis.extras, config).unwrap(),
        serde_json::to_vec(&analysis.extras).unwrap(),
        serde_json::to_vec(&analysis.sbom).unwrap(),
        format!("{facts:?}{analysis:?}{options:?}").into_bytes(),
    ];
    let token = token();
    for (index, output) in outputs.iter().enumerate() {
        for secret in [token.as_str(), &token[4..34], HASH, &HASH[10..]] {
            let found = output.windows(secret.len()).any(|window| window == secret.as_bytes());
            assert!(!found, "output {index} has {secret}");
        }
    }
}

#[test]
fn pieces_codec_and_keys() {
    let (low, _) = sample();
    let options = all();
    let whole = read(&low, &options);
    let limits = Limits { extras: options.clone(), ..Limits::default() };
    for size in [1, 511, 4096] {
        let mut walk = LayerWalk::new(&limits);
        low.end().chunks(size).for_each(|chunk| walk.feed(chunk).unwrap());
        assert_eq!(walk.finish(None).unwrap().extras, whole.extras, "pieces of {size}");
    }
    let config = bincode::config::standard();
    let bytes = bincode::serde::encode_to_vec(&*whole, config).unwrap();
    let (back, _): (LayerFacts, _) = bincode::serde::decode_from_slice(&bytes, config).unwrap();
    assert_eq!(back, *whole);
    assert_eq!(whole.extras.key, options.key());
    assert_eq!(read(&low, &ExtrasOptions::default()).extras.key, "");
    // Facts read with other options are not reused.
    let other = SquashOptions { extras: options, ..SquashOptions::default() };
    let plain = [read(&low, &ExtrasOptions::default())];
    let extras = squash(&image(), &plain, &other).unwrap().extras;
    assert_eq!(extras.state(analyzer::SECRETS), State::Partial);
    assert!(
        extras.states.iter().any(|row| row.why.contains("1 layer was read without this analyzer"))
    );
}

#[test]
fn all_is_off_unless_it_is_switched_on() {
    let (low, high) = sample();
    let extras = analyzed(&[&low, &high], &ExtrasOptions::default()).extras;
    for name in [analyzer::SECRETS, analyzer::CONTENT, analyzer::RETRIEVED, analyzer::ACCOUNTS] {
        assert_eq!(extras.state(name), State::Off, "{name}");
    }
    assert_eq!(extras.state(analyzer::FILES), State::Done);
    assert!(extras.secrets.is_empty() && extras.retrieved.is_empty() && extras.malware.is_none());
}

/// Detects `virus`, and becomes unreachable on `crash`.
struct Fake(Vec<u8>);

impl BodyScan for Fake {
    fn begin(&mut self) -> Result<(), String> {
        self.0.clear();
        Ok(())
    }

    fn chunk(&mut self, bytes: &[u8]) -> Result<(), String> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn end(&mut self) -> Result<Verdict, String> {
        match self.0.as_slice() {
            b"virus" => Ok(Verdict::Found("Test".into())),
            b"crash" => Err("gone".into()),
            b"odd" => Ok(Verdict::Skipped("not understood".into())),
            _ => Ok(Verdict::Clean),
        }
    }
}

fn scanned(files: &[(&str, &str)], open: bool) -> (kedge_artifact::extras::Extras, bool) {
    let scanner = MalwareScanner::new("fake", "1", 100, move || match open {
        true => Ok(Box::new(Fake(Vec::new())) as Box<dyn BodyScan>),
        false => Err("no daemon".to_owned()),
    });
    let options = ExtrasOptions { malware: Some(scanner), ..ExtrasOptions::default() };
    let mut layer = tar();
    files.iter().for_each(|(name, body)| {
        layer.file(name, body);
    });
    let kept = read(&layer, &options).extras.is_cacheable();
    (analyzed(&[&layer], &options).extras, kept)
}

#[test]
fn malware_scans_report_their_completeness() {
    let large = "x".repeat(101);
    for (files, open, outcome, state, kept) in [
        (vec![("a", "fine")], true, MalwareOutcome::Clean, State::Done, true),
        (vec![("a", "virus"), ("b", "b")], true, MalwareOutcome::Found, State::Done, true),
        (vec![("a", "a"), ("b", "crash")], true, MalwareOutcome::Partial, State::Partial, false),
        (vec![("a", "a"), ("b", "odd")], true, MalwareOutcome::Partial, State::Partial, true),
        (
            vec![("a", "a"), ("b", large.as_str())],
            true,
            MalwareOutcome::Partial,
            State::Partial,
            true,
        ),
        (vec![("a", "a")], false, MalwareOutcome::NotRun, State::NotRun, false),
    ] {
        let (extras, may_be_kept) = scanned(&files, open);
        let scan = extras.malware.as_ref().unwrap();
        let row = extras.states.iter().find(|row| row.name == analyzer::MALWARE).unwrap();
        assert_eq!((scan.outcome, row.state), (outcome, state), "{files:?}: {}", row.why);
        assert_eq!(may_be_kept, kept, "{files:?}");
    }
    let (extras, _) = scanned(&[("d/a", "virus")], true);
    let found = &extras.malware.unwrap().findings;
    assert_eq!((found[0].path.as_str(), found[0].signature.as_str()), ("/d/a", "Test"));
}

/// One file is unchanged, and a later layer changes one and deletes another.
#[test]
fn files_are_verified_against_package_checksums() {
    // Checksums of "same\n" and of "old\n", which is now "new\n".
    let dpkg = "847676261680bff61c72961c8198abc0  usr/bin/same\n\
                814fa5ca98406a903e22b43d9b610105  usr/bin/changed\n\
                847676261680bff61c72961c8198abc0  usr/share/doc/gone\n";
    let (mut low, mut high) = (tar(), tar());
    low.symlink("bin", "usr/bin").file("usr/bin/same", "same\n").file("usr/bin/changed", "old\n");
    low.file("var/lib/dpkg/info/tool:amd64.md5sums", dpkg).file("usr/share/doc/gone", "same\n");
    high.file("usr/bin/changed", "new\n").whiteout("usr/share/doc/gone");
    let spec = ExtrasSpec { package_files: true, ..ExtrasSpec::none() };
    let analysis = analyzed(&[&low, &high], &spec.compile().unwrap());
    let found: Vec<_> = analysis
        .altered
        .iter()
        .map(|it| (it.package.as_str(), it.path.as_str(), it.change))
        .collect();
    assert_eq!(
        found,
        [
            ("tool", "/usr/bin/changed", FileChange::Changed),
            ("tool", "/usr/share/doc/gone", FileChange::Missing),
        ]
    );
    assert_eq!(analysis.extras.state(analyzer::PACKAGE_FILES), State::Done);
    let off = analyzed(&[&low, &high], &ExtrasOptions::default());
    assert!(off.altered.is_empty());
    let row = off.extras.states.iter().find(|row| row.name == analyzer::PACKAGE_FILES).unwrap();
    assert!(row.state == State::Off && row.why.contains("analyzers.package_files"), "{row:?}");
}

#[test]
fn every_file_has_a_checksum_when_all_are_hashed() {
    let (mut low, mut high) = (tar(), tar());
    low.file("etc/motd", "old\n").file("etc/kept", "same\n");
    high.file("etc/motd", "new\n");
    let spec = ExtrasSpec { package_files: true, ..ExtrasSpec::none() };
    let analysis = analyzed(&[&low, &high], &spec.compile().unwrap());
    for (path, content) in [("/etc/motd", "new\n"), ("/etc/kept", "same\n")] {
        let file = analysis.files.iter().find(|file| file.path == path).unwrap();
        assert_eq!(file.sha256, Some(kedge_artifact::digest::Digest::of(content.as_bytes())));
    }
}
