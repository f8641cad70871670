//! How roll calls cross from a hub to its edges.
//!
//! A whole answer to a request for changes can have [calls](crate::message::Changes::calls). After storing that answer, the
//! edge holds a roll call of its own, and answers like any instance. For some seconds, its requests
//! [repeat the calls](crate::message::Follow::calls), so that it gets each once.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    pub id: String,
    /// Requests omit them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub prefixes: Vec<String>,
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::message::{Changes, Response};

    #[test]
    fn calls_cross_in_an_answer_and_cost_an_idle_edge_nothing() {
        let answer = |calls| json!(Response::Changes(Changes { calls, ..Changes::default() }));
        let call = Call { id: "c-1".to_owned(), prefixes: vec!["shop".to_owned()] };
        let calls = json!([{ "id": "c-1", "prefixes": ["shop"] }]);
        assert_eq!(answer(vec![call]), json!({ "changes": { "cursor": "", "calls": calls } }));
        assert_eq!(answer(Vec::new()), json!({ "changes": { "cursor": "" } }));
    }
}
