//! Vulnerability matching and policy evaluation for images.
//!
//! `matcher` computes an image's findings from its SBOM and the active generation. It applies the
//! account's `corrections`, and the *statements* from `vex` documents, `exceptions` and
//! `annotations`. `evaluator` evaluates the findings against a policy, and `verdicts` stores the
//! resulting *verdict* if it has changed. `preview` shows how another policy would change the
//! verdicts, and `prediction` how other packages would.

pub mod alerts;
pub mod annotations;
mod cached_facts;
pub mod corrections;
pub mod decisions;
pub mod evaluator;
pub(crate) mod exceptions;
pub mod export;
mod finding_history;
pub mod history;
pub mod joined;
pub mod matcher;
pub mod memory;
mod policy_context;
pub mod prediction;
pub mod preview;
mod skipped;
mod source_history;
pub mod sources;
pub(crate) mod verdicts;
pub mod vex;
