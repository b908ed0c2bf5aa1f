//! Determines which layer installed an OS package.

use crate::layer::LayerFacts;
use crate::stack::{Place, VisibleEntry};
use kedge_artifact::package::Package;
use std::collections::HashSet;
use std::sync::Arc;

/// Earlier versions of one package database. The visible database comes from the last layer that
/// installed anything, so it does not show which layer installed a given package.
#[derive(Default)]
pub(crate) struct History<'a> {
    /// From upper to lower layers, excluding the visible version.
    versions: Option<Vec<Version<'a>>>,
}

/// The location and packages of one version of the database.
type Version<'a> = (Place, HashSet<PackageName<'a>>);

type PackageName<'a> = (&'a str, &'a str, Option<&'a str>);

fn package_name(package: &Package) -> PackageName<'_> {
    (&package.name, &package.version, package.architecture.as_deref())
}

impl<'a> History<'a> {
    /// Returns the layer that installed the package. This is the lowest layer whose version of the
    /// database lists the package, provided that all later versions list it too.
    pub(crate) fn origin(
        &mut self,
        layers: &'a [Arc<LayerFacts>],
        visible: &VisibleEntry<'_>,
        package: &Package,
    ) -> Place {
        let versions = self.versions.get_or_insert_with(|| older(layers, visible));
        let held = versions.iter().take_while(|(_, names)| names.contains(&package_name(package)));
        held.last().map_or(visible.place, |(place, _)| *place)
    }
}

fn older<'a>(layers: &'a [Arc<LayerFacts>], visible: &VisibleEntry<'_>) -> Vec<Version<'a>> {
    let mut versions = Vec::new();
    let path = visible.path.as_ref();
    for index in (0..visible.place.0).rev() {
        let layer: &'a LayerFacts = &layers[usize::from(index)];
        if let Some(row) = layer.entries.find(path) {
            let Ok(at) = layer.found.binary_search_by_key(&row, |facts| facts.row) else { break };
            let names = layer.found[at].found.packages.iter().map(package_name).collect();
            versions.push(((index, row), names));
        }
        if layer.whiteouts.binary_search_by(|hidden| hidden.as_str().cmp(path)).is_ok() {
            break;
        }
    }
    versions
}
