//! Creates one object of every kind that an account can own, through the API.

use crate::world::{ALICE, PASSWORD, TAG, User, World};
use kedge_api::routes::Route;
use kedge_model::decision::{Action, Change, Coverage, Create, Scope, Summary, Terms};
use kedge_model::tokens::{Caller, NodeId};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// IDs, keyed by the path to such an object, including the name of the last parameter.
pub(super) type Objects = BTreeMap<&'static str, String>;

/// Values for parameters that do not identify an account's object.
const WORDS: [(&str, &str); 12] = [
    ("content_type", "os"),
    ("driver", "debian"),
    ("feed", "vulnerabilities"),
    ("host_id", "x"),
    ("kind", "webhook"),
    ("metadata_type", "manifest"),
    ("role_name", "read-only"),
    ("service_name", "x"),
    ("template", "vulnerabilities"),
    ("version", "1"),
    ("vuln_type", "all"),
    ("vulnerability", "CVE-2026-1"),
];

pub(super) const DECISION: &str = "/kedge/v1/decisions/{id}";
pub(super) const WAIVER: &str = "/kedge/v1/waivers/{waiver}";

/// A feed segment or a lost document, which belongs to no account.
const SEGMENT: &str = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

/// A valid body for every route that takes an upload for an image.
pub(super) const FORM: &str = "--x\r\nContent-Disposition: form-data; name=\"stig_profile\"\r\n\r\np\r\n\
     --x\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n{\"profiles\":[]}\r\n--x--\r\n";

/// Returns a route's path for these objects.
///
/// # Errors
/// Returns the parameter for which there is no object.
pub(super) fn path(route: &Route, account: &str, objects: &Objects) -> Result<String, String> {
    let (mut stem, mut path) = (String::new(), String::new());
    for part in route.path.split('/').skip(1) {
        stem = format!("{stem}/{part}");
        let value = match part.strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
            None => part,
            Some("account_name") => account,
            Some("digest") if stem.starts_with("/kedge/v1/feeds/") => SEGMENT,
            Some("digest") if stem.starts_with("/kedge/v1/system/") => SEGMENT,
            Some(name) => objects
                .get(stem.as_str())
                .map(String::as_str)
                .or_else(|| WORDS.into_iter().find(|(word, _)| *word == name).map(|(_, it)| it))
                .ok_or_else(|| format!("{stem} has no row in matrix/objects.rs"))?,
        };
        path = format!("{path}/{value}");
    }
    Ok(path)
}

/// Returns the paths of the objects that a route addresses, outermost first.
pub(super) fn stems(route: &Route, objects: &Objects) -> Vec<&'static str> {
    let is_above = |stem: &&str| {
        route.path.strip_prefix(stem).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    objects.keys().copied().filter(is_above).collect()
}

/// Returns an unused ID in the same format.
pub(super) fn absent(id: &str) -> String {
    if let Some(hex) = id.strip_prefix("sha256:") {
        return format!("sha256:{}", "0123456789abcdef".repeat(hex.len() / 16));
    }
    if id.len() < 16 && id.parse::<u64>().is_ok() {
        return "999999999".to_owned();
    }
    let is_hex = id.len() >= 16 && id.chars().all(|it| it.is_ascii_hexdigit() || it == '-');
    if !is_hex {
        return format!("{id}0");
    }
    // IDs may be consecutive, so changing the end could give another object's ID.
    let other = if id.starts_with('7') { "6" } else { "7" };
    format!("{other}{}", &id[1..])
}

/// Imports an SBOM with a manifest that differs by `variant`, and returns the image's digest.
pub(super) async fn import(
    world: &World,
    user: User,
    variant: &str,
    tag: &str,
    sbom: &Value,
) -> String {
    let part = |name: &str, value: &Value| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    let config = json!({"mediaType": "application/vnd.oci.image.config.v1+json",
        "digest": format!("sha256:{}", variant.repeat(64)), "size": 2});
    let manifest = json!({"schemaVersion": 2, "config": config, "layers": []});
    let about = part("request", &json!({"tags": [tag]}));
    let form = format!("{about}{}{}--x--\r\n", part("sbom", sbom), part("manifest", &manifest));
    let call = world.call("POST", "/kedge/v1/imports/images").by(user);
    let image = call.text("multipart/form-data; boundary=x", &form).send().await.expect(200);
    image.json()["image_digest"].as_str().unwrap().to_owned()
}

