//! Registry requests that a caller waits for: checking credentials and resolving references.

use crate::registries::credentials::{self, Candidate, CredentialError, StoredRegistry};
use crate::registries::health::RegistryHealth;
use crate::registries::passes;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::problem::Problem;
use kedge_artifact::reference::Reference;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::tokens::AccountName;
use kedge_registry::login::TemporaryCredentials;
use kedge_registry::{Budget, Credential, Endpoint, Error, Password};
use kedge_source::{ImageSource, ListedImage, RegistrySource};
use kedge_state::account;
use std::sync::Arc;

/// The image that a reference currently resolves to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedImage {
    /// Digest of the platform's manifest.
    pub digest: Digest,
    /// Digest of the image index, or of the manifest if there is no index.
    pub parent_digest: Digest,
    /// Digest of the configuration.
    pub image_id: Digest,
    /// The creation time that the image declares.
    pub created_at: Option<Timestamp>,
    /// Total size of the layer blobs.
    pub size_bytes: u64,
    pub platform: Platform,
    /// Problems of the selection, such as other Windows releases in the index.
    pub notes: Vec<Problem>,
}

impl From<ListedImage> for ResolvedImage {
    fn from(image: ListedImage) -> Self {
        let ListedImage { digest, root, image_id, created_at, size_bytes, platform, .. } = image;
        Self {
            digest,
            parent_digest: root,
            image_id,
            created_at,
            size_bytes,
            platform,
            notes: Vec::new(),
        }
    }
}

/// The images of a reference, divided by operating system.
#[derive(Debug)]
pub struct LinuxSelection {
    /// The images that can run on a Linux host, or all images if none can.
    pub images: Vec<ResolvedImage>,
    pub skipped: Vec<ResolvedImage>,
}

/// Selects images from an image index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Platforms {
    All,
    /// These platforms, all of which must exist.
    Chosen(Vec<Platform>),
}

/// The registry service. Cheap to share.
pub struct Registries {
    pub(super) shared: Arc<Shared>,
    health: RegistryHealth,
}

