//! The notification endpoints of a team or a saved view.

use crate::Session;
use crate::commands::finding::filters::not_blank;
use clap::Args;
use serde::Serialize;

#[derive(Debug, Args)]
pub(crate) struct Recipients {
    /// Send new findings to this notification endpoint (repeatable); replaces the current endpoints
    #[arg(long, value_name = "ENDPOINT", value_parser = not_blank)]
    notify: Vec<String>,
    /// Remove all notification endpoints
    #[arg(long, conflicts_with = "notify")]
    no_notify: bool,
}

impl Recipients {
    /// Returns the new endpoints, or `current` if neither flag was passed.
    pub(crate) fn or(self, current: Vec<String>) -> Vec<String> {
        if self.notify.is_empty() && !self.no_notify { current } else { self.notify }
    }
}

#[derive(Serialize)]
pub(crate) struct WithNames<T> {
    #[serde(flatten)]
    pub(crate) item: T,
    pub(crate) endpoint_names: Vec<String>,
}

/// Looks up the names of each item's endpoints. A user who may not list endpoints gets their IDs.
pub(crate) async fn with_names<T>(
    session: &Session,
    items: Vec<T>,
    ids: fn(&T) -> &[String],
) -> Vec<WithNames<T>> {
    let known = match items.iter().all(|item| ids(item).is_empty()) {
        true => Vec::new(),
        false => super::endpoints(session).await.unwrap_or_default(),
    };
    let name = |id: &String| {
        let name = known.iter().find(|endpoint| endpoint.id == *id).map(super::name);
        name.filter(|name| !name.is_empty()).unwrap_or(id).to_owned()
    };
    let named = |item| WithNames { endpoint_names: ids(&item).iter().map(name).collect(), item };
    items.into_iter().map(named).collect()
}
