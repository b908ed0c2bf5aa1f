//! Compares a version with an advisory row.

use std::collections::HashMap;

use kedge_artifact::advisory::{Affected, Level, Range, RangeKind, Scope, Verdict};
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::rpm_module::{self, UNKNOWN_STREAM};
use kedge_products::catalog;
use kedge_version::{Options, Scheme, VersionError, ranges};

use crate::matchers::kinds::{self, Data, Naming};
use crate::matchers::{Context, Lookup, Role, os};

/// The position of a version relative to a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Inside(Part),
    /// At or after the fix of one range, and inside no range.
    Fixed,
    Outside,
}

/// The part of a row that contains a version.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    /// Index of a listed version.
    Version(usize),
    Range(usize),
    /// The row covers all versions.
    Whole,
}

/// Why a version could not be compared with a row.
#[derive(Debug)]
pub(crate) enum ComparisonError {
    /// The package's version is invalid for the scheme.
    Version(VersionError),
    /// The row is invalid.
    Row(String),
}

impl Part {
    /// Formats the part as a version constraint.
    pub(crate) fn text(self, row: &Affected) -> String {
        match self {
            Self::Version(index) => format!("= {}", row.versions[index]),
            Self::Range(index) => text(&row.ranges[index]),
            Self::Whole => "all versions".to_owned(),
        }
    }

    /// Returns the fixed version that ends the range.
    pub(crate) fn fixed(self, row: &Affected) -> Option<&str> {
        match self {
            Self::Range(index) => row.ranges[index].fixed.as_deref(),
            Self::Version(_) | Self::Whole => None,
        }
    }
}

/// Formats a range as a version constraint.
fn text(range: &Range) -> String {
    let mut parts = Vec::new();
    if let Some(introduced) = range.introduced.as_deref().filter(|version| *version != "0") {
        parts.push(format!(">= {introduced}"));
    }
    if let Some(fixed) = &range.fixed {
        parts.push(format!("< {fixed}"));
    } else if let Some(last) = &range.last_affected {
        parts.push(format!("<= {last}"));
    }
    if parts.is_empty() { "all versions".to_owned() } else { parts.join(", ") }
}

/// The first two numbers of a version, called its *lead*. Equal versions have equal leads, and
/// comparing leads is 100 times faster than parsing versions. Leads are used as a prefilter,
/// because some rows list hundreds of versions.
type Lead = Option<(u32, u32)>;

/// A row's versions, prepared for comparison.
#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// Leads of the listed versions.
    leads: Vec<Lead>,
    /// Bounds of the ranges.
    ends: Vec<Ends>,
}

/// The IDs of a range's bounds. A package's rows share few distinct bounds, so each is compared
/// only once.
#[derive(Debug, Clone, Copy)]
struct Ends {
    introduced: Option<usize>,
    fixed: Option<usize>,
    last: Option<usize>,
}

/// Assigns IDs to range bounds; equal bounds get the same ID.
#[derive(Debug, Default)]
pub(crate) struct BoundIds {
    known: HashMap<(End, bool, String), usize>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum End {
    Introduced,
    Fixed,
    Last,
}

impl BoundIds {
    pub(crate) fn count(&self) -> usize {
        self.known.len()
    }

