//! The reasons against a plan that follow from what was read. A caller who may only read can find all of them.

use clap::Args;
use kvs_client::{
    DeploymentKind, DeploymentLimits, ErrorCode, JSON_CONTENT_TYPE, MAX_ATOMIC_BYTES,
    MAX_ATOMIC_KEYS, MAX_NAME_BYTES, RefusedChange, Value,
};
use kvs_formats::diagnostic::{Diagnostic, Remedy};
use kvs_formats::export::VERBATIM_LIST;
use kvs_formats::import::sops::is_ciphertext;
use kvs_types::json::JsonError;
use kvs_types::{Key, Right};

use super::delivery::unreachable_sites;
use super::plan::{Change, Plan};
use super::state::Caller;
use super::target::FileValue;
use super::writer::new_id;
use crate::format::{counted, shell_word};

/// The deleted keys that a reason names.
const NAMED: usize = 5;

/// The options that accept a risk.
#[derive(Clone, Copy, Debug, Args)]
#[command(next_help_heading = "Safeguards")]
pub(super) struct Allowed {
    /// Allow deleting more than half of a prefix's keys
    #[arg(long = "allow-mass-delete")]
    pub(super) mass_delete: bool,

    /// Allow a commit that is neither the deployed one nor its descendant
    #[arg(long = "allow-any-commit")]
    pub(super) any_commit: bool,

    /// Deploy although a site is unreachable and may receive another deployment in the meantime
    #[arg(long = "allow-unreachable-sites")]
    pub(super) unreachable_sites: bool,

    #[command(flatten)]
    pub(super) access: AllowedAccess,
}

#[derive(Clone, Copy, Debug, Args)]
#[command(about = None, long_about = None, next_help_heading = "Safeguards")]
pub(super) struct AllowedAccess {
    /// Allow modes and groups that let more users read existing keys and their history
    #[arg(long = "allow-wider-access")]
    pub(super) wider: bool,
}

/// The reasons that concern the whole prefix. They also apply to a plan without changes, since that may be wrong.
pub(super) fn of_prefix(plan: &Plan<'_>, allowed: Allowed, shows_plan: bool) -> Vec<Diagnostic> {
    let prefix = plan.prefix();
    let hidden = plan.state.has_hidden.then(|| {
        format!(
            "{prefix} may have keys that you cannot read, so the plan is incomplete; it needs the scope read:{prefix}, \
             and admin:resources:read:{prefix} if modes hide keys"
        )
    });
    let nested = plan.state.nested.iter().map(|other| {
        format!(
            "{prefix} overlaps {other}, which has deployments of its own; if they have ended, run: kvs deployment \
             release {}",
            shell_word(other)
        )
    });
    let deletes = mass_delete(plan).filter(|_| !allowed.mass_delete);
    let deleted = deleted_keys(plan).filter(|_| deletes.is_some() && !shows_plan);
    let sites = sites(plan).filter(|_| !allowed.unreachable_sites);
    let causes = nested.chain([other_stage(plan), hidden, size(plan)].into_iter().flatten());
    let others = [deletes, deleted, sites].into_iter().flatten();
    let of_files = left_out(plan).chain(undecrypted(plan, shows_plan));
    causes.map(Diagnostic::new).chain(others).chain(of_files).collect()
}

/// The keys that would be deleted although they have a file, as in the export of an earlier release.
fn left_out<'a>(plan: &'a Plan<'_>) -> impl Iterator<Item = Diagnostic> + 'a {
    plan.changes.iter().filter(|change| change.after.is_none()).filter_map(|change| {
        let key = change.key;
        let mut above = key.match_indices('/').map(|(end, _)| &key[..end]).chain([key]);
        let file = above.find_map(|above| plan.stage.left_out.get(above))?;
        let cause = format!(
            "it is left out, so {key} would be deleted; to keep the key, list the file in {VERBATIM_LIST}, and otherwise \
             remove or ignore the file"
        );
        Some(Diagnostic::new(cause).in_file(file))
    })
}

/// Programs can decrypt a whole file themselves, so only its first appearance shows that a step of the pipeline is missing.
fn undecrypted<'a>(plan: &'a Plan<'_>, shows_plan: bool) -> impl Iterator<Item = Diagnostic> + 'a {
    plan.changes.iter().filter_map(move |change| {
        let file = plan.stage.undecrypted.get(&plan.stage.values.get(change.key)?.file)?;
        let is_meant = change.before.map_or(shows_plan, |item| has_ciphertext(&item.value));
        let cause = format!(
            "it is encrypted with SOPS, and {} would get its ciphertext, which only `read.verbatim` allows",
            change.key
        );
        (!is_meant).then(|| Diagnostic::new(cause).in_file(file).with_remedy(Remedy::Decrypt))
    })
}

