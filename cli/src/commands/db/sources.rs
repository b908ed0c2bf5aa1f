//! Where feeds are fetched from, for `db update` and for scans.

use crate::environment;
use crate::exit::Failure;
use crate::text;
use clap::Args;
use clap::builder::FalseyValueParser;
use kedge_fetch::{Connection, LocalStore, Location, Options, PublicCopyUse, Token};
use std::path::{Path, PathBuf};

/// The public feeds that are disabled by default because of their licenses.
pub(crate) const OPTIONAL_FEEDS: [&str; 2] = ["wolfi", "chainguard"];

/// The mirror that replaces the upstreams.
#[derive(Debug, Clone, Args)]
pub(crate) struct MirrorFlags {
    /// Directory or URL to read in place of the feeds' upstreams, laid out as HOST/PATH
    #[arg(long, value_name = "DIR|URL", env = "KEDGE_FEEDS_MIRROR", hide_env_values = true)]
    mirror: Option<String>,
    /// PEM file with CA certificates to trust for mirrors
    #[arg(long, value_name = "FILE")]
    mirror_cacert: Option<PathBuf>,
    #[command(flatten)]
    third_parties: ThirdPartyFlag,
}

#[derive(Debug, Clone, Copy, Args)]
pub(super) struct ThirdPartyFlag {
    /// Download NVD only from its publisher, and not from a third party's faster copy
    #[arg(long, env = "KEDGE_NO_THIRD_PARTY_FEEDS", hide_env_values = true, value_parser = FalseyValueParser::new())]
    no_third_party_feeds: bool,
}

impl ThirdPartyFlag {
    pub(super) const fn apply(self, options: &mut Options) {
        if self.no_third_party_feeds {
            options.public_copy = PublicCopyUse::Never;
        }
    }
}

impl MirrorFlags {
    pub(crate) const fn allows_third_parties(&self) -> bool {
        !self.third_parties.no_third_party_feeds
    }

    /// Returns true if a later command without flags would use the same hosts.
    pub(super) fn is_default(&self) -> bool {
        self.mirror == environment::get("KEDGE_FEEDS_MIRROR")
    }

    /// Returns the options of a sync of all default feeds into `store`.
    pub(super) fn options(&self, store: &LocalStore) -> Result<Options, Failure> {
        let (cache_dir, output) = (store.dir().join("raw"), store.scratch());
        Ok(Options { cache_dir, output, ..self.network()? })
    }

    /// Returns the options for reaching feeds, without any directories.
    pub(crate) fn network(&self) -> Result<Options, Failure> {
        let mut options = Options::new(PathBuf::new(), PathBuf::new(), text::now());
        options.mirror = self.mirror.as_deref().map(location).transpose()?;
        self.third_parties.apply(&mut options);
        if let Some(path) = &self.mirror_cacert {
            options.extra_roots_pem = crate::input::text(path)?;
        }
        if let Some(key) = environment::first(&["KEDGE_NVD_API_KEY", "NVD_API_KEY"]) {
            let connection = Connection { token: Some(Token::new(key)), ..Connection::default() };
            options.connections.insert("nvd".to_owned(), connection);
        }
        Ok(options)
    }
}

/// Parses a URL, or a path that may be relative.
pub(super) fn location(text: &str) -> Result<Location, Failure> {
    let absolute = match text.contains("://") {
        true => text.to_owned(),
        false => {
            let path = std::path::absolute(Path::new(text))
                .map_err(|error| Failure::file(Path::new(text), &error))?;
            if !path.is_dir() {
                return Err(Failure::not_found(format!("{} is not a directory", path.display())));
            }
            path.display().to_string()
        }
    };
    absolute.parse().map_err(|error: kedge_fetch::location::LocationError| Failure::usage(error))
}

/// Parses the name of an optional feed. It may be empty, as in an unset CI variable.
pub(crate) fn optional_feed(text: &str) -> Result<String, String> {
    let name = text.trim().to_ascii_lowercase();
    let is_known = name.is_empty() || OPTIONAL_FEEDS.contains(&name.as_str());

    is_known.then_some(name).ok_or_else(|| {
        format!("the flag and KEDGE_ENABLE_FEEDS accept {}", OPTIONAL_FEEDS.join(" and "))
    })
}
