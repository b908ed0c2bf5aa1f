//! Subscriptions and the results of registry checks.

use crate::world::{World, add_image, node, user};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use kedge_model::account::AccountState;
use kedge_model::command::{Command, PutRegistry, Response, entities};
use kedge_model::image::Failure;
use kedge_model::job::{JobKind, Priority};
use kedge_model::registry::RegistryKind;
use kedge_model::rejection::RejectionCode;
use kedge_model::subscription::{
    Answer, Change, Found, FoundImage, SubscriptionKind as Kind, SubscriptionTarget, Watch,
    WatchedRepository,
};
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::{event, subscription, tag};

fn place(tag: &str) -> SubscriptionTarget {
    SubscriptionTarget { registry: "h.io".into(), repository: "team/app".into(), tag: tag.into() }
}

fn entity(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Subscription(change)))
}

pub(crate) fn put(kind: Kind, tag: &str, is_active: bool) -> Command {
    entity(Change::Put {
        account: "acme".into(),
        kind,
        place: place(tag),
        is_active,
        watch: None,
        create: None,
    })
}

fn watch(follows_tags: bool) -> Command {
    let existing = Some(Digest::of(b"existing tags"));
    let watch = Watch { follows_tags, existing, ..Watch::default() };
    entity(Change::Put {
        account: "acme".into(),
        kind: Kind::RepoUpdate,
        place: place(""),
        is_active: true,
        watch: Some(Box::new(watch)),
        create: None,
    })
}

/// A check that found `content` at a tag. `before` is the previously seen content.
fn found(tag: &str, before: Option<&str>, content: &str) -> Command {
    let digest = Digest::of(content.as_bytes());
    let image = FoundImage {
        digest,
        parent_digest: digest,
        image_id: Digest::of(b"configuration"),
        platform: Platform::default(),
    };
    entity(Change::Found(Box::new(Found {
        account: "acme".into(),
        place: place(tag),
        before: before.map(|before| Digest::of(before.as_bytes())),
        digest,
        images: vec![image],
        failure: None,
        is_push: false,
        is_first_look: false,
    })))
}

fn gone(tags: &[&str]) -> Command {
    let tags = tags.iter().map(|tag| (*tag).to_owned()).collect();
    entity(Change::Gone { account: "acme".into(), place: place(""), tags })
}

fn checked(failure: Option<Failure>) -> Command {
    let first_tags = Some(Digest::of(b"first tags"));
    let row = WatchedRepository {
        checked_at: Timestamp(7),
        tag_count: 3,
        chosen_count: 2,
        failure,
        first_tags,
    };
    entity(Change::Checked(vec![("acme".into(), place(""), row)]))
}

/// Returns commands that add one row of each kind.
pub(crate) fn commands() -> Vec<(Caller, Command)> {
    let ann = || user("ann", "acme");
    let hook = Change::PutHook { account: "acme".into(), hash: [5; 32] };
    vec![
        (ann(), watch(true)),
        (node(), found("watched", None, "watched")),
        (node(), checked(None)),
        (ann(), entity(hook)),
    ]
}

pub(crate) fn world() -> World {
    let mut world = World::of_version_6();
    world.raise_to(7);
    world.raise_to(8);
    world
}

fn answer(world: &mut World, command: Command) -> Answer {
    let Response::Entity(answer) = world.ok(node(), command) else { panic!("an entity") };
    let entities::Answer::Subscription(answer) = *answer else { panic!("a subscription") };
    answer
}

/// Returns the number of analyses queued since the last call.
fn queued(world: &mut World) -> usize {
    let mut count = 0;
    while let Some(job) = world.lease_next(JobKind::Analyze, 1) {
        assert_eq!(job.priority, Priority::Watch);
        world.ok(node(), Command::FinishJob { job: job.id, epoch: job.epoch });
        count += 1;
    }
    count
}

fn recorded_events(world: &World) -> Vec<(String, String)> {
    let mut events = event::list(&world.kv, &"acme".into()).unwrap();
    events.retain(|event| event.kind.starts_with("user.image.tag."));
    events.into_iter().rev().map(|event| (event.kind, event.message)).collect()
}

