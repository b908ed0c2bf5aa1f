//! Evaluates the images of one admission review and combines the results.

use crate::Context;
use crate::error::AppError;
use crate::limits::{
    ADMISSION_CONCURRENCY_MAX, ADMISSION_MARGIN, ADMISSION_WAIT, IMAGES_REVIEWED_MAX,
    OBJECT_DEPTH_MAX,
};
use crate::runtime::admission::advice::advice;
use crate::runtime::admission::authenticate_webhook;
use crate::runtime::admission::evaluate::{ImageResult, ReviewContext, evaluate_image};
use crate::runtime::admission::rules::matches_any;
use crate::runtime::admission::workload::{Workload, find_replacements};
use crate::system::probes;
use futures::{FutureExt as _, StreamExt as _, stream};
use kedge_model::admission::{Decision, Mode, Outcome, Pin, Webhook};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

const NO_QUORUM_WARNING: &str =
    "the kedge node has no quorum, so its policy and data may be outdated";

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Review {
    /// An `AdmissionReview`.
    Object {
        /// The requested state. Null for a deletion.
        object: Value,
        /// The previous state. Null for a new object.
        old: Value,
        /// The request's namespace, which applies if the object has none.
        namespace: String,
        /// The Kubernetes user who made the request.
        user: String,
        /// Whether the review must have no side effects.
        is_dry_run: bool,
        /// Whether the request is for the mutating webhook, which may rewrite image references. The
        /// validating webhook is called afterward and reports the warnings.
        is_pinning: bool,
    },
    /// An `ImageReview`.
    Images {
        /// The image references as written in the pod.
        images: Vec<String>,
        /// The pod annotations that Kubernetes forwards, as `key=value`.
        annotations: Vec<String>,
        namespace: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ReviewResult {
    /// The worst outcome of any image.
    pub outcome: Outcome,
    /// The reasons for all blocked images, on one line.
    pub reason: String,
    /// One line for each image that is admitted with a warning.
    pub warnings: Vec<String>,
    /// Each image reference with the digest that was evaluated.
    pub digests: Vec<(String, String)>,
    /// The JSON pointer of each tag to pin, with the pinned reference.
    pub replacements: Vec<(String, String)>,
    /// The pinned references from rules that pin only as a dry run.
    pub would_pin: Vec<String>,
    /// Whether the node decided without knowing that its state is current.
    pub lacks_quorum: bool,
}

impl ReviewResult {
    fn passed() -> Self {
        Self {
            outcome: Outcome::Allow,
            reason: String::new(),
            warnings: Vec::new(),
            digests: Vec::new(),
            replacements: Vec::new(),
            would_pin: Vec::new(),
            lacks_quorum: false,
        }
    }
}

/// Returns the workload to evaluate, and whether the review is a dry run.
fn read_workload(review: &Review) -> (Workload, bool) {
    match review {
        Review::Object { object, old, namespace, is_dry_run, .. } => {
            let mut workload = Workload::read(object);
            if workload.namespace.is_empty() {
                workload.namespace.clone_from(namespace);
            }
            // Existing images were evaluated when they were added. Blocking them now would prevent
            // every update of the object, including the updates that its deletion requires.
            let existing = Workload::read(old).images;
            workload.images.retain(|image| !existing.contains(image));
            (workload, *is_dry_run)
        }
        Review::Images { images, annotations, namespace } => {
            let images: BTreeSet<String> = images.iter().cloned().collect();
            let is_truncated = images.len() > IMAGES_REVIEWED_MAX;
            let workload = Workload {
                namespace: namespace.clone(),
                kind: "Pod".to_owned(),
                labels: annotations.iter().cloned().collect(),
                images: images.into_iter().take(IMAGES_REVIEWED_MAX).collect(),
                is_truncated,
                ..Workload::default()
            };
            (workload, false)
        }
    }
}

/// Maps each image with the pin mode `mode` to its pinned reference.
fn pinned_references(results: &[ImageResult], mode: Pin) -> BTreeMap<String, String> {
    let pinned = results.iter().filter_map(|image| {
        let (_, digest) = image.pin.filter(|(pin, _)| *pin == mode)?;
        Some((image.image.clone(), format!("{}@{digest}", image.image)))
    });
    pinned.collect()
}

fn combine(results: &[ImageResult], review: &Review, lacks_quorum: bool) -> ReviewResult {
    let outcome = results.iter().map(|result| result.outcome).max().unwrap_or(Outcome::Allow);
    let replacements = match review {
        Review::Object { object, is_pinning: true, .. } if outcome < Outcome::Block => {
            let names = pinned_references(results, Pin::On);
            if names.is_empty() { Vec::new() } else { find_replacements(object, &names) }
        }
        Review::Object { .. } | Review::Images { .. } => Vec::new(),
    };
    // The line is printed in terminals, and the image name is untrusted.
    let line = |result: &ImageResult| {
        format!("{}: {}", result.image, result.reason).replace(char::is_control, " ")
    };
    let with_outcome =
        |outcome: Outcome| results.iter().filter(move |result| result.outcome == outcome);
    let unconfirmed = lacks_quorum.then(|| NO_QUORUM_WARNING.to_owned());

    ReviewResult {
        outcome,
        reason: with_outcome(Outcome::Block).map(line).collect::<Vec<_>>().join("; "),
        warnings: unconfirmed.into_iter().chain(with_outcome(Outcome::Warn).map(line)).collect(),
        digests: results
            .iter()
            .filter_map(|result| Some((result.image.clone(), result.digest?.to_string())))
            .collect(),
        replacements,
        would_pin: pinned_references(results, Pin::DryRun).into_values().collect(),
        lacks_quorum,
    }
}

/// Evaluates a review with the rules of a webhook. `timeout` is how long Kubernetes waits.
pub(super) async fn evaluate_review(
    cx: &Context,
    account: &str,
    name: &str,
    key: &str,
    review: Review,
    timeout: Option<Duration>,
) -> Result<ReviewResult, AppError> {
    let timeout = timeout.unwrap_or(ADMISSION_WAIT).min(ADMISSION_WAIT);
    let deadline = Instant::now() + timeout.saturating_sub(ADMISSION_MARGIN);

    let lacks_quorum = !probes::confirm_quorum(cx, timeout / 4).await;
    let webhook = authenticate_webhook(cx, account, name, key)?;
    let (workload, is_dry_run) = read_workload(&review);
    if workload.is_truncated {
        // Fail closed, because some images would not be evaluated.
        let text = format!(
            "the object has more than {IMAGES_REVIEWED_MAX} images or is nested more than \
             {OBJECT_DEPTH_MAX} levels deep"
        );
        return Ok(ReviewResult {
            outcome: Outcome::Block,
            reason: text,
            ..ReviewResult::passed()
        });
    }
    if workload.images.is_empty() {
        return Ok(ReviewResult::passed());
    }
    let context = ReviewContext { webhook: &webhook, workload: &workload, deadline, is_dry_run };
    // Box each future in a loop, because the compiler cannot prove that a closure's futures are
    // `Send`.
    let mut futures = Vec::with_capacity(workload.images.len());
    for image in &workload.images {
        futures.push(evaluate_image(cx, &context, image).boxed());
    }
    let results: Vec<ImageResult> =
        stream::iter(futures).buffered(ADMISSION_CONCURRENCY_MAX).collect().await;
    let mut combined = combine(&results, &review, lacks_quorum);
    let is_pinning = matches!(review, Review::Object { is_pinning: true, .. });
    if is_pinning {
        combined.warnings.clear();
    }
    if !is_dry_run && (!is_pinning || combined.outcome == Outcome::Block) {
        let mut decision = build_decision(&webhook, &workload, &results, &combined);
        if let Review::Object { user, .. } = review
            && !user.is_empty()
        {
            decision.details.push(("user".to_owned(), user));
        }
        cx.runtime.admission.decisions.push(decision, webhook.created_at);
        if combined.outcome != Outcome::Block {
            cx.runtime.admission.admitted.push(results.iter().flat_map(|it| &it.verdicts));

            let queue = &cx.runtime.admission.last_admitted;
            queue.push(&webhook.account, name, &workload.namespace, &results, cx.now());
        }
    }
    // The event omits the advice, which can differ between otherwise identical decisions.
    if let Some((image, stopped)) =
        results.iter().find_map(|it| Some((&it.image, it.stopped.as_ref()?)))
    {
        let advice = advice(cx, &webhook.account, stopped, deadline).await;
        let blocked_count = results.iter().filter(|it| it.outcome == Outcome::Block).count();
        let subject = if blocked_count > 1 { format!("For {image}: ") } else { String::new() };
        let subject = subject.replace(char::is_control, " ");
        combined.reason = format!("{}. {subject}{advice}", combined.reason.trim_end_matches('.'));
    }
    Ok(combined)
}

/// Returns the labels that selected a breakglass rule, such as `incident=4711`.
fn breakglass_labels<'a>(webhook: &Webhook, workload: &'a Workload, used: &[&str]) -> Vec<&'a str> {
    let selects = |label: &&str| {
        webhook.rules.iter().any(|rule| {
            rule.mode == Mode::Breakglass
                && used.contains(&rule.name.as_str())
                && !rule.labels.is_empty()
                && matches_any(&rule.labels, [*label])
        })
    };
    workload.labels.iter().map(String::as_str).filter(selects).collect()
}

