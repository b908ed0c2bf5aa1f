//! The `kedge` command line. It loads the settings, then runs a node until it receives a signal, or
//! runs an offline command on a data directory. The same binary also serves as the sandboxed child
//! process for analyses and untrusted documents.

use anyhow::Result;
use clap::{CommandFactory as _, Parser, Subcommand};
use futures::future::OptionFuture;
use kedge::boot::{self, Node, StartupSecrets};
use kedge::config::{self, Config, Flags, for_this_process};
use kedge::offline::{self, OfflineCommand};
use kedge::service_manager::{self, READY, STOPPING, ServiceManager};
use kedge::{demo, environment, procfs, telemetry, worker};
use kedge_actors::images::analyzer;
use kedge_actors::runtime::sandboxed;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};

/// Uses a third less CPU than the system allocator for the many small allocations on the write path
/// (docs/decisions/010-write-path.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The allocator keeps several megabytes for each thread, and returns them only when the thread ends. Tokio
/// uses its blocking threads in turn, so with a longer time, all threads of a burst would keep running.
const IDLE_THREAD_LIFETIME: Duration = Duration::from_millis(40);

/// Exit code for invalid settings or arguments (BSD's `EX_USAGE`).
const EXIT_USAGE: u8 = 64;

/// Scan container images for vulnerabilities and evaluate them against policies
#[derive(Parser)]
#[command(name = "kedge", version = kedge::VERSION, about, long_about = None, after_help = AFTER_HELP)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

const AFTER_HELP: &str = "\
Flags take precedence over KEDGE_* variables, which take precedence over the --config file.
  KEDGE_CONFIG                configuration file (TOML)
  KEDGE_DATA_DIR              data directory
  KEDGE_LISTEN                ADDR:PORT of the REST API
  KEDGE_BASE_URL              URL at which users reach kedge, for links
  KEDGE_TLS_CERTIFICATE       PEM file with the certificate of the REST API
  KEDGE_TLS_KEY               PEM file with the certificate's private key
  KEDGE_PEER_LISTEN           ADDR:PORT for peer connections
  KEDGE_PEER_ADVERTISE        HOST:PORT at which peers reach this node
  KEDGE_PEER_SEEDS            comma-separated peer addresses to try
  KEDGE_CLUSTER_SECRET_FILE   file with the shared secret for discovering and admitting nodes
  KEDGE_NODE_NAME             name of this node
  KEDGE_CLUSTER_ID            ID of this node's cluster (recorded by kedge join)
  KEDGE_STATEFUL_SET          NAMESPACE/NAME of the StatefulSet whose replicas are the members
  KEDGE_MAINTENANCE           true: kedge up waits without opening the data directory
  KEDGE_JOIN_TOKEN            token for kedge join; kedge up uses it to rejoin
  KEDGE_WORKER_KEY            key for kedge worker
  KEDGE_ADMIN_PASSWORD        initial administrator password (default: see kedge admin-password)
  KEDGE_BACKUP_PASSPHRASE     passphrase that decrypts backups (kedge restore)
  KEDGE_CA_BUNDLE             PEM file with CA certificates for outbound connections
                              (default: SSL_CERT_FILE)
  KEDGE_FEEDS_MIRROR          directory or URL of a vulnerability feed mirror
  KEDGE_FEEDS_INTERVAL_HOURS  hours between feed syncs; 0 disables them
  KEDGE_ANALYZER_COUNT        number of concurrent analyses
  KEDGE_LOG                   log filter, such as debug or kedge_actors=debug,info
  KEDGE_LOG_FORMAT            text or json
  HTTPS_PROXY, HTTP_PROXY     proxy for outbound requests, unless work.proxy is set
  NO_PROXY                    hosts, domains and networks that bypass the proxy

Getting started:
  kedge demo               to look at the console with sample data, or
  kedge up                 then, in another terminal:
  kedge admin-password | kedgectl login http://127.0.0.1:8228 --username admin --password-stdin
  kedgectl image add docker.io/library/alpine:latest --wait";

