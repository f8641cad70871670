//! Finds the code blocks of a page.

#[derive(Debug, PartialEq, Eq)]
pub(super) struct CodeBlock<'a> {
    /// The nearest heading above the block.
    pub(super) heading: &'a str,
    /// The number of code blocks between the heading and this one.
    pub(super) index: usize,
    pub(super) language: &'a str,
    /// Without the indentation that a block has in a list.
    pub(super) text: String,
}

pub(super) fn code_blocks(page: &str) -> Vec<CodeBlock<'_>> {
    let (mut blocks, mut heading) = (Vec::<CodeBlock<'_>>::new(), "");
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if line.starts_with('#') {
            heading = line.trim_start_matches('#').trim();
        } else if let Some((indent, language)) = fence(line) {
            let inside = lines.by_ref().take_while(|line| fence(line).is_none());
            let text = inside.flat_map(|line| [line.strip_prefix(indent).unwrap_or(line), "\n"]);
            let index = blocks.iter().filter(|block| block.heading == heading).count();
            blocks.push(CodeBlock { heading, index, language, text: text.collect() });
        }
    }
    blocks
}

/// The indentation and the language of a line that opens or closes a block.
fn fence(line: &str) -> Option<(&str, &str)> {
    line.split_once("```").filter(|(indent, _)| indent.trim().is_empty())
}
