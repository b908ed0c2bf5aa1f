//! The inputs of an account that affect findings: VEX documents, corrections, exceptions and
//! annotations.

use super::asset::Asset;
use super::record::{Match, State};
use crate::checks::active_exceptions::{self, ActiveExceptions};
use crate::checks::corrections;
use crate::checks::vex::Statements;
use crate::estate::row::{names_of, normalize_name};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::package::Package;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::StatementSource;
use kedge_feeds::vex::Index;
use kedge_matcher::name_hashes;
use kedge_model::annotation::Annotation;
use kedge_model::correction::Correction;
use kedge_model::exception::Exception;
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// The inputs that were in effect at one time.
#[derive(Default)]
pub(super) struct MatchInputs {
    pub(super) vex: Arc<Statements>,
    pub(super) corrections: Vec<Correction>,
    /// The package that each correction is limited to, if any.
    corrected_names: Vec<Option<String>>,
    pub(super) exceptions: Arc<ActiveExceptions>,
    /// By image.
    annotations: HashMap<Digest, Vec<Annotation>>,
    /// Caches [`Self::vex_names`] for as long as the documents are unchanged.
    vex_names: Arc<Mutex<HashMap<String, VexNames>>>,
}

/// The products and subcomponents of the VEX statements about one vulnerability ID.
#[derive(Debug, Clone)]
pub(super) enum VexNames {
    NoStatement,
    /// See [`name_hashes`].
    Hashes(Arc<[u64]>),
    /// There are too many statements to read them all.
    Unknown,
}

/// The difference between two [`MatchInputs`], apart from corrections.
pub(super) struct InputChanges {
    /// By uppercase vulnerability ID.
    exceptions: HashMap<String, Vec<Exception>>,
    documents: Vec<Arc<Index>>,
    pub(super) annotated_images: Vec<Digest>,
}

impl MatchInputs {
    /// Reads the inputs that have not expired. Returns `self` if they are unchanged. Blocks.
    pub(super) fn reread(
        self: &Arc<Self>,
        shared: &Shared,
        account: &AccountName,
        vex: Arc<Statements>,
    ) -> Result<Arc<Self>, Fault> {
        let now = shared.now();
        let all = shared.handle.read(|view| kedge_state::annotation::of_account(view, account))?;
        let mut annotations: HashMap<Digest, Vec<Annotation>> = HashMap::new();
        for annotation in all.into_iter().filter(|annotation| annotation.is_active_at(now)) {
            annotations.entry(annotation.digest).or_default().push(annotation);
        }

        let exceptions = active_exceptions::of_account(shared, account)?;
        let corrections = corrections::of_account(shared, account)?;
        let has_same_vex = vex.mark == self.vex.mark;
        if has_same_vex
            && (Arc::ptr_eq(&exceptions, &self.exceptions) || **exceptions == **self.exceptions)
            && corrections == self.corrections
            && annotations == self.annotations
        {
            return Ok(Arc::clone(self));
        }

        let corrected_name =
            |it: &Correction| corrections::rule(&it.rule).name().map(normalize_name);
        Ok(Arc::new(Self {
            vex,
            corrected_names: corrections.iter().map(corrected_name).collect(),
            corrections,
            exceptions,
            annotations,
            vex_names: if has_same_vex { Arc::clone(&self.vex_names) } else { Arc::default() },
        }))
    }

    /// Returns when the next exception or annotation expires.
    pub(super) fn next_expiry(&self) -> Timestamp {
        let exceptions = self.exceptions.iter().filter_map(|it| it.expires_at);
        let annotations = self.annotations.values().flatten().filter_map(|it| it.expires_at);
        exceptions.chain(annotations).min().unwrap_or(Timestamp(i64::MAX))
    }

    /// Returns true if an asset has inputs of its own, so that it cannot share matches.
    pub(super) fn has_own_inputs(&self, asset: &Asset) -> bool {
        asset.inputs.extended_support.is_some()
            || asset.inputs.has_documents
            || self.annotations.contains_key(&asset.digest)
    }

