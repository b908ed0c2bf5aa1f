//! One image: which rule counts, which digest it has now, and whether that may run.

use crate::Context;
use crate::error::AppError;
use crate::findings::checks;
use crate::findings::checks::name_to_judge;
use crate::limits::{ADMISSION_NAMES_MAX, ADMISSION_TURNS, TAG_TRUSTED};
use crate::runtime::admission::images;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_artifact::text::wildcard;
use kedge_model::admission::{Mode, Outcome, Pin, Rule, Webhook};
use kedge_model::evaluation::Evaluation;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_policy::Action;
use kedge_state::account::AccountKey;
use kedge_state::{image, policy};
use quick_cache::sync::Cache;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};

use super::images::Members;
use super::told::{Told, tell};
use super::workload::Workload;

/// A question about the images of one object.
pub(super) struct Asked<'a> {
    pub(super) webhook: &'a Webhook,
    pub(super) workload: &'a Workload,
    /// When Kubernetes must have its answer.
    pub(super) until: Instant,
    pub(super) is_dry_run: bool,
}

/// The answer for one image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Judged {
    /// As it is written in the object.
    pub(super) image: String,
    pub(super) outcome: Outcome,
    /// For people.
    pub(super) reason: String,
    /// What was judged.
    pub(super) digest: Option<Digest>,
    /// What its tag means now, when it is to be pinned to that.
    pub(super) pin: Option<(Pin, Digest)>,
    /// The rule; empty when none matched.
    pub(super) rule: String,
}

/// What was found out about an image on the way to its answer.
#[derive(Default)]
struct Seen {
    /// What its name means now: an image, or an index of several.
    now: Option<Digest>,
    /// What was judged.
    judged: Option<Digest>,
    /// What was found of each of its platforms so far.
    found: Vec<Found>,
}

/// What was found out and does not change, or not at once.
pub(crate) struct Names {
    /// Digests of tags, and when they were asked for.
    tags: Cache<(AccountKey, String), (Digest, Instant)>,
    /// What verdicts say, by their documents.
    told: Cache<Digest, Arc<Told>>,
    /// Held by who finds out what a policy says: all replicas ask at the same time.
    turns: Vec<Mutex<()>>,
}

impl Names {
    fn turn(&self, image: &Digest, tag: &str, policy: &str) -> &Mutex<()> {
        let mut hasher = DefaultHasher::new();
        (image.as_bytes(), tag, policy).hash(&mut hasher);
        &self.turns[hasher.finish() as usize % self.turns.len()]
    }
}

impl Default for Names {
    fn default() -> Self {
        Self {
            tags: Cache::new(ADMISSION_NAMES_MAX),
            told: Cache::new(ADMISSION_NAMES_MAX),
            turns: (0..ADMISSION_TURNS).map(|_| Mutex::default()).collect(),
        }
    }
}

/// Whether an image is good enough.
enum Found {
    /// It is, and what speaks against it all the same.
    Good(Option<String>),
    /// It is not.
    Bad(String),
    /// Nobody can tell now.
    Unknown(String),
}

impl Found {
    /// The same, said of one platform of an index.
    fn of(self, image: &Image) -> Self {
        let told = |reason: String| format!("{}: {reason}", image.platform);
        match self {
            Self::Good(reason) => Self::Good(reason.map(told)),
            Self::Bad(reason) => Self::Bad(told(reason)),
            Self::Unknown(reason) => Self::Unknown(told(reason)),
        }
    }
}

/// The answer of a rule: the worst for any platform, and why.
fn answer(rule: &Rule, found: Vec<Found>) -> (Outcome, String) {
    // Of equal answers the one counts that says most.
    let answers = found.into_iter().map(|found| match found {
        Found::Good(None) => (Outcome::Allow, 0, "the image passed".to_owned()),
        Found::Good(Some(reason)) => (Outcome::Warn, 1, reason),
        Found::Unknown(reason) => (rule.unknown, 2, reason),
        Found::Bad(reason) => (rule.failed, 3, reason),
    });
    let worst = answers.max_by_key(|(outcome, weight, _)| (*outcome, *weight));
    let (outcome, _, reason) =
        worst.unwrap_or_else(|| (rule.unknown, 0, "the reference resolves to no image".to_owned()));
    if rule.mode == Mode::Audit && outcome != Outcome::Allow {
        return (Outcome::Allow, format!("audit, would {}: {reason}", outcome.as_str()));
    }
    (outcome, reason)
}

