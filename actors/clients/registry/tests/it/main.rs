//! Tests the client against compliant and misbehaving registries.

#![allow(clippy::unwrap_used, reason = "a test that cannot be set up fails")]

mod auth;
mod blob;
mod credential_scope;
mod discovery;
mod egress;
mod fake;
mod login;
mod manifest;
mod mirror;
mod proxy;
mod redirect;
mod tls;
