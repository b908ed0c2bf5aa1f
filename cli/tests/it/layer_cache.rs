//! The layer cache of local scans.

use crate::fixtures;
use crate::run::Home;
use serde_json::json;
use std::fs;
use std::path::PathBuf;

/// Returns the SBOM, and the progress line that has the number of cached layers.
fn generate(home: &Home, target: &str, flags: &[&str]) -> (String, String) {
    let run = home.ok(&[&["sbom", "generate", target, "--layer-cache", "layers"], flags].concat());
    (run.stdout, run.stderr)
}

fn entries(home: &Home) -> Vec<PathBuf> {
    let children =
        |path: PathBuf| fs::read_dir(path).into_iter().flatten().map(|it| it.unwrap().path());
    children(home.path("layers")).flat_map(children).collect()
}

#[test]
fn an_image_with_a_new_top_layer_reuses_the_others() {
    let home = Home::new();
    fixtures::layered_archive(&home.path("base.tar"), "base:1", "3.0.9-1", false);
    fixtures::layered_archive(&home.path("app.tar"), "app:1", "3.0.9-1", true);

    let (expected, _) = generate(&home, "app.tar", &["--no-layer-cache"]);
    assert_eq!(entries(&home).len(), 0);
    generate(&home, "base.tar", &[]);

    for cached in ["1 from the cache", "2 from the cache"] {
        let (sbom, progress) = generate(&home, "app.tar", &[]);
        assert!(progress.contains(cached), "{progress}");
        assert_eq!(sbom, expected);
    }

    for other_options in [&["--secrets"][..], &["--catalogers", "-dpkg"], &["--no-layer-cache"]] {
        assert!(!generate(&home, "app.tar", other_options).1.contains("from the cache"));
    }
}

#[test]
fn a_damaged_or_unwritable_cache_does_not_change_the_result() {
    let home = Home::new();
    fixtures::layered_archive(&home.path("app.tar"), "app:1", "3.0.9-1", true);
    let (expected, _) = generate(&home, "app.tar", &[]);

    let [first, second] = <[PathBuf; 2]>::try_from(entries(&home)).unwrap();
    let other_layer = fs::read(&second).unwrap();
    for bytes in [&other_layer[..], &other_layer[..other_layer.len() / 2], b""] {
        fs::write(&first, bytes).unwrap();
        assert_eq!(generate(&home, "app.tar", &[]).0, expected);
    }

    fs::remove_dir_all(home.path("layers")).unwrap();
    fs::write(home.path("layers"), "a file").unwrap();
    assert_eq!(generate(&home, "app.tar", &[]).0, expected);
}

#[test]
fn concurrent_runs_share_a_cache() {
    let home = Home::new();
    fixtures::oci_layout(&home.path("image"));
    let (expected, _) = generate(&home, "oci:image", &["--no-layer-cache"]);

    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| assert_eq!(generate(&home, "oci:image", &[]).0, expected));
        }
    });
    assert_eq!(entries(&home).len(), 1);
}

#[test]
fn a_layer_that_fails_its_digest_is_not_cached() {
    let home = Home::new();
    fixtures::docker_archive(&home.path("app.tar"));
    let mut bytes = fs::read(home.path("app.tar")).unwrap();
    let at = bytes.windows(7).position(|window| window == b"3.0.9-1").unwrap();
    bytes[at] = b'4';
    fs::write(home.path("app.tar"), bytes).unwrap();

    let run = home.run(&["sbom", "generate", "app.tar", "--layer-cache", "layers"]);
    assert!(run.code != 0 && run.stderr.contains("diff ID"), "{run:?}");
    assert_eq!(entries(&home).len(), 0);
}

#[test]
fn a_token_in_a_dependency_url_is_not_cached() {
    let home = Home::new();
    let manifest = json!({"name": "app", "version": "1.0.0", "dependencies": {
        "a": "git+https://ci:s3cret@git.example/a.git", "b": "https://files.example/b.tgz?token=s3cret"}});
    let layer = fixtures::tar(&[("app/package.json", manifest.to_string().as_bytes())]);

    let index = json!([{"Config": "config.json", "Layers": ["layer.tar"]}]).to_string();
    let files = [
        ("manifest.json", index.as_bytes()),
        ("config.json", &fixtures::config(&layer)),
        ("layer.tar", &layer),
    ];
    fs::write(home.path("app.tar"), fixtures::tar(&files)).unwrap();
    generate(&home, "app.tar", &[]);

    let [entry] = <[PathBuf; 1]>::try_from(entries(&home)).unwrap();
    let text = String::from_utf8_lossy(&fs::read(entry).unwrap()).into_owned();
    assert!(text.contains("git.example") && !text.contains("s3cret"), "{text}");
}
