//! Roll calls, and the answers to them.

use std::sync::Arc;
use std::time::Duration;

use reqwest::Method;
use tokio::time::timeout;

use super::{Client, add_parameter, with_json};
use crate::{ClientError, Instance, InstanceState, RollCall, RollCallAnswer, RollCallRequest};

/// A node that lacks the roll call waits this long for it.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
const FAILED_START_TIMEOUT: Duration = Duration::from_secs(1);

impl Client {
    /// Asks the subscribers at, above and below a prefix whether they have accepted its present values. The result has no
    /// answers yet.
    pub async fn start_roll_call(
        &self,
        prefix: &str,
        request: &RollCallRequest,
    ) -> Result<RollCall, ClientError> {
        let url = self.below_url(prefix, "_roll-calls")?;
        self.call(with_json(self.request(Method::POST, url), request)?).await
    }

    /// Reads what a roll call has found so far. Repeat this until it is [complete](RollCall::complete), for up to eight seconds.
    pub async fn roll_call(&self, prefix: &str, id: &str) -> Result<RollCall, ClientError> {
        let mut url = self.below_url(prefix, "_roll-calls")?;
        add_parameter(&mut url, "id", Some(id));
        self.get_json(url).await
    }
}

#[doc(hidden)]
impl Client {
    /// Makes one attempt, so that no answer counts twice. Its failure is no error of the application.
    pub async fn answer_roll_call(&self, answer: &RollCallAnswer) {
        // Behind a load balancer, a node would otherwise wait for the writes of the session.
        let (sessions, last_response) = (Arc::default(), Arc::default());
        let node = Self { sessions, last_response, is_behind: None, ..self.current_node() };
        if let Ok(request) =
            with_json(node.request(Method::POST, node.route("api/instances")), answer)
        {
            drop(timeout(ANSWER_TIMEOUT, node.send(request)).await);
        }
    }

    pub async fn report_failed_start(&self, instance: Instance) {
        let instances =
            vec![Instance { state: InstanceState::Failed, uptime: 0, age: None, ..instance }];
        let answer = RollCallAnswer { call: None, instances };
        drop(timeout(FAILED_START_TIMEOUT, self.answer_roll_call(&answer)).await);
    }
}
