//! `db hosts`: the hosts that a firewall or proxy must allow for feed downloads.

use super::shared::SharedFlags;
use super::sources::{OPTIONAL_FEEDS, ThirdPartyFlag, location};
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{ListOutput, column, whole, wraps};
use crate::text;
use clap::Args;
use clap::builder::PossibleValuesParser;
use kedge_egress::{Proxy, ProxyConfig};
use kedge_feeds::SOURCES;
use kedge_fetch::Options;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use url::Url;

#[derive(Debug, Args)]
pub(crate) struct HostsArgs {
    /// List only the hosts of these feeds (repeatable)
    #[arg(long, value_name = "NAME", value_parser = feeds(), hide_possible_values = true)]
    driver: Vec<String>,
    /// Include the feeds that are disabled by default
    #[arg(long, conflicts_with = "driver")]
    all: bool,
    /// Directory or URL to read in place of the feeds' upstreams
    #[arg(long, value_name = "DIR|URL", env = "KEDGE_FEEDS_MIRROR", hide_env_values = true)]
    mirror: Option<String>,
    #[command(flatten)]
    third_parties: ThirdPartyFlag,
    #[command(flatten)]
    shared: SharedFlags,
    #[command(flatten)]
    output: ListOutput,
}

fn feeds() -> PossibleValuesParser {
    PossibleValuesParser::new(SOURCES.iter().map(|source| source.name))
}

#[derive(Serialize)]
struct HostRow {
    host: String,
    port: u16,
    /// The proxy that this process would use, without credentials.
    proxy: Option<String>,
    feeds: Vec<&'static str>,
}

/// Returns the origins of the shared copy and of the public sources, each with its feeds.
fn endpoints(
    session: &Session,
    args: &HostsArgs,
    options: &Options,
) -> Result<BTreeMap<Url, BTreeSet<&'static str>>, Failure> {
    // A copy omits the optional feeds, so scans fetch them directly even without a fallback.
    let is_direct = |feed: &&str| OPTIONAL_FEEDS.contains(feed);

    let mut endpoints = options.endpoints();
    if args.shared.is_set() && !args.shared.feeds_fallback {
        endpoints.values_mut().for_each(|feeds| feeds.retain(is_direct));
        endpoints.retain(|_, feeds| !feeds.is_empty());
    }

    for url in args.shared.urls(session)? {
        let origin = Url::parse(&url.origin().ascii_serialization()).map_err(Failure::usage)?;
        let feeds = SOURCES.iter().filter(|source| options.fetches(source)).map(|it| it.name);
        endpoints.entry(origin).or_default().extend(feeds.filter(|feed| !is_direct(feed)));
    }
    Ok(endpoints)
}

/// Runs `db hosts`. It opens no connection and no database.
pub(super) fn run(session: &Session, args: &HostsArgs) -> Result<Exit, Failure> {
    let mut options = Options::new(PathBuf::new(), PathBuf::new(), text::now());
    options.mirror = args.mirror.as_deref().map(location).transpose()?;
    options.drivers = args.driver.iter().cloned().collect();
    args.third_parties.apply(&mut options);
    if args.all {
        options.enabled = SOURCES.iter().map(|source| source.name.to_owned()).collect();
    }
    let proxies = ProxyConfig::installed();
    let mut rows = Vec::new();
    for (url, feeds) in endpoints(session, args, &options)? {
        let proxy = proxies.proxy_for(&url).map_err(|fault| Failure::usage(fault.what))?;
        rows.push(HostRow {
            host: url.host_str().unwrap_or_default().to_owned(),
            port: url.port_or_known_default().unwrap_or_default(),
            proxy: proxy.map(Proxy::host),
            feeds: feeds.into_iter().collect(),
        });
    }
    let columns = [
        whole("HOST", |row: &HostRow| row.host.as_str().into()),
        column("PORT", |row: &HostRow| row.port.to_string().into()),
        column("PROXY", |row: &HostRow| row.proxy.as_deref().unwrap_or("none").into()),
        wraps("FEEDS", |row: &HostRow| row.feeds.join(", ").into()),
    ];
    args.output.list(session.out, "HostList", &rows, &columns)?;
    session.ui.note(
        "this list covers feeds; also allow your registries and their token and storage hosts",
    );
    Ok(Exit::Ok)
}
