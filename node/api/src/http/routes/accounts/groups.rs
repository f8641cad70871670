//! `/api/groups` and their members.

use http::StatusCode;
use kvs_client::{Group as GroupView, GroupMember, GroupPatch, GroupReference, NewAccount, Page};
use kvs_core::account::Group;
use kvs_core::{GroupId, Key, UserId};
use kvs_runtime::node::accounts::{MembershipChange, find_group};

use super::{PageQuery, admin, existing_name, new_name, parse_scopes};
use crate::http::handler::response::{json, json_with_status, no_content};
use crate::http::handler::{acks, json_body};
use crate::http::openapi::describe::{Description, response_with, text};
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::metadata;

/// `GET /api/groups`.
pub(crate) async fn list(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    let directory = call.database().authenticator().directory();
    json(&page.select(directory.groups().map(|group| (group.name.to_string(), view(group)))))
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists all groups, by name")
        .answers::<Page<GroupView>>(200, "The groups.")
}

/// `POST /api/groups`.
pub(crate) async fn create(mut call: Call) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let NewAccount { name, scopes } = json_body::read(&call)?;
    let group = admin(&call).create_group(new_name(&name)?, parse_scopes(&scopes)?).await?;
    let response = json_with_status(StatusCode::CREATED, &view(&group))?;
    Ok(acks::wait(&call, acks, response).await)
}

pub(crate) fn describe_create(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Creates a group")
        .takes_json::<NewAccount>()
        .answers::<GroupView>(201, "The created group.")
        .refuses(&[409, 422])
}

/// `GET /api/groups/{name}`.
pub(crate) async fn read(call: Call, text: String) -> HandlerResult {
    call.query.finish()?;
    let name = existing_name("group", &text)?;
    let directory = call.database().authenticator().directory();
    json(&view(find_group(&directory, &name)?))
}

pub(crate) fn describe_read(operation: Description) -> Description {
    operation.summary("Reads a group").answers::<GroupView>(200, "The group.")
}

/// `GET /api/groups/{name}/id`.
pub(crate) async fn read_id(mut call: Call, name: String) -> HandlerResult {
    let key = call.query.take("key").ok_or_else(|| Problem::query("key", "is missing"))?;
    call.query.finish()?;
    let id = metadata::group_id(&call, &Key::client(&key)?, &existing_name("group", &name)?)?;
    json(&GroupReference { id: id.uuid() })
}

pub(crate) fn describe_read_id(operation: Description) -> Description {
    operation
        .summary("Looks up the id of a group, in order to give a key to it")
        .details("The caller must be in the group, or have `admin:resources:update` for the key or `admin:groups:read`.")
        .query("key", text(), "The key or prefix that is to get the group.")
        .answers::<GroupReference>(200, "The id.")
        .refuses(&[404])
}

/// `PATCH /api/groups/{name}`.
pub(crate) async fn update(mut call: Call, name: String) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let GroupPatch { scopes } = json_body::read_patch(&call)?;
    let scopes = scopes.map(|texts| parse_scopes(&texts)).transpose()?;
    let group = admin(&call).update_group(&existing_name("group", &name)?, scopes).await?;
    let response = json(&view(&group))?;
    Ok(acks::wait(&call, acks, response).await)
}

pub(crate) fn describe_update(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Changes a group")
        .takes_json::<GroupPatch>()
        .answers::<GroupView>(200, "The changed group.")
        .refuses(&[409, 422])
}

/// `DELETE /api/groups/{name}`.
pub(crate) async fn delete(mut call: Call, name: String) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    admin(&call).delete_group(&existing_name("group", &name)?).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_delete(operation: Description) -> Description {
    let deleted = "The group and its memberships were deleted.";
    acks::describe_without_default(operation)
        .summary("Deletes a group")
        .answers_with(204, response_with(deleted, &[]))
}

fn view(group: &Group) -> GroupView {
    GroupView {
        id: GroupId::uuid(group.id),
        name: group.name.to_string(),
        scopes: group.scopes.clone().into(),
        created: group.created_at.0,
    }
}

/// `GET /api/groups/{name}/members`.
pub(crate) async fn list_members(mut call: Call, text: String) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    let name = existing_name("group", &text)?;
    let directory = call.database().authenticator().directory();
    let group = find_group(&directory, &name)?;
    let members = directory.members_of(group.id).filter_map(|id| {
        let name = directory.user_by_id(id, call.database().now())?.name.to_string();
        Some((name.clone(), GroupMember { id: UserId::uuid(id), name }))
    });
    let mut members: Vec<_> = members.collect();
    members.sort_by(|(left, _), (right, _)| left.cmp(right));
    json(&page.select(members.into_iter()))
}

pub(crate) fn describe_list_members(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists the members of a group, by name")
        .answers::<Page<GroupMember>>(200, "The members.")
}

/// `PUT /api/groups/{name}/members/{user}`.
pub(crate) async fn add_member(call: Call, group: String, user: String) -> HandlerResult {
    change_membership(call, &group, &user, MembershipChange::Add).await
}

pub(crate) fn describe_add_member(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Adds a user to a group")
        .answers_with(204, response_with("The user is a member of the group.", &[]))
}

/// `DELETE /api/groups/{name}/members/{user}`.
pub(crate) async fn remove_member(call: Call, group: String, user: String) -> HandlerResult {
    change_membership(call, &group, &user, MembershipChange::Remove).await
}

pub(crate) fn describe_remove_member(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Removes a user from a group")
        .answers_with(204, response_with("The user is not a member of the group.", &[]))
}

async fn change_membership(
    mut call: Call,
    group: &str,
    user: &str,
    change: MembershipChange,
) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let (group, user) = (existing_name("group", group)?, existing_name("user", user)?);
    admin(&call).change_membership(&group, &user, change).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}
