//! Tests the lists of package names and versions that registries publish.

use crate::support::{advisories, read};
use kedge_artifact::advisory::Verdict;
use kedge_feeds::ParseError;

const GEMS: &[u8] =
    b"created_at: 2030-01-01T00:00:00Z\n---\nrack 1.0,1.1-java,2.0 0cc175b9c0f1b6a8\n\
    rails 7.0 0cc175b9c0f1b6a8\nrack -1.0,2.1 0cc175b9c0f1b6a8\n";

#[test]
fn gems_with_their_versions() {
    let (all, report) = advisories("gems", "versions", GEMS);
    let rows: Vec<_> = all
        .iter()
        .map(|it| (it.vulnerability.id.as_str(), &it.affected[0]))
        .map(|(id, row)| (id, row.package.as_str(), row.versions.join(" "), row.verdict))
        .collect();
    let row = |id, name, versions: &str| (id, name, versions.to_owned(), Verdict::Unaffected);
    let expected = [row("gems:rack", "rack", "1.1 2.0 2.1"), row("gems:rails", "rails", "7.0")];
    assert_eq!(rows, expected, "taken back, built for a platform, and later versions");
    assert_eq!(report.skipped, 0);
}

#[test]
fn node_packages_keep_their_prereleases() {
    let (all, _) = advisories("npms", "-/versions", b"@a/b 1.0.0,2.0.0-rc.1\nlodash 4.17.21\n");
    assert_eq!(all[0].affected[0].package, "@a/b");
    assert_eq!(all[0].affected[0].versions, ["1.0.0", "2.0.0-rc.1"]);
}

#[test]
fn rejects_an_invalid_index() {
    for bad in [
        &b""[..],
        b"---\n",
        b"{\"name\":\"versions\"}",
        b"<html>\nService Unavailable\n",
        b"\xff\xfe 1.0\n",
    ] {
        let refused = read("gems", "versions", bad).unwrap_err();
        assert!(matches!(refused, ParseError::Format(_)), "{bad:?}: {refused}");
    }
    let mut many_bad = GEMS.to_vec();
    many_bad.extend(b"one\ntwo\nthree\nfour\n");
    assert!(matches!(read("gems", "versions", &many_bad), Err(ParseError::TooManyBad { .. })));
}
