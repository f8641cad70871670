//! An S3 server for tests. Its bucket is as strict as one with Object Lock, and fails when a test wants it to. It also
//! issues credentials in the three ways of AWS.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::{Arc, Mutex};

use aws_lc_rs::digest::{SHA256, digest};
use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures_util::stream;
use http::request::Parts;
use http_body_util::BodyExt as _;
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

/// The token of the service account and of the pod.
pub(in super::super) const IDENTITY: &str = "identity-of-a-pod";
/// The credentials are expired when they are issued, so that each request needs new ones.
const EXPIRED: &str = "2020-01-01T00:00:00Z";

pub(in super::super) struct S3 {
    pub(in super::super) url: String,
    bucket: Arc<Mutex<Bucket>>,
    _end: DropGuard,
}

#[derive(Default)]
struct Bucket {
    objects: BTreeMap<String, Vec<u8>>,
    uploads: BTreeMap<String, BTreeMap<usize, Vec<u8>>>,
    requests: Vec<String>,
    failures: Vec<Failure>,
    /// Downloads to interrupt: after how many bytes.
    cuts: Vec<usize>,
    /// Number of issued credentials. Only the newest are valid.
    issued: usize,
}

/// An error for some requests.
struct Failure {
    /// A part of method, path and query.
    of: &'static str,
    times: usize,
    status: u16,
    code: &'static str,
}

impl S3 {
    pub(in super::super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (bucket, end) = (Arc::default(), CancellationToken::new());
        let router = Router::new().fallback(answer).with_state(Arc::clone(&bucket));
        let ended = end.clone().cancelled_owned();
        let serving = axum::serve(listener, router).with_graceful_shutdown(ended);
        TaskTracker::new().spawn(serving.into_future());
        Self { url, bucket, _end: end.drop_guard() }
    }

    /// Fails the next `times` requests that have `of` in their method, path or query.
    pub(in super::super) fn fail(
        &self,
        of: &'static str,
        times: usize,
        status: u16,
        code: &'static str,
    ) {
        self.bucket.lock().unwrap().failures.push(Failure { of, times, status, code });
    }

    /// Interrupts the next download after this many bytes.
    pub(in super::super) fn cut(&self, after: usize) {
        self.bucket.lock().unwrap().cuts.push(after);
    }

    pub(in super::super) fn requests(&self) -> Vec<String> {
        self.bucket.lock().unwrap().requests.clone()
    }

    pub(in super::super) fn objects(&self) -> Vec<String> {
        self.bucket.lock().unwrap().objects.keys().cloned().collect()
    }

    /// Uploads that were neither completed nor aborted.
    pub(in super::super) fn unfinished(&self) -> usize {
        self.bucket.lock().unwrap().uploads.len()
    }

    pub(in super::super) fn issued(&self) -> usize {
        self.bucket.lock().unwrap().issued
    }
}

async fn answer(State(bucket): State<Arc<Mutex<Bucket>>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let mut bucket = bucket.lock().unwrap();
    let line = format!("{} {}", parts.method, parts.uri);
    bucket.requests.push(line.clone());
    if let Some(failure) = bucket.failures.iter_mut().find(|f| f.times > 0 && line.contains(f.of)) {
        failure.times -= 1;
        return error(failure.status, failure.code, "as the test wants it");
    }
    bucket.credentials(&parts).unwrap_or_else(|| bucket.store(&parts, &body))
}

fn reply(status: u16, body: impl Into<Body>) -> Response {
    Response::builder().status(status).body(body.into()).unwrap()
}

fn error(status: u16, code: &str, message: &str) -> Response {
    reply(status, format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"))
}

fn header<'a>(parts: &'a Parts, name: &str) -> &'a str {
    parts.headers.get(name).map_or("", |value| value.to_str().unwrap())
}

impl Bucket {
    /// The response to a request for credentials. `None` for other requests.
    fn credentials(&mut self, parts: &Parts) -> Option<Response> {
        let query = parts.uri.query().unwrap_or_default();
        let (secret, token) = ("secret", format!("token-{}", self.issued + 1));
        let json = serde_json::json!({
            "AccessKeyId": "temporary", "SecretAccessKey": secret, "Token": token, "Expiration": EXPIRED,
        });
        let issued = match parts.uri.path() {
            "/" if query.contains("Action=AssumeRoleWithWebIdentity") => {
                assert!(query.contains(&format!("WebIdentityToken={IDENTITY}")), "{query}");
                format!(
                    "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
                     <SessionToken>{token}</SessionToken><SecretAccessKey>{secret}</SecretAccessKey>\
                     <AccessKeyId>temporary</AccessKeyId><Expiration>{EXPIRED}</Expiration></Credentials>\
                     </AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
                )
            }
            "/pod" if header(parts, "authorization") == IDENTITY => json.to_string(),
            "/latest/api/token" => return Some(reply(200, "session")),
            "/latest/meta-data/iam/security-credentials/" => return Some(reply(200, "role")),
            "/latest/meta-data/iam/security-credentials/role"
                if header(parts, "x-aws-ec2-metadata-token") == "session" =>
            {
                json.to_string()
            }
            _ => return None,
        };
        self.issued += 1;
        Some(reply(200, issued))
    }

