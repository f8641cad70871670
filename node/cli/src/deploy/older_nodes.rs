//! What a node of release 0.3 leaves to the command: it records no intents, and writes no schemas with a deployment.
//!
//! Schemas that are too large for one deployment take the same way. Only the process that has replaced them can restore them.

use kvs_client::{CheckResult, Client, ClientError, Deployment, DeploymentIntent, ErrorCode};
use serde_json::value::RawValue;

use super::lookup;
use super::plan::Plan;
use super::settings::unset;
use super::writer::{WriteFailure, Writer};
use crate::fault::Fault;

/// How many deployments are searched for the origin of restored values. A node may list no more.
const SEARCHED: usize = 100;

/// Adds an intent if the node has sent none, by following undos and rollbacks back to the origin of the values.
pub(super) async fn with_intent(
    client: &Client,
    deployment: Deployment,
) -> Result<Deployment, ClientError> {
    if deployment.intent.is_some() {
        return Ok(deployment);
    }
    let goes_back =
        |it: &Deployment| it.restores.is_some() || it.undoes.is_some() && it.undoes == it.previous;
    let prefix = &deployment.prefix;
    let listed = lookup::list(client, prefix, SEARCHED, |it| it.prefix == *prefix).await?;
    let find = |id: Option<&String>| listed.iter().find(|it| Some(&it.id) == id);
    let chain = std::iter::successors(Some(&deployment), |it| {
        find(it.restores.as_ref().or_else(|| find(it.undoes.as_ref())?.previous.as_ref()))
    });
    let origin = chain.take(SEARCHED).find(|it| !goes_back(it));
    let intent = DeploymentIntent {
        kind: deployment.kind(),
        origin: origin.map(|origin| origin.id.clone()),
        check: origin.map_or(CheckResult::None, |origin| CheckResult::of_state(origin.state)),
        schemas: Vec::new(),
        stage: None,
        last_stage: None,
        writer: None,
        reverses: Vec::new(),
    };
    Ok(Deployment { intent: Some(intent), ..deployment })
}

/// Which schemas of a plan the values of a deployment need.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Schemas {
    Earlier,
    New,
}

impl Writer<'_> {
    /// Unless the deployment carries the `needed` schemas, sets them before it, and takes them back if it is refused.
    pub(super) async fn with_schemas(
        &self,
        (plan, needed): (&Plan<'_>, Schemas),
        deploy: impl Future<Output = Result<Deployment, WriteFailure>>,
    ) -> Result<Deployment, WriteFailure> {
        if plan.carries_schemas() {
            return deploy.await;
        }
        let written = match self.set_schemas(plan, needed).await {
            Ok(()) => deploy.await,
            Err(fault) => Err(WriteFailure::Refused(fault)),
        };
        if let Err(WriteFailure::Refused(_)) = written {
            let others = if needed == Schemas::New { Schemas::Earlier } else { Schemas::New };
            self.set_schemas(plan, others)
                .await
                .unwrap_or_else(|fault| self.reporter.fault(&fault));
        }
        written
    }

    pub(super) async fn set_schemas(&self, plan: &Plan<'_>, which: Schemas) -> Result<(), Fault> {
        for change in &plan.schemas {
            let schema = if which == Schemas::New { Some(change.after) } else { change.before };
            self.set_schema(change.pattern, schema).await?;
        }
        Ok(())
    }

    async fn set_schema(&self, pattern: &str, schema: Option<&RawValue>) -> Result<(), Fault> {
        let writing = self.repeat(async || match schema {
            Some(schema) => self.client.set_schema(pattern, schema).await.map(drop),
            None => self.client.delete_schema(pattern).await,
        });
        match writing.await {
            Err(error) if error.code() == Some(ErrorCode::RuleAbsent) => Ok(()),
            result => result.map_err(|error| unset("schema", pattern, error)),
        }
    }
}
