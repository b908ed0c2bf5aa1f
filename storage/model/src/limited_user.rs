//! Creates users without a role.
//!
//! Before cluster version 28, all other users of the account `admin` were administrators.

use crate::account::User;
use crate::command::Needs;
use crate::command::entities::Rules;
use crate::permission::Permission;
use crate::tokens::AccountName;
use serde::{Deserialize, Serialize};

/// The first cluster version that supports these commands.
pub const LEVEL: u32 = 14;

/// Before cluster version 28, marks a user of `admin` who is not an administrator.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitedUser {
    pub name: String,
}

/// The commands of this module.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Creates a limited user without a password or a role.
    Create { name: String },
    /// Creates a user of any account without a password or a role.
    CreateIn { account: AccountName, name: String },
}

/// The result of a [`Change`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    Created(Box<User>),
}

impl Change {
    #[must_use]
    pub fn account(&self) -> &AccountName {
        match self {
            Self::Create { .. } => AccountName::admin(),
            Self::CreateIn { account, .. } => account,
        }
    }
}

impl Rules for Change {
    fn needs(&self) -> Needs<'_> {
        Needs::Account(self.account(), Permission::CreateUser)
    }

    fn level(&self) -> u32 {
        match self {
            Self::Create { .. } => LEVEL,
            Self::CreateIn { .. } => crate::role::ADMINISTRATOR_LEVEL,
        }
    }

    fn allowed_when_disk_full(&self) -> bool {
        false
    }
}
