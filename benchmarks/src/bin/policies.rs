//! `policies` measures policy evaluation on a large image: 5,000 packages, 2,000 findings and
//! 20,000 files, with 200 rules and 1,000 allowlist items. Prints Markdown.
//!
//! Run by `benchmarks/policies.sh`.

use anyhow::{Context, Result, ensure};
use clap::Parser;
use kedge_artifact::advisory::{Epss, Fix, FixState, Scope, SeverityRank, Ssvc};
use kedge_artifact::digest::Digest;
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::finding::{
    Coverage, Finding, MatchEvidence, MatchRule, Matches, PackageFinding, Risk,
};
use kedge_artifact::image::{FileEntry, FileKind};
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::sbom::{Generator, SBOM_SCHEMA, Sbom, Target, TargetKind};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_policy::facts::Previous;
use kedge_policy::{Dockerfile, DockerfileMode, ImageFacts, Policy, PolicyContext, evaluate};
use serde_json::{Value, json};
use std::io::{self, Write};
use std::time::{Duration, Instant};

/// The same allocator as a node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measure policy evaluation on a large image
#[derive(Parser)]
struct Arguments {
    /// Number of packages in the image
    #[arg(long, default_value_t = 5_000)]
    packages: usize,
    /// Number of rules in the policy
    #[arg(long, default_value_t = 200)]
    rules: usize,
    /// Number of evaluations
    #[arg(long, default_value_t = 500)]
    rounds: usize,
}

/// The fixed time of every evaluation.
const NOW: Timestamp = Timestamp(1_900_000_000_000);

fn kind(index: usize) -> PackageKind {
    [PackageKind::Deb, PackageKind::Deb, PackageKind::Npm, PackageKind::Python, PackageKind::Java]
        [index % 5]
}

