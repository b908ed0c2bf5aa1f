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
    let (request, done) = match form.action() {
        "sync" => (client.send(SyncFeedDrivers { query: SyncDriversQuery::default() }), "synced"),
        "sync-one" => {
            let query = SyncDriversQuery { driver: vec![driver], force: None };
            (client.send(SyncFeedDrivers { query }), "synced")
        }
        "enable" | "disable" => {
            let enabled = Some(form.action() == "enable");
            let body = SetFeedDriverRequest { enabled, ..Default::default() };
            (client.send(PutFeedDriver { driver, body }), "saved")
        }
        "rollback" => {
            let body = RollBackRequest { generation: form.text("generation").to_owned() };
            (client.send(RollBackFeeds { body }), "saved")
        }
        "release" => (client.send(ReleaseFeeds {}), "saved"),
        _ => return Err(PageError::method_not_allowed()),
    };
    request.await?;
    Ok(format!("/feeds?done={done}"))
}
