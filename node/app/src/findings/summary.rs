//! Counts of an account's images and findings.

pub(crate) mod kedge;

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_model::day::Day;
use kedge_model::permission::Permission;

pub(crate) use kedge_actors::estate::{Summary as Counts, Tally};

const DAY_MS: i64 = 86_400_000;

/// Images by state and verdict, findings by severity.
///
/// # Errors
/// 403, or when the data cannot be read.
pub(crate) async fn summary(cx: &Context, caller: &Identity) -> Result<Counts, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    Ok(cx.system().estate().summary(&caller.account).await?)
}

/// The counts of the days before, the last one first.
///
/// # Errors
/// 403.
pub(crate) fn days(cx: &Context, caller: &Identity) -> Result<Vec<Day>, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let mut days = cx.handle().read(|view| kedge_state::day::list(view, &caller.account))?;
    // Later days were recorded by a clock that was ahead.
    days.retain(|day| i64::from(day.day) <= cx.now().0 / DAY_MS);
    Ok(days)
}
