//! One module per top-level command.
//!
//! Each module defines its clap arguments, whose doc comments are the `--help` text, and a `run`
//! function that takes the `Session`. To add a command, declare its module here, add a `Command`
//! variant and dispatch it in `run`.

pub(crate) mod account;
pub(crate) mod admission;
pub(crate) mod agent;
pub(crate) mod alert;
pub(crate) mod annotation;
pub(crate) mod application;
pub(crate) mod archive;
pub(crate) mod asset;
mod attest;
pub(crate) mod audit;
mod catalogers;
mod classifiers;
pub(crate) mod cluster;
pub(crate) mod config;
mod contents;
pub(crate) mod context;
pub(crate) mod correction;
pub(crate) mod db;
pub(crate) mod decision;
pub(crate) mod doctor;
mod documents;
pub(crate) mod event;
pub(crate) mod exception;
pub(crate) mod explain;
pub(crate) mod feed;
pub(crate) mod finding;
pub(crate) mod fix;
pub(crate) mod fix_plan;
pub(crate) mod group;
pub(crate) mod image;
pub(crate) mod install;
pub(crate) mod integration;
pub(crate) mod inventory;
pub(crate) mod job;
pub(crate) mod key;
pub(crate) mod lifecycle;
pub(crate) mod login;
pub(crate) mod migrate;
pub(crate) mod notification;
pub(crate) mod package;
pub(crate) mod parameter;
pub(crate) mod policy;
pub(crate) mod registry;
pub(crate) mod relationship;
pub(crate) mod repo;
pub(crate) mod report;
pub(crate) mod role;
pub(crate) mod sbom;
pub(crate) mod sbom_documents;
mod sbom_origin;
pub(crate) mod scan;
pub(crate) mod sessions;
pub(crate) mod signer;
pub(crate) mod source;
pub(crate) mod sso;
pub(crate) mod subscription;
pub(crate) mod system;
pub(crate) mod team;
pub(crate) mod trust;
pub(crate) mod user;
mod verify;
pub(crate) mod vex;
pub(crate) mod view;
pub(crate) mod vuln;
pub(crate) mod waiver;
pub(crate) mod workload;

use crate::exit::{Exit, Failure};
use crate::help;
use crate::output::list::ListOutput;
use crate::{Session, topics};
use clap::Subcommand;

