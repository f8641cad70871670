//! Values and metadata of single keys, and batches.

use bytes::Bytes;
use reqwest::{
    Body, Method, RequestBuilder, StatusCode,
    header::{
        CONTENT_TYPE, ETAG, HeaderMap, HeaderName, HeaderValue, IF_NONE_MATCH, LAST_MODIFIED,
    },
};
use serde::Serialize;
use uuid::Uuid;

use super::{
    Client, add_parameter, content_type, decode, failure, is_absence, is_page, read_body,
    with_json, with_json_as,
};
use crate::{
    BatchItem, BatchRequest, BatchResponse, BatchResult, ClientError, JSON_CONTENT_TYPE, Metadata,
    MetadataPatch, RestoreRequest, Stored, TransferRequest, Transferred, Value, Written,
};

/// The content type of RFC 7396.
const MERGE_PATCH: &str = "application/merge-patch+json";

/// A condition for a write, which the receiving node checks atomically with the write.
///
/// This is no lock: another node may accept a write of the same key at the same time. Send all conditional writes of a key to
/// one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Condition {
    /// No condition.
    #[default]
    Always,
    /// This must be the current version.
    Matches(Uuid),
    /// The key must have a value.
    Exists,
    /// The key must not have a value.
    Absent,
}

impl Condition {
    fn apply(self, request: RequestBuilder) -> RequestBuilder {
        match self {
            Self::Always => request,
            Self::Matches(uuid) => request.header("if-match", etag(uuid)),
            Self::Exists => request.header("if-match", "*"),
            Self::Absent => request.header("if-none-match", "*"),
        }
    }
}

fn etag(uuid: Uuid) -> String {
    format!("\"{uuid}\"")
}

/// Options of a write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutOptions {
    /// The time to live, such as `1h`. Default: that of the key or the node.
    pub ttl: Option<String>,
    /// The condition for the write.
    pub condition: Condition,
}

/// The headers of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// The current version, from `ETag`.
    pub uuid: Option<Uuid>,
    /// `Last-Modified`: the time of the write, rounded up to a second, as an HTTP date. Missing until then.
    pub last_modified: Option<String>,
}

/// A value without a JSON envelope.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Raw {
    /// The other headers.
    pub head: Head,
    /// The content type of the value.
    pub content_type: String,
    /// The value.
    pub data: Bytes,
}

impl Client {
    /// Reads a key.
    ///
    /// # Errors
    /// [`ClientError::Problem`] with an absence if the key has no value.
    pub async fn get(&self, key: &str) -> Result<Stored, ClientError> {
        self.get_json(self.key_url(key)?).await
    }

