//! The space that prefixes take, and their quotas.

use reqwest::Method;

use super::{Client, with_json};
use crate::{ClientError, Page, Quota, QuotaRequest, UsageReport};

impl Client {
    /// What a prefix and its `limit` largest children take. The node reads the whole prefix for that.
    pub async fn usage(&self, prefix: &str, limit: u32) -> Result<UsageReport, ClientError> {
        let mut url = self.below_url(prefix, "_usage")?;
        url.query_pairs_mut().append_pair("limit", &limit.to_string());
        self.get_json(url).await
    }

    /// The quotas above, at and below a prefix.
    pub async fn quotas(&self, prefix: &str) -> Result<Vec<Quota>, ClientError> {
        Ok(self.get_json::<Page<_>>(self.below_url(prefix, "_quota")?).await?.items)
    }

    /// Sets or replaces the quota of a prefix.
    pub async fn set_quota(&self, prefix: &str, limits: QuotaRequest) -> Result<(), ClientError> {
        let request = self.request(Method::PUT, self.below_url(prefix, "_quota")?);
        self.send(with_json(request, &limits)?).await.map(drop)
    }

    /// Removes the quota of a prefix.
    pub async fn delete_quota(&self, prefix: &str) -> Result<(), ClientError> {
        self.send(self.request(Method::DELETE, self.below_url(prefix, "_quota")?)).await.map(drop)
    }
}
