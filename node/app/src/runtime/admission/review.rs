//! One question of Kubernetes, and its answer.

use crate::Context;
use crate::error::AppError;
use crate::limits::{
    ADMISSION_MARGIN, ADMISSION_WAIT, IMAGES_JUDGED_AT_ONCE, IMAGES_REVIEWED_MAX, OBJECT_DEPTH_MAX,
};
use crate::runtime::admission;
use crate::runtime::admission::judge;
use crate::runtime::admission::judge::{Asked, Judged, is_one_of};
use crate::runtime::admission::workload::{Workload, renamed};
use futures::{FutureExt as _, StreamExt as _, stream};
use kedge_model::admission::{Decision, Mode, Outcome, Pin, Webhook};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// What Kubernetes asks about.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Review {
    /// An object that is made or changed.
    Object {
        /// As it shall be; null when it is deleted.
        object: Value,
        /// As it was; null when it is new.
        old: Value,
        /// The namespace that the request names.
        namespace: String,
        /// The Kubernetes user who made the request.
        user: String,
        /// Whether nothing may change by it.
        is_dry_run: bool,
        /// Whether a mutating webhook asks: names of images may be changed. A validating one asks next,
        /// and tells what there is to tell.
        is_pinning: bool,
    },
    /// Images by themselves.
    Images {
        /// As they are written in the pod.
        images: Vec<String>,
        /// Annotations of the pod that are meant for this.
        annotations: Vec<String>,
        /// Its namespace.
        namespace: String,
    },
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reviewed {
    /// The worst answer for an image.
    pub outcome: Outcome,
    /// Why, for each image that is blocked; in one line.
    pub reason: String,
    /// One line for each image that may run with a warning.
    pub warnings: Vec<String>,
    /// The digests that were judged: image, digest.
    pub digests: Vec<(String, String)>,
    /// Where the object names an image by a tag that is pinned (a JSON pointer), and its name from now on.
    pub renamed: Vec<(String, String)>,
    /// What tags would be pinned to by rules that only try it.
    pub would_pin: Vec<String>,
}

impl Reviewed {
    fn passed() -> Self {
        Self {
            outcome: Outcome::Allow,
            reason: String::new(),
            warnings: Vec::new(),
            digests: Vec::new(),
            renamed: Vec::new(),
            would_pin: Vec::new(),
        }
    }
}

/// What is to be judged of a review.
fn read(review: &Review) -> (Workload, bool) {
    match review {
        Review::Object { object, old, namespace, is_dry_run, .. } => {
            let mut workload = Workload::read(object);
            if workload.namespace.is_empty() {
                workload.namespace.clone_from(namespace);
            }
            // What is there already was judged when it came. To stop it now would keep the object from
            // being changed at all, and even from being deleted: that changes it, too.
            let known = Workload::read(old).images;
            workload.images.retain(|image| !known.contains(image));
            (workload, *is_dry_run)
        }
        Review::Images { images, annotations, namespace } => {
            let images: BTreeSet<String> = images.iter().cloned().collect();
            let is_cut = images.len() > IMAGES_REVIEWED_MAX;
            let workload = Workload {
                namespace: namespace.clone(),
                kind: "Pod".to_owned(),
                labels: annotations.iter().cloned().collect(),
                images: images.into_iter().take(IMAGES_REVIEWED_MAX).collect(),
                is_cut,
                ..Workload::default()
            };
            (workload, false)
        }
    }
}

/// The names of pinned images with their digests.
fn pinned(judged: &[Judged], wanted: Pin) -> BTreeMap<String, String> {
    let pinned = judged.iter().filter_map(|judged| {
        let (_, digest) = judged.pin.filter(|(pin, _)| *pin == wanted)?;
        Some((judged.image.clone(), format!("{}@{digest}", judged.image)))
    });
    pinned.collect()
}

