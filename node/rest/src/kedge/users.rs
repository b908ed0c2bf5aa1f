//! Users with a chosen role and a strong password.

use crate::anchore::users::user;
use crate::frame::Server;
use crate::frame::errors::Failure;
use crate::frame::extract::{Caller, JsonBody, PathParams};
use crate::frame::table::{Handler, handler};
use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use kedge_api::anchore::users::{Secret, User};
use kedge_api::kedge::users::{Handlers, NewUserRequest};
use kedge_app::users::NewUser;

pub(crate) fn handlers() -> Handlers<Handler> {
    Handlers { create_user_with_role: handler(create_user_with_role) }
}

async fn create_user_with_role(
    State(server): State<Server>,
    Caller(caller): Caller,
    PathParams(account): PathParams<String>,
    JsonBody(body): JsonBody<NewUserRequest>,
) -> Result<(StatusCode, Json<User>), Failure> {
    let NewUserRequest { username, password, idp_name, role } = body;
    let new =
        NewUser { name: username, password: password.map(Secret::into_text), provider: idp_name };
    let created = server.app.create_user_with_role(&caller, &account, new, role).await?;
    Ok((StatusCode::CREATED, Json(user(created))))
}