    /// Reads a key, unless its current version is `known`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn get_if_changed(
        &self,
        key: &str,
        known: Uuid,
    ) -> Result<Option<Stored>, ClientError> {
        let request = self.request(Method::GET, self.key_url(key)?);
        let response = self.send_any(request.header(IF_NONE_MATCH, etag(known))).await?;
        match response.status() {
            StatusCode::NOT_MODIFIED => Ok(None),
            status if status.is_success() => decode(response).await.map(Some),
            _ => Err(failure(response).await),
        }
    }

    /// Reads an older version of a key, from [`Client::history`].
    pub async fn get_revision(&self, key: &str, uuid: Uuid) -> Result<Stored, ClientError> {
        let mut url = self.key_url(key)?;
        add_parameter(&mut url, "revision", Some(uuid));
        self.get_json(url).await
    }

    /// Reads the value of a key without a JSON envelope.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn get_raw(&self, key: &str) -> Result<Raw, ClientError> {
        let mut url = self.key_url(key)?;
        url.set_query(Some("raw"));
        let response = self.send(self.request(Method::GET, url)).await?;
        if is_page(&response) {
            return Err(failure(response).await);
        }
        let head = head(response.headers());
        let content_type = content_type(&response).unwrap_or(JSON_CONTENT_TYPE).to_owned();
        Ok(Raw { head, content_type, data: read_body(response).await? })
    }

    /// Reads the current version of a key without its value. `None` if there is no value that the caller can read.
    ///
    /// # Errors
    /// [`ClientError::UnexpectedAnswer`] instead of a problem, since responses to HEAD have no body.
    pub async fn head(&self, key: &str) -> Result<Option<Head>, ClientError> {
        let response = self.send_any(self.request(Method::HEAD, self.key_url(key)?)).await?;
        match response.status() {
            _ if is_absence(&response) => Ok(None),
            status if status.is_success() && !is_page(&response) => {
                Ok(Some(head(response.headers())))
            }
            _ => Err(failure(response).await),
        }
    }

    /// Writes a key.
    pub async fn put(&self, key: &str, value: Value) -> Result<Written, ClientError> {
        self.put_with(key, value, &PutOptions::default()).await
    }

    /// Writes a key with a time to live or a condition.
    ///
    /// # Errors
    /// [`ClientError::Problem`] with status 412 if the condition is not met.
    pub async fn put_with(
        &self,
        key: &str,
        value: Value,
        options: &PutOptions,
    ) -> Result<Written, ClientError> {
        self.put_with_flags(key, value, options, 0).await
    }

    /// As [`Client::put_with`], with the flags that clients of Consul read beside the value. They are 0 after any other write.
    ///
    /// # Errors
    /// As [`Client::put_with`].
    pub async fn put_with_flags(
        &self,
        key: &str,
        value: Value,
        options: &PutOptions,
        flags: u64,
    ) -> Result<Written, ClientError> {
        let mut url = self.key_url(key)?;
        add_parameter(&mut url, "ttl", options.ttl.as_ref());
        add_parameter(&mut url, "flags", (flags != 0).then_some(flags));
        let request = options.condition.apply(self.request(Method::PUT, url));
        self.call(with_value(request, value)?).await
    }

    /// Changes members of a JSON value with a merge patch (RFC 7396), in which `null` removes a member.
    pub async fn patch<T: Serialize + ?Sized>(
        &self,
        key: &str,
        patch: &T,
    ) -> Result<Written, ClientError> {
        self.patch_with(key, patch, Condition::Always).await
    }

    /// As [`Client::patch`], under a condition.
    pub async fn patch_with<T: Serialize + ?Sized>(
        &self,
        key: &str,
        patch: &T,
        condition: Condition,
    ) -> Result<Written, ClientError> {
        let request = condition.apply(self.request(Method::PATCH, self.key_url(key)?));
        self.call(with_json_as(request, MERGE_PATCH, patch)?).await
    }

    /// Deletes a key.
    ///
    /// # Errors
    /// [`ClientError::Problem`] with an absence if the key has no value.
    pub async fn delete(&self, key: &str) -> Result<(), ClientError> {
        self.delete_with(key, Condition::Always).await
    }

    /// Deletes a key under a condition.
    ///
    /// # Errors
    /// As [`Client::delete`], and with status 412 if the condition is not met.
    pub async fn delete_with(&self, key: &str, condition: Condition) -> Result<(), ClientError> {
        let request = self.request(Method::DELETE, self.key_url(key)?);
        let response = self.send(condition.apply(request)).await?;
        let is_empty =
            response.status() == StatusCode::NO_CONTENT || response.content_length() == Some(0);
        if is_empty && !is_page(&response) {
            return Ok(());
        }
        // Another server may have responded in place of the node.
        decode::<serde::de::IgnoredAny>(response).await.map(drop)
    }

    /// Writes an older version of a key again, as a new version.
    pub async fn restore(&self, key: &str, uuid: Uuid) -> Result<Written, ClientError> {
        self.restore_with(key, uuid, Condition::Always).await
    }

    /// As [`Client::restore`], under a condition.
    ///
    /// # Errors
    /// [`ClientError::Problem`] with status 412 if the condition is not met.
    pub async fn restore_with(
        &self,
        key: &str,
        uuid: Uuid,
        condition: Condition,
    ) -> Result<Written, ClientError> {
        let request = condition.apply(self.request(Method::POST, self.sub_url(key, "_restore")?));
        self.call(with_json(request, &RestoreRequest { uuid })?).await
    }

    /// Copies keys with their expiries, flags and metadata. Call it again with `next` of the result as `after`, until there is
    /// none.
    ///
    /// # Errors
    /// [`ClientError::Problem`] with status 412 if a new key has another value that is not to be replaced.
    pub async fn copy_keys(
        &self,
        request: &TransferRequest,
        after: Option<&str>,
    ) -> Result<Transferred, ClientError> {
        self.transfer("kv/_copy", request, after).await
    }

    /// As [`Client::copy_keys`], and deletes each old key once its copy is written.
    ///
    /// # Errors
    /// As [`Client::copy_keys`], and with status 409 if old keys remain.
    pub async fn move_keys(
        &self,
        request: &TransferRequest,
        after: Option<&str>,
    ) -> Result<Transferred, ClientError> {
        self.transfer("kv/_move", request, after).await
    }

    async fn transfer(
        &self,
        route: &str,
        request: &TransferRequest,
        after: Option<&str>,
    ) -> Result<Transferred, ClientError> {
        let mut url = self.route(route);
        add_parameter(&mut url, "after", after);
        self.call(with_json(self.request(Method::POST, url), request)?).await
    }

    /// Reads the metadata that applies to a key or prefix.
    pub async fn metadata(&self, key: &str) -> Result<Metadata, ClientError> {
        self.get_json(self.below_url(key, "_metadata")?).await
    }

    /// Changes fields of the metadata of a key or prefix, and returns all of them.
    pub async fn patch_metadata(
        &self,
        key: &str,
        patch: &MetadataPatch,
    ) -> Result<Metadata, ClientError> {
        let request = self.request(Method::PATCH, self.below_url(key, "_metadata")?);
        self.call(with_json(request, patch)?).await
    }

    /// Executes up to 1,000 operations, each atomic on its own. Returns their results in the same order.
    ///
    /// # Errors
    /// Only if the whole batch fails. A failed operation has an error in its result.
    pub async fn batch(&self, items: Vec<BatchItem>) -> Result<Vec<BatchResult>, ClientError> {
        self.send_batch(items, false).await
    }

    /// Like [`Self::batch`], but writes nothing. A put or delete has the status 204 if permissions, limits and schemas
    /// allow it. Its condition is not checked.
    ///
    /// # Errors
    /// Also if the caller may write no key at all.
    pub async fn check_batch(
        &self,
        items: Vec<BatchItem>,
    ) -> Result<Vec<BatchResult>, ClientError> {
        self.send_batch(items, true).await
    }

    /// Executes all of these puts and deletes, or none. Returns their results in the same order.
    ///
    /// # Errors
    /// The error of the first operation that is refused, whose key it names. With any problem that has a status from 400 to
    /// 499, nothing was written.
    pub async fn atomic_batch(
        &self,
        items: Vec<BatchItem>,
    ) -> Result<Vec<BatchResult>, ClientError> {
        let request = self.request(Method::POST, self.route("kv/_batch"));
        let body = BatchRequest { items, atomic: true };
        let response = self.call::<BatchResponse>(with_json(request, &body)?).await?;
        Ok(response.items)
    }

    async fn send_batch(
        &self,
        items: Vec<BatchItem>,
        dry_run: bool,
    ) -> Result<Vec<BatchResult>, ClientError> {
        let mut url = self.route("kv/_batch");
        add_parameter(&mut url, "dry_run", dry_run.then_some(true));
        let request = self.request(Method::POST, url);
        let response: BatchResponse =
            self.call(with_json(request, &BatchRequest { items, atomic: false })?).await?;
        Ok(response.items)
    }
}

/// A proxy that compresses a response makes its `ETag` weak.
pub(super) fn head(headers: &HeaderMap) -> Head {
    let text = |name: HeaderName| headers.get(name).and_then(|value| value.to_str().ok());
    Head {
        uuid: text(ETAG)
            .and_then(|tag| tag.trim_start_matches("W/").trim_matches('"').parse().ok()),
        last_modified: text(LAST_MODIFIED).map(str::to_owned),
    }
}

fn with_value(request: RequestBuilder, value: Value) -> Result<RequestBuilder, ClientError> {
    let (content_type, body) = match value {
        Value::Json(json) => {
            let text = String::from(Box::<str>::from(json));
            (HeaderValue::from_static(JSON_CONTENT_TYPE), Body::from(text))
        }
        Value::Bytes { content_type, data } => {
            let header = HeaderValue::try_from(&content_type).map_err(|_invalid| {
                ClientError::Header { name: "content-type", value: content_type }
            })?;
            (header, Body::from(data))
        }
    };
    Ok(request.header(CONTENT_TYPE, content_type).body(body))
}
