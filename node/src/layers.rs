//! Checks what the borders of crates cannot: within a crate, each module uses only those before it, and `operations` uses no HTTP.

use std::fs;
use std::path::{Path, PathBuf};

// The modules of each crate, each behind those that it may use.
const STORAGE: &str = "note store audit_log digest local clock caller erased pool usage quotas writer records mount_check planted_conflict";
const RUNTIME: &str = "auth audit database cluster backup node";
const API: &str = "operations http";
/// The crates and names by which code would depend on HTTP.
const HTTP: &str = "http http_body http_body_util axum hyper hyper_util h2 tower tower_http reqwest utoipa \
                    StatusCode HeaderMap HeaderName HeaderValue headers query";

/// Code without its comments and unit tests, which may use anything.
fn code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

/// The modules that `code` names directly after `crate::`.
fn used(code: &str) -> Vec<String> {
    let name = |text: &str| text.chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect();
    let mut found = Vec::new();
    for rest in code.split("crate::").skip(1) {
        let Some(group) = rest.strip_prefix('{') else {
            found.push(name(rest));
            continue;
        };
        let mut depth = 0;
        let mut at_start = true;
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

fn words_of_http(code: &str) -> impl Iterator<Item = &str> {
    let words = code.split(|c: char| !c.is_alphanumeric() && c != '_');
    words.filter(|word| HTTP.split_whitespace().any(|known| known == *word))
}

/// The files of a module that are not tests, each with the number of `super::` that lead out of the module.
fn files(path: &Path, depth: usize) -> Vec<(PathBuf, usize)> {
    if path.file_stem().is_some_and(|name| name == "tests") || !path.exists() {
        Vec::new()
    } else if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        entries.flat_map(|entry| files(&entry.unwrap().path(), depth + 1)).collect()
    } else {
        vec![(path.to_owned(), depth)]
    }
}

/// Checks the modules of the crate in a folder of `node/`.
fn assert_order(order: &str, folder: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder).join("src");
    let declaration = fs::read_to_string(folder.join("lib.rs")).unwrap();
    let modules: Vec<_> = order.split_whitespace().collect();
    let declared = declaration.lines().filter(|line| line.starts_with("pub mod "));
    assert_eq!(declared.count(), modules.len(), "every module has its place in the order");

    let mut wrong = Vec::new();
    for (at, module) in modules.iter().enumerate() {
        let paths = [folder.join(format!("{module}.rs")), folder.join(module)];
        for (path, depth) in paths.iter().flat_map(|path| files(path, 1)) {
            let text =
                fs::read_to_string(&path).unwrap().replace(&"super::".repeat(depth), "crate::");
            let names = used(&code(&text)).into_iter();
            let later = names.filter(|name| modules[at + 1..].contains(&name.as_str()));
            wrong.extend(later.map(|name| format!("{} uses {name}", path.display())));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn no_module_uses_a_later_one() {
    assert_order(STORAGE, "storage");
    assert_order(RUNTIME, "runtime");
    assert_order(API, "api");
}

#[test]
fn operations_know_nothing_of_http() {
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("api/src");
    let mut wrong = Vec::new();
    for (path, _) in
        ["operations.rs", "operations"].iter().flat_map(|name| files(&source.join(name), 1))
    {
        let code = code(&fs::read_to_string(&path).unwrap());
        wrong.extend(words_of_http(&code).map(|word| format!("{} uses {word}", path.display())));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    let found: Vec<_> =
        words_of_http("use http::Uri; let _ = axum::body(x.headers, httpd);").collect();
    assert_eq!(found, ["http", "axum", "headers"]);
}

/// The operator takes these steps too, and its readers have neither a terminal nor flags.
#[test]
fn the_steps_of_a_deployment_leave_their_words_to_a_reporter() {
    let steps = "access commits delivery holds large_schemas layers plan reader refusals review rollout run settings \
                 source stage unattended unmatched violations writer";
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("cli/src/deploy");
    for name in steps.split_whitespace() {
        let code = code(&fs::read_to_string(folder.join(format!("{name}.rs"))).unwrap());
        let mut words = code.split(|c: char| !c.is_alphanumeric() && c != '_');
        let found =
            words.find(|word| ["output", "Remote", "Failure", "CommandResult"].contains(word));
        assert_eq!(found, None, "{name}.rs");
    }
}

#[test]
fn what_a_file_uses_is_found() {
    let text =
        "use crate::a::{b, c};\n// crate::d\nuse crate::{e::{f, g}, h};\nlet _ = crate::i::j();";
    assert_eq!(used(&code(text)), ["a", "e", "h", "i"]);
}
