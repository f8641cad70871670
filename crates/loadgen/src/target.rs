//! What the load generator needs of a server: connections and three requests.

use std::error::Error;

use bytes::Bytes;

/// A server.
pub trait Target: Clone + Send + Sync + 'static {
    /// A connection to it.
    type Connection: Connection;

    /// Returns the name that error messages use for the server.
    fn name(&self) -> &'static str;

    /// Opens a connection; `number` counts them from 0.
    fn connect(
        &self,
        number: usize,
    ) -> impl Future<Output = Result<Self::Connection, ErrorOf<Self>>> + Send;

    /// Returns whether the error is an answer of the server, after which the connection is still usable.
    fn was_answered(error: &ErrorOf<Self>) -> bool;
}

/// Why a request to a target failed.
pub type ErrorOf<T> = <<T as Target>::Connection as Connection>::Error;

/// A connection with at most one request in flight.
pub trait Connection: Send + 'static {
    /// Why a request failed.
    type Error: Error + Send + Sync + 'static;

    /// Writes one key and waits for the acknowledgement.
    fn put(
        &mut self,
        key: &str,
        value: &Bytes,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Reads one key; a missing key is an error.
    fn get(&mut self, key: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Writes several keys, in as few requests as the server allows.
    fn put_all(
        &mut self,
        items: &[(String, Bytes)],
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;
}
