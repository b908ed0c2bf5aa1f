//! Requests that may be sent again: a client that got no answer repeats its request with the same
//! `Idempotency-Key`, through any node, and what it asked for happens once.
//!
//! The key becomes the ids of the commands that the request proposes. The state remembers the
//! answer to each id for a day, so a repeated command answers as it did the first time.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_artifact::time::Timestamp;
use kedge_model::tokens::RequestId;
use kedge_sha256::Sha256;
use kedge_state::{request, version};
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

/// Bytes of a request id that say whose key it is.
const KEY_BYTES: usize = 8;
/// Bytes that say what was asked for. The last two count the commands of one request.
const CONTENT_BYTES: usize = 6;
/// From this cluster version on, ids say when the accounts were made: their names are given again. Before,
/// they must be those that nodes of earlier releases make.
const DATED_LEVEL: u32 = 9;

/// When the caller's own account was made, and the one that they act in.
type Made = [Timestamp; 2];

/// What a request asks for, as far as a repetition must be the same.
#[derive(Debug, Clone, Copy)]
pub struct Content<'a> {
    /// Method and path with the query.
    pub target: &'a str,
    /// The body.
    pub body: &'a [u8],
}

/// A repeatable request being answered.
#[derive(Debug, Clone)]
pub struct Repeat {
    prefix: [u8; KEY_BYTES + CONTENT_BYTES],
    count: Arc<AtomicU16>,
    is_repeated: bool,
}

tokio::task_local! {
    static REPEAT: Repeat;
}

