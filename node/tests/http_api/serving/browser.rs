//! Pages in a real browser that call the node: stored pages, pages of other origins, and event streams.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::response::Html;
use axum::routing::{get, post};
use reqwest::Client;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::task::TaskTracker;

use super::served::{Served, serve_with};
use crate::wait;

/// Includes the start of a browser on a busy machine.
const BROWSER_DEADLINE: Duration = Duration::from_mins(2);

/// A stored page that would write if it ran with the origin of the node.
const STORED: &str = "<script>fetch('/kv/stolen', {method: 'PUT', body: '1'})</script>";
const STORED_IMAGE: &str = "<svg xmlns='http://www.w3.org/2000/svg'>\
     <script>fetch('/kv/stolen', {method: 'PUT', body: '1'})</script></svg>";

/// A page of another origin that calls the node in several ways, and reports the results to its own server.
const PAGE: &str = r#"<!doctype html><body><script>
const node = 'NODE', reports = {};
const shown = path => new Promise(done => {
  const frame = document.createElement('iframe');
  frame.onload = done;
  frame.src = path;
  document.body.append(frame);
  // A frame that became a download never loads.
  setTimeout(done, 1000);
});
const tried = async (name, path, options) => {
  try {
    const answer = await fetch(node + path, options);
    reports[name] = answer.type === 'opaque' ? 'opaque' : answer.status;
  } catch { reports[name] = 'blocked'; }
};
const batch = '{"items":[{"op":"put","key":"stolen","value":1}]}';
const form = new URLSearchParams([[batch, '']]);
(async () => {
  await shown('/control');
  for (const path of ['/kv/page?raw', '/kv/image?raw', '/kv/text?raw', '/kv/json?raw'])
    await shown(node + path);
  await tried('read', '/kv/secret');
  await tried('put', '/kv/stolen', {method: 'PUT', body: '1'});
  await tried('delete', '/kv/secret', {method: 'DELETE'});
  await tried('text', '/kv/_batch', {method: 'POST', mode: 'no-cors', body: batch});
  await tried('form', '/kv/_batch', {method: 'POST', mode: 'no-cors', body: form});
  await tried('untyped', '/kv/_batch', {method: 'POST', mode: 'no-cors', body: new Blob([batch])});
  await tried('drain', '/cluster/drain', {method: 'POST', mode: 'no-cors'});
  await fetch('/report', {method: 'POST', body: JSON.stringify(reports)});
})();
</script>"#;

/// Receives the reports of a page.
type Reports = mpsc::UnboundedSender<String>;

/// Serves a page that calls `node`. Returns its URL and its reports.
pub(crate) async fn page(
    page: &str,
    node: &str,
    tasks: &TaskTracker,
) -> (String, mpsc::UnboundedReceiver<String>) {
    let (sender, reports) = mpsc::unbounded_channel();
    let page = page.replace("NODE", node);
    let receive = async |State(sender): State<Reports>, body: String| sender.send(body).unwrap();
    let control = STORED.replace("/kv/stolen", "/report").replace("PUT", "POST");
    let router = Router::new()
        .route("/", get(async || Html(page)))
        .route("/control", get(async || Html(control)))
        .route("/report", post(receive))
        .with_state(sender);
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let address = listener.local_addr().unwrap();
    tasks.spawn(async { axum::serve(listener, router).await.unwrap() });
    (format!("http://{address}/"), reports)
}

/// A browser that is killed when it is dropped.
pub(crate) struct Browser(Child);

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

