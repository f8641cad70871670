//! An edge without a store, which sends the requests of a real one.
//!
//! It does not run [`kvs_edge::mirror::Mirror`], which would hash the whole catalog for each edge, on
//! the cores of the hub.

use std::{net::SocketAddr, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use hyper::Method;
use kvs_edge::{
    delivery::Confirmation,
    fleet::InvitedEdge,
    invitation::Grant,
    message::{Contact, Entry, Follow, Known, Profile, Range, Report, Request, Response},
};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tokio::time::sleep;

use super::{CATALOG, Values, catalog::Page, pushed_prefix};
use crate::{
    server::Server,
    target::{HttpConnection, KVS_SESSION, refused},
};

/// The backoff of a real edge while its hub is busy.
const FIRST_RETRY: Duration = Duration::from_secs(1);
const LONGEST_RETRY: Duration = Duration::from_secs(30);

/// The user of a simulated edge at its hub.
#[derive(Debug, Clone)]
pub struct Account {
    pub(super) number: u32,
    name: String,
    hub: SocketAddr,
    token: String,
}

pub(super) struct SimulatedEdge {
    name: String,
    connection: HttpConnection,
    cursor: Option<String>,
    /// That of its assignment.
    stamp: u32,
    contact: Option<Contact>,
    /// The stamp of the last announcement of deployments, and its confirmation until that is sent.
    told: Option<u32>,
    confirmation: Option<Confirmation>,
    rng: SmallRng,
    /// The values that the hub has sent.
    pub(super) received: Values,
}

impl Account {
    pub async fn invite_many(hub: &Server, count: u32) -> Result<Vec<Self>> {
        let (mut root, mut accounts) = (hub.connect_as_root().await?, Vec::new());
        for number in 0..count {
            let name = format!("simulated-{number}");
            let (pull, push) = (vec![CATALOG.to_owned()], vec![pushed_prefix(&name)]);
            let grant = serde_json::to_vec(&Grant { pull, push, shared: false })?.into();
            let answer = root.succeed(Method::PUT, &format!("/api/edges/{name}"), grant).await?;
            let InvitedEdge { token, .. } = serde_json::from_slice(&answer)?;
            accounts.push(Self { number, name, hub: hub.endpoint().address, token });
        }
        Ok(accounts)
    }
}

impl SimulatedEdge {
    /// Reports to the hub, and takes a cursor.
    pub(super) async fn connect(Account { number, name, hub, token }: Account) -> Result<Self> {
        let mut connection = HttpConnection::connect(hub).await?;
        connection.set_token(Some(&token));
        let rng = SmallRng::seed_from_u64(number.into());
        let mut edge = Self {
            name,
            connection,
            cursor: None,
            stamp: 0,
            contact: None,
            told: None,
            confirmation: None,
            rng,
            received: Values::new(),
        };
        edge.report().await?;
        edge.follow(false).await?;
        Ok(edge)
    }

    /// Compares both of its prefixes, and reads what differs.
    pub(super) async fn catch_up(&mut self, catalog: &[Page]) -> Result<()> {
        self.compare(&Page::new(Range::whole(&pushed_prefix(&self.name)), &[])).await?;
        for page in catalog {
            self.compare(page).await?;
            self.follow(false).await?;
        }
        self.report().await
    }

    pub(super) async fn report(&mut self) -> Result<()> {
        let (store, machine) = (self.name.clone(), self.name.clone());
        let (contact, known) = (self.contact, Some(Known(self.stamp, 0, 0)));
        let profile = contact.is_none().then(|| Profile { confirms: true, ..Profile::default() });
        let report = Report { store, machine, contact, known, profile, ..Report::default() };
        let Response::Report(welcome) = self.call(Request::Report(report.into())).await? else {
            bail!("no welcome")
        };
        self.contact = Some(welcome.contact);
        self.stamp = welcome.assignment.map_or(self.stamp, |assignment| assignment.stamp);
        Ok(())
    }

    pub(super) async fn follow(&mut self, wait: bool) -> Result<()> {
        let prefixes = vec![CATALOG.to_owned(), pushed_prefix(&self.name)];
        let request = Request::Changes(Follow {
            prefixes,
            after: self.cursor.take(),
            wait,
            stamp: Some(self.stamp),
            told: self.told,
            confirmation: self.confirmation.take(),
            ..Follow::default()
        });
        let Response::Changes(changes) = self.call(request).await? else { bail!("no changes") };
        ensure!(changes.refused.is_empty(), "the hub refuses {:?}", changes.refused);
        self.cursor = Some(changes.cursor);
        if let Some((announcement, contact)) = changes.announcement.zip(self.contact) {
            let (machine, deployments) = (self.name.clone(), announcement.deployments);
            self.told = announcement.stamp;
            self.confirmation = Some(Confirmation { machine, joined: contact.joined, deployments });
        }
        self.receive(changes.entries)
    }

    /// No key of the catalog is ever deleted, so the hub lists all that differ.
    async fn compare(&mut self, Page { range, own, digest }: &Page) -> Result<()> {
        let request = Request::Compare { range: range.clone(), digest: digest.clone() };
        let Response::Compare(hub) = self.call(request).await? else { bail!("no differences") };
        let listed = hub.found.hashes.into_iter();
        let differing = listed.filter(|(key, hash)| own.hashes.get(key) != Some(hash));
        let keys: Vec<String> = differing.map(|(key, _)| key).collect();
        if keys.is_empty() {
            return Ok(());
        }
        let Response::Read(read) = self.call(Request::Read(keys)).await? else {
            bail!("no values")
        };
        self.receive(read)
    }

    fn receive(&mut self, entries: Vec<Entry>) -> Result<()> {
        for Entry { key, content, .. } in entries {
            self.received.insert(key, content.context("the hub has sent a delete")?.data);
        }
        Ok(())
    }

    async fn call(&mut self, request: Request) -> Result<Response> {
        let (body, mut delay) = (Bytes::from(serde_json::to_vec(&request)?), FIRST_RETRY);
        loop {
            let response = self.connection.send(Method::POST, "/api/mirror", body.clone()).await?;
            if let Some(session) = response.headers().get(KVS_SESSION) {
                self.connection.set_session(session.clone());
            }
            if response.status().is_success() {
                return Ok(serde_json::from_slice(response.body())?);
            }
            let is_busy = String::from_utf8_lossy(response.body()).contains("hub-busy");
            ensure!(is_busy, refused(response.status(), response.body()));
            sleep(self.rng.random_range(delay / 2..=delay)).await;
            delay = LONGEST_RETRY.min(delay * 2);
        }
    }
}
