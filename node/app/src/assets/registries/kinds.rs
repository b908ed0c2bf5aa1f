//! The help texts for each registry type, shown by `kedgectl registry types` and the console.

use kedge_model::registry::RegistryKind;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct KindHelp {
    pub title: &'static str,
    pub kind: RegistryKind,
    /// An example address.
    pub registry: &'static str,
    /// The value to enter as the user name, or its description.
    pub username: &'static str,
    /// The value to enter as the password, or its description.
    pub password: &'static str,
}

const fn help(
    title: &'static str,
    kind: RegistryKind,
    registry: &'static str,
    username: &'static str,
    password: &'static str,
) -> KindHelp {
    KindHelp { title, kind, registry, username, password }
}

/// The generic type comes first.
pub(super) const KINDS: &[KindHelp] = &[
    help(
        "Docker V2",
        RegistryKind::DockerV2,
        "registry.example.com:5000",
        "User name",
        "Password or access token",
    ),
    help(
        "Amazon ECR",
        RegistryKind::AwsEcr,
        "123456789012.dkr.ecr.us-east-1.amazonaws.com",
        "Access key ID",
        "Secret access key",
    ),
    help(
        "Amazon ECR, assumed role",
        RegistryKind::AwsEcr,
        "123456789012.dkr.ecr.us-east-1.amazonaws.com",
        "_iam_role",
        "Role ARN, followed by ;EXTERNAL-ID if required",
    ),
    help(
        "Amazon ECR, instance role",
        RegistryKind::AwsEcr,
        "123456789012.dkr.ecr.us-east-1.amazonaws.com",
        "awsauto",
        "awsauto",
    ),
    help(
        "Azure, admin account",
        RegistryKind::Acr,
        "myregistry1.azurecr.io",
        "User name from az acr credential show",
        "password or password2",
    ),
    help(
        "Azure, service principal",
        RegistryKind::Acr,
        "myregistry1.azurecr.io",
        "Application ID",
        "Password of the service principal",
    ),
    help(
        "Azure, managed identity",
        RegistryKind::Acr,
        "myregistry1.azurecr.io",
        "_managed_identity",
        "Empty, or the client ID if there are several identities",
    ),
    help(
        "Azure, workload identity",
        RegistryKind::Acr,
        "myregistry1.azurecr.io",
        "_workload_identity",
        "Nothing",
    ),
    help(
        "Google, key file",
        RegistryKind::Gcr,
        "europe-west4-docker.pkg.dev",
        "_json_key",
        "Content of the JSON key file",
    ),
    help(
        "Google, workload identity",
        RegistryKind::Gcr,
        "europe-west4-docker.pkg.dev",
        "_workload_identity",
        "Empty, or the name of a service account",
    ),
    help(
        "Harbor",
        RegistryKind::DockerV2,
        "core.harbor.domain",
        "User or robot account, such as robot$scanner",
        "Password or robot secret",
    ),
    help(
        "GitLab",
        RegistryKind::DockerV2,
        "registry.gitlab.com",
        "User name or deploy token",
        "Token with the scope read_registry",
    ),
    help(
        "GitHub",
        RegistryKind::DockerV2,
        "ghcr.io",
        "User name",
        "Classic token with the scope read:packages",
    ),
    help(
        "Quay",
        RegistryKind::DockerV2,
        "quay.io",
        "Robot account, such as team+bot",
        "Robot token",
    ),
    help("Docker Hub", RegistryKind::DockerV2, "docker.io", "User name", "Access token"),
];
