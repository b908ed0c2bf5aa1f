//! The command-line clients that a node serves at `GET /v2/system/anchorectl`.

use crate::anchore::usage::{Architecture, OperatingSystem};
use crate::routes::Access::AnyUser;
use crate::routes::{ApiFamily, Reads};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::ToSchema;

operations! {
    ApiFamily::Kedge;

    /// List the platforms for which this node serves kedgectl, with checksums
    ListClients: GET "/kedge/v1/clients", AnyUser => ClientList,
        .reads(Reads::Node);
}

/// The clients of the responding node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ClientList {
    pub clients: Vec<ClientProgram>,
}

/// `kedgectl` for one platform.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ClientProgram {
    #[cfg_attr(test, schema(inline))]
    pub operating_system: OperatingSystem,
    #[cfg_attr(test, schema(inline))]
    pub architecture: Architecture,
    /// SHA-256 of the program, not of its archive, in hexadecimal.
    pub sha256: String,
    /// Size of the program.
    pub size_bytes: u64,
}
