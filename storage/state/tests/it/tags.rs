//! An image can have many tags and is found by each of them.

use crate::world::{World, add_image, node, result, user};
use kedge_artifact::digest::Digest;
use kedge_model::account::AccountState;
use kedge_model::command::{AddImage, ChangedVulnerabilities, Command, ImageChange, RecordChanges};
use kedge_model::image::{Image, OlderTag, Tag};
use kedge_model::job::{JobKind, Task};
use kedge_model::limits::{IMAGE_TAGS_MAX, LISTED_TAGS_MAX, TAG_HISTORY_MAX, TAGS_PER_IMAGE_MAX};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::listing::{ListedImage, ListingFilter, select};
use kedge_state::row::{self, at};
use kedge_state::tag::{self, TagName};
use kedge_state::{event, image, version};
use kedge_storage::keyspaces::Keyspace;
use kedge_storage::kv::{Kv, Txn, View};

fn ann() -> Caller {
    user("ann", "acme")
}

fn acme() -> AccountName {
    "acme".into()
}

fn world() -> World {
    World::of_version_6()
}

fn tagged(content: &str, tag: impl std::fmt::Display) -> AddImage {
    AddImage { tag: tag.to_string(), ..add_image("acme", content) }
}

fn add(world: &mut World, image: AddImage) {
    world.now = world.now.plus_ms(1_000);
    world.ok(ann(), Command::AddImage(Box::new(image)));
}

/// Adds overflow tags up to `total` tags, as thousands of commands would.
fn fill(world: &mut World, content: &str, total: usize) {
    for tag in 0..IMAGE_TAGS_MAX {
        add(world, tagged(content, format!("{content}-{tag}")));
    }
    let digest = Digest::of(content.as_bytes());
    let count = (total - IMAGE_TAGS_MAX) as u64;
    let mut txn = Txn::new(&world.kv);
    for order in 1..=count {
        let (registry, repository, tag) = name(format!("{content}+{order}"));
        let key = at::older_tags(&acme(), &digest).text(&registry).text(&repository).text(&tag);
        row::put(&mut txn, key, &OlderTag { order, detected_at: world.now }).unwrap();
        let key = at::tag(&acme(), &registry, &repository, &tag);
        let tag = Tag { registry, repository, tag, history: vec![(digest, world.now)] };
        row::put(&mut txn, key, &tag).unwrap();
    }
    row::set_counter(&mut txn, at::older_tag_count(&acme(), &digest), count).unwrap();
    let batch = txn.into_batch();
    world.kv.apply(batch).unwrap();
}

fn delete(world: &mut World, content: &str) {
    let digest = Digest::of(content.as_bytes());
    world.ok(ann(), Command::DeleteImage { account: acme(), digest, force: true });
}

fn name(tag: impl std::fmt::Display) -> TagName {
    ("h.io".to_owned(), "team/app".to_owned(), tag.to_string())
}

fn list(world: &World, wanted: &ListingFilter) -> Vec<ListedImage> {
    select(&world.kv, &acme(), wanted, |_: &Image| true).unwrap()
}

fn by_tag(world: &World, tag: impl std::fmt::Display, history: bool) -> Vec<Digest> {
    let wanted = ListingFilter { tag: Some(name(tag)), history, ..ListingFilter::default() };
    list(world, &wanted).into_iter().map(|listed| listed.image.digest).collect()
}

fn tags(listed: &ListedImage) -> Vec<&str> {
    listed.tags.iter().map(|seen| seen.tag.as_str()).collect()
}

fn count(world: &World, keyspace: Keyspace) -> usize {
    world.kv.prefix(&[keyspace as u8], usize::MAX).unwrap().len()
}

