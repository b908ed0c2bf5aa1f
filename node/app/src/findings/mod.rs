//! Vulnerabilities, policies, evaluations, exceptions and alerts.
//!
//! `vulnerabilities` reports the findings of one image, and `list`, `search` and `summary` cover a
//! whole account.
//! `corrections` change packages before matching, and `annotations`, `exceptions` and
//! `vex` can suppress the resulting findings. `checks` evaluates images against `policies`, and
//! `fix_plan` lists the changes that make an asset pass. `fixes` puts them in messages.
//! `decisions`, `teams` and `triage` act on the list, `notices` sends messages about it, and `upkeep`
//! is their background task. `tickets` follow their findings, and `waivers` lists all that hide one.
//! `signatures` has the signers that policies trust.
//! `alerts` and `actions` track the response to a `stop` verdict.

mod actions;
pub(crate) mod alerts;
mod annotations;
pub(crate) mod checks;
mod corrections;
mod decisions;
mod exceptions;
pub(crate) mod exposure;
pub(crate) mod fix_plan;
mod fixes;
pub(crate) mod list;
mod notices;
pub(crate) mod policies;
pub(crate) mod search;
pub(crate) mod signatures;
pub(crate) mod summary;
pub(crate) mod teams;
mod tickets;
mod triage;
mod upkeep;
pub(crate) mod vex;
pub(crate) mod vulnerabilities;
pub(crate) mod waivers;

use crate::Context;
use crate::handler::Handler;

#[derive(Default)]
pub(crate) struct State {
    upkeep: upkeep::State,
    weeks: summary::Weeks,
}

pub(crate) fn start(cx: &Context) {
    fixes::start(cx);
    policies::default::start(cx);
    upkeep::start(cx);
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        actions::handlers().into_vec(),
        alerts::anchore::handlers().into_vec(),
        alerts::kedge::handlers().into_vec(),
        annotations::handlers().into_vec(),
        checks::anchore::handlers().into_vec(),
        corrections::handlers().into_vec(),
        decisions::handlers().into_vec(),
        exceptions::handlers().into_vec(),
        fix_plan::handlers().into_vec(),
        list::handlers().into_vec(),
        policies::anchore::handlers().into_vec(),
        policies::kedge::handlers().into_vec(),
        search::anchore::handlers().into_vec(),
        search::kedge::handlers().into_vec(),
        signatures::handlers().into_vec(),
        summary::handlers().into_vec(),
        teams::handlers().into_vec(),
        triage::handlers().into_vec(),
        vex::handlers().into_vec(),
        vulnerabilities::anchore::handlers().into_vec(),
        vulnerabilities::kedge::handlers().into_vec(),
        waivers::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
