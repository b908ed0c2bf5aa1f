//! Error bodies. `detail` is a string for an unknown route and an object for a handler's error.
//! Clients rely on this difference, so each shape has its own type.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
#[cfg(test)]
use utoipa::ToSchema;

/// Error response of a `/v2` handler. Contains the fields of every error format that clients parse.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ApiError {
    /// Human-readable error message.
    pub message: String,
    /// HTTP status.
    pub httpcode: u16,
    /// HTTP status, under the name that newer clients use.
    pub code: u16,
    /// Error class, such as `NotFound`.
    pub error_type: String,
    /// Always an object. Contains `error_codes` and any handler-specific details.
    pub detail: ErrorDetail,
    /// Request ID, as in the `Anchore-Request-Id` header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub anchore_request_id: Option<String>,
}

/// Structured details of an [`ApiError`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ErrorDetail {
    /// Stable error codes. See [`ERROR_CODES`].
    #[serde(default)]
    pub error_codes: Vec<String>,
    /// Additional fields, such as `validation_details` for a rejected policy.
    #[serde(flatten)]
    #[cfg_attr(test, schema(value_type = Object))]
    pub more: Map<String, Value>,
}

impl ApiError {
    /// Creates an error without error codes.
    #[must_use]
    pub fn new(status: u16, error_type: &str, message: impl Into<String>) -> Self {
        Self {
            message: message.into(),
            httpcode: status,
            code: status,
            error_type: error_type.to_owned(),
            detail: ErrorDetail::default(),
            anchore_request_id: None,
        }
    }

    /// Adds a stable code.
    #[must_use]
    pub fn with_code(mut self, code: &str) -> Self {
        self.detail.error_codes.push(code.to_owned());
        self
    }

    /// Adds a field to `detail`.
    #[must_use]
    pub fn with_detail(mut self, name: &str, value: Value) -> Self {
        self.detail.more.insert(name.to_owned(), value);
        self
    }

    #[must_use]
    pub fn with_request_id(mut self, id: impl Into<String>) -> Self {
        self.anchore_request_id = Some(id.into());
        self
    }
}

/// An RFC 9457 problem document. Used for routing errors and malformed requests on all paths, and
/// for every error under `/kedge/v1`. Its `detail` is a string.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct ProblemDocument {
    /// URI of the problem type, or `about:blank` if the title is sufficient.
    #[serde(rename = "type")]
    pub kind: String,
    /// Reason phrase of the HTTP status.
    pub title: String,
    /// HTTP status.
    pub status: u16,
    /// Human-readable error message.
    pub detail: String,
    /// Stable machine-readable code.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// Replaces `code` on Anchore API routes, whose clients accept only a number in `code`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_type: Option<String>,
    /// HTTP status. Present only on Anchore API routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub httpcode: Option<u16>,
    /// Same as `detail`, for clients that expect a `message` field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    /// The last known leader, if this node cannot serve the request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// API URL of the leader.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader_url: Option<String>,
}

impl ProblemDocument {
    /// Creates a problem without `code` and `message`.
    #[must_use]
    pub fn new(status: u16, title: &str, detail: impl Into<String>) -> Self {
        Self {
            kind: "about:blank".to_owned(),
            title: title.to_owned(),
            status,
            detail: detail.into(),
            code: None,
            error_type: None,
            httpcode: None,
            message: None,
            request_id: None,
            leader: None,
            leader_url: None,
        }
    }

    /// Returns the 404 problem for an unknown path. Agents match on its exact text.
    #[must_use]
    pub fn unknown_route() -> Self {
        Self::new(
            404,
            "Not Found",
            "The requested URL was not found on the server. If you entered the URL manually \
             please check your spelling and try again.",
        )
    }

    /// Returns the 405 problem for a known path with an unsupported method.
    #[must_use]
    pub fn unknown_method() -> Self {
        Self::new(405, "Method Not Allowed", "Method Not Allowed")
    }

