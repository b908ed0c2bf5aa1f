//! Relates the files of installed Python distributions: metadata that another version has replaced, and the
//! libraries that a wheel has copied from an OS package.

use crate::links::split;
use crate::merged::Sighting;
use crate::tree::Squash;
use kedge_artifact::image::FileKind;
use kedge_artifact::package::{Package, PackageKind, SourcePackage};
use kedge_artifact::problem::Problem;
use kedge_catalogers::WHEEL_SBOM_ENDING;
use std::collections::{BTreeMap, HashMap};

impl Squash<'_> {
    /// Removes a distribution if another version was copied into its directory. `COPY` replaces
    /// the files, but not the old metadata, whose name contains the version.
    pub(crate) fn remove_replaced_distributions(&mut self, sightings: &mut Vec<Sighting>) {
        let mut copies: BTreeMap<(&str, &str), Vec<(usize, usize)>> = BTreeMap::new();
        for (index, Sighting { package, path, .. }) in sightings.iter().enumerate() {
            let site = site_of(path).filter(|_| package.kind == PackageKind::Python);
            let Some((site, file)) = site.zip(self.stack.find(path)) else { continue };

            let project = package.purl.split('@').next().unwrap_or_default();
            copies.entry((site, project)).or_default().push((file.place.0.into(), index));
        }

        let mut is_replaced = vec![false; sightings.len()];
        for ((site, _), copies) in copies {
            // Within one layer, the last version is the one whose files are intact.
            let is_intact = |index: usize| self.agrees_with_record(&sightings[index].path);
            let last = copies.iter().max_by_key(|(layer, index)| (*layer, is_intact(*index)));
            let Some(&(last_layer, last)) = last else { continue };

            let Package { name, version, .. } = &sightings[last].package;
            let mut earlier = copies;
            earlier.retain(|(layer, index)| {
                let is_overwritten =
                    || (is_intact(*index), is_intact(last)) == (Some(false), Some(true));
                sightings[*index].package.version != *version
                    && (*layer < last_layer || is_overwritten())
            });
            if earlier.is_empty() || !self.has_code(site, last_layer) {
                continue;
            }

            for (_, index) in earlier {
                is_replaced[index] = true;

                let what = format!("not listed, because {name} {version} has replaced its files");
                let place = format!("/{}", sightings[index].path);
                self.problems.push(Problem::info("python_metadata_replaced", place, what));
            }
        }

        let mut is_replaced = is_replaced.into_iter();
        sightings.retain(|_| is_replaced.next() != Some(true));
    }

    /// Returns whether a distribution's files have the sizes that it has recorded, if it has recorded any.
    fn agrees_with_record(&self, metadata: &str) -> Option<bool> {
        let record = self.stack.find(&format!("{}/RECORD", split(metadata).0))?;
        let sizes = &self.stack.facts(record.place)?.found.recorded_sizes;

        let size_of = |path| Some(self.stack.entry(self.stack.find(path)?.place).size);
        (!sizes.is_empty()).then(|| sizes.iter().all(|(path, size)| size_of(path) == Some(*size)))
    }

    /// Returns true if a layer has more than metadata in a directory.
    fn has_code(&self, site: &str, layer: usize) -> bool {
        self.stack.below(site).iter().any(|file| {
            usize::from(file.place.0) == layer
                && !file.path.contains("-info/")
                && self.stack.entry(file.place).kind != FileKind::Directory
        })
    }

    /// Gives each library in a wheel's `NAME.libs` directory the source package that the wheel's SBOM names.
    pub(crate) fn add_wheel_sources(&self, sightings: &mut [Sighting]) {
        let mut rpms: HashMap<String, &[SourcePackage]> = HashMap::new();
        for file in self.stack.visible() {
            if let Some(release) = file.path.strip_suffix(WHEEL_SBOM_ENDING)
                && let Some((wheel, _)) = release.rsplit_once('-')
                && let Some(facts) = self.stack.facts(file.place)
            {
                rpms.insert(format!("{wheel}.libs"), &facts.found.copied_from);
            }
        }

        for Sighting { package, path, .. } in sightings {
            if let Some(rpms) =
                rpms.get(split(path).0).filter(|_| package.kind == PackageKind::Binary)
            {
                package.source = rpms.iter().find_map(|rpm| source_of(package, rpm));
            }
        }
    }
}

/// Returns the directory that a distribution is installed in, from the path of its metadata.
fn site_of(path: &str) -> Option<&str> {
    let (site, metadata) = split(split(path).0);
    (metadata.ends_with(".dist-info") || metadata.ends_with(".egg-info")).then_some(site)
}

/// Returns the source package of an RPM if it has this library: `krb5-libs` and `libcurl` are built from
/// `krb5` and `curl`.
fn source_of(library: &Package, rpm: &SourcePackage) -> Option<SourcePackage> {
    let name = rpm.name.strip_suffix("-libs").unwrap_or(&rpm.name);
    let (upstream, _) = rpm.version.as_ref()?.rsplit_once('-')?;

    let is_same = name == library.name || name.strip_prefix("lib") == Some(&library.name);
    (is_same && upstream == library.version)
        .then(|| SourcePackage { name: library.name.clone(), version: rpm.version.clone() })
}
