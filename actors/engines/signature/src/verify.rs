//! Verifies all attachments of an image.

use crate::check::Outcome;
use crate::limits::{PROVENANCE_BYTES_MAX, TEXT_BYTES_MAX, UNTRUSTED_TREE_BYTES_MAX};
use crate::material::Material;
use crate::provenance;
use crate::statement::Statement;
use crate::trust::{Method, Trust};
use kedge_artifact::attachment::{Attachment, Discovery, Format, Origin};
use kedge_artifact::attestation::{Attestation, Attestations, CertificateIdentity, Kind};
use kedge_artifact::digest::Digest;
use kedge_artifact::text::truncate_bytes;
use kedge_artifact::time::Timestamp;
use sigstore_verify::crypto::{CertificateInfo, FulcioCiClaims};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Verification {
    pub attestations: Attestations,
    /// The SBOMs and VEX documents that a trusted signer signed.
    pub documents: Vec<Document>,
    /// A signature was refused because it is newer than this machine's clock. Do not cache the result.
    pub is_provisional: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Document {
    /// The digest of the attachment that holds the document.
    pub digest: Digest,
    pub subject: Digest,
    pub kind: Kind,
    pub signers: Vec<String>,
    pub signed_at: Option<Timestamp>,
    pub content: Vec<u8>,
}

impl Trust {
    #[must_use]
    pub fn verify(&self, discovery: &Discovery) -> Verification {
        let mut run =
            Run { trust: self, discovery, signatures: Vec::new(), result: Verification::default() };
        run.result.attestations.trusted_signers =
            self.signers.iter().map(|it| it.name.clone()).collect();
        // The statements in an index depend on the signatures of the index.
        let mut attachments: Vec<_> = discovery.attachments.iter().collect();
        attachments.sort_by_key(|it| matches!(it.origin, Origin::Index(_)));
        for attachment in attachments {
            let mut item = unverified(attachment);
            if let Err(reason) = run.inspect(attachment, &mut item) {
                item.signers.clear();
                item.reason = Some(printable(&reason));
            }
            run.result.attestations.items.push(item);
        }
        run.result.attestations.items.sort_by_key(|it| (it.kind, !it.is_verified()));
        run.result
    }
}

struct Run<'a> {
    trust: &'a Trust,
    discovery: &'a Discovery,
    /// The valid image signatures, whatever their signers are trusted for. A signature of an index
    /// also signs the statements in that index.
    signatures: Vec<Attestation>,
    result: Verification,
}

