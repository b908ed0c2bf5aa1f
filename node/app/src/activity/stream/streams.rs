//! Shares a node's event streams between users and accounts.

use crate::error::AppError;
use crate::identity::Identity;
use crate::limits::{EVENT_STREAMS_MAX, EVENT_STREAMS_PER_USER_MAX};
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::sync::Arc;

/// A user and the user's home account.
type Owner = (String, AccountName);

/// The owner of each open stream.
#[derive(Clone, Default)]
pub(super) struct Streams(Arc<Mutex<Vec<Owner>>>);

/// A reservation for one open stream, released on drop.
pub(super) struct Slot {
    streams: Streams,
    owner: Owner,
}

impl Streams {
    /// Reserves a slot. An account may open a stream while it holds fewer slots than remain free.
    /// The first account can therefore take half of the slots, the next a quarter, and so on.
    pub(super) fn open(&self, identity: &Identity) -> Result<Slot, AppError> {
        let mut owners = self.0.lock();
        let free = EVENT_STREAMS_MAX.saturating_sub(owners.len());
        let user_count = owners.iter().filter(|(user, _)| *user == identity.user).count();
        let account_count = owners.iter().filter(|(_, home)| *home == identity.home).count();
        if free == 0 {
            let text =
                format!("this node has reached its limit of {EVENT_STREAMS_MAX} event streams");
            return Err(AppError::refused(503, "overloaded", text));
        }
        let reached = if user_count >= EVENT_STREAMS_PER_USER_MAX {
            format!("user {} has reached the limit of {user_count} event streams", identity.user)
        } else if account_count >= free {
            let account = &identity.home;
            format!(
                "account {account} has {account_count} event streams, its full share on this node"
            )
        } else {
            let owner = (identity.user.clone(), identity.home.clone());
            owners.push(owner.clone());
            return Ok(Slot { streams: self.clone(), owner });
        };
        Err(AppError::refused(429, "account_overloaded", format!("{reached}; close one first")))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut owners = self.streams.0.lock();
        if let Some(index) = owners.iter().position(|owner| *owner == self.owner) {
            owners.swap_remove(index);
        }
    }
}
