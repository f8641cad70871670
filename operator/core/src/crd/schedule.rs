//! `KvsBackupSchedule`: recurring backups of a cluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::kubernetes::{merge_by_type, rules};

/// Recurring backups of a `KvsCluster`. Creates a `KvsBackup` each time.
#[derive(CustomResource, Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[kube(
    group = "kvs.kalzu.dev",
    version = "v1alpha1",
    kind = "KvsBackupSchedule",
    plural = "kvsbackupschedules",
    singular = "kvsbackupschedule",
    category = "all",
    namespaced,
    status = "KvsBackupScheduleStatus",
    derive = "PartialEq",
    doc = "Recurring backups of a KvsCluster, one at a time.",
    printcolumn = r#"{"name":"Cluster","type":"string","jsonPath":".spec.cluster"}"#,
    printcolumn = r#"{"name":"Schedule","type":"string","jsonPath":".spec.schedule"}"#,
    printcolumn = r#"{"name":"Suspend","type":"boolean","jsonPath":".spec.suspend"}"#,
    printcolumn = r#"{"name":"Ready","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name":"Succeeded","type":"date","jsonPath":".status.lastSuccess"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    printcolumn = r#"{"name":"Next","type":"string","jsonPath":".status.next","priority":1}"#,
    printcolumn = r#"{"name":"Message","type":"string","jsonPath":".status.message","priority":1}"#,
    crates(
        kube_core = "::kube_core",
        k8s_openapi = "::k8s_openapi",
        schemars = "::schemars",
        serde = "::serde",
        serde_json = "::serde_json"
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = rules(&[(
    "self.cluster == oldSelf.cluster",
    "spec.cluster cannot change: its KvsBackups are of that cluster. Create another KvsBackupSchedule",
)])))]
pub struct KvsBackupScheduleSpec {
    /// Name of the `KvsCluster` in this namespace.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,

    /// Schedule as five cron fields: minute, hour, day of month, month, day of week. `0 3 * * *` runs at 03:00 UTC
    /// every day, and `CRON_TZ=Europe/Helsinki 0 3 * * *` at 03:00 in that time zone. Missed runs are made up for once.
    #[schemars(length(min = 9, max = 128), extend("x-kubernetes-validations" = cron()))]
    pub schedule: String,

    /// Number of finished `KvsBackup`s to keep. Deleting one does not delete the backup itself: a node keeps
    /// its newest seven backups, and all that are younger than `backup_retention` (default: 7 days).
    #[serde(default = "seven")]
    #[schemars(range(min = 1, max = 100))]
    pub keep: i32,

    /// Suspends the schedule. Runs missed meanwhile are made up for once.
    #[serde(default)]
    pub suspend: bool,
}

const fn seven() -> i32 {
    7
}

/// Validates the format. Days that no month has and unknown time zones are reported by the operator.
fn cron() -> Value {
    const WRITE: &str = "spec.schedule must be five cron fields in UTC, as in `0 3 * * *`: minute 0-59, \
         hour 0-23, day of the month 1-31, month 1-12, day of the week 0-7; each *, a number, a range \
         a-b, either with a step /n, or a list of those with commas. For another time zone, begin with its \
         name, as in `CRON_TZ=Europe/Helsinki 0 3 * * *`";
    let field = |value: &str| {
        let part = format!("([*]|({value})(-({value}))?)(/[1-9][0-9]?)?");
        format!("{part}(,{part})*")
    };
    let month = "0?[1-9]|1[0-2]|(?i:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)";
    let weekday = "[0-7]|(?i:sun|mon|tue|wed|thu|fri|sat)";
    let fields = ["[0-5]?[0-9]", "[01]?[0-9]|2[0-3]", "0?[1-9]|[12][0-9]|3[01]", month, weekday];
    let whole = fields.map(field).join(" +");
    rules(&[(&format!("self.matches('^ *(CRON_TZ=[-+_/A-Za-z0-9]+ +)?{whole} *$')"), WRITE)])
}

/// State of a schedule.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KvsBackupScheduleStatus {
    /// `Ready`: whether the schedule is active and the last backup succeeded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(transform = merge_by_type)]
    pub conditions: Vec<Condition>,

    /// Generation of the spec that the status refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// Most important condition, as a sentence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// When the last `KvsBackup` was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last: Option<Time>,

    /// When the last successful backup finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_success: Option<Time>,

    /// When the next backup is due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<Time>,

    /// Name of the unfinished `KvsBackup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<String>,
}
