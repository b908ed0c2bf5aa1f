//! Names a scanned directory or SBOM as a source, which selects a policy's `source_mappings`.

use super::reports::repository::root;
use super::target::Content;
use crate::commands::source::is_host;
use kedge_assess::Name;
use std::io::Read as _;
use std::path::Path;

/// The host of a directory whose repository is unknown.
const UNKNOWN_HOST: &str = "local";
/// Only this much of `.git/config` is searched for the remote.
const GIT_CONFIG_BYTES_MAX: u64 = 1 << 20;

/// Parses `HOST/REPOSITORY[@REVISION]` or the URL of a Git remote.
pub(super) fn parse(text: &str) -> Result<Name, String> {
    if let Some(name) = of_url(text) {
        return Ok(name);
    }

    let (place, revision) = text.rsplit_once('@').unwrap_or((text, ""));
    match place.split_once('/') {
        Some((host, repository)) if is_host(host) && !repository.is_empty() => {
            Ok(Name::new(host, repository, revision))
        }
        Some(_) | None => {
            Err("use HOST/REPOSITORY[@REVISION], such as github.com/acme/shop".into())
        }
    }
}

/// Returns the name from the target's Git remote. A standalone SBOM has no host.
pub(super) fn of(content: &Content) -> Name {
    if content.kind == "sbom" {
        return Name::new("", &content.name, "");
    }

    let found = match content.name.strip_prefix("git:") {
        Some(place) => {
            let (url, revision) = place.split_once('#').unwrap_or((place, ""));
            let name = of_url(url).or_else(|| of_directory(Path::new(url)));
            name.map(|name| Name { tag: revision.to_owned(), ..name })
        }
        None => content.directory.as_deref().and_then(of_directory),
    };
    found.unwrap_or_else(|| Name::new(UNKNOWN_HOST, &content.name, ""))
}

pub(super) fn is_unknown(name: &Name) -> bool {
    name.registry == UNKNOWN_HOST
}

fn of_directory(directory: &Path) -> Option<Name> {
    let directory = Path::new(".").join(directory).canonicalize().ok()?;
    let root = root(&directory)?;

    // In a worktree or a submodule, `.git` is a file that names the directory.
    let mut git = root.join(".git");
    if let Some(link) = read(&git) {
        git = root.join(link.strip_prefix("gitdir:")?.trim());
    }
    if let Some(common) = read(&git.join("commondir")) {
        git.push(common.trim());
    }
    of_url(origin(&read(&git.join("config"))?)?)
}

fn read(path: &Path) -> Option<String> {
    if !path.is_file() {
        return None;
    }

    let mut config = String::new();
    std::fs::File::open(path).ok()?.take(GIT_CONFIG_BYTES_MAX).read_to_string(&mut config).ok()?;
    Some(config)
}

/// Returns the URL of the remote `origin`.
fn origin(config: &str) -> Option<&str> {
    let lines = config.lines().map(str::trim);
    let section = lines.skip_while(|line| *line != r#"[remote "origin"]"#).skip(1);
    let mut settings = section.take_while(|line| !line.starts_with('['));

    settings.find_map(|line| {
        let (key, value) = line.split_once('=')?;
        (key.trim() == "url").then(|| value.trim().trim_matches('"'))
    })
}

/// Accepts `SCHEME://[USER@]HOST/PATH` and `USER@HOST:PATH`. The credentials and an SSH port are
/// dropped.
fn of_url(url: &str) -> Option<Name> {
    let (authority, path) = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/')?,
        None => url.split_once(':').filter(|(it, _)| it.contains('@') && !it.contains('/'))?,
    };

    let mut host = authority.rsplit_once('@').map_or(authority, |(_, host)| host);
    if url.starts_with("ssh://") {
        host = host.split_once(':').map_or(host, |(host, _)| host);
    }
    let path = path.trim_matches('/');
    let repository = path.strip_suffix(".git").unwrap_or(path);
    (!host.is_empty() && !repository.is_empty())
        .then(|| Name::new(&host.to_lowercase(), repository, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_of_remote_gives_the_same_name() {
        for url in [
            "https://github.com/acme/shop",
            "https://gitlab-ci-token:s3cret@github.com/acme/shop.git",
            "ssh://git@GitHub.com:2222/acme/shop.git/",
            "git@github.com:acme/shop.git",
        ] {
            assert_eq!(of_url(url), Some(Name::new("github.com", "acme/shop", "")), "{url}");
        }
        for url in ["/srv/git/shop.git", "file:///srv/git/shop.git", r"C:\git\shop"] {
            assert_eq!(of_url(url), None, "{url}");
        }
    }

    #[test]
    fn only_the_remote_origin_names_a_repository() {
        let fork = "[remote \"fork\"]\n\turl = https://a.example/fork\n";
        let config = format!("{fork}[remote \"origin\"]\n\turl = https://a.example/shop\n");

        assert_eq!(origin(&config), Some("https://a.example/shop"));
        assert_eq!(origin(&format!("[remote \"origin\"]\n{fork}")), None);
    }
}
