//! Finding and attaching signatures.

use crate::fake::{Fake, MANIFEST, RecordedRequest, Reply, client};
use kedge_artifact::attachment::{
    BUNDLE, DSSE_ENVELOPE, Discovery, IN_TOTO, Origin, SIMPLE_SIGNING,
};
use kedge_artifact::digest::Digest;
use kedge_registry::limits::ATTACHMENT_BYTES_MAX;
use kedge_registry::{Endpoint, Error, MediaType, Mirror};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::sync::{Arc, Mutex};

type Headers = &'static [(&'static str, &'static str)];
type Responses = Arc<Mutex<HashMap<String, (u16, Headers, String)>>>;

const NEXT: Headers = &[("Link", "</v2/app/page2>; rel=\"next\"")];

/// A registry with the repository `app`, which holds one image.
struct Registry {
    fake: Fake,
    responses: Responses,
}

fn image() -> Digest {
    Digest::of(MANIFEST.as_bytes())
}

fn tag(subject: Digest, suffix: &str) -> String {
    format!("manifests/sha256-{}{suffix}", subject.hex())
}

fn api() -> String {
    format!("referrers/{}", image())
}

fn respond(responses: &Responses, request: &RecordedRequest) -> Reply {
    let mut responses = responses.lock().unwrap();
    let path = request.path.trim_start_matches("/v2/app/");
    if request.head.starts_with("POST") {
        return Reply::new(202, &[("Location", "/v2/app/blobs/uploads/1")], "");
    }
    if request.head.starts_with("PUT") {
        let (kind, _) = path.split_once('/').unwrap();
        for path in [path.to_owned(), format!("{kind}/{}", Digest::of(request.body.as_bytes()))] {
            responses.insert(path, (200, &[], request.body.clone()));
        }
        return Reply::new(201, &[], "");
    }
    let Some((status, headers, body)) = responses.get(path) else { return Reply::not_found() };
    let digest = Digest::of(body.as_bytes()).to_string();
    let headers = [*headers, &[("Docker-Content-Digest", digest.as_str())]].concat();
    Reply::new(*status, &headers, if request.head.starts_with("HEAD") { "" } else { body })
}

impl Registry {
    async fn start() -> Self {
        let responses = Responses::default();
        let shared = responses.clone();
        let registry = Self { fake: Fake::http(move |it| respond(&shared, it)).await, responses };
        registry.store("manifests", MANIFEST);
        registry
    }

    fn set(&self, path: &str, status: u16, headers: Headers, body: impl ToString) {
        self.responses.lock().unwrap().insert(path.into(), (status, headers, body.to_string()));
    }

    fn store(&self, kind: &str, body: impl ToString) -> Digest {
        let digest = Digest::of(body.to_string().as_bytes());
        self.set(&format!("{kind}/{digest}"), 200, &[], body);
        digest
    }

    fn set_tag(&self, path: &str, body: Value) {
        self.store("manifests", &body);
        self.set(path, 200, &[], body);
    }

    fn layer(&self, media_type: &str, text: &str) -> Value {
        json!({"mediaType": media_type, "digest": self.store("blobs", text), "size": text.len()})
    }

    /// Returns a descriptor with the artifact type that go-containerregistry reports.
    fn referrer(&self, media_type: &str, text: &str) -> Value {
        let digest = self.store("manifests", json!({"layers": [self.layer(media_type, text)]}));
        json!({"digest": digest, "artifactType": "application/vnd.oci.empty.v1+json"})
    }

    fn sign(&self, subject: Digest, text: &str) {
        self.set_tag(&tag(subject, ".sig"), json!({"layers": [self.layer(SIMPLE_SIGNING, text)]}));
    }

    async fn find(&self, index: Option<Digest>, known: &Discovery) -> Result<Discovery, Error> {
        client().discover(&self.fake.endpoint(), "app", image(), index, known).await
    }

    async fn discover(&self) -> Result<Discovery, Error> {
        self.find(None, &Discovery::default()).await
    }

    fn download_count(&self) -> usize {
        let starts = ["GET /v2/app/manifests", "GET /v2/app/blobs"];
        self.fake.seen().iter().filter(|it| starts.iter().any(|s| it.head.starts_with(s))).count()
    }
}

fn texts(found: &Discovery) -> Vec<&str> {
    let usable = found.attachments.iter().filter(|it| it.problem.is_none());
    let contents = usable.filter_map(|it| found.contents.get(&it.digest));
    let mut texts: Vec<_> = contents.map(|bytes| str::from_utf8(bytes).unwrap()).collect();
    texts.sort_unstable();
    texts
}

