//! Records a node's cluster ID outside its data directory.
//!
//! A member whose disk is not mounted finds an empty directory, just like a new node. If it created
//! a cluster there, it would accept writes that disappear when the disk returns. The cluster ID is
//! therefore also stored in the settings (`cluster.id`) or, if there is no writable configuration
//! file, in a *marker file* next to the data directory. A node that knows its cluster ID never
//! creates a cluster in an empty directory: it rejoins if it has a join token, and otherwise waits
//! for its disk. It uses the shared secret (`discovery`) only if its peers have become a new cluster.

use crate::boot;
use crate::config::Config;
use crate::discovery;
use anyhow::{Context, Result, bail};
use kedge_cluster::identity::IdentityError;
use kedge_cluster::{ClusterId, Identity};
use kedge_rest::Starting;
use serde::{Deserialize, Serialize};
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use toml_edit::{DocumentMut, Item, Table, Value};

/// Polling interval for the data directory while the disk is missing.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of polls between log messages.
const POLLS_PER_LOG: u32 = 600;
/// Number of polls between attempts to join with the token. Peers may not have a leader yet.
const POLLS_PER_JOIN: u32 = 30;
/// Suffix of the marker file.
const SUFFIX: &str = ".cluster";

/// The cluster that a node is expected to belong to.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ExpectedCluster {
    cluster: ClusterId,
    /// The setting or file that specifies the cluster, for error messages.
    by: String,
}

/// Content of the marker file.
#[derive(Debug, Serialize, Deserialize)]
struct MarkerFile {
    cluster: String,
}

/// Returns the path of the marker file.
fn beside(data_dir: &Path) -> Result<PathBuf> {
    let path = std::path::absolute(data_dir)?;
    let Some(name) = path.file_name() else { bail!("{} has no directory name", path.display()) };
    let mut name = name.to_owned();
    name.push(SUFFIX);
    Ok(path.with_file_name(name))
}

fn named(config: &Config) -> Result<Option<ExpectedCluster>> {
    if !config.cluster.id.is_empty() {
        let cluster = config.cluster.id.parse()?;
        return Ok(Some(ExpectedCluster { cluster, by: config.source.of_cluster_id() }));
    }
    let path = beside(&config.data_dir)?;
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).context(path.display().to_string()),
    };
    let cluster =
        toml::from_str::<MarkerFile>(&text).ok().and_then(|kept| kept.cluster.parse().ok());
    let by = path.display().to_string();
    match cluster {
        Some(cluster) => Ok(Some(ExpectedCluster { cluster, by })),
        None => bail!(
            "{by} is damaged: it must contain this node's cluster ID; delete it and pass --cluster-id \
     (see cluster_id in `kedgectl cluster status --output json`)"
        ),
    }
}

/// Returns the cluster ID from the settings or the marker file.
pub(crate) fn cluster(config: &Config) -> Option<ClusterId> {
    // Any error was already reported before startup.
    named(config).ok().flatten().map(|named| named.cluster)
}

