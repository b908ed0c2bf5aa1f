//! Secret search results, content search results and retrieved files in the Anchore API.

use super::load_extras;
use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kedge_api::anchore::artifacts::{
    FileContentSearchResult, ListFileContentSearchResults, ListRetrievedFiles,
    ListSecretSearchResults, Operations, RegexContentMatch, RetrievedFile, SecretSearchResult,
};
use kedge_artifact::extras::{self, Extras};
use std::collections::BTreeMap;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_secret_search_results)
        .add(list_file_content_search_results)
        .add(list_retrieved_files)
}

/// Line numbers by file path and pattern name.
type Lines<'a> = BTreeMap<&'a str, BTreeMap<&'a str, Vec<u64>>>;

fn matches(extras: &Extras, names: BTreeMap<&str, Vec<u64>>) -> Vec<RegexContentMatch> {
    let convert = |(name, mut lines): (&str, Vec<u64>)| {
        lines.sort_unstable();
        lines.dedup();
        RegexContentMatch { name: name.to_owned(), regex: extras.pattern(name).to_owned(), lines }
    };
    names.into_iter().map(convert).collect()
}

fn secrets_by_file(extras: &Extras) -> Vec<SecretSearchResult> {
    let mut lines = Lines::new();
    for found in &extras.secrets {
        let names = lines.entry(&found.path).or_default();
        names.entry(&found.rule).or_default().push(found.line);
    }
    let convert = |(path, names): (&str, BTreeMap<&str, Vec<u64>>)| SecretSearchResult {
        path: path.to_owned(),
        matches: matches(extras, names),
    };
    lines.into_iter().map(convert).collect()
}

fn content_by_file(extras: &Extras) -> Vec<FileContentSearchResult> {
    let mut lines = Lines::new();
    for found in &extras.content {
        let names = lines.entry(&found.path).or_default();
        names.entry(&found.name).or_default().extend(&found.lines);
    }
    let convert = |(path, names): (&str, BTreeMap<&str, Vec<u64>>)| FileContentSearchResult {
        path: path.to_owned(),
        matches: matches(extras, names),
    };
    lines.into_iter().map(convert).collect()
}

async fn list_secret_search_results(
    cx: &Context,
    caller: &Identity,
    ListSecretSearchResults { image_digest: digest }: ListSecretSearchResults,
) -> Result<Serialized<Vec<SecretSearchResult>>, AppError> {
    let (_, extras) = load_extras(cx, caller, &digest).await?;
    large(move || Ok(secrets_by_file(&extras))).await
}

async fn list_file_content_search_results(
    cx: &Context,
    caller: &Identity,
    ListFileContentSearchResults { image_digest: digest }: ListFileContentSearchResults,
) -> Result<Serialized<Vec<FileContentSearchResult>>, AppError> {
    let (_, extras) = load_extras(cx, caller, &digest).await?;
    large(move || Ok(content_by_file(&extras))).await
}

async fn list_retrieved_files(
    cx: &Context,
    caller: &Identity,
    ListRetrievedFiles { image_digest: digest }: ListRetrievedFiles,
) -> Result<Serialized<Vec<RetrievedFile>>, AppError> {
    let (_, extras) = load_extras(cx, caller, &digest).await?;
    let convert = |file: &extras::RetrievedFile| RetrievedFile {
        path: file.path.clone(),
        b64_content: STANDARD.encode(&file.content),
    };
    large(move || Ok(extras.retrieved.iter().map(convert).collect::<Vec<_>>())).await
}
