//! The findings list during a rebuild of the index.

use super::DJANGO;
use super::fixture::{Fixture, column, get, python_image};
use futures::{StreamExt as _, stream};
use kedge_actors::limits::INDEX_BACKLOG_MAX;
use kedge_artifact::digest::Digest;
use kedge_model::command::{AddImage, Command, entities};
use kedge_model::image::Image;
use kedge_model::import::{Change, ImageImport};
use kedge_model::tokens::{AccountName, Caller};

/// Imports a copy of `image` that stays in the index backlog, because its SBOM cannot be parsed.
pub(super) fn import_unreadable(image: &Image, number: usize) -> Command {
    let (digest, mut result) = (Digest::of(&number.to_le_bytes()), image.result.clone().unwrap());
    (result.sbom, result.sbom_content) = (result.files, result.files);
    let add = AddImage {
        account: image.account.clone(),
        digest,
        parent_digest: digest,
        image_id: image.image_id,
        registry: image.tags[0].registry.clone(),
        repository: format!("team/other-{number}"),
        tag: "1".into(),
        platform: image.platform.clone(),
        annotations: Vec::new(),
        dockerfile: None,
        force: false,
        created_at: None,
    };
    let import = Box::new(ImageImport { add, result, import: None, vex: None });
    Command::Entity(Box::new(entities::Change::Import(Change::Image(import))))
}

#[tokio::test]
async fn indexed_images_are_listed_and_the_others_are_pending() {
    let fixture = Fixture::start().await;
    let (system, admin) = (fixture.node.node().system(), &fixture.node.admin);
    let digest = fixture.add_image("team/app", &python_image(&[DJANGO])).await.parse().unwrap();
    assert_eq!(get(admin, "/kedge/v1/packages?package=django").await["looked_at"]["indexed"], 1);
    let image =
        system.handle().read(|it| kedge_state::image::get(it, AccountName::admin(), &digest));
    let (image, backlog) = (image.unwrap().unwrap(), INDEX_BACKLOG_MAX + 1);
    let import = async |number| {
        let command = import_unreadable(&image, number);
        system.handle().propose(Caller::Node(system.node()), command).await.unwrap();
    };
    stream::iter(0..backlog).for_each_concurrent(32, import).await;
    assert_eq!(get(admin, "/kedge/v1/images?limit=1").await["total"], backlog + 1);

    assert!(system.tasks().run_now("count_findings"));
    let page = admin.until("/kedge/v1/findings", |page| page["coverage"]["checked"] == 1).await;
    assert_eq!(column(&page, "/vulnerability/id"), ["CVE-2030-0100"]);

    // Background work may already have tried to read some of the other images.
    let [pending, failed] = ["pending", "failed"].map(|it| page["coverage"][it].as_u64().unwrap());
    assert!(pending > 0 && pending + failed == backlog as u64, "{page}");
}
