//! The part of `kvs config check` that reads the files which the settings name.

use kvs_client::full::NodeProblem;
use kvs_config::{PeerTls, Settings};
use kvs_network::peer::Trust;
use kvs_system::time::{Clock as _, SystemClock};

use crate::http::server::Tls;
use crate::node::edge::{load_invitation, with_named_files};
use crate::node::expiry;
use crate::node::problems::credentials::{of_expiry, unloadable};

pub(super) fn problems(settings: &Settings) -> Vec<NodeProblem> {
    let invitation = settings.edge_file.as_deref().map(load_invitation);
    let invitation = invitation.map(|loaded| loaded.and_then(with_named_files)).transpose();
    // The token in an invitation is left out, since the store may have a renewed one.
    let of_edge = invitation.iter().flatten().flat_map(|it| expiry::of_edge(it, None)).collect();
    let expiries = [
        expiry::of_tls(&settings.tls),
        expiry::of_peer_tls(&settings.peer_tls),
        expiry::of_issuers(settings),
        of_edge,
    ];
    let tls_error = Tls::load(&settings.tls).err().map(|error| error.to_string());
    let errors = [tls_error, peer_tls_error(&settings.peer_tls), invitation.err()];
    let expiring = expiries.iter().flatten().filter_map(|one| of_expiry(one, SystemClock.now()));
    let all = expiring.chain(errors.into_iter().flatten().map(unloadable));
    all.map(|problem| problem.to_api()).collect()
}

fn peer_tls_error(PeerTls { ca_file, cert_file, key_file }: &PeerTls) -> Option<String> {
    let loaded = Trust::load(ca_file.as_ref()?, cert_file.as_ref()?, key_file.as_ref()?);
    loaded.err().map(|error| error.to_string())
}
