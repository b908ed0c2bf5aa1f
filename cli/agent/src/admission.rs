//! Forwards admission reviews to the nodes. During an outage, the agent repeats the nodes' last
//! response to an equivalent review. This works because Kubernetes sends an equivalent review for
//! each replica and after each restart.
//!
//! `serve` accepts HTTPS connections, `target` authorizes the caller, and `cache_key` identifies
//! equivalent reviews. An *open* namespace fails open: during an outage, it admits pods that have
//! no cached response.
//!
//! The agent needs no credentials or policy for this: the nodes require only the webhook's key.

mod cache_key;
mod serve;
mod target;
#[cfg(test)]
mod tests;

pub use serve::{Server, ServerError};

use crate::Logger;
use crate::kubernetes::Webhooks;
use crate::limits::{
    CACHED_KEYS_MAX, CACHED_RESPONSES_MAX, OUTAGE_COOLDOWN, REVIEW_TIMEOUT_MARGIN,
    REVIEWS_BYTES_MAX, UNVERIFIED_REVIEWS_BYTES_MAX,
};
use crate::nodes::FailureLog;
use cache_key::cache_key;
use http::StatusCode;
use kedge_api::kedge::admission::{
    NO_QUORUM_ANNOTATION, ParsedReview, PinAdmission, ReviewAdmission, ReviewQuery, WebhookAddress,
    parse_review,
};
use kedge_client::{BufferedResponse, Client, Error, Request};
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use target::Target;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

/// Returns true if a namespace may run images that cannot be evaluated now.
pub type IsOpen = Arc<dyn Fn(&str) -> bool + Send + Sync>;

/// How the agent responds while the nodes are unavailable.
#[derive(Clone)]
pub struct OutageOptions {
    /// The open namespaces; `None` if there are none.
    pub is_open: Option<IsOpen>,
    /// How long a cached "allowed" response may be repeated. Denials do not expire.
    pub cache_ttl: Duration,
}

/// Handles admission reviews from API servers. Cheap to clone.
#[derive(Clone)]
pub struct AdmissionHandler(Arc<Inner>);

struct Inner {
    /// Has no credentials.
    client: Client,
    webhooks: Webhooks,
    options: OutageOptions,
    /// Webhook addresses that the nodes accepted and have not rejected since.
    accepted: Cache<WebhookAddress, ()>,
    /// Responses and the time at which they were received, by the cache key of their review.
    answers: Cache<String, (Arc<str>, Instant)>,
    /// Bytes left for reviews in progress.
    memory: Semaphore,
    /// A separate memory budget for callers whose key could not be checked, so that they cannot use
    /// up the memory of verified callers.
    unverified_memory: Semaphore,
    /// The end of the cooldown during which the nodes are not contacted.
    cooldown_until: Mutex<Option<Instant>>,
    trouble: Mutex<FailureLog>,
}

/// Status and body for the API server.
type Reply = (StatusCode, String);

enum NodeReply {
    Answer(String),
    /// Only nodes without a quorum have answered.
    Unconfirmed(String),
    /// The address is unknown, or the review is malformed.
    Rejected(Reply),
    /// No response, 429 or 5xx.
    Unavailable(String),
}

impl AdmissionHandler {
    /// Creates a handler. The client must have no credentials, because callers supply their own
    /// key.
    #[must_use]
    pub fn new(
        client: Client,
        webhooks: Webhooks,
        options: OutageOptions,
        logger: &Logger,
    ) -> Self {
        Self(Arc::new(Inner {
            client: client.without_retries(),
            webhooks,
            options,
            accepted: Cache::new(CACHED_KEYS_MAX),
            answers: Cache::new(CACHED_RESPONSES_MAX),
            memory: Semaphore::new(REVIEWS_BYTES_MAX),
            unverified_memory: Semaphore::new(UNVERIFIED_REVIEWS_BYTES_MAX),
            cooldown_until: Mutex::default(),
            trouble: Mutex::new(FailureLog::new(logger, "forwarding admission reviews")),
        }))
    }

