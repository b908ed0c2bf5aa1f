//! Imports: SBOMs that were made elsewhere, in parts.

use crate::anchore::sources::manifest;
use crate::frame::Server;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use crate::frame::extract::{
    Caller, PathParams, check_length, read_body, receive_body, take_caller, time,
};
use crate::limits::{IMPORT_PART_BYTES_MAX, SBOM_BODY_BYTES_MAX};
use axum::Json;
use axum::extract::{Request, State};
use kedge_api::anchore::imports::{
    CreateOperation, CreateSourcesOperation, FinalizeOperation, GetImportSourcesSbom, GetOperation,
    GetSourcesOperation, ImageImportContentResponse, ImageImportManifest, ImageImportOperation,
    ImportImageSbom, ImportOperationStatus, InvalidateOperation, InvalidateSourcesOperation,
    ListOperations, ListSourcesOperations, Operations, SourceImportContentResponse,
    SourceImportMetadata, SourceImportOperation, UploadImportSourcesSbom,
};
use kedge_api::anchore::sources::SourceManifest;
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::imports::{ImportStatus, NewImage, NewSource};
use kedge_app::upload::DocumentUpload;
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
fn sent(kind: PartKind) -> Handler {
    let list = move |State(app): State<Server>,
                     Caller(caller): Caller,
                     PathParams(id): PathParams<String>| async move {
        let import = app.get_import(caller, Subject::Image, &id)?;
        let parts = import.parts.iter().filter(|part| part.kind == kind);
        let digests: Vec<String> = parts.map(|part| part.digest.to_string()).collect();
        Ok::<_, Failure>(Json(digests))
    };
    handler(list)
}

/// Takes a document of a kind.
fn part(kind: PartKind) -> Handler {
    let take = move |State(app): State<Server>,
                     Caller(caller): Caller,
                     PathParams(id): PathParams<String>,
                     request: Request| async move {
        let bytes = read_body(request, IMPORT_PART_BYTES_MAX, "import documents").await?;
        let part = app.add_import_part(caller, &id, (kind, bytes.to_vec())).await?;
        Ok::<_, Failure>(Json(taken(app, part)))
    };
    handler(take)
}

fn taken(app: &App, part: Part) -> ImageImportContentResponse {
    let created_at = app.system().now().to_string();
    ImageImportContentResponse { digest: part.digest.to_string(), created_at }
}

const fn status(status: ImportStatus) -> ImportOperationStatus {
    match status {
        ImportStatus::Pending => ImportOperationStatus::Pending,
        ImportStatus::Complete => ImportOperationStatus::Complete,
        ImportStatus::Cancelled => ImportOperationStatus::Failed,
        ImportStatus::Expired => ImportOperationStatus::Expired,
    }
}

fn of_image(app: &App, import: Import) -> ImageImportOperation {
    ImageImportOperation {
        status: status(app.import_status(&import)),
        uuid: import.id,
        expires_at: import.expires_at.to_string(),
        created_at: import.created_at.to_string(),
    }
}

fn of_source(app: &App, import: Import) -> SourceImportOperation {
    SourceImportOperation {
        status: status(app.import_status(&import)),
        uuid: import.id,
        expires_at: import.expires_at.to_string(),
        created_at: import.created_at.to_string(),
        last_updated: import.last_updated.to_string(),
    }
}

async fn list_operations(
    app: &App,
    caller: &Identity,
    _: ListOperations,
) -> Result<Vec<ImageImportOperation>, Failure> {
    let imports = app.list_imports(caller, Subject::Image)?;
    Ok(imports.into_iter().map(|import| of_image(app, import)).collect())
}

async fn create_operation(
    app: &App,
    caller: &Identity,
    _: CreateOperation,
) -> Result<ImageImportOperation, Failure> {
    let import = app.begin_import(caller, Subject::Image).await?;
    Ok(of_image(app, import))
}

async fn get_operation(
    app: &App,
    caller: &Identity,
    GetOperation { operation_id: id }: GetOperation,
) -> Result<ImageImportOperation, Failure> {
    let import = app.get_import(caller, Subject::Image, &id)?;
    Ok(of_image(app, import))
}

async fn invalidate_operation(
    app: &App,
    caller: &Identity,
    InvalidateOperation { operation_id: id }: InvalidateOperation,
) -> Result<ImageImportOperation, Failure> {
    let import = app.cancel_import(caller, Subject::Image, &id).await?;
    Ok(of_image(app, import))
}

/// Takes an SBOM piece by piece.
pub(crate) async fn receive_sbom(
    app: &App,
    caller: &Identity,
    subject: Subject,
    request: Request,
) -> Result<DocumentUpload, Failure> {
    let mut upload = app.receive_sbom(caller, subject)?;
    check_length(request.headers(), SBOM_BODY_BYTES_MAX, "SBOMs")?;
    receive_body(request, &mut upload).await?;
    Ok(upload)
}

async fn import_image_sbom(
    app: &App,
    mut request: Request,
    ImportImageSbom { operation_id: id }: ImportImageSbom,
) -> Result<ImageImportContentResponse, Failure> {
    let caller = &take_caller(&mut request)?;
    let subject = Subject::Image;
    app.get_import(caller, subject, &id)?;
    let upload = receive_sbom(app, caller, subject, request).await?;
    let part = app.add_import_sbom(caller, (subject, &id), upload).await?;
    Ok(taken(app, part))
}

