//! Alerts cover the images in use, and messages follow their series. The tests act as the leader.

use crate::alerts::{add_tag, alerts, update};
use crate::decisions::put_team;
use crate::incidents::{deliver_one, has_detail, has_rows, send, verdict, world};
use crate::notifications::{all, command, fact, put, selector, target};
use crate::world::{World, node, user};
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::{DAY_MS, MINUTE_MS};
use kedge_model::alert::{
    Alert, CLOSED_EVENT, Change, Edit, JoinSeries, OPENED_EVENT, PendingAlert, SeriesId, UnusedTag,
};
use kedge_model::command::{ChangedVulnerabilities, Command, ImageChange, RecordChanges};
use kedge_model::evaluation::{Action, Evaluation};
use kedge_model::job::{Job, JobKind};
use kedge_model::limits::{GATHER_MS, GATHER_MS_MAX};
use kedge_model::notification::{
    self, Delivery, Endpoint, ImageImpact, Preset, RELEASE_DETAIL, Rhythm, SendResult, Target,
    Topic,
};
use kedge_model::tokens::AccountName;
use kedge_model::triage::{self, NEW_FINDINGS_EVENT, Notice};
use kedge_model::usage::{self, UseMark, UseReason};
use kedge_model::waiver::{self, Cause, FactChange, WaiverId};
use kedge_state::alert::series;
use kedge_state::evaluation;

fn acme() -> AccountName {
    "acme".into()
}

fn full_tag(name: &str) -> String {
    format!("h.io/team/app:{name}")
}

fn join(world: &mut World, alert: &Alert, series: u64, has_new_cause: bool) {
    let join = Box::new(JoinSeries {
        alert: alert.number,
        image: alert.digest,
        series: SeriesId { repository: "h.io/team/app".into(), number: series },
        tags: vec!["a".into()],
        causes: vec![7],
        has_new_cause,
    });
    world.ok(node(), Change::JoinSeries { account: acme(), join }.into());
}

/// Has all pending alerts join one series, or leave theirs.
fn announce(world: &mut World, series: u64, has_new_cause: bool) {
    let mut alerts = Vec::new();
    for PendingAlert { alert, .. } in series::all_pending(&world.kv, &acme()).unwrap() {
        join(world, &alert, series, has_new_cause);
        alerts.extend(alert.closed.is_some().then_some(alert.number));
    }
    world.ok(node(), Change::LeaveSeries { account: acme(), alerts }.into());
}

fn set_unused(world: &mut World, name: &str) {
    let tags = vec![UnusedTag { image: Digest::of(name.as_bytes()), tag: full_tag(name) }];
    world.ok(node(), Change::SetUnusedTags { account: acme(), tags, is_unused: true }.into());
}

/// Writes a row of each kind.
pub(crate) fn fill(world: &mut World) {
    for name in ["joined", "pending"] {
        announce(world, 1, false);
        add_tag(world, name, name);
        verdict(world, name, Action::Stop);
    }
    set_unused(world, "former");
}

fn start_use(world: &mut World, name: &str) {
    let marks = vec![UseMark { asset: Digest::of(name.as_bytes()), reason: UseReason::Running }];
    world.ok(node(), usage::Change::Mark { account: acme(), marks }.into());

    let tags = vec![(full_tag(name), "default".to_owned())];
    world.ok(node(), Change::Settle { account: acme(), tags, images: Vec::new() }.into());
}

/// Moves a tag to an image that passes.
fn push_fix(world: &mut World, name: &str) {
    let image = Digest::of(name.as_bytes());
    let before = evaluation::latest(&world.kv, &acme(), &image, &full_tag(name), "default");

    add_tag(world, "fixed", name);
    let fixed =
        Evaluation { digest: Digest::of(b"fixed"), action: Action::Go, ..before.unwrap().unwrap() };
    world.ok(node(), Command::RecordEvaluation(Box::new(fixed)));
}

fn add_chat(world: &mut World, id: &str, events: &str) {
    world.ok(user("ann", "acme"), put(target(id, Rhythm::Event, selector(events))));
}

/// Returns the event types of an endpoint's messages, oldest first.
fn messages(world: &World, endpoint: &str) -> Vec<String> {
    let deliveries = all(world).into_iter().rev().filter(|it| it.endpoint == endpoint);
    deliveries.map(|delivery| delivery.topics[0].event.clone()).collect()
}

