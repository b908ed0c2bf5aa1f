//! Shares the findings of a package between SBOMs, because building them costs more than the rest of
//! matching.
//!
//! Only packages whose lookups hit the same rows share findings, so the key need not describe the
//! SBOM. This also serves the packages whose whole result [`crate::reuse`] cannot reuse.

use std::fmt::Write as _;

use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::Package;

use crate::dedupe::Draft;
use crate::examine::PackageRows;
use crate::matchers::Lookup;
use crate::rating::RatingLookup;

/// The rated findings of a package.
#[derive(Debug)]
pub(crate) struct RatedDrafts {
    pub(crate) drafts: Vec<Draft>,
    pub(crate) lookups: Vec<RatingLookup>,
}

/// Identifies the inputs of a package's drafts within one generation. Returns `None` if they depend
/// on the package's classes or its vendor.
pub(crate) fn key(package: &Package, examined: &PackageRows<'_>, splits: bool) -> Option<String> {
    let Package { kind, name, version, purl, .. } = package;
    let mut key = String::with_capacity(512);
    write!(key, "{splits} {kind}").ok()?;
    push_texts(&mut key, [name, version, purl]);

    let mut previous: Option<&Lookup<'_>> = None;
    for hits in [&examined.hits, &examined.undecided, &examined.channel_hits] {
        key.push('|');
        for hit in hits {
            if !previous.replace(hit.lookup).is_some_and(|it| std::ptr::eq(it, hit.lookup)) {
                push_lookup(&mut key, package, hit.lookup)?;
            }
            write!(key, " {}{:?}", hit.row_number(), hit.part).ok()?;
        }
    }
    Some(key)
}

fn push_lookup(key: &mut String, package: &Package, lookup: &Lookup<'_>) -> Option<()> {
    if lookup.is_short() || (lookup.rule == MatchRule::Cpe && package.kind.is_os()) {
        return None;
    }

    let Lookup { scope, name, level, version, scheme, rule, role } = lookup;
    write!(key, ";{scope:?}{level:?}{scheme:?}{rule:?}{role:?}").ok()?;
    push_texts(key, [name, version]);
    Some(())
}

/// Texts from an SBOM may contain any separator, so each gets its length.
fn push_texts<const N: usize>(key: &mut String, texts: [&str; N]) {
    for text in texts {
        let _ = write!(key, " {}:{text}", text.len());
    }
}
