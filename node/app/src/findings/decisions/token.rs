//! Preview tokens, which let any node describe how a selection has changed since its preview.
//!
//! A token is a list of `ID:COUNT:HASH` items, one for each vulnerability. The ID `*` stands for all
//! vulnerabilities beyond the limit.

use crate::error::AppError;
use crate::limits::{PREVIEW_TOKEN_VULNERABILITIES_MAX, SELECTION_CHANGES_NAMED_MAX};
use std::collections::{BTreeMap, BTreeSet};

const OTHERS: &str = "*";
/// Precedes the items, so that the token of an empty selection is not empty.
const PREFIX: &str = "v1";

/// The number of findings and their hash, by vulnerability.
type Totals = BTreeMap<String, (u64, u64)>;

/// Merges the vulnerabilities that are not `named`.
fn condense(totals: &Totals, is_named: impl Fn(usize, &str) -> bool) -> Totals {
    let mut items = Totals::new();
    for (position, (id, (count, hash))) in totals.iter().enumerate() {
        let id = if is_named(position, id) && !id.contains(',') { id } else { OTHERS };
        let item = items.entry(id.to_owned()).or_default();
        *item = (item.0 + count, item.1.wrapping_add(*hash));
    }
    items
}

pub(super) fn of(totals: &Totals) -> String {
    let items = condense(totals, |position, _| position < PREVIEW_TOKEN_VULNERABILITIES_MAX);
    let items = items.iter().map(|(id, (count, hash))| format!(",{id}:{count}:{hash:x}"));
    std::iter::once(PREFIX.to_owned()).chain(items).collect()
}

fn parse(token: &str) -> Option<Totals> {
    let item = |text: &str| {
        let (rest, hash) = text.rsplit_once(':')?;
        let (id, count) = rest.rsplit_once(':')?;
        Some((id.to_owned(), (count.parse().ok()?, u64::from_str_radix(hash, 16).ok()?)))
    };
    let mut items = token.split(',');
    items.next().filter(|prefix| *prefix == PREFIX)?;
    items.map(item).collect()
}

/// Fails with a description of the change unless the selection is that of the token.
pub(super) fn check(token: &str, totals: &Totals) -> Result<(), AppError> {
    let invalid = || AppError::invalid("preview: expected the token of a preview");
    let before = parse(token).ok_or_else(invalid)?;
    let now = condense(totals, |_, id| !before.contains_key(OTHERS) || before.contains_key(id));
    let ids: BTreeSet<&String> = before.keys().chain(now.keys()).collect();
    let findings =
        |count| if count == 1 { "1 finding".into() } else { format!("{count} findings") };
    let describe = |id: &String| {
        let name = if id == OTHERS { "the remaining selection" } else { id };
        Some(match (before.get(id).copied(), now.get(id).copied()) {
            (old, new) if old == new => return None,
            (None, Some((count, _))) => format!("{name} was added ({})", findings(count)),
            (Some((old, _)), Some((new, _))) if old != new => {
                format!("{name} has {} instead of {old}", findings(new))
            }
            (Some(_), Some(_)) => format!("{name} is now in other assets or package versions"),
            (_, None) => format!("{name} is no longer selected"),
        })
    };
    let mut changes: Vec<String> = ids.into_iter().filter_map(describe).collect();
    if changes.is_empty() {
        return Ok(());
    }
    let more = changes.len().saturating_sub(SELECTION_CHANGES_NAMED_MAX);
    changes.truncate(SELECTION_CHANGES_NAMED_MAX);
    changes.extend((more > 0).then(|| format!("{more} more")));
    let text = format!(
        "the selection has changed since its preview: {}; review it and try again",
        changes.join(", ")
    );
    Err(AppError::refused(409, "selection_changed", text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn totals(items: &[(&str, u64, u64)]) -> Totals {
        items.iter().map(|(id, count, hash)| ((*id).to_owned(), (*count, *hash))).collect()
    }

    #[test]
    fn each_change_is_named() {
        let before = totals(&[("A", 1, 1), ("B", 2, 2), ("C", 3, 3), ("RHSA-1:2", 4, 4)]);
        check(&of(&before), &before).unwrap();
        let now = totals(&[("B", 3, 9), ("C", 3, 9), ("D", 1, 9), ("RHSA-1:2", 4, 4)]);
        assert_eq!(
            check(&of(&before), &now).unwrap_err().to_string(),
            "the selection has changed since its preview: A is no longer selected, B has 3 \
             findings instead of 2, C is now in other assets or package versions, D was added (1 \
             finding); review it and try again"
        );
    }

    #[test]
    fn a_change_beyond_the_listed_vulnerabilities_is_detected() {
        let ids = 0..2 * PREVIEW_TOKEN_VULNERABILITIES_MAX as u64;
        let mut all: Totals = ids.map(|id| (format!("CVE-2030-{id:04}"), (1, id))).collect();
        let token = of(&all);
        check(&token, &all).unwrap();
        all.pop_last();
        assert_eq!(check(&token, &all).unwrap_err().code(), "selection_changed");
        assert_eq!(check("", &all).unwrap_err().status(), 400);
    }
}