fn has_ciphertext(value: &Value) -> bool {
    str::from_utf8(value.as_bytes()).is_ok_and(is_ciphertext)
}

/// The deletes, except those of the metadata that SOPS adds to a file. Earlier releases made keys of it, which a repair removes.
fn counted_deletes(plan: &Plan<'_>) -> usize {
    let deletes = || plan.changes.iter().filter(|change| change.after.is_none());
    let is_metadata = |change: &&Change<'_>| {
        change.key.split('/').any(|name| name == "sops" || name.starts_with("sops_"))
    };
    let mut metadata = deletes().filter(is_metadata).filter_map(|change| change.before);
    let is_repair = metadata.any(|item| has_ciphertext(&item.value));
    deletes().filter(|change| !(is_repair && is_metadata(change))).count()
}

/// Only the address tells the stores of such stages apart, so a wrong one would give production the values of a test.
fn other_stage(plan: &Plan<'_>) -> Option<String> {
    let deployed = plan.state.current.as_ref()?.intent.as_ref()?.stage.as_ref()?;
    plan.stage.twins.contains(deployed).then(|| {
        let prefix = shell_word(plan.prefix());
        format!("in this store, {prefix} has the stage {deployed}; check the server, or first run: kvs deployment release {prefix}")
    })
}

pub(super) fn mass_delete(plan: &Plan<'_>) -> Option<Diagnostic> {
    let (prefix, all) = (plan.prefix(), plan.state.values.len() + plan.state.skipped);
    let deleted = counted_deletes(plan);
    let cause = if plan.stage.values.is_empty() && plan.stage.skipped.is_empty() {
        format!("there is no file with a value for {prefix}")
    } else {
        (deleted * 2 > all)
            .then(|| format!("this deletes {deleted} of {} of {prefix}", counted(all, "key")))?
    };
    Some(Diagnostic::new(cause).with_remedy(Remedy::AllowMassDelete))
}

fn deleted_keys(plan: &Plan<'_>) -> Option<Diagnostic> {
    let deletes = plan.changes.iter().filter(|change| change.after.is_none());
    let keys: Vec<_> = deletes.map(|change| change.key).take(NAMED).collect();
    (!keys.is_empty())
        .then(|| format!("the keys without a file include {}", keys.join(", ")).into())
}

pub(super) fn size(plan: &Plan<'_>) -> Option<String> {
    let (prefix, keys) = (plan.prefix(), plan.changes.len());
    let sizes = plan
        .changes
        .iter()
        .map(|change| change.key.len() + change.after.map_or(0, |value| value.as_bytes().len()));
    let bytes: usize = sizes.sum();
    (keys > MAX_ATOMIC_KEYS || bytes > MAX_ATOMIC_BYTES).then(|| {
        format!(
            "this changes {} of {prefix} with {bytes} bytes, and a deployment can change {MAX_ATOMIC_KEYS} keys with \
             {MAX_ATOMIC_BYTES} bytes; apply the change in parts, or divide the prefix",
            counted(keys, "key")
        )
    })
}

fn sites(plan: &Plan<'_>) -> Option<Diagnostic> {
    let sites = unreachable_sites(&plan.state.nodes).filter(|_| !plan.is_empty())?;
    let cause = format!(
        "{sites}; a deployment to {} that is made there would be merged with this one key by key",
        plan.prefix()
    );
    let remedy = Remedy::of_command("if there is none, add --allow-unreachable-sites");
    Some(Diagnostic::new(cause).with_remedy(remedy))
}

