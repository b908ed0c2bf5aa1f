//! Peer discovery: a node without a cluster finds and joins the nodes that share its secret.
//!
//! Each node without data polls the configured addresses, and joins as soon as it finds a cluster
//! member. If all nodes are new, the node whose address sorts first creates the cluster. It does so
//! only after **every** other node has confirmed that it is also new and has the same address list.
//! Two nodes therefore cannot both be first, and a node that lost its disk cannot create a second
//! cluster while the other nodes are down.

use crate::boot;
use crate::config::Config;
use anyhow::{Context as _, Result, bail};
use futures::future::{BoxFuture, join_all};
use kedge_cluster::{
    ClusterId, ClusterSecret, DiscoveryListener, MeetError, Meeting, Question, ServeMeet, Standing,
    meet,
};
use kedge_rest::Starting;
use kedge_storage::secrets::Secret;
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Number of polls between log messages.
const POLLS_PER_LOG: u32 = 60;
/// Maximum size of the secret file.
const SECRET_FILE_BYTES_MAX: u64 = 4 * 1024;
/// Permission bits for other users.
const OTHERS_PERMISSIONS: u32 = 0o007;

/// Reads the configured cluster secret, if any.
pub(crate) fn secret(config: &Config) -> Result<Option<ClusterSecret>> {
    let path = &config.cluster.secret_file;
    if path.as_os_str().is_empty() {
        return Ok(None);
    }
    let place = || format!("cluster.secret_file {}", path.display());
    let metadata = std::fs::metadata(path).with_context(place)?;
    if metadata.len() > SECRET_FILE_BYTES_MAX {
        bail!("{} is too large (limit: {SECRET_FILE_BYTES_MAX} bytes)", place());
    }
    if metadata.permissions().mode() & OTHERS_PERMISSIONS != 0 {
        tracing::warn!(file = %path.display(), "the cluster secret file is world-readable");
    }
    let text = Secret::from(std::fs::read_to_string(path).with_context(place)?);
    let secret = ClusterSecret::new(text.expose_text().unwrap_or_default());
    let secret = secret.map_err(|error| {
        anyhow::anyhow!("{}: the secret {error}; generate one with `openssl rand -hex 32`", place())
    })?;
    Ok(Some(secret))
}

/// The discovery addresses, including this node's own.
#[derive(Debug, Clone, PartialEq, Eq)]
struct AddressList {
    own: String,
    all: BTreeSet<String>,
}

impl AddressList {
    fn new(own: String, seeds: &[String]) -> Self {
        let all = seeds.iter().cloned().chain([own.clone()]).collect();
        Self { own, all }
    }

    fn others(&self) -> impl Iterator<Item = &String> {
        self.all.iter().filter(|address| **address != self.own)
    }

    fn digest(&self) -> [u8; 32] {
        kedge_cluster::name_list(self.all.iter().map(String::as_str))
    }
}

/// Answers discovery requests from peers by reporting that this node is new.
struct NewNodeResponder([u8; 32]);

impl ServeMeet for NewNodeResponder {
    fn meet(&self, _question: Question) -> BoxFuture<'_, Standing> {
        Box::pin(std::future::ready(Standing::New { list: self.0 }))
    }
}

/// The next step, based on the peers' responses.
#[derive(Debug, PartialEq, Eq)]
enum NextStep {
    /// This node creates the cluster.
    Create,
    /// The node at this address is a cluster member.
    Join(String),
    /// Wait, for the given reason.
    Wait(String),
}

type Answer = (String, Result<Standing, MeetError>);

fn decide(list: &AddressList, answers: &[Answer]) -> NextStep {
    let digest = list.digest();
    let mut absent = None;
    for (address, answer) in answers {
        match answer {
            Ok(Standing::Member { .. }) => return NextStep::Join(address.clone()),
            Ok(Standing::New { list }) if *list == digest => {}
            Ok(Standing::New { .. }) => {
                absent = Some(format!(
                    "{address} has a different address list; cluster.seeds must list the same nodes everywhere \
     and include each node's cluster.advertise"
                ));
            }
            Ok(Standing::NotNow { reason }) => absent = Some(format!("{address}: {reason}")),
            Err(error) => absent = Some(format!("{address} {error}")),
        }
    }
    match (absent, list.all.first()) {
        (Some(why), _) => NextStep::Wait(why),
        (None, Some(first)) if *first != list.own => {
            NextStep::Wait(format!("{first} is about to create the cluster"))
        }
        (None, _) => NextStep::Create,
    }
}

