//! The mean time to fix, from the rows of the report `time-to-fix`.

use crate::Context;
use crate::error::AppError;
use crate::findings::list::Reader;
use crate::limits::{FIX_TIME_CACHE_ASSETS_MIN, FIX_TIME_CACHE_TTL};
use crate::reporting::reports::open_report;
use kedge_actors::reports::{Cell, ReportPart};
use kedge_api::kedge::weekly_report::FixTime;
use kedge_model::report::Definition;
use kedge_model::tokens::AccountName;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::Instant;

/// By account, and by whether the reader sees only images.
pub(crate) type FixTimeCache = Mutex<HashMap<(AccountName, bool), (Instant, FixTimes)>>;

#[derive(Debug, Clone, Default)]
pub(crate) struct FixTimes {
    pub(super) means: Vec<FixTime>,
    /// Number of tags and sources with earlier versions that could not be checked.
    pub(super) incomplete_count: u64,
}

pub(super) async fn get(
    cx: &Context,
    reader: &Reader,
    asset_count: u64,
) -> Result<FixTimes, AppError> {
    let key = (reader.account.clone(), reader.assets.images_only);
    let cached = {
        let mut cache = cx.reporting.fix_times.lock();
        cache.retain(|_, (at, _)| at.elapsed() < FIX_TIME_CACHE_TTL);
        cache.get(&key).map(|(_, times)| times.clone())
    };
    if let Some(times) = cached {
        return Ok(times);
    }
    let times = measure(cx, reader).await?;
    if asset_count >= FIX_TIME_CACHE_ASSETS_MIN {
        cx.reporting.fix_times.lock().insert(key, (Instant::now(), times.clone()));
    }
    Ok(times)
}

async fn measure(cx: &Context, reader: &Reader) -> Result<FixTimes, AppError> {
    let definition = Definition {
        template: "time-to-fix".to_owned(),
        filters: vec![("severity".to_owned(), "high".to_owned())],
        columns: ["severity", "fixed", "days"].map(str::to_owned).to_vec(),
    };
    let mut table = open_report(cx, reader.clone(), definition, false, None).await?;
    let (mut sums, mut incomplete_count) = ([("critical", 0_u64, 0.0_f64), ("high", 0, 0.0)], 0);
    while let ReportPart::Rows(rows) = table.next().await? {
        for row in rows {
            incomplete_count += u64::from(row.first() == Some(&Cell::Absent));
            let [Cell::Text(severity), Cell::Time(_), Cell::Score(days)] = row.as_slice() else {
                continue;
            };
            if let Some(sum) = sums.iter_mut().find(|sum| severity.eq_ignore_ascii_case(sum.0)) {
                sum.1 += 1;
                sum.2 += days;
            }
        }
    }
    let means = sums.map(|(severity, fixed_count, days)| FixTime {
        severity: severity.to_owned(),
        fixed_count,
        mean_days: (fixed_count > 0).then(|| days / fixed_count as f64),
    });
    Ok(FixTimes { means: means.to_vec(), incomplete_count })
}
