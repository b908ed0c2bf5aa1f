//! Compares the list with the findings of each asset, for random assets, changes and filters.

use super::fixture::{
    Fixture, Upload, delete, get, post, put, python_metadata, text, upload, with_python,
};
use super::oracle::{self, Asset, Filters, Finding, SEVERITIES, STATES};
use kedge_rig::random::Random;
use kedge_testkit::image::{DEBIAN_12, ImageBuilder, dpkg_status};
use kedge_testkit::node::Client;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const SEEDS: [u64; 2] = [1, 2];

/// Each package is vulnerable in its first version.
const PACKAGES: [(&str, &[&str]); 3] = [
    ("django", &["3.2.0", "3.2.4", "3.2.5"]),
    ("flask", &["2.0.0", "2.0.1", "2.0.5"]),
    ("requests", &["2.4.0", "2.6.0"]),
];

/// The only repository with annotations. Its tag never moves, because a background job carries
/// annotations over to a tag's next image, which would change findings during a comparison.
const ANNOTATED: &str = "team/stable";

#[derive(Debug, Clone, Copy)]
enum Change {
    AddException(Scope),
    /// With the scope.
    AddDecision(&'static str),
    RevokeDecision,
    AddVex,
    AddAnnotation,
    AddImage,
    AddSource,
    DeleteException,
    DeleteVex,
    DeleteAnnotation,
    DeleteImage,
    DeleteSource,
}

#[derive(Debug, Clone, Copy)]
enum Scope {
    Account,
    Repository,
    Image,
}

const ADDITIONS: [Change; 9] = [
    Change::AddDecision("asset"),
    Change::AddDecision("repository"),
    Change::AddException(Scope::Account),
    Change::AddException(Scope::Repository),
    Change::AddException(Scope::Image),
    Change::AddVex,
    Change::AddAnnotation,
    Change::AddImage,
    Change::AddSource,
];

const DELETIONS: [Change; 6] = [
    Change::RevokeDecision,
    Change::DeleteException,
    Change::DeleteVex,
    Change::DeleteAnnotation,
    Change::DeleteImage,
    Change::DeleteSource,
];

fn pick<T: Clone>(random: &mut Random, items: &[T]) -> T {
    items[random.below(items.len() as u64) as usize].clone()
}

fn shuffle(random: &mut Random, mut changes: Vec<Change>) -> Vec<Change> {
    changes.sort_by_cached_key(|_| random.number());
    changes
}

struct Scenario {
    fixture: Fixture,
    /// A client of an account without exceptions and VEX documents.
    baseline_client: Client,
    random: Random,
    /// Ordered from oldest to newest.
    assets: Vec<Asset>,
    /// Makes digests, versions and document names unique.
    serial: u32,
}

impl Scenario {
    async fn start(seed: u64) -> Self {
        let fixture = Fixture::start().await;
        let baseline_client = fixture.add_account("baseline").await;
        let (random, assets) = (Random::new(seed), Vec::new());
        let mut scenario = Self { fixture, baseline_client, random, assets, serial: 10 };
        let packages = PACKAGES.map(|(name, versions)| (name, versions[0]));
        scenario.add_image(ANNOTATED, &packages).await;
        for repository in ["team/web", "team/web", "tools/cli", "tools/cli"] {
            let packages = scenario.random_packages();
            scenario.add_image(repository, &packages).await;
        }
        for is_repository in [true, false, true, false] {
            scenario.add_source(is_repository).await;
        }
        let rules = json!({"rules": [{"team": "core", "repository": "team/*"}]});
        put(&scenario.fixture.node.admin, "/kedge/v1/team-rules", &rules).await;
        // The second running image has lost its tag.
        let running = [scenario.assets[0].id.as_str(), scenario.assets[1].id.as_str()];
        scenario.fixture.report_running("prod", "shop", &running).await;
        scenario.assets[..2].iter_mut().for_each(|asset| asset.is_running = true);
        scenario
    }

    /// Returns distinct packages, of which at least one is vulnerable.
    fn random_packages(&mut self) -> Vec<(&'static str, &'static str)> {
        let (name, versions) = pick(&mut self.random, &PACKAGES);
        let mut packages = BTreeSet::from([(name, versions[0])]);
        for _ in 0..self.random.below(3) {
            let (name, versions) = pick(&mut self.random, &PACKAGES);
            packages.insert((name, pick(&mut self.random, versions)));
        }
        packages.into_iter().collect()
    }