#[test]
fn an_alert_is_open_while_an_earlier_image_is_in_use_under_its_tag() {
    let mut world = world(23, Rhythm::Event, "user.alert.*");
    verdict(&mut world, "a", Action::Stop);
    let open = alerts(&world, false);
    start_use(&mut world, "a");
    push_fix(&mut world, "a");
    assert_eq!(alerts(&world, false), open);

    let assets = vec![Digest::of(b"a")];
    world.ok(node(), usage::Change::Unmark { account: acme(), assets }.into());
    assert_eq!(alerts(&world, false), []);

    start_use(&mut world, "a");
    assert_eq!(alerts(&world, false)[0].digest, Digest::of(b"a"));

    set_unused(&mut world, "a");
    assert_eq!(alerts(&world, false), []);
}

#[test]
fn people_get_the_start_and_end_of_a_series_and_webhooks_every_alert() {
    let mut world = world(23, Rhythm::Event, "user.alert.*");
    add_chat(&mut world, "chat", "user.alert.*");
    let plain = Target::Webhook { url: String::new(), user: String::new(), preset: Preset::Plain };
    let hook =
        Endpoint { target: plain, ..target("hook", Rhythm::Event, selector("user.alert.*")) };
    world.ok(user("ann", "acme"), put(hook));

    for (name, action) in [("a", Action::Stop), ("b", Action::Stop), ("a", Action::Go)] {
        verdict(&mut world, name, action);
        announce(&mut world, 1, false);
        send(&mut world, SendResult::Delivered);
    }
    assert_eq!(messages(&world, "pager"), [OPENED_EVENT]);

    verdict(&mut world, "b", Action::Go);
    announce(&mut world, 1, false);
    assert_eq!(messages(&world, "pager"), [OPENED_EVENT, CLOSED_EVENT]);
    assert_eq!(messages(&world, "chat"), [OPENED_EVENT, CLOSED_EVENT]);
    assert_eq!(messages(&world, "hook").len(), 4);
    assert!(!has_rows(&world));
    assert_eq!(series::of_repository(&world.kv, &acme(), "h.io/team/app").unwrap(), []);
}

#[test]
fn only_a_new_cause_ends_the_snooze_and_sends_a_message() {
    for has_new_cause in [false, true] {
        let mut world = world(23, Rhythm::Event, "user.alert.*");
        verdict(&mut world, "a", Action::Stop);
        announce(&mut world, 1, false);
        let id = alerts(&world, false)[0].id();
        let until = world.now.plus_ms(DAY_MS);
        update(&mut world, &id, vec![Edit::Assign("bo".into()), Edit::Snooze(Some(until))])
            .unwrap();

        verdict(&mut world, "a", Action::Go);
        verdict(&mut world, "b", Action::Stop);
        announce(&mut world, 1, has_new_cause);

        let alert = alerts(&world, false).remove(0);
        assert_eq!(alert.assignee, "bo");
        assert_eq!(alert.snoozed_until, (!has_new_cause).then_some(until));
        assert_eq!(all(&world).len(), 1 + usize::from(has_new_cause));
    }
}

#[test]
fn an_endpoint_that_was_added_later_gets_the_next_build() {
    let mut world = world(23, Rhythm::Event, "user.alert.*");
    for name in ["a", "b"] {
        add_chat(&mut world, name, "user.alert.*");
        verdict(&mut world, name, Action::Stop);
        announce(&mut world, 1, false);
    }
    assert_eq!(messages(&world, "a"), [OPENED_EVENT]);
    assert_eq!(messages(&world, "b"), [OPENED_EVENT]);
}

#[test]
fn an_issue_from_before_the_upgrade_continues_with_later_builds() {
    let mut world = world(22, Rhythm::Cause, "user.alert.*");
    verdict(&mut world, "a", Action::Stop);
    verdict(&mut world, "b", Action::Stop);
    let opening = deliver_one(&mut world);

    world.raise_to(23);
    add_tag(&mut world, "c", "c");
    for (name, action) in [("c", Action::Stop), ("a", Action::Go), ("b", Action::Go)] {
        verdict(&mut world, name, action);
        announce(&mut world, 1, false);
    }
    assert_eq!(all(&world).len(), 1);

    verdict(&mut world, "c", Action::Go);
    announce(&mut world, 1, false);
    assert!(has_detail(&deliver_one(&mut world), "closes", &opening.key()));
}

