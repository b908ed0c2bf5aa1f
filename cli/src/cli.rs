//! The top-level parser and the global flags.

use crate::commands::Command;
use crate::context::Overrides;
use crate::node::Reliability;
use crate::ui::ProgressMode;
use clap::builder::styling::{AnsiColor, Styles};
use clap::{Args, Parser, ValueEnum};
use std::path::PathBuf;

const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

const START: &str = "\
Scan an image without a server:
  kedgectl scan alpine:3.20

Get started with a kedge server (a node):
  kedgectl login http://127.0.0.1:8228 --username admin
  kedgectl image add registry.example.com/app:1 --wait
  kedgectl image vuln registry.example.com/app:1

All commands: kedgectl help commands
Topics:       kedgectl help exit-codes | environment | formats | targets";

/// Scan container images for vulnerabilities and check them against policies
#[derive(Debug, Parser)]
#[command(
    name = "kedgectl",
    version = env!("KEDGE_BUILD_VERSION"),
    styles = STYLES,
    after_help = START,
    disable_help_subcommand = true,
    subcommand_required = true,
    arg_required_else_help = true,
    max_term_width = 100
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: Command,
    #[command(flatten)]
    pub(crate) global: Global,
}

/// Global options
#[derive(Debug, Args)]
pub(crate) struct Global {
    /// Node URL, or a comma-separated list of nodes in one cluster
    #[arg(long, global = true, value_name = "URL", help_heading = "Node")]
    url: Option<String>,
    /// Saved context to use
    #[arg(long, global = true, value_name = "NAME", help_heading = "Node")]
    context: Option<String>,
    /// Account to run the command in
    #[arg(short = 'A', long, global = true, value_name = "NAME", help_heading = "Node")]
    account: Option<String>,
    /// PEM file with CA certificates to trust for the node
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "KEDGE_CACERT",
        hide_env = true,
        help_heading = "Node"
    )]
    cacert: Option<PathBuf>,
    /// Skip verification of the node's TLS certificate
    #[arg(long, global = true, env = "KEDGE_INSECURE", hide_env = true, value_parser = clap::builder::FalseyValueParser::new(), help_heading = "Node")]
    insecure: bool,
    /// Number of retries when a node is busy or unreachable
    #[arg(
        long,
        global = true,
        value_name = "COUNT",
        default_value_t = 4,
        env = "KEDGE_RETRIES",
        hide_env = true,
        value_parser = clap::value_parser!(u32).range(0..=100),
        help_heading = "Node"
    )]
    retries: u32,
    /// Allow stale reads, which work without a quorum
    #[arg(long, global = true, help_heading = "Node")]
    stale: bool,
    /// When to use color
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        env = "KEDGE_COLOR",
        hide_env = true,
        hide_possible_values = true,
        help = "When to use color: auto, always, never",
        help_heading = "Display"
    )]
    pub(crate) color: Color,
    /// Progress format
    #[arg(
        long,
        global = true,
        value_name = "FORMAT",
        default_value = "auto",
        env = "KEDGE_PROGRESS",
        hide_env = true,
        hide_possible_values = true,
        help = "Progress format: auto, plain, json, none",
        help_heading = "Display"
    )]
    pub(crate) progress: ProgressMode,
    /// Hide progress and informational messages
    #[arg(short, long, global = true, help_heading = "Display")]
    pub(crate) quiet: bool,
    /// Show more detail, including request IDs in errors
    #[arg(short, long, global = true, action = clap::ArgAction::Count, help_heading = "Display")]
    pub(crate) verbose: u8,
    /// Skip confirmation prompts
    #[arg(short = 'y', long, global = true, help_heading = "Display")]
    pub(crate) yes: bool,
}

impl Global {
    pub(crate) fn reliability(&self) -> Reliability {
        Reliability { retries: self.retries, stale: self.stale }
    }

    pub(crate) fn overrides(&self) -> Overrides {
        Overrides {
            url: self.url.clone(),
            context: self.context.clone(),
            account: self.account.clone(),
            cacert: self.cacert.clone(),
            insecure: self.insecure,
        }
    }
}

/// `--color`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Color {
    /// Detect from the terminal, `NO_COLOR` and `CLICOLOR_FORCE`
    Auto,
    /// Always use color
    Always,
    /// Never use color
    Never,
}

impl Color {
    /// Applies the choice to the whole process.
    pub(crate) fn choose(self) {
        match self {
            Self::Auto => {}
            Self::Always => anstream::ColorChoice::Always.write_global(),
            Self::Never => anstream::ColorChoice::Never.write_global(),
        }
    }
}
