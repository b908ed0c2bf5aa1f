//! Packages that several projects or environments contain, and the user's own projects.

use crate::fixture::*;
use kedge_artifact::package::{Location, Package, PackageKind};
use kedge_artifact::sbom::{Relationship, RelationshipKind};
use kedge_plan::CurrentBase;
use kedge_remedy::FixStep;

fn at(kind: PackageKind, name: &str, version: &str, paths: &[&str]) -> Package {
    let location = |path: &&str| Location { path: (*path).into(), layer: None };
    Package { locations: paths.iter().map(location).collect(), ..package(kind, name, version, "") }
}

/// Returns the step for the package `x`. An edge has the indexes of a dependent and a dependency.
fn step(scope: &str, packages: Vec<Package>, edges: &[(usize, usize)]) -> FixStep {
    let mut sbom = sbom(packages);
    for &(from, to) in edges {
        let (from, to) = (sbom.packages[from].id.clone(), sbom.packages[to].id.clone());
        sbom.relationships.push(Relationship { from, to, kind: RelationshipKind::DependsOn });
    }
    let feed = Feed::default().high(&format!("{scope} x"), "CVE-2030-1", &["..1.0.1"]);
    Setup::default().plan(&sbom, &feed).steps.remove(0)
}

fn instructions(step: &FixStep) -> Vec<String> {
    step.instructions.iter().map(|it| format!("{}: {}", it.label, it.text)).collect()
}

#[test]
fn each_project_gets_its_own_instruction() {
    let npm = |name, paths| at(PackageKind::Npm, name, "1.0.0", paths);
    let packages = vec![
        npm("web", &["/web/package.json"]),
        npm("worker", &["/worker/package.json"]),
        npm("library", &["/worker/package-lock.json"]),
        npm(
            "x",
            &[
                "/web/package-lock.json",
                "/web/node_modules/x/package.json",
                "/worker/package-lock.json",
            ],
        ),
    ];
    let step = step("npm", packages, &[(0, 3), (1, 2), (2, 3)]);
    let start = "Upgrade x to 1.0.1 in each of 2 places: /web and /worker.";
    assert!(step.description.starts_with(start), "{}", step.description);
    let expected = [
        "In /web: npm: npm install x@1.0.1",
        "In /worker: npm: npm pkg set 'overrides[x@1]=^1.0.1' && npm update x",
    ];
    assert_eq!(instructions(&step), expected);
    assert_eq!(step.packages[0].other_paths.len(), 2);
}

#[test]
fn a_copy_in_the_base_image_is_named() {
    let copy = |prefix: &str| {
        let path = format!("{prefix}/lib/python3.11/site-packages/x-1.0.0.dist-info/METADATA");
        package(PackageKind::Python, "x", "1.0.0", &path)
    };
    let mut sbom = image(vec![("base", vec![copy("/usr")]), ("app", vec![copy("/venv")])]);
    let own = sbom.packages.remove(1);
    sbom.packages[0].locations.extend(own.locations);
    let feed = Feed::default().high("pypi x", "CVE-2030-1", &["..1.0.1"]);
    let base = Some(CurrentBase { name: "python:3", digest: "", layer_count: 1, sbom: None });
    let description = "Upgrade x to 1.0.1 in each of 2 places: /usr/lib/python3.11/site-packages \
                       (from the base image) and /venv/lib/python3.11/site-packages.";
    let plan = Setup { base, ..Setup::default() }.plan(&sbom, &feed);
    assert_eq!(plan.steps[0].description, description);
}

#[test]
fn npm_commands_name_the_workspace_and_the_alias() {
    let mut member = at(PackageKind::Npm, "api", "1.0.0", &["/package-lock.json"]);
    member.purl += "?repository_url=local";
    let packages = vec![member, at(PackageKind::Npm, "x", "1.0.0", &["/package-lock.json"])];
    let in_workspace = step("npm", packages, &[(0, 1)]);
    assert_eq!(instructions(&in_workspace), ["npm: npm install x@1.0.1 --workspace api"]);
    let alias =
        |path| instructions(&step("npm", vec![at(PackageKind::Npm, "x", "1.0.0", &[path])], &[]));
    assert_eq!(alias("/node_modules/old/package.json"), ["npm: npm install old@npm:x@1.0.1"]);
    assert!(alias("/node_modules/next/dist/compiled/x/package.json").is_empty());
}

