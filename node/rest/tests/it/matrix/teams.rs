//! A user whose role is limited to the team `blue`, in an account where `red-team` owns the rest.

use super::objects::{self, DECISION, Objects, WAIVER};
use super::{Things, any_path, is_in_system, place};
use crate::matching::with_feed;
use crate::world::{ADMIN, ALICE, Answer, PASSWORD, User, World};
use kedge_api::routes::{Access, Method, Route, all};
use kedge_app::access::team_limits::team_permission;
use serde_json::{Value, json};

pub(super) const TESS: User = User("tess");
const MEMBERS: &str = "/kedge/v1/teams/blue/members";
pub(super) const BLUE_TAG: &str = "q.io/blue/app:1";
const IMAGE: &str = "/v2/images/{image_digest}";
const PIN: &str = "/kedge/v1/images/{image_digest}/pin";
const SOURCE: &str = "/v2/sources/{source_id}";

/// Starts a node on which the image of each team has one finding. Returns the image of `blue`.
pub(super) async fn start() -> (World, String) {
    let tracker = json!({"zlib1g": {"CVE-2030-0001": {"releases": {"bookworm":
        {"status": "open", "urgency": "high", "repositories": {"bookworm": "1.2"}}}}}});
    let world = with_feed("security-tracker.debian.org/tracker/data/json", &tracker).await;
    let image = objects::import(&world, ALICE, "8", BLUE_TAG, &sbom()).await;
    let rules = json!({"rules": [{"team": "blue", "repository": "blue/*"},
        {"team": "red-team", "repository": "*"}]});
    world.send("PUT", "/kedge/v1/team-rules", ALICE, &rules).await.expect(200);
    let user = json!({"username": TESS.0, "password": PASSWORD});
    world.send("POST", "/v2/accounts/team-a/users", ADMIN, &user).await.expect(200);
    let first = "/v2/rbac-manager/roles/full-control/members?username=tess&domain_name=team-a";
    world.call("DELETE", first).by(ALICE).send().await.expect(204);
    let grant = json!({"username": TESS.0, "role": "full-control"});
    world.send("POST", MEMBERS, ALICE, &grant).await.expect(200);
    (world, image)
}

pub(super) fn sbom() -> Value {
    json!({"bomFormat": "CycloneDX", "specVersion": "1.6", "components": [{"type": "library",
        "name": "zlib1g", "version": "1.2", "purl": "pkg:deb/debian/zlib1g@1.2?distro=debian-12"}]})
}

async fn import_source(world: &World) -> String {
    let post = async |path: &str, body: &Value| world.send("POST", path, ALICE, body).await.json();
    let import = post("/v2/imports/sources", &json!({})).await;
    let path = format!("/v2/imports/sources/{}", import["uuid"].as_str().unwrap());
    let taken = post(&format!("{path}/sbom"), &sbom()).await;
    let about = json!({"host": "x.io", "repository_name": "blue/lib", "revision": "4f",
        "branch_name": "main", "contents": {"sbom": taken["digest"]}});
    post(&format!("{path}/finalize"), &about).await["uuid"].as_str().unwrap().to_owned()
}

fn decision(filter: &str, scope: &str) -> Value {
    json!({"selection": {"filter": filter}, "action": "accept", "scope": scope, "reason": "unused"})
}

async fn decide(world: &World, user: User, filter: &str, scope: &str) -> Answer {
    world.send("POST", "/kedge/v1/decisions", user, &decision(filter, scope)).await
}