fn build_decision(
    webhook: &Webhook,
    workload: &Workload,
    results: &[ImageResult],
    combined: &ReviewResult,
) -> Decision {
    let mut details = vec![
        ("images".to_owned(), workload.images.iter().cloned().collect::<Vec<_>>().join(" ")),
        ("namespace".to_owned(), workload.namespace.clone()),
    ];
    let rules: BTreeSet<&str> = results.iter().map(|result| result.rule.as_str()).collect();
    let rules: Vec<&str> = rules.into_iter().filter(|rule| !rule.is_empty()).collect();
    if !rules.is_empty() {
        details.push(("rule".to_owned(), rules.join(" ")));
    }
    let labels = breakglass_labels(webhook, workload, &rules);
    if !labels.is_empty() {
        details.push(("labels".to_owned(), labels.join(" ")));
    }
    let digests: Vec<&str> = combined.digests.iter().map(|(_, digest)| digest.as_str()).collect();
    if !digests.is_empty() {
        details.push(("digests".to_owned(), digests.join(" ")));
    }
    if !combined.would_pin.is_empty() {
        details.push(("would_pin".to_owned(), combined.would_pin.join(" ")));
    }
    let reason = match combined.outcome {
        Outcome::Block => combined.reason.clone(),
        Outcome::Warn => combined.warnings.join("; "),
        Outcome::Allow => {
            let mut reasons: Vec<&str> =
                results.iter().map(|result| result.reason.as_str()).collect();
            reasons.dedup();
            reasons.join("; ")
        }
    };
    Decision {
        account: webhook.account.clone(),
        webhook: webhook.name.clone(),
        answer: combined.outcome,
        subject: workload.subject(),
        reason,
        details,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::digest::Digest;
    use serde_json::json;

    fn object_review(object: Value, old: Value, namespace: String) -> Review {
        let user = String::new();
        Review::Object { object, old, namespace, user, is_dry_run: false, is_pinning: true }
    }

    fn object(object: Value, old: Value) -> BTreeSet<String> {
        let namespace = "shop".to_owned();
        let (workload, _) = read_workload(&object_review(object, old, namespace));
        assert_eq!(workload.namespace, "shop");
        workload.images
    }

    #[test]
    fn an_update_evaluates_only_new_images() {
        let pod = |images: &[&str]| {
            let containers: Vec<Value> = images.iter().map(|it| json!({ "image": it })).collect();
            json!({"kind": "Pod", "spec": {"containers": containers}})
        };
        assert_eq!(object(pod(&["a:1"]), Value::Null), ["a:1".to_owned()].into());
        assert_eq!(object(pod(&["a:1", "b:1"]), pod(&["a:1"])), ["b:1".to_owned()].into());
        assert!(object(pod(&["a:1"]), pod(&["a:1"])).is_empty(), "removing a finalizer");
        assert!(object(Value::Null, pod(&["a:1"])).is_empty(), "deleting the object");
    }

    #[test]
    fn the_worst_outcome_wins() {
        let image_result = |image: &str, outcome| ImageResult {
            image: image.to_owned(),
            outcome,
            reason: "because".to_owned(),
            digest: None,
            pin: None,
            rule: String::new(),
            stopped: None,
            analyzed: None,
            verdicts: Vec::new(),
        };
        let combine = |results: &[ImageResult]| combine(results, &pod_review("a"), false);
        let all = [
            image_result("a", Outcome::Allow),
            image_result("b", Outcome::Block),
            image_result("c", Outcome::Warn),
        ];
        let combined = combine(&all);
        assert_eq!((combined.outcome, combined.reason.as_str()), (Outcome::Block, "b: because"));
        assert_eq!(combined.warnings, ["c: because"]);
        assert_eq!(combine(&all[..1]).outcome, Outcome::Allow);
        assert_eq!(
            combine(&[image_result("a\u{1b}[0m\n", Outcome::Block)]).reason,
            "a [0m : because"
        );
    }

    fn pod_review(image: &str) -> Review {
        let object = json!({"spec": {"containers": [{"image": image}]}});
        object_review(object, Value::Null, String::new())
    }

    #[test]
    fn tags_are_pinned_only_if_no_image_is_blocked() {
        let digest = Digest::of(b"index");
        let image_result = |pin, outcome| ImageResult {
            image: "a:1".to_owned(),
            outcome,
            reason: String::new(),
            digest: None,
            pin: Some((pin, digest)),
            rule: "all".to_owned(),
            stopped: None,
            analyzed: None,
            verdicts: Vec::new(),
        };
        let pinned = format!("a:1@{digest}");
        let on = combine(&[image_result(Pin::On, Outcome::Warn)], &pod_review("a:1"), false);
        let pointer = "/spec/containers/0/image".to_owned();
        assert_eq!(on.replacements, [(pointer, pinned.clone())]);
        let dry = combine(&[image_result(Pin::DryRun, Outcome::Allow)], &pod_review("a:1"), false);
        assert_eq!((dry.replacements, dry.would_pin), (Vec::new(), vec![pinned]));
        let blocked =
            ImageResult { image: "b".to_owned(), ..image_result(Pin::Off, Outcome::Block) };
        let all = [image_result(Pin::On, Outcome::Allow), blocked];
        assert!(
            combine(&all, &pod_review("a:1"), false).replacements.is_empty(),
            "the pod is blocked"
        );
    }
}
