//! Prints what another site needs to join the store. It changes nothing.

use std::io::{self, Write};

use clap::Args;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{Secret, Service};
use kube::{Api, ResourceExt as _};
use kvs_client::ClusterFile;
use kvs_client::cluster_file::Invitation;
use kvs_operator_core::crd::{KvsCluster, LinkService, ServiceType, Site};
use kvs_operator_core::names::{CLUSTER_FILE, LINK_PORT, Names, ROTATION};
use kvs_operator_core::observed::Rotation;
use kvs_types::SiteName;
use serde_json::{Value, json};

use super::{Connection, PluginError};
use crate::observe;

/// The fields of the spec that the new site gets. Without the last ones, it would protect the data less.
const COPIED: &[&str] = &[
    "replicas",
    "image",
    "imagePullPolicy",
    "imagePullSecrets",
    "resources",
    "config",
    "caConfigMap",
    "tls",
    "allowedClients",
];

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  kubectl kvs invite db iad --context fra | kubectl apply --context iad -f -
  kubectl kvs invite db lab --linux | ssh lab1 sudo kvs cluster join -")]
pub(super) struct Invite {
    /// Name of the cluster
    name: String,
    /// Name of the new site
    site: SiteName,
    /// Print an invitation for `kvs cluster join` instead of Kubernetes manifests
    #[arg(long)]
    linux: bool,
    /// Give the new site a load balancer, whose address you then add to this site's `spec.site.links`
    #[arg(long, conflicts_with = "linux")]
    reverse: bool,
    /// Network that may connect to the new site, such as 203.0.113.0/24; can be repeated [default: this site's
    /// `spec.site.allowedNetworks`]
    #[arg(long, value_name = "NETWORK", conflicts_with = "linux")]
    allow: Vec<String>,
}

impl Invite {
    pub(super) async fn run(
        self,
        connection: &Connection,
        out: &mut impl Write,
    ) -> Result<(), PluginError> {
        let failed = |why: String| PluginError::Failed(format!("{}: {why}", self.name));
        let cluster = connection.clusters().get(&self.name).await?;
        let (client, names) = (&connection.client, Names::of(&cluster));
        let services: Api<Service> = Api::namespaced(client.clone(), &names.namespace);
        let service = services.get_opt(&names.link()).await?;
        let site = self.new_site(&cluster, service.as_ref()).map_err(failed)?;
        let secret =
            cluster.spec.identity_secret.clone().unwrap_or_else(|| names.identity_secret());
        let secrets: Api<Secret> = Api::namespaced(client.clone(), &names.namespace);
        let file = cluster_file(&secrets.get(&secret).await?).map_err(failed)?;
        if self.linux {
            let invitation = Invitation {
                file,
                seed_nodes: Vec::new(),
                site: Some(self.site),
                links: site.links,
            };
            return Ok(write!(out, "{}", invitation.to_text())?);
        }
        if self.reverse {
            // The output usually goes into a pipe, where nobody reads a comment.
            writeln!(io::stderr(), "{}", describe_access(&site))?;
            if site
                .service
                .as_ref()
                .is_some_and(|it| it.load_balancer_class.is_some() || !it.annotations.is_empty())
            {
                let advice = "It has the class and the annotations of this site's load balancer. Edit those that do not \
                              apply there, such as a fixed address or subnets.";
                writeln!(io::stderr(), "{advice}")?;
            }
        }
        writeln!(out, "# Keep this secret: anyone who has it can read and change all data.")?;
        for object in manifests(&cluster, &site, &file) {
            let text =
                serde_saphyr::to_string(&object).map_err(|error| failed(error.to_string()))?;
            write!(out, "---\n{text}")?;
        }
        Ok(())
    }

