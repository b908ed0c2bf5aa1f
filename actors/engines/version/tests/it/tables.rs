//! Tests the tables in `testdata/SCHEME.txt`, which were written from each scheme's specification
//! or manual, as cited in their comments.
//!
//! In a line such as `a < b = c < d`, every pair is compared in both directions, which also checks
//! transitivity. `! text` must be rejected. A *row* is one written relation.
//!
//! The tables agree with the package managers that could be run (dpkg, rpm, apk-tools, pacman,
//! portage, npm, pip, Maven, RubyGems, Composer, Elixir, R, Conan), except for the differences that
//! each module documents.

use kedge_version::{EpochPolicy, Options, Scheme};
use std::cmp::Ordering;

macro_rules! table {
    ($name:literal) => {
        include_str!(concat!("../../testdata/", $name, ".txt"))
    };
}

fn table(scheme: Scheme) -> &'static str {
    match scheme {
        Scheme::Deb => table!("deb"),
        Scheme::Rpm => table!("rpm"),
        Scheme::Apk => table!("apk"),
        Scheme::Alpm => table!("alpm"),
        Scheme::Portage => table!("portage"),
        Scheme::Semver => table!("semver"),
        Scheme::Npm => table!("npm"),
        Scheme::Pep440 => table!("pep440"),
        Scheme::Maven => table!("maven"),
        Scheme::Go => table!("go"),
        Scheme::Gem => table!("gem"),
        Scheme::Nuget => table!("nuget"),
        Scheme::Composer => table!("composer"),
        Scheme::Hex => table!("hex"),
        Scheme::Pub => table!("pub"),
        Scheme::Cran => table!("cran"),
        Scheme::Hackage => table!("hackage"),
        Scheme::Conan => table!("conan"),
        Scheme::Julia => table!("julia"),
        Scheme::Bitnami => table!("bitnami"),
        Scheme::Openssl => table!("openssl"),
        Scheme::Jvm => table!("jvm"),
        Scheme::Kb => table!("kb"),
        Scheme::Fuzzy => table!("fuzzy"),
    }
}

fn lines(scheme: Scheme) -> impl Iterator<Item = &'static str> {
    table(scheme).lines().filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Returns the versions in a line with their ranks. Equal versions share a rank.
fn ranked(line: &str) -> Vec<(usize, &str)> {
    let ranks = line.split(" < ").enumerate();
    ranks.flat_map(|(rank, part)| part.split(" = ").map(move |version| (rank, version))).collect()
}

/// Returns every version in a scheme's table.
pub(crate) fn versions(scheme: Scheme) -> Vec<&'static str> {
    let ordered = lines(scheme).filter(|line| !line.starts_with("! "));
    ordered.flat_map(ranked).map(|(_, version)| version).collect()
}

#[test]
fn every_scheme_follows_its_rules() {
    // Use the epoch policy that is a total order. The other has its own test.
    let options = Options { rpm_epoch: EpochPolicy::Zero };
    for scheme in Scheme::ALL {
        let (mut rows, mut refused, mut broken) = (0, 0, Vec::new());
        for line in lines(scheme) {
            if let Some(text) = line.strip_prefix("! ") {
                refused += 1;
                if scheme.validate(text).is_ok() {
                    broken.push(format!("{text:?} must be refused"));
                }
                continue;
            }
            let versions = ranked(line);
            rows += versions.len() - 1;
            for (i, a) in &versions {
                for (j, b) in &versions {
                    let found = scheme.compare_with(a, b, options);
                    if found != Ok(i.cmp(j)) {
                        broken.push(format!("{a} against {b}: {found:?}"));
                    }
                }
            }
        }
        println!("{scheme}: {rows} rows, {refused} refused texts");
        assert!(broken.is_empty(), "{scheme}:\n{}", broken.join("\n"));
        assert!(rows >= 30, "{scheme}: {rows} rows are too few");
    }
}

#[test]
fn apk_reads_no_further_than_to_the_first_difference() {
    // From Alpine's advisories for xen and phpmyadmin.
    for (installed, fixed, order) in [
        ("4.9.0-r3", "4.10-1-r1", Some(Ordering::Less)),
        ("4.11.1-r0", "4.10-1-r1", Some(Ordering::Greater)),
        ("4.10.0-r2", "4.10-1-r1", None),
        ("4.7.9-r0", "4.8.0.-r1", Some(Ordering::Less)),
        ("4.8.0-r1", "4.8.0.-r1", None),
        ("1.0-r0", "unknown", None),
    ] {
        assert_eq!(Scheme::Apk.compare(installed, fixed).ok(), order, "{installed} {fixed}");
    }
}

#[test]
fn rpm_epochs_follow_the_policy() {
    use kedge_version::rpm;
    // By default, epochs are compared only if both versions have one.
    assert_eq!(Scheme::Rpm.compare("1:1.0-1", "2.0-1"), Ok(Ordering::Less));
    assert_eq!(Scheme::Rpm.compare("1:1.0-1", "0:2.0-1"), Ok(Ordering::Greater));
    let zero = Options { rpm_epoch: EpochPolicy::Zero };
    assert_eq!(Scheme::Rpm.compare_with("1:1.0-1", "2.0-1", zero), Ok(Ordering::Greater));
    assert_eq!(Scheme::Rpm.compare_with("0:1.0-1", "1.0-1", zero), Ok(Ordering::Equal));
    assert_eq!(rpm::epoch("2:1.0-1"), Some("2"));
    assert_eq!(rpm::epoch("1.0-1"), None);
}

#[test]
fn strips_version_parts() {
    use kedge_version::{apk, bitnami, go, jvm, rpm, semver};
    assert_eq!(apk::without_revision("1.2_rc1-r3"), "1.2_rc1");
    assert_eq!(apk::without_revision("1.2-rX"), "1.2-rX");
    assert_eq!(rpm::without_release("1:1.2-3.el9"), "1:1.2");
    assert_eq!(bitnami::without_revision("1.2.3-4"), "1.2.3");
    assert_eq!(bitnami::without_revision("1.2.3-rc1"), "1.2.3-rc1");
    assert_eq!(jvm::without_build("17.0.9+9-LTS"), "17.0.9");
    assert_eq!(jvm::without_build("1.8.0_392-b08"), "1.8.0_392");
    assert_eq!(jvm::without_build("17.0.9_9-jre"), "17.0.9");
    assert_eq!(jvm::without_build("9-beta"), "9-beta");
    assert_eq!(go::clean("go1.22.1 X:boringcrypto"), "1.22.1");
    assert_eq!(go::clean("v2.0.0+incompatible"), "2.0.0");
    assert!(go::is_untagged_pseudo("v0.0.0-20210101000000-abcdefabcdef"));
    assert!(!go::is_untagged_pseudo("v1.2.3-0.20210101000000-abcdefabcdef"));
    assert!(!go::is_untagged_pseudo("v0.0.0-rc1"));
    assert!(go::is_untagged_pseudo("v2.0.0-20210101000000-abcdefabcdef"));
    for good in ["0.0.0", "1.2.3-0.a-b.9+00.x", "1.0.0--"] {
        assert_eq!(semver::validate_strict(good), Ok(()), "{good}");
    }
    for bad in
        ["1.0", "v1.0.0", "01.0.0", "1.0.0-01", "1.0.0-a..b", "1.0.0+", "1.0.0-a_b", " 1.0.0"]
    {
        assert!(semver::validate_strict(bad).is_err(), "{bad}");
    }
}
