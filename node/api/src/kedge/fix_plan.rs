//! Fix plans: the changes that remove an asset's findings, and the verdict after those changes.

pub use crate::remedy::{
    FixPlan, FixStep, FixStepKind, PackageUpgrade, PackageVulnerabilities, PlanBase, PlanFinding,
    PlanOutcome, PlanVerdict, PolicyReason, SeriesAlternative, StepInstruction, escape_markdown,
};

use crate::routes::Access::InAccount;
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::IntoParams;

operations! {
    ApiFamily::Kedge;

    /// Get an image's fix plan and the predicted verdict
    GetImageFixPlan: GET "/kedge/v1/images/{image_digest}/fix-plan",
        InAccount(Permission::GetImage),
        path(image_digest: String), query: FixPlanQuery => FixPlan;

    /// Get the fix plan of a source or SBOM and the predicted verdict
    GetSourceFixPlan: GET "/kedge/v1/sources/{source_id}/fix-plan",
        InAccount(Permission::GetSource),
        path(source_id: String), query: SourceFixPlanQuery => FixPlan;
}

/// Query of `GET /kedge/v1/images/{image_digest}/fix-plan`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct FixPlanQuery {
    /// Tag that selects the policy mapping, as `registry/repository:tag` (default: the newest tag).
    pub tag: Option<String>,
    /// Policy to evaluate (default: the active policy).
    pub policy_id: Option<String>,
}

/// Query of `GET /kedge/v1/sources/{source_id}/fix-plan`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct SourceFixPlanQuery {
    /// Policy to evaluate (default: the active policy).
    pub policy_id: Option<String>,
}
