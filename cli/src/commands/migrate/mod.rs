//! `kedgectl migrate`: copies a deployment of Anchore Enterprise (`docs/reference/migration.md`).
//!
//! `anchore` reads from its API. `configuration` converts its settings to resources of
//! `kedgectl config`, `directory` writes them, and `setup` applies them. `images`, `documents`,
//! `evidence`, `history`, `annotations`, `records` and `applications` copy the data of one account, and `compare`
//! evaluates each image on both sides. The `ledger` has the outcome of each object. Every step skips what the node or the
//! `journal` has, so a second run resumes the first.

mod anchore;
mod annotations;
mod applications;
mod compare;
mod configuration;
mod directory;
mod documents;
mod evidence;
mod history;
mod hold;
mod images;
mod journal;
mod ledger;
mod records;
mod report;
mod roles;
mod setup;

use self::anchore::Anchore;
use self::journal::Journal;
use self::ledger::Object;
use self::report::{Report, Section};
use crate::commands::config::apply::is_fatal;
use crate::commands::config::files;
use crate::commands::config::node::Node;
use crate::commands::config::resource::Key;
use crate::commands::system;
use crate::context::{Connection, parse_url};
use crate::exit::{Exit, Failure};
use crate::node::Reliability;
use crate::ui::Ui;
use crate::{Session, input};
use clap::Args;
use kedge_api::kedge::cluster::GetClusterStatus;
use kedge_client::Client;
use std::cell::RefCell;
use std::path::PathBuf;

/// Retries of one request while Anchore or the node is busy.
const RETRIES: u32 = 8;

/// Copy the configuration and the images of Anchore Enterprise to kedge
///
/// Sends only GET requests to Anchore. Writes the configuration as files for 'kedgectl config',
/// applies them, and copies the images through their SBOMs. The report lists each image whose
/// verdict differs. Run the same command again to resume.
#[derive(Debug, Args)]
pub(crate) struct MigrateArgs {
    /// URL of Anchore's API
    #[arg(value_name = "ANCHORE_URL")]
    source: String,
    /// Directory for the configuration files and report.json. Files that you edit are kept
    directory: PathBuf,
    /// An administrator of Anchore, or _api_key; the password is read from ANCHORE_PASSWORD
    #[arg(long, value_name = "NAME", default_value = "admin")]
    username: String,
    /// Read Anchore's password from standard input
    #[arg(long)]
    password_stdin: bool,
    /// PEM file with CA certificates to trust for Anchore
    #[arg(long, value_name = "FILE")]
    anchore_cacert: Option<PathBuf>,
    /// Skip verification of Anchore's TLS certificate
    #[arg(long)]
    anchore_insecure: bool,
    /// Copy only this account (repeatable)
    #[arg(long, value_name = "ACCOUNT")]
    only: Vec<String>,
    /// Only write the files, for review; needs no node
    #[arg(long)]
    write_only: bool,
    /// Number of images to copy at a time
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=32))]
    jobs: u8,
}

/// Code of the failure for an object that kedge does not accept, so that another run would not copy it either.
const NO_EQUIVALENT: &str = "no_equivalent";

/// The two sides of one account, and the report of the whole run.
struct Migration<'a> {
    ui: Ui,
    account: &'a str,
    anchore: Anchore,
    node: Client,
    jobs: usize,
    journal: &'a Journal,
    report: &'a RefCell<Report>,
}

impl Migration<'_> {
    /// Adds the failure of one object to the report. Fails only if the run cannot continue.
    fn attempt<T>(&self, object: &str, result: Result<T, Failure>) -> Result<Option<T>, Failure> {
        match result {
            Ok(value) => Ok(Some(value)),
            Err(failure) if is_fatal(&failure) => Err(failure),
            Err(failure) => {
                let line = format!("{object} in {}: {}", self.account, failure.message);
                self.report.borrow_mut().failed.push(line);
                Ok(None)
            }
        }
    }

    /// Enters an object of this account in the ledger.
    fn read(&self, noun: &'static str, name: &str) -> Object {
        let object = (noun, format!("{noun} {name} in {}", self.account));
        self.report.borrow_mut().ledger.read(object.clone());
        object
    }

    fn skip(&self, object: &Object, section: Section, reason: &str) {
        self.report.borrow_mut().skip(object, section, format!("{}: {reason}", object.1));
    }

    /// Skips an object that needs no action, and so no line in the report.
    fn ignore(&self, object: &Object, reason: &'static str) {
        self.report.borrow_mut().ledger.skipped(object, reason);
    }

    /// Runs `create`, which returns false if the node already has the object, and records the outcome.
    async fn create(
        &self,
        noun: &'static str,
        name: &str,
        create: impl AsyncFnOnce() -> Result<bool, Failure>,
    ) -> Result<(), Failure> {
        let object = self.read(noun, name);

        match create().await {
            Ok(is_new) => self.report.borrow_mut().copied(&object, is_new),
            Err(failure) if is_fatal(&failure) => return Err(failure),
            Err(failure) if failure.code.as_deref() == Some(NO_EQUIVALENT) => {
                self.skip(&object, Section::NotCopied, &failure.message);
            }
            Err(failure) => self.skip(&object, Section::Failed, &failure.message),
        }
        Ok(())
    }

    fn note_kept(&self, object: &str, reason: &str) {
        self.report.borrow_mut().kept.push(format!("{object} in {}: {reason}", self.account));
    }

    fn note_not_copied(&self, object: &str, reason: &str) {
        self.report.borrow_mut().not_copied.push(format!("{object} in {}: {reason}", self.account));
    }

    async fn copy(&self) -> Result<(), Failure> {
        self.attempt("the corrections", records::corrections(self).await)?;

        let tags =
            self.attempt("the list of images", images::copy(self).await)?.unwrap_or_default();
        self.attempt("the dates", history::copy(self, &tags).await)?;
        self.attempt("the annotations", annotations::copy(self, &tags).await)?;

        let sources =
            self.attempt("the sources", applications::sources(self).await)?.unwrap_or_default();
        let ids =
            sources.iter().map(|source| (source.anchore_id.clone(), source.id.clone())).collect();
        self.attempt("the applications", applications::copy(self, &ids).await)?;
        self.attempt("the relationships", applications::relationships(self, &ids).await)?;
        self.attempt("the subscriptions", records::subscriptions(self).await)?;

        self.attempt("the comparison", compare::compare(self, &tags).await)?;
        compare::compare_sources(self, &sources).await
    }
}

