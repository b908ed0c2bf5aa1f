//! Archived images leave the working set and are restored unchanged.

use crate::world::{World, add_image, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_model::archive::{Answer, Change, Exclude, Moved, Selector, Terms, Transition};
use kedge_model::command::{AddImage, Command, Response, entities};
use kedge_model::image::Image;
use kedge_model::import::{self, ImageImport};
use kedge_model::job::JobKind;
use kedge_model::lifecycle::{self, Conditions, Settings};
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::Caller;
use kedge_state::{archive, image, tag};

fn entity(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Archive(change)))
}

fn archive_command(content: &str) -> Command {
    let images = vec![(Digest::of(content.as_bytes()), 7)];
    entity(Change::Archive { account: "acme".into(), images, rule: None })
}

fn restore(content: &str) -> Command {
    entity(Change::Restore { account: "acme".into(), digest: Digest::of(content.as_bytes()) })
}

fn delete(content: &str) -> Command {
    let digests = vec![Digest::of(content.as_bytes())];
    entity(Change::Delete { account: "acme".into(), digests, rule: None })
}

fn terms() -> Terms {
    let any = || "*".to_owned();
    Terms {
        transition: Transition::Archive,
        selector: Selector { registry: any(), repository: any(), tag: any() },
        age_days: 90,
        versions_newer: 1,
        is_global: false,
        images_max: None,
        exclude: Exclude::default(),
    }
}

fn add_rule(terms: Terms) -> Command {
    entity(Change::AddRule { account: "acme".into(), terms: Box::new(terms) })
}

fn analyze(world: &mut World, add: AddImage) {
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(add)));
    if let Some(job) = world.lease_next(JobKind::Analyze, 1) {
        let result = Box::new(result());
        world.ok(node(), Command::FinishAnalysis { job: job.id, epoch: job.epoch, result });
    }
}

/// Adds one row of each kind.
pub(crate) fn fill(world: &mut World) {
    // Bypass the job queue, where other jobs are waiting.
    let (add, result) = (add_image("acme", "to be archived"), result());
    let import = Box::new(ImageImport { add, result, import: None, vex: None });
    let import = entities::Change::Import(import::Change::Image(import));
    world.ok(user("ann", "acme"), Command::Entity(Box::new(import)));
    let digests = vec![Digest::of(b"to be archived")];
    world.ok(node(), entity(Change::Ran { account: "acme".into(), digests }));
    world.ok(user("ann", "acme"), archive_command("to be archived"));
    world.ok(user("ann", "acme"), add_rule(terms()));
    world.ok(user("admin", "admin"), policy(None, "old images"));
}

fn policy(id: Option<String>, name: &str) -> Command {
    let settings = Settings { name: name.into(), ..Settings::default() };
    let conditions = Conditions { days: 400, ..Conditions::default() };
    let change = lifecycle::Change::Put { id, settings, conditions };
    Command::Entity(Box::new(entities::Change::Lifecycle(change)))
}

#[test]
fn lifecycle_policies_have_names_and_versions() {
    let mut world = world();
    let admin = || user("admin", "admin");
    assert_eq!(world.code(user("ann", "acme"), policy(None, "a")), RejectionCode::Forbidden);
    world.ok(admin(), policy(None, "a"));
    for bad in ["a", " "] {
        assert_eq!(world.code(admin(), policy(None, bad)), RejectionCode::Invalid, "{bad}");
    }
    let id = kedge_state::lifecycle::list(&world.kv).unwrap().remove(0).id;
    world.ok(admin(), policy(Some(id.clone()), "b"));
    let changed = kedge_state::lifecycle::get(&world.kv, &id).unwrap().unwrap();
    let versions: Vec<u32> = changed.versions.iter().map(|it| it.version).collect();
    assert_eq!((&*changed.settings.name, versions), ("b", vec![1, 2]));
    let unknown = policy(Some("x".into()), "c");
    assert_eq!(world.code(admin(), unknown), RejectionCode::LifecyclePolicyNotFound);
}

fn world() -> World {
    let mut world = World::of_version_6();
    world.raise_to(7);
    world.raise_to(8);
    world
}

fn answer(world: &mut World, caller: Caller, command: Command) -> Answer {
    let Response::Entity(answer) = world.ok(caller, command) else { panic!("an entity") };
    let entities::Answer::Archive(answer) = *answer else { panic!("of the archive") };
    answer
}

fn named(world: &World, tag: &str) -> Vec<Digest> {
    let tag = tag::tag(&world.kv, &"acme".into(), "h.io", "team/app", tag).unwrap();
    tag.map(|tag| tag.history.into_iter().map(|(digest, _)| digest).collect()).unwrap_or_default()
}