/// Waits until this node has joined its peers' cluster, or returns `None` if it must create the
/// cluster.
///
/// # Errors
///
/// Fails if the peer port is in use or the node has no usable peer address.
pub(crate) async fn find_cluster(
    config: &Config,
    secret: &ClusterSecret,
    starting: &Starting,
) -> Result<Option<ClusterId>> {
    let list = AddressList::new(boot::advertised(config)?, &config.cluster.seeds);
    let mut door = open(config, secret, &list).await?;
    let mut looks = tokio::time::interval(POLL_INTERVAL);
    for count in 0_u32.. {
        looks.tick().await;
        let question = Question { address: list.own.clone(), wants_token: false };
        let requests = list
            .others()
            .map(|address| async { (address.clone(), meet(address, secret, &question).await) });
        let why = match decide(&list, &join_all(requests).await) {
            NextStep::Create => {
                door.end().await;
                tracing::info!(
                    address = list.own,
                    "all nodes are new, so this node creates the cluster"
                );
                return Ok(None);
            }
            NextStep::Wait(why) => why,
            NextStep::Join(address) => {
                // Release the port, because joining binds it to verify that the node can start.
                door.end().await;
                match join(config, secret, &list.own, &address).await {
                    Ok(cluster) => return Ok(Some(cluster)),
                    Err(error) => {
                        door = open(config, secret, &list).await?;
                        format!("cannot join at {address}: {error:#}")
                    }
                }
            }
        };
        starting.say(format!("looking for the other nodes: {why}"));
        if count.is_multiple_of(POLLS_PER_LOG) {
            tracing::info!(reason = why, "looking for the other nodes");
        }
    }
    Ok(None)
}

async fn open(
    config: &Config,
    secret: &ClusterSecret,
    list: &AddressList,
) -> Result<DiscoveryListener> {
    let Some(listen) = config.peer_listen_address()? else { bail!("cluster.listen is empty") };
    let port = TcpListener::bind(listen).await;
    let port = port.map_err(|source| boot::peer_port_taken(listen.to_string(), source))?;
    let serve = Arc::new(NewNodeResponder(list.digest()));
    let meeting = Meeting { secret: secret.clone(), serve };
    DiscoveryListener::begin(port, meeting).map_err(anyhow::Error::msg)
}

/// Gets a token from the member at `address` and joins there.
pub(crate) async fn join(
    config: &Config,
    secret: &ClusterSecret,
    own: &str,
    address: &str,
) -> Result<ClusterId> {
    let question = Question { address: own.to_owned(), wants_token: true };
    match meet(address, secret, &question).await? {
        Standing::Member { token: Some(token) } => {
            let token = boot::Token { text: token.0.clone(), is_new: true };
            let joined = boot::admit(config, vec![address.to_owned()], token).await?;
            tracing::info!(cluster = %joined.cluster, node = joined.node.0, at = address, "joined the cluster");
            Ok(joined.cluster)
        }
        Standing::NotNow { reason } => bail!(reason),
        Standing::Member { token: None } | Standing::New { .. } => {
            bail!("the peer did not return a join token")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(own: &str, seeds: &[&str]) -> AddressList {
        AddressList::new(
            own.to_owned(),
            &seeds.iter().map(|seed| (*seed).to_owned()).collect::<Vec<_>>(),
        )
    }

    fn new(address: &str, list: &AddressList) -> Answer {
        (address.to_owned(), Ok(Standing::New { list: list.digest() }))
    }

    #[test]
    fn one_node_is_first_however_the_list_is_written() {
        let nodes = [
            list("b:1", &["a:1", "c:1"]),
            list("a:1", &["a:1", "b:1", "c:1"]),
            list("c:1", &["b:1", "a:1", "c:1", "a:1"]),
        ];
        let mut creating = Vec::new();
        for node in &nodes {
            let others = nodes.iter().filter(|other| other.own != node.own);
            let answers: Vec<Answer> = others.map(|other| new(&other.own, other)).collect();
            if decide(node, &answers) == NextStep::Create {
                creating.push(node.own.as_str());
            }
        }
        assert_eq!(creating, ["a:1"]);
        assert_eq!(decide(&list("a:1", &[]), &[]), NextStep::Create, "a cluster of one");
    }

    #[test]
    fn no_cluster_is_created_while_a_peer_may_have_one() {
        let own = list("a:1", &["a:1", "b:1", "c:1"]);
        let waits = |answers: &[Answer], expect: &str| {
            let next = decide(&own, answers);
            assert!(matches!(&next, NextStep::Wait(why) if why.contains(expect)), "{next:?}");
        };
        let away = ("c:1".to_owned(), Err(MeetError::Unreachable("refused".to_owned())));
        waits(&[new("b:1", &own), away.clone()], "c:1 is unreachable");
        let stranger = ("c:1".to_owned(), Err(MeetError::OtherSecret));
        waits(&[new("b:1", &own), stranger], "a different cluster secret");
        let other = list("c:1", &["a:1", "d:1"]);
        waits(&[new("b:1", &own), new("c:1", &other)], "the same nodes everywhere");
        let member = ("b:1".to_owned(), Ok(Standing::Member { token: None }));
        assert_eq!(decide(&own, &[away, member]), NextStep::Join("b:1".to_owned()));
    }

    #[test]
    fn invalid_secrets_are_reported_with_a_fix() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        assert!(secret(&config).unwrap().is_none());
        config.cluster.secret_file = dir.path().join("secret");
        let fault = |config: &Config| format!("{:#}", secret(config).unwrap_err());
        assert!(fault(&config).contains("cluster.secret_file"), "{}", fault(&config));
        std::fs::write(&config.cluster.secret_file, "short-and-secret").unwrap();
        let short = fault(&config);
        assert!(short.contains("openssl rand") && !short.contains("short-and"), "{short}");
        std::fs::write(&config.cluster.secret_file, "x".repeat(64)).unwrap();
        assert!(secret(&config).unwrap().is_some());
    }
}
