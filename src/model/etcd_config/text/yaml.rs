//! Parses YAML and JSON with the byte range of each value. It follows YAML 1.1, as etcd and the kubelet do.

mod edit;
mod resolved;

use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;

use granit_parser::{Event, Parser, ScalarStyle, StrInput, StructureStyle};

pub(in crate::model::etcd_config) use edit::{double_quoted, inline, string};

/// The nesting limit. A manifest has about ten levels.
const MAX_DEPTH: usize = 64;
/// The maximum number of nodes in a document with its aliases expanded, which can grow exponentially.
const MAX_NODES: usize = 50_000;

pub(in crate::model::etcd_config) struct YamlDocument<'t> {
    text: &'t str,
    pub root: YamlNode,
}

#[derive(Clone, Default)]
pub(in crate::model::etcd_config) struct YamlNode {
    range: Range<usize>,
    pub content: YamlContent,
}

#[derive(Clone, Default)]
pub(in crate::model::etcd_config) enum YamlContent {
    #[default]
    Null,
    Scalar {
        text: String,
        style: YamlScalarStyle,
    },
    List {
        items: Vec<YamlNode>,
        is_flow: bool,
    },
    Mapping {
        fields: Vec<YamlField>,
        is_flow: bool,
    },
    /// An alias, `*name`. It exposes no text, items or fields, so that no edit reaches the anchor through it.
    Alias(Rc<YamlNode>),
}

#[derive(Clone)]
pub(in crate::model::etcd_config) struct YamlField {
    key: YamlNode,
    pub value: YamlNode,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::model::etcd_config) enum YamlScalarStyle {
    Plain,
    SingleQuoted,
    DoubleQuoted,
    Block,
}

pub(in crate::model::etcd_config) enum YamlError {
    /// The text has a YAML syntax error on this line.
    Invalid { line: usize },
    /// The text uses this unsupported feature, or exceeds this limit. The rest of it may not have been parsed.
    Unsupported(&'static str),
}

impl<'t> YamlDocument<'t> {
    /// Parses the first YAML document. Go's parser ignores the others.
    pub(in crate::model::etcd_config) fn read(text: &'t str) -> Result<Self, YamlError> {
        Ok(Self { text, root: YamlReader::new(text, None).document()?.unwrap_or_default() })
    }

    /// Reads the only document, which may have aliases and merge keys. [`YamlNode::resolved`] follows them.
    pub(in crate::model::etcd_config) fn read_with_aliases(
        text: &'t str,
    ) -> Result<Self, YamlError> {
        let mut reader = YamlReader::new(text, Some(BTreeMap::new()));
        let root = reader.document()?.unwrap_or_default();
        while let Some(further) = reader.document()? {
            if !matches!(further.content, YamlContent::Null) {
                return Err(YamlError::Unsupported("several YAML documents"));
            }
        }
        Ok(Self { text, root })
    }
}

impl YamlNode {
    /// Returns the value of a field. If two fields have the same name, the last one wins.
    pub(in crate::model::etcd_config) fn get(&self, name: &str) -> Option<&Self> {
        self.fields().iter().rfind(|field| field.name() == name).map(|field| &field.value)
    }

    pub(in crate::model::etcd_config) fn at(&self, path: &[&str]) -> Option<&Self> {
        path.iter().try_fold(self, |node, name| node.get(name))
    }

    pub(in crate::model::etcd_config) fn fields(&self) -> &[YamlField] {
        match &self.content {
            YamlContent::Mapping { fields, .. } => fields,
            _ => &[],
        }
    }

    pub(in crate::model::etcd_config) fn items(&self) -> &[Self] {
        match &self.content {
            YamlContent::List { items, .. } => items,
            _ => &[],
        }
    }

    /// Returns the items of the list in a field, or an empty slice if there is no such list.
    pub(in crate::model::etcd_config) fn list(&self, name: &str) -> &[Self] {
        self.get(name).map_or(&[], Self::items)
    }

