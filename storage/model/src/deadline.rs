//! Decides when a finding is due, and explains it.

use crate::exposure::Exposure;
use crate::triage::Targets;
use kedge_artifact::advisory::{SeverityRank, Ssvc};
use kedge_artifact::time::{DAY_MS, Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Preset {
    /// The remediation timelines of CISA's Binding Operational Directive 26-04.
    Bod2604,
}

/// The way in which an account sets due dates.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    BySeverity(Targets),
    Bod2604,
}

impl Default for Schedule {
    fn default() -> Self {
        Self::BySeverity(Targets::default())
    }
}

/// What a due date depends on, besides the first-seen time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct DueFacts {
    /// Critical for a known attack without a rating.
    pub severity: SeverityRank,
    pub is_exploited: bool,
    pub is_malicious: bool,
    pub exposure: Exposure,
    pub ssvc: Ssvc,
    /// When the vulnerability entered the KEV catalog.
    pub listed_at: Option<Timestamp>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Deadline {
    pub days: u32,
    /// The days count from this time if the finding was first seen later.
    pub latest_start: Option<Timestamp>,
}

impl Deadline {
    #[inline]
    #[must_use]
    pub fn due_at(&self, first_seen: Timestamp) -> Timestamp {
        let start = self.latest_start.map_or(first_seen, |latest| latest.min(first_seen));
        start.plus_ms(i64::from(self.days) * DAY_MS)
    }
}

impl DueFacts {
    const fn is_attacked(&self) -> bool {
        self.is_exploited || self.is_malicious
    }

    /// An unknown input takes the stricter value.
    fn directive_days(&self) -> Option<u32> {
        let is_exposed = self.exposure != Exposure::Internal;
        let is_automatable = self.ssvc.is_automatable != Some(false);
        let is_total = self.ssvc.is_total != Some(false);

        match (self.is_attacked(), is_exposed, is_automatable, is_total) {
            (true, true, true, _) | (true, true, _, true) => Some(3),
            (true, _, true, true) | (_, true, true, true) => Some(3),
            (true, _, _, _) | (_, true, true, _) | (_, true, _, true) => Some(14),
            (_, true, _, _) | (_, _, true, _) => Some(60),
            (false, false, false, _) => None,
        }
    }

    fn directive_inputs(&self) -> [&'static str; 4] {
        let attack = match (self.is_exploited, self.is_malicious) {
            (true, _) => "known exploited",
            (false, true) => "malicious (counts as exploited)",
            (false, false) => "not known exploited",
        };
        let exposure = match self.exposure {
            Exposure::Exposed => "exposed",
            Exposure::Unknown => "exposure unknown (counts as exposed)",
            Exposure::Internal => "internal",
        };
        let automation = match self.ssvc.is_automatable {
            Some(true) => "automatable",
            Some(false) => "not automatable",
            None => "automation not rated (counts as automatable)",
        };
        let impact = match self.ssvc.is_total {
            Some(true) => "total impact",
            Some(false) => "partial impact",
            None => "impact not rated (counts as total)",
        };
        [attack, exposure, automation, impact]
    }
}

impl Schedule {
    #[must_use]
    pub const fn new(targets: Targets, preset: Option<Preset>) -> Self {
        match preset {
            None => Self::BySeverity(targets),
            Some(Preset::Bod2604) => Self::Bod2604,
        }
    }

    /// Returns true if due dates depend on the KEV catalog.
    #[must_use]
    pub const fn needs_kev(&self) -> bool {
        !matches!(self, Self::BySeverity(Targets { exploited: None, .. }))
    }

    /// Returns `None` for a finding that is never due.
    #[must_use]
    pub fn deadline(&self, facts: &DueFacts) -> Option<Deadline> {
        Some(match self {
            Self::BySeverity(targets) => {
                let days = targets.days(facts.severity, facts.is_attacked())?;
                Deadline { days, latest_start: None }
            }
            Self::Bod2604 => {
                Deadline { days: facts.directive_days()?, latest_start: facts.listed_at }
            }
        })
    }

