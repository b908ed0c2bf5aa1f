//! The EPSS table, which takes about 16 bytes per CVE in memory.
//!
//! In the file, it is compressed with zstd and contains the date, the unit, and then for each CVE
//! in order: the delta from the previous key, the score and the percentile. The unit is 10^-9 or
//! 10^-5 (FIRST publishes five digits).

use super::damaged;
use super::format::{pack, push_number, take_number, unpack};
use super::segment::DatasetError;
use crate::limits;
use kedge_artifact::advisory::Epss;
use kedge_artifact::time::Timestamp;
use std::collections::BTreeMap;

/// Fixed-point scale: the stored value of a score of 1.
const ONE: f64 = 1e9;

/// Scores with five digits are multiples of this value.
const COARSE: u32 = 10_000;

/// All scores, sorted by CVE key.
#[derive(Debug, Default)]
pub(super) struct Scores {
    date: Timestamp,
    keys: Vec<u64>,
    values: Vec<[u32; 2]>,
}

pub(super) fn encode(scores: &BTreeMap<u64, Epss>) -> std::io::Result<Vec<u8>> {
    let date = scores.values().map(|entry| entry.date.0).max().unwrap_or_default();
    let parts = |entry: &Epss| [entry.score, entry.percentile].map(|s| (s * ONE).round() as u32);
    let coarse = scores.values().flat_map(parts).all(|value| value.is_multiple_of(COARSE));
    let unit = if coarse { COARSE } else { 1 };
    let mut bytes = date.to_le_bytes().to_vec();
    push_number(&mut bytes, u64::from(unit));
    let mut last = 0;
    for (key, entry) in scores {
        push_number(&mut bytes, key - last);
        parts(entry).iter().for_each(|value| push_number(&mut bytes, u64::from(value / unit)));
        last = *key;
    }
    pack(&bytes)
}

impl Scores {
    pub(super) const EMPTY: Self =
        Self { date: Timestamp(0), keys: Vec::new(), values: Vec::new() };

    pub(super) fn decode(packed: &[u8]) -> Result<Self, DatasetError> {
        let broken = || damaged("invalid EPSS table");
        let bytes = unpack(packed, limits::RESIDENT_SECTION_BYTES).ok_or_else(broken)?;
        let (date, mut rest) = bytes.split_first_chunk::<8>().ok_or_else(broken)?;
        let unit = take_number(&mut rest).ok_or_else(broken)?;
        let mut scores = Self { date: Timestamp(i64::from_le_bytes(*date)), ..Self::default() };
        let mut key: u64 = 0;
        while !rest.is_empty() {
            let mut next = || take_number(&mut rest).ok_or_else(broken);
            let (distance, score, percentile) = (next()?, next()?, next()?);
            key = key.checked_add(distance).ok_or_else(broken)?;
            let value = |parts: u64| {
                parts.checked_mul(unit).and_then(|v| u32::try_from(v).ok()).ok_or_else(broken)
            };
            scores.keys.push(key);
            scores.values.push([value(score)?, value(percentile)?]);
            if scores.keys.len() > limits::EPSS_ROWS {
                return Err(damaged(&format!(
                    "the EPSS table exceeds the limit of {} rows",
                    limits::EPSS_ROWS
                )));
            }
        }
        Ok(scores)
    }

    pub(super) fn len(&self) -> u64 {
        self.keys.len() as u64
    }

    pub(super) fn get(&self, key: u64) -> Option<Epss> {
        self.keys.binary_search(&key).ok().map(|index| self.entry(index))
    }

    /// Returns all entries, sorted by CVE.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, Epss)> {
        self.keys.iter().enumerate().map(|(index, key)| (*key, self.entry(index)))
    }

    fn entry(&self, index: usize) -> Epss {
        let [score, percentile] = self.values[index].map(|value| f64::from(value) / ONE);
        Epss { score, percentile, date: self.date }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scores_round_trip() {
        let texts = ["0", "0.00042", "0.97530", "0.05012", "0.1", "0.3", "0.99999", "1"];
        for last in ["0.5", "0.123456789"] {
            let numbers = texts.into_iter().chain([last]).map(|text| text.parse::<f64>().unwrap());
            let date = Timestamp(1_000);
            let entry = |score: f64| Epss { score, percentile: score, date };
            let table: BTreeMap<u64, Epss> =
                numbers.enumerate().map(|(n, score)| (n as u64 * 1000, entry(score))).collect();
            let read = Scores::decode(&encode(&table).unwrap()).unwrap();
            assert_eq!(read.iter().collect::<BTreeMap<_, _>>(), table);
            assert_eq!((read.get(1000), read.get(1)), (table.get(&1000).copied(), None));
        }
        let empty = Scores::decode(&encode(&BTreeMap::new()).unwrap()).unwrap();
        assert_eq!(empty.len(), 0);
    }
}
