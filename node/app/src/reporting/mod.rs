//! Results that span many images: `reports` covers an account, and `applications` covers one
//! version of a product.

mod applications;
mod reports;

use crate::Context;
use crate::handler::Handler;

#[derive(Default)]
pub(crate) struct State {
    active_runs: reports::ActiveRuns,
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
    ];
    modules.into_iter().flatten().collect()
}