#[test]
fn an_image_found_by_several_nodes_is_analyzed_once() {
    let mut world = world();
    world.ok(user("ann", "acme"), watch(true));
    assert_eq!(answer(&mut world, found("1", None, "a")), Answer::Done);
    assert_eq!(answer(&mut world, found("1", None, "a")), Answer::Ignored, "the next leader");
    assert_eq!(queued(&mut world), 1);
    assert_eq!(answer(&mut world, found("1", Some("a"), "b")), Answer::Done);
    // A check that started before the tag moved must not move it back.
    assert_eq!(answer(&mut world, found("1", None, "a")), Answer::Ignored);
    assert_eq!(answer(&mut world, found("1", Some("a"), "c")), Answer::Ignored);
    assert_eq!(queued(&mut world), 1);
    let tag = tag::tag(&world.kv, &"acme".into(), "h.io", "team/app", "1").unwrap();
    assert_eq!(tag.unwrap().history[0].0, Digest::of(b"b"));
}

#[test]
fn tags_that_move_back_or_disappear_are_reported() {
    let mut world = world();
    world.ok(user("ann", "acme"), watch(true));
    answer(&mut world, found("1", None, "a"));
    answer(&mut world, found("1", Some("a"), "b"));
    answer(&mut world, found("1", Some("b"), "a"));
    assert_eq!(queued(&mut world), 2, "the first image is known");
    assert_eq!(answer(&mut world, gone(&["1", "never seen"])), Answer::Done);
    assert_eq!(answer(&mut world, gone(&["1"])), Answer::Ignored);
    assert_eq!(answer(&mut world, found("1", None, "a")), Answer::Done, "it is back");
    assert_eq!(answer(&mut world, gone(&["1"])), Answer::Done);
    let words: Vec<String> =
        recorded_events(&world).into_iter().map(|(_, message)| message).collect();
    assert_eq!(
        words,
        [
            "a new tag was found in a watched repository",
            "the tag moved to another image",
            "the tag moved back to an earlier image",
            "the registry has watched tags no more; their images stay",
            "the registry has watched tags no more; their images stay",
        ]
    );
}

#[test]
fn a_watch_that_is_switched_off_stops_at_once() {
    let mut world = world();
    let ann = || user("ann", "acme");
    world.ok(ann(), watch(true));
    answer(&mut world, found("1", None, "a"));
    world.ok(ann(), put(Kind::TagUpdate, "1", false));
    assert_eq!(answer(&mut world, found("1", Some("a"), "b")), Answer::Ignored, "this tag");
    assert_eq!(answer(&mut world, found("2", None, "c")), Answer::Done, "others go on");
    world.ok(ann(), put(Kind::RepoUpdate, "", false));
    assert_eq!(answer(&mut world, found("2", Some("c"), "d")), Answer::Ignored);
    assert_eq!(answer(&mut world, found("3", None, "e")), Answer::Ignored);
    world.ok(ann(), put(Kind::TagUpdate, "3", true));
    assert_eq!(answer(&mut world, found("3", None, "e")), Answer::Done, "watched by itself");
    assert_eq!(queued(&mut world), 3);
}

#[test]
fn without_following_only_new_tags_count() {
    let mut world = world();
    world.ok(user("ann", "acme"), watch(false));
    assert_eq!(answer(&mut world, found("1", None, "a")), Answer::Done);
    assert_eq!(answer(&mut world, found("1", Some("a"), "b")), Answer::Ignored);
    answer(&mut world, gone(&["1"]));
    assert_eq!(answer(&mut world, found("1", None, "b")), Answer::Done, "it is new again");
}

