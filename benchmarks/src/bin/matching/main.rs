//! Matching benchmarks: single images of 1,000 packages, and a fleet of 10,000 images.
//!
//! Run by `benchmarks/feeds.sh`. The data is synthetic unless `KEDGE_FEEDS` names a mirror
//! directory (organized by host and path) with Debian, PyPI, Go, crates.io and Maven data. The
//! arguments `images`, `fleet` and `plans` select parts.
//! Fleet times are single-thread CPU times, which
//! machine load barely affects. Single images use wall time, because they are too fast for kernel
//! accounting. The allocator is the same as a node's.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "a benchmark of fixed input")]

mod plans;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::BufReader;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use kedge_artifact::advisory::{
    Advisory, Affected, Fix, FixState, Level, Qualifiers, Range, RangeKind, Scope, Severity,
    SeverityRank, SeverityScheme, Ssvc, Verdict, Vulnerability, VulnerabilityStatus,
};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::sbom::{Generator, SBOM_SCHEMA, Sbom, Target, TargetKind};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Dataset, GenerationBuilder, Origin, PartBuilder};
use kedge_feeds::{Item, Source, parse};
use kedge_matcher::{AdvisoryCache, MatchOptions, Matching, find_matches};
use kedge_version::Scheme;

/// Driver, document name and path in the mirror.
const DOCUMENTS: [(&str, &str, &str); 5] = [
    ("debian", "tracker/data/json", "security-tracker.debian.org/tracker/data/json"),
    ("osv", "PyPI/all.zip", "osv-vulnerabilities.storage.googleapis.com/PyPI/all.zip"),
    ("osv", "crates.io/all.zip", "osv-vulnerabilities.storage.googleapis.com/crates.io/all.zip"),
    ("osv", "Maven/all.zip", "osv-vulnerabilities.storage.googleapis.com/Maven/all.zip"),
    ("govulndb", "vulndb.zip", "vuln.go.dev/vulndb.zip"),
];