impl Run<'_> {
    /// Fills in `item` as far as the attachment can be read. Fails unless it is verified.
    fn inspect(&mut self, attachment: &Attachment, item: &mut Attestation) -> Result<(), String> {
        let Attachment { media_type, annotations, digest, subject, problem, .. } = attachment;
        if let Some(problem) = problem {
            return Err(problem.clone());
        }
        let Some(format) = Format::of(media_type) else {
            item.kind = guess_kind(media_type);
            return Err("it is not a cosign signature or a signed attestation".to_owned());
        };
        let content = self.discovery.contents.get(digest).ok_or("its content is not available")?;
        let material = match format {
            Format::Bundle => Some(Material::from_bundle(content)?),
            Format::Envelope => Some(Material::from_envelope(content, annotations)?),
            Format::SimpleSigning => Some(Material::from_payload(content, annotations)?),
            Format::Statement => None,
        };
        let statement = match (material.as_ref().and_then(Material::statement), format) {
            (Some(json), _) => Statement::parse(json)?,
            (None, Format::Statement) => Statement::parse(content)?,
            (None, Format::SimpleSigning) => Statement::parse_simple_signing(content)?,
            // `cosign sign-blob` of the manifest. cosign does not accept it as an image signature.
            (None, _) => Statement::without_predicate(Kind::Other, *subject),
        };
        item.kind = statement.kind;
        item.predicate_type = statement.predicate_type.as_deref().map(printable);
        let claims = match &material {
            Some(material) => self.find_signers(material, &statement, item),
            None => self.inherit_signers(&statement, item).map(|()| None),
        };
        let claims = claims.and_then(|claims| self.accept(&statement, item).map(|()| claims));
        if item.kind == Kind::Provenance {
            let bytes_max =
                if claims.is_ok() { PROVENANCE_BYTES_MAX } else { UNTRUSTED_TREE_BYTES_MAX };
            let parsed = provenance::parse(statement.predicate, bytes_max);
            item.provenance = parsed.clone().ok();
            item.provenance = Some(provenance::certified(claims?, parsed?));
            return Ok(());
        }
        claims.map(drop)
    }

    /// Keeps the signers that are trusted for this kind of statement, and collects its documents.
    fn accept(&mut self, statement: &Statement<'_>, item: &mut Attestation) -> Result<(), String> {
        if item.kind == Kind::Signature {
            self.signatures.push(item.clone());
        }
        let Attestation { digest, subject, signed_at, .. } = *item;
        let signed_by = std::mem::take(&mut item.signers);
        let refusal = |kind| {
            format!(
                "signed by {}, but not by a signer that is trusted for {}",
                signed_by.join(" and "),
                plural(kind)
            )
        };
        item.signers = self.trust.trusted_for(item.kind, &signed_by);
        for kind in statement.document_kinds() {
            let signers = self.trust.trusted_for(kind, &signed_by);
            if signers.is_empty() {
                item.reason = Some(printable(&format!("partly used: {}", refusal(kind))));
                continue;
            }
            // Only the VEX statements of an SBOM are trusted.
            if !item.is_verified() {
                (item.kind, item.signers) = (kind, signers.clone());
            }
            let content = statement.document();
            let document = Document { digest, subject, kind, signers, signed_at, content };
            self.result.documents.push(document);
        }
        if item.is_verified() { Ok(()) } else { Err(refusal(item.kind)) }
    }

    /// Returns the build facts in the certificate, if a certificate was verified.
    fn find_signers<'m>(
        &mut self,
        material: &'m Material,
        statement: &Statement<'_>,
        item: &mut Attestation,
    ) -> Result<Option<&'m FulcioCiClaims>, String> {
        item.certificate = material.certificate.as_ref().map(identity);
        statement.require_subject(item.subject)?;
        let (mut failure, mut certificate) = (None, None);
        for signer in &self.trust.signers {
            match signer.check(material, item.subject) {
                Outcome::OtherSigner => {}
                Outcome::Invalid(reason) => failure = failure.or(Some(reason)),
                Outcome::TooEarly => {
                    self.result.is_provisional = true;
                    failure = Some("the signing time is in the future; check the clock".to_owned());
                }
                Outcome::Valid { signed_at } => {
                    item.signers.push(signer.name.clone());
                    item.signed_at = item.signed_at.or(signed_at);
                    if matches!(signer.method, Method::Keyless { .. }) {
                        certificate = material.certificate.as_ref();
                    }
                }
            }
        }
        if item.is_verified() {
            // A key's signature does not cover a certificate that is stored next to it.
            item.certificate = certificate.map(identity);
            return Ok(certificate.map(|it| &it.ci_claims));
        }
        Err(failure.unwrap_or_else(|| match &item.certificate {
            _ if self.trust.signers.is_empty() => "there are no trusted signers".to_owned(),
            Some(CertificateIdentity { issuer, identity }) => {
                format!("no trusted signer has the identity {identity} and the issuer {issuer}")
            }
            None => "the signature matches no trusted key".to_owned(),
        }))
    }

    /// Takes the signers of an unsigned statement from the index that contains it.
    fn inherit_signers(
        &self,
        statement: &Statement<'_>,
        item: &mut Attestation,
    ) -> Result<(), String> {
        let Origin::Index(index) = item.origin else { return Err("it is not signed".to_owned()) };
        // BuildKit writes no subject for an image that was built without a name.
        if !statement.subjects.is_empty() {
            statement.require_subject(item.subject)?;
        }
        for signature in &self.signatures {
            if signature.subject == index {
                item.signers.extend(signature.signers.iter().cloned());
                item.signed_at = item.signed_at.or(signature.signed_at);
            }
        }
        item.signers.sort();
        item.signers.dedup();
        match item.is_verified() {
            true => Ok(()),
            false => Err("no trusted signer signed the index that contains it".to_owned()),
        }
    }
}

const fn plural(kind: Kind) -> &'static str {
    match kind {
        Kind::Signature => "image signatures",
        Kind::Provenance => "provenance",
        Kind::Sbom => "SBOMs",
        Kind::Vex => "VEX documents",
        Kind::Other | Kind::Unreadable => "other attestations",
    }
}

fn unverified(attachment: &Attachment) -> Attestation {
    Attestation {
        digest: attachment.digest,
        subject: attachment.subject,
        origin: attachment.origin,
        kind: Kind::Unreadable,
        media_type: printable(&attachment.media_type),
        predicate_type: None,
        signers: Vec::new(),
        reason: None,
        certificate: None,
        signed_at: None,
        provenance: None,
    }
}

fn identity(certificate: &CertificateInfo) -> CertificateIdentity {
    CertificateIdentity {
        issuer: printable(certificate.issuer.as_deref().unwrap_or("(none)")),
        identity: printable(certificate.identity.as_ref().map_or("(none)", |it| it.as_str())),
    }
}

/// Classifies an attachment that is only listed.
fn guess_kind(media_type: &str) -> Kind {
    let words = [
        ("vex", Kind::Vex),
        ("spdx", Kind::Sbom),
        ("cyclonedx", Kind::Sbom),
        ("syft", Kind::Sbom),
        ("sbom", Kind::Sbom),
        ("signature", Kind::Signature),
    ];
    words.iter().find(|(word, _)| media_type.contains(word)).map_or(Kind::Other, |(_, kind)| *kind)
}

/// Makes text from a registry safe for terminals and messages.
fn printable(text: &str) -> String {
    truncate_bytes(text, TEXT_BYTES_MAX).replace(char::is_control, "\u{fffd}")
}
