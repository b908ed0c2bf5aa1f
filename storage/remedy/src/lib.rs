//! The data types of a fix plan, and their Markdown rendering.
//!
//! `kedge-plan` computes these types and `kedge-api` serves them. Their JSON is part of the REST
//! API, and their doc comments are the descriptions in its OpenAPI document. The crate does no I/O.
//!
//! The tests of `kedge-api` compile this crate as a module to derive the schemas
//! (`docs/decisions/051-layout.md`). Refer to its items with `super::`, never with `crate::`.

mod counts;
mod gap;
mod plan;

mod markdown;

pub use counts::FindingCounts;
pub use gap::NotChecked;
pub use markdown::escape as escape_markdown;
pub use plan::{
    FixPlan, FixStep, FixStepKind, PackageUpgrade, PackageVulnerabilities, PlanBase, PlanFinding,
    PlanOutcome, PlanVerdict, PolicyReason, SeriesAlternative, StepInstruction,
};
