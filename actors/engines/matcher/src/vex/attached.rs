//! VEX documents that a trusted signer attached to the image.
//!
//! The signature binds a document to the image's digest, so its products may use the vendor's
//! repository although the image was pulled from a mirror. Some vendors attach one document to all
//! of their images, so names and tags still select among its statements.

use std::sync::Arc;

use kedge_artifact::digest::Digest;
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::text::truncate_chars;
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{Statement, StatementError, StatementSource, Status};

use super::identity::Identity;
use super::names::Names;
use crate::limits::VEX_PRODUCT_CHARS_MAX;

/// A verified VEX document of the image that is matched.
#[derive(Debug, Clone)]
pub struct AttachedVex {
    /// The digest of the attachment.
    pub digest: Digest,
    /// The image manifest or index that it is attached to.
    pub subject: Digest,
    pub signers: Vec<String>,
    /// Dates the statements that have no time of their own.
    pub signed_at: Option<Timestamp>,
    /// The statements, or why the document cannot be read.
    pub statements: Result<Arc<dyn StatementSource>, String>,
    /// Whether the products include images with different names.
    pub names_several_images: bool,
}

impl AttachedVex {
    /// Returns the remark about a document that cannot be read.
    #[must_use]
    pub fn problem(&self) -> Option<Problem> {
        let (cause, signers) = (self.statements.as_ref().err()?, self.signers.join(", "));
        let message =
            format!("the attached VEX document signed by {signers} was not applied: {cause}");
        Some(Problem::info("attached_vex_unreadable", self.digest.to_string(), message))
    }

    /// For a finding without a statement, returns a remark if the document clears the vulnerability
    /// for another product.
    pub(super) fn mismatch(&self, id: &str, package: &str) -> Option<String> {
        let statements = self.statements.as_ref().ok()?.about(id, &|_| true).ok()?;
        let clears = |it: &&Statement| matches!(it.status, Status::NotAffected | Status::Fixed);
        let statement = statements.iter().find(clears)?;
        let names = statement.subcomponents.first().into_iter().chain(statement.products.first());
        let names: Vec<_> = names.map(|name| truncate_chars(name, VEX_PRODUCT_CHARS_MAX)).collect();
        let (product, signers) = (names.join(" in "), self.signers.join(", "));
        let message = format!(
            "the attached VEX document signed by {signers} clears {id} for {product}, but not for \
             {package} in this image"
        );
        Some(message.replace(char::is_control, " "))
    }

    /// Returns a vulnerability's statements, with the image's other names replaced by the subject.
    pub(super) fn about(
        &self,
        id: &str,
        sbom: &Sbom,
        names: &Names,
        target: &[Identity],
    ) -> Result<Vec<Statement>, StatementError> {
        let Ok(source) = &self.statements else { return Ok(Vec::new()) };
        let is_image = |name: &str| name.starts_with("pkg:oci/") || name.starts_with("pkg:docker/");
        let mut statements = source.about(id, &|name| is_image(name) || names.has(name))?;
        let signers = self.signers.join(", ");
        for statement in &mut statements {
            let images: Vec<_> = statement.products.extract_if(.., |name| is_image(name)).collect();
            let mut images = images.iter().filter_map(|name| Identity::parse(name));
            if images.any(|image| self.is_target(&image, sbom, target)) {
                statement.products.push(self.subject.to_string());
            }
            statement.at = statement.at.or(self.signed_at);
            statement.author = match statement.author.as_str() {
                "" => format!("an attached document signed by {signers}"),
                author => format!("{author}, signed by {signers}"),
            };
        }
        Ok(statements)
    }

    fn is_target(&self, product: &Identity, sbom: &Sbom, target: &[Identity]) -> bool {
        if let Some(digest) = product.digest() {
            let mut digests = sbom.target.manifest.iter().chain([&self.subject]);
            return digests.any(|own| own.to_string() == digest)
                || target.iter().any(|own| own.digest() == Some(digest));
        }
        let has_name = || target.iter().any(|own| own.short_name() == product.short_name());
        (!self.names_several_images || has_name())
            && product.tag().is_none_or(|tag| target.iter().any(|own| own.tag() == Some(tag)))
            && sbom.target.platform.as_ref().is_none_or(|it| product.runs_on(&it.architecture))
    }
}
