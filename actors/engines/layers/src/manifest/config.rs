//! Parses an image configuration (OCI image-spec, `config.md`), including Docker's variant.

use super::lenient::{self, Field, Shape, needed, optional};
use super::{ANY_COUNT, ManifestError, check_object, malformed, platform_of};
use crate::limits::{CONFIG_DOCUMENT_BYTES_MAX, HISTORY_MAX, LAYERS_MAX};
use kedge_artifact::digest::Digest;
use kedge_artifact::image::Platform;
use kedge_artifact::time::Timestamp;
use oci_spec::image as oci;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The document's name in error messages.
const DOCUMENT: &str = "image configuration";

/// One build step of an image.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryEntry {
    pub created: Option<Timestamp>,
    /// The command, as the builder wrote it.
    pub created_by: String,
    pub author: String,
    /// For example `buildkit.dockerfile.v0`.
    pub comment: String,
    /// True if the step created no layer.
    pub empty_layer: bool,
}

/// The parts of an image configuration that are needed for matching, policies and display.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageConfig {
    pub architecture: String,
    pub os: String,
    /// For example `10.0.20348.2700`; empty when absent.
    #[serde(default)]
    pub os_version: String,
    /// CPU variant; empty when absent.
    pub variant: String,
    pub created: Option<Timestamp>,
    /// Author; empty when absent.
    pub author: String,
    /// Diff IDs of the layers, lowest first.
    pub diff_ids: Vec<Digest>,
    /// Build steps, oldest first.
    pub history: Vec<HistoryEntry>,
    /// The user that runs the process; empty means root.
    pub user: String,
    /// `KEY=value`.
    pub env: Vec<String>,
    pub entrypoint: Vec<String>,
    pub cmd: Vec<String>,
    pub working_dir: String,
    /// For example `80/tcp`.
    pub exposed_ports: Vec<String>,
    pub volumes: Vec<String>,
    pub labels: BTreeMap<String, String>,
    /// Whether a health check is set.
    pub healthcheck: bool,
    /// Stop signal; empty when absent.
    pub stop_signal: String,
}

impl ImageConfig {
    #[must_use]
    pub fn platform(&self) -> Platform {
        Platform {
            os: self.os.clone(),
            architecture: self.architecture.clone(),
            variant: self.variant.clone(),
        }
    }
}

/// The retained fields of a configuration. `Healthcheck` is a Docker extension that `oci-spec`
/// lacks.
static CONFIGURATION: Shape = Shape::Object(&[
    needed("architecture", Shape::Text),
    needed("os", Shape::Text),
    optional("os.version", Shape::Embedded),
    optional("variant", Shape::Text),
    optional("created", Shape::Text),
    optional("author", Shape::Text),
    needed("rootfs", Shape::Object(&ROOTFS)),
    optional("history", Shape::List(&Shape::Object(&HISTORY), HISTORY_MAX)),
    needed("config", Shape::Object(&PROCESS)),
]);

static ROOTFS: [Field; 2] = [
    needed("type", Shape::Fixed("layers")),
    needed("diff_ids", Shape::List(&Shape::Text, LAYERS_MAX)),
];

static HISTORY: [Field; 5] = [
    optional("created", Shape::Text),
    optional("created_by", Shape::Text),
    optional("author", Shape::Text),
    optional("comment", Shape::Text),
    optional("empty_layer", Shape::Flag),
];

static PROCESS: [Field; 10] = [
    optional("User", Shape::Text),
    optional("Env", Shape::List(&Shape::Text, ANY_COUNT)),
    optional("Entrypoint", Shape::List(&Shape::Text, ANY_COUNT)),
    optional("Cmd", Shape::List(&Shape::Text, ANY_COUNT)),
    optional("WorkingDir", Shape::Text),
    optional("ExposedPorts", Shape::Names),
    optional("Volumes", Shape::Names),
    optional("Labels", Shape::Texts),
    optional("Healthcheck", Shape::Object(&HEALTHCHECK)),
    optional("StopSignal", Shape::Text),
];

static HEALTHCHECK: [Field; 1] = [optional("Test", Shape::List(&Shape::Text, ANY_COUNT))];

/// Parses an image configuration. Invalid timestamps are ignored, because nothing depends on them.
pub fn parse_config(bytes: &[u8]) -> Result<ImageConfig, ManifestError> {
    let limit = |what, limit, max| Err(ManifestError::Limit { what, limit, max });
    if bytes.len() > CONFIG_DOCUMENT_BYTES_MAX {
        let max = CONFIG_DOCUMENT_BYTES_MAX;
        return limit("image configuration", "bytes", max);
    }
    check_object(bytes, DOCUMENT)?;
    let raw = lenient::read(bytes, &CONFIGURATION).map_err(malformed(DOCUMENT))?;
    let platform = platform_of(&raw);
    let health = raw["config"]["Healthcheck"]["Test"][0].as_str();
    let healthcheck = health.is_some_and(|test| test != "NONE");
    let read: oci::ImageConfiguration = serde_json::from_value(raw).map_err(malformed(DOCUMENT))?;
    let diff_ids = read.rootfs().diff_ids();
    let history = read.history().as_deref().unwrap_or_default();
    if diff_ids.len() > LAYERS_MAX {
        return limit("image configuration", "diff IDs", LAYERS_MAX);
    }
    if history.len() > HISTORY_MAX {
        return limit("image configuration", "history entries", HISTORY_MAX);
    }
    let digest = |text: &String| {
        text.parse().map_err(|source| ManifestError::Digest { document: DOCUMENT, source })
    };
    let absent = oci::Config::default();
    let process = read.config().as_ref().unwrap_or(&absent);
    Ok(ImageConfig {
        architecture: platform.architecture,
        os: platform.os,
        os_version: text(read.os_version()),
        variant: platform.variant,
        created: time(read.created()),
        author: text(read.author()),
        diff_ids: diff_ids.iter().map(digest).collect::<Result<_, _>>()?,
        history: history.iter().map(history_entry).collect(),
        healthcheck,
        user: text(process.user()),
        env: process.env().clone().unwrap_or_default(),
        entrypoint: process.entrypoint().clone().unwrap_or_default(),
        cmd: process.cmd().clone().unwrap_or_default(),
        working_dir: text(process.working_dir()),
        exposed_ports: sorted(process.exposed_ports()),
        volumes: sorted(process.volumes()),
        labels: process.labels().clone().unwrap_or_default().into_iter().collect(),
        stop_signal: text(process.stop_signal()),
    })
}

fn text(read: &Option<String>) -> String {
    read.clone().unwrap_or_default()
}

fn time(read: &Option<String>) -> Option<Timestamp> {
    read.as_ref().and_then(|text| text.parse().ok())
}

/// Sorts map keys, because `oci-spec` returns them in random order.
fn sorted(read: &Option<Vec<String>>) -> Vec<String> {
    let mut names = read.clone().unwrap_or_default();
    names.sort();
    names
}

fn history_entry(read: &oci::History) -> HistoryEntry {
    HistoryEntry {
        created: time(read.created()),
        created_by: text(read.created_by()),
        author: text(read.author()),
        comment: text(read.comment()),
        empty_layer: read.empty_layer().unwrap_or_default(),
    }
}
