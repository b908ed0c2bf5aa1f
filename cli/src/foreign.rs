//! Warns about the settings of other tools that `kedgectl` does not apply, although a user could expect it to.
//!
//! They are not errors, because they may be meant for the other tool in the same pipeline. `registries_conf`
//! covers Podman's names of registries. `docs/reference/other-tools.md` lists all of these settings.

pub(crate) mod registries_conf;

use crate::environment;
use crate::ui::warn_once;
use kedge_egress::ProxyVariables;
use kedge_registry::login::IdentityEnvironment;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// The variables of Grype and Trivy that affect neither findings nor gates. All others cause a warning.
const HARMLESS_SCANNER_PREFIXES: [&str; 16] = [
    "GRYPE_CHECK_FOR_APP_UPDATE",
    "GRYPE_DB_CACHE_DIR",
    "GRYPE_LOG_",
    "GRYPE_PRETTY",
    "GRYPE_SORT_BY",
    "GRYPE_VERSION",
    "TRIVY_CACHE_BACKEND",
    "TRIVY_CACHE_TTL",
    "TRIVY_DEBUG",
    "TRIVY_DISABLE_TELEMETRY",
    "TRIVY_NO_PROGRESS",
    "TRIVY_PARALLEL",
    "TRIVY_QUIET",
    "TRIVY_REDIS_",
    "TRIVY_SKIP_VERSION_CHECK",
    "TRIVY_VERSION",
];

/// Properties that set the project's own version, or that configure Maven and Java.
const HARMLESS_MAVEN_PREFIXES: [&str; 9] = [
    "revision=",
    "sha1=",
    "changelist=",
    "aether.",
    "file.encoding=",
    "java.awt.",
    "maven.",
    "org.slf4j.",
    "style.",
];

/// The files that Grype and Trivy find in the working directory, and that `--ignore-file` can read.
const IGNORE_FILES: [&str; 5] =
    [".grype.yaml", ".grype.yml", ".grype/config.yaml", ".grype/config.yml", ".trivyignore"];

/// The directories that hold the system's CA bundle, which kedge reads anyway.
const SYSTEM_CA_DIRECTORIES: [&str; 3] =
    ["/etc/ssl/certs", "/etc/pki/tls/certs", "/usr/lib/ssl/certs"];

/// Warns about each set variable for which `advice` has a text.
fn warn_about_variables(advice: impl Fn(&str) -> Option<String>) {
    let mut names: Vec<String> = environment::names().collect();
    names.sort_unstable();

    for name in names {
        if let Some(advice) = advice(&name) {
            warn_once(&format!("{name} is ignored; {advice}"));
        }
    }
}

pub(crate) fn warn_about(names: &[&str], advice: &str) {
    warn_about_variables(|name| names.contains(&name).then(|| advice.to_owned()));
}

fn warn_about_file(path: &Path, advice: &str) {
    if path.is_file() {
        warn_once(&format!("{} is ignored; {advice}", path.display()));
    }
}

/// `replacement` returns specific advice for a variable.
pub(crate) fn warn_about_scanners(
    replacement: fn(&str) -> Option<String>,
    ignore_files: &[PathBuf],
) {
    let general = "pass the setting as a flag";
    warn_about_variables(|name| {
        let is_of_scanner = name.starts_with("GRYPE_") || name.starts_with("TRIVY_");
        // Kubernetes sets such variables for a Service named `trivy`.
        let is_of_service = name.contains("_SERVICE_") || name.contains("_PORT");
        let is_harmless = is_of_service
            || HARMLESS_SCANNER_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
        replacement(name).or_else(|| (is_of_scanner && !is_harmless).then(|| general.to_owned()))
    });
    warn_about_file(Path::new("trivy.yaml"), "pass its settings as flags");

    // A user who names ignore files has made a choice.
    if ignore_files.is_empty() {
        let of_user = environment::grype_files();
        for path in IGNORE_FILES.map(PathBuf::from).iter().chain(&of_user) {
            warn_about_file(path, "use --ignore-file for its rules, and flags for other settings");
        }
    }
}

