//! `kedgectl doctor`.

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::list::{Column, ListOutput, column, whole, wraps};
use crate::output::table::{Cell, Tone};
use kedge_api::kedge::support::{Finding, FindingLevel, GetDiagnosis};

const DOCTOR_HELP: &str = "\
Checks the connection to the node, the cluster, disks, feeds, jobs and backups. Exits with code 6
if a check fails; warnings do not affect the exit code.";

/// Diagnose cluster problems and suggest fixes
#[derive(Debug, clap::Args)]
#[command(after_help = DOCTOR_HELP)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    output: ListOutput,
}

pub(crate) async fn run(session: &Session, args: &DoctorArgs) -> Result<Exit, Failure> {
    // Connection errors have their own hints.
    let client = session.client()?;
    let diagnosis = client.call(GetDiagnosis {}).await?;
    args.output.list(session.out, "FindingList", &diagnosis.findings, &columns())?;
    let count = |level| diagnosis.findings.iter().filter(|finding| finding.level == level).count();
    let (failed, warned) = (count(FindingLevel::Fail), count(FindingLevel::Warn));
    if failed > 0 {
        let what = format!("{} of {} checks failed", failed, diagnosis.findings.len());
        return Err(Failure::new(Exit::Unavailable, what).code("unhealthy"));
    }
    if warned == 0 {
        session.ui.note(&format!("{} is healthy", client.node()));
    }
    Ok(Exit::Ok)
}

fn columns() -> [Column<Finding>; 4] {
    [
        column("STATE", |row| match row.level {
            FindingLevel::Fail => Cell::toned("fail", Tone::Bad),
            FindingLevel::Warn => Cell::toned("warn", Tone::Warn),
            FindingLevel::Ok => Cell::toned("ok", Tone::Good),
        }),
        whole("CHECK", |row| row.check.as_str().into()),
        wraps("FOUND", |row| row.message.as_str().into()),
        wraps("WHAT TO DO", |row| row.advice.as_str().into()),
    ]
}