/// Top-level commands
#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    Scan(Box<scan::ScanArgs>),
    Fix(Box<fix::FixArgs>),
    #[command(subcommand)]
    Sbom(Box<sbom::SbomCommand>),
    #[command(subcommand)]
    Db(db::DbCommand),
    Explain(explain::ExplainArgs),
    Verify(Box<verify::VerifyArgs>),
    Attest(Box<attest::AttestArgs>),
    Login(login::LoginArgs),
    /// Remove the saved credentials of the current context
    Logout,
    /// Show the current user
    Whoami(ListOutput),
    #[command(subcommand)]
    Context(context::ContextCommand),
    #[command(subcommand, visible_alias = "images")]
    Image(image::ImageCommand),
    #[command(subcommand, visible_alias = "packages")]
    Package(package::PackageCommand),
    #[command(subcommand, visible_alias = "assets")]
    Asset(asset::AssetCommand),
    #[command(subcommand, visible_alias = "registries")]
    Registry(registry::RegistryCommand),
    #[command(subcommand, visible_alias = "repos", alias = "repository")]
    Repo(repo::RepoCommand),
    #[command(subcommand, visible_alias = "subscriptions")]
    Subscription(subscription::SubscriptionCommand),
    #[command(subcommand, alias = "archives")]
    Archive(archive::ArchiveCommand),
    #[command(subcommand)]
    Lifecycle(lifecycle::LifecycleCommand),
    #[command(subcommand, visible_alias = "sources")]
    Source(source::SourceCommand),
    #[command(subcommand, visible_alias = "relationships")]
    Relationship(relationship::RelationshipCommand),
    #[command(subcommand, visible_alias = "applications")]
    Application(application::ApplicationCommand),
    #[command(subcommand, visible_alias = "policies")]
    Policy(Box<policy::PolicyCommand>),
    #[command(subcommand, visible_alias = "signers")]
    Signer(signer::SignerCommand),
    #[command(subcommand, visible_alias = "feeds")]
    Feed(feed::FeedCommand),
    #[command(subcommand, visible_alias = "findings")]
    Finding(finding::FindingCommand),
    #[command(subcommand, visible_alias = "waivers")]
    Waiver(waiver::WaiverCommand),
    #[command(subcommand, visible_alias = "decisions")]
    Decision(decision::DecisionCommand),
    #[command(subcommand, visible_alias = "views")]
    View(view::ViewCommand),
    #[command(subcommand, visible_alias = "teams")]
    Team(team::TeamCommand),
    #[command(subcommand)]
    Vuln(vuln::VulnCommand),
    #[command(subcommand)]
    Vex(vex::VexCommand),
    #[command(subcommand, visible_alias = "exceptions")]
    Exception(exception::ExceptionCommand),
    #[command(subcommand, visible_alias = "reports")]
    Report(report::ReportCommand),
    #[command(subcommand, visible_alias = "alerts")]
    Alert(alert::AlertCommand),
    #[command(subcommand, visible_alias = "annotations")]
    Annotation(annotation::AnnotationCommand),
    #[command(subcommand, visible_alias = "corrections")]
    Correction(correction::CorrectionCommand),
    #[command(subcommand, visible_alias = "accounts")]
    Account(account::AccountCommand),
    #[command(subcommand, visible_alias = "users")]
    User(user::UserCommand),
    #[command(subcommand, visible_alias = "roles")]
    Role(role::RoleCommand),
    #[command(subcommand, visible_alias = "groups")]
    Group(group::GroupCommand),
    #[command(subcommand)]
    Sso(sso::SsoCommand),
    #[command(subcommand, visible_alias = "sessions")]
    Session(sessions::SessionCommand),
    #[command(subcommand, visible_alias = "keys")]
    Key(key::KeyCommand),
    #[command(subcommand)]
    Trust(trust::TrustCommand),
    #[command(subcommand)]
    Admission(admission::AdmissionCommand),
    #[command(subcommand)]
    Agent(agent::AgentCommand),
    #[command(subcommand)]
    Inventory(inventory::InventoryCommand),
    #[command(subcommand, visible_alias = "workloads")]
    Workload(workload::WorkloadCommand),
    #[command(subcommand)]
    Integration(integration::IntegrationCommand),
    #[command(subcommand, visible_alias = "jobs")]
    Job(job::JobCommand),
    #[command(subcommand, visible_alias = "events")]
    Event(event::EventCommand),
    #[command(subcommand, visible_alias = "notifications")]
    Notification(notification::NotificationCommand),
    #[command(subcommand)]
    Audit(audit::AuditCommand),
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    #[command(subcommand)]
    System(system::SystemCommand),
    #[command(subcommand)]
    Config(config::ConfigCommand),
    Migrate(migrate::MigrateArgs),
    Doctor(doctor::DoctorArgs),
    #[command(subcommand)]
    Install(install::InstallCommand),
    /// Show version information
    Version(ListOutput),
    /// Generate a completion script for bash, zsh, fish, elvish or powershell
    Completion {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Generate man pages for all commands
    #[command(hide = true)]
    ManPages {
        /// Output directory
        folder: std::path::PathBuf,
    },
    /// Show help for a command or topic (commands, exit-codes, environment, formats, targets)
    Help {
        /// Command or topic
        words: Vec<String>,
    },
}

