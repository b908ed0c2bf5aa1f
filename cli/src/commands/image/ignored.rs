//! Applies ignore files to the findings of an image or a source on a node.

use crate::Session;
use crate::commands::documents::Artifact;
use crate::commands::scan::ignore::IgnoreFile;
use crate::commands::scan::subject::{Copies, Subject};
use crate::exit::Failure;
use kedge_api::NONE_TEXT;
use kedge_api::anchore::content::GetImageSbomNativeJson;
use kedge_api::anchore::sources::GetSourceSbomNativeJson;
use kedge_api::anchore::vulnerabilities::ImagePackageVulnerability;
use kedge_api::kedge::findings::{FindingsQuery, GetImageFindings, GetSourceFindings};
use kedge_artifact::sbom::Sbom;
use kedge_client::Client;
use std::collections::HashSet;

/// Removes the rows that the files ignore.
///
/// Ignore files also match on aliases and source packages, which the rows of Anchore's API lack.
/// These come from a second request.
pub(super) async fn remove(
    session: &Session,
    client: &Client,
    artifact: &Artifact,
    files: &[IgnoreFile],
    rows: &mut Vec<ImagePackageVulnerability>,
) -> Result<(), Failure> {
    if files.is_empty() {
        return Ok(());
    }

    let query = FindingsQuery::default();
    let all = match artifact.clone() {
        Artifact::Image(image_digest) => {
            client.call(GetImageFindings { image_digest, query }).await?
        }
        Artifact::Source(source_id) => client.call(GetSourceFindings { source_id, query }).await?,
    };
    let sbom = match files.iter().any(IgnoreFile::uses_paths) {
        true => Some(fetch_sbom(client, artifact).await?),
        false => None,
    };
    let copies = sbom.as_ref().map(Copies::of).unwrap_or_default();
    let findings: Vec<_> =
        all.findings.iter().filter_map(|it| Subject::remote(it, &copies)).collect();
    let suppressed = all.suppressed.iter().filter_map(|it| Subject::remote(&it.finding, &copies));
    let suppressed: Vec<_> = suppressed.collect();
    let mut ignored = HashSet::new();
    for file in files {
        let reasons = file.reasons(session, &findings, &suppressed);
        for (it, _) in findings.iter().zip(reasons).filter(|(_, reason)| reason.is_some()) {
            let path = if it.path.is_empty() { NONE_TEXT } else { it.path };
            ignored.insert([it.vulnerability, it.package_name, it.package_version, it.purl, path]);
        }
    }
    rows.retain(|it| {
        let key = [&it.vuln, &it.package_name, &it.package_version, &it.purl, &it.package_path];
        !ignored.contains(&key.map(String::as_str))
    });
    Ok(())
}

async fn fetch_sbom(client: &Client, artifact: &Artifact) -> Result<Sbom, Failure> {
    let bytes = match artifact.clone() {
        Artifact::Image(image_digest) => {
            client.bytes(GetImageSbomNativeJson { image_digest }).await?
        }
        Artifact::Source(source_id) => client.bytes(GetSourceSbomNativeJson { source_id }).await?,
    };

    let (Artifact::Image(id) | Artifact::Source(id)) = artifact;
    kedge_sbom::read(&bytes)
        .map_err(|error| Failure::error(format!("failed to read the SBOM of {id}: {error}")))
}
