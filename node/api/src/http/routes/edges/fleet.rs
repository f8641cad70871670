//! The routes that concern many edges: updates and enrolments.

use kvs_client::Page;
use kvs_edge::fleet::{EdgeUpdate, Enrolment, Issued, NewEnrolment, UpdatedEdges};

use crate::http::handler::response::json;
use crate::http::handler::{json_body, ttl};
use crate::http::openapi::describe::Description;
use crate::http::routes::accounts::{self, PageQuery};
use crate::http::{Call, HandlerResult};
use crate::operations::Error;
use crate::operations::hub::{enrolment, update};

pub(crate) async fn update(call: Call) -> HandlerResult {
    call.query.finish()?;
    json(&update::update(&call, &json_body::read(&call)?).await?)
}

pub(crate) fn describe_update(operation: Description) -> Description {
    operation
        .summary("Changes the prefixes or the route of all edges that match a pattern")
        .details("The caller needs the same scopes as for inviting these edges. If one change is invalid, none is made.")
        .takes_json::<EdgeUpdate>()
        .answers::<UpdatedEdges>(200, "The edges follow when they are in contact.")
        .refuses(&[409, 422])
}

pub(crate) async fn list_enrolments(mut call: Call) -> HandlerResult {
    let page = PageQuery::take(&mut call.query)?;
    call.query.finish()?;
    json(&page.select(enrolment::list(&call).into_iter().map(|file| (file.name.clone(), file))))
}

pub(crate) fn describe_list_enrolments(operation: Description) -> Description {
    operation
        .paged()
        .summary("Lists the enrolments of this hub")
        .answers::<Page<Enrolment>>(200, "The enrolments.")
}

pub(crate) async fn create_enrolment(call: Call, name: String) -> HandlerResult {
    call.query.finish()?;
    let (name, new): (_, NewEnrolment) = (accounts::new_name(&name)?, json_body::read(&call)?);
    let ttl = ttl::parse(&new.ttl).map_err(|reason| Error::Content(format!("ttl: {reason}")))?;
    json(&enrolment::create(&call, name, new, ttl).await?)
}

pub(crate) fn describe_create_enrolment(operation: Description) -> Description {
    let about = "Creates a user of this name without scopes, or replaces its enrolment. Deleting the user ends the \
                 enrolment. The caller needs the same scopes as for inviting any of its devices.";
    operation
        .summary("Creates an enrolment, with which many devices become edges")
        .details(about)
        .takes_json::<NewEnrolment>()
        .answers::<Issued>(200, "Devices can enrol.")
        .refuses(&[409, 422])
}
