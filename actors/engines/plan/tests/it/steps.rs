//! Target versions, grouping and instructions.

use crate::fixture::*;
use kedge_artifact::advisory::SeverityRank;
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Package, PackageDetails, PackageKind, SourcePackage};
use kedge_artifact::sbom::{Relationship, RelationshipKind};
use kedge_remedy::{FixStep, FixStepKind};

fn only_step(packages: Vec<Package>, feed: &Feed) -> FixStep {
    let mut plan = Setup::default().plan(&sbom(packages), feed);
    assert_eq!(plan.steps.len(), 1, "{:?}", headlines(&plan.steps));
    plan.steps.remove(0)
}

fn targets(step: &FixStep) -> Vec<String> {
    step.packages.iter().map(|it| format!("{} {}", it.name, it.to)).collect()
}

fn texts(step: &FixStep) -> Vec<&str> {
    step.instructions.iter().map(|it| it.text.as_str()).collect()
}

#[test]
fn the_target_skips_versions_that_are_vulnerable_again() {
    let feed = Feed::default()
        .high("npm a", "CVE-2030-1", &["..1.2.0", "2.0.0..2.0.3"])
        .high("npm a", "CVE-2030-2", &["..2.0.1"])
        .high("npm a", "CVE-2030-3", &["2.0.2..2.1.0"]);
    let step = only_step(vec![npm("a", "1.0.0")], &feed);
    assert_eq!((step.to.as_str(), step.compatibility.as_str()), ("2.1.0", "major"));
    assert_eq!((step.fixed.len(), step.introduced.len()), (2, 0));
    let note =
        "In the current release series, the best version is 1.2.0; it leaves CVE-2030-2 open.";
    assert_eq!(step.notes, [note]);
}

#[test]
fn a_finding_that_only_the_target_has_is_reported() {
    let feed = Feed::default().high("npm a", "CVE-2030-1", &["..1.2.0"]).with(
        "npm a",
        "CVE-2030-2",
        SeverityRank::Critical,
        &["1.1.0.."],
    );
    let step = only_step(vec![npm("a", "1.0.0")], &feed);
    let note = "The change adds 1 finding: CVE-2030-2. It is as serious as any finding that the change fixes.";
    assert_eq!(step.notes, [note]);
}

#[test]
fn a_pre_release_is_the_target_only_if_it_is_the_only_fix() {
    let both = Feed::default().high("npm a", "CVE-2030-1", &["..2.0.0-rc.1", "2.0.0-rc.2..2.0.1"]);
    assert_eq!(only_step(vec![npm("a", "1.0.0")], &both).to, "2.0.1");
    assert_eq!(only_step(vec![npm("a", "2.0.0-beta.1")], &both).to, "2.0.0-rc.1");
    let only = Feed::default().high("npm a", "CVE-2030-1", &["..2.0.0-rc.1"]);
    let step = only_step(vec![npm("a", "1.0.0")], &only);
    assert!(step.notes[0].starts_with("2.0.0-rc.1 is a pre-release"), "{:?}", step.notes);
}

#[test]
fn a_maven_family_moves_together_but_a_group_of_projects_does_not() {
    const JACKSON: &str = "com.fasterxml.jackson.core:jackson";
    let feed = Feed::default()
        .high(&format!("maven {JACKSON}-databind"), "CVE-2030-1", &["..2.12.7.1"])
        .high("maven org.apache.commons:commons-text", "CVE-2030-2", &["..1.10.0"]);
    let jackson = [("annotations", "2.9.0"), ("databind", "2.9.8")];
    let jackson = jackson.map(|(name, version)| jar(&format!("{JACKSON}-{name}"), version));
    let step = only_step(jackson.to_vec(), &feed);
    let expected =
        [format!("{JACKSON}-databind 2.12.7.1"), format!("{JACKSON}-annotations 2.12.7")];
    assert_eq!(targets(&step), expected);
    let entry = "<artifactId>jackson-annotations</artifactId><version>2.12.7</version>";
    assert!(matches!(texts(&step)[..], [xml] if xml.contains(entry)), "{:?}", texts(&step));
    let commons =
        ["text", "csv"].map(|name| jar(&format!("org.apache.commons:commons-{name}"), "1.9"));
    assert_eq!(
        targets(&only_step(commons.to_vec(), &feed)),
        ["org.apache.commons:commons-text 1.10.0"]
    );
}