#[test]
fn an_upgrade_reopens_alerts_and_findings_with_one_message() {
    let mut world = world(22, Rhythm::Event, "user.alert.*");
    for name in ["a", "b"] {
        verdict(&mut world, name, Action::Stop);
        push_fix(&mut world, name);
    }
    assert_eq!(alerts(&world, false), []);
    world.now = world.now.plus_ms(DAY_MS);
    world.raise_to(23);

    for (series, name) in [(1, "a"), (2, "b")] {
        start_use(&mut world, name);
        announce(&mut world, series, false);
        world.now = world.now.plus_ms(MINUTE_MS);
    }
    let topic = Topic { event: NEW_FINDINGS_EVENT.into(), ..all(&world)[0].topics[0].clone() };
    let notice = Box::new(Notice { endpoints: vec!["pager".into()], topic });
    let notice = Command::from(triage::Change::Send { account: acme(), notice });
    world.ok(node(), notice.clone());

    let message = deliver_one(&mut world);
    assert_eq!(message.topics.len(), 2);
    assert_eq!(message.topics[0].count, 2);

    world.ok(node(), notice);
    assert_eq!(all(&world)[0].due_at, all(&world)[0].created_at, "later messages do not wait");
}

#[test]
fn a_review_is_not_sent_again_to_the_endpoint_of_its_team() {
    let mut world = world(23, Rhythm::Event, waiver::REVIEW_EVENT);
    add_chat(&mut world, "chat", waiver::REVIEW_EVENT);
    world.ok(user("ann", "acme"), put_team("blue", vec!["chat".into()]));

    let review = waiver::Change::RequestReview {
        account: acme(),
        waiver: WaiverId::Decision(1),
        changes: vec![FactChange { cause: Cause::Exploited, vulnerability: "CVE-2030-1".into() }],
        teams: vec!["blue".into()],
    };
    world.ok(node(), review.into());
    assert_eq!(messages(&world, "chat").len(), 0);
    assert_eq!(messages(&world, "pager").len(), 1);
}

/// Returns a cluster with a chat endpoint and a plain webhook, which group their messages by cause.
fn chat_and_hook(level: u32) -> World {
    templated_chat_and_hook(level, "")
}

fn templated_chat_and_hook(level: u32, template: &str) -> World {
    let mut world = world(level, Rhythm::Cause, "none");
    let plain = Target::Webhook { url: String::new(), user: String::new(), preset: Preset::Plain };
    let hook = Endpoint { target: plain, ..target("hook", Rhythm::Cause, selector("user.*")) };
    let mut chat = target("chat", Rhythm::Cause, selector("user.*"));
    chat.body_template = template.into();

    for mut endpoint in [hook, chat] {
        endpoint.selectors = vec![selector("user.alert.*"), selector("user.checks.*")];
        world.ok(user("ann", "acme"), put(endpoint));
    }
    world
}

fn chat_messages(world: &World) -> Vec<Delivery> {
    all(world).into_iter().filter(|it| it.endpoint == "chat").collect()
}

fn start_refresh(world: &mut World) -> Job {
    crate::feeds::sync(world, Some("new data"), Vec::new());
    world.lease_next(JobKind::Refresh, 1).unwrap()
}

/// Reports a new vulnerability in an image, or else the end of the refresh.
fn continue_refresh(world: &mut World, job: &Job, image: Option<&str>) {
    let digest = image.map(|name| Digest::of(name.as_bytes()));
    let change = digest.map(|digest| ImageChange {
        account: acme(),
        digest,
        added: ChangedVulnerabilities { count: 1, ids: vec!["CVE-2031-1".into()] },
        updated: ChangedVulnerabilities::default(),
        removed: ChangedVulnerabilities::default(),
    });
    let changes = Box::new(RecordChanges {
        job: job.id,
        epoch: job.epoch,
        changes: change.into_iter().collect(),
        done: digest.map(|digest| (acme(), digest)),
    });

    let facts = vec![fact("CVE-2031-1", SeverityRank::Critical, false)];
    let news = vec![ImageImpact { is_running: false, facts }];
    world.ok(node(), command(notification::Change::Refreshed { changes, news }));
}

fn block(world: &mut World, name: &str) {
    verdict(world, name, Action::Stop);
    announce(world, 1, false);
}