    async fn add_image(&mut self, repository: &'static str, packages: &[(&str, &str)]) {
        self.serial += 1;
        let is_annotated = repository == ANNOTATED;
        let openssl = if is_annotated || self.random.coin() { "3.0.9-1" } else { "3.0.11-1" };
        let mut status = dpkg_status(&[
            ("libssl3", openssl, "openssl"),
            ("python3-django", "3:3.2.0-1", "python-django"),
        ]);
        if is_annotated || self.random.coin() {
            status.push('\n');
            status += &dpkg_status(&[("libssl3", openssl, "openssl")]).replace("amd64", "i386");
        }
        let path = "usr/lib/python3/dist-packages/django.dist-info/METADATA";
        // A matching rule suppresses the findings of a Python package that an OS package owns.
        let is_owned = is_annotated || self.random.coin();
        let owned_files = if is_owned { format!("/{path}\n") } else { "/usr\n".to_owned() };
        let base = ImageBuilder::new().label("serial", &self.serial.to_string()).layer(&[
            ("etc/os-release", DEBIAN_12.as_bytes()),
            ("var/lib/dpkg/status", status.as_bytes()),
            ("var/lib/dpkg/info/python3-django.list", owned_files.as_bytes()),
            (path, python_metadata(("django", "3.2.0")).as_bytes()),
        ]);
        let id = self.fixture.add_image(repository, &with_python(base, packages).build()).await;
        let host = self.fixture.registry.host();
        self.assets.push(Asset { id, kind: "image", host, repository, ..Asset::default() });
    }

    async fn add_source(&mut self, is_repository: bool) {
        self.serial += 1;
        let (kind, host, repository) = match is_repository {
            true => ("source", "git.example.com", "acme/shop"),
            false => ("sbom", "", "firmware"),
        };
        let (version, packages) = (self.serial.to_string(), self.random_packages());
        let source = Upload { host, name: repository, version: &version, packages: &packages };
        let copy = upload(&self.baseline_client, &source).await;
        let baseline = oracle::source_report(&self.baseline_client, &copy).await;
        assert!(!baseline.is_empty(), "{packages:?}");
        let id = upload(&self.fixture.node.admin, &source).await;
        let host = host.to_owned();
        self.assets.push(Asset { id, kind, host, repository, baseline, ..Asset::default() });
    }

    async fn apply(&mut self, change: Change, findings: &[Finding]) {
        match change {
            Change::AddException(scope) => self.add_exception(scope, findings).await,
            Change::AddDecision(scope) => self.add_decision(scope, findings).await,
            Change::RevokeDecision => {
                delete(&self.fixture.node.admin, "/kedge/v1/decisions/1").await
            }
            Change::AddVex => self.add_vex(findings).await,
            Change::AddAnnotation => self.add_annotation(findings).await,
            Change::AddImage => {
                let repository = pick(&mut self.random, &["team/web", "tools/cli", "team/new"]);
                let mut packages = self.random_packages();
                packages.push(packages[0]);
                self.add_image(repository, &packages).await;
            }
            Change::AddSource => {
                let is_repository = self.random.coin();
                self.add_source(is_repository).await;
            }
            Change::DeleteException => {
                self.delete_item("/kedge/v1/exceptions", "exceptions", "/id").await;
            }
            Change::DeleteVex => self.delete_item("/kedge/v1/vex", "documents", "/name").await,
            Change::DeleteAnnotation => {
                let path = format!("/v2/images/{}/vuln-annotations", self.assets[0].id);
                self.delete_item(&path, "items", "/annotation/uuid").await;
            }
            Change::DeleteImage => self.delete_asset("images").await,
            Change::DeleteSource => self.delete_asset("sources").await,
        }
    }

    /// Returns an open finding of an eligible asset, and one of the finding's IDs.
    fn pick_open<'a>(
        &mut self,
        findings: &'a [Finding],
        is_eligible: impl Fn(&Asset) -> bool,
    ) -> Option<(&'a Finding, &'static str)> {
        let open = findings.iter().filter(|it| it.state == "open" && is_eligible(&it.asset));
        let open: Vec<&Finding> = open.collect();
        let finding = (!open.is_empty()).then(|| pick(&mut self.random, &open))?;
        Some((finding, pick(&mut self.random, finding.ids())))
    }

