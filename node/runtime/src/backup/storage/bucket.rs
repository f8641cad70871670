//! Stores backups in a bucket of S3.

mod credentials;
mod retry;
mod s3_error;
mod transfer;
mod transport;

use std::fmt;
use std::io::{self, Read, Write};
use std::sync::Arc;

use kvs_config::{BackupS3, check_endpoint};
use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::path::Path;
use object_store::{Error, ObjectStore as _, ObjectStoreExt as _};
use thiserror::Error;
use tokio::runtime::Handle;
use tokio_util::io::{StreamReader, SyncIoBridge};
use tokio_util::sync::CancellationToken;

pub use self::credentials::CredentialsError;
use kvs_system::config::AwsVariables;

use self::credentials::Source;
use self::transfer::{Upload, download};
use self::transport::{AllowedOrigins, Connector};
use super::{BackupSource, BackupStorage, BackupStorageError, Stored, is_name};

/// The default region.
const REGION: &str = "us-east-1";

/// Why it is unknown how to reach a bucket.
#[derive(Debug, Error)]
pub enum S3Error {
    #[error(transparent)]
    Credentials(#[from] CredentialsError),
    #[error("AWS_ENDPOINT_URL: {endpoint} is not allowed: {source}")]
    Endpoint { endpoint: String, source: kvs_config::TargetError },
    #[error("cannot prepare requests to {place}")]
    Client { place: String, source: object_store::Error },
}

/// The objects below a prefix of a bucket.
#[derive(Debug)]
pub struct Bucket {
    store: Arc<AmazonS3>,
    prefix: Path,
    /// For messages.
    url: String,
    runtime: Handle,
}

impl Bucket {
    /// Configures access to a bucket. Settings take precedence over environment variables. No request is sent yet.
    pub fn open(
        bucket: &str,
        prefix: &str,
        settings: &BackupS3,
        variables: &AwsVariables,
        runtime: Handle,
    ) -> Result<Self, S3Error> {
        let url = if prefix.is_empty() {
            format!("s3://{bucket}")
        } else {
            format!("s3://{bucket}/{prefix}")
        };
        let region = settings.region.as_ref().or(variables.region.as_ref());
        let region = region.map_or(REGION, String::as_str);
        let endpoint = endpoint(settings, variables, region)?;
        let source = Source::find(settings, variables, &url)?;
        let origins = AllowedOrigins::of([&*endpoint].into_iter().chain(source.address()));
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(bucket)
            .with_region(region)
            .with_endpoint(endpoint)
            // Both addresses were checked: plain HTTP is only allowed within this machine.
            .with_allow_http(true)
            .with_http_connector(Connector::new(origins, variables.ca_bundle.as_deref()))
            .with_retry(retry::of_request());
        if !variables.no_checksums {
            // Buckets with Object Lock refuse uploads without a checksum. Requests are signed with the same hash.
            builder = builder.with_checksum_algorithm(Checksum::SHA256);
        }
        let failed = |source| S3Error::Client { place: url.clone(), source };
        let store = Arc::new(source.apply(builder).build().map_err(failed)?);
        Ok(Self { store, prefix: Path::from(prefix), url, runtime })
    }

    fn path(&self, file: &str) -> Path {
        self.prefix.clone().join(file)
    }

    fn failed(&self, what: &str, file: &str, error: Error) -> BackupStorageError {
        match error {
            Error::NotFound { .. } => {
                BackupStorageError::Absent { place: self.url.clone(), file: file.to_owned() }
            }
            error => BackupStorageError::failed(&self.url, format!("{what} {file} in"), error),
        }
    }
}

fn endpoint(
    settings: &BackupS3,
    variables: &AwsVariables,
    region: &str,
) -> Result<String, S3Error> {
    if let Some(endpoint) = &settings.endpoint {
        return Ok(endpoint.trim_end_matches('/').to_owned());
    }
    let Some(endpoint) = &variables.endpoint else {
        return Ok(format!("https://s3.{region}.amazonaws.com"));
    };
    check_endpoint(endpoint)
        .map_err(|source| S3Error::Endpoint { endpoint: endpoint.clone(), source })?;
    Ok(endpoint.trim_end_matches('/').to_owned())
}

/// Uploads what is written. Blocks while too many parts are being sent.
struct UploadWriter<'a> {
    upload: Upload,
    runtime: &'a Handle,
    stop: &'a CancellationToken,
    /// The first error. Callers may hide it behind errors of their own.
    failure: Option<io::Error>,
}

