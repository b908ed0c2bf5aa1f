//! Packages, files, metadata and SBOM documents of an image in the Anchore API.

use super::{inventory, load_extras, package_kinds, package_type_name};
use crate::assets::images::{self, analyzed_image};
use crate::assets::sboms::{self, SbomFormat};
use crate::error::AppError;
use crate::handler::{Handlers, JSON, Response, Serialized, large, unknown};
use crate::identity::Identity;
use crate::{Context, blocking};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::anchore::content::{
    CONTENT_TYPES, ContentCount, ContentFilesResponse, ContentJavaPackageResponse,
    ContentMalwareResponse, ContentPackageResponse, FilesContent, GetImageContentByType,
    GetImageContentByTypeFiles, GetImageContentByTypeJavaPackage, GetImageContentByTypeLicense,
    GetImageContentByTypeMalware, GetImageContentSummary, GetImageMetadataByType,
    GetImageSbomCyclonedxJson, GetImageSbomNativeJson, GetImageSbomSpdxJson, ImageContentSummary,
    JavaPackageContent, LicenseReviewItem, LicenseReviewPackage, LicenseReviewPackageLicense,
    LicenseReviewResponse, LicenseSource, ListImageContent, ListImageMetadata, METADATA_TYPES,
    MalwareFinding, MalwareScan, MetadataResponse, Operations, PackageContent,
};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::extras::{self, MalwareOutcome};
use kedge_artifact::image::{FileEntry, FileKind};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_layers::extras::secrets::redact;
use kedge_model::permission::Permission;
use serde_json::json;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_image_content)
        .add(get_image_content_summary)
        .add(get_image_content_by_type_files)
        .add(get_image_content_by_type_malware)
        .add(get_image_content_by_type_java_package)
        .add(get_image_content_by_type_license)
        .add(get_image_content_by_type)
        .add(list_image_metadata)
        .add(get_image_metadata_by_type)
        .add(get_image_sbom_native_json)
        .add(get_image_sbom_cyclonedx_json)
        .add(get_image_sbom_spdx_json)
}

/// The Anchore API's placeholder for a missing package attribute.
const NOT_AVAILABLE: &str = "N/A";

fn or_not_available(text: &str) -> String {
    if text.is_empty() { NOT_AVAILABLE.to_owned() } else { text.to_owned() }
}

fn first_location(package: &Package) -> String {
    package.locations.first().map(|location| location.path.clone()).unwrap_or_default()
}

async fn list_image_content(
    cx: &Context,
    caller: &Identity,
    ListImageContent { image_digest: digest }: ListImageContent,
) -> Result<Vec<String>, AppError> {
    images::get_image(cx, caller, &digest).await?;
    Ok(CONTENT_TYPES.iter().map(ToString::to_string).collect())
}

pub(crate) fn display_name(content_type: &str) -> &str {
    match content_type {
        "os" => "Operating system packages",
        "files" => "Files",
        "npm" => "Node modules",
        "gem" => "Ruby gems",
        "python" => "Python packages",
        "java" => "Java archives",
        "binary" => "Binaries",
        "go" => "Go modules",
        "rust" => "Rust crates",
        "nuget" => ".NET packages",
        "composer" => "PHP packages",
        other => other,
    }
}

async fn get_image_content_summary(
    cx: &Context,
    caller: &Identity,
    GetImageContentSummary { image_digest: digest }: GetImageContentSummary,
) -> Result<ImageContentSummary, AppError> {
    let image = analyzed_image(cx, caller, &digest, Permission::GetImage).await?;
    let result = image.result.as_ref();
    let results = cx.system().results();
    let counts = match results.has_attached_sbom(&image)? {
        true => results.sbom(&image).await?.packages.iter().map(|it| (it.kind, 1)).collect(),
        false => result.map(|result| result.package_counts.clone()).unwrap_or_default(),
    };
    let count = |content_type: &str| -> u64 {
        let Some(result) = result else { return 0 };
        match package_kinds(content_type) {
            Some(kinds) => counts
                .iter()
                .filter(|(kind, _)| kinds.contains(kind))
                .map(|(_, n)| u64::from(*n))
                .sum(),
            None if content_type == "files" => result.file_count,
            None => 0,
        }
    };
    let items = CONTENT_TYPES
        .iter()
        .map(|content_type| ContentCount {
            content_type: (*content_type).to_owned(),
            display_name: display_name(content_type).to_owned(),
            count: count(content_type),
        })
        .filter(|row| row.count > 0);
    Ok(ImageContentSummary { items: items.collect() })
}

