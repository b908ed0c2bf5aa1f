//! The typed client for a node's REST API. Requests and responses use the types of `kedge-api`.
//!
//! [`Client`] fails over between the nodes of a cluster and retries if none is available. Writes
//! carry an `Idempotency-Key`, so they take effect only once. An error response becomes a
//! [`Refusal`].
//!
//! `kedgectl` and the agents use this crate. It must not print, read flags, files or the
//! environment, or depend on any other kedge crate.
//!
//! ```no_run
//! # async fn example() -> Result<(), kedge_client::Error> {
//! use kedge_client::{Client, Options};
//! let mut options = Options::new("my-agent/1.0", vec!["http://127.0.0.1:8228".parse().unwrap()]);
//! options.login = Some(("admin".to_owned(), kedge_api::anchore::users::Secret::new("password")));
//! let client = Client::new(options)?;
//! let user = client.call(kedge_api::anchore::users::GetUser {}).await?;
//! # Ok(())
//! # }
//! ```

mod client;
mod error;
mod exchange;
mod job_login;
mod limits;
mod options;
mod refusal;
mod request;

pub use client::Client;
pub use error::Error;
pub use exchange::{BufferedResponse, fresh_key};
pub use job_login::{JobLogin, JobToken};
pub use options::{Options, ProxySelector};
pub use refusal::Refusal;
pub use request::Request;
pub use reqwest::{Body, Response};