#[test]
fn versions_are_spelled_as_in_the_registry() {
    let go = |name, version| package(PackageKind::Go, name, version, "/app/server");
    for (scope, package, fixed, expected) in [
        ("maven", jar("com.google.guava:guava", "29.0-jre"), "32.0.0-android", "32.0.0-jre"),
        ("maven", jar("io.netty:netty-codec", "4.1.50.Final"), "4.1.68", "4.1.68.Final"),
        (
            "maven",
            jar("org.springframework:spring-web", "5.2.1.RELEASE"),
            "5.2.20",
            "5.2.20.RELEASE",
        ),
        ("maven", jar("org.springframework:spring-web", "5.2.1.RELEASE"), "5.3.18", "5.3.18"),
        (
            "maven",
            jar("org.eclipse.jetty:jetty-http", "9.4.12.v20180830"),
            "9.4.52",
            "9.4.52.v20230823",
        ),
        ("go", go("golang.org/x/net", "v0.7.0"), "0.17.0", "v0.17.0"),
        ("go", go("example.com/a", "v20.10.7+incompatible"), "24.0.9", "v24.0.9+incompatible"),
        ("go", go("gopkg.in/yaml.v2", "v2.2.2"), "2.2.8", "v2.2.8"),
        ("go", go("stdlib", "go1.21.3"), "1.21.9", "go1.21.9"),
    ] {
        let name = format!("{scope} {}", package.name);
        let feed = Feed::default().high(&name, "CVE-2030-1", &[&format!("..{fixed}")]);
        assert_eq!(only_step(vec![package], &feed).to, expected);
    }
}

#[test]
fn a_version_that_the_registry_names_differently_gets_a_note_and_no_instruction() {
    for (name, installed, fixed, note) in [
        ("org.eclipse.jetty:jetty-http", "9.4.12.v20180830", "9.4.30", "ends in its release date"),
        ("org.bouncycastle:bcprov-jdk15on", "1.60", "1.78", "is named bcprov-jdk18on"),
    ] {
        let feed =
            Feed::default().high(&format!("maven {name}"), "CVE-2030-1", &[&format!("..{fixed}")]);
        let step = only_step(vec![jar(name, installed)], &feed);
        assert!(step.instructions.is_empty() && step.notes[0].contains(note), "{step:?}");
    }
}

#[test]
fn os_packages_are_one_step_with_a_command_only_for_an_installed_manager() {
    let of_openssl = |name| {
        let source = Some(SourcePackage { name: "openssl".into(), version: None });
        Package { source, ..deb(name, "3.0.9-1") }
    };
    let feed = Feed::default()
        .high("debian:12 openssl", "CVE-2030-1", &["..3.0.11-1"])
        .high("debian:12 zlib", "CVE-2030-2", &["..1:1.3-1"])
        .high("debian:12 bash", "CVE-2030-3", &[".."]);
    let mut packages = vec![
        of_openssl("libssl3"),
        of_openssl("openssl"),
        deb("zlib", "1:1.2-1"),
        deb("bash", "5.2-1"),
    ];
    assert!(only_step(packages.clone(), &feed).instructions.is_empty());
    packages.push(deb("apt", "2.6.1"));
    let step = only_step(packages, &feed);
    assert_eq!(targets(&step), ["libssl3 3.0.11-1", "openssl 3.0.11-1", "zlib 1:1.3-1"]);
    let command = "RUN apt-get update && apt-get install -y --only-upgrade libssl3 openssl zlib";
    assert_eq!(texts(&step), [command]);
}

