use super::*;
use futures::FutureExt as _;
use futures::future::LocalBoxFuture;
use std::future::{pending, ready};

type Pull<'a> = LocalBoxFuture<'a, Result<(), JobError>>;

fn origin(host: &str) -> Origin {
    ("admin".into(), host.to_owned())
}

/// Returns a pull that never ends.
fn hang<'a>(stalls: &'a Stalls, host: &'a str, are_others_waiting: bool) -> Pull<'a> {
    let others = move || ready(are_others_waiting);
    Box::pin(
        async move { stalls.run(&origin(host), &Activity::default(), others, pending()).await },
    )
}

/// Runs a pull that ends at once.
async fn finish(stalls: &Stalls, host: &str, result: Result<(), Fault>) -> Result<(), JobError> {
    stalls.run(&origin(host), &Activity::default(), || ready(true), ready(result)).await
}

async fn fail(stalls: &Stalls, host: &str, code: &str) {
    let result = finish(stalls, host, Err(Fault::transient(code, 502, "no"))).await;
    assert_eq!(result.unwrap_err().code, code);
}

/// Returns true if the pull is postponed within twice the timeout.
async fn is_postponed(pull: &mut Pull<'_>) -> bool {
    tokio::time::timeout(STALL_TIMEOUT * 2, pull).await.is_ok()
}

#[tokio::test(start_paused = true)]
async fn the_first_stalled_pull_is_exempt_until_it_continues() {
    let stalls = Stalls::default();
    let origin = origin("slow");
    let activity = Activity::default();
    let mut pull: Pull<'_> = Box::pin(stalls.run(&origin, &activity, || ready(true), pending()));

    // The registry does not confirm access to a cached layer.
    activity.record(&Progress::Resolved { layers: 1, bytes: 9 });
    assert!(!is_postponed(&mut pull).await);
    assert_eq!(stalls.exempt_count(), 1);

    // The pull now waits for memory.
    activity.record(&Progress::LookedUp);
    assert!(!is_postponed(&mut pull).await);
    assert_eq!(stalls.exempt_count(), 0);

    activity.record(&Progress::LayerStarted { index: 0, bytes: 9 });
    assert!(!is_postponed(&mut pull).await);
    assert_eq!(stalls.exempt_count(), 1);

    drop(pull);
    assert_eq!(stalls.exempt_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn further_pulls_give_way_only_to_other_registries() {
    let stalls = Stalls::default();
    let mut first = hang(&stalls, "slow", true);
    assert!(!is_postponed(&mut first).await);

    assert!(!is_postponed(&mut hang(&stalls, "slow", false)).await);
    let error = hang(&stalls, "slow", true).now_or_never().unwrap().unwrap_err();
    assert_eq!(error.wait, Some(STALL_PAUSE));

    assert!(hang(&stalls, "slow", false).now_or_never().is_some(), "the registry is paused");
    assert!(hang(&stalls, "healthy", true).now_or_never().is_none());

    drop(first);
    assert!(hang(&stalls, "slow", true).now_or_never().is_none(), "one pull always runs");
}

#[tokio::test(start_paused = true)]
async fn stalls_count_even_if_they_do_not_overlap_and_the_pulls_succeed() {
    let stalls = Stalls::default();
    for _ in 0..BAD_PULLS_MAX {
        let slow = tokio::time::sleep(STALL_TIMEOUT * 2).map(Ok);
        stalls.run(&origin("slow"), &Activity::default(), || ready(true), slow).await.unwrap();
    }

    let mut first = hang(&stalls, "slow", true);
    assert!(first.as_mut().now_or_never().is_none());
    assert_eq!(stalls.exempt_count(), 1);
    assert!(hang(&stalls, "slow", true).now_or_never().is_some());
}

#[tokio::test(start_paused = true)]
async fn a_registry_is_failing_after_repeated_outages_until_a_pull_succeeds() {
    let stalls = Stalls::default();
    let is_failing = || stalls.is_failing(&origin("down"));

    fail(&stalls, "down", "registry_unavailable").await;
    fail(&stalls, "down", "disk_full").await;
    assert!(!is_failing());

    fail(&stalls, "down", "registry_unreachable").await;
    assert!(is_failing());

    finish(&stalls, "down", Ok(())).await.unwrap();
    assert!(!is_failing());
}

#[tokio::test(start_paused = true)]
async fn old_outages_are_forgotten() {
    let stalls = Stalls::default();
    for _ in 0..BAD_PULLS_MAX {
        fail(&stalls, "down", "registry_timeout").await;
    }
    assert!(stalls.is_failing(&origin("down")));

    tokio::time::advance(BAD_PULL_MEMORY).await;
    assert!(!stalls.is_failing(&origin("down")));
}
