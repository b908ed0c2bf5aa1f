//! Incrementally updates long lists that are sorted newest first. If rows were only added or
//! updated, it is enough to fetch the start of the list. The remainder equals the old list without
//! the rows that moved to the start.

use crate::cache::{Note, Validators};
use crate::http::{FetchError, FetchOutcome};
use crate::limits::{LIST_AGE_MS, LIST_BEGINNING_BYTES};
use crate::location::Location;
use crate::site::{Site, blocking};
use std::collections::HashSet;

/// Fetches a list into the cache. Returns `None` if the source does not have it.
pub(crate) async fn newest_first(site: &Site<'_>, path: &str) -> Result<Option<Note>, FetchError> {
    let place = site.base.join(path);
    let key = place.key();
    let known = site.cache.note(&key);
    if let (Some(known), Location::Web(url)) = (&known, &place) {
        // Periodically download the whole list, regardless of its first rows.
        let age = known.since.map(|read| site.now.0 - read.0);
        let is_long = known.bytes > LIST_BEGINNING_BYTES * 2;
        if is_long && age.is_some_and(|age| (0..LIST_AGE_MS).contains(&age)) {
            let beginning = site.http.fetch_prefix(url, LIST_BEGINNING_BYTES, &known.validators);
            let beginning = site.http.unless_stalled(url, beginning).await;
            // On any error, fall back to downloading the whole list, with retries.
            match beginning.unwrap_or(FetchOutcome::Absent) {
                FetchOutcome::Unchanged => return Ok(Some(known.clone())),
                FetchOutcome::Absent => {}
                FetchOutcome::Fresh((start, length), validators) => {
                    let old = std::fs::read(site.cache.body(&known.digest)).unwrap_or_default();
                    if let Some(list) = continued(&start, &old, length) {
                        return keep(site, &place, list, validators, known).await.map(Some);
                    }
                }
            }
        }
    }
    let Some(note) = site.document(path).await? else { return Ok(None) };
    if known.as_ref() == Some(&note) {
        return Ok(Some(note));
    }
    let note = Note { since: Some(site.now), ..note };
    let (cache, remembered) = (site.cache.clone(), note.clone());
    blocking(&place, move || cache.store_note(&key, &remembered)).await?;
    Ok(Some(note))
}

async fn keep(
    site: &Site<'_>,
    place: &Location,
    list: Vec<u8>,
    validators: Validators,
    known: &Note,
) -> Result<Note, FetchError> {
    let (file, since) = (site.cache.scratch(), known.since);
    let written = file.clone();
    blocking(place, move || std::fs::write(written, list)).await?;
    site.keep(place.key(), place, file, Note { validators, since, ..Note::default() }).await
}

/// Reconstructs the new list from its start and the old list. Returns `None` if the result does not
/// match `length` and `start`, which means that other rows changed too.
fn continued(start: &[u8], old: &[u8], length: u64) -> Option<Vec<u8>> {
    let lines = |text: &'_ [u8]| -> Vec<Vec<u8>> {
        text.split_inclusive(|byte| *byte == b'\n').map(<[u8]>::to_vec).collect()
    };
    let (mut fresh, old) = (lines(start), lines(old));
    // The last line of the fetched range is usually incomplete.
    fresh.pop();
    let known: HashSet<&Vec<u8>> = old.iter().collect();
    let added = fresh.iter().position(|line| known.contains(line))?;
    fresh.truncate(added);
    let moved: HashSet<&[u8]> = fresh.iter().filter_map(|line| name(line)).collect();
    let stays = |line: &&Vec<u8>| name(line).is_none_or(|name| !moved.contains(name));
    let list: Vec<u8> = fresh.iter().chain(old.iter().filter(stays)).flatten().copied().collect();
    (list.len() as u64 == length && list.starts_with(start)).then_some(list)
}

/// Returns the record name in a row: whichever of the two fields is not a timestamp. Timestamps
/// start with a year and contain colons; IDs and paths may do either, but not both.
fn name(line: &[u8]) -> Option<&[u8]> {
    let comma = line.iter().position(|byte| *byte == b',')?;
    let (first, second) = (&line[..comma], line[comma + 1..].trim_ascii_end());
    let is_time = |field: &[u8]| {
        let field = field.strip_prefix(b"\"").unwrap_or(field);
        field.starts_with(b"20") && field.get(10) == Some(&b'T') && field.contains(&b':')
    };
    Some(if is_time(first) { second } else { first })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(rows: &[(u32, &str)]) -> String {
        let row = |(day, id): &(u32, &str)| format!("2026-01-{day:02}T00:00:00Z,{id}\n");
        rows.iter().map(row).collect()
    }

    #[test]
    fn the_beginning_is_enough_when_rows_were_added() {
        let old = list(&[(5, "E"), (4, "D"), (3, "C"), (2, "B"), (1, "A")]);
        // B has changed, F is new.
        let new = list(&[(7, "B"), (6, "F"), (5, "E"), (4, "D"), (3, "C"), (1, "A")]);
        let start = &new.as_bytes()[..80];
        let found = continued(start, old.as_bytes(), new.len() as u64);
        assert_eq!(String::from_utf8(found.unwrap()).unwrap(), new);
        // A was also removed, which the length reveals.
        let new = list(&[(7, "B"), (6, "F"), (5, "E"), (4, "D"), (3, "C")]);
        assert_eq!(continued(&new.as_bytes()[..80], old.as_bytes(), new.len() as u64), None);
        // More rows changed than the fetched range shows.
        let new = list(&[(9, "B"), (9, "C"), (9, "D"), (9, "F"), (5, "E"), (1, "A")]);
        assert_eq!(continued(&new.as_bytes()[..80], old.as_bytes(), new.len() as u64), None);
    }
}
