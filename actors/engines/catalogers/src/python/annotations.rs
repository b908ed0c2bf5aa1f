//! The `# via` comments with which pip-compile and uv record who needs each requirement.
//!
//! Format: pip-tools, `piptools/writer.py`. A comment follows its requirement, on the same line or on the next
//! ones. A source is a distribution, `-r FILE`, `-c FILE`, or `PROJECT (FILE)`.

use super::names::requirement_name;
use crate::listing::{Listing, json};
use std::collections::HashMap;

/// Adds the edges and roots. `indexes` has the file's packages by name.
pub(super) fn connect(
    listing: &mut Listing,
    bytes: &[u8],
    indexes: &HashMap<String, u32>,
    development: bool,
) {
    let mut current = None;
    let mut is_in_list = false;

    for line in json::text(bytes).lines() {
        if line.starts_with(|c: char| !c.is_whitespace()) {
            current = requirement_name(line).and_then(|name| indexes.get(&name).copied());
            is_in_list = false;
        }

        let Some((package, (_, comment))) = current.zip(line.split_once("# ")) else { continue };
        let sources = match comment.strip_prefix("via") {
            Some(sources) => sources,
            None if is_in_list && comment.starts_with(' ') => comment,
            None => continue,
        };
        is_in_list = true;

        for source in sources.split(',').map(str::trim) {
            if source.starts_with("-r ") || source.ends_with(')') {
                listing.root("", package, "", development);
            } else if let Some(from) = requirement_name(source).and_then(|it| indexes.get(&it)) {
                listing.need(*from, package);
            }
        }
    }
}
