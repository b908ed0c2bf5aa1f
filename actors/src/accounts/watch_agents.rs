//! Marks agents that have stopped reporting, because their inventory is out of date. Deletes agents
//! that were replaced or have not reported for a long time, because each agent pod registers
//! separately.

use crate::limits::{AGENT_HANDOVER_MS, AGENT_KEPT_MS, AGENTS_KEPT_MAX};
use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_artifact::time::Timestamp;
use kedge_cluster::ProposeError;
use kedge_model::command::{Command, entities};
use kedge_model::integration::{Change, Integration};
use kedge_model::limits::INTEGRATIONS_MAX;
use kedge_state::account;
use kedge_state::integration::{self, is_late};

/// Agents that have missed their reports.
#[derive(Debug, Default)]
struct OverdueAgents {
    /// Agents to mark as silent, which notifies users.
    silent: Vec<Integration>,
    /// Agents to delete.
    gone: Vec<Integration>,
}

/// Returns true if `new` was started to replace `old`.
fn is_successor(new: &Integration, old: &Integration) -> bool {
    let (one, other) = (&new.about, &old.about);
    // Anchore's agents generate a new ID at each start if they cannot read their deployment.
    let is_alike =
        new.user == old.user && one.name == other.name && one.namespace == other.namespace;
    new.created_at > old.created_at
        && new.created_at >= old.last_seen.plus_ms(-AGENT_HANDOVER_MS)
        && one.kind == other.kind
        && one.cluster == other.cluster
        && (one.registration_id == other.registration_id || is_alike)
}

/// Classifies an account's overdue agents. Deletion by age uses the `guarded` time.
fn late(known: &[Integration], now: Timestamp, guarded: Timestamp) -> OverdueAgents {
    let (mut found, mut kept) = (OverdueAgents::default(), Vec::new());
    for old in known.iter().filter(|it| is_late(it, now)) {
        let successors = || known.iter().filter(move |new| is_successor(new, old));
        // No agent can report during a kedge outage, so an outage does not count as a replacement.
        let is_replaced =
            successors().any(|new| new.health.is_some() && is_late(old, new.last_seen));
        let is_awaited = !is_late(old, now.plus_ms(-AGENT_HANDOVER_MS))
            && successors().any(|new| !is_late(new, now));
        if is_replaced || (old.is_silent && guarded > old.last_seen.plus_ms(AGENT_KEPT_MS)) {
            found.gone.push(old.clone());
        } else if old.is_silent {
            kept.push(old);
        } else if !is_awaited {
            found.silent.push(old.clone());
        }
    }
    let excess = (known.len() - found.gone.len()).saturating_sub(AGENTS_KEPT_MAX);
    kept.sort_by_key(|it| it.last_seen);
    found.gone.extend(kept.into_iter().take(excess).cloned());
    found
}

fn command(change: Change) -> Command {
    Command::Entity(Box::new(entities::Change::Integration(change)))
}