impl Registries {
    #[must_use]
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared, health: RegistryHealth::default() }
    }

    /// Returns the results of the latest credential checks.
    #[must_use]
    pub fn health(&self) -> &RegistryHealth {
        &self.health
    }

    /// Verifies credentials with the registry. Returns the short-lived token if one was obtained;
    /// store it with `Registries::store_pass` once the registry is stored.
    pub async fn check(
        &self,
        candidate: &Candidate<'_>,
    ) -> Result<Option<TemporaryCredentials>, Fault> {
        let endpoint = candidate.endpoint(&self.shared)?;
        let account = &candidate.account.0;
        let made = passes::make(&self.shared, account, candidate.kind, &endpoint).await?;
        let credential = match &made {
            Some(TemporaryCredentials { username, password, .. }) => {
                Credential::Basic { username: username.clone(), password: password.clone() }
            }
            None => endpoint.credential.clone(),
        };
        self.shared.registry.ping(&Endpoint { credential, ..endpoint }).await?;
        Ok(made)
    }

    /// Fails if the credentials use this machine's identity and the account is not allowed to use
    /// it. The error names the setting.
    pub fn check_identity(
        &self,
        account: &AccountName,
        (kind, user, password): (RegistryKind, &str, &str),
    ) -> Result<(), Fault> {
        let password = Password::new(password.to_owned());
        let credential = Credential::Basic { username: user.to_owned(), password };
        let kind = passes::kind_of(kind);
        Ok(passes::check_identity(&self.shared, &account.0, kind, &credential)?)
    }

    /// Returns true if `HOST[:PORT]` names this machine or its link, outside the allowed networks.
    #[must_use]
    pub fn is_local_host(&self, host: &str) -> bool {
        let networks = self.shared.options.allowed_networks.iter();
        let networks = networks.filter_map(|text| text.parse().ok()).collect();
        kedge_egress::Rules { networks, explicit: true, is_for_tenant: true }.is_local_host(host)
    }

    /// Stores a short-lived token for all nodes.
    pub async fn store_pass(&self, entry: &Registry, pass: &TemporaryCredentials) {
        let owner = self.shared.handle.read(|view| account::get(view, &entry.account));
        if let Ok(Some(owner)) = owner {
            passes::store(&self.shared, entry, &owner.data_key, pass).await;
        }
    }

    /// Returns a stored registry's endpoint, before any token exchange.
    pub(super) fn stored_endpoint(&self, entry: &Registry) -> Result<Endpoint, Fault> {
        let owner = self.shared.handle.read(|view| account::get(view, &entry.account))?;
        let owner = owner.ok_or_else(|| CredentialError::NoAccount(entry.account.clone()))?;
        let stored = StoredRegistry::read(&self.shared, entry.clone(), owner.data_key)?;
        Ok(stored.endpoint(&self.shared)?)
    }

    /// Returns the remaining pulls that the registry last reported to this node, without sending a
    /// request. Returns `None` if the registry reported no number or the credentials cannot be
    /// decrypted. Pulls and checks report the decryption error.
    #[must_use]
    pub fn budget(&self, entry: &Registry) -> Option<Budget> {
        self.shared.registry.budget(&self.stored_endpoint(entry).ok()?)
    }

    /// Decrypts a registry's stored password.
    pub fn password(&self, entry: &Registry) -> Result<String, Fault> {
        match self.stored_endpoint(entry)?.credential {
            Credential::Basic { password, .. } => Ok(password.expose().to_owned()),
            Credential::Anonymous | Credential::Identity { .. } | Credential::Token { .. } => {
                Ok(String::new())
            }
        }
    }

    /// Lists the repositories at `host` that match a pattern, sorted and without the host. Uses the
    /// credentials that apply to all repositories that the pattern can match.
    pub async fn catalog(
        &self,
        account: &AccountName,
        host: &str,
        pattern: &str,
    ) -> Result<Vec<String>, Fault> {
        let endpoint = credentials::for_repository(&self.shared, account, host, pattern).await?;
        let mut names = match self.shared.registry.catalog(&endpoint).await {
            Ok(names) => names,
            Err(
                error @ (Error::NotFound { .. }
                | Error::AuthFailed { .. }
                | Error::NotARegistry { .. }),
            ) => {
                let text = format!(
                    "registry {host} does not list its repositories ({error}); enter the full name \
                     of each repository, or store credentials that may read the catalog"
                );
                return Err(Fault::permanent("catalog_unavailable", 400, text));
            }
            Err(error) => return Err(error.into()),
        };
        names.retain(|name| wildcard(pattern, name));
        names.sort_unstable();
        names.dedup();
        Ok(names)
    }

    /// Resolves a reference for a platform. The digest of a single image resolves to that image,
    /// whatever its platform.
    pub async fn resolve(
        &self,
        account: &AccountName,
        reference: &Reference,
        platform: &Platform,
    ) -> Result<ResolvedImage, Fault> {
        let source = self.source(account, reference).await?;
        if reference.digest.is_some()
            && let [only] = source.platforms().await?.as_slice()
        {
            return of_platform(&source, reference, only).await;
        }
        of_platform(&source, reference, platform).await
    }

    /// Like [`Registries::resolve`], for a request without a platform. An index with only one image
    /// resolves to that image, even if it is not for `default`.
    pub async fn resolve_default(
        &self,
        account: &AccountName,
        reference: &Reference,
        default: &Platform,
    ) -> Result<ResolvedImage, Fault> {
        let missing = match self.resolve(account, reference, default).await {
            Err(fault) if fault.code == "platform_not_found" => fault,
            resolved => return resolved,
        };
        let source = self.source(account, reference).await?;
        match source.platforms().await?.as_slice() {
            [only] => of_platform(&source, reference, only).await,
            _ => Err(missing),
        }
    }

    /// Resolves a reference to several images, in index order or in the order requested. Fails if
    /// any requested platform is missing.
    pub async fn resolve_several(
        &self,
        account: &AccountName,
        reference: &Reference,
        platforms: &Platforms,
    ) -> Result<Vec<ResolvedImage>, Fault> {
        let source = self.source(account, reference).await?;
        let wanted = match platforms {
            Platforms::All => {
                return Ok(source.images().await?.into_iter().map(ResolvedImage::from).collect());
            }
            Platforms::Chosen(platforms) => platforms,
        };
        let mut found: Vec<ResolvedImage> = Vec::with_capacity(wanted.len());
        for platform in wanted {
            let image = of_platform(&source, reference, platform).await?;
            if found.iter().all(|known| known.digest != image.digest) {
                found.push(image);
            }
        }
        Ok(found)
    }

    pub async fn resolve_for_linux(
        &self,
        account: &AccountName,
        reference: &Reference,
    ) -> Result<LinuxSelection, Fault> {
        let mut images = self.source(account, reference).await?.images().await?;
        let has_linux = images.iter().any(|image| image.may_run_on_linux);
        let skipped = images.extract_if(.., |image| has_linux && !image.may_run_on_linux);
        let skipped = skipped.map(ResolvedImage::from).collect();
        Ok(LinuxSelection {
            images: images.into_iter().map(ResolvedImage::from).collect(),
            skipped,
        })
    }

    async fn source(
        &self,
        account: &AccountName,
        reference: &Reference,
    ) -> Result<RegistrySource, Fault> {
        let (registry, repository) = (&reference.registry, &reference.repository);
        let endpoint =
            credentials::for_repository(&self.shared, account, registry, repository).await?;
        Ok(RegistrySource::new(self.shared.registry.clone(), endpoint, reference.clone()))
    }
}

async fn of_platform(
    source: &RegistrySource,
    reference: &Reference,
    platform: &Platform,
) -> Result<ResolvedImage, Fault> {
    let image = source.image(Some(platform)).await?;
    let incomplete =
        || Fault::permanent("not_an_image", 400, format!("{reference} is not an image"));
    let manifest = image.manifest.as_ref().ok_or_else(incomplete)?;
    let config = image.config.as_ref().ok_or_else(incomplete)?;
    Ok(ResolvedImage {
        digest: manifest.digest,
        parent_digest: image.index.unwrap_or(manifest.digest),
        image_id: config.digest,
        created_at: image.image_config.as_ref().and_then(|config| config.created),
        size_bytes: image.layers.iter().map(|layer| layer.size).sum(),
        platform: image.platform.clone().unwrap_or_else(|| platform.clone()),
        notes: image.notes,
    })
}
