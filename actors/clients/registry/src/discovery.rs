//! Downloads the signatures and attestations of an image, without verifying them.

use crate::client::{Client, Descriptor, check_repository};
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::limits::{
    ATTACHMENT_BYTES_MAX, ATTACHMENT_REQUESTS_MAX, DISCOVERY_BYTES_MAX, DISCOVERY_TIMEOUT,
    INDEXES_MAX, MIRROR_TIMEOUT, PROOF_ATTESTATIONS_MAX,
};
use crate::manifest::MediaType;
use crate::oci::{Document, EMPTY, Entry, IMAGE_CONFIG};
use crate::referrers::{Link, Listing, Repository, clean_type, if_found};
use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use kedge_artifact::attachment::{Attachment, Discovery, Format, Origin};
use kedge_artifact::digest::Digest;
use std::collections::{BTreeMap, VecDeque};
use tokio::time::timeout;

const TOTAL_SIZE_UNIT: &str = "MiB per image";

impl Error {
    /// Returns true if a discovery failed because of its limit on the total size.
    #[must_use]
    pub fn exceeds_discovery_size(&self) -> bool {
        matches!(self, Self::TooLarge { name: TOTAL_SIZE_UNIT, .. })
    }
}

impl Client {
    /// Finds the attachments of `image`, and of `index` if it exists and lists `image`. They
    /// are ordered by subject, manifest and layer position.
    ///
    /// `known` is an earlier result, whose contents are not downloaded again. The contents include
    /// the manifests and indexes that were read, so an unchanged image costs no counted pull.
    ///
    /// # Errors
    /// Any registry failure, and [`Error::TooLarge`] for too many attachments or bytes. A single
    /// unusable attachment is not an error: it has a [`Attachment::problem`].
    pub fn discover<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        repository: &'a str,
        image: Digest,
        index: Option<Digest>,
        known: &'a Discovery,
    ) -> BoxFuture<'a, Result<Discovery, Error>> {
        self.discover_within(endpoint, repository, image, index, known, DISCOVERY_BYTES_MAX)
    }

    /// Returns true if `subject` has cosign 2's tags and no bundle. cosign 3 ignores those tags as
    /// soon as an image has a bundle.
    pub async fn has_only_cosign_tags(
        &self,
        endpoint: &Endpoint,
        repository: &str,
        subject: Digest,
    ) -> Result<bool, Error> {
        let repository = Repository { client: self, endpoint, name: repository };
        let mut links = match repository.list(&[subject], &Discovery::default()).await {
            // Artifactory can deny requests for missing tags.
            Err(Error::AuthFailed { .. }) => return Ok(false),
            listing => listing?.links,
        };
        links.retain(may_be_verifiable);
        Ok(!links.is_empty() && links.iter().all(|link| link.origin == Origin::CosignTag))
    }

    /// Like [`Client::discover`], with a limit on the total size of the contents, known or not.
    ///
    /// # Errors
    /// Above the limit, no blob is downloaded and [`Error::exceeds_discovery_size`] is true.
    pub fn discover_within<'a>(
        &'a self,
        endpoint: &'a Endpoint,
        repository: &'a str,
        image: Digest,
        index: Option<Digest>,
        known: &'a Discovery,
        bytes_max: u64,
    ) -> BoxFuture<'a, Result<Discovery, Error>> {
        Box::pin(async move {
            check_repository(repository)?;
            let repository = Repository { client: self, endpoint, name: repository };
            let work = discover(
                repository,
                image,
                index.filter(|index| *index != image),
                known,
                bytes_max,
            );
            timeout(DISCOVERY_TIMEOUT, work).await.map_err(|_| Error::Timeout {
                host: endpoint.host.clone(),
                what: format!(
                    "reading signatures took more than {} s",
                    DISCOVERY_TIMEOUT.as_secs()
                ),
            })?
        })
    }
}