const JOIN_HELP: &str = "\
A token can be used once, before it expires, and only for the cluster that issued it. The data
directory must be new. To resume an interrupted join, run the same command again.
The node starts as a learner and becomes a voter once it has caught up. For later starts, run
`kedge up` with the same flags.

Nodes on the same machine need separate ports and data directories:
  kedge join 127.0.0.1:8229 --token T --data-dir n2 --listen 127.0.0.1:8238 --peer-listen 127.0.0.1:8239";

#[derive(Subcommand)]
enum NodeCommand {
    /// Start a node, creating a single-node cluster if the data directory is new
    Up(Settings),
    /// Join a cluster with a token from `kedgectl cluster token`, then run like `up`
    #[command(after_help = JOIN_HELP)]
    Join {
        /// Peer address of a cluster member; multiple addresses are tried in order
        #[arg(required = true, value_name = "HOST:PORT")]
        addresses: Vec<String>,
        /// Join token; set KEDGE_JOIN_TOKEN instead to keep it out of the process list
        #[arg(long, value_name = "TOKEN")]
        token: Option<String>,
        #[command(flatten)]
        settings: Settings,
    },
    /// Validate and print the configuration
    Config(Settings),
    /// Print the first password of the user admin, which is valid until you change it
    ///
    /// It is not valid if the first start had KEDGE_ADMIN_PASSWORD.
    AdminPassword(Settings),
    /// Reset a user's password to a random value while the node is stopped
    ResetPassword {
        #[command(flatten)]
        settings: Settings,
        /// User whose password to reset
        #[arg(default_value = boot::ADMIN)]
        user: String,
    },
}

/// Commands that load the node's settings, and offline commands that work on a data directory.
#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Node(NodeCommand),
    #[command(flatten)]
    Offline(OfflineCommand),
    /// Analyze images for a cluster, without storing its data or keys
    Worker(worker::Arguments),
    /// Start a temporary node with sample data; needs no network
    Demo {
        /// Address and port of the console and the REST API [default: 127.0.0.1:8228]
        #[arg(long, value_name = "ADDR:PORT")]
        listen: Option<String>,
    },
    /// Print the version, the commit and the highest supported cluster version
    Version,
    /// Write the man pages of all commands to a directory, for packaging
    #[command(hide = true)]
    ManPages {
        /// Output directory
        folder: PathBuf,
    },
}

#[derive(Default, clap::Args)]
struct Settings {
    /// Configuration file (TOML)
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory for all of the node's data [default: kedge-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Address and port of the REST API [default: 127.0.0.1:8228]
    #[arg(long, value_name = "ADDR:PORT")]
    listen: Option<String>,
    /// Address and port for peer connections [default: 127.0.0.1:8229]
    #[arg(long, value_name = "ADDR:PORT")]
    peer_listen: Option<String>,
    /// Host and port at which peers reach this node [default: the listening address]
    #[arg(long, value_name = "HOST:PORT")]
    peer_advertise: Option<String>,
    /// Peer address to try if no known peer responds; can be repeated
    #[arg(long = "peer-seed", value_name = "HOST:PORT")]
    peer_seeds: Vec<String>,
    /// File with a secret shared by all nodes, which lets them discover each other at the
    /// --peer-seed addresses without join tokens
    #[arg(long, value_name = "FILE")]
    cluster_secret_file: Option<PathBuf>,
    /// Display name of this node [default: derived from its number]
    #[arg(long, value_name = "NAME")]
    node_name: Option<String>,
    /// ID of this node's cluster; prevents creating a new cluster if the data directory is empty
    #[arg(long, value_name = "ID")]
    cluster_id: Option<String>,
}

