//! Computes fix plans: the changes that remove an asset's findings, and the verdict after them.
//!
//! A *unit* is a set of packages that must have the same version. `search` finds each unit's target
//! version by matching the fixed versions of its advisories again, and `base` replaces the base
//! image's packages with those of a candidate. A *scenario* holds these changes and applies any
//! selection of them to the SBOM. `minimal` selects the changes that the policy requires, and the
//! remaining modules describe the result. See `docs/reference/fix-plans.md` for the user's view.
//!
//! The crate does no I/O and reads no clock. The caller supplies matching and policy evaluation as
//! functions, so a prediction uses the same data, VEX statements and exceptions as a real result.

pub mod limits;

mod input;

mod findings;
mod units;
mod versions;

mod advice;
mod base;
mod search;

mod gate;
mod minimal;
mod scenario;

mod instructions;
mod library;
mod origin;
mod places;
mod reasons;
mod steps;
mod text;

mod assemble;

pub use advice::Advice;
pub use assemble::{plan, plan_with_selection};
pub use base::is_newer_tag;
pub use input::{Asset, BaseCandidate, Checks, CurrentBase, PolicyCheck, Prediction};
pub use instructions::is_plain_package;
pub use kedge_assess::Threshold;
pub use versions::{is_major_upgrade, series_range};
