//! The critical and high findings of an account at one time, counted by team and repository. Does no
//! I/O.

use kedge_model::ledger::Movement;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// Bytes of an encoded [`Count`].
const COUNT_BYTES: usize = 12;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Holdings(pub(super) Vec<Group>);

/// The current assets of one team in one repository.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Group {
    pub(super) team: String,
    pub(super) repository: String,
    /// The first bytes of each digest.
    pub(super) assets: Vec<u64>,
    /// Sorted by key.
    #[serde(skip)]
    pub(super) counts: Vec<Count>,
    /// Whether an asset is new, or has replaced one since the earlier holdings.
    #[serde(skip)]
    pub(super) has_new_build: bool,
    /// The sorted keys that these assets have, at any severity.
    #[serde(skip)]
    pub(super) arrived_keys: Vec<u32>,
    /// For each earlier key that a finding continues under another ID or package name, its new key.
    #[serde(skip)]
    pub(super) renamed: BTreeMap<u32, u32>,
    /// The earlier keys that a gap may hide, or that an older build in use still has.
    #[serde(skip)]
    pub(super) unfixed_keys: BTreeSet<u32>,
    /// The earlier keys of the builds that have become inactive.
    #[serde(skip)]
    pub(super) inactive_keys: BTreeSet<u32>,
    /// Whether the findings of an asset are unknown.
    #[serde(skip)]
    pub(super) is_unchecked: bool,
    /// Whether an asset is waiting for its analysis.
    #[serde(skip)]
    pub(super) is_waiting: bool,
}

/// The findings of one vulnerability in any version of one package.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) key: u32,
    pub(super) open: u32,
    pub(super) accepted: u32,
}

/// What became of an asset that left its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Deleted,
    Older,
    /// It has another team or name now.
    Moved,
}

impl Group {
    pub(super) fn count(&self, key: u32) -> Option<&Count> {
        self.counts.binary_search_by_key(&key, |count| count.key).ok().map(|at| &self.counts[at])
    }

    /// Returns the group with the counts of renamed findings under their new keys.
    fn with_keys(&self, renamed: &BTreeMap<u32, u32>) -> Cow<'_, Self> {
        if renamed.is_empty() {
            return Cow::Borrowed(self);
        }

        let mut counts: BTreeMap<u32, Count> = BTreeMap::new();
        for count in &self.counts {
            let key = renamed.get(&count.key).copied().unwrap_or(count.key);
            let sum = counts.entry(key).or_insert(Count { key, ..Count::default() });
            sum.open += count.open;
            sum.accepted += count.accepted;
        }
        Cow::Owned(Self { counts: counts.into_values().collect(), ..self.clone() })
    }

    fn open_count(&self) -> u64 {
        self.counts.iter().map(|count| u64::from(count.open)).sum()
    }
}

impl Holdings {
    /// Writes a line of JSON with the groups and their lengths, followed by the counts. The result is
    /// stored, so the format must not change.
    pub(super) fn encode(&self) -> Vec<u8> {
        let header: Vec<(&Group, usize)> = self.0.iter().map(|it| (it, it.counts.len())).collect();
        let mut bytes = serde_json::to_vec(&header).expect("it has no maps");
        bytes.push(b'\n');

        for Count { key, open, accepted } in self.0.iter().flat_map(|group| &group.counts) {
            [key, open, accepted].iter().for_each(|number| bytes.extend(number.to_le_bytes()));
        }
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (header, rest) = bytes.split_at(bytes.iter().position(|byte| *byte == b'\n')?);
        let header: Vec<(Group, usize)> = serde_json::from_slice(header).ok()?;

        let mut counts = rest[1..].as_chunks::<COUNT_BYTES>().0.iter().map(|bytes| {
            let number = |at: usize| u32::from_le_bytes(bytes.as_chunks::<4>().0[at]);
            Count { key: number(0), open: number(1), accepted: number(2) }
        });
        let fill = |(group, length): (Group, usize)| {
            let counts: Vec<Count> = counts.by_ref().take(length).collect();
            (counts.len() == length).then_some(Group { counts, ..group })
        };
        header.into_iter().map(fill).collect::<Option<_>>().map(Self)
    }

