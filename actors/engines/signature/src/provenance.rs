//! Reads the builder, the source and the base images from SLSA provenance 0.2 and 1.

use crate::limits::{BASE_IMAGES_MAX, TEXT_BYTES_MAX};
use crate::material;
use kedge_artifact::attestation::{BuildProvenance, normalize_repository};
use percent_encoding::percent_decode_str;
use serde_json::Value;
use sigstore_verify::crypto::FulcioCiClaims;

/// Images that BuildKit lists as inputs although they are only tools of the build.
const BUILD_TOOLS: [&str; 3] =
    ["docker/dockerfile", "docker/dockerfile-upstream", "docker/buildkit-syft-scanner"];

pub(crate) fn parse(predicate: &str, bytes_max: usize) -> Result<BuildProvenance, String> {
    if predicate.len() > bytes_max {
        return Err(format!("the provenance is larger than {} MiB", bytes_max >> 20));
    }
    let root: Value = material::parse("provenance", predicate.as_bytes())?;
    let build_type = text(either(&root["buildDefinition"]["buildType"], &root["buildType"]));
    let builder = text(&either(&root["runDetails"]["builder"], &root["builder"])["id"]);
    if build_type.is_none() && builder.is_none() {
        return Err("the predicate is not SLSA provenance: it has no builder or build type".into());
    }
    let inputs = either(&root["buildDefinition"]["resolvedDependencies"], &root["materials"]);
    let inputs = inputs.as_array().map_or(&[][..], Vec::as_slice);
    let mut source = match build_type.unwrap_or_default() {
        // A Dockerfile can add any repository to the inputs.
        name if name.contains("buildkit") => declared_source(&root),
        // Tekton Chains declares the repository of the pipeline's definition.
        name if name.contains("tekton.dev") => only_git_input(inputs),
        _ => declared_source(&root).or_else(|| only_git_input(inputs)),
    }
    .unwrap_or_default();
    let is_source = |it: &BuildProvenance| {
        it.repository == source.repository
            && (source.reference.is_none() || it.reference == source.reference)
    };
    if let Some(input) = inputs.iter().filter_map(resource).find(is_source)
        && source.commit.is_none()
    {
        source = input;
    }
    Ok(BuildProvenance {
        builder: builder.map(str::to_owned),
        base_images: inputs.iter().filter_map(base_image).take(BASE_IMAGES_MAX).collect(),
        ..source
    })
}

/// Replaces the source with the one in a verified certificate. A workflow can write any predicate,
/// but the certificate's facts come from the CI platform.
pub(crate) fn certified(
    claims: Option<&FulcioCiClaims>,
    stated: BuildProvenance,
) -> BuildProvenance {
    let Some(claims @ FulcioCiClaims { source_repository_uri: Some(url), .. }) = claims else {
        return stated;
    };
    BuildProvenance {
        repository: Some(normalize_repository(url)),
        reference: claims.source_repository_ref.clone(),
        commit: claims.source_repository_digest.clone(),
        ..stated
    }
}

/// SLSA leaves the place of the source to the builder.
fn declared_source(root: &Value) -> Option<BuildProvenance> {
    let parameters = &root["buildDefinition"]["externalParameters"];
    let with_reference = |it: &Value| {
        let reference = text(&it["ref"]).map(str::to_owned);
        Some(BuildProvenance { reference, ..location(text(&it["repository"])?) })
    };
    let local_context = || {
        let version_02 = &root["metadata"]["https://mobyproject.org/buildkit@v1#metadata"];
        let vcs = &either(&root["runDetails"]["metadata"]["buildkit_metadata"], version_02)["vcs"];
        let commit = text(&vcs["revision"]).map(str::to_owned);
        Some(BuildProvenance { commit, ..location(text(&vcs["source"])?) })
    };
    // GitHub Actions and Google Cloud Build.
    ["workflow", "sourceToBuild", "buildConfigSource"]
        .iter()
        .find_map(|name| with_reference(&parameters[name]))
        .or_else(|| {
            resource(either(&parameters["configSource"], &root["invocation"]["configSource"]))
        })
        .or_else(|| resource(&parameters["source"]))
        // GitLab Runner.
        .or_else(|| text(&parameters["source"]).map(location))
        .or_else(local_context)
}

fn only_git_input(inputs: &[Value]) -> Option<BuildProvenance> {
    // Tekton Chains lists the repositories of pipeline definitions under these names.
    let is_definition =
        |it: &Value| matches!(text(&it["name"]), Some("pipeline" | "pipelineTask" | "task"));
    let is_git = |it: &Value| text(&it["uri"]).is_some_and(|uri| uri.starts_with("git+"));
    let mut sources = inputs.iter().filter(|it| is_git(it) && !is_definition(it));
    resource(sources.next().filter(|_| sources.next().is_none())?)
}

/// Reads an object with `uri` and `digest`.
fn resource(value: &Value) -> Option<BuildProvenance> {
    let commit = ["gitCommit", "sha1", "sha256"].iter().find_map(|it| text(&value["digest"][it]));
    Some(BuildProvenance { commit: commit.map(str::to_owned), ..location(text(&value["uri"])?) })
}

/// Splits `URL@reference`, or BuildKit's `URL#reference:directory`.
fn location(uri: &str) -> BuildProvenance {
    let host = uri.find("://").map_or(0, |at| at + 3);
    let path = uri[host..].find('/').map_or(uri.len(), |at| host + at);
    let (url, rest) =
        uri.split_at(uri[path..].find(['@', '#', '?']).map_or(uri.len(), |at| path + at));
    let reference = rest.strip_prefix(['@', '#']).and_then(|it| it.split(':').next());
    let is_commit = |it: &str| it.len() >= 40 && it.bytes().all(|byte| byte.is_ascii_hexdigit());
    BuildProvenance {
        repository: Some(normalize_repository(url)),
        reference: reference.filter(|it| !it.is_empty() && !is_commit(it)).map(str::to_owned),
        ..BuildProvenance::default()
    }
}

fn base_image(input: &Value) -> Option<String> {
    let purl = text(&input["uri"])?.strip_prefix("pkg:docker/")?.split('?').next()?;
    let purl = percent_decode_str(purl).decode_utf8().ok()?;
    let (name, version) = purl.split_once('@').unwrap_or((&purl, ""));
    if BUILD_TOOLS.iter().any(|tool| name.ends_with(tool)) || purl.contains(char::is_control) {
        return None;
    }
    let is_tag = !version.is_empty() && !version.contains(':');
    let tag = if is_tag { format!(":{version}") } else { String::new() };
    let digest = text(&input["digest"]["sha256"]).map(|hash| format!("@sha256:{hash}"));
    Some(format!("{name}{tag}{}", digest.unwrap_or_default()))
}

fn either<'a>(first: &'a Value, second: &'a Value) -> &'a Value {
    if first.is_null() { second } else { first }
}

/// Ignores unusable text instead of truncating it, because a truncated value could match a rule.
fn text(value: &Value) -> Option<&str> {
    value
        .as_str()
        .filter(|it| (1..=TEXT_BYTES_MAX).contains(&it.len()) && !it.contains(char::is_control))
}
