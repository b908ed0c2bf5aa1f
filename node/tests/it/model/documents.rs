//! Writes the parts of the world in the formats that kedge reads.

use super::advisories::{Advisory, Database, Package};
use super::world::{FIXED_VERSION, LENIENT_TAG, Policy, VULNERABLE_VERSION};
use kedge_artifact::time::Timestamp;
use kedge_testkit::image::{Image, ImageBuilder, dpkg_status, go_program};
use serde_json::{Value, json};

/// Returns the files of an advisory, with their paths in a mirror. `revision` makes a record differ
/// from its previous version.
pub(super) fn records(advisory: &Advisory, revision: usize) -> Vec<(String, Value)> {
    let id = advisory.id();
    let osv = |ecosystem: &str, fixed: &str| osv_record(advisory, revision, ecosystem, fixed);

    match advisory.database {
        Database::GitHub => {
            let path =
                |id: &str| format!("osv-vulnerabilities.storage.googleapis.com/PyPI/{id}.json");
            let first = osv("PyPI", FIXED_VERSION);

            let mut second = first.clone();
            second["id"] = json!(advisory.second_id());
            second["aliases"].as_array_mut().unwrap().push(json!(id));
            let second = advisory.has_second_record.then(|| (path(&advisory.second_id()), second));

            std::iter::once((path(&id), first)).chain(second).collect()
        }
        Database::Go => {
            let mut record = osv("Go", "2.0.0");
            let import = json!({"path": Package::GoLibrary.name(), "goos": ["linux"]});
            record["affected"][0]["ranges"][0]["type"] = json!("SEMVER");
            record["affected"][0]["ecosystem_specific"] = json!({"imports": [import]});

            let directories = ["vuln.go.dev/ID", "osv-vulnerabilities.storage.googleapis.com/Go"];
            directories.map(|directory| (format!("{directory}/{id}.json"), record.clone())).into()
        }
        Database::Debian => {
            let urgency = if advisory.is_high { "high" } else { "low" };
            let open = |release: &str| json!({"status": "open", "urgency": urgency, "repositories": {release: "1.0-1"}});
            let releases = json!({"bookworm": open("bookworm"), "trixie": open("trixie")});
            let tracker = json!({"openssl": {id: {"releases": releases}}});
            vec![("security-tracker.debian.org/tracker/data/json".to_owned(), tracker)]
        }
        Database::Ubuntu => {
            let priority = if advisory.is_high { "high" } else { "low" };
            let mut record = osv("Ubuntu:Pro:24.04:LTS", "1.0-1+esm1");
            record["id"] = json!(format!("UBUNTU-{id}"));
            record["upstream"] = record["aliases"].take();
            record["severity"] = json!([{"type": "Ubuntu", "score": priority}]);
            vec![(format!("security-metadata.canonical.com/osv/cve/2030/UBUNTU-{id}.json"), record)]
        }
        Database::AlmaLinux => {
            let rating = if advisory.is_high { "Important" } else { "Low" };
            let mut record = osv("AlmaLinux:9", "2.0-1.el9");
            record["related"] = record["aliases"].take();
            record["summary"] = json!(format!("{rating}: curl security update"));
            let path = "github.com/AlmaLinux/osv-database/advisories/almalinux9/ALSA-2030_1.json";
            vec![(path.to_owned(), record)]
        }
    }
}

fn osv_record(advisory: &Advisory, revision: usize, ecosystem: &str, fixed: &str) -> Value {
    let modified = Timestamp(1_900_000_000_000).plus_ms(revision as i64 * 1_000);
    let package = advisory.packages[0].name();
    let mut record = json!({
        "schema_version": "1.6.0", "id": advisory.id(), "aliases": advisory.cves(),
        "modified": modified, "published": "2020-01-01T00:00:00Z",
        "summary": format!("an issue in {package}"),
        "database_specific": {"severity": if advisory.is_high { "HIGH" } else { "LOW" }},
        "affected": [{
            "package": {"ecosystem": ecosystem, "name": package},
            "ranges": [{"type": "ECOSYSTEM", "events": [{"introduced": "0"}, {"fixed": fixed}]}]
        }]
    });
    if advisory.is_withdrawn {
        record["withdrawn"] = json!(modified);
    }
    record
}

pub(super) fn image(packages: &[Package], architecture: &'static str, serial: usize) -> Image {
    let files: Vec<_> = packages.iter().flat_map(|package| files(*package)).collect();
    let layer: Vec<_> = files.iter().map(|(path, bytes)| (&**path, &**bytes)).collect();

    let builder = ImageBuilder::new().architecture(architecture);
    builder.label("serial", &serial.to_string()).layer(&layer).build()
}

/// Returns the paths and contents that install a package.
fn files(package: Package) -> Vec<(String, Vec<u8>)> {
    let name = package.name();
    let file = |path: &str, text: &str| (path.to_owned(), text.as_bytes().to_vec());
    let deb = |release: &str, source: &str| {
        let status = dpkg_status(&[(name, "1.0-1", source)]);
        vec![file("etc/os-release", release), file("var/lib/dpkg/status", &status)]
    };

    match package {
        Package::Alpha | Package::Beta | Package::Gamma => {
            let path = format!("app/site-packages/{name}-{VULNERABLE_VERSION}.dist-info/METADATA");
            let metadata =
                format!("Metadata-Version: 2.1\nName: {name}\nVersion: {VULNERABLE_VERSION}\n");
            vec![file(&path, &metadata)]
        }
        Package::GoLibrary => {
            vec![("app/libapp.so".to_owned(), go_program(VULNERABLE_VERSION, "linux"))]
        }
        Package::WindowsGoLibrary => {
            vec![("app/libapp.so".to_owned(), go_program(VULNERABLE_VERSION, "windows"))]
        }
        Package::Libssl3 => deb("ID=debian\nVERSION_ID=12\n", "openssl"),
        Package::Libssl3t64 => deb("ID=debian\nVERSION_ID=13\n", "openssl"),
        Package::Zlib => deb("ID=ubuntu\nVERSION_ID=24.04\n", ""),
        Package::Curl => {
            let row =
                "curl\t1.0-1.el9\t1\t1\tAlmaLinux\t(none)\t1\tx86_64\t0\tcurl-1.0-1.el9.src.rpm\n";
            vec![
                file("etc/os-release", "ID=almalinux\nVERSION_ID=9.7\n"),
                file("var/lib/rpmmanifest/container-manifest-2", row),
            ]
        }
    }
}

