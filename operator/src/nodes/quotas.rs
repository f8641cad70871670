//! Requests about quotas. The prefix of all keys is `/`.

use http::Method;
use kvs_client::{Quota, QuotaRequest};

use super::{ApiError, NodeApi, encoded};

impl NodeApi<'_> {
    pub async fn quotas(&self) -> Result<Vec<Quota>, ApiError> {
        let mut all: Vec<Quota> = self.list(&path("/")).await?;
        for root in all.iter_mut().filter(|quota| quota.prefix.is_empty()) {
            root.prefix.push('/');
        }
        Ok(all)
    }

    pub async fn set_quota(&self, prefix: &str, limits: QuotaRequest) -> Result<(), ApiError> {
        self.call(Method::PUT, &path(prefix), Some(serde_json::to_value(limits)?)).await.map(drop)
    }

    pub async fn delete_quota(&self, prefix: &str) -> Result<(), ApiError> {
        self.delete(&path(prefix)).await
    }
}

fn path(prefix: &str) -> String {
    let segments = prefix.split('/').filter(|segment| !segment.is_empty());
    segments.fold("/kv".to_owned(), |path, segment| format!("{path}/{}", encoded(segment)))
        + "/_quota"
}
