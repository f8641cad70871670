//! Sets schemas that are too large for one deployment apart from it. Only the process that has replaced them can restore
//! them.

use kvs_client::{Deployment, ErrorCode};
use serde_json::value::RawValue;

use super::plan::Plan;
use super::settings::unset;
use super::writer::{WriteFailure, Writer};
use crate::fault::Fault;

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
