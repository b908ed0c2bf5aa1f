//! The weekly report, and the schedule of its email.

use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use crate::{chart, download};
use futures::join;
use kedge_api::kedge::notifications::ListNotificationTargets;
use kedge_api::kedge::weekly_report::{
    DeleteWeeklyEmail, GetWeeklyEmail, GetWeeklyReport, GetWeeklyReportPdf, PutWeeklyEmail,
    SendWeeklyEmail, WeeklyEmailRequest,
};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let client = &visit.client;
    let (report, email, endpoints) = join!(
        client.call(GetWeeklyReport {}),
        client.call(GetWeeklyEmail {}),
        client.call(ListNotificationTargets {}),
    );
    let (report, mut email) = (report?, email?);
    email.deliveries.truncate(1);
    let mut servers = if_allowed(endpoints)?.unwrap_or_default().endpoints;
    servers.retain(|endpoint| endpoint.kind == "smtp");
    Ok(context! {
        trend => chart::findings(&report.trend),
        report => Serde(report),
        email => Serde(email),
        servers => Serde(servers),
        pdf => download::link(GetWeeklyReportPdf {}),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let client = &visit.client;
    match form.action() {
        "schedule" => {
            let body = WeeklyEmailRequest {
                schedule: form.optional("schedule"),
                recipients: form.text("recipients").lines().map(str::to_owned).collect(),
                endpoint: form.optional("endpoint"),
            };
            client.send(PutWeeklyEmail { body }).await?;
            Ok("/reports/weekly?done=saved".to_owned())
        }
        "send" => {
            client.send(SendWeeklyEmail {}).await?;
            Ok("/reports/weekly?sent=1".to_owned())
        }
        "stop" => {
            client.send(DeleteWeeklyEmail {}).await?;
            Ok("/reports/weekly?done=saved".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