#[test]
fn an_image_is_found_by_each_of_a_thousand_tags() {
    let mut world = world();
    for tag in 0..1_000 {
        add(&mut world, tagged("x", tag));
    }
    // Adding a tag again creates no duplicate.
    add(&mut world, tagged("x", 3));
    add(&mut world, tagged("x", 999));
    let newest_first: Vec<String> = (0..1_000).rev().map(|tag| tag.to_string()).collect();
    let image = world.image("acme", "x");
    assert!(image.tags.iter().map(|seen| &seen.tag).eq(&newest_first));
    for tag in 0..1_000 {
        assert_eq!(by_tag(&world, tag, false), [Digest::of(b"x")], "{tag}");
    }
    for history in [false, true] {
        let listed = list(&world, &ListingFilter { history, ..ListingFilter::default() });
        assert_eq!((listed.len(), listed[0].more_tags), (1, 0));
        assert_eq!(tags(&listed[0]), newest_first);
    }
    // The row does not grow with the number of tags.
    let rows = world.kv.prefix(&[Keyspace::Images as u8], 2).unwrap();
    assert!(rows.len() == 1 && rows[0].1.len() < 4_096, "{}", rows[0].1.len());
    let seen = tag::seen_as(&world.kv, &image, &name(3)).unwrap().unwrap();
    assert_eq!(seen, image.tags[996], "also when it was seen first");
}

#[test]
fn deleting_an_image_frees_all_its_tags() {
    let mut world = world();
    for tag in 0..200 {
        add(&mut world, tagged("old", tag));
    }
    for tag in 0..100 {
        add(&mut world, tagged("new", tag));
    }
    assert_eq!(by_tag(&world, 7, false), [Digest::of(b"new")]);
    assert_eq!(by_tag(&world, 7, true), [Digest::of(b"new"), Digest::of(b"old")]);
    assert_eq!(
        tags(&list(&world, &ListingFilter::default())[1]).len(),
        100,
        "what still points to old"
    );
    delete(&mut world, "new");
    for tag in 0..200 {
        assert_eq!(by_tag(&world, tag, true), [Digest::of(b"old")], "{tag}");
    }
    delete(&mut world, "old");
    for keyspace in [Keyspace::Images, Keyspace::Tags, Keyspace::TagHistory, Keyspace::ImageTags] {
        assert_eq!(count(&world, keyspace), 0, "{keyspace:?}");
    }
    let left = world.kv.prefix(&[Keyspace::Counters as u8], 100).unwrap();
    assert!(!left.iter().any(|(key, _)| key.windows(10).any(|part| part == b"image_tags")));
}

/// `latest` moves with every build. Deleting the newest builds must not hide the oldest.
#[test]
fn a_tag_goes_back_to_whatever_image_is_left() {
    let mut world = world();
    let count = TAG_HISTORY_MAX * 2 + 10;
    for build in 0..count {
        add(&mut world, tagged(&format!("build {build}"), "latest"));
    }
    let all =
        ListingFilter { tag: Some(name("latest")), history: true, ..ListingFilter::default() };
    assert_eq!(list(&world, &all).len(), count);
    for build in (1..count).rev() {
        delete(&mut world, &format!("build {build}"));
        let newest = Digest::of(format!("build {}", build - 1).as_bytes());
        assert_eq!(by_tag(&world, "latest", false), [newest], "{build}");
    }
    assert_eq!(list(&world, &ListingFilter::default()).len(), 1);
}

#[test]
fn a_tag_on_an_index_names_every_image_of_it() {
    let mut world = world();
    let of_index = |content: &str, index: &str| AddImage {
        parent_digest: Digest::of(index.as_bytes()),
        ..tagged(content, "1")
    };
    for (content, index) in [("old", "i"), ("arm", "j"), ("amd", "j")] {
        add(&mut world, of_index(content, index));
    }
    let both = [Digest::of(b"amd"), Digest::of(b"arm")];
    assert_eq!(by_tag(&world, "1", false), both);
    let listed = list(&world, &ListingFilter::default());
    assert!(listed.iter().map(|listed| listed.image.digest).eq(both));
    assert_eq!(by_tag(&world, "1", true).len(), 3);
}

#[test]
fn an_index_is_looked_for_in_one_repository() {
    let mut world = world();
    let index = Digest::of(b"index");
    let member = |content: &str| AddImage { parent_digest: index, ..tagged(content, "1") };
    add(&mut world, member("arm"));
    add(&mut world, member("amd"));
    add(&mut world, AddImage { repository: "team/app2".into(), ..member("elsewhere") });
    for later in 0..TAG_HISTORY_MAX {
        add(&mut world, tagged(&format!("later-{later}"), "1"));
    }
    // A query that reads all of the account's images fails at this row.
    let mut txn = Txn::new(&world.kv);
    row::mark(&mut txn, at::image(&acme(), &Digest::of(b"unreadable"))).unwrap();
    let batch = txn.into_batch();
    world.kv.apply(batch).unwrap();
    assert!(image::list(&world.kv, &acme()).is_err());

    let found = image::of_index(&world.kv, &acme(), ("h.io", "team/app"), &index).unwrap();
    let mut both = [Digest::of(b"amd"), Digest::of(b"arm")];
    both.sort();
    assert!(found.iter().map(|image| image.digest).eq(both), "{found:?}");
}

