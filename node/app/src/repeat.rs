//! Idempotent retries. A client that received no response can send its request to any node with the
//! same `Idempotency-Key`, and the request takes effect only once.
//!
//! The IDs of the request's commands are derived from the key. The state stores the result for each
//! ID for one day, so a repeated command returns its first result.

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

/// Bytes of a request ID that identify the key and its owner.
const KEY_BYTES: usize = 8;
/// Bytes that identify the request's content. The last two bytes of the ID number its commands.
const CONTENT_BYTES: usize = 6;
/// From this cluster version on, IDs include the creation times of the accounts, because account
/// names can be reused. In older clusters, IDs must match those from nodes of earlier releases.
const DATED_LEVEL: u32 = 9;

/// The creation times of the caller's own account and of the account in which the caller acts.
type CreationTimes = [Timestamp; 2];

/// The parts of a request that must be the same in a retry.
#[derive(Debug, Clone, Copy)]
pub struct Content<'a> {
    /// Method and path with the query.
    pub target: &'a str,
    pub body: &'a [u8],
}

/// The current request's idempotency key.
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
        // The length prefix keeps different lists of parts from having the same encoding.
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let hash = hash.finalize();
    let mut bytes = [0; N];
    bytes.copy_from_slice(&hash[..N]);
    bytes
}

/// Returns true if IDs include the creation times, in a cluster that reached version `level` at
/// `since`. A request that `is_known` by an ID without them was first sent before the upgrade was
/// finalized. It keeps that ID, so that it takes effect once, unless an account is newer.
fn is_dated(level: u32, since: Timestamp, created: CreationTimes, is_known: bool) -> bool {
    level >= DATED_LEVEL && (!is_known || created.iter().any(|at| *at > since))
}

impl Repeat {
    fn new(
        identity: &Identity,
        created: Option<CreationTimes>,
        key: &str,
        content: &Content<'_>,
    ) -> Self {
        // The owner is part of the ID, so that no account can collide with or guess another's results.
        let (home, acting) = (identity.home.0.as_bytes(), identity.account.0.as_bytes());
        let times: Vec<[u8; 8]> = created.iter().flatten().map(|at| at.0.to_be_bytes()).collect();
        let mut parts = vec![home, acting, identity.user.as_bytes(), key.as_bytes()];
        parts.extend(times.iter().map(|time| time.as_slice()));
        let owner_prefix = short_hash::<KEY_BYTES>(&parts);
        let what = short_hash::<CONTENT_BYTES>(&[content.target.as_bytes(), content.body]);
        let mut prefix = [0; KEY_BYTES + CONTENT_BYTES];
        prefix[..KEY_BYTES].copy_from_slice(&owner_prefix);
        prefix[KEY_BYTES..].copy_from_slice(&what);
        Self { prefix, count: Arc::default(), is_repeated: false }
    }

    fn owner_prefix(&self) -> [u8; KEY_BYTES] {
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

    /// Returns true if the request has been processed before.
    #[must_use]
    pub fn is_repeated(&self) -> bool {
        self.is_repeated
    }

    /// Runs `work` as this request.
    pub async fn scope<F: Future>(self, work: F) -> F::Output {
        REPEAT.scope(self, work).await
    }
}

/// Returns the ID for the current request's next command, if the request has a key.
pub(crate) fn next_id() -> Option<RequestId> {
    REPEAT.try_with(Repeat::next_id).ok()
}

/// Returns true if the current request is a retry. The object that it creates may then exist.
pub(crate) fn is_repeated() -> bool {
    REPEAT.try_with(|repeat| repeat.is_repeated).unwrap_or(false)
}

/// Looks up an idempotency key. The state must be up to date ([`Context::confirm`]).
///
/// # Errors
/// 422 when the key was used for another request.
pub fn repeat(
    cx: &Context,
    caller: &Identity,
    key: &str,
    content: &Content<'_>,
) -> Result<Repeat, AppError> {
    let look_up = |created: Option<CreationTimes>| -> Result<(Repeat, Vec<RequestId>), AppError> {
        let repeat = Repeat::new(caller, created, key, content);
        let owner_prefix = repeat.owner_prefix();
        Ok((repeat, cx.handle().read(|view| request::beginning(view, &owner_prefix))?))
    };
    let created = [
        cx.account_key(&caller.home)?.created_at.unwrap_or_default(),
        cx.account_key(&caller.account)?.created_at.unwrap_or_default(),
    ];
    let version = cx.handle().read(version::version)?;
    let (mut repeat, mut known) = look_up(None)?;
    if version.is_some_and(|it| is_dated(it.level, it.since, created, !known.is_empty())) {
        (repeat, known) = look_up(Some(created))?;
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
            only_account: None,
            key_hash: None,
            is_administrator: false,
            team_route: None,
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
    fn ids_depend_on_both_creation_times() {
        let content = Content { target: "t", body: b"" };
        let owner_prefix = |created: Option<[i64; 2]>| {
            Repeat::new(&identity("a", "x"), created.map(|it| it.map(Timestamp)), "k", &content)
                .owner_prefix()
        };
        assert_eq!(
            owner_prefix(None),
            [235, 103, 44, 184, 30, 158, 72, 230],
            "what earlier releases make"
        );
        for other in [None, Some([3, 2]), Some([1, 3])] {
            assert_ne!(owner_prefix(Some([1, 2])), owner_prefix(other));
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
    async fn ids_exist_only_inside_a_scope() {
        assert!(next_id().is_none() && !is_repeated());
        let content = Content { target: "t", body: b"" };
        let repeat = Repeat::new(&identity("a", "x"), None, "k", &content);
        let inside = repeat.scope(async { (next_id(), next_id()) }).await;
        assert!(inside.0.is_some() && inside.0 != inside.1);
    }
}
