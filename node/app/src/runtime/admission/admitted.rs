//! Marks the verdicts that admitted a workload, without delaying the response.

use crate::Context;
use crate::error::AppError;
use crate::limits::DECISIONS_WAITING_MAX;
use kedge_model::admission::Change;
use kedge_model::evaluation::Evaluation;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::tokens::Caller;
use kedge_state::evaluation::retention;
use kedge_state::version;
use parking_lot::Mutex;
use std::collections::HashSet;

#[derive(Default)]
pub(super) struct AdmittedQueue(Mutex<HashSet<Evaluation>>);

impl AdmittedQueue {
    pub(super) fn push<'a>(&self, verdicts: impl IntoIterator<Item = &'a Evaluation>) {
        let mut pending = self.0.lock();
        for verdict in verdicts {
            if pending.len() >= DECISIONS_WAITING_MAX {
                tracing::warn!(tag = verdict.tag, "verdict not marked as admitted: queue is full");
                return;
            }
            pending.insert(verdict.clone());
        }
    }
}

pub(super) async fn flush(cx: &Context) -> Result<(), AppError> {
    let queue = &cx.runtime.admission.admitted;
    let pending = Vec::from_iter(queue.0.lock().drain());
    for batch in pending.chunks(IMAGE_TAGS_MAX) {
        if let Err(error) = mark(cx, batch).await {
            queue.push(&pending);
            return Err(error);
        }
    }
    Ok(())
}

async fn mark(cx: &Context, verdicts: &[Evaluation]) -> Result<(), AppError> {
    let mut unmarked = Vec::new();
    for verdict in verdicts {
        let entry = cx.handle().read(|view| retention::entry_of(view, verdict))?;
        if entry.is_none_or(|entry| entry.admitted_at.is_none()) {
            unmarked.push(verdict.clone());
        }
    }
    if !unmarked.is_empty() && cx.handle().read(version::level)? >= kedge_model::refresh::LEVEL {
        let (caller, change) = (Caller::Node(cx.system().node()), Change::MarkAdmitted(unmarked));
        cx.system().handle().propose(caller, change.into()).await?;
    }
    Ok(())
}
