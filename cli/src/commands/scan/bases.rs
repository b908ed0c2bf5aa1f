//! `--base`: the base image of a target, and the images that could replace it.

use super::ScanArgs;
use super::target::{self, Content, Platforms, ResolvedTarget, TargetFlags};
use crate::Session;
use crate::exit::Failure;
use kedge_artifact::sbom::Sbom;
use kedge_plan::limits::BASE_CANDIDATES_MAX;
use kedge_source::TargetSpec;
use std::sync::Arc;

pub(super) struct Base {
    /// The reference to write after `FROM`.
    pub(super) name: String,
    /// Manifest digest, or empty.
    pub(super) digest: String,
    pub(super) sbom: Sbom,
}

#[derive(Default)]
pub(super) struct Bases {
    pub(super) current: Option<Base>,
    pub(super) candidates: Vec<Base>,
}

/// The arguments of `--base`, which are resolved but not read yet.
pub(super) struct LocatedBases {
    targets: Vec<ResolvedTarget>,
    /// The registry of the scanned image.
    registry: Option<String>,
}

impl LocatedBases {
    pub(super) fn new(args: &ScanArgs, image: &ResolvedTarget) -> Result<Self, Failure> {
        if args.base.len() > BASE_CANDIDATES_MAX + 1 {
            return Err(Failure::usage(format!(
                "--base accepts the current base image and at most {BASE_CANDIDATES_MAX} others"
            )));
        }
        let targets = args.base.iter().map(|text| target::locate(text));
        let targets = targets.collect::<Result<_, _>>()?;
        Ok(Self { targets, registry: registry(image).map(str::to_owned) })
    }

    /// Reads the images, and identifies the current base by its layers.
    pub(super) async fn read(
        self,
        session: &Session,
        args: &ScanArgs,
        image: &Content,
    ) -> Result<Bases, Failure> {
        if self.targets.is_empty() {
            return Ok(Bases::default());
        }
        if image.sbom.target.layers.is_empty() {
            let what = format!("--base needs an image, but {} has no layers", image.name);
            return Err(Failure::usage(what).hint("scan the image itself, or omit --base"));
        }
        let mut flags = flags_beside(args, image);
        let mut bases = Vec::new();
        for (text, located) in args.base.iter().zip(self.targets) {
            flags.registry.is_other_registry = registry(&located) != self.registry.as_deref();
            let reference = reference(text, &located);
            let Content { name, tag, sbom, .. } = args.open(session, text, located, &flags).await?;
            let digest = sbom.target.manifest.map(|it| it.to_string()).unwrap_or_default();
            bases.push(Base { name: reference.or(tag).unwrap_or(name), digest, sbom });
        }
        // An image below the current base is no candidate: it lacks the base's own software.
        let (below, candidates): (Vec<_>, Vec<_>) =
            bases.into_iter().partition(|base| is_built_on(&image.sbom, &base.sbom));
        let current = below.into_iter().max_by_key(|base| base.sbom.target.layers.len());
        if current.is_none() {
            let what = format!("{} is not built on {}", image.name, args.base.join(" or "));
            return Err(Failure::error(what).code("base_not_found").hint(
                "also pass the current base image with --base; if its tag has moved since the \
                 build, pass it by digest",
            ));
        }
        Ok(Bases { current, candidates })
    }
}

/// Returns the flags to read an image that the scanned one is compared with.
pub(super) fn flags_beside(args: &ScanArgs, image: &Content) -> TargetFlags {
    let mut flags = TargetFlags {
        exclude: Vec::new(),
        secrets: false,
        package_files: false,
        omitted: Arc::default(),
        ..args.target_flags.clone()
    };
    if let Some(platform) = &image.sbom.target.platform {
        flags.platform.get_or_insert_with(|| Platforms::Some(vec![platform.clone()]));
    }
    flags
}

pub(super) fn registry(located: &ResolvedTarget) -> Option<&str> {
    let ResolvedTarget::Content(TargetSpec::Registry(reference)) = located else { return None };
    Some(&reference.registry)
}

/// Returns an image reference as the user spells it, which is probably how the Dockerfile does.
fn reference(text: &str, located: &ResolvedTarget) -> Option<String> {
    if let ResolvedTarget::Content(TargetSpec::Engine { name, .. }) = located {
        return Some(name.clone());
    }
    registry(located).map(|_| text.strip_prefix("registry:").unwrap_or(text).to_owned())
}

fn is_built_on(image: &Sbom, base: &Sbom) -> bool {
    let (own, lowest) = (&image.target.layers, &base.target.layers);
    (1..=own.len()).contains(&lowest.len())
        && own.iter().zip(lowest).all(|(a, b)| a.diff_id == b.diff_id)
}