/// Whether one of the texts fits one of the patterns; everything does when there are none.
pub(super) fn is_one_of<'t>(patterns: &[String], texts: impl IntoIterator<Item = &'t str>) -> bool {
    let fits = |text: &str| patterns.iter().any(|pattern| wildcard(pattern, text));
    patterns.is_empty() || texts.into_iter().any(fits)
}

/// The first rule that is for this image in this object.
fn rule_for<'a>(webhook: &'a Webhook, workload: &Workload, image: &str) -> Option<&'a Rule> {
    let names = names(image);
    webhook.rules.iter().find(|rule| {
        is_one_of(&rule.namespaces, [workload.namespace.as_str()])
            && is_one_of(&rule.labels, workload.labels.iter().map(String::as_str))
            && is_one_of(
                &rule.service_accounts,
                workload.service_accounts.iter().map(String::as_str),
            )
            && is_one_of(&rule.images, names.iter().map(String::as_str))
    })
}

/// The names by which rules know an image: complete, and without its digest when it has a tag, too. Or as
/// it is written when it is none.
fn names(text: &str) -> Vec<String> {
    let Ok(reference) = text.parse::<Reference>() else { return vec![text.to_owned()] };
    let tagged = reference.full_tag().filter(|_| reference.digest.is_some());
    tagged.into_iter().chain([reference.to_string()]).collect()
}

pub(super) async fn judge_image(cx: &Context, asked: &Asked<'_>, image: &str) -> Judged {
    let judged = |outcome, reason: String, rule: &str| Judged {
        image: image.to_owned(),
        outcome,
        reason,
        digest: None,
        pin: None,
        rule: rule.to_owned(),
    };
    let Some(rule) = rule_for(asked.webhook, asked.workload, image) else {
        return judged(asked.webhook.unmatched, "no rule matches".to_owned(), "");
    };
    if rule.mode == Mode::Breakglass {
        let reason = format!("rule {} lets everything pass", rule.name);
        return judged(Outcome::Allow, reason, &rule.name);
    }
    let mut seen = Seen::default();
    let looking = look_at(cx, asked, rule, image, &mut seen);
    let unknown = match timeout_at(asked.until, looking).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_) => Some("the image is being analyzed; try again later".to_owned()),
    };
    seen.found.extend(unknown.map(Found::Unknown));
    let (outcome, reason) = answer(rule, std::mem::take(&mut seen.found));
    let is_pinned = rule.pin != Pin::Off && outcome < Outcome::Block && !image.contains('@');
    let pin = seen.now.filter(|_| is_pinned).map(|now| (rule.pin, now));
    Judged { digest: seen.judged, pin, ..judged(outcome, reason, &rule.name) }
}

/// Notes what it finds as it goes: the time may end before all platforms are judged.
async fn look_at(
    cx: &Context,
    asked: &Asked<'_>,
    rule: &Rule,
    image: &str,
    seen: &mut Seen,
) -> Result<(), AppError> {
    let account = &asked.webhook.account;
    let (members, written) = meant(cx, asked, image, seen).await?;
    seen.found.extend(members.missing.map(Found::Unknown));
    let mut name: Option<String> = None;
    for digest in members.digests {
        if !members.is_index {
            seen.judged = Some(digest);
        }
        let known = cx.handle().read(|view| image::get(view, account, &digest))?;
        let analysed = match known.filter(|known| known.result.is_some()) {
            Some(known) => Ok(known),
            None if asked.is_dry_run => {
                let reason = "the image is not analyzed, and a dry run does not add images";
                seen.found.push(Found::Unknown(reason.to_owned()));
                continue;
            }
            None => images::analysed(cx, account, digest).await?,
        };
        let found = match analysed {
            Ok(image) => {
                // All platforms run under one name.
                name = name.or_else(|| name_to_judge(&image.tags, &digest, written.as_ref()));
                let found = ask_rule(cx, asked, rule, &image, name.as_deref()).await?;
                if members.is_index { found.of(&image) } else { found }
            }
            Err(failure) => Found::Bad(failure),
        };
        let is_decided =
            matches!(found, Found::Bad(_)) && rule.failed >= rule.unknown.max(Outcome::Warn);
        seen.found.push(found);
        if is_decided {
            break;
        }
    }
    Ok(())
}

