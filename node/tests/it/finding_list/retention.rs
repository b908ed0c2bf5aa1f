//! Retention of sources and application versions.

use super::fixture::{Fixture, Upload, get, post, put, python_image, text, upload};
use kedge_model::retention::{Change, Settings};
use kedge_model::tokens::{AccountName, Caller};
use serde_json::{Value, json};

const SUPPORT: &str = "/kedge/v1/applications/store/versions/1/support";

#[tokio::test]
async fn retention_deletes_only_the_previewed_objects_and_nothing_by_default() {
    let fixture = Fixture::start().await;
    let (admin, archives) = (&fixture.node.admin, fixture.node.node().system().archives());
    let (mut ids, packages) = (Vec::new(), &[("flask", "2.0.0")]);
    for version in ["a1", "a2", "a3", "a4", "a5", "a6", "a7"] {
        ids.push(
            upload(admin, &Upload { host: "git.example", name: "shop", version, packages }).await,
        );
    }
    let application = post(admin, "/v2/applications", &json!({"name": "store"})).await;
    let versions = format!("/v2/applications/{}/versions", text(&application["application_id"]));
    for (name, id) in [("lts", &ids[4]), ("1", &ids[0]), ("2", &ids[1])] {
        let version = post(admin, &versions, &json!({"version_name": name})).await;
        let path = format!("{versions}/{}/artifacts", text(&version["application_version_id"]));
        post(admin, &path, &json!({"artifact_type": "source", "artifact_keys": {"uuid": id}}))
            .await;
    }
    let ended = "/kedge/v1/applications/store/versions/1/support";
    put(admin, ended, &json!({"supported": false})).await;
    let image = fixture.add_image("team/shop", &python_image(packages)).await;
    let related = json!({"source": {"artifact_type": "image", "artifact_id": image},
        "target": {"artifact_type": "source", "artifact_id": ids[2]}, "relationship_type": "contains"});
    post(admin, "/v2/artifact-relationships", &related).await;

    let path = "/kedge/v1/lifecycle/retention";
    let settings =
        json!({"source_revisions": 2, "application_versions": 1, "expired_exception_days": 1});
    let preview = post(admin, &format!("{path}/preview"), &settings).await;
    let names: Vec<&Value> =
        preview["objects"].as_array().unwrap().iter().map(|it| &it["name"]).collect();
    assert_eq!(names, ["store@1", "git.example/shop@a4", "git.example/shop@a1"]);
    assert_eq!(preview["in_use_count"], 3, "store@lts, its source, and the source of store@2");
    assert_eq!(archives.round(&"admin".into()).await.unwrap(), 0);

    put(admin, path, &settings).await;
    assert_eq!(get(admin, path).await, settings);
    archives.round(&"admin".into()).await.unwrap();
    for (id, status) in ids.iter().zip([404, 200, 200, 404, 200, 200, 200]) {
        assert_eq!(admin.get(&format!("/v2/sources/{id}")).await.status, status);
    }
    assert_eq!(get(admin, &versions).await.as_array().unwrap().len(), 2);

    let audit = get(admin, "/kedge/v1/audit").await.to_string();
    for part in ["expire_application_version", "store@1", "expire_source", "git.example/shop@a4"] {
        assert!(audit.contains(part), "{part}: {audit}");
    }
}

#[tokio::test]
async fn an_exception_is_selected_only_after_its_expiry_and_the_retention() {
    let fixture = Fixture::start().await;
    let system = fixture.node.node().system();
    let in_days = |days: i64| system.now().plus_ms(days * 86_400_000);
    for (id, end) in [("CVE-2030-0001", None), ("CVE-2030-0002", Some(in_days(10)))] {
        let body = json!({"subject": {"vulnerability": id}, "reason": "unused", "expires_at": end});
        post(&fixture.node.admin, "/kedge/v1/exceptions", &body).await;
    }
    for (expired_exception_days, day, count) in [(5, 14, 0), (5, 16, 1), (0, 16, 0)] {
        let settings = Settings { expired_exception_days, ..Settings::default() };
        let selected =
            system.archives().beyond_retention(AccountName::admin(), settings, in_days(day));
        assert_eq!(selected.await.unwrap().objects.len(), count, "day {day}");
    }
}

#[tokio::test]
async fn a_source_that_joins_an_application_after_its_selection_is_kept() {
    let fixture = Fixture::start().await;
    let (admin, system) = (&fixture.node.admin, fixture.node.node().system());
    let source = |version| Upload {
        host: "git.example",
        name: "shop",
        version,
        packages: &[("flask", "2.0.0")],
    };
    let id = upload(admin, &source("a1")).await;
    upload(admin, &source("a2")).await;
    let settings =
        json!({"source_revisions": 1, "application_versions": 0, "expired_exception_days": 0});
    put(admin, "/kedge/v1/lifecycle/retention", &settings).await;
    let account = AccountName::admin().clone();
    let basis = system.handle().read(|view| kedge_state::retention::basis(view, &account)).unwrap();
    let selected = system.archives().beyond_retention(&account, basis.settings, system.now()).await;

    let application = post(admin, "/v2/applications", &json!({"name": "store"})).await;
    let versions = format!("/v2/applications/{}/versions", text(&application["application_id"]));
    let version = post(admin, &versions, &json!({"version_name": "1"})).await;
    let path = format!("{versions}/{}/artifacts", text(&version["application_version_id"]));
    post(admin, &path, &json!({"artifact_type": "source", "artifact_keys": {"uuid": id}})).await;

    let delete = Change::Delete { account, basis, object: selected.unwrap().objects.remove(0).0 };
    system.handle().propose(Caller::Node(system.node()), delete.into()).await.unwrap();
    assert_eq!(admin.get(&format!("/v2/sources/{id}")).await.status, 200);
}

#[tokio::test]
async fn a_version_whose_support_resumes_after_its_selection_is_kept() {
    let fixture = Fixture::start().await;
    let admin = &fixture.node.admin;
    let system = fixture.node.node().system();
    let versions = "/v2/applications/store/versions";
    post(admin, "/v2/applications", &json!({"name": "store"})).await;
    post(admin, versions, &json!({"version_name": "1"})).await;
    put(admin, SUPPORT, &json!({"supported": false})).await;
    post(admin, versions, &json!({"version_name": "2"})).await;

    let account = AccountName::admin().clone();
    let basis = system.handle().read(|view| kedge_state::retention::basis(view, &account)).unwrap();
    let settings = Settings { application_versions: 1, ..Settings::default() };
    let selected = system.archives().beyond_retention(&account, settings, system.now()).await;
    put(admin, SUPPORT, &json!({"supported": true})).await;

    let delete = Change::Delete { account, basis, object: selected.unwrap().objects.remove(0).0 };
    system.handle().propose(Caller::Node(system.node()), delete.into()).await.unwrap();
    assert_eq!(get(admin, versions).await.as_array().unwrap().len(), 2);
}
