//! One view of all that a revocation can end: tokens, the secrets of edges, and enrolment files.

use std::collections::BTreeSet;

use kvs_core::account::{Ancestor, Directory, Token, with_descendants};
use kvs_core::{TokenId, UnixMillis, UserId};

use super::edges::{device_of, is_edge_token};
use crate::database::Database;
use crate::database::edges::KnownEdges;
use crate::database::edges::terms::implied_id;

#[derive(Clone, Copy)]
pub(super) enum Kind<'a> {
    Token(&'a Token),
    /// A secret that a device uses.
    Edge,
    /// The secret of an invitation that no device has reported to use.
    Invitation,
    Enrolment,
}

/// An invitation is two credentials with one id: its secret and its token.
#[derive(Clone, Copy)]
pub(super) struct Credential<'a> {
    pub(super) kind: Kind<'a>,
    pub(super) user: UserId,
    pub(super) id: TokenId,
    pub(super) via: &'a [Ancestor],
}

/// The credentials that a node has records of, valid or not.
#[derive(Clone, Copy)]
pub(super) struct Credentials<'a> {
    edges: Option<&'a KnownEdges>,
    pub(super) directory: &'a Directory,
    pub(super) now: UnixMillis,
}

/// Accounts and edges are locked while `read` runs.
pub(super) fn read_credentials<T>(
    database: &Database,
    read: impl FnOnce(Credentials<'_>) -> T,
) -> T {
    let (now, edges) = (database.now(), database.edges().read());
    let directory = database.authenticator().directory();
    read(Credentials { edges: edges.as_deref(), directory: &directory, now })
}

impl<'a> Credentials<'a> {
    /// Of those with one id, the one that says most comes first.
    pub(super) fn all(self) -> impl Iterator<Item = Credential<'a>> {
        let tokens = self.directory.token_records().map(|token| Credential {
            kind: Kind::Token(token),
            user: token.user,
            id: token.id,
            via: &token.via,
        });
        self.edges.into_iter().flat_map(of_edges).chain(tokens)
    }

    /// The id of the device, if this is a secret or a token of an edge.
    pub(super) fn device(self, one: &Credential<'_>) -> Option<TokenId> {
        match one.kind {
            Kind::Token(token) => {
                let is_of_edge = self.edges?.terms.contains_key(&one.user)
                    && is_edge_token(token.issued_at, token.expires_at, &token.scopes);
                is_of_edge.then(|| device_of(one.user, one.id, one.via))
            }
            Kind::Edge | Kind::Invitation => Some(one.id),
            Kind::Enrolment => None,
        }
    }

    /// The ids of the `chosen` credentials, without those whose revocation is complete.
    pub(super) fn select(self, chosen: impl Fn(&Credential<'a>) -> bool) -> Vec<TokenId> {
        let ids = self.all().filter(|one| chosen(one)).map(|one| one.id);
        ids.filter(|id| !self.directory.is_revoked_with_descendants(*id)).collect()
    }

    /// All that has to be revoked with the `first` credentials, these included.
    pub(super) fn ending_with(self, first: Vec<TokenId>) -> BTreeSet<TokenId> {
        let mut ids = with_descendants(first, self.all().map(|one| (one.id, one.via)));
        ids.retain(|id| !self.directory.is_revoked_with_descendants(*id));
        ids
    }
}

fn of_edges(known: &KnownEdges) -> impl Iterator<Item = Credential<'_>> {
    let used = known.secrets.iter().map(|(user, secret)| (Kind::Edge, *user, secret));
    let issued = known.terms.iter().flat_map(|(user, terms)| {
        terms.secrets.iter().map(move |secret| {
            let has_enrolled = secret.id(*user) == implied_id(*user);
            (if has_enrolled { Kind::Edge } else { Kind::Invitation }, *user, secret)
        })
    });
    let secrets = used.chain(issued).map(|(kind, user, secret)| Credential {
        kind,
        user,
        id: secret.id(user),
        via: &secret.via,
    });
    secrets.chain(known.enrolments.iter().map(|(user, file)| Credential {
        kind: Kind::Enrolment,
        user: *user,
        id: file.id(*user),
        via: &file.via,
    }))
}
