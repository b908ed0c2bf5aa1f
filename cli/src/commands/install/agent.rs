//! Kubernetes manifests for an agent, including its RBAC rules and API key.

use super::certificate::{self, ServiceCertificate};
use super::{TemplateValues, facts, fill, is_label, quoted};
use crate::Session;
use crate::commands::integration::{self, CreateArgs, Kind};
use crate::exit::Failure;
use crate::input;
use clap::Args;
use std::fs::{self, File};
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

const MANIFESTS: &str = include_str!("../../../../node/package/chart/templates/_agent.tpl");
const RESOURCES: &str = "{requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 256Mi}}";

const NOTES: &str = "\
With a certificate, the agent also serves admission, using cached decisions during a kedge outage:
  kedgectl admission add prod --node https://kedge-agent.kedge.svc --ca ca.pem | kubectl apply -f -";

/// Create an API key and print manifests for a Kubernetes inventory agent
#[derive(Debug, Args)]
#[command(after_help = NOTES)]
pub(crate) struct AgentArgs {
    /// Cluster name to use in inventory reports
    #[arg(long, value_name = "NAME")]
    cluster: String,
    /// Account that receives the reports (default: kubernetes)
    #[arg(short = 'A', long, alias = "in", value_name = "ACCOUNT")]
    account: Option<String>,
    /// URL at which the agent reaches the nodes (default: the current node)
    #[arg(long, value_name = "URL")]
    node: Option<String>,
    /// PEM file with the CA certificate for the nodes (default: public CAs)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Secret with a TLS certificate for NAME.NAMESPACE.svc; enables the admission webhook
    #[arg(long, value_name = "SECRET")]
    certificate: Option<String>,
    /// Generate the TLS Secret NAME-tls and write its CA certificate to this new file; pass the
    /// file to 'admission add --ca'
    #[arg(long, value_name = "FILE", conflicts_with = "certificate")]
    new_certificate: Option<PathBuf>,
    /// Name of the Kubernetes resources
    #[arg(long, value_name = "NAME", default_value = "kedge-agent")]
    name: String,
    /// Namespace to install into; it must already exist
    #[arg(long, value_name = "NAME", default_value = "kedge")]
    namespace: String,
    /// Image with kedgectl, in a registry that you control (required)
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// Secret with the credentials for pulling --image
    #[arg(long, value_name = "SECRET")]
    pull_secret: Option<String>,
    /// Omit the user and group IDs, so that OpenShift assigns them
    #[arg(long)]
    openshift: bool,
    /// How long a cached "allowed" decision stays valid during an outage (default: 3600)
    #[arg(long, value_name = "SECONDS")]
    cache_ttl: Option<u64>,
}

/// The value of `--image`. It has no default, because no registry publishes the image.
pub(super) fn required_image(image: Option<&str>) -> Result<&str, Failure> {
    image.filter(|image| !image.is_empty()).ok_or_else(|| {
        let version = env!("CARGO_PKG_VERSION");
        Failure::usage("--image is required: kedge has no public image").hint(format!(
            "build it in a clone with 'node/package/build.py --out DIR', push it with 'skopeo copy \
             oci-archive:DIR/kedge-{version}-image-amd64.tar docker://REGISTRY/kedge:{version}', and pass \
             --image REGISTRY/kedge:{version}"
        ))
    })
}