/// The documents that a request to add an image names, by their kinds.
pub(crate) fn named(manifest: &ImageImportManifest) -> Vec<(PartKind, String)> {
    let contents = &manifest.contents;
    let others = [
        (PartKind::Manifest, &contents.manifest),
        (PartKind::ParentManifest, &contents.parent_manifest),
        (PartKind::Config, &contents.image_config),
        (PartKind::Dockerfile, &contents.dockerfile),
        (PartKind::ContentSearches, &contents.content_searches),
        (PartKind::SecretSearches, &contents.secret_searches),
        (PartKind::FileContents, &contents.file_contents),
    ];
    let others = others.into_iter().filter_map(|(kind, digest)| {
        Some((kind, digest.clone().filter(|digest| !digest.is_empty())?))
    });
    std::iter::once((PartKind::Sbom, contents.packages.clone())).chain(others).collect()
}

/// The image that a request names.
pub(crate) fn new_image(manifest: &ImageImportManifest) -> NewImage {
    let text = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
    NewImage {
        digest: text(&manifest.digest),
        parent_digest: manifest.parent_digest.as_ref().and_then(text),
        tags: manifest.tags.clone(),
        ..NewImage::default()
    }
}

async fn list_sources_operations(
    app: &App,
    caller: &Identity,
    _: ListSourcesOperations,
) -> Result<Vec<SourceImportOperation>, Failure> {
    let imports = app.list_imports(caller, Subject::Source)?;
    Ok(imports.into_iter().map(|import| of_source(app, import)).collect())
}

async fn create_sources_operation(
    app: &App,
    caller: &Identity,
    _: CreateSourcesOperation,
) -> Result<SourceImportOperation, Failure> {
    let import = app.begin_import(caller, Subject::Source).await?;
    Ok(of_source(app, import))
}

async fn get_sources_operation(
    app: &App,
    caller: &Identity,
    GetSourcesOperation { operation_id: id }: GetSourcesOperation,
) -> Result<SourceImportOperation, Failure> {
    let import = app.get_import(caller, Subject::Source, &id)?;
    Ok(of_source(app, import))
}

async fn invalidate_sources_operation(
    app: &App,
    caller: &Identity,
    InvalidateSourcesOperation { operation_id: id }: InvalidateSourcesOperation,
) -> Result<SourceImportOperation, Failure> {
    let import = app.cancel_import(caller, Subject::Source, &id).await?;
    Ok(of_source(app, import))
}

async fn get_import_sources_sbom(
    app: &App,
    caller: &Identity,
    GetImportSourcesSbom { operation_id: id }: GetImportSourcesSbom,
) -> Result<SourceImportContentResponse, Failure> {
    let import = app.get_import(caller, Subject::Source, &id)?;
    let none = || Failure::Malformed("no SBOM has been uploaded yet".to_owned());
    let part = import.parts.last().ok_or_else(none)?;
    let created_at = import.last_updated.to_string();
    Ok(SourceImportContentResponse { digest: part.digest.to_string(), created_at })
}

async fn upload_import_sources_sbom(
    app: &App,
    mut request: Request,
    UploadImportSourcesSbom { operation_id: id }: UploadImportSourcesSbom,
) -> Result<SourceImportContentResponse, Failure> {
    let caller = &take_caller(&mut request)?;
    let subject = Subject::Source;
    app.get_import(caller, subject, &id)?;
    let upload = receive_sbom(app, caller, subject, request).await?;
    let part = app.add_import_sbom(caller, (subject, &id), upload).await?;
    let ImageImportContentResponse { digest, created_at } = taken(app, part);
    Ok(SourceImportContentResponse { digest, created_at })
}

/// The source repository that a request describes, and the build behind it.
pub(crate) fn new_source(about: SourceImportMetadata) -> Result<NewSource, Failure> {
    let ran_at = about.ci_workflow_execution_time.as_deref();
    let ran_at = ran_at.map(|text| time("ci_workflow_execution_time", text)).transpose()?;
    let build = Build {
        workflow: about.ci_workflow_name.unwrap_or_default(),
        ran_at,
        branch: about.branch_name.unwrap_or_default(),
        author: about.change_author.unwrap_or_default(),
    };
    let texts = [&build.workflow, &build.branch, &build.author];
    let is_told = build.ran_at.is_some() || texts.iter().any(|text| !text.is_empty());
    let (host, repository, revision) = (about.host, about.repository_name, about.revision);
    let name = SourceName { host, repository, revision };
    Ok(NewSource { name, build: is_told.then_some(build) })
}

async fn finalize_operation(
    app: &App,
    caller: &Identity,
    FinalizeOperation { operation_id: id, body }: FinalizeOperation,
) -> Result<SourceManifest, Failure> {
    let sbom = body.contents.sbom.clone();
    let new = new_source(body)?;
    let source = app.finish_source_import(caller, (&id, &sbom), new).await?;
    Ok(manifest(source))
}