pub(crate) fn browse(url: &str, profile: &Path) -> Browser {
    let mut command = Command::new("chromium");
    command.args(["--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage"]);
    command.args([
        "--no-first-run",
        "--disable-background-networking",
        "--remote-debugging-port=0",
    ]);
    command.arg(format!("--user-data-dir={}", profile.display())).arg(url);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    Browser(command.spawn().expect("this test needs the program `chromium`"))
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn stored_pages_and_other_origins_cannot_write_through_a_browser() {
    let served = serve_with(|settings| settings.rate_limiting_enabled = false).await;
    let node = served.url("");
    let http = Client::new();
    for (key, kind, body) in [
        ("page", "text/html", STORED),
        ("image", "image/svg+xml", STORED_IMAGE),
        ("text", "text/plain", STORED),
        ("json", "application/json", "\"<script>fetch('/kv/stolen', {method: 'PUT'})</script>\""),
        ("secret", "application/json", "1"),
    ] {
        let put = http.put(format!("{node}/kv/{key}")).header("content-type", kind).body(body);
        assert_eq!(put.send().await.unwrap().status(), 201, "{key}");
    }
    let tasks = TaskTracker::new();
    let (url, mut reports) = page(PAGE, &node, &tasks).await;
    let profile = tempfile::tempdir().unwrap();
    let browser = browse(&url, profile.path());
    let mut next =
        async || tokio::time::timeout(BROWSER_DEADLINE, reports.recv()).await.unwrap().unwrap();

    assert_eq!(next().await, "1", "the control page runs its script");
    let reports: Value = serde_json::from_str(&next().await).unwrap();
    drop(browser);
    let wanted = json!({
        "read": "blocked", "put": "blocked", "delete": "blocked",
        "text": "opaque", "form": "opaque", "untyped": "opaque", "drain": "opaque",
    });
    assert_eq!(reports, wanted);
    assert_eq!(served.get("/kv/stolen").await.status, 404);
    assert_eq!(served.get("/kv/secret").await.status, 200);
    assert_eq!(served.get("/health").await.json()["status"], "ok", "the node does not drain");
    wait::until("refused requests are in the log", async || {
        served.get("/api/audit").await.text().contains(r#""login-failures""#)
    })
    .await;
    served.stop().await;
}

/// The headers that an `EventSource` must send.
const EVENT_SOURCE: [(&str, &str); 2] =
    [("accept", "text/event-stream"), ("cache-control", "no-cache")];

/// A page that reports the first changed key to its own server.
const EVENT_PAGE: &str = "<!doctype html><script>
const source = new EventSource('NODE/kv/_changes');
source.addEventListener('put', event => {
  source.close();
  fetch('/report', {method: 'POST', body: JSON.parse(event.data).key});
});
</script>";

/// Opens the stream of all changes.
async fn open(served: &Served, headers: &[(&str, &str)]) -> reqwest::Response {
    let request = Client::new().get(served.url("/kv/_changes"));
    headers
        .iter()
        .fold(request, |request, (name, value)| request.header(*name, *value))
        .send()
        .await
        .unwrap()
}

#[tokio::test]
async fn event_streams_disable_buffering_in_proxies() {
    let served = serve_with(|_settings| {}).await;
    let stream = open(&served, &EVENT_SOURCE).await;
    assert_eq!(stream.headers()["x-accel-buffering"], "no");
    drop(stream);
    served.stop().await;
}

#[tokio::test]
async fn an_event_source_gets_a_retry_and_other_clients_the_status() {
    let served = serve_with(|settings| settings.limits.streams_total = 1).await;
    let held = open(&served, &EVENT_SOURCE).await;
    let later = open(&served, &EVENT_SOURCE).await;
    assert_eq!(later.status(), 200);
    assert_eq!(later.headers()["content-type"], "text/event-stream");
    assert_eq!(later.text().await.unwrap(), "retry: 1000\n\n");
    assert_eq!(open(&served, &EVENT_SOURCE[..1]).await.status(), 503);
    // Permanent errors keep their status.
    let wrong = Client::new().get(served.url("/kv/_changes?after=x"));
    let wrong = EVENT_SOURCE.iter().fold(wrong, |wrong, (name, value)| wrong.header(*name, *value));
    assert_eq!(wrong.send().await.unwrap().status(), 400);
    drop(held);
    served.stop().await;
}

#[tokio::test]
#[ignore = "needs Chromium"]
async fn an_event_source_reconnects_to_a_busy_node() {
    let served = serve_with(|settings| {
        settings.limits.streams_total = 1;
        settings.cors_allowed_origins = vec!["*".to_owned()];
    })
    .await;
    let held = open(&served, &EVENT_SOURCE).await;
    let (tasks, profile) = (TaskTracker::new(), tempfile::tempdir().unwrap());
    let (url, mut reports) = page(EVENT_PAGE, &served.url(""), &tasks).await;
    let browser = browse(&url, profile.path());
    let refused = async || served.get("/metrics").await.text().contains(r#"status="5xx"} 1"#);
    tokio::time::timeout(BROWSER_DEADLINE, async { while !refused().await {} }).await.unwrap();
    drop(held);
    let reports = async {
        loop {
            served.put("news", "1").await;
            if let Ok(key) = reports.try_recv() {
                return key;
            }
        }
    };
    assert_eq!(tokio::time::timeout(BROWSER_DEADLINE, reports).await.unwrap(), "news");
    drop(browser);
    wait::until("the page's stream is closed", async || {
        served.get("/metrics").await.text().contains("kvs_streams_open 0")
    })
    .await;
    served.stop().await;
}