    async fn add_exception(&mut self, scope: Scope, findings: &[Finding]) {
        let is_eligible = |asset: &Asset| match scope {
            Scope::Account => true,
            Scope::Repository => asset.kind != "sbom",
            Scope::Image => asset.kind == "image",
        };
        let Some((finding, id)) = self.pick_open(findings, is_eligible) else { return };
        let mut subject = json!({"vulnerability": id});
        match scope {
            Scope::Account => {}
            Scope::Repository => subject["repository"] = finding.asset.full_repository().into(),
            Scope::Image => subject["image"] = finding.asset.id.as_str().into(),
        }
        if self.random.coin() {
            subject["package"] = finding.purl().into();
        }
        let request = json!({"subject": subject, "reason": "not reachable"});
        post(&self.fixture.node.admin, "/kedge/v1/exceptions", &request).await;
    }

    /// The oracle derives the state of a source's finding, and knows only of exceptions as a cause
    /// of acceptance.
    async fn add_decision(&mut self, scope: &str, findings: &[Finding]) {
        let Some((finding, id)) = self.pick_open(findings, |_| true) else { return };
        let is_accepted = finding.asset.kind == "image" && self.random.coin();
        let request = json!({
            "selection": {"filter": format!("asset={}&vulnerability={id}", finding.asset.id)},
            "action": if is_accepted { "accept" } else { "not_affected" },
            "scope": scope, "reason": "not reachable",
        });
        post(&self.fixture.node.admin, "/kedge/v1/decisions", &request).await;
    }

    /// Returns the fields of a VEX statement that suppresses a finding.
    fn random_status(&mut self) -> Value {
        match self.random.coin() {
            true => json!({"status": "fixed"}),
            false => {
                json!({"status": "not_affected", "justification": "vulnerable_code_not_present"})
            }
        }
    }

    async fn add_vex(&mut self, findings: &[Finding]) {
        let Some((finding, id)) = self.pick_open(findings, |_| true) else { return };
        self.serial += 1;
        let product = match self.random.coin() {
            true => finding.purl(),
            false => format!("{}@{}", finding.purl(), finding.version),
        };
        let mut statement = self.random_status();
        statement["vulnerability"] = json!({"name": id});
        statement["products"] = json!([{"@id": product}]);
        let name = format!("triage-{}", self.serial);
        let document = json!({
            "@context": "https://openvex.dev/ns/v0.2.0", "@id": name, "author": "security team",
            "timestamp": "2030-01-01T00:00:00Z", "version": 1, "statements": [statement]
        });
        post(&self.fixture.node.admin, &format!("/kedge/v1/vex?name={name}"), &document).await;
    }

    async fn add_annotation(&mut self, findings: &[Finding]) {
        let is_eligible = |asset: &Asset| asset.repository == ANNOTATED;
        let Some((finding, id)) = self.pick_open(findings, is_eligible) else { return };
        let mut annotation = self.random_status();
        annotation["vulnerability_id"] = id.into();
        let path = format!("/v2/images/{}/vuln-annotations", finding.asset.id);
        post(&self.fixture.node.admin, &path, &json!({"annotation": annotation})).await;
    }

    /// Deletes the first item of the list at `path`.
    async fn delete_item(&self, path: &str, field: &str, id_pointer: &str) {
        let admin = &self.fixture.node.admin;
        let id = text(get(admin, path).await[field][0].pointer(id_pointer).unwrap());
        delete(admin, &format!("{path}/{id}")).await;
    }

    async fn delete_asset(&mut self, resource: &str) {
        let is_eligible = |i: &usize| (self.assets[*i].kind == "image") == (resource == "images");
        let indexes: Vec<usize> = (1..self.assets.len()).filter(is_eligible).collect();
        let asset = self.assets.remove(pick(&mut self.random, &indexes));
        delete(&self.fixture.node.admin, &format!("/v2/{resource}/{}?force=true", asset.id)).await;
    }

    /// Returns filters with values from an existing finding, so that most results have rows.
    fn random_filters(&mut self, findings: &[Finding]) -> Filters {
        let random = &mut self.random;
        let finding = pick(random, findings);
        let (asset, full_repository) = (&finding.asset, finding.asset.full_repository());
        let candidates = [
            ("text", pick(random, &["2030-02", "ghsa-", "JANG", "team/we", "firmw"]).into()),
            ("vulnerability", pick(random, finding.ids()).into()),
            ("package", finding.package.clone()),
            ("package_version", finding.version.clone()),
            ("severity", pick(random, &["critical,high", "unknown", "low,medium"]).into()),
            ("min_severity", pick(random, &SEVERITIES[2..]).into()),
            ("min_epss", pick(random, &["0.005", "0.2", "0.5"]).into()),
            ("exploited", random.coin().to_string()),
            ("fixable", random.coin().to_string()),
            ("running", random.coin().to_string()),
            ("repository", pick(random, &[asset.repository, &full_repository, "team/*"]).into()),
            ("asset", asset.id.clone()),
            ("kind", asset.kind.into()),
            ("team", asset.team().into()),
        ];
        let mut filters: Filters =
            (0..random.below(3)).map(|_| pick(random, &candidates)).collect();
        if random.coin() {
            let states = ["all", finding.state, "accepted,not_affected", "open,suppressed"];
            filters.insert("state", pick(random, &states).into());
        }
        if random.coin() {
            filters.insert("assets", "all".into());
        }
        filters
    }

