//! The possible changes to an asset, and the asset after any selection of them.

use crate::base::{BaseLayers, Rebased};
use crate::findings::{self, ByPackage};
use crate::input::{Asset, Checks};
use crate::search::{Reach, Search, Target};
use crate::units::{self, Unit};
use crate::versions::{is_in_series, is_pre_release};
use kedge_artifact::finding::{Finding, Matches};
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_remedy::FixStepKind;
use std::collections::{BTreeMap, HashMap, HashSet};

/// One step of a plan, before it is described.
pub(crate) struct Change<'a> {
    pub(crate) kind: FixStepKind,
    /// The installed packages, each with its replacement unless it is removed. Empty for a new base.
    pub(crate) packages: Vec<(&'a Package, Option<Package>)>,
    pub(crate) before: Vec<&'a Finding>,
    pub(crate) after: Vec<Finding>,
    /// The best version in the installed release series, if the change leaves that series.
    pub(crate) alternative: Option<Target>,
    /// The version that fixes more, if the change stays in the series because that is enough to pass.
    pub(crate) further: Option<Target>,
    pub(crate) from_base: bool,
    pub(crate) needs_base: bool,
}

impl<'a> Change<'a> {
    fn new(kind: FixStepKind) -> Self {
        let (packages, before, after) = (Vec::new(), Vec::new(), Vec::new());
        Self {
            kind,
            packages,
            before,
            after,
            alternative: None,
            further: None,
            from_base: true,
            needs_base: false,
        }
    }

    fn add(&mut self, unit: &Unit<'a>, target: Option<Target>, findings: &ByPackage<'a>) {
        let lists = unit.members.iter().filter_map(|package| findings.get(&package.id));
        self.before.extend(lists.flatten());
        self.from_base &= unit.from_base;
        let members = unit.members.iter().copied();
        match target {
            Some(target) => {
                self.packages.extend(members.zip(target.packages.into_iter().map(Some)));
                self.after.extend(target.findings);
            }
            None => self.packages.extend(members.map(|package| (package, None))),
        }
    }

    fn absorb(&mut self, other: Self) {
        self.packages.extend(other.packages);
        self.before.extend(other.before);
        self.after.extend(other.after);
        self.from_base &= other.from_base;
    }

    /// Takes the alternative if it fixes every blocking finding and adds no finding.
    pub(crate) fn stay_in_series(&mut self, blocks: impl Fn(&Finding) -> bool) {
        let is_needed = self.fixed().into_iter().any(&blocks);
        let is_enough = |target: &mut Target| {
            let open: Vec<&Finding> = target.findings.iter().collect();
            !open.iter().any(|it| blocks(it))
                && findings::difference(&open, &self.before).is_empty()
        };
        let Some(mut target) = self.alternative.take_if(|it| is_needed && is_enough(it)) else {
            return;
        };

        std::mem::swap(&mut self.after, &mut target.findings);
        for ((_, new), other) in self.packages.iter_mut().zip(&mut target.packages) {
            if let Some(new) = new {
                std::mem::swap(new, other);
            }
        }
        self.further = Some(target);
    }

    /// Returns the findings that only the further version fixes.
    pub(crate) fn postponed(&self) -> Vec<&Finding> {
        let Some(further) = &self.further else { return Vec::new() };
        findings::difference(&Vec::from_iter(&self.after), &Vec::from_iter(&further.findings))
    }

    pub(crate) fn fixed(&self) -> Vec<&'a Finding> {
        findings::difference(&self.before, &self.after.iter().collect::<Vec<_>>())
    }

    pub(crate) fn introduced(&self) -> Vec<&Finding> {
        findings::difference(&self.after.iter().collect::<Vec<_>>(), &self.before)
    }
}

pub(crate) struct Scenario<'a> {
    pub(crate) asset: &'a Asset<'a>,
    pub(crate) rebased: Option<&'a Rebased>,
    /// The base's layers in the SBOM to which the package changes apply.
    pub(crate) layers: BaseLayers,
    /// If there is a new base, it is the first change.
    pub(crate) changes: Vec<Change<'a>>,
    /// The kinds of gap that only the target versions have.
    pub(crate) new_gaps: Vec<Problem>,
}

