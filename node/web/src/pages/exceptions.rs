//! Accepted risks: exceptions, VEX documents, and the allowlists of the active policy.

mod new;

pub(crate) use new::{act as accept, show as new};

use crate::client::JSON;
use crate::form::Form;
use crate::page::{Content, PageError, Visit, if_allowed};
use futures::join;
use kedge_api::anchore::policies::{ListPolicies, PolicyDetailQuery};
use kedge_api::kedge::exceptions::{DeleteException, ListExceptions};
use kedge_api::kedge::vex::{AddVexDocument, AddVexQuery, DeleteVexDocument, ListVexDocuments};
use kedge_rest::Body;
use minijinja::context;
use minijinja::value::Serde;

pub(crate) async fn show(visit: Visit) -> Content {
    let (exceptions, documents, policies) = join!(
        visit.client.call(ListExceptions {}),
        visit.client.call(ListVexDocuments {}),
        visit.client.call(ListPolicies { query: PolicyDetailQuery { detail: Some(true) } }),
    );
    let policies = if_allowed(policies)?.unwrap_or_default();
    let active = policies.into_iter().find(|policy| policy.active);
    Ok(context! {
        exceptions => Serde(exceptions?.exceptions),
        documents => Serde(documents?.documents),
        policy => active.map(Serde),
    })
}

pub(crate) async fn act(visit: Visit, form: Form) -> Result<String, PageError> {
    let name = form.text("name").to_owned();
    match form.action() {
        "add" => {
            let document = Body::from(form.text("document").to_owned());
            let operation = AddVexDocument { query: AddVexQuery { name } };
            visit.client.upload(operation, JSON, document).await?;
            Ok("/exceptions?done=saved".to_owned())
        }
        "delete" => {
            visit.client.send(DeleteVexDocument { name }).await?;
            Ok("/exceptions?done=deleted".to_owned())
        }
        "delete-exception" => {
            visit.client.send(DeleteException { id: form.text("id").to_owned() }).await?;
            Ok("/exceptions?done=deleted".to_owned())
        }
        _ => Err(PageError::method_not_allowed()),
    }
}
