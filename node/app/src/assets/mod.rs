//! Images and sources: registries, analysis, imports, SBOMs and archives.

mod archives;
pub(crate) mod builds;
mod changes;
pub(crate) mod content;
pub(crate) mod images;
mod imports;
mod lifecycle;
pub(crate) mod list;
mod packages;
pub(crate) mod passing;
mod pushes;
pub(crate) mod registries;
mod relationships;
mod repositories;
mod retention;
pub(crate) mod sboms;
pub(crate) mod sources;
mod stigs;
mod subscriptions;
pub(crate) mod window;

use crate::handler::Handler;

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        archives::anchore::handlers().into_vec(),
        archives::kedge::handlers().into_vec(),
        builds::handlers().into_vec(),
        changes::handlers().into_vec(),
        content::anchore::handlers().into_vec(),
        content::artifacts::handlers().into_vec(),
        content::kedge::handlers().into_vec(),
        images::anchore::handlers().into_vec(),
        images::kedge::handlers().into_vec(),
        images::summaries::handlers().into_vec(),
        imports::anchore::handlers().into_vec(),
        imports::kedge::handlers().into_vec(),
        imports::scans::handlers().into_vec(),
        lifecycle::handlers().into_vec(),
        list::handlers().into_vec(),
        packages::handlers().into_vec(),
        registries::anchore::handlers().into_vec(),
        registries::kedge::handlers().into_vec(),
        relationships::handlers().into_vec(),
        repositories::handlers().into_vec(),
        retention::handlers().into_vec(),
        sources::anchore::handlers().into_vec(),
        sources::kedge::handlers().into_vec(),
        stigs::handlers().into_vec(),
        subscriptions::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}

#[derive(Default)]
pub(crate) struct State {
    previews: builds::Previews,
}