    /// Reserves memory for a review until the permit is dropped.
    fn reserve(&self, target: &Target, bytes: usize) -> Result<SemaphorePermit<'_>, Reply> {
        let (memory, limit) = match target.unverified {
            None => (&self.0.memory, "memory limit reached"),
            Some(_) => (&self.0.unverified_memory, "memory limit for unverified callers reached"),
        };
        let permit =
            u32::try_from(bytes).ok().and_then(|bytes| memory.try_acquire_many(bytes).ok());
        permit.ok_or_else(|| {
            let text = format!("the kedge agent has too many reviews in progress ({limit}); retry");
            (StatusCode::SERVICE_UNAVAILABLE, text)
        })
    }

    /// Responds to an authorized request.
    async fn review(&self, target: &Target, body: &[u8], deadline: Instant) -> Reply {
        let (review, tree_bytes) = match parse_review(body) {
            Ok(ParsedReview::Complete { review, tree_bytes }) => (review, tree_bytes),
            Ok(ParsedReview::Denied(denial)) => return (StatusCode::OK, denial.to_string()),
            Err(error) => {
                return (StatusCode::BAD_REQUEST, format!("the body is not valid JSON: {error}"));
            }
        };
        let _memory = match self.reserve(target, tree_bytes) {
            Ok(permit) => permit,
            Err(reply) => return reply,
        };
        if let Some(why) = &target.unverified {
            return self.without_verdict(&review, why);
        }
        let scope = format!("{} {}", target.address.service_path(), target.is_pinning);
        let like = cache_key(&scope, &review);
        // Wait for the nodes even if a response is cached: the tag may have moved to an image that
        // is still being analyzed.
        match self.forward(target, body, deadline).await {
            NodeReply::Answer(text) => {
                self.0.answers.insert(like, (text.as_str().into(), Instant::now()));
                (StatusCode::OK, text)
            }
            // Such a node may have missed the change that caused a cached denial.
            NodeReply::Unconfirmed(text) => match self.cached(target, &like).filter(is_denial) {
                Some(denial) => (StatusCode::OK, repeated(denial, &review)),
                None => (StatusCode::OK, text),
            },
            NodeReply::Rejected(reply) => reply,
            NodeReply::Unavailable(why) => match self.cached(target, &like) {
                Some(answer) => (StatusCode::OK, repeated(answer, &review)),
                None => self.without_verdict(&review, &why),
            },
        }
    }

    /// Returns the last response to an equivalent review, if it may still be repeated.
    fn cached(&self, target: &Target, like: &str) -> Option<Value> {
        self.0.accepted.get(&target.address)?;
        let (text, received_at) = self.0.answers.get(like)?;
        let answer = serde_json::from_str::<Value>(&text).ok().filter(Value::is_object)?;
        (is_denial(&answer) || received_at.elapsed() < self.0.options.cache_ttl).then_some(answer)
    }

    async fn forward(&self, target: &Target, body: &[u8], deadline: Instant) -> NodeReply {
        let is_cooling_down =
            self.0.cooldown_until.lock().is_some_and(|until| Instant::now() < until);
        if is_cooling_down {
            return NodeReply::Unavailable("the last request to the nodes failed".to_owned());
        }
        let WebhookAddress { account, name: webhook, key } = target.address.clone();
        // Always send a timeout, even if Kubernetes did not, so the nodes respond before the
        // agent's deadline.
        let timeout = deadline.saturating_duration_since(Instant::now()) + REVIEW_TIMEOUT_MARGIN;
        let query = ReviewQuery { timeout: Some(format!("{}ms", timeout.as_millis())) };
        let request = match target.is_pinning {
            true => Request::new(PinAdmission { account, webhook, key, query }),
            false => Request::new(ReviewAdmission { account, webhook, key, query }),
        };
        let request = request.with_body("application/json", body.to_vec());
        // Redact the key: a proxy's error may quote the path, and kubectl users see these messages.
        let redacted = |text: &str| text.replace(target.address.key.as_str(), "[key]");

        let unconfirmed = Arc::new(Mutex::new(None));
        let latest = Arc::clone(&unconfirmed);
        let has_quorum = move |response: &BufferedResponse| {
            let text = String::from_utf8_lossy(&response.bytes);
            let is_confirmed = !lacks_quorum(&text);
            *latest.lock() = (!is_confirmed).then(|| text.into_owned());
            is_confirmed
        };

        let result =
            timeout_at(deadline, self.0.client.fetch_accepted(request, Box::new(has_quorum))).await;
        if let Some(text) = unconfirmed.lock().take() {
            return NodeReply::Unconfirmed(text);
        }

        let why = match result {
            Ok(Ok(answer)) => {
                self.0.trouble.lock().record_success();
                self.0.accepted.insert(target.address.clone(), ());
                return match String::from_utf8(answer.bytes) {
                    Ok(text) => NodeReply::Answer(text),
                    Err(_) => NodeReply::Unavailable("the response is not UTF-8".to_owned()),
                };
            }
            Ok(Err(Error::Refused(refusal))) if refusal.status < 500 && refusal.status != 429 => {
                let status =
                    StatusCode::from_u16(refusal.status).unwrap_or(StatusCode::BAD_GATEWAY);
                if status == StatusCode::NOT_FOUND {
                    self.0.accepted.remove(&target.address);
                }
                return NodeReply::Rejected((status, redacted(&refusal.message)));
            }
            Ok(Err(error)) => redacted(&error.to_string()),
            // A timeout starts no cooldown for other requests, because the caller chooses the
            // timeout.
            Err(_) => return NodeReply::Unavailable("the request timed out".to_owned()),
        };
        *self.0.cooldown_until.lock() = Some(Instant::now() + OUTAGE_COOLDOWN);
        self.0.trouble.lock().record_failure(&format!("{why}; using cached responses"));
        NodeReply::Unavailable(why)
    }

    /// Returns the reply for a review that neither the nodes nor the cache can answer.
    fn without_verdict(&self, review: &Value, why: &str) -> Reply {
        let request = &review["request"];
        let namespace = request["namespace"].as_str().unwrap_or_default();
        let is_open = self.0.options.is_open.as_ref().is_some_and(|is_open| is_open(namespace));
        if !request["uid"].is_string() || !is_open {
            return unavailable(why);
        }
        let warning = "kedge is unavailable: the images were not evaluated, and the namespace is \
             configured to fail open";
        let response = json!({"uid": request["uid"], "allowed": true, "warnings": [warning]});
        let answer = json!({"apiVersion": review["apiVersion"], "kind": review["kind"],
            "response": response});
        (StatusCode::OK, answer.to_string())
    }
}

fn is_denial(answer: &Value) -> bool {
    answer["response"]["allowed"] == false || answer["status"]["allowed"] == false
}

fn lacks_quorum(text: &str) -> bool {
    let answer: Value = serde_json::from_str(text).unwrap_or_default();
    let mut bodies = [&answer["response"], &answer["status"]].into_iter();
    bodies.any(|body| body["auditAnnotations"].get(NO_QUORUM_ANNOTATION).is_some())
}

/// Returns a 503 reply. The webhook's `failurePolicy` determines its effect.
fn unavailable(why: &str) -> Reply {
    let text =
        format!("kedge is unavailable, and the agent has no recent answer for this object: {why}");
    (StatusCode::SERVICE_UNAVAILABLE, text)
}

/// Adapts a cached response to another review.
fn repeated(mut answer: Value, review: &Value) -> String {
    if let Some(uid) = review["request"].get("uid") {
        answer["response"]["uid"] = uid.clone();
        answer["response"]["auditAnnotations"]["remembered"] = "true".into();
    }
    answer.to_string()
}
