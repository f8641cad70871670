use std::path::PathBuf;

use serde_json::json;

use super::blocks::{EXCERPTS, QUICKSTART, RUN};
use super::markdown::{CodeBlock, code_blocks};
use super::*;
use crate::kubernetes;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// The path and the text of each file with this extension, at or below a path of the repository.
fn files(path: &str, extension: &str) -> Vec<(String, String)> {
    let full = root().join(path);
    if full.is_dir() {
        let names = fs::read_dir(full).unwrap().map(|entry| entry.unwrap().file_name());
        names.flat_map(|name| files(&format!("{path}/{}", name.display()), extension)).collect()
    } else if full.extension().is_some_and(|own| own == extension) {
        vec![(path.to_owned(), fs::read_to_string(full).unwrap())]
    } else {
        Vec::new()
    }
}

fn is_for_kubernetes(page: &str, block: &CodeBlock<'_>) -> bool {
    let mut words = block.text.split(|letter: char| !letter.is_alphanumeric());
    let is_topic = page.contains("kubernetes") || block.heading.contains("Kubernetes");
    let is_manifest = is_topic || page.starts_with("charts/") || block.text.contains("spec:");
    words.any(|word| word == "kubectl" || word == "helm")
        || (block.language == "yaml" && is_manifest)
}

/// Whether `whole` has all the fields and items of `part`.
fn includes(whole: &Value, part: &Value) -> bool {
    match (whole, part) {
        (Value::Object(_), Value::Object(fields)) => {
            fields.iter().all(|(name, field)| includes(&whole[name], field))
        }
        (Value::Array(all), Value::Array(items)) => {
            items.iter().all(|item| all.iter().any(|one| includes(one, item)))
        }
        _ => whole == part,
    }
}

#[test]
fn every_block_for_kubernetes_is_listed() {
    let others = EXCERPTS.iter().map(|(block, _)| *block);
    let listed: Vec<Block<'_>> = RUN.iter().map(|(_, block)| *block).chain(others).collect();
    let pages = ["README.md", "docs", "charts"].map(|path| files(path, "md")).concat();
    let mut found = Vec::new();
    for (page, text) in &pages {
        let blocks = code_blocks(text).into_iter().filter(|block| is_for_kubernetes(page, block));
        let blocks = blocks.filter(|block| page != QUICKSTART || block.language != "sh");
        found.extend(blocks.map(|CodeBlock { heading, index, .. }| Block { page, heading, index }));
    }
    let new: Vec<_> = found.iter().filter(|block| !listed.contains(block)).collect();
    assert!(new.is_empty(), "add these to manual/blocks.rs, and run them in a scenario: {new:#?}");
    let gone: Vec<_> = listed.iter().filter(|block| block.read_below(&root()).is_err()).collect();
    assert!(gone.is_empty(), "manual/blocks.rs lists blocks that the manual lacks: {gone:#?}");
}

#[test]
fn a_scenario_reads_every_named_block() {
    let sources = files("e2e/kubernetes/src/scenario", "rs").into_iter();
    let code: String = sources.map(|(_, text)| text.replace([' ', '\n'], "")).collect();
    for (name, _) in RUN {
        assert!(code.contains(&format!("blocks::{name}.read()")), "no scenario reads {name}");
    }
}

#[test]
fn excerpts_agree_with_their_examples() {
    for (block, example) in EXCERPTS {
        let excerpt = block.read_below(&root()).unwrap().yaml().unwrap();
        let text = fs::read_to_string(root().join("examples/kubernetes").join(example)).unwrap();
        let is_source = |object: &Value| {
            includes(object, &excerpt) || includes(&object["spec"]["template"]["spec"], &excerpt)
        };
        let objects = kubernetes::objects(&text).unwrap();
        assert!(objects.iter().any(is_source), "{example} differs from {block:?}");
    }
}

#[test]
fn blocks_are_counted_by_heading_and_lose_the_indentation_of_a_list() {
    let page =
        "# A\n```sh\n# comment\n```\n- item\n  ```yaml\n  a:\n    b: 1\n  ```\n## B\n```\n```\n";
    let blocks = code_blocks(page);
    let places: Vec<_> = blocks.iter().map(|one| (one.heading, one.index, one.language)).collect();
    assert_eq!(places, [("A", 0, "sh"), ("A", 1, "yaml"), ("B", 0, "")]);
    assert_eq!(blocks[1].text, "a:\n  b: 1\n");
}

#[test]
fn replacing_what_a_text_lacks_is_an_error() {
    let text = Text("a: 1".to_owned());
    assert_eq!(text.clone().replace("1", "2").unwrap().yaml().unwrap(), json!({ "a": 2 }));
    assert!(text.replace("3", "2").is_err());
}