fn purl(package: Package) -> String {
    format!("pkg:pypi/{}@{VULNERABLE_VERSION}", package.name())
}

pub(super) fn sbom(packages: &[Package]) -> Value {
    let component = |package: &Package| json!({"type": "library", "name": package.name(), "version": VULNERABLE_VERSION, "purl": purl(*package)});
    let components: Vec<Value> = packages.iter().map(component).collect();
    json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": components})
}

pub(super) fn vex(name: &str, vulnerability: &str, package: Package) -> Value {
    let statement = json!({"vulnerability": {"name": vulnerability},
        "products": [{"@id": purl(package)}],
        "status": "not_affected", "justification": "vulnerable_code_not_present"});
    json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": name, "author": "security team",
        "timestamp": "2026-01-01T00:00:00Z", "version": 1, "statements": [statement]})
}

/// `expiry` converts an hour of the world to a time.
pub(super) fn policy(id: &str, policy: &Policy, expiry: impl Fn(i64) -> Timestamp) -> Value {
    let rule_set = |id: &str, artifact_type: &str, action: &str| {
        let params = json!([{"name": "package_type", "value": "all"},
            {"name": "severity_comparison", "value": ">="}, {"name": "severity", "value": "high"}]);
        let rule = json!({"id": id, "gate": "vulnerabilities", "trigger": "package",
            "action": action, "params": params});
        json!({"id": id, "name": id, "version": "2", "artifact_type": artifact_type, "rules": [rule]})
    };
    let mapping = |id: &str, repository: &str, tag: &str| {
        json!({"id": id, "name": id, "registry": "*", "repository": repository,
            "image": {"type": "tag", "value": tag}, "rule_set_ids": [id], "allowlist_ids": ["list"]})
    };

    let repository = if policy.maps_only_apps { "*/app" } else { "*" };
    let mut mappings = vec![mapping("strict", repository, "*")];
    if policy.has_lenient_tag {
        mappings.insert(0, mapping("lenient", "*", LENIENT_TAG));
    }

    let item = policy.allowlist_item.as_ref().map(|(advisory, hour)| {
        json!({"id": "item", "gate": "vulnerabilities", "trigger_id": format!("{advisory}+*"),
            "expires_on": expiry(*hour)})
    });
    let denylisted = policy.denylisted.as_ref().map(|digest| {
        json!({"id": "d", "name": "recalled", "registry": "*", "repository": "*",
            "image": {"type": "digest", "value": digest}})
    });

    json!({
        "id": id, "name": id, "version": "2", "mappings": mappings,
        "source_mappings": [{"id": "source", "name": "source", "host": "*", "repository": repository,
            "rule_set_ids": ["source"], "allowlist_ids": ["list"]}],
        "rule_sets": [rule_set("strict", "image", "STOP"), rule_set("lenient", "image", "WARN"),
            rule_set("source", "source", "STOP")],
        "allowlists": [{"id": "list", "name": "list", "version": "2", "items": item.as_slice()}],
        "allowlisted_images": [], "denylisted_images": denylisted.as_slice()
    })
}

/// Stops overdue findings, under every name.
pub(crate) fn overdue_policy(id: &str) -> Value {
    let mut document = policy(id, &Policy::default(), Timestamp);
    document["rule_sets"][0]["rules"][0]["params"] = json!([
        {"name": "package_type", "value": "all"},
        {"name": "vendor_only", "value": "false"},
        {"name": "overdue", "value": "true"}
    ]);
    document
}

/// A reference and a digest.
pub(super) type ReportedImage = Option<(String, String)>;

pub(super) fn inventory(
    running: ReportedImage,
    declared: ReportedImage,
    has_ingress: bool,
    now: Timestamp,
) -> Value {
    let id = |number: u32| format!("00000000-0000-4000-8000-{number:012}");
    let route = running.as_ref().filter(|_| has_ingress).map(|(reference, _)| {
        json!({"exposure": "exposed", "description": "Ingress shop/web", "class": "",
            "pod_uids": [id(3)], "images": [reference]})
    });
    let routing = json!({"unreadable_kinds": [], "routes": route.as_slice()});

    let container = running.map(|(reference, digest)| {
        json!({"id": "containerd://web", "name": "main", "pod_uid": id(3),
            "image_tag": reference, "image_digest": digest})
    });
    let declared = declared.map(|(reference, digest)| {
        json!({"owner": {"kind": "CronJob", "name": "report"}, "container": "main", "is_template": true,
            "image_tag": format!("{reference}@{digest}")})
    });

    json!({
        "cluster_name": "prod", "timestamp": now,
        "namespaces": [{"uid": id(1), "name": "shop", "declared": declared.as_slice(), "routing": routing}],
        "nodes": [{"uid": id(2), "name": "node-1"}],
        "pods": [{"uid": id(3), "name": "web-0", "namespace_uid": id(1), "node_uid": id(2)}],
        "containers": container.as_slice()
    })
}
