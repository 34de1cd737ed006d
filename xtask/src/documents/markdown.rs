//! Reads the headings, the references and the Rust code of a Markdown file.

use std::collections::BTreeMap;

use pulldown_cmark::{BrokenLink, CodeBlockKind, Event, LinkType, Options, Parser, Tag, TagEnd};

/// Code blocks in these languages are read as commands. An indented block has none.
const SHELLS: &[&str] = &["", "sh", "bash", "console"];

/// A Markdown file: the anchors that others can link to, and its own references.
#[derive(Default)]
pub(super) struct Document {
    /// The anchors that GitHub gives its headings, and those written as `<a id="..">`. Each has its line.
    pub(super) anchors: BTreeMap<String, usize>,
    /// Each reference with its line.
    pub(super) references: Vec<(usize, Reference)>,
    pub(super) rust_blocks: Vec<RustBlock>,
    /// The number of words, with those in code. Marks such as the bars of a table do not count.
    pub(super) words: usize,
}

pub(super) struct RustBlock {
    /// The line of the opening fence.
    pub(super) line: usize,
    /// What follows the fence, such as `rust,no_run`.
    pub(super) info: String,
    pub(super) code: String,
}

pub(super) enum Reference {
    /// The target of a link or an image.
    Link(String),
    /// `[text][label]` without a definition of the label.
    Label(String),
    /// Code in a sentence. It may be a file name or a command.
    Code(String),
    /// A line of a code block.
    Shell(String),
}

impl Document {
    pub(super) fn parse(text: &str) -> Self {
        let line_of = |offset: usize| 1 + text[..offset].matches('\n').count();
        let mut labels = Vec::new();
        let mut undefined = |link: BrokenLink<'_>| {
            if link.link_type == LinkType::Reference {
                labels.push((line_of(link.span.start), Reference::Label(link.reference.to_string())));
            }
            None
        };
        let words = text.split_whitespace().filter(|word| word.contains(char::is_alphanumeric)).count();
        let mut document = Self { words, rust_blocks: rust_blocks(text), ..Self::default() };
        let (mut heading, mut is_in_block, mut is_shell) = (String::new(), false, false);
        let parser = Parser::new_with_broken_link_callback(text, Options::ENABLE_TABLES, Some(&mut undefined));
        for (event, range) in parser.into_offset_iter() {
            let line = line_of(range.start);
            match event {
                Event::Start(Tag::Heading { .. }) => heading.clear(),
                Event::End(TagEnd::Heading(_)) => document.add_anchor(&heading, line),
                Event::Start(Tag::CodeBlock(kind)) => {
                    is_in_block = true;
                    is_shell = match kind {
                        CodeBlockKind::Indented => true,
                        CodeBlockKind::Fenced(language) => SHELLS.contains(&&*language),
                    };
                }
                Event::End(TagEnd::CodeBlock) => is_in_block = false,
                Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => {
                    document.references.push((line, Reference::Link(dest_url.to_string())));
                }
                Event::Text(text) if is_in_block => {
                    let lines = text.lines().enumerate().filter(|_| is_shell);
                    document.references.extend(lines.map(|(i, text)| (line + i, Reference::Shell(text.to_owned()))));
                }
                Event::Text(text) => heading.push_str(&text),
                Event::InlineHtml(tag) => {
                    let id = tag.strip_prefix("<a id=\"").and_then(|rest| rest.strip_suffix("\">"));
                    document.anchors.extend(id.map(|id| (id.to_owned(), line)));
                }
                Event::Code(code) => {
                    heading.push_str(&code);
                    document.references.push((line, Reference::Code(code.to_string())));
                }
                _ => {}
            }
        }
        document.references.extend(labels);
        document
    }

    /// GitHub keeps letters, digits, `-` and `_`, makes spaces `-`, and numbers repetitions.
    fn add_anchor(&mut self, heading: &str, line: usize) {
        let heading = heading.to_lowercase().replace(' ', "-");
        let anchor: String = heading.chars().filter(|char| char.is_alphanumeric() || "-_".contains(*char)).collect();
        let numbered = (1..).map(|number| format!("{anchor}-{number}"));
        let free = std::iter::once(anchor.clone()).chain(numbered).find(|anchor| !self.anchors.contains_key(anchor));
        self.anchors.extend(free.map(|anchor| (anchor, line)));
    }
}

/// The anchors of a Markdown text, each with its line.
pub(crate) fn anchors(text: &str) -> BTreeMap<String, usize> {
    Document::parse(text).anchors
}

fn rust_blocks(text: &str) -> Vec<RustBlock> {
    let (mut blocks, mut open) = (Vec::new(), None);
    let is_rust = |info: &str| matches!(info.split([',', ' ']).next(), Some("rust" | "rs" | "no_run" | "ignore"));
    for (event, range) in Parser::new(text).into_offset_iter() {
        match (event, &mut open) {
            (Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(info))), _) if is_rust(&info) => {
                let line = 1 + text[..range.start].matches('\n').count();
                open = Some(RustBlock { line, info: info.to_string(), code: String::new() });
            }
            (Event::Text(code), Some(block)) => block.code.push_str(&code),
            (Event::End(TagEnd::CodeBlock), _) => blocks.extend(open.take()),
            _ => {}
        }
    }
    blocks
}
