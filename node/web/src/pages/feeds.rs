//! Feed status and settings.

use crate::form::Form;
use crate::page::{Content, PageError, Visit};
use futures::join;
use kedge_api::kedge::feeds::{
    ListFeedDrivers, PutFeedDriver, SetFeedDriverRequest, SyncDriversQuery, SyncFeedDrivers,
};
use kedge_api::kedge::generations::{GetFeedStatus, ReleaseFeeds, RollBackFeeds, RollBackRequest};
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let (status, drivers) =
        join!(visit.client.call(GetFeedStatus {}), visit.client.call(ListFeedDrivers {}));
    Ok(context! { status => Serde(status?), drivers => Serde(drivers?.drivers) })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let client = &visit.client;
    let driver = form.text("driver").to_owned();
    let request = match form.action() {
        "sync" => return sync(&visit, Vec::new()).await,
        "sync-one" => return sync(&visit, vec![driver]).await,
        "enable" | "disable" => {
            let enabled = Some(form.action() == "enable");
            let body = SetFeedDriverRequest { enabled, ..Default::default() };
            client.send(PutFeedDriver { driver, body })
        }
        "rollback" => {
            let body = RollBackRequest { generation: form.text("generation").to_owned() };
            client.send(RollBackFeeds { body })
        }
        "release" => client.send(ReleaseFeeds {}),
        _ => return Err(PageError::method_not_allowed()),
    };
    request.await?;
    Ok("/feeds?done=saved".to_owned())
}

/// The request also succeeds if the sync is still running, or has failed for some feeds.
async fn sync(visit: &Visit, drivers: Vec<String>) -> Result<String, PageError> {
    let query = SyncDriversQuery { driver: drivers, force: None };
    let response = visit.client.call(SyncFeedDrivers { query }).await?;

    let done = if response.is_unfinished() {
        "unfinished"
    } else if response.kedge_failed.is_empty() {
        "synced"
    } else {
        "failed"
    };
    Ok(format!("/feeds?done={done}"))
}
