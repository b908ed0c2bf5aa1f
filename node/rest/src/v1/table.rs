//! Maps v1 operations to v2, and converts the bodies and responses whose structure differs.

use super::{check, policy, words};
use crate::frame::errors::Failure;
use axum::http::Method;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// How a body is translated.
#[derive(Debug, Clone, Copy)]
pub(super) enum Sent {
    /// There is no body, or it is the same in both versions.
    Same,
    /// Only field names differ.
    Named,
    /// An image to analyze. In v1, its reference is at the top level of the body.
    Image,
    /// A policy record.
    Policy,
}

/// How a response is translated, in addition to its field names.
#[derive(Debug, Clone, Copy)]
pub(super) enum Answer {
    Same,
    /// A list without an enclosing object.
    Items,
    /// One image or a list of images.
    Images,
    /// The result of deleting an image.
    Deleted,
    /// The record of an added policy.
    Policy,
    /// One policy record or a list of them.
    Policies,
    Check,
    /// Images with their search results.
    Found,
    /// One archive rule or a list of them.
    Rules,
    /// The result of a feed sync.
    Synced,
    /// This text, in place of v2's empty response.
    Done(&'static str),
}

#[derive(Debug)]
pub(super) struct Row {
    method: &'static str,
    /// The path below `/v1`. `{}` matches one segment, and `{..}` matches the rest.
    path: &'static str,
    /// The v2 path, with the same values for `{}`.
    to: &'static str,
    pub(super) sent: Sent,
    pub(super) answer: Answer,
    /// Defaults for parameters that v2 requires or defaults differently.
    pub(super) defaults: &'static [(&'static str, &'static str)],
}

const fn row(method: &'static str, path: &'static str, to: &'static str, answer: Answer) -> Row {
    Row { method, path, to, sent: Sent::Same, answer, defaults: &[] }
}

const fn get(path: &'static str, to: &'static str, answer: Answer) -> Row {
    row("GET", path, to, answer)
}

const fn post(path: &'static str, to: &'static str, sent: Sent, answer: Answer) -> Row {
    Row { sent, ..row("POST", path, to, answer) }
}

const fn put(path: &'static str, to: &'static str, sent: Sent, answer: Answer) -> Row {
    Row { sent, ..row("PUT", path, to, answer) }
}

const fn delete(path: &'static str, to: &'static str, answer: Answer) -> Row {
    row("DELETE", path, to, answer)
}

/// An upload of one document of an import.
const fn part(path: &'static str, to: &'static str) -> Row {
    post(path, to, Sent::Same, Answer::Same)
}

const PARENT: &str = "/v2/imports/images/{}/parent-manifest";
const CONFIG: &str = "/v2/imports/images/{}/image-config";

/// Unsupported v1 operations, each with its replacement.
const LEFT_OUT: &[(&str, &str, &str)] = &[
    (
        "POST",
        "/imageimport",
        "it imports the format of a scanner that predates Anchore Engine; use 'kedgectl image \
         add --from' for local images, archives and SBOMs",
    ),
    (
        "POST",
        "/import/images",
        "it imports Anchore inline scan archives; use 'kedgectl image add --from' for local \
         images, archives and SBOMs",
    ),
    ("PUT", "/system/feeds/{}/{}", GROUPS),
    ("DELETE", "/system/feeds/{}/{}", GROUPS),
];

const GROUPS: &str = "feed groups cannot be changed individually; enable or disable the whole feed";

/// Addresses an image by ID instead of digest.
const BY_ID: &str = "/v2/images/sha256:{}";

static ROWS: &[Row] = &[
    get("/health", "/v2/health", Answer::Same),
    get("/version", "/v2/version", Answer::Same),
    get("/swagger.json", "/swagger.json", Answer::Same),
    get("/status", "/v2/status", Answer::Same),
    get("/system", "/v2/system", Answer::Same),
    get("/system/services", "/v2/system/services", Answer::Same),
    get("/system/services/{}", "/v2/system/services/{}", Answer::Same),
    get("/system/services/{}/{}", "/v2/system/services/{}/{}", Answer::Same),
    delete("/system/services/{}/{}", "/v2/system/services/{}/{}", Answer::Done("deleted")),
    get("/system/policy_spec", "/v2/system/policy-spec", Answer::Same),
    get("/system/error_codes", "/v2/system/error-codes", Answer::Same),
    get("/system/feeds", "/v2/system/feeds", Answer::Same),
    post("/system/feeds", "/v2/system/feeds", Sent::Same, Answer::Synced),
    put("/system/feeds/{}", "/v2/system/feeds/{}", Sent::Same, Answer::Same),
    delete("/system/feeds/{}", "/v2/system/feeds/{}", Answer::Done("deleted")),
    post("/system/webhooks/{}/test", "/v2/system/webhooks/{}/test", Sent::Same, Answer::Same),
    get("/images", "/v2/images", Answer::Images),
    post("/images", "/v2/images", Sent::Image, Answer::Images),
    delete("/images", "/v2/images", Answer::Deleted),
    get("/images/by_id/{}", BY_ID, Answer::Images),
    get("/images/by_id/{}/check", "/v2/images/sha256:{}/check", Answer::Check),
    get("/images/by_id/{}/vuln", "/v2/images/sha256:{}/vuln", Answer::Same),
    get("/images/by_id/{}/vuln/{}", "/v2/images/sha256:{}/vuln/{}", Answer::Same),
    get("/images/by_id/{}/content", "/v2/images/sha256:{}/content", Answer::Same),
    get("/images/by_id/{}/content/{}", "/v2/images/sha256:{}/content/{}", Answer::Same),
    delete("/images/by_id/{}", BY_ID, Answer::Deleted),
    get("/images/{}", "/v2/images/{}", Answer::Images),
    delete("/images/{}", "/v2/images/{}", Answer::Deleted),
    Row {
        defaults: &[("detail", "false")],
        ..get("/images/{}/check", "/v2/images/{}/check", Answer::Check)
    },
    get("/images/{}/vuln", "/v2/images/{}/vuln", Answer::Same),
    get("/images/{}/vuln/{}", "/v2/images/{}/vuln/{}", Answer::Same),
    get("/images/{}/content", "/v2/images/{}/content", Answer::Same),
    get("/images/{}/content/{}", "/v2/images/{}/content/{}", Answer::Same),
    get("/images/{}/metadata", "/v2/images/{}/metadata", Answer::Same),
    get("/images/{}/metadata/{}", "/v2/images/{}/metadata/{}", Answer::Same),
    get(
        "/images/{}/artifacts/retrieved_files",
        "/v2/images/{}/artifacts/retrieved-files",
        Answer::Same,
    ),
    get(
        "/images/{}/artifacts/secret_search",
        "/v2/images/{}/artifacts/secret-search",
        Answer::Same,
    ),
    get(
        "/images/{}/artifacts/file_content_search",
        "/v2/images/{}/artifacts/file-content-search",
        Answer::Same,
    ),
    get("/summaries/imagetags", "/v2/summaries/image-tags", Answer::Items),
    get("/policies", "/v2/policies", Answer::Policies),
    post("/policies", "/v2/policies", Sent::Same, Answer::Policy),
    get("/policies/{}", "/v2/policies/{}", Answer::Policies),
    put("/policies/{}", "/v2/policies/{}", Sent::Policy, Answer::Policies),
    delete("/policies/{}", "/v2/policies/{}", Answer::Done("deleted")),
    get("/subscriptions", "/v2/subscriptions", Answer::Same),
    post("/subscriptions", "/v2/subscriptions", Sent::Same, Answer::Same),
    get("/subscriptions/{}", "/v2/subscriptions/{}", Answer::Same),
    put("/subscriptions/{}", "/v2/subscriptions/{}", Sent::Same, Answer::Same),
    delete("/subscriptions/{}", "/v2/subscriptions/{}", Answer::Done("deleted")),
    post("/repositories", "/v2/repositories", Sent::Same, Answer::Same),
    get("/registries", "/v2/registries", Answer::Same),
    post("/registries", "/v2/registries", Sent::Same, Answer::Same),
    get("/registries/{..}", "/v2/registries/{}", Answer::Same),
    put("/registries/{..}", "/v2/registries/{}", Sent::Same, Answer::Same),
    delete("/registries/{..}", "/v2/registries/{}", Answer::Done("deleted")),
    get("/event_types", "/v2/event-types", Answer::Same),
    get("/events", "/v2/events", Answer::Same),
    delete("/events", "/v2/events", Answer::Same),
    get("/events/{}", "/v2/events/{}", Answer::Same),
    delete("/events/{}", "/v2/events/{}", Answer::Done("deleted")),
    get("/query/images/by_vulnerability", "/kedge/v1/query/images/by-vulnerability", Answer::Found),
    get("/query/images/by_package", "/v2/query/images/by-package", Answer::Found),
    get("/query/vulnerabilities", "/v2/query/vulnerabilities", Answer::Same),
    get("/account", "/v2/account", Answer::Same),
    get("/user", "/v2/user", Answer::Same),
    get("/user/credentials", "/v2/user/credentials", Answer::Same),
    post("/user/credentials", "/v2/user/credentials", Sent::Same, Answer::Same),
    get("/accounts", "/v2/accounts", Answer::Same),
    post("/accounts", "/v2/accounts", Sent::Same, Answer::Same),
    get("/accounts/{}", "/v2/accounts/{}", Answer::Same),
    delete("/accounts/{}", "/v2/accounts/{}", Answer::Same),
    put("/accounts/{}/state", "/v2/accounts/{}/state", Sent::Same, Answer::Same),
    get("/accounts/{}/users", "/v2/accounts/{}/users", Answer::Same),
    post("/accounts/{}/users", "/v2/accounts/{}/users", Sent::Same, Answer::Same),
    get("/accounts/{}/users/{}", "/v2/accounts/{}/users/{}", Answer::Same),
    delete("/accounts/{}/users/{}", "/v2/accounts/{}/users/{}", Answer::Same),
    get("/accounts/{}/users/{}/credentials", "/v2/accounts/{}/users/{}/credentials", Answer::Same),
    post(
        "/accounts/{}/users/{}/credentials",
        "/v2/accounts/{}/users/{}/credentials",
        Sent::Same,
        Answer::Same,
    ),
    delete(
        "/accounts/{}/users/{}/credentials",
        "/v2/accounts/{}/users/{}/credentials",
        Answer::Same,
    ),
    get("/imports/images", "/v2/imports/images", Answer::Same),
    post("/imports/images", "/v2/imports/images", Sent::Same, Answer::Same),
    get("/imports/images/{}", "/v2/imports/images/{}", Answer::Same),
    delete("/imports/images/{}", "/v2/imports/images/{}", Answer::Same),
    get("/imports/images/{}/packages", "/v2/imports/images/{}/packages", Answer::Same),
    part("/imports/images/{}/packages", "/v2/imports/images/{}/packages"),
    get("/imports/images/{}/dockerfile", "/v2/imports/images/{}/dockerfile", Answer::Same),
    part("/imports/images/{}/dockerfile", "/v2/imports/images/{}/dockerfile"),
    get("/imports/images/{}/manifest", "/v2/imports/images/{}/manifest", Answer::Same),
    part("/imports/images/{}/manifest", "/v2/imports/images/{}/manifest"),
    get("/imports/images/{}/parent_manifest", PARENT, Answer::Same),
    part("/imports/images/{}/parent_manifest", PARENT),
    get("/imports/images/{}/image_config", CONFIG, Answer::Same),
    part("/imports/images/{}/image_config", CONFIG),
    get("/archives", "/v2/archives", Answer::Same),
    get("/archives/images", "/v2/archives/images", Answer::Same),
    post("/archives/images", "/v2/archives/images", Sent::Same, Answer::Same),
    get("/archives/images/{}", "/v2/archives/images/{}", Answer::Same),
    delete("/archives/images/{}", "/v2/archives/images/{}", Answer::Done("deleted")),
    get("/archives/rules", "/v2/archives/rules", Answer::Rules),
    post("/archives/rules", "/v2/archives/rules", Sent::Same, Answer::Rules),
    get("/archives/rules/{}", "/v2/archives/rules/{}", Answer::Rules),
    delete("/archives/rules/{}", "/v2/archives/rules/{}", Answer::Done("deleted")),
    get("/enterprise/corrections", "/v2/corrections", Answer::Same),
    post("/enterprise/corrections", "/v2/corrections", Sent::Named, Answer::Same),
    get("/enterprise/corrections/{}", "/v2/corrections/{}", Answer::Same),
    delete("/enterprise/corrections/{}", "/v2/corrections/{}", Answer::Same),
];

/// Returns the row that matches a request, and the values of its path parameters.
pub(super) fn find(method: &Method, path: &str) -> Result<(&'static Row, Vec<String>), Failure> {
    let mut is_known = false;
    for row in ROWS {
        if let Some(values) = values(row.path, path) {
            if row.method == method.as_str() || (method == Method::HEAD && row.method == "GET") {
                return Ok((row, values));
            }
            is_known = true;
        }
    }
    let left_out = LEFT_OUT
        .iter()
        .find(|(known, place, _)| *known == method.as_str() && values(place, path).is_some());
    Err(match left_out {
        Some((_, _, reason)) => Failure::LeftOut(reason),
        None if is_known => Failure::UnknownMethod,
        None => Failure::UnknownRoute,
    })
}

/// Returns the values of the path parameters if `path` matches `pattern`.
fn values(pattern: &str, path: &str) -> Option<Vec<String>> {
    let mut values = Vec::new();
    let mut rest = path;
    for part in pattern.split('/').skip(1) {
        rest = rest.strip_prefix('/')?;
        if part == "{..}" {
            return (!rest.is_empty()).then(|| vec![rest.to_owned()]);
        }
        let (given, left) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
        match part {
            "{}" if !given.is_empty() => values.push(given.to_owned()),
            _ if part == given => {}
            _ => return None,
        }
        rest = left;
    }
    rest.is_empty().then_some(values)
}

impl Row {
    /// Returns the v2 path.
    pub(super) fn place(&self, values: &[String]) -> String {
        let mut values = values.iter();
        let mut path = String::new();
        for (index, part) in self.to.split("{}").enumerate() {
            if index > 0 {
                path.push_str(values.next().map_or("", String::as_str));
            }
            path.push_str(part);
        }
        path
    }
}

impl Sent {
    pub(super) fn reshape(self, document: Value) -> Value {
        match self {
            Self::Same => document,
            Self::Named => words::newer(document),
            Self::Image => image_request(document),
            Self::Policy => {
                let Value::Object(members) = document else { return document };
                let name = |name: String| match name.as_str() {
                    "policybundle" => "policy".to_owned(),
                    "policyId" => "policy_id".to_owned(),
                    _ => name,
                };
                // The embedded policy document is not changed.
                members.into_iter().map(|(key, value)| (name(key), value)).collect()
            }
        }
    }
}

/// A v1 request has either `tag`, `digest` and `dockerfile` at the top level, or `source` as in v2.
fn image_request(document: Value) -> Value {
    if let Some(source) = document.get("source").filter(|source| !source.is_null()) {
        let source = words::newer(source.clone());
        return json!({"source": source, "annotations": document["annotations"]});
    }
    let text = |name: &str| document[name].as_str().filter(|text| !text.is_empty());
    let mut source = Map::new();
    let mut place = Map::new();
    if let Some(dockerfile) = text("dockerfile") {
        place.insert("dockerfile".to_owned(), json!(dockerfile));
    }
    match (text("tag"), text("digest")) {
        (Some(tag), Some(digest)) => {
            let repository = tag.rsplit_once(':').filter(|(_, tag)| !tag.contains('/'));
            let repository = repository.map_or(tag, |(repository, _)| repository);
            let is_whole = digest.contains('@');
            let whole = if is_whole { digest.to_owned() } else { format!("{repository}@{digest}") };
            place.insert("pull_string".to_owned(), json!(whole));
            place.insert("tag".to_owned(), json!(tag));
            if let Some(created) = text("created_at") {
                place.insert("creation_timestamp_override".to_owned(), json!(created));
            }
            source.insert("digest".to_owned(), Value::Object(place));
        }
        (Some(one), None) | (None, Some(one)) => {
            place.insert("pull_string".to_owned(), json!(one));
            source.insert("tag".to_owned(), Value::Object(place));
        }
        (None, None) => {}
    }
    json!({"source": source, "annotations": document["annotations"]})
}

fn list(answer: Value) -> Vec<Value> {
    match answer {
        Value::Array(items) => items,
        Value::Object(mut members) => match members.remove("items") {
            Some(Value::Array(items)) => items,
            _ => vec![Value::Object(members)],
        },
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => vec![answer],
    }
}

impl Answer {
    /// `more` is the additional data from a second request.
    pub(super) fn reshape(self, answer: Value, more: Value, elapsed: Duration) -> Value {
        match self {
            Self::Same | Self::Done(_) => words::older(answer),
            Self::Items => words::older(Value::Array(list(answer))),
            Self::Images => list(answer).into_iter().map(image).collect(),
            Self::Deleted => deleted(answer),
            Self::Policy => record(answer),
            Self::Policies => list(answer).into_iter().map(record).collect(),
            Self::Check => check::older(&answer, &more),
            Self::Found => found(answer),
            Self::Rules => rules(answer),
            Self::Synced => synced(&more, elapsed),
        }
    }
}

fn image(image: Value) -> Value {
    let mut image = words::older(image);
    let is_analyzed = image["analysis_status"] == "analyzed";
    image["analyzed_at"] = if is_analyzed { image["last_updated"].clone() } else { Value::Null };
    image["image_type"] = json!("docker");
    image
}

/// Clients require these fields.
fn rules(answer: Value) -> Value {
    match answer {
        Value::Array(items) => items.into_iter().map(rules).collect(),
        Value::Object(mut members) => {
            members.entry("max_images_per_account").or_insert(Value::Null);
            let exclude = members.entry("exclude").or_insert_with(|| json!({}));
            if let Value::Object(exclude) = exclude {
                let none = json!({"registry": "", "repository": "", "tag": ""});
                exclude.entry("selector").or_insert(none);
            }
            Value::Object(members)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => answer,
    }
}

fn deleted(answer: Value) -> Value {
    match answer {
        Value::Array(items) => items.into_iter().map(deleted).collect(),
        Value::Object(mut members) => {
            let digest = members.remove("image_digest").unwrap_or_default();
            members.insert("digest".to_owned(), digest);
            Value::Object(members)
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => answer,
    }
}

fn record(answer: Value) -> Value {
    let Value::Object(mut members) = answer else { return answer };
    let document = members.remove("policy").filter(|document| !document.is_null());
    let mut record = words::older(Value::Object(members));
    if let Some(document) = document {
        record["policybundle"] = policy::older(document);
    }
    record
}

/// The v1 specification and the v1 server used different names. Clients read the server's, so set both.
fn found(mut answer: Value) -> Value {
    for row in answer["images"].as_array_mut().into_iter().flatten() {
        if let Some(packages) = row.get("affected_packages").cloned() {
            row["vulnerable_packages"] = packages;
        }
        let image = &mut row["image"];
        (image["digest"], image["id"]) = (image["image_digest"].clone(), image["image_id"].clone());
        for tag in image["tag_history"].as_array_mut().into_iter().flatten() {
            tag["pullstring"] = tag["full_tag"].clone();
            tag["repository"] = tag["repo"].clone();
            tag["detected_at"] = tag["tag_detected_at"].clone();
        }
    }
    words::older(answer)
}

/// A sync replaces all data, so every record of every group counts as new.
fn synced(feeds: &Value, elapsed: Duration) -> Value {
    let seconds = elapsed.as_secs_f64();
    let group = |group: &Value| {
        json!({
            "group": group["name"], "status": "success", "updated_image_count": 0,
            "updated_record_count": group["record_count"], "total_time_seconds": seconds,
        })
    };
    let feed = |feed: &Value| {
        let groups: Vec<Value> =
            feed["groups"].as_array().into_iter().flatten().map(group).collect();
        json!({
            "feed": feed["name"], "status": "success", "total_time_seconds": seconds,
            "groups": groups,
        })
    };
    feeds.as_array().into_iter().flatten().map(feed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_have_their_counterparts() {
        let to = |method: Method, path: &str| {
            find(&method, path).map(|(row, values)| row.place(&values)).unwrap_or_default()
        };
        for (path, expect) in [
            ("/images/sha256:1/vuln/all", "/v2/images/sha256:1/vuln/all"),
            ("/images/by_id/77/check", "/v2/images/sha256:77/check"),
            ("/registries/q.io%3A5000", "/v2/registries/q.io%3A5000"),
            ("/registries/q.io/team/*", "/v2/registries/q.io/team/*"),
            ("/event_types", "/v2/event-types"),
            ("/no/such", ""),
            ("/images/sha256:1/", ""),
        ] {
            assert_eq!(to(Method::GET, path), expect, "{path}");
        }
        assert!(matches!(find(&Method::PATCH, "/images"), Err(Failure::UnknownMethod)));
        assert!(matches!(find(&Method::GET, "/nothing"), Err(Failure::UnknownRoute)));
        for (method, path) in [(Method::POST, "/imageimport"), (Method::PUT, "/system/feeds/a/b")] {
            assert!(matches!(find(&method, path), Err(Failure::LeftOut(_))), "{path}");
        }
    }

    #[test]
    fn images_are_asked_for_in_both_ways() {
        let read = |document: Value| Sent::Image.reshape(document)["source"].clone();
        assert_eq!(
            read(json!({"tag": "q.io/a:1", "dockerfile": "RlJP"})),
            json!({"tag": {"pull_string": "q.io/a:1", "dockerfile": "RlJP"}})
        );
        assert_eq!(
            read(json!({"tag": "q.io:5000/a:1", "digest": "sha256:7", "created_at": "t"})),
            json!({"digest": {"pull_string": "q.io:5000/a@sha256:7", "tag": "q.io:5000/a:1",
                "creation_timestamp_override": "t"}})
        );
        assert_eq!(
            read(json!({"source": {"tag": {"pullstring": "a:1"}}})),
            json!({"tag": {"pull_string": "a:1"}})
        );
        assert_eq!(read(json!({})), json!({}));
    }

    #[test]
    fn answers_have_the_names_that_clients_read() {
        let reshape = |answer: Answer, value| answer.reshape(value, Value::Null, Duration::ZERO);
        let image = json!({"image_digest": "d", "analysis_status": "analyzed", "last_updated": "t",
            "annotations": {"image_id": "mine"}});
        let expect = json!([{"imageDigest": "d", "analysis_status": "analyzed", "last_updated": "t",
            "annotations": {"image_id": "mine"}, "analyzed_at": "t", "image_type": "docker"}]);
        assert_eq!(reshape(Answer::Images, image.clone()), expect);
        assert_eq!(reshape(Answer::Images, json!({"items": [image]})), expect);
        let record = json!({"policy_id": "p", "policy": {"rule_sets": []}});
        let expect = json!({"policyId": "p", "policybundle": {"policies": []}});
        assert_eq!(reshape(Answer::Policy, record.clone()), expect);
        assert_eq!(reshape(Answer::Policies, record), json!([expect]));
        let found = json!({"images": [{"image": {"image_digest": "d", "image_id": "i",
            "tag_history": [{"full_tag": "t"}]}, "affected_packages": [1]}]});
        let found = reshape(Answer::Found, found);
        assert_eq!(found["images"][0]["image"]["tag_history"][0]["fulltag"], "t");
        assert_eq!(found["images"][0]["vulnerable_packages"], json!([1]));
        assert_eq!(found["images"][0]["image"]["imageDigest"], "d");
        let rules = reshape(Answer::Rules, json!([{"exclude": {"expiration_days": -1}}]));
        assert_eq!(rules[0]["max_images_per_account"], Value::Null);
        assert_eq!(rules[0]["exclude"]["selector"]["tag"], "");
    }
}
