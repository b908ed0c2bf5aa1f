//! Live updates as server-sent events.

use crate::anchore::images::AnalysisStatus;
use crate::kedge::jobs::JobState;
use crate::operation::Raw;
use crate::routes::Access::InAccount;
use crate::routes::{ApiFamily, Header};
use kedge_artifact::digest::Digest;
use kedge_model::permission::Permission;
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

/// Browsers send this header automatically when they reconnect.
const LAST_EVENT: Header = Header {
    name: "Last-Event-ID",
    description: "ID of the last event received. Any node can resume the stream after that event.",
};

operations! {
    ApiFamily::Kedge;

    /// Stream the server-sent events 'image', 'job', 'analysis' and 'data'; after a 'missed' event,
    /// the client must reload everything
    StreamEvents: GET "/kedge/v1/events/stream", InAccount(Permission::ListImages),
        query: StreamQuery => Raw,
        .produces("text/event-stream").headers(&[LAST_EVENT]);
}

/// Query of `GET /kedge/v1/events/stream`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
#[serde(deny_unknown_fields)]
pub struct StreamQuery {
    /// Same as the `Last-Event-ID` header, for clients that cannot set it.
    pub after: Option<u64>,
}

/// Payload of the `image` event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ImageNews {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Analysis status. Omitted if the image was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub analysis_status: Option<AnalysisStatus>,
}

/// Payload of the `job` event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct JobNews {
    /// Job ID.
    pub id: String,
    /// Job type, such as `analyze` or `evaluate`.
    pub kind: String,
    /// The job's subject, such as an image digest.
    pub subject: String,
    pub state: JobState,
}

/// Payload of the `analysis` event: the progress of an image analysis.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnalysisNews {
    #[cfg_attr(test, schema(value_type = String))]
    pub image_digest: Digest,
    /// Layers, starting with the base layer.
    pub layers: Vec<LayerNews>,
}

/// Progress of one layer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct LayerNews {
    /// Compressed size in bytes, or 0 if unknown.
    pub size: u64,
    /// Number of compressed bytes read.
    pub read: u64,
    /// Whether the layer was read completely or was already cached.
    pub done: bool,
}
