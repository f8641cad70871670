//! Backups to an S3 that is strict, slow, busy, or refuses.

mod server;

use std::io;
use std::path::Path;

use kvs_config::BackupS3;
use kvs_core::causes::with_causes;
use kvs_system::config::AwsVariables;
use tokio_util::sync::CancellationToken;

use self::server::{IDENTITY, S3};
use super::super::storage::Bucket;
use super::*;

/// More than two parts of an upload.
const LARGE: usize = (32 << 20) + 5;

fn key() -> AwsVariables {
    AwsVariables {
        access_key_id: Some("id".to_owned()),
        secret_access_key: Some("secret".to_owned()),
        ..AwsVariables::default()
    }
}

fn open(s3: &S3, variables: AwsVariables) -> Arc<Bucket> {
    let variables = AwsVariables { endpoint: Some(s3.url.clone()), ..variables };
    let bucket = Bucket::open("kvs-test", "x", &BackupS3::default(), &variables, Handle::current());
    Arc::new(bucket.unwrap())
}

/// Runs blocking code in a thread of its own.
async fn wait<T: Send + 'static>(run: impl FnOnce() -> T + Send + 'static) -> T {
    kvs_system::task::spawn_blocking(run).await.unwrap()
}

async fn write(bucket: &Arc<Bucket>, file: &'static str, size: usize) -> Result<(), String> {
    let bucket = bucket.clone();
    wait(move || {
        let bytes = vec![7; size];
        let written =
            bucket.write(file, &CancellationToken::new(), &mut |out| out.write_all(&bytes));
        written.map_err(|error| with_causes(&error))
    })
    .await
}

async fn read(bucket: &Arc<Bucket>, file: &'static str) -> io::Result<Vec<u8>> {
    let bucket = bucket.clone();
    wait(move || {
        let mut bytes = Vec::new();
        let mut file = bucket.open(file).map_err(io::Error::other)?;
        file.read_to_end(&mut bytes)?;
        Ok(bytes)
    })
    .await
}

#[tokio::test]
async fn every_upload_has_the_checksum_that_object_lock_needs() {
    let s3 = S3::start().await;
    let bucket = open(&s3, key());
    for (file, size) in [("small", 5), ("large", LARGE)] {
        write(&bucket, file, size).await.unwrap();
        assert!(read(&bucket, file).await.unwrap() == vec![7; size], "{file}");
    }
    let unchecked = open(&s3, AwsVariables { no_checksums: true, ..key() });
    for size in [5, LARGE] {
        let error = write(&unchecked, "unchecked", size).await.unwrap_err();
        assert!(error.contains("InvalidRequest: Content-MD5 OR x-amz-checksum-"), "{error}");
    }
}

#[tokio::test]
async fn an_upload_continues_after_s3_was_busy() {
    let s3 = S3::start().await;
    s3.fail("partNumber=2", 5, 503, "SlowDown");
    s3.fail("POST /kvs-test/x/large?uploadId", 1, 200, "InternalError");
    write(&open(&s3, key()), "large", LARGE).await.unwrap();
    assert_eq!((s3.objects(), s3.unfinished()), (vec!["x/large".to_owned()], 0));
}

#[tokio::test]
async fn a_refused_upload_returns_the_error_of_s3_and_leaves_no_parts() {
    for (of, status) in [("?uploadId", 403), ("?uploadId", 200), ("?uploads", 403), ("partN", 403)]
    {
        let s3 = S3::start().await;
        s3.fail(of, 1, status, "AccessDenied");
        let error = write(&open(&s3, key()), "large", LARGE).await.unwrap_err();
        assert!(error.contains("AccessDenied: as the test wants it"), "{of}: {error}");
        assert_eq!((s3.objects().len(), s3.unfinished()), (0, 0), "{of}");
    }
}

#[tokio::test]
async fn writes_after_a_failure_fail_too() {
    let s3 = S3::start().await;
    s3.fail("?uploads", 1, 403, "AccessDenied");
    let bucket = open(&s3, key());
    let error = wait(move || {
        bucket.write("large", &CancellationToken::new(), &mut |out| {
            let bytes = vec![7; LARGE];
            assert!(out.write_all(&bytes).is_err() && out.write_all(&bytes).is_err());
            // An encoder ignores errors when it is dropped.
            Ok(())
        })
    });
    let error = with_causes(&error.await.unwrap_err());
    assert!(error.contains("AccessDenied"), "{error}");
}

