//! Multi-step imports of the Anchore API.

use super::{
    NewSource, begin_import, cancel_import, change_import, check_size, get_import, list_imports,
    put_source, start_sbom_upload, uploaded_blob,
};
use crate::Context;
use crate::assets::sources::anchore::source_manifest;
use crate::assets::sources::find_source;
use crate::error::AppError;
use crate::handler::{Handlers, Request, check_length, time};
use crate::identity::Identity;
use crate::limits::{IMPORT_PART_BYTES_MAX, SBOM_UPLOAD_BYTES_MAX};
use crate::upload::document;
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
use kedge_artifact::digest::Digest;
use kedge_model::import::{Change, Import, Outcome, Part, PartKind, Subject};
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

/// Returns the digests of an image import's parts of one kind.
fn list_parts(
    cx: &Context,
    caller: &Identity,
    id: &str,
    kind: PartKind,
) -> Result<Vec<String>, AppError> {
    let import = get_import(cx, caller, Subject::Image, id)?;
    let parts = import.parts.iter().filter(|part| part.kind == kind);
    Ok(parts.map(|part| part.digest.to_string()).collect())
}

/// Adds a document other than the SBOM to an image import.
async fn upload_part(
    cx: &Context,
    mut request: Request,
    id: &str,
    kind: PartKind,
) -> Result<ImageImportContentResponse, AppError> {
    let caller = &request.take_caller()?;
    let bytes = request.read_body(IMPORT_PART_BYTES_MAX, "import documents").await?;
    get_import(cx, caller, Subject::Image, id)?;
    check_size("the document", &bytes, IMPORT_PART_BYTES_MAX, "import documents")?;
    let digest = Digest::of(&bytes);
    let blob = cx.system().put_blob(bytes.to_vec()).await?;
    record_part(cx, caller, id, Part { kind, digest, blob }).await
}

async fn upload_sbom(
    cx: &Context,
    mut request: Request,
    subject: Subject,
    id: &str,
) -> Result<ImageImportContentResponse, AppError> {
    let caller = &request.take_caller()?;
    get_import(cx, caller, subject, id)?;
    let mut upload = start_sbom_upload(cx, caller, subject)?;
    check_length(&request.headers, SBOM_UPLOAD_BYTES_MAX as usize, "SBOMs")?;
    request.receive_body(&mut upload).await?;
    get_import(cx, caller, subject, id)?;
    let received = upload.finish().await?;
    let sbom = document::parse_sbom(cx, &received.turn, received.bytes).await?;
    let blob = cx.system().imports().stage(sbom).await?;
    drop(received.turn);
    record_part(cx, caller, id, Part { kind: PartKind::Sbom, digest: received.digest, blob }).await
}

async fn record_part(
    cx: &Context,
    caller: &Identity,
    id: &str,
    part: Part,
) -> Result<ImageImportContentResponse, AppError> {
    let (account, id) = (caller.account.clone(), id.to_owned());
    change_import(cx, caller, Change::AddPart { account, id, part }).await?;
    Ok(ImageImportContentResponse { digest: part.digest, created_at: cx.system().now() })
}

fn status(cx: &Context, import: &Import) -> ImportOperationStatus {
    match &import.outcome {
        Some(Outcome::Complete(_)) => ImportOperationStatus::Complete,
        Some(Outcome::Cancelled) => ImportOperationStatus::Failed,
        None if import.is_open_at(cx.now()) => ImportOperationStatus::Pending,
        None => ImportOperationStatus::Expired,
    }
}

fn image_operation(cx: &Context, import: Import) -> ImageImportOperation {
    ImageImportOperation {
        status: status(cx, &import),
        uuid: import.id,
        expires_at: import.expires_at,
        created_at: import.created_at,
    }
}