    fn of(&mut self, end: End, kind: RangeKind, version: Option<&String>) -> Option<usize> {
        let next = self.known.len();
        let key = (end, kind == RangeKind::Semver, version?.clone());
        Some(*self.known.entry(key).or_insert(next))
    }
}

impl Versions {
    pub(crate) fn of(row: &Affected, numbers: &mut BoundIds) -> Self {
        let ends = |range: &Range| {
            let beginning = |version: &&String| version.trim() != "0";
            let introduced = range.introduced.as_ref().filter(beginning);
            let last = range.last_affected.as_ref().filter(|_| range.fixed.is_none());
            Ends {
                introduced: numbers.of(End::Introduced, range.kind, introduced),
                fixed: numbers.of(End::Fixed, range.kind, range.fixed.as_ref()),
                last: numbers.of(End::Last, range.kind, last),
            }
        };
        Self {
            ends: row.ranges.iter().map(ends).collect(),
            leads: row.versions.iter().map(|version| lead(&row.scope, version)).collect(),
        }
    }
}

/// Returns `None` for versions that only the version scheme can interpret, such as `1!2.0`,
/// `1:2.0-1` or `latest`. The second number is used only for language ecosystems, where it always
/// follows a dot.
fn lead(scope: &Scope, version: &str) -> Lead {
    if version.contains([':', '!']) {
        return None;
    }
    let (first, rest) = number(version.trim_start_matches(|c: char| !c.is_ascii_digit()))?;
    let second = match scope {
        Scope::Ecosystem { .. } => rest.strip_prefix('.').filter(|rest| starts_with_digit(rest)),
        Scope::Distro { .. } | Scope::Cpe => None,
    };
    match second {
        Some(second) => number(second).map(|(second, _)| (first, second)),
        None => Some((first, 0)),
    }
}

/// Splits off the leading number.
fn number(text: &str) -> Option<(u32, &str)> {
    let end = text.bytes().take_while(u8::is_ascii_digit).count();
    let (digits, rest) = text.split_at(end);
    Some((digits.parse().ok()?, rest))
}

fn starts_with_digit(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_digit())
}

/// Compares one version with many rows.
pub(crate) struct VersionComparer<'a> {
    lookup: &'a Lookup<'a>,
    options: Options,
    lead: Lead,
    error: Option<VersionError>,
    /// Cached results by bound ID: whether the version is on the affected side.
    known: Vec<Option<bool>>,
}

impl<'a> VersionComparer<'a> {
    /// `bound_count` is the number of distinct bounds in the rows.
    pub(crate) fn new(lookup: &'a Lookup<'a>, bound_count: usize, options: Options) -> Self {
        let version = lookup.version.as_ref();
        // Java's `1.8.0_392` equals `8_392`.
        let lead = lead(lookup.scope, version).filter(|_| lookup.scheme != Scheme::Jvm);
        let error = lookup.scheme.validate(version).err();
        Self { lookup, options, lead, error, known: vec![None; bound_count] }
    }

    pub(crate) fn version(&self) -> &str {
        &self.lookup.version
    }

    /// Returns the version's position. Invalid ranges are an error only if no valid range contains
    /// the version.
    pub(crate) fn place(
        &mut self,
        row: &Affected,
        versions: &Versions,
    ) -> Result<Place, ComparisonError> {
        if let Some(index) = self.listed(row, versions) {
            return Ok(Place::Inside(Part::Version(index)));
        }
        if let Some(error) = &self.error {
            return Err(ComparisonError::Version(error.clone()));
        }
        if row.ranges.is_empty() && row.versions.is_empty() {
            return without_versions(row);
        }
        let mut after_fix = false;
        let mut broken = None;
        for (index, range) in row.ranges.iter().enumerate() {
            // In NVD, "any version" means that the affected versions are unknown.
            if row.scope == Scope::Cpe && row.verdict == Verdict::Affected && is_open(range) {
                continue;
            }
            match self.range(range, versions.ends[index]) {
                Ok(Place::Inside(_)) => return Ok(Place::Inside(Part::Range(index))),
                Ok(Place::Fixed) => after_fix = true,
                Ok(Place::Outside) => {}
                Err(error) => broken = Some(error.to_string()),
            }
        }
        match (broken, after_fix) {
            (Some(error), _) => Err(ComparisonError::Row(error)),
            (None, true) => Ok(Place::Fixed),
            (None, false) => Ok(Place::Outside),
        }
    }

    /// Returns the index of the listed version that equals this one. An invalid version matches
    /// only identical text.
    fn listed(&self, row: &Affected, versions: &Versions) -> Option<usize> {
        let version = self.lookup.version.as_ref();
        let same = |listed: &str| {
            let scheme = self.lookup.scheme;
            listed == version
                || self.error.is_none() && ranges::same(scheme, version, listed).unwrap_or(false)
        };
        let near = |lead: Lead| lead.is_none() || self.lead.is_none() || lead == self.lead;
        let leads = versions.leads.iter().enumerate();
        leads
            .filter(|(_, lead)| near(**lead))
            .map(|(index, _)| index)
            .find(|index| same(&row.versions[*index]))
    }

