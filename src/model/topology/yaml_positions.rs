//! The position of each value in the text, which `serde_yaml` does not provide.
//!
//! The same pass finds duplicate keys, which `serde_yaml` would silently accept.

use std::collections::BTreeMap;
use std::ops::Range;

use granit_parser::{Event, Parser, StrInput};

use crate::base::finding::{Code, Finding, Location};
use crate::model::topology::source::SourceText;

/// The nesting limit. A topology has six levels, and a YAML parser's time per token grows with the depth.
const MAX_DEPTH: usize = 64;

/// The size limit for a file with its aliases expanded, because `serde_yaml` copies an anchor's value for each alias. A
/// file without aliases stays below it.
pub(super) const MAX_EXPANDED_SIZE: usize = 2 << 20;

/// A YAML value: its byte range, that of its key, and its children by name or index.
#[derive(Debug, Default)]
pub(super) struct PositionTree {
    /// The file that contains the value. `None` if the value does not come from a file.
    source: Option<SourceText>,
    key: Range<usize>,
    value: Range<usize>,
    parts: BTreeMap<String, PositionTree>,
    /// Whether an error was already reported for this value.
    pub(super) is_refused: bool,
}

impl PositionTree {
    /// Parses a text into the positions of its values, with findings such as duplicate keys. Fails on invalid YAML.
    pub(super) fn read(source: &SourceText) -> Result<(Self, Vec<Finding>), Finding> {
        let parser = Parser::new_from_str(source.text());
        let mut reader = PositionReader {
            source,
            parser,
            findings: Vec::new(),
            size: 0,
            anchor_sizes: BTreeMap::new(),
        };
        let mut root = None;
        loop {
            match reader.next()? {
                (Event::StreamEnd { .. }, _) => {
                    return Ok((root.unwrap_or_default(), reader.findings));
                }
                (event, at) if event.is_node() && root.is_none() => {
                    root = Some(reader.node(&event, at, 0)?);
                }
                (event, at) if event.is_node() => {
                    let message = "the file has more than one YAML document";
                    return Err(source.invalid_yaml(at, message, "keep one of them"));
                }
                _ => {}
            }
        }
    }

    /// Returns the location of a value (`/members/0/name`) or a key (`/members/0/name#`). A missing value gets the
    /// location of its nearest ancestor. A refused value has none.
    pub(super) fn location(&self, pointer: &str, default: &SourceText) -> Option<Location> {
        let path = pointer.strip_suffix('#');
        let mut node = self;
        for name in path.unwrap_or(pointer).split('/').skip(1) {
            match node.parts.get(name) {
                Some(part) if !node.is_refused => node = part,
                _ => break,
            }
        }

        let range = if path.is_some() { &node.key } else { &node.value };
        (!node.is_refused).then(|| node.source.as_ref().unwrap_or(default).location(range.clone()))
    }

    /// Removes and returns the node of a key. A key inside an alias has no node, and gets the position of the alias.
    pub(super) fn take(&mut self, key: &str) -> Self {
        self.parts.remove(&escaped(key)).unwrap_or_else(|| Self {
            source: self.source.clone(),
            key: self.key.clone(),
            value: self.value.clone(),
            ..Self::default()
        })
    }

    pub(super) fn insert(&mut self, key: &str, part: Self) {
        self.parts.insert(escaped(key), part);
    }

    /// Whether the text spells out a null here, and does not merely leave the value empty.
    pub(super) fn is_written_null(&self) -> bool {
        let text = self.source.as_ref().and_then(|source| source.text().get(self.value.clone()));
        matches!(text, Some("null" | "Null" | "NULL" | "~"))
    }

    /// Returns the node at `pointer`, created if it does not exist.
    pub(super) fn part(&mut self, pointer: &str) -> &mut Self {
        let names = pointer.split('/').skip(1);
        names.fold(self, |node, name| node.parts.entry(name.to_owned()).or_default())
    }

    /// Renames a child whose key was misspelt.
    pub(super) fn rename(&mut self, name: &str, meant: &str) {
        if let Some(part) = self.parts.remove(name) {
            self.parts.entry(meant.to_owned()).or_insert(part);
        }
    }
}

struct PositionReader<'t> {
    source: &'t SourceText,
    parser: Parser<'t, StrInput<'t>>,
    findings: Vec<Finding>,
    /// The size of the values so far, with each alias expanded.
    size: usize,
    anchor_sizes: BTreeMap<usize, usize>,
}

