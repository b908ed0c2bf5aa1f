//! Limits of the YAML parser, with their reasons.

/// Depth of nested maps and lists. The deepest lock files have six levels, workflows twelve.
pub(super) const NESTING_MAX: usize = 64;

/// Maps, lists and scalars per file, across all documents. Each takes about 60 bytes. A
/// pnpm-lock.yaml with 10,000 packages has about 300,000.
pub(super) const NODES_MAX: usize = 1_000_000;
