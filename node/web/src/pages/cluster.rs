//! Cluster and node status.

use crate::page::{Content, Visit};
use kedge_api::kedge::cluster::GetClusterStatus;
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let status = visit.client.call(GetClusterStatus {}).await?;
    Ok(context! { status => Serde(status) })
}