async fn discover(
    repository: Repository<'_>,
    image: Digest,
    index: Option<Digest>,
    known: &Discovery,
    bytes_max: u64,
) -> Result<Discovery, Error> {
    let (mut listing, mut subjects) = (Listing::default(), vec![image]);
    if let Some(index) = index
        && let Some(listed) = list_index(repository, image, index, known).await?
    {
        listing = listed;
        subjects.push(index);
    }
    listing.extend(list_with_mirrors(repository, &subjects, known).await?);
    let Listing { mut links, indexes } = listing;
    // BuildKit can also publish its manifest as a referrer. The stable sort keeps the link from the
    // index, which a signature of the index covers.
    links.sort_by_key(|link| (link.subject, link.manifest));
    links.dedup_by_key(|link| (link.subject, link.manifest));
    repository.check_count(links.len())?;
    let is_pull = |it: &&Link| may_be_verifiable(it) && !known.contents.contains_key(&it.manifest);
    check_budget(repository, image, links.iter().filter(is_pull).count()).await?;
    let mut download = Download {
        repository,
        known,
        bytes_max,
        total_bytes: indexes.values().map(|bytes| bytes.len() as u64).sum(),
        result: Discovery { attachments: Vec::new(), contents: indexes },
        blobs: BTreeMap::new(),
    };
    download.manifests(&links).await?;
    download.blobs().await
}

/// The verified facts about one image in one index.
#[derive(Clone)]
pub(crate) struct IndexProof {
    lists_image: bool,
    /// BuildKit's attestation manifests (`docs/attestations/attestation-storage.md` in BuildKit).
    attestations: Vec<Digest>,
    /// The index, and the nested indexes that were read.
    indexes: Vec<Digest>,
}

/// Returns the image's attestations in `index`, or `None` unless the index lists the image.
async fn list_index(
    repository: Repository<'_>,
    image: Digest,
    index: Digest,
    known: &Discovery,
) -> Result<Option<Listing>, Error> {
    let Repository { client, endpoint, name } = repository;
    let key = Digest::of(format!("{}/{name}@{index} {image}", endpoint.host).as_bytes());
    let (cache, mut indexes) = (&client.shared().index_proofs, BTreeMap::new());
    let proof = match cache.get(&key) {
        Some(proof) => Some(proof),
        None => if_found(read_index(repository, image, index, known, &mut indexes).await)?,
    };
    let Some(proof) = proof else { return Ok(None) };
    if proof.attestations.len() <= PROOF_ATTESTATIONS_MAX {
        cache.insert(key, proof.clone());
    }
    indexes
        .extend(proof.indexes.iter().filter_map(|it| Some((*it, known.contents.get(it)?.clone()))));
    let origin = Origin::Index(index);
    let link = |manifest| Link { subject: image, manifest, origin, artifact_type: String::new() };
    let links = proof.attestations.into_iter().map(link).collect();
    Ok(proof.lists_image.then_some(Listing { links, indexes }))
}

async fn read_index(
    repository: Repository<'_>,
    image: Digest,
    index: Digest,
    known: &Discovery,
    indexes: &mut BTreeMap<Digest, Vec<u8>>,
) -> Result<IndexProof, Error> {
    let mut queue = VecDeque::from([index]);
    let is_attestation = |entry: &&Entry| {
        entry.annotation("vnd.docker.reference.type") == Some("attestation-manifest")
            && entry.annotation("vnd.docker.reference.digest") == Some(&image.to_string())
    };
    let is_index = |it: &&Entry| MediaType::parse(&it.media_type).is_some_and(MediaType::is_index);
    for _ in 0..INDEXES_MAX {
        let Some(digest) = queue.pop_front() else {
            return Ok(IndexProof {
                lists_image: false,
                attestations: Vec::new(),
                indexes: Vec::new(),
            });
        };
        let bytes = repository.manifest(digest, known).await?;
        let entries = Document::parse(&bytes).and_then(|index| index.manifests).unwrap_or_default();
        indexes.insert(digest, bytes);
        if entries.iter().any(|entry| entry.sha256() == Some(image)) {
            let attestations =
                entries.iter().filter(is_attestation).filter_map(Entry::sha256).collect();
            return Ok(IndexProof {
                lists_image: true,
                attestations,
                indexes: indexes.keys().copied().collect(),
            });
        }
        queue.extend(entries.iter().filter(is_index).filter_map(Entry::sha256));
    }
    Err(repository.too_large(INDEXES_MAX as u64, "nested indexes"))
}

