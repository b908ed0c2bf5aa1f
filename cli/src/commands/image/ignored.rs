//! Applies ignore files to the findings of an image on a node.

use crate::Session;
use crate::commands::scan::ignore::IgnoreFile;
use crate::commands::scan::subject::Subject;
use crate::exit::Failure;
use kedge_api::NONE_TEXT;
use kedge_api::anchore::vulnerabilities::ImagePackageVulnerability;
use kedge_api::kedge::findings::GetImageFindings;
use kedge_client::Client;
use std::collections::HashSet;

/// Removes the rows that the files ignore.
///
/// Ignore files also match on aliases and source packages, which the rows of Anchore's API lack.
/// These come from a second request.
pub(super) async fn remove(
    session: &Session,
    client: &Client,
    digest: &str,
    files: &[IgnoreFile],
    rows: &mut Vec<ImagePackageVulnerability>,
) -> Result<(), Failure> {
    if files.is_empty() {
        return Ok(());
    }
    let operation = GetImageFindings { image_digest: digest.to_owned(), query: Default::default() };
    let all = client.call(operation).await?;
    let findings: Vec<_> = all.findings.iter().filter_map(Subject::remote).collect();
    let suppressed = all.suppressed.iter().filter_map(|it| Subject::remote(&it.finding));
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
