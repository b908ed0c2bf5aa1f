//! Events, notifications and the live event stream.
//!
//! `events` serves an account's stored events, and `event_types` lists their types. `notifications`
//! configures the endpoints that receive these events. `stream` is independent of stored events: it
//! pushes state changes to connected clients.

mod event_types;
mod events;
pub(crate) mod notifications;
mod stream;

use crate::Context;
use crate::handler::Handler;

#[derive(Default)]
pub(crate) struct State {
    journal: stream::Journal,
}

impl State {
    /// Makes every open event stream check whether it may continue.
    pub(crate) fn wake_streams(&self) {
        self.journal.wake();
    }
}

pub(crate) fn start(cx: &Context) {
    stream::start(cx);
}

pub(crate) fn handlers() -> Vec<Handler> {
    let modules = [
        events::handlers().into_vec(),
        notifications::anchore::handlers().into_vec(),
        notifications::kedge::handlers().into_vec(),
        stream::handlers().into_vec(),
    ];
    modules.into_iter().flatten().collect()
}
