//! The reasons for a failing verdict, which alerts report. They are read once from the verdict's
//! blob and cached.

use crate::checks::evaluator::Evaluator;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{blocking, free};
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_policy::evaluation::{FinalReason, PolicyFinding};
use kedge_policy::gates::vulnerabilities::{denied_ids, trigger_id};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A summary of why a verdict fails.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reasons {
    /// Whether the rules or an image list determined the verdict.
    decided_by: FinalReason,
    /// Number of `stop` findings listed in the verdict.
    pub count: u64,
    /// Gate, trigger and trigger ID of each `stop` finding.
    stops: BTreeSet<String>,
    /// The denylisted vulnerabilities among them, which no trigger ID names.
    denied_ids: BTreeSet<String>,
    /// Hashes that are equal for two builds with the same problem. A series of alerts stores them, so a
    /// change to [`cause`] can repeat messages.
    pub(crate) causes: BTreeSet<u64>,
}

fn cause(PolicyFinding { gate, trigger, trigger_id, rule_id, .. }: &PolicyFinding) -> u64 {
    let subject = match gate.as_str() {
        // A rebuild may rename or split the package.
        "vulnerabilities" => trigger_id.split('+').next().unwrap_or_default(),
        // These trigger IDs depend on values such as the image's size or a build argument.
        "metadata" | "dockerfile" => rule_id,
        _ => trigger_id,
    };
    cause_hash(&format!("{gate}\0{trigger}\0{subject}"))
}

fn cause_hash(text: &str) -> u64 {
    let digest = Digest::of(text.as_bytes());
    u64::from_be_bytes(*digest.as_bytes().first_chunk().expect("a digest has 32 bytes"))
}

impl Reasons {
    fn of(verdict: &kedge_policy::Evaluation) -> Self {
        let stops = verdict.findings.iter().filter(|it| it.action == kedge_policy::Action::Stop);
        let mut causes: BTreeSet<u64> = stops.clone().map(cause).collect();
        if verdict.final_action_reason == FinalReason::Denylisted {
            causes.insert(cause_hash("denylisted"));
        }

        let denied_ids = stops.clone().flat_map(denied_ids).map(str::to_owned).collect();
        let stops: Vec<String> =
            stops.map(|it| format!("{}\0{}\0{}", it.gate, it.trigger, it.trigger_id)).collect();
        Self {
            decided_by: verdict.final_action_reason,
            count: stops.len() as u64,
            stops: stops.into_iter().collect(),
            denied_ids,
            causes,
        }
    }

    /// Returns the final action reason as Anchore's API spells it.
    #[must_use]
    pub const fn decided_by(&self) -> &'static str {
        match self.decided_by {
            FinalReason::PolicyEvaluation => "policy_evaluation",
            FinalReason::Allowlisted => "allowlisted",
            FinalReason::Denylisted => "denylisted",
        }
    }

    /// Returns `gate/trigger` of each kind of rule that stops the image.
    pub(crate) fn triggers(&self) -> BTreeSet<String> {
        let name = |stop: &String| stop.split('\0').take(2).collect::<Vec<_>>().join("/");
        self.stops.iter().map(name).collect()
    }

    /// Returns true if a rule stops the image because of this finding.
    pub(crate) fn includes(&self, finding: &Finding) -> bool {
        let id = trigger_id(finding);
        let has = |trigger| self.stops.contains(&format!("vulnerabilities\0{trigger}\0{id}"));
        ["package", "kev_list"].into_iter().any(has)
            || self.denied_ids.iter().any(|denied| finding.is_about(denied))
    }

    /// Returns true if these reasons include any that `other` lacks.
    pub(crate) fn adds_to(&self, other: &Self) -> bool {
        self.decided_by != other.decided_by || !self.stops.is_subset(&other.stops)
    }
}

impl Evaluator {
    /// Returns the reasons for a failing verdict, given the digest of its details blob.
    pub async fn reasons(&self, details: Digest) -> Result<Arc<Reasons>, Fault> {
        if let Some(known) = self.reasons.get(&details) {
            return Ok(known);
        }

        let verdict = self.unpack(details, self.shared.get_blob(details).await?).await?;
        let reasons = blocking(move || Ok(Reasons::of(&verdict))).await?;
        let reasons = Arc::new(reasons);
        free(self.reasons.insert(details, reasons.stops.len() + 1, &reasons));
        Ok(reasons)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause_of(gate: &str, trigger_id: &str) -> u64 {
        let finding = serde_json::json!({"gate": gate, "trigger": "t", "trigger_id": trigger_id,
            "message": "", "action": "stop", "policy_id": "p", "rule_id": "r", "recommendation": "",
            "allowlisted": false});
        cause(&serde_json::from_value(finding).unwrap())
    }

    #[test]
    fn a_renamed_package_or_another_size_is_the_same_cause() {
        for (gate, before, after, is_same) in [
            ("vulnerabilities", "CVE-2030-1+libssl3", "CVE-2030-1+libssl3t64", true),
            ("vulnerabilities", "CVE-2030-1+libssl3", "CVE-2030-2+libssl3", false),
            ("metadata", "1a", "2b", true),
            ("secret_scans", "1a", "2b", false),
        ] {
            assert_eq!(cause_of(gate, before) == cause_of(gate, after), is_same, "{gate} {after}");
        }
    }
}
