//! What a client and a fake store have in common.

use serde::de::DeserializeOwned;

use crate::{BindBuilder, Client, FakeStore, LiveBuilder};

/// A [`Client`] or a [`FakeStore`], for code that runs with the one and is tested with the other.
pub trait Source: Sized {
    /// See [`Client::bind`].
    fn bind<T: DeserializeOwned>(&self, key: &str) -> BindBuilder<T, Self>;

    /// See [`Client::live_with`].
    fn live(&self, prefix: &str) -> LiveBuilder<Self>;
}

impl Source for Client {
    fn bind<T: DeserializeOwned>(&self, key: &str) -> BindBuilder<T, Self> {
        self.bind(key)
    }

    fn live(&self, prefix: &str) -> LiveBuilder<Self> {
        self.live_with(prefix)
    }
}

impl Source for FakeStore {
    fn bind<T: DeserializeOwned>(&self, key: &str) -> BindBuilder<T, Self> {
        self.bind(key)
    }

    fn live(&self, prefix: &str) -> LiveBuilder<Self> {
        self.live(prefix)
    }
}
