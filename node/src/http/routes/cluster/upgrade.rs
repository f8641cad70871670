//! `POST /cluster/upgrade`: switches to a newer data format.

use kvs_client::full::{ClusterStatus, Phase};
use kvs_core::engine::UpgradeError;
use kvs_core::{Body, Command, ContentType, Format, Value};

use super::{cluster, status_of};
use crate::cluster::replication::stored_members;
use crate::database::Database;
use crate::http::handler::response::json;
use crate::http::openapi::describe::Description;
use crate::http::{Call, HandlerResult, Problem};
use crate::operations::values::new_version_id;
use crate::storage::writer::Write;

pub(crate) async fn upgrade(call: Call) -> HandlerResult {
    call.query.finish()?;
    let status = if call.node.phase().is_some() {
        cluster(&call.node)?.upgrade_format().await?;
        status_of(&call.node).await?
    } else {
        upgrade_standalone(call.database()).await?
    };
    tracing::info!(format = status.format, "the cluster writes this data format");
    json(&status)
}

async fn upgrade_standalone(database: &Database) -> Result<ClusterStatus, Problem> {
    let (node, newest) = (database.identity().node, database.newest_format());
    if database.writer().format() < newest {
        // A member may run without its cluster for a while.
        let members = stored_members(database.store())?;
        if let Some(other) = members.joined().find(|member| member.node != node) {
            return Err(Problem::NotUpgraded(UpgradeError::Unreachable(other.name.clone())));
        }
        let body = Body::Value(Value::plain(ContentType::JSON, newest.to_json().into()));
        let write =
            Write { record: Format::record()?, command: Command::put(body, new_version_id()) };
        database.write(vec![write]).await?.pop().transpose()?;
    }
    Ok(ClusterStatus {
        node: node.uuid(),
        name: database.name(),
        life: Phase::Serving.name().to_owned(),
        now: database.now().0,
        format: newest.number(),
        newest_format: newest.number(),
        ..ClusterStatus::default()
    })
}

pub(crate) fn describe(operation: Description) -> Description {
    let upgraded = "`format` is the current format. Nothing changed if it was the newest already. A standalone \
                    node leaves the fields about a cluster empty.";
    operation
        .summary("Switches the cluster to the next data format, once all members support it")
        .answers::<ClusterStatus>(200, upgraded)
        .refuses(&[404, 409, 503])
}
