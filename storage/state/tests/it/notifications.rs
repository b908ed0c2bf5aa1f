//! Notification routing, scheduling and reliable delivery.

use crate::world::{World, add_image, node, result, user};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::command::{
    AddImage, ChangedVulnerabilities, Command, ImageChange, RecordChanges, Response, entities,
};
use kedge_model::event::EventLevel;
use kedge_model::job::JobKind;
use kedge_model::notification::{
    Answer, Change, Condition, Delivery, DeliveryId, DeliveryState, Endpoint, EndpointKind, Expiry,
    ExpiryKind, ImageImpact, Outcome, Pace, ReminderCursor, Rhythm, Selector, SendResult, Target,
    VulnerabilityFact,
};
use kedge_model::rejection::RejectionCode;
use kedge_model::tokens::{AccountName, Caller};
use kedge_state::notification::{deliveries, delivery, endpoint, hold, state};

pub(crate) fn command(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Notification(change)))
}

fn answer(response: Response) -> Answer {
    match response {
        Response::Entity(answer) => match *answer {
            entities::Answer::Notification(answer) => answer,
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

pub(crate) fn selector(event: &str) -> Selector {
    Selector {
        id: event.into(),
        is_global: false,
        level: None,
        resource_kind: "*".into(),
        event: event.into(),
        condition: Condition::default(),
    }
}

pub(crate) fn target(id: &str, rhythm: Rhythm, selector: Selector) -> Endpoint {
    Endpoint {
        account: "acme".into(),
        id: id.into(),
        description: format!("room {id}"),
        target: Target::Slack { url: "https://hooks.example/…".into() },
        sealed: vec![1, 2, 3],
        verify_tls: true,
        is_enabled: true,
        selectors: vec![selector],
        pace: Pace { rhythm, ..Pace::default() },
        title_template: String::new(),
        body_template: String::new(),
        console_url: String::new(),
        created_at: Timestamp(0),
        last_updated: Timestamp(0),
    }
}

pub(crate) fn put(endpoint: Endpoint) -> Command {
    command(Change::Put { endpoint: Box::new(endpoint), before: None })
}

fn ann() -> Caller {
    user("ann", "acme")
}

/// Adds an image and deletes it. The deletion records an event.
fn an_event(name: &str) -> [Command; 2] {
    let add = AddImage { tag: name.into(), ..add_image("acme", name) };
    let digest = add.digest;
    let delete = Command::DeleteImage { account: "acme".into(), digest, force: true };
    [Command::AddImage(Box::new(add)), delete]
}

/// Returns commands that create a row of every kind.
pub(crate) fn commands() -> Vec<(Caller, Command)> {
    let all = target("00000000-0000-4000-8000-000000000001", Rhythm::Event, selector("*"));
    let switch = command(Change::SetKind { kind: EndpointKind::Jira, is_enabled: false });
    let mut commands = vec![(ann(), put(all)), (user("admin", "admin"), switch)];
    commands.extend(an_event("told").map(|command| (ann(), command)));
    commands
}

fn world() -> World {
    let mut world = World::of_version_6();
    world.raise_to(7);
    world.raise_to(8);
    world
}

pub(crate) fn all(world: &World) -> Vec<Delivery> {
    deliveries(&world.kv, &"acme".into(), None, 100_000).unwrap()
}

pub(crate) fn take(world: &mut World) -> Vec<DeliveryId> {
    let until = world.now.plus_ms(30_000);
    let take = command(Change::Take { limit: 64, until, busy: Vec::new() });
    match answer(world.ok(node(), take)) {
        Answer::Taken(taken) => taken,
        other => panic!("{other:?}"),
    }
}

pub(crate) fn report(world: &mut World, taken: &DeliveryId, result: SendResult) -> Delivery {
    let attempt = delivery(&world.kv, &taken.0, taken.1).unwrap().unwrap().attempt_count;
    let outcome = Outcome { delivery: taken.clone(), attempt, answer: "said".into(), result };
    world.ok(node(), command(Change::Report(vec![outcome])));
    delivery(&world.kv, &taken.0, taken.1).unwrap().unwrap()
}

pub(crate) fn event(world: &mut World, name: &str) {
    for command in an_event(name) {
        world.ok(ann(), command);
    }
}

/// Runs a refresh that finds a new vulnerability in the given images, reported in batches as a
/// worker would.
fn refresh(world: &mut World, images: &[String], facts: &[VulnerabilityFact]) {
    let generation = world.index.to_string();
    crate::feeds::sync(world, Some(&generation), Vec::new());
    let job = world.lease_next(JobKind::Refresh, 1).unwrap();
    let mut names: Vec<Digest> = images.iter().map(|name| Digest::of(name.as_bytes())).collect();
    names.sort_unstable();
    let pieces: Vec<&[Digest]> = names.chunks(16).collect();
    for (index, piece) in pieces.iter().enumerate() {
        let change = |digest: &Digest| ImageChange {
            account: "acme".into(),
            digest: *digest,
            added: ChangedVulnerabilities { count: 1, ids: vec!["CVE-2031-1".into()] },
            updated: ChangedVulnerabilities::default(),
            removed: ChangedVulnerabilities::default(),
        };
        let reached = (AccountName::from("acme"), piece[piece.len() - 1]);
        let changes = RecordChanges {
            job: job.id,
            epoch: job.epoch,
            changes: piece.iter().map(change).collect(),
            done: (index + 1 < pieces.len()).then_some(reached),
        };
        let news = ImageImpact { is_running: false, facts: facts.to_vec() };
        let news = vec![news; piece.len()];
        world.ok(node(), command(Change::Refreshed { changes: Box::new(changes), news }));
        world.now = world.now.plus_ms(60_000);
    }
}

pub(crate) fn fact(id: &str, severity: SeverityRank, is_exploited: bool) -> VulnerabilityFact {
    VulnerabilityFact { id: id.into(), severity, is_exploited, has_fix: false }
}

fn with_images(count: usize) -> (World, Vec<String>) {
    let mut world = world();
    let names: Vec<String> = (0..count).map(|number| format!("image {number}")).collect();
    for name in &names {
        let add = AddImage { tag: name[6..].into(), ..add_image("acme", name) };
        world.ok(ann(), Command::AddImage(Box::new(add)));
        let job = world.lease_next(JobKind::Analyze, 1).unwrap();
        let result = Box::new(result());
        world.ok(node(), Command::FinishAnalysis { job: job.id, epoch: job.epoch, result });
    }
    (world, names)
}

#[test]
fn one_vulnerability_in_many_images_is_one_message_for_each_endpoint() {
    let (mut world, images) = with_images(100);
    for id in ["a", "b", "c"] {
        world.ok(ann(), put(target(id, Rhythm::Cause, selector("user.checks.*"))));
    }
    let critical = fact("CVE-2031-1", SeverityRank::Critical, false);
    refresh(&mut world, &images, std::slice::from_ref(&critical));
    let reported = all(&world);
    assert_eq!(reported.len(), 3);
    for one in &reported {
        let [topic] = &one.topics[..] else { panic!("{one:?}") };
        assert_eq!((topic.count, topic.vulnerabilities[0].image_count), (100, 100));
        assert!(one.due_at <= world.now, "the refresh has ended");
    }
    assert_eq!(take(&mut world).len(), 3);
    refresh(&mut world, &images[..1], &[critical]);
    assert_eq!(all(&world).len(), 6, "what was begun to be sent is not added to");
}

#[test]
fn only_exploited_vulnerabilities_bypass_the_digest() {
    let (mut world, images) = with_images(2);
    world.ok(ann(), put(target("a", Rhythm::Week, selector("user.checks.*"))));
    let low = fact("CVE-2031-2", SeverityRank::Low, false);
    refresh(&mut world, &images, &[fact("CVE-2031-1", SeverityRank::High, true), low]);
    let ids = |delivery: &Delivery| delivery.topics[0].vulnerabilities[0].id.clone();
    let reported: Vec<(String, bool)> =
        all(&world).iter().map(|it| (ids(it), it.due_at <= world.now)).collect();
    assert_eq!(reported, [("CVE-2031-2".into(), false), ("CVE-2031-1".into(), true)]);
}

#[test]
fn selectors_choose_by_event_and_by_vulnerability() {
    let (mut world, images) = with_images(1);
    let choose = |condition| Selector { condition, ..selector("user.checks.*") };
    let with = |id: &str, condition| put(target(id, Rhythm::Event, choose(condition)));
    let severity = Some(SeverityRank::High);
    world.ok(ann(), with("high", Condition { severity, ..Condition::default() }));
    world.ok(ann(), with("exploited", Condition { only_exploited: true, ..Condition::default() }));
    world.ok(ann(), with("running", Condition { only_running: true, ..Condition::default() }));
    let labels = vec!["team=shop".to_owned()];
    world.ok(ann(), with("labelled", Condition { labels, ..Condition::default() }));
    let errors = Selector { level: Some(EventLevel::Error), ..selector("*") };
    world.ok(ann(), put(target("errors", Rhythm::Event, errors)));
    let facts = [
        fact("CVE-2031-1", SeverityRank::High, false),
        fact("CVE-2031-2", SeverityRank::Low, false),
    ];
    refresh(&mut world, &images, &facts);
    let reported = all(&world);
    assert_eq!(reported.iter().map(|it| it.endpoint.as_str()).collect::<Vec<_>>(), ["high"]);
    let named: Vec<&str> =
        reported[0].topics[0].vulnerabilities.iter().map(|it| it.id.as_str()).collect();
    assert_eq!(named, ["CVE-2031-1"]);
}

#[test]
fn a_message_is_retried_until_delivered_with_one_key() {
    let mut world = world();
    world.ok(ann(), put(target("a", Rhythm::Event, selector("*"))));
    event(&mut world, "x");
    let taken = take(&mut world);
    let key = all(&world)[0].key();
    assert_eq!((taken.len(), take(&mut world).len()), (1, 0), "one sender at a time");
    // The node that leased the message has crashed. Another node retries when the lease expires.
    world.now = world.now.plus_ms(30_000);
    assert_eq!(take(&mut world), taken);
    let failed = report(&mut world, &taken[0], SendResult::Failed { pause_ms: 60_000 });
    assert_eq!((failed.state, failed.attempt_count), (DeliveryState::Waiting, 2));
    assert_eq!(failed.due_at, world.now.plus_ms(60_000), "as long as the receiver asks for");
    assert!(take(&mut world).is_empty());
    world.now = failed.due_at;
    assert_eq!(take(&mut world), taken);
    let sent = report(&mut world, &taken[0], SendResult::Delivered);
    assert_eq!((sent.state, sent.key()), (DeliveryState::Delivered, key));
    world.now = world.now.plus_ms(86_400_000);
    assert!(take(&mut world).is_empty());
}

#[test]
fn delivery_is_abandoned_after_two_days_and_can_be_resent() {
    let mut world = world();
    world.ok(ann(), put(target("a", Rhythm::Event, selector("user.image.*"))));
    world.ok(ann(), put(target("watch", Rhythm::Event, selector("user.notification.*"))));
    event(&mut world, "x");
    let begun = world.now;
    let mut last = None;
    while last.as_ref().is_none_or(|it: &Delivery| !it.state.is_final()) {
        for taken in take(&mut world) {
            let is_first = delivery(&world.kv, &taken.0, taken.1).unwrap().unwrap().endpoint == "a";
            let result =
                if is_first { SendResult::Failed { pause_ms: 0 } } else { SendResult::Delivered };
            let reported = report(&mut world, &taken, result);
            last = is_first.then_some(reported).or(last);
        }
        world.now = world.now.plus_ms(60_000);
    }
    let dead = last.unwrap();
    assert_eq!(dead.state, DeliveryState::Dead);
    assert!(world.now.0 - begun.0 > 40 * 3_600_000 && dead.attempt_count > 8, "{dead:?}");
    let reported: Vec<String> = all(&world)
        .into_iter()
        .filter(|it| it.endpoint == "watch")
        .map(|it| it.topics[0].event.clone())
        .collect();
    assert_eq!(reported, ["user.notification.message.failed", "user.notification.endpoint.failed"]);

    let again = Change::Resend { account: "acme".into(), numbers: vec![dead.number] };
    assert_eq!(answer(world.ok(ann(), command(again))), Answer::Count(1));
    let again: DeliveryId = ("acme".into(), dead.number);
    assert!(take(&mut world).contains(&again));
    assert_eq!(report(&mut world, &again, SendResult::Delivered).key(), dead.key());
    let state = state(&world.kv, &"acme".into(), "a").unwrap().unwrap();
    assert_eq!((state.unsent_count, state.failure_count), (0, 0));
}

fn answer_for_days(world: &mut World, days: u32, result: impl Fn() -> SendResult) {
    for _ in 0..days * 144 {
        for taken in take(world) {
            report(world, &taken, result());
        }

        // Pruning advances the guarded time.
        world.now = world.now.plus_ms(600_000);
        world.ok(node(), Command::Prune);
    }
}

#[test]
fn a_receiver_that_returns_learns_once_how_many_messages_were_dropped() {
    let mut world = world();
    (9..=20).for_each(|level| world.raise_to(level));
    world.ok(ann(), put(target("a", Rhythm::Event, selector("user.image.*"))));
    event(&mut world, "x");
    event(&mut world, "y");
    answer_for_days(&mut world, 3, || SendResult::Failed { pause_ms: 0 });
    let dropped_count = all(&world).len();

    for name in ["after", "later"] {
        event(&mut world, name);
        answer_for_days(&mut world, 1, || SendResult::Delivered);
    }

    let mut notices = all(&world);
    notices.retain(|it| it.topics[0].event == "user.notification.messages.dropped");
    assert_eq!(notices.len(), 1);
    assert_eq!(notices[0].state, DeliveryState::Delivered);
    assert_eq!(notices[0].topics[0].details, [("count".to_owned(), dropped_count.to_string())]);
}

#[test]
fn a_failing_endpoint_backs_off_without_blocking_others() {
    let mut world = world();
    world.ok(ann(), put(target("broken", Rhythm::Event, selector("*"))));
    world.ok(ann(), put(target("fine", Rhythm::Event, selector("user.image.*"))));
    for name in ["1", "2", "3", "4", "5"] {
        event(&mut world, name);
    }
    for taken in take(&mut world) {
        let of = delivery(&world.kv, &taken.0, taken.1).unwrap().unwrap().endpoint;
        let result =
            if of == "fine" { SendResult::Delivered } else { SendResult::Failed { pause_ms: 0 } };
        report(&mut world, &taken, result);
    }
    event(&mut world, "6");
    let taken = take(&mut world);
    let of = |it: &DeliveryId| delivery(&world.kv, &it.0, it.1).unwrap().unwrap().endpoint;
    assert_eq!(taken.iter().map(of).collect::<Vec<_>>(), ["fine"]);
    // A user fixes the endpoint.
    let mut fixed = endpoint(&world.kv, &"acme".into(), "broken").unwrap().unwrap();
    let before = Some(fixed.last_updated);
    fixed.description = "mended".into();
    world.ok(ann(), command(Change::Put { endpoint: Box::new(fixed), before }));
    world.now = world.now.plus_ms(10_000);
    let [first] = &take(&mut world)[..] else { panic!("one finds out whether it answers") };
    assert!(take(&mut world).is_empty());
    report(&mut world, first, SendResult::Delivered);
    assert_eq!(take(&mut world).len(), 5, "the others waited for that");
}

/// Builds a cluster whose endpoint has been down for a day, with pending messages.
fn broken_for_a_day(messages: usize) -> World {
    let mut world = world();
    world.ok(ann(), put(target("a", Rhythm::Event, selector("user.image.*"))));
    for name in 0..messages {
        event(&mut world, &name.to_string());
    }
    for _ in 0..24 * 60 {
        for taken in take(&mut world) {
            report(&mut world, &taken, SendResult::Failed { pause_ms: 0 });
        }
        world.now = world.now.plus_ms(60_000);
    }
    world
}

#[test]
fn pending_messages_are_sent_soon_after_recovery() {
    let mut world = broken_for_a_day(7);
    let waiting = all(&world).len();
    let attempts: u32 = all(&world).iter().map(|it| it.attempt_count).sum();
    assert!(attempts < 200, "one at a time finds out: {attempts}");
    let since = world.now;
    let first = loop {
        if let Some(first) = take(&mut world).pop() {
            break first;
        }
        world.now = world.now.plus_ms(1_000);
    };
    assert!(world.now.0 - since.0 <= 12 * 60_000);
    report(&mut world, &first, SendResult::Delivered);
    assert_eq!(take(&mut world).len(), waiting - 1);
}

#[test]
fn a_successful_test_ends_the_backoff() {
    let mut world = broken_for_a_day(1);
    for taken in take(&mut world) {
        report(&mut world, &taken, SendResult::Failed { pause_ms: 0 });
    }
    assert!(take(&mut world).is_empty());
    let wake = Change::Wake { account: "acme".into(), id: "a".into() };
    world.ok(ann(), command(wake));
    assert_eq!(take(&mut world).len(), 1);
}

#[test]
fn a_disabled_endpoint_expires_pending_messages_and_gets_no_new_ones() {
    let mut world = world();
    world.ok(ann(), put(target("a", Rhythm::Event, selector("*"))));
    event(&mut world, "x");
    let waiting = all(&world).len();
    let off = command(Change::SetKind { kind: EndpointKind::Slack, is_enabled: false });
    world.ok(user("admin", "admin"), off);
    event(&mut world, "y");
    assert_eq!(all(&world).len(), waiting, "its kind is off");
    assert!(take(&mut world).is_empty());
    assert!(all(&world).iter().all(|it| it.state == DeliveryState::Open), "it may be on again");
    world.now = world.now.plus_ms(3 * 86_400_000);
    assert!(take(&mut world).is_empty());
    assert!(all(&world).iter().all(|it| it.state == DeliveryState::Dead));
    assert_eq!(state(&world.kv, &"acme".into(), "a").unwrap().unwrap().unsent_count, 0);
}

/// The backup predates the sending of the messages. The digest is due tomorrow.
#[test]
fn a_restore_holds_messages_that_may_have_been_sent() {
    let mut world = world();
    world.ok(ann(), put(target("now", Rhythm::Event, selector("user.image.*"))));
    world.ok(ann(), put(target("daily", Rhythm::Day, selector("user.image.*"))));
    event(&mut world, "x");
    event(&mut world, "y");
    let tried = take(&mut world).len();
    let now = world.now.plus_ms(60_000);
    let held = hold(&world.kv, now.0).unwrap();
    assert_eq!(hold(&world.kv, now.0).unwrap(), 0, "once");
    world.now = now;
    assert!(tried > 0 && held >= tried as u64 && take(&mut world).is_empty());
    let (daily, others): (Vec<_>, Vec<_>) =
        all(&world).into_iter().partition(|it| it.endpoint == "daily");
    assert_eq!(daily.iter().map(|it| it.state).collect::<Vec<_>>(), [DeliveryState::Open]);
    assert!(others.iter().all(|it| it.state == DeliveryState::Held), "{others:?}");
    assert_eq!(state(&world.kv, &"acme".into(), "now").unwrap().unwrap().unsent_count, 0);

    event(&mut world, "new");
    let new = take(&mut world);
    assert!(!new.is_empty(), "what happens now is told");
    assert!(new.iter().all(|(_, number)| others.iter().all(|it| it.number != *number)));
    let again = Change::Resend { account: "acme".into(), numbers: vec![others[0].number] };
    assert_eq!(answer(world.ok(ann(), command(again))), Answer::Count(1));
    assert_eq!(take(&mut world), [("acme".into(), others[0].number)]);
    world.now = world.now.plus_ms(2 * 86_400_000);
    assert!(take(&mut world).contains(&("acme".into(), daily[0].number)));
}

#[test]
fn a_backlog_is_spread_and_an_account_has_half_of_the_places() {
    let mut world = world();
    for id in ["a", "b", "c", "d", "e"] {
        world.ok(ann(), put(target(id, Rhythm::Event, selector("user.image.*"))));
    }
    for name in 0..20 {
        event(&mut world, &name.to_string());
    }
    let waiting = all(&world).len();
    assert!(waiting >= 5 * 20);
    assert_eq!(take(&mut world).len(), 32);
    let soon = world.now.plus_ms(1_000);
    let held = all(&world).into_iter().filter(|it| it.state == DeliveryState::Open);
    let (soon, later): (Vec<_>, Vec<_>) = held.partition(|it| it.due_at <= soon);
    assert!(soon.len() <= 5 * 8 && !later.is_empty(), "{} and {}", soon.len(), later.len());
    assert_eq!(soon.len() + later.len(), waiting - 32);
}

#[test]
fn endpoints_are_changed_by_one_at_a_time_and_only_for_their_account() {
    let mut world = world();
    let first = target("a", Rhythm::Cause, selector("*"));
    let Answer::Endpoint(stored) = answer(world.ok(ann(), put(first.clone()))) else { panic!() };
    assert_eq!(world.code(ann(), put(first.clone())), RejectionCode::EndpointChanged);
    let change = |before| command(Change::Put { endpoint: Box::new(first.clone()), before });
    world.ok(ann(), change(Some(stored.last_updated)));
    assert_eq!(
        world.code(ann(), change(Some(stored.last_updated))),
        RejectionCode::EndpointChanged
    );
    let global = Selector { is_global: true, ..selector("*") };
    let of_all = put(target("b", Rhythm::Cause, global));
    assert_eq!(world.code(ann(), of_all), RejectionCode::Forbidden);
    let delete = || command(Change::Delete { account: "acme".into(), id: "a".into() });
    event(&mut world, "x");
    world.ok(ann(), delete());
    assert_eq!(world.code(ann(), delete()), RejectionCode::EndpointNotFound);
    world.now = world.now.plus_ms(3_600_000);
    assert!(take(&mut world).is_empty() && all(&world).is_empty(), "nobody is there to be told");
}

#[test]
fn expiry_reminders_are_sent_once() {
    let mut world = world();
    world.ok(ann(), put(target("a", Rhythm::Event, selector("user.*.expiring"))));
    let now = ReminderCursor { until: world.now.plus_ms(604_800_000) };
    let (kind, ends_at) = (ExpiryKind::ApiKey, world.now.plus_ms(1_000));
    let endings = vec![Expiry { account: "acme".into(), kind, name: "ci of ann".into(), ends_at }];
    let remind = command(Change::Remind { before: ReminderCursor::default(), now, endings });
    world.ok(node(), remind.clone());
    // The same command from another current or former leader.
    world.ok(node(), remind);
    let reported: Vec<String> =
        all(&world).into_iter().map(|it| it.topics[0].event.clone()).collect();
    assert_eq!(reported, ["user.key.expiring"]);
}

const TEN_YEARS_MS: i64 = 3_650 * 86_400_000;

#[test]
fn a_clock_jump_neither_dead_letters_nor_strands_a_message() {
    let mut world = world();
    world.raise_to(9);
    world.raise_to(10);
    world.ok(ann(), put(target("a", Rhythm::Event, selector("user.image*"))));
    event(&mut world, "one");
    let (start, failed) = (world.now, SendResult::Failed { pause_ms: 1_000 });
    let taken = take(&mut world);
    assert_eq!(report(&mut world, &taken[0], failed).state, DeliveryState::Waiting);

    world.now = start.plus_ms(TEN_YEARS_MS);
    assert_eq!(take(&mut world), taken);
    assert_eq!(report(&mut world, &taken[0], failed).state, DeliveryState::Waiting);

    world.now = start.plus_ms(600_000);
    assert!(take(&mut world).is_empty());
    while world.ok(node(), Command::Prune) != Response::Count(0) {}
    assert_eq!(take(&mut world), taken);
}

#[test]
fn pruning_leaves_a_weekly_digest_at_its_time() {
    let mut world = world();
    world.raise_to(9);
    world.raise_to(10);
    world.ok(ann(), put(target("a", Rhythm::Week, selector("user.image*"))));
    event(&mut world, "one");
    let before = all(&world);
    assert!(before[0].due_at > world.now.plus_ms(86_400_000));
    world.ok(node(), Command::Prune);
    assert_eq!(all(&world), before);
}
