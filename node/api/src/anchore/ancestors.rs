//! Base images.

use kedge_artifact::digest::Digest;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

/// An image that another image was built on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageAncestor {
    /// Manifest digest.
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Image index digest.
    #[cfg_attr(test, schema(value_type = String))]
    pub parent_digest: Digest,
    pub tags: Vec<String>,
    pub layers: Vec<String>,
    /// Whether a user marked this image as a base image.
    pub user_marked_base: bool,
    /// Whether this ancestor was selected as the base image.
    pub chosen_base_image: bool,
    /// How the ancestor was identified.
    #[serde(default)]
    pub kedge_basis: ImageAncestorBasis,
}

/// How an ancestor was identified.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum ImageAncestorBasis {
    /// Declared by the image in an unsigned annotation or label.
    Stated,
    /// The ancestor's layers are the lowest layers of the image.
    #[default]
    Layers,
}

impl ImageAncestorBasis {
    /// Returns the serialized name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Stated => "stated",
            Self::Layers => "layers",
        }
    }
}