#[tokio::test]
async fn every_location_is_read_once_and_changes_are_noticed() {
    let registry = Registry::start().await;
    let built = |text, subject: Digest| {
        let mut entry = registry.referrer(IN_TOTO, text);
        entry["annotations"] = json!({
            "vnd.docker.reference.type": "attestation-manifest",
            "vnd.docker.reference.digest": subject,
        });
        entry
    };
    let (own, other) = (built("built", image()), built("other platform", Digest::of(b"arm")));
    let inner =
        registry.store("manifests", json!({"manifests": [{"digest": image()}, own, other]}));
    let inner = json!({"digest": inner, "mediaType": MediaType::OciIndex.as_str()});
    let index = registry.store("manifests", json!({"manifests": [inner]}));
    let foreign = json!({"digest": Digest::of(b"unread"), "artifactType": "application/spdx+json"});
    registry.set(&api(), 200, NEXT, json!({"manifests": [own, foreign]}));
    registry.set("page2", 200, &[], json!({"manifests": [registry.referrer(BUNDLE, "page")]}));
    let fallback = registry.referrer(BUNDLE, "fallback");
    registry.set_tag(&tag(index, ""), json!({"manifests": [fallback]}));
    registry.set_tag(&tag(image(), ".sbom"), json!({"layers": [registry.layer("text/spdx", "x")]}));
    registry.sign(index, "tag");

    let found = registry.find(Some(index), &Discovery::default()).await.unwrap();
    assert_eq!(texts(&found), ["built", "fallback", "page", "tag"]);
    assert_eq!(found.attachments.len(), 6);
    let statement = found.attachments.iter().find(|it| it.media_type == IN_TOTO).unwrap();
    assert_eq!((statement.subject, statement.origin), (image(), Origin::Index(index)));
    let download_count = registry.download_count();
    assert_eq!(registry.find(Some(index), &found).await.unwrap(), found);
    assert_eq!(registry.download_count(), download_count);

    registry.sign(image(), "late");
    registry.set(&format!("manifests/{}", fallback["digest"].as_str().unwrap()), 404, &[], "");
    let changed = registry.find(Some(index), &found).await.unwrap();
    assert_eq!(texts(&changed), ["built", "late", "page", "tag"]);
    assert_eq!(registry.find(Some(index), &Discovery::default()).await.unwrap(), changed);
}

#[tokio::test]
async fn a_signed_index_of_other_images_is_ignored_and_read_once() {
    let registry = Registry::start().await;
    let index = registry.store("manifests", json!({"manifests": [{"digest": Digest::of(b"x")}]}));
    registry.sign(index, "signature");
    let (client, endpoint, none) = (client(), registry.fake.endpoint(), Discovery::default());
    let missing = Digest::of(b"missing");
    registry.sign(missing, "signature");
    for index in [index, index, missing] {
        assert_eq!(
            client.discover(&endpoint, "app", image(), Some(index), &none).await.unwrap(),
            none
        );
    }
    assert_eq!(registry.download_count(), 2);
}

#[tokio::test]
async fn a_missing_api_or_tag_differs_from_a_failure() {
    let registry = Registry::start().await;
    registry.set(&tag(image(), ".att"), 403, &[], "");
    assert_eq!(registry.discover().await.unwrap_err().code(), "registry_auth_failed");
    registry.set_tag(&tag(image(), ""), json!({"manifests": [registry.referrer(BUNDLE, "a")]}));
    for status in [200, 400, 403, 404, 405, 406, 501] {
        registry.set(&api(), status, &[], "");
        assert_eq!(texts(&registry.discover().await.unwrap()), ["a"], "{status}");
    }
    registry.set(&api(), 200, NEXT, json!({"manifests": []}));
    for status in [403, 404, 429, 503] {
        registry.set("page2", status, &[], "");
        assert!(registry.discover().await.is_err(), "{status}");
    }
    for path in [api(), tag(image(), ".sig"), format!("blobs/{}", Digest::of(b"a"))] {
        registry.set(&path, 500, &[], "");
        assert_eq!(registry.discover().await.unwrap_err().code(), "registry_unavailable");
        registry.set(&path, 404, &[], "");
    }
}

