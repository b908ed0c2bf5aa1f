//! The scope, precedence and effect of VEX statements.

use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Matches;
use kedge_artifact::go::GoCode;
use kedge_artifact::package::PackageKind::{Deb, Go, Java, Npm, Python};
use kedge_artifact::package::{Package, PackageDetails};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{Relationship, RelationshipKind, Sbom};
use kedge_artifact::time::Timestamp;
use kedge_artifact::vex::{SBOM_DESCRIBES, Statement, StatementError, StatementSource, Status};
use kedge_matcher::{AttachedVex, MatchOptions, find_matches};
use std::sync::Arc;

use crate::fixture::*;

fn statement_for(status: Status, products: &[&str]) -> Statement {
    Statement {
        vulnerabilities: vec!["CVE-1".into()],
        products: products.iter().map(|product| (*product).to_owned()).collect(),
        subcomponents: Vec::new(),
        status,
        justification: String::new(),
        text: String::new(),
        author: "vendor".into(),
        document: String::new(),
        at: None,
    }
}

fn clears(products: &[&str]) -> Statement {
    statement_for(Status::NotAffected, products)
}

fn with_purl(mut package: Package, purl: &str) -> Package {
    package.purl = purl.into();
    package
}

fn run(sbom: &Sbom, feed: &Feed, vex: Vec<Statement>) -> Matches {
    find_matches(sbom, feed, &MatchOptions { vex: vec![Arc::new(vex)], ..MatchOptions::default() })
}

fn lodash() -> Sbom {
    let lodash = package(Npm, "lodash", "4.17.20");
    sbom(None, vec![with_purl(lodash, "pkg:npm/lodash@4.17.20")])
}

fn lodash_feed() -> Feed {
    feed(vec![row("npm", "lodash", "GHSA-1").aliases(&["CVE-1"])])
}

#[test]
fn two_statuses_suppress_and_two_annotate() {
    let check = |status, rule: Option<&str>| {
        let mut statement = statement_for(status, &["pkg:npm/lodash@4.17.20"]);
        statement.justification = "vulnerable_code_not_present".into();
        statement.document = "doc-7".into();
        let result = run(&lodash(), &lodash_feed(), vec![statement]);
        let expect: Vec<String> = rule.iter().map(|rule| format!("{rule} GHSA-1 lodash")).collect();
        assert_eq!(suppressed(&result), expect);
        let taken = result.suppressed.iter().map(|taken| &taken.finding);
        let finding = result.findings.iter().chain(taken).next().unwrap();
        assert_eq!(finding.vex.as_ref().map(|remark| remark.status), Some(status));
        for taken in &result.suppressed {
            for part in ["vendor", "vulnerable_code_not_present", "doc-7"] {
                assert!(taken.reason.contains(part), "{}", taken.reason);
            }
        }
    };
    check(Status::NotAffected, Some("vex_not_affected"));
    check(Status::Fixed, Some("vex_fixed"));
    check(Status::Affected, None);
    check(Status::UnderInvestigation, None);
}

#[test]
fn products_are_compared_as_package_urls() {
    let bash = source(package(Deb, "libssl3", "3.0.11-1"), "openssl", None);
    let bash = with_purl(bash, "pkg:deb/debian/libssl3@3.0.11-1?arch=amd64&distro=debian-12.5");
    let sbom = sbom(distro("debian", "12"), vec![bash]);
    let feed = feed(vec![row("debian:12", "openssl", "CVE-1")]);
    let check = |product: &str, expect: bool| {
        let result = run(&sbom, &feed, vec![clears(&[product])]);
        assert_eq!(result.findings.is_empty(), expect, "{product}");
    };
    for same in [
        "pkg:deb/debian/libssl3@3.0.11-1",
        "pkg:deb/debian/libssl3",
        "pkg:deb/libssl3@3.0.11-1",
        "pkg:deb/debian/libssl3@0:3.0.11-1?arch=x86_64",
        "pkg:deb/debian/libssl3?distro=debian-12&vcs_url=x",
        "pkg:deb/debian/openssl@3.0.11-1?arch=source",
    ] {
        check(same, true);
    }
    for other in [
        "pkg:deb/debian/libssl3@3.0.11-2",
        "pkg:deb/ubuntu/libssl3@3.0.11-1",
        "pkg:deb/debian/libssl3?arch=arm64",
        "pkg:deb/debian/libssl3?distro=debian-1",
        "pkg:deb/debian/openssl?arch=amd64",
        "pkg:rpm/debian/libssl3",
        "pkg:deb/debian",
        "cpe:2.3:a:openssl:openssl:*:*:*:*:*:*:*:*",
        "",
    ] {
        check(other, false);
    }
}