    /// Keeps the earlier findings of the groups that wait for an analysis. Otherwise the findings
    /// would close now and open again.
    pub(super) fn keep_waiting(&mut self, earlier: &Self) {
        let known: HashMap<_, _> =
            earlier.0.iter().map(|it| ((&it.team, &it.repository), it)).collect();
        for group in self.0.iter_mut().filter(|group| group.is_waiting) {
            if let Some(old) = known.get(&(&group.team, &group.repository)) {
                group.clone_from(old);
            }
        }
    }

    /// Returns the movement of each team from `earlier` to these holdings.
    pub(super) fn since(
        &self,
        earlier: &Self,
        fate: &dyn Fn(u64) -> Fate,
    ) -> BTreeMap<String, Movement> {
        let mut teams: BTreeMap<String, Movement> = BTreeMap::new();
        let none = Group::default();

        for (old, new) in pairs(earlier, self) {
            let before = old.map_or(0, Group::open_count);
            let old_team = &old.or(new).unwrap_or(&none).team;
            let new_team = &new.or(old).unwrap_or(&none).team;

            let giver = teams.entry(old_team.clone()).or_default();
            giver.opening += before;
            giver.transferred -= before.cast_signed();

            let taker = teams.entry(new_team.clone()).or_default();
            taker.transferred += before.cast_signed();
            taker.extend(&compare(old.unwrap_or(&none), new.unwrap_or(&none), fate));
        }

        teams.retain(|_, movement| *movement != Movement::default());
        teams
    }
}

/// Pairs the groups of one repository: first those of the same team, and then any others.
fn pairs<'a>(old: &'a Holdings, new: &'a Holdings) -> Vec<(Option<&'a Group>, Option<&'a Group>)> {
    let mut repositories: HashMap<&str, (Vec<&Group>, Vec<&Group>)> = HashMap::new();
    old.0.iter().for_each(|group| repositories.entry(&group.repository).or_default().0.push(group));
    new.0.iter().for_each(|group| repositories.entry(&group.repository).or_default().1.push(group));

    let mut pairs = Vec::new();
    for (old, mut new) in repositories.into_values() {
        let mut unpaired = Vec::new();
        for group in old {
            match new.iter().position(|it| it.team == group.team) {
                Some(position) => pairs.push((Some(group), Some(new.remove(position)))),
                None => unpaired.push(group),
            }
        }

        pairs.extend(unpaired.into_iter().map(|group| (Some(group), new.pop())));
        pairs.extend(new.into_iter().map(|group| (None, Some(group))));
    }
    pairs
}

