//! The output model for both encodings. Fields are in the order of the XML schema, which is the
//! stricter one. Fields that an older version lacks are left empty for that version.

use crate::extras::{
    Edges, Extras, HEADER_PROPERTY, Header, OwnedBinaries, PACKAGE_PROPERTY, content_digest, json,
    top_level,
};
use crate::format::CycloneDx;
use crate::{DocumentInfo, Release, licenses};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::{Family, Package, PackageKind};
use kedge_artifact::sbom::{Sbom, TargetKind};
use serde::Serialize;

/// The scope of components that are absent at run time.
pub(super) const EXCLUDED: &str = "excluded";

const TARGET_REF: &str = "target";
pub(super) const DISTRO_REF: &str = "distro";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Bom<'a> {
    #[serde(rename = "$schema")]
    pub(super) schema: String,
    pub(super) bom_format: &'static str,
    pub(super) spec_version: &'static str,
    pub(super) serial_number: String,
    pub(super) version: u32,
    pub(super) metadata: Metadata<'a>,
    pub(super) components: Vec<Component<'a>>,
    pub(super) dependencies: Vec<Dependency<'a>>,
}

#[derive(Serialize)]
pub(super) struct Metadata<'a> {
    pub(super) timestamp: String,
    pub(super) tools: Tools<'a>,
    pub(super) component: Component<'a>,
    pub(super) properties: Vec<Property>,
}

/// Tools are components since 1.5.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Tools<'a> {
    Components { components: Vec<Component<'a>> },
    List(Vec<Tool<'a>>),
}

#[derive(Serialize)]
pub(super) struct Tool<'a> {
    pub(super) name: &'a str,
    pub(super) version: &'a str,
}

#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
pub(super) struct Component<'a> {
    #[serde(rename = "type")]
    pub(super) kind: &'static str,
    #[serde(rename = "bom-ref", skip_serializing_if = "Option::is_none")]
    pub(super) bom_ref: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) supplier: Option<Organization<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group: Option<&'a str>,
    pub(super) name: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) description: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) scope: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) hashes: Vec<Hash<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) licenses: Vec<License>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) cpe: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) purl: Option<&'a str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) external_references: Vec<ExternalReference<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) properties: Vec<Property>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) evidence: Option<Evidence<'a>>,
}

#[derive(Serialize)]
pub(super) struct Organization<'a> {
    pub(super) name: &'a str,
}

#[derive(Serialize)]
pub(super) struct Hash<'a> {
    pub(super) alg: &'static str,
    pub(super) content: &'a str,
}

#[derive(Serialize)]
pub(super) struct ExternalReference<'a> {
    #[serde(rename = "type")]
    pub(super) kind: &'static str,
    pub(super) url: &'a str,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum License {
    Named {
        license: LicenseName,
    },
    Expression {
        expression: String,
        #[serde(skip_serializing_if = "Option::is_none")]
        acknowledgement: Option<&'static str>,
    },
}

#[derive(Serialize)]
pub(super) struct LicenseName {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) acknowledgement: Option<&'static str>,
}

#[derive(Serialize)]
pub(super) struct Evidence<'a> {
    pub(super) occurrences: Vec<Occurrence<'a>>,
}

#[derive(Serialize)]
pub(super) struct Occurrence<'a> {
    pub(super) location: &'a str,
}

#[derive(Serialize)]
pub(super) struct Property {
    pub(super) name: &'static str,
    pub(super) value: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Dependency<'a> {
    #[serde(rename = "ref")]
    pub(super) reference: &'a str,
    pub(super) depends_on: Vec<&'a str>,
}

/// Builds the document for an SBOM.
pub(super) fn bom<'a>(sbom: &'a Sbom, info: &'a DocumentInfo, version: CycloneDx) -> Bom<'a> {
    let digest = content_digest(sbom, info);
    let serial = uuid::Uuid::new_v5(&uuid::Uuid::NAMESPACE_OID, digest.as_bytes());
    let edges = Edges::of(sbom);
    let mut components: Vec<Component<'_>> = sbom.distro.iter().map(operating_system).collect();
    let brought = OwnedBinaries::of(sbom);
    let packages = sbom.packages.iter();
    components.extend(packages.map(|found| component(found, &edges, &brought, version)));
    Bom {
        schema: format!("http://cyclonedx.org/schema/bom-{}.schema.json", version.as_str()),
        bom_format: "CycloneDX",
        spec_version: version.as_str(),
        serial_number: format!("urn:uuid:{serial}"),
        version: 1,
        metadata: Metadata {
            timestamp: info.created_text(),
            tools: tools(sbom, version),
            component: target(sbom, info),
            properties: vec![Property { name: HEADER_PROPERTY, value: json(&Header::of(sbom)) }],
        },
        components,
        dependencies: dependencies(sbom, &edges),
    }
}

fn tools(sbom: &Sbom, version: CycloneDx) -> Tools<'_> {
    let (name, number) = (sbom.generator.name.as_str(), sbom.generator.version.as_str());
    let name = if name.is_empty() { "unknown" } else { name };
    match version {
        CycloneDx::V1_4 => Tools::List(vec![Tool { name, version: number }]),
        CycloneDx::V1_5 | CycloneDx::V1_6 | CycloneDx::V1_7 => Tools::Components {
            components: vec![Component {
                kind: "application",
                name,
                version: Some(number.to_owned()),
                ..Component::default()
            }],
        },
    }
}