fn source_operation(cx: &Context, import: Import) -> SourceImportOperation {
    SourceImportOperation {
        status: status(cx, &import),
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
    let imports = list_imports(cx, caller, Subject::Image)?;
    Ok(imports.into_iter().map(|import| image_operation(cx, import)).collect())
}

async fn create_operation(
    cx: &Context,
    caller: &Identity,
    _: CreateOperation,
) -> Result<ImageImportOperation, AppError> {
    let import = begin_import(cx, caller, Subject::Image).await?;
    Ok(image_operation(cx, import))
}

async fn get_operation(
    cx: &Context,
    caller: &Identity,
    GetOperation { operation_id: id }: GetOperation,
) -> Result<ImageImportOperation, AppError> {
    let import = get_import(cx, caller, Subject::Image, &id)?;
    Ok(image_operation(cx, import))
}

async fn invalidate_operation(
    cx: &Context,
    caller: &Identity,
    InvalidateOperation { operation_id: id }: InvalidateOperation,
) -> Result<ImageImportOperation, AppError> {
    let import = cancel_import(cx, caller, Subject::Image, &id).await?;
    Ok(image_operation(cx, import))
}

async fn list_import_packages(
    cx: &Context,
    caller: &Identity,
    ListImportPackages { operation_id: id }: ListImportPackages,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::Sbom)
}

async fn import_image_packages(
    cx: &Context,
    request: Request,
    ImportImagePackages { operation_id: id }: ImportImagePackages,
) -> Result<ImageImportContentResponse, AppError> {
    upload_sbom(cx, request, Subject::Image, &id).await
}

async fn import_image_sbom(
    cx: &Context,
    request: Request,
    ImportImageSbom { operation_id: id }: ImportImageSbom,
) -> Result<ImageImportContentResponse, AppError> {
    upload_sbom(cx, request, Subject::Image, &id).await
}

async fn list_import_image_manifests(
    cx: &Context,
    caller: &Identity,
    ListImportImageManifests { operation_id: id }: ListImportImageManifests,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::Manifest)
}

async fn import_image_manifest(
    cx: &Context,
    request: Request,
    ImportImageManifest { operation_id: id }: ImportImageManifest,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::Manifest).await
}

async fn list_import_parent_manifests(
    cx: &Context,
    caller: &Identity,
    ListImportParentManifests { operation_id: id }: ListImportParentManifests,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::ParentManifest)
}

async fn import_image_parent_manifest(
    cx: &Context,
    request: Request,
    ImportImageParentManifest { operation_id: id }: ImportImageParentManifest,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::ParentManifest).await
}

async fn list_import_image_configs(
    cx: &Context,
    caller: &Identity,
    ListImportImageConfigs { operation_id: id }: ListImportImageConfigs,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::Config)
}

async fn import_image_config(
    cx: &Context,
    request: Request,
    ImportImageConfig { operation_id: id }: ImportImageConfig,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::Config).await
}

async fn list_import_dockerfiles(
    cx: &Context,
    caller: &Identity,
    ListImportDockerfiles { operation_id: id }: ListImportDockerfiles,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::Dockerfile)
}

async fn import_image_dockerfile(
    cx: &Context,
    request: Request,
    ImportImageDockerfile { operation_id: id }: ImportImageDockerfile,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::Dockerfile).await
}

async fn list_import_content_searches(
    cx: &Context,
    caller: &Identity,
    ListImportContentSearches { operation_id: id }: ListImportContentSearches,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::ContentSearches)
}

async fn import_content_searches(
    cx: &Context,
    request: Request,
    ImportContentSearches { operation_id: id }: ImportContentSearches,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::ContentSearches).await
}

async fn list_import_secret_searches(
    cx: &Context,
    caller: &Identity,
    ListImportSecretSearches { operation_id: id }: ListImportSecretSearches,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::SecretSearches)
}

async fn import_secret_searches(
    cx: &Context,
    request: Request,
    ImportSecretSearches { operation_id: id }: ImportSecretSearches,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::SecretSearches).await
}

async fn list_import_file_contents(
    cx: &Context,
    caller: &Identity,
    ListImportFileContents { operation_id: id }: ListImportFileContents,
) -> Result<Vec<String>, AppError> {
    list_parts(cx, caller, &id, PartKind::FileContents)
}

async fn import_file_contents(
    cx: &Context,
    request: Request,
    ImportFileContents { operation_id: id }: ImportFileContents,
) -> Result<ImageImportContentResponse, AppError> {
    upload_part(cx, request, &id, PartKind::FileContents).await
}

