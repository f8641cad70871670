//! `kubectl kvs` with a kubeconfig whose OpenID Connect token has expired.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::Router;
use axum::routing::{get, post};
use http::StatusCode;
use http::header::CONTENT_TYPE;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::Outcome;
use crate::failure::{Failure, expect};
use crate::machine;
use crate::testbed::Testbed;

/// A token with the claims `{"exp":1}`.
const EXPIRED: &str = "e30.eyJleHAiOjF9.c2lnbmF0dXJl";

pub(super) async fn run(testbed: &Testbed, namespace: &str) -> Outcome {
    let kubectl = async |line: &str| {
        testbed
            .kubectl(&["-n", namespace].into_iter().chain(line.split(' ')).collect::<Vec<_>>())
            .await
    };
    kubectl("create serviceaccount person").await?;
    kubectl(&format!(
        "create rolebinding person --clusterrole=view --serviceaccount={namespace}:person"
    ))
    .await?;
    // The API server has no issuer of OpenID Connect, so ours hands out a token that it accepts anyway.
    let token = kubectl("create token person").await?;
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    let serving = axum::serve(listener, issuer(&url, token.trim()));
    let mut config: Value =
        serde_json::from_str(&kubectl("config view --minify --flatten -o json").await?)?;
    let provider = json!({ "idp-issuer-url": url, "client-id": "kubectl", "id-token": EXPIRED, "refresh-token": "first" });
    config["users"][0]["user"] = json!({ "auth-provider": { "name": "oidc", "config": provider } });
    let file = testbed.folder("oidc")?.join("kubeconfig").display().to_string();
    std::fs::write(&file, config.to_string())?;
    tokio::select! {
        ended = serving.into_future() => return Err(Failure::new(format!("the issuer has ended: {ended:?}"))),
        listed = list_clusters(namespace, &file) => listed?,
    }
    let saved = std::fs::read_to_string(&file)?;
    expect(saved.contains("refresh-token: second"), || {
        "the new refresh token is not saved".into()
    })?;
    Ok("the token is refreshed and saved, and kubectl still works".into())
}

/// First with the plugin, and then with kubectl itself.
async fn list_clusters(namespace: &str, kubeconfig: &str) -> Result<(), Failure> {
    for command in [["kvs", "status"], ["get", "kvs"]] {
        let options = ["-n", namespace, "--kubeconfig", kubeconfig];
        machine::run(Path::new("kubectl"), &[&command[..], &options].concat()).await?;
    }
    Ok(())
}

/// Accepts a refresh token only once, as Dex does.
fn issuer(url: &str, token: &str) -> Router {
    const JSON: [(http::HeaderName, &str); 1] = [(CONTENT_TYPE, "application/json")];
    let discovery = json!({ "token_endpoint": format!("{url}/token") }).to_string();
    let tokens = json!({ "access_token": "unused", "id_token": token, "refresh_token": "second" })
        .to_string();
    let is_spent = Arc::new(AtomicBool::new(false));
    let refresh = move || async move {
        if is_spent.swap(true, Ordering::Relaxed) {
            Err(StatusCode::BAD_REQUEST)
        } else {
            Ok((JSON, tokens))
        }
    };
    Router::new()
        .route("/.well-known/openid-configuration", get(move || async move { (JSON, discovery) }))
        .route("/token", post(refresh))
}
