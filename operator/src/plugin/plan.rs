//! Simulates a manifest with the operator's own plan and the current state.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt as _;
use kvs_operator_core::build::{Environment, ResourceBuilder, has_fixed_user};
use kvs_operator_core::crd::{KvsCluster, MOVED_TO, MemberState, MemberStatus};
use kvs_operator_core::desired::DesiredState;
use kvs_operator_core::forecast::{Forecast, forecast, other_changes};
use kvs_operator_core::names::{CONTAINER, Names};
use kvs_operator_core::notice::{EDGE_COPIED, FOUNDED_APART};
use kvs_operator_core::observed::{
    ClusterFileState, Departure, Membership, NodePhase, ObservedClaim, ObservedKeyring,
    ObservedMember, ObservedPeer, ObservedSites, ObservedState, Ordinal, Rotation,
};
use serde_json::Value;
use uuid::Uuid;

use super::dry_run::dry_run;
use super::{Connection, PluginError};
use crate::observe::{self, KubernetesObjects};

pub(super) async fn plan(
    connection: &Connection,
    file: &Path,
    out: &mut impl Write,
) -> Result<(), PluginError> {
    let read = |source| PluginError::File { path: file.to_owned(), source };
    let text = std::fs::read_to_string(file).map_err(read)?;
    let requested = clusters(&text)?;
    if requested.is_empty() {
        return Err(PluginError::Failed(format!("{} has no KvsCluster", file.display())));
    }
    for cluster in requested {
        let metadata = |field: &str| cluster["metadata"][field].as_str().map(str::to_owned);
        let unnamed =
            || PluginError::Failed(format!("a KvsCluster in {} has no name", file.display()));
        let name = metadata("name").ok_or_else(unnamed)?;
        let namespace = metadata("namespace").unwrap_or_else(|| connection.namespace.clone());
        let connection = connection.in_namespace(namespace);
        let made = forecast_for(&connection, &name, cluster).await?;
        write!(out, "{}", render(&name, &made))?;
    }
    Ok(())
}

/// The manifests as they are written: with defaults, they would set fields that they do not mention.
fn clusters(text: &str) -> Result<Vec<Value>, PluginError> {
    let refused = |error: &dyn std::fmt::Display| PluginError::Failed(error.to_string());
    let mut found = Vec::new();
    for document in text.split("\n---").map(|one| one.trim_start_matches('-')) {
        let value: Value = serde_saphyr::from_str(document).map_err(|error| refused(&error))?;
        if value["kind"] == "KvsCluster" {
            found.push(value);
        }
    }
    Ok(found)
}

async fn forecast_for(
    connection: &Connection,
    name: &str,
    requested: Value,
) -> Result<Forecast, PluginError> {
    let (cluster, live) = dry_run(&connection.clusters(), name, requested).await?;
    let names = Names { namespace: connection.namespace.clone(), ..Names::of(&cluster) };
    let KubernetesObjects { mut observed, set, config_maps, .. } =
        observe::objects(&connection.client, &names, live.as_ref().unwrap_or(&cluster)).await?;
    let image = set.as_ref().and_then(image);
    // The steps do not depend on the operator's image.
    let image = image.unwrap_or_else(|| concat!("kvs:", env!("CARGO_PKG_VERSION")).to_owned());
    let stored = config_maps.template(&names);
    let openshift = stored.as_ref().is_some_and(|template| !has_fixed_user(&template.pod));
    let environment =
        Environment { image, namespace: "kvs-system".into(), monitors: true, openshift };
    let builder = ResourceBuilder::new(&cluster, &environment);
    let config = builder.config().map_err(|error| PluginError::Failed(error.to_string()))?;
    let status = live.as_ref().and_then(|live| live.status.clone()).unwrap_or_default();
    let moved_to = |of: &KvsCluster| of.annotations().get(MOVED_TO).cloned();
    let stays_copy = status.conditions.iter().any(|one| one.type_ == EDGE_COPIED)
        && live.as_ref().and_then(moved_to) == moved_to(&cluster);
    let rendered =
        if stays_copy { builder.template_without_hub(config) } else { builder.template(config) };
    let template = builder.active_template(rendered, stored).template;
    observed.cluster_file = if observed.claims.is_empty() {
        ClusterFileState::Absent
    } else {
        ClusterFileState::Present
    };
    observed.members = members(&names, &status.members, &observed);
    observed.keyring = live.as_ref().and_then(keyring);
    let mut made = forecast(&DesiredState::new(&cluster, &template.hash), &observed);
    // Only the operator can ask the nodes about this.
    let apart = status.conditions.into_iter().filter(|one| one.type_ == FOUNDED_APART);
    made.notices.splice(..0, apart.map(|one| one.message));
    let other_changes = live.map_or_default(|live| other_changes(&live, &cluster, &environment));
    made.steps.splice(..0, other_changes.into_iter().map(|step| ("Beside", step)));
    Ok(made)
}

