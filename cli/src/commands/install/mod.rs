//! `kedgectl install`: generates deployment files for nodes, agents and Harbor.
//!
//! Manifests come from embedded templates, including the Helm chart, which `template` renders
//! without Helm. `airgap` packs a release for offline installation.

mod agent;
mod airgap;
mod certificate;
mod ecs;
mod harbor;
mod template;

use crate::Session;
use crate::exit::{Exit, Failure};
use clap::{Args, Subcommand};
use template::TemplateValues;

const CHART: &str = include_str!("../../../../node/package/chart/Chart.yaml");
const VALUES: &str = include_str!("../../../../node/package/chart/values.yaml");
const KUBERNETES: &str = include_str!("../../../../node/package/chart/templates/kedge.yaml");
const COMPOSE: &str = include_str!("../../../../node/package/compose.yaml");

/// Maximum length of `--name`. It leaves room for the suffixes of Kubernetes object names.
const NAME_CHARS_MAX: usize = 40;

/// As in `kedge.seeds` in the chart's `_helpers.tpl`.
const SEEDS_WITHOUT_REPLICAS: u32 = 3;

/// Generate deployment files for Kubernetes, Compose, ECS, Harbor or air-gapped hosts
#[derive(Debug, Subcommand)]
pub(crate) enum InstallCommand {
    /// Print Kubernetes manifests for a kedge cluster, rendered from the Helm chart
    #[command(visible_alias = "manifests")]
    Kubernetes(KubernetesArgs),
    /// Print a Compose file for a three-node cluster
    Compose {
        /// Image repository, without a tag [default: localhost/kedge]
        #[arg(long, value_name = "REPOSITORY")]
        image: Option<String>,
    },
    Agent(agent::AgentArgs),
    Ecs(ecs::EcsArgs),
    Harbor(harbor::HarborArgs),
    AirgapBundle(airgap::AirgapArgs),
}

#[derive(Debug, Args)]
pub(crate) struct KubernetesArgs {
    /// Name of the Kubernetes resources
    #[arg(long, value_name = "NAME", default_value = "kedge")]
    name: String,
    /// Namespace to install into; it must already exist
    #[arg(long, value_name = "NAME", default_value = "kedge")]
    namespace: String,
    /// Set a chart value, such as replicas=1, image=… or storageClass=… (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    set: Vec<String>,
}

pub(crate) async fn run(session: &Session, command: InstallCommand) -> Result<Exit, Failure> {
    let text = match command {
        InstallCommand::Kubernetes(args) => {
            let text = kubernetes(&args)?;
            if !args.set.iter().any(|row| row.starts_with("image=")) {
                session.ui.warn(&format!(
                    "the image {} must be loaded on every Kubernetes node; to pull it from your \
                     registry, add --set image=REPOSITORY",
                    own_image()
                ));
            }
            text
        }
        InstallCommand::Compose { image } => {
            let mut facts = facts("kedge", "kedge");
            if let Some(image) = image {
                set(&mut facts, &format!("image={image}"))?;
            }
            fill(COMPOSE, &with_image(facts))?
        }
        InstallCommand::Agent(args) => {
            agent::print(session, args).await?;
            return Ok(Exit::Ok);
        }
        InstallCommand::Ecs(args) => ecs::stack(&args)?,
        InstallCommand::Harbor(args) => harbor::scanner(session, args).await?,
        InstallCommand::AirgapBundle(args) => {
            airgap::write(session, &args)?;
            return Ok(Exit::Ok);
        }
    };
    session.out.print(text.as_bytes())?;
    Ok(Exit::Ok)
}

fn fill(template: &str, facts: &TemplateValues) -> Result<String, Failure> {
    template::render(template, facts).map_err(Failure::error)
}

/// Quotes text as a JSON string, which is also valid YAML.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Returns the image name that the release's image archive uses. It never resolves to a public
/// registry.
fn own_image() -> String {
    format!("localhost/kedge:{}", env!("CARGO_PKG_VERSION"))
}

fn facts(name: &str, namespace: &str) -> TemplateValues {
    let mut facts = template::defaults(VALUES);
    facts.insert(".Release.Name".into(), name.into());
    facts.insert(".Release.Namespace".into(), namespace.into());
    let version = CHART.lines().find_map(|line| line.strip_prefix("appVersion: "));
    facts.insert(".Chart.AppVersion".into(), version.unwrap_or_default().into());
    facts
}