/// Returns the opened and closed findings of a group.
fn compare(old: &Group, new: &Group, fate: &dyn Fn(u64) -> Fate) -> Movement {
    let old = old.with_keys(&new.renamed);
    let new = new.with_keys(&new.renamed);

    let departed = old.assets.iter().filter(|asset| new.assets.binary_search(asset).is_err());
    let fates: Vec<Fate> = departed.map(|asset| fate(*asset)).collect();
    let has_arrivals = new.assets.iter().any(|asset| old.assets.binary_search(asset).is_err());

    let is_reassessed = fates.iter().all(|fate| *fate == Fate::Moved);
    let is_deleted = new.assets.is_empty() || !(has_arrivals || fates.contains(&Fate::Older));

    let mut movement = Movement::default();
    for count in &new.counts {
        let before = old.count(count.key).copied().unwrap_or_default();
        let closed = before.open.saturating_sub(count.open);

        // These were opened and accepted in the same period. A further build that arrives with an
        // accepted finding opens nothing. Only the repository's first one counts, and those that were
        // open before, whose place in the count the build may have taken.
        let mut accepted = u64::from(count.accepted.saturating_sub(before.accepted + closed));
        if has_arrivals {
            let is_first = before.open + before.accepted == 0;
            accepted = accepted.min(u64::from(before.open - closed) + u64::from(is_first));
        }

        let added = u64::from(count.open.saturating_sub(before.open));
        movement.opened += added + accepted;
        movement.copied += if has_arrivals && before.open > 0 { added + accepted } else { 0 };
        movement.accepted += accepted;
    }

    for before in &old.counts {
        let after = new.count(before.key);
        let closed = before.open.saturating_sub(after.map_or(0, |it| it.open));
        if closed == 0 {
            continue;
        }

        let accepted =
            closed.min(after.map_or(0, |it| it.accepted.saturating_sub(before.accepted)));
        movement.accepted += u64::from(accepted);

        let is_carried = new.arrived_keys.binary_search(&before.key).is_ok();
        let is_present =
            if has_arrivals || new.has_new_build { is_carried } else { after.is_some() };
        let cause = if is_reassessed {
            &mut movement.reassessed
        } else if is_deleted {
            &mut movement.deleted
        } else if is_present || new.is_unchecked || new.unfixed_keys.contains(&before.key) {
            &mut movement.superseded
        } else if new.inactive_keys.contains(&before.key) {
            &mut movement.deleted
        } else {
            &mut movement.fixed
        };
        *cause += u64::from(closed - accepted);
    }
    movement
}

#[cfg(test)]
mod tests {
    use super::*;

    const DELETED: u64 = 9;

    /// A group in which one key has these numbers of open and accepted findings.
    fn group(team: &str, assets: &[u64], open: u32, accepted: u32) -> Group {
        let counts = (open + accepted > 0).then_some(Count { key: 1, open, accepted });
        Group {
            team: team.to_owned(),
            repository: "app".to_owned(),
            assets: assets.to_vec(),
            counts: counts.into_iter().collect(),
            ..Group::default()
        }
    }

    fn movements(old: Group, new: Option<Group>) -> BTreeMap<String, Movement> {
        let fate = |asset| if asset == DELETED { Fate::Deleted } else { Fate::Older };
        let new = Holdings(new.into_iter().collect());
        let teams = new.since(&Holdings(vec![old]), &fate);

        let closing: u64 = teams.values().map(Movement::closing).sum();
        assert_eq!(closing, new.0.iter().map(Group::open_count).sum::<u64>());
        teams
    }

    fn movement(old: Group, new: Group) -> Movement {
        Movement { opening: 0, ..movements(old, Some(new))["shop"] }
    }

    #[test]
    fn a_rebuild_with_the_same_finding_changes_nothing() {
        let rebuilt = Group { arrived_keys: vec![1], ..group("shop", &[2], 1, 0) };
        assert_eq!(movement(group("shop", &[1], 1, 0), rebuilt), Movement::default());
    }

    #[test]
    fn a_build_that_is_deployed_in_a_later_period_changes_nothing() {
        let both = || group("shop", &[1, 2], 2, 0);
        let mut week = movement(group("shop", &[1], 1, 0), both());
        assert_eq!(week.opened, 1);

        week.extend(&movement(both(), group("shop", &[2], 1, 0)));
        week.cancel_copies();
        assert_eq!(week, Movement::default());
    }

    #[test]
    fn a_finding_is_fixed_if_the_new_build_lacks_it() {
        let fixed = movement(group("shop", &[1, 2], 2, 0), group("shop", &[1, 3], 1, 0));
        assert_eq!(fixed, Movement { fixed: 1, ..Movement::default() });
    }

    #[test]
    fn a_fix_counts_if_it_is_deployed_later_and_another_line_still_has_the_finding() {
        let deployed = Group { has_new_build: true, ..group("shop", &[1, 3], 1, 0) };
        let fixed = movement(group("shop", &[1, 2, 3], 2, 0), deployed);
        assert_eq!(fixed, Movement { fixed: 1, ..Movement::default() });
    }

