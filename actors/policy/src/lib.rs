//! The policy engine: a policy document and the facts about one image in, a verdict out.
//!
//! The language is that of Anchore Enterprise's policy documents, version 2: rule sets, mappings,
//! allowlists, lists of allowed and denied images. Gates are data ([`gates::GATES`]): name,
//! triggers, parameters with validators, and the function that checks. Messages are part of the
//! interface, because a finding's id is a hash of its message unless its trigger gives one.
//!
//! Pure: no IO, no clock (the time is passed in), no logging. It must not know where facts come
//! from and must never take "could not be checked" for "nothing found": whatever cannot be
//! evaluated is a finding and a problem.

pub mod compare;
pub mod default;
pub mod difference;
pub mod document;
pub mod earlier;
pub mod evaluate;
pub mod evaluation;
pub mod explain;
pub mod facts;
pub mod gates;
pub mod limits;
pub mod packs;
pub mod pattern;
pub mod policy;
pub mod spec;
pub mod validate;

mod allowlist;
mod cvss3;
mod first;
mod ids;
mod items;
mod license;
mod mapping;
mod params;
mod python_regex;
mod sboms;
mod sink;

pub use compare::Comparison;
pub use document::PolicyDocument;
pub use evaluate::{evaluate, evaluate_source, evaluate_within};
pub use evaluation::{Action, Evaluation};
pub use facts::{Beside, Dockerfile, DockerfileMode, ImageFacts, ImageName};
pub use items::Items;
pub use policy::{Asks, Policy, Selection};
pub use sink::Budget;
pub use validate::{parse, validate};