/// Prints the manifests. The key is created last because it cannot be shown again.
pub(super) async fn print(session: &Session, args: AgentArgs) -> Result<(), Failure> {
    let names = [&args.name, &args.namespace].into_iter().chain(&args.certificate);
    for name in names {
        if !is_label(name) {
            return Err(Failure::usage(format!("'{name}' is not a valid Kubernetes name")));
        }
    }
    required_image(args.image.as_deref())?;
    let authority = args.ca.as_ref().map(|path| input::text(path)).transpose()?;
    let authority = authority.map(|pem| String::from_utf8_lossy(&pem).into_owned());
    let client = session.client_for_own_account()?;
    let wanted = CreateArgs {
        kind: Kind::Kubernetes,
        account: args.account.clone(),
        name: None,
        until: "365d".to_owned(),
    };
    let issued = args.new_certificate.as_deref().map(|path| issue(&args, path)).transpose()?;
    let made = integration::create(session, &client, wanted).await.inspect_err(|_| {
        if let Some(path) = &args.new_certificate {
            // The CA file is now useless and would block the next attempt.
            let _ = fs::remove_file(path);
        }
    })?;
    let node = args.node.clone().unwrap_or_else(|| client.node().to_owned());
    let authority = authority.unwrap_or_default();
    let values = values(&args, &node, &authority, made.key.expose(), issued.as_ref());
    session.out.print(fill(MANIFESTS, &values)?.trim_start().as_bytes())?;
    if let Some(path) = &args.new_certificate {
        let (name, namespace, path) = (&args.name, &args.namespace, path.display());
        session.ui.note(&format!(
            "next: kedgectl admission add NAME --agent --node https://{name}.{namespace}.svc --ca {path}"
        ));
    }
    Ok(())
}

/// Generates the agent's certificate and writes the CA certificate to a file. An existing file is
/// never overwritten, because a cluster may trust the CA in it.
fn issue(args: &AgentArgs, path: &Path) -> Result<ServiceCertificate, Failure> {
    let issued = certificate::issue(&args.name, &args.namespace)
        .map_err(|error| Failure::error(format!("failed to generate a certificate: {error}")))?;
    let written =
        File::create_new(path).and_then(|mut file| file.write_all(issued.authority.as_bytes()));
    match written {
        Ok(()) => Ok(issued),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            let what = format!("--new-certificate: {} already exists", path.display());
            let keep = format!("--certificate {}-tls", args.name);
            Err(Failure::usage(what)
                .hint(format!("choose another file, or keep the agent's certificate with {keep}")))
        }
        Err(error) => Err(Failure::file(path, &error)),
    }
}

