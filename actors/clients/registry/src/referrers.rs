//! Lists the manifests that one registry holds for a subject: through the referrers API, its
//! fallback tag (distribution specification, "Listing Referrers") and cosign's tags.

use crate::client::Client;
use crate::endpoint::Endpoint;
use crate::error::Error;
use crate::limits::{
    ATTACHMENT_REQUESTS_MAX, ATTACHMENTS_MAX, MANIFEST_BYTES_MAX, REFERRER_PAGES_MAX,
};
use crate::manifest::MediaType;
use crate::oci::{Document, Entry, attachment_tag};
use crate::request::RegistryRequest;
use crate::session::{Session, same_origin};
use crate::tags::next_page;
use futures::{StreamExt, stream};
use http::header::CONTENT_TYPE;
use kedge_artifact::attachment::{Discovery, Origin};
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use std::collections::BTreeMap;

/// A repository at a registry or at a mirror.
#[derive(Clone, Copy)]
pub(crate) struct Repository<'a> {
    pub(crate) client: &'a Client,
    pub(crate) endpoint: &'a Endpoint,
    pub(crate) name: &'a str,
}

/// An attached manifest that has not been read.
pub(crate) struct Link {
    pub(crate) subject: Digest,
    pub(crate) manifest: Digest,
    pub(crate) origin: Origin,
    /// Empty if unknown.
    pub(crate) artifact_type: String,
}

#[derive(Default)]
pub(crate) struct Listing {
    pub(crate) links: Vec<Link>,
    /// The indexes that were read for the links.
    pub(crate) indexes: BTreeMap<Digest, Vec<u8>>,
}

impl Listing {
    pub(crate) fn extend(&mut self, other: Self) {
        self.links.extend(other.links);
        self.indexes.extend(other.indexes);
    }
}

