//! Plans for small assets, with the real matcher and policy engine.

mod bases;
mod fixture;
mod places;
mod properties;
mod steps;
mod verdicts;