/// Waits until the data directory belongs to this node or may be used for a new cluster. Returns
/// the cluster ID if it was just recorded.
///
/// # Errors
///
/// Fails if the directory belongs to a different cluster than the configured one, or if a cluster
/// is configured and the directory contains only unrelated files.
pub(crate) async fn wait_for_data_dir(
    config: &Config,
    token: Option<String>,
    starting: &Starting,
) -> Result<Option<ClusterId>> {
    let mut looks = tokio::time::interval(POLL_INTERVAL);
    for count in 0_u32.. {
        looks.tick().await;
        let named = named(config);
        let data_dir = config.data_dir.clone();
        let found = kedge_task::spawn_blocking(move || kedge_cluster::identity_of(&data_dir));
        let named = match (found.await?, named) {
            // Startup would treat this as a new directory.
            (Err(IdentityError::NoNode { folder, name }), named) => {
                let Some(ExpectedCluster { cluster, by }) = named? else { return Ok(None) };
                bail!(
                    "data directory {} contains {name} but no node data, and {by} specifies cluster {cluster}; mount this \
     node's disk; if the disk is lost, empty the directory so that the node can rejoin; to create a new \
     cluster here, remove the cluster ID from {by}",
                    folder.display()
                );
            }
            // Startup reports any problem with the directory.
            (Err(_), _) | (Ok(Some(_)), Ok(None)) => return Ok(None),
            (Ok(Some(identity)), Ok(Some(named))) => return check(config, identity, &named),
            (Ok(Some(_)), Err(error)) => {
                tracing::warn!(error = format!("{error:#}"), "failed to read the cluster ID");
                return Ok(None);
            }
            (Ok(None), named) => named?,
        };
        if named.is_none()
            && token.is_none()
            && let Some(secret) = discovery::secret(config)?
        {
            return discovery::find_cluster(config, &secret, starting).await;
        }
        let named = match named {
            Some(named) => named,
            // Seeds are members of the cluster that this node is in or should join. A token
            // identifies the cluster even if no seed responds yet, for example when all machines
            // start together.
            None => match (at_seeds(config).await, &token) {
                (Some(named), _) => named,
                (None, Some(token)) if !config.cluster.seeds.is_empty() => ExpectedCluster {
                    cluster: kedge_cluster::cluster_of(token)?,
                    by: "the join token".to_owned(),
                },
                (None, _) => return Ok(None),
            },
        };
        if let Some(cluster) = join_successor(config, named.cluster).await {
            return Ok(Some(cluster));
        }
        // The cluster recognizes the node by its key, so a retry does not need a second token.
        if !config.cluster.seeds.is_empty()
            && count.is_multiple_of(POLLS_PER_JOIN)
            && let Some(token) = token.clone()
        {
            let token = boot::Token { text: token, is_new: false };
            match boot::admit(config, config.cluster.seeds.clone(), token).await {
                Ok(joined) => {
                    tracing::info!(cluster = %joined.cluster, node = joined.node.0, "rejoined the cluster");
                    return Ok(Some(joined.cluster));
                }
                Err(error) => {
                    tracing::error!(error = format!("{error:#}"), "failed to rejoin the cluster")
                }
            }
        }
        starting.say(format!("waiting for its disk: {} is empty", config.data_dir.display()));
        if count.is_multiple_of(POLLS_PER_LOG) {
            tracing::error!(
                data_dir = %config.data_dir.display(),
                cluster = %named.cluster,
                named_by = named.by,
                hint = "mount the disk; if it is lost, create a token (kedgectl cluster replace) and run \
            kedge join; to create a new cluster here, remove the setting or file shown in named_by",
                "data directory is empty, but this node belongs to a cluster: waiting for its \
                 disk"
            );
        }
    }
    Ok(None)
}

/// Returns each seed that responds, with its cluster.
async fn clusters_of_seeds(config: &Config) -> Vec<(&String, ClusterId)> {
    let own = [&config.cluster.advertise, &config.cluster.listen];
    let seeds = config.cluster.seeds.iter().filter(|seed| !own.contains(seed));

    let requests = seeds
        .map(|seed| async move { Some((seed, kedge_cluster::identity_at(seed).await?.cluster)) });
    futures::future::join_all(requests).await.into_iter().flatten().collect()
}

/// Returns the cluster of the first seed that responds.
async fn at_seeds(config: &Config) -> Option<ExpectedCluster> {
    let (seed, cluster) = *clusters_of_seeds(config).await.first()?;
    Some(ExpectedCluster { cluster, by: format!("cluster.seeds: {seed} is a member") })
}

/// Joins the cluster that has replaced `old` at the seeds after a restore or recovery, if it has the same
/// secret. The data directory is empty, so nothing can be lost.
async fn join_successor(config: &Config, old: ClusterId) -> Option<ClusterId> {
    // The node cannot update a flag or variable.
    if config.source.cluster_id.is_some() {
        return None;
    }
    let secret = discovery::secret(config).ok()??;

    let seeds = clusters_of_seeds(config).await;
    if seeds.iter().any(|(_, cluster)| *cluster == old) {
        return None;
    }

    let (seed, _) = seeds.first()?;
    let joined = discovery::join(config, &secret, &boot::advertised(config).ok()?, seed).await;
    joined.inspect_err(|error| tracing::debug!(seed, %error, "failed to join the new cluster")).ok()
}

