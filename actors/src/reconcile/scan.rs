//! Finds the outdated verdicts of one account.

use super::alerts::ScannedTags;
use super::attempts::Attempts;
use super::freshness::AccountInputs;
use crate::estate::finding_list::{Asset, AssetSnapshot};
use crate::limits::IMAGES_AT_A_TIME;
use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_artifact::time::Timestamp;
use kedge_model::limits::IMAGE_TAGS_MAX;
use kedge_model::source::VERDICT_LEVEL;
use kedge_model::verdict::Inputs;
use kedge_state::{image, source};
use std::collections::BTreeSet;
use std::sync::Arc;

/// An asset with outdated verdicts.
pub(super) struct OutdatedAsset {
    pub(super) asset: Arc<Asset>,
    /// Each name, with the inputs that its verdict should have.
    pub(super) names: Vec<(String, Inputs)>,
    pub(super) is_running: bool,
}

pub(super) struct Scan {
    pub(super) outdated: Vec<OutdatedAsset>,
    /// Whether the findings table still lacks an asset.
    pub(super) is_partial: bool,
    /// When the next verdict or waiver expires.
    pub(super) valid_until: Timestamp,
    pub(super) tags: ScannedTags,
    /// The earlier attempts for verdicts that are still outdated.
    pub(super) attempts: Attempts,
}

pub(super) async fn scan(
    services: &Services,
    current: &AccountInputs,
    attempts: &Attempts,
) -> Result<Scan, Fault> {
    let account = &current.account;
    // An unreadable inventory report must not keep the other verdicts outdated.
    let running = services.watches.running_references(account).await.unwrap_or_else(|error| {
        tracing::debug!(%account, %error, "failed to read running images");
        Arc::default()
    });
    let rules = current.fingerprint_rules();
    let snapshots = services.estate.snapshots(account, running.keys(), rules).await?;

    let mut scan = Scan {
        outdated: Vec::new(),
        is_partial: snapshots.is_partial,
        valid_until: snapshots.next_expiry,
        tags: ScannedTags::default(),
        attempts: Attempts::new(),
    };
    for (index, snapshot) in snapshots.assets.iter().enumerate() {
        let references = running.get(&snapshot.asset.digest);
        let names = names_to_keep_current(services, current, &snapshot.asset, references).await?;
        scan.tags.add(&snapshot.asset, &names, references.is_some());

        let names = scan.outdated_names(services, current, snapshot, names, attempts).await;
        if !names.is_empty() {
            let asset = Arc::clone(&snapshot.asset);
            scan.outdated.push(OutdatedAsset { asset, names, is_running: references.is_some() });
        }

        if index % IMAGES_AT_A_TIME == 0 {
            tokio::task::yield_now().await;
        }
    }

    Ok(scan)
}

impl Scan {
    async fn outdated_names(
        &mut self,
        services: &Services,
        current: &AccountInputs,
        snapshot: &AssetSnapshot,
        names: Vec<String>,
        attempts: &Attempts,
    ) -> Vec<(String, Inputs)> {
        let asset = &snapshot.asset;
        let mut outdated = Vec::new();
        for name in names {
            // If an input is unreadable, the evaluation fails too, and reports the error.
            let wanted = services.evaluator.wanted_inputs(current, snapshot, &name).await;
            let wanted =
                wanted.unwrap_or(Inputs { rules: 0, analysis: 0, findings: 0, context: 0 });

            if current.is_current(asset, &name, wanted) {
                let status = asset.verdict_under(&name).and_then(|it| it.status.as_ref());
                self.expire_at(status.map(|status| status.valid_until));
                continue;
            }

            let key = (asset.digest, name);
            let attempt = attempts.get(&key);
            self.attempts.extend(attempt.map(|attempt| (key.clone(), attempt.clone())));
            match attempt.filter(|attempt| attempt.defers(wanted, current.now)) {
                Some(attempt) => self.expire_at(Some(attempt.ends_at(current.now))),
                None => outdated.push((key.1, wanted)),
            }
        }
        outdated
    }

    fn expire_at(&mut self, time: Option<Timestamp>) {
        self.valid_until = self.valid_until.min(time.unwrap_or(self.valid_until));
    }
}

/// Returns the current names of an asset, and the names under which it runs.
async fn names_to_keep_current(
    services: &Services,
    current: &AccountInputs,
    asset: &Asset,
    references: Option<&BTreeSet<String>>,
) -> Result<Vec<String>, Fault> {
    let handle = &services.shared.handle;
    let account = &current.account;

    if !asset.is_image() {
        // A verdict from before the first feed sync would be a misleading start of the history.
        let can_record = current.level >= VERDICT_LEVEL && !current.generation.is_empty();
        // A commit that is superseded at once still gets its first verdict.
        let is_wanted = asset.is_current()
            || handle.read(|view| source::verdicts(view, account, &asset.id(), 1))?.is_empty();
        return Ok((can_record && is_wanted)
            .then(|| asset.name().to_owned())
            .into_iter()
            .collect());
    }

    let mut names = asset.verdict_names();
    let mut unlimited: Vec<String> = Vec::new();
    if asset.tags().len() > IMAGE_TAGS_MAX {
        unlimited.extend(asset.names().own().into_iter().map(str::to_owned));
    }
    // An alert is about a tag, so a placeholder that no list shows still needs its verdict.
    names.extend(asset.tags().iter().filter(|it| asset.verdict_under(it).is_some()).cloned());

    for reference in references.into_iter().flatten() {
        let running = asset.names().for_container(reference, &asset.digest);
        if running.len() > IMAGE_TAGS_MAX {
            names.extend(running.first().cloned());
            unlimited.extend(running);
        } else {
            names.extend(running);
        }
    }

    if !unlimited.is_empty()
        && let Some(image) = handle.read(|view| image::brief(view, account, &asset.digest))?
    {
        names.extend(services.evaluator.representative(&image, unlimited, &current.policy).await?);
    }
    names.sort_unstable();
    names.dedup();
    Ok(names)
}
