//! Reports a full disk, and forecasts when each node's disk will be full.

use super::{Facts, Level, Report};
use crate::limits::FORECAST_DAYS;
use crate::system::support::NodeResponse;
use kedge_actors::disk_growth::DiskGrowth;
use kedge_actors::limits::DISK_SAMPLES_MIN;

const MORE_SPACE: &str =
    "enlarge the disk, or delete old images: see docs/guides/archive-images.md";

pub(super) fn check(facts: &Facts, report: Report<'_>) {
    if facts.is_disk_low {
        let advice = "free space on the data directory's disk; signing in, revoking access and deleting still work";
        report(Level::Fail, "the disk is nearly full and writes are rejected".to_owned(), advice);
    }
    for NodeResponse { name, result, .. } in &facts.disks {
        let (level, text, advice) = match result {
            Ok(growth) => forecast(*growth),
            Err(error) => {
                let advice =
                    "upgrade the node if it runs an older release; otherwise check its log";
                (Level::Warn, format!("was not checked: {error}"), advice)
            }
        };
        report(level, format!("the disk of node {name} {text}"), advice);
    }
}

fn forecast(growth: DiskGrowth) -> (Level, String, &'static str) {
    let DiskGrowth { room_bytes, samples_count, daily_bytes } = growth;
    let Some(room_bytes) = room_bytes else {
        let text = "was not checked: its free space is unknown".to_owned();
        return (Level::Warn, text, "check the node's log");
    };
    if room_bytes == 0 {
        return (Level::Warn, "has only its reserve left".to_owned(), MORE_SPACE);
    }
    let room = format!("has {} left", size(room_bytes));
    let Some(daily_bytes) = daily_bytes else {
        let history = format!("{samples_count} of {DISK_SAMPLES_MIN} days");
        return (Level::Ok, format!("{room}; too little history for a forecast ({history})"), "");
    };
    let Some(days) = room_bytes.checked_div(daily_bytes) else {
        return (Level::Ok, format!("{room}, and the data is not growing"), "");
    };
    let time = match days {
        0 | 1 => "about a day".to_owned(),
        2..=730 => format!("about {days} days"),
        _ => "more than 2 years".to_owned(),
    };
    let text = format!("{room}, and at {} a day will be full in {time}", size(daily_bytes));
    match days <= FORECAST_DAYS.unsigned_abs() {
        true => (Level::Warn, text, MORE_SPACE),
        false => (Level::Ok, text, ""),
    }
}

fn size(bytes: u64) -> String {
    match bytes >> 20 {
        0..10 => format!("{} KiB", bytes.div_ceil(1024)),
        mib @ 10..10_240 => format!("{mib} MiB"),
        mib => format!("{} GiB", mib >> 10),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_fills_within_90_days_is_a_warning() {
        for (room_bytes, daily_bytes, level, end) in [
            (
                Some(900 << 20),
                Some(10 << 20),
                Level::Warn,
                "10 MiB a day will be full in about 90 days",
            ),
            (Some(910 << 20), Some(10 << 20), Level::Ok, "about 91 days"),
            (Some(20 << 30), Some(5), Level::Ok, "1 KiB a day will be full in more than 2 years"),
            (Some(20 << 30), Some(0), Level::Ok, "20 GiB left, and the data is not growing"),
            (Some(20 << 30), None, Level::Ok, "too little history for a forecast (3 of 7 days)"),
            (Some(0), None, Level::Warn, "only its reserve left"),
            (None, Some(5), Level::Warn, "free space is unknown"),
        ] {
            let found = forecast(DiskGrowth { room_bytes, samples_count: 3, daily_bytes });
            assert!(found.0 == level && found.1.ends_with(end), "{found:?}");
        }
    }
}
