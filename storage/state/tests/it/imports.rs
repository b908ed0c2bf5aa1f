//! Imports, source repositories and applications.

use crate::world::{World, add_image, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::application::{self, Artifact};
use kedge_model::command::{AddImage, Command, PutVex, Response, entities};
use kedge_model::evaluation::Action;
use kedge_model::image::{AnalysisResult, AnalysisState};
use kedge_model::import::{self, ImageImport, Import, Outcome, Part, PartKind, Subject};
use kedge_model::job::{JobKind, Task};
use kedge_model::limits::{IMPORT_KEPT_MS, IMPORT_OPEN_MS};
use kedge_model::rejection::RejectionCode;
use kedge_model::source::{self, Build, SourceImport, SourceName};
use kedge_model::tokens::{AccountName, Caller};

fn acme() -> AccountName {
    "acme".into()
}

fn ann() -> Caller {
    user("ann", "acme")
}

fn import(change: import::Change) -> Command {
    Command::Entity(Box::new(entities::Change::Import(change)))
}

fn source(change: source::Change) -> Command {
    Command::Entity(Box::new(entities::Change::Source(change)))
}

fn application(change: application::Change) -> Command {
    Command::Entity(Box::new(entities::Change::Application(change)))
}

fn vex() -> PutVex {
    PutVex {
        account: acme(),
        name: "imported".into(),
        document: Digest::of(b"vex of an import"),
        author: "a".into(),
        statement_count: 1,
    }
}

fn imported(content: &str, id: Option<&str>) -> ImageImport {
    let add = add_image("acme", content);
    ImageImport { add, result: result(), import: id.map(str::to_owned), vex: None }
}

fn image(import_of: ImageImport) -> Command {
    import(import::Change::Image(Box::new(import_of)))
}

fn repository(id: Option<&str>) -> SourceImport {
    let name = SourceName {
        host: "github.com".into(),
        repository: "acme/shop".into(),
        revision: "4f".into(),
    };
    let build = Build {
        workflow: "ci".into(),
        ran_at: Some(Timestamp(1)),
        branch: "main".into(),
        author: "ann".into(),
    };
    let import = id.map(str::to_owned);
    SourceImport { account: acme(), name, result: result(), build: Some(build), import, vex: None }
}

fn put(import_of: SourceImport) -> Command {
    source(source::Change::Put(Box::new(import_of)))
}

fn begin(world: &mut World, subject: Subject) -> Import {
    let answer = world.ok(ann(), import(import::Change::Begin { account: acme(), subject }));
    let Response::Entity(answer) = answer else { panic!("{answer:?}") };
    let entities::Answer::Import(import::Answer::Import(import)) = *answer else { panic!() };
    *import
}

fn create(name: &str) -> Command {
    let (name, description) = (name.to_owned(), "d".to_owned());
    application(application::Change::Create { account: acme(), name, description })
}

fn only_application(world: &World) -> String {
    kedge_state::application::list(&world.kv, &acme()).unwrap()[0].id.clone()
}

fn version(world: &mut World) -> (String, String) {
    let application_id = only_application(world);
    let (account, application, name) = (acme(), application_id.clone(), "1".to_owned());
    world.ok(ann(), application_change(account, application, name));
    let versions = kedge_state::application::versions(&world.kv, &acme(), &application_id).unwrap();
    (application_id, versions[0].id.clone())
}

fn application_change(account: AccountName, of: String, name: String) -> Command {
    application(application::Change::CreateVersion { account, application: of, name })
}

fn compose((of, id): &(String, String), add: Vec<Artifact>, remove: Vec<String>) -> Command {
    let (account, application_id, id) = (acme(), of.clone(), id.clone());
    application(application::Change::Compose {
        account,
        application: application_id,
        id,
        add,
        remove,
    })
}

/// Adds one row of each kind.
pub(crate) fn fill(world: &mut World) {
    let begun = begin(world, Subject::Image);
    let part = Part {
        kind: PartKind::Sbom,
        digest: Digest::of(b"sent"),
        blob: Digest::of(b"part of an import"),
    };
    let (account, id) = (acme(), begun.id);
    world.ok(ann(), import(import::Change::AddPart { account, id, part }));
    world.ok(ann(), put(repository(None)));
    world.ok(ann(), create("shop"));
    let names = version(world);
    world.ok(ann(), compose(&names, vec![Artifact::Source("s".into())], Vec::new()));
}

fn world() -> World {
    let mut world = World::of_version_6();
    world.raise_to(7);
    world.raise_to(8);
    world
}

#[test]
fn an_import_makes_one_image_however_often_it_is_sent() {
    let mut world = world();
    let id = begin(&mut world, Subject::Image).id;
    let with_vex = ImageImport { vex: Some(vex()), ..imported("a", Some(&id)) };
    for _ in 0..2 {
        world.ok(ann(), image(with_vex.clone()));
        let known = world.image("acme", "a");
        assert_eq!((known.analysis, known.result), (AnalysisState::Analyzed, Some(result())));
    }
    let evaluated = world.lease(JobKind::Evaluate);
    assert!(matches!(evaluated.task, Task::Evaluate { .. }));
    assert!(world.next(JobKind::Evaluate).is_none() && world.next(JobKind::Analyze).is_none());
    let import = kedge_state::import::get(&world.kv, &acme(), &id).unwrap().unwrap();
    let digest = add_image("acme", "a").digest.to_string();
    assert_eq!(import.outcome, Some(Outcome::Complete(digest)));
    assert!(import.blobs().is_empty());
    let other = world.code(ann(), image(imported("b", Some(&id))));
    assert_eq!(other, RejectionCode::ImportState, "it made another image");
    let missing = world.code(ann(), image(imported("b", Some("x"))));
    assert_eq!(missing, RejectionCode::ImportNotFound);
}

#[test]
fn a_result_stays_unless_it_is_to_be_replaced() {
    let mut world = world();
    world.ok(ann(), image(imported("a", None)));
    let newer = AnalysisResult { file_count: 99, ..result() };
    let again = |force: bool| {
        let add = AddImage { force, tag: "second".into(), ..add_image("acme", "a") };
        image(ImageImport { add, result: newer.clone(), import: None, vex: None })
    };
    world.ok(ann(), again(false));
    let known = world.image("acme", "a");
    assert_eq!((known.result.unwrap().file_count, known.tags.len()), (5, 2));
    world.ok(ann(), again(true));
    assert_eq!(world.image("acme", "a").result.unwrap().file_count, 99);
}

#[test]
fn imports_expire_after_a_day_and_are_pruned_after_two() {
    let mut world = world();
    let id = begin(&mut world, Subject::Source).id;
    let refused = world.code(ann(), image(imported("a", Some(&id))));
    assert_eq!(refused, RejectionCode::ImportState, "it is for a source repository");
    world.now = world.now.plus_ms(IMPORT_OPEN_MS);
    assert_eq!(world.code(ann(), put(repository(Some(&id)))), RejectionCode::ImportState);
    for _ in 0..=IMPORT_KEPT_MS / 600_000 + 1 {
        world.now = world.now.plus_ms(600_000);
        world.ok(node(), Command::Prune);
    }
    assert!(kedge_state::import::get(&world.kv, &acme(), &id).unwrap().is_none());
}

#[test]
fn a_repository_is_known_once_at_a_commit() {
    let mut world = world();
    let id = begin(&mut world, Subject::Source).id;
    world.ok(ann(), put(repository(Some(&id))));
    world.ok(ann(), put(repository(Some(&id))));
    let another = Build { branch: "release".into(), ..repository(None).build.unwrap() };
    world.ok(ann(), put(SourceImport { build: Some(another), ..repository(None) }));
    let known = kedge_state::source::list(&world.kv, &acme()).unwrap();
    assert_eq!((known.len(), known[0].builds.len()), (1, 2));
    assert_eq!(known[0].builds[0].branch, "release");
    let name = SourceName { revision: " ".into(), ..repository(None).name };
    let bad = put(SourceImport { name, ..repository(None) });
    assert_eq!(world.code(ann(), bad), RejectionCode::Invalid);
    let delete = source::Change::Delete { account: acme(), id: known[0].id.clone() };
    world.ok(ann(), source(delete.clone()));
    assert_eq!(world.code(ann(), source(delete)), RejectionCode::SourceNotFound);
}

/// Records a verdict with this number of blocking findings.
pub(crate) fn record_verdict(of: &source::Source, stop_count: u32) -> Command {
    let outcome = source::Outcome {
        policy: "p".into(),
        action: if stop_count == 0 { Action::Go } else { Action::Stop },
        is_mapped: true,
        stop_count,
        warn_count: 0,
        stops: Vec::new(),
        gaps: Vec::new(),
    };
    let verdict = Box::new(source::RecordedVerdict {
        outcome,
        at: Timestamp(1),
        document: Digest::of(b"source policy"),
        sbom_content: of.result.sbom_content,
        generation: "g".into(),
        engine: "1".into(),
    });
    source(source::Change::RecordVerdict { account: acme(), id: of.id.clone(), verdict })
}

#[test]
fn the_verdict_history_keeps_changes_and_the_first_verdict() {
    let mut world = world();
    world.ok(ann(), put(repository(None)));
    let known = kedge_state::source::list(&world.kv, &acme()).unwrap().remove(0);
    assert_eq!(world.code(node(), record_verdict(&known, 0)), RejectionCode::ClusterVersion);
    (9..=source::VERDICT_LEVEL).for_each(|level| world.raise_to(level));
    let history = |world: &World| -> Vec<u32> {
        let all = kedge_state::source::verdicts(&world.kv, &acme(), &known.id, 100).unwrap();
        all.iter().map(|verdict| verdict.outcome.stop_count).collect()
    };
    for stop_count in [0, 0, 1, 1, 2] {
        world.ok(node(), record_verdict(&known, stop_count));
    }
    let mut replaced = known.clone();
    replaced.result.sbom_content = Digest::of(b"an earlier upload");
    world.ok(node(), record_verdict(&replaced, 9));
    assert_eq!(history(&world), [2, 1, 0]);
    for stop_count in 3..=50 {
        world.ok(node(), record_verdict(&known, stop_count));
    }
    assert_eq!(history(&world), (20..=50).rev().chain([0]).collect::<Vec<_>>());
    let events = kedge_state::event::list(&world.kv, &acme()).unwrap();
    assert_eq!(events.iter().filter(|it| it.kind == source::VERDICT_EVENT).count(), 1);
    world.ok(ann(), source(source::Change::Delete { account: acme(), id: known.id.clone() }));
    world.ok(node(), record_verdict(&known, 1));
    assert!(history(&world).is_empty());
}

#[test]
fn version_artifacts_change_atomically() {
    let mut world = world();
    world.ok(ann(), create("shop"));
    assert_eq!(world.code(ann(), create("shop")), RejectionCode::ApplicationExists);
    let names = version(&mut world);
    let (old, new) = (Artifact::Image(Digest::of(b"1")), Artifact::Image(Digest::of(b"2")));
    world.ok(ann(), compose(&names, vec![old.clone(), old.clone()], Vec::new()));
    world.ok(ann(), compose(&names, vec![new.clone()], vec![old.id()]));
    let known = kedge_state::application::versions(&world.kv, &acme(), &names.0).unwrap();
    let made_of = kedge_state::application::artifacts(&world.kv, &known[0]).unwrap();
    assert_eq!(made_of.into_iter().map(|it| it.artifact).collect::<Vec<_>>(), [new]);
    let gone = world.code(ann(), compose(&names, Vec::new(), vec![old.id()]));
    assert_eq!(gone, RejectionCode::ApplicationNotFound);
    let delete = application::Change::Delete { account: acme(), id: names.0.clone() };
    world.ok(ann(), application(delete));
    assert!(kedge_state::application::artifacts(&world.kv, &known[0]).unwrap().is_empty());
}