#[tokio::test]
async fn an_interrupted_download_continues() {
    let s3 = S3::start().await;
    let bucket = open(&s3, key());
    write(&bucket, "file", 1_000_000).await.unwrap();
    for after in [0, 1, 999_999] {
        s3.cut(after);
        assert!(read(&bucket, "file").await.unwrap() == vec![7; 1_000_000], "{after}");
    }
}

/// Variables for each source of temporary credentials.
fn sources(s3: &S3, dir: &Path) -> Vec<AwsVariables> {
    let token_file = dir.join("token");
    std::fs::write(&token_file, IDENTITY).unwrap();
    let token_file = Some(token_file.to_str().unwrap().to_owned());
    vec![
        AwsVariables {
            role_arn: Some("arn:aws:iam::1:role/kvs".to_owned()),
            web_identity_token_file: token_file.clone(),
            sts_endpoint: Some(s3.url.clone()),
            ..AwsVariables::default()
        },
        AwsVariables {
            container_url: Some(format!("{}/pod", s3.url)),
            container_token_file: token_file,
            ..AwsVariables::default()
        },
        AwsVariables { metadata_endpoint: Some(s3.url.clone()), ..AwsVariables::default() },
    ]
}

#[tokio::test]
async fn expired_credentials_are_renewed() {
    let dir = tempfile::tempdir().unwrap();
    for at in 0..3 {
        let s3 = S3::start().await;
        let bucket = open(&s3, sources(&s3, dir.path()).remove(at));
        assert_eq!(s3.issued(), 0, "credentials are not requested in advance");
        for file in ["one", "two"] {
            write(&bucket, file, 5).await.unwrap();
        }
        assert_eq!((s3.objects().len(), s3.issued()), (2, 2), "{:?}", s3.requests());
    }
}

#[tokio::test]
async fn without_credentials_no_request_is_sent() {
    let s3 = S3::start().await;
    let variables = AwsVariables { endpoint: Some(s3.url.clone()), ..AwsVariables::default() };
    let half = AwsVariables { container_url: Some(s3.url.clone()), ..variables.clone() };
    let no_region = AwsVariables {
        role_arn: Some("arn".to_owned()),
        web_identity_token_file: Some("/none".to_owned()),
        ..variables.clone()
    };
    let elsewhere = AwsVariables {
        metadata_endpoint: Some("http://192.0.2.1".to_owned()),
        ..variables.clone()
    };
    for (variables, wanted) in [
        (variables, "there is no key for s3://kvs-test"),
        (half, "set AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE, too"),
        (no_region, "set AWS_REGION, too"),
        (elsewhere, "AWS_EC2_METADATA_SERVICE_ENDPOINT: http://192.0.2.1 is not allowed"),
    ] {
        let settings = BackupS3::default();
        let opened = Bucket::open("kvs-test", "", &settings, &variables, Handle::current());
        let error = opened.unwrap_err().to_string();
        assert!(error.contains(wanted), "{error}");
    }
    assert_eq!(s3.requests(), Vec::<String>::new());
}

/// Starts a node with backups to this server.
fn node(home: &Home, s3: &S3) -> Running {
    std::fs::write(home.path("secret"), "secret").unwrap();
    home.start_with(|settings| {
        settings.backup_target = Some("s3://kvs-test/x".to_owned());
        settings.backup_s3.endpoint = Some(s3.url.clone());
        settings.backup_s3.access_key_id = Some("id".to_owned());
        settings.backup_s3.secret_access_key_file = Some(home.path("secret"));
    })
}

#[tokio::test]
async fn a_node_reports_why_s3_refused_its_backup() {
    let (home, s3) = (Home::new(), S3::start().await);
    let running = node(&home, &s3);
    let check = || s3.requests().into_iter().find(|line| line.ends_with("-check"));
    eventually("the node has checked its target", check).await;
    s3.fail("PUT", 1, 403, "AccessDenied");
    running.node.begin_backup().unwrap();
    let failure = idle(&running.node).await.last_failure.unwrap();
    assert!(failure.reason.contains("AccessDenied: as the test wants it"), "{}", failure.reason);
    let made = back_up(&running.node).await;
    assert!(s3.objects().contains(&format!("x/{}.manifest.json", made.name)));
    running.stop().await.unwrap();
}