struct Maker<'a> {
    world: &'a World,
    user: User,
    /// A local server that receives all outgoing requests.
    server: String,
    /// A name for objects without a generated ID. It differs per account.
    name: String,
    objects: Objects,
}

impl Maker<'_> {
    async fn send(&self, method: &str, path: &str, body: &Value) -> Value {
        let answer = self.world.send(method, path, self.user, body).await;
        assert!(answer.status.is_success(), "{method} {path}: {} {}", answer.status, answer.text);
        if answer.text.is_empty() { Value::Null } else { answer.json() }
    }

    async fn get(&self, path: &str) -> Value {
        self.world.get(path, self.user).await.expect(200).json()
    }

    fn keep(&mut self, stem: &'static str, id: &Value) -> String {
        let id = id.as_str().map_or_else(|| id.to_string(), str::to_owned);
        assert!(id != "null" && !id.is_empty(), "{stem}");
        self.objects.insert(stem, id.clone());
        id
    }

    /// Creates an object and stores the response field that identifies it.
    async fn make(&mut self, stem: &'static str, path: &str, body: Value, name: &str) -> String {
        let made = self.send("POST", path, &body).await;
        let id = made.pointer(name).unwrap_or_else(|| panic!("{path}: {made}")).clone();
        self.keep(stem, &id)
    }

    async fn settings(&mut self) {
        let login = json!({"registry": self.server, "registry_user": "u", "registry_pass": "p"});
        let path = "/v2/registries?validate=false";
        self.make("/v2/registries/{registry}", path, login, "/0/registry").await;
        let watch = json!({"subscription_key": format!("q.io/{}:1", self.name), "subscription_type": "policy_eval"});
        let (stem, path) = ("/v2/subscriptions/{subscription_id}", "/v2/subscriptions");
        self.make(stem, path, watch, "/0/subscription_id").await;
        let rule = json!({"transition": "delete", "analysis_age_days": 9999,
            "selector": {"registry": "x", "repository": "x", "tag": "x"}});
        let path = "/v2/archives/rules";
        self.make("/v2/archives/rules/{rule_id}", path, rule, "/rule_id").await;
        let correction = json!({"type": "package",
            "match": {"type": "os", "field_matches": [{"field_name": "package", "field_value": "x"}]},
            "replace": [{"field_name": "version", "field_value": "2"}]});
        self.make("/v2/corrections/{uuid}", "/v2/corrections", correction, "/uuid").await;
        // The ID is derived from the content, so the content must differ per account.
        let repository = format!("q.io/{}", self.name);
        let exception = json!({"subject": {"vulnerability": "CVE-2026-1", "repository": repository},
            "reason": "not reachable", "expires_at": "2999-01-31T00:00:00Z"});
        self.make("/kedge/v1/exceptions/{id}", "/kedge/v1/exceptions", exception, "/id").await;
        let rules = json!({"rules": [], "unmatched": "allow"});
        let name = self.name.clone();
        self.send("PUT", &format!("/kedge/v1/admission/{name}"), &rules).await;
        self.keep("/kedge/v1/admission/{webhook}", &json!(name));
        let signer = json!({"issuer": "https://id.example.com", "identity": "ci@example.com"});
        self.send("PUT", &format!("/kedge/v1/signers/{name}"), &signer).await;
        self.keep("/kedge/v1/signers/{signer}", &json!(name));
        let vex = json!({"@context": "https://openvex.dev/ns/v0.2.0", "@id": "d", "author": "us",
            "timestamp": "2030-01-01T00:00:00Z", "version": 1, "statements": [{
                "vulnerability": {"name": "CVE-2026-1"}, "products": [{"@id": "pkg:deb/debian/x"}],
                "status": "not_affected", "justification": "vulnerable_code_not_present"}]});
        self.send("POST", &format!("/kedge/v1/vex?name={name}"), &vex).await;
        self.keep("/kedge/v1/vex/{name}", &json!(name));
    }

    async fn policies(&mut self) {
        let always = json!({"id": "1", "gate": "always", "trigger": "always", "action": "STOP", "params": []});
        let policy = |id: &str| {
            json!({"id": id, "name": id, "version": "2", "allowlists": [],
                "allowlisted_images": [], "denylisted_images": [],
                "rule_sets": [{"id": "r", "name": "r", "version": "2", "artifact_type": "image",
                    "rules": [always]}],
                "mappings": [{"id": "m", "name": "m", "registry": "*", "repository": "*",
                    "image": {"type": "tag", "value": "*"}, "rule_set_ids": ["r"], "allowlist_ids": []}]})
        };
        let (stem, path) = ("/v2/policies/{policy_id}", "/v2/policies");
        let id = self.make(stem, path, policy(&self.name), "/policy_id").await;
        self.keep("/kedge/v1/policies/{policy_id}", &json!(id));
        let mut record = self.send("POST", path, &policy("strict")).await;
        record["policy"] = policy("strict");
        self.send("PUT", "/v2/policies/strict?active=true", &record).await;
        // A verdict creates an alert, and a policy event creates a notification.
        let image = self.objects["/v2/images/{image_digest}"].clone();
        self.get(&format!("/v2/images/{image}/check?tag={TAG}")).await;
        let alerts = self.get("/v2/alerts/compliance-violations").await;
        self.keep("/v2/alerts/compliance-violations/{uuid}", &alerts[0]["uuid"]);
        self.keep("/kedge/v1/alerts/{id}", &alerts[0]["uuid"]);
        let messages = self.get("/kedge/v1/notifications/messages").await;
        self.keep("/kedge/v1/notifications/messages/{id}", &messages["messages"][0]["id"]);
    }

    async fn import(&self, variant: &str, tag: &str) -> String {
        let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [
            {"type": "library", "name": "x", "version": "1", "purl": "pkg:npm/x@1"}]});
        import(self.world, self.user, variant, tag, &sbom).await
    }

    async fn triage(&mut self, account: &str) {
        let name = self.name.clone();
        self.send("PUT", &format!("/kedge/v1/teams/{name}"), &json!({})).await;
        self.keep("/kedge/v1/teams/{name}", &json!(name));
        self.send("PUT", &format!("/kedge/v1/views/{name}"), &json!({"filter": "fixable=true"}))
            .await;
        self.keep("/kedge/v1/views/{name}", &json!(name));
        // The API needs findings for a decision, and the node may have no vulnerability data.
        let system = self.world.app.system();
        let create = Create {
            account: account.into(),
            action: Action::Accept,
            scope: Scope::Asset,
            coverage: system.estate().store_coverage(Coverage::default()).await.unwrap(),
            summary: Summary { teams: vec!["red-team".into()], ..Summary::default() },
            terms: Terms { reason: "isolated".into(), expires_at: None },
            notice: None,
        };
        // IDs count from 1 in each account, so only later ones are unknown to the other account.
        let (decision, waiver) = if self.user.0 == ALICE.0 { (2, 3) } else { (1, 1) };
        for _ in 0..waiver {
            let command = Change::Create(Box::new(create.clone())).into();
            system.handle().propose(Caller::Node(NodeId(1)), command).await.unwrap();
        }
        self.keep(DECISION, &json!(decision));
        self.keep(WAIVER, &json!(format!("decision:{waiver}")));
    }

    async fn images(&mut self) {
        // The digest differs per account, because it identifies the archived image.
        let digit = if self.user.0 == ALICE.0 { "5" } else { "6" };
        let archived = self.import(digit, "q.io/old:1").await;
        self.send("POST", "/v2/archives/images", &json!([archived])).await;
        self.keep("/v2/archives/images/{image_digest}", &json!(archived));
        let image = if self.user.0 == ALICE.0 {
            self.world.image.to_string()
        } else {
            self.import("7", TAG).await
        };
        self.keep("/v2/images/{image_digest}", &json!(image));
        self.keep("/kedge/v1/images/{image_digest}", &json!(image));
        let scan = json!({"registry": {"url": format!("http://{}", self.server), "authorization": ""},
            "artifact": {"repository": "a/b", "digest": image, "tag": "1",
                "mime_type": "application/vnd.oci.image.manifest.v1+json"}});
        let media = "application/vnd.scanner.adapter.scan.request+json; version=1.0";
        let call = self.world.call("POST", "/api/v1/scan").by(self.user);
        let scan = call.text(media, &scan.to_string()).send().await.expect(202).json();
        self.keep("/api/v1/scan/{scan_request_id}", &scan["id"]);
    }

    async fn notifications(&mut self) {
        let url = format!("http://{}/", self.server);
        let receiver = || json!({"description": "x", "url": url});
        let path = "/v2/notifications/endpoints/webhook/configurations";
        let stem = "/v2/notifications/endpoints/{kind}/configurations/{uuid}";
        let id = self.make(stem, path, receiver(), "/uuid").await;
        let selector = json!({"scope": "account",
            "event": {"type": "*", "level": "*", "resource_type": "*"}});
        let path = format!("{path}/{id}/selectors");
        let stem =
            "/v2/notifications/endpoints/{kind}/configurations/{uuid}/selectors/{selector_uuid}";
        self.make(stem, &path, selector, "/uuid").await;
        let endpoint = json!({"kind": "webhook", "configuration": receiver(), "pace": {"every": "event"},
            "selectors": [{"type": "user.policy.*"}]});
        let (stem, path) =
            ("/kedge/v1/notifications/endpoints/{id}", "/kedge/v1/notifications/endpoints");
        self.make(stem, path, endpoint, "/id").await;
    }

    /// Creates a source and an application that contains it.
    async fn sources(&mut self) {
        let imports = "/v2/imports/sources";
        let stem = "/v2/imports/sources/{operation_id}";
        let id = self.make(stem, imports, json!({}), "/uuid").await;
        let sbom = json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [
            {"type": "library", "name": "x", "version": "1", "purl": "pkg:npm/x@1"}]});
        let taken = self.send("POST", &format!("{imports}/{id}/sbom"), &sbom).await;
        let about = json!({"host": "x.io", "repository_name": self.name, "revision": "4f",
            "branch_name": "main", "contents": {"sbom": taken["digest"]}});
        let path = format!("{imports}/{id}/finalize");
        let source = self.make("/v2/sources/{source_id}", &path, about, "/uuid").await;
        self.keep("/kedge/v1/sources/{source_id}", &json!(source));
        self.make("/v2/imports/images/{operation_id}", "/v2/imports/images", json!({}), "/uuid")
            .await;

        let path = "/v2/applications";
        let stem = "/v2/applications/{application_id}";
        let application = self.make(stem, path, json!({"name": "shop"}), "/application_id").await;
        let path = format!("{path}/{application}/versions");
        let stem = "/v2/applications/{application_id}/versions/{application_version_id}";
        let name = json!({"version_name": "1"});
        let version = self.make(stem, &path, name, "/application_version_id").await;
        let add = json!({"artifact_type": "source", "artifact_keys": {"uuid": source}});
        let path = format!("{path}/{version}/artifacts");
        let stem = "/v2/applications/{application_id}/versions/{application_version_id}/artifacts/{association_id}";
        self.make(stem, &path, add, "/artifact_association_metadata/association_id").await;
        self.keep("/kedge/v1/applications/{application}", &json!(application));
        self.keep("/kedge/v1/applications/{application}/versions/{version}", &json!(version));
    }

    async fn running(&mut self) {
        let id = |n: u32| format!("00000000-0000-4000-8000-{:06}{n:06}", self.name.len());
        let report = json!({"cluster_name": "prod", "timestamp": "2026-01-01T10:00:00Z",
            "nodes": [{"uid": id(3), "name": "n"}],
            "namespaces": [{"uid": id(1), "name": "shop"}],
            "pods": [{"uid": id(2), "name": "p", "namespace_uid": id(1), "node_uid": id(3)}],
            "containers": []});
        self.send("POST", "/v2/kubernetes-inventory", &report).await;
        for (stem, path) in [
            ("/v2/kubernetes-namespaces/{namespace_id}", "/v2/kubernetes-namespaces"),
            ("/v2/kubernetes-nodes/{node_id}", "/v2/kubernetes-nodes"),
            ("/v2/kubernetes-pods/{pod_id}", "/v2/kubernetes-pods"),
        ] {
            let found = self.get(&format!("{path}?page=1&page_size=10")).await;
            let one = found.as_object().and_then(|it| it.values().find_map(|it| it.get(0)));
            let one = one.unwrap_or_else(|| panic!("{path}: {found}"));
            self.keep(stem, one.get("uid").unwrap_or(&one["id"]));
        }
        let agent = json!({"registration_id": format!("{}-agent", self.user.0), "registration_instance_id": "1",
            "type": "k8s_inventory_agent", "name": "agent", "version": "1.8.0",
            "started_at": "2026-01-01T10:00:00Z", "uptime": 1.0, "username": self.user.0,
            "configuration": {}, "cluster_name": "prod", "namespace": "x", "health_report_interval": 60});
        let stem = "/v2/system/integrations/{integration_uuid}";
        self.make(stem, "/v2/system/integrations/registration", agent, "/uuid").await;
    }

    async fn reports(&mut self) {
        let report = json!({"name": self.name, "template": "vulnerabilities"});
        self.make("/kedge/v1/reports/{name}", "/kedge/v1/reports", report, "/name").await;
        let run = self
            .send("POST", &format!("/kedge/v1/reports/{}/results", self.name), &json!({}))
            .await;
        self.keep("/kedge/v1/reports/{name}/results/{id}", &run["id"]);
        self.keep("/v2/reporting/scheduled-query-results/{result_uuid}", &run["id"]);
        let events = self.get("/v2/events").await;
        self.keep("/v2/events/{event_id}", &events["results"][0]["event_id"]);
    }

    /// Creates the objects that belong to one user.
    async fn people(&mut self, account: &str) {
        let name = format!("helper-of-{}", self.user.0);
        let users = format!("/v2/accounts/{account}/users");
        let user = json!({"username": name, "password": PASSWORD});
        self.send("POST", &users, &user).await;
        self.keep("/v2/accounts/{account_name}/users/{username}", &json!(name));
        self.keep("/v2/rbac-manager/users/{username}", &json!(name));
        let key = |name: &str| json!({"name": name, "expires_at": super::later(86_400)});
        self.send("POST", &format!("{users}/{name}/api-keys"), &key(&self.name)).await;
        self.keep(
            "/v2/accounts/{account_name}/users/{username}/api-keys/{key_name}",
            &json!(self.name),
        );
        let name = format!("of-{}", self.user.0);
        self.send("POST", "/v2/user/api-keys", &key(&name)).await;
        self.keep("/v2/user/api-keys/{key_name}", &json!(name));
        let login = json!({"username": self.user.0, "password": PASSWORD});
        self.world.call("POST", "/kedge/v1/session").json(&login).send().await.expect(200);
        let sessions = self.get("/kedge/v1/sessions").await;
        self.keep("/kedge/v1/sessions/{session_id}", &sessions["sessions"][0]["id"]);
    }

    /// Creates the objects that refer to an image.
    async fn of_image(&mut self) {
        let image = self.objects["/v2/images/{image_digest}"].clone();
        let source = self.objects["/v2/sources/{source_id}"].clone();
        let path = format!("/v2/images/{image}/stig");
        let call = self.world.call("POST", &path).by(self.user);
        let made =
            call.text("multipart/form-data; boundary=x", FORM).send().await.expect(201).json();
        self.keep("/v2/images/{image_digest}/stig/{evaluation_uuid}", &made["evaluation_uuid"]);
        let annotation =
            json!({"annotation": {"vulnerability_id": "CVE-2026-1", "status": "affected"}});
        let path = format!("/v2/images/{image}/vuln-annotations");
        let stem = "/v2/images/{image_digest}/vuln-annotations/{vuln_annotation_uuid}";
        self.make(stem, &path, annotation, "/annotation/uuid").await;
        let both = json!({"relationship_type": "contains",
            "source": {"artifact_id": source, "artifact_type": "source"},
            "target": {"artifact_id": image, "artifact_type": "image"}});
        let path = "/v2/artifact-relationships";
        let stem = "/v2/artifact-relationships/{relationship_id}";
        self.make(stem, path, both, "/relationship_id").await;
        let jobs = self.get("/kedge/v1/jobs").await;
        if let Some(job) = jobs["jobs"].get(0) {
            self.keep("/kedge/v1/jobs/{job_id}", &job["id"]);
        }
    }
}

/// Creates one of each object as a user with full control. Notifications go to `server`.
pub(super) async fn make(world: &World, user: User, account: &str, server: &str) -> Objects {
    let mut maker = Maker {
        world,
        user,
        server: server.to_owned(),
        name: format!("own-of-{}", user.0),
        objects: Objects::new(),
    };
    maker.settings().await;
    maker.notifications().await;
    maker.images().await;
    maker.policies().await;
    maker.sources().await;
    maker.running().await;
    maker.reports().await;
    maker.people(account).await;
    maker.of_image().await;
    maker.triage(account).await;
    maker.objects
}