fn sum_up(judged: &[Judged], review: &Review) -> Reviewed {
    let outcome = judged.iter().map(|judged| judged.outcome).max().unwrap_or(Outcome::Allow);
    let renamed = match review {
        Review::Object { object, is_pinning: true, .. } if outcome < Outcome::Block => {
            let names = pinned(judged, Pin::On);
            if names.is_empty() { Vec::new() } else { renamed(object, &names) }
        }
        Review::Object { .. } | Review::Images { .. } => Vec::new(),
    };
    // The line reaches terminals, and the image name can be any text.
    let line = |judged: &Judged| {
        format!("{}: {}", judged.image, judged.reason).replace(char::is_control, " ")
    };
    let of = |outcome: Outcome| judged.iter().filter(move |judged| judged.outcome == outcome);
    Reviewed {
        outcome,
        reason: of(Outcome::Block).map(line).collect::<Vec<_>>().join("; "),
        warnings: of(Outcome::Warn).map(line).collect(),
        digests: judged
            .iter()
            .filter_map(|judged| Some((judged.image.clone(), judged.digest?.to_string())))
            .collect(),
        renamed,
        would_pin: pinned(judged, Pin::DryRun).into_values().collect(),
    }
}

/// Answers a question at the address of a webhook. `patience` is how long Kubernetes waits.
///
/// # Errors
/// 404 when there is no webhook with this key.
pub(crate) async fn review_admission(
    cx: &Context,
    (account, name, key): (&str, &str, &str),
    review: Review,
    patience: Option<Duration>,
) -> Result<Reviewed, AppError> {
    let webhook = admission::webhook_at(cx, account, name, key)?;
    let patience = patience.unwrap_or(ADMISSION_WAIT).min(ADMISSION_WAIT);
    let until = Instant::now() + patience.saturating_sub(ADMISSION_MARGIN);
    let (workload, is_dry_run) = read(&review);
    if workload.is_cut {
        // Not judged is not good.
        let text = format!(
            "the object has more than {IMAGES_REVIEWED_MAX} images or is nested more than \
             {OBJECT_DEPTH_MAX} levels deep"
        );
        return Ok(Reviewed { outcome: Outcome::Block, reason: text, ..Reviewed::passed() });
    }
    if workload.images.is_empty() {
        return Ok(Reviewed::passed());
    }
    let asked = Asked { webhook: &webhook, workload: &workload, until, is_dry_run };
    // Boxed one by one: the compiler cannot tell that a closure's futures may change threads.
    let mut judging = Vec::with_capacity(workload.images.len());
    for image in &workload.images {
        judging.push(judge::judge_image(cx, &asked, image).boxed());
    }
    let judged: Vec<Judged> = stream::iter(judging).buffered(IMAGES_JUDGED_AT_ONCE).collect().await;
    let mut reviewed = sum_up(&judged, &review);
    let is_pinning = matches!(review, Review::Object { is_pinning: true, .. });
    if is_pinning {
        reviewed.warnings.clear();
    }
    if !is_dry_run && (!is_pinning || reviewed.outcome == Outcome::Block) {
        let mut decision = decision(&webhook, &workload, &judged, &reviewed);
        if let Review::Object { user, .. } = review
            && !user.is_empty()
        {
            decision.details.push(("user".to_owned(), user));
        }
        cx.runtime.admission.decisions.note(decision, webhook.created_at);
    }
    Ok(reviewed)
}

/// Returns the labels that selected a breakglass rule, such as `incident=4711`.
fn breakglass_labels<'a>(webhook: &Webhook, workload: &'a Workload, used: &[&str]) -> Vec<&'a str> {
    let selects = |label: &&str| {
        webhook.rules.iter().any(|rule| {
            rule.mode == Mode::Breakglass
                && used.contains(&rule.name.as_str())
                && !rule.labels.is_empty()
                && is_one_of(&rule.labels, [*label])
        })
    };
    workload.labels.iter().map(String::as_str).filter(selects).collect()
}

