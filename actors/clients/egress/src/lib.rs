//! The HTTP client for all outbound connections to external services.
//!
//! A [`Client`] is configured with the addresses that it may connect to (the *egress rules*,
//! [`Rules`]), the certificates that it trusts ([`Trust`]) and a proxy ([`ProxyConfig`]). It does
//! not follow redirects, retry or read the environment. The caller decides where a redirect may
//! lead, which hosts receive credentials, and how much data is read.
//!
//! [`signature`] signs requests with AWS Signature Version 4.
//!
//! This crate must not know application protocols: registries, feeds and webhooks have their own
//! crates and actors.

mod address;
mod client;
mod fault;
mod identity;
mod proxy;
mod proxy_config;
pub mod signature;
mod tls;

pub use address::{BlockedAddress, Network, NetworkError, Rules, bindable};
pub use client::{Client, HEADERS_MAX, Options, Reach, SetupError};
pub use fault::{Fault, FaultKind, label};
pub use identity::ClientIdentity;
pub use proxy::Proxy;
pub use proxy_config::{PROXY_VARIABLES, ProxyConfig, ProxyVariables};
pub use tls::{
    Trust, certificates, tls_config, tls_provider, trust_everywhere, trusted_everywhere,
};