/// The images that a text in an object means, and its name unless it is an id.
async fn meant(
    cx: &Context,
    asked: &Asked<'_>,
    image: &str,
    seen: &mut Seen,
) -> Result<(Members, Option<Reference>), AppError> {
    let account = &asked.webhook.account;
    // An image by its id, which only the machine has that runs it.
    if let Ok(id) = image.parse::<Digest>() {
        let found = cx.handle().read(|view| image::by_id(view, account, &id))?;
        let members = match found.first() {
            Some(known) => Members::one(known.digest),
            None => {
                let missing = Some("no image with this ID was found".to_owned());
                Members { missing, ..Members::default() }
            }
        };
        return Ok((members, None));
    }
    let written: Reference =
        image.parse().map_err(|error| AppError::invalid(format!("{error}")))?;
    let now = digest_now(cx, account, &written).await?;
    (seen.now, seen.judged) = (Some(now), Some(now));
    let members = images::members_of_name(cx, account, &written, now, asked.is_dry_run).await?;
    Ok((members, Some(written)))
}

/// Whether an analysed image is what a rule asks for.
async fn ask_rule(
    cx: &Context,
    asked: &Asked<'_>,
    rule: &Rule,
    image: &Image,
    name: Option<&str>,
) -> Result<Found, AppError> {
    match (rule.mode, name) {
        (Mode::Analysis | Mode::Breakglass, _) => Ok(Found::Good(None)),
        (Mode::Policy | Mode::Audit, Some(name)) => {
            ask_policy(cx, image, name, &rule.policy, asked.is_dry_run).await
        }
        (Mode::Policy | Mode::Audit, None) => {
            Ok(Found::Unknown("the image has no name to evaluate the policy against".to_owned()))
        }
    }
}

/// The digest that a reference has now, by its registry: a tag may point elsewhere than yesterday.
pub(super) async fn digest_now(
    cx: &Context,
    account: &AccountName,
    reference: &Reference,
) -> Result<Digest, AppError> {
    if let Some(digest) = reference.digest {
        return Ok(digest);
    }
    let names = &cx.runtime.admission.names;
    let key = (cx.account_key(account)?, reference.to_string());
    if let Some((digest, at)) = names.tags.get(&key)
        && at.elapsed() < TAG_TRUSTED
    {
        return Ok(digest);
    }
    let digest = cx.system().registries().digest(account, reference).await?;
    names.tags.insert(key, (digest, Instant::now()));
    Ok(digest)
}

/// What a policy says of an image: by the verdict that is there, or by a fresh one.
async fn ask_policy(
    cx: &Context,
    image: &Image,
    tag: &str,
    policy: &str,
    is_dry_run: bool,
) -> Result<Found, AppError> {
    let account = &image.account;
    let found = cx.handle().read(|view| match policy {
        "" => policy::active(view, account),
        id => policy::get(view, account, id),
    })?;
    let Some(policy) = found else {
        return Ok(Found::Unknown(match policy {
            "" => format!("account {account} has no active policy"),
            id => format!("the admission rule uses policy {id}, which does not exist"),
        }));
    };
    let told = verdict(cx, image, tag, &policy.id, is_dry_run).await?;
    let reason = format!("policy {}: {}", policy.name, told.reason);
    Ok(match told.action {
        Some(Action::Go) => Found::Good(None),
        Some(Action::Warn) => Found::Good(Some(reason)),
        Some(Action::Stop) => Found::Bad(reason),
        None => Found::Unknown(reason),
    })
}

