//! Searches across everything: vulnerability data, and the images of an account.

pub(crate) mod anchore;
pub(crate) mod kedge;

use crate::Context;
use crate::assets::content::type_word;
use crate::assets::images::ImageView;
use crate::error::AppError;
use crate::identity::{Identity, Need};
use crate::runtime::inventory::Counts;
use crate::runtime::inventory::running;
use kedge_artifact::advisory::{FixState, SeverityRank};
use kedge_artifact::digest::Digest;
use kedge_artifact::enrichment::{KEV_MISSING, KEV_MISSING_TEXT};
use kedge_artifact::finding::Finding;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;
use kedge_cluster::Handle;
use kedge_model::evaluation::Action;
use kedge_model::permission::Permission;
use kedge_state::listing;
use std::collections::HashMap;
use std::sync::Arc;

use kedge_actors::estate::{ImageMatches, PackageFilter, VulnerabilitySelector};
pub(crate) use kedge_actors::estate::{IndexCoverage, Occurrence, Window};
pub(crate) use kedge_actors::feeds::search::{Record, Search};

/// Images with what was looked for, by digest.
#[derive(Debug)]
pub(crate) struct FoundImages<T> {
    /// The images of the page.
    pub images: Vec<(ImageView, Vec<T>)>,
    /// Whether more follow.
    pub is_more: bool,
    /// How many images were looked at.
    pub indexed: IndexCoverage,
}

/// Images with a vulnerability, whether the policy allows them, and how many containers run of each.
#[derive(Debug)]
pub(crate) struct VulnerableImages {
    /// The images with their findings.
    pub found: FoundImages<Occurrence>,
    /// The newest verdicts of the active policy.
    pub verdicts: HashMap<Digest, Action>,
    /// Containers of all images of the account.
    pub containers: Arc<Counts>,
}

/// Images with a package.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ByPackage {
    /// Its name.
    pub name: String,
    /// Only this type: the contract's word or the kind's own.
    pub kind: Option<String>,
    /// Only this version, or versions in this range (`<2.17.1`).
    pub version: Option<String>,
}

/// Images with a vulnerability.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ByVulnerability {
    /// Id or alias; any when there is none.
    pub id: Option<String>,
    /// Only what is known to be exploited.
    pub exploited: bool,
    /// Only in this scope.
    pub scope: Option<String>,
    /// Only in packages of this name.
    pub package: Option<String>,
    /// Only this severity or worse.
    pub severity: Option<SeverityRank>,
    /// Leave out what the vendor will not fix.
    pub vendor_only: bool,
    /// Only images with this newest verdict of the active policy.
    pub verdict: Option<Action>,
    /// Only images that run.
    pub running: bool,
    /// Include findings that an exception, an annotation or a VEX document suppresses.
    pub include_suppressed: bool,
}

impl ByPackage {
    fn takes(&self, package: &Package) -> bool {
        let is_kind = |word: &String| {
            word == type_word(package.kind) || word.eq_ignore_ascii_case(package.kind.as_str())
        };
        self.kind.as_ref().is_none_or(is_kind)
            && (self.is_range() || self.version.as_ref().is_none_or(|v| *v == package.version))
    }

    /// No version begins like a range.
    fn is_range(&self) -> bool {
        self.version.as_ref().is_some_and(|text| text.starts_with(['<', '>', '=', '!', '~', '^']))
    }

    fn filter(&self) -> PackageFilter {
        let range = self.version.clone().filter(|_| self.is_range());
        PackageFilter { name: Some(self.name.clone()), range, ..PackageFilter::default() }
    }
}

impl ByVulnerability {
    fn takes(&self, finding: &Finding) -> bool {
        self.scope.as_ref().is_none_or(|scope| *scope == finding.scope.label())
            && self.package.as_ref().is_none_or(|name| *name == finding.package_name)
            && self.severity.is_none_or(|least| finding.severity >= least)
            && !(self.exploited && finding.kev.is_none())
            && !(self.vendor_only && finding.fix.state == FixState::WontFix)
    }
}

