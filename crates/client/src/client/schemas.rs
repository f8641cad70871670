//! JSON Schemas for values.

use reqwest::Method;
use serde_json::value::RawValue;

use super::{Client, add_parameter, with_json};
use crate::{ClientError, Page, SchemaItem, Violation};

impl Client {
    /// Lists the schemas that can apply at and below a prefix.
    pub async fn schemas(&self, prefix: &str) -> Result<Vec<SchemaItem>, ClientError> {
        Ok(self.get_json::<Page<_>>(self.below_url(prefix, "_schemas")?).await?.items)
    }

    /// Reads the schema of a prefix or pattern.
    pub async fn schema(&self, pattern: &str) -> Result<Box<RawValue>, ClientError> {
        self.get_json(self.sub_url(pattern, "_schema")?).await
    }

    /// Sets the schema of a prefix or pattern. Returns the first page of [`Client::try_schema`].
    pub async fn set_schema(
        &self,
        pattern: &str,
        schema: &RawValue,
    ) -> Result<Page<Violation>, ClientError> {
        self.call(with_json(self.request(Method::PUT, self.sub_url(pattern, "_schema")?), &schema)?)
            .await
    }

    /// Reads a page of the keys that violate a schema, without setting it.
    pub async fn try_schema(
        &self,
        pattern: &str,
        schema: &RawValue,
        after: Option<&str>,
    ) -> Result<Page<Violation>, ClientError> {
        let mut url = self.sub_url(pattern, "_schema")?;
        add_parameter(&mut url, "dry_run", Some(true));
        add_parameter(&mut url, "after", after);
        self.call(with_json(self.request(Method::PUT, url), &schema)?).await
    }

    /// Deletes the schema of a prefix or pattern.
    pub async fn delete_schema(&self, pattern: &str) -> Result<(), ClientError> {
        self.send(self.request(Method::DELETE, self.sub_url(pattern, "_schema")?)).await.map(drop)
    }

    /// Reads a page of the keys at and below a prefix that violate their schemas.
    pub async fn violations(
        &self,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Page<Violation>, ClientError> {
        let mut url = self.below_url(prefix, "_violations")?;
        add_parameter(&mut url, "after", after);
        self.get_json(url).await
    }
}