#[test]
fn the_newest_statement_wins_and_ties_go_to_the_most_cautious() {
    let at = |status, at: Option<i64>| {
        let at = at.map(Timestamp);
        Statement { at, ..statement_for(status, &["pkg:npm/lodash"]) }
    };
    let check = |statements: [Statement; 2], expect: Status| {
        let reversed = statements.iter().rev().cloned().collect();
        for vex in [statements.to_vec(), reversed] {
            let result = run(&lodash(), &lodash_feed(), vex);
            let taken = result.suppressed.iter().map(|taken| &taken.finding);
            let finding = result.findings.iter().chain(taken).next().unwrap();
            assert_eq!(finding.vex.as_ref().unwrap().status, expect);
        }
    };
    use Status::{Affected, NotAffected};
    check([at(NotAffected, Some(2)), at(Affected, Some(1))], NotAffected);
    check([at(NotAffected, Some(1)), at(Affected, Some(2))], Affected);
    check([at(NotAffected, Some(1)), at(Affected, None)], NotAffected);
    check([at(NotAffected, Some(1)), at(Affected, Some(1))], Affected);
    // Statements about other products are ignored, whether older or newer.
    let other = Statement { products: vec!["pkg:npm/left-pad".into()], ..at(Affected, Some(9)) };
    check([at(NotAffected, Some(1)), other], NotAffected);
}

#[test]
fn images_by_digest_or_name_and_their_parts() {
    let digest = Digest::of(b"manifest");
    let mut sbom = lodash();
    sbom.target.manifest = Some(digest);
    let digest = digest.to_string();
    let check = |statement: Statement, products: &[&str], expect: bool| {
        let products = products.iter().map(|name| (*name).to_owned()).collect();
        let vex: [Arc<dyn StatementSource>; 1] = [Arc::new(vec![statement])];
        let options = MatchOptions { vex: vex.into(), products, ..MatchOptions::default() };
        let result = find_matches(&sbom, &lodash_feed(), &options);
        assert_eq!(result.findings.is_empty(), expect, "{:?}", options.vex);
    };
    let only = |part: &str, statement| Statement { subcomponents: vec![part.into()], ..statement };
    check(clears(&[&digest]), &[], true);
    check(clears(&[&Digest::of(b"other").to_string()]), &[], false);
    check(only("pkg:npm/lodash@4.17.20", clears(&[&digest])), &[], true);
    check(only("pkg:npm/lodash@4.17.21", clears(&[&digest])), &[], false);
    check(only("pkg:npm/lodash", clears(&["pkg:npm/other"])), &[], false);
    let app = "pkg:oci/app?repository_url=registry.example.com%2Fapp";
    check(clears(&["pkg:oci/app"]), &[app], true);
    check(clears(&["pkg:oci/app"]), &[], false);
    check(clears(&["pkg:oci/app?repository_url=registry.example.com"]), &[app], true);
    check(clears(&["pkg:oci/app?repository_url=registry.example.com%2Fteam"]), &[app], false);
    check(clears(&["pkg:oci/app?repository_url=elsewhere.example.com%2Fapp"]), &[app], false);
}