/// Combines the first mirror that has attachments with the registry, because a pull-through cache
/// may lack the referrers API. With such a mirror, the registry may be unavailable.
async fn list_with_mirrors(
    repository: Repository<'_>,
    subjects: &[Digest],
    known: &Discovery,
) -> Result<Listing, Error> {
    for (endpoint, name) in repository.client.mirrors(repository.endpoint, repository.name) {
        let mirror = Repository { client: repository.client, endpoint, name: &name };
        let mut listing = try_list(mirror, subjects, known).await;
        if !listing.links.is_empty() {
            listing.extend(try_list(repository, subjects, known).await);
            return Ok(listing);
        }
    }
    repository.list(subjects, known).await
}

async fn try_list(repository: Repository<'_>, subjects: &[Digest], known: &Discovery) -> Listing {
    let error = match timeout(MIRROR_TIMEOUT, repository.list(subjects, known)).await {
        Ok(Ok(listing)) => return listing,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the request timed out".to_owned(),
    };
    tracing::warn!(registry = repository.endpoint.host, error, "failed to list signatures");
    Listing::default()
}

/// Returns false if the artifact type rules out a supported format. go-containerregistry, which
/// writes cosign's fallback tags, reports the configuration's media type as the artifact type.
fn may_be_verifiable(link: &Link) -> bool {
    let name = link.artifact_type.as_str();
    matches!(name, "" | EMPTY | IMAGE_CONFIG)
        || ["sigstore", "cosign", "in-toto", "dsse", "unknown"].iter().any(|it| name.contains(it))
}

/// Refuses a download that would use up the pull quota without finishing.
async fn check_budget(
    repository: Repository<'_>,
    image: Digest,
    pulls: usize,
) -> Result<(), Error> {
    let Repository { client, endpoint, .. } = repository;
    if pulls == 0 || !endpoint.mirrors.is_empty() {
        return Ok(());
    }
    match client.budget_now(endpoint, &repository.reference(None, Some(image))).await? {
        Some(budget) if pulls > budget.limit as usize => {
            Err(repository.too_large(budget.limit.into(), "pulls in the registry's rate limit"))
        }
        Some(budget) if pulls > budget.remaining as usize => {
            Err(Error::RateLimited { host: endpoint.host.clone(), retry_after: None })
        }
        Some(_) | None => Ok(()),
    }
}

struct Download<'a> {
    repository: Repository<'a>,
    known: &'a Discovery,
    result: Discovery,
    /// The positions of the attachments that need each blob. The key includes the declared size,
    /// so that a descriptor with a wrong size does not affect a correct one.
    blobs: BTreeMap<(Digest, u64), Vec<usize>>,
    total_bytes: u64,
    bytes_max: u64,
}

