//! What scenarios require beside a Kubernetes cluster.

use clap::ValueEnum;
use k8s_openapi::api::storage::v1::StorageClass;
use kube::ResourceExt as _;
use kube::api::{Api, ListParams};

use crate::machine;
use crate::testbed::Testbed;

const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Requirement {
    /// The API server's audit log
    AuditLog,
    /// Control of the processes, networks and disks of the cluster's machines
    Machines,
    /// A default storage class that allows larger claims
    VolumeExpansion,
    /// Mutating admission policies
    AdmissionPolicies,
    /// API servers of other releases
    OtherVersions,
    /// The image of an S3 server
    S3,
    /// The program `helm`
    Helm,
    /// The program `kubectl-kvs`
    Plugin,
    /// The program `kvs`
    Cli,
    /// The charts and images of the last release
    LastRelease,
    /// The programs of the images, and a way to start another cluster on this machine
    LocalCluster,
}

impl Requirement {
    /// Why the requirement is not met; `None` if it is.
    pub(crate) async fn missing(self, testbed: &Testbed) -> Option<&'static str> {
        let (is_met, reason) = match self {
            Self::AuditLog => (testbed.has_audit(), "the API server's audit log cannot be read"),
            Self::Machines => {
                (testbed.has_machines(), "the machines of this cluster cannot be controlled")
            }
            Self::VolumeExpansion => (
                !forbids_expansion(testbed).await,
                "the default storage class has no allowVolumeExpansion",
            ),
            Self::AdmissionPolicies => (
                has_admission_policies(testbed).await,
                "this API server has no MutatingAdmissionPolicy, which requires 1.36",
            ),
            Self::OtherVersions => {
                (testbed.versions().is_some(), "API servers of other releases require e2e/cluster")
            }
            Self::LocalCluster => {
                (testbed.archives().is_ok(), "the cluster was not started on this machine")
            }
            Self::S3 => (testbed.s3().is_some(), "there is no image of an S3 server"),
            Self::Helm => (machine::is_installed("helm"), "helm is not installed"),
            Self::Plugin => (machine::is_installed("kubectl-kvs"), "kubectl-kvs is not installed"),
            Self::Cli => (machine::is_installed("kvs"), "kvs is not installed"),
            Self::LastRelease => (
                testbed.released_charts().is_some(),
                "the last release was not built; see `scripts/released-program --images`",
            ),
        };
        (!is_met).then_some(reason)
    }
}

/// If the classes cannot be listed, the scenario runs and reports the error.
async fn forbids_expansion(testbed: &Testbed) -> bool {
    let classes: Api<StorageClass> = Api::all(testbed.client.clone());
    let Ok(classes) = classes.list(&ListParams::default()).await else { return false };
    let is_default = |class: &&StorageClass| {
        class.annotations().get(DEFAULT_CLASS).is_some_and(|value| value == "true")
    };
    let class = classes.items.iter().find(is_default);
    class.is_some_and(|class| class.allow_volume_expansion != Some(true))
}

async fn has_admission_policies(testbed: &Testbed) -> bool {
    let group = testbed.client.list_api_group_resources("admissionregistration.k8s.io/v1").await;
    group.is_ok_and(|group| {
        group.resources.iter().any(|one| one.name == "mutatingadmissionpolicies")
    })
}
