//! Questions to image registries that somebody waits for: does this credential work, what does
//! this name mean now.

use crate::registries::credentials::{self, Candidate, CredentialError, Stored};
use crate::registries::health::RegistryHealth;
use crate::registries::passes;
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use kedge_model::registry::{Registry, RegistryKind};
use kedge_model::tokens::AccountName;
use kedge_registry::login::Pass;
use kedge_registry::{Budget, Credential, Endpoint, Password};
use kedge_source::{ImageSource, ListedImage, RegistrySource};
use kedge_state::query;
use std::sync::Arc;

/// What a reference means at its registry, now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResolvedImage {
    /// Digest of the platform's manifest.
    pub digest: Digest,
    /// Digest of the index it was picked from, or of the manifest itself.
    pub parent_digest: Digest,
    /// Digest of the configuration.
    pub image_id: Digest,
    /// When the image was made, by its own account.
    pub created_at: Option<Timestamp>,
    /// Sum of the layer blobs in bytes.
    pub size_bytes: u64,
    /// Its platform.
    pub platform: Platform,
}

impl From<ListedImage> for ResolvedImage {
    fn from(image: ListedImage) -> Self {
        let ListedImage { digest, root, image_id, created_at, size_bytes, platform, .. } = image;
        Self { digest, parent_digest: root, image_id, created_at, size_bytes, platform }
    }
}

/// Which of the images behind a name are meant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Platforms {
    /// All of them.
    All,
    /// Those for these platforms; each must be there.
    Chosen(Vec<Platform>),
}

/// Image registries as a service. Cheap to share.
pub struct Registries {
    pub(super) shared: Arc<Shared>,
    health: RegistryHealth,
}

impl Registries {
    /// Registries over the node's parts.
    #[must_use]
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared, health: RegistryHealth::default() }
    }

    /// Whether the stored credentials worked at the last check.
    #[must_use]
    pub fn health(&self) -> &RegistryHealth {
        &self.health
    }

    /// Asks the registry whether a credential works. Answers the login that was made for it, if it
    /// takes one: [`Registries::keep_pass`] keeps that once the registry is stored.
    ///
    /// # Errors
    /// What the registry or the network says.
    pub async fn check(&self, candidate: &Candidate<'_>) -> Result<Option<Pass>, Fault> {
        let endpoint = candidate.endpoint(&self.shared)?;
        let account = &candidate.account.0;
        let made = passes::make(&self.shared, account, candidate.kind, &endpoint).await?;
        let credential = match &made {
            Some(Pass { username, password, .. }) => {
                Credential::Basic { username: username.clone(), password: password.clone() }
            }
            None => endpoint.credential.clone(),
        };
        self.shared.registry.ping(&Endpoint { credential, ..endpoint }).await?;
        Ok(made)
    }

    /// Whether an account may store a login of this machine's identity; any other it may.
    ///
    /// # Errors
    /// The setting that does not allow it.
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

    /// Keeps a login for all nodes.
    pub async fn keep_pass(&self, entry: &Registry, pass: &Pass) {
        let owner = self.shared.handle.read(|view| query::account::get(view, &entry.account));
        if let Ok(Some(owner)) = owner {
            passes::keep(&self.shared, entry, &owner.data_key, pass).await;
        }
    }

    /// How a stored registry is reached, before a login is made from its password.
    fn stored_endpoint(&self, entry: &Registry) -> Result<Endpoint, Fault> {
        let owner = self.shared.handle.read(|view| query::account::get(view, &entry.account))?;
        let owner = owner.ok_or_else(|| CredentialError::NoAccount(entry.account.clone()))?;
        let stored = Stored::read(&self.shared, entry.clone(), owner.data_key)?;
        Ok(stored.endpoint(&self.shared)?)
    }

    /// The pulls that a registry last told this node are left for the stored login. Nobody is asked. `None`
    /// when it has told none, or the login cannot be opened: pulls and checks report that.
    #[must_use]
    pub fn budget(&self, entry: &Registry) -> Option<Budget> {
        self.shared.registry.budget(&self.stored_endpoint(entry).ok()?)
    }

    /// The stored password of a registry.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub fn password(&self, entry: &Registry) -> Result<String, Fault> {
        match self.stored_endpoint(entry)?.credential {
            Credential::Basic { password, .. } => Ok(password.expose().to_owned()),
            Credential::Anonymous | Credential::Identity { .. } | Credential::Token { .. } => {
                Ok(String::new())
            }
        }
    }

    /// Finds the image that a reference names, for a platform. The digest of a single image names
    /// that image, whatever it is for.
    ///
    /// # Errors
    /// What the registry says, or that it is no image for that platform.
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

    /// Like [`Registries::resolve`], for a request that names no platform: an index without the default
    /// platform and with only one image means that image.
    ///
    /// # Errors
    /// What the registry returns, or that the index has several images and none for `default`.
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

    /// Finds several images that a reference names, in the order of the index or of the choice.
    ///
    /// # Errors
    /// As [`Registries::resolve`]; one platform that is missing fails all.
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

    /// Finds the images of a reference that a Linux host could start, or all if there are none.
    ///
    /// # Errors
    /// When the registry fails, or one of the images cannot be read.
    pub async fn resolve_for_linux(
        &self,
        account: &AccountName,
        reference: &Reference,
    ) -> Result<Vec<ResolvedImage>, Fault> {
        let mut images = self.source(account, reference).await?.images().await?;
        if images.iter().any(|image| image.may_run_on_linux) {
            images.retain(|image| image.may_run_on_linux);
        }
        Ok(images.into_iter().map(ResolvedImage::from).collect())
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
    })
}
