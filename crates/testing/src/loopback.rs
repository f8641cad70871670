//! Loopback addresses that no other test uses.
//!
//! The system gives a released port of 127.0.0.1 to the next process that asks for one. A test that must know an
//! address before its server starts, or that expects no answer there, therefore takes an IP address of its own.

use std::net::SocketAddr;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};

/// The first three bytes of a /24 network. Each call returns another one.
pub fn network() -> [u8; 3] {
    // The start is random because other test programs run at the same time, also those of the same commit. If each
    // network were, two tests of one program would meet now and then.
    static NEXT: LazyLock<AtomicU32> =
        LazyLock::new(|| AtomicU32::new(rand::random::<u16>().into()));
    // Other programs use 127.0.0.0/16, and 127.255.255.255 is the broadcast address.
    let number = 256 + NEXT.fetch_add(1, Ordering::Relaxed) % (254 * 256);
    let [_, _, second, third] = number.to_be_bytes();
    [127, second, third]
}

/// An address at which nothing listens until the caller binds it.
pub fn address() -> SocketAddr {
    let [first, second, third] = network();
    ([first, second, third, 1], 8080).into()
}
