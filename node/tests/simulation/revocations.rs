//! Revoked tokens, as the authenticator of each node reads them from its disk.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::account::{self, AccountRecord, Revocation};
use kvs_core::id::TokenId;
use kvs_core::timekeeper::Start;
use kvs_core::token::Lifetimes;
use kvs_core::{Body, Command, Condition, ContentType, Expiry, RecordId, Value, VersionId};
use kvs_runtime::auth::Authenticator;
use kvs_storage::clock::NodeClock;
use kvs_system::time::ManualClock;
use rand::RngExt as _;
use uuid::Uuid;

use crate::world::World;

impl World {
    pub(crate) fn revoke_token(&mut self, at: usize) -> Revocation {
        let revocation = Revocation::token(TokenId::new(Uuid::from_u128(self.rng.random())));
        let (key, body) = account::encode(&AccountRecord::Revocation(revocation.clone())).unwrap();
        let lifetime = revocation.expires_at().map(|end| end.since(self.clock(at).time));
        let command = Command::Put {
            body: Body::Value(Value::plain(ContentType::JSON, body.into())),
            expiry: lifetime.map_or(Expiry::Never, Expiry::After),
            condition: Condition::Always,
            uuid: VersionId::new(Uuid::from_u128(self.rng.random())),
            author: None,
        };
        self.write(at, &RecordId::value(key), command);
        revocation
    }

    pub(crate) fn check_revoked(&self, at: usize, revocation: &Revocation) -> Result<(), String> {
        let now = self.clock(at);
        let clock = NodeClock::new(Arc::new(ManualClock::at(now.wall.0)), Start::default());
        let lifetimes = Lifetimes { default: Duration::ZERO, max: Duration::ZERO };
        let disk = &*self.machines[at].disk;
        let accounts = Authenticator::load(disk, lifetimes, Duration::ZERO, clock.into()).unwrap();
        let is_revoked = accounts.directory().is_revoked(revocation.what(), now.time);
        self.expect(is_revoked, &format!("{at} refuses the revoked token"))
    }
}