fn check(config: &Config, found: Identity, named: &ExpectedCluster) -> Result<Option<ClusterId>> {
    if found.cluster == named.cluster {
        return Ok(None);
    }
    let (data_dir, by) = (config.data_dir.display(), &named.by);
    if !kedge_cluster::replaces_cluster(&config.data_dir, named.cluster)? {
        bail!(
            "data directory {data_dir} belongs to cluster {}, but {by} specifies cluster {}; mount the correct disk, \
     or change the cluster ID in {by}",
            found.cluster,
            named.cluster
        );
    }
    tracing::info!(old = %named.cluster, new = %found.cluster, "restored or recovered as a new cluster");
    match remember(config, found.cluster) {
        Ok(path) => tracing::info!(path = %path.display(), "recorded the cluster ID"),
        Err(error) => {
            let error = format!("{error:#}");
            tracing::warn!(
                error,
                named_by = by,
                "failed to record the new cluster ID; update it manually"
            );
        }
    }
    Ok(Some(found.cluster))
}

/// Writes the cluster ID to the configuration file, or to the marker file if there is no writable
/// configuration file. Returns the path that was written.
///
/// # Errors
///
/// Fails if neither file can be written, or if a flag or variable specifies a different cluster.
pub(crate) fn remember(config: &Config, cluster: ClusterId) -> Result<PathBuf> {
    if let Some(given) = &config.source.cluster_id
        && config.cluster.id != cluster.to_string()
    {
        bail!("{given} specifies a different cluster");
    }
    let beside = beside(&config.data_dir)?;
    if let Some(file) = &config.source.file {
        match edit(file, cluster) {
            Ok(()) => {
                // Keep the ID in one place only.
                let _ = fs::remove_file(beside);
                return Ok(file.clone());
            }
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(file = %file.display(), error, "failed to write cluster.id to the configuration file");
            }
        }
    }
    write_marker(&beside, cluster).with_context(|| beside.display().to_string())?;
    Ok(beside)
}

fn write_marker(path: &Path, cluster: ClusterId) -> Result<()> {
    let text = format!(
        "# The node whose data directory has this name belongs to this cluster. If the directory is empty, the\n\
     # node waits for its disk. Delete this file to create a new cluster in an empty directory.\n\
     cluster = \"{cluster}\"\n"
    );
    replace(path, &text, 0o644, None)
}

/// Sets `cluster.id` in a configuration file, preserving all other content, including comments.
fn edit(file: &Path, cluster: ClusterId) -> Result<()> {
    // Write through a symlink instead of replacing it.
    let file = fs::canonicalize(file)?;
    let mut document: DocumentMut = fs::read_to_string(&file)?.parse()?;
    let table = document.entry("cluster").or_insert_with(|| Item::Table(Table::new()));
    let table = table.as_table_like_mut().context("'cluster' is not a table")?;
    let mut id = Value::from(cluster.to_string());
    match table.get_mut("id").and_then(Item::as_value_mut) {
        Some(known) if known.as_str() == id.as_str() => return Ok(()),
        Some(known) => {
            *id.decor_mut() = known.decor().clone();
            *known = id;
        }
        None => drop(table.insert("id", Item::Value(id))),
    }
    let metadata = fs::metadata(&file)?;
    let owner = (metadata.uid(), metadata.gid());
    replace(&file, &document.to_string(), metadata.mode() & 0o7777, Some(owner))
}