/// The asset after a selection of changes.
pub(crate) struct State<'s> {
    scenario: &'s Scenario<'s>,
    pub(crate) rebased: Option<&'s Rebased>,
    changes: Vec<&'s Change<'s>>,
    pub(crate) findings: Vec<&'s Finding>,
}

impl<'a> Scenario<'a> {
    pub(crate) fn new(
        asset: &'a Asset<'a>,
        checks: &Checks<'_>,
        rebased: Option<&'a Rebased>,
    ) -> Self {
        let (sbom, matches) = start(asset, rebased);
        let current = || BaseLayers::of(sbom, asset.base.map_or(0, |base| base.layer_count));
        let layers = rebased.map_or_else(current, |rebased| rebased.layers.clone());
        let findings = findings::by_package(&matches.findings);
        let is_malware = |package: &&Package| {
            findings.get(&package.id).is_some_and(|list| list.iter().any(|it| it.is_malware()))
        };
        let (malware, others): (Vec<_>, Vec<_>) = sbom.packages.iter().partition(is_malware);
        let mut changes = Vec::new();
        for unit in units::group(&malware, &findings, &layers) {
            let mut change = Change::new(FixStepKind::Remove);
            change.add(&unit, None, &findings);
            changes.push(change);
        }
        let mut search = Search { sbom, findings: &findings, find: checks.find, gaps: Vec::new() };
        changes.extend(upgrades(
            &units::group(&others, &findings, &layers),
            &findings,
            &mut search,
        ));
        if let Some(rebased) = rebased {
            for change in &mut changes {
                change.needs_base = change.from_base || change.kind == FixStepKind::OsPackages;
            }
            let mut base = Change::new(FixStepKind::BaseImage);
            base.before = asset.matches.findings.iter().collect();
            base.after.clone_from(&rebased.matches.findings);
            changes.insert(0, base);
        }
        let mut new_gaps = search.gaps;
        new_gaps.retain(|gap| matches.problems.iter().all(|known| known.code != gap.code));
        new_gaps.sort();
        new_gaps.dedup();
        Self { asset, rebased, layers, changes, new_gaps }
    }

    /// Joins the changes of OS packages, because one command installs them. Those that are required, or
    /// that fix a selected finding, stay apart from the others. Returns the new indexes of `required`.
    pub(crate) fn join_os_packages(
        &mut self,
        required: &[usize],
        is_selected: &dyn Fn(&Finding) -> bool,
    ) -> Vec<usize> {
        let mut joined_required = Vec::new();
        let mut os_changes: BTreeMap<(bool, bool), Change<'a>> = BTreeMap::new();
        for (index, change) in std::mem::take(&mut self.changes).into_iter().enumerate() {
            let is_required = required.contains(&index);
            if change.kind != FixStepKind::OsPackages {
                joined_required.extend(is_required.then_some(self.changes.len()));
                self.changes.push(change);
                continue;
            }

            let key = (is_required, change.fixed().into_iter().any(is_selected));
            if let Some(known) = os_changes.get_mut(&key) {
                known.absorb(change);
            } else {
                os_changes.insert(key, change);
            }
        }

        for ((is_required, _), change) in os_changes {
            joined_required.extend(is_required.then_some(self.changes.len()));
            self.changes.push(change);
        }
        joined_required
    }

    /// Adds the new base to a selection that depends on it.
    pub(crate) fn with_dependencies(&self, selection: &[usize]) -> Vec<usize> {
        let mut complete = selection.to_vec();
        if selection.iter().any(|&index| self.changes[index].needs_base) && !selection.contains(&0)
        {
            complete.push(0);
        }
        complete
    }