/// What the settings of the node refuse. `whose` precedes the name of a setting.
pub(super) fn of_limits(plan: &Plan<'_>, whose: &str) -> Vec<String> {
    let Some(DeploymentLimits { value_size, json_depth, batch_items, batch_size, history, .. }) =
        plan.state.accepts
    else {
        return Vec::new();
    };
    let (prefix, keys) = (plan.prefix(), plan.changes.len());
    let values = plan.changes.iter().filter_map(|change| {
        let FileValue { file, value, .. } = plan.stage.values.get(change.key)?;
        let (key, size) = (change.key, value.as_bytes().len());
        if size > value_size {
            return Some(format!(
                "file {file}: {key} has {size} bytes, and {whose} limits.value_size is {value_size}"
            ));
        }
        let json = Some(value).filter(|value| value.content_type() == JSON_CONTENT_TYPE)?;
        Some(match kvs_types::json::check(json.as_bytes(), json_depth).err()? {
            error @ JsonError::TooDeep { .. } => {
                format!("file {file}: {key}: {error}, which is {whose} limits.json_depth")
            }
            error => format!("file {file}: {key}: {error}"),
        })
    });
    let items = (batch_items < keys && keys <= MAX_ATOMIC_KEYS).then(|| {
        format!(
            "this changes {keys} keys of {prefix}, and {whose} limits.batch_items is {batch_items}"
        )
    });
    let retention = plan.retention.filter(|change| !change.is_default && !history).map(|_| {
        format!("the node keeps no history, so {prefix} cannot have a retention period; write `retention: unchanged`")
    });
    let bytes = serde_json::to_vec(&plan.request(new_id('d'), DeploymentKind::Apply))
        .map_or(0, |body| body.len());
    let request = (bytes > batch_size && size(plan).is_none()).then(|| format!("the request for {prefix} has {bytes} bytes, and {whose} limits.batch_size is {batch_size}"));
    values.chain(items).chain(request).chain(retention).collect()
}

/// The names of a manifest that no node accepts.
pub(super) fn of_names(plan: &Plan<'_>) -> Vec<String> {
    let (stage, prefix) = (plan.stage, plan.prefix());
    let name = stage.name.as_ref().filter(|name| name.len() > MAX_NAME_BYTES);
    let name = name
        .map(|_| format!("the name of the stage {prefix} has more than {MAX_NAME_BYTES} bytes"));
    // Each was valid without its prefix.
    let keys = stage.schemas.keys().chain(stage.modes.keys());
    let keys = keys.filter_map(|key| Some(format!("{key}: {}", Key::client(key).err()?)));
    keys.chain(name).collect()
}

/// A change that needs more acknowledgements than the node can get now.
pub(super) fn of_acks(plan: &Plan<'_>) -> Option<String> {
    plan.changes.iter().find_map(|change| {
        let refusal = Key::client(change.key)
            .ok()?
            .lineage()
            .find_map(|at| plan.state.lacking_acks.get(at))?
            .as_ref()?;
        Some(format!("{}: {refusal}", change.key))
    })
}

/// A node that would keep the values waiting for narrower modes.
pub(super) fn of_barrier(plan: &Plan<'_>) -> Option<String> {
    let waits = plan.needs_barrier() || !plan.is_empty() && plan.unfinished_narrowing().is_some();
    let absent = plan
        .state
        .nodes
        .iter()
        .find(|node| waits && !node.reachable && (plan.needs_barrier() || !node.delivered))?;
    Some(format!(
        "all nodes must confirm the narrower modes of {}, and {} cannot be reached",
        plan.prefix(),
        absent.name
    ))
}

/// The schemas and the retention period that the caller may not set.
pub(super) fn of_rules(plan: &Plan<'_>, caller: &Caller) -> Option<String> {
    let prefix = plan.prefix();
    let rule = match plan.schemas.first() {
        Some(change) => format!("the schema of {}", change.pattern),
        None => plan
            .retention
            .filter(|change| !change.is_default)
            .map(|_| format!("the retention period of {prefix}"))?,
    };
    (!caller.may(Right::UpdateResources, prefix))
        .then(|| format!("setting {rule} requires the scope admin:resources:update:{prefix}"))
}

/// A node lets more callers set a mode. But a prefix has no owner until it is given one, so its new mode would keep such a
/// caller from creating the keys below it, and from seeing the mode.
pub(super) fn of_modes(plan: &Plan<'_>, caller: &Caller) -> Option<String> {
    let may_set = |key| {
        [Right::ReadResources, Right::UpdateResources].iter().all(|right| caller.may(*right, key))
    };
    let (key, prefix) =
        (plan.modes.iter().map(|change| change.key).find(|key| !may_set(*key))?, plan.prefix());
    Some(format!(
        "setting the mode of {key} requires the scopes admin:resources:read:{prefix} and admin:resources:update:{prefix}"
    ))
}

/// A refusal of the node. Some name their key already.
pub(super) fn describe(RefusedChange { key, problem }: &RefusedChange) -> String {
    let detail = &problem.detail;
    match problem.code() {
        ErrorCode::ConditionFailed => format!("{key} has been changed since"),
        _ if detail.starts_with(key) => detail.clone(),
        _ => format!("{key}: {detail}"),
    }
}