impl Repository<'_> {
    pub(crate) fn reference(self, tag: Option<String>, digest: Option<Digest>) -> Reference {
        let (registry, repository) = (self.endpoint.host.clone(), self.name.to_owned());
        Reference { registry, repository, tag, digest }
    }

    pub(crate) fn too_large(self, limit: u64, name: &'static str) -> Error {
        let what = format!("the list of signatures and attestations of {}", self.name);
        Error::TooLarge { host: self.endpoint.host.clone(), what, limit, name }
    }

    pub(crate) fn check_count(self, count: usize) -> Result<(), Error> {
        match count > ATTACHMENTS_MAX {
            true => Err(self.too_large(ATTACHMENTS_MAX as u64, "attachments per image")),
            false => Ok(()),
        }
    }

    pub(crate) async fn list(
        self,
        subjects: &[Digest],
        known: &Discovery,
    ) -> Result<Listing, Error> {
        let (mut listing, mut denial) = (Listing::default(), None);
        for &subject in subjects {
            let links = defer_denial(self.referrers(subject).await, &mut denial)?;
            match links.filter(|links| !links.is_empty()) {
                Some(links) => listing.links.extend(links),
                // Some registries without the API return an empty list.
                None => {
                    let fallback = self.fallback(subject, known).await;
                    listing.extend(defer_denial(fallback, &mut denial)?);
                }
            }
            let tags = [".sig", ".att", ".sbom"].map(|suffix| self.tag(subject, suffix));
            for result in futures::future::join_all(tags).await {
                listing.links.extend(defer_denial(result, &mut denial)?.map(|manifest| Link {
                    subject,
                    manifest,
                    origin: Origin::CosignTag,
                    artifact_type: String::new(),
                }));
            }
        }
        // Artifactory can return 403 for a missing tag. A denial means "missing" only if other
        // attachments were listed and the credentials still give access to the image.
        if let Some(denial) = denial {
            let subject = listing.links.first().ok_or(denial)?.subject;
            self.client.digest(self.endpoint, &self.reference(None, Some(subject))).await?;
        }
        Ok(listing)
    }

    /// Returns `None` if the registry has no referrers API.
    pub(crate) async fn referrers(self, subject: Digest) -> Result<Option<Vec<Link>>, Error> {
        let deadline = self.client.deadline();
        let session = Session::open(self.client.shared(), self.endpoint, deadline).await?;
        let mut request = RegistryRequest {
            url: session.url(&format!("/v2/{}/referrers/{subject}", self.name)),
            accept: MediaType::OciIndex.as_str(),
            ..RegistryRequest::manifest(&session, self.name, &subject.to_string())
        };
        let mut links = Vec::new();
        for page_index in 0..REFERRER_PAGES_MAX {
            let (entries, next) = match self.page(&session, &request).await {
                Ok(page) => page,
                Err(error) if page_index == 0 && means_no_api(&error) => return Ok(None),
                Err(error @ Error::AuthFailed { .. }) if page_index > 0 => {
                    let what = format!("the referrers list is incomplete: {error}");
                    return Err(Error::NotARegistry { host: session.host(), what });
                }
                Err(error) => return Err(self.name_limit(error)),
            };
            links.extend(links_to(subject, entries));
            self.check_count(links.len())?;
            let Some(next) = next else { return Ok(Some(links)) };
            if !same_origin(&next, &session.base) {
                let what = "the next page of the referrers list is on another host".into();
                return Err(Error::RedirectRefused { host: session.host(), what });
            }
            request.url = next;
        }
        Err(self.too_large(REFERRER_PAGES_MAX as u64, "pages"))
    }

    /// Returns a page's entries and the URL of the next page.
    async fn page(
        self,
        session: &Session,
        request: &RegistryRequest,
    ) -> Result<(Vec<Entry>, Option<url::Url>), Error> {
        let limit = (MANIFEST_BYTES_MAX, "bytes");
        let (headers, body) = session.fetch_body(request, limit, self.client.deadline()).await?;
        if let Some(page) = Document::parse(&body) {
            return Ok((page.manifests.unwrap_or_default(), next_page(&headers, &request.url)));
        }
        let what = "the referrers list is malformed".into();
        match headers.get(CONTENT_TYPE).and_then(|value| MediaType::parse(value.to_str().ok()?)) {
            Some(_) => Err(Error::ManifestUnsupported { reference: request.subject.clone(), what }),
            None => Err(Error::NotARegistry { host: session.host(), what }),
        }
    }

    fn name_limit(self, error: Error) -> Error {
        let Error::TooLarge { limit, name, .. } = error else { return error };
        self.too_large(limit, name)
    }

    async fn fallback(self, subject: Digest, known: &Discovery) -> Result<Listing, Error> {
        // GitLab resolves a missing fallback tag to the subject itself.
        let Some(digest) = self.tag(subject, "").await?.filter(|digest| *digest != subject) else {
            return Ok(Listing::default());
        };
        let bytes = match self.manifest(digest, known).await {
            Ok(bytes) => bytes,
            // By the specification, a tag that is not a valid index lists no referrers.
            Err(Error::ManifestUnsupported { .. }) => return Ok(Listing::default()),
            Err(error) => return Err(self.name_limit(error)),
        };
        let entries = Document::parse(&bytes).and_then(|index| index.manifests).unwrap_or_default();
        self.check_count(entries.len())?;
        let checks: Vec<_> = links_to(subject, entries).map(|it| self.confirm(it, known)).collect();
        let mut checks = stream::iter(checks).buffered(ATTACHMENT_REQUESTS_MAX);
        let mut links = Vec::new();
        while let Some(link) = checks.next().await {
            links.extend(link?);
        }
        Ok(Listing { links, indexes: BTreeMap::from([(digest, bytes)]) })
    }

    /// Drops a known manifest that has been deleted. Registries do not update the fallback tag.
    async fn confirm(self, link: Link, known: &Discovery) -> Result<Option<Link>, Error> {
        if !known.contents.contains_key(&link.manifest) {
            return Ok(Some(link));
        }
        let reference = self.reference(None, Some(link.manifest));
        Ok(if_found(self.client.digest(self.endpoint, &reference).await)?.map(|_| link))
    }

    /// Resolves a tag, if possible with a request that does not count as a pull.
    async fn tag(self, subject: Digest, suffix: &str) -> Result<Option<Digest>, Error> {
        let tag = attachment_tag(subject, suffix);
        match self.client.digest(self.endpoint, &self.reference(Some(tag.clone()), None)).await {
            Ok(Some(digest)) => Ok(Some(digest)),
            Ok(None) | Err(Error::NotARegistry { .. }) => {
                let manifest = self.client.fetch_manifest(self.endpoint, self.name, &tag, None);
                Ok(if_found(manifest.await)?.map(|manifest| manifest.digest))
            }
            Err(error) => if_found(Err(error)),
        }
    }

    pub(crate) async fn manifest(
        self,
        digest: Digest,
        known: &Discovery,
    ) -> Result<Vec<u8>, Error> {
        match known.contents.get(&digest) {
            Some(bytes) => Ok(bytes.clone()),
            None => Ok(self.client.manifest(self.endpoint, self.name, digest).await?.bytes.into()),
        }
    }
}

fn links_to(subject: Digest, entries: Vec<Entry>) -> impl Iterator<Item = Link> {
    entries.into_iter().filter_map(move |entry| {
        let artifact_type = clean_type(entry.artifact_type.as_deref().unwrap_or_default());
        Some(Link { subject, manifest: entry.sha256()?, origin: Origin::Referrer, artifact_type })
    })
}

/// Reduces a media type to the characters and the length that RFC 6838 allows.
pub(crate) fn clean_type(media_type: &str) -> String {
    media_type.chars().filter(char::is_ascii_graphic).take(255).collect()
}

/// The specification requires 404. Registries also return 400, 406 or a web page.
const fn means_no_api(error: &Error) -> bool {
    matches!(
        error,
        Error::NotFound { .. }
            | Error::NotARegistry { .. }
            | Error::Unavailable { status: 501, .. }
    )
}

pub(crate) fn if_found<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NotFound { .. }) => Ok(None),
        other => other.map(Some),
    }
}

fn defer_denial<T: Default>(
    result: Result<T, Error>,
    denial: &mut Option<Error>,
) -> Result<T, Error> {
    match result {
        Err(error @ Error::AuthFailed { .. }) => {
            *denial = Some(error);
            Ok(T::default())
        }
        other => other,
    }
}
