//! Parameters: small, system-wide named values that support conditional writes.

use crate::operation::Raw;
use crate::routes::Access::InSystem;
use crate::routes::{ApiFamily, Body, Header, Reads};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

// A name may contain slashes.
operations! {
    ApiFamily::Kedge;

    /// List parameters by name, without their values
    ListParameters: GET "/kedge/v1/parameters", InSystem(Permission::GetSystemConfig),
        query: ListParametersQuery => ParameterList;

    /// Get a parameter's value, with its version as the ETag
    GetParameter: GET "/kedge/v1/parameters/{name}", InSystem(Permission::GetSystemConfig),
        path(name: String) => Raw,
        .produces("application/octet-stream").tail();

    /// Set a parameter, optionally conditional on If-Match or If-None-Match
    PutParameter: PUT "/kedge/v1/parameters/{name}", InSystem(Permission::UpdateSystemConfig),
        path(name: String), raw_body(Body::Bytes("application/octet-stream")) => Parameter,
        .tail()
        // The command compares versions itself, so no prior read is needed.
        .reads(Reads::Nothing)
        .unaudited()
        .headers(&[IF_MATCH, IF_NONE_MATCH, PREFER])
        .or_status(204, "success, if the request has Prefer: return=minimal");

    /// Delete a parameter, optionally conditional on If-Match
    DeleteParameter: DELETE "/kedge/v1/parameters/{name}", InSystem(Permission::UpdateSystemConfig),
        path(name: String),
        .tail().reads(Reads::Nothing).unaudited().status(204).headers(&[IF_MATCH]);
}

const IF_MATCH: Header = Header {
    name: "If-Match",
    description: "Proceed only if the parameter has this version: \"<version>\"",
};
const IF_NONE_MATCH: Header = Header {
    name: "If-None-Match",
    description: "With *, proceed only if the parameter does not exist",
};
const PREFER: Header = Header {
    name: "Prefer",
    description: "With return=minimal, respond with 204 and only the ETag (RFC 7240)",
};

/// Maximum size of a parameter's value, in bytes. The state machine enforces the same limit.
pub const PARAMETER_BYTES_MAX: usize = 16 << 10;

/// Maximum page size for parameters.
pub const PARAMETERS_PAGE_MAX: u32 = 1000;

/// Query of `GET /kedge/v1/parameters`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct ListParametersQuery {
    /// Filter by name prefix.
    pub prefix: Option<String>,
    /// Page size (default and maximum: 1,000).
    pub limit: Option<u32>,
    /// Pagination cursor: `next` from the previous page.
    pub after: Option<String>,
}

/// A parameter without its value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct Parameter {
    pub name: String,
    /// Increases with every write. `If-Match` is compared with this value.
    pub version: u64,
    /// Size of the value, in bytes.
    pub bytes: u64,
    pub last_updated: Timestamp,
}

/// A page of parameters.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ParameterList {
    pub parameters: Vec<Parameter>,
    /// Cursor to pass as `after` for the next page. Omitted on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}
