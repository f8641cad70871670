//! Moves an edge to the addresses and authorities that its hub assigns.
//!
//! The edge keeps its route until a request on the new one has succeeded, so no mistake at the hub cuts it off. It also keeps
//! the new one while that fails: the hub may switch later, and then cannot be asked any more.

use std::time::Duration;

use kvs_edge::fleet::Route;
use kvs_edge::invitation::{Invitation, MAX_BYTES};
use kvs_edge::mirror::{Fault, LONGEST_RETRY};
use kvs_edge::status::REPORT_INTERVAL;
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::time::sleep;

use super::HubConnection;
use super::invitation::is_address;
use crate::database::edges::{EdgeRecord, Routes};
use crate::node::Node;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const MAX_ADDRESSES: usize = 100;

/// Checks at the hub that an edge can use all parts of a route.
pub fn check_route(route: &Route) -> Result<(), String> {
    if route.hub.len() > MAX_ADDRESSES || !route.hub.iter().all(|url| is_address(url)) {
        return Err(format!(
            "a hub has at most {MAX_ADDRESSES} addresses, which begin with http:// or https://"
        ));
    }
    let Some(pem) = route.ca.as_ref().filter(|pem| !pem.is_empty()) else { return Ok(()) };
    if pem.len() > MAX_BYTES || pem.contains("PRIVATE KEY") {
        return Err("the authorities must be at most 1 MiB of certificates, without a private key"
            .to_owned());
    }
    // Readers of PEM skip what they do not know, and edges would miss that authority only once it is needed.
    let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok);
    let (usable, _) = RootCertStore::empty().add_parsable_certificates(certificates);
    let given = pem.matches("CERTIFICATE-----").count().div_ceil(2).max(1);
    if usable < given {
        return Err(format!(
            "only {usable} of {given} authorities can be read; write each with `openssl x509`, and join those files"
        ));
    }
    Ok(())
}

/// Tries each assigned route until it works. Saving it then starts a new mirror.
pub(super) async fn follow(node: &Node, invitation: &Invitation) -> ! {
    let (mut tried, mut delay, mut waited) = (0, Duration::ZERO, Duration::ZERO);
    loop {
        sleep(CHECK_INTERVAL).await;
        waited += CHECK_INTERVAL;
        let routes = node.database.edges().routes();
        let (Some((route, revision)), Some(own)) =
            (routes.pending(invitation), node.database.edges().own())
        else {
            continue;
        };
        if std::mem::replace(&mut tried, *revision) != *revision {
            delay = Duration::ZERO;
        }
        if waited < if own.is_disconnected { delay.min(LONGEST_RETRY) } else { delay } {
            continue;
        }
        let moved = invitation.clone().with_route(route);
        let result = HubConnection::test(&only_added(&moved, invitation), &own, true).await;
        (delay, waited) = ((delay * 2).clamp(CHECK_INTERVAL, REPORT_INTERVAL), Duration::ZERO);
        // A failure to save is the mirror's too, which reports it.
        let _ = change(node, |routes| note_result(routes, &moved, tried, result)).await;
    }
}

/// An address that stays proves nothing about those that are added.
fn only_added(moved: &Invitation, old: &Invitation) -> Invitation {
    let added: Vec<String> =
        moved.hub.iter().filter(|url| !old.hub.contains(url)).cloned().collect();
    moved.clone().with_route(&Route { hub: added, ca: None })
}

fn note_result(routes: &mut Routes, moved: &Invitation, revision: u64, result: Result<(), Fault>) {
    if routes.assigned.as_ref().is_none_or(|(_, assigned)| *assigned != revision) {
        return;
    }
    let route = Route { hub: moved.hub.clone(), ca: Some(moved.ca.clone().unwrap_or_default()) };
    match result {
        Ok(()) => {
            (routes.working, routes.assigned, routes.problem) =
                (Some((route, revision)), None, None);
        }
        Err(fault) => {
            let problem =
                "the edge keeps its addresses and authorities, since the new ones do not work yet";
            routes.problem = Some(format!("{problem}: {fault}"));
        }
    }
}

/// Saves a route of the hub, unless the edge has a later one: a restored hub must not send it back to a former address.
pub(super) async fn receive(
    node: &Node,
    invitation: &Invitation,
    route: &(Route, u64),
) -> Result<(), Fault> {
    let assign = |routes: &mut Routes| {
        let known = routes.pending(invitation).map_or(routes.revision(invitation), |next| next.1);
        if route.1 > known {
            (routes.assigned, routes.problem) = (Some(route.clone()), None);
        }
    };
    change(node, assign).await
}

async fn change(node: &Node, change: impl FnOnce(&mut Routes)) -> Result<(), Fault> {
    let _turn = node.database.edges().turn_of_administrators().await;
    let old = node.database.edges().routes();
    let mut routes = Routes::clone(&old);
    change(&mut routes);
    if routes == *old {
        return Ok(());
    }
    let write = EdgeRecord::Routes(routes).to_write().map_err(super::host::failed)?;
    let results = node.database.write(vec![write]).await.map_err(super::host::failed)?;
    results.into_iter().try_for_each(|result| result.map(drop).map_err(super::host::failed))
}
