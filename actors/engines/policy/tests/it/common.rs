//! A test image and helpers for building policies.

use kedge_artifact::advisory::{
    Fix, FixState, Kev, Link, Scope, Severity, SeverityRank, SeverityScheme, Ssvc,
};
use kedge_artifact::attestation::Attestations;
use kedge_artifact::digest::Digest;
use kedge_artifact::distro::Distro;
use kedge_artifact::enrichment::Enrichment;
use kedge_artifact::extras::{
    Account, AlteredFile, AnalyzerState, ContentMatch, Extras, FileChange, MalwareFinding,
    MalwareOutcome, MalwareScan, Password, Pattern, RetrievedFile, SecretFinding, State, analyzer,
};
use kedge_artifact::finding::{
    Coverage, Finding, MatchEvidence, MatchRule, Matches, PackageFinding, Risk,
};
use kedge_artifact::image::{FileEntry, FileKind};
use kedge_artifact::package::{Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::sbom::{Generator, SBOM_SCHEMA, Sbom, Target, TargetKind};
use kedge_artifact::time::Timestamp;
use kedge_policy::facts::{Ancestry, FirstSeen, Previous, PublishedVersions};
use kedge_policy::{
    Dockerfile, DockerfileMode, Evaluation, ImageFacts, Policy, PolicyContext, PolicyDocument,
    evaluate, parse,
};
use serde_json::{Value, json};
use std::sync::Arc;

pub(crate) const NOW: &str = "2026-06-15T12:00:00Z";

pub(crate) fn at(text: &str) -> Timestamp {
    text.parse().expect("an RFC 3339 time")
}

/// Everything that [`ImageFacts`] borrows.
pub(crate) struct Image {
    pub(crate) digest: Digest,
    pub(crate) id: Digest,
    pub(crate) sbom: Sbom,
    pub(crate) files: Option<Vec<FileEntry>>,
    pub(crate) extras: Option<Extras>,
    pub(crate) altered: Option<Vec<AlteredFile>>,
    pub(crate) matches: Option<Matches>,
    pub(crate) first_seen: Option<FirstSeen>,
    pub(crate) since: Option<Timestamp>,
    pub(crate) previous: Option<Sbom>,
    /// True if the tag has no previous image.
    pub(crate) is_first: bool,
    pub(crate) attestations: Option<Attestations>,
    pub(crate) stigs: Option<Vec<Timestamp>>,
    pub(crate) sources: Option<Vec<Arc<Sbom>>>,
    pub(crate) ancestry: Option<Ancestry>,
    pub(crate) base: Option<Sbom>,
    pub(crate) published: Option<PublishedVersions>,
    pub(crate) dockerfile: Option<(String, DockerfileMode)>,
    pub(crate) runs: Vec<(String, String)>,
    pub(crate) configured_user: Option<&'static str>,
    pub(crate) configured_ports: Vec<String>,
    pub(crate) size: Option<u64>,
    pub(crate) tag: &'static str,
}

fn package(kind: PackageKind, name: &str, version: &str, path: &str) -> Package {
    Package {
        id: PackageId::derive(kind, name, version, "", path),
        name: name.into(),
        version: version.into(),
        kind,
        purl: format!("pkg:generic/{name}@{version}"),
        architecture: None,
        source: None,
        licenses: vec![],
        locations: vec![],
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

pub(crate) fn finding(
    id: &str,
    kind: PackageKind,
    name: &str,
    path: &str,
    rank: SeverityRank,
) -> Finding {
    let package = package(kind, name, "1.0", path);
    let shared = PackageFinding {
        vulnerability: id.into(),
        aliases: vec![],
        cves: vec![id.into()],
        package_kind: kind,
        package_name: name.into(),
        package_version: "1.0".into(),
        purl: package.purl,
        severity: rank,
        severities: vec![],
        fix: Fix::default(),
        scope: Scope::Ecosystem { name: "npm".into() },
        driver: "osv".into(),
        summary: String::new(),
        details: String::new(),
        references: vec![Link { url: format!("https://v.example/{id}"), kind: String::new() }],
        published: None,
        epss: None,
        kev: None,
        ssvc: Ssvc::default(),
        risk: Risk::default(),
        why: MatchEvidence {
            rule: MatchRule::Ecosystem,
            searched_name: name.into(),
            compared_version: "1.0".into(),
            scheme: "semver".into(),
            range: "< 2".into(),
            record: id.into(),
            related: vec![],
            assumed: String::new(),
            source_name: String::new(),
        },
    };
    Finding { package: package.id, path: path.into(), vex: None, shared: shared.into() }
}

pub(crate) fn file(path: &str, mode: u32, content: Option<&[u8]>) -> FileEntry {
    FileEntry {
        path: path.into(),
        kind: FileKind::File,
        mode,
        uid: 0,
        gid: 0,
        size: 1,
        link: String::new(),
        sha256: content.map(Digest::of),
    }
}

fn findings() -> Vec<Finding> {
    let mut openssl = finding(
        "CVE-2026-1",
        PackageKind::Deb,
        "openssl",
        "/var/lib/dpkg/status",
        SeverityRank::High,
    );
    openssl.fix = Fix {
        state: FixState::Fixed,
        versions: vec!["1.1".into()],
        advisory: String::new(),
        available: Some(at("2026-06-01T00:00:00Z")),
    };
    openssl.severities = vec![Severity {
        scheme: SeverityScheme::Cvss31,
        value: "CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:H/I:H/A:H".into(),
        source: "nvd".into(),
        score: Some(9.8),
        rank: SeverityRank::Critical,
    }];
    openssl.kev =
        Some(Kev { added: at(NOW), due: None, ransomware: false, action: "update".into() });
    let mut zlib = finding(
        "CVE-2026-2",
        PackageKind::Deb,
        "zlib1g",
        "/var/lib/dpkg/status",
        SeverityRank::Critical,
    );
    zlib.fix.state = FixState::WontFix;
    let lodash = finding(
        "GHSA-aaaa",
        PackageKind::Npm,
        "lodash",
        "/app/node_modules/lodash/package.json",
        SeverityRank::Medium,
    );
    let jar = finding(
        "CVE-2026-4",
        PackageKind::Java,
        "org.a:b",
        "/app/lib/b-1.0.jar",
        SeverityRank::Low,
    );
    let wheel = finding(
        "CVE-2026-5",
        PackageKind::Python,
        "jinja2",
        "/usr/lib/j/METADATA",
        SeverityRank::Low,
    );
    vec![zlib, openssl, lodash, jar, wheel]
}

/// A Debian image with five vulnerabilities, one of which the vendor will not fix.
pub(crate) fn image() -> Image {
    let findings = findings();
    let seen = ("CVE-2026-1".to_owned(), findings[1].package.clone());
    Image {
        digest: Digest::of(b"manifest"),
        id: Digest::of(b"config"),
        sbom: Sbom {
            schema: SBOM_SCHEMA,
            generator: Generator { name: "kedge".into(), version: "1".into() },
            target: Target {
                kind: TargetKind::Image,
                manifest: None,
                config: None,
                platform: None,
                layers: vec![],
            },
            distro: Some(Distro {
                id: "debian".into(),
                version_id: "12".into(),
                codename: "bookworm".into(),
                id_like: vec!["gnu".into(), "linux".into()],
                pretty_name: String::new(),
            }),
            packages: vec![
                package(PackageKind::Deb, "openssl", "3.0.11-1~deb12u2", ""),
                package(PackageKind::Npm, "lodash", "1.0", ""),
            ],
            problems: vec![],
            relationships: Vec::new(),
            projects: Vec::new(),
            authorship: Default::default(),
            license_texts: Default::default(),
        },
        files: Some(vec![
            file("/etc/passwd", 0o644, Some(b"root")),
            file("/usr/bin/sudo", 0o4755, None),
        ]),
        extras: Some(extras()),
        altered: Some(vec![AlteredFile {
            package: "openssl".into(),
            path: "/usr/bin/openssl".into(),
            change: FileChange::Changed,
        }]),
        matches: Some(Matches {
            generation: "g".into(),
            engine: "1".into(),
            findings,
            suppressed: vec![],
            coverage: vec![Coverage {
                scope: "debian:12".into(),
                package_count: 1,
                fetched: Some(at("2026-06-12T00:00:00Z")),
            }],
            problems: vec![],
            enrichment: Enrichment { kev: true, epss: true, nvd: true, end_of_life: true },
        }),
        first_seen: Some(FirstSeen::from([(seen, at("2026-05-01T00:00:00Z"))])),
        since: Some(at("2026-06-14T00:00:00Z")),
        previous: None,
        is_first: false,
attestations: None, stigs: None,
        sources: None,
        ancestry: None,
        base: None,
        published: None,
        dockerfile: Some((
            "FROM debian:12\n# note\nRUN apt-get update \\\n    && true\nEXPOSE 22/tcp 80\nUSER app\n"
                .into(),
            DockerfileMode::Actual,
        )),
        runs: Vec::new(),
        configured_user: None,
        configured_ports: Vec::new(),
        size: Some(3 << 20),
        tag: "1.0",
    }
}

/// Results in which every analyzer ran and found something.
pub(crate) fn extras() -> Extras {
    let names = [
        analyzer::SECRETS,
        analyzer::CONTENT,
        analyzer::RETRIEVED,
        analyzer::ACCOUNTS,
        analyzer::MALWARE,
        analyzer::PACKAGE_FILES,
    ];
    let done =
        |name: &str| AnalyzerState { name: name.into(), state: State::Done, why: String::new() };
    let secret = |path: &str, line: u64, rule: &str| SecretFinding {
        path: path.into(),
        line,
        rule: rule.into(),
        fingerprint: None,
        checked: true,
        layer: None,
        removed: false,
    };
    let account = |name: &str, id: &str, shell: &str| Account {
        name: name.into(),
        uid: id.into(),
        gid: id.into(),
        gecos: String::new(),
        home: "/".into(),
        shell: shell.into(),
        sign: "x".into(),
        password: Password::Unknown,
    };
    Extras {
        states: names.map(done).into(),
        secrets: vec![
            secret("/app/.env", 3, "AWS_ACCESS_KEY"),
            secret("/app/.env", 9, "AWS_ACCESS_KEY"),
            secret("/root/key", 1, "PRIV_KEY"),
        ],
        content: vec![ContentMatch {
            path: "/app/x".into(),
            name: "todo".into(),
            lines: vec![1, 2],
            layer: None,
        }],
        patterns: vec![Pattern { name: "todo".into(), regex: "TODO+".into() }],
        retrieved: vec![RetrievedFile { path: "/etc/a".into(), content: b"b=1 c=2\n".to_vec() }],
        accounts: vec![account("root", "0", "/bin/bash"), account("ftp", "14", "/bin/false")],
        malware: Some(MalwareScan {
            scanner: "clamav".into(),
            version: "1".into(),
            outcome: MalwareOutcome::Found,
            files: 2,
            skipped: 0,
            findings: vec![MalwareFinding {
                path: "/bin/x".into(),
                signature: "Eicar".into(),
                layer: None,
                removed: false,
            }],
        }),
    }
}

impl Image {
    pub(crate) fn facts(&self) -> ImageFacts<'_> {
        ImageFacts {
            registry: "q.io",
            repository: "team/app",
            tag: self.tag,
            digest: &self.digest,
            image_id: Some(&self.id),
            sbom: &self.sbom,
            files: self.files.as_deref(),
            extras: self.extras.as_ref(),
            altered: self.altered.as_deref(),
            matches: self.matches.as_ref(),
            first_seen: self.first_seen.as_ref(),
            since: self.since,
            previous: match &self.previous {
                Some(sbom) => Previous::Sbom(sbom),
                None if self.is_first => Previous::None,
                None => Previous::Unknown,
            },
            context: PolicyContext {
                stigs: self.stigs.as_deref(),
                sources: self.sources.as_deref(),
                ancestry: self.ancestry.as_ref(),
                base: self.base.as_ref(),
                published: self.published.as_ref(),
                history: None,
                attestations: self.attestations.as_ref(),
            },
            dockerfile: self.dockerfile.as_ref().map(|(text, mode)| Dockerfile {
                text,
                mode: *mode,
                runs: &self.runs,
                configured_user: self.configured_user,
                configured_ports: &self.configured_ports,
            }),
            size: self.size,
            layer_count: Some(5),
            architecture: "amd64",
            os: "linux",
        }
    }

    pub(crate) fn evaluate(&self, document: &Value) -> Evaluation {
        evaluate(&Policy::new(read(document)), &self.facts(), at(NOW))
    }
}

/// Parses a document that must be valid.
pub(crate) fn read(document: &Value) -> PolicyDocument {
    parse(document.to_string().as_bytes()).expect("a good document").0
}

/// Converts `a=1;b=2` to rule parameters.
pub(crate) fn params(text: &str) -> Value {
    let pairs = text.split(';').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| pair.split_once('=').expect("name=value"))
        .map(|(name, value)| json!({"name": name, "value": value}))
        .collect()
}

pub(crate) fn rule(id: &str, gate: &str, trigger: &str, action: &str, text: &str) -> Value {
    json!({"id": id, "gate": gate, "trigger": trigger, "action": action, "params": params(text)})
}

/// Returns a document that applies these rules to every image.
pub(crate) fn policy(rules: &[Value]) -> Value {
    json!({
        "id": "p", "name": "test", "version": "2",
        "rule_sets": [{"id": "rs", "name": "rules", "version": "2", "rules": rules}],
        "allowlists": [{"id": "al", "name": "list", "version": "2", "items": []}],
        "mappings": [{
            "id": "m", "name": "all", "registry": "*", "repository": "*",
            "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["rs"], "allowlist_ids": ["al"]
        }]
    })
}
