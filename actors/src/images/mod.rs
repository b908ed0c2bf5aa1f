//! Images: their analysis, and reading what it found.

pub mod analyzer;
pub mod analyzers;
pub mod ancestors;
mod bases;
pub mod contents;
pub mod imported;
pub mod layers;
pub(crate) mod progress;
pub mod reanalysis;
pub mod results;
pub(crate) mod stacks;
pub mod version;