#[test]
fn a_list_shows_what_tags_point_to_now_unless_history_is_asked_for() {
    let mut world = world();
    for (content, tag) in [("a", "1"), ("b", "1"), ("b", "2"), ("c", "3")] {
        add(&mut world, tagged(content, tag));
    }
    let found = |wanted: &ListingFilter| -> Vec<String> {
        let name = |listed: ListedImage| {
            let contents = ["a", "b", "c"];
            let of = |text: &&&str| Digest::of(text.as_bytes()) == listed.image.digest;
            format!("{} {}", contents.iter().find(of).unwrap(), tags(&listed).join(","))
        };
        list(&world, wanted).into_iter().map(name).collect()
    };
    assert_eq!(found(&ListingFilter::default()), ["c 3", "b 2,1"]);
    assert_eq!(
        found(&ListingFilter { history: true, ..ListingFilter::default() }),
        ["c 3", "b 2,1", "a 1"]
    );
    let tag = Some(name("1"));
    assert_eq!(found(&ListingFilter { tag: tag.clone(), ..ListingFilter::default() }), ["b 1"]);
    assert_eq!(
        found(&ListingFilter { tag, history: true, ..ListingFilter::default() }),
        ["b 1", "a 1"]
    );
    assert!(found(&ListingFilter { tag: Some(name("4")), ..ListingFilter::default() }).is_empty());
    assert!(
        found(&ListingFilter { image_id: Some(Digest::of(b"a")), ..ListingFilter::default() })
            .is_empty()
    );
}

#[test]
fn images_are_found_by_their_id() {
    let mut world = world();
    for content in ["a", "b"] {
        let image_id = Some(Digest::of(format!("id of {content}").as_bytes()));
        add(&mut world, AddImage { image_id, ..tagged(content, content) });
    }
    let wanted =
        ListingFilter { image_id: Some(Digest::of(b"id of a")), ..ListingFilter::default() };
    let listed = list(&world, &wanted);
    assert_eq!((listed.len(), tags(&listed[0])), (1, vec!["a"]));
}

/// Instead of a million tags, a listing shows each image's newest tags and the number omitted.
#[test]
fn a_long_list_reports_the_omitted_tag_count() {
    let mut world = world();
    let each = LISTED_TAGS_MAX as usize / 2;
    for content in ["a", "b", "c"] {
        fill(&mut world, content, each);
    }
    let listed = list(&world, &ListingFilter::default());
    let shown: Vec<_> = listed.iter().map(|row| (row.tags.len(), row.more_tags)).collect();
    assert_eq!(shown, [(each, 0), (each, 0), (IMAGE_TAGS_MAX, (each - IMAGE_TAGS_MAX) as u64)]);
    assert_eq!(world.image("acme", "a").tags.len(), each, "the image itself has all");
}

#[test]
fn an_image_with_too_many_tags_is_refused_by_the_name_of_the_limit() {
    let mut world = world();
    fill(&mut world, "x", TAGS_PER_IMAGE_MAX - 1);
    add(&mut world, tagged("x", "last"));
    let refused = world.refused(ann(), Command::AddImage(Box::new(tagged("x", "more"))));
    assert_eq!(refused.code, RejectionCode::Limit);
    assert!(refused.message.contains("limit of 10000 tags"), "{refused}");
    assert_eq!(world.image("acme", "x").tags.len(), TAGS_PER_IMAGE_MAX);
    add(&mut world, tagged("x", "x+1"));
}

