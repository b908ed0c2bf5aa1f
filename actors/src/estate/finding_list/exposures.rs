//! The exposure of each asset in a table.

use super::asset::Asset;
use super::table::Table;
use kedge_artifact::digest::Digest;
use kedge_cluster::Handle;
use kedge_estate::Numbers;
use kedge_model::exposure::{Assessment, Exposure, Settings};
use kedge_model::tokens::AccountName;
use kedge_state::exposure;
use kedge_state::row::StateError;
use kedge_storage::keyspaces::Keyspace;
use std::collections::HashMap;

#[derive(Default)]
pub(super) struct Exposures {
    settings: Settings,
    marks: HashMap<Digest, Assessment>,
    /// The revision of the marks before they were read.
    revision: Option<u64>,
    pub(super) exposed: Numbers,
    internal: Numbers,
    /// By asset number.
    all: Vec<Exposure>,
}

impl Exposures {
    /// `changed` has the assets that were added, changed or removed since the last update. Blocks.
    pub(super) fn update(
        &mut self,
        handle: &Handle,
        account: &AccountName,
        table: &Table,
        changed: &Numbers,
    ) -> Result<(), StateError> {
        let mut outdated = changed.clone();

        let settings = handle.read(|view| exposure::settings(view, account))?;
        let revision = handle.revision(Keyspace::ExposureMarks);
        if revision.is_none() || revision != self.revision {
            let marks = handle.read(|view| exposure::marks(view, account))?.into_iter();
            let marks: HashMap<_, _> = marks.map(|mark| (mark.image, mark.assessment)).collect();

            let images = marks.keys().chain(self.marks.keys());
            let differing = images.filter(|image| marks.get(image) != self.marks.get(image));
            outdated.extend(differing.filter_map(|image| table.number(image)));
            self.marks = marks;
            self.revision = revision;
        }
        if settings.rules != self.settings.rules {
            outdated |= table.all();
        }
        self.settings = settings;

        self.exposed -= &outdated;
        self.internal -= &outdated;
        self.all.resize(table.number_limit(), Exposure::Unknown);
        for number in outdated & &table.sets.all {
            let exposure = self.assessment(table.asset(number)).exposure;
            self.all[number as usize] = exposure;
            match exposure {
                Exposure::Exposed => self.exposed.insert(number),
                Exposure::Internal => self.internal.insert(number),
                Exposure::Unknown => false,
            };
        }
        Ok(())
    }

    pub(super) fn assessment(&self, asset: &Asset) -> Assessment {
        let by_rule = || self.settings.assess_unmarked(asset.repositories.iter().map(|it| &**it));
        self.marks.get(&asset.digest).cloned().unwrap_or_else(by_rule)
    }

    #[inline]
    pub(super) fn of(&self, asset: u32) -> Exposure {
        self.all.get(asset as usize).copied().unwrap_or_default()
    }

    pub(super) fn select(&self, assets: &Numbers, exposure: Exposure) -> Numbers {
        match exposure {
            Exposure::Exposed => assets & &self.exposed,
            Exposure::Internal => assets & &self.internal,
            Exposure::Unknown => assets - &self.exposed - &self.internal,
        }
    }
}
