//! A package's dependents and dependencies.

use super::{digest, head};
use crate::limits::{TREE_DEPTH_MAX, TREE_PACKAGES_MAX};
use crate::page::{Content, PageError, Visit};
use http::StatusCode;
use kedge_api::anchore::content::GetImageSbomNativeJson;
use minijinja::context;
use minijinja::value::Serde;
use serde::Serialize;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Maps a package ID to the IDs of related packages and the type of each relationship.
type Edges<'a> = BTreeMap<&'a str, Vec<(&'a str, &'a str)>>;

/// The dependency graph of a native SBOM.
pub(super) struct Graph<'a> {
    packages: BTreeMap<&'a str, &'a Value>,
    /// Edges to the packages that depend on, contain or own a package.
    up: Edges<'a>,
    /// The reverse of `up`.
    down: Edges<'a>,
}

/// The packages reachable from one package.
#[derive(Debug, Serialize)]
struct Tree {
    branches: Vec<Branch>,
    /// Number of reachable packages omitted because of the size or depth limit.
    left_out: usize,
}

#[derive(Debug, Serialize)]
struct Branch {
    id: String,
    name: String,
    version: String,
    /// `depends_on`, `contains` or `owns`.
    how: String,
    /// Whether the package has no outgoing edges.
    is_end: bool,
    branches: Vec<Branch>,
}

fn text<'a>(object: &'a Value, name: &str) -> &'a str {
    object[name].as_str().unwrap_or_default()
}

impl<'a> Graph<'a> {
    pub(super) fn of(sbom: &'a Value) -> Self {
        let list = |name: &str| sbom[name].as_array().into_iter().flatten();
        let packages: BTreeMap<&str, &Value> =
            list("packages").map(|package| (text(package, "id"), package)).collect();
        let declared = list("relationships")
            .map(|edge| (text(edge, "from"), text(edge, "to"), text(edge, "kind")));
        let owned = list("packages")
            .map(|package| (text(package, "owned_by"), text(package, "id"), "owns"));
        let (mut up, mut down) = (Edges::new(), Edges::new());
        for (from, to, how) in declared.chain(owned) {
            if from != to && packages.contains_key(from) && packages.contains_key(to) {
                up.entry(to).or_default().push((from, how));
                down.entry(from).or_default().push((to, how));
            }
        }
        Self { packages, up, down }
    }

    /// Returns the number of direct dependents of a package.
    pub(super) fn needed_by(&self, package: &Value) -> usize {
        let others = self.up.get(text(package, "id")).into_iter().flatten();
        others.map(|(other, _)| *other).collect::<BTreeSet<&str>>().len()
    }

    /// Builds a tree that lists each package once, at its shortest path, because dependencies can
    /// be cyclic.
    fn tree(&self, root: &'a str, edges: &Edges<'a>) -> Tree {
        let (mut seen, mut waiting) = (BTreeSet::from([root]), VecDeque::from([(root, 0_usize)]));
        let (mut shown, mut left_out) = (Edges::new(), 0);
        while let Some((id, depth)) = waiting.pop_front() {
            for &(next, how) in edges.get(id).into_iter().flatten() {
                if !seen.insert(next) {
                    continue;
                }
                waiting.push_back((next, depth + 1));
                // `seen` includes the root, which is not a branch.
                if depth < TREE_DEPTH_MAX && seen.len() <= TREE_PACKAGES_MAX + 1 {
                    shown.entry(id).or_default().push((next, how));
                } else {
                    left_out += 1;
                }
            }
        }
        Tree { branches: self.branches(root, &shown, edges), left_out }
    }

    fn branches(&self, id: &str, shown: &Edges<'a>, edges: &Edges<'a>) -> Vec<Branch> {
        let mut branches = Vec::new();
        for &(next, how) in shown.get(id).into_iter().flatten() {
            let Some(package) = self.packages.get(next) else { continue };
            branches.push(Branch {
                id: next.to_owned(),
                name: text(package, "name").to_owned(),
                version: text(package, "version").to_owned(),
                how: how.to_owned(),
                is_end: !edges.contains_key(next),
                branches: self.branches(next, shown, edges),
            });
        }
        branches.sort_by(|one, other| one.name.cmp(&other.name));
        branches
    }
}

pub(crate) async fn show(visit: Visit) -> Content {
    let (_, head) = head(&visit, "packages").await?;
    let sbom = visit.client.call(GetImageSbomNativeJson { image_digest: digest(&visit) }).await?;
    let graph = Graph::of(&sbom);
    let Some((&id, &package)) = graph.packages.get_key_value(visit.param("id")) else {
        return Err(PageError::new(StatusCode::NOT_FOUND, "This image has no such package."));
    };
    let (up, down) = (graph.tree(id, &graph.up), graph.tree(id, &graph.down));
    let package = package.clone();
    Ok(context! { package => Serde(package), up => Serde(up), down => Serde(down), ..head })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Builds an SBOM of numbered packages. In each pair, the first depends on the second.
    fn sbom(count: usize, needs: impl IntoIterator<Item = (usize, usize)>) -> Value {
        let package = |id: usize| json!({"id": id.to_string(), "name": id.to_string()});
        let edge = |(from, to): (usize, usize)| {
            let (from, to) = (from.to_string(), to.to_string());
            json!({"from": from, "to": to, "kind": "depends_on"})
        };
        let packages: Vec<Value> = (0..count).map(package).collect();
        let edges: Vec<Value> = needs.into_iter().map(edge).collect();
        json!({"packages": packages, "relationships": edges})
    }

    fn drawn(branches: &[Branch]) -> String {
        let draw = |branch: &Branch| {
            let end = if branch.is_end { "." } else { "" };
            format!("{}{end}({})", branch.name, drawn(&branch.branches))
        };
        branches.iter().map(draw).collect()
    }

    #[test]
    fn cycles_list_each_package_once() {
        let mut sbom = sbom(5, [(0, 1), (1, 2), (2, 1), (2, 3), (0, 3), (3, 3), (3, 99)]);
        sbom["packages"][4]["owned_by"] = json!("3");
        let graph = Graph::of(&sbom);
        assert_eq!(drawn(&graph.tree("0", &graph.down).branches), "1(2())3(4.())");
        assert_eq!(drawn(&graph.tree("4", &graph.up).branches), "3(0.()2(1()))");
        assert_eq!(graph.needed_by(&sbom["packages"][3]), 2);
    }

    #[test]
    fn packages_over_a_limit_are_counted() {
        let wide = sbom(TREE_PACKAGES_MAX + 4, (1..TREE_PACKAGES_MAX + 4).map(|to| (0, to)));
        let deep = sbom(TREE_DEPTH_MAX + 4, (1..TREE_DEPTH_MAX + 4).map(|to| (to - 1, to)));
        for sbom in [wide, deep] {
            let graph = Graph::of(&sbom);
            assert_eq!(graph.tree("0", &graph.down).left_out, 3);
        }
    }
}