fn package(index: usize) -> Package {
    let (kind, name) = (kind(index), format!("package-{index}"));
    let version = format!("1.{}.{}", index % 40, index % 7);
    let license = ["MIT", "Apache-2.0", "GPL-2.0-only OR MIT", "BSD-3-Clause"][index % 4];
    Package {
        id: PackageId::derive(kind, &name, &version, "", ""),
        purl: format!("pkg:generic/{name}@{version}"),
        name,
        version,
        kind,
        architecture: None,
        source: None,
        licenses: vec![license.to_owned()],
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

fn finding(index: usize, package: &Package) -> Finding {
    let id = format!("CVE-2030-{index:05}");
    let score = [0.01, 0.2, 0.9][index % 3];
    let is_fixed = index.is_multiple_of(2);
    let shared = PackageFinding {
        aliases: Vec::new(),
        cves: vec![id.clone()],
        package_kind: package.kind,
        package_name: package.name.clone(),
        package_version: package.version.clone(),
        purl: package.purl.clone(),
        severity: SeverityRank::ALL[index % 6],
        severities: Vec::new(),
        fix: Fix {
            state: if is_fixed { FixState::Fixed } else { FixState::NotFixed },
            versions: is_fixed.then(|| "9.0".to_owned()).into_iter().collect(),
            advisory: String::new(),
            available: Some(Timestamp(NOW.0 - (index % 90) as i64 * DAY_MS)),
        },
        scope: Scope::Ecosystem { name: "npm".to_owned() },
        driver: "osv".to_owned(),
        summary: String::new(),
        details: String::new(),
        references: Vec::new(),
        published: Some(Timestamp(NOW.0 - (index % 400) as i64 * DAY_MS)),
        epss: Some(Epss { score, percentile: score, date: NOW }),
        kev: None,
        ssvc: Ssvc::default(),
        risk: Risk::default(),
        why: MatchEvidence {
            rule: MatchRule::Ecosystem,
            searched_name: String::new(),
            compared_version: String::new(),
            scheme: String::new(),
            range: String::new(),
            record: id.clone(),
            related: Vec::new(),
            assumed: String::new(),
            source_name: String::new(),
        },
        vulnerability: id,
    };
    Finding {
        package: package.id.clone(),
        path: format!("/usr/lib/{}", package.name),
        vex: None,
        shared: shared.into(),
    }
}

fn file(index: usize) -> FileEntry {
    FileEntry {
        path: format!("/usr/lib/package-{}/file-{index}", index / 4),
        kind: FileKind::File,
        mode: 0o644,
        uid: 0,
        gid: 0,
        size: 1_000,
        link: String::new(),
        sha256: None,
    }
}

/// Generates a realistic rule mix: mostly vulnerability and package checks.
fn rule(index: usize) -> Value {
    let severity = ["medium", "high", "critical"][index % 3];
    let (gate, trigger, params) = match index % 10 {
        0..=2 => (
            "vulnerabilities",
            "package",
            json!([
            {"name": "package_type", "value": "all"},
            {"name": "severity_comparison", "value": ">="},
            {"name": "severity", "value": severity},
            {"name": "fix_available", "value": "true"},
            {"name": "max_days_since_fix", "value": (index % 90).to_string()}]),
        ),
        3 => (
            "vulnerabilities",
            "package",
            json!([
            {"name": "package_type", "value": "non-os"},
            {"name": "epss_score", "value": "0.5"},
            {"name": "package_path_exclude", "value": format!(".*/package-{index}.*")}]),
        ),
        4 => (
            "vulnerabilities",
            "denylist",
            json!([
            {"name": "vulnerability_ids", "value": format!("CVE-2030-{index:05},CVE-2031-1")}]),
        ),
        5 => {
            ("packages", "denylist", json!([{"name": "name", "value": format!("telnet-{index}")}]))
        }
        6 => (
            "packages",
            "required_package",
            json!([
            {"name": "name", "value": format!("package-{index}")}]),
        ),
        7 => (
            "packages",
            "metadata",
            json!([
            {"name": "name", "value": format!("package-{index}.*")},
            {"name": "name_comparison", "value": "like"},
            {"name": "version", "value": "1.5"}, {"name": "version_comparison", "value": "<"}]),
        ),
        8 => (
            "licenses",
            "denylist_exact_match",
            json!([
            {"name": "licenses", "value": "GPL-2.0-only,AGPL-3.0-only"}]),
        ),
        _ => (
            "files",
            "name_match",
            json!([{"name": "regex", "value": format!(".*/secret-{index}$")}]),
        ),
    };
    let action = if index.is_multiple_of(3) { "STOP" } else { "WARN" };
    json!({"id": format!("r{index}"), "gate": gate, "trigger": trigger, "action": action, "params": params})
}

fn policy(rules: usize) -> Result<Policy> {
    let items: Vec<Value> = (0..1_000)
        .map(|index| {
            json!({"id": format!("i{index}"), "gate": "vulnerabilities",
            "trigger_id": format!("CVE-2030-{:05}+package-{}", index * 2, index * 2)})
        })
        .collect();
    let document = json!({
        "id": "p", "name": "large", "version": "2",
        "rule_sets": [{"id": "rs", "name": "r", "version": "2",
            "rules": (0..rules).map(rule).collect::<Vec<_>>()}],
        "allowlists": [{"id": "al", "name": "a", "version": "2", "items": items}],
        "mappings": [{"id": "m", "name": "all", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["rs"], "allowlist_ids": ["al"]}]
    });
    let (document, warnings) = kedge_policy::parse(document.to_string().as_bytes())
        .map_err(|problems| anyhow::anyhow!("{problems:?}"))?;
    ensure!(warnings.is_empty(), "{warnings:?}");
    Ok(Policy::new(document))
}

fn sbom(package_count: usize) -> Sbom {
    Sbom {
        schema: SBOM_SCHEMA,
        generator: Generator { name: "kedge".to_owned(), version: "1".to_owned() },
        target: Target {
            kind: TargetKind::Image,
            manifest: None,
            config: None,
            platform: None,
            layers: Vec::new(),
        },
        distro: None,
        packages: (0..package_count).map(package).collect(),
        problems: Vec::new(),
        relationships: Vec::new(),
        projects: Vec::new(),
        authorship: Default::default(),
        license_texts: Default::default(),
    }
}

fn main() -> Result<()> {
    let Arguments { packages, rules, rounds } = Arguments::parse();
    let sbom = sbom(packages);
    let chosen = sbom.packages.iter().take(2 * packages / 5).enumerate();
    let matches = Matches {
        findings: chosen.map(|(index, package)| finding(index, package)).collect(),
        coverage: vec![Coverage { scope: "npm".to_owned(), package_count: 1, fetched: Some(NOW) }],
        enrichment: Enrichment { kev: true, epss: true, nvd: true, end_of_life: true },
        ..Matches::default()
    };
    let files: Vec<FileEntry> = (0..4 * packages).map(file).collect();
    let digest = Digest::of(b"large");
    let facts = ImageFacts {
        registry: "registry.example.com",
        repository: "team/app",
        tag: "1",
        digest: &digest,
        image_id: None,
        sbom: &sbom,
        files: Some(&files),
        extras: None,
        altered: None,
        matches: Some(&matches),
        first_seen: None,
        since: Some(NOW),
        previous: Previous::Unknown,
        context: PolicyContext::default(),
        dockerfile: Some(Dockerfile {
            text: "FROM x\nUSER app\n",
            mode: DockerfileMode::Guessed,
            runs: &[],
            configured_user: Some("app"),
            configured_ports: &[],
        }),
        size: Some(1 << 30),
        layer_count: Some(10),
        architecture: "amd64",
        os: "linux",
    };
    let policy = policy(rules)?;
    let (mut times, mut found) = (Vec::with_capacity(rounds), 0);
    for _ in 0..rounds.max(1) {
        let start = Instant::now();
        let evaluation = evaluate(&policy, &facts, NOW);
        times.push(start.elapsed());
        found = evaluation.findings.len();
    }
    times.sort_unstable();
    let at = |percent: usize| times.get((times.len() - 1) * percent / 100).copied();
    let ms = |time: Option<Duration>| {
        let time = time.context("no evaluation was run")?;
        Ok::<_, anyhow::Error>(format!("{:.1}", time.as_secs_f64() * 1_000.0))
    };
    writeln!(
        io::stdout(),
        "| Packages | Findings | Files | Rules | Evaluations | Policy findings per evaluation | p50 ms | p99 ms |\n\
         |---|---|---|---|---|---|---|---|\n\
         | {packages} | {} | {} | {rules} | {} | {found} | {} | {} |",
        matches.findings.len(),
        files.len(),
        times.len(),
        ms(at(50))?,
        ms(at(99))?,
    )?;
    Ok(())
}