    /// Checks the list after a change, and returns the findings of all assets.
    async fn check(&mut self) -> Vec<Finding> {
        let everything = Filters::from([("state", "all".into()), ("assets", "all".into())]);
        // This request comes first, so that no other request gives the node time to catch up.
        let first = self.fixture.list(&query(&everything, "group=finding&limit=500")).await;
        let admin = self.fixture.node.admin.clone();
        let findings = oracle::read_findings(&admin, &self.assets).await;
        assert_eq!(first["coverage"]["checked"], self.assets.len(), "{}", first["coverage"]);
        assert_rows(first["rows"].as_array().unwrap(), &findings.iter().collect::<Vec<_>>(), "all");

        let default = self.fixture.list("limit=0").await;
        assert_eq!(default["rows"], json!([]));
        assert_counts(&default, &findings, &Filters::new());
        assert_eq!(get(&admin, "/kedge/v1/summary").await["findings"], default["findings"]);

        for _ in 0..2 {
            let filters = self.random_filters(&findings);
            let sort = pick(
                &mut self.random,
                &["priority", "severity", "epss", "findings", "name", "due"],
            );
            let limit = 4 + self.random.below(8);
            // The date of a new finding moves until it is recorded, which may be between two pages.
            let limit = if sort == "due" { 500 } else { limit };
            for group in ["finding", "vulnerability", "upgrade", "asset", "team"] {
                let options = format!("group={group}&sort={sort}&limit={limit}");
                let rows = read_pages(&self.fixture, &findings, &filters, &options).await;
                let expected = select(&findings, &filters);
                let context = query(&filters, &options);
                let total: u64 =
                    rows.iter().map(|row| row["finding_count"].as_u64().unwrap()).sum();
                assert_eq!(total, expected.len() as u64, "{context}");
                if group == "finding" {
                    assert_rows(&rows, &expected, &context);
                } else {
                    check_groups(&self.fixture, &findings, &filters, group, &rows).await;
                }
            }
        }
        findings
    }
}

fn query(filters: &Filters, options: &str) -> String {
    filters
        .iter()
        .fold(options.to_owned(), |query, (name, value)| format!("{query}&{name}={value}"))
}

fn select<'a>(findings: &'a [Finding], filters: &Filters) -> Vec<&'a Finding> {
    findings.iter().filter(|it| it.matches(filters) && it.matches_state(filters)).collect()
}

/// Returns the rows of all pages, and checks the counts on each page.
async fn read_pages(
    fixture: &Fixture,
    findings: &[Finding],
    filters: &Filters,
    options: &str,
) -> Vec<Value> {
    let mut rows = Vec::new();
    loop {
        let query = query(filters, &format!("{options}&offset={}", rows.len()));
        let page = fixture.list(&query).await;
        assert_counts(&page, findings, filters);
        let page_rows = page["rows"].as_array().unwrap();
        rows.extend_from_slice(page_rows);
        if page["next_offset"].is_null() {
            assert_eq!(page["row_count"], rows.len(), "{query}");
            return rows;
        }
        assert!(!page_rows.is_empty(), "{query}");
        assert_eq!(page["next_offset"], rows.len(), "{query}");
    }
}

/// Checks the counts of a page or a row.
fn assert_counts(actual: &Value, findings: &[Finding], filters: &Filters) {
    let selected = select(findings, filters);
    let in_any_state: Vec<&Finding> = findings.iter().filter(|it| it.matches(filters)).collect();
    assert_eq!(actual["finding_count"], selected.len(), "{filters:?}");
    assert_eq!(actual["findings"], oracle::severity_counts(&selected), "{filters:?}");
    assert_eq!(actual["states"], oracle::state_counts(&in_any_state), "{filters:?}");
}