    /// Tests only the name, because the index lacks some fields that a correction may test.
    pub(super) fn may_correct(&self, package: &Package) -> bool {
        if self.corrected_names.is_empty() {
            return false;
        }

        let own_names: Vec<String> = names_of(package).map(normalize_name).collect();
        self.corrected_names
            .iter()
            .any(|name| name.as_ref().is_none_or(|name| own_names.contains(name)))
    }

    /// Returns the sorted positions of the exceptions for a vulnerability.
    pub(super) fn exceptions_for(&self, matched: &Match) -> Vec<usize> {
        if self.exceptions.is_empty() {
            return Vec::new();
        }

        let positions = matched.ids().flat_map(|id| self.exceptions.positions_for(id));
        let mut positions: Vec<usize> = positions.copied().collect();
        positions.sort_unstable();
        positions.dedup();
        positions
    }

    pub(super) fn vex_names(&self, id: &str) -> VexNames {
        let documents = &self.vex.options.vex;
        if documents.is_empty() {
            return VexNames::NoStatement;
        }
        if let Some(known) = self.vex_names.lock().get(id) {
            return known.clone();
        }

        let names = read_names(documents, id);
        self.vex_names.lock().insert(id.to_owned(), names.clone());
        names
    }

    /// Returns false if none of these inputs can have caused the state of a match in the asset.
    pub(super) fn can_explain(&self, asset: &Asset, matched: &Match, state: State) -> bool {
        match state {
            State::Open | State::Suppressed | State::Fixed => true,
            State::Accepted => {
                let mut positions = self.exceptions_for(matched).into_iter();
                positions.any(|it| asset.may_be_in(&self.exceptions[it].subject.scope))
            }
            State::NotAffected => !self.vex.mark.is_empty() || self.has_own_inputs(asset),
        }
    }

    pub(super) fn changes_since(&self, earlier: &Self) -> InputChanges {
        let mut changes = InputChanges {
            exceptions: HashMap::new(),
            documents: self.vex.changed_documents(&earlier.vex),
            annotated_images: Vec::new(),
        };

        for (one, other) in [(self, earlier), (earlier, self)] {
            let others: HashMap<_, _> = other.exceptions.iter().map(|it| (&it.id, it)).collect();
            for exception in one.exceptions.iter().filter(|it| others.get(&it.id) != Some(it)) {
                changes.exceptions.entry(id_of(exception)).or_default().push(exception.clone());
            }

            let images = one.annotations.iter();
            let changed = images.filter(|(image, all)| other.annotations.get(image) != Some(all));
            changes.annotated_images.extend(changed.map(|(image, _)| *image));
        }
        changes
    }
}

impl InputChanges {
    pub(super) fn has_statements(&self) -> bool {
        !(self.exceptions.is_empty() && self.documents.is_empty())
    }

    pub(super) fn exceptions_for<'a>(
        &'a self,
        matched: &'a Match,
    ) -> impl Iterator<Item = &'a Exception> {
        matched.ids().filter_map(|id| self.exceptions.get(&id.to_ascii_uppercase())).flatten()
    }

    /// Returns true if a VEX statement about the vulnerability was added or removed.
    pub(super) fn has_vex_for(&self, matched: &Match) -> bool {
        self.documents.iter().any(|document| matched.ids().any(|id| document.may_be_about(id)))
    }
}

fn id_of(exception: &Exception) -> String {
    exception.subject.vulnerability.to_ascii_uppercase()
}

fn read_names(documents: &[Arc<dyn StatementSource>], id: &str) -> VexNames {
    let mut hashes = Vec::new();
    for document in documents {
        let Ok(statements) = document.about(id, &|_| true) else { return VexNames::Unknown };
        let names = statements.iter().flat_map(|it| it.products.iter().chain(&it.subcomponents));
        hashes.extend(names.flat_map(|name| name_hashes(name)));
    }

    hashes.sort_unstable();
    hashes.dedup();
    if hashes.is_empty() { VexNames::NoStatement } else { VexNames::Hashes(hashes.into()) }
}