fn target<'a>(sbom: &Sbom, info: &'a DocumentInfo) -> Component<'a> {
    Component {
        kind: match sbom.target.kind {
            TargetKind::Image => "container",
            TargetKind::Directory if info.release.is_some() => "application",
            TargetKind::Directory => "file",
        },
        bom_ref: Some(TARGET_REF),
        name: &info.name,
        version: info.version(&sbom.target),
        purl: info.release.as_ref().map(Release::purl),
        ..Component::default()
    }
}

fn operating_system(distro: &Distro) -> Component<'_> {
    Component {
        kind: "operating-system",
        bom_ref: Some(DISTRO_REF),
        name: &distro.id,
        version: (!distro.version_id.is_empty()).then(|| distro.version_id.clone()),
        description: (!distro.pretty_name.is_empty()).then_some(distro.pretty_name.as_str()),
        ..Component::default()
    }
}

fn component<'a>(
    package: &'a Package,
    edges: &Edges<'a>,
    brought: &OwnedBinaries<'a>,
    version: CycloneDx,
) -> Component<'a> {
    let mut extras = Extras::of(package, brought);
    edges.record_exact(&package.id.0, &mut extras);
    let occurrences: Vec<_> = match version {
        CycloneDx::V1_4 => Vec::new(),
        CycloneDx::V1_5 | CycloneDx::V1_6 | CycloneDx::V1_7 => {
            package.locations.iter().map(|place| Occurrence { location: &place.path }).collect()
        }
    };
    let (mut group, mut name) = group_and_name(package);
    let mut kind = component_type(package.kind, version);
    if brought.has(package) {
        (kind, group) = ("file", None);
        name = package.locations.first().map_or(name, |place| &place.path);
    }
    Component {
        kind,
        bom_ref: Some(&package.id.0),
        supplier: package.origin.as_deref().map(|name| Organization { name }),
        group,
        name,
        version: Some(package.version.clone()),
        description: None,
        scope: package.development.then_some(EXCLUDED),
        hashes: hashes(package),
        licenses: license_choice(&package.licenses, version),
        cpe: brought.cpes(package).into_iter().next(),
        purl: brought.purl(package),
        external_references: website(package).into_iter().collect(),
        properties: vec![Property { name: PACKAGE_PROPERTY, value: json(&extras) }],
        evidence: (!occurrences.is_empty()).then_some(Evidence { occurrences }),
    }
}

const fn component_type(kind: PackageKind, version: CycloneDx) -> &'static str {
    let old = matches!(version, CycloneDx::V1_4);
    match (kind.family(), kind) {
        (_, PackageKind::Model) if old => "file",
        (_, PackageKind::Model) => "machine-learning-model",
        (_, PackageKind::KernelModule) if old => "library",
        (_, PackageKind::KernelModule) => "device-driver",
        (_, PackageKind::Other) => "library",
        (Family::Program, _) => "application",
        (Family::Os | Family::Language | Family::Build, _) => "library",
    }
}

/// Splits Maven, npm and Composer names in two, for consumers that use `group` and `name`.
pub(super) fn group_and_name(package: &Package) -> (Option<&str>, &str) {
    let split = match package.kind.purl_type() {
        "maven" => package.name.split_once(':'),
        "npm" if package.name.starts_with('@') => package.name.split_once('/'),
        "composer" => package.name.split_once('/'),
        _ => None,
    };
    match split {
        Some((group, name)) if !group.is_empty() && !name.is_empty() => (Some(group), name),
        Some(_) | None => (None, &package.name),
    }
}

fn hashes(package: &Package) -> Vec<Hash<'_>> {
    crate::sha1(package).map(|content| Hash { alg: "SHA-1", content }).into_iter().collect()
}

fn website(package: &Package) -> Option<ExternalReference<'_>> {
    let url = crate::homepage(package)?;
    Some(ExternalReference { kind: "website", url })
}

/// Returns either one expression or a list of single licenses. The schema does not allow a mix.
fn license_choice(found: &[String], version: CycloneDx) -> Vec<License> {
    let acknowledgement = match version {
        CycloneDx::V1_4 | CycloneDx::V1_5 => None,
        CycloneDx::V1_6 | CycloneDx::V1_7 => Some("declared"),
    };
    if let [one] = found
        && let Some(expression) = licenses::normal(one)
        && licenses::id(&expression).is_none()
    {
        return vec![License::Expression { expression, acknowledgement }];
    }
    let named = |text: &String| {
        let text = licenses::with_ids(text);
        let (id, name) = match licenses::id(&text) {
            Some(_) => (Some(text), None),
            None => (None, Some(text)),
        };
        License::Named { license: LicenseName { id, name, acknowledgement } }
    };
    found.iter().map(named).collect()
}

fn dependencies<'a>(sbom: &'a Sbom, edges: &Edges<'a>) -> Vec<Dependency<'a>> {
    let all = Dependency {
        reference: TARGET_REF,
        depends_on: top_level(sbom).map(|package| package.id.0.as_str()).collect(),
    };
    let each = sbom.packages.iter().filter_map(|package| {
        let depends_on: Vec<&str> = edges.all(&package.id.0).into_iter().collect();
        let reference = package.id.0.as_str();
        (!depends_on.is_empty()).then_some(Dependency { reference, depends_on })
    });
    std::iter::once(all).chain(each).collect()
}