    /// The new site also dials the sites that this one dials, since writes cross at most two links.
    fn new_site(&self, cluster: &KvsCluster, service: Option<&Service>) -> Result<Site, String> {
        let own = cluster.spec.site.as_ref().ok_or(
            "it is not a site yet: set spec.site, such as {name: fra, service: {type: LoadBalancer}}",
        )?;
        let (name, status) = (self.site.to_string(), cluster.status.clone().unwrap_or_default());
        if name == own.name || status.other_sites.iter().any(|site| site.name == name) {
            return Err(format!(
                "the store already has a site {name}: choose another name or, if that site is lost, run `kvs site \
                 forget {name}` and try again after 15 seconds"
            ));
        }
        let address = own.address.clone().or_else(|| load_balancer(service?));
        let dialled =
            status.links.into_iter().filter(|link| link.up).filter_map(|link| link.address);
        let mut links: Vec<String> = address.into_iter().chain(dialled).collect();
        links.sort_unstable();
        links.dedup();
        if links.is_empty() && !self.reverse {
            return Err("it has no address for other sites: wait for the load balancer of spec.site.service, set \
                        spec.site.address, or use --reverse"
                .to_owned());
        }
        let networks = if self.allow.is_empty() { &own.allowed_networks } else { &self.allow };
        Ok(Site {
            name,
            join: true,
            links,
            service: self.reverse.then(|| similar_load_balancer(own)),
            address: None,
            allowed_networks: networks.clone(),
        })
    }
}

/// The class and the annotations of a load balancer may be what keeps it private, so the new site gets them too. It must not
/// claim the DNS name of this one.
fn similar_load_balancer(own: &Site) -> LinkService {
    let mut service = own.service.clone().unwrap_or_default();
    service.annotations.retain(|name, _| !name.starts_with("external-dns."));
    LinkService { kind: ServiceType::LoadBalancer, node_port: None, ..service }
}

fn describe_access(site: &Site) -> String {
    let name = &site.name;
    if site.allowed_networks.is_empty() {
        return format!(
            "Every network can dial the load balancer of site {name}. To limit that, use --allow with the networks that \
             other sites dial from."
        );
    }
    let networks = site.allowed_networks.join(", ");
    format!(
        "Only {networks} can dial site {name}. If this site dials from another network, name all of them with --allow."
    )
}

fn load_balancer(service: &Service) -> Option<String> {
    let ingress = service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first()?;
    let host = ingress.hostname.as_ref().or(ingress.ip.as_ref())?;
    Some(if host.contains(':') {
        format!("[{host}]:{LINK_PORT}")
    } else {
        format!("{host}:{LINK_PORT}")
    })
}

fn cluster_file(secret: &Secret) -> Result<ClusterFile, String> {
    if secret.annotations().get(ROTATION).is_some_and(|note| Rotation::read(note).secret.is_some())
    {
        return Err("its secret is being rotated: try again when that has finished".to_owned());
    }
    observe::cluster_file(secret)
        .map_err(|why| format!("Secret {} cannot be used: {why}", secret.name_any()))
}

