//! Diagnostics, backups and log filters.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::kedge::backup::{ListBackups, RunBackup, TestBackup};
use kedge_api::kedge::support::{GetDiagnosis, GetLogFilters, LogFilterRequest, SetLogFilter};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let (diagnosis, backups, logs) = join!(
        visit.client.call(GetDiagnosis {}),
        visit.client.call(ListBackups {}),
        visit.client.call(GetLogFilters {}),
    );
    // An unreachable backup destination is already reported as a finding.
    let backups = backups.ok();
    Ok(context! {
        findings => Serde(diagnosis?.findings),
        backups => backups.map(Serde),
        logs => if_allowed(logs)?.map(|logs| Serde(logs.nodes)),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    match form.action() {
        "backup" => visit.client.send(RunBackup {}).await?,
        "test" => visit.client.send(TestBackup {}).await?,
        "log" => {
            let minutes = Some(form.text("minutes").parse().unwrap_or_default());
            let filter = Some(form.text("filter").to_owned());
            let body = LogFilterRequest { filter, minutes, node: None };
            visit.client.send(SetLogFilter { body }).await?;
        }
        "reset" => visit.client.send(SetLogFilter { body: LogFilterRequest::default() }).await?,
        _ => return Err(PageError::method_not_allowed()),
    }
    Ok("/system?done=saved".to_owned())
}