/// Stands for the cluster's secret, which is not read here.
const SECRET: &str = "now";

/// The secrets as if all requested rotations were finished.
fn keyring(live: &KvsCluster) -> Option<ObservedKeyring> {
    let number = u32::try_from(live.spec.rotation).unwrap_or_default();
    let (uid, resource_version) = (String::new(), String::new());
    let (secrets, rotation) = (vec![SECRET.to_owned()], Rotation { number, secret: None });
    let keyring = ObservedKeyring { uid, resource_version, secrets, rotation };
    live.spec.identity_secret.is_none().then_some(keyring)
}

fn image(set: &StatefulSet) -> Option<String> {
    let containers = &set.spec.as_ref()?.template.spec.as_ref()?.containers;
    containers.iter().find(|one| one.name == CONTAINER)?.image.clone()
}

/// The nodes that answered according to the status, in the state that their claims record.
fn members(
    names: &Names,
    reported: &[MemberStatus],
    observed: &ObservedState,
) -> BTreeMap<Ordinal, ObservedMember> {
    let known: BTreeMap<Ordinal, Uuid> = reported
        .iter()
        .filter(|member| member.state != MemberState::Unknown)
        .filter_map(|member| {
            let ordinal = u32::try_from(member.ordinal).ok()?;
            Some((ordinal, member.node.as_ref()?.parse().ok()?))
        })
        .collect();
    let peer = |ordinal: Ordinal, claim: &ObservedClaim| {
        let membership = if claim.decommissioned { Membership::Left } else { Membership::Joined };
        let peer = ObservedPeer::new(names.node(ordinal), membership);
        let is_listed = claim.decommissioned || known.contains_key(&ordinal);
        let node = claim.node.filter(|_| is_listed)?;
        Some((node, ObservedPeer { synced_until: Some(observed.now), ..peer }))
    };
    let member = |own: Ordinal, node: Uuid| {
        let claim = observed.claims.get(&own);
        let has_data = claim.is_some_and(|claim| claim.node.is_some());
        let has_left = has_data && claim.is_some_and(|claim| claim.decommissioned);
        let others = observed.claims.iter().filter(|(ordinal, _)| **ordinal != own);
        let is_own = |member: &&MemberStatus| member.ordinal.unsigned_abs() == own;
        ObservedMember {
            node,
            version: reported.iter().find(is_own).and_then(|member| member.version.clone()),
            phase: if has_data { NodePhase::Serving } else { NodePhase::Uninitialized },
            draining: false,
            departure: has_left.then_some(Departure::Left),
            now: observed.now,
            peers: others.filter_map(|(ordinal, claim)| peer(*ordinal, claim)).collect(),
            secrets: vec![SECRET.to_owned()],
            rescue: claim.is_some_and(|claim| claim.rescue),
            uptime: None,
            sites: ObservedSites::default(),
        }
    };
    known.iter().map(|(ordinal, node)| (*ordinal, member(*ordinal, *node))).collect()
}

fn render(name: &str, made: &Forecast) -> String {
    let Forecast { steps, blocked_at, notices } = made;
    let notices: Vec<String> = notices.iter().map(|notice| format!("Note: {notice}\n")).collect();
    let notices = notices.concat();
    if steps.is_empty() && blocked_at.is_none() {
        return format!("{name}: no changes\n{notices}");
    }
    let line = |(number, (kind, step)): (usize, &(&str, String))| {
        format!("{:4}. {kind:10} {step}\n", number + 1)
    };
    let lines: String = steps.iter().enumerate().map(line).collect();
    let end = blocked_at.as_ref().map_or_else(
        || "The cluster then matches the manifest.".to_owned(),
        |why| format!("Blocked: {why}"),
    );
    format!("{name}:\n{lines}{end}\n{notices}")
}
