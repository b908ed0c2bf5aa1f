//! Enables every feature of a library that any crate of the workspace uses.
//!
//! Each crate has this one as a development dependency, so `cargo test -p CRATE` reuses the build
//! of `cargo test --workspace`. No release depends on it. See `docs/decisions/029-build.md`.
