//! Imports: SBOMs that were made elsewhere, in parts.

use crate::Context;
use crate::assets::imports;
use crate::assets::imports::{ImportStatus, NewImage, NewSource};
use crate::assets::sources::anchore::manifest;
use crate::error::AppError;
use crate::handler::{Handlers, Request, check_length, time};
use crate::identity::Identity;
use crate::limits::{IMPORT_PART_BYTES_MAX, SBOM_UPLOAD_BYTES_MAX};
use crate::upload::DocumentUpload;
use kedge_api::anchore::imports::{
    CreateOperation, CreateSourcesOperation, FinalizeOperation, GetImportSourcesSbom, GetOperation,
    GetSourcesOperation, ImageImportContentResponse, ImageImportOperation, ImportContentDigests,
    ImportContentSearches, ImportFileContents, ImportImageConfig, ImportImageDockerfile,
    ImportImageManifest, ImportImagePackages, ImportImageParentManifest, ImportImageSbom,
    ImportOperationStatus, ImportSecretSearches, InvalidateOperation, InvalidateSourcesOperation,
    ListImportContentSearches, ListImportDockerfiles, ListImportFileContents,
    ListImportImageConfigs, ListImportImageManifests, ListImportPackages,
    ListImportParentManifests, ListImportSecretSearches, ListOperations, ListSourcesOperations,
    Operations, SourceImportContentResponse, SourceImportContents, SourceImportMetadata,
    SourceImportOperation, UploadImportSourcesSbom,
};
use kedge_api::anchore::sources::SourceManifest;
use kedge_model::import::{Import, Part, PartKind, Subject};
use kedge_model::source::{Build, SourceName};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_operations)
        .add(create_operation)
        .add(get_operation)
        .add(invalidate_operation)
        .add(list_import_packages)
        .add_http(import_image_packages)
        .add_http(import_image_sbom)
        .add(list_import_image_manifests)
        .add_http(import_image_manifest)
        .add(list_import_parent_manifests)
        .add_http(import_image_parent_manifest)
        .add(list_import_image_configs)
        .add_http(import_image_config)
        .add(list_import_dockerfiles)
        .add_http(import_image_dockerfile)
        .add(list_import_content_searches)
        .add_http(import_content_searches)
        .add(list_import_secret_searches)
        .add_http(import_secret_searches)
        .add(list_import_file_contents)
        .add_http(import_file_contents)
        .add(list_sources_operations)
        .add(create_sources_operation)
        .add(get_sources_operation)
        .add(invalidate_sources_operation)
        .add(get_import_sources_sbom)
        .add_http(upload_import_sources_sbom)
        .add(finalize_operation)
}

/// Answers which documents of a kind were sent.
fn sent(
    cx: &Context,
    caller: &Identity,
    id: &str,
    kind: PartKind,
) -> Result<Vec<String>, AppError> {
    let import = imports::get_import(cx, caller, Subject::Image, id)?;
    let parts = import.parts.iter().filter(|part| part.kind == kind);
    Ok(parts.map(|part| part.digest.to_string()).collect())
}

/// Takes a document of a kind.
async fn add_part(
    cx: &Context,
    mut request: Request,
    id: &str,
    kind: PartKind,
) -> Result<ImageImportContentResponse, AppError> {
    let caller = &request.take_caller()?;
    let bytes = request.read_body(IMPORT_PART_BYTES_MAX, "import documents").await?;
    let part = imports::add_import_part(cx, caller, id, kind, bytes.to_vec()).await?;
    Ok(taken(cx, part))
}

fn taken(cx: &Context, part: Part) -> ImageImportContentResponse {
    let created_at = cx.system().now();
    ImageImportContentResponse { digest: part.digest, created_at }
}

const fn status(status: ImportStatus) -> ImportOperationStatus {
    match status {
        ImportStatus::Pending => ImportOperationStatus::Pending,
        ImportStatus::Complete => ImportOperationStatus::Complete,
        ImportStatus::Cancelled => ImportOperationStatus::Failed,
        ImportStatus::Expired => ImportOperationStatus::Expired,
    }
}

fn of_image(cx: &Context, import: Import) -> ImageImportOperation {
    ImageImportOperation {
        status: status(imports::import_status(cx, &import)),
        uuid: import.id,
        expires_at: import.expires_at,
        created_at: import.created_at,
    }
}

fn of_source(cx: &Context, import: Import) -> SourceImportOperation {
    SourceImportOperation {
        status: status(imports::import_status(cx, &import)),
        uuid: import.id,
        expires_at: import.expires_at,
        created_at: import.created_at,
        last_updated: import.last_updated,
    }
}

async fn list_operations(
    cx: &Context,
    caller: &Identity,
    _: ListOperations,
) -> Result<Vec<ImageImportOperation>, AppError> {
    let imports = imports::list_imports(cx, caller, Subject::Image)?;
    Ok(imports.into_iter().map(|import| of_image(cx, import)).collect())
}

