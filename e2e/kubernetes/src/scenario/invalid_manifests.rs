//! The API server rejects invalid manifests with helpful messages.

mod kinds;
mod table;

use std::time::Duration;

use kube::Error;
use kube::api::{DeleteParams, Patch, PatchParams, ValidationDirective};
use serde_json::{Value, json};

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::kubernetes;
use crate::testbed::Testbed;
use crate::wait::until;

use self::table::{CHANGES, InvalidManifest, NAMES, SPECS};

const LEAST: usize = 40;
const BASE: &str = "/apis/kvs.kalzu.dev/v1alpha1/namespaces";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let mut count = 0;
    for name in NAMES {
        refused(testbed, namespace, &object(name.what, &json!({})), name).await?;
        count += 1;
    }
    for wrong in SPECS {
        let spec = serde_saphyr::from_str(wrong.what)?;
        refused(testbed, namespace, &object("db", &spec), wrong).await?;
        count += 1;
    }
    for (from, wrong) in CHANGES {
        change_refused(testbed, namespace, from, wrong).await?;
        count += 1;
    }
    count += kinds::run(testbed, namespace).await?;
    expect(count >= LEAST, || format!("only {count} manifests"))?;
    Ok(format!("{count} rejected, each with the expected message"))
}

fn object(name: &str, spec: &Value) -> Value {
    let mut object = json!({
        "apiVersion": "kvs.kalzu.dev/v1alpha1", "kind": "KvsCluster",
        "metadata": { "name": name },
        "spec": { "storage": { "size": "1Gi" } },
    });
    for (field, value) in spec.as_object().into_iter().flatten() {
        object["spec"][field] = value.clone();
    }
    object
}

/// Checks the API server's response to a dry run.
async fn answer(testbed: &Testbed, method: &str, path: &str, object: &Value) -> Result<(), Error> {
    let request = http::Request::builder()
        .method(method)
        .uri(format!("{BASE}/{path}?fieldValidation=Strict&dryRun=All"))
        .header("content-type", "application/json")
        .body(object.to_string().into_bytes())
        .map_err(Error::HttpError)?;
    testbed.client.request::<Value>(request).await.map(drop)
}

async fn refused(
    testbed: &Testbed,
    namespace: &str,
    object: &Value,
    wrong: &InvalidManifest,
) -> Result<(), Failure> {
    let path = format!("{namespace}/kvsclusters");
    expect_message(answer(testbed, "POST", &path, object).await, wrong)
}

fn expect_message(answered: Result<(), Error>, wrong: &InvalidManifest) -> Result<(), Failure> {
    let InvalidManifest { what, expected } = wrong;
    match answered {
        Ok(()) => Err(Failure::new(format!("{what} is not rejected"))),
        Err(Error::Api(status)) => {
            let message = &status.message;
            expect(message.contains(expected), || {
                format!("{what}: {message:?} does not contain {expected:?}")
            })
        }
        Err(other) => Err(other.into()),
    }
}

/// Changes of an existing cluster, which is paused so that nothing is created.
async fn change_refused(
    testbed: &Testbed,
    namespace: &str,
    from: &str,
    wrong: &InvalidManifest,
) -> Result<(), Failure> {
    let read = |text: &str| -> Result<Value, Failure> {
        let mut spec: Value = serde_saphyr::from_str(text)?;
        spec["mode"] = json!("Paused");
        Ok(object("changing", &spec))
    };
    expect_message(changed(testbed, namespace, &read(from)?, &read(wrong.what)?).await?, wrong)
}

/// Checks the response to a change by server-side apply: the operator updates the status meanwhile, and an
/// update with a version would only conflict.
async fn changed(
    testbed: &Testbed,
    namespace: &str,
    from: &Value,
    to: &Value,
) -> Result<Result<(), Error>, Failure> {
    kubernetes::apply_object(&testbed.client, namespace, from).await?;
    let (api, name) = kubernetes::place(&testbed.client, namespace, from);
    let asks = PatchParams {
        field_validation: Some(ValidationDirective::Strict),
        ..PatchParams::apply(kubernetes::MANAGER).force().dry_run()
    };
    let answered = api.patch(&name, &asks, &Patch::Apply(to)).await.map(drop);
    api.delete(&name, &DeleteParams::default()).await?;
    until("it is gone", Duration::from_secs(30), async || {
        Ok(api.get_opt(&name).await?.is_none().then_some(()))
    })
    .await?;
    Ok(answered)
}