fn kubernetes(args: &KubernetesArgs) -> Result<String, Failure> {
    for (flag, name) in [("--name", &args.name), ("--namespace", &args.namespace)] {
        if !is_label(name) {
            let what = format!("{flag}: '{name}' is not a valid Kubernetes name");
            return Err(Failure::usage(what).hint(
                "use at most 40 lowercase letters, digits and hyphens, starting with a letter",
            ));
        }
    }
    let mut facts = facts(&args.name, &args.namespace);
    for row in &args.set {
        set(&mut facts, row)?;
    }
    check_tls(&facts)?;

    let Ok(count @ (0 | 1 | 3 | 5)) = facts[".Values.replicas"].parse::<u32>() else {
        return Err(Failure::usage(
            "replicas must be 1, 3 or 5, or 0 to stop all nodes; an even number adds no fault tolerance",
        ));
    };
    let user = facts[".Values.userId"].parse::<i32>().ok().filter(|id| *id > 0);
    let user = user.ok_or_else(|| Failure::usage("userId must be from 1 to 2147483647"))?;
    facts.insert("include \"kedge.userId\" .".into(), user.to_string());
    let name = &args.name;
    let count = if count == 0 { SEEDS_WITHOUT_REPLICAS } else { count };
    let seeds: Vec<_> =
        (0..count).map(|index| format!("{name}-{index}.{name}-peers:8229")).collect();
    facts.insert("include \"kedge.seeds\" .".into(), seeds.join(","));
    facts.insert("include \"kedge.baseUrl\" . | quote".into(), quoted(&base_url(args, &facts)));
    facts.insert("(include \"kedge.hasBackendProtocol\" .)".into(), String::new());
    facts.insert("(include \"kedge.needsTraefikTransport\" .)".into(), String::new());
    fill(KUBERNETES, &with_image(facts))
}

/// The equivalent of the check in the chart's `checks.yaml`.
fn check_tls(facts: &TemplateValues) -> Result<(), Failure> {
    let value = |name: &str| facts[&format!(".Values.{name}")].as_str();
    let is_plain = |(name, secret): &(&str, &str)| {
        !["", "ClusterIP"].contains(&value(name)) && value(secret).is_empty()
    };

    let mut published =
        [("serviceType", "tlsSecret"), ("ingressHost", "ingressTlsSecret")].into_iter();
    match published.find(is_plain).filter(|_| value("allowHttp") != "true") {
        Some((name, secret)) => {
            let hint = format!("set {secret}, or allowHttp=true if a proxy adds TLS");
            Err(Failure::usage(format!("{name} would publish the login over plain HTTP"))
                .hint(hint))
        }
        None => Ok(()),
    }
}

/// Adds the equivalent of `kedge.image` in the chart's `_helpers.tpl`.
fn with_image(mut facts: TemplateValues) -> TemplateValues {
    let mut image = facts[".Values.image"].clone();
    if !image.rsplit('/').next().is_some_and(|name| name.contains(':')) {
        image = format!("{image}:{}", facts[".Chart.AppVersion"]);
    }
    facts.insert("include \"kedge.image\" . | quote".into(), quoted(&image));
    facts
}

/// The equivalent of `kedge.baseUrl` in the chart's `_helpers.tpl`.
fn base_url(args: &KubernetesArgs, facts: &TemplateValues) -> String {
    let value = |name: &str| facts[&format!(".Values.{name}")].as_str();
    let scheme = |secret: &str| if value(secret).is_empty() { "http" } else { "https" };
    match (value("baseUrl"), value("ingressHost")) {
        ("", "") => format!("{}://{}.{}.svc:8228", scheme("tlsSecret"), args.name, args.namespace),
        ("", host) => format!("{}://{host}", scheme("ingressTlsSecret")),
        (url, _) => url.to_owned(),
    }
}

