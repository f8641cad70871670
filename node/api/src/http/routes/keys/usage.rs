//! `/kv/{prefix}/_usage` and `_quota`: the space that a prefix takes, and may take.

use kvs_client::{Page, PrefixUsage, Quota, QuotaRequest, UsageReport};
use kvs_core::quota::{QuotaRule, Usage, unsigned};
use kvs_core::rules::RuleKind;
use kvs_core::{Prefix, Right};
use kvs_storage::records::UsageByChild;

use crate::http::handler::query::MAX_ITEMS;
use crate::http::handler::response::{json, no_content};
use crate::http::handler::{acks, json_body};
use crate::http::openapi::describe::{Description, count, response_with};
use crate::http::{Call, HandlerResult};
use crate::operations::{Error, rules, scopes};

pub(crate) async fn read(mut call: Call, prefix: Prefix) -> HandlerResult {
    let limit = call.query.take_limit()?;
    call.query.finish()?;
    // An empty result would look as if the prefix took no space.
    scopes::check_reads_within(&call.caller, &prefix)?;
    let name = prefix.as_str().to_owned();
    let found = readable_usage(&call, prefix, limit).await?;
    let children = found.largest.into_iter().map(item).collect();
    json(&UsageReport { total: item((name, found.total)), children, omitted: found.omitted })
}

async fn readable_usage(call: &Call, prefix: Prefix, limit: usize) -> Result<UsageByChild, Error> {
    let stop = call.database().lifecycle().ending_tasks().child_token();
    let _until_answered = stop.clone().drop_guard();
    Ok(call.view(move |view| view.usage(&prefix, limit, &stop)).await?)
}

fn item((prefix, usage): (String, Usage)) -> PrefixUsage {
    let [keys, bytes, history_bytes] = [usage.keys, usage.bytes, usage.history].map(unsigned);
    PrefixUsage { prefix, keys, bytes, history_bytes }
}

pub(crate) fn describe_read(operation: Description) -> Description {
    operation
        .summary("Counts the keys and bytes of a prefix and of its largest children")
        .query("limit", count(1, MAX_ITEMS), "The maximum number of children (default: 100).")
        .answers::<UsageReport>(200, "What the keys that the caller may read take on this node.")
}

pub(crate) async fn list_quotas(call: Call, asked: Prefix) -> HandlerResult {
    call.query.finish()?;
    call.count_request()?;
    let mut quotas = call.database().quotas().all();
    let is_admin = call.caller.permits(Right::UpdateCluster);
    if is_admin {
        quotas.retain(|quota| quota.prefix.overlaps(asked.as_str()));
    } else {
        scopes::check_rights(&call.caller, &[Right::Read])?;
        let all = quotas.into_iter().map(|quota| (quota.prefix.clone(), quota)).collect();
        quotas = rules::listed(&call, &asked, all).await?;
    }
    let mut items = Vec::new();
    for quota in quotas {
        // A writer needs to know the room that is left, and could find it out by filling it.
        let used = if is_admin || scopes::writes_within(&call.caller, &quota.prefix) {
            if !quota.is_counted() {
                call.database().count_quota(quota.clone()).await?;
            }
            quota.state().1
        } else {
            readable_usage(&call, quota.prefix.clone(), 0).await?.total
        };
        let (QuotaRule { prefix, max_bytes, max_keys }, _) = quota.state();
        let [bytes, keys] = [used.all_bytes(), used.keys].map(unsigned);
        items.push(Quota { prefix, max_bytes, max_keys, bytes, keys });
    }
    json(&Page { items, next: None })
}

pub(crate) fn describe_list_quotas(operation: Description) -> Description {
    operation
        .summary("Lists the quotas above, at and below a prefix, with their use on this node")
        .details(
            "With `admin:cluster:update`, it lists all of them. With `read`, it lists those whose prefixes are not hidden, \
             and counts hidden keys only for callers that may write there.",
        )
        .answers::<Page<Quota>>(200, "All of them, on one page.")
}

pub(crate) async fn set_quota(mut call: Call, prefix: Prefix) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    let QuotaRequest { max_bytes, max_keys } = json_body::read(&call)?;
    if prefix.as_str().contains('*') {
        return Err(
            Error::Content("a quota is for a prefix, not for a pattern with *".to_owned()).into()
        );
    }
    if max_bytes.or(max_keys).is_none() {
        return Err(Error::Content("give `max_bytes`, `max_keys` or both".to_owned()).into());
    }
    let rule = QuotaRule { prefix: prefix.as_str().to_owned(), max_bytes, max_keys };
    rules::set(&call, RuleKind::Quota, prefix.as_str(), &rule).await?;
    // So it applies to the next write.
    if let Some(quota) =
        call.database().quotas().all().into_iter().find(|quota| quota.prefix == prefix)
    {
        call.database().count_quota(quota).await?;
    }
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_set_quota(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Limits the bytes and the number of keys at and below a prefix")
        .takes_json::<QuotaRequest>()
        .answers_with(204, response_with("The quota was set.", &[]))
        .refuses(&[422])
}

pub(crate) async fn delete_quota(mut call: Call, prefix: Prefix) -> HandlerResult {
    let acks = acks::of_parameter(&mut call).await?;
    rules::delete(&call, RuleKind::Quota, prefix.as_str()).await?;
    Ok(acks::wait(&call, acks, no_content()).await)
}

pub(crate) fn describe_delete_quota(operation: Description) -> Description {
    acks::describe_without_default(operation)
        .summary("Removes the quota of a prefix")
        .answers_with(204, response_with("The quota was removed.", &[]))
        .refuses(&[404])
}
