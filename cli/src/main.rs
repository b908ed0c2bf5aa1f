//! `kedgectl`: a standalone scanner and the command-line client of a kedge node.
//!
//! A *node* is a kedge server. A *context* is a saved node URL with its credentials. A *target* is
//! the input of a local scan, such as an image, a directory or an SBOM.
//!
//! `cli` defines the global flags, and `commands` has one module per top-level command. Each
//! command receives a `Session`. `node` connects to a node through `kedge-client`, `output` writes
//! data to stdout, `ui` writes progress and warnings to stderr, and `exit` defines the exit codes.
//! `foreign` warns about the settings of other tools that have no effect. `tool` runs a package manager
//! in a `workspace`, which is a temporary copy of a project.
//!
//! Local commands use the same engines as a node, so the same input and vulnerability data give the
//! same result. This crate must not depend on a node's internals: it uses only the types in
//! `kedge-api`.

mod anchorectl;
mod cli;
mod commands;
mod context;
mod credentials;
mod environment;
mod exit;
mod foreign;
mod gate;
mod help;
mod input;
mod job_login;
mod limits;
#[cfg(test)]
mod manual;
mod node;
mod not_checked;
mod output;
mod parts;
mod receive;
mod text;
mod tool;
mod topics;
mod ui;
mod workspace;

use crate::cli::{Cli, Global};
use crate::commands::Command;
use crate::context::{Config, Connection, Overrides};
use crate::exit::{Exit, Failure};
use crate::node::Reliability;
use crate::output::Out;
use crate::output::table::plain;
use crate::ui::Ui;
use clap::FromArgMatches;
use clap::error::ErrorKind;
use kedge_client::Client;
use std::io::Write;
use std::process::ExitCode;

/// Parsing feeds makes many small allocations on many threads.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// State shared by all commands: output, progress and connection settings.
pub(crate) struct Session {
    pub(crate) out: Out,
    pub(crate) ui: Ui,
    overrides: Overrides,
    reliability: Reliability,
    yes: bool,
}

impl Session {
    fn new(global: &Global) -> Self {
        Self {
            out: Out::detect(),
            ui: Ui::new(global.progress, global.quiet, global.verbose > 0),
            overrides: global.overrides(),
            reliability: global.reliability(),
            yes: global.yes,
        }
    }

    /// Returns a session that prints neither progress nor warnings.
    pub(crate) fn muted(&self) -> Self {
        Self { ui: self.ui.muted(), overrides: self.overrides.clone(), ..*self }
    }

    /// Returns a client for the node that the flags, environment and context select.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        let config = Config::load()?;
        node::client(Connection::resolve(&self.overrides, &config)?, self.reliability)
    }

    /// Like `client`, but ignores the selected account and uses the user's own.
    pub(crate) fn client_for_own_account(&self) -> Result<Client, Failure> {
        let config = Config::load()?;
        let mut connection = Connection::resolve(&self.overrides, &config)?;
        connection.account = None;
        node::client(connection, self.reliability)
    }

    pub(crate) fn reliability(&self) -> Reliability {
        self.reliability
    }

    pub(crate) fn overrides(&self) -> &Overrides {
        &self.overrides
    }

    /// Prompts for confirmation of a destructive action, unless `--yes` was passed.
    pub(crate) fn confirm(&self, question: &str) -> Result<(), Failure> {
        if self.yes {
            return Ok(());
        }
        match self.ui.confirm(question) {
            Some(true) => Ok(()),
            Some(false) => Err(Failure::error("canceled; no changes were made")),
            None => Err(Failure::usage(format!("confirmation required: {question}"))
                .hint("pass --yes to confirm")),
        }
    }
}