fn decision(
    webhook: &Webhook,
    workload: &Workload,
    judged: &[Judged],
    reviewed: &Reviewed,
) -> Decision {
    let mut details = vec![
        ("images".to_owned(), workload.images.iter().cloned().collect::<Vec<_>>().join(" ")),
        ("namespace".to_owned(), workload.namespace.clone()),
    ];
    let rules: BTreeSet<&str> = judged.iter().map(|judged| judged.rule.as_str()).collect();
    let rules: Vec<&str> = rules.into_iter().filter(|rule| !rule.is_empty()).collect();
    if !rules.is_empty() {
        details.push(("rule".to_owned(), rules.join(" ")));
    }
    let labels = breakglass_labels(webhook, workload, &rules);
    if !labels.is_empty() {
        details.push(("labels".to_owned(), labels.join(" ")));
    }
    let digests: Vec<&str> = reviewed.digests.iter().map(|(_, digest)| digest.as_str()).collect();
    if !digests.is_empty() {
        details.push(("digests".to_owned(), digests.join(" ")));
    }
    if !reviewed.would_pin.is_empty() {
        details.push(("would_pin".to_owned(), reviewed.would_pin.join(" ")));
    }
    let reason = match reviewed.outcome {
        Outcome::Block => reviewed.reason.clone(),
        Outcome::Warn => reviewed.warnings.join("; "),
        Outcome::Allow => {
            let mut reasons: Vec<&str> =
                judged.iter().map(|judged| judged.reason.as_str()).collect();
            reasons.dedup();
            reasons.join("; ")
        }
    };
    Decision {
        account: webhook.account.clone(),
        webhook: webhook.name.clone(),
        answer: reviewed.outcome,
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

    fn asked(object: Value, old: Value, namespace: String) -> Review {
        let user = String::new();
        Review::Object { object, old, namespace, user, is_dry_run: false, is_pinning: true }
    }

    fn object(object: Value, old: Value) -> BTreeSet<String> {
        let namespace = "shop".to_owned();
        let (workload, _) = read(&asked(object, old, namespace));
        assert_eq!(workload.namespace, "shop");
        workload.images
    }

    #[test]
    fn a_change_is_judged_by_what_it_brings() {
        let pod = |images: &[&str]| {
            let containers: Vec<Value> = images.iter().map(|it| json!({ "image": it })).collect();
            json!({"kind": "Pod", "spec": {"containers": containers}})
        };
        assert_eq!(object(pod(&["a:1"]), Value::Null), ["a:1".to_owned()].into());
        assert_eq!(object(pod(&["a:1", "b:1"]), pod(&["a:1"])), ["b:1".to_owned()].into());
        assert!(object(pod(&["a:1"]), pod(&["a:1"])).is_empty(), "a finalizer is taken away");
        assert!(object(Value::Null, pod(&["a:1"])).is_empty(), "it is deleted");
    }

    #[test]
    fn the_worst_answer_counts() {
        let judged = |image: &str, outcome| Judged {
            image: image.to_owned(),
            outcome,
            reason: "because".to_owned(),
            digest: None,
            pin: None,
            rule: String::new(),
        };
        let sum_up = |judged: &[Judged]| sum_up(judged, &of_pod("a"));
        let all =
            [judged("a", Outcome::Allow), judged("b", Outcome::Block), judged("c", Outcome::Warn)];
        let reviewed = sum_up(&all);
        assert_eq!((reviewed.outcome, reviewed.reason.as_str()), (Outcome::Block, "b: because"));
        assert_eq!(reviewed.warnings, ["c: because"]);
        assert_eq!(sum_up(&all[..1]).outcome, Outcome::Allow);
        assert_eq!(sum_up(&[judged("a\u{1b}[0m\n", Outcome::Block)]).reason, "a [0m : because");
    }

    fn of_pod(image: &str) -> Review {
        let object = json!({"spec": {"containers": [{"image": image}]}});
        asked(object, Value::Null, String::new())
    }

    #[test]
    fn tags_are_pinned_when_everything_may_run() {
        let digest = Digest::of(b"index");
        let judged = |pin, outcome| Judged {
            image: "a:1".to_owned(),
            outcome,
            reason: String::new(),
            digest: None,
            pin: Some((pin, digest)),
            rule: "all".to_owned(),
        };
        let pinned = format!("a:1@{digest}");
        let on = sum_up(&[judged(Pin::On, Outcome::Warn)], &of_pod("a:1"));
        let place = "/spec/containers/0/image".to_owned();
        assert_eq!(on.renamed, [(place, pinned.clone())]);
        let dry = sum_up(&[judged(Pin::DryRun, Outcome::Allow)], &of_pod("a:1"));
        assert_eq!((dry.renamed, dry.would_pin), (Vec::new(), vec![pinned]));
        let blocked = Judged { image: "b".to_owned(), ..judged(Pin::Off, Outcome::Block) };
        let all = [judged(Pin::On, Outcome::Allow), blocked];
        assert!(sum_up(&all, &of_pod("a:1")).renamed.is_empty(), "it does not run");
    }
}
