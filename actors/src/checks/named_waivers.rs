//! Determines whether the findings of an image can differ between its names.

use crate::checks::decisions::ActiveDecisions;
use kedge_model::exception::{Exception, Scope};
use std::collections::HashSet;

/// The waivers of an account that apply only in some repositories.
pub(crate) struct NamedWaivers {
    repositories: HashSet<String>,
    /// Whether a VEX statement names any repository.
    has_vex: bool,
}

impl NamedWaivers {
    pub(super) fn new(
        exceptions: &[Exception],
        decisions: &ActiveDecisions,
        has_vex: bool,
    ) -> Self {
        let excepted = exceptions.iter().filter_map(|exception| match &exception.subject.scope {
            Scope::Repository(name) => Some(name),
            Scope::Account | Scope::Image(_) => None,
        });
        Self { repositories: excepted.chain(decisions.repositories()).cloned().collect(), has_vex }
    }

    /// Returns true if a waiver may apply in only some of an image's repositories. An attached
    /// document may name any of them.
    pub(crate) fn distinguish<'a>(
        &self,
        mut repositories: impl Iterator<Item = &'a str> + Clone,
        has_documents: bool,
    ) -> bool {
        let first = repositories.clone().next();
        let has_several = repositories.clone().any(|name| Some(name) != first);
        has_several
            && (self.has_vex
                || has_documents
                || repositories.any(|name| self.repositories.contains(name)))
    }
}
