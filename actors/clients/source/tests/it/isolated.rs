//! Reading layers in a child process: identical results, and crashes.

use crate::fixture::{Put, Store, layers, options, registry_source, run_layout, sbom_bytes};
use kedge_artifact::digest::Digest;
use kedge_catalogers::binary::UserClassifiers;
use kedge_layers::layer::{LayerError, LayerFacts};
use kedge_source::isolate::call::{CallError, call};
use kedge_source::isolate::child::{self, ChildLayer};
use kedge_source::isolate::{Crash, End};
use kedge_source::{
    AnalyzeOptions, ChildBudget, ContainerMemory, ImageSource, Isolation, NoCache, OciLayoutSource,
    Progress, TargetAnalysis, TargetError, analyze, quiet,
};
use seccompiler::{BpfProgram, SeccompAction, SeccompFilter};
use std::collections::BTreeMap;
use std::io::{Cursor, Read as _};
use std::sync::Arc;
use tokio::sync::mpsc;

/// With this argument, the test binary runs as a child.
const MARKER: &str = "this-process-is-an-analysis-child";

/// This test is also the entry point of the child processes of all tests.
#[test]
fn a_child_has_resource_limits() {
    if std::env::args().any(|argument| argument == MARKER) {
        let _ = child::run_with(read);
    } else {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let sandbox = runtime.block_on(isolation(ChildBudget::default()).probe()).unwrap();

        assert!(sandbox.rlimits);
    }
}

/// Reads layers normally, unless the blob is a keyword that triggers a failure.
fn read(mut layer: ChildLayer) -> Result<LayerFacts, LayerError> {
    let mut bytes = Vec::new();
    layer.reader.read_to_end(&mut bytes).unwrap();
    match bytes.as_slice() {
        b"panic" => panic!("made for the test"),
        b"abort" => std::process::abort(),
        b"exit" => std::process::exit(3),
        b"spin" => loop {
            std::hint::spin_loop();
        },
        b"grow" => {
            let mut held = Vec::new();
            loop {
                held.push(vec![1_u8; 1 << 20]);
                std::thread::yield_now();
            }
        }
        b"gulp" => panic!("{}", vec![1_u8; 2 << 30].len()),
        b"open" => panic!("{}", std::fs::File::open("/etc/passwd").unwrap_err()),
        b"create" => panic!("{}", std::fs::write("/tmp/kedge-test", "x").unwrap_err()),
        b"exec" => panic!("{}", std::process::Command::new("/bin/true").spawn().unwrap_err()),
        b"socket" => panic!("{:?}", std::net::UdpSocket::bind("127.0.0.1:0")),
        _ => {}
    }
    let reader = Box::new(Cursor::new(bytes));
    child::read(ChildLayer { reader, ..layer })
}

fn isolation(budget: ChildBudget) -> Isolation {
    let entry_point = "isolated::a_child_has_resource_limits";
    Isolation::this_program(&["--exact", entry_point, "--skip", MARKER], budget)
}

pub(crate) fn isolated(budget: ChildBudget) -> AnalyzeOptions {
    AnalyzeOptions { isolation: Some(isolation(budget)), ..options(2) }
}

async fn run(source: impl ImageSource + 'static) -> Result<TargetAnalysis, TargetError> {
    let options = isolated(ChildBudget::default());
    analyze(Arc::new(source), Arc::new(NoCache), options, quiet()).await
}