/// Compares ungrouped rows with findings, as multisets.
fn assert_rows(rows: &[Value], findings: &[&Finding], context: &str) {
    let describe_row = |row: &Value| {
        let (asset, package) = (&row["asset"], &row["package"]);
        let vulnerability = &row["vulnerability"];
        json!([
            [asset["id"], asset["kind"], asset["current"]],
            [vulnerability["id"], vulnerability["advisory"], row["state"]],
            [package["name"], package["version"], package["path"]]
        ])
    };
    let describe_finding = |it: &&Finding| {
        json!([
            [it.asset.id, it.asset.kind, it.asset.is_current],
            [it.ids()[0], it.advisory, it.state],
            [it.package, it.version, it.path]
        ])
    };
    let mut missing: Vec<Value> = findings.iter().map(describe_finding).collect();
    let mut unexpected = Vec::new();
    for row in rows {
        assert_eq!(row["reason"] == "", row["state"] == "open", "{context}: {row}");
        let row = describe_row(row);
        match missing.iter().position(|finding| *finding == row) {
            Some(index) => drop(missing.swap_remove(index)),
            None => unexpected.push(row),
        }
    }
    let difference = json!({"missing": missing, "unexpected": unexpected});
    assert!(missing.is_empty() && unexpected.is_empty(), "{context}: {difference}");
}

/// Compares each row with the list that the row's key selects.
async fn check_groups(
    fixture: &Fixture,
    findings: &[Finding],
    filters: &Filters,
    group: &str,
    rows: &[Value],
) {
    let mut keys = BTreeSet::new();
    for row in rows {
        let package = &row["package"];
        let key = match group {
            "vulnerability" => vec![("vulnerability", &row["vulnerability"]["id"])],
            "upgrade" => {
                vec![("package", &package["name"]), ("package_version", &package["version"])]
            }
            "team" => vec![("team", &row["key"])],
            _ => vec![("asset", &row["asset"]["id"])],
        };
        let mut filters = filters.clone();
        filters.extend(key.into_iter().map(|(name, value)| (name, text(value))));
        assert!(keys.insert(filters.clone()), "duplicate row for {filters:?}");
        assert_counts(row, findings, &filters);
        let selected = select(findings, &filters);
        assert!(!selected.is_empty(), "empty row for {filters:?}");
        let distinct = |key: fn(&Finding) -> Option<String>| {
            selected.iter().filter_map(|it| key(it)).collect::<BTreeSet<_>>().len()
        };
        for (field, count) in [
            ("vulnerability_count", distinct(|it| Some(it.ids()[0].to_owned()))),
            ("package_count", distinct(|it| Some(format!("{} {}", it.package, it.version)))),
            ("asset_count", distinct(|it| Some(it.asset.id.clone()))),
            (
                "running_asset_count",
                distinct(|it| it.asset.is_running.then(|| it.asset.id.clone())),
            ),
        ] {
            assert_eq!(row[field], count, "{field} for {filters:?}");
        }

        let mut options = "group=asset&limit=0".to_owned();
        if group == "upgrade" {
            options = format!("{options}&package_type={}", text(&package["type"]));
        }
        let page = fixture.list(&query(&filters, &options)).await;
        assert_eq!(page["finding_count"], row["finding_count"], "{filters:?}");
        assert_eq!(page["row_count"], row["asset_count"], "{filters:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_list_equals_the_findings_of_each_asset_after_random_changes() {
    for seed in SEEDS {
        println!("seed {seed}: setup");
        let mut scenario = Scenario::start(seed).await;
        let mut findings = scenario.check().await;
        let has_two_copies = |a: &Finding| {
            let key = |it: &Finding| (it.asset.id.clone(), it.advisory.clone(), it.version.clone());
            findings.iter().filter(|b| key(a) == key(b) && a.state == b.state).count() > 1
        };
        assert!(findings.iter().any(has_two_copies), "seed {seed}");
        for kind in ["image", "source"] {
            let is_older = |it: &Finding| it.asset.kind == kind && !it.asset.is_current;
            assert!(findings.iter().any(is_older), "seed {seed}: no older {kind}");
        }

        // The first round adds every kind of object that the second round deletes.
        let mut changes = shuffle(&mut scenario.random, ADDITIONS.to_vec());
        changes.extend(shuffle(&mut scenario.random, [&ADDITIONS[..], &DELETIONS].concat()));
        let mut states = BTreeSet::new();
        for (step, change) in changes.into_iter().enumerate() {
            println!("seed {seed}, step {step}: {change:?}");
            scenario.apply(change, &findings).await;
            findings = scenario.check().await;
            states.extend(findings.iter().map(|finding| finding.state));
        }
        assert_eq!(states, BTreeSet::from(STATES), "seed {seed}");
    }
}