const IMAGES: usize = 10_000;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A deterministic generator (Knuth's MMIX).
struct Dice(u64);

impl Dice {
    fn below(&mut self, sides: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((self.0 >> 33) as usize) % sides
    }

    /// Returns a number that is skewed toward small values.
    fn skewed(&mut self, sides: usize) -> usize {
        let sides = self.below(sides) + 1;
        let sides = self.below(sides) + 1;
        self.below(sides)
    }
}

/// A package that advisories name, with the versions that images may have.
struct KnownPackage {
    kind: PackageKind,
    name: String,
    newest: String,
    old: String,
}

struct Data {
    dataset: Dataset,
    known: Vec<KnownPackage>,
    advisories: usize,
    rows: usize,
}

fn read_mirror(folder: &Path) -> Vec<(&'static str, &'static str, Vec<Item>)> {
    let read = |(driver, document, path): (&'static str, &'static str, &str)| {
        let mut items = Vec::new();
        let mut file = BufReader::new(File::open(folder.join(path)).ok()?);
        let source = Source::named(driver)?;
        parse(source, document, &mut file, &mut |item| items.push(item)).unwrap();
        Some((driver, document, items))
    };
    DOCUMENTS.into_iter().filter_map(read).collect()
}

fn made_up() -> Vec<(&'static str, &'static str, Vec<Item>)> {
    let mut dice = Dice(7);
    let mut debian = Vec::new();
    let mut pypi = Vec::new();
    for number in 0..40_000 {
        let (scope, name, level, into) = match dice.below(3) {
            0 => {
                let scope = Scope::Ecosystem { name: "pypi".into() };
                (scope, format!("pypi-{}", dice.skewed(5_000)), Level::Module, &mut pypi)
            }
            _ => {
                let (id, version, channel) = ("debian".into(), "12".into(), String::new());
                let scope = Scope::Distro { id, version, channel };
                (scope, format!("deb-{}", dice.skewed(3_000)), Level::Source, &mut debian)
            }
        };
        let fixed = (dice.below(10) > 0).then(|| format!("{}.{}.0", dice.below(9), dice.below(30)));
        into.push(Item::Advisory(Box::new(advisory(number, scope, name, level, fixed))));
    }
    vec![("debian", "tracker/data/json", debian), ("osv", "PyPI/all.zip", pypi)]
}

fn advisory(
    number: usize,
    scope: Scope,
    package: String,
    level: Level,
    fixed: Option<String>,
) -> Advisory {
    let state = if fixed.is_some() { FixState::Fixed } else { FixState::NotFixed };
    let fix = Fix { state, versions: fixed.iter().cloned().collect(), ..Fix::default() };
    let kind = RangeKind::Ecosystem;
    let rank = SeverityRank::ALL[1 + number % 5];
    Advisory {
        vulnerability: Vulnerability {
            id: format!("CVE-2030-{}", 10_000 + number),
            driver: "made-up".into(),
            aliases: Vec::new(),
            upstream: Vec::new(),
            status: VulnerabilityStatus::Active,
            published: None,
            modified: None,
            withdrawn: None,
            summary: "something can be made to do something else".into(),
            details: "x".repeat(600),
            cwes: vec!["CWE-79".into()],
            ssvc: Ssvc::default(),
            references: Vec::new(),
            severities: vec![Severity {
                scheme: SeverityScheme::Word,
                value: rank.as_str().into(),
                source: "made-up".into(),
                score: None,
                rank,
            }],
        },
        affected: vec![Affected {
            scope,
            package,
            level,
            verdict: Verdict::Affected,
            ranges: vec![Range { kind, introduced: None, fixed, last_affected: None }],
            versions: Vec::new(),
            qualifiers: Qualifiers::default(),
            fix,
        }],
    }
}

/// Returns the package kind and version scheme for a scope, if the fleet uses it.
fn kind_of(scope: &Scope) -> Option<(PackageKind, Scheme)> {
    match scope {
        Scope::Distro { id, version, .. } if id == "debian" && version == "12" => {
            Some((PackageKind::Deb, Scheme::Deb))
        }
        Scope::Distro { .. } | Scope::Cpe => None,
        Scope::Ecosystem { name } => match name.as_str() {
            "pypi" => Some((PackageKind::Python, Scheme::Pep440)),
            "crates.io" => Some((PackageKind::Rust, Scheme::Semver)),
            "maven" => Some((PackageKind::Java, Scheme::Maven)),
            "go" => Some((PackageKind::Go, Scheme::Go)),
            _ => None,
        },
    }
}

fn build() -> Data {
    let parts = match std::env::var_os("KEDGE_FEEDS") {
        Some(folder) => read_mirror(&PathBuf::from(folder)),
        None => made_up(),
    };
    let mut known: BTreeMap<(Scope, String), KnownPackage> = BTreeMap::new();
    let mut builder = GenerationBuilder::new(Vec::new()).unwrap();
    let (mut advisories, mut rows) = (0, 0);
    for (driver, document, items) in parts {
        let mut part = PartBuilder::new(Origin {
            driver: driver.into(),
            document: document.into(),
            location: String::new(),
            fetched: Timestamp(1),
            bytes: 1,
            digest: "0".repeat(64),
            changed_until: None,
            statements: Default::default(),
        });
        for item in items {
            if let Item::Advisory(advisory) = &item {
                advisories += 1;
                rows += advisory.affected.len();
                advisory.affected.iter().for_each(|row| learn(&mut known, row));
            }
            part.add(item);
        }
        builder.commit(part, 0).unwrap();
    }
    let (bytes, _) = builder.finish(Timestamp(2)).unwrap();
    println!("{} advisories, {rows} rows, {:.1} MiB", advisories, bytes.len() as f64 / 1048576.0);
    let dataset = Dataset::open(Box::new(bytes)).unwrap();
    Data { dataset, known: known.into_values().collect(), advisories, rows }
}

/// Records a package's newest and oldest fixed versions, used as its current and outdated versions.
fn learn(known: &mut BTreeMap<(Scope, String), KnownPackage>, row: &Affected) {
    let Some((kind, scheme)) = kind_of(&row.scope) else { return };
    let fixes = row.ranges.iter().filter_map(|range| range.fixed.as_ref());
    let fixes = fixes.filter(|version| scheme.validate(version).is_ok());
    for fixed in fixes {
        let key = (row.scope.clone(), row.package.clone());
        let package = known.entry(key).or_insert_with(|| KnownPackage {
            kind,
            name: row.package.clone(),
            newest: fixed.clone(),
            old: fixed.clone(),
        });
        if scheme.compare(fixed, &package.newest).unwrap().is_gt() {
            package.newest.clone_from(fixed);
        }
        if scheme.compare(fixed, &package.old).unwrap().is_lt() {
            package.old.clone_from(fixed);
        }
    }
}

/// Generates an image in which half of the packages have advisories. One in ten of those is
/// outdated.
fn image(data: &Data, packages: usize, dice: &mut Dice) -> Sbom {
    let mut chosen = BTreeSet::new();
    while chosen.len() < packages / 2 {
        chosen.insert(dice.skewed(data.known.len()));
    }
    let known = chosen.into_iter().map(|index| {
        let known = &data.known[index];
        let version = if dice.below(10) == 0 { &known.old } else { &known.newest };
        package(known.kind, &known.name, version)
    });
    let mut all: Vec<Package> = known.collect();
    let missing = packages - all.len();
    all.extend((0..missing).map(|number| {
        let kind = if number % 2 == 0 { PackageKind::Deb } else { PackageKind::Python };
        package(kind, &format!("unknown-{}", dice.below(20_000)), "1.0")
    }));
    Sbom {
        schema: SBOM_SCHEMA,
        generator: Generator { name: "kedge".into(), version: "bench".into() },
        target: Target {
            kind: TargetKind::Image,
            manifest: None,
            config: None,
            platform: None,
            layers: Vec::new(),
        },
        distro: Some(Distro { id: "debian".into(), version_id: "12".into(), ..Distro::default() }),
        packages: all,
        problems: Vec::new(),
        relationships: Vec::new(),
        projects: Vec::new(),
        authorship: Default::default(),
        license_texts: Default::default(),
    }
}

fn package(kind: PackageKind, name: &str, version: &str) -> Package {
    Package {
        id: PackageId::derive(kind, name, version, "", ""),
        name: name.into(),
        version: version.into(),
        kind,
        purl: String::new(),
        architecture: None,
        source: None,
        licenses: Vec::new(),
        locations: Vec::new(),
        owned_by: None,
        author: None,
        hashes: Vec::new(),
        licensing: None,
        development: false,
        size: None,
        origin: None,
        details: PackageDetails::None,
    }
}

fn report(what: &str, mut times: Vec<Duration>) {
    times.sort_unstable();
    let at = |share: f64| times[((times.len() - 1) as f64 * share) as usize].as_secs_f64() * 1000.0;
    println!("{what}: p50 {:.2} ms, p99 {:.2} ms, {} runs", at(0.5), at(0.99), times.len());
}

fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let start = on_processor();
    let result = work();
    (result, on_processor() - start)
}