#[test]
fn an_indirect_dependency_names_the_direct_one() {
    let app = package(PackageKind::Npm, "app", "1.0.0", "/app/package.json");
    let mut sbom =
        sbom(vec![app, npm("express", "4.17.1"), npm("body-parser", "1.19.0"), npm("qs", "6.7.0")]);
    for (from, to) in [(0, 1), (1, 2), (2, 3), (3, 2)] {
        let (from, to) = (sbom.packages[from].id.clone(), sbom.packages[to].id.clone());
        sbom.relationships.push(Relationship { from, to, kind: RelationshipKind::DependsOn });
    }
    let feed = Feed::default().high("npm qs", "CVE-2030-1", &["..6.7.3"]).with(
        "npm express",
        "CVE-2030-2",
        SeverityRank::Low,
        &["..4.19.2"],
    );
    let steps = Setup::default().plan(&sbom, &feed).steps;
    assert_eq!(steps[0].via, ["express"]);
    assert!(texts(&steps[0])[0].contains("overrides[qs@6]=^6.7.3"), "{:?}", texts(&steps[0]));
    assert_eq!((steps[1].via.len(), texts(&steps[1])), (0, vec!["npm install express@4.19.2"]));
}

#[test]
fn npm_commands_cover_a_package_that_is_both_direct_and_indirect() {
    let feed = Feed::default().high("npm ms", "CVE-2030-1", &["..0.7.1"]);
    let commands = |library: &str, direct_index| {
        let app = package(PackageKind::Npm, "app", "1.0.0", "/app/package.json");
        let mut sbom =
            sbom(vec![app, npm(library, "2.1.3"), npm("ms", "0.7.0"), npm("ms", "0.7.3")]);
        for (from, to) in [(0, 1), (1, 2), (0, direct_index)] {
            let (from, to) = (sbom.packages[from].id.clone(), sbom.packages[to].id.clone());
            sbom.relationships.push(Relationship { from, to, kind: RelationshipKind::DependsOn });
        }
        texts(&Setup::default().plan(&sbom, &feed).steps[0]).join("\n")
    };
    let shared =
        "npm install ms@0.7.1 && npm pkg set 'overrides[ms@0.7.0]=^0.7.1' && npm update ms";
    assert_eq!(commands("debug", 2), shared);
    let scoped = "npm pkg set 'overrides[debug][ms@0.7.0]=^0.7.1' && npm update ms";
    assert_eq!(commands("debug", 3), scoped);
    assert_eq!(commands("a'b", 3), "");
}

#[test]
fn the_go_toolchain_is_selected_by_a_variable_unless_it_is_a_pre_release() {
    let line = |fixed| {
        let feed = Feed::default().high("go stdlib", "CVE-2030-1", &[fixed]);
        let stdlib = package(PackageKind::Go, "stdlib", "go1.21.3", "/app/server");
        texts(&only_step(vec![stdlib], &feed)).join("\n")
    };
    assert_eq!(line("..1.21.9"), "ENV GOTOOLCHAIN=go1.21.9");
    assert_eq!(line("..1.22.0-rc.1"), "");
}

#[test]
fn a_copy_inside_another_library_gets_no_command() {
    let feed = Feed::default().high("maven org.yaml:snakeyaml", "CVE-2030-1", &["..1.31"]);
    let at = |path| {
        only_step(vec![package(PackageKind::Java, "org.yaml:snakeyaml", "1.30", path)], &feed)
    };
    let nested = at("/app/shop.jar!BOOT-INF/lib/snakeyaml-1.30.jar");
    assert_eq!((nested.bundled_in.as_str(), nested.estimate), ("/app/shop.jar", false));
    assert!(!nested.instructions.is_empty());
    let shaded = at("/app/shop.jar!BOOT-INF/lib/agent-2.jar");
    assert_eq!((shaded.bundled_in.as_str(), shaded.estimate), ("agent-2.jar", true));
    assert!(shaded.instructions.is_empty());
}