    pub(in crate::model::etcd_config) fn text(&self) -> Option<&str> {
        match &self.content {
            YamlContent::Scalar { text, .. } => Some(text),
            _ => None,
        }
    }

    pub(in crate::model::etcd_config) fn text_of(&self, name: &str) -> Option<&str> {
        self.get(name)?.text()
    }

    pub(in crate::model::etcd_config) fn boolean(&self) -> Option<bool> {
        self.plain().and_then(boolean)
    }

    pub(in crate::model::etcd_config) fn integer(&self) -> Option<i128> {
        self.plain().and_then(integer)
    }

    /// Returns the text of a scalar that is neither a number nor a boolean.
    pub(in crate::model::etcd_config) fn string(&self) -> Option<&str> {
        match self.plain() {
            Some(plain) if !is_string(plain) => None,
            _ => self.text(),
        }
    }

    fn plain(&self) -> Option<&str> {
        if self.style() != Some(YamlScalarStyle::Plain) {
            return None;
        }
        self.text()
    }

    fn style(&self) -> Option<YamlScalarStyle> {
        match self.content {
            YamlContent::Scalar { style, .. } => Some(style),
            _ => None,
        }
    }

    fn is_flow(&self) -> bool {
        matches!(
            self.content,
            YamlContent::List { is_flow: true, .. } | YamlContent::Mapping { is_flow: true, .. }
        )
    }
}

impl YamlField {
    pub(in crate::model::etcd_config) fn name(&self) -> &str {
        self.key.text().unwrap_or_default()
    }
}

impl YamlError {
    pub(in crate::model::etcd_config) fn why(&self) -> String {
        match self {
            Self::Invalid { line } => format!("line {line} is invalid YAML"),
            Self::Unsupported(what) => format!("it has {what}"),
        }
    }
}

struct YamlReader<'t> {
    text: &'t str,
    parser: Parser<'t, StrInput<'t>>,
    /// The anchors seen so far, by id. `None` if aliases and merge keys are refused.
    anchors: Option<BTreeMap<usize, YamlAnchor>>,
    /// The number of nodes so far, with aliases expanded.
    nodes: usize,
}

struct YamlAnchor {
    node: Rc<YamlNode>,
    nodes: usize,
}

impl<'t> YamlReader<'t> {
    fn new(text: &'t str, anchors: Option<BTreeMap<usize, YamlAnchor>>) -> Self {
        Self { text, parser: Parser::new_from_str(text), anchors, nodes: 0 }
    }