/// Returns this thread's CPU time (first field of `proc_pid_schedstat(5)`).
fn on_processor() -> Duration {
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(text.split(' ').next().unwrap().parse().unwrap())
}

fn single_images(data: &Data) {
    let mut dice = Dice(1);
    let images: Vec<Sbom> = (0..100).map(|_| image(data, 1_000, &mut dice)).collect();
    let options = MatchOptions::default();
    let shelf = AdvisoryCache::new();
    let find =
        |sbom| Matching { sbom, source: &data.dataset, options: &options, cache: &shelf }.find();
    let found: usize = images.iter().map(|sbom| find(sbom).findings.len()).sum();
    println!("1,000 packages: {} findings on average", found / images.len());
    let runs = || images.iter().cycle().take(1_000);
    let watched = |work: &mut dyn FnMut()| {
        let start = Instant::now();
        work();
        start.elapsed()
    };
    report("  with a row cache", runs().map(|sbom| watched(&mut || drop(find(sbom)))).collect());
    let alone = |sbom| watched(&mut || drop(find_matches(sbom, &data.dataset, &options)));
    report("  without a row cache", images.iter().map(alone).collect());
}

fn fleet(data: &Data) {
    let mut dice = Dice(2);
    let images: Vec<Sbom> = (0..IMAGES).map(|_| image(data, 300, &mut dice)).collect();
    let options = MatchOptions::default();
    let shelf = AdvisoryCache::new();
    let of = |sbom| Matching { sbom, source: &data.dataset, options: &options, cache: &shelf };

    let (found, time) =
        timed(|| images.iter().map(|sbom| of(sbom).find().findings.len()).sum::<usize>());
    println!("{IMAGES} images of 300 packages: {time:.2?}, {} findings per image", found / IMAGES);
}

fn main() {
    let data = build();
    println!(
        "{} packages named by {} advisories, {} rows",
        data.known.len(),
        data.advisories,
        data.rows
    );
    let is_part = |arg: &String| matches!(arg.as_str(), "images" | "fleet" | "plans");
    let parts: Vec<String> = std::env::args().filter(is_part).collect();
    let runs = |part: &str| parts.is_empty() || parts.iter().any(|it| it == part);
    if runs("images") {
        single_images(&data);
    }
    if runs("fleet") {
        fleet(&data);
    }
    if runs("plans") {
        plans::run(&data);
    }
}