#[test]
fn a_name_that_a_shell_or_package_manager_would_interpret_gets_no_command() {
    for name in ["a;id", "$(id)", "a'b", "--registry=x", "user/repository", "a\nb"] {
        let feed = Feed::default().high(&format!("npm {name}"), "CVE-2030-1", &["..1.0.1"]);
        assert!(only_step(vec![npm(name, "1.0.0")], &feed).instructions.is_empty(), "{name}");
    }
    let feed = Feed::default().high("npm @a/b", "CVE-2030-1", &["..1.0.1"]);
    assert_eq!(texts(&only_step(vec![npm("@a/b", "1.0.0")], &feed))[0], "npm install @a/b@1.0.1");
}

#[test]
fn malware_is_removed_and_not_upgraded() {
    let feed = Feed::default().high("npm a", "MAL-2030-1", &[".."]).high(
        "npm a",
        "CVE-2030-1",
        &["..2.0.0"],
    );
    let step = only_step(vec![npm("a", "1.0.0")], &feed);
    assert_eq!((step.kind, step.fixed.len()), (FixStepKind::Remove, 2));
}

fn windows() -> Package {
    let cpes = vec!["cpe:2.3:o:microsoft:windows_server_2022:10.0.20348.825:*:*:*:*:*:*:*".into()];
    let mut windows =
        package(PackageKind::Binary, "windows-server-2022", "10.0.20348.825", "/Files/Windows");
    windows.details = PackageDetails::Program { evidence: String::new(), cpes };
    windows
}

#[test]
fn windows_is_fixed_by_a_newer_base_image() {
    let product = "cpe microsoft:windows_server_2022";
    let feed = Feed::default().high(product, "CVE-2030-1", &["10.0.20348.0..10.0.20348.887"]).high(
        product,
        "CVE-2030-2",
        &["10.0.20348.0..10.0.20348.1006"],
    );

    let step = only_step(vec![windows()], &feed);
    assert!(step.description.contains("base image that has Windows 10.0.20348.1006 or later"));
}

#[test]
fn upgrading_a_library_on_windows_adds_no_gap() {
    let feed = Feed::default().high("npm a", "CVE-2030-1", &["..2.0.0"]);
    let mut image = sbom(vec![windows(), npm("a", "1.0.0")]);
    image.target.platform = "windows/amd64".parse().ok();

    let plan = Setup::default().plan(&image, &feed);

    assert_eq!(targets(&plan.steps[0]), ["a 2.0.0"]);
    assert_eq!(plan.not_checked.iter().find(|gap| gap.code == "os_not_supported"), None);
}

#[test]
fn a_target_version_is_checked_against_its_layered_product() {
    let feed = Feed::default()
        .high("rhel:8 other", "CVE-2030-1", &["..1-1.el8"])
        .high("rhel:8+satellite:6.13 a", "CVE-2030-2", &["..2-1.el8sat"])
        .high("rhel:8+satellite:6.13 a", "CVE-2030-3", &["2-1.el8sat..3-1.el8sat"])
        .content_set("satellite-rpms", "rhel:8+satellite:6.13");
    let mut image =
        sbom(vec![package(PackageKind::Rpm, "a", "1-1.el8sat", "/var/lib/rpm/Packages")]);
    image.distro = Some(Distro { id: "rhel".into(), version_id: "8".into(), ..Distro::default() });
    image.problems.push(kedge_matcher::content_set_remark("satellite-rpms"));

    let plan = Setup::default().plan(&image, &feed);

    assert_eq!(targets(&plan.steps[0]), ["a 3-1.el8sat"]);
    assert_eq!(plan.not_checked, []);
}
