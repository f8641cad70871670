//! An application that binds a prefix, and keeps each state that it is shown.

use std::sync::Arc;

use kvs_client::Client;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::task::JoinSet;

use super::trust::Trust;
use crate::failure::Failure;
use crate::load::BindOrder;

#[derive(Default)]
pub(super) struct Binding {
    pub(super) states: Arc<Mutex<Vec<Value>>>,
    following: JoinSet<()>,
}

impl Binding {
    pub(super) async fn begin(
        BindOrder { url, token, prefix }: &BindOrder,
        trust: &Trust,
    ) -> Result<Self, Failure> {
        let client = Client::with_http(url, Some(token), trust.builder()?.build()?)?;
        let bound = client.bind::<Value>(prefix).await?;
        let mut binding = Self::default();
        let states = Arc::clone(&binding.states);
        binding.following.spawn(async move {
            while let Some(state) = bound.changed().await {
                states.lock().await.push(Value::clone(&state));
            }
        });
        Ok(binding)
    }
}
