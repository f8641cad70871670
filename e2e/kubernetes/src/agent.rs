//! Runs in a pod: receives commands over HTTP, puts load on a cluster like an application, and checks the data.

mod binding;
mod check;
mod sessions;
mod traffic;
mod trust;
mod uploads;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::routing::{get, post};
use bytes::Bytes;
use http::{Method, StatusCode};
use kvs_testing::ledger::Ledger;
use kvs_testing::seed::Seed;
use kvs_testing::sessions::Sessions;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;

use self::binding::Binding;
use self::traffic::Traffic;
use self::trust::Trust;
use crate::failure::Failure;
use crate::load::{Answer, Ask, Check, Order, Trusting};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

struct Agent {
    /// The CAs of the last order.
    trust: Mutex<Trust>,
    /// The writes of all loads, so that those of earlier ones are still checked.
    ledger: Arc<Ledger>,
    traffic: Mutex<Option<Traffic>>,
    sessions: Mutex<Option<Sessions>>,
    binding: Mutex<Binding>,
}

type Answered = (StatusCode, String);

/// Serves commands until SIGTERM.
pub(crate) async fn serve(listen: SocketAddr) -> Result<(), Failure> {
    let agent = Arc::new(Agent {
        trust: Mutex::new(Trust::new(String::new())?),
        ledger: Arc::new(Ledger::new(Seed(0))),
        traffic: Mutex::default(),
        sessions: Mutex::default(),
        binding: Mutex::default(),
    });
    let routes = Router::new()
        .route("/livez", get(|| async { "ok" }))
        .route("/start", post(start))
        .route("/stop", post(stop))
        .route("/report", get(report))
        .route("/sessions/start", post(start_sessions))
        .route("/sessions/stop", post(stop_sessions))
        .route("/binding/start", post(start_binding))
        .route("/binding/states", post(bound_states))
        .route("/check", post(check))
        .route("/ask", post(ask))
        .route("/upload", post(upload))
        .with_state(agent);
    let listener = tokio::net::TcpListener::bind(listen).await?;
    let mut ended = signal(SignalKind::terminate())?;
    let ending = async move {
        ended.recv().await;
    };
    Ok(axum::serve(listener, routes).with_graceful_shutdown(ending).await?)
}

impl Agent {
    /// Reads an order. Connections stay open from one order to the next, unless the CAs have changed.
    async fn read<T: DeserializeOwned>(&self, body: &Bytes) -> Result<(T, Trust), Answered> {
        let Trusting { authorities, order } = serde_json::from_slice(body).map_err(invalid)?;
        let mut trust = self.trust.lock().await;
        if trust.authorities != authorities {
            *trust = Trust::new(authorities).map_err(invalid)?;
        }
        Ok((order, trust.clone()))
    }
}

fn invalid(error: impl Into<Failure>) -> Answered {
    (StatusCode::BAD_REQUEST, error.into().to_string())
}

fn json(value: &impl Serialize) -> Answered {
    match serde_json::to_string(value) {
        Ok(text) => (StatusCode::OK, text),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()),
    }
}

async fn start(State(agent): State<Arc<Agent>>, body: Bytes) -> Result<Answered, Answered> {
    let (order, trust): (Order, _) = agent.read(&body).await?;
    let mut traffic = agent.traffic.lock().await;
    if traffic.as_ref().is_some_and(Traffic::flows) {
        return Err((StatusCode::CONFLICT, "a load is running already".into()));
    }
    *traffic = Some(Traffic::begin(&trust.http, &order, &agent.ledger));
    Ok((StatusCode::OK, "{}".into()))
}

async fn stop(State(agent): State<Arc<Agent>>) -> Answered {
    match agent.traffic.lock().await.as_mut() {
        Some(traffic) => json(&traffic.end().await),
        None => (StatusCode::CONFLICT, "no load is running".into()),
    }
}

async fn report(State(agent): State<Arc<Agent>>) -> Answered {
    match agent.traffic.lock().await.as_ref() {
        Some(traffic) => json(&traffic.report()),
        None => (StatusCode::CONFLICT, "no load was started".into()),
    }
}

async fn start_sessions(
    State(agent): State<Arc<Agent>>,
    body: Bytes,
) -> Result<Answered, Answered> {
    let (order, trust) = agent.read(&body).await?;
    let sessions = sessions::begin(&order, &trust).await;
    let sessions = sessions.map_err(|error| (StatusCode::BAD_GATEWAY, error.to_string()))?;
    *agent.sessions.lock().await = Some(sessions);
    Ok((StatusCode::OK, "{}".into()))
}

async fn stop_sessions(State(agent): State<Arc<Agent>>) -> Answered {
    match agent.sessions.lock().await.take() {
        Some(sessions) => json(&sessions.finish(3 * REQUEST_TIMEOUT).await),
        None => (StatusCode::CONFLICT, "no clients with sessions are running".into()),
    }
}

async fn start_binding(State(agent): State<Arc<Agent>>, body: Bytes) -> Result<Answered, Answered> {
    let (order, trust) = agent.read(&body).await?;
    let binding = Binding::begin(&order, &trust).await;
    *agent.binding.lock().await =
        binding.map_err(|error| (StatusCode::BAD_GATEWAY, error.to_string()))?;
    Ok((StatusCode::OK, "{}".into()))
}

async fn bound_states(State(agent): State<Arc<Agent>>) -> Answered {
    json(&*agent.binding.lock().await.states.lock().await)
}

async fn check(State(agent): State<Arc<Agent>>, body: Bytes) -> Result<Answered, Answered> {
    let (Check { at, token }, trust) = agent.read(&body).await?;
    Ok(json(&check::check(&trust.http, &agent.ledger, &at, token.as_deref()).await))
}

async fn upload(State(agent): State<Arc<Agent>>, body: Bytes) -> Result<Answered, Answered> {
    let (uploads, trust) = agent.read(&body).await?;
    Ok(json(&uploads::send(&trust.http, &uploads).await))
}

/// Reads a token, and the CA beside it.
fn read_mounted(token_file: &Path) -> Result<(Option<String>, Trust), Failure> {
    let read = |path: &Path| {
        fs::read_to_string(path)
            .map_err(|error| Failure::new(format!("{}: {error}", path.display())))
    };
    let trust = Trust::new(read(&token_file.with_file_name("ca.crt"))?)?;
    Ok((Some(read(token_file)?.trim().to_owned()), trust))
}

async fn ask(State(agent): State<Arc<Agent>>, body: Bytes) -> Result<Answered, Answered> {
    let (Ask { method, url, body, token, token_file }, trust) = agent.read(&body).await?;
    let (token, trust) = match token_file {
        Some(file) => read_mounted(Path::new(&file)).map_err(invalid)?,
        None => (token, trust),
    };
    let method: Method = method.parse().map_err(invalid)?;
    let request = trust.http.request(method, url).header("content-type", "application/json");
    let request = match token {
        Some(token) => request.bearer_auth(token),
        None => request,
    };
    let answer = match request.body(body.unwrap_or_default()).send().await {
        Ok(answer) => Answer {
            status: answer.status().as_u16(),
            body: answer.text().await.unwrap_or_default(),
        },
        Err(error) => Answer { status: 0, body: Failure::from(error).to_string() },
    };
    Ok(json(&answer))
}
