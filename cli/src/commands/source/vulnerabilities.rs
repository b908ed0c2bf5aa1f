//! `source vuln`.

use super::id;
use crate::Session;
use crate::commands::documents::Artifact;
use crate::commands::image::vulnerabilities::{Listing, VulnFlags};
use crate::exit::{Exit, Failure};
use crate::not_checked::from_api;
use clap::Args;
use kedge_api::anchore::sources::{
    GetSourceVulnerabilities, GetSourceVulnerabilityTypes, SourceVulnerabilitiesQuery,
};
use kedge_client::Client;
use serde_json::json;

#[derive(Debug, Args)]
pub(crate) struct VulnArgs {
    /// HOST/REPOSITORY@COMMIT or source ID
    source: String,
    /// Same as --vendor-only
    #[arg(short = 'n', long, conflicts_with = "vendor_only")]
    will_not_fix: bool,
    #[command(flatten)]
    flags: VulnFlags,
}

pub(super) async fn run(
    session: &Session,
    client: &Client,
    VulnArgs { source, will_not_fix, mut flags }: VulnArgs,
) -> Result<Exit, Failure> {
    let ignore_files = flags.prepare(session)?;
    let source_id = id(client, &source).await?;
    if flags.available_types {
        let types = client.call(GetSourceVulnerabilityTypes { source_id }).await?;
        return flags.write_types(session, &types);
    }

    let hides_wont_fix = will_not_fix || flags.vendor_only == Some(true);
    flags.vendor_only = Some(hides_wont_fix);
    let query = SourceVulnerabilitiesQuery {
        force_refresh: flags.refresh.then_some(true),
        include_vuln_description: flags.needs_descriptions().then_some(true),
        will_not_fix: hides_wont_fix.then_some(false),
    };
    let request =
        GetSourceVulnerabilities { source_id: source_id.clone(), vuln_type: flags.kind(), query };
    let mut response = client.call(request).await?;

    let listing = Listing {
        artifact: Artifact::Source(source_id),
        name: source,
        rows: std::mem::take(&mut response.vulnerabilities),
        gaps: from_api(response.kedge_not_checked.clone().unwrap_or_default()),
        envelope: json!(response),
        stale_feed: response.kedge_stale_feed,
        accepted_count: response.kedge_accepted_count,
        hidden: response.kedge_hidden.unwrap_or_default(),
    };
    flags.show(session, client, listing, Vec::new(), &ignore_files).await
}
