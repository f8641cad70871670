//! `kvs plan`, `kvs apply`, `kvs deployment`, `kvs rollback --to ID`, and `kvs diff` of two prefixes.

mod checks;
mod commits;
mod delivery;
mod documents;
mod groups;
mod hidden;
mod holds;
mod instances;
mod intents;
mod layers;
mod limits;
mod modes;
mod overrides;
mod plans;
mod races;
mod readers;
mod records;
mod reports;
mod rights;
mod secrets;
mod unattended;

use assert_cmd::Command;
use assert_cmd::assert::Assert;
use serde_json::Value;

use crate::support::{Machine, stderr, stdout};

const STAGES: &str =
    "stages:\n- {prefix: shop/canary, from: [base, canary]}\n- {prefix: shop/main, from: [base]}\n";

/// A machine with the folder `config`, whose commands go to one node.
struct Shop {
    machine: Machine,
    url: String,
}

impl Shop {
    fn new() -> Self {
        let machine = Machine::new();
        let url = machine.start("node1");
        Self { machine, url }
    }

    /// With `cart` and `tax` applied to `shop`.
    fn applied() -> Self {
        let shop = Self::new();
        shop.write([("cart", r#"{"limit": 20}"#), ("tax", "19")]);
        shop.apply("").success();
        shop
    }

    /// With `cart` applied to both stages, and `banner` to the first.
    fn staged() -> Self {
        let shop = Self::new();
        shop.write([("kvs-apply.yaml", STAGES), ("base/cart", "1"), ("canary/banner", "true")]);
        shop.kvs("apply config --yes").success();
        shop
    }

    fn write<const N: usize>(&self, files: [(&str, &str); N]) {
        for (name, text) in files {
            self.machine.file(&format!("config/{name}"), text);
        }
    }

    fn remove(&self, name: &str) {
        std::fs::remove_file(self.machine.path("config").join(name)).unwrap();
    }

    /// The words of `line` are its arguments. Git finds no repository above the machine's folder.
    fn process(&self, line: &str) -> std::process::Command {
        let mut command = self.machine.std([]);
        command.args(line.split_whitespace()).env("KVS_SERVER", &self.url);
        command.env("GIT_CEILING_DIRECTORIES", self.machine.path("").parent().unwrap());
        command
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::from_std(self.process(line));
        command.timeout(crate::support::DEADLINE);
        command
    }

    fn kvs(&self, line: &str) -> Assert {
        self.command(line).assert()
    }

    fn run(&self, line: &str) -> String {
        stdout(&self.kvs(line).success())
    }

    fn apply(&self, options: &str) -> Assert {
        self.kvs(&format!("apply config --under shop --yes {options}"))
    }

    fn plan(&self, options: &str) -> Assert {
        self.kvs(&format!("plan config --under shop {options}"))
    }

    fn get(&self, key: &str) -> String {
        stdout(&self.kvs(&format!("get {key}"))).trim_end().to_owned()
    }

    /// A field of each deployment of the prefix, newest first.
    fn listed(&self, prefix: &str, field: &str) -> Vec<String> {
        let text = |line: Value| line[field].as_str().unwrap_or_default().to_owned();
        json_lines(&self.kvs(&format!("deployment list {prefix} --json")).success())
            .into_iter()
            .map(text)
            .collect()
    }

    fn current(&self) -> String {
        self.listed("shop", "id").remove(0)
    }
}

fn json_lines(assert: &Assert) -> Vec<Value> {
    stdout(assert).lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

/// Asserts that standard output and standard error together contain all texts.
#[track_caller]
fn prints<const N: usize>(assert: &Assert, texts: [&str; N]) {
    let printed = stdout(assert) + &stderr(assert);
    for text in texts {
        assert!(printed.contains(text), "no {text:?} in:\n{printed}");
    }
}
