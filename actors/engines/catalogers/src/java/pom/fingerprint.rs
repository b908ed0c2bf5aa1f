//! The fingerprint of a Maven project: its effective POM, as far as the scanned tree defines it.

use super::file::{ArtifactId, Dependency, Pom};
use super::graph::Graph;
use super::model::Resolver;
use crate::fingerprint::Inputs;
use kedge_artifact::project::Fingerprint;
use std::collections::HashSet;
use std::rc::Rc;

/// Properties that set the project's own version.
const OWN_VERSION_PROPERTIES: [&str; 3] = ["revision", "sha1", "changelist"];

/// Parts of the names of properties that configure the build or the tests.
const TOOL_PROPERTIES: &str = "plugin project.build. project.reporting. maven. argline checkstyle spotless jacoco \
    sonar surefire failsafe javaformat junit mockito assertj hamcrest testcontainers";

pub(super) fn of(
    path: &str,
    pom: Rc<Pom>,
    resolver: &mut Resolver<'_>,
) -> Option<Box<Fingerprint>> {
    let lineage = resolver.lineage(Some(path), pom);
    let graph = Graph::of(&lineage, resolver);
    if graph.is_cut {
        return None;
    }

    // The order of dependencies decides version conflicts.
    let mut inputs = Inputs::default();
    for node in &graph.nodes {
        let version = node.version.as_ref().unwrap_or(&node.dependency.version);
        let parent = node.parent.map(|index| graph.nodes[index].dependency.key());
        inputs.add(
            format!("{} {parent:?}", line(&node.dependency, version, resolver)),
            node.is_development,
        );
    }

    // The entry for a direct dependency has no effect beyond that dependency.
    let direct = graph.nodes.iter().filter(|node| node.parent.is_none());
    let direct: HashSet<String> = direct.map(|node| node.dependency.key()).collect();
    for entry in resolver.managed_in_tree(&lineage).iter().filter(|it| !direct.contains(&it.key()))
    {
        inputs.add(
            format!("managed {}", line(entry, &entry.version, resolver)),
            entry.scope == "test",
        );
    }

    // A parent outside the tree can use any property as a version.
    if let Some(ArtifactId { group, artifact, version }) = &lineage.missing {
        inputs.add(format!("parent {group}:{artifact}:{version}"), false);

        for (name, value) in lineage.properties() {
            let lowercase = name.to_ascii_lowercase();
            let is_of_tool = TOOL_PROPERTIES.split(' ').any(|part| lowercase.contains(part));
            if !OWN_VERSION_PROPERTIES.contains(&name) {
                inputs.add(format!("{name}={value}"), is_of_tool);
            }
        }
    }
    inputs.finish()
}

fn line(dependency: &Dependency, version: &str, resolver: &Resolver<'_>) -> String {
    let version = if resolver.is_module(&dependency.id(version)) { "module" } else { version };
    format!("{} {version} {} {:?}", dependency.key(), dependency.scope, dependency.exclusions)
}
