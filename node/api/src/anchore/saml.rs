//! SAML identity providers, in the contract's format. `kedge::providers` covers all provider types.

use crate::query::list;
use crate::routes::Access::{InSystem, Open};
use crate::routes::{ApiFamily, ConcurrencyLimit, Repeat};
use kedge_artifact::time::Timestamp;
use kedge_model::permission::Permission::{GetSystemConfig, UpdateSystemConfig};
use serde::{Deserialize, Serialize};
#[cfg(test)]
use utoipa::{IntoParams, ToSchema};

operations! {
    ApiFamily::Anchore;

    /// List the names of SAML identity providers
    ListIdps: GET "/v2/rbac-manager/saml/idps", InSystem(GetSystemConfig) => Vec<String>;

    /// Create a SAML identity provider
    AddIdp: POST "/v2/rbac-manager/saml/idps", InSystem(UpdateSystemConfig),
        body: SamlConfiguration => SamlConfiguration;

    /// Get a SAML identity provider
    GetIdp: GET "/v2/rbac-manager/saml/idps/{name}", InSystem(GetSystemConfig),
        path(name: String) => SamlConfiguration;

    /// Update a SAML identity provider
    UpdateIdp: PUT "/v2/rbac-manager/saml/idps/{name}", InSystem(UpdateSystemConfig),
        path(name: String), body: SamlConfiguration => SamlConfiguration;

    /// Delete a SAML identity provider and all its users
    DeleteIdp: DELETE "/v2/rbac-manager/saml/idps/{name}", InSystem(UpdateSystemConfig),
        path(name: String),
        .status(204);

    /// List the user groups mapped to a SAML identity provider
    GetIdpUserGroups: GET "/v2/rbac-manager/saml/idps/{name}/user-group-mappings",
        InSystem(GetSystemConfig),
        path(name: String) => Vec<IdpUserGroup>;

    /// Map user groups to a SAML identity provider's groups of the same name
    AddIdpUserGroups: POST "/v2/rbac-manager/saml/idps/{name}/user-group-mappings",
        InSystem(UpdateSystemConfig),
        path(name: String), body: IdpUserGroupPost => Vec<IdpUserGroup>;

    /// Remove user group mappings from a SAML identity provider
    DeleteIdpUserGroup: DELETE "/v2/rbac-manager/saml/idps/{name}/user-group-mappings",
        InSystem(UpdateSystemConfig),
        path(name: String), query: IdpUserGroupsQuery,
        .status(204);

    /// Start a browser login through a SAML identity provider
    SamlLogin: GET "/v2/rbac-manager/saml/login/{idp_name}", Open,
        path(idp_name: String),
        .status(303);

    /// Not implemented: the console receives SAML responses
    SamlSso: POST "/v2/rbac-manager/saml/sso/{idp_name}", Open,
        path(idp_name: String),
        .limit(ConcurrencyLimit::Logins).repeat(Repeat::Idempotent).unaudited();
}

/// A SAML identity provider.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SamlConfiguration {
    /// Provider name. Used in URLs. Has no effect in an update, which uses the name in the path.
    pub name: String,
    /// Always `true`. To disable a provider, delete it.
    pub enabled: bool,
    /// kedge's entity ID at the provider.
    pub sp_entity_id: String,
    /// Assertion consumer service URL. Only the host of the submitted value is used.
    pub acs_url: String,
    /// URL of the provider's metadata.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_metadata_url: Option<String>,
    /// The provider's metadata, if there is no metadata URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_metadata_xml: Option<String>,
    /// Attribute that contains the username (default: the subject).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_username_attribute: Option<String>,
    /// Not supported. Users belong to `default_account`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_account_attribute: Option<String>,
    /// Not supported. Roles are granted through user groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_role_attribute: Option<String>,
    /// Attribute that contains the groups (default: `memberOf`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idp_groups_attribute: Option<String>,
    /// Account for users created at their first login. If omitted, only existing users can log in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_account: Option<String>,
    /// Not supported. Roles are granted through user groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_role: Option<String>,
    /// Whether the assertion must have its own signature. Unchanged if omitted; defaults to `false`
    /// for a new provider. A login is always rejected if neither the assertion nor the response is
    /// signed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_signed_assertions: Option<bool>,
    /// Whether the response must have its own signature. Unchanged if omitted; defaults to `false`
    /// for a new provider.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub require_signed_response: Option<bool>,
    /// Whether only existing users can log in.
    #[serde(default)]
    pub require_existing_users: bool,
    /// Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = DateTime))]
    pub created_at: Option<String>,
    /// Has no effect in requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schema(value_type = Option<String>, format = DateTime))]
    pub last_updated: Option<String>,
    /// User groups whose membership the provider controls. Has no effect in requests; use
    /// `user-group-mappings` instead.
    #[serde(default)]
    pub user_groups: Vec<SamlUserGroup>,
}

/// A user group mapped to a SAML identity provider.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct SamlUserGroup {
    /// Group name.
    pub user_group: String,
    /// Time at which the provider was last updated.
    #[cfg_attr(test, schema(format = DateTime))]
    pub added_on: String,
}

/// A user group whose membership an identity provider controls.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IdpUserGroup {
    pub user_group_uuid: String,
    pub user_group_name: String,
    /// Time at which the provider was last updated.
    pub mapped_on: Timestamp,
}

/// Body of `POST /v2/rbac-manager/saml/idps/{name}/user-group-mappings`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(ToSchema))]
pub struct IdpUserGroupPost {
    /// IDs or names of user groups.
    #[serde(default)]
    pub user_group_uuids: Vec<String>,
}

/// Query of `DELETE /v2/rbac-manager/saml/idps/{name}/user-group-mappings`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(IntoParams))]
pub struct IdpUserGroupsQuery {
    /// IDs or names of user groups.
    #[serde(deserialize_with = "list")]
    pub user_group: Vec<String>,
}