/// Returns the kind and digest of each part that a request lists. Skips empty optional digests.
pub(crate) fn part_digests(contents: &ImportContentDigests) -> Vec<(PartKind, String)> {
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

async fn list_sources_operations(
    cx: &Context,
    caller: &Identity,
    _: ListSourcesOperations,
) -> Result<Vec<SourceImportOperation>, AppError> {
    let imports = list_imports(cx, caller, Subject::Source)?;
    Ok(imports.into_iter().map(|import| source_operation(cx, import)).collect())
}

async fn create_sources_operation(
    cx: &Context,
    caller: &Identity,
    _: CreateSourcesOperation,
) -> Result<SourceImportOperation, AppError> {
    let import = begin_import(cx, caller, Subject::Source).await?;
    Ok(source_operation(cx, import))
}

async fn get_sources_operation(
    cx: &Context,
    caller: &Identity,
    GetSourcesOperation { operation_id: id }: GetSourcesOperation,
) -> Result<SourceImportOperation, AppError> {
    let import = get_import(cx, caller, Subject::Source, &id)?;
    Ok(source_operation(cx, import))
}

async fn invalidate_sources_operation(
    cx: &Context,
    caller: &Identity,
    InvalidateSourcesOperation { operation_id: id }: InvalidateSourcesOperation,
) -> Result<SourceImportOperation, AppError> {
    let import = cancel_import(cx, caller, Subject::Source, &id).await?;
    Ok(source_operation(cx, import))
}

async fn get_import_sources_sbom(
    cx: &Context,
    caller: &Identity,
    GetImportSourcesSbom { operation_id: id }: GetImportSourcesSbom,
) -> Result<SourceImportContentResponse, AppError> {
    let import = get_import(cx, caller, Subject::Source, &id)?;
    let no_sbom = || AppError::Malformed("no SBOM has been uploaded yet".to_owned());
    let part = import.parts.last().ok_or_else(no_sbom)?;
    let created_at = import.last_updated;
    Ok(SourceImportContentResponse { digest: part.digest, created_at })
}

async fn upload_import_sources_sbom(
    cx: &Context,
    request: Request,
    UploadImportSourcesSbom { operation_id: id }: UploadImportSourcesSbom,
) -> Result<SourceImportContentResponse, AppError> {
    let ImageImportContentResponse { digest, created_at } =
        upload_sbom(cx, request, Subject::Source, &id).await?;
    Ok(SourceImportContentResponse { digest, created_at })
}

pub(super) fn new_source(metadata: SourceImportMetadata) -> Result<NewSource, AppError> {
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
    } = metadata;
    let ran_at = ci_workflow_execution_time.as_deref();
    let ran_at = ran_at.map(|text| time("ci_workflow_execution_time", text)).transpose()?;
    let build = Build {
        workflow: ci_workflow_name.unwrap_or_default(),
        ran_at,
        branch: branch_name.unwrap_or_default(),
        author: change_author.unwrap_or_default(),
    };
    let texts = [&build.workflow, &build.branch, &build.author];
    let has_build = build.ran_at.is_some() || texts.iter().any(|text| !text.is_empty());
    let name = SourceName { host, repository, revision };
    Ok(NewSource { name, build: has_build.then_some(build) })
}

/// Creates a source from an import. Repeating the request returns the same source.
async fn finalize_operation(
    cx: &Context,
    caller: &Identity,
    FinalizeOperation { operation_id: id, body }: FinalizeOperation,
) -> Result<SourceManifest, AppError> {
    let SourceImportContents { sbom } = body.contents.clone();
    let new = new_source(body)?;
    let import = get_import(cx, caller, Subject::Source, &id)?;
    if let Some(Outcome::Complete(source_id)) = &import.outcome
        && *source_id == new.name.id()
    {
        return Ok(source_manifest(find_source(cx, caller, source_id).await?));
    }
    let blob = uploaded_blob(&import, PartKind::Sbom, &sbom)?;
    let _turn = document::document_turn(cx, 0).await;
    let sbom = cx.system().imports().load_staged(blob).await?;
    Ok(source_manifest(put_source(cx, caller, new, sbom, Some(id), None, true).await?))
}