    fn range(&mut self, range: &Range, ends: Ends) -> Result<Place, VersionError> {
        let scheme = match (range.kind, self.lookup.scheme) {
            (RangeKind::Ecosystem, own) => own,
            // These schemes order SemVer versions as SemVer does, and also accept their own syntax
            // and build suffixes.
            (
                RangeKind::Semver,
                own @ (Scheme::Npm
                | Scheme::Go
                | Scheme::Bitnami
                | Scheme::Hex
                | Scheme::Pub
                | Scheme::Julia
                | Scheme::Nuget
                | Scheme::Composer),
            ) => own,
            (RangeKind::Semver, _) => Scheme::Semver,
        };
        let Range { introduced, fixed, last_affected, .. } = range;
        let mut is_inside = |number: Option<usize>, bounds| -> Result<bool, VersionError> {
            let Some(number) = number else { return Ok(true) };
            if let Some(known) = self.known[number] {
                return Ok(known);
            }
            let version = &self.lookup.version;
            let inside = ranges::contains_with(scheme, self.options, version, bounds)?;
            self.known[number] = Some(inside);
            Ok(inside)
        };
        if !is_inside(ends.fixed, (None, fixed.as_deref(), None))? {
            return Ok(Place::Fixed);
        }
        let inside = is_inside(ends.introduced, (introduced.as_deref(), None, None))?
            && is_inside(ends.last, (None, None, last_affected.as_deref()))?;
        Ok(if inside { Place::Inside(Part::Whole) } else { Place::Outside })
    }
}

/// Returns true if a row lists a version as affected. A version that cannot be compared counts as
/// affected, so that a search does not miss it.
#[must_use]
pub fn may_affect(row: &Affected, scheme: Scheme, version: &str) -> bool {
    let lookup = Lookup {
        scope: &row.scope,
        name: row.package.as_str().into(),
        level: row.level,
        version: version.into(),
        scheme,
        rule: MatchRule::Distro,
        role: Role::Base,
    };
    let mut bounds = BoundIds::default();
    let versions = Versions::of(row, &mut bounds);

    let place =
        VersionComparer::new(&lookup, bounds.count(), Options::default()).place(row, &versions);
    row.verdict != Verdict::Unaffected && !matches!(place, Ok(Place::Fixed | Place::Outside))
}

const fn is_open(range: &Range) -> bool {
    range.introduced.is_none() && range.fixed.is_none() && range.last_affected.is_none()
}

/// Handles a row without versions. A distribution row or a "not affected" row covers all versions.
/// An OSV row with the verdict "affected" cannot be evaluated. In an NVD row, that verdict means
/// that the affected versions are unknown.
fn without_versions(row: &Affected) -> Result<Place, ComparisonError> {
    match (&row.scope, row.verdict) {
        (Scope::Distro { .. }, _) | (Scope::Ecosystem { .. } | Scope::Cpe, Verdict::Unaffected) => {
            Ok(Place::Inside(Part::Whole))
        }
        (Scope::Cpe, Verdict::Affected | Verdict::UnderInvestigation) => Ok(Place::Outside),
        (Scope::Ecosystem { .. }, Verdict::Affected | Verdict::UnderInvestigation) => {
            Err(ComparisonError::Row("it has no range or version".to_owned()))
        }
    }
}

/// A condition other than the version that a package does not meet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mismatch {
    Architecture,
    Module,
    Platform,
}

/// Checks a row's conditions other than the version.
pub(crate) fn fits(
    row: &Affected,
    package: &Package,
    context: &Context<'_>,
) -> Result<(), Mismatch> {
    if !architecture_fits(row, package) {
        return Err(Mismatch::Architecture);
    }
    if row.scope != Scope::Cpe && !module_fits(row, package) {
        return Err(Mismatch::Module);
    }
    if row.scope == Scope::Cpe && !platform_fits(row, package, context) {
        return Err(Mismatch::Platform);
    }
    Ok(())
}