/// Replaces a file atomically, so that a power failure leaves either the old or the new content.
fn replace(path: &Path, text: &str, mode: u32, owner: Option<(u32, u32)>) -> Result<()> {
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(".tmp");
    let temporary = PathBuf::from(temporary);
    // A file left over from a crash may have a different owner.
    let _ = fs::remove_file(&temporary);
    let write = || -> Result<()> {
        let mut file =
            OpenOptions::new().write(true).create_new(true).mode(mode).open(&temporary)?;
        if let Some((user, group)) = owner {
            std::os::unix::fs::fchown(&file, Some(user), Some(group))?;
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&temporary, path)?;
        let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
        Ok(kedge_storage::sync_dir(folder.unwrap_or(Path::new(".")))?)
    };
    let written = write();
    if written.is_err() {
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Writes the marker file once the cluster has other voters, unless the cluster ID is already
/// recorded.
pub(crate) async fn remember_when_joined(config: Config, handle: kedge_cluster::Handle) {
    let cluster = handle.identity().cluster;
    if matches!(named(&config), Ok(Some(_))) {
        return;
    }
    let is_joined = |metrics: &kedge_cluster::Metrics| {
        !metrics.voters.is_empty() && metrics.voters != [metrics.node]
    };
    if handle.wait_for(is_joined).await.is_err() {
        return;
    }
    drop(handle);
    let written = kedge_task::spawn_blocking(move || {
        let path = beside(&config.data_dir)?;
        write_marker(&path, cluster).with_context(|| path.display().to_string())
    });
    if let Ok(Err(error)) = written.await {
        let (error, cluster) = (format!("{error:#}"), cluster.to_string());
        tracing::warn!(
            error,
            cluster,
            "failed to record the cluster ID; set cluster.id in the configuration"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{self, Flags};
    use std::os::unix::fs::PermissionsExt as _;

    const ONE: ClusterId = ClusterId([0x11; 16]);
    const TWO: ClusterId = ClusterId([0x22; 16]);

    fn load(file: Option<&Path>, data_dir: &Path) -> Config {
        let flags = Flags {
            config: file.map(Path::to_owned),
            data_dir: Some(data_dir.to_owned()),
            ..Flags::default()
        };
        config::load(&flags, &Default::default()).unwrap()
    }

    #[test]
    fn the_settings_keep_everything_else() {
        let dir = tempfile::tempdir().unwrap();
        let (file, data_dir) = (dir.path().join("kedge.toml"), dir.path().join("data"));
        for (before, after) in [
            ("", "[cluster]\nid = \"ID\"\n"),
            (
                "# ours\nlisten = \"127.0.0.1:1\" # here\n\n[cluster]\n# rack\nname = \"a\"\n\n[log]\n",
                "# ours\nlisten = \"127.0.0.1:1\" # here\n\n[cluster]\n# rack\nname = \"a\"\nid = \"ID\"\n\n[log]\n",
            ),
            ("[cluster]\nid = \"OLD\" # keep\n", "[cluster]\nid = \"ID\" # keep\n"),
            ("cluster = { name = \"a\" }\n", "cluster = { name = \"a\" , id = \"ID\" }\n"),
        ] {
            fs::write(&file, before.replace("OLD", &TWO.to_string())).unwrap();
            fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
            let config = load(Some(&file), &data_dir);
            assert_eq!(remember(&config, ONE).unwrap(), file);
            let text = fs::read_to_string(&file).unwrap();
            assert_eq!(text, after.replace("ID", &ONE.to_string()));
            assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
            assert_eq!(cluster(&load(Some(&file), &data_dir)), Some(ONE));
        }
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1, "nothing beside the data folder");
    }

    #[test]
    fn without_a_config_file_the_id_is_in_the_marker_file() {
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data/");
        let config = load(None, &data_dir);
        assert_eq!(cluster(&config), None);
        let path = remember(&config, ONE).unwrap();
        assert_eq!(path, dir.path().join("data.cluster"));
        assert_eq!(cluster(&config), Some(ONE));
        fs::write(&path, "cluster = \"11\"").unwrap();
        let error = named(&config).unwrap_err().to_string();
        assert!(error.contains("data.cluster") && error.contains("--cluster-id"), "{error}");
        // The configuration file has been replaced by something that is not a file.
        let file = dir.path().join("kedge.toml");
        fs::write(&file, "").unwrap();
        let config = load(Some(&file), &data_dir);
        fs::remove_file(&file).unwrap();
        assert_eq!(remember(&config, TWO).unwrap(), path);
        assert_eq!(cluster(&config), Some(TWO));
    }

    /// Returns the configuration and data directory of a member of cluster [`ONE`].
    fn member(dir: &Path) -> (Config, PathBuf) {
        let (file, data_dir) = (dir.join("kedge.toml"), dir.join("data"));
        fs::write(&file, format!("[cluster]\nid = \"{ONE}\"\n")).unwrap();
        (load(Some(&file), &data_dir), data_dir)
    }

    #[tokio::test]
    async fn a_member_creates_no_cluster_in_a_directory_of_unrelated_files() {
        let dir = tempfile::tempdir().unwrap();
        let (config, data_dir) = member(dir.path());
        fs::create_dir(&data_dir).unwrap();
        fs::write(data_dir.join("notes.txt"), "").unwrap();
        let error =
            wait_for_data_dir(&config, None, &Starting::default()).await.unwrap_err().to_string();
        for part in ["notes.txt", "cluster.id", &ONE.to_string(), "mount", "rejoin"] {
            assert!(error.contains(part), "{part}: {error}");
        }
        // Without a cluster ID, the directory is treated as new.
        let config = load(None, &data_dir);
        assert_eq!(wait_for_data_dir(&config, None, &Starting::default()).await.unwrap(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_with_an_empty_directory_waits_for_its_disk() {
        let dir = tempfile::tempdir().unwrap();
        let (config, data_dir) = member(dir.path());
        fs::create_dir(&data_dir).unwrap();
        let starting = Starting::default();
        let settled = wait_for_data_dir(&config, None, &starting);
        let settled = tokio::time::timeout(Duration::from_secs(3_600), settled).await;
        assert!(settled.is_err(), "{settled:?}");
        assert_eq!(fs::read_dir(&data_dir).unwrap().count(), 0, "nothing is written there");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_damaged_identity_is_repaired_from_the_certificate() {
        let _ = kedge_egress::tls_provider().install_default();
        let dir = tempfile::tempdir().unwrap();
        let data_dir = dir.path().join("data");
        let options = || kedge_cluster::Options {
            disk_reserve_bytes: 0,
            peering: kedge_cluster::Peering::Listen(kedge_cluster::PeerOptions {
                listen: "127.0.0.1:0".parse().unwrap(),
                advertise: String::new(),
                name: String::new(),
                seeds: Vec::new(),
                secret: None,
                replace_after: std::time::Duration::ZERO,
                cluster: None,
            }),
            ..kedge_cluster::Options::new(&data_dir)
        };
        let node = kedge_cluster::start(options()).await.unwrap();
        node.wait_founded().await.unwrap();
        let identity = node.identity();
        node.shutdown().await.unwrap();
        drop(node);
        fs::write(data_dir.join("identity.json"), "{").unwrap();
        fs::write(data_dir.join("notes.txt"), "").unwrap();
        let config = load(None, &data_dir);
        remember(&config, identity.cluster).unwrap();
        assert_eq!(wait_for_data_dir(&config, None, &Starting::default()).await.unwrap(), None);
        let node = kedge_cluster::start(options()).await.unwrap();
        assert_eq!(node.identity(), identity);
        node.shutdown().await.unwrap();
    }

    #[test]
    fn a_cluster_id_flag_is_not_overridden() {
        let dir = tempfile::tempdir().unwrap();
        let flags = Flags {
            cluster_id: Some(TWO.to_string()),
            data_dir: Some(dir.path().join("data")),
            ..Flags::default()
        };
        let config = config::load(&flags, &Default::default()).unwrap();
        assert_eq!(cluster(&config), Some(TWO));
        let error = remember(&config, ONE).unwrap_err().to_string();
        assert!(error.contains("--cluster-id"), "{error}");
    }
}
