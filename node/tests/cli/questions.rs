//! Questions before a change name their store.

use crate::support::{Machine, NO_AUTH, stderr};

#[test]
fn a_question_has_the_name_and_the_address_of_its_store() {
    let machine = Machine::new();
    let settings = format!("{NO_AUTH}store_name: prod\nconsole_enabled: false\n");
    let (prod, test) = (machine.start_with("prod", &settings), machine.start("test"));
    machine.file("config/tax", "19");
    for (url, store) in
        [(&prod, format!("Store prod ({prod})")), (&test, format!("Store at {test}"))]
    {
        machine.put(url, "a/b", "1");
        for (shown, question) in [
            (machine.typing(["delete", "-r", "a"], "n\n", url), "Delete 1 key at and below a?"),
            (machine.typing(["apply", "config", "--under", "shop"], "n\n", url), "Apply?"),
            (machine.typing(["put", "a", "off"], "n\n", url), "off is not JSON."),
        ] {
            assert!(shown.0.contains(&format!("{store}: {question}")) && shown.1 == 1, "{shown:?}");
        }
    }

    let refusal = stderr(&machine.kvs(["delete", "-r", "a", "--local", "prod"]).assert().code(2));
    assert!(
        refusal.contains("Store prod (unix:") && refusal.contains("data-prod/admin.sock): Delete"),
        "{refusal}"
    );
    machine.run(["stop", "prod"]);
    let refusal = stderr(&machine.kvs(["cluster", "rejoin", "prod", "--discard"]).assert().code(2));
    assert!(refusal.contains("Store prod (") && refusal.contains("data-prod): "), "{refusal}");
}
