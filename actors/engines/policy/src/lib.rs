//! The policy engine: evaluates a policy against the facts about an image and returns a verdict.
//!
//! Policies use version 2 of Anchore Enterprise's format. A *mapping* selects the rule sets and
//! allowlists for an image. A *rule* names a *gate* (a category of checks), a *trigger* (one
//! check), parameters and an action. A rule that matches produces *findings*, which an *allowlist*
//! can waive. The *verdict* is the strictest remaining action, unless the image is on the list of
//! allowed or denied images.
//!
//! `validate` parses and checks a document, `policy` prepares it for repeated use, and `evaluate`
//! runs the triggers in [`gates::GATES`]. Finding messages are a stable interface: unless the
//! trigger supplies an ID, the trigger ID that allowlists refer to is a hash of the message.
//!
//! The crate does no I/O or logging, takes the time as an argument, and does not know where the
//! facts come from. A rule that cannot be evaluated produces a finding and a problem, never a clean
//! result.

pub mod compare;
pub mod default;
pub mod difference;
pub mod document;
pub mod earlier;
pub mod evaluate;
pub mod evaluation;
pub mod explain;
pub mod facts;
pub mod fingerprint;
pub mod gates;
pub mod index;
pub mod limits;
pub mod packs;
pub mod pattern;
pub mod policy;
pub mod spec;
pub mod validate;
pub mod waivers;

mod allowlist;
mod clock;
mod cvss3;
mod ids;
mod items;
mod license;
mod lint;
mod mapping;
mod params;
mod python_regex;
mod sboms;
mod sink;
mod version1;

pub use clock::Validity;
pub use compare::Comparison;
pub use document::PolicyDocument;
pub use evaluate::{evaluate, evaluate_source, evaluate_within};
pub use evaluation::{Action, Evaluation, Outcome};
pub use facts::{Dockerfile, DockerfileMode, ImageFacts, ImageName, PolicyContext};
pub use gates::ratings::EpssConditions;
pub use items::Items;
pub use policy::{Policy, RequiredContext, Selection};
pub use sink::Budget;
pub use validate::{parse, validate};
