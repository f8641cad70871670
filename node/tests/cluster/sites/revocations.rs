//! What a change of accounts says about the sites that do not enforce it yet.

use crate::cluster::accounts::AUTH;
use crate::support::{Home, Machine, TwoSites, stderr, wait};

/// Runs a command as the owner of a node's data, and returns its notices.
fn notices(home: &Home, command: &str) -> String {
    let output = home.attempt(command.split(' '));
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_for_all_nodes_says_that_it_covers_one_site_and_how_to_wait_for_the_others() {
    let sites = TwoSites::<1, 1>::new(AUTH);
    let [home] = &sites.fra;
    let fra = home.start_ready().await;
    fra.wait_until_ready().await;
    assert_eq!(notices(home, "user create ann --acks all"), "", "there is no other site yet");
    home.run("user create admin --scope admin:users:*".split(' '));
    let admin = home.run("token create --user admin".split(' '));
    let _iad = sites.iad[0].start();
    let is_linked = async || home.run(["site", "list"]).contains("direct");
    wait::until("the sites are linked", is_linked).await;
    notices(home, "cluster sync --wait");

    sites.proxy.cut();
    for command in [
        "token revoke 0190b6f2-4c1e-4c7e-9d0a-0a8a3c1f2b11",
        "token rotate-key",
        "group create family",
        "group add family ann",
        "group update family",
        "group remove family ann",
        "group delete family",
        "user update ann",
        "user disable ann",
    ] {
        let said = notices(home, &format!("{command} --acks all"));
        for part in ["only this site", "nodes at iad", "`kvs cluster sync --wait`", "--sites 2"] {
            assert!(said.contains(part), "{command}: {said}");
        }
    }
    assert_eq!(notices(home, "user disable ann"), "");
    // This user may not read the status of the cluster.
    let machine = Machine::new();
    let mut disable = machine.kvs(["user", "disable", "ann", "--acks", "majority"]);
    let said =
        stderr(&disable.args(["--server", &fra.url(), "--token", admin.trim()]).assert().success());
    assert!(said.contains("only this site") && said.contains("if there are any"), "{said}");

    sites.proxy.repair();
    notices(home, "cluster sync --wait");
    assert!(sites.iad[0].run(["user", "show", "ann"]).contains("disabled"));
    assert!(notices(home, "user delete ann --acks all --sites 2").contains("only this site"));
    assert!(!sites.iad[0].run(["user", "list"]).contains("ann"));
}