    fn store(&mut self, parts: &Parts, body: &[u8]) -> Response {
        let token = header(parts, "x-amz-security-token");
        if self.issued > 0 && token != format!("token-{}", self.issued) {
            return error(400, "ExpiredToken", "The provided token has expired.");
        }
        let path = parts.uri.path().strip_prefix("/kvs-test").unwrap_or_default();
        let key = path.trim_start_matches('/').to_owned();
        let query: BTreeMap<&str, &str> = parts
            .uri
            .query()
            .unwrap_or_default()
            .split('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")))
            .collect();
        let upload = query.get("uploadId").copied();
        match (parts.method.as_str(), upload) {
            ("GET", _) if query.contains_key("list-type") => self.list(),
            ("GET" | "HEAD", _) => self.get(parts, &key),
            ("PUT", upload) => self.put(parts, body, key, upload.zip(query.get("partNumber"))),
            ("POST", None) if query.contains_key("uploads") => {
                if header(parts, "x-amz-checksum-algorithm") != "SHA256" {
                    return unchecked();
                }
                let id = format!("upload-{}", self.requests.len());
                self.uploads.insert(id.clone(), BTreeMap::new());
                let tag = "InitiateMultipartUploadResult";
                reply(200, format!("<{tag}><UploadId>{id}</UploadId></{tag}>"))
            }
            ("POST", Some(id)) => self.complete(body, key, id),
            ("DELETE", Some(id)) => {
                reply(if self.uploads.remove(id).is_some() { 204 } else { 404 }, "")
            }
            // Objects are only deleted by requests for several ones.
            ("POST", None) => reply(200, "<DeleteResult></DeleteResult>"),
            _ => reply(405, ""),
        }
    }

    fn put(
        &mut self,
        parts: &Parts,
        body: &[u8],
        key: String,
        part: Option<(&str, &&str)>,
    ) -> Response {
        let sum = BASE64.encode(digest(&SHA256, body));
        if header(parts, "x-amz-checksum-sha256") != sum {
            return unchecked();
        }
        if let Some((id, number)) = part {
            let Some(upload) = self.uploads.get_mut(id) else {
                return error(404, "NoSuchUpload", "");
            };
            upload.insert(number.parse().unwrap(), body.to_vec());
        } else {
            self.objects.insert(key, body.to_vec());
        }
        let reply =
            Response::builder().header("etag", "\"tag\"").header("x-amz-checksum-sha256", sum);
        reply.body(Body::empty()).unwrap()
    }

    fn complete(&mut self, body: &[u8], key: String, id: &str) -> Response {
        let Some(upload) = self.uploads.remove(id) else { return error(404, "NoSuchUpload", "") };
        let text = String::from_utf8_lossy(body);
        if text.matches("<ChecksumSHA256>").count() != upload.len() {
            return unchecked();
        }
        self.objects.insert(key, upload.into_values().flatten().collect());
        let tag = "CompleteMultipartUploadResult";
        reply(200, format!("<{tag}><ETag>\"tag\"</ETag></{tag}>"))
    }

    fn get(&mut self, parts: &Parts, key: &str) -> Response {
        let Some(object) = self.objects.get(key) else { return error(404, "NoSuchKey", "") };
        let range = header(parts, "range").strip_prefix("bytes=");
        let from: usize =
            range.map_or(0, |range| range.split('-').next().unwrap().parse().unwrap());
        let rest = object[from..].to_vec();
        let reply = Response::builder()
            .status(if range.is_some() { 206 } else { 200 })
            .header("etag", "\"tag\"")
            .header("last-modified", "Wed, 01 Jan 2020 00:00:00 GMT")
            .header("content-length", rest.len())
            .header("content-range", format!("bytes {from}-{}/{}", object.len() - 1, object.len()));
        let body = match self.cuts.pop() {
            Some(after) => {
                let broken = Err(std::io::Error::other("cut"));
                Body::from_stream(stream::iter([Ok(rest[..after].to_vec()), broken]))
            }
            None => rest.into(),
        };
        reply.body(body).unwrap()
    }

    fn list(&self) -> Response {
        let mut contents = String::new();
        for (key, object) in &self.objects {
            let size = object.len();
            write!(
                contents,
                "<Contents><Key>{key}</Key><LastModified>2020-01-01T00:00:00.000Z</LastModified>\
                 <ETag>\"tag\"</ETag><Size>{size}</Size></Contents>"
            )
            .unwrap();
        }
        let tag = "ListBucketResult";
        reply(200, format!("<{tag}><IsTruncated>false</IsTruncated>{contents}</{tag}>"))
    }
}

/// The error of a bucket with Object Lock.
fn unchecked() -> Response {
    let message = "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with \
         Object Lock parameters";
    error(400, "InvalidRequest", message)
}
