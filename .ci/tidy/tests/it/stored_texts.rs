//! Text that the state machine writes is hashed into the state digest. Rewording it makes an upgraded
//! node diverge from the others and stop.

use kedge_tidy::root;
use kedge_tidy::source::{Source, sources, strings};
use std::collections::BTreeSet;

const PINNED: &str = ".ci/tidy/stored-texts.txt";

fn state_sources() -> impl Iterator<Item = &'static Source> {
    sources().iter().filter(|source| source.name.starts_with("storage/state/src/"))
}

#[test]
fn rejections_come_from_the_message_catalog() {
    assert!(state_sources().any(|source| source.text.contains("Rejection::of(")));
    let model = sources().iter().filter(|source| source.name.starts_with("storage/model/src/"));
    let found: Vec<&str> = state_sources()
        .chain(model)
        .filter(|source| source.text.contains("Rejection::new("))
        .map(|source| source.name.as_str())
        .collect();
    assert!(found.is_empty(), "use Rejection::of with a kedge_model::message in {found:?}");
}

/// Alert notes, job failures and audit subjects are stored as text.
#[test]
fn texts_outside_the_catalog_are_pinned() {
    let found: BTreeSet<String> = state_sources()
        .flat_map(|source| strings(&source.text))
        .filter(|literal| literal.contains(' '))
        .map(|literal| literal.split("\\\n").map(str::trim_start).collect())
        .collect();
    let file = std::fs::read_to_string(root().join(PINNED)).unwrap();
    let pinned: BTreeSet<String> =
        file.lines().filter(|line| line.starts_with('"')).map(str::to_owned).collect();
    let (added, gone) = (&found - &pinned, &pinned - &found);
    assert!(
        added.is_empty() && gone.is_empty(),
        "not in {PINNED}: {added:#?}\nno longer in the code: {gone:#?}\n\
         A stored text may change only with a new cluster version. Prefer kedge_model::message."
    );
}
