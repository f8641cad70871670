//! The metric `kvs_problems`. Metrics may be public, so it has neither causes nor names.

use std::fmt;

use kvs_runtime::node::problems::Problems;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;

use super::encoder::MetricsEncoder;

#[derive(Debug)]
pub(super) struct ProblemCounts(pub(super) Problems);

impl Collector for ProblemCounts {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let counts = self.0.counts().map(|(code, count)| {
            ([("code", code.name()), ("severity", code.severity().name())], count as u64)
        });
        let help = "Current problems of the node, by code; `kvs cluster status` has their causes";
        MetricsEncoder(&mut encoder).gauges("problems", help, None, counts)
    }
}
