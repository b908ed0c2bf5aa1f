//! SBOM documents of analysed images.

use crate::Context;
use crate::assets::images;
use crate::error::AppError;
use crate::findings::vulnerabilities;
use crate::findings::vulnerabilities::Selection;
use crate::identity::Identity;
use kedge_artifact::time::Timestamp;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_sbom::{DocumentInfo, Format, findings_to_json, findings_to_xml, write};

pub(crate) use kedge_sbom::FindingDetails;

/// The formats in which an SBOM is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SbomFormat {
    /// Our own: the very bytes that were stored.
    Native,
    /// CycloneDX 1.6 JSON.
    CycloneDx,
    /// SPDX 2.3 JSON.
    Spdx,
}

/// The name by which a document calls the image.
fn name(image: &Image) -> String {
    match image.tags.first() {
        Some(seen) => seen.full_tag(),
        None => image.digest.to_string(),
    }
}

/// `created` of the image configuration.
fn created(config: &[u8]) -> Option<Timestamp> {
    let config: serde_json::Value = serde_json::from_slice(config).ok()?;
    config.get("created")?.as_str()?.parse().ok()
}

/// The SBOM of an image as a JSON document.
///
/// # Errors
/// 403, 404 when the image does not exist or is not analysed.
pub(crate) async fn sbom_document(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    format: SbomFormat,
) -> Result<Vec<u8>, AppError> {
    let image = images::analyzed_image(cx, caller, digest, Permission::GetImage).await?;
    let format = match format {
        SbomFormat::Native => return Ok(cx.system().results().sbom_bytes(&image).await?),
        SbomFormat::CycloneDx => Format::CYCLONEDX,
        SbomFormat::Spdx => Format::SPDX,
    };
    let sbom = cx.system().results().sbom(&image).await?;
    let info = document_info(cx, &image).await?;
    // Tens of thousands of packages take a while to write.
    crate::blocking(move || write(&sbom, format, &info)).await
}

/// Name, time and number of the documents of an image.
async fn document_info(cx: &Context, image: &Image) -> Result<DocumentInfo, AppError> {
    let stored = cx.system().results().sbom_bytes(image).await?;
    let config = cx.system().results().config_bytes(image).await?;
    let name = name(image);
    crate::blocking(move || DocumentInfo::of_stored(&stored, name, created(&config))).await
}

/// The SBOM of an image with its vulnerabilities, in CycloneDX: JSON, or XML.
///
/// # Errors
/// 403, 404 when the image does not exist or is not analysed.
pub(crate) async fn vulnerability_document(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    selection: &Selection,
    told: FindingDetails,
    is_xml: bool,
) -> Result<Vec<u8>, AppError> {
    let report = vulnerabilities::vulnerabilities(cx, caller, digest, selection).await?;
    let sbom = cx.system().results().sbom(&report.image).await?;
    let info = document_info(cx, &report.image).await?;
    crate::blocking(move || {
        let all = &report.matches.findings;
        let findings: Vec<_> = report.chosen.iter().map(|chosen| &all[chosen.index]).collect();
        match is_xml {
            true => findings_to_xml(&sbom, &info, &findings, told),
            false => findings_to_json(&sbom, &info, &findings, told),
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creation_times() {
        assert_eq!(created(br#"{"created":"1970-01-01T00:00:01Z"}"#), Some(Timestamp(1000)));
        for bad in [&b"{}"[..], b"x", br#"{"created":7}"#, br#"{"created":"soon"}"#] {
            assert_eq!(created(bad), None);
        }
    }
}
