//! Which machine the problems of the nodes name.

use serde_json::Value;

use super::trial::{Law, Trial};
use crate::support::deployment::{Node, eventually, items};

/// How the codes begin by which a node blames its own machine.
const OWN_FAULTS: [&str; 3] = ["clock-wrong", "disk-", "store-"];

impl Trial {
    /// Waits for a problem with one of these words that the victim has, or that another node sees there. Each node of
    /// another site must see it.
    pub(super) async fn status_names(&mut self, words: &[&str]) {
        self.check(Law::StatusNames, async |trial| {
            eventually(async || trial.is_named(words).await).await
        })
        .await;
    }

    pub(super) async fn is_named(&self, words: &[&str]) -> Result<(), String> {
        let mentions = |problem: &Value| words.iter().any(|word| describe(problem).contains(word));
        let mut is_named = false;
        // Of a victim that not even its own site reaches, others can only know that.
        let mut is_silent = false;
        for at in self.healthy() {
            let node = &self.deployment.nodes[at];
            let (mut names_it, mut misses_it) = (false, false);
            for problem in problems(node).await? {
                let is_about_victim = problem["node"] == self.ids[self.victim];
                let is_own_fault =
                    OWN_FAULTS.iter().any(|code| describe(&problem).starts_with(code));
                if !is_about_victim && (is_own_fault || !problem["node"].is_null()) {
                    return Err(format!(
                        "{} blames a healthy node: {}",
                        node.name,
                        describe(&problem)
                    ));
                }
                misses_it |= is_about_victim && problem["code"] == "peer-unreachable";
                names_it |= is_about_victim && mentions(&problem);
            }
            let is_remote = self.is_at_other_site(node).await?;
            is_silent |= misses_it && !is_remote;
            if is_remote && !(names_it || is_silent && misses_it) {
                return Err(format!("{} at another site does not mention {words:?}", node.name));
            }
            is_named |= names_it;
        }
        if is_named {
            return Ok(());
        }
        let own = problems(&self.deployment.nodes[self.victim]).await?;
        let listed: Vec<_> = own.iter().map(describe).collect();
        own.iter()
            .any(mentions)
            .then_some(())
            .ok_or_else(|| format!("no problem mentions {words:?}; it has {listed:?}"))
    }

    async fn is_at_other_site(&self, node: &Node) -> Result<bool, String> {
        let status = node.get("cluster").await?;
        let mut peers = items(&status["peers"]).iter();
        Ok(peers.any(|peer| peer["id"] == self.ids[self.victim] && peer["remote"] == true))
    }

    /// Timestamps lead for hours after a clock was corrected, which stops nothing.
    pub(super) async fn has_no_problems(&self) -> Result<(), String> {
        for node in &self.deployment.nodes {
            let problems = problems(node).await?;
            if let Some(left) =
                problems.iter().find(|problem| problem["code"] != "timestamps-ahead")
            {
                return Err(format!("{} still reports {}", node.name, describe(left)));
            }
        }
        Ok(())
    }
}

/// The problems of a node, without notes.
async fn problems(node: &Node) -> Result<Vec<Value>, String> {
    let health = node.get("health").await?;
    let listed = items(&health["problems"]).iter();
    Ok(listed.filter(|problem| problem["severity"] != "note").cloned().collect())
}

fn describe(problem: &Value) -> String {
    ["code", "cause"].map(|field| problem[field].as_str().unwrap_or_default()).join(": ")
}
