//! Results of scheduled reports, in the contract's format.

use crate::routes::Access::{InAccount, InSystem};
use crate::routes::ApiFamily;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
use serde_json::Value;
#[cfg(test)]
use utoipa::IntoParams;

operations! {
    ApiFamily::Anchore;

    /// Get a page of a stored report result from any account
    GetGlobalQueryResult: GET "/v2/reporting/reports/global/scheduled-query-results/{result_uuid}",
        InSystem(Permission::ViewReports),
        path(result_uuid: String), query: QueryResultQuery => Value;

    /// Get a page of a stored report result
    GetQueryResult: GET "/v2/reporting/scheduled-query-results/{result_uuid}",
        InAccount(Permission::ViewReports),
        path(result_uuid: String), query: QueryResultQuery => Value;
}

/// Pagination of a report result.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct QueryResultQuery {
    /// Page number, starting at 1 (default: 1).
    pub page: Option<u64>,
}