/// An upgrade recovers the history that the previous version truncated.
#[test]
fn an_upgrade_completes_the_histories_of_tags() {
    let mut world = World::new();
    let count = TAG_HISTORY_MAX + 3;
    for build in 0..count {
        add(&mut world, tagged(&format!("build {build}"), "latest"));
    }
    for tag in 0..=IMAGE_TAGS_MAX {
        add(&mut world, tagged("x", tag));
    }
    let dropped = tag::tag(&world.kv, &acme(), "h.io", "team/app", "0").unwrap();
    assert_eq!(dropped, None, "as every node of version 5 applies it");
    assert_eq!(count_of_new_rows(&world), 0);
    assert_eq!(by_tag(&world, "latest", true).len(), count, "from the images");
    world.raise_to(6);
    assert_eq!(version::level(&world.kv).unwrap(), 6);
    assert_eq!(count_of_new_rows(&world), 3);
    assert_eq!(by_tag(&world, "latest", true).len(), count, "from the history");
    for build in (1..count).rev() {
        delete(&mut world, &format!("build {build}"));
    }
    assert_eq!(by_tag(&world, "latest", false), [Digest::of(b"build 0")]);
    // The image keeps its remaining tags and can now get more.
    add(&mut world, tagged("x", "new"));
    assert_eq!(world.image("acme", "x").tags.len(), IMAGE_TAGS_MAX + 1);
}

fn count_of_new_rows(world: &World) -> usize {
    count(world, Keyspace::TagHistory) + count(world, Keyspace::ImageTags)
}

#[test]
fn new_data_is_reported_for_the_newest_tags() {
    let mut world = world();
    for tag in 0..100 {
        add(&mut world, tagged("x", tag));
    }
    // The newest tags have moved to another image.
    for tag in 60..100 {
        add(&mut world, tagged("y", tag));
    }
    let job = world.lease(JobKind::Analyze);
    let done =
        Command::FinishAnalysis { job: job.id, epoch: job.epoch, result: Box::new(result()) };
    world.ok(node(), done);
    let generation = kedge_model::feed::Generation {
        id: "g".into(),
        blob: Digest::of(b"g"),
        bytes: 7,
        built_at: world.now,
        record_count: 3,
        imported: false,
    };
    let activate = kedge_model::command::ActivateGeneration {
        job: None,
        generation: Some(generation),
        drivers: Vec::new(),
    };
    world.ok(node(), Command::ActivateGeneration(Box::new(activate)));
    let job = world.lease_next(JobKind::Refresh, 1).unwrap();
    assert!(matches!(job.task, Task::Refresh { .. }));
    let change = ImageChange {
        account: acme(),
        digest: Digest::of(b"x"),
        added: ChangedVulnerabilities { count: 1, ids: vec!["CVE-1".into()] },
        updated: ChangedVulnerabilities::default(),
        removed: ChangedVulnerabilities::default(),
    };
    let changes =
        RecordChanges { job: job.id, epoch: job.epoch, changes: vec![change], done: None };
    world.ok(node(), Command::RecordChanges(Box::new(changes)));
    let events = event::list(&world.kv, &acme()).unwrap();
    let reported: Vec<_> = events
        .iter()
        .filter(|event| event.kind == "user.checks.tag.vulnerabilities.update")
        .collect();
    let newest: Vec<String> = (36..60).map(|tag| format!("h.io/team/app:{tag}")).collect();
    assert!(reported.iter().map(|event| &event.resource_id).eq(&newest), "{reported:?}");
    let more = ("more_tags".to_owned(), "76".to_owned());
    assert!(reported.iter().all(|event| event.details.contains(&more)));
}

#[test]
fn an_account_is_deleted_with_all_its_tags() {
    let mut world = world();
    for tag in 0..100 {
        add(&mut world, tagged("x", tag));
    }
    for build in 0..=TAG_HISTORY_MAX {
        add(&mut world, tagged(&format!("build {build}"), "latest"));
    }
    assert!(count_of_new_rows(&world) > 0);
    let admin = || user("admin", "admin");
    for state in [AccountState::Disabled, AccountState::Deleting] {
        world.ok(admin(), Command::SetAccountState { account: acme(), state });
    }
    for _ in 0..3 {
        world.ok(node(), Command::Prune);
    }
    assert_eq!(count_of_new_rows(&world), 0);
    let left = world.kv.prefix(&[Keyspace::Counters as u8], 100).unwrap();
    assert!(!left.iter().any(|(key, _)| key.windows(10).any(|part| part == b"image_tags")));
}