/// Returns true if [`fits`] accepts the row for every package.
pub(crate) fn always_fits(row: &Affected) -> bool {
    row.qualifiers.architectures.is_empty()
        && row.qualifiers.module.is_none()
        && row.scope != Scope::Cpe
}

fn architecture_fits(row: &Affected, package: &Package) -> bool {
    let wanted = &row.qualifiers.architectures;
    let Some(architecture) = package.architecture.as_deref() else { return true };
    let neutral = |word: &str| matches!(word, "noarch" | "all" | "any");
    wanted.is_empty()
        || neutral(architecture)
        || wanted.iter().any(|word| neutral(word) || canonical(word) == canonical(architecture))
}

/// Normalizes architecture names, which differ between Debian and Red Hat.
pub(crate) fn canonical(architecture: &str) -> &str {
    match architecture {
        "x86_64" | "x64" => "amd64",
        "aarch64" => "arm64",
        "i386" | "i486" | "i586" | "i686" | "x86" => "i386",
        "ppc64el" => "ppc64le",
        other => other,
    }
}

/// The row's module must be a prefix of the package's label, as `nodejs:16` is of
/// `nodejs:16:8060020220101:ad008a3a`. An empty label means that the package is not modular. An
/// unknown label matches every module.
pub(crate) fn module_fits(row: &Affected, package: &Package) -> bool {
    let label = match &package.details {
        PackageDetails::Rpm { module, .. } => module.as_deref(),
        PackageDetails::None
        | PackageDetails::Go { .. }
        | PackageDetails::Java { .. }
        | PackageDetails::Python { .. }
        | PackageDetails::Npm { .. }
        | PackageDetails::Program { .. } => None,
    };
    match (row.qualifiers.module.as_deref(), label) {
        (Some(UNKNOWN_STREAM), _) => {
            let installed = if row.level == Level::Source {
                os::source_version(package)
            } else {
                &package.version
            };
            match row.fix.versions.first() {
                Some(fixed) => rpm_module::may_share_stream(fixed, installed, label),
                // "Not affected" in one stream must not suppress the findings of another.
                None => row.verdict != Verdict::Unaffected && rpm_module::is_modular(installed),
            }
        }
        (None, _) | (_, None) | (Some(""), Some("")) => true,
        (Some(""), Some(_)) => false,
        // RPMs from Oracle's default module streams have no label.
        (Some(_), Some("")) => matches!(&row.scope, Scope::Distro { id, .. } if id == "oracle"),
        (Some(wanted), Some(label)) => rpm_module::label_fits(wanted, label),
    }
}

/// Checks NVD's target software and platform conditions. A library must be listed for its language,
/// because an unrelated program may have the same name.
fn platform_fits(row: &Affected, package: &Package, context: &Context<'_>) -> bool {
    let host = match kinds::of(package.kind).data {
        Data::Cpe(Naming::Library(host)) | Data::EcosystemOrCpe(_, Naming::Library(host)) => host,
        Data::Cpe(Naming::Stated | Naming::Upstream)
        | Data::EcosystemOrCpe(_, Naming::Stated | Naming::Upstream)
        | Data::Distro
        | Data::Ecosystem(_)
        | Data::Nowhere => "",
    };
    let target = row.qualifiers.target_software.as_str();
    let is_own_language = || {
        let product = catalog().by_cpe(&row.package);
        product.is_some_and(|product| product.languages.iter().any(|language| language == target))
    };
    let software_fits = if host.is_empty() {
        context.system.runs(target) || is_own_language()
    } else {
        target == host
    };

    let platforms = &row.qualifiers.platforms;
    let is_host = |platform: &String| {
        !host.is_empty() && platform.strip_prefix("a:").is_some_and(|rest| rest.contains(host))
    };
    let is_here = |platform: &String| context.system.is(platform) || is_host(platform);
    software_fits && (platforms.is_empty() || platforms.iter().any(is_here))
}