impl<'t> PositionReader<'t> {
    fn next(&mut self) -> Result<(Event<'t>, Range<usize>), Finding> {
        let end = self.source.text().len();
        match self.parser.next_event() {
            Some(Ok((event, span))) => Ok((event, span.byte_range().unwrap_or(end..end))),
            Some(Err(error)) => {
                let at = error.marker().byte_offset().unwrap_or(end);
                let help = "check the indentation, the quotes, and the previous line";
                let message = format!("invalid YAML: {}", error.info());
                Err(self.source.invalid_yaml(at..at, message, help))
            }
            None => Ok((Event::stream_end(), end..end)),
        }
    }

    fn node(
        &mut self,
        event: &Event,
        at: Range<usize>,
        depth: usize,
    ) -> Result<PositionTree, Finding> {
        let source = Some(self.source.clone());
        let mut node = PositionTree { source, value: at.clone(), ..PositionTree::default() };
        if depth > MAX_DEPTH {
            let message = format!("the YAML is nested more than {MAX_DEPTH} levels deep");
            return Err(self.source.invalid_yaml(
                at,
                message,
                "a topology file needs only six levels",
            ));
        }

        let size_before = self.size;
        self.count(event, &at)?;
        if let Some(tag) = event.tag().filter(|tag| !tag.is_yaml_core_schema()) {
            let message = format!("unknown YAML tag `{tag}`");
            let finding = self.source.finding(
                Code::UnsupportedYamlTag,
                Some(at),
                message,
                "write the value itself",
            );
            self.findings.push(finding);
        }

        if matches!(event, Event::SequenceStart { .. }) {
            while let Some((event, at)) = self.part(&mut node)? {
                let part = self.node(&event, at, depth + 1)?;
                node.parts.insert(node.parts.len().to_string(), part);
            }
        } else if matches!(event, Event::MappingStart { .. }) {
            while let Some((key, at)) = self.part(&mut node)? {
                self.field(&key, at, &mut node, depth)?;
            }
        }
        self.anchor_sizes.extend(event.anchor_id().map(|id| (id, self.size - size_before)));

        // Only the first line of a multi-line value is shown.
        let first = self.source.text().get(node.value.clone()).and_then(|text| text.lines().next());
        node.value.end = node.value.start + first.map_or(0, |line| line.trim_end().len());
        Ok(node)
    }

    /// Adds a node to the expanded size of the file, and fails if that exceeds the limit.
    fn count(&mut self, event: &Event, at: &Range<usize>) -> Result<(), Finding> {
        self.size += match event.alias_id() {
            // An alias inside its own anchor expands without end.
            Some(id) => self.anchor_sizes.get(&id).copied().unwrap_or(MAX_EXPANDED_SIZE),
            None => 1 + event.scalar().map_or(0, |(text, _)| text.len()),
        };
        if self.size <= MAX_EXPANDED_SIZE {
            return Ok(());
        }

        let message = "YAML aliases expand the file to more than 2 MiB";
        let help = "use fewer aliases: settings for all members belong in the top-level `host`";
        Err(self.source.invalid_yaml(at.clone(), message, help))
    }

    /// Returns the next item of a list or mapping, or `None` at its end.
    fn part(
        &mut self,
        whole: &mut PositionTree,
    ) -> Result<Option<(Event<'t>, Range<usize>)>, Finding> {
        let (event, at) = self.next()?;
        whole.value.end = at.end;
        Ok(event.is_node().then_some((event, at)))
    }

    /// Reads one entry of a mapping, and reports merge keys and duplicate keys.
    fn field(
        &mut self,
        key: &Event,
        at: Range<usize>,
        map: &mut PositionTree,
        depth: usize,
    ) -> Result<(), Finding> {
        let (Some((name, _)), None) = (key.scalar(), key.tag()) else {
            let (message, help) = ("a key is not text", "write a name");
            return Err(self.source.finding(Code::InvalidFieldValue, Some(at), message, help));
        };

        self.node(key, at.clone(), depth)?;
        let (event, value) = self.next()?;
        let mut part = self.node(&event, value, depth + 1)?;
        part.key = at.clone();

        if name == "<<" {
            let (message, help) = ("merge keys are not supported", "write the fields out");
            self.findings.push(self.source.finding(
                Code::UnsupportedYamlMerge,
                Some(at.clone()),
                message,
                help,
            ));
            part.is_refused = true;
        }
        if let Some(first) = map.parts.insert(escaped(name), part) {
            let (message, help) = (format!("duplicate key `{name}`"), "delete one of the two");
            self.findings.push(self.source.finding(
                Code::DuplicateKey,
                [first.key, at],
                message,
                help,
            ));
        }
        Ok(())
    }
}

/// Escapes a name for use in a JSON pointer.
pub(super) fn escaped(name: &str) -> String {
    name.replace('~', "~0").replace('/', "~1")
}