fn main() -> ExitCode {
    // Dispatch first: a sandboxed child must not hold any data beyond its input.
    if std::env::args_os().nth(1).is_some_and(|word| word == analyzer::CHILD_COMMAND) {
        return analyzer::run_child();
    }
    if let Some(code) = std::env::args_os().nth(1).and_then(|word| sandboxed::run_child(&word)) {
        return code;
    }
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            // `--help` and `--version` succeed. Anything else is a usage error.
            let code = if error.use_stderr() { EXIT_USAGE } else { 0 };
            let _ = error.print();
            return ExitCode::from(code);
        }
    };
    let mut environment = environment::read();
    if let Err(error) = service_manager::add_credentials(&mut environment) {
        print_error(&format!("error: credential {error}"));
        return ExitCode::from(EXIT_USAGE);
    }
    // Remove the secrets immediately, so that no other code can read or print them.
    let password = environment.remove(environment::ADMIN_PASSWORD);
    let join_token = environment.remove(environment::JOIN_TOKEN);
    let worker_key = environment.remove(environment::WORKER_KEY);
    let verb = match arguments.command {
        Command::Node(verb) => verb,
        Command::Offline(verb) => return run_offline(verb, &mut environment),
        Command::Demo { listen } => return run_demo(listen, password, &environment),
        Command::Worker(arguments) => return run_worker(&arguments, worker_key, &environment),
        Command::Version => return print_version(),
        Command::ManPages { folder } => return write_man_pages(&folder),
    };
    let settings = match &verb {
        NodeCommand::Up(settings)
        | NodeCommand::Config(settings)
        | NodeCommand::AdminPassword(settings)
        | NodeCommand::Join { settings, .. }
        | NodeCommand::ResetPassword { settings, .. } => settings,
    };
    let flags = Flags {
        config: settings.config.clone(),
        data_dir: settings.data_dir.clone(),
        listen: settings.listen.clone(),
        peer_listen: settings.peer_listen.clone(),
        peer_advertise: settings.peer_advertise.clone(),
        peer_seeds: settings.peer_seeds.clone(),
        cluster_secret_file: settings.cluster_secret_file.clone(),
        node_name: settings.node_name.clone(),
        cluster_id: settings.cluster_id.clone(),
    };
    let config = match config::load(&flags, &environment) {
        Ok(config) => for_this_process(config),
        Err(error) => {
            print_error(&format!("error: {error}"));
            return ExitCode::from(EXIT_USAGE);
        }
    };
    telemetry::start(&config.log);
    if matches!(verb, NodeCommand::Up(_) | NodeCommand::Join { .. }) {
        procfs::warn_if_unmounted();
    }
    for variable in environment::ignored(&environment) {
        tracing::warn!(variable, "ignoring an unsupported environment variable");
    }

    let manager = ServiceManager::of(&environment);
    exit_code(run(verb, &config, StartupSecrets { password, join_token }, &manager))
}

fn run_worker(
    arguments: &worker::Arguments,
    key: Option<String>,
    environment: &environment::Environment,
) -> ExitCode {
    let prepare = || {
        let config = for_this_process(config::load(&arguments.flags(), environment)?);
        telemetry::start(&config.log);
        worker::Worker::new(arguments, key, config)
    };
    match prepare() {
        Ok(worker) => exit_code(worker.run()),
        Err(error) => {
            print_error(&format!("error: {error:#}"));
            ExitCode::from(EXIT_USAGE)
        }
    }
}

fn run_demo(
    listen: Option<String>,
    password: Option<String>,
    environment: &environment::Environment,
) -> ExitCode {
    let run_in = |directory: tempfile::TempDir| {
        let config = for_this_process(demo::prepare(directory.path(), listen, environment)?);
        telemetry::start(&config.log);
        let (verb, manager) =
            (NodeCommand::Up(Settings::default()), ServiceManager::of(environment));
        run(verb, &config, password.into(), &manager)
    };
    exit_code(tempfile::TempDir::with_prefix("kedge-demo-").map_err(Into::into).and_then(run_in))
}

