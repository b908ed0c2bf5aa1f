//! `--use-node`: applies a node's policy and waivers to a local scan, so that a risk is accepted once.

use crate::Session;
use crate::exit::Failure;
use kedge_api::anchore::policies::{GetPolicy, ListPolicies, PolicyDetailQuery};
use kedge_api::anchore::scans::{VulnerabilityScanQuery, VulnerabilityScanSbom};
use kedge_api::kedge::findings::SuppressedFinding;
use kedge_artifact::finding::{Finding, Matches, Suppressed};
use kedge_artifact::sbom::Sbom;
use kedge_policy::PolicyDocument;
use std::collections::HashMap;

/// The findings of the target that the node's decisions, exceptions and VEX documents close, by
/// package type, name and version.
#[derive(Default)]
pub(super) struct NodeWaivers(HashMap<[String; 3], Vec<SuppressedFinding>>);

impl NodeWaivers {
    /// The node matches the SBOM itself, and stores no asset. `name` selects the waivers of a
    /// repository.
    pub(super) async fn fetch(
        session: &Session,
        sbom: &Sbom,
        name: String,
        extended_support: Option<bool>,
    ) -> Result<Self, Failure> {
        let query = VulnerabilityScanQuery {
            kedge_name: Some(name),
            extended_support,
            include_vuln_description: None,
        };
        let body = kedge_sbom::native::to_bytes(sbom).into();
        let response = session
            .client()?
            .upload(VulnerabilityScanSbom { query }, "application/json", body)
            .await?;

        let Some(waived) = response.kedge_waived else {
            return Err(Failure::error("the node does not support --use-node")
                .hint("upgrade it to 0.20 or later"));
        };

        let mut by_package: HashMap<_, Vec<_>> = HashMap::new();
        for waived in waived {
            let package = waived.finding.package.clone();
            by_package
                .entry([package.kind, package.name, package.version])
                .or_default()
                .push(waived);
        }
        Ok(Self(by_package))
    }

    fn about(&self, finding: &Finding) -> Option<&SuppressedFinding> {
        let package =
            [finding.package_kind.as_str(), &finding.package_name, &finding.package_version];
        let waived = self.0.get(&package.map(str::to_owned))?;

        waived.iter().find(|it| {
            let ids = [Some(&it.finding.vulnerability), it.finding.cve.as_ref()];
            ids.contains(&Some(&finding.vulnerability)) || ids.contains(&Some(finding.display_id()))
        })
    }

    pub(super) fn suppress(&self, matches: &mut Matches) {
        for finding in std::mem::take(&mut matches.findings) {
            match self.about(&finding) {
                Some(SuppressedFinding { rule, reason, .. }) => {
                    let suppressed =
                        Suppressed { finding, rule: rule.clone(), reason: reason.clone() };
                    matches.suppressed.push(suppressed);
                }
                None => matches.findings.push(finding),
            }
        }
    }
}

pub(super) async fn active_policy(session: &Session) -> Result<PolicyDocument, Failure> {
    let client = session.client()?;
    let policies = client.call(ListPolicies { query: PolicyDetailQuery { detail: None } }).await?;
    let active = policies.into_iter().find(|policy| policy.active);
    let active = active.ok_or_else(|| Failure::error("the node has no active policy"))?;

    let query = PolicyDetailQuery { detail: Some(true) };
    let record = client.call(GetPolicy { policy_id: active.policy_id, query }).await?;
    let bytes = serde_json::to_vec(&record.policy).map_err(Failure::error)?;

    super::parse_policy(session, &format!("the node's policy {}", active.name), &bytes)
}