/// Returns the number of agents marked as silent or deleted.
pub(super) async fn watch(services: &Services) -> Result<u64, Fault> {
    let shared = &services.shared;
    let (now, guarded) = (shared.now(), shared.guarded_now()?);
    let (mut silent, mut gone) = (Vec::new(), Vec::new());
    for account in shared.handle.read(account::list)? {
        let known = shared.handle.read(|view| integration::list(view, &account.name))?;
        let found = late(&known, now, guarded);
        silent.extend(found.silent.into_iter().map(|it| (it.account, it.uuid, it.last_seen)));
        gone.extend(found.gone.into_iter().map(|it| (it.account, it.uuid)));
    }
    for silent in silent.chunks(INTEGRATIONS_MAX) {
        shared.propose(command(Change::Silent(silent.to_vec()))).await?;
    }
    let mut count = silent.len() as u64;
    for (account, uuid) in gone {
        match shared.propose(command(Change::Delete { account, uuid, force: false })).await {
            Ok(_) => count += 1,
            // The agent has reported or was deleted in the meantime.
            Err(ProposeError::Rejected(_)) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(count)
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::MINUTE_MS;
    use kedge_model::integration::{AgentRegistration, Health};
    use kedge_model::tokens::AccountName;

    /// Returns a pod that reported every minute between `from` and `until`.
    fn pod(name: &str, from: i64, until: i64) -> Integration {
        let about = AgentRegistration {
            registration_id: "deployment".into(),
            instance_id: name.into(),
            kind: "k8s_inventory_agent".into(),
            name: name.into(),
            description: String::new(),
            version: String::new(),
            started_at: None,
            username: String::new(),
            accounts: Vec::new(),
            namespaces: Vec::new(),
            configuration: String::new(),
            cluster: "prod".into(),
            namespace: "kedge".into(),
            interval_s: 60,
        };
        let health = Health { uptime_ms: 0, errors: Vec::new(), accounts: Vec::new() };
        Integration {
            account: AccountName("a".into()),
            uuid: name.into(),
            user: "agent".into(),
            about,
            created_at: Timestamp(from * MINUTE_MS),
            last_seen: Timestamp(until * MINUTE_MS),
            health: (until > from).then_some(health),
            is_silent: false,
        }
    }

    /// Returns the agents marked as silent and the agents deleted at that minute.
    fn at(minute: i64, known: &[Integration]) -> [String; 2] {
        let now = Timestamp(minute * MINUTE_MS);
        let OverdueAgents { silent, gone } = late(known, now, now);
        [silent, gone].map(|all| all.into_iter().map(|it| it.uuid).collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn a_replaced_agent_is_deleted_without_an_alarm() {
        let old = || pod("old", 0, 100);
        assert_eq!(at(102, &[old(), pod("new", 99, 102)]), ["", ""], "it is not late yet");
        assert_eq!(at(104, &[old(), pod("new", 99, 104)]), ["", "old"]);
        assert_eq!(at(104, &[old(), pod("new", 103, 103)]), ["", ""], "it is about to report");
        let reported = Integration { is_silent: true, ..old() };
        assert_eq!(at(500, &[reported, pod("new", 499, 500)]), ["", "old"]);

        let mut drawn = pod("new", 99, 104);
        drawn.about.registration_id = "drawn".into();
        assert_eq!(at(104, &[old(), drawn.clone()]), ["old", ""], "another deployment");
        drawn.about.name = "old".into();
        assert_eq!(at(104, &[old(), drawn]), ["", "old"], "the same in all but its id");
    }

    #[test]
    fn an_agent_without_a_successor_raises_an_alarm() {
        let old = || pod("old", 0, 100);
        assert_eq!(at(104, &[old()]), ["old", ""]);
        assert_eq!(at(104, &[old(), pod("replica", 1, 104)]), ["old", ""]);
        assert_eq!(at(114, &[old(), pod("crashing", 114, 114)]), ["old", ""]);
        assert_eq!(at(110, &[old(), pod("new", 99, 101)]), ["old new", ""]);
        let mut elsewhere = pod("new", 99, 104);
        elsewhere.about.cluster = "test".into();
        assert_eq!(at(104, &[old(), elsewhere]), ["old", ""]);
    }

    #[test]
    fn silent_agents_go_after_a_while_or_to_make_room() {
        let reported = |name: &str, until| Integration { is_silent: true, ..pod(name, 0, until) };
        let end = 100 + AGENT_KEPT_MS / MINUTE_MS;
        assert_eq!(at(end, &[reported("old", 100)]), ["", ""]);
        assert_eq!(at(end + 1, &[reported("old", 100)]), ["", "old"]);
        assert_eq!(at(end + 1, &[pod("old", 0, 100)]), ["old", ""], "people are told first");

        let mut known = vec![pod("well", 0, 200); AGENTS_KEPT_MAX - 1];
        known.extend([reported("later", 101), reported("earlier", 100)]);
        assert_eq!(at(200, &known), ["", "earlier"]);
    }

    #[test]
    fn a_clock_jump_deletes_no_agent() {
        let known = [Integration { is_silent: true, ..pod("old", 0, 100) }];
        let (guarded, jumped) = (Timestamp(200 * MINUTE_MS), Timestamp(10 * AGENT_KEPT_MS));
        assert!(late(&known, jumped, guarded).gone.is_empty());
        assert_eq!(late(&known, jumped, jumped).gone.len(), 1);
    }
}