    #[test]
    fn a_finding_is_superseded_if_a_current_build_has_it_or_is_unchecked() {
        let expected = Movement { superseded: 1, ..Movement::default() };
        assert_eq!(movement(group("shop", &[1, 2], 2, 0), group("shop", &[2], 1, 0)), expected);

        let failed = Group { is_unchecked: true, ..group("shop", &[2], 0, 0) };
        assert_eq!(movement(group("shop", &[1], 1, 0), failed), expected);
    }

    #[test]
    fn a_gap_and_an_inactive_build_are_not_fixes() {
        let old = || group("shop", &[1], 1, 0);

        let with_gap = Group { unfixed_keys: [1].into(), ..group("shop", &[2], 0, 0) };
        assert_eq!(movement(old(), with_gap), Movement { superseded: 1, ..Movement::default() });

        let other_line = Group { inactive_keys: [1].into(), ..group("shop", &[2], 0, 0) };
        assert_eq!(movement(old(), other_line), Movement { deleted: 1, ..Movement::default() });
    }

    #[test]
    fn accepting_deleting_and_rerating_are_not_fixes() {
        let old = || group("shop", &[1, DELETED], 2, 0);
        let none = Movement::default();

        let accepted = movement(old(), group("shop", &[1, DELETED], 0, 2));
        assert_eq!(accepted, Movement { accepted: 2, ..none });
        assert_eq!(movement(old(), group("shop", &[1], 0, 0)), Movement { deleted: 2, ..none });
        assert_eq!(movements(old(), None)["shop"].deleted, 2);

        let rerated = movement(old(), group("shop", &[1, DELETED], 0, 0));
        assert_eq!(rerated, Movement { reassessed: 2, ..none });
    }

    #[test]
    fn a_new_finding_that_is_already_accepted_counts_as_both() {
        let accepted = movement(group("shop", &[1], 0, 0), group("shop", &[1], 0, 1));
        assert_eq!(accepted, Movement { opened: 1, accepted: 1, ..Movement::default() });
    }

    #[test]
    fn further_builds_with_an_accepted_finding_change_nothing() {
        let rebuilt = || group("shop", &[1, 2, 3, 4], 0, 4);
        assert_eq!(movements(group("shop", &[1], 0, 1), Some(rebuilt())), BTreeMap::new());

        // The period may also contain the decision, or the first build with the finding.
        let none = Movement::default();
        assert_eq!(
            movement(group("shop", &[1], 1, 0), rebuilt()),
            Movement { accepted: 1, ..none }
        );
        let first = movement(group("shop", &[1], 0, 0), rebuilt());
        assert_eq!(first, Movement { opened: 1, accepted: 1, ..none });
    }

    #[test]
    fn an_acceptance_counts_while_two_builds_of_another_line_are_current() {
        let during = || group("shop", &[1, 2, 3], 2, 1);
        let mut week = movement(group("shop", &[1, 2], 2, 0), during());
        week.extend(&movement(during(), group("shop", &[1, 3], 1, 1)));

        week.cancel_copies();
        assert_eq!(week, Movement { accepted: 1, ..Movement::default() });
    }

    #[test]
    fn a_repository_takes_its_findings_to_its_new_team() {
        let teams = movements(group("none", &[1], 3, 0), Some(group("shop", &[1], 3, 0)));
        assert_eq!(teams["none"], Movement { opening: 3, transferred: -3, ..Movement::default() });
        assert_eq!(teams["shop"], Movement { transferred: 3, ..Movement::default() });
    }

    #[test]
    fn the_stored_format_is_stable() {
        let holdings = Holdings(vec![group("shop", &[7], 2, 3)]);
        let header = br#"[[{"team":"shop","repository":"app","assets":[7]},1]]"#;
        let bytes = [&header[..], b"\n\x01\0\0\0\x02\0\0\0\x03\0\0\0"].concat();

        assert_eq!(holdings.encode(), bytes);
        assert_eq!(Holdings::decode(&bytes), Some(holdings));
        assert_eq!(Holdings::decode(&bytes[..bytes.len() - 1]), None);
    }
}