fn values(
    args: &AgentArgs,
    node: &str,
    authority: &str,
    key: &str,
    issued: Option<&ServiceCertificate>,
) -> TemplateValues {
    let secret = issued.map(|_| format!("{}-tls", args.name)).or_else(|| args.certificate.clone());
    let cache_ttl = args.cache_ttl.map(|seconds| seconds.to_string());
    let mut arguments = vec!["agent", "kubernetes", "--cluster", &args.cluster];
    if secret.is_some() {
        let admission = ["--admission", "[::]:8443", "--certificate", "/certificate/tls.crt"];
        arguments.extend(admission.into_iter().chain(["--key", "/certificate/tls.key"]));
        arguments.extend(cache_ttl.iter().flat_map(|seconds| ["--cache-ttl", seconds.as_str()]));
    }
    let mut values = facts(&args.name, &args.namespace);
    // Two replicas let one serve admission while the other is rescheduled. Their duplicate reports
    // are harmless.
    let replicas = if secret.is_some() { "2" } else { "1" };
    let authority = Some(authority).filter(|pem| !pem.is_empty());
    let authority_volume = authority.map(|_| format!("secret: {{secretName: {}}}", args.name));
    let pull_secrets =
        args.pull_secret.as_deref().map(|name| format!("[{{name: {}}}]", quoted(name)));

    let own = [
        ("name", args.name.clone()),
        ("namespace", args.namespace.clone()),
        ("key", quoted(key)),
        ("secret", args.name.clone()),
        ("authority", authority.map(quoted).unwrap_or_default()),
        ("authority_volume", authority_volume.unwrap_or_default()),
        ("user_id", values[".Values.userId"].clone()),
        ("resources", RESOURCES.to_owned()),
        ("replicas", replicas.to_owned()),
        ("image", quoted(args.image.as_deref().unwrap_or_default())),
        ("pull_secrets", pull_secrets.unwrap_or_default()),
        ("openshift", args.openshift.to_string()),
        ("arguments", serde_json::Value::from(arguments).to_string()),
        ("url", quoted(node)),
        ("certificate", secret.unwrap_or_default()),
        ("tls_authority", issued.map(|it| quoted(&it.authority)).unwrap_or_default()),
        ("tls_certificate", issued.map(|it| quoted(&it.certificate)).unwrap_or_default()),
        ("tls_key", issued.map(|it| quoted(&it.key)).unwrap_or_default()),
    ];
    values.extend(own.map(|(name, value)| (format!(".{name}"), value)));
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_catalogers::yaml;

    fn args(certificate: Option<&str>) -> AgentArgs {
        AgentArgs {
            cluster: "it's \"prod\"".into(),
            account: None,
            node: None,
            ca: None,
            certificate: certificate.map(str::to_owned),
            new_certificate: None,
            name: "kedge-agent".into(),
            namespace: "kedge".into(),
            image: Some("registry.example.com/kedge:1".into()),
            pull_secret: None,
            openshift: false,
            cache_ttl: Some(60),
        }
    }

    fn manifests(certificate: Option<&str>, authority: &str) -> String {
        let values = values(&args(certificate), "https://node", authority, "key", None);
        fill(MANIFESTS, &values).unwrap()
    }

    #[test]
    fn the_pod_can_use_an_assigned_user_and_a_pull_secret() {
        assert!(manifests(None, "").contains("runAsUser: 10001"));
        let args = AgentArgs { openshift: true, pull_secret: Some("pull".into()), ..args(None) };
        let text = fill(MANIFESTS, &values(&args, "https://node", "", "key", None)).unwrap();
        assert!(!text.contains("10001") && text.contains(r#"imagePullSecrets: [{name: "pull"}]"#));
    }

    #[test]
    fn a_new_certificate_is_in_a_secret_and_its_authority_in_a_new_file() {
        let folder = tempfile::tempdir().unwrap();
        let (args, path) = (args(None), folder.path().join("ca.pem"));
        let issued = issue(&args, &path).unwrap();
        let values = values(&args, "https://node", "", "key", Some(&issued));
        let text = fill(MANIFESTS, &values).unwrap();
        let secret = text.split("\n---\n").find(|it| it.contains("kubernetes.io/tls")).unwrap();
        assert!(yaml::document(secret).is_ok() && secret.contains("name: kedge-agent-tls\n"));
        assert!(secret.contains(&format!("tls.crt: {}", quoted(&issued.certificate))));
        assert!(secret.contains(&format!("tls.key: {}", quoted(&issued.key))));
        for part in ["{secretName: kedge-agent-tls}", "[::]:8443", "kind: Service\n"] {
            assert!(text.contains(part), "{part}");
        }
        let again = issue(&args, &path).err().unwrap();
        assert!(again.message.contains("already exists"), "{}", again.message);
        assert_eq!(fs::read_to_string(&path).unwrap(), issued.authority);
    }

    #[test]
    fn manifests_are_valid_yaml_and_reflect_the_flags() {
        for (certificate, authority, count) in [(None, "", 5), (Some("tls"), "a\nb\n", 7)] {
            let text = manifests(certificate, authority);
            let documents: Vec<_> = text.split("---\n").collect();
            assert_eq!(documents.len(), count, "{text}");
            for document in documents {
                let read =
                    yaml::document(document).unwrap_or_else(|fault| panic!("{fault}: {document}"));
                assert!(read.field("kind").is_some(), "{document}");
            }
            assert!(text.contains(r#""it's \"prod\"""#), "{text}");
            for part in ["[::]:8443", r#""--cache-ttl","60""#, "validatingwebhookconfigurations"] {
                assert_eq!(text.contains(part), certificate.is_some(), "{part}");
            }
            assert_eq!(text.contains("KEDGE_CACERT"), !authority.is_empty());
        }
    }
}
