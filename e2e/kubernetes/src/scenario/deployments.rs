//! A team that works only with manifests, and with `kubectl exec` only in an emergency.

use std::fs;
use std::time::Duration;

use kvs_operator_core::crd::{KvsConfigMap, KvsConfigMapStatus};
use serde_json::{Value, json};

use super::Outcome;
use super::config_map::{make, reports};
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::load::BindOrder;
use crate::manual::{Terminal, blocks};
use crate::testbed::{Agent, Cluster, Testbed};
use crate::wait::until;

const JOB: &str = include_str!("../../../../examples/kubernetes/apply-job.yaml");
const CHANGES: u64 = 50;
/// The changes between two kills of the operator.
const KILLED_EVERY: u64 = 12;
const SOON: Duration = Duration::from_secs(30);

struct Team {
    cluster: Cluster,
    terminal: Terminal,
    agent: Agent,
    url: String,
    /// The tokens of a member of the team, and of its application.
    member: String,
    application: String,
}

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let team = Team::create(testbed, namespace).await?;
    let states = team.changes_arrive_whole().await?;
    team.a_rollback_holds_only_on_request().await?;
    team.invalid_files_change_nothing().await?;
    team.secret_gets_its_mode().await?;
    team.misread_passwords_are_refused().await?;
    team.entries_are_deployed_by_helm().await?;
    team.second_writer_is_refused().await?;
    team.job_rolls_out().await?;
    team.own_keys_are_taken_back().await?;
    Ok(format!(
        "a binding saw {states} states of {CHANGES} changes and none was mixed, while the operator was {} {} times; \
         invalid changes wrote nothing, and failed the waits of kubectl and Helm",
        testbed.describe_kill(),
        CHANGES / KILLED_EVERY
    ))
}

