//! The environment variables with which cloud providers describe a machine's identity.

use std::path::PathBuf;

/// Token files are read on each use because their content rotates.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct IdentityEnvironment {
    /// For registries whose host name has no region.
    pub aws_region: String,
    pub aws_role: String,
    pub aws_identity_file: PathBuf,
    pub aws_container_path: String,
    pub aws_container_url: String,
    pub aws_container_file: PathBuf,
    pub is_aws_metadata_disabled: bool,
    /// The login service of a sovereign cloud.
    pub azure_authority: String,
    pub azure_tenant: String,
    pub azure_client: String,
    pub azure_identity_file: PathBuf,
}

impl IdentityEnvironment {
    /// Variables that select AWS credentials other than the machine's role and a key pair.
    pub const AWS_PROFILE_VARIABLES: &[&str] = &[
        "AWS_PROFILE",
        "AWS_DEFAULT_PROFILE",
        "AWS_CONFIG_FILE",
        "AWS_SHARED_CREDENTIALS_FILE",
        "AWS_CREDENTIAL_FILE",
        "BOTO_CONFIG",
        "AWS_ACCESS_KEY",
        "AWS_SECRET_KEY",
    ];

    /// Prefixes of the variables that make the AWS SDKs connect differently than kedge.
    pub const AWS_CONNECTION_PREFIXES: &[&str] = &[
        "AWS_ENDPOINT_URL",
        "AWS_USE_FIPS_ENDPOINT",
        "AWS_USE_DUALSTACK_ENDPOINT",
        "AWS_EC2_METADATA_SERVICE_ENDPOINT",
        "AWS_IMDS_USE_IPV6",
        "AWS_CA_BUNDLE",
        "AWS_ROLE_SESSION_NAME",
    ];

    /// Variables that select an identity which only the providers' SDKs can use.
    const OTHER_IDENTITY_VARIABLES: &[&str] = &[
        "AWS_ACCESS_KEY_ID",
        "AWS_CONTAINER_AUTHORIZATION_TOKEN",
        "AZURE_CLIENT_SECRET",
        "AZURE_CLIENT_CERTIFICATE_PATH",
        "DEFAULT_IDENTITY_CLIENT_ID",
        "IDENTITY_SERVER_THUMBPRINT",
        "IMDS_ENDPOINT",
        "GCE_METADATA_HOST",
        "GOOGLE_APPLICATION_CREDENTIALS",
    ];

    pub fn read(get: impl Fn(&str) -> Option<String>) -> Self {
        let get = |name: &str| get(name).unwrap_or_default();
        Self {
            aws_region: get("AWS_REGION"),
            aws_role: get("AWS_ROLE_ARN"),
            aws_identity_file: get("AWS_WEB_IDENTITY_TOKEN_FILE").into(),
            aws_container_path: get("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
            aws_container_url: get("AWS_CONTAINER_CREDENTIALS_FULL_URI"),
            aws_container_file: get("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE").into(),
            is_aws_metadata_disabled: get("AWS_EC2_METADATA_DISABLED").eq_ignore_ascii_case("true"),
            azure_authority: get("AZURE_AUTHORITY_HOST"),
            azure_tenant: get("AZURE_TENANT_ID"),
            azure_client: get("AZURE_CLIENT_ID"),
            azure_identity_file: get("AZURE_FEDERATED_TOKEN_FILE").into(),
        }
    }

    /// Returns true if a provider's SDK would use this variable for another identity or endpoint.
    #[must_use]
    pub fn is_unsupported(name: &str) -> bool {
        Self::AWS_PROFILE_VARIABLES.contains(&name)
            || Self::OTHER_IDENTITY_VARIABLES.contains(&name)
            || Self::AWS_CONNECTION_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    }
}