/// As in Anchore, an analyzed tag has four subscriptions. Unchanged subscriptions have no row.
#[test]
fn analyzed_tags_have_subscriptions() {
    let mut world = world();
    let (ann, acme) = (|| user("ann", "acme"), AccountName::from("acme"));
    world.ok(ann(), Command::AddImage(Box::new(add_image("acme", "a"))));
    let active = |world: &World| -> Vec<(Kind, bool)> {
        let all = subscription::all(&world.kv, &acme, None, 100).unwrap().unwrap();
        let one = subscription::of_tag(&world.kv, &acme, &place("1")).unwrap();
        let of_tag = all.iter().filter(|it| it.kind != Kind::RepoUpdate).cloned();
        assert_eq!(of_tag.collect::<Vec<_>>(), one);
        one.into_iter().map(|it| (it.kind, it.is_active)).collect()
    };
    let rest = [(Kind::VulnUpdate, false), (Kind::PolicyEval, false), (Kind::AnalysisUpdate, true)];
    let with = |tag_update| [&[(Kind::TagUpdate, tag_update)], &rest[..]].concat();
    assert_eq!(active(&world), with(false));
    world.ok(ann(), watch(true));
    assert_eq!(active(&world), with(true), "the repository's watch follows tags");
    world.ok(ann(), put(Kind::TagUpdate, "1", false));
    assert_eq!(active(&world), with(false));
    let delete =
        |kind, tag| entity(Change::Delete { account: "acme".into(), kind, place: place(tag) });
    world.ok(ann(), delete(Kind::TagUpdate, "1"));
    assert_eq!(active(&world), rest);
    assert_eq!(
        world.code(ann(), delete(Kind::TagUpdate, "1")),
        RejectionCode::SubscriptionNotFound
    );
    assert_eq!(subscription::all(&world.kv, &acme, None, 3).unwrap(), None, "more than three");
    world.ok(ann(), delete(Kind::RepoUpdate, ""));
    assert_eq!(subscription::watch(&world.kv, &acme, &place("")).unwrap(), None);
}

#[test]
fn a_watch_without_credentials_is_reported() {
    let mut world = world();
    let ann = || user("ann", "acme");
    let put = |registry: &str| {
        Command::PutRegistry(Box::new(PutRegistry {
            account: "acme".into(),
            registry: registry.into(),
            name: registry.into(),
            kind: RegistryKind::DockerV2,
            user: "bob".into(),
            sealed_password: None,
            verify_tls: true,
            create: true,
        }))
    };
    world.ok(ann(), put("h.io"));
    world.ok(ann(), put("h.io/team/*"));
    world.ok(ann(), watch(false));
    let without = |world: &World| {
        let events = event::list(&world.kv, &"acme".into()).unwrap();
        let named =
            events.into_iter().filter(|it| it.kind == "user.registry.watches_without_login");
        named.flat_map(|event| event.details).collect::<Vec<_>>()
    };
    let delete = |registry: &str| Command::DeleteRegistry {
        account: "acme".into(),
        registry: registry.into(),
    };
    world.ok(ann(), delete("h.io/team/*"));
    assert_eq!(without(&world), [], "the host's login is left");
    world.ok(ann(), delete("h.io"));
    let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
    assert_eq!(without(&world), [pair("count", "1"), pair("repositories", "h.io/team/app")]);
}

#[test]
fn failure_and_recovery_are_each_reported_once() {
    let mut world = world();
    world.ok(user("ann", "acme"), watch(false));
    let failure = |message: &str| {
        Some(Failure { code: "registry_auth_failed".into(), message: message.into() })
    };
    for news in [None, failure("the key is gone"), failure("still gone"), None, None] {
        answer(&mut world, checked(news));
    }
    let events = event::list(&world.kv, &"acme".into()).unwrap();
    let kinds: Vec<&str> = events.iter().rev().map(|event| event.kind.as_str()).collect();
    assert_eq!(
        kinds,
        ["system.repository.list_tags_fail", "system.repository.list_tags_recovered"]
    );
}

#[test]
fn the_state_of_an_account_changes_what_is_watched() {
    let touches = |world: &mut World, state| {
        let before = subscription::revision(&world.kv).unwrap();
        let change = Command::SetAccountState { account: "acme".into(), state };
        world.ok(user("admin", "admin"), change);
        subscription::revision(&world.kv).unwrap() != before
    };
    let (mut new, mut old) = (world(), World::of_version_6());
    old.raise_to(7);
    for state in [AccountState::Disabled, AccountState::Enabled] {
        assert!(touches(&mut new, state));
        assert!(!touches(&mut old, state), "older nodes write no revision");
    }
}