    /// Describes the inputs of the due date of an open finding.
    #[must_use]
    pub fn explain(&self, facts: &DueFacts, due_at: Option<Timestamp>) -> String {
        let deadline = self.deadline(facts);
        let period = deadline.map(|deadline| {
            let from_listing = deadline.latest_start.map(|listed| deadline.due_at(listed));
            let is_from_listing = from_listing.is_some() && from_listing == due_at;

            let start = if is_from_listing { "its KEV listing" } else { "first seen" };
            let unit = if deadline.days == 1 { "day" } else { "days" };
            format!("{} {unit} from {start}", deadline.days)
        });

        if let Self::BySeverity(targets) = self {
            let is_by_attack = targets.days(facts.severity, false) != deadline.map(|it| it.days);
            let input = match is_by_attack {
                true => "known exploited or malicious".to_owned(),
                false => format!("{} severity", facts.severity.as_str()),
            };
            return format!("{}: {input}", period.as_deref().unwrap_or("No target"));
        }

        let period = period.as_deref().unwrap_or("Fix on the next system upgrade");
        let needs_triage = facts.is_attacked()
            && facts.ssvc.is_total != Some(false)
            && deadline.is_some_and(|deadline| deadline.days == 3);
        let triage = if needs_triage { ", with a forensic triage" } else { "" };
        format!("{period}{triage}: {}", facts.directive_inputs().join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Table 1 of the directive: exploited, exposed, automatable and total impact, and the timeline.
    const TABLE: [(&str, &str); 16] = [
        ("yyyy", "3 days from first seen, with a forensic triage"),
        ("yyyn", "3 days from first seen"),
        ("yyny", "3 days from first seen, with a forensic triage"),
        ("yynn", "14 days from first seen"),
        ("ynyy", "3 days from first seen, with a forensic triage"),
        ("ynyn", "14 days from first seen"),
        ("ynny", "14 days from first seen"),
        ("ynnn", "14 days from first seen"),
        ("nyyy", "3 days from first seen"),
        ("nyyn", "14 days from first seen"),
        ("nyny", "14 days from first seen"),
        ("nynn", "60 days from first seen"),
        ("nnyy", "60 days from first seen"),
        ("nnyn", "60 days from first seen"),
        ("nnny", "Fix on the next system upgrade"),
        ("nnnn", "Fix on the next system upgrade"),
    ];

    fn facts(inputs: &str) -> DueFacts {
        let flag = |index: usize| inputs.as_bytes()[index] == b'y';
        DueFacts {
            is_exploited: flag(0),
            exposure: if flag(1) { Exposure::Exposed } else { Exposure::Internal },
            ssvc: Ssvc { is_automatable: Some(flag(2)), is_total: Some(flag(3)) },
            ..DueFacts::default()
        }
    }

    #[test]
    fn the_preset_follows_each_row_of_the_table() {
        for (inputs, timeline) in TABLE {
            let explanation = Schedule::Bod2604.explain(&facts(inputs), None);
            assert_eq!(explanation.split_once(':').unwrap().0, timeline, "{inputs}");
        }
    }

    #[test]
    fn unknown_inputs_take_the_stricter_value() {
        let unknown = DueFacts::default();
        assert_eq!(
            Schedule::Bod2604.deadline(&unknown),
            Schedule::Bod2604.deadline(&facts("nyyy"))
        );
        assert_eq!(Schedule::Bod2604.explain(&unknown, None).matches("counts as").count(), 3);
    }

    #[test]
    fn the_earlier_of_listing_and_first_sighting_starts_the_clock() {
        let day = |number: i64| Timestamp(number * DAY_MS);
        let listed = DueFacts { listed_at: Some(day(100)), ..facts("ynnn") };
        let deadline = Schedule::Bod2604.deadline(&listed).unwrap();

        assert_eq!([day(90), day(200)].map(|seen| deadline.due_at(seen)), [day(104), day(114)]);
        assert!(
            Schedule::Bod2604.explain(&listed, Some(day(114))).contains("from its KEV listing")
        );
        assert_eq!(Schedule::default().deadline(&listed).unwrap().due_at(day(200)), day(207));
    }
}
