//! A catalog of malicious images. Each is analyzed in a child process and must have its expected
//! outcome.

mod cases;

use crate::isolated::isolated;
use cases::{CASES, Case, Promise};
use kedge_artifact::digest::Digest;
use kedge_artifact::problem::ProblemSeverity;
use kedge_source::{
    ChildBudget, LocalEnvironment, NoCache, TargetSpec, analyze, open_local, quiet,
};
use std::collections::BTreeSet;
use std::sync::Arc;

fn digest(bytes: &[u8]) -> String {
    Digest::of(bytes).to_string()
}

/// `reject CODE`, `degraded PACKAGES CODE,…` or `ok PACKAGES`.
async fn verdict(case: &Case) -> String {
    let folder = tempfile::tempdir().unwrap();
    let spec = TargetSpec::parse(&(case.build)(folder.path())).unwrap();
    let source = match open_local(spec, &LocalEnvironment::default()).await {
        Ok(source) => source.unwrap(),
        Err(error) => return format!("reject {}", error.code()),
    };
    // Every case must stay within these limits.
    let options = isolated(ChildBudget { memory_bytes: 512 << 20, cpu_seconds: 120 });
    match analyze(source, Arc::new(NoCache), options, quiet()).await {
        Err(error) => format!("reject {}", error.code()),
        Ok(done) => {
            let sbom = &done.analysis.sbom;
            let packages = sbom.packages.len();
            let gaps = sbom.problems.iter().filter(|p| p.severity >= ProblemSeverity::Degraded);
            let codes: BTreeSet<&str> = gaps.map(|problem| problem.code.as_str()).collect();
            let codes: Vec<&str> = codes.into_iter().collect();
            match codes.as_slice() {
                [] => format!("ok {packages}"),
                codes => format!("degraded {packages} {}", codes.join(",")),
            }
        }
    }
}

fn keeps(promise: Promise, verdict: &str) -> bool {
    let word = verdict.split(' ').next().unwrap_or("");
    match promise {
        Promise::Reject => word == "reject",
        Promise::Degraded => word == "degraded",
        Promise::Ok => word == "ok",
        Promise::Any => matches!(word, "reject" | "degraded" | "ok"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_case_comes_to_its_verdict() {
    let mut wrong = Vec::new();
    for case in CASES {
        let got = verdict(case).await;
        let crashed = got.starts_with("reject analysis_") || got == "reject internal_error";
        if got != case.expect || !keeps(case.promise, &got) || crashed {
            wrong.push(format!(
                "{} {}: promised {:?}, expected '{}', got '{got}'",
                case.id, case.what, case.promise, case.expect
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
