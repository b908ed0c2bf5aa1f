//! The inputs of an account that affect matching: VEX documents, corrections, exceptions and
//! annotations.

use super::asset::Asset;
use super::record::{Record, State};
use super::table::Table;
use crate::checks::vex::Statements;
use crate::checks::{corrections, exceptions};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_model::annotation::Annotation;
use kedge_model::correction::Correction;
use kedge_model::exception::Exception;
use kedge_model::tokens::AccountName;
use std::collections::HashMap;
use std::sync::Arc;

/// The inputs that were in effect at one time.
#[derive(Default)]
pub(super) struct MatchInputs {
    pub(super) vex: Arc<Statements>,
    pub(super) corrections: Vec<Correction>,
    /// By ID.
    pub(super) exceptions: HashMap<String, Exception>,
    /// By image.
    pub(super) annotations: HashMap<Digest, Vec<Annotation>>,
}

impl MatchInputs {
    /// Reads the inputs that have not expired. Blocks.
    pub(super) fn read(
        shared: &Shared,
        account: &AccountName,
        vex: Arc<Statements>,
    ) -> Result<Self, Fault> {
        let now = shared.now();
        let all = shared.handle.read(|view| kedge_state::annotation::of_account(view, account))?;
        let mut annotations: HashMap<Digest, Vec<Annotation>> = HashMap::new();
        for annotation in all.into_iter().filter(|annotation| annotation.is_active_at(now)) {
            annotations.entry(annotation.digest).or_default().push(annotation);
        }
        let exceptions = exceptions::of_account(shared, account)?.into_iter();
        let exceptions = exceptions.map(|it| (it.id.clone(), it)).collect();
        Ok(Self {
            vex,
            corrections: corrections::of_account(shared, account)?,
            exceptions,
            annotations,
        })
    }

    /// Returns when the next exception or annotation expires.
    pub(super) fn next_expiry(&self) -> Timestamp {
        let exceptions = self.exceptions.values().filter_map(|it| it.expires_at);
        let annotations = self.annotations.values().flatten().filter_map(|it| it.expires_at);
        exceptions.chain(annotations).min().unwrap_or(Timestamp(i64::MAX))
    }

    /// Returns false if none of these inputs can have caused the record's state in the asset.
    pub(super) fn can_explain(&self, asset: &Asset, record: &Record) -> bool {
        match record.state {
            State::Open | State::Suppressed | State::Fixed => true,
            State::Accepted => self.exceptions.values().any(|Exception { subject, .. }| {
                record.is_about(&subject.vulnerability) && asset.may_be_in(&subject.scope)
            }),
            State::NotAffected => {
                !self.vex.mark.is_empty()
                    || asset.inputs.has_documents
                    || self.annotations.contains_key(&asset.digest)
            }
        }
    }

    /// Returns true if the change from `earlier` may affect the findings of any asset.
    pub(super) fn affects_all(&self, earlier: &Self) -> bool {
        self.vex.mark != earlier.vex.mark || self.corrections != earlier.corrections
    }

    /// Returns the assets that the changes to exceptions and annotations may affect.
    pub(super) fn affected_assets(&self, earlier: &Self, table: &Table) -> Numbers {
        let mut assets = Numbers::new();
        for (one, other) in [(self, earlier), (earlier, self)] {
            let changed =
                one.exceptions.values().filter(|it| other.exceptions.get(&it.id) != Some(it));
            for Exception { subject, .. } in changed {
                assets |= table.affected_by(&subject.vulnerability, &subject.scope);
            }
            let images = one.annotations.iter();
            let changed = images.filter(|(image, all)| other.annotations.get(image) != Some(all));
            assets.extend(changed.filter_map(|(image, _)| table.number(image)));
        }
        assets
    }
}
