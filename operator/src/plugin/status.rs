//! Status of clusters.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::Write;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};
use kvs_operator_core::crd::{KvsCluster, KvsClusterStatus, Link, MemberStatus};
use kvs_operator_core::status::state;
use kvs_types::UnixMillis;

use super::metrics::{self, NodeMetrics};
use super::{Connection, PluginError};
use crate::context;

/// Lists the clusters of a namespace, or of all namespaces.
pub(super) async fn all(
    connection: &Connection,
    namespace: Option<&str>,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let client = connection.client.clone();
    let clusters: Api<KvsCluster> = match namespace {
        Some(namespace) => Api::namespaced(client, namespace),
        None => Api::all(client),
    };
    let found = clusters.list(&ListParams::default()).await?.items;
    if found.is_empty() {
        writeln!(out, "There is no KvsCluster in {}.", namespace.unwrap_or("any namespace"))?;
        return Ok(());
    }
    let rows: Vec<[String; 7]> = found.iter().map(row).collect();
    let head = ["NAMESPACE", "NAME", "READY", "CONVERGED", "STATE", "VERSION", "MESSAGE"];
    Ok(write!(out, "{}", table(head, &rows))?)
}

fn row(cluster: &KvsCluster) -> [String; 7] {
    let status = cluster.status.clone().unwrap_or_default();
    [
        cluster.namespace().unwrap_or_default(),
        cluster.name_any(),
        format!("{}/{}", status.ready_replicas, cluster.spec.replicas),
        condition(&status, "Converged").map_or("Unknown", |one| &one.status).to_owned(),
        state(&status).to_owned(),
        status.version.clone().unwrap_or_default(),
        status.message.clone().unwrap_or_default(),
    ]
}

fn condition<'a>(status: &'a KvsClusterStatus, kind: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|one| one.type_ == kind)
}

pub(super) async fn one(
    connection: &Connection,
    name: &str,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let cluster = connection.clusters().get(name).await?;
    let metrics = metrics::fetch(&connection.client, &cluster).await;
    write!(out, "{}", text(&cluster, &metrics, context::now()))?;
    Ok(())
}

fn text(cluster: &KvsCluster, metrics: &BTreeMap<i32, NodeMetrics>, now: UnixMillis) -> String {
    let status = cluster.status.clone().unwrap_or_default();
    let mut text = vec![format!(
        "{}/{}   {}   {}/{} ready   {}\n",
        cluster.namespace().unwrap_or_default(),
        cluster.name_any(),
        state(&status),
        status.ready_replicas,
        cluster.spec.replicas,
        status.endpoint.clone().unwrap_or_default(),
    )];
    if status.observed_generation != cluster.metadata.generation {
        text.push(
            "The operator has not processed the latest change yet: is it running?\n".to_owned(),
        );
    }
    if let Some(message) = &status.message {
        text.push(format!("{message}\n"));
    }
    text.push(format!("\n{}", members_table(&status, metrics)));
    let links = link_rows(&status, metrics);
    if !links.is_empty() {
        let head = ["SITE", "LINK", "ADDRESS", "GATEWAY", "LAG", "LAST ERROR"];
        text.push(format!("\n{}", table(head, &links)));
    }
    let steps: Vec<[String; 3]> = status
        .plan
        .iter()
        .map(|step| {
            let waits_for = step.waits_for.clone().unwrap_or_default();
            [
                step.step.clone(),
                waits_for,
                step.since.as_ref().map_or(String::new(), |at| age(at, now)),
            ]
        })
        .collect();
    if !steps.is_empty() {
        text.push(format!("\n{}", table(["NEXT", "WAITS FOR", "SINCE"], &steps)));
    }
    let rows: Vec<[String; 4]> =
        status.conditions.iter().map(|one| condition_row(one, now)).collect();
    text.push(format!("\n{}", table(["CONDITION", "", "FOR", "BECAUSE"], &rows)));
    text.concat()
}

