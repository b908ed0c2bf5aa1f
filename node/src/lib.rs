//! The kedge server: turns a configuration into a running node.
//!
//! `config` and `environment` load the settings. `boot` starts the components in order and stops
//! them again, and `serve` runs the HTTP listener. Before the first start, `cluster_id` determines
//! which cluster the node belongs to, and `discovery` finds peers through a shared secret.
//! In Kubernetes, `stateful_set` removes the nodes that are scaled away, and detects an isolated node.
//! `offline` has the commands that work on a stopped node's data directory, and `demo` fills a
//! temporary node with samples. `worker` analyzes images for a cluster without joining it. `main` is
//! the command line. Tests start nodes through [`boot::Node`].

mod backup_files;
mod base_url;
pub mod boot;
mod cluster_id;
pub mod config;
mod debug;
pub mod demo;
mod discovery;
pub mod environment;
mod log_filter;
pub mod offline;
mod own_certificate;
pub mod procfs;
mod rejoining;
mod serve;
pub mod service_manager;
pub mod stateful_set;
pub mod telemetry;
pub mod tls;
pub mod worker;

/// The release and, if known, the commit of this build, such as `0.15.0+1a2b3c4d5e6f`. The minor
/// version is the highest cluster version that the binary supports.
pub const VERSION: &str = env!("KEDGE_BUILD_VERSION");
