//! Holds the modules to their order: each one uses only those before it.

use std::fs;
use std::path::Path;

/// All modules, each behind those that it may use.
const ORDER: &str = "
    jwt store audit_log digest local admin caller writer records auth audit database
    replication cluster
    backup start_over identities rate_limiter node sessions accounts running
    http server
    mount_check planted_conflict restamp program
";

/// Code without its comments and unit tests, which may use anything.
fn code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// The top-level modules that `code` names after `crate::`.
fn used(code: &str) -> Vec<String> {
    let name = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let mut found = Vec::new();
    for rest in code.split("crate::").skip(1) {
        let Some(group) = rest.strip_prefix('{') else {
            found.push(name(rest));
            continue;
        };
        let (mut depth, mut at_start) = (0, true);
        for (at, c) in group.char_indices() {
            match c {
                '}' if depth == 0 => break,
                '{' => depth += 1,
                '}' => depth -= 1,
                ',' if depth == 0 => at_start = true,
                _ if at_start && !c.is_whitespace() => {
                    found.push(name(&group[at..]));
                    at_start = false;
                }
                _ => {}
            }
        }
    }
    found
}

/// `depth` is the number of `super::` that lead from `path` to the crate.
fn check(path: &Path, depth: usize, at: usize, modules: &[&str], wrong: &mut Vec<String>) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            check(&entry.unwrap().path(), depth + 1, at, modules, wrong);
        }
        return;
    }
    let is_test =
        path.components().any(|part| part.as_os_str() == "tests" || part.as_os_str() == "tests.rs");
    if is_test {
        return;
    }
    let text = fs::read_to_string(path).unwrap().replace(&"super::".repeat(depth), "crate::");
    for name in used(&code(&text)) {
        if modules.iter().position(|module| *module == name).is_some_and(|used| used > at) {
            wrong.push(format!("{} uses {name}", path.display()));
        }
    }
}

#[test]
fn no_module_uses_a_later_one() {
    let (modules, mut wrong) = (ORDER.split_whitespace().collect::<Vec<_>>(), Vec::new());
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for (at, module) in modules.iter().enumerate() {
        for path in [source.join(format!("{module}.rs")), source.join(module)] {
            if path.exists() {
                check(&path, 1, at, &modules, &mut wrong);
            }
        }
    }
    let declared =
        include_str!("lib.rs").lines().filter(|line| line.ends_with(';') && line.contains("mod "));
    assert_eq!(declared.count(), modules.len() + 1, "ORDER has all modules but this one");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn what_a_file_uses_is_found() {
    let text =
        "use crate::a::{b, c};\n// crate::d\nuse crate::{e::{f, g}, h};\nlet _ = crate::i::j();";
    assert_eq!(used(&code(text)), ["a", "e", "h", "i"]);
}
