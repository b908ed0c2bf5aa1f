//! Checks the documentation for broken links. The tests of `kedgectl` and `kedge` check its command
//! lines.

use kedge_tidy::manual::{dead_links, pages};

#[test]
fn no_link_is_broken() {
    let pages = pages();
    assert!(pages.len() > 20, "too few pages found; did the documentation move?");
    let dead: Vec<String> = pages.iter().flat_map(dead_links).collect();
    assert!(dead.is_empty(), "\n{}\n", dead.join("\n"));
}