/// Each link, and then the sites that have none. The lag is that of the node which is furthest behind.
fn link_rows(status: &KvsClusterStatus, metrics: &BTreeMap<i32, NodeMetrics>) -> Vec<[String; 6]> {
    let row = |link: Link, state: &str| {
        let lags = metrics.values().filter_map(|node| node.site_lag.get(link.site.as_ref()?));
        let lag = lags.copied().reduce(f64::max).map(|lag| format!("{lag:.0}s"));
        [link.site, Some(state.to_owned()), link.address, link.gateway, lag, link.error]
            .map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
    };
    let links =
        status.links.iter().map(|link| row(link.clone(), if link.up { "Up" } else { "Down" }));
    let has_link = |name: &String| status.links.iter().any(|link| link.site.as_ref() == Some(name));
    let others = status.other_sites.iter().filter(|site| !has_link(&site.name)).map(|site| {
        let link = Link { site: Some(site.name.clone()), ..Link::default() };
        row(link, if site.connected { "Relayed" } else { "Down" })
    });
    links.chain(others).collect()
}

fn condition_row(condition: &Condition, now: UnixMillis) -> [String; 4] {
    let message = if condition.message.is_empty() {
        String::new()
    } else {
        format!(": {}", condition.message)
    };
    [
        condition.type_.clone(),
        condition.status.clone(),
        age(&condition.last_transition_time, now),
        format!("{}{message}", condition.reason),
    ]
}

pub(super) async fn members(
    connection: &Connection,
    name: &str,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let cluster = connection.clusters().get(name).await?;
    let metrics = metrics::fetch(&connection.client, &cluster).await;
    let status = cluster.status.unwrap_or_default();
    Ok(write!(out, "{}", members_table(&status, &metrics))?)
}

/// All members, followed by the problems of those that have a pod.
fn members_table(status: &KvsClusterStatus, metrics: &BTreeMap<i32, NodeMetrics>) -> String {
    let row = |member: &MemberStatus| {
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        let known = metrics.get(&member.ordinal).cloned().unwrap_or_default();
        let or_none = |said: Option<String>| said.unwrap_or_else(|| "-".to_owned());
        [
            member.ordinal.to_string(),
            format!("{:?}", member.state),
            or_none(known.agreed_age.map(|age| format!("{age:.0}s ago"))),
            or_none(known.behind.map(metrics::size)),
            or_none(known.free.map(metrics::size)),
            text(&member.version),
            text(&member.node),
        ]
    };
    let without_pod = status.members_without_pod.iter().map(|member| {
        let name = member.name.as_deref().unwrap_or("-");
        [name, "NoPod", "-", "-", "-", "-", member.node.as_str()].map(str::to_owned)
    });
    let rows: Vec<[String; 7]> = status.members.iter().map(row).chain(without_pod).collect();
    let head = ["MEMBER", "STATE", "AGREED", "BEHIND", "DISK FREE", "VERSION", "NODE"];
    let problem = |one: &MemberStatus| Some([one.ordinal.to_string(), one.problem.clone()?]);
    let problems: Vec<[String; 2]> = status.members.iter().filter_map(problem).collect();
    if problems.is_empty() {
        return table(head, &rows);
    }
    format!("{}\n{}", table(head, &rows), table(["MEMBER", "PROBLEM"], &problems))
}

/// Formats an age with one unit.
fn age(at: &Time, now: UnixMillis) -> String {
    let at = u64::try_from(at.0.as_millisecond()).unwrap_or_default();
    let seconds = now.0.saturating_sub(at) / 1_000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7_200 => format!("{}m", seconds / 60),
        7_200..172_800 => format!("{}h", seconds / 3_600),
        _ => format!("{}d", seconds / 86_400),
    }
}

fn table<const N: usize>(head: [&str; N], rows: &[[String; N]]) -> String {
    let width = |at: usize| {
        let cells = rows.iter().map(|row| row[at].chars().count());
        cells.chain([head[at].len()]).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..N).map(width).collect();
    let mut text = line(&head.map(str::to_owned), &widths);
    for row in rows {
        text += &line(row, &widths);
    }
    text
}

