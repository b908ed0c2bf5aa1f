//! Results that span many images: `reports` covers an account, and `applications` covers one
//! version of a product. `weekly` summarizes an account on one page.

mod applications;
mod reports;
mod weekly;

use crate::Context;
use crate::handler::Handler;

#[derive(Default)]
pub(crate) struct State {
    active_runs: reports::ActiveRuns,
    fix_times: weekly::FixTimeCache,
}

pub(crate) fn start(cx: &Context) {
    reports::start(cx);
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        applications::anchore::handlers().into_vec(),
        applications::kedge::handlers().into_vec(),
        reports::anchore::handlers().into_vec(),
        reports::kedge::handlers().into_vec(),
        weekly::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