#[test]
fn a_container_covers_packages_that_only_it_contains() {
    let jar = |name: &str| {
        with_purl(
            package(Java, &format!("org:{name}"), "1.0"),
            &format!("pkg:maven/org/{name}@1.0"),
        )
    };
    let edge = |from: &Package, to: &Package| Relationship {
        from: from.id.clone(),
        to: to.id.clone(),
        kind: RelationshipKind::Contains,
    };
    let (one, two, part) = (jar("one"), jar("two"), jar("part"));
    let feed = feed(vec![row("maven", "org:part", "CVE-1")]);
    let mut sbom = sbom(None, vec![one.clone(), two.clone(), part.clone()]);
    sbom.relationships = vec![edge(&one, &part)];
    let about_one = || vec![clears(&["pkg:maven/org/one@1.0"])];
    assert!(run(&sbom, &feed, about_one()).findings.is_empty());
    // The same package is also in another archive, which has no statement.
    sbom.relationships.push(edge(&two, &part));
    assert_eq!(found(&run(&sbom, &feed, about_one())), ["CVE-1 org:part"]);
    let about_both = vec![clears(&["pkg:maven/org/one", "pkg:maven/org/two"])];
    assert!(run(&sbom, &feed, about_both).findings.is_empty());
}

#[test]
fn a_go_binary_covers_its_modules() {
    let go = |name: &str, main| {
        let mut package = package(Go, name, "v1.0.0");
        let (toolchain, sum, code) = (String::new(), String::new(), GoCode::default());
        package.details = PackageDetails::Go { main, toolchain, sum, code };
        with_purl(package, &format!("pkg:golang/{name}@v1.0.0"))
    };
    let (app, net) = (go("example.com/app", true), go("golang.org/x/net", false));
    let depends = |from: &Package| Relationship {
        from: from.id.clone(),
        to: net.id.clone(),
        kind: RelationshipKind::DependsOn,
    };
    let feed = feed(vec![row("go", "golang.org/x/net", "GO-1").aliases(&["CVE-1"])]);
    let mut sbom = sbom(None, vec![app.clone(), net.clone()]);
    sbom.relationships = vec![depends(&app)];
    let mut statement = clears(&["pkg:golang/example.com/app@v1.0.0"]);
    statement.subcomponents = vec!["pkg:golang/golang.org/x/net@v1.0.0".into()];
    assert!(run(&sbom, &feed, vec![statement]).findings.is_empty());
}

#[test]
fn a_group_of_cves_needs_a_statement_about_each() {
    let feed = feed(vec![row("debian:12", "x", "DSA-1").upstream(&["CVE-1", "CVE-2"])]);
    let x = with_purl(package(Deb, "x", "1-1"), "pkg:deb/debian/x@1-1");
    let sbom = sbom(distro("debian", "12"), vec![x]);
    let about = |id: &str, status| {
        let vulnerabilities = vec![id.to_owned()];
        Statement { vulnerabilities, ..statement_for(status, &["pkg:deb/debian/x"]) }
    };
    let first = || about("cve-1", Status::NotAffected);
    assert_eq!(found(&run(&sbom, &feed, vec![first()])), ["DSA-1 x"]);
    let both = vec![first(), about("CVE-2", Status::Fixed)];
    assert_eq!(suppressed(&run(&sbom, &feed, both)), ["vex_fixed DSA-1 x"]);
    let open = run(&sbom, &feed, vec![first(), about("CVE-2", Status::Affected)]);
    assert_eq!(found(&open), ["DSA-1 x"]);
    assert_eq!(open.findings[0].vex.as_ref().unwrap().status, Status::Affected);
}

#[test]
fn an_owner_covers_its_packages() {
    let mut requests = with_purl(package(Python, "requests", "2.0"), "pkg:pypi/requests@2.0");
    requests.owned_by = Some(package(Deb, "python3-requests", "").id);
    let owner = package(Deb, "python3-requests", "2.28-1");
    let owner = with_purl(owner, "pkg:deb/debian/python3-requests@2.28-1");
    let feed = feed(vec![row("pypi", "requests", "CVE-1")]);
    let sbom = sbom(distro("debian", "12"), vec![owner, requests]);
    let result = run(&sbom, &feed, vec![clears(&["pkg:deb/debian/python3-requests"])]);
    assert_eq!(suppressed(&result), ["vex_not_affected CVE-1 requests"]);
}

