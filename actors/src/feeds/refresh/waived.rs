//! Determines whether a statement or decision may be about a changed finding.

use super::changes::FindingChange;
use crate::checks::active_exceptions;
use crate::checks::matcher::Matcher;
use crate::checks::{annotations, exceptions};
use crate::runtime::fault::Fault;
use crate::runtime::shared::Shared;
use kedge_artifact::finding::Finding;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::collections::HashMap;

/// The account, the package name and the advisory.
type Key = (AccountName, String, String);

/// Whether a waiver of the account is about a finding, when the refresh first meets that finding.
#[derive(Default)]
pub(super) struct WaivedIds(Mutex<HashMap<Key, bool>>);

impl WaivedIds {
    pub(super) async fn may_cover(
        &self,
        shared: &Shared,
        matcher: &Matcher,
        image: &Image,
        changes: &[&FindingChange],
    ) -> Result<bool, Fault> {
        if !annotations::of_image(shared, image)?.is_empty() {
            return Ok(true);
        }

        for FindingChange { finding, .. } in changes {
            let account = &image.account;
            let key =
                (account.clone(), finding.package_name.clone(), finding.vulnerability.clone());
            let known = self.0.lock().get(&key).copied();
            let is_waived = match known {
                Some(is_waived) => is_waived,
                None => is_waived(shared, matcher, account, finding).await?,
            };

            self.0.lock().insert(key, is_waived);
            if is_waived {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

async fn is_waived(
    shared: &Shared,
    matcher: &Matcher,
    account: &AccountName,
    finding: &Finding,
) -> Result<bool, Fault> {
    let vex = matcher.vex(account).await?;
    let mut ids = finding.aliases.iter().chain(&finding.cves).chain([&finding.vulnerability]);

    Ok(exceptions::may_cover(&active_exceptions::of_account(shared, account)?, finding)
        || matcher.decisions(account).await?.may_name(finding)
        || ids.any(|id| vex.has_statement_about(id)))
}
