//! A member of the team `blue` uploads SBOMs, manages applications and runs reports.

use super::objects;
use super::teams::{BLUE_TAG, TESS, sbom, start};
use super::{Things, anonymous, place};
use crate::world::{ALICE, Answer, TAG, User, World};
use kedge_api::routes::{Method, all};
use serde_json::{Value, json};

async fn upload(world: &World, user: User, (host, name): (&str, &str), vex: bool) -> Answer {
    let part = |name: &str, value: &Value| {
        format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n")
    };
    let about = json!({"host": host, "repository_name": name, "revision": "1"});
    let vex = if vex { part("vex", &json!({})) } else { String::new() };
    let form = format!("{}{}{vex}--x--\r\n", part("request", &about), part("sbom", &sbom()));

    let call = world.call("POST", "/kedge/v1/imports/sources?force=true").by(user);
    call.text("multipart/form-data; boundary=x", &form).send().await
}

/// Returns the path of version 1 in the kedge API.
async fn release(world: &World, user: User, name: &str) -> String {
    world.send("POST", "/v2/applications", user, &json!({"name": name})).await.expect(200);
    let versions = format!("/v2/applications/{name}/versions");
    world.send("POST", &versions, user, &json!({"version_name": "1"})).await.expect(200);

    format!("/kedge/v1/applications/{name}/versions/1")
}

async fn compose(world: &World, user: User, version: &str, body: &Value) -> Answer {
    world.send("POST", &format!("{version}/artifacts"), user, body).await
}

async fn application_names(world: &World) -> Vec<Value> {
    let list = world.get("/v2/applications", TESS).await.expect(200).json();
    list.as_array().unwrap().iter().map(|it| it["name"].clone()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_needs_a_name_of_the_team() {
    let (world, _) = start().await;

    for name in [("x.io", "blue/lib"), ("x.io", "Blue/Other"), ("", "blue/tool")] {
        let id = upload(&world, TESS, name, false).await.expect(200).json()["uuid"].clone();
        world.get(&format!("/v2/sources/{}", id.as_str().unwrap()), TESS).await.expect(200);
    }
    for name in [("x.io", "red/lib"), ("x.io", "*"), ("", "red/blue/tool"), ("", "x.io/blue/lib")] {
        upload(&world, TESS, name, false).await.expect(403);
    }

    // Its statements could apply to any asset.
    upload(&world, TESS, ("x.io", "blue/lib"), true).await.expect(403);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_application_belongs_to_the_team_of_all_its_artifacts() {
    let (world, _) = start().await;
    let own = release(&world, TESS, "own").await;
    let earlier = release(&world, ALICE, "earlier").await;
    assert_eq!(application_names(&world).await, ["own"]);

    for foreign in [json!({"images": [world.image]}), json!({"tags": [TAG]})] {
        compose(&world, TESS, &own, &foreign).await.expect(404);
    }
    compose(&world, TESS, &own, &json!({"images": [BLUE_TAG]})).await.expect(200);
    for part in ["findings", "packages", "verdict", "sbom", "vex", "support"] {
        world.get(&format!("{own}/{part}"), TESS).await.expect(200);
    }

    compose(&world, ALICE, &earlier, &json!({"tags": [BLUE_TAG]})).await.expect(200);
    assert_eq!(application_names(&world).await, ["earlier", "own"]);

    compose(&world, ALICE, &own, &json!({"tags": [TAG]})).await.expect(200);
    assert_eq!(application_names(&world).await, ["earlier"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_application_of_another_team_looks_missing_on_every_route() {
    let (world, image) = start().await;
    let Things { own: red, missing, .. } = &Things::make(&world).await;

    let routes: Vec<_> = all().filter(|route| route.path.contains("/applications/")).collect();
    assert!(routes.len() > 20);

    for route in routes {
        let body = match route.path.rsplit('/').next().unwrap() {
            "artifacts" if route.path.starts_with("/kedge") => json!({"images": [image]}),
            "artifacts" => {
                json!({"artifact_type": "image", "artifact_keys": {"image_digest": image}})
            }
            "support" => json!({"supported": false}),
            "{application_id}" => json!({"name": "taken"}),
            _ => json!({"version_name": "taken"}),
        };

        let mut refusals = Vec::new();
        for objects in [red, missing] {
            let path = objects::path(route, "team-a", objects).unwrap();
            let call = world.call(route.method.as_str(), &path).by(TESS);
            let has_body = [Method::Post, Method::Put].contains(&route.method);

            let answer = if has_body { call.json(&body) } else { call }.send().await;
            assert_eq!(answer.status, 404, "{}: {}", place(route), answer.text);
            refusals.push(anonymous(&answer, objects));
        }
        assert_eq!(refusals[0], refusals[1], "{}", place(route));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_report_covers_only_the_team() {
    let (world, _) = start().await;
    upload(&world, ALICE, ("x.io", "red/lib"), false).await.expect(200);
    let view = json!({"filter": "state=all"});
    assert!(world.send("PUT", "/kedge/v1/views/all", ALICE, &view).await.status.is_success());

    let templates = world.get("/kedge/v1/report-templates", TESS).await.expect(200).json();
    for template in templates["templates"].as_array().unwrap() {
        let name = template["name"].as_str().unwrap();
        let view = if name == "saved-view" { "&view=all&group=finding" } else { "" };
        let path = format!("/kedge/v1/report-templates/{name}/report?format=json{view}");

        let own = world.get(&path, TESS).await.expect(200).text;
        let whole = world.get(&path, ALICE).await.expect(200).text;

        let names = ["team/app", "red/lib", "left-pad"];
        assert!(!names.iter().any(|it| own.contains(it)), "{name}: {own}");
        if name != "exploited" {
            assert!(names.iter().any(|it| whole.contains(it)), "{name}: {whole}");
            assert!(own.contains("blue/app") || own.contains("zlib1g"), "{name}: {own}");
        }
    }
}
