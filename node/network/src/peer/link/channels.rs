//! Carries two byte streams over one: that of this side's HTTP/2 client, and that of its server.
//!
//! Each chunk begins with two bytes: a bit that is set if it comes from the server, and its length. An empty chunk is a
//! heartbeat. Each side sends heartbeats by itself, since the answer to a ping would wait behind a slow transfer.
//! HTTP/2 does the flow control.

use std::convert::Infallible;
use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::io::{
    AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream, ReadHalf,
    WriteHalf, split,
};

use crate::peer::metrics::LinkTraffic;

/// Bytes that may wait between HTTP/2 and the socket, for each channel and direction.
pub(super) const BUFFER: usize = 64 << 10;

const HEADER: usize = 2;
const FROM_SERVER: u16 = 1 << 15;
/// The size of the largest chunk with its header, which fills two TLS records.
const CHUNK: usize = 32 << 10;

/// Runs until the stream or one of the channels ends.
pub(super) async fn carry(
    stream: impl AsyncRead + AsyncWrite,
    [client, server]: [DuplexStream; 2],
    heartbeat: Duration,
    traffic: &LinkTraffic,
) -> io::Result<Infallible> {
    let (incoming, outgoing) = split(stream);
    let ((from_client, to_client), (from_server, to_server)) = (split(client), split(server));
    tokio::select! {
        ended = receive(incoming, to_client, to_server, traffic) => ended,
        ended = send(outgoing, from_client, from_server, heartbeat, traffic) => ended,
    }
}

/// All messages that wait in a channel become one chunk.
async fn send(
    mut stream: impl AsyncWrite + Unpin,
    mut client: ReadHalf<DuplexStream>,
    mut server: ReadHalf<DuplexStream>,
    heartbeat: Duration,
    traffic: &LinkTraffic,
) -> io::Result<Infallible> {
    let (mut requests, mut replies) = (vec![0; CHUNK], vec![0; CHUNK]);
    loop {
        let chunk = tokio::select! {
            chunk = next_chunk(&mut client, 0, &mut requests) => chunk?,
            chunk = next_chunk(&mut server, FROM_SERVER, &mut replies) => chunk?,
            () = tokio::time::sleep(heartbeat) => &[0; HEADER],
        };
        stream.write_all(chunk).await?;
        stream.flush().await?;
        traffic.sent.fetch_add(chunk.len() as u64, Ordering::Relaxed);
    }
}

async fn next_chunk<'a>(
    channel: &mut ReadHalf<DuplexStream>,
    flag: u16,
    buffer: &'a mut [u8],
) -> io::Result<&'a [u8]> {
    let length = channel.read(&mut buffer[HEADER..]).await?;
    if length == 0 {
        return Err(io::Error::other("HTTP/2 has ended"));
    }
    let header = flag | u16::try_from(length).map_err(io::Error::other)?;
    buffer[..HEADER].copy_from_slice(&header.to_be_bytes());
    Ok(&buffer[..HEADER + length])
}

async fn receive(
    mut stream: impl AsyncRead + Unpin,
    mut client: WriteHalf<DuplexStream>,
    mut server: WriteHalf<DuplexStream>,
    traffic: &LinkTraffic,
) -> io::Result<Infallible> {
    let mut buffer = vec![0; CHUNK];
    loop {
        let header = stream.read_u16().await?;
        let bytes = &mut buffer[..usize::from(header & !FROM_SERVER)];
        stream.read_exact(bytes).await?;
        traffic.received.fetch_add((HEADER + bytes.len()) as u64, Ordering::Relaxed);
        let channel = if header & FROM_SERVER == 0 { &mut server } else { &mut client };
        channel.write_all(bytes).await?;
    }
}