fn short_hash<const N: usize>(parts: &[&[u8]]) -> [u8; N] {
    let mut hash = Sha256::new();
    for part in parts {
        // With their lengths: no two lists of parts are the same bytes.
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let hash = hash.finalize();
    let mut bytes = [0; N];
    bytes.copy_from_slice(&hash[..N]);
    bytes
}

/// Whether ids say when the accounts were made, in a cluster that has version `level` since `since`. A
/// request that `is_known` by an id without that was first sent before the upgrade was finalized. It keeps
/// that id, so that it happens once, unless an account is newer.
fn is_dated(level: u32, since: Timestamp, made: Made, is_known: bool) -> bool {
    level >= DATED_LEVEL && (!is_known || made.iter().any(|at| *at > since))
}

impl Repeat {
    fn new(identity: &Identity, made: Option<Made>, key: &str, content: &Content<'_>) -> Self {
        // Whose it is goes into the key: nobody can meet or guess another account's answers.
        let (home, acting) = (identity.home.0.as_bytes(), identity.account.0.as_bytes());
        let times: Vec<[u8; 8]> = made.iter().flatten().map(|at| at.0.to_be_bytes()).collect();
        let mut parts = vec![home, acting, identity.user.as_bytes(), key.as_bytes()];
        parts.extend(times.iter().map(|time| time.as_slice()));
        let whose = short_hash::<KEY_BYTES>(&parts);
        let what = short_hash::<CONTENT_BYTES>(&[content.target.as_bytes(), content.body]);
        let mut prefix = [0; KEY_BYTES + CONTENT_BYTES];
        prefix[..KEY_BYTES].copy_from_slice(&whose);
        prefix[KEY_BYTES..].copy_from_slice(&what);
        Self { prefix, count: Arc::default(), is_repeated: false }
    }

    fn whose(&self) -> [u8; KEY_BYTES] {
        let mut key = [0; KEY_BYTES];
        key.copy_from_slice(&self.prefix[..KEY_BYTES]);
        key
    }

    fn next_id(&self) -> RequestId {
        let mut id = [0; 16];
        id[..KEY_BYTES + CONTENT_BYTES].copy_from_slice(&self.prefix);
        let count = self.count.fetch_add(1, Ordering::Relaxed);
        id[KEY_BYTES + CONTENT_BYTES..].copy_from_slice(&count.to_be_bytes());
        RequestId(id)
    }

    /// Whether this request was answered before.
    #[must_use]
    pub fn is_repeated(&self) -> bool {
        self.is_repeated
    }

    /// Does `work` as this request.
    pub async fn scope<F: Future>(self, work: F) -> F::Output {
        REPEAT.scope(self, work).await
    }
}

/// The id of the next command of the request that is being answered, if that is repeatable.
pub(crate) fn next_id() -> Option<RequestId> {
    REPEAT.try_with(Repeat::next_id).ok()
}

/// Whether the request that is being answered was answered before: what it makes may exist.
pub(crate) fn is_repeated() -> bool {
    REPEAT.try_with(|repeat| repeat.is_repeated).unwrap_or(false)
}

/// Looks up what became of a key. The state must be up to date ([`Context::confirm`]).
///
/// # Errors
/// 422 when the key was used for another request.
pub fn repeat(
    cx: &Context,
    caller: &Identity,
    key: &str,
    content: &Content<'_>,
) -> Result<Repeat, AppError> {
    let look_up = |made: Option<Made>| -> Result<(Repeat, Vec<RequestId>), AppError> {
        let repeat = Repeat::new(caller, made, key, content);
        let whose = repeat.whose();
        Ok((repeat, cx.handle().read(|view| request::beginning(view, &whose))?))
    };
    let made = [
        cx.account_key(&caller.home)?.created_at.unwrap_or_default(),
        cx.account_key(&caller.account)?.created_at.unwrap_or_default(),
    ];
    let version = cx.handle().read(version::version)?;
    let (mut repeat, mut known) = look_up(None)?;
    if version.is_some_and(|it| is_dated(it.level, it.since, made, !known.is_empty())) {
        (repeat, known) = look_up(Some(made))?;
    }
    if known.iter().any(|id| !id.0.starts_with(&repeat.prefix)) {
        let text = "this Idempotency-Key was used for another request";
        return Err(AppError::refused(422, "idempotency_key_reused", text));
    }
    repeat.is_repeated = !known.is_empty();
    Ok(repeat)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Scope;

    fn identity(user: &str, account: &str) -> Identity {
        Identity {
            user: user.to_owned(),
            home: "home".into(),
            account: account.into(),
            scope: Scope::User,
        }
    }

    fn ids(user: &str, account: &str, key: &str, target: &str, body: &str) -> [RequestId; 2] {
        let content = Content { target, body: body.as_bytes() };
        let repeat = Repeat::new(&identity(user, account), None, key, &content);
        [repeat.next_id(), repeat.next_id()]
    }

    #[test]
    fn ids_are_the_same_for_the_same_request_and_no_other() {
        let first = ids("a", "x", "k", "POST /v2/images", "{}");
        assert_eq!(first, ids("a", "x", "k", "POST /v2/images", "{}"));
        assert_ne!(first[0], first[1], "two commands of one request are two");
        assert_eq!(first[0].0[..8], ids("a", "x", "k", "POST /v2/images", "{ }")[0].0[..8]);
        for other in [
            ids("a", "x", "k", "POST /v2/images", "{ }"),
            ids("a", "x", "k", "POST /v2/images?force=true", "{}"),
        ] {
            assert_ne!(first[0].0[8..], other[0].0[8..]);
        }
        for other in [
            ids("b", "x", "k", "POST /v2/images", "{}"),
            ids("a", "y", "k", "POST /v2/images", "{}"),
            ids("a", "x", "j", "POST /v2/images", "{}"),
            ids("ax", "", "k", "POST /v2/images", "{}"),
        ] {
            assert_ne!(first[0].0[..8], other[0].0[..8]);
        }
    }

    #[test]
    fn ids_differ_by_when_either_account_was_made() {
        let content = Content { target: "t", body: b"" };
        let whose = |made: Option<[i64; 2]>| {
            Repeat::new(&identity("a", "x"), made.map(|it| it.map(Timestamp)), "k", &content)
                .whose()
        };
        assert_eq!(
            whose(None),
            [235, 103, 44, 184, 30, 158, 72, 230],
            "what earlier releases make"
        );
        for other in [None, Some([3, 2]), Some([1, 3])] {
            assert_ne!(whose(Some([1, 2])), whose(other));
        }
    }

    #[test]
    fn a_request_from_before_the_end_of_the_upgrade_keeps_its_ids() {
        let (since, older, newer) = (Timestamp(5), [1, 2].map(Timestamp), [1, 6].map(Timestamp));
        assert!(!is_dated(8, since, newer, false));
        assert!(!is_dated(9, since, older, true));
        assert!(is_dated(9, since, older, false));
        assert!(is_dated(9, since, newer, true));
    }

    #[tokio::test]
    async fn only_inside_of_a_scope_there_are_ids() {
        assert!(next_id().is_none() && !is_repeated());
        let content = Content { target: "t", body: b"" };
        let repeat = Repeat::new(&identity("a", "x"), None, "k", &content);
        let inside = repeat.scope(async { (next_id(), next_id()) }).await;
        assert!(inside.0.is_some() && inside.0 != inside.1);
    }
}
