//! The node's proxy settings, which override the proxy variables of its environment.

use crate::options::Options;
use kedge_egress::{Proxy, ProxyConfig};
use std::io::Read;
use zeroize::Zeroizing;

pub use kedge_egress::{PROXY_VARIABLES, ProxyVariables};

/// The value of `work.proxy` that disables the proxy variables.
const NONE: &str = "none";
/// Largest credentials file. Proxies limit a header line to a few KiB.
const CREDENTIALS_BYTES_MAX: usize = 8 << 10;

impl Options {
    /// Applies the proxy settings to the process. Call it before the first outbound request.
    ///
    /// # Errors
    /// A setting is invalid, or the credentials file cannot be read.
    pub fn install_proxy(&self) -> Result<(), String> {
        let config = self.proxy_config().map_err(|(key, what)| format!("work.{key}: {what}"))?;
        for (scheme, proxy) in config.proxies() {
            match proxy {
                Ok(proxy) => tracing::info!(scheme, proxy = proxy.as_str(), "using a proxy"),
                Err(error) => tracing::warn!(scheme, error, "invalid proxy, requests will fail"),
            }
        }
        config.install();
        Ok(())
    }

    /// Returns the configuration, or the invalid key and the reason.
    pub(crate) fn proxy_config(&self) -> Result<ProxyConfig, (String, String)> {
        let mut config = ProxyConfig::from_variables(&self.proxy_variables);
        if !self.no_proxy.is_empty() {
            config = config.with_no_proxy(self.no_proxy.iter().flat_map(|it| it.split(',')));
        }
        let file = &self.proxy_credentials_file;
        let bad_file = |what: String| ("proxy_credentials_file".to_owned(), what);
        let bad_url = |what: &str| ("proxy".to_owned(), what.to_owned());
        match self.proxy.as_str() {
            "" | NONE if !file.is_empty() => Err(bad_file("requires a URL in work.proxy".into())),
            "" => Ok(config),
            NONE => Ok(config.with_proxy(None)),
            url => {
                let mut proxy = Proxy::parse_with_login(url).map_err(bad_url)?;
                // Reject credentials in the URL, because the output of `kedge config` and support
                // bundles contain the settings.
                if proxy.login().is_some() {
                    return Err(bad_url("move the credentials to work.proxy_credentials_file"));
                }
                if !file.is_empty() {
                    proxy = with_credentials(proxy, file)
                        .map_err(|what| bad_file(format!("{file}: {what}")))?;
                }
                Ok(config.with_proxy(Some(proxy)))
            }
        }
    }
}

fn with_credentials(proxy: Proxy, path: &str) -> Result<Proxy, String> {
    let mut text = Zeroizing::new(String::new());
    let limit = CREDENTIALS_BYTES_MAX as u64 + 1;
    let read =
        std::fs::File::open(path).and_then(|file| file.take(limit).read_to_string(&mut text));
    if read.map_err(|error| error.to_string())? > CREDENTIALS_BYTES_MAX {
        return Err(format!("the file exceeds the limit of {CREDENTIALS_BYTES_MAX} bytes"));
    }
    let line = Some(text.trim_end_matches(['\r', '\n'])).filter(|line| !line.contains('\n'));
    let login = line.and_then(|line| line.split_once(':'));
    let (username, password) = login.ok_or("expected one line with USER:PASSWORD")?;
    Ok(proxy.with_login(username, password))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn options(proxy: &str) -> Options {
        let proxy_variables = ProxyVariables::read(|name| match name {
            "HTTPS_PROXY" => Some("variable:1".to_owned()),
            "NO_PROXY" => Some("a.example".to_owned()),
            _ => None,
        });
        Options { proxy: proxy.to_owned(), proxy_variables, ..Options::default() }
    }

    fn proxy_for(options: &Options, url: &str) -> Option<Proxy> {
        options.proxy_config().unwrap().proxy_for(&url.parse().unwrap()).unwrap().cloned()
    }

    #[test]
    fn settings_override_the_variables() {
        let routes = |options: &Options| {
            ["https://a.example", "https://b.example", "http://c.example"]
                .map(|url| proxy_for(options, url).map(|proxy| proxy.host()).unwrap_or_default())
        };
        assert_eq!(routes(&options("")), ["", "variable:1", ""]);
        assert_eq!(routes(&options("none")), ["", "", ""]);
        assert_eq!(routes(&options("setting:2")), ["", "setting:2", "setting:2"]);
        let listed = Options { no_proxy: vec!["b.example".to_owned()], ..options("") };
        assert_eq!(routes(&listed), ["variable:1", "", ""]);
    }

    #[test]
    fn credentials_come_from_a_file_and_are_not_shown() {
        let (key, what) = options("http://bob:canary@setting:2").check().unwrap_err();
        assert!(key == "proxy" && !what.contains("canary"), "{key}: {what}");

        let file = tempfile::NamedTempFile::new().unwrap();
        let proxy_credentials_file = file.path().display().to_string();
        let options = Options { proxy_credentials_file, ..options("setting:2") };
        std::fs::write(&file, "bob:can:ary\n").unwrap();
        let proxy = proxy_for(&options, "https://b.example").unwrap();
        assert_eq!(proxy.login(), Some(("bob", "can:ary")));
        for text in ["canary".to_owned(), "bob:canary\nx".to_owned(), "bob:canary".repeat(1000)] {
            std::fs::write(&file, text).unwrap();
            let (key, what) = options.check().unwrap_err();
            assert!(key == "proxy_credentials_file" && !what.contains("canary"), "{key}: {what}");
        }
        assert!(Options { proxy: String::new(), ..options }.check().is_err());
    }
}