fn exit_code(outcome: Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn print_version() -> ExitCode {
    let (version, commit) = (env!("CARGO_PKG_VERSION"), env!("KEDGE_BUILD_COMMIT"));
    let level = kedge_app::CLUSTER_VERSION;
    match writeln!(std::io::stdout(), "kedge {version}\ncommit {commit}\ncluster version {level}") {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

fn write_man_pages(folder: &Path) -> ExitCode {
    match clap_mangen::generate_to(Arguments::command(), folder) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&format!("error: {}: {error}", folder.display()));
            ExitCode::FAILURE
        }
    }
}

fn run_offline(verb: OfflineCommand, environment: &mut environment::Environment) -> ExitCode {
    telemetry::start(&config::LogConfig::default());
    let mut out = std::io::BufWriter::new(std::io::stdout().lock());
    let done = offline::run(verb, environment, &mut out);
    let done = out.flush().map_err(anyhow::Error::from).and(done);
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if is_broken_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            print_error(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Returns true if the reader closed the pipe, as in `kedge debug log | head`.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    let io = error.downcast_ref::<std::io::Error>();
    io.is_some_and(|error| error.kind() == std::io::ErrorKind::BrokenPipe)
}

/// Prints and flushes a status line. Errors are ignored, so that a closed terminal does not stop
/// the node.
fn print_line(text: &str) {
    let _ = writeln!(std::io::stdout(), "{text}");
    let _ = std::io::stdout().flush();
}

fn print_error(text: &str) {
    let _ = writeln!(std::io::stderr(), "{text}");
}

fn run(
    verb: NodeCommand,
    config: &Config,
    given: StartupSecrets,
    manager: &ServiceManager,
) -> Result<()> {
    if matches!(verb, NodeCommand::Config(_)) {
        print_line(config.to_toml()?.trim_end());
        return Ok(());
    }
    // Tasks woken by other threads go to Tokio's global queue. By default, that queue is polled
    // only once in a dozen or more turns. Under a flood of rejected requests, accepted requests
    // would then wait in the queue for seconds.
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.global_queue_interval(2).thread_keep_alive(IDLE_THREAD_LIFETIME);
    let runtime = runtime.enable_all().build()?;
    let outcome = runtime.block_on(async {
        match verb {
            NodeCommand::Up(_) => up(config, given, manager).await,
            NodeCommand::Join { addresses, token, .. } => {
                let Some(token) = token.or(given.join_token) else {
                    anyhow::bail!(
                        "a join token is required; create one with `kedgectl cluster token` and \
                         pass it with --token or KEDGE_JOIN_TOKEN"
                    );
                };
                let joined = boot::join(config, addresses, token).await?;
                let mut config = config.clone();
                config.cluster.id = joined.cluster.to_string();
                let what =
                    if joined.is_new { "joined              " } else { "already joined      " };
                print_line(&format!("{what} cluster {} as {}", joined.cluster, joined.node));
                match &joined.remembered {
                    Some(path) => {
                        print_line(&format!("cluster id           written to {}", path.display()))
                    }
                    None => print_line(&format!(
                        "cluster id           add --cluster-id {} to later starts",
                        joined.cluster
                    )),
                }
                print_line(
                    "later starts         `kedge up` with the same flags, without the token",
                );
                // The cluster already has an administrator.
                up(&config, StartupSecrets::default(), manager).await
            }
            NodeCommand::ResetPassword { user, .. } => {
                let password = boot::reset_password(config, &user).await?;
                print_line(&format!("new password of {user}: {password}"));
                Ok(())
            }
            NodeCommand::AdminPassword(_) => {
                print_line(&boot::first_password(config)?);
                Ok(())
            }
            NodeCommand::Config(_) => Ok(()),
        }
    });
    // A thread that is still reading a layer must not delay the exit.
    runtime.shutdown_background();
    outcome
}

/// Replaces an address of all interfaces, which a browser cannot open, with the loopback address.
fn browsable(address: std::net::SocketAddr) -> String {
    match address.ip().is_unspecified() {
        true => format!("localhost:{}", address.port()),
        false => address.to_string(),
    }
}

async fn up(config: &Config, given: StartupSecrets, manager: &ServiceManager) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let given_password = given.password.clone().filter(|_| config.is_demo);
    // Startup may wait for peers, so signals must be able to interrupt it. All writes are on disk,
    // so exiting here is no worse than a crash.
    let mut node = tokio::select! {
        started = Node::start(config, given) => started?,
        _ = terminate.recv() => return Ok(()),
        _ = interrupt.recv() => return Ok(()),
    };
    let address = node.address();
    let samples = match node.first_password().or(given_password.as_deref()) {
        Some(password) if config.is_demo => Some(demo::Loader::load(&node, password).await?),
        Some(_) | None => None,
    };
    if let Some(password) = node.first_password() {
        // Standard output often becomes a log. Only a demo's data is not worth protecting.
        let shown = if config.is_demo { password } else { "from `kedge admin-password`" };
        print_line(&format!("first administrator  user {}  password {shown}", boot::ADMIN));
    }
    if config.is_demo {
        print_line(&format!("warning              {}", demo::NOTICE));
    }
    print_line(&format!("data directory       {}", config.data_dir.display()));
    let url = format!("{}://{}", config.tls.scheme(), browsable(address));
    print_line(&format!("console              {url}/console"));
    print_line(&format!("REST API             {url}/v2"));
    if let Some(fingerprint) = node.fingerprint() {
        print_line(&format!("certificate          {fingerprint}"));
    }
    if let Some(peers) = node.peer_address() {
        print_line(&format!("peers                {peers}"));
    }
    print_line(&format!("metrics and health   {url}/metrics  /livez  /readyz"));
    if node.handle().is_drill() {
        print_line(&format!("warning              {}", offline::DRILL_NOTICE));
    }
    print_line("ready");
    manager.notify(READY);
    if boot::is_exposed(config, address) {
        print_line(&format!("warning              {}", boot::PLAIN_HTTP_WARNING));
        tracing::warn!(%address, "serving plain HTTP on a non-loopback address");
    }
    let reason = tokio::select! {
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
        reason = node.fatal() => Some(reason),
        never = manager.keep_alive() => match never {},
        Some(()) = OptionFuture::from(samples.map(demo::Loader::keep_workloads_running)) => None,
    };
    if let Some(reason) = reason {
        // Storage failed or an actor cannot recover. Continuing could acknowledge writes that are
        // not durable.
        anyhow::bail!("the node stopped after a fatal error: {reason}");
    }
    print_line("stopping");
    manager.notify(STOPPING);
    tokio::select! {
        stopped = node.stop() => stopped,
        _ = terminate.recv() => anyhow::bail!("shutdown aborted by a second signal"),
        _ = interrupt.recv() => anyhow::bail!("shutdown aborted by a second signal"),
    }
}

#[cfg(test)]
mod tests {
    use super::Arguments;
    use clap::CommandFactory as _;
    use kedge::config::Config;

    #[test]
    fn every_command_line_in_the_documentation_is_understood() {
        let refused = kedge_tidy::manual::refused(&Arguments::command());
        assert!(refused.is_empty(), "\n{}\n", refused.join("\n"));
    }

    #[test]
    fn the_settings_in_the_documentation_are_the_defaults() {
        let page = kedge_tidy::root().join("docs/reference/settings.md");
        let page = std::fs::read_to_string(page).unwrap();
        let example = page.split("```toml\n").nth(1).and_then(|rest| rest.split("```").next());
        let config: Config = toml::from_str(example.expect("the page has an example")).unwrap();
        assert_eq!(config.to_toml().unwrap(), Config::default().to_toml().unwrap());
        let defaults = Config::default().to_toml().unwrap();
        let keys = defaults.lines().filter_map(|line| Some(line.split_once(" = ")?.0));
        let missing: Vec<_> = keys.filter(|key| !page.contains(&format!("{key} = "))).collect();
        assert!(missing.is_empty(), "docs/reference/settings.md lacks {missing:?}");
    }
}
