//! Entities whose commands are in their own modules.
//!
//! The commands of the earliest entities are variants of [`Command`]. Their
//! positions cannot change, because existing logs store them. A later entity defines a `Change`
//! enum that implements [`Rules`], and an `Answer` enum. One row in the table below adds these
//! enums to `Command` and `Response`. The row also makes `kedge-state` apply the commands in its
//! module with the entity's name.

use super::needs::Needs;
use super::{Command, Response};
use serde::{Deserialize, Serialize};

/// The properties of a command that do not depend on the state.
pub trait Rules {
    /// Returns the authorization required to propose the command.
    fn needs(&self) -> Needs<'_>;

    /// Returns the minimum cluster version. Older clusters reject the command.
    fn level(&self) -> u32;

    /// Returns true if the command frees space, ends work, signs in or revokes access, and is
    /// therefore accepted while the disk is nearly full.
    fn allowed_when_disk_full(&self) -> bool;
}

/// An entity's `Change`, which converts to a command and has its own type of result.
pub trait EntityChange: Into<Command> {
    type Answer;

    /// Returns `None` if `response` is not from this entity.
    fn answer(response: Response) -> Option<Self::Answer>;
}

/// The entity table. `entities!(make)` calls `make!` with all rows, each `Variant = module;`.
/// Variants are stored by position, so only append.
#[macro_export]
macro_rules! entities {
    ($make:ident) => {
        $make! {
            Role = role;
            Key = key;
            Session = session;
            Audit = audit;
            Day = day;
            Subscription = subscription;
            Exception = exception;
            Progress = progress;
            Group = group;
            Provider = provider;
            Scan = scan;
            Admission = admission;
            Inventory = inventory;
            Integration = integration;
            Reach = reach;
            OwnRole = own_role;
            Import = import;
            Source = source;
            Application = application;
            Archive = archive;
            Report = report;
            Alert = alert;
            ActionPlan = action_plan;
            Annotation = annotation;
            Correction = correction;
            Notification = notification;
            Stig = stig;
            Relationship = relationship;
            Revocation = revocation;
            Lifecycle = lifecycle;
            Backup = backup;
            FeedSync = feed_sync;
            Triage = triage;
            Decision = decision;
            Team = team;
            FirstSeen = first_seen;
            TeamRole = team_role;
            LimitedUser = limited_user;
            Refresh = refresh;
            Retention = retention;
            Worker = worker;
            Signature = signature;
            Verdict = verdict;
            Approval = approval;
            Build = build;
            Ledger = ledger;
            Ticket = ticket;
            Waiver = waiver;
            Loss = loss;
            Usage = usage;
            History = history;
            Exposure = exposure;
            Policy = policy;
            Trust = trust;
        }
    };
}

macro_rules! make {
    ($($name:ident = $module:ident;)*) => {
        /// A command of an entity that has its own module.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Change {
            $(#[doc = concat!("See `", stringify!($module), "`.")] $name(crate::$module::Change),)*
        }

        /// The result of a [`Change`].
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum Answer {
            $(#[doc = concat!("See `", stringify!($module), "`.")] $name(crate::$module::Answer),)*
        }

        impl Change {
            #[must_use]
            pub fn rules(&self) -> &dyn Rules {
                match *self { $(Self::$name(ref change) => change,)* }
            }
        }

        $(
            impl From<crate::$module::Change> for Command {
                fn from(change: crate::$module::Change) -> Self {
                    Self::Entity(Box::new(Change::$name(change)))
                }
            }

            impl EntityChange for crate::$module::Change {
                type Answer = crate::$module::Answer;

                fn answer(response: Response) -> Option<Self::Answer> {
                    let Response::Entity(answer) = response else { return None };
                    let Answer::$name(answer) = *answer else { return None };
                    Some(answer)
                }
            }
        )*
    };
}

entities!(make);
