//! Archive rules over time.

use crate::world::{World, image};
use kedge_actors::archives::Archives;
use kedge_actors::images::results::Results;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::DAY_MS;
use kedge_model::archive::{Change, Exclude, Selector, Terms, Transition};
use kedge_model::command::{Command, Response, entities};
use kedge_model::image::AnalysisResult;
use kedge_model::job::JobKind;
use kedge_model::lifecycle::{self, Conditions, Settings};
use kedge_state::archive;
use std::sync::Arc;

async fn analyze(world: &World, content: &str) {
    let (shared, until) = (&world.shared, world.shared.now().plus_ms(60_000));
    shared.propose(image(content)).await.unwrap();
    let lease = Command::LeaseNext { kind: JobKind::Analyze, node: shared.node, until };
    let Response::Job(job) = shared.propose(lease).await.unwrap() else { panic!("a job") };
    let blob = Digest::of(content.as_bytes());
    let result = AnalysisResult {
        sbom: blob,
        sbom_content: blob,
        files: blob,
        manifest: blob,
        config: blob,
        image_id: blob,
        catalogers: String::new(),
        size_bytes: 0,
        layer_count: 1,
        distro: String::new(),
        distro_version: String::new(),
        package_counts: Vec::new(),
        file_count: 0,
        problem_count: 0,
        family: None,
    };
    let result = Box::new(result);
    let finish = Command::FinishAnalysis { job: job.id, epoch: job.epoch, result };
    shared.propose(finish).await.unwrap();
}

/// Runs `count` pruning rounds, ten minutes apart.
async fn run_rounds(world: &World, count: i64) {
    for _ in 0..count {
        world.forward(600_000);
        world.shared.propose(Command::Prune).await.unwrap();
    }
}

/// Advances time. The cluster runs for the last two days, after which it accepts the clock.
async fn pass(world: &World, ms: i64) {
    world.forward(ms - 2 * DAY_MS);
    run_rounds(world, 2 * 144).await;
}

fn rule(transition: Transition, age_days: u32) -> Command {
    let any = || "*".to_owned();
    let terms = Terms {
        transition,
        selector: Selector { registry: any(), repository: any(), tag: any() },
        age_days,
        versions_newer: 0,
        is_global: false,
        images_max: None,
        exclude: Exclude::default(),
    };
    let change = Change::AddRule { account: "admin".into(), terms: Box::new(terms) };
    Command::Entity(Box::new(entities::Change::Archive(change)))
}

#[tokio::test]
async fn images_are_archived_when_they_are_old_and_deleted_when_that_is_long_ago() {
    let world = World::new().await;
    let results = Arc::new(Results::new(Arc::clone(&world.shared)));
    let archives = Archives::new(Arc::clone(&world.shared), results);
    world.shared.propose(rule(Transition::Archive, 30)).await.unwrap();
    world.shared.propose(rule(Transition::Delete, 60)).await.unwrap();
    let left = || {
        world.shared.handle.read(|view| {
            let images = kedge_state::image::list(view, &"admin".into()).unwrap();
            let archived = archive::list(view, &"admin".into()).unwrap();
            (images.len(), archived.len())
        })
    };
    analyze(&world, "old").await;
    pass(&world, 31 * DAY_MS).await;
    analyze(&world, "new").await;
    assert_eq!((archives.round(&"admin".into()).await.unwrap(), left()), (1, (1, 1)));
    pass(&world, 30 * DAY_MS).await;
    assert_eq!(
        (archives.round(&"admin".into()).await.unwrap(), left()),
        (0, (1, 1)),
        "not a day too soon"
    );
    pass(&world, 31 * DAY_MS).await;
    assert_eq!(
        (archives.round(&"admin".into()).await.unwrap(), left()),
        (2, (0, 1)),
        "one each way"
    );
}

#[tokio::test]
async fn a_clock_ten_years_ahead_archives_and_deletes_nothing() {
    let conditions = Conditions { days: 400, includes_bases: true, ..Conditions::default() };
    let settings = Settings { name: "old".into(), is_enabled: true, ..Settings::default() };
    let put = lifecycle::Change::Put { id: None, settings, conditions };
    let policy = Command::Entity(Box::new(entities::Change::Lifecycle(put)));
    for command in [policy, rule(Transition::Archive, 400)] {
        let world = World::new().await;
        let results = Arc::new(Results::new(Arc::clone(&world.shared)));
        let archives = Archives::new(Arc::clone(&world.shared), results);
        world.shared.propose(command).await.unwrap();
        analyze(&world, "image").await;
        world.forward(3_650 * DAY_MS);
        assert_eq!(
            archives.round(&"admin".into()).await.unwrap(),
            0,
            "before the first round of pruning"
        );
        run_rounds(&world, 8).await;
        assert_eq!(archives.round(&"admin".into()).await.unwrap(), 0, "after 80 minutes");
        world.forward(-3_650 * DAY_MS);
        run_rounds(&world, 1).await;
        assert_eq!(archives.round(&"admin".into()).await.unwrap(), 0, "after the correction");
        pass(&world, 401 * DAY_MS).await;
        assert_eq!(
            archives.round(&"admin".into()).await.unwrap(),
            1,
            "when the image is really old"
        );
    }
}