/// Sends a valid request if the route accepts team roles.
async fn call(world: &World, user: User, route: &Route, path: &str) -> Answer {
    let is_check = route.path.starts_with(IMAGE) && route.path.ends_with("/check");
    let query = match route.path {
        _ if is_check || route.path.ends_with("/tag-images") => format!("?tag={BLUE_TAG}"),
        "/kedge/v1/images/{image_digest}/changes" => {
            format!("?from={}", path.split('/').nth(4).unwrap())
        }
        _ => String::new(),
    };
    let call = world.call(route.method.as_str(), &format!("{path}{query}")).by(user);
    let body = match (route.method.as_str(), route.path) {
        ("POST", "/kedge/v1/decisions") => decision("state=all", "asset"),
        ("POST", "/kedge/v1/decisions/preview") => {
            json!({"selection": {"filter": "state=all"}, "action": "accept", "scope": "account"})
        }
        ("POST", "/kedge/v1/findings/notify") => json!({"selection": {"filter": "state=all"}}),
        ("POST", "/kedge/v1/decisions/{id}/review") => json!({"revision": 2, "approve": false}),
        ("POST", "/kedge/v1/waivers/{waiver}/renew") => json!({}),
        ("POST", "/kedge/v1/waivers/{waiver}/review") => json!({"revision": "2", "approve": false}),
        ("POST", "/v2/images") => {
            json!({"source": {"tag": {"pull_string": "127.0.0.1:1/red/app:1"}}})
        }
        ("PATCH", "/kedge/v1/alerts/{id}") => json!({"assignee": "tess"}),
        ("PUT", PIN) => json!({"reason": "deployed"}),
        ("PUT", DECISION) => json!({"revision": 1, "reason": "still unused"}),
        _ => return call.send().await,
    };
    call.json(&body).send().await
}