fn main() -> ExitCode {
    // Two dependencies each enable a TLS crypto provider, so the default must be set explicitly.
    // This fails only if a default is already installed, which cannot be the case here.
    let _ = kedge_egress::tls_provider().install_default();
    let matches = match anchorectl::prepare(help::command()) {
        Ok((command, arguments)) => command.try_get_matches_from(arguments),
        Err(failure) => return exit_code(report(false, &failure)),
    };
    let cli = match matches.and_then(|matches| Cli::from_arg_matches(&matches)) {
        Ok(cli) => cli,
        Err(error) => return usage(&error),
    };
    cli.global.color.choose();
    let session = Session::new(&cli.global);
    session.ui.install();
    for name in environment::ignored_anchorectl_variables() {
        session.ui.warn(&format!("{name} is ignored; see 'kedgectl help environment'"));
    }
    environment::proxy_config().install();
    if let Some(file) = environment::get("SSL_CERT_FILE") {
        let read = std::fs::read(&file).map_err(|error| error.to_string());
        // Only warn, so that commands that need no connection still work.
        if let Err(error) = read.and_then(|pem| kedge_egress::trust_everywhere(&pem)) {
            session.ui.warn(&format!("SSL_CERT_FILE {file}: {error}"));
        }
    }
    let exit = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => {
            let exit = runtime.block_on(supervise(&session, cli.command));
            // Threads that are still reading an aborted target must not delay the exit.
            runtime.shutdown_background();
            exit
        }
        Err(error) => report(
            session.ui.verbose,
            &Failure::error(format!("failed to start the async runtime: {error}")),
        ),
    };
    exit_code(exit)
}

/// AnchoreCTL exits with 1 for every failure, including a failed gate.
fn exit_code(exit: Exit) -> ExitCode {
    ExitCode::from(if anchorectl::is_invoked() { exit.code().min(1) } else { exit.code() })
}

/// Returns on SIGTERM if this is the first process of a container, or must stop other programs and delete their
/// files. The kernel ends any other process itself.
async fn terminated(runs_tools: bool) {
    #[cfg(unix)]
    if (runs_tools || std::process::id() == 1)
        && let Ok(mut signal) =
            tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())
    {
        signal.recv().await;
        return;
    }

    #[cfg(not(unix))]
    let _ = runs_tools;
    std::future::pending().await
}

async fn supervise(session: &Session, command: Command) -> Exit {
    // An agent finishes its requests before it stops.
    let handles_sigterm = matches!(command, Command::Agent(_));
    let runs_tools = matches!(command, Command::Fix(_))
        || matches!(&command, Command::Scan(args) if args.runs_build_tools());

    tokio::select! {
        () = terminated(runs_tools), if !handles_sigterm => {
            report(session.ui.verbose, &Failure::new(Exit::Interrupted, "terminated"))
        }
        result = commands::run(session, command) => match result {
            Ok(exit) => exit,
            Err(failure) => report(session.ui.verbose, &failure),
        },
        _ = tokio::signal::ctrl_c() => {
            report(session.ui.verbose, &Failure::new(Exit::Interrupted, "interrupted"))
        }
    }
}

/// Prints a clap error, or the help or version text. Usage errors have their own exit code because
/// clap's default of 2 would look like a failed CI gate.
fn usage(error: &clap::Error) -> ExitCode {
    let _ = error.print();
    if let Some(hint) = commands::scan::trivy::hint(error) {
        let _ = writeln!(anstream::stderr(), "hint: {hint}");
    }
    let is_help_or_version =
        matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
    let exit = if is_help_or_version { Exit::Ok } else { Exit::Usage };
    exit_code(exit)
}

/// Prints a failure's message, error code and hint, plus the request ID with `-v`.
fn report(is_verbose: bool, failure: &Failure) -> Exit {
    if failure.message.is_empty() {
        return failure.exit;
    }
    let mut stderr = anstream::stderr().lock();
    let mark = owo_colors::OwoColorize::red(&"error:").to_string();
    let code = failure.code.as_ref().map(|code| format!(" [{}]", plain(code))).unwrap_or_default();
    let mut lines = failure.message.lines();
    let first = plain(lines.next().unwrap_or_default());
    let _ = writeln!(stderr, "{mark} {first}{code}");
    for line in lines {
        let _ = writeln!(stderr, "{}", plain(line));
    }
    if let Some(hint) = &failure.hint {
        let _ = writeln!(stderr, "  hint: {}", plain(hint));
    }
    if let Some(id) = failure.request_id.as_ref().filter(|_| is_verbose) {
        let _ = writeln!(stderr, "  request: {}", plain(id));
    }
    failure.exit
}
