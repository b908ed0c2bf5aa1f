//! The server's features: one handler for each operation of `kedge-api`, grouped by *area*.
//!
//! A handler is a function that takes the [`Context`], the authenticated caller and an operation. It
//! validates the input, reads the state or proposes a command, and returns the operation's response:
//!
//! ```text
//! async fn get_alert(cx: &Context, caller: &Identity, GetAlert { id }: GetAlert)
//!     -> Result<Alert, AppError>
//! ```
//!
//! An area is a directory with one module per feature. If several APIs share a feature, the module
//! contains the shared code, and its submodules `anchore` and `kedge` contain the handlers. An area's
//! modules and in-memory state are private, unless another area or the node needs them.
//!
//! Handlers read this node's state, which may lag behind the leader's. For a linearizable read, the
//! server calls [`Context::confirm`] before the handler.
//!
//! This crate must not depend on a web framework. `kedge-rest` routes, limits and authenticates requests.

// A handler that ignores a parameter of its operation must not compile.
#![deny(unused_variables)]

pub mod limits;
pub mod options;

mod context;
pub mod error;
pub mod handler;
pub mod identity;

mod callers;
mod cursor;
mod propose;
pub mod repeat;
mod reuse;
mod tasks;
mod text;
pub mod upload;

pub mod access;
mod activity;
mod assets;
mod findings;
mod reporting;
pub mod runtime;
pub mod system;

pub use context::Context;
pub use kedge_model::cluster::LEVEL as CLUSTER_VERSION;

use crate::error::AppError;
use crate::handler::Handler;
use crate::options::Options;
use kedge_actors::system::System;

/// Creates the context and adds the areas' background tasks to the supervision tree. Must be called
/// inside a Tokio runtime.
///
/// # Errors
/// Fails if an option is invalid or the operating system provides no random bytes.
pub fn start(system: System, options: Options) -> Result<Context, AppError> {
    let cx = Context::new(system, options)?;
    upload::delete_stale_uploads(&cx);
    system::start(&cx);
    reporting::start(&cx);
    activity::start(&cx);
    access::start(&cx);
    runtime::start(&cx);
    findings::start(&cx);
    Ok(cx)
}

/// Writes the queued audit records and admission decisions. Call this after the last request.
pub async fn flush(cx: &Context) {
    let queues = async {
        let audit = access::flush(cx).await;
        audit.and(runtime::flush(cx).await)
    };
    match tokio::time::timeout(limits::FINAL_FLUSH_TIMEOUT, queues).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "failed to write queued records before stopping"),
        Err(_) => tracing::warn!("timed out writing queued records before stopping"),
    }
}

/// Returns the handler of every operation.
pub fn handlers() -> impl Iterator<Item = Handler> {
    let areas = [
        access::handlers,
        activity::handlers,
        assets::handlers,
        findings::handlers,
        reporting::handlers,
        runtime::handlers,
        system::handlers,
    ];
    areas.into_iter().flat_map(|area| area())
}

/// Runs CPU-intensive work on a blocking thread.
async fn blocking<R: Send + 'static>(
    work: impl FnOnce() -> R + Send + 'static,
) -> Result<R, AppError> {
    let result = kedge_task::spawn_blocking(work).await;
    result.map_err(|error| AppError::internal(format!("blocking task failed: {error}")))
}

#[cfg(test)]
mod tests {
    /// The compiler checks the operations within a module. This test finds a module that no area lists.
    #[test]
    fn every_operation_has_one_handler() {
        let mut handled: Vec<_> = super::handlers().map(|it| it.route.operation_id).collect();
        let mut declared: Vec<_> = kedge_api::routes::all().map(|it| it.operation_id).collect();
        handled.sort_unstable();
        declared.sort_unstable();
        assert_eq!(handled, declared);
    }
}