pub(crate) async fn run(session: &Session, args: MigrateArgs) -> Result<Exit, Failure> {
    let anchore = connect(session, &args)?;
    let report = RefCell::new(Report::default());

    let result = migrate(session, &args, &anchore, &report).await;

    let mut report = report.into_inner();
    if result.is_ok() && !args.write_only {
        report.close();
        report.is_complete = report.failed.is_empty();
    }
    if report.is_empty() {
        return result.map(|()| Exit::Ok);
    }

    let path = report.save(&args.directory)?;
    session.out.print(report.to_text(&path).as_bytes())?;

    let resume = "fix the cause and run the same command again; it resumes";
    result.map_err(|failure| failure.hint(resume))?;
    if report.failed.is_empty() {
        return Ok(Exit::Ok);
    }
    Err(Failure::error(format!("{} failed", crate::text::count(report.failed.len(), "step")))
        .hint(resume))
}

fn connect(session: &Session, args: &MigrateArgs) -> Result<Anchore, Failure> {
    let url = parse_url(&args.source)?;
    let question = format!("Password of {} in Anchore", args.username);
    let password = input::required_password(
        session.ui,
        args.password_stdin,
        &["ANCHORE_PASSWORD"],
        &question,
    )?;

    let connection = Connection {
        urls: vec![url],
        login: Some((args.username.clone(), password)),
        job_login: None,
        account: None,
        cacert: args.anchore_cacert.clone(),
        insecure: args.anchore_insecure,
    };
    Ok(Anchore::new(crate::node::client(
        connection,
        Reliability { retries: RETRIES, stale: false },
    )?))
}

async fn migrate(
    session: &Session,
    args: &MigrateArgs,
    anchore: &Anchore,
    report: &RefCell<Report>,
) -> Result<(), Failure> {
    let directory = &args.directory;
    let existing = if directory.exists() { files::read(directory)? } else { Vec::new() };
    let node = if args.write_only { None } else { Some(connect_to_node(session, anchore).await?) };

    let stage = session.ui.stage("Reading the configuration");
    let converted = configuration::read(anchore, &args.only, directory, &existing, report).await?;
    let is_complete = report.borrow().failed.is_empty();
    let was_read = |key: &Key| is_complete && setup::is_selected(key, &args.only);
    let withdrawn = directory::write(
        directory,
        &existing,
        converted.resources,
        was_read,
        &mut report.borrow_mut(),
    )?;
    stage.done("Wrote the configuration", &directory.display().to_string());

    let Some(node) = node else { return Ok(()) };

    // After a kill, the report of an earlier run must not remain.
    report.borrow_mut().save(directory)?;

    // A trial and the real migration can share a directory.
    let cluster_id = node.client.call(GetClusterStatus {}).await?.cluster_id;
    let journal =
        &Journal::open(directory, &cluster_id.replace(|c: char| !c.is_ascii_hexdigit(), ""))?;
    let is_wanted = |key: &Key| setup::is_selected(key, &args.only) && !withdrawn.contains(key);
    let mut changes =
        setup::plan(&node, directory, is_wanted, &converted.secrets, journal, report).await?;

    let late = changes
        .extract_if(.., |change| {
            setup::is_late(change) && converted.accounts.contains(&change.key.account)
        })
        .collect();
    setup::apply(session.ui, &node, changes, journal, report).await?;

    let migrations = converted.accounts.iter().map(|account| Migration {
        ui: session.ui,
        account,
        anchore: anchore.in_account(account),
        node: node.client.in_account(account).with_retries(RETRIES),
        jobs: args.jobs.into(),
        journal,
        report,
    });
    let migrations: Vec<Migration<'_>> = migrations.collect();

    let copy = async {
        for migration in &migrations {
            migration.copy().await?;
        }
        Ok(())
    };
    hold::during(&migrations, copy).await?;

    // Archive rules come last, so that they remove no image before it is compared.
    for migration in &migrations {
        let result = records::archive_rules(migration, args.only.is_empty()).await;
        migration.attempt("the archive rules", result)?;
    }

    setup::apply(session.ui, &node, late, journal, report).await
}

async fn connect_to_node(session: &Session, anchore: &Anchore) -> Result<Node, Failure> {
    // AnchoreCTL's variables may still select Anchore as the node.
    if session.client()?.node() == anchore.url() {
        let failure =
            Failure::usage(format!("{} is both the source and the target", anchore.url()));
        return Err(failure.hint("unset ANCHORECTL_URL, and log in to kedge with 'kedgectl login'"));
    }

    let node = Node::connect(session).await?;

    // Without data, no verdict is comparable, and the first sync would announce every finding.
    if let Some(reason) = system::why_not_ready(&node.client, true).await? {
        let failure = Failure::new(Exit::Unavailable, format!("the node is not ready: {reason}"));
        return Err(failure.hint("run 'kedgectl system wait --feeds --timeout 30m' first"));
    }
    Ok(node)
}
