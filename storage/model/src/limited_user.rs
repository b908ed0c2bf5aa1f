//! Users of the account `admin` who have only the permissions of their roles.
//!
//! All other users of that account are administrators, whatever their roles.

use crate::account::User;
use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 14;

/// Marks a user as limited until the user is deleted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitedUser {
    pub name: String,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Creates a limited user without a password or a role.
    Create { name: String },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Created(Box<User>),
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::Account(AccountName::admin(), Permission::CreateUser)
    }

    fn level(&self) -> u32 {
        LEVEL
    }

    fn allowed_when_disk_full(&self) -> bool {
        false
    }
}
