//! Makes up the daily counts of the last weeks, so that the demo has a trend.

use crate::boot::{ADMIN, Node};
use anyhow::{Context as _, Result};
use kedge_model::command::{Command, entities};
use kedge_model::day::{Change, Day};
use kedge_model::tokens::{AccountName, Caller};

/// The findings at the end of each earlier week, as a percentage of today's. The latest is first.
const WEEKS: [u64; 11] = [112, 109, 124, 131, 127, 149, 156, 152, 143, 168, 174];

/// Stores `today`, and the days before it.
pub(super) async fn record(node: &Node, today: &Day) -> Result<()> {
    let account = AccountName(ADMIN.to_owned());
    let percentages = std::iter::once(100).chain(WEEKS.iter().flat_map(|week| [*week; 7]));
    let day = |(age, percentage): (u32, u64)| {
        let findings = today.findings.map(|count| count * percentage / 100);
        (account.clone(), Day { day: today.day - age, findings, ..today.clone() })
    };

    let mut days: Vec<_> = (0..).zip(percentages).map(day).collect();
    days.reverse();

    let command = Command::Entity(Box::new(entities::Change::Day(Change::Record(days))));
    let caller = Caller::Node(node.system().node());
    node.handle().propose(caller, command).await.context("failed to store the sample trend")?;
    Ok(())
}