pub(crate) fn warn_about_connections() {
    if ProxyVariables::read(environment::get).ignores_all_proxy() {
        warn_once("ALL_PROXY is ignored, because it is not an HTTP proxy; set HTTPS_PROXY");
    }

    let is_own = |path: &str| {
        Path::new(path).is_dir() && !SYSTEM_CA_DIRECTORIES.contains(&path.trim_end_matches('/'))
    };
    let directories = environment::get("SSL_CERT_DIR").unwrap_or_default();
    let has_own_directory = directories.split(':').any(is_own);
    if has_own_directory && environment::get("SSL_CERT_FILE").is_none() {
        warn_once("SSL_CERT_DIR is ignored; set SSL_CERT_FILE");
    }
}

pub(crate) fn warn_about_content_trust() {
    let value = environment::get("DOCKER_CONTENT_TRUST");
    if value.is_some_and(|value| environment::parse_boolean(&value) != Some(false)) {
        warn_once("DOCKER_CONTENT_TRUST is ignored; name the signed image by its digest");
    }
}

pub(crate) fn warn_about_sigstore() {
    warn_about(&["COSIGN_REPOSITORY"], "signatures must be in the image's repository");

    let roots = [
        "SIGSTORE_ROOT_FILE",
        "SIGSTORE_REKOR_PUBLIC_KEY",
        "SIGSTORE_CT_LOG_PUBLIC_KEY_FILE",
        "SIGSTORE_TSA_CERTIFICATE_FILE",
        "TUF_MIRROR",
        "TUF_ROOT",
        "TUF_ROOT_JSON",
    ];
    warn_about(&roots, "give the signer its own trusted root");
}

/// kedge runs Git without the user's configuration.
pub(crate) fn warn_about_git(repository: &str) {
    let advice = "if you need it, clone the repository and scan the directory";
    if repository.starts_with("https://") {
        warn_about(&["GIT_SSL_NO_VERIFY"], advice);
    } else if repository.contains(':') {
        warn_about(&["GIT_SSH", "GIT_SSH_COMMAND"], advice);
    }

    // This expands the URL without a connection.
    let mut git = Command::new("git");
    git.args(["ls-remote", "--get-url", "--", repository]).stdin(Stdio::null());
    let output = git.output().ok().filter(|output| output.status.success());
    if output.is_some_and(|output| output.stdout.trim_ascii() != repository.as_bytes()) {
        warn_once(&format!("Git's insteadOf setting for this repository is ignored; {advice}"));
    }
}

pub(crate) fn warn_about_maven(project: &Path) {
    if !project.join("pom.xml").is_file() {
        return;
    }

    let advice = "if it changes a dependency, scan the built archive instead";
    if environment::get("MAVEN_ARGS").is_some_and(|options| may_change_dependencies(&options)) {
        warn_once(&format!("a profile or property in MAVEN_ARGS is ignored; {advice}"));
    }
}

fn may_change_dependencies(maven_options: &str) -> bool {
    let is_harmless =
        |property: &str| HARMLESS_MAVEN_PREFIXES.iter().any(|prefix| property.starts_with(prefix));

    maven_options.split_whitespace().any(|word| match word.strip_prefix("-D") {
        Some(property) => !is_harmless(property),
        None => ["-P", "--activate-profiles", "--define"].iter().any(|flag| word.starts_with(flag)),
    })
}

pub(crate) fn warn_about_aws_connections() {
    let prefixes = IdentityEnvironment::AWS_CONNECTION_PREFIXES;
    warn_about_variables(|name| {
        let is_ignored = prefixes.iter().any(|prefix| name.starts_with(prefix));
        is_ignored.then(|| "only --endpoint and SSL_CERT_FILE change the connection".to_owned())
    });
}

/// Call this only if the machine's role is used.
pub(crate) fn warn_about_aws_credentials() {
    warn_about(
        &["AWS_CONTAINER_AUTHORIZATION_TOKEN"],
        "set AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
    );

    for name in [".aws/credentials", ".aws/config"] {
        if let Some(home) = environment::home() {
            warn_about_file(&home.join(name), "the agent uses this machine's role");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profiles_and_own_properties_may_change_dependencies() {
        for (options, expected) in [
            ("-B -Drevision=1.2 -Dfile.encoding=UTF-8 -Dmaven.wagon.http.pool=false", false),
            ("-B -Dlog4j.version=2.14.1", true),
            ("-Pprod", true),
            ("--activate-profiles=prod", true),
        ] {
            assert_eq!(may_change_dependencies(options), expected, "{options}");
        }
    }
}
