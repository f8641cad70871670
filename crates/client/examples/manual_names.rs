//! Uses the names that the manual shows only in tables or prose, so that they keep compiling. Nothing runs this.
//!
//! A released name leaves this file only with an upgrade step in the changelog, which `scripts/manual-names` checks.

use std::error::Error;
use std::sync::Arc;

use kvs_client::{
    BindError, ChangesQuery, Client, ClientError, Endpoints, FakeStore, Follow, OUTCOME_UNKNOWN,
    Settings, Source, Subscriber, UNAVAILABLE, Value, Watch, WatchUpdate,
};

type Outcome = Result<(), Box<dyn Error>>;

#[derive(Default, serde::Deserialize, serde::Serialize)]
struct Shop {
    host: String,
}

/// The constructors, and the binding of configuration.
pub async fn bind(settings: Settings) -> Outcome {
    Client::new("https://db1", Some("token"))?;
    let client = Client::with_settings(settings)?;
    let config =
        client.bind::<Shop>("shop").defaults(Shop::default()).cache_file("shop.json").await?;
    let of_task = config.clone();
    while let Some(shop) = of_task.changed().await {
        config.refuse(&shop);
    }
    let _ = (config.age(), config.cache_error());
    let _ = matches!(config.error(), Some(BindError::InvalidConfig(_) | BindError::Unavailable(_)));
    let live = client.live("shop").await?;
    live.refuse(&live.snapshot());
    client.live_with("shop").await?;

    let store = FakeStore::new([("shop/host", Value::json("db1")?)])?;
    store.bind::<Shop>("shop").now()?;
    store.put("shop/host", Value::json("db2")?)?;
    start(&client);
    start(&store);
    Ok(())
}

fn start(_: &impl Source) {}

/// Reads and writes.
pub async fn read_and_write(client: &Client) -> Outcome {
    client.get("shop/port").await?.value.decode::<u16>()?;
    let _ = (Client::ls_all, Client::tree_all, Client::history);
    let _ = (Client::put_with, Client::patch_with::<Shop>, Client::delete_with);
    client.with_acks("majority").atomic_batch(Vec::new()).await?;
    Ok(())
}

/// Watches.
pub async fn watch(client: &Client, endpoints: Arc<dyn Endpoints>, _: Subscriber) -> Outcome {
    client.follow(ChangesQuery::new(["shop"]).with_values(true)).await?;
    Follow::new(endpoints, client).next_event().await;
    let _ = (Client::watch_with, Watch::reconnect_to, Client::poll_changes);
    let _ = |update| matches!(update, WatchUpdate::Reset(_) | WatchUpdate::CaughtUp);
    Ok(())
}

/// Errors.
pub fn inspect(error: &ClientError) {
    let _ = error
        .problem()
        .map(|problem| problem.kind == UNAVAILABLE || problem.kind == OUTCOME_UNKNOWN);
    let _ = (error.status() == Some(202), error.class());
}