fn file_content(entry: FileEntry) -> FilesContent {
    let kind = match entry.kind {
        FileKind::File => "file",
        FileKind::Directory => "dir",
        FileKind::Symlink => "slink",
        FileKind::Hardlink => "hlink",
        FileKind::Special => "special",
    };
    FilesContent {
        filename: entry.path,
        gid: entry.gid,
        linkdest: Some(entry.link).filter(|link| !link.is_empty()),
        mode: format!("{:#o}", entry.mode),
        sha256: entry.sha256.map(|digest| digest.hex()),
        size: entry.size,
        kind: kind.to_owned(),
        uid: entry.uid,
    }
}

async fn get_image_content_by_type_files(
    cx: &Context,
    caller: &Identity,
    GetImageContentByTypeFiles { image_digest: digest }: GetImageContentByTypeFiles,
) -> Result<Serialized<ContentFilesResponse>, AppError> {
    let image = analyzed_image(cx, caller, &digest, Permission::GetImage).await?;
    let files = cx.system().results().contents(&image).await?.files;
    let response = move || ContentFilesResponse {
        image_digest: image.digest,
        content_type: "files".to_owned(),
        content: files.into_iter().map(file_content).collect(),
    };
    large(move || Ok(response())).await
}

fn java_content(package: &Package) -> JavaPackageContent {
    let (mut implementation, mut specification, mut maven) = ("", "", "");
    let mut origin = package.origin.as_deref().unwrap_or_default();
    if let PackageDetails::Java { group, implementation_version, specification_version, .. } =
        &package.details
    {
        implementation = implementation_version;
        specification = specification_version;
        if let Some(group) = group {
            (maven, origin) = (&package.version, group);
        }
    }
    JavaPackageContent {
        package: package.name.clone(),
        version: package.version.clone(),
        implementation_version: or_not_available(implementation),
        specification_version: or_not_available(specification),
        maven_version: or_not_available(maven),
        location: first_location(package),
        kind: "java-jar".to_owned(),
        origin: or_not_available(origin),
        licenses: package.licenses.clone(),
        cpes: Vec::new(),
        purl: package.purl.clone(),
    }
}

async fn get_image_content_by_type_java_package(
    cx: &Context,
    caller: &Identity,
    GetImageContentByTypeJavaPackage { image_digest: digest }: GetImageContentByTypeJavaPackage,
) -> Result<Serialized<ContentJavaPackageResponse>, AppError> {
    let inventory = inventory(cx, caller, &digest).await?;
    let response = move || {
        let packages = inventory.sbom.packages.iter();
        ContentJavaPackageResponse {
            image_digest: inventory.image.digest,
            content_type: "java".to_owned(),
            content: packages
                .filter(|found| found.kind == PackageKind::Java)
                .map(java_content)
                .collect(),
        }
    };
    large(move || Ok(response())).await
}

async fn get_image_content_by_type_license(
    cx: &Context,
    caller: &Identity,
    GetImageContentByTypeLicense { image_digest: digest }: GetImageContentByTypeLicense,
) -> Result<Serialized<LicenseReviewResponse>, AppError> {
    let inventory = inventory(cx, caller, &digest).await?;
    large(move || Ok(license_review(&inventory.sbom.packages))).await
}

