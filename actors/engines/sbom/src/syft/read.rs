//! Parses Syft JSON schemas 1 to 16. The fields used here differ only in CPEs, licenses and the
//! name of the source metadata.

use crate::gather::Credits;
use crate::gather::{DocumentBuilder, Edge, Facts, PackageEntry, plain_target};
use crate::ids::Files;
use crate::licenses::of_expression;
use crate::syft::{Configuration, Supplement, kinds};
use crate::{Document, Format, Level, SbomError, check_packages, extras, malformed};
use kedge_artifact::distro::Distro;
use kedge_artifact::go::GoCode;
use kedge_artifact::hash::Hash;
use kedge_artifact::image::{Layer, Platform};
use kedge_artifact::package::{
    FIELD_BYTES_MAX, Location, PackageDetails, PackageKind, SourcePackage,
};
use kedge_artifact::sbom::TargetKind;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, HashMap};

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct DocumentIn {
    #[serde(deserialize_with = "crate::census::bounded")]
    artifacts: Option<Vec<ArtifactIn>>,
    artifact_relationships: Vec<RelationshipIn>,
    files: Files,
    source: SourceIn,
    distro: Option<DistroIn>,
    descriptor: DescriptorIn,
    schema: SchemaIn,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct ArtifactIn {
    id: String,
    name: String,
    version: String,
    #[serde(rename = "type")]
    kind: String,
    locations: Option<Vec<LocationIn>>,
    licenses: Option<Vec<LicenseIn>>,
    cpes: Option<Vec<CpeIn>>,
    purl: String,
    metadata: Option<MetadataIn>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct LocationIn {
    path: String,
    #[serde(rename = "layerID")]
    layer_id: Option<String>,
}

/// A plain string in older schemas.
#[derive(Deserialize)]
#[serde(untagged)]
enum LicenseIn {
    Text(String),
    #[serde(rename_all = "camelCase")]
    Object {
        #[serde(default)]
        value: String,
        #[serde(default)]
        spdx_expression: String,
    },
}

/// A plain string in older schemas.
#[derive(Deserialize)]
#[serde(untagged)]
enum CpeIn {
    Text(String),
    Object {
        #[serde(default)]
        cpe: String,
    },
}

/// The union of the metadata fields of all ecosystems.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct MetadataIn {
    architecture: Option<String>,
    maintainer: Option<String>,
    author: Option<String>,
    vendor: Option<String>,
    source: Option<serde_json::Value>,
    source_version: Option<String>,
    origin_package: Option<String>,
    source_rpm: Option<String>,
    installed_size: Option<u64>,
    size: Option<serde_json::Value>,
    epoch: Option<u32>,
    modularity_label: Option<String>,
    homepage: Option<String>,
    top_level_packages: Option<Vec<String>>,
    go_compiled_version: Option<String>,
    h1_digest: Option<String>,
    main_module: Option<String>,
    pom_properties: Option<PomIn>,
    manifest: Option<serde_json::Value>,
    digest: Option<serde_json::Value>,
    integrity: Option<serde_json::Value>,
    checksum: Option<serde_json::Value>,
    sha512: Option<serde_json::Value>,
    hashes: Option<serde_json::Value>,
    resolution: Option<serde_json::Value>,
}

impl MetadataIn {
    /// Returns a value of a Java manifest's main section, which is a map before schema 13.
    fn manifest_value(&self, key: &str) -> String {
        let main = self.manifest.as_ref().and_then(|manifest| manifest.get("main"));

        let pairs = main.and_then(serde_json::Value::as_array).into_iter().flatten();
        let listed = pairs.filter(|pair| pair["key"] == key).map(|pair| &pair["value"]);
        let mut values = listed.chain(main.and_then(|main| main.get(key)));

        let text =
            values.find_map(serde_json::Value::as_str).filter(|text| text.len() <= FIELD_BYTES_MAX);
        text.unwrap_or_default().to_owned()
    }

    /// Returns the algorithm and value of each hash. The SHA-1 of a Java archive is among its details.
    fn hashes(&self) -> Vec<(String, String)> {
        let of_pnpm = self.resolution.as_ref().and_then(|resolution| resolution.get("integrity"));
        let listed = self.hashes.iter().filter_map(serde_json::Value::as_array).flatten();
        let prefixed = self.integrity.iter().chain(&self.sha512).chain(of_pnpm).chain(listed);
        let prefixed = prefixed.filter_map(|value| Hash::parse(value.as_str()?));

        let of_cargo =
            self.checksum.as_ref().and_then(|value| Hash::new("SHA-256", value.as_str()?));
        let digests = self.digest.iter().filter_map(serde_json::Value::as_array).flatten();
        let digests =
            digests.filter_map(|it| Hash::new(it["algorithm"].as_str()?, it["value"].as_str()?));

        let all = prefixed.chain(of_cargo).chain(digests.filter(|hash| hash.algorithm != "SHA-1"));
        all.map(|hash| (hash.algorithm, hash.value)).collect()
    }
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct PomIn {
    group_id: String,
    artifact_id: String,
    scope: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct RelationshipIn {
    parent: String,
    child: String,
    #[serde(rename = "type")]
    kind: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct SourceIn {
    id: String,
    name: String,
    version: String,
    #[serde(rename = "type")]
    kind: String,
    metadata: Option<serde_json::Value>,
    /// Before schema 11.
    target: Option<serde_json::Value>,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct SourceMetadataIn {
    user_input: String,
    #[serde(rename = "imageID")]
    image_id: String,
    manifest_digest: String,
    layers: Vec<LayerIn>,
    architecture: String,
    os: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct LayerIn {
    digest: String,
    size: u64,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", default)]
struct DistroIn {
    pretty_name: String,
    id: String,
    id_like: Option<serde_json::Value>,
    #[serde(rename = "versionID")]
    version_id: String,
    version_codename: String,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct DescriptorIn {
    name: String,
    version: String,
    timestamp: Option<String>,
    configuration: Option<Box<RawValue>>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct SchemaIn {
    version: String,
}

/// Anchore writes `null` for values that Syft leaves empty or omits.
fn without_nulls(bytes: &[u8]) -> serde_json::Result<Vec<u8>> {
    fn remove(value: &mut serde_json::Value) {
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove);
        } else if let Some(items) = value.as_array_mut() {
            items.iter_mut().for_each(remove);
        }
    }

    let mut document = serde_json::from_slice(bytes)?;
    remove(&mut document);
    serde_json::to_vec(&document)
}

fn parse(bytes: &[u8]) -> serde_json::Result<DocumentIn> {
    serde_json::from_slice(bytes).or_else(|error| {
        // The second pass needs much more memory. Other errors keep their position in the original.
        let cause = error.to_string();
        if cause.contains("invalid type: null") || cause.contains("untagged enum") {
            serde_json::from_slice(&without_nulls(bytes)?).or(Err(error))
        } else {
            Err(error)
        }
    })
}

pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Document, SbomError> {
    let document = parse(bytes).map_err(malformed)?;
    let major = document.schema.version.split('.').next().and_then(|text| text.parse::<u32>().ok());
    if !major.is_some_and(|major| (1..=16).contains(&major)) {
        return Err(SbomError::Version(document.schema.version.chars().take(40).collect()));
    }
    let artifacts = document.artifacts.unwrap_or_default();
    check_packages(artifacts.len())?;
    let mut gathered = DocumentBuilder::default();
    let descriptor = document.descriptor;
    if let Some(time) = descriptor.timestamp.as_deref().and_then(|text| text.parse().ok()) {
        (gathered.info.created, gathered.dated) = (Some(time), true);
    }
    let mut supplements = Vec::new();
    match descriptor.configuration.map(|raw| serde_json::from_str(raw.get())) {
        Some(Ok(Configuration { kedge_problems, kedge_packages, kedge_authorship })) => {
            gathered.authorship = kedge_authorship;
            check_packages(kedge_packages.len())?;
            (gathered.problems, supplements) = (kedge_problems, kedge_packages);
        }
        Some(Err(_)) => gathered.left("descriptor.configuration"),
        None => {}
    }
    gathered.authors = vec![descriptor.name.clone()];
    gathered.tool = (descriptor.name, descriptor.version);
    gathered.distro = document.distro.and_then(distro);
    gathered.others.insert(&document.source.id);
    source(document.source, &mut gathered);
    for artifact in artifacts {
        let stated = package_entry(artifact, &mut gathered);
        gathered.packages.push(stated);
    }
    // An owner gets a new ID, which only relationships follow.
    for Supplement { id, extras, .. } in &mut supplements {
        if let Some(owner) = extras.owned_by.take().filter(|_| extras.is_of_owned_binary()) {
            gathered.edge(&owner.0, id, Edge::Owns)?;
        }
    }
    supplement(&mut gathered.packages, supplements);
    check_packages(gathered.packages.len())?;
    document.files.gather(&mut gathered);
    for relationship in document.artifact_relationships {
        relation(&relationship, &mut gathered)?;
    }
    Ok(gathered.document(Format::Syft))
}

/// Restores kedge's own facts, and the binaries that are not among the artifacts.
fn supplement(packages: &mut Vec<PackageEntry>, supplements: Vec<Supplement>) {
    let mut by_id: BTreeMap<String, Supplement> =
        supplements.into_iter().map(|it| (it.id.clone(), it)).collect();

    // Another tool may have edited the artifact.
    for package in packages.iter_mut() {
        let own = by_id.remove(&package.id).filter(|it| it.version == package.version);
        package.extras = own.map(|it| extras::json(&it.extras));
    }

    let binaries = by_id.into_values().filter(|it| it.extras.is_of_owned_binary());
    packages.extend(binaries.map(|Supplement { id, version, extras }| PackageEntry {
        id,
        version,
        extras: Some(extras::json(&extras)),
        ..PackageEntry::default()
    }));
}

fn relation(
    relationship: &RelationshipIn,
    gathered: &mut DocumentBuilder,
) -> Result<(), SbomError> {
    let (parent, child) = (relationship.parent.as_str(), relationship.child.as_str());
    match relationship.kind.as_str() {
        "contains" => gathered.edge(parent, child, Edge::Contains),
        "dependency-of" => gathered.edge(child, parent, Edge::DependsOn),
        "ownership-by-file-overlap" => gathered.edge(parent, child, Edge::Owns),
        other => {
            gathered.left(&format!("artifactRelationships of type {other}"));
            Ok(())
        }
    }
}

fn distro(found: DistroIn) -> Option<Distro> {
    let id_like = match found.id_like {
        Some(serde_json::Value::String(text)) => {
            text.split_ascii_whitespace().map(str::to_owned).collect()
        }
        Some(serde_json::Value::Array(list)) => {
            list.iter().filter_map(|value| value.as_str().map(str::to_owned)).collect()
        }
        _ => Vec::new(),
    };
    (!found.id.is_empty()).then(|| Distro {
        id: found.id.to_ascii_lowercase(),
        version_id: found.version_id,
        codename: found.version_codename,
        id_like,
        pretty_name: found.pretty_name,
    })
}

fn source(source: SourceIn, gathered: &mut DocumentBuilder) {
    let image = source.kind == "image";
    let mut target = plain_target(if image { TargetKind::Image } else { TargetKind::Directory });
    if source.kind == "directory" && !source.name.is_empty() && !source.version.is_empty() {
        let release = crate::Release::new(&source.name, &source.version);
        gathered.subject = crate::foreign::subject(release.purl());
    }

    gathered.info.name = source.name;
    let value = source.metadata.or(source.target).unwrap_or_default();
    if gathered.info.name.is_empty() {
        let path = value.get("path").or(Some(&value)).and_then(serde_json::Value::as_str);
        gathered.info.name = path.unwrap_or("").to_owned();
    }
    // Errors are ignored because they affect only the description of the source.
    let found: SourceMetadataIn = serde_json::from_value(value).unwrap_or_default();
    if image {
        target.manifest = found.manifest_digest.parse().ok();
        target.config = found.image_id.parse().ok();
        target.layers = found.layers.iter().filter_map(layer).collect();
        target.platform = (!found.architecture.is_empty()).then_some(Platform {
            os: found.os,
            architecture: found.architecture,
            variant: String::new(),
        });
    }
    if gathered.info.name.is_empty() {
        gathered.info.name = found.user_input;
    }
    gathered.target = Some(target);
}

fn layer(layer: &LayerIn) -> Option<Layer> {
    Some(Layer { diff_id: layer.digest.parse().ok()?, blob: None, size: layer.size })
}

fn package_entry(artifact: ArtifactIn, gathered: &mut DocumentBuilder) -> PackageEntry {
    if artifact.id.is_empty() || artifact.name.is_empty() {
        let what = "an artifact is missing its ID or name";
        gathered.issue(Level::Error, "name_missing", &artifact.id, what);
    }
    let none = HashMap::new();
    let licenses = artifact.licenses.unwrap_or_default().into_iter().flat_map(|license| {
        let text = match license {
            LicenseIn::Text(text) => text,
            LicenseIn::Object { value, spdx_expression } if value.is_empty() => spdx_expression,
            LicenseIn::Object { value, .. } => value,
        };
        of_expression(&text, &none)
    });
    let licenses: Vec<String> = licenses.collect();
    let locations = artifact.locations.unwrap_or_default().into_iter().map(|place| Location {
        path: place.path,
        layer: place.layer_id.and_then(|layer| layer.parse().ok()),
    });
    let cpes = artifact.cpes.unwrap_or_default().into_iter().map(|cpe| match cpe {
        CpeIn::Text(cpe) | CpeIn::Object { cpe } => cpe,
    });
    let mut metadata = artifact.metadata.unwrap_or_default();
    // Several kinds share a Syft type, so prefer the purl if there is one.
    let kind = kinds::kind(&artifact.kind).filter(|_| artifact.purl.is_empty());
    let origin = [&mut metadata.maintainer, &mut metadata.author, &mut metadata.vendor]
        .into_iter()
        .find_map(|text| text.take().filter(|text| !text.is_empty()));

    // Anchore lists the vendor as the origin of an archive without a POM, and corrections select by it.
    let vendors =
        ["Specification-Vendor", "Implementation-Vendor"].map(|key| metadata.manifest_value(key));
    let origin = origin.or_else(|| vendors.into_iter().find(|vendor| !vendor.is_empty()));

    PackageEntry {
        id: artifact.id,
        facts: facts(kind, &artifact.kind, &artifact.name, metadata),
        name: artifact.name,
        version: artifact.version,
        purl: artifact.purl,
        licenses,
        locations: locations.collect(),
        origin,
        cpes: cpes.collect(),
        extras: None,
        is_grouping: false,
    }
}

fn facts(kind: Option<PackageKind>, word: &str, name: &str, metadata: MetadataIn) -> Facts {
    let non_empty = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
    let source = match word {
        "deb" => {
            let source = metadata.source.as_ref().and_then(serde_json::Value::as_str).unwrap_or("");
            let name = if source.is_empty() { name } else { source };
            Some(SourcePackage {
                name: name.to_owned(),
                version: non_empty(&metadata.source_version),
            })
        }
        "apk" => {
            non_empty(&metadata.origin_package).map(|name| SourcePackage { name, version: None })
        }
        "rpm" => non_empty(&metadata.source_rpm).as_deref().and_then(crate::foreign::source_rpm),
        _ => None,
    };
    let size = match metadata.installed_size {
        // dpkg counts in KiB.
        Some(size) if word == "deb" => size.checked_mul(1024),
        Some(size) => Some(size),
        None => metadata.size.as_ref().and_then(serde_json::Value::as_u64),
    };
    Facts {
        kind,
        architecture: non_empty(&metadata.architecture),
        source,
        size: size.filter(|size| *size > 0),
        module: None,
        implementation_version: metadata.manifest_value("Implementation-Version"),
        specification_version: metadata.manifest_value("Specification-Version"),
        keeps_name: true,
        development: metadata.pom_properties.as_ref().is_some_and(|pom| pom.scope == "test"),
        credits: Credits { hashes: metadata.hashes(), ..Credits::default() },
        details: details(word, name, metadata),
    }
}

fn details(word: &str, name: &str, metadata: MetadataIn) -> Option<PackageDetails> {
    let text = |field: Option<String>| field.unwrap_or_default();
    match word {
        "rpm" => Some(PackageDetails::Rpm {
            epoch: metadata.epoch,
            module: metadata.modularity_label,
            vendor: text(metadata.vendor),
        }),
        "python" => Some(PackageDetails::Python {
            top_level: metadata.top_level_packages.unwrap_or_default(),
        }),
        "npm" => Some(PackageDetails::Npm { homepage: text(metadata.homepage) }),
        "go-module" => Some(PackageDetails::Go {
            // Syft sets the main module on every module of the binary.
            main: metadata.main_module.is_some_and(|main| main == name),
            toolchain: text(metadata.go_compiled_version),
            sum: text(metadata.h1_digest),
            code: GoCode::default(),
        }),
        "java-archive" => metadata.pom_properties.map(|pom| PackageDetails::Java {
            group: (!pom.group_id.is_empty()).then_some(pom.group_id),
            artifact: pom.artifact_id,
            implementation_version: String::new(),
            specification_version: String::new(),
            sha1: sha1(metadata.digest.as_ref()),
            classes: String::new(),
        }),
        _ => None,
    }
}

fn sha1(digests: Option<&serde_json::Value>) -> String {
    let list = digests.and_then(serde_json::Value::as_array);
    let found = list.into_iter().flatten().find(|digest| digest["algorithm"] == "sha1");
    found.and_then(|digest| digest["value"].as_str()).unwrap_or("").to_owned()
}