async fn verdict(
    cx: &Context,
    image: &Image,
    tag: &str,
    policy: &str,
    is_dry_run: bool,
) -> Result<Arc<Told>, AppError> {
    let (evaluator, names) = (cx.system().evaluator(), &cx.runtime.admission.names);
    let mut turn = None;
    loop {
        let stored = checks::stored_evaluations(cx, image, tag, policy).await?;
        let newest = match stored.first() {
            Some(newest) if evaluator.is_current(image, newest).await? => Some(newest),
            Some(_) | None => None,
        };
        let known = newest.and_then(|newest| names.told.get(&newest.details));
        match (known, newest, &turn) {
            (Some(known), _, _) => return Ok(known),
            (None, Some(newest), Some(_)) => return told(cx, newest).await,
            (None, None, Some(_)) => {
                let memory = evaluator.memory_budget();
                let judged =
                    evaluator.evaluate(image, tag, Some(policy), !is_dry_run, &memory).await?;
                return Ok(Arc::new(tell(&judged.detail)));
            }
            // Whoever had the turn before may have found it out.
            (None, _, None) => {
                turn = Some(names.turn(&image.digest, tag, policy).lock().await);
            }
        }
    }
}

async fn told(cx: &Context, evaluation: &Evaluation) -> Result<Arc<Told>, AppError> {
    let told = &cx.runtime.admission.names.told;
    if let Some(known) = told.get(&evaluation.details) {
        return Ok(known);
    }
    let evaluator = cx.system().evaluator();
    let judged = evaluator.load_verdict(evaluation, &evaluator.memory_budget()).await?;
    let fresh = Arc::new(tell(&judged.detail));
    told.insert(evaluation.details, Arc::clone(&fresh));
    Ok(fresh)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;

    fn rule(name: &str) -> Rule {
        Rule {
            name: name.into(),
            namespaces: Vec::new(),
            labels: Vec::new(),
            service_accounts: Vec::new(),
            images: Vec::new(),
            mode: Mode::Policy,
            policy: String::new(),
            failed: Outcome::Block,
            unknown: Outcome::Block,
            pin: Pin::Off,
        }
    }

    #[test]
    fn the_first_rule_counts_whose_selectors_all_match() {
        let list = |text: &str| vec![text.to_owned()];
        let webhook = Webhook {
            account: "a".into(),
            name: "w".into(),
            key_hash: [0; 32],
            rules: vec![
                Rule { namespaces: list("kube-*"), ..rule("system") },
                Rule { labels: list("tier=*"), service_accounts: list("ci"), ..rule("ci") },
                Rule { images: list("docker.io/library/*"), ..rule("hub") },
            ],
            unmatched: Outcome::Allow,
            created_at: Timestamp(0),
            last_updated: Timestamp(0),
        };
        let of = |namespace: &str, label: &str, account: &str, image: &str| {
            let workload = Workload {
                namespace: namespace.into(),
                labels: [label.to_owned()].into(),
                service_accounts: [account.to_owned()].into(),
                ..Workload::default()
            };
            rule_for(&webhook, &workload, image).map(|rule| rule.name.clone())
        };
        assert_eq!(of("kube-system", "a=b", "x", "q.io/a").as_deref(), Some("system"));
        assert_eq!(of("shop", "tier=web", "ci", "alpine").as_deref(), Some("ci"));
        assert_eq!(of("shop", "tier=web", "x", "alpine").as_deref(), Some("hub"));
        assert_eq!(of("shop", "a=b", "ci", "q.io/a:1"), None);
        let webhook =
            Webhook { rules: vec![Rule { images: list("q.io/a:1"), ..rule("one") }], ..webhook };
        let pinned = format!("q.io/a:1@{}", Digest::of(b"image"));
        assert!(rule_for(&webhook, &Workload::default(), &pinned).is_some(), "a pinned tag is one");
    }
}