impl Download<'_> {
    fn reserve(&mut self, bytes: u64) -> Result<(), Error> {
        self.total_bytes += bytes;
        match self.total_bytes > self.bytes_max {
            true => Err(self.repository.too_large(self.bytes_max >> 20, TOTAL_SIZE_UNIT)),
            false => Ok(()),
        }
    }

    async fn manifests(&mut self, links: &[Link]) -> Result<(), Error> {
        let (repository, known) = (self.repository, self.known);
        let wanted = links.iter().filter(|link| may_be_verifiable(link));
        let reads: Vec<_> = wanted.map(|link| repository.manifest(link.manifest, known)).collect();
        let mut reads = stream::iter(reads).buffered(ATTACHMENT_REQUESTS_MAX);
        for link in links {
            let read = if may_be_verifiable(link) { reads.next().await } else { None };
            match read {
                None => self.result.attachments.push(unread(link, None)),
                Some(Ok(bytes)) => self.add_manifest(link, bytes)?,
                // A deleted referrer stays in the fallback tag.
                Some(Err(Error::NotFound { .. })) if link.origin == Origin::Referrer => {}
                Some(Err(error)) => {
                    self.result.attachments.push(unread(link, Some(problem(error)?)))
                }
            }
            repository.check_count(self.result.attachments.len())?;
        }
        Ok(())
    }

    fn add_manifest(&mut self, link: &Link, bytes: Vec<u8>) -> Result<(), Error> {
        self.reserve(bytes.len() as u64)?;
        let layers = Document::parse(&bytes).map(|manifest| manifest.layers.unwrap_or_default());
        self.result.contents.insert(link.manifest, bytes);
        if layers.as_ref().is_none_or(Vec::is_empty) {
            let problem = layers.is_none().then(|| "the attached manifest is malformed".to_owned());
            self.result.attachments.push(unread(link, problem));
        }
        let layers = layers.unwrap_or_default();
        self.repository.check_count(layers.len())?;
        layers.into_iter().try_for_each(|layer| self.add_layer(link, layer))
    }

    fn add_layer(&mut self, link: &Link, layer: Entry) -> Result<(), Error> {
        let media_type = clean_type(&layer.media_type);
        let problem = match layer.sha256().zip(u64::try_from(layer.size).ok()) {
            _ if Format::of(&media_type).is_none() => None,
            None => Some("the attachment has no valid SHA-256 digest and size".to_owned()),
            Some((_, size)) if size > ATTACHMENT_BYTES_MAX => Some(format!(
                "the attachment exceeds the limit of {} MiB",
                ATTACHMENT_BYTES_MAX >> 20
            )),
            Some(blob @ (_, size)) => {
                if !self.blobs.contains_key(&blob) {
                    self.reserve(size)?;
                }
                self.blobs.entry(blob).or_default().push(self.result.attachments.len());
                None
            }
        };
        self.result.attachments.push(Attachment {
            digest: layer.sha256().unwrap_or(link.manifest),
            media_type,
            annotations: layer.annotations.unwrap_or_default(),
            ..unread(link, problem)
        });
        Ok(())
    }

    async fn blobs(self) -> Result<Discovery, Error> {
        let Self { repository, known, mut result, blobs, .. } = self;
        let read = |((digest, size), positions): ((Digest, u64), Vec<usize>)| async move {
            (digest, positions, read_blob(repository, digest, size, known).await)
        };
        let reads: Vec<_> = blobs.into_iter().map(read).collect();
        let mut reads = stream::iter(reads).buffered(ATTACHMENT_REQUESTS_MAX);
        while let Some((digest, positions, read)) = reads.next().await {
            match read {
                Ok(bytes) => drop(result.contents.insert(digest, bytes)),
                Err(error) => {
                    let problem = Some(problem(error)?);
                    positions
                        .iter()
                        .for_each(|i| result.attachments[*i].problem.clone_from(&problem));
                }
            }
        }
        Ok(result)
    }
}

async fn read_blob(
    repository: Repository<'_>,
    digest: Digest,
    size: u64,
    known: &Discovery,
) -> Result<Vec<u8>, Error> {
    if let Some(bytes) = known.contents.get(&digest).filter(|bytes| bytes.len() as u64 == size) {
        return Ok(bytes.clone());
    }
    let Repository { client, endpoint, name } = repository;
    let descriptor = Descriptor { digest, size, media_type: String::new() };
    Ok(client.blob_bytes(endpoint, name, &descriptor, ATTACHMENT_BYTES_MAX).await?.into())
}

fn unread(link: &Link, problem: Option<String>) -> Attachment {
    Attachment {
        subject: link.subject,
        origin: link.origin,
        manifest: link.manifest,
        digest: link.manifest,
        media_type: link.artifact_type.clone(),
        annotations: BTreeMap::new(),
        problem,
    }
}

/// Returns the text of an error that one attachment caused, and passes on a registry failure.
fn problem(error: Error) -> Result<String, Error> {
    let is_of_attachment = matches!(
        error,
        Error::NotFound { .. }
            | Error::SizeMismatch { .. }
            | Error::ManifestUnsupported { .. }
            | Error::TooLarge { .. }
    );
    if is_of_attachment { Ok(error.to_string()) } else { Err(error) }
}
