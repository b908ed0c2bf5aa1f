//! Ecosystem-specific package metadata in Syft's schema.

use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use serde::Serialize;
use serde_json::value::RawValue;

/// Returns true if the package's metadata can be written in Syft's schema.
pub(crate) fn has_metadata(package: &Package) -> bool {
    metadata(package).is_some()
}

/// Returns Syft's metadata type and value. `None` for kinds whose schema requires data that kedge
/// does not store.
pub(super) fn metadata(package: &Package) -> Option<(&'static str, Box<RawValue>)> {
    let kind = package.kind;
    if kind == PackageKind::Deb {
        return Some(("dpkg-db-entry", dpkg(package)));
    }
    if kind == PackageKind::Apk {
        return Some(("apk-db-entry", apk(package)));
    }
    if kind == PackageKind::Rpm {
        return Some(("rpm-db-entry", rpm(package)));
    }
    language(package)
}

fn raw<T: Serialize>(value: &T) -> Box<RawValue> {
    serde_json::value::to_raw_value(value).expect("plain data with string keys serializes to JSON")
}

fn language(package: &Package) -> Option<(&'static str, Box<RawValue>)> {
    match &package.details {
        PackageDetails::Python { top_level } => Some((
            "python-package",
            raw(&PythonOut {
                name: &package.name,
                version: &package.version,
                author: package.origin.as_deref().unwrap_or(""),
                site_packages_root_path: "",
                top_level_packages: top_level,
            }),
        )),
        PackageDetails::Npm { homepage } => Some((
            "javascript-npm-package",
            raw(&NpmOut {
                name: &package.name,
                version: &package.version,
                author: package.origin.as_deref().unwrap_or(""),
                homepage,
                description: "",
                url: "",
                private: false,
            }),
        )),
        PackageDetails::Java { .. } => Some(("java-archive", java(package))),
        PackageDetails::Go { main, toolchain, sum, .. } => Some((
            "go-module-buildinfo-entry",
            raw(&GoOut {
                go_compiled_version: toolchain,
                architecture: package.architecture.as_deref().unwrap_or(""),
                h1_digest: sum,
                main_module: if *main { &package.name } else { "" },
            }),
        )),
        PackageDetails::None | PackageDetails::Rpm { .. } | PackageDetails::Program { .. } => None,
    }
}

fn dpkg(package: &Package) -> Box<RawValue> {
    let (source, source_version) = source_package(package);
    raw(&DpkgOut {
        package: &package.name,
        source,
        version: &package.version,
        source_version,
        architecture: package.architecture.as_deref().unwrap_or(""),
        maintainer: package.origin.as_deref().unwrap_or(""),
        // dpkg counts in KiB.
        installed_size: package.size.unwrap_or(0) / 1024,
        files: [],
    })
}

fn source_package(package: &Package) -> (&str, &str) {
    let source = package.source.as_ref();
    let version = source.and_then(|source| source.version.as_deref()).unwrap_or("");
    let name = source.map_or("", |source| source.name.as_str());
    // Syft omits a source package that has the same name.
    (if name == package.name && version.is_empty() { "" } else { name }, version)
}

fn apk(package: &Package) -> Box<RawValue> {
    raw(&ApkOut {
        package: &package.name,
        origin_package: package.source.as_ref().map_or("", |source| source.name.as_str()),
        maintainer: package.origin.as_deref().unwrap_or(""),
        version: &package.version,
        architecture: package.architecture.as_deref().unwrap_or(""),
        url: "",
        description: "",
        size: 0,
        installed_size: package.size.unwrap_or(0),
        pull_dependencies: [],
        provides: [],
        pull_checksum: "",
        git_commit_of_apk_port: "",
        files: [],
    })
}

fn rpm(package: &Package) -> Box<RawValue> {
    let (mut epoch_out, mut module_out, mut vendor_out) = (None, None, "");
    if let PackageDetails::Rpm { epoch, module, vendor } = &package.details {
        (epoch_out, module_out, vendor_out) = (*epoch, module.as_deref(), vendor);
    }
    let whole = package.version.split_once(':').map_or(&*package.version, |(_, rest)| rest);
    let (version, release) = whole.rsplit_once('-').unwrap_or((whole, ""));
    let source = package.source.as_ref().and_then(|source| {
        let version = source.version.as_deref().unwrap_or(whole);
        (!source.name.is_empty()).then(|| format!("{}-{version}.src.rpm", source.name))
    });
    raw(&RpmOut {
        name: &package.name,
        version,
        epoch: epoch_out,
        architecture: package.architecture.as_deref().unwrap_or(""),
        release,
        source_rpm: source.as_deref().unwrap_or(""),
        size: package.size.unwrap_or(0),
        vendor: vendor_out,
        modularity_label: module_out,
        files: [],
    })
}

fn java(package: &Package) -> Box<RawValue> {
    let PackageDetails::Java { group, artifact, sha1, .. } = &package.details else {
        return raw(&());
    };
    raw(&JavaOut {
        virtual_path: package.locations.first().map_or("", |place| place.path.as_str()),
        pom_properties: PomOut {
            path: "",
            name: "",
            group_id: group.as_deref().unwrap_or(""),
            artifact_id: artifact,
            version: &package.version,
            scope: if package.development { "test" } else { "" },
        },
        digest: (!sha1.is_empty())
            .then_some(DigestOut { algorithm: "sha1", value: sha1 })
            .into_iter()
            .collect(),
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DpkgOut<'a> {
    package: &'a str,
    source: &'a str,
    version: &'a str,
    source_version: &'a str,
    architecture: &'a str,
    maintainer: &'a str,
    installed_size: u64,
    files: [&'static str; 0],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ApkOut<'a> {
    package: &'a str,
    origin_package: &'a str,
    maintainer: &'a str,
    version: &'a str,
    architecture: &'a str,
    url: &'a str,
    description: &'a str,
    size: u64,
    installed_size: u64,
    pull_dependencies: [&'static str; 0],
    provides: [&'static str; 0],
    pull_checksum: &'a str,
    git_commit_of_apk_port: &'a str,
    files: [&'static str; 0],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RpmOut<'a> {
    name: &'a str,
    version: &'a str,
    epoch: Option<u32>,
    architecture: &'a str,
    release: &'a str,
    source_rpm: &'a str,
    size: u64,
    vendor: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    modularity_label: Option<&'a str>,
    files: [&'static str; 0],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PythonOut<'a> {
    name: &'a str,
    version: &'a str,
    author: &'a str,
    site_packages_root_path: &'a str,
    top_level_packages: &'a [String],
}

#[derive(Serialize)]
struct NpmOut<'a> {
    name: &'a str,
    version: &'a str,
    author: &'a str,
    homepage: &'a str,
    description: &'a str,
    url: &'a str,
    private: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct GoOut<'a> {
    go_compiled_version: &'a str,
    architecture: &'a str,
    h1_digest: &'a str,
    main_module: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JavaOut<'a> {
    virtual_path: &'a str,
    pom_properties: PomOut<'a>,
    digest: Vec<DigestOut<'a>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PomOut<'a> {
    path: &'a str,
    name: &'a str,
    group_id: &'a str,
    artifact_id: &'a str,
    version: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    scope: &'a str,
}

#[derive(Serialize)]
struct DigestOut<'a> {
    algorithm: &'a str,
    value: &'a str,
}