fn manifests(cluster: &KvsCluster, site: &Site, file: &ClusterFile) -> [Value; 2] {
    // If the manifests are applied in the wrong place, they must not replace the Secret of a cluster there.
    let secret = format!("{}.{}", Names::of(cluster).identity_secret(), site.name);
    let mut own = cluster.spec.clone();
    // Backups need credentials of their own, and each Kubernetes has its own issuer. `site.join` includes `join_only`.
    // The new site has the same secrets, so its backups must be encrypted too.
    own.config.0.retain(|name, _| {
        name == "backup_recipients" || !name.starts_with("backup_") && name != "join_only"
    });
    if let Some(Value::Object(kubernetes)) = own.config.0.get_mut("kubernetes") {
        kubernetes.remove("issuer");
    }
    let mut spec =
        json!({ "site": site, "identitySecret": secret, "storage": { "size": own.storage.size } });
    let own = json!(own);
    for field in COPIED.iter().filter(|field| !own[field].is_null()) {
        spec[field] = own[field].clone();
    }
    [
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": secret },
            "data": { CLUSTER_FILE: ByteString(file.to_text().into_bytes()) },
        }),
        json!({
            "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
            "metadata": { "name": cluster.name_any() }, "spec": spec,
        }),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fra() -> KvsCluster {
        let spec = json!({
            "site": { "name": "fra" }, "replicas": 5, "rotation": 2, "fenced": [1],
            "storage": { "size": "1Gi", "storageClassName": "gp3" },
            "tls": { "mode": "Secret", "secretName": "web" },
            "config": { "backup_target": "s3://b", "join_only": true, "kubernetes": { "audience": "kvs", "issuer": "https://fra" } },
        });
        KvsCluster::new("db", serde_json::from_value(spec).unwrap())
    }

    fn invite(site: &str) -> Invite {
        let (name, site) = ("db".into(), site.parse().unwrap());
        Invite { name, site, linux: false, reverse: false, allow: Vec::new() }
    }

    #[test]
    fn the_load_balancer_of_the_new_site_is_no_more_open_than_this_one() {
        let mut cluster = fra();
        let annotations =
            json!({ "internal": "true", "external-dns.alpha.kubernetes.io/hostname": "fra" });
        let service = json!({
            "type": "LoadBalancer", "loadBalancerClass": "nlb", "nodePort": 30_981, "annotations": annotations,
        });
        let site = json!({ "name": "fra", "allowedNetworks": ["10.0.0.0/8"], "service": service });
        cluster.spec.site = serde_json::from_value(site).unwrap();
        let reverse = Invite { reverse: true, ..invite("iad") };
        let site = json!(reverse.new_site(&cluster, None).unwrap());
        assert_eq!(site["allowedNetworks"], json!(["10.0.0.0/8"]));
        let expected = json!({ "type": "LoadBalancer", "loadBalancerClass": "nlb", "annotations": { "internal": "true" } });
        assert_eq!(site["service"], expected);
        let narrower = Invite { allow: vec!["10.1.0.0/16".into()], ..reverse };
        assert_eq!(narrower.new_site(&cluster, None).unwrap().allowed_networks, ["10.1.0.0/16"]);
    }

    #[test]
    fn the_new_site_dials_this_one_and_the_sites_that_this_one_reaches() {
        let links = |cluster: &KvsCluster, ingress: Value| {
            let service = json!({ "status": { "loadBalancer": { "ingress": [ingress] } } });
            let service = serde_json::from_value(service).unwrap();
            invite("iad").new_site(cluster, Some(&service)).unwrap().links
        };
        let mut cluster = fra();
        assert_eq!(links(&cluster, json!({ "hostname": "lb" })), ["lb:9081"]);
        assert_eq!(links(&cluster, json!({ "ip": "fd00::1" })), ["[fd00::1]:9081"]);
        cluster.spec.site.as_mut().unwrap().address = Some("fra:443".into());
        let dialled =
            json!([{ "address": "sin:1", "up": true }, { "address": "lost:1", "up": false }]);
        cluster.status = serde_json::from_value(json!({ "links": dialled })).unwrap();
        assert_eq!(links(&cluster, json!({ "hostname": "lb" })), ["fra:443", "sin:1"]);
    }

    #[test]
    fn an_invitation_needs_a_site_a_new_name_and_an_address() {
        let mut cluster = fra();
        let sites = json!({ "otherSites": [{ "name": "sin", "members": 1, "connected": false }] });
        cluster.status = serde_json::from_value(sites).unwrap();
        for (name, why) in [("fra", "already has"), ("sin", "already has"), ("iad", "no address")] {
            assert!(invite(name).new_site(&cluster, None).unwrap_err().contains(why), "{name}");
        }
        let reverse = Invite { reverse: true, ..invite("iad") };
        assert!(reverse.new_site(&cluster, None).unwrap().service.is_some());
        cluster.spec.site = None;
        assert!(reverse.new_site(&cluster, None).unwrap_err().contains("not a site"));
    }

    #[test]
    fn the_manifests_have_the_cluster_file_and_the_portable_settings() {
        let file = ClusterFile::new([1; 16], [2; 32], [3; 32]);
        let site = Site { name: "iad".into(), join: true, ..Site::default() };
        let [secret, cluster] = manifests(&fra(), &site, &file);
        let expected = json!({
            "site": { "name": "iad", "join": true }, "identitySecret": "db-identity.iad", "replicas": 5,
            "storage": { "size": "1Gi" }, "tls": { "mode": "Secret", "secretName": "web" },
            "config": { "kubernetes": { "audience": "kvs" } },
        });
        assert_eq!(cluster["spec"], expected);
        let mut secret: Secret = serde_json::from_value(secret).unwrap();
        assert_eq!(cluster_file(&secret).unwrap().to_text(), file.to_text());
        secret.annotations_mut().insert(ROTATION.into(), "2/465c28c2".into());
        assert!(cluster_file(&secret).unwrap_err().contains("being rotated"));
    }
}