impl Team {
    async fn create(testbed: &Testbed, namespace: &str) -> Result<Self, Failure> {
        let cluster = Cluster::new(testbed, namespace, "db");
        let terminal = Terminal::open(&cluster).await?;
        terminal.run(&blocks::DEPLOY_FOLDER.read()?).await?;
        terminal.shell("cp -r examples/kubernetes/gitops shop; kubectl wait --for=condition=Ready kvsuser/shop-ci").await?;
        let token = async |name: &str| {
            terminal
                .shell(&format!(
                    "kubectl get secret {name} -o jsonpath={{.data.token}} | base64 -d"
                ))
                .await
        };
        let (member, application) = (token("shop-ci-kvs").await?, token("cart-kvs").await?);
        let (agent, url) = (Agent::start(testbed, namespace).await?, cluster.url());
        let team = Self { cluster, terminal, agent, url, member, application };
        team.shows("config/cart?raw", r#"{"limit":20}"#).await?;
        team.shows("config/cart/_schema", "minimum").await?;
        team.shows("_quota", r#""max_keys":10000"#).await?;
        Ok(team)
    }

    /// Returns the number of states that the application has seen.
    async fn changes_arrive_whole(&self) -> Result<usize, Failure> {
        self.agent
            .bind(&BindOrder {
                url: self.url.clone(),
                token: self.application.clone(),
                prefix: "shop/config".into(),
            })
            .await?;
        for limit in 1..=CHANGES {
            self.change(limit).await?;
            if limit % KILLED_EVERY == 0 {
                self.cluster.testbed.kill_leader().await?;
            }
            self.wait("Ready", "1m").await?;
        }
        self.wait("Delivered", "30s").await?;
        let deployment = self.status("shop-config").await?.deployment.unwrap_or_default();
        expect(deployment.nodes == "3/3", || format!("{deployment:?}"))?;
        self.shows("config/_deployment", &deployment.id).await?;
        let (states, _) = until("the binding has the last change", SOON, async || {
            let states = self.agent.bound_states().await?;
            Ok(states.last().is_some_and(|last| last["cart"]["limit"] == CHANGES).then_some(states))
        })
        .await?;
        let is_whole = |state: &Value| state["cart"]["limit"] == state["payment"]["limit"];
        let is_ordered = states.is_sorted_by_key(|state| state["cart"]["limit"].as_u64());
        expect(is_ordered && states.iter().all(is_whole), || {
            format!("the binding saw {states:?}")
        })?;
        self.put("config/payment", "{}").await?;
        self.shows("config/payment?raw", "EUR").await?;
        Ok(states.len())
    }

    /// Begins and ends with the limit `CHANGES`.
    async fn a_rollback_holds_only_on_request(&self) -> Result<(), Failure> {
        let (good, bad) = (format!(r#"{{"limit":{CHANGES}}}"#), CHANGES + 1);
        let id = self.status("shop-config").await?.deployment.unwrap_or_default().id;
        self.change(bad).await?;
        self.shows("config/cart?raw", &bad.to_string()).await?;
        let rollback = format!("kubectl exec db-0 -- kvs rollback shop/config --to {id} --yes");
        let printed = self.terminal.shell(&format!("{rollback} 2>&1")).await?;
        let name = format!("KvsConfigMap {}/shop-config", self.cluster.namespace);
        expect(printed.contains(&name), || {
            format!("the rollback does not name {name}: {printed}")
        })?;
        until("the reverted rollback has an event", SOON, async || {
            let events =
                self.terminal.shell("kubectl get events --field-selector reason=Reverted").await?;
            Ok(events.contains("has reverted the rollback").then_some(()))
        })
        .await?;
        self.shows("config/cart?raw", &bad.to_string()).await?;

        self.terminal.run(&blocks::UNDO_WITH_HOLD.read()?).await?;
        reports(&self.cluster, "shop-config", "Held", "kvs deployment lift shop/config").await?;
        self.terminal
            .shell("echo 'level: info' >>shop/config/payment.yaml; kubectl apply -k shop")
            .await?;
        self.wait("Stalled", "30s").await?;
        reports(&self.cluster, "shop-config", "Held", "shop/config/cart").await?;
        let version = async || {
            self.cluster
                .of::<KvsConfigMap>()
                .get("shop-config")
                .await
                .map(|it| it.metadata.resource_version)
        };
        let before = version().await?;
        // This lasts for more than two attempts of the operator.
        expect(self.wait("Ready", "12s").await.is_err(), || "a held change is ready".into())?;
        expect(version().await? == before, || "the status of a held change keeps changing".into())?;
        self.shows("config/cart?raw", &good).await?;

        self.terminal.shell("sed -i '/^level: /d' shop/config/payment.yaml").await?;
        self.change(CHANGES).await?;
        self.wait("Ready", "1m").await?;
        let listed =
            self.terminal.shell("kubectl exec db-0 -- kvs deployment list shop/config").await?;
        expect(!listed.contains(",held"), || format!("the revert has not ended the hold: {listed}"))
    }

    async fn invalid_files_change_nothing(&self) -> Result<(), Failure> {
        self.change(0).await?;
        expect(self.wait("Ready", "5s").await.is_err(), || {
            "the wait for an invalid change has succeeded".into()
        })?;
        self.wait("Stalled", "30s").await?;
        reports(&self.cluster, "shop-config", "Refused", "cart.yaml: line 1").await?;
        // These 110 kB expand to 200 MB, which is more than the operator may use.
        let aliases = format!("a: &a {}\nb: [{}]\n", "x".repeat(100_000), "*a,".repeat(2_000));
        fs::write(self.terminal.path("shop/config/payment.yaml"), aliases)?;
        self.change(1).await?;
        reports(&self.cluster, "shop-config", "Refused", "MiB of memory").await?;
        self.shows("config/cart?raw", &CHANGES.to_string()).await?;
        self.shows("config/payment?raw", &CHANGES.to_string()).await
    }

    async fn secret_gets_its_mode(&self) -> Result<(), Failure> {
        let files = "--from-literal='kvs-apply.yaml={merge: true, modes: {.: cdwr--------}}' --from-literal='db.yaml=password: hunter2'";
        self.terminal.shell(&format!("kubectl create secret generic passwords {files}")).await?;
        make(
            &self.cluster,
            "passwords",
            json!({ "prefix": "shop/secrets", "source": "files", "kind": "Secret" }),
        )
        .await?;
        self.terminal
            .shell("kubectl wait --for=condition=Delivered --timeout=1m kvsconfigmap/passwords")
            .await?;
        self.shows("secrets/db?raw", r#"{"password":"hunter2"}"#).await?;
        let answer = self
            .agent
            .ask("GET", &self.url_of("secrets/db"), None, Some(&self.application))
            .await?;
        expect(matches!(answer.status, 403 | 404), || format!("another user gets {answer:?}"))
    }

    /// Flux and Argo CD pass on a file of SOPS as it is if they have no key.
    async fn misread_passwords_are_refused(&self) -> Result<(), Failure> {
        let cipher = "ENC[AES256_GCM,data:Yg==,iv:KS==,tag:R+==,type:str]";
        let encrypted = format!("PASSWORD={cipher}\nsops_mac={cipher}\nsops_version=3.10.2");
        let apply = async |text: &str| {
            let script = format!(
                "printf '%s\\n' '{text}' >db.env
                 kubectl create secret generic env-files --from-file=db.env --dry-run=client -o yaml \
                   --from-literal='kvs-apply.yaml={{merge: true, modes: {{.: cdwr--------}}}}' | kubectl apply -f -
                 kubectl create configmap env-entries --from-env-file=db.env --dry-run=client -o yaml | kubectl apply -f -"
            );
            self.terminal.shell(&script).await
        };
        apply("PASSWORD=plum7").await?;
        let files = json!({ "prefix": "shop/files", "source": "files", "kind": "Secret" });
        make(&self.cluster, "env-files", files).await?;
        make(&self.cluster, "env-entries", json!({ "prefix": "shop/env", "source": "configMap" }))
            .await?;
        let keys = ["files/db/PASSWORD?raw", "env/PASSWORD?raw"];
        for key in keys {
            self.shows(key, "plum7").await?;
        }
        apply(&encrypted).await?;
        for (name, key) in ["env-files", "env-entries"].into_iter().zip(keys) {
            reports(&self.cluster, name, "Refused", "let Flux or Argo CD decrypt it").await?;
            self.shows(key, "plum7").await?;
        }
        apply("PASSWORD=Tr0ub #4dor").await?;
        reports(&self.cluster, "env-files", "Refused", "put the value in double quotes").await?;
        self.shows(keys[0], "plum7").await?;
        apply(r#"PASSWORD="Tr0ub #4dor""#).await?;
        self.shows(keys[0], "Tr0ub #4dor").await
    }

    async fn entries_are_deployed_by_helm(&self) -> Result<(), Failure> {
        self.put("entries/port/_schema", r#"{"type":"string","pattern":"^[0-9]+$"}"#).await?;
        self.release("hosts=2,host=old,port=1").await?;
        let first = self.status("entries").await?;
        expect(first.deployment.is_some() && first.not_atomic.is_none(), || format!("{first:?}"))?;
        for hosts in [2, 1_001] {
            let released = self.release(&format!("hosts={hosts},host=new,port=2x")).await;
            expect(released.is_err(), || "Helm has accepted an invalid change".into())?;
            reports(&self.cluster, "entries", "Refused", "shop/entries/port").await?;
            self.shows("entries/host0?raw", "old").await?;
        }
        self.release("hosts=1001,host=new,port=2").await?;
        reports(&self.cluster, "entries", "InSync", "was not atomic").await?;
        self.shows("entries/host1000?raw", "new").await
    }

    async fn second_writer_is_refused(&self) -> Result<(), Failure> {
        for (name, source) in [("files", "files"), ("text", "configMap")] {
            let spec = json!({ "prefix": "shop/entries", "source": source, "kind": "Secret", "name": "passwords", "adopt": true });
            make(&self.cluster, name, spec).await?;
            reports(&self.cluster, name, "KeysTaken", "KvsConfigMap entries writes").await?;
        }
        Ok(())
    }

    async fn job_rolls_out(&self) -> Result<(), Failure> {
        let Cluster { testbed, namespace, .. } = &self.cluster;
        let valid = JOB.replace(concat!("kvs:", env!("CARGO_PKG_VERSION")), &testbed.image("kvs"));
        let failing = valid
            .replace("shards: 4", "shards: 5")
            .replace("PREFIX/index", "PREFIX/absent")
            .replace("search-config", "failing");
        for (manifest, job, ending) in
            [(valid, "search-config", "Complete"), (failing, "failing", "Failed")]
        {
            kubernetes::apply(&testbed.client, namespace, &manifest).await?;
            self.terminal
                .shell(&format!(
                    "kubectl wait --for=condition={ending} --timeout=90s job/apply-{job}"
                ))
                .await?;
            self.shows("search/main/index?raw", r#"{"shards":4}"#).await?;
            self.shows("search/canary/index?raw", r#"{"shards":4}"#).await?;
        }
        self.shows("search/canary/_deployments", r#""state":"undone""#).await
    }

    /// A `KvsConfigMap` that is created again replaces what it has deployed, but no write of a person.
    async fn own_keys_are_taken_back(&self) -> Result<(), Failure> {
        let script = "kubectl delete kvsconfigmap files text shop-config
                      cp examples/kubernetes/gitops/config/payment.yaml shop/config";
        self.terminal.shell(script).await?;
        self.change(7).await?;
        self.wait("Ready", "30s").await?;
        self.shows("config/cart?raw", r#"{"limit":7}"#).await?;
        for port in ["3", "4"] {
            self.release(&format!("hosts=1001,host=new,port={port}")).await?;
            self.shows("entries/port?raw", port).await?;
            self.terminal.shell("helm uninstall entries --wait").await?;
        }
        self.put("entries/host7", r#""by hand""#).await?;
        self.shows("entries/host7?raw", "by hand").await?;
        let released = self.release("hosts=1001,host=new,port=5").await;
        expect(released.is_err(), || "a direct write was replaced".into())?;
        reports(&self.cluster, "entries", "KeysTaken", "keys of others: host7;").await
    }

    /// Installs or upgrades the chart with the `KvsConfigMap` `entries`.
    async fn release(&self, values: &str) -> Result<String, Failure> {
        let chart = fs::canonicalize("e2e/kubernetes/fixtures/entries")?;
        let command = format!(
            "helm upgrade --install entries '{}' --wait --timeout 1m --set-string {values}",
            chart.display()
        );
        self.terminal.shell(&command).await
    }

    /// Gives both files of the example this limit.
    async fn change(&self, limit: u64) -> Result<String, Failure> {
        self.terminal
            .shell(&format!(
                "sed -i 's/^limit: .*/limit: {limit}/' shop/config/*.yaml; kubectl apply -k shop"
            ))
            .await
    }

    async fn wait(&self, condition: &str, timeout: &str) -> Result<String, Failure> {
        self.terminal.shell(&format!("kubectl wait --for=condition={condition} --timeout={timeout} kvsconfigmap/shop-config")).await
    }

    async fn status(&self, name: &str) -> Result<KvsConfigMapStatus, Failure> {
        Ok(self.cluster.of::<KvsConfigMap>().get(name).await?.status.unwrap_or_default())
    }

    fn url_of(&self, path: &str) -> String {
        format!("{}/kv/shop/{path}", self.url)
    }

    async fn put(&self, path: &str, body: &str) -> Result<(), Failure> {
        let answer =
            self.agent.ask("PUT", &self.url_of(path), Some(body), Some(&self.member)).await?;
        expect((200..300).contains(&answer.status), || format!("PUT {path}: {answer:?}"))
    }

    /// Waits until the response to a member of the team has this text.
    async fn shows(&self, path: &str, text: &str) -> Result<(), Failure> {
        until(&format!("{path} has {text}"), SOON, async || {
            let answer =
                self.agent.ask("GET", &self.url_of(path), None, Some(&self.member)).await?;
            expect(answer.status == 200 && answer.body.contains(text), || format!("{answer:?}"))
                .map(Some)
        })
        .await
        .map(drop)
    }
}