/// A statement source whose reads fail.
#[derive(Debug)]
struct Broken;

impl StatementSource for Broken {
    fn about(&self, _: &str, _: &dyn Fn(&str) -> bool) -> Result<Vec<Statement>, StatementError> {
        Err(StatementError("no such file".to_owned()))
    }
}

#[test]
fn findings_stay_when_statements_cannot_be_read() {
    let clears: Arc<dyn StatementSource> = Arc::new(vec![clears(&["pkg:npm/lodash"])]);
    let check = |vex: Vec<Arc<dyn StatementSource>>, found: usize, problems: usize| {
        let options = MatchOptions { vex, ..MatchOptions::default() };
        let result = find_matches(&lodash(), &lodash_feed(), &options);
        let reported = result.problems.iter().filter(|problem| problem.code == "vex_not_heeded");
        // One problem for each ID of the vulnerability.
        assert_eq!((result.findings.len(), reported.count()), (found, problems));
    };
    check(vec![Arc::clone(&clears)], 0, 0);
    check(vec![clears, Arc::new(Broken)], 1, 2);
}

#[test]
fn releases_and_epochs_are_compared_in_the_spellings_of_other_tools() {
    let feed = feed(vec![row("debian:12", "git", "CVE-1")]);
    // An imported SBOM may declare the release only once, outside the package URLs.
    for purl in
        ["pkg:deb/debian/git@1:2.39-1?distro=debian-12", "pkg:deb/debian/git@2.39-1?epoch=1"]
    {
        let git = with_purl(package(Deb, "git", "1:2.39-1"), purl);
        let sbom = sbom(distro("debian", "12"), vec![git]);
        for (rest, applies) in [
            ("@2.39-1?distro=debian-12.5&epoch=1", true),
            ("@1:2.39-1?distro=12.5", true),
            ("?distro=bookworm", true),
            ("?distro=debian", true),
            ("?os_distro=bookworm&os_name=debian&os_version=12", true),
            ("@2.39-1?epoch=2", false),
            ("@2.39-1", false),
            ("?distro=debian-11", false),
            ("?distro=11.9", false),
            ("?distro=bullseye", false),
            ("?distro=ubuntu-12", false),
            ("?os_name=debian&os_version=11", false),
        ] {
            let result = run(&sbom, &feed, vec![clears(&[&format!("pkg:deb/debian/git{rest}")])]);
            assert_eq!(result.findings.is_empty(), applies, "{purl} {rest}");
        }
    }
}

fn clears_lodash_in(sbom: &Sbom, product: &str) -> bool {
    let statement =
        Statement { subcomponents: vec!["pkg:npm/lodash".into()], ..clears(&[product]) };
    run(sbom, &lodash_feed(), vec![statement]).findings.is_empty()
}

#[test]
fn the_subject_of_an_imported_sbom_is_a_product() {
    let describing =
        |purl: &str| Sbom { problems: vec![Problem::info(SBOM_DESCRIBES, purl, "")], ..lodash() };
    let shop = describing("pkg:npm/shop@1.0.0");
    assert!(clears_lodash_in(&shop, "pkg:npm/shop"));
    assert!(!clears_lodash_in(&shop, "pkg:npm/shop@2.0.0"));
    assert!(!clears_lodash_in(&shop, "pkg:npm/other"));
    let digest = Digest::of(b"index").to_string();
    assert!(clears_lodash_in(&describing(&format!("pkg:oci/app@{digest}")), &digest));
}