#[test]
fn an_image_is_restored_unchanged() {
    let mut world = world();
    let ann = || user("ann", "acme");
    for content in ["a", "b", "c"] {
        world.now = world.now.plus_ms(1_000);
        analyze(&mut world, add_image("acme", content));
    }
    for tag in 0..=IMAGE_TAGS_MAX {
        analyze(&mut world, AddImage { tag: format!("b-{tag}"), ..add_image("acme", "b") });
    }
    let (before, history) = (world.image("acme", "b"), named(&world, "1"));
    assert_eq!(history.len(), 3);
    assert_eq!(answer(&mut world, ann(), archive_command("b")), Answer::Moved(vec![Moved::Done]));
    assert_eq!(
        answer(&mut world, ann(), archive_command("b")),
        Answer::Moved(vec![Moved::NotFound])
    );
    assert_eq!(named(&world, "1"), [history[0], history[2]], "the newest and the oldest");
    assert_eq!(named(&world, "b-0"), [], "no tag points to it");
    assert!(image::by_id(&world.kv, &"acme".into(), &result().image_id).unwrap().len() == 2);

    assert!(matches!(answer(&mut world, ann(), restore("b")), Answer::Image(_)));
    let after = world.image("acme", "b");
    assert_eq!(Image { last_updated: before.last_updated, ..after }, before);
    assert_eq!(named(&world, "1"), history);
    assert_eq!(named(&world, "b-0"), [history[1]]);
    assert!(archive::list(&world.kv, &"acme".into()).unwrap().is_empty());
    assert_eq!(world.code(ann(), restore("b")), RejectionCode::ArchivedNotFound);
}

#[test]
fn adding_an_archived_image_restores_it_without_analysis() {
    let mut world = world();
    analyze(&mut world, add_image("acme", "a"));
    world.ok(user("ann", "acme"), archive_command("a"));
    let again = AddImage { tag: "2".into(), ..add_image("acme", "a") };
    world.ok(user("ann", "acme"), Command::AddImage(Box::new(again)));
    assert!(world.lease_next(JobKind::Analyze, 1).is_none());
    let image = world.image("acme", "a");
    assert!(image.result.is_some());
    assert_eq!(image.tags.iter().map(|seen| &*seen.tag).collect::<Vec<_>>(), ["2", "1"]);
}

#[test]
fn unanalyzed_or_busy_images_are_not_archived() {
    let mut world = world();
    let ann = || user("ann", "acme");
    world.ok(ann(), Command::AddImage(Box::new(add_image("acme", "a"))));
    assert_eq!(answer(&mut world, ann(), archive_command("a")), Answer::Moved(vec![Moved::Busy]));
    assert_eq!(answer(&mut world, ann(), delete("a")), Answer::Moved(vec![Moved::NotFound]));
    let ran = entity(Change::Ran { account: "acme".into(), digests: Vec::new() });
    assert_eq!(world.code(ann(), ran), RejectionCode::Forbidden, "nodes say what runs");
}

#[test]
fn deleting_an_archived_image_leaves_no_rows() {
    let mut world = world();
    let ann = || user("ann", "acme");
    analyze(&mut world, add_image("acme", "a"));
    let digests = vec![Digest::of(b"a")];
    world.ok(node(), entity(Change::Ran { account: "acme".into(), digests }));
    world.ok(ann(), archive_command("a"));
    assert_eq!(archive::last_runs(&world.kv, &"acme".into()).unwrap().len(), 1);
    assert_eq!(answer(&mut world, ann(), delete("a")), Answer::Moved(vec![Moved::Done]));
    assert!(archive::last_runs(&world.kv, &"acme".into()).unwrap().is_empty());
    assert!(archive::list(&world.kv, &"acme".into()).unwrap().is_empty());
    assert!(named(&world, "1").is_empty());
}

#[test]
fn global_rules_require_the_admin_account() {
    let mut world = world();
    let ann = || user("ann", "acme");
    let global = Terms { is_global: true, ..terms() };
    assert_eq!(world.code(ann(), add_rule(global)), RejectionCode::Forbidden);
    let limit = Terms { images_max: Some(10), ..terms() };
    assert_eq!(world.code(ann(), add_rule(limit)), RejectionCode::Invalid);
    let Answer::Rule(rule) = answer(&mut world, ann(), add_rule(terms())) else { panic!("a rule") };
    let gone = || entity(Change::DeleteRule { account: "acme".into(), id: rule.id.clone() });
    world.ok(ann(), gone());
    assert_eq!(world.code(ann(), gone()), RejectionCode::ArchiveRuleNotFound);
}
