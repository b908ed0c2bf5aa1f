//! Checks that all development builds use the same features, and that releases omit those of tests.

use kedge_tidy::root;
use std::collections::BTreeSet;
use std::process::Command;

/// Returns each library with its features, such as `log v0.4.29 std,kv`.
fn libraries(selection: &[&str], edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--locked", "--offline", "--prefix", "none", "--format", "{p} {f}"])
        .args(["--edges", edges])
        .args(selection)
        .current_dir(root())
        .output()
        .expect("cargo runs the tests");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));

    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().map(|line| line.trim_end_matches("(*)").trim().to_owned()).collect()
}

#[test]
fn the_tests_of_one_crate_reuse_the_build_of_the_workspace() {
    let workspace = libraries(&["--workspace"], "normal,build,dev");

    for package in ["kedge-artifact", "kedge-policy", "kedge-actors", "kedgectl", "kedge"] {
        let selected = libraries(&["--package", package], "normal,build,dev");
        let different: Vec<_> =
            selected.difference(&workspace).filter(|it| !it.is_empty()).collect();

        assert!(different.is_empty(), "{package}: run 'cargo hakari generate': {different:#?}");
    }
}

#[test]
fn a_release_has_no_feature_for_tests() {
    let release = libraries(&["--package", "kedge", "--package", "kedgectl"], "normal,build");

    for library in &release {
        let mut words = library.split([' ', ',']);
        let is_for_tests = words.any(|word| ["sim", "test-util", "kedge-features"].contains(&word));

        assert!(!is_for_tests, "{library}");
    }
}
