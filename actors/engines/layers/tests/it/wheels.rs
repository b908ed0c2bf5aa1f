//! Python distributions whose metadata is replaced, or that bundle a distribution's library.

use crate::support::{TarBytes, names, places, program, squashed, tar};

fn metadata(site: &str, version: &str) -> TarBytes {
    let mut layer = tar();
    layer.file(
        &format!("{site}/tool-{version}.dist-info/METADATA"),
        format!("Name: tool\nVersion: {version}\n"),
    );
    layer
}

fn installed(site: &str, version: &str) -> TarBytes {
    let mut layer = metadata(site, version);
    layer.file(&format!("{site}/tool/__init__.py"), version);
    layer
}

#[test]
fn the_version_that_a_later_layer_copies_replaces_the_other() {
    for (first, second) in [("1", "2"), ("2", "1")] {
        let analysis = squashed(&[&installed("lib", first), &installed("lib", second)]);

        assert_eq!(names(&analysis), [format!("python tool {second}")]);
        assert_eq!(
            places(&analysis, "python_metadata_replaced"),
            [format!("/lib/tool-{first}.dist-info/METADATA")]
        );
    }
}

#[test]
fn metadata_alone_or_another_directory_replaces_nothing() {
    for later in [metadata("lib", "2"), installed("venv", "2")] {
        assert_eq!(
            names(&squashed(&[&installed("lib", "1"), &later])),
            ["python tool 1", "python tool 2"]
        );
    }
}

#[test]
fn only_the_library_in_the_wheel_gets_the_build_that_its_sbom_names() {
    let sbom = r#"{"components": [
        {"name": "krb5-libs", "version": "1.15.1-55.el7_9", "purl": "pkg:rpm/centos/krb5-libs"}]}"#;
    let library = |version| program(&format!("KRB5_BRAND: krb5-{version}-final"));

    let mut layer = metadata("lib", "1");
    layer.file("lib/tool-1.dist-info/sboms/auditwheel.cdx.json", sbom);
    layer.file("lib/tool.libs/libkrb5-fcafa220.so.3.3", library("1.15.1"));
    layer.file("lib/tool.libs/libkrb5-0badf00d.so.3.3", library("1.16.1"));
    layer.file("lib/other.libs/libkrb5-fcafa220.so.3.3", library("1.15.1"));
    let packages = squashed(&[&layer]).sbom.packages;

    let builds = packages.iter().filter_map(|it| Some((it, it.source.as_ref()?.version.as_ref()?)));
    let builds: Vec<_> = builds
        .map(|(it, build)| format!("{build} {} {}", it.locations.len(), it.locations[0].path))
        .collect();
    assert_eq!(builds, ["1.15.1-55.el7_9 1 /lib/tool.libs/libkrb5-fcafa220.so.3.3"]);
    assert_eq!(packages.len(), 4);
}

#[test]
fn within_one_layer_the_version_whose_files_are_intact_replaces_the_other() {
    for (content, expected) in [("a", "1"), ("bb", "2"), ("ccc", "1 2")] {
        let mut layer = tar();
        layer.file("lib/tool/__init__.py", content);
        for version in ["1", "2"] {
            let directory = format!("lib/tool-{version}.dist-info");
            layer.file(
                &format!("{directory}/METADATA"),
                format!("Name: tool\nVersion: {version}\n"),
            );
            layer.file(
                &format!("{directory}/RECORD"),
                format!("tool/__init__.py,sha256=x,{version}\n"),
            );
        }

        assert_eq!(names(&squashed(&[&layer])).join(" ").replace("python tool ", ""), expected);
    }
}
