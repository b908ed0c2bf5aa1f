//! Module conditions of advisory rows for RPM packages.
//!
//! An installed package has the label `NAME:STREAM:VERSION:CONTEXT`. A row's condition is usually
//! `NAME:STREAM`. This module defines two other forms, for advisories that lack some of the facts.

/// The condition for a fixed modular package whose stream the advisory does not name.
pub const UNKNOWN_STREAM: &str = "*";

/// Returns the condition for the builds of `NAME:STREAM` before a module version.
#[must_use]
pub fn before(module: &str, version: u64) -> String {
    format!("{module}<{version}")
}

/// Returns true if the label meets a condition that names a stream. A label without a module
/// version counts as old.
#[must_use]
pub fn label_fits(condition: &str, label: &str) -> bool {
    let (module, fixed) = condition.split_once('<').unwrap_or((condition, ""));
    let Some(rest) = label.strip_prefix(module) else { return false };

    let installed = rest.split(':').nth(1).and_then(|version| version.parse::<u64>().ok());
    let is_fixed = installed.zip(fixed.parse().ok()).is_some_and(|(own, fixed)| own >= fixed);
    (rest.is_empty() || rest.starts_with(':')) && !is_fixed
}

/// Returns true if the release part of a version belongs to a module build.
#[must_use]
pub fn is_modular(version: &str) -> bool {
    version.contains(".module_") || version.contains(".module+")
}

/// Returns true if the stream is named after the start of the version, as `20` is for `1:20.2-1`.
#[must_use]
pub fn is_in_stream(version: &str, stream: &str) -> bool {
    without_epoch(version).strip_prefix(stream).is_some_and(|rest| rest.starts_with(['.', '-']))
}

/// Returns true if a fix with an unknown stream may belong to the installed package's stream.
#[must_use]
pub fn may_share_stream(fixed: &str, installed: &str, label: Option<&str>) -> bool {
    let major = without_epoch(installed).split(['.', '-']).next().unwrap_or_default();
    match label.and_then(|label| label.split(':').nth(1)) {
        Some(stream) if is_in_stream(installed, stream) => is_in_stream(fixed, stream),
        // A rolling stream, such as `container-tools:rhel8`, moves on to new major versions.
        Some(stream) if !stream.starts_with(|c: char| c.is_ascii_digit()) => true,
        Some(_) | None => is_modular(installed) && is_in_stream(fixed, major),
    }
}

fn without_epoch(version: &str) -> &str {
    version.split_once(':').map_or(version, |(_, rest)| rest)
}
