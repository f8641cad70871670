//! Whatever collects the output of a node stops reading it, or ends.

use std::os::fd::OwnedFd;

use rustix::fs::{CWD, FileType, Mode, OFlags, mknodat, open};

use crate::support::{Site, wait};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_log_is_not_read_says_so_and_still_works_and_stops() {
    let site = Site::new();
    let home = site.home(1, "").with_launcher(&["sh", "-c", r#"exec "$0" "$@" > pipe"#]);
    let path = home.folder().join("pipe");
    mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0).unwrap();
    let open_pipe =
        || open(&path, OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC, Mode::empty()).unwrap();
    let fill = |pipe: &OwnedFd| while rustix::io::write(pipe, b"\n").is_ok() {};
    let pipe = open_pipe();
    fill(&pipe);
    let node = home.start();
    node.wait_for_problem("log-stalled").await;
    node.wait_until_ready().await;
    home.run(["backup", "create"]);

    let mut log = String::new();
    let has_greeting = async || {
        let mut bytes = vec![0; 1 << 16];
        let count = rustix::io::read(&pipe, &mut bytes[..]).unwrap_or(0);
        log += &String::from_utf8_lossy(&bytes[..count]);
        log.contains("is ready at")
    };
    wait::until("the waiting lines arrive", has_greeting).await;
    node.wait_for_no_problems().await;

    drop(pipe);
    home.run(["backup", "create"]);
    node.wait_for_problem("log-stalled").await;
    let pipe = open_pipe();
    node.wait_for_no_problems().await;
    fill(&pipe);
    node.stop().await;
}