fn license_review(packages: &[Package]) -> LicenseReviewResponse {
    let license = |name: &String| LicenseReviewPackageLicense {
        license_id: name.clone(),
        license_name: name.clone(),
        source: LicenseSource::Sbom,
        ..Default::default()
    };
    let item = |package: &Package| LicenseReviewItem {
        package: LicenseReviewPackage {
            name: package.name.clone(),
            version: package.version.clone(),
            kind: package_type_name(package.kind).to_owned(),
            purl: package.purl.clone(),
        },
        licenses: package.licenses.iter().map(license).collect(),
    };
    LicenseReviewResponse { items: packages.iter().map(item).collect() }
}

pub(crate) fn package_content(found: &Package) -> PackageContent {
    // The details serialize as an object with one member, which is named after the ecosystem. For
    // a package without details, they serialize as a string.
    let details = serde_json::to_value(&found.details).ok();
    let metadata = details.and_then(|value| {
        value.as_object()?.iter().next().map(|(name, details)| (name.clone(), details.clone()))
    });
    let (metadata_type, metadata) = metadata.unzip();
    PackageContent {
        package: found.name.clone(),
        version: found.version.clone(),
        size: found.size.map_or_else(|| NOT_AVAILABLE.to_owned(), |size| size.to_string()),
        kind: package_type_name(found.kind).to_owned(),
        origin: or_not_available(found.origin.as_deref().unwrap_or_default()),
        licenses: found.licenses.clone(),
        location: first_location(found),
        cpes: Vec::new(),
        metadata_type,
        metadata,
        purl: found.purl.clone(),
    }
}

async fn get_image_content_by_type(
    cx: &Context,
    caller: &Identity,
    GetImageContentByType { image_digest: digest, content_type }: GetImageContentByType,
) -> Result<Serialized<ContentPackageResponse>, AppError> {
    let kinds =
        package_kinds(&content_type).ok_or_else(|| unknown("content type", CONTENT_TYPES))?;
    let inventory = inventory(cx, caller, &digest).await?;
    let response = move || {
        let packages = inventory.sbom.packages.iter();
        let content =
            packages.filter(|found| kinds.contains(&found.kind)).map(package_content).collect();
        let image_digest = inventory.image.digest;
        ContentPackageResponse { image_digest, content_type, content }
    };
    large(move || Ok(response())).await
}

