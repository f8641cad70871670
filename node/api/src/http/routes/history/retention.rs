//! `/kv/{prefix}/_retention`: for how long a prefix keeps every version.

use kvs_client::{Page, Retention, RetentionRequest};
use kvs_core::Prefix;
use kvs_core::retention::RetentionRule;
use kvs_core::rules::RuleKind;
use kvs_storage::local;

use crate::http::handler::response::{json, no_content};
use crate::http::handler::{acks, json_body, ttl};
use crate::http::openapi::describe::{Description, response_with};
use crate::http::{Call, HandlerResult};
use crate::operations::{Error, history, rules};

pub(crate) async fn list(call: Call, asked: Prefix) -> HandlerResult {
    call.query.finish()?;
    let retentions = call.view(|view| local::retentions(view.read)).await?;
    let purge_horizon = call.database().purge_horizon().millis();
    let kept = retentions.iter().filter(|(_, retention)| !retention.period.is_zero());
    let items = kept.map(|(prefix, retention)| {
        let item = Retention {
            prefix: prefix.as_str().to_owned(),
            period: ttl::text(retention.period),
            complete_from: retentions.complete_from(prefix.as_str(), purge_horizon).0,
        };
        (prefix, item)
    });
    let items = rules::listed(&call, &asked, items.collect()).await?;
    json(&Page { items, next: None })
}

pub(crate) fn describe_list(operation: Description) -> Description {
    operation
        .summary("Lists the retention periods above, at and below a prefix")
        .answers::<Page<Retention>>(200, "All of them, on one page.")
}

pub(crate) async fn set(mut call: Call, prefix: Prefix) -> HandlerResult {
    rules::check_change(&call, &prefix)?;
    if prefix.as_str().contains('*') {
        let reason = "a retention period is for a prefix, not for a pattern with *";
        return Err(Error::Content(reason.to_owned()).into());
    }
    history::check_enabled(&call)?;
    let acks = acks::of_parameter(&mut call).await?;
    let RetentionRequest { period } = json_body::read(&call)?;
    let period =
        ttl::parse(&period).map_err(|reason| Error::Content(format!("period: {reason}")))?;
    let rule = RetentionRule { prefix: prefix.as_str().to_owned(), period };
    rules::set(&call, RuleKind::Retention, prefix.as_str(), &rule).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_set(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Makes a key and all keys below it keep every version for a period")
        .takes_json::<RetentionRequest>()
        .answers_with(204, response_with("The period was set.", &[]))
        .refuses(&[404, 422])
}

pub(crate) async fn delete(mut call: Call, prefix: Prefix) -> HandlerResult {
    rules::check_change(&call, &prefix)?;
    let acks = acks::of_parameter(&mut call).await?;
    rules::delete(&call, RuleKind::Retention, prefix.as_str()).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_delete(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary(
            "Ends the retention period of a prefix, and deletes the versions that only it has kept",
        )
        .answers_with(204, response_with("The period was ended.", &[]))
        .refuses(&[404])
}
