//! Partial pulls of layers with a table of contents.

use crate::fixture::{
    METADATA, OS_RELEASE, Put, STATUS, Store, gzip, package_names, registry_source, run, tar,
};
use kedge_artifact::digest::Digest;
use kedge_source::READ_IN_PART;

/// The compression of each file's stream.
#[derive(Clone, Copy, PartialEq)]
enum Form {
    Estargz,
    Chunked,
}

/// A layer builder.
struct Layer {
    form: Form,
    blob: Vec<u8>,
    tar: Vec<u8>,
    entries: Vec<String>,
}

impl Layer {
    fn new(form: Form) -> Self {
        Self { form, blob: Vec::new(), tar: Vec::new(), entries: Vec::new() }
    }

    /// Adds a separate stream and returns its offset.
    fn stream(&mut self, bytes: &[u8]) -> usize {
        let offset = self.blob.len();
        self.blob.extend(match self.form {
            Form::Estargz => gzip(bytes),
            Form::Chunked => zstd::encode_all(bytes, 1).unwrap(),
        });
        self.tar.extend(bytes);
        offset
    }

    /// Adds a file in chunks of `length` bytes. `seen` is the content that the table declares.
    fn file(&mut self, path: &str, body: &[u8], seen: &[u8], length: usize) {
        let whole = tar(&[(path, body)]);
        let (header, rest) = whole[..whole.len() - 1024].split_at(512);
        self.stream(header);
        let (size, digest) = (body.len(), Digest::of(seen));
        for (number, part) in body.chunks(length).enumerate() {
            let at = number * length;
            let is_last = at + part.len() == size;
            let padded = if is_last { &rest[at..] } else { part };
            let offset = self.stream(padded);
            let kind = match number {
                0 => format!(r#""type":"reg","size":{size},"mode":420,"digest":"{digest}""#),
                _ => r#""type":"chunk""#.to_owned(),
            };
            // Omit the length of the last chunk, as real writers do.
            let chunk = if is_last { 0 } else { part.len() };
            let digest = if size == part.len() { digest } else { Digest::of(part) };
            self.entries.push(format!(
                r#"{{"name":"{path}",{kind},"offset":{offset},"chunkOffset":{at},"chunkSize":{chunk},"chunkDigest":"{digest}"}}"#
            ));
        }
    }

    /// Adds small files that share one stream.
    fn together(&mut self, files: &[(&str, &[u8])]) {
        let whole = tar(files);
        let whole = &whole[..whole.len() - 1024];
        let offset = self.stream(whole);
        let mut inner = 0;
        for (path, body) in files {
            let (size, digest) = (body.len(), Digest::of(body));
            inner += 512;
            self.entries.push(format!(
                r#"{{"name":"{path}","type":"reg","size":{size},"offset":{offset},"innerOffset":{inner},"digest":"{digest}"}}"#
            ));
            inner += size.next_multiple_of(512);
        }
    }

    /// Ends the layer and puts an image of it into the store.
    fn image(mut self, store: &mut Store) -> Put {
        let json = format!(r#"{{"version":1,"entries":[{}]}}"#, self.entries.join(","));
        let (media, annotations) = match self.form {
            Form::Estargz => {
                let offset = self.stream(&tar(&[("stargz.index.json", json.as_bytes())]));
                let mut footer =
                    vec![0x1f, 0x8b, 8, 4, 0, 0, 0, 0, 0, 255, 26, 0, b'S', b'G', 22, 0];
                footer.extend(format!("{offset:016x}STARGZ").bytes());
                footer.extend([1, 0, 0, 255, 255, 0, 0, 0, 0, 0, 0, 0, 0]);
                self.blob.extend(footer);
                let digest = Digest::of(json.as_bytes());
                ("gzip", format!(r#""containerd.io/snapshot/stargz/toc.digest":"{digest}""#))
            }
            Form::Chunked => {
                self.stream(&[0; 1024]);
                let packed = zstd::encode_all(json.as_bytes(), 1).unwrap();
                let (length, digest) = (packed.len(), Digest::of(&packed));
                self.blob.extend([0x50, 0x2a, 0x4d, 0x18]);
                self.blob.extend(u32::try_from(length).unwrap().to_le_bytes());
                let offset = self.blob.len();
                self.blob.extend(packed);
                let name = "io.github.containers.zstd-chunked.manifest";
                let position = format!("{offset}:{length}:{}:1", json.len());
                let text =
                    format!(r#""{name}-checksum":"{digest}","{name}-position":"{position}""#);
                ("zstd", text)
            }
        };
        let layer =
            store.put(&self.blob, &format!("application/vnd.oci.image.layer.v1.tar+{media}"));
        let open = layer.json();
        let open = open.trim_end_matches('}');
        let config = Store::config(&[self.tar], "amd64");
        let config = store.put(config.as_bytes(), "application/vnd.oci.image.config.v1+json");
        store.manifest(&config, &[format!(r#"{open},"annotations":{{{annotations}}}}}"#)])
    }
}

/// Bytes that do not compress.
fn noise(length: usize) -> Vec<u8> {
    let mut state = 1_u64;
    let next = || {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 56) as u8
    };
    std::iter::repeat_with(next).take(length).collect()
}

fn filled(form: Form) -> Layer {
    let mut layer = Layer::new(form);
    let ballast = noise(600_000);
    layer.file("var/lib/dpkg/status", STATUS, STATUS, 50);
    layer.file("usr/share/ballast", &ballast, &ballast, 250_000);
    layer.together(&[
        ("etc/os-release", OS_RELEASE),
        ("usr/share/note", b"text"),
        ("usr/lib/python3/dist-packages/example_tool-3.1.4.dist-info/METADATA", METADATA),
    ]);
    layer
}

/// Returns the number of layer bytes requested.
fn pulled(log: &[String]) -> usize {
    log.iter().filter_map(|line| line.split_once(' ')?.1.parse::<usize>().ok()).sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_part_of_the_layer_gives_the_packages_of_the_whole() {
    for form in [Form::Estargz, Form::Chunked] {
        let mut store = Store::default();
        let image = filled(form).image(&mut store);
        let (host, log) = store.serve(&image).await;
        let whole = run(registry_source(&host)).await.unwrap();
        assert_eq!(pulled(&log.lock().unwrap()), 0);
        let part = run(registry_source(&host).in_part()).await.unwrap();
        assert_eq!(package_names(&part), ["example-tool", "zlib1g"]);
        let pulled = pulled(&log.lock().unwrap());
        assert!((1..20_000).contains(&pulled), "{pulled}");

        let (part, whole) = (&part.analysis.sbom, &whole.analysis.sbom);
        assert_eq!(part.packages, whole.packages);
        assert_eq!(part.target.layers, whole.target.layers);
        let is_told = |problems: &[kedge_artifact::problem::Problem]| {
            problems.iter().any(|problem| problem.code == READ_IN_PART)
        };
        assert!(is_told(&part.problems) && !is_told(&whole.problems));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_does_not_match_the_table_is_rejected() {
    for form in [Form::Estargz, Form::Chunked] {
        let mut store = Store::default();
        let mut layer = filled(form);
        layer.file("lib/apk/db/installed", b"P:evil\nV:1\n\n", b"P:good\nV:1\n\n", 100);
        let image = layer.image(&mut store);
        let (host, _) = store.serve(&image).await;
        run(registry_source(&host)).await.unwrap();
        let error = run(registry_source(&host).in_part()).await.unwrap_err().to_string();
        assert!(error.contains("does not match its digest in the table of contents"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_that_is_of_no_use_means_the_whole_layer() {
    let spoil: [fn(&mut Layer); 4] = [
        |layer| layer.entries.push("{".to_owned()),
        |layer| layer.entries.push(r#"{"name":"a","type":"chunk"}"#.to_owned()),
        |layer| layer.entries.push(r#"{"name":"a","type":"reg","size":9}"#.to_owned()),
        |layer| {
            let digest = Digest::of(b"");
            layer.entries.push(format!(
                r#"{{"name":"a","type":"reg","size":9,"offset":99999999,"digest":"{digest}"}}"#
            ));
        },
    ];
    for spoil in spoil {
        let mut store = Store::default();
        let mut layer = filled(Form::Estargz);
        spoil(&mut layer);
        let image = layer.image(&mut store);
        let (host, _) = store.serve(&image).await;
        let found = run(registry_source(&host).in_part()).await.unwrap();
        assert_eq!(package_names(&found), ["example-tool", "zlib1g"]);
        assert!(found.analysis.sbom.problems.iter().all(|it| it.code != READ_IN_PART));
    }
}