async fn create_operation(
    cx: &Context,
    caller: &Identity,
    _: CreateOperation,
) -> Result<ImageImportOperation, AppError> {
    let import = imports::begin_import(cx, caller, Subject::Image).await?;
    Ok(of_image(cx, import))
}

async fn get_operation(
    cx: &Context,
    caller: &Identity,
    GetOperation { operation_id: id }: GetOperation,
) -> Result<ImageImportOperation, AppError> {
    let import = imports::get_import(cx, caller, Subject::Image, &id)?;
    Ok(of_image(cx, import))
}

async fn invalidate_operation(
    cx: &Context,
    caller: &Identity,
    InvalidateOperation { operation_id: id }: InvalidateOperation,
) -> Result<ImageImportOperation, AppError> {
    let import = imports::cancel_import(cx, caller, Subject::Image, &id).await?;
    Ok(of_image(cx, import))
}

/// Takes an SBOM piece by piece.
pub(crate) async fn receive_sbom(
    cx: &Context,
    caller: &Identity,
    subject: Subject,
    mut request: Request,
) -> Result<DocumentUpload, AppError> {
    let mut upload = imports::receive_sbom(cx, caller, subject)?;
    check_length(&request.headers, SBOM_UPLOAD_BYTES_MAX as usize, "SBOMs")?;
    request.receive_body(&mut upload).await?;
    Ok(upload)
}

async fn add_sbom(
    cx: &Context,
    mut request: Request,
    subject: Subject,
    id: &str,
) -> Result<ImageImportContentResponse, AppError> {
    let caller = &request.take_caller()?;
    imports::get_import(cx, caller, subject, id)?;
    let upload = receive_sbom(cx, caller, subject, request).await?;
    let part = imports::add_import_sbom(cx, caller, subject, id, upload).await?;
    Ok(taken(cx, part))
}

async fn list_import_packages(
    cx: &Context,
    caller: &Identity,
    ListImportPackages { operation_id: id }: ListImportPackages,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::Sbom)
}

async fn import_image_packages(
    cx: &Context,
    request: Request,
    ImportImagePackages { operation_id: id }: ImportImagePackages,
) -> Result<ImageImportContentResponse, AppError> {
    add_sbom(cx, request, Subject::Image, &id).await
}

async fn import_image_sbom(
    cx: &Context,
    request: Request,
    ImportImageSbom { operation_id: id }: ImportImageSbom,
) -> Result<ImageImportContentResponse, AppError> {
    add_sbom(cx, request, Subject::Image, &id).await
}

async fn list_import_image_manifests(
    cx: &Context,
    caller: &Identity,
    ListImportImageManifests { operation_id: id }: ListImportImageManifests,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::Manifest)
}

async fn import_image_manifest(
    cx: &Context,
    request: Request,
    ImportImageManifest { operation_id: id }: ImportImageManifest,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::Manifest).await
}

async fn list_import_parent_manifests(
    cx: &Context,
    caller: &Identity,
    ListImportParentManifests { operation_id: id }: ListImportParentManifests,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::ParentManifest)
}

async fn import_image_parent_manifest(
    cx: &Context,
    request: Request,
    ImportImageParentManifest { operation_id: id }: ImportImageParentManifest,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::ParentManifest).await
}

async fn list_import_image_configs(
    cx: &Context,
    caller: &Identity,
    ListImportImageConfigs { operation_id: id }: ListImportImageConfigs,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::Config)
}

async fn import_image_config(
    cx: &Context,
    request: Request,
    ImportImageConfig { operation_id: id }: ImportImageConfig,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::Config).await
}

async fn list_import_dockerfiles(
    cx: &Context,
    caller: &Identity,
    ListImportDockerfiles { operation_id: id }: ListImportDockerfiles,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::Dockerfile)
}

async fn import_image_dockerfile(
    cx: &Context,
    request: Request,
    ImportImageDockerfile { operation_id: id }: ImportImageDockerfile,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::Dockerfile).await
}

async fn list_import_content_searches(
    cx: &Context,
    caller: &Identity,
    ListImportContentSearches { operation_id: id }: ListImportContentSearches,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::ContentSearches)
}

async fn import_content_searches(
    cx: &Context,
    request: Request,
    ImportContentSearches { operation_id: id }: ImportContentSearches,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::ContentSearches).await
}

async fn list_import_secret_searches(
    cx: &Context,
    caller: &Identity,
    ListImportSecretSearches { operation_id: id }: ListImportSecretSearches,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::SecretSearches)
}

async fn import_secret_searches(
    cx: &Context,
    request: Request,
    ImportSecretSearches { operation_id: id }: ImportSecretSearches,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::SecretSearches).await
}

async fn list_import_file_contents(
    cx: &Context,
    caller: &Identity,
    ListImportFileContents { operation_id: id }: ListImportFileContents,
) -> Result<Vec<String>, AppError> {
    sent(cx, caller, &id, PartKind::FileContents)
}

async fn import_file_contents(
    cx: &Context,
    request: Request,
    ImportFileContents { operation_id: id }: ImportFileContents,
) -> Result<ImageImportContentResponse, AppError> {
    add_part(cx, request, &id, PartKind::FileContents).await
}

