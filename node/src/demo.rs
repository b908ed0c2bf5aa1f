//! The demo mode: a temporary node with the sample data in `node/demo`. It needs no network.

mod history;
mod samples;

use crate::boot::{ADMIN, Node};
use crate::config::{self, Config, Flags};
use crate::environment::{self, Environment};
use anyhow::{Context as _, Result, bail};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use http_body_util::BodyExt as _;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Request, StatusCode};
use kedge_model::day::Day;
use kedge_model::tokens::AccountName;
use kedge_rest::{Interface, Response};
use samples::Estate;
use serde_json::{Value, json};
use std::path::Path;
use std::time::Duration;

/// Shown wherever the node reports its status.
pub const NOTICE: &str = "demo mode: the images and workloads are samples, the node knows only a \
     few advisories, and all data is deleted when it stops";

/// A workload counts as running for 30 minutes after a report.
const REPORT_INTERVAL: Duration = Duration::from_mins(10);
const SYNC_RETRY: Duration = Duration::from_millis(100);
const COUNT_TIMEOUT: Duration = Duration::from_mins(2);
const JSON: &str = "application/json";
const BOUNDARY: &str = "kedge-sample";

/// Writes the sample feeds to an empty directory, and returns the settings of a node in it. The
/// settings of a real node never apply, so that the demo cannot change that node's data.
pub fn prepare(directory: &Path, listen: Option<String>, given: &Environment) -> Result<Config> {
    let mirror = directory.join("feeds");
    for (path, content) in samples::feed_files()? {
        let path = mirror.join(path);
        std::fs::create_dir_all(path.parent().unwrap_or(&mirror))?;
        std::fs::write(&path, content).with_context(|| path.display().to_string())?;
    }
    let log = given.get(environment::LOG).map_or("error", String::as_str);
    let variables = Environment::from([
        (environment::FEEDS_MIRROR.to_owned(), mirror.display().to_string()),
        (environment::LOG.to_owned(), log.to_owned()),
    ]);
    let (data_dir, peer_listen) = (Some(directory.join("data")), Some(String::new()));
    let flags = Flags { data_dir, listen, peer_listen, ..Flags::default() };
    Ok(Config { is_demo: true, ..config::load(&flags, &variables)? })
}

/// Adds the samples through the REST API of the demo node.
pub struct Loader {
    interface: Interface,
    authorization: String,
    estate: Estate,
}

impl Loader {
    pub async fn load(node: &Node, password: &str) -> Result<Self> {
        let loader = Self {
            interface: node.interface.clone(),
            authorization: format!(
                "Basic {}",
                BASE64_STANDARD.encode(format!("{ADMIN}:{password}"))
            ),
            estate: Estate::load()?,
        };

        // The samples have their own ratings. An enabled feed without data would be a gap.
        let disabled = json!({"enabled": false});
        loader.send_json(Method::PUT, "/kedge/v1/feeds/drivers/nvd", &disabled).await?;
        loader.sync_feeds().await?;

        loader.send_json(Method::PUT, "/kedge/v1/team-rules", &loader.estate.team_rules()).await?;
        let builds = json!({"supersede": true});
        loader.send_json(Method::PUT, "/kedge/v1/build-settings", &builds).await?;

        let content_type = format!("multipart/form-data; boundary={BOUNDARY}");
        for parts in loader.estate.imports() {
            let part = |(name, json): (&str, Value)| {
                let header = format!("Content-Disposition: form-data; name=\"{name}\"");
                format!("--{BOUNDARY}\r\n{header}\r\n\r\n{json}\r\n")
            };
            let body = format!("{}--{BOUNDARY}--\r\n", parts.map(part).concat());
            loader.send(Method::POST, "/kedge/v1/imports/images", &content_type, body).await?;
        }
        loader.add_release().await?;
        loader.report_workloads().await?;

        history::record(node, &loader.count_today(node).await?).await?;
        Ok(loader)
    }

    async fn add_release(&self) -> Result<()> {
        let application = json!({"name": "shop", "description": "The web shop and its payments"});
        self.send_json(Method::POST, "/v2/applications", &application).await?;
        self.send_json(
            Method::POST,
            "/v2/applications/shop/versions",
            &json!({"version_name": "2.3"}),
        )
        .await?;

        self.send_json(
            Method::POST,
            "/kedge/v1/applications/shop/versions/2.3/artifacts",
            &self.estate.release(),
        )
        .await
    }

    /// Waits until the earlier builds are superseded and the node has recorded today's counts.
    async fn count_today(&self, node: &Node) -> Result<Day> {
        let account = AccountName(ADMIN.to_owned());
        let mut retry = tokio::time::interval(SYNC_RETRY);
        let counted = async {
            loop {
                node.system().tasks().run_now("supersede_builds");
                node.system().tasks().run_now("record_days");
                retry.tick().await;

                let days = node.handle().read(|view| kedge_state::day::list(view, &account))?;
                let is_complete = |day: &Day| day.images == self.estate.current_count();
                if let Some(day) = days.into_iter().find(is_complete) {
                    return Ok(day);
                }
            }
        };
        tokio::time::timeout(COUNT_TIMEOUT, counted)
            .await
            .context("the samples were not counted")?
    }

    /// Reports the workloads periodically. Never returns.
    pub async fn keep_workloads_running(self) {
        let start = tokio::time::Instant::now() + REPORT_INTERVAL;
        let mut interval = tokio::time::interval_at(start, REPORT_INTERVAL);
        loop {
            interval.tick().await;
            if let Err(error) = self.report_workloads().await {
                tracing::error!("failed to report the sample workloads: {error:#}");
            }
        }
    }

    async fn report_workloads(&self) -> Result<()> {
        for report in self.estate.inventories(jiff::Timestamp::now()) {
            self.send_json(Method::POST, "/v2/kubernetes-inventory", &report).await?;
        }
        Ok(())
    }

    async fn send_json(&self, method: Method, path: &str, body: &Value) -> Result<()> {
        self.send(method, path, JSON, body.to_string()).await
    }

    async fn send(&self, method: Method, path: &str, kind: &str, body: String) -> Result<()> {
        check(path, self.request(method, path, kind, body).await?).await
    }

    /// The node also starts a sync by itself, and rejects a second one while that runs.
    async fn sync_feeds(&self) -> Result<()> {
        let path = "/kedge/v1/feeds/sync";
        let mut retry = tokio::time::interval(SYNC_RETRY);
        loop {
            retry.tick().await;
            let response = self.request(Method::POST, path, JSON, String::new()).await?;
            if response.status() != StatusCode::CONFLICT {
                return check(path, response).await;
            }
        }
    }

    async fn request(
        &self,
        method: Method,
        path: &str,
        kind: &str,
        body: String,
    ) -> Result<Response> {
        let request = Request::builder().method(method).uri(path);
        let request = request.header(AUTHORIZATION, &self.authorization).header(CONTENT_TYPE, kind);
        Ok(self.interface.answer(request.body(body)?).await)
    }
}

async fn check(path: &str, response: Response) -> Result<()> {
    let status = response.status();
    if !status.is_success() {
        let body = response.into_body().collect().await?.to_bytes();
        bail!("{path} returned {status}: {}", String::from_utf8_lossy(&body));
    }
    Ok(())
}