async fn list_image_metadata(
    cx: &Context,
    caller: &Identity,
    ListImageMetadata { image_digest: digest }: ListImageMetadata,
) -> Result<Vec<String>, AppError> {
    images::get_image(cx, caller, &digest).await?;
    Ok(METADATA_TYPES.iter().map(ToString::to_string).collect())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum MetadataType {
    /// The manifest, exactly as the registry returned it.
    Manifest,
    /// The `extract_history` of the image configuration, as a JSON array.
    History,
    /// The submitted Dockerfile, or one reconstructed from the history.
    Dockerfile,
}

impl MetadataType {
    fn parse(name: &str) -> Option<Self> {
        match name {
            "manifest" => Some(Self::Manifest),
            "docker_history" => Some(Self::History),
            "dockerfile" => Some(Self::Dockerfile),
            _ => None,
        }
    }
}

fn extract_history(config: &[u8]) -> Result<Vec<u8>, AppError> {
    let invalid =
        |error: serde_json::Error| AppError::internal(format!("image configuration: {error}"));
    let config: serde_json::Value = serde_json::from_slice(config).map_err(invalid)?;
    let mut entries = config["history"].as_array().cloned().unwrap_or_default();

    for field in
        entries.iter_mut().filter_map(|it| it.as_object_mut()).flat_map(|it| it.values_mut())
    {
        if let serde_json::Value::String(text) = field {
            *text = redact(text);
        }
    }
    serde_json::to_vec(&entries).map_err(invalid)
}

async fn get_image_metadata_by_type(
    cx: &Context,
    caller: &Identity,
    GetImageMetadataByType { image_digest: digest, metadata_type }: GetImageMetadataByType,
) -> Result<MetadataResponse, AppError> {
    let kind = MetadataType::parse(&metadata_type)
        .ok_or_else(|| unknown("metadata type", METADATA_TYPES))?;
    let image = analyzed_image(cx, caller, &digest, Permission::GetImage).await?;
    let results = cx.system().results();
    let bytes = match kind {
        MetadataType::Manifest => {
            // Builders copy the URL of the source, with the pipeline's token, into an annotation.
            let manifest = results.manifest_bytes(&image).await?;
            without_credentials(&String::from_utf8_lossy(&manifest)).into_owned().into_bytes()
        }
        MetadataType::History => {
            let config = results.config_bytes(&image).await?;
            blocking(move || extract_history(&config)).await??
        }
        MetadataType::Dockerfile => {
            let text = results.dockerfile(&image).await?.text;
            blocking(move || redact(&text).into_bytes()).await?
        }
    };
    Ok(MetadataResponse {
        image_digest: image.digest,
        metadata_type,
        metadata: STANDARD.encode(bytes),
    })
}

async fn sbom_response(
    cx: &Context,
    caller: &Identity,
    digest: &str,
    format: SbomFormat,
) -> Result<Response, AppError> {
    let bytes = sboms::sbom_document(cx, caller, digest, format).await?;
    Ok(Response::bytes(JSON, bytes))
}

async fn get_image_sbom_native_json(
    cx: &Context,
    caller: &Identity,
    GetImageSbomNativeJson { image_digest: digest }: GetImageSbomNativeJson,
) -> Result<Response, AppError> {
    sbom_response(cx, caller, &digest, SbomFormat::Native).await
}

async fn get_image_sbom_cyclonedx_json(
    cx: &Context,
    caller: &Identity,
    GetImageSbomCyclonedxJson { image_digest: digest }: GetImageSbomCyclonedxJson,
) -> Result<Response, AppError> {
    sbom_response(cx, caller, &digest, SbomFormat::CycloneDx).await
}

async fn get_image_sbom_spdx_json(
    cx: &Context,
    caller: &Identity,
    GetImageSbomSpdxJson { image_digest: digest }: GetImageSbomSpdxJson,
) -> Result<Response, AppError> {
    sbom_response(cx, caller, &digest, SbomFormat::Spdx).await
}

/// Returns the malware scans. Clients interpret an empty list as "not scanned".
async fn get_image_content_by_type_malware(
    cx: &Context,
    caller: &Identity,
    GetImageContentByTypeMalware { image_digest: digest }: GetImageContentByTypeMalware,
) -> Result<ContentMalwareResponse, AppError> {
    let (digest, extras) = load_extras(cx, caller, &digest).await?;
    let finding = |found: extras::MalwareFinding| MalwareFinding {
        path: found.path,
        signature: found.signature,
    };
    let scans = extras.malware.into_iter().map(|scan| MalwareScan {
        enabled: scan.outcome != MalwareOutcome::NotRun,
        scanner: scan.scanner,
        metadata: json!({
            "db_version": scan.version,
            "state": scan.outcome.as_str(),
            "files_scanned": scan.files,
            "files_skipped": scan.skipped,
        }),
        findings: scan.findings.into_iter().map(finding).collect(),
    });
    Ok(ContentMalwareResponse {
        image_digest: digest,
        content_type: "malware".to_owned(),
        content: scans.collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extracts_history_from_a_configuration() {
        assert_eq!(
            extract_history(br#"{"history":[{"created_by":"a"}]}"#).unwrap(),
            br#"[{"created_by":"a"}]"#
        );
        assert_eq!(extract_history(br#"{"history":{}}"#).unwrap(), b"[]");
        assert_eq!(extract_history(b"not json").unwrap_err().to_string(), "internal error");
    }
}