fn line(cells: &[String], widths: &[usize]) -> String {
    let mut line = String::new();
    for (cell, width) in cells.iter().zip(widths) {
        // Writing to a `String` cannot fail.
        let _ = write!(line, "{cell:width$}   ");
    }
    format!("{}\n", line.trim_end())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cluster() -> KvsCluster {
        serde_json::from_value(json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
            "metadata": { "name": "db", "namespace": "apps", "generation": 2 },
            "spec": { "storage": { "size": "1Gi" } },
            "status": {
                "observedGeneration": 2, "replicas": 3, "readyReplicas": 2,
                "endpoint": "http://db.apps.svc:8080", "message": "pod 2 is going",
                "members": [{ "ordinal": 0, "node": "n", "version": "0.1.0", "state": "InSync" }],
                "plan": [{ "step": "restart pod 1", "waitsFor": "pod 2 is going", "since": "1970-01-01T00:00:10Z" }],
                "conditions": [{
                    "type": "Progressing", "status": "True", "reason": "Rollout", "message": "restart pod 1",
                    "lastTransitionTime": "1970-01-01T00:00:00Z",
                }],
            },
        }))
        .unwrap()
    }

    #[test]
    fn a_hibernated_cluster_is_not_down() {
        let unavailable = |reason: &str| {
            let mut status = cluster().status.unwrap();
            let only = &mut status.conditions[0];
            (only.type_, only.status) = ("Available".into(), "False".into());
            only.reason = reason.into();
            state(&status)
        };
        assert_eq!(unavailable("Hibernated"), "Hibernated");
        assert_eq!(unavailable("NoPodReady"), "Down");
    }

    #[test]
    fn status_is_complete() {
        let expected = "\
apps/db   Progressing   2/3 ready   http://db.apps.svc:8080
pod 2 is going

MEMBER   STATE    AGREED   BEHIND   DISK FREE   VERSION   NODE
0        InSync   4s ago   0 B      -           0.1.0     n

NEXT            WAITS FOR        SINCE
restart pod 1   pod 2 is going   50s

CONDITION            FOR   BECAUSE
Progressing   True   60s   Rollout: restart pod 1
";
        let known =
            NodeMetrics { agreed_age: Some(4.2), behind: Some(0.0), ..NodeMetrics::default() };
        assert_eq!(text(&cluster(), &[(0, known)].into(), UnixMillis(60_000)), expected);
    }

    #[test]
    fn problems_and_members_without_a_pod_are_listed() {
        let status = json!({
            "members": [{ "ordinal": 0, "node": "new", "state": "Behind", "problem": "it waits for a member" }],
            "membersWithoutPod": [{ "node": "old", "name": "db-0" }],
        });
        let expected = "\
MEMBER   STATE    AGREED   BEHIND   DISK FREE   VERSION   NODE
0        Behind   -        -        -                     new
db-0     NoPod    -        -        -           -         old

MEMBER   PROBLEM
0        it waits for a member
";
        let status = serde_json::from_value(status).unwrap();
        assert_eq!(members_table(&status, &BTreeMap::new()), expected);
    }

    #[test]
    fn each_link_is_listed_with_its_lag_and_its_error() {
        let site = |name: &str, connected: bool| json!({ "name": name, "members": 3, "connected": connected });
        let status = json!({
            "otherSites": [site("iad", true), site("sin", true), site("syd", false)],
            "links": [
                { "site": "iad", "up": true, "gateway": "db-1" },
                { "address": "syd:9081", "up": false, "error": "refused" },
            ],
        });
        let lag =
            |lag| NodeMetrics { site_lag: [("iad".into(), lag)].into(), ..NodeMetrics::default() };
        let metrics = [(0, lag(3.2)), (1, lag(1.0))].into();
        let rows = link_rows(&serde_json::from_value(status).unwrap(), &metrics);
        assert_eq!(
            rows.iter().map(|row| row.join(" ")).collect::<Vec<_>>(),
            [
                "iad Up - db-1 3s -",
                "- Down syd:9081 - - refused",
                "sin Relayed - - - -",
                "syd Down - - - -"
            ]
        );
    }

    #[test]
    fn ages_have_one_unit() {
        let of = |seconds: u64| {
            age(&kvs_operator_core::status::time(UnixMillis(0)), UnixMillis(seconds * 1_000))
        };
        assert_eq!([119, 120, 7_199, 7_200, 172_800].map(of), ["119s", "2m", "119m", "2h", "2d"]);
    }

    #[test]
    fn unprocessed_change_is_reported() {
        let mut cluster = cluster();
        cluster.metadata.generation = Some(3);
        assert!(text(&cluster, &BTreeMap::new(), UnixMillis(0)).contains("is it running?"));
        cluster.status = None;
        assert!(
            text(&cluster, &BTreeMap::new(), UnixMillis(0))
                .starts_with("apps/db   Unseen   0/3 ready")
        );
    }

    #[test]
    fn columns_are_aligned() {
        let rows = [["a".to_owned(), "bcd".to_owned()], ["longer".to_owned(), String::new()]];
        assert_eq!(table(["ONE", "TWO"], &rows), "ONE      TWO\na        bcd\nlonger\n");
    }
}
