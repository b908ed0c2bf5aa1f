//! Exports an application version's SBOM, the VEX document that applies to it, and its notices.

use super::platforms::with_added_platforms;
use super::{Composition, Member, load_composition, results, teams};
use crate::error::AppError;
use crate::handler::Response;
use crate::identity::Identity;
use crate::limits::VERSION_MEMBER_CONCURRENCY;
use crate::{Context, blocking};
use futures::stream::{StreamExt as _, TryStreamExt as _};
use http::header::CONTENT_DISPOSITION;
use kedge_actors::checks::export::{Audience, openvex_of_release};
use kedge_api::kedge::applications::{
    ExportVersion, GetVersionSbom, GetVersionVex, VersionExportQuery, VersionSbomQuery,
    VersionVexQuery,
};
use kedge_artifact::purl;
use kedge_artifact::reference::Reference;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::vex::image_products;
use kedge_model::permission::Permission;
use kedge_sbom::correct::relicensed;
use kedge_sbom::licenses::notices;
use kedge_sbom::{DocumentInfo, Format, Release, write};
use kedge_state::application::ArtifactTarget;
use serde_json::json;
use std::io::{Cursor, Write as _};
use std::sync::Arc;
use zip::ZipWriter;
use zip::write::SimpleFileOptions;

pub(super) async fn get_version_sbom(
    cx: &Context,
    caller: &Identity,
    GetVersionSbom { application, version, query }: GetVersionSbom,
) -> Result<Response, AppError> {
    let VersionSbomQuery { format } = query;
    let format = parse_format(format.as_deref().unwrap_or("kedge-json"))?;
    let composition = load_composition(cx, caller, &application, &version).await?;
    let composition = with_added_platforms(cx, composition).await?;

    let merged = results::merge_sboms(cx, &composition).await?;
    let bytes = write_sbom(cx, &composition, merged.sbom, format).await?;
    Ok(Response::bytes(format.media_type(), bytes).with_header(CONTENT_DISPOSITION, "attachment"))
}

/// Omits members that are missing or not analyzed.
pub(super) async fn get_version_vex(
    cx: &Context,
    caller: &Identity,
    GetVersionVex { application, version, query }: GetVersionVex,
) -> Result<Response, AppError> {
    let composition = load_composition(cx, caller, &application, &version).await?;
    teams::allow(cx, caller, Permission::ListVulnAnnotations, &composition.application).await?;
    let composition = with_added_platforms(cx, composition).await?;

    let bytes = write_vex(cx, caller, &composition, query).await?;
    Ok(Response::bytes("application/json", bytes).with_header(CONTENT_DISPOSITION, "attachment"))
}

pub(super) async fn export_version(
    cx: &Context,
    caller: &Identity,
    ExportVersion { application, version, query }: ExportVersion,
) -> Result<Response, AppError> {
    let VersionExportQuery { format, internal, untriaged } = query;
    let format = parse_format(format.as_deref().unwrap_or("cyclonedx-json"))?;
    let composition = load_composition(cx, caller, &application, &version).await?;
    teams::allow(cx, caller, Permission::ListVulnAnnotations, &composition.application).await?;
    let composition = with_added_platforms(cx, composition).await?;
    check_complete(&composition)?;

    let stem = file_stem(&format!("{}-{}", composition.application.name, composition.version.name));
    let title = format!("{} {}", composition.application.name, composition.version.name);
    let merged = results::merge_sboms(cx, &composition).await?.sbom;
    let (notices, merged) = blocking(move || (notices::write(&merged, &title), merged)).await?;

    let sbom = write_sbom(cx, &composition, merged, format).await?;
    let vex = write_vex(cx, caller, &composition, VersionVexQuery { internal, untriaged }).await?;
    let mut files = vec![
        (format!("{stem}.{}", extension(format)), sbom),
        (format!("{stem}.openvex.json"), vex),
        (format!("{stem}.artifacts.json"), list_artifacts(&composition)),
        (format!("{stem}.notices.txt"), notices.into_bytes()),
    ];
    files.extend(separate_sboms(cx, &composition, format).await?);

    let archive = blocking(move || archive(&files)).await?;
    let archive = archive.map_err(|error| AppError::internal(format!("export: {error}")))?;
    let disposition = format!("attachment; filename=\"{stem}.zip\"");
    Ok(Response::bytes("application/zip", archive).with_header(CONTENT_DISPOSITION, disposition))
}

fn parse_format(text: &str) -> Result<Format, AppError> {
    text.parse().map_err(|error| AppError::invalid(format!("format: {error}")))
}

/// A reader of the export cannot tell that an artifact was omitted.
fn check_complete(composition: &Composition) -> Result<(), AppError> {
    let problem = match composition.members.iter().find(|member| member.asset().is_none()) {
        Some(member) => format!(
            "{} is missing or not analyzed; wait for its analysis, or remove it from the version",
            member.display_name()
        ),
        None if composition.members.is_empty() => "it has no artifacts; add one".to_owned(),
        None => return Ok(()),
    };
    let message = format!("cannot export version {}: {problem}", composition.version.name);
    Err(AppError::refused(409, "version_incomplete", message))
}

fn release(composition: &Composition) -> Release {
    Release::new(&composition.application.name, &composition.version.name)
}