    /// Returns the 400 problem for a malformed request.
    #[must_use]
    pub fn bad_request(detail: impl Into<String>) -> Self {
        let detail = detail.into();
        let mut problem = Self::new(400, "Bad Request", detail.clone());
        problem.message = Some(detail);
        problem
    }

    #[must_use]
    pub fn with_code(mut self, code: &str) -> Self {
        self.code = Some(code.to_owned());
        self
    }

    #[must_use]
    pub fn with_request_id(mut self, id: impl Into<String>) -> Self {
        self.request_id = Some(id.into());
        self
    }

    /// Moves `code` to `error_type`, because the contract's clients cannot parse an error whose
    /// `code` is a string.
    #[must_use]
    pub fn for_contract(mut self) -> Self {
        if let Some(code) = self.code.take() {
            self.error_type = Some(code);
        }
        self.httpcode = Some(self.status);
        self
    }

    /// Returns the stable code from either `code` or `error_type`.
    #[must_use]
    pub fn stable_code(&self) -> Option<&str> {
        self.code.as_deref().or(self.error_type.as_deref())
    }
}

/// One entry of `GET /v2/system/error-codes`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct AnchoreErrorCode {
    pub name: String,
    pub description: String,
}

/// All codes that can appear in `detail.error_codes`, with their descriptions.
pub const ERROR_CODES: &[(&str, &str)] = &[
    ("REGISTRY_PERMISSION_DENIED", "the registry rejected the credentials or denied access"),
    ("REGISTRY_IMAGE_NOT_FOUND", "the image was not found in the registry"),
    ("REGISTRY_NOT_ACCESSIBLE", "the registry could not be reached"),
    ("REGISTRY_NOT_SUPPORTED", "the registry returned an unsupported response"),
    ("SKOPEO_UNKNOWN_ERROR", "the image could not be pulled for another reason"),
    ("FEED_SYNC_ALREADY_IN_PROGRESS", "a feed sync is already running; only one can run at a time"),
    (
        "OSARCH_MISMATCH",
        "the image has no manifest for the requested operating system and architecture",
    ),
    ("UNKNOWN", "the error has no specific code"),
];

/// Returns [`ERROR_CODES`] as the contract's response body.
#[must_use]
pub fn error_codes() -> Vec<AnchoreErrorCode> {
    ERROR_CODES
        .iter()
        .map(|(name, description)| AnchoreErrorCode {
            name: (*name).to_owned(),
            description: (*description).to_owned(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn handler_errors_carry_both_families_of_names() {
        let error = ApiError::new(404, "NotFound", "registry not found in DB")
            .with_code("REGISTRY_IMAGE_NOT_FOUND")
            .with_detail("registry", json!("q.io"))
            .with_request_id("r-1");
        assert_eq!(
            serde_json::to_value(&error).unwrap(),
            json!({
                "message": "registry not found in DB", "httpcode": 404, "code": 404,
                "error_type": "NotFound", "anchore_request_id": "r-1",
                "detail": {"error_codes": ["REGISTRY_IMAGE_NOT_FOUND"], "registry": "q.io"}
            })
        );
    }

    #[test]
    fn an_error_without_codes_still_has_the_list() {
        let value = serde_json::to_value(ApiError::new(404, "NotFound", "x")).unwrap();
        assert_eq!(value["detail"], json!({"error_codes": []}));
        assert!(value.get("anchore_request_id").is_none());
    }

    #[test]
    fn router_problems_have_a_string_detail() {
        let value = serde_json::to_value(ProblemDocument::unknown_route()).unwrap();
        assert_eq!(value["type"], "about:blank");
        assert_eq!(value["status"], 404);
        assert!(value["detail"].as_str().unwrap().starts_with("The requested URL was not found"));
        assert_eq!(value.as_object().unwrap().len(), 4);
    }
}
