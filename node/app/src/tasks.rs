//! Adapts the areas' background work to the node's supervision tree.
//!
//! A task holds the context only while it runs, so the tree does not keep the node alive.

use crate::Context;
use crate::error::AppError;
use futures::future::BoxFuture;
use kedge_actors::accounts;
use kedge_actors::limits::ACCOUNTS_AT_A_TIME;
use kedge_actors::runtime::fault::Fault;
use kedge_actors::runtime::periodic::Work;
use kedge_model::tokens::AccountName;

type Run<'a> = BoxFuture<'a, Result<(), AppError>>;

/// Returns work without subjects or state.
pub(crate) fn single(cx: &Context, run: for<'a> fn(&'a Context) -> Run<'a>) -> Work {
    Work::single(&(cx.downgrade(), run), |(weak, run)| {
        Box::pin(async move {
            let Some(cx) = weak.upgrade() else { return Ok(0) };
            outcome(run(&cx).await)
        })
    })
}

/// Returns work with one worker for each enabled account, which owns a state of type `S`.
pub(crate) fn per_account<S: Default + Send + 'static>(
    cx: &Context,
    run: for<'a> fn(&'a Context, &'a AccountName, &'a mut S) -> Run<'a>,
) -> Work {
    Work::per_subject(
        &(cx.downgrade(), run),
        ACCOUNTS_AT_A_TIME,
        |(weak, _)| weak.upgrade().map_or(Ok(Vec::new()), |cx| accounts::enabled(cx.handle())),
        |(weak, run), account, state| {
            Box::pin(async move {
                let Some(cx) = weak.upgrade() else { return Ok(0) };
                outcome(run(&cx, account, state).await)
            })
        },
    )
}

/// Keeps the cause of an internal error, because only operators can read the status of actors.
fn outcome(result: Result<(), AppError>) -> Result<u64, Fault> {
    result.map(|()| 0).map_err(|error| {
        let message = error.internal_cause().map_or_else(|| error.to_string(), str::to_owned);
        Fault::transient(error.code(), error.status(), message)
    })
}
