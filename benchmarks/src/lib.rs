//! Shared benchmark code. `pack`, `tree` and `layout` write and read OCI layouts. `feeds` compares
//! advisory storage with SQLite. `prove` tests real clusters, using `powerloss` to simulate power
//! cuts.
//!
//! The OCI code is used by `mkimage`, which builds the demo images, and `floor`, which measures the
//! minimum work of any scanner. The product does not depend on this crate. `floor` must not use the
//! code that it is a baseline for, or the baseline would change with that code.

#[cfg(feature = "programs")]
pub mod feeds;
pub mod layout;
pub mod pack;
pub mod powerloss;
pub mod prove;
pub mod tree;
