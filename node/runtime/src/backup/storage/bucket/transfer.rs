//! Uploads and downloads of files. Interrupted ones continue where they stopped.

use std::io;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use object_store::aws::AmazonS3;
use object_store::multipart::{MultipartStore as _, PartId};
use object_store::path::Path;
use object_store::{
    Error, GetOptions, GetRange, MultipartId, ObjectStore as _, ObjectStoreExt as _, PutPayload,
};
use tokio::task::JoinSet;

use super::retry::{Phase, with_retries};

/// Size of a part. S3 accepts 10,000 parts, so files of up to 160 GB.
const PART: usize = 16 << 20;
/// Parts sent at the same time.
const PARALLEL_PARTS: usize = 2;
/// Bytes sent in one piece. The transport detects progress by each of them.
const PIECE: usize = 64 << 10;

/// An upload: one request for a small file, else in parts. It must be finished or aborted, since S3 keeps parts until
/// then.
pub(super) struct Upload {
    store: Arc<AmazonS3>,
    path: Path,
    /// The next part, while it is incomplete.
    buffer: BytesMut,
    /// Known from the first part on.
    id: Option<MultipartId>,
    /// By number. `None` while a part is being sent.
    parts: Vec<Option<PartId>>,
    sending: JoinSet<Result<(usize, PartId), Error>>,
    size: u64,
}

impl Upload {
    pub(super) fn new(store: Arc<AmazonS3>, path: Path) -> Self {
        let buffer = BytesMut::new();
        let parts = Vec::new();
        let sending = JoinSet::new();
        Self { store, path, buffer, id: None, parts, sending, size: 0 }
    }

    /// Takes some of the bytes. Waits while too many parts are being sent.
    pub(super) async fn write(&mut self, bytes: &[u8]) -> Result<usize, Error> {
        let taken = bytes.len().min(PART - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..taken]);
        self.size += taken as u64;
        if self.buffer.len() == PART {
            self.send().await?;
        }
        Ok(taken)
    }

    /// Sends the rest. The file exists after this has succeeded.
    pub(super) async fn finish(&mut self) -> Result<(), Error> {
        let Some(id) = self.id.clone() else {
            let payload = self.payload();
            let put = || self.store.put(&self.path, payload.clone());
            return with_retries(Phase::Start, put).await.map(|_stored| ());
        };
        if !self.buffer.is_empty() {
            self.send().await?;
        }
        while !self.sending.is_empty() {
            self.part_sent().await?;
        }
        let parts: Vec<PartId> = self.parts.iter().flatten().cloned().collect();
        let complete = || self.store.complete_multipart(&self.path, &id, parts.clone());
        match with_retries(Phase::Transfer, complete).await {
            // An earlier attempt may have succeeded although its response was lost.
            Err(error @ Error::NotFound { .. }) if !self.exists().await => Err(error),
            Ok(_) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Deletes the parts that were sent.
    pub(super) async fn abort(&mut self) {
        self.sending.shutdown().await;
        let Some(id) = self.id.take() else { return };
        if let Err(error) = self.store.abort_multipart(&self.path, &id).await {
            tracing::warn!(%error, "parts of a failed upload are left in the bucket");
        }
    }

    /// Starts to send the part in the buffer.
    async fn send(&mut self) -> Result<(), Error> {
        let id = if let Some(id) = self.id.clone() {
            id
        } else {
            let create = || self.store.create_multipart(&self.path);
            self.id.insert(with_retries(Phase::Start, create).await?).clone()
        };
        while self.sending.len() >= PARALLEL_PARTS {
            self.part_sent().await?;
        }
        let store = self.store.clone();
        let path = self.path.clone();
        let payload = self.payload();
        self.buffer.reserve(PART);
        let number = self.parts.len();
        self.parts.push(None);
        self.sending.spawn(async move {
            let put = || store.put_part(&path, &id, number, payload.clone());
            Ok((number, with_retries(Phase::Transfer, put).await?))
        });
        Ok(())
    }

    /// Waits until one part was sent.
    async fn part_sent(&mut self) -> Result<(), Error> {
        if let Some(sent) = self.sending.join_next().await {
            let (number, part) = sent??;
            self.parts[number] = Some(part);
        }
        Ok(())
    }

    fn payload(&mut self) -> PutPayload {
        let mut rest = self.buffer.split().freeze();
        let piece = || {
            let piece: Bytes = rest.split_to(rest.len().min(PIECE));
            (!piece.is_empty()).then_some(piece)
        };
        std::iter::from_fn(piece).collect()
    }

    async fn exists(&self) -> bool {
        self.store.head(&self.path).await.is_ok_and(|found| found.size == self.size)
    }
}

type Pieces = BoxStream<'static, Result<Bytes, Error>>;

/// One version of a file.
struct Object {
    store: Arc<AmazonS3>,
    path: Path,
    etag: Option<String>,
}

struct Download {
    object: Object,
    pieces: Pieces,
    /// Bytes received.
    at: u64,
    size: u64,
}

pub(super) async fn download(
    store: Arc<AmazonS3>,
    path: Path,
) -> Result<impl Stream<Item = io::Result<Bytes>> + Unpin + Send + 'static, Error> {
    let got = store.get_opts(&path, GetOptions::default()).await?;
    let etag = got.meta.e_tag.clone();
    let size = got.meta.size;
    let object = Object { store, path, etag };
    let download = Download { object, pieces: got.into_stream(), at: 0, size };
    let pieces = stream::try_unfold(download, |mut download| async move {
        let piece = download.next().await?;
        Ok::<_, Error>(piece.map(|piece| (piece, download)))
    });
    Ok(pieces.map_err(io::Error::other).boxed())
}

impl Download {
    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let piece = match self.pieces.next().await {
            Some(Err(error)) if self.at < self.size => {
                tracing::warn!(%error, "a download from S3 was interrupted, and continues");
                let object = &self.object;
                let at = self.at;
                let (piece, rest) = with_retries(Phase::Transfer, || object.read(at)).await?;
                self.pieces = rest;
                piece
            }
            piece => piece.transpose()?,
        };
        self.at += piece.as_ref().map_or(0, |piece| piece.len() as u64);
        Ok(piece)
    }
}

impl Object {
    /// Requests the content from byte `at` on. Returns its first piece and the others.
    async fn read(&self, at: u64) -> Result<(Option<Bytes>, Pieces), Error> {
        let options = GetOptions {
            range: Some(GetRange::Offset(at)),
            if_match: self.etag.clone(),
            ..GetOptions::default()
        };
        let mut pieces = self.store.get_opts(&self.path, options).await?.into_stream();
        Ok((pieces.next().await.transpose()?, pieces))
    }
}