    fn document(&mut self) -> Result<Option<YamlNode>, YamlError> {
        loop {
            match self.next()? {
                (Event::StreamEnd { .. }, _) => return Ok(None),
                (event, at) if event.is_node() => return self.node(event, at, 0).map(Some),
                _ => {}
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'t>, Range<usize>), YamlError> {
        let end = self.text.len();
        match self.parser.next_event() {
            Some(Ok((event, span))) => Ok((event, span.byte_range().unwrap_or(end..end))),
            Some(Err(error)) => Err(YamlError::Invalid { line: error.marker().line() }),
            None => Ok((Event::stream_end(), end..end)),
        }
    }

    fn node(
        &mut self,
        event: Event,
        mut range: Range<usize>,
        depth: usize,
    ) -> Result<YamlNode, YamlError> {
        if depth > MAX_DEPTH {
            return Err(YamlError::Unsupported("too many levels"));
        }
        if event.tag().is_some() {
            return Err(YamlError::Unsupported("a YAML tag"));
        }

        let (anchor_id, nodes_before) = (event.anchor_id(), self.nodes);
        self.nodes += 1;
        let content = match event {
            Event::Scalar { value, style, .. } => {
                let written = self.text.get(range.clone()).unwrap_or_default();
                range.end = range.start + written.trim_end_matches([' ', '\t', '\r', '\n']).len();
                scalar(&value, style)
            }
            Event::SequenceStart { style, .. } => {
                let is_flow = style == StructureStyle::Flow;
                YamlContent::List { items: self.children(&mut range, is_flow, depth)?, is_flow }
            }
            Event::MappingStart { style, .. } => {
                let is_flow = style == StructureStyle::Flow;
                let mut nodes = self.children(&mut range, is_flow, depth)?.into_iter();
                let next = || Some(YamlField { key: nodes.next()?, value: nodes.next()? });
                let fields: Vec<YamlField> = std::iter::from_fn(next).collect();
                if self.anchors.is_none() && fields.iter().any(|field| field.name() == "<<") {
                    return Err(YamlError::Unsupported("a YAML merge key"));
                }
                YamlContent::Mapping { fields, is_flow }
            }
            _ => self.alias(&event)?,
        };

        let node = YamlNode { range, content };
        if let Some((anchors, id)) = self.anchors.as_mut().zip(anchor_id) {
            anchors.insert(
                id,
                YamlAnchor { node: Rc::new(node.clone()), nodes: self.nodes - nodes_before },
            );
        }
        Ok(node)
    }

    fn alias(&mut self, event: &Event) -> Result<YamlContent, YamlError> {
        let anchor = event.alias_id().and_then(|id| self.anchors.as_ref()?.get(&id));
        let anchor = anchor.ok_or(YamlError::Unsupported("a YAML alias"))?;
        self.nodes += anchor.nodes;
        if self.nodes > MAX_NODES {
            return Err(YamlError::Unsupported("too many YAML aliases"));
        }
        Ok(YamlContent::Alias(Rc::clone(&anchor.node)))
    }

    /// Reads the children of a collection. Also extends the collection's range to its closing bracket, or to
    /// its last value without the comments that follow.
    fn children(
        &mut self,
        whole: &mut Range<usize>,
        is_flow: bool,
        depth: usize,
    ) -> Result<Vec<YamlNode>, YamlError> {
        let mut children = Vec::new();
        loop {
            let (event, at) = self.next()?;
            if !event.is_node() {
                whole.end = if is_flow { at.start + 1 } else { whole.end };
                return Ok(children);
            }
            let child = self.node(event, at, depth + 1)?;
            whole.end = if child.range.is_empty() { whole.end } else { child.range.end };
            children.push(child);
        }
    }
}

fn scalar(text: &str, style: ScalarStyle) -> YamlContent {
    let style = match style {
        ScalarStyle::Plain { .. } if is_null(text) => return YamlContent::Null,
        ScalarStyle::Plain { .. } => YamlScalarStyle::Plain,
        ScalarStyle::SingleQuoted { .. } => YamlScalarStyle::SingleQuoted,
        ScalarStyle::DoubleQuoted { .. } => YamlScalarStyle::DoubleQuoted,
        _ => YamlScalarStyle::Block,
    };
    YamlContent::Scalar { text: text.to_owned(), style }
}

fn is_null(plain: &str) -> bool {
    matches!(plain, "" | "~" | "null" | "Null" | "NULL")
}

fn boolean(plain: &str) -> Option<bool> {
    match plain {
        "y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON" | "true" | "True" | "TRUE" => {
            Some(true)
        }
        "n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF" | "false" | "False" | "FALSE" => {
            Some(false)
        }
        _ => None,
    }
}

/// Parses an integer. `8e9` counts too, because the conversion to JSON turns it into an integer.
fn integer(plain: &str) -> Option<i128> {
    crate::model::etcd_config::flag_types::number(plain)
        .or_else(|| float(plain)?.to_string().parse().ok())
}

fn float(plain: &str) -> Option<f64> {
    if !plain.contains(|c: char| c.is_ascii_digit()) {
        return None;
    }
    plain.replace('_', "").parse().ok()
}

fn is_string(plain: &str) -> bool {
    let is_number = !plain.starts_with('_') && (integer(plain).is_some() || float(plain).is_some());
    !is_null(plain) && boolean(plain).is_none() && !is_number
}
