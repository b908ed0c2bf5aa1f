//! Vulnerabilities, policies, evaluations, exceptions and alerts.

mod actions;
pub(crate) mod alerts;
mod annotations;
pub(crate) mod checks;
mod corrections;
mod exceptions;
pub(crate) mod policies;
pub(crate) mod search;
mod summary;
pub(crate) mod vex;
pub(crate) mod vulnerabilities;

use crate::handler::Handler;

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        actions::anchore::handlers().into_vec(),
        alerts::anchore::handlers().into_vec(),
        alerts::kedge::handlers().into_vec(),
        annotations::anchore::handlers().into_vec(),
        checks::anchore::handlers().into_vec(),
        corrections::anchore::handlers().into_vec(),
        exceptions::kedge::handlers().into_vec(),
        policies::anchore::handlers().into_vec(),
        policies::kedge::handlers().into_vec(),
        search::anchore::handlers().into_vec(),
        search::kedge::handlers().into_vec(),
        summary::kedge::handlers().into_vec(),
        vex::kedge::handlers().into_vec(),
        vulnerabilities::anchore::handlers().into_vec(),
        vulnerabilities::kedge::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