#[test]
fn the_root_of_a_lock_file_is_not_a_dependency() {
    let packages =
        ["app", "requests", "x"].map(|it| at(PackageKind::Python, it, "1.0.0", &["/uv.lock"]));
    let indirect = step("pypi", packages.to_vec(), &[(0, 1), (1, 2)]);
    assert_eq!(indirect.via, ["requests"]);
    assert_eq!(instructions(&indirect), ["uv: uv lock --upgrade-package 'x==1.0.1'"]);
    let direct = step("pypi", packages.to_vec(), &[(0, 1), (0, 2)]);
    assert!(direct.via.is_empty());
    assert_eq!(instructions(&direct), ["uv: uv add --no-sync --package app 'x>=1.0.1'"]);
}

#[test]
fn yarn_pnpm_and_poetry_get_their_own_commands() {
    let command = |lock: &str, edges: &[(usize, usize)]| {
        let npm = |name, path| at(PackageKind::Npm, name, "1.0.0", &[path]);
        let packages = vec![npm("web", "/package.json"), npm("library", lock), npm("x", lock)];
        step("npm", packages, edges).instructions.remove(0).text
    };
    let direct = &[(0, 2)];
    let indirect = &[(0, 1), (1, 2)];

    assert_eq!(command("/yarn.lock", direct), "yarn add x@1.0.1");
    assert_eq!(
        command("/yarn.lock", indirect),
        "npm pkg set 'resolutions[x]=1.0.1' && yarn install"
    );
    assert_eq!(command("/pnpm-lock.yaml", direct), "pnpm update --recursive x@1.0.1");
    assert!(command("/pnpm-lock.yaml", indirect).contains("'pnpm.overrides[x@1]=^1.0.1'"));

    let locked = step("pypi", vec![at(PackageKind::Python, "x", "1.0.0", &["/poetry.lock"])], &[]);
    assert_eq!(locked.instructions[0].text, "poetry add --lock 'x>=1.0.1'");
}

#[test]
fn a_command_enters_the_directory_of_its_project_or_is_omitted() {
    let commands = |path: &str| {
        let mut sbom = sbom(vec![at(PackageKind::Python, "x", "1.0.0", &[path])]);
        sbom.target.kind = kedge_artifact::sbom::TargetKind::Directory;
        let feed = Feed::default().high("pypi x", "CVE-2030-1", &["..1.0.1"]);
        instructions(&Setup::default().plan(&sbom, &feed).steps[0])
    };

    assert_eq!(
        commands("/my api/uv.lock"),
        ["uv: (cd 'my api' && uv lock --upgrade-package 'x==1.0.1')"]
    );
    assert_eq!(commands("/$(id)/uv.lock"), [""; 0]);
}

#[test]
fn a_step_names_the_parent_that_manages_its_version() {
    let mut sbom = sbom(vec![at(PackageKind::Java, "a:x", "1.0.0", &["/pom.xml"])]);
    let managed = ["a:w:1.0.0".to_owned(), "a:x:1.0.0".to_owned()];
    sbom.problems.push(kedge_artifact::java::managed_versions("/pom.xml", "a:parent:7", &managed));
    let feed = Feed::default().high("maven a:x", "CVE-2030-1", &["..2.0.0"]);

    let step = Setup::default().plan(&sbom, &feed).steps.remove(0);

    assert!(step.description.contains("a:parent:7 manages this version"), "{}", step.description);
    assert!(step.instructions[0].label.starts_with("Only as a last resort"));
}

#[test]
fn a_project_that_conda_installed_is_upgraded_with_conda() {
    let build =
        at(PackageKind::Conda, "python-x", "1.0.0", &["/env/conda-meta/python-x-1.0.0-0.json"]);
    let mut project =
        at(PackageKind::Python, "x", "1.0.0", &["/env/site-packages/x.dist-info/METADATA"]);
    project.owned_by = Some(build.id.clone());

    let step = step("pypi", vec![build, project], &[]);

    assert_eq!(
        instructions(&step),
        ["Conda, in that environment: conda install 'python-x>=1.0.1'"]
    );
}

#[test]
fn the_archives_of_tomcats_distribution_get_one_version() {
    let sbom = sbom(vec![
        at(PackageKind::Java, "org.apache.tomcat:tomcat-catalina", "9.0.1", &["/lib/catalina.jar"]),
        at(
            PackageKind::Java,
            "org.apache.tomcat:tomcat-coyote",
            "9.0.1",
            &["/lib/tomcat-coyote.jar"],
        ),
    ]);
    let feed = Feed::default()
        .high("maven org.apache.tomcat:tomcat-catalina", "CVE-2030-1", &["..9.0.3"])
        .high("maven org.apache.tomcat:tomcat-coyote", "CVE-2030-2", &["..9.0.2"]);

    let plan = Setup::default().plan(&sbom, &feed);

    assert_eq!(Vec::from_iter(plan.steps.iter().map(|step| &step.to)), ["9.0.3"]);
}
