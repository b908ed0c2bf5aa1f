//! The mock of GitHub.

pub(super) use crate::github::FakeGitHub;