    /// Applies the changes with the given indexes.
    pub(crate) fn apply(&self, selection: &[usize]) -> State<'_> {
        let selection = self.with_dependencies(selection);
        let rebased = self.rebased.filter(|_| selection.contains(&0));
        let changes = selection.iter().map(|&index| &self.changes[index]);
        let changes: Vec<_> = changes.filter(|it| it.kind != FixStepKind::BaseImage).collect();
        let packages = changes.iter().flat_map(|change| &change.packages);
        let changed: HashSet<&PackageId> = packages.map(|(package, _)| &package.id).collect();
        let unchanged = start(self.asset, rebased).1.findings.iter();
        let findings = (unchanged.filter(|finding| !changed.contains(&finding.package)))
            .chain(changes.iter().flat_map(|change| &change.after))
            .collect();
        State { scenario: self, rebased, changes, findings }
    }
}

impl State<'_> {
    pub(crate) fn is_unchanged(&self) -> bool {
        self.rebased.is_none() && self.changes.is_empty()
    }

    pub(crate) fn gaps(&self) -> Vec<Problem> {
        let (sbom, matches) = start(self.scenario.asset, self.rebased);
        let mut gaps = matches.gaps(sbom);
        gaps.extend_from_slice(self.new_gaps());
        gaps.extend_from_slice(self.scenario.asset.problems);
        gaps.retain(Problem::is_gap);
        gaps
    }

    /// Returns the gaps that a policy evaluation cannot see.
    pub(crate) fn outside_gaps(&self) -> impl Iterator<Item = &Problem> {
        self.scenario.asset.problems.iter().filter(|problem| problem.is_gap())
    }

    fn new_gaps(&self) -> &[Problem] {
        if self.changes.is_empty() { &[] } else { &self.scenario.new_gaps }
    }

    /// Builds the documents that a policy evaluation reads.
    pub(crate) fn documents(&self) -> (Sbom, Matches) {
        let (sbom, matches) = start(self.scenario.asset, self.rebased);
        let packages = self.changes.iter().flat_map(|change| &change.packages);
        let replacements: HashMap<_, _> = packages.map(|(old, new)| (&old.id, new)).collect();
        let mut sbom = sbom.clone();
        sbom.packages.retain_mut(|package| match replacements.get(&package.id) {
            Some(Some(new)) => {
                package.clone_from(new);
                true
            }
            Some(None) => false,
            None => true,
        });
        let matches = Matches {
            generation: matches.generation.clone(),
            engine: matches.engine.clone(),
            findings: self.findings.iter().map(|&finding| finding.clone()).collect(),
            suppressed: Vec::new(),
            coverage: matches.coverage.clone(),
            problems: [&matches.problems[..], self.new_gaps()].concat(),
            enrichment: matches.enrichment,
        };
        (sbom, matches)
    }
}

/// Returns the documents to which the package changes apply.
pub(crate) fn start<'a>(
    asset: &Asset<'a>,
    rebased: Option<&'a Rebased>,
) -> (&'a Sbom, &'a Matches) {
    rebased.map_or((asset.sbom, asset.matches), |it| (&it.sbom, &it.matches))
}

/// Returns one change for each unit that has a fix.
fn upgrades<'a>(
    units: &[Unit<'a>],
    findings: &ByPackage<'a>,
    search: &mut Search<'_>,
) -> Vec<Change<'a>> {
    let targets = search.run(&units.iter().collect::<Vec<_>>(), Reach::AnyVersion);
    let mut changes = Vec::new();
    let (mut distant_units, mut distant_indexes) = (Vec::new(), Vec::new());
    for (unit, target) in units.iter().zip(targets) {
        let Some(target) = target else { continue };
        let (lead, version) = (unit.lead(), target.packages[0].version.clone());
        let mut change = Change::new(FixStepKind::Upgrade);
        change.add(unit, Some(target), findings);
        if change.fixed().is_empty() {
            continue;
        }
        if lead.kind.is_os() {
            changes.push(Change { kind: FixStepKind::OsPackages, ..change });
            continue;
        }
        if !is_in_series(lead, &version) || is_pre_release(lead, &version) {
            distant_units.push(unit);
            distant_indexes.push(changes.len());
        }
        changes.push(change);
    }
    let alternatives = search.run(&distant_units, Reach::CurrentSeries);
    for (index, alternative) in distant_indexes.into_iter().zip(alternatives) {
        changes[index].alternative = alternative;
    }
    changes
}