/// What answers that tell what is exploited say when nobody knows it.
///
/// # Errors
/// When the data cannot be read.
pub(crate) async fn exploited_gap(cx: &Context) -> Result<Vec<NotChecked>, AppError> {
    let is_known = cx.system().feeds().has_kev_data().await?;
    let gap = Problem::error(KEV_MISSING, "", KEV_MISSING_TEXT);
    Ok(if is_known { Vec::new() } else { not_checked([&gap]) })
}

/// Records of the data in use, by id: its generation, those after `after`, whether more follow.
///
/// # Errors
/// 400 when nothing leads to records, 403 when the account is not enabled, 409 when nobody knows what
/// is exploited.
pub(crate) async fn search_vulnerabilities(
    cx: &Context,
    caller: &Identity,
    search: Search,
    after: Option<(String, String)>,
    limit: usize,
) -> Result<(String, Vec<Record>, bool), AppError> {
    cx.authorize(caller, &Need::Any)?;
    if !search.is_anchored() {
        let text = "specify an id, a package, a purl or kev=true; the other parameters only filter \
             the results";
        return Err(AppError::invalid(text));
    }
    if search.kev.is_some() {
        cx.system().feeds().require_kev_data().await?;
    }
    Ok(cx.system().feeds().search(search, after, limit).await?)
}

/// Images of the account with a package.
///
/// # Errors
/// 400 for a range that cannot be read, 403.
pub(crate) async fn images_by_package(
    cx: &Context,
    caller: &Identity,
    wanted: &ByPackage,
    window: Window,
) -> Result<FoundImages<Package>, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let (estate, own) = (cx.system().estate(), wanted.clone());
    let takes = move |package: &Package| own.takes(package);
    let found = estate.with_package(&caller.account, wanted.filter(), takes, window).await?;
    with_tags(cx, found).await
}

/// Images of the account with a vulnerability, or with any that is known to be exploited.
///
/// # Errors
/// 400 when neither is asked for, 403, 409 when nobody knows what is exploited.
pub(crate) async fn images_by_vulnerability(
    cx: &Context,
    caller: &Identity,
    wanted: &ByVulnerability,
    window: Window,
) -> Result<VulnerableImages, AppError> {
    cx.allow(caller, Permission::ListImages)?;
    let (estate, own) = (cx.system().estate(), wanted.clone());
    let takes = move |finding: &Finding| own.takes(finding);
    let which = match &wanted.id {
        Some(id) => VulnerabilitySelector::Id(id.clone()),
        None if wanted.exploited => VulnerabilitySelector::Exploited,
        None => {
            let text = "vulnerability_id is required unless known_exploited=true is set";
            return Err(AppError::invalid(text));
        }
    };
    if wanted.exploited {
        cx.system().feeds().require_kev_data().await?;
    }
    // Which images those are is known only when all have been found.
    let is_chosen = wanted.verdict.is_some() || wanted.running;
    let asked = if is_chosen { Window { skip: 0, limit: usize::MAX } } else { window };
    let which = (which, wanted.include_suppressed);
    let mut found = estate.with_vulnerability(&caller.account, which, takes, asked).await?;
    let digests = found.images.iter().map(|(image, _)| image.digest).collect();
    let verdicts = estate.verdicts(&caller.account, digests).await?;
    let containers = running::running_counts(cx, caller).await?;
    if is_chosen {
        found.images.retain(|(image, _)| {
            let verdict = verdicts.get(&image.digest);
            wanted.verdict.is_none_or(|wanted| verdict == Some(&wanted))
                && (!wanted.running || containers.contains_key(&image.digest))
        });
        found.images.drain(..window.skip.min(found.images.len()));
        found.is_more = found.images.len() > window.limit;
        found.images.truncate(window.limit);
    }
    Ok(VulnerableImages { found: with_tags(cx, found).await?, verdicts, containers })
}

pub(crate) async fn with_tags<T>(
    cx: &Context,
    found: ImageMatches<T>,
) -> Result<FoundImages<T>, AppError> {
    let ImageMatches { images, is_more, indexed } = found;
    let (images, rows): (Vec<_>, Vec<_>) = images.into_iter().unzip();
    let read = move |handle: &Handle| handle.read(|view| listing::with_tags(view, images));
    let views = cx.read_blocking(read).await?;
    let images = views.into_iter().map(ImageView::from).zip(rows).collect();
    Ok(FoundImages { images, is_more, indexed })
}
