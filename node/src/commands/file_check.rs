//! The part of `kvs config check` that reads the files which the settings name.

use std::fs::File;
use std::path::PathBuf;

use kvs_api::http::server::Tls;
use kvs_client::{NodeProblem, Severity};
use kvs_config::{PeerTls, Settings};
use kvs_network::peer::Trust;
use kvs_runtime::node::edge::{load_invitation, with_named_files};
use kvs_runtime::node::expiry;
use kvs_runtime::node::problems::credentials::{of_expiry, unloadable};
use kvs_system::time::{Clock as _, SystemClock};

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
    let (tls, peer) = (&settings.tls, &settings.peer_tls);
    let of_tls = Tls::load(tls).err().map(|error| {
        let files = [&tls.cert_file, &tls.key_file, &tls.client_ca_file, &tls.client_crl_file];
        of_required_files(error.to_string(), &files)
    });
    let of_peer_tls = peer_tls_error(peer)
        .map(|error| of_required_files(error, &[&peer.ca_file, &peer.cert_file, &peer.key_file]));
    let expiring = expiries.iter().flatten().filter_map(|one| of_expiry(one, SystemClock.now()));
    let others = expiring.chain(invitation.err().map(unloadable));
    others.map(|problem| problem.to_api()).chain(of_tls).chain(of_peer_tls).collect()
}

/// If all files can be opened, the fault is in their content, and no node would start with them.
fn of_required_files(error: String, files: &[&Option<PathBuf>]) -> NodeProblem {
    let problem = unloadable(error).to_api();
    if files.iter().copied().flatten().any(|path| File::open(path).is_err()) {
        return problem;
    }
    NodeProblem {
        severity: Severity::Critical.name().to_owned(),
        next_step: "correct the file, since a node does not start with it".to_owned(),
        ..problem
    }
}

fn peer_tls_error(PeerTls { ca_file, cert_file, key_file }: &PeerTls) -> Option<String> {
    let loaded = Trust::load(ca_file.as_ref()?, cert_file.as_ref()?, key_file.as_ref()?);
    loaded.err().map(|error| error.to_string())
}
