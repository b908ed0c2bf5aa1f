//! Users with a chosen role and a strong password.

use crate::Context;
use crate::access::users::NewUser;
use crate::access::users::anchore::user;
use crate::access::users::with_role;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::users::{Secret, User};
use kedge_api::kedge::users::{CreateUserWithRole, NewUserRequest, Operations};

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(create_user_with_role)
}

async fn create_user_with_role(
    cx: &Context,
    caller: &Identity,
    CreateUserWithRole { account_name: account, body }: CreateUserWithRole,
) -> Result<User, AppError> {
    let NewUserRequest { username, password, idp_name, role } = body;
    let new =
        NewUser { name: username, password: password.map(Secret::into_text), provider: idp_name };
    let created = with_role::create_user_with_role(cx, caller, &account, new, role).await?;
    Ok(user(created))
}