/// The documents that a request to add an image names, by their kinds.
pub(crate) fn named(contents: &ImportContentDigests) -> Vec<(PartKind, String)> {
    let ImportContentDigests {
        packages,
        image_config,
        manifest,
        parent_manifest,
        dockerfile,
        secret_searches,
        content_searches,
        file_contents,
    } = contents;
    let others = [
        (PartKind::Manifest, manifest),
        (PartKind::ParentManifest, parent_manifest),
        (PartKind::Config, image_config),
        (PartKind::Dockerfile, dockerfile),
        (PartKind::ContentSearches, content_searches),
        (PartKind::SecretSearches, secret_searches),
        (PartKind::FileContents, file_contents),
    ];
    let others = others.into_iter().filter_map(|(kind, digest)| {
        Some((kind, digest.clone().filter(|digest| !digest.is_empty())?))
    });
    std::iter::once((PartKind::Sbom, packages.clone())).chain(others).collect()
}

/// The image that a request names.
pub(crate) fn new_image(digest: &str, parent_digest: Option<&str>, tags: &[String]) -> NewImage {
    let text = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
    NewImage {
        digest: text(digest),
        parent_digest: parent_digest.and_then(text),
        tags: tags.to_vec(),
        ..NewImage::default()
    }
}

async fn list_sources_operations(
    cx: &Context,
    caller: &Identity,
    _: ListSourcesOperations,
) -> Result<Vec<SourceImportOperation>, AppError> {
    let imports = imports::list_imports(cx, caller, Subject::Source)?;
    Ok(imports.into_iter().map(|import| of_source(cx, import)).collect())
}

async fn create_sources_operation(
    cx: &Context,
    caller: &Identity,
    _: CreateSourcesOperation,
) -> Result<SourceImportOperation, AppError> {
    let import = imports::begin_import(cx, caller, Subject::Source).await?;
    Ok(of_source(cx, import))
}

async fn get_sources_operation(
    cx: &Context,
    caller: &Identity,
    GetSourcesOperation { operation_id: id }: GetSourcesOperation,
) -> Result<SourceImportOperation, AppError> {
    let import = imports::get_import(cx, caller, Subject::Source, &id)?;
    Ok(of_source(cx, import))
}

async fn invalidate_sources_operation(
    cx: &Context,
    caller: &Identity,
    InvalidateSourcesOperation { operation_id: id }: InvalidateSourcesOperation,
) -> Result<SourceImportOperation, AppError> {
    let import = imports::cancel_import(cx, caller, Subject::Source, &id).await?;
    Ok(of_source(cx, import))
}

async fn get_import_sources_sbom(
    cx: &Context,
    caller: &Identity,
    GetImportSourcesSbom { operation_id: id }: GetImportSourcesSbom,
) -> Result<SourceImportContentResponse, AppError> {
    let import = imports::get_import(cx, caller, Subject::Source, &id)?;
    let none = || AppError::Malformed("no SBOM has been uploaded yet".to_owned());
    let part = import.parts.last().ok_or_else(none)?;
    let created_at = import.last_updated;
    Ok(SourceImportContentResponse { digest: part.digest, created_at })
}

async fn upload_import_sources_sbom(
    cx: &Context,
    request: Request,
    UploadImportSourcesSbom { operation_id: id }: UploadImportSourcesSbom,
) -> Result<SourceImportContentResponse, AppError> {
    let ImageImportContentResponse { digest, created_at } =
        add_sbom(cx, request, Subject::Source, &id).await?;
    Ok(SourceImportContentResponse { digest, created_at })
}

/// The source repository that a request describes, and the build behind it.
pub(crate) fn new_source(about: SourceImportMetadata) -> Result<NewSource, AppError> {
    // Only `finalize_operation` uses `contents`.
    let SourceImportMetadata {
        ci_workflow_name,
        ci_workflow_execution_time,
        host,
        repository_name: repository,
        branch_name,
        revision,
        change_author,
        contents: _,
    } = about;
    let ran_at = ci_workflow_execution_time.as_deref();
    let ran_at = ran_at.map(|text| time("ci_workflow_execution_time", text)).transpose()?;
    let build = Build {
        workflow: ci_workflow_name.unwrap_or_default(),
        ran_at,
        branch: branch_name.unwrap_or_default(),
        author: change_author.unwrap_or_default(),
    };
    let texts = [&build.workflow, &build.branch, &build.author];
    let is_told = build.ran_at.is_some() || texts.iter().any(|text| !text.is_empty());
    let name = SourceName { host, repository, revision };
    Ok(NewSource { name, build: is_told.then_some(build) })
}

async fn finalize_operation(
    cx: &Context,
    caller: &Identity,
    FinalizeOperation { operation_id: id, body }: FinalizeOperation,
) -> Result<SourceManifest, AppError> {
    let SourceImportContents { sbom } = body.contents.clone();
    let new = new_source(body)?;
    let source = imports::finish_source_import(cx, caller, &id, &sbom, new).await?;
    Ok(manifest(source))
}