fn is_label(name: &str) -> bool {
    name.len() <= NAME_CHARS_MAX
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.ends_with('-')
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

/// Applies `NAME=VALUE`. The allowed characters ensure that the value remains a single YAML scalar.
fn set(facts: &mut TemplateValues, row: &str) -> Result<(), Failure> {
    let Some((name, value)) = row.split_once('=') else {
        return Err(Failure::usage(format!("--set: '{row}' is not NAME=VALUE")));
    };
    let Some(known) = facts.get_mut(&format!(".Values.{name}")) else {
        let names: Vec<_> = facts.keys().filter_map(|key| key.strip_prefix(".Values.")).collect();
        let hint = format!("available values: {}", names.join(", "));
        return Err(Failure::usage(format!("--set: unknown value '{name}'")).hint(hint));
    };
    if template::is_structure(known) {
        return Err(Failure::usage(format!(
            "--set: {name} is a list or map; set it with Helm and a values file"
        )));
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._:/@-".contains(c);
    if !value.chars().all(is_plain) || value.starts_with('-') || value.ends_with(':') {
        return Err(Failure::usage(format!("--set {name}: '{value}' contains invalid characters")));
    }
    value.clone_into(known);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rendered(rows: &[&str]) -> Result<String, Failure> {
        let set = rows.iter().map(|row| (*row).to_owned()).collect();
        kubernetes(&KubernetesArgs { name: "kedge".into(), namespace: "security".into(), set })
    }

    #[test]
    fn the_chart_has_the_version_of_the_programs() {
        let version = env!("CARGO_PKG_VERSION");
        assert!(CHART.contains(&format!("\nversion: {version}\nappVersion: {version}\n")));
        let image = format!("image: \"localhost/kedge:{version}\"");
        assert!(rendered(&[]).unwrap().contains(&image));
        assert!(fill(COMPOSE, &with_image(facts("kedge", "kedge"))).unwrap().contains(&image));
    }

    #[test]
    fn an_image_keeps_its_tag_or_digest() {
        let tag = concat!(":", env!("CARGO_PKG_VERSION"));
        for (image, added) in
            [("host:5000/kedge", tag), ("host:5000/kedge:1", ""), ("host/kedge@sha256:00", "")]
        {
            let text = rendered(&[&format!("image={image}")]).unwrap();
            assert!(text.contains(&format!("image: \"{image}{added}\"")), "{image}");
        }
    }

    #[test]
    fn nodes_know_each_other_and_values_count() {
        let text = rendered(&[]).unwrap();
        assert!(text.contains(
            "seeds: \"kedge-0.kedge-peers:8229,kedge-1.kedge-peers:8229,kedge-2.kedge-peers:8229\""
        ));
        assert!(text.contains("namespace: security") && !text.contains("ServiceMonitor"));
        let text = rendered(&["replicas=1", "monitor=true", "tlsSecret=kedge-tls"]).unwrap();
        assert!(text.contains("replicas: 1\n") && text.contains("kind: ServiceMonitor"));
        assert!(text.contains("scheme: HTTPS}") && text.contains("secretName: kedge-tls"));
    }

    #[test]
    fn scaling_and_maintenance_leave_the_pod_template_unchanged() {
        let template =
            |rows: &[&str]| rendered(rows).unwrap().split_once("  template:").unwrap().1.to_owned();

        assert_eq!(template(&["replicas=0", "maintenance=true"]), template(&["replicas=5"]));
    }

    #[test]
    fn manual_scaling_needs_no_access_to_kubernetes() {
        let text = rendered(&["manualScaling=true"]).unwrap();

        for part in ["kind: Role", "serviceAccountToken", "KEDGE_STATEFUL_SET"] {
            assert!(rendered(&[]).unwrap().contains(part), "{part}");
            assert!(!text.contains(part), "{part}");
        }
    }

    #[test]
    fn links_use_the_base_url_then_the_ingress_then_the_service() {
        for (rows, url) in [
            (&[][..], "http://kedge.security.svc:8228"),
            (&["tlsSecret=tls"], "https://kedge.security.svc:8228"),
            (&["ingressHost=a.example", "ingressTlsSecret=tls"], "https://a.example"),
            (
                &["ingressHost=a.example", "baseUrl=https://b.example", "allowHttp=true"],
                "https://b.example",
            ),
        ] {
            assert!(rendered(rows).unwrap().contains(&format!("value: \"{url}\"")), "{url}");
        }
    }

    #[test]
    fn the_login_is_published_only_with_tls() {
        for published in
            ["serviceType=NodePort", "serviceType=LoadBalancer", "ingressHost=a.example"]
        {
            assert!(rendered(&[published]).unwrap_err().message.contains("plain HTTP"));
            assert!(rendered(&[published, "tlsSecret=a", "ingressTlsSecret=b"]).is_ok());
        }
    }

    #[test]
    fn the_user_and_service_account_change_only_on_request() {
        let text = rendered(&[]).unwrap();
        assert!(text.contains("runAsUser: 10001") && !text.contains("serviceAccountName"));
        let text = rendered(&["openshift=true", "serviceAccount=own"]).unwrap();
        assert!(!text.contains("10001") && text.contains("\nkind: ServiceAccount"));
        let text = rendered(&["serviceAccount=own", "serviceAccountExists=true"]).unwrap();
        assert!(text.contains("serviceAccountName") && !text.contains("\nkind: ServiceAccount"));
    }

    #[test]
    fn invalid_values_are_rejected_with_a_hint() {
        for (row, fault) in [
            ("replicas=2", "1, 3 or 5"),
            ("replica=1", "unknown value 'replica'"),
            ("userId=0", "userId must be"),
            ("replicas", "NAME=VALUE"),
            ("nodeSelector=x", "Helm"),
            ("image=a\n  privileged: true", "characters"),
            ("image=\"x\"", "characters"),
        ] {
            let failure = rendered(&[row]).unwrap_err();
            assert!(failure.message.contains(fault), "{row}: {}", failure.message);
            assert_eq!(failure.exit, Exit::Usage);
        }
        assert!(is_label("kedge-2") && !is_label("Kedge") && !is_label("2") && !is_label(""));
    }
}
