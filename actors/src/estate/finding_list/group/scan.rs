//! Distributes the findings of a query among groups of assets.

use super::{Group, Share};
use crate::estate::finding_list::candidates::Candidate;
use crate::estate::finding_list::dates::FirstSeen;
use crate::estate::finding_list::deadlines::Deadlines;
use crate::estate::finding_list::exposures::Exposures;
use kedge_estate::Numbers;
use kedge_model::exposure::Exposure;
use std::panic::resume_unwind;
use std::thread::{Builder, ScopedJoinHandle};

/// With this many findings, each part of a scan has its own thread. Other queries wait for the scan.
const PARALLEL_SCAN_FINDINGS_MIN: u64 = 1_000_000;
const SCAN_PARTS: usize = 4;

/// One pass over the findings of all candidates, in parts that can run at the same time.
pub(super) struct Scan<'c> {
    pub(super) candidates: &'c [Candidate<'c>],
    /// For each candidate.
    pub(super) deadlines: Vec<Deadlines>,
    /// The assets of all groups, if they are so few that their findings are looked up.
    pub(super) few_members: Option<Numbers>,
    pub(super) empty: Shares,
}

impl<'c> Scan<'c> {
    pub(super) fn run(&self) -> Vec<(Vec<Group<'c>>, Shares)> {
        let finding_count: u64 = self.candidates.iter().map(|candidate| candidate.count).sum();

        std::thread::scope(|scope| {
            let spawn = |index| Builder::new().spawn_scoped(scope, move || self.part(index)).ok();
            let is_large = finding_count >= PARALLEL_SCAN_FINDINGS_MIN;
            let threads: Vec<_> = (0..SCAN_PARTS).map(|it| is_large.then(|| spawn(it))?).collect();

            let finish = |(index, thread): (usize, Option<ScopedJoinHandle<'_, _>>)| match thread {
                Some(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                None => self.part(index),
            };
            threads.into_iter().enumerate().map(finish).collect()
        })
    }

    fn part(&self, index: usize) -> (Vec<Group<'c>>, Shares) {
        let mut shares = self.empty.clone();
        let group_count = shares.group_count();
        let mut groups: Vec<Group<'c>> = (0..group_count).map(|_| Group::default()).collect();
        let mut few = Vec::new();

        let all = self.candidates.iter().zip(&self.deadlines);
        for (candidate, deadlines) in all.skip(index).step_by(SCAN_PARTS) {
            let mut take = |shares: &mut Shares, group: usize| {
                let share = shares.take(group);
                if let Some(group) = groups.get_mut(group).filter(|_| share.count > 0) {
                    group.add(candidate, share, deadlines);
                }
            };

            let collect = |asset, first_seen| few.push((asset, first_seen));
            if let Some(members) = &self.few_members {
                candidate.for_each_finding_in(members, collect);
            } else if candidate.count < group_count as u64 {
                candidate.for_each_finding(collect);
            } else {
                shares.add_all(candidate, deadlines);
                (0..=group_count).for_each(|group| take(&mut shares, group));
            }

            for (asset, first_seen) in &few {
                shares.add(*asset, *first_seen, deadlines, candidate.is_selected);
            }
            for (asset, _) in few.drain(..) {
                let group = shares.group_of(asset);
                take(&mut shares, group);
            }
        }
        (groups, shares)
    }
}

/// The findings of one candidate in each group of assets. The other assets form one further group, which
/// avoids a branch for each finding.
#[derive(Clone)]
pub(super) struct Shares {
    /// Two for each group: for the assets that do not run, and for those that do.
    all: Vec<Share>,
    /// By asset number: its position in `all`, with its exposure.
    positions: Vec<(u32, Exposure)>,
    /// By asset number: whether any candidate has a selected finding in it.
    pub(super) has_finding: Vec<bool>,
}

impl Shares {
    pub(super) fn new(sets: &[Numbers], is_running: &[bool], exposures: &Exposures) -> Self {
        let other = u32::try_from(2 * sets.len()).expect("there are fewer groups than assets");
        let mut positions = vec![(other, Exposure::Unknown); is_running.len()];
        for (group, set) in (0..).zip(sets) {
            for number in set {
                let position = 2 * group + u32::from(is_running[number as usize]);
                positions[number as usize] = (position, exposures.of(number));
            }
        }

        let all = vec![Share::EMPTY; 2 * (sets.len() + 1)];
        Self { all, positions, has_finding: vec![false; is_running.len()] }
    }

    const fn group_count(&self) -> usize {
        self.all.len() / 2 - 1
    }

    fn group_of(&self, asset: u32) -> usize {
        self.positions[asset as usize].0 as usize / 2
    }

    fn add(&mut self, asset: u32, first_seen: FirstSeen, deadlines: &Deadlines, is_selected: bool) {
        self.has_finding[asset as usize] |= is_selected;

        let (position, exposure) = self.positions[asset as usize];
        self.all[position as usize].add(exposure, first_seen, deadlines);
    }

    /// Like [`Self::add`] for each finding. This loop takes most of the time of a list by team.
    fn add_all(&mut self, candidate: &Candidate<'_>, deadlines: &Deadlines) {
        let all = self.all.as_mut_slice();
        let positions = self.positions.as_slice();
        let has_finding = &mut self.has_finding[..positions.len()];
        let is_selected = candidate.is_selected;

        candidate.for_each_finding(move |asset, first_seen| {
            let (position, exposure) = positions[asset as usize];
            all[position as usize].add(exposure, first_seen, deadlines);
            if is_selected {
                has_finding[asset as usize] = true;
            }
        });
    }

    /// Returns the findings of a group, and resets it.
    fn take(&mut self, group: usize) -> Share {
        let [idle, running] =
            [0, 1].map(|offset| std::mem::replace(&mut self.all[2 * group + offset], Share::EMPTY));

        Share {
            count: idle.count + running.count,
            overdue_count: idle.overdue_count + running.overdue_count,
            earliest: std::array::from_fn(|index| {
                idle.earliest[index].min(running.earliest[index])
            }),
            is_running: running.count > 0,
        }
    }
}