/// Returns the parts of an error that must not depend on whether the object exists.
fn refusal(answer: &Answer, objects: &Objects) -> (u16, String) {
    (answer.status.as_u16(), super::anonymous(answer, objects))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn matrix_of_a_team_member() {
    let (world, image) = start().await;
    let Things { own: red, missing, .. } = &Things::make(&world).await;
    let mut blue = red.clone();
    blue.insert(IMAGE, image.clone());
    blue.insert("/kedge/v1/images/{image_digest}", image);
    let source = import_source(&world).await;
    blue.insert(SOURCE, source.clone());
    blue.insert("/kedge/v1/sources/{source_id}", source);
    let made = decide(&world, TESS, "", "asset").await.expect(200).json();
    blue.insert(DECISION, made["id"].to_string());
    let made = decide(&world, TESS, "state=all", "asset").await.expect(200).json();
    blue.insert(WAIVER, format!("decision:{}", made["id"]));
    blue.insert("/v2/policies/{policy_id}", "strict".to_owned());
    world.get(&format!("/v2/images/{}/check?tag={BLUE_TAG}", blue[IMAGE]), ALICE).await.expect(200);
    let alerts = world.get("/kedge/v1/alerts", TESS).await.expect(200).json();
    blue.insert("/kedge/v1/alerts/{id}", alerts["alerts"][0]["id"].as_str().unwrap().to_owned());

    let alert = format!("/kedge/v1/alerts/{}", blue["/kedge/v1/alerts/{id}"]);
    let close = json!({"assignee": "tess", "state": "closed", "reason": "unused"});
    world.send("PATCH", &alert, TESS, &close).await.expect(403);

    let secrets = ["red-team", "team/app", red[IMAGE].as_str(), red[SOURCE].as_str()];
    // `own_work` has the applications and uploads.
    let is_own_work = |route: &Route| {
        route.path.contains("/applications") || route.path == "/kedge/v1/imports/sources"
    };
    for route in all().filter(|route| !is_own_work(route)) {
        let path = |objects: &Objects| match is_in_system(route) {
            true => any_path(route),
            false => objects::path(route, "team-a", objects).unwrap(),
        };
        let own = call(&world, TESS, route, &path(&blue)).await;
        let (status, what) = (own.status, format!("{}: {} {}", place(route), own.status, own.text));
        assert!(!secrets.iter().any(|secret| own.text.contains(secret)), "{what}");
        let is_for_all =
            matches!(route.access, Access::Open | Access::AnyUser | Access::InNamedAccount(_));
        if team_permission(route).is_none() {
            assert!(is_for_all || status == 403, "{what}");
            continue;
        }
        if route.method == Method::Get {
            assert_eq!(status, call(&world, ALICE, route, &path(&blue)).await.status, "{what}");
        } else {
            let expected = match route.path {
                // The decisions have no request to review.
                "/kedge/v1/decisions/{id}/review" | "/kedge/v1/waivers/{waiver}/review" => 409,
                // The repository belongs to the other team.
                "/v2/images" => 403,
                WAIVER => 204,
                PIN if route.method == Method::Delete => 204,
                _ => 200,
            };
            assert_eq!(status, expected, "{what}");
        }
        if path(red) != path(&blue) {
            let theirs = call(&world, TESS, route, &path(red)).await;
            let none = call(&world, TESS, route, &path(missing)).await;
            assert_eq!(theirs.status, 404, "{}: {}", place(route), theirs.text);
            assert_eq!(refusal(&theirs, red), refusal(&none, missing), "{}", place(route));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counts_and_search_cover_only_the_own_team() {
    let (world, image) = start().await;
    for (path, field, all, own) in [
        ("findings", "/finding_count", 2, 1),
        ("findings", "/coverage/assets", 2, 1),
        ("findings", "/rows/0/asset_count", 2, 1),
        ("findings?text=2030", "/finding_count", 2, 1),
        ("findings?text=team/app", "/finding_count", 1, 0),
        ("findings?assets=all&state=all", "/finding_count", 2, 1),
        ("summary", "/analysis/analyzed", 2, 1),
        ("summary", "/findings/high", 2, 1),
        ("assets", "/row_count", 2, 1),
        ("assets?text=team/app", "/kinds/image", 1, 0),
        ("images", "/total", 2, 1),
        ("images?package=zlib1g&history=true", "/total", 2, 1),
        ("images?text=team/app", "/total", 1, 0),
        ("images?team=Blue,none", "/total", 1, 1),
        ("packages?package=zlib1g", "/looked_at/images", 2, 1),
        ("packages?package=zlib1g&team=blue", "/packages/0/image_count", 1, 1),
    ] {
        for (user, count) in [(ALICE, all), (TESS, own)] {
            let found = world.get(&format!("/kedge/v1/{path}"), user).await.expect(200).json();
            assert_eq!(found.pointer(field), Some(&json!(count)), "{}, {path}: {found}", user.0);
        }
    }
    for list in ["assets", "findings", "images", "packages", "workloads"] {
        world.get(&format!("/kedge/v1/{list}?team=red-team"), ALICE).await.expect(200);
        world.get(&format!("/kedge/v1/{list}?team=red-team"), TESS).await.expect(404);
        world.get(&format!("/kedge/v1/{list}?team=absent"), ALICE).await.expect(404);
    }
    let summary = world.get("/kedge/v1/summary", TESS).await.json();
    let verdicts = summary["verdicts"].as_object().unwrap().values();
    assert_eq!(verdicts.filter_map(Value::as_u64).sum::<u64>(), 1, "{summary}");
    let teams = world.get("/kedge/v1/teams", TESS).await.json();
    assert_eq!(teams["teams"].as_array().unwrap().len(), 1, "{teams}");
    world.get("/v2/system/statistics", TESS).await.expect(403);
    let compare = format!("/v2/images/{image}/check?tag={BLUE_TAG}&base_digest={}", world.image);
    world.get(&compare, ALICE).await.expect(200);
    world.get(&compare, TESS).await.expect(404);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packages_and_sources_follow_the_team_rules() {
    let (world, _) = start().await;
    import_source(&world).await;
    let found = world.get("/kedge/v1/packages", TESS).await.expect(200).json();
    let row = &found["packages"][0];
    assert_eq!([&row["image_count"], &row["source_count"]], [1, 1], "{found}");
    let sources = world.get("/v2/sources", TESS).await.expect(200).json();
    assert_eq!(sources["items"][0]["repository_name"], "blue/lib", "{sources}");

    let rules = json!({"rules": [{"team": "red-team", "repository": "*"}]});
    world.send("PUT", "/kedge/v1/team-rules", ALICE, &rules).await.expect(200);
    assert_eq!(world.get("/kedge/v1/packages", TESS).await.json()["packages"], json!([]));
    assert_eq!(world.get("/v2/sources", TESS).await.json()["items"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_decision_cannot_reach_another_team() {
    let (world, _) = start().await;
    decide(&world, TESS, "", "account").await.expect(403);
    let ticket = json!({"selection": {"filter": ""}, "action": "ticket", "scope": "asset",
        "endpoint": "other"});
    let refused = world.send("POST", "/kedge/v1/decisions", TESS, &ticket).await.expect(403);
    assert!(refused.text.contains("endpoint of your teams"), "{}", refused.text);
    decide(&world, TESS, "team=red-team", "asset").await.expect(404);
    decide(&world, TESS, "text=team/app", "asset").await.expect(409);
    // An image of the other team is copied into the repository.
    let shared = objects::import(&world, ALICE, "9", "q.io/red/app:2", &sbom()).await;
    objects::import(&world, ALICE, "9", "q.io/blue/app:2", &sbom()).await;
    let rules = json!({"rules": [{"team": "red-team", "repository": "red/*"},
        {"team": "blue", "repository": "blue/*"}]});
    world.send("PUT", "/kedge/v1/team-rules", ALICE, &rules).await.expect(200);
    world.get(&format!("/v2/images/{shared}"), TESS).await.expect(404);
    let body = json!({"selection": {"filter": ""}, "action": "accept", "scope": "repository"});
    let preview = world.send("POST", "/kedge/v1/decisions/preview", TESS, &body).await.expect(200);
    assert_eq!(preview.json()["covered"], preview.json()["selected"]);
    assert!(preview.text.contains("scope 'asset'"), "{}", preview.text);
    decide(&world, TESS, "", "repository").await.expect(403);
    decide(&world, TESS, "", "asset").await.expect(200);
    let open = world.get("/kedge/v1/findings", ALICE).await.json();
    assert_eq!(open["finding_count"], 2, "{open}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_decision_cannot_be_extended_after_its_asset_moved_to_another_team() {
    let (world, _) = start().await;
    let id = decide(&world, TESS, "", "asset").await.expect(200).json()["id"].clone();
    let rules = json!({"rules": [{"team": "red-team", "repository": "*"}]});
    world.send("PUT", "/kedge/v1/team-rules", ALICE, &rules).await.expect(200);
    let (path, edit) = (format!("/kedge/v1/decisions/{id}"), json!({"revision": 1, "reason": "x"}));
    world.send("PUT", &path, TESS, &edit).await.expect(403);
    world.send("PUT", &path, ALICE, &edit).await.expect(200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_administrator_cannot_be_limited_to_a_team() {
    let (world, _) = start().await;
    let grant = json!({"username": ADMIN.0, "role": "read-only"});
    world.send("POST", MEMBERS, ALICE, &grant).await.expect(400);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_scopes_and_revocation_apply() {
    let (world, _) = start().await;
    let key = json!({"name": "ci", "scope": "read-only", "expires_at": super::later(3_600)});
    let key = world.send("POST", "/kedge/v1/api-keys", TESS, &key).await.json();
    let with_key =
        |method, path| world.call(method, path).login("_api_key", key["value"].as_str().unwrap());
    with_key("GET", "/kedge/v1/findings").send().await.expect(200);
    with_key("POST", "/kedge/v1/decisions").json(&decision("", "asset")).send().await.expect(403);
    let members = world.get(MEMBERS, ALICE).await.expect(200).json();
    assert_eq!(members["members"][0]["username"], TESS.0);
    let revoke = format!("{MEMBERS}?username=tess&role=full-control");
    world.call("DELETE", &revoke).by(ALICE).send().await.expect(204);
    world.get("/kedge/v1/findings", TESS).await.expect(403);
}
