//! Clients with sessions that open a new connection for each request, so that a Service connects them to another node
//! each time: each reads back what it wrote. Watchers change nodes, too, and resume at their cursor.

use std::time::Duration;

use kvs_client::Client;
use kvs_testing::sessions::{Sessions, Workload};

use super::REQUEST_TIMEOUT;
use super::trust::Trust;
use crate::failure::Failure;
use crate::load::SessionOrder;

const WORKLOAD: Workload =
    Workload { prefix: "sessions", pace: Duration::from_millis(80), writes_per_key: 4 };
const WATCHERS: usize = 4;
/// How long a watcher keeps a connection.
const STAY: Duration = Duration::from_millis(700);

/// Starts the watchers, and then the clients.
pub(super) async fn begin(order: &SessionOrder, trust: &Trust) -> Result<Sessions, Failure> {
    let mut sessions = Sessions::new(WORKLOAD);
    for _ in 0..WATCHERS {
        sessions.add_watcher(&client(order, trust)?, Some(STAY)).await?;
    }
    for number in 0..order.clients {
        sessions.add_client(client(order, trust)?, &format!("{}-{number}", order.agent));
    }
    Ok(sessions)
}

/// A client with a session of its own, and without connections that stay open.
fn client(order: &SessionOrder, trust: &Trust) -> Result<Client, Failure> {
    let http = trust.builder()?.pool_max_idle_per_host(0).read_timeout(REQUEST_TIMEOUT);
    Ok(Client::with_http(&order.url, order.token.as_deref(), http.build()?)?)
}
