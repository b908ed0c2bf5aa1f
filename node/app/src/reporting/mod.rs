//! Reports and applications.

mod applications;
mod reports;

use crate::Context;
use crate::handler::Handler;

#[derive(Default)]
pub(crate) struct State {
    report_runs: reports::Runs,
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
