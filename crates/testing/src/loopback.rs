//! Loopback addresses that no other test uses.
//!
//! The system gives a released port of 127.0.0.1 to the next process that asks for one. A test that must know an
//! address before its server starts, or that expects no answer there, therefore takes an IP address of its own.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Mutex;

use rand::seq::SliceRandom as _;

/// The first three bytes of a /24 network. Each call returns another one, also in test programs that run side by side.
pub fn network() -> [u8; 3] {
    static UNUSED: Mutex<Vec<[u8; 3]>> = Mutex::new(Vec::new());
    let mut unused = UNUSED.lock().unwrap();
    if unused.is_empty() {
        let second = reserve_block();
        unused.extend((1..=u8::MAX).map(|third| [127, second, third]));
    }
    unused.pop().expect("a block has networks")
}

/// An address at which nothing listens until the caller binds it.
pub fn address() -> SocketAddr {
    let [first, second, third] = network();
    ([first, second, third, 1], 8080).into()
}

/// Returns the second byte of a /16 network. A socket at its first address reserves it until this process ends.
fn reserve_block() -> u8 {
    // The tests in other languages use 64 to 191.
    let mut blocks: Vec<u8> = (1..64).chain(192..255).collect();
    // A test program that was killed may have left nodes behind, which a fixed order would meet in every later run.
    blocks.shuffle(&mut rand::rng());
    let reserve = |second: &u8| {
        UdpSocket::bind((Ipv4Addr::new(127, *second, 0, 1), 8080)).map(std::mem::forget).is_ok()
    };
    blocks.into_iter().find(reserve).expect("a loopback network is free")
}
