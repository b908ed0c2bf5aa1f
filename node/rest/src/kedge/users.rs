//! Users with a chosen role and a strong password.

use crate::anchore::users::user;
use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::users::{Secret, User};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest, Operations};
use kedge_app::App;
use kedge_app::identity::Identity;
use kedge_app::users::NewUser;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(create_user_with_role)
}

async fn create_user_with_role(
    app: &App,
    caller: &Identity,
    CreateUserWithRole { account_name: account, body }: CreateUserWithRole,
) -> Result<User, Failure> {
    let NewUserRequest { username, password, idp_name, role } = body;
    let new =
        NewUser { name: username, password: password.map(Secret::into_text), provider: idp_name };
    let created = app.create_user_with_role(caller, &account, new, role).await?;
    Ok(user(created))
}
