//! SBOM documents of analyzed images.

use crate::assets::images;
use crate::error::AppError;
use crate::findings::vulnerabilities::{self, Selection};
use crate::identity::Identity;
use crate::{Context, blocking};
use kedge_artifact::time::Timestamp;
use kedge_model::image::Image;
use kedge_model::permission::Permission;
use kedge_sbom::{DocumentInfo, Format, findings_to_json, findings_to_xml, write};

pub(crate) use kedge_sbom::FindingDetails;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SbomFormat {
    /// kedge's own format. An image's SBOM is returned exactly as stored.
    Native,
    /// CycloneDX 1.6 JSON.
    CycloneDx,
    /// SPDX 2.3 JSON.
    Spdx,
}

fn document_name(image: &Image) -> String {
    match image.tags.first() {
        Some(tag) => tag.full_tag(),
        None => image.digest.to_string(),
    }
}

/// Returns the `creation_time` time of an image configuration.
fn creation_time(config: &[u8]) -> Option<Timestamp> {
    let config: serde_json::Value = serde_json::from_slice(config).ok()?;
    config.get("created")?.as_str()?.parse().ok()
}

/// Returns the SBOM of an analyzed image as JSON.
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
    // Serializing tens of thousands of packages is CPU-intensive.
    blocking(move || write(&sbom, format, &info)).await
}

/// Returns the name, creation time and serial number for an image's documents.
async fn document_info(cx: &Context, image: &Image) -> Result<DocumentInfo, AppError> {
    let stored = cx.system().results().sbom_bytes(image).await?;
    let config = cx.system().results().config_bytes(image).await?;
    let name = document_name(image);
    blocking(move || DocumentInfo::of_stored(&stored, name, creation_time(&config))).await
}

/// Returns the SBOM of an analyzed image with its vulnerabilities, as CycloneDX JSON or XML.
pub(crate) async fn vulnerability_document(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    selection: &Selection,
    details: FindingDetails,
    is_xml: bool,
) -> Result<Vec<u8>, AppError> {
    let report = vulnerabilities::vulnerabilities(cx, caller, digest, selection).await?;
    let sbom = cx.system().results().sbom(&report.image).await?;
    let info = document_info(cx, &report.image).await?;
    blocking(move || {
        let all = &report.matches.findings;
        let findings: Vec<_> = report.chosen.iter().map(|chosen| &all[chosen.index]).collect();
        match is_xml {
            true => findings_to_xml(&sbom, &info, &findings, details),
            false => findings_to_json(&sbom, &info, &findings, details),
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_creation_times() {
        assert_eq!(creation_time(br#"{"created":"1970-01-01T00:00:01Z"}"#), Some(Timestamp(1000)));
        for bad in [&b"{}"[..], b"x", br#"{"created":7}"#, br#"{"created":"soon"}"#] {
            assert_eq!(creation_time(bad), None);
        }
    }
}
