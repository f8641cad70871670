//! Which of several nodes a command uses.

use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt as _};
use kvs_client::{Client, Endpoint, Readiness};
use kvs_system::config::Environment;
use tokio::time::timeout;

use super::{Address, READ_TIMEOUT, Remote};
use crate::failure::Failure;
use crate::release;

/// How long to wait for the response of a node before the next one is tried.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

impl Remote {
    /// A client for data, of which every node has a copy. Of several nodes, it begins with the fittest, and repeats requests about
    /// keys at the others where that is safe.
    pub async fn client(&self, environment: &Environment) -> Result<Client, Failure> {
        let mut nodes = self.endpoints(environment)?;
        let fittest = self.fittest(&nodes, environment).await;
        let mut client = nodes.remove(fittest.map_or(0, |(_, index)| index)).client;
        // If no node serves, the command reports the reason at once.
        if matches!(fittest, Some((Readiness::Ready | Readiness::CutOff, _))) {
            client = client.with_failover(nodes, READ_TIMEOUT);
        }
        self.saved_session(environment).resume(&client);
        Ok(client)
    }

    /// As [`Self::client`], for commands whose requests belong together and depend on one node, such as on its backups or on
    /// what it knows of the past. It fails for a node that is too old. Other commands are not worth that round trip, since such
    /// a node refuses those that it does not know.
    pub(crate) async fn fixed_client(&self, environment: &Environment) -> Result<Client, Failure> {
        let client = self.connect(&self.address(environment).await?, environment)?;
        release::check(&client).await?;
        self.saved_session(environment).resume(&client);
        Ok(client)
    }

    /// A client for commands about the members, which people need most while a node is frozen. Of several nodes, it uses the
    /// first that answers, whatever its state.
    pub(crate) async fn member_client(&self, environment: &Environment) -> Result<Client, Failure> {
        let addresses = self.addresses(environment)?;
        for address in addresses.iter().filter(|_| addresses.len() > 1) {
            let client = self.client_in_session(address, environment)?;
            let answer = timeout(RESPONSE_TIMEOUT, client.livez()).await;
            if answer.is_ok_and(|answer| answer.err().is_none_or(|error| error.status().is_some()))
            {
                return Ok(client);
            }
        }
        self.node_client(environment)
    }

    /// The only address, or the fittest one for the saved session.
    pub(crate) async fn address(&self, environment: &Environment) -> Result<Address, Failure> {
        let mut addresses = self.addresses(environment)?;
        if addresses.len() > 1 {
            let nodes = self.endpoints(environment)?;
            let index = self.fittest(&nodes, environment).await.map_or(0, |(_, index)| index);
            addresses.sort_by_key(|address| address.name() != nodes[index].name);
        }
        Ok(addresses.swap_remove(0))
    }

    /// The nodes whose addresses can be used now, with the present token. Fails if there is none.
    pub(crate) fn endpoints(&self, environment: &Environment) -> Result<Vec<Endpoint>, Failure> {
        let (mut nodes, mut first_failure) = (Vec::new(), None);
        for address in self.addresses(environment)? {
            match self.connect(&address, environment) {
                Ok(client) => nodes.push(Endpoint::new(address.name(), client)),
                Err(failure) => first_failure = first_failure.or(Some(failure)),
            }
        }
        first_failure.filter(|_| nodes.is_empty()).map_or(Ok(nodes), Err)
    }

    /// `None` if there is no choice.
    async fn fittest(
        &self,
        nodes: &[Endpoint],
        environment: &Environment,
    ) -> Option<(Readiness, usize)> {
        if nodes.len() == 1 {
            return None;
        }
        let session = self.saved_session(environment).text();
        let mut fittest = Endpoint::fittest(nodes, &session).await;
        // The name server may be slow, rather than the nodes.
        let mut lookups: FuturesUnordered<_> = nodes.iter().map(Endpoint::finish_lookup).collect();
        while fittest.is_some_and(|(readiness, _)| readiness >= Readiness::Silent)
            && let Some(has_waited) = lookups.next().await
        {
            if has_waited {
                fittest = Endpoint::fittest(nodes, &session).await;
            }
        }
        fittest
    }
}
