//! `/api/users`.

use http::StatusCode;
use kvs_client::{NewAccount, Page, User as UserView, UserPatch};
use kvs_core::UserId;
use kvs_core::account::{Directory, User};
use kvs_runtime::node::accounts::{UserChange, find_user};

use super::{PageQuery, admin, existing_name, new_name, parse_scopes};
use crate::http::handler::response::{json, json_with_status, no_content};
use crate::http::handler::{acks, json_body};
use crate::http::openapi::describe::{Description, response_with};
use crate::http::{Call, HandlerResult};

/// `GET /api/users`.
pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    let directory = call.database().authenticator().directory();
    let users = directory.users(call.database().now());
    json(&page.select(users.map(|user| (user.name.to_string(), view(&directory, user)))))
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists all users, by name")
        .answers::<Page<UserView>>(200, "The users.")
}

/// `POST /api/users`.
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let NewAccount { name, scopes } = json_body::read(&call)?;
    let user = admin(&call).create_user(new_name(&name)?, parse_scopes(&scopes)?).await?;
    let response = json_with_status(
        StatusCode::CREATED,
        &view(&call.database().authenticator().directory(), &user),
    )?;
    Ok(acks::wait(&call, acks, response).await)
}

pub(crate) fn describe_create(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Creates a user")
        .takes_json::<NewAccount>()
        .answers::<UserView>(201, "The created user.")
        .refuses(&[409, 422])
}

/// `GET /api/users/{name}`.
pub(crate) async fn read(call: Call, text: String) -> HandlerResult {
    call.query.finish()?;
    let name = existing_name("user", &text)?;
    let directory = call.database().authenticator().directory();
    json(&view(&directory, find_user(&directory, &name, call.database().now())?))
}

pub(crate) fn describe_read(operation: Description) -> Description {
    operation.summary("Reads a user").answers::<UserView>(200, "The user.")
}

/// `PATCH /api/users/{name}`.
pub(crate) async fn update(mut call: Call, name: String) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let UserPatch { scopes, disabled } = json_body::read_patch(&call)?;
    let scopes = scopes.map(|texts| parse_scopes(&texts)).transpose()?;
    let change = UserChange { scopes, disabled };
    let user = admin(&call).update_user(&existing_name("user", &name)?, change).await?;
    let response = json(&view(&call.database().authenticator().directory(), &user))?;
    Ok(acks::wait(&call, acks, response).await)
}

pub(crate) fn describe_update(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Changes a user")
        .takes_json::<UserPatch>()
        .answers::<UserView>(200, "The changed user.")
        .refuses(&[409, 422])
}

/// `DELETE /api/users/{name}`.
pub(crate) async fn delete(mut call: Call, name: String) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    admin(&call).delete_user(&existing_name("user", &name)?).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_delete(operation: Description) -> Description {
    let deleted = "The user was deleted and their tokens revoked. A new user with the same name \
                   does not get their keys.";
    acks::describe_without_default(operation)
        .summary("Deletes a user permanently")
        .answers_with(204, response_with(deleted, &[]))
}

fn view(directory: &Directory, user: &User) -> UserView {
    UserView {
        id: UserId::uuid(user.id),
        name: user.name.to_string(),
        scopes: user.scopes.clone().into(),
        groups: directory.groups_of(user.id).map(|group| group.name.to_string()).collect(),
        disabled: user.disabled,
        created: user.created_at.0,
    }
}