/// Sends a team's new findings in a release to the chat endpoint.
fn notify_team(world: &mut World, team: &str, release: &str) {
    let topic = Topic {
        event: NEW_FINDINGS_EVENT.into(),
        message: team.into(),
        details: vec![(RELEASE_DETAIL.into(), release.into())],
        ..all(world)[0].topics[0].clone()
    };
    let notice = Box::new(Notice { endpoints: vec!["chat".into()], topic });
    world.ok(node(), triage::Change::Send { account: acme(), notice }.into());
}

#[test]
fn a_feed_update_that_blocks_an_image_is_one_chat_message_in_any_order() {
    for (level, message_count) in [(23, 4), (24, 1)] {
        for alert_step in 0..3 {
            let mut world = chat_and_hook(level);
            let job = start_refresh(&mut world);
            for step in 0..3 {
                if step == alert_step {
                    block(&mut world, "a");
                }
                if step < 2 {
                    continue_refresh(&mut world, &job, (step == 0).then_some("a"));
                }
            }
            notify_team(&mut world, "shop", "shop@1");

            let chat = chat_messages(&world);
            assert_eq!(chat.len(), message_count, "version {level}, step {alert_step}");
            assert_eq!(chat.iter().map(|message| message.topics.len()).sum::<usize>(), 4);
            assert!(chat.iter().all(|message| message.due_at <= world.now.plus_ms(GATHER_MS)));
            assert_eq!(messages(&world, "hook").len(), 3);
        }
    }
}

const TEMPLATE: &str = "{{ topics[0].title }}";

#[test]
fn a_custom_template_gets_one_message_for_each_topic_of_a_change() {
    for (level, message_count) in [(24, 1), (25, 4)] {
        let mut world = templated_chat_and_hook(level, TEMPLATE);

        let job = start_refresh(&mut world);
        continue_refresh(&mut world, &job, Some("a"));
        block(&mut world, "a");
        continue_refresh(&mut world, &job, None);
        notify_team(&mut world, "shop", "shop@1");

        assert_eq!(chat_messages(&world).len(), message_count, "version {level}");
    }
}

#[test]
fn a_custom_template_gets_one_topic_in_each_message_after_an_upgrade() {
    let mut world = templated_chat_and_hook(22, TEMPLATE);
    world.now = world.now.plus_ms(DAY_MS);
    for level in 23..=25 {
        world.raise_to(level);
    }

    block(&mut world, "a");
    notify_team(&mut world, "shop", "shop@1");
    notify_team(&mut world, "data", "data@1");

    let chat = chat_messages(&world);
    let topic_counts: Vec<_> = chat.iter().map(|message| message.topics.len()).collect();
    assert_eq!(topic_counts, [1; 4]);
}

#[test]
fn an_alert_does_not_wait_for_a_slow_refresh() {
    let mut world = chat_and_hook(24);
    let job = start_refresh(&mut world);
    continue_refresh(&mut world, &job, Some("a"));
    assert!(chat_messages(&world)[0].due_at > world.now.plus_ms(GATHER_MS_MAX));

    block(&mut world, "a");
    assert!(chat_messages(&world)[0].due_at <= world.now.plus_ms(GATHER_MS_MAX));
}

#[test]
fn a_change_has_the_findings_of_one_team_with_all_their_releases() {
    let mut world = chat_and_hook(24);
    block(&mut world, "a");
    for (team, release) in [("shop", "shop@2"), ("shop", "shop@1"), ("data", "data@1")] {
        notify_team(&mut world, team, release);
    }

    let releases = |message: &Delivery| -> Vec<String> {
        let details = &message.topics.last().unwrap().details;
        details.iter().map(|(_, release)| release.clone()).collect()
    };
    let releases: Vec<_> = chat_messages(&world).iter().map(releases).collect();
    assert_eq!(releases, [vec!["data@1"], vec!["shop@1", "shop@2"]]);
}

#[test]
fn only_people_get_the_new_findings_of_an_untagged_image_in_use() {
    for (level, is_in_use, message_count) in [(23, true, 0), (24, false, 0), (24, true, 1)] {
        let mut world = chat_and_hook(level);
        if is_in_use {
            start_use(&mut world, "a");
        }
        push_fix(&mut world, "a");

        let job = start_refresh(&mut world);
        continue_refresh(&mut world, &job, Some("a"));
        assert_eq!(messages(&world, "chat").len(), message_count, "version {level}");
        assert_eq!(messages(&world, "hook").len(), 0);
    }
}
