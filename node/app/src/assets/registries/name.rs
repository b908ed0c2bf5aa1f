//! Registry names: `host[:port][/path][/*]`.

use crate::error::AppError;
use crate::limits::REGISTRY_SEGMENTS_MAX;
use kedge_artifact::text::truncate_chars;
use kedge_model::limits::REGISTRY_BYTES_MAX;

/// Validates a registry name and returns its canonical form, with a lowercase host and `docker.io`
/// for Docker Hub's legacy hosts. Errors use the API contract's message where it defines one.
pub(super) fn check_registry_name(text: &str) -> Result<String, AppError> {
    let conflict = |message: &str| Err(AppError::refused(409, "registry_name", message));
    if text.ends_with('/') {
        return conflict("input registry name cannot end with trailing '/' characters");
    }
    if text.contains("://") {
        return conflict(
            "input registry name must start with a hostname/ip, without URI schema (http://, https://)",
        );
    }
    if text.len() > REGISTRY_BYTES_MAX {
        return Err(AppError::invalid(format!(
            "input registry name exceeds the limit of {REGISTRY_BYTES_MAX} bytes"
        )));
    }
    let mut segments = text.split('/');
    let host = canonical_host(segments.next().unwrap_or_default());
    if !is_valid_host(&host) {
        return Err(AppError::invalid(format!(
            "input registry name must start with a host and an optional port, not '{}'",
            truncate_chars(&host, 60)
        )));
    }
    let path: Vec<&str> = segments.collect();
    if path.len() > REGISTRY_SEGMENTS_MAX {
        return Err(AppError::invalid(format!(
            "input registry name exceeds the limit of {REGISTRY_SEGMENTS_MAX} segments"
        )));
    }
    for (index, segment) in path.iter().enumerate() {
        let last = index + 1 == path.len();
        if segment.contains('*') && !(*segment == "*" && last) {
            return Err(AppError::invalid(
                "a wildcard '*' is allowed only alone after the last '/' of a registry name",
            ));
        }
        if *segment != "*" && !is_valid_segment(segment) {
            return Err(AppError::invalid(format!(
                "'{}' in the registry name is not a valid repository path component",
                truncate_chars(segment, 60)
            )));
        }
    }
    Ok(std::iter::once(host.as_str()).chain(path).collect::<Vec<_>>().join("/"))
}

fn canonical_host(host: &str) -> String {
    let host = host.to_ascii_lowercase();
    match host.as_str() {
        "index.docker.io" | "registry-1.docker.io" => "docker.io".to_owned(),
        _ => host,
    }
}

fn is_port(text: &str) -> bool {
    !text.starts_with('+') && text.parse::<u16>().is_ok_and(|port| port > 0)
}

pub(super) fn is_valid_host(host: &str) -> bool {
    if let Some(rest) = host.strip_prefix('[') {
        let Some((address, port)) = rest.split_once(']') else { return false };
        return address.parse::<std::net::Ipv6Addr>().is_ok()
            && (port.is_empty() || port.strip_prefix(':').is_some_and(is_port));
    }
    let (name, port) = host.split_once(':').unwrap_or((host, "1"));
    let label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_')
    };
    is_port(port) && name.split('.').all(label)
}

fn is_valid_segment(segment: &str) -> bool {
    let edge = |b: Option<u8>| b.is_some_and(|b| b.is_ascii_lowercase() || b.is_ascii_digit());
    edge(segment.bytes().next())
        && edge(segment.bytes().last())
        && segment
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b"._-".contains(&b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_names_are_canonicalized() {
        for (text, expected) in [
            ("docker.io", "docker.io"),
            ("Index.Docker.IO/library", "docker.io/library"),
            ("registry.example.com:5000", "registry.example.com:5000"),
            ("127.0.0.1:5000/team/*", "127.0.0.1:5000/team/*"),
            ("localhost/*", "localhost/*"),
            ("core.harbor.domain/library/alpine", "core.harbor.domain/library/alpine"),
            ("[::1]:5000/a", "[::1]:5000/a"),
        ] {
            assert_eq!(check_registry_name(text).unwrap(), expected);
        }
    }

    #[test]
    fn invalid_names_are_rejected_with_a_reason() {
        for (text, status, part) in [
            ("q.io/", 409, "cannot end with trailing '/'"),
            ("https://q.io", 409, "without URI schema"),
            ("http://q.io/", 409, "trailing"),
            ("", 400, "host"),
            ("q.io/ente*", 400, "wildcard"),
            ("q.io/*/a", 400, "wildcard"),
            ("*", 400, "host"),
            ("q.io//a", 400, "not a valid repository path"),
            ("q.io/../a", 400, "not a valid repository path"),
            ("q.io:0", 400, "host"),
            ("q.io:99999", 400, "host"),
            ("user@q.io", 400, "host"),
            ("q.io/A", 400, "not a valid repository path"),
            ("q.io/a\0b", 400, "not a valid repository path"),
            ("[::1", 400, "host"),
        ] {
            let error = check_registry_name(text).unwrap_err();
            assert_eq!(error.status(), status, "{text}: {error}");
            assert!(error.to_string().contains(part), "{text}: {error}");
        }
        let long = format!("q.io/{}", "a".repeat(REGISTRY_BYTES_MAX));
        assert!(check_registry_name(&long).unwrap_err().to_string().contains("limit of 512 bytes"));
        let deep = format!("q.io{}", "/a".repeat(REGISTRY_SEGMENTS_MAX + 1));
        assert!(check_registry_name(&deep).unwrap_err().to_string().contains(" segments"));
    }
}
