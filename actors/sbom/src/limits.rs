//! Every bound of this crate, with its reason. Going over one is an error or a problem that names
//! the constant, never silence.

/// Bytes of an SBOM document that is read in; what `kedgectl` takes from a file. What we write of
/// [`SBOM_PACKAGES_MAX`] packages stays below it in every format; SPDX 3 takes the most.
pub const SBOM_DOCUMENT_BYTES_MAX: usize = 1 << 30;

/// Objects of a JSON document that is read in. A small one costs a hundred times its bytes in
/// memory; the fullest documents seen (Syft with all files of an image) have about 1,200,000. Large
/// documents may have more, see [`SBOM_OBJECT_BYTES`].
pub const SBOM_OBJECTS_MAX: usize = 2_000_000;

/// Values of a JSON document that is read in, counted by commas; five for each object.
pub const SBOM_VALUES_MAX: usize = 10_000_000;

/// A document that has more than [`SBOM_OBJECTS_MAX`] objects has at least so many bytes for each of
/// them, and a fifth of that for each value: memory grows with the document, and no faster.
pub const SBOM_OBJECT_BYTES: usize = 100;

/// Packages of an SBOM document that is read in: sixty times the fullest measured image.
pub const SBOM_PACKAGES_MAX: usize = 250_000;

/// Relations of an SBOM document that is read in. Debian's fullest images have some ten for each
/// package.
pub const SBOM_RELATIONSHIPS_MAX: usize = 1_000_000;

/// Bytes of a package URL that is read in: names and versions are bounded by `FIELD_BYTES_MAX`,
/// and qualifiers hold URLs.
pub const SBOM_PURL_BYTES_MAX: usize = 8 << 10;

/// Bytes of the id of a file, as it is written: SPDX makes them of paths and digests. A longer one is none.
pub const SBOM_FILE_ID_BYTES_MAX: usize = 8 << 10;

/// Bytes of a licence expression that is taken apart; a longer one is a name.
pub const SBOM_LICENSE_BYTES_MAX: usize = 4 << 10;

/// Nesting of parentheses in a license expression. A deeper expression is a list of names.
pub const SBOM_LICENSE_DEPTH_MAX: usize = 32;

/// Bytes of one text of a document in XML or tag-value: our own annotations of an image with many
/// layers and problems stay under 1 MB.
pub const SBOM_TEXT_BYTES_MAX: usize = 16 << 20;

/// Nesting of XML elements: two for each of [`SBOM_NESTING_MAX`], and some for what is inside.
pub const SBOM_XML_DEPTH_MAX: usize = 96;

/// Issues kept of one document; the rest is counted.
pub const SBOM_ISSUES_MAX: usize = 1000;

/// Names of parts that are not taken over; the rest is counted together.
pub const SBOM_LEFT_NAMES_MAX: usize = 200;

/// Nesting of components in a CycloneDX document that is read in.
pub const SBOM_NESTING_MAX: usize = 32;