async fn write_sbom(
    cx: &Context,
    composition: &Composition,
    merged: Sbom,
    format: Format,
) -> Result<Vec<u8>, AppError> {
    let organization = cx.options().organization();
    let release = release(composition);
    let created = composition.version.created_at;
    blocking(move || release.write(merged, format, created, organization)).await
}

/// An SBOM has one distribution, so a scanner cannot check the OS packages of a release that has
/// several. In that case, this returns the file of each artifact with a distribution.
async fn separate_sboms(
    cx: &Context,
    composition: &Composition,
    format: Format,
) -> Result<Vec<(String, Vec<u8>)>, AppError> {
    let names = composition.members.iter().map(Member::display_name);
    let sboms = names.zip(results::load_sboms(cx, composition).await?);
    let mut sboms: Vec<_> = sboms.filter_map(|(name, sbom)| Some((name, sbom?))).collect();
    sboms.retain(|(_, sbom)| sbom.distro.is_some());
    if sboms.iter().all(|(_, sbom)| sbom.distro == sboms[0].1.distro) {
        return Ok(Vec::new());
    }

    let created = Some(composition.version.created_at);
    let organization = cx.options().organization();
    let corrections =
        cx.system().evaluator().license_corrections(&composition.application.account)?;

    let file = move |(number, (name, sbom)): (usize, (String, Arc<Sbom>))| {
        let short = file_stem(name.rsplit('/').next().unwrap_or_default());
        let path = format!("artifacts/{number}-{short}.{}", extension(format));
        let image = name.parse::<Reference>().ok().zip(sbom.target.manifest);
        let repo_digest = image.map(|(reference, digest)| format!("{}@{digest}", reference.name()));
        let info = DocumentInfo {
            name,
            created,
            repo_digest,
            organization: organization.clone(),
            ..DocumentInfo::default()
        };
        (path, write(&relicensed(&sbom, &corrections), format, &info))
    };
    blocking(move || (1..).zip(sboms).map(file).collect()).await
}

async fn write_vex(
    cx: &Context,
    caller: &Identity,
    composition: &Composition,
    VersionVexQuery { internal, untriaged }: VersionVexQuery,
) -> Result<Vec<u8>, AppError> {
    let audience = if internal == Some(true) { Audience::Internal } else { Audience::Public };
    let evaluator = cx.system().evaluator();
    let now = cx.system().now();

    let mut exports = Vec::new();
    for member in &composition.members {
        let Some(asset) = member.asset() else { continue };
        let products = products(member);
        exports.push(async move {
            let mut assessed = evaluator.vex_of(&*asset, audience).await?;
            assessed.export.products = products;
            if untriaged == Some(true) {
                assessed.list_untriaged(now);
            }
            Ok::<_, AppError>(assessed)
        });
    }
    let exports = futures::stream::iter(exports).buffered(VERSION_MEMBER_CONCURRENCY);
    let exports: Vec<_> = exports.try_collect().await?;

    let author = cx.options().organization().unwrap_or_else(|| caller.account.0.clone());
    let release = release(composition);
    let created = composition.version.created_at;
    blocking(move || openvex_of_release(&author, release.purl(), created, exports)).await
}

/// Returns the package URLs of a member under the names that it is released with.
fn products(member: &Member) -> Vec<String> {
    let image = match &member.target {
        ArtifactTarget::Image(image) => image,
        ArtifactTarget::Source(source) => {
            let name = &source.name;
            return vec![purl::repository(&name.host, &name.repository, &name.revision)];
        }
        ArtifactTarget::Missing => return Vec::new(),
    };

    let names = member.earlier_name.iter().chain(&member.tags);
    let references = names.filter_map(|name| name.parse::<Reference>().ok());
    let product = |it: Reference| {
        image_products(&it.registry, &it.repository, None, Some(&image.digest)).into_iter().next()
    };
    let mut products: Vec<String> = references.filter_map(product).collect();
    products.sort();
    products.dedup();

    if products.is_empty() {
        products.push(format!("pkg:oci/image@{}", image.digest));
    }
    products
}

fn list_artifacts(composition: &Composition) -> Vec<u8> {
    let artifact = |it: &Member| json!({"name": it.display_name(), "purls": products(it)});
    let document = json!({
        "application": composition.application.name,
        "version": composition.version.name,
        "purl": release(composition).purl(),
        "artifacts": composition.members.iter().map(artifact).collect::<Vec<_>>(),
    });
    format!("{document:#}\n").into_bytes()
}

/// Returns a file name that is safe in a header and in an archive.
fn file_stem(name: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || c == '.' { c } else { '-' };
    let name: String = name.chars().map(safe).collect();
    match name.trim_start_matches(['.', '-']) {
        "" => "release".to_owned(),
        name => name.to_owned(),
    }
}

const fn extension(format: Format) -> &'static str {
    match format {
        Format::Native => "kedge.json",
        Format::CycloneDxJson(_) => "cdx.json",
        Format::CycloneDxXml(_) => "cdx.xml",
        Format::SpdxJson | Format::Spdx3 => "spdx.json",
        Format::SpdxTagValue => "spdx",
        Format::Syft => "syft.json",
    }
}

fn archive(files: &[(String, Vec<u8>)]) -> zip::result::ZipResult<Vec<u8>> {
    let mut out = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, bytes) in files {
        out.start_file(name, SimpleFileOptions::default())?;
        out.write_all(bytes)?;
    }
    Ok(out.finish()?.into_inner())
}