#[tokio::test]
async fn unusable_attachments_do_not_hide_a_good_one() {
    let registry = Registry::start().await;
    let mut layers = vec![registry.layer(DSSE_ENVELOPE, "good"); 5];
    layers[0]["size"] = 2.into();
    layers[1]["size"] = (ATTACHMENT_BYTES_MAX + 1).into();
    layers[2]["digest"] = "md5:1".into();
    layers[3]["digest"] = json!(Digest::of(b"missing"));
    registry.set_tag(&tag(image(), ".att"), json!({"layers": layers}));
    registry.set_tag(&tag(image(), ".sig"), json!({"layers": 1}));
    let found = registry.discover().await.unwrap();
    assert_eq!(texts(&found), ["good"]);
    assert_eq!(found.attachments.iter().filter(|it| it.problem.is_some()).count(), 5);
}

#[tokio::test]
async fn limits_and_the_pull_quota_apply_before_downloads() {
    let registry = Registry::start().await;
    let quota = &[("RateLimit-Limit", "100"), ("RateLimit-Remaining", "8")];
    registry.set(&format!("manifests/{}", image()), 200, quota, MANIFEST);
    let list = |field: &str, count: usize| {
        let rest = format!(r#""mediaType":"{BUNDLE}","size":{ATTACHMENT_BYTES_MAX}"#);
        let entry = |i| format!(r#"{{"digest":"sha256:{i:064}",{rest}}}"#);
        format!(r#"{{"{field}":[{}]}}"#, (0..count).map(entry).collect::<Vec<_>>().join(","))
    };
    registry.set("page2", 200, NEXT, list("manifests", 1000));
    for (count, headers, expected) in [
        (100_000, &[][..], "4194304 bytes"),
        (1000, NEXT, "5000 attachments"),
        (101, &[], "100 pulls"),
        (9, &[], "rate limit exceeded"),
    ] {
        registry.set(&api(), 200, headers, list("manifests", count));
        let error = registry.discover().await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(registry.download_count(), 0);
    let large = registry.store("manifests", list("layers", 9));
    registry.set(&api(), 200, &[], json!({"manifests": [{"digest": large}]}));
    assert!(registry.discover().await.unwrap_err().to_string().contains("256 MiB"));
    assert_eq!(registry.download_count(), 1);

    registry.set(&api(), 200, &[], json!({"manifests": [registry.referrer(BUNDLE, "small")]}));
    let (client, endpoint, known) =
        (client(), registry.fake.endpoint(), registry.discover().await.unwrap());
    let total = known.contents.values().map(|bytes| bytes.len() as u64).sum();
    let within = |bytes| client.discover_within(&endpoint, "app", image(), None, &known, bytes);
    assert_eq!(within(total).await.unwrap(), known);
    assert!(within(total - 1).await.unwrap_err().exceeds_discovery_size());
}

#[tokio::test]
async fn a_mirror_does_not_hide_signatures_and_works_without_the_registry() {
    let (registry, mirror) = (Registry::start().await, Registry::start().await);
    let mirrors = vec![Mirror { endpoint: mirror.fake.endpoint(), prefix: String::new() }];
    let endpoint = Endpoint { mirrors, ..registry.fake.endpoint() };
    let (client, known) = (client(), Discovery::default());
    let discover = || client.discover(&endpoint, "app", image(), None, &known);
    registry.set(&api(), 503, &[], "");
    assert!(discover().await.is_err());
    mirror.sign(image(), "mirror");
    assert_eq!(texts(&discover().await.unwrap()), ["mirror"]);
    registry.set(&api(), 200, &[], json!({"manifests": [registry.referrer(BUNDLE, "registry")]}));
    assert_eq!(texts(&discover().await.unwrap()), ["mirror", "registry"]);
}

#[tokio::test]
async fn attaching_keeps_earlier_attachments() {
    let registry = Registry::start().await;
    let (client, endpoint) = (client(), registry.fake.endpoint());
    let subject = client.manifest(&endpoint, "app", image()).await.unwrap();
    // GitLab's response for a missing fallback tag.
    registry.set(&tag(image(), ""), 200, &[], MANIFEST);
    assert_eq!(registry.discover().await.unwrap(), Discovery::default());
    let append = |text: &str| client.attach_envelope(&endpoint, "app", image(), "a:b", text.into());
    for (bundle, envelope) in [("a", "c"), ("b", "d")] {
        client.attach_bundle(&endpoint, "app", &subject, "a:b", bundle.into()).await.unwrap();
        append(envelope).await.unwrap();
    }
    append("d").await.unwrap();
    assert_eq!(texts(&registry.discover().await.unwrap()), ["a", "b", "c", "d"]);
    registry.set(&tag(image(), ".att"), 403, &[], "");
    assert!(append("e").await.is_err(), "an unreadable tag is not overwritten");
}