/// An image of one good layer and one of the given bytes.
fn with_word(store: &mut Store, word: &[u8]) -> Put {
    let good = layers().remove(0);
    let ids = [Digest::of(&good), Digest::of(word)].map(|id| format!("\"{id}\"")).join(",");
    let config =
        format!(r#"{{"os":"linux","architecture":"amd64","rootfs":{{"diff_ids":[{ids}]}}}}"#);
    let config = store.put(config.as_bytes(), "application/vnd.oci.image.config.v1+json");
    let media_type = "application/vnd.oci.image.layer.v1.tar";
    let layers = [store.put(&good, media_type).json(), store.put(word, media_type).json()];
    store.manifest(&config, &layers)
}

async fn fate(word: &str, budget: ChildBudget) -> TargetError {
    fate_with(word, isolated(budget)).await
}

async fn fate_with(word: &str, options: AnalyzeOptions) -> TargetError {
    let mut store = Store::default();
    let root = with_word(&mut store, word.as_bytes());
    let folder = tempfile::tempdir().unwrap();
    let path = store.layout(folder.path(), &[root.json()]);
    let source = Arc::new(OciLayoutSource::new(path, None));
    analyze(source, Arc::new(NoCache), options, quiet()).await.unwrap_err()
}

fn crash(error: TargetError) -> Arc<Crash> {
    let TargetError::Crashed { crash, .. } = error else { panic!("{error}") };
    crash
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_bytes_are_the_same_in_a_child() {
    let mut store = Store::default();
    let root = store.image(&layers(), "amd64");
    let here = run_layout(&store, &root).await.unwrap();
    let (host, _) = store.serve(&root).await;
    let there = run(registry_source(&host)).await.unwrap();
    assert_eq!(sbom_bytes(&here), sbom_bytes(&there));
    assert_eq!(here.analysis.files, there.analysis.files);
    assert_eq!(here.uncompressed_bytes, there.uncompressed_bytes);
}

/// The cataloger version that a child reports includes the user's classifiers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_child_has_the_classifiers_of_the_user() {
    let classifiers = br#"
format = 1
[[classifier]]
name = "acmed"
files = ["acmed"]
versions = ['acmed (?P<version>[0-9.]+)']
package = "acmed"
purl = "pkg:generic/acmed"
"#;
    let classifiers = UserClassifiers::parse(classifiers).unwrap();
    let mut store = Store::default();
    let root = store.image(&layers(), "amd64");
    let folder = tempfile::tempdir().unwrap();
    let path = store.layout(folder.path(), &[root.json()]);
    let mut documents = Vec::new();
    for mut options in [options(2), isolated(ChildBudget::default())] {
        options.limits.classifiers = classifiers.clone();
        let source = Arc::new(OciLayoutSource::new(path.clone(), None));
        let analysis = analyze(source, Arc::new(NoCache), options, quiet()).await.unwrap();
        documents.push(sbom_bytes(&analysis));
    }
    assert_eq!(documents[0], documents[1]);
}

/// Returns true if the kernel accepts a seccomp filter. A container may disable the feature.
fn kernel_has_seccomp() -> bool {
    let architecture = std::env::consts::ARCH.try_into().unwrap();
    let allow_all = SeccompFilter::new(
        BTreeMap::new(),
        SeccompAction::Allow,
        SeccompAction::Trap,
        architecture,
    );
    let program = BpfProgram::try_from(allow_all.unwrap()).unwrap();

    // A filter is permanent, and applies only to the thread that installs it.
    std::thread::spawn(move || seccompiler::apply_filter(&program).is_ok()).join().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn seccomp_is_enforced_or_reported_as_unavailable() {
    let sandbox = isolation(ChildBudget::default()).probe().await.unwrap();

    if kernel_has_seccomp() {
        assert!(sandbox.seccomp, "the kernel has seccomp, but the child installed no filter");
        assert_system_calls_are_filtered().await;
    } else {
        assert!(!sandbox.seccomp, "the kernel has no seccomp, but the child reports a filter");
    }
}

async fn assert_system_calls_are_filtered() {
    for (word, what) in [("open", "not implemented"), ("create", "not implemented")] {
        let error = fate(word, ChildBudget::default()).await;
        assert_eq!(error.code(), "internal_error");
        assert!(error.to_string().contains(what), "{error}");
    }
    let error = fate("exec", ChildBudget::default()).await;
    assert!(matches!(error.code(), "internal_error" | "analysis_forbidden_call"), "{error}");
    let error = fate("socket", ChildBudget::default()).await;
    assert_eq!((error.code(), error.is_transient()), ("analysis_forbidden_call", false));
    assert_eq!(crash(error).end, End::Signal(libc::SIGSYS));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_child_has_diagnostics() {
    let error = fate("panic", ChildBudget::default()).await;
    assert_eq!((error.code(), error.is_transient()), ("internal_error", false));
    assert!(error.to_string().contains("made for the test"), "{error}");
    let error = fate("abort", ChildBudget::default()).await;
    assert_eq!((error.code(), error.is_transient()), ("analysis_crashed", false));
    let crash = crash(error);
    assert_eq!(crash.end, End::Signal(libc::SIGABRT));
    assert!(crash.reading.iter().any(|layer| layer.starts_with("layer 1 (sha256:")), "{crash}");
    let error = fate("exit", ChildBudget::default()).await;
    assert_eq!(error.code(), "analysis_crashed");
    assert!(error.to_string().contains("exited with code 3"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_child_gets_no_more_than_its_budget() {
    let budget = ChildBudget { memory_bytes: 128 << 20, cpu_seconds: 1 };
    let error = fate("spin", budget).await;
    assert_eq!((error.code(), error.is_transient()), ("analysis_out_of_time", false), "{error}");
    for word in ["grow", "gulp"] {
        let error = fate(word, budget).await;
        assert_eq!(
            (error.code(), error.is_transient()),
            ("analysis_out_of_memory", false),
            "{error}"
        );
        assert!(error.to_string().contains("more than 128 MiB"), "{error}");
    }
}

fn full_container() -> (tempfile::TempDir, ContainerMemory) {
    let root = tempfile::tempdir().unwrap();
    for (name, content) in [
        ("proc/self/cgroup", "0::/\n"),
        ("sys/fs/cgroup/memory.max", "2147483648\n"),
        ("sys/fs/cgroup/memory.stat", "anon 2000000000\n"),
    ] {
        let path = root.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, content).unwrap();
    }

    let container = ContainerMemory::detect(root.path());
    (root, container)
}

#[test]
fn a_call_that_runs_out_of_a_reduced_budget_blames_the_container() {
    let (_root, container) = full_container();
    let abort_with = |memory_bytes| {
        let isolation = Isolation {
            program: "/bin/sh".into(),
            arguments: vec!["-c".into(), "ulimit -c 0; kill -ABRT $$".into()],
            budget: ChildBudget { memory_bytes, ..ChildBudget::default() },
            container: container.clone(),
        };
        call(&isolation, b"", 0).unwrap_err()
    };

    assert!(matches!(abort_with(1 << 30), CallError::ContainerFull { .. }));
    assert!(matches!(abort_with(1 << 20), CallError::Memory));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_growing_child_in_a_full_container_is_stopped_and_can_be_retried() {
    let (_root, container) = full_container();
    let budget = ChildBudget { memory_bytes: 4 << 30, ..ChildBudget::default() };
    let isolation = Some(Isolation { container, ..isolation(budget) });
    let error = fate_with("grow", AnalyzeOptions { isolation, ..options(2) }).await;

    assert!(error.is_transient(), "{error}");
    assert_eq!(crash(error).end, End::ContainerFull);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_analyses_continue_when_a_child_is_killed() {
    let mut store = Store::default();
    let (bad, good) = (with_word(&mut store, b"spin"), store.image(&layers(), "amd64"));
    let folder = tempfile::tempdir().unwrap();
    let path = store.layout(folder.path(), &[bad.json(), good.json()]);
    let source =
        |root: &Put| Arc::new(OciLayoutSource::new(path.clone(), Some(root.digest.to_string())));
    let (begun, mut started) = mpsc::unbounded_channel();
    let sink = Arc::new(move |step| {
        if matches!(step, Progress::LayerDone { .. }) {
            let _ = begun.send(());
        }
    });
    let mut how = isolation(ChildBudget::default());
    // Identifies this analysis's child.
    how.arguments.extend(["--skip".into(), DOOMED.into()]);
    let options = AnalyzeOptions { isolation: Some(how), ..options(2) };
    let doomed = tokio::spawn(analyze(source(&bad), Arc::new(NoCache), options, sink));
    // The valid layer has been read, so the child is running.
    started.recv().await.unwrap();
    let neighbour = run(OciLayoutSource::new(path.clone(), Some(good.digest.to_string())));
    let neighbour = tokio::spawn(neighbour);
    let doomed_child: Vec<i32> = children().into_iter().filter(|pid| is_doomed(*pid)).collect();
    let [pid] = doomed_child.as_slice() else { panic!("{doomed_child:?}") };
    let pid = rustix::process::Pid::from_raw(*pid).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap();
    let error = doomed.await.unwrap().unwrap_err();
    assert_eq!((error.code(), error.is_transient()), ("analysis_crashed", true), "{error}");
    assert!(error.to_string().contains("signal 9 (SIGKILL)"), "{error}");
    assert_eq!(neighbour.await.unwrap().unwrap().analysis.sbom.packages.len(), 2);
}

/// Returns the children of this process.
fn children() -> Vec<i32> {
    let mut found = Vec::new();
    for task in std::fs::read_dir("/proc/self/task").unwrap() {
        let path = task.unwrap().path().join("children");
        // A thread may have ended since.
        let text = std::fs::read_to_string(path).unwrap_or_default();
        found.extend(text.split_whitespace().map(|pid| pid.parse::<i32>().unwrap()));
    }
    found
}

/// An argument of the child that is to be killed.
const DOOMED: &str = "this-child-is-doomed";

fn is_doomed(pid: i32) -> bool {
    let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    line.split(|byte| *byte == 0).any(|argument| argument == DOOMED.as_bytes())
}