impl UploadWriter<'_> {
    /// Runs a step of the upload, unless an earlier one failed or the node stops.
    fn run<T>(&mut self, step: impl AsyncFnOnce(&mut Upload) -> Result<T, Error>) -> io::Result<T> {
        let failed = || io::Error::other("the upload has failed");
        if self.failure.is_some() {
            return Err(failed());
        }
        let done = self.stop.run_until_cancelled(step(&mut self.upload));
        let error = match self.runtime.block_on(done) {
            Some(Ok(done)) => return Ok(done),
            Some(Err(error)) => io::Error::other(error),
            None => io::Error::other("the node is stopping"),
        };
        self.failure = Some(error);
        Err(failed())
    }
}

impl Write for UploadWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.run(async |upload| upload.write(bytes).await)
    }

    fn flush(&mut self) -> io::Result<()> {
        // An incomplete part is only sent at the end.
        Ok(())
    }
}

impl BackupSource for Bucket {
    fn open(&self, file: &str) -> Result<Box<dyn Read + Send>, BackupStorageError> {
        if !is_name(file) {
            return Err(BackupStorageError::Absent {
                place: self.url.clone(),
                file: file.to_owned(),
            });
        }
        let opened = self.runtime.block_on(download(self.store.clone(), self.path(file)));
        let stream = opened.map_err(|error| self.failed("read", file, error))?;
        let reader = StreamReader::new(stream);
        Ok(Box::new(SyncIoBridge::new_with_handle(reader, self.runtime.clone())))
    }

    fn place(&self) -> &dyn BackupStorage {
        self
    }
}

impl BackupStorage for Bucket {
    fn list(&self) -> Result<Vec<Stored>, BackupStorageError> {
        let prefix = Some(&self.prefix).filter(|prefix| prefix.parts().count() > 0);
        let listed = self.runtime.block_on(self.store.list_with_delimiter(prefix));
        let listed = listed.map_err(|error| self.failed("list", "what is", error))?;
        let stored = |object: object_store::ObjectMeta| {
            let file = object.location.filename()?.to_owned();
            Some(Stored { file, size: object.size })
        };
        Ok(listed.objects.into_iter().filter_map(stored).collect())
    }

    fn write(
        &self,
        file: &str,
        stop: &CancellationToken,
        fill: &mut dyn FnMut(&mut dyn Write) -> io::Result<()>,
    ) -> Result<(), BackupStorageError> {
        let upload = Upload::new(self.store.clone(), self.path(file));
        let mut writer = UploadWriter { upload, runtime: &self.runtime, stop, failure: None };
        let filled =
            fill(&mut writer).and_then(|()| writer.run(async |upload| upload.finish().await));
        filled.map_err(|error| {
            self.runtime.block_on(writer.upload.abort());
            let error = writer.failure.unwrap_or(error);
            BackupStorageError::failed(&self.url, format!("write {file} in"), error)
        })
    }

    fn delete(&self, file: &str) -> Result<(), BackupStorageError> {
        match self.runtime.block_on(self.store.delete(&self.path(file))) {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed("delete", file, error)),
        }
    }

    fn remove_unfinished(&self, _prefix: &str) -> Result<(), BackupStorageError> {
        // Unfinished uploads are not listed as objects.
        Ok(())
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.url)
    }
}
