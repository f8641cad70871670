//! The first message of each side of a link: a line of JSON, so that every release can read it.
//!
//! The accepting side begins. That shows the other side that its certificate was accepted.

use std::io;

use kvs_core::SiteName;
use kvs_core::wire::Presence;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};

use super::Stream;

const MAX_BYTES: u64 = 64 << 10;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Greeting {
    pub(super) site: SiteName,
    /// Why the sender accepts no link now.
    pub(super) refusal: Option<String>,
    /// Release 0.2 sends none, and has to get as far as the hello to be told its upgrade step.
    #[serde(default)]
    pub(super) presence: Presence,
}

impl Greeting {
    pub(super) async fn send(&self, stream: &mut Stream) -> io::Result<()> {
        let mut line = serde_json::to_vec(self)?;
        line.push(b'\n');
        stream.write_all(&line).await?;
        stream.flush().await
    }

    pub(super) async fn receive(stream: &mut Stream) -> io::Result<Self> {
        let mut line = Vec::new();
        stream.take(MAX_BYTES).read_until(b'\n', &mut line).await?;
        Ok(serde_json::from_slice(&line)?)
    }
}
