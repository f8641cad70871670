//! What happens between a command and its node while a deployment is written.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;

use super::{Shop, prints};

/// The first line of the request that writes. That of a dry run has a query.
const WRITE: &str = "POST /kv/shop/_deployments HTTP";

/// Starts a proxy for the node, and returns its address. It shows each part of a request to `loses_response` before it
/// forwards that.
pub(super) fn proxy(
    shop: &Shop,
    loses_response: impl Fn(&str) -> bool + Send + Sync + 'static,
) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, node) = (listener.local_addr().unwrap(), shop.url.replace("http://", ""));
    let loses_response = Arc::new(loses_response);
    thread::spawn(move || {
        for client in listener.incoming().map_while(Result::ok) {
            let (node, loses_response) =
                (TcpStream::connect(&node).unwrap(), Arc::clone(&loses_response));
            thread::spawn(move || forward(&client, &node, &*loses_response));
        }
    });
    address.to_string()
}

fn forward(
    mut client: &TcpStream,
    mut node: &TcpStream,
    loses_response: &impl Fn(&str) -> bool,
) -> io::Result<()> {
    let is_lost = &AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(move || {
            let mut part = [0; 4_096];
            while let Ok(length @ 1..) = node.read(&mut part)
                && !is_lost.load(Ordering::SeqCst)
            {
                client.write_all(&part[..length])?;
            }
            client.shutdown(Shutdown::Both)
        });
        let mut part = [0; 4_096];
        while let Ok(length @ 1..) = client.read(&mut part) {
            is_lost.fetch_or(
                loses_response(&String::from_utf8_lossy(&part[..length])),
                Ordering::SeqCst,
            );
            node.write_all(&part[..length])?;
        }
        node.shutdown(Shutdown::Both)
    })
}

#[test]
fn a_request_whose_response_is_lost_is_repeated_and_written_once() {
    let (shop, writes) = (Shop::applied(), Arc::new(AtomicUsize::new(0)));
    let counted = Arc::clone(&writes);
    let server = proxy(&shop, move |part| {
        part.starts_with(WRITE) && counted.fetch_add(1, Ordering::SeqCst) == 0
    });
    shop.write([("tax", "7")]);
    let applied = shop.apply(&format!("--server {server}")).success();
    prints(&applied, [&format!("{} written", shop.current())]);
    assert_eq!((writes.load(Ordering::SeqCst), shop.listed("shop", "id").len()), (2, 2));
}

#[test]
fn the_outcome_is_unknown_if_the_node_never_answers_again() {
    let (shop, is_cut) = (Shop::applied(), AtomicBool::new(false));
    let server = proxy(&shop, move |part| {
        is_cut.fetch_or(part.starts_with(WRITE), Ordering::SeqCst) || part.starts_with(WRITE)
    });
    shop.write([("tax", "7")]);
    let unknown = shop.apply(&format!("--server {server} --timeout 1s")).code(7);
    prints(&unknown, [&format!("unknown whether {} was written", shop.current())]);
}

#[test]
fn in_a_cluster_a_refused_repetition_does_not_prove_that_nothing_was_written() {
    let (shop, writes) = (Arc::new(super::delivery::two_nodes()), AtomicUsize::new(0));
    shop.machine.file("other/tax", "1");
    let other = Arc::downgrade(&shop);
    let server = proxy(&shop, move |part| {
        let is_first = part.starts_with(WRITE) && writes.fetch_add(1, Ordering::SeqCst) == 0;
        if is_first {
            other.upgrade().unwrap().run("apply other --under shop --yes");
        }
        is_first
    });
    shop.write([("tax", "7")]);
    prints(&shop.apply(&format!("--server {server}")).code(7), ["unknown whether", "409"]);
}

#[test]
fn of_two_jobs_on_one_node_the_later_one_writes_nothing_and_keeps_no_schema() {
    let shop = Arc::new(Shop::applied());
    shop.machine.file("other/cart", "1");
    shop.machine.file("other/tax", "19");
    let other = Arc::downgrade(&shop);
    let server = proxy(&shop, move |part| {
        if part.starts_with(WRITE) {
            other.upgrade().unwrap().run("apply other --under shop --yes");
        }
        false
    });
    shop.write([("tax", "7"), ("kvs-apply.yaml", "schemas: {tax: any.json}"), ("any.json", "{}")]);
    prints(&shop.apply(&format!("--server {server}")).code(1), ["409", "its values are unchanged"]);
    assert_eq!(
        [shop.get("shop/cart"), shop.get("shop/tax"), shop.run("schema list --json")],
        ["1", "19", ""]
    );
}

#[test]
fn a_secret_also_waits_for_a_mode_that_an_interrupted_run_has_set() {
    let (shop, is_cut) = (super::delivery::two_nodes(), AtomicBool::new(false));
    shop.machine.run(["stop", "node2"]);
    let server = proxy(&shop, move |part| {
        let sets_mode = part.starts_with("PATCH /kv/shop/vault/_metadata");
        is_cut.fetch_or(sets_mode, Ordering::SeqCst) || sets_mode
    });
    shop.write([("vault/pin", "1234"), ("kvs-apply.yaml", "modes: {vault: cdwr--------}")]);
    prints(
        &shop.apply(&format!("--server {server} --timeout 1s")).code(3),
        ["cannot set the mode"],
    );
    prints(&shop.apply("--timeout 1s").code(1), ["narrower modes", "node2"]);
    assert_eq!(shop.get("shop/vault/pin"), "");
}
