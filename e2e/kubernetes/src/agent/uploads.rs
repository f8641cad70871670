//! Sends large batches at the same time.

use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use rand::distr::{Alphanumeric, SampleString as _};
use serde_json::json;

use crate::load::Uploads;

/// Together, these are just below the default of `limits.batch_size`.
const PUTS: usize = 1_000;
const VALUE_BYTES: usize = 16_000;
const TIMEOUT: Duration = Duration::from_secs(50);

/// Returns the status of each response, and 0 for a broken connection.
pub(super) async fn send(http: &reqwest::Client, uploads: &Uploads) -> Vec<u16> {
    let put = |number| {
        let text = Alphanumeric.sample_string(&mut rand::rng(), VALUE_BYTES);
        json!({ "op": "put", "key": format!("uploaded/{number}"), "value": text })
    };
    let body = Bytes::from(json!({ "items": (0..PUTS).map(put).collect::<Vec<_>>() }).to_string());
    let send = |_| {
        let request = http.post(format!("{}/kv/_batch", uploads.url)).bearer_auth(&uploads.token);
        let request = request.header("content-type", "application/json").timeout(TIMEOUT);
        let response = request.body(body.clone()).send();
        async { response.await.map_or(0, |response| response.status().as_u16()) }
    };
    join_all((0..uploads.count).map(send)).await
}