#[test]
fn an_application_covers_a_library_that_no_other_one_uses() {
    let project = |edges: &[(&str, &str)]| {
        let mut sbom = lodash();
        for name in ["shop", "admin"] {
            let purl = format!("pkg:npm/{name}@1.0.0?repository_url=source");
            sbom.packages.push(with_purl(package(Npm, name, "1.0.0"), &purl));
        }
        sbom.packages.push(package(Npm, "express", "4.0.0"));
        let id = |name: &str| kedge_artifact::package::PackageId(name.into());
        for (from, to) in edges {
            let kind = RelationshipKind::DependsOn;
            sbom.relationships.push(Relationship { from: id(from), to: id(to), kind });
        }
        sbom
    };
    let edges =
        [("express", "lodash"), ("lodash", "express"), ("shop", "express"), ("admin", "lodash")];
    assert!(clears_lodash_in(&project(&edges[..3]), "pkg:npm/shop"));
    assert!(!clears_lodash_in(&project(&edges[..3]), "pkg:npm/admin"));
    assert!(!clears_lodash_in(&project(&edges[..2]), "pkg:npm/shop"), "a cycle without it");
    assert!(!clears_lodash_in(&project(&edges), "pkg:npm/shop"), "admin uses it too");
}

fn attached(statement: Statement) -> AttachedVex {
    AttachedVex {
        digest: Digest::of(b"attachment"),
        subject: Digest::of(b"index"),
        signers: vec!["release".into()],
        signed_at: Some(Timestamp(5)),
        statements: Ok(Arc::new(vec![statement])),
        names_several_images: false,
    }
}

fn run_mirrored(own: Vec<Statement>, attached_vex: Vec<AttachedVex>) -> Matches {
    let (mut sbom, digest) = (lodash(), Digest::of(b"image"));
    (sbom.target.manifest, sbom.target.platform) = (Some(digest), "linux/amd64".parse().ok());
    let products = kedge_artifact::vex::image_products(
        "mirror.example",
        "cache/app",
        Some("1"),
        Some(&digest),
    );
    let options = MatchOptions {
        vex: vec![Arc::new(own)],
        attached_vex,
        products,
        ..MatchOptions::default()
    };
    find_matches(&sbom, &lodash_feed(), &options)
}

#[test]
fn an_attached_document_may_use_the_vendors_names() {
    let [index, other] =
        ["index", "other"].map(|it| format!("pkg:oci/app@{}", Digest::of(it.as_bytes())));
    for (product, names_several_images, applies) in [
        (index.as_str(), true, true),
        (other.as_str(), false, false),
        ("pkg:docker/vendor/app", true, true),
        ("pkg:oci/vendor.example%2Fapp", true, true),
        ("pkg:oci/app?repository_url=vendor.example&tag=1&arch=amd64", true, true),
        ("pkg:oci/original", false, true),
        ("pkg:oci/worker", true, false),
        ("pkg:docker/vendor/app@2", false, false),
        ("pkg:oci/app?arch=arm64", false, false),
        ("pkg:docker/vendor/app?platform=linux%2Farm64", false, false),
        ("pkg:npm/lodash", true, true),
        ("pkg:npm/left", false, false),
    ] {
        let document = AttachedVex { names_several_images, ..attached(clears(&[product])) };
        let result = run_mirrored(vec![], vec![document]);
        assert_eq!(result.findings.is_empty(), applies, "{product}");
        let remark = result.problems.iter().find(|it| it.code == "attached_vex_not_applied");
        assert_eq!(remark.map(|it| it.message.contains(product)), (!applies).then_some(true));
    }
}

#[test]
fn own_statements_override_attached_ones_and_then_the_newest_wins() {
    let cleared = || attached(clears(&["pkg:npm/lodash"]));
    let affected = |at| Statement {
        at: Some(Timestamp(at)),
        ..statement_for(Status::Affected, &["pkg:npm/lodash"])
    };
    let unreadable = AttachedVex { statements: Err("truncated".into()), ..cleared() };
    let result = run_mirrored(vec![], vec![cleared(), attached(affected(4)), unreadable]);
    assert_eq!(result.suppressed[0].reason, "not affected according to vendor, signed by release");
    assert!(result.problems.iter().any(|it| it.code == "attached_vex_unreadable"));
    assert_eq!(run_mirrored(vec![], vec![cleared(), attached(affected(6))]).findings.len(), 1);
    assert_eq!(run_mirrored(vec![affected(4)], vec![cleared()]).findings.len(), 1);
}
