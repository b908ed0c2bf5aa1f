//! Forwards operator queries, such as for status and logs, to other nodes. The payloads are opaque
//! to this crate.

use std::time::Duration;

use kedge_model::tokens::NodeId;
use kedge_peer::rpc::Boxed;
use kedge_peer::rpc::wire::{Answer, Bytes, Lane, Refusal, Request};
use kedge_state::version;

use crate::handle::Handle;
use crate::inner::Inner;

/// The first cluster version that supports queries.
const LEVEL_ASK: u32 = 8;
/// The query timeout. A node reads only its local state.
const QUERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Handles queries from other nodes.
pub trait NodeQueryHandler: Send + Sync + 'static {
    /// Returns the response, or an error message for display.
    fn answer(&self, question: Vec<u8>) -> Boxed<'static, Result<Vec<u8>, String>>;
}

impl Handle {
    /// Sets the query handler. The handler must not hold a clone of this handle, because the node
    /// would then never be dropped.
    pub fn set_answers(&self, answers: Box<dyn NodeQueryHandler>) {
        *self.inner().answers.lock() = Some(answers);
    }

    /// Sends a query to another node.
    ///
    /// # Errors
    /// Returns a message if the node is unreachable, runs an older release or rejects the query.
    pub async fn query_node(&self, node: NodeId, question: Vec<u8>) -> Result<Vec<u8>, String> {
        let level = self.read(version::level).map_err(|error| error.to_string())?;
        if level < LEVEL_ASK {
            let hint = "finish the upgrade first (kedgectl cluster finalize)";
            return Err(format!(
                "cluster version {level} does not support querying other nodes; {hint}"
            ));
        }
        let request = Request::Ask { question: Bytes(question) };
        match self.inner().transport.call(node, Lane::Bulk, request, QUERY_TIMEOUT).await {
            Ok(Answer::QueryResult(answer)) => Ok(answer.0),
            Ok(_) => Err(format!("{node} returned an unexpected response")),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Inner {
    pub(crate) async fn answer_peer(&self, question: Vec<u8>) -> Result<Answer, Refusal> {
        let answer = self.answers.lock().as_ref().map(|answers| answers.answer(question));
        let Some(answer) = answer else {
            return Err(Refusal::Failed("the node is starting".to_owned()));
        };
        answer.await.map(|bytes| Answer::QueryResult(Bytes(bytes))).map_err(Refusal::Failed)
    }
}
