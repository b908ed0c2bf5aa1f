//! Guesses from an image's configuration which data its scan will need. A guess only starts a
//! download early. The SBOM still determines which data the result requires.
//!
//! The markers are those of Docker's official images (<https://github.com/docker-library/repo-info>) and
//! of Red Hat's UBI. Derived images inherit them.

use kedge_artifact::advisory::Scope;
use kedge_layers::manifest::ImageConfig;
use std::collections::BTreeSet;

/// Variables of images that install a program from its vendor, with the scopes of that installation.
const PROGRAMS: [(&str, &[&str]); 17] = [
    ("GOLANG_VERSION", &["cpe", "go"]),
    ("GOSU_VERSION", &["go"]),
    ("HTTPD_VERSION", &["cpe"]),
    ("JAVA_VERSION", &["cpe"]),
    ("JSYAML_VERSION", &["npm"]),
    ("MARIADB_VERSION", &["cpe"]),
    ("MEMCACHED_VERSION", &["cpe"]),
    ("MONGO_VERSION", &["cpe"]),
    ("MYSQL_VERSION", &["cpe"]),
    ("NGINX_VERSION", &["cpe"]),
    ("NODE_VERSION", &["cpe", "npm"]),
    ("PG_VERSION", &["cpe"]),
    ("PHP_VERSION", &["cpe"]),
    ("PYTHON_VERSION", &["cpe", "pypi"]),
    ("RABBITMQ_VERSION", &["cpe"]),
    ("REDIS_VERSION", &["cpe"]),
    ("RUBY_VERSION", &["cpe"]),
];

pub(super) fn likely_scopes(config: &ImageConfig) -> BTreeSet<Scope> {
    // Red Hat's images set the same variables for programs from RPMs.
    if let Some(component) = config.labels.get("com.redhat.component") {
        return ubi_release(component).into_iter().collect();
    }

    if config.os == "windows" {
        return [Scope::Cpe].into();
    }

    let variables = config.env.iter().filter_map(|entry| entry.split_once('='));
    let programs =
        variables.filter_map(|(name, _)| PROGRAMS.iter().find(|(known, _)| *known == name));
    let labels = programs.flat_map(|(_, labels)| labels.iter().copied());
    let mut scopes: BTreeSet<Scope> = labels.map(Scope::of_label).collect();

    // A release alone takes seconds, and would delay the longer downloads of an unexpected program.
    if !scopes.is_empty() {
        scopes.extend(debian_release(config).or_else(|| ubuntu_release(config)));
    }
    scopes
}

fn ubi_release(component: &str) -> Option<Scope> {
    let major: u8 = component.strip_prefix("ubi")?.split('-').next()?.parse().ok()?;
    Some(Scope::of_label(&format!("rhel:{major}")))
}

fn debian_release(config: &ImageConfig) -> Option<Scope> {
    let (_, arguments) = config.history.first()?.created_by.split_once("# debian.sh ")?;
    let codename = arguments.split_once("out/ '")?.1.split('\'').next()?;

    Some(Scope::of_label(&format!("debian:{}", kedge_feeds::debian_release(codename)?)))
}

/// Reads the history, because derived images replace the label.
fn ubuntu_release(config: &ImageConfig) -> Option<Scope> {
    let is_ubuntus =
        |step: &str| step.contains("LAUNCHPAD_BUILD_ARCH") || step.contains("/rockcraft-ubuntu-");
    let mut steps =
        config.history.iter().map(|step| &step.created_by).skip_while(|step| !is_ubuntus(step));

    let (_, version) =
        steps.find_map(|step| step.split_once("org.opencontainers.image.version="))?;
    let year: u8 = version.split_once(".04")?.0.parse().ok()?;
    Some(Scope::of_label(&format!("ubuntu:{year}.04")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_layers::manifest::HistoryEntry;

    const DEBIAN: &str = "# debian.sh --arch 'amd64' out/ 'trixie' '@1783900800'";

    fn config(steps: &[&str], variable: &str) -> ImageConfig {
        let step =
            |text: &&str| HistoryEntry { created_by: (*text).into(), ..HistoryEntry::default() };
        ImageConfig {
            history: steps.iter().map(step).collect(),
            env: vec![variable.into()],
            ..ImageConfig::default()
        }
    }

    fn labels(config: &ImageConfig) -> Vec<String> {
        let mut labels: Vec<String> = likely_scopes(config).iter().map(Scope::label).collect();
        labels.sort();
        labels
    }

    #[test]
    fn a_runtime_predicts_nvd_its_ecosystem_and_the_release() {
        assert_eq!(
            labels(&config(&[DEBIAN], "PYTHON_VERSION=3.11.14")),
            ["cpe", "debian:13", "pypi"]
        );
    }

    #[test]
    fn ubuntus_release_is_the_first_version_label() {
        let steps = [
            "/bin/sh -c #(nop)  ARG LAUNCHPAD_BUILD_ARCH",
            "/bin/sh -c #(nop)  LABEL org.opencontainers.image.version=24.04",
            "LABEL org.opencontainers.image.version=11.04",
        ];

        assert_eq!(labels(&config(&steps, "JAVA_VERSION=jdk-21.0.12+8")), ["cpe", "ubuntu:24.04"]);
    }

    #[test]
    fn ubuntus_release_is_found_in_a_build_with_rockcraft() {
        let step = "umoci config --image /home/buildd/rockcraft-ubuntu-f7/images/ubuntu:26.04 \
                    --config.label org.opencontainers.image.version=26.04 --config.label a=b";

        assert_eq!(labels(&config(&[step], "MONGO_VERSION=8.3.7")), ["cpe", "ubuntu:26.04"]);
    }

    #[test]
    fn an_unknown_program_predicts_nothing() {
        assert_eq!(labels(&config(&[DEBIAN], "APP_VERSION=1.0.0")), [""; 0]);
    }

    #[test]
    fn red_hats_images_predict_only_their_release() {
        let mut config = config(&[], "PYTHON_VERSION=3.9");
        config.labels.insert("com.redhat.component".into(), "ubi9-minimal-container".into());

        assert_eq!(labels(&config), ["rhel:9"]);
    }
}