pub(crate) async fn run(session: &Session, command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Scan(args) => scan::run(session, *args).await,
        Command::Fix(args) => fix::run(session, *args).await,
        Command::Sbom(command) => sbom::run(session, *command).await,
        Command::Db(command) => db::run(session, command).await,
        Command::Explain(args) => explain::run(session, &args),
        Command::Verify(args) => verify::run(session, *args).await,
        Command::Attest(args) => attest::run(session, *args).await,
        Command::Login(args) => login::login(session, args).await,
        Command::Logout => login::logout(session).await,
        Command::Whoami(output) => login::whoami(session, &output).await,
        Command::Context(command) => context::run(session, command).await,
        Command::Image(command) => image::run(session, command).await,
        Command::Asset(command) => asset::run(session, command).await,
        Command::Package(command) => package::run(session, command).await,
        Command::Registry(command) => registry::run(session, command).await,
        Command::Repo(command) => repo::run(session, command).await,
        Command::Subscription(command) => subscription::run(session, command).await,
        Command::Archive(command) => archive::run(session, command).await,
        Command::Lifecycle(command) => lifecycle::run(session, command).await,
        Command::Source(command) => source::run(session, command).await,
        Command::Application(command) => application::run(session, command).await,
        Command::Policy(command) => policy::run(session, *command).await,
        Command::Signer(command) => signer::run(session, command).await,
        Command::Feed(command) => feed::run(session, command).await,
        Command::Finding(command) => finding::run(session, command).await,
        Command::Waiver(command) => waiver::run(session, command).await,
        Command::Decision(command) => decision::run(session, command).await,
        Command::View(command) => view::run(session, command).await,
        Command::Team(command) => team::run(session, command).await,
        Command::Vuln(command) => vuln::run(session, command).await,
        Command::Vex(command) => vex::run(session, command).await,
        Command::Exception(command) => exception::run(session, command).await,
        Command::Report(command) => report::run(session, command).await,
        Command::Alert(command) => alert::run(session, command).await,
        Command::Annotation(command) => annotation::run(session, command).await,
        Command::Correction(command) => correction::run(session, command).await,
        Command::Relationship(command) => relationship::run(session, command).await,
        Command::Account(command) => account::run(session, command).await,
        Command::User(command) => user::run(session, command).await,
        Command::Role(command) => role::run(session, command).await,
        Command::Group(command) => group::run(session, command).await,
        Command::Sso(command) => sso::run(session, command).await,
        Command::Session(command) => sessions::run(session, command).await,
        Command::Key(command) => key::run(session, command).await,
        Command::Trust(command) => trust::run(session, command).await,
        Command::Admission(command) => admission::run(session, command).await,
        Command::Agent(command) => agent::run(session, command).await,
        Command::Workload(command) => workload::run(session, command).await,
        Command::Inventory(command) => inventory::run(session, command).await,
        Command::Integration(command) => integration::run(session, command).await,
        Command::Job(command) => job::run(session, command).await,
        Command::Event(command) => event::run(session, command).await,
        Command::Notification(command) => notification::run(session, command).await,
        Command::Audit(command) => audit::run(session, command).await,
        Command::Cluster(command) => cluster::run(session, command).await,
        Command::System(command) => system::run(session, command).await,
        Command::Config(command) => config::run(session, command).await,
        Command::Migrate(args) => migrate::run(session, args).await,
        Command::Doctor(args) => doctor::run(session, &args).await,
        Command::Install(command) => install::run(session, command).await,
        Command::Version(output) => show_version(session, &output),
        Command::Completion { shell } => {
            let mut script = Vec::new();
            let name = crate::anchorectl::program_name();
            clap_complete::generate(shell, &mut help::command(), name, &mut script);
            session.out.print(&script)?;
            Ok(Exit::Ok)
        }
        Command::ManPages { folder } => {
            clap_mangen::generate_to(help::command(), &folder)
                .map_err(|error| Failure::error(format!("{}: {error}", folder.display())))?;
            Ok(Exit::Ok)
        }
        Command::Help { words } => print(session, &topics::help(&words)?),
    }
}

fn print(session: &Session, text: &str) -> Result<Exit, Failure> {
    session.out.print(text.as_bytes())?;
    Ok(Exit::Ok)
}

fn show_version(session: &Session, output: &ListOutput) -> Result<Exit, Failure> {
    if output.is_plain() {
        return print(session, &version());
    }
    let facts = [
        ("version", env!("CARGO_PKG_VERSION")),
        ("application", "kedgectl"),
        ("git_commit", env!("KEDGE_BUILD_COMMIT")),
    ];
    let cells = facts.iter().map(|(name, text)| (*name, (*text).into())).collect();
    output.object(session.out, "Version", &std::collections::BTreeMap::from(facts), cells)?;
    Ok(Exit::Ok)
}

fn version() -> String {
    format!(
        "kedgectl {}\ncommit {}\ncatalogers {}\nmatching rules {}\ndatabase format {}\n",
        env!("CARGO_PKG_VERSION"),
        env!("KEDGE_BUILD_COMMIT"),
        kedge_catalogers::version(),
        kedge_matcher::RULES_VERSION,
        kedge_feeds::dataset::FORMAT_VERSION
    )
}
