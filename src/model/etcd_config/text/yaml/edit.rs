//! Changes one value of a YAML or JSON text, in the style of its neighbours. Each edit returns the new text.

use std::ops::Range;

use serde_json::{Map, Value, json};

use crate::model::etcd_config::text::lines;
use crate::model::etcd_config::text::lines::BLANKS;
use crate::model::etcd_config::text::yaml::{
    YamlContent, YamlDocument, YamlField, YamlNode, YamlScalarStyle, is_string,
};

impl YamlDocument<'_> {
    /// Sets the field at `path` below a mapping, and creates the mappings on the way.
    pub(in crate::model::etcd_config) fn set(
        &self,
        mapping: &YamlNode,
        path: &[&str],
        value: &Value,
    ) -> String {
        let Some((name, rest)) = path.split_first() else { return self.text.to_owned() };
        let nested = || rest.iter().rfold(value.clone(), |value, name| json!({ *name: value }));
        match mapping.fields().iter().rfind(|field| field.name() == *name) {
            Some(old)
                if !rest.is_empty() && matches!(old.value.content, YamlContent::Mapping { .. }) =>
            {
                self.set(&old.value, rest, value)
            }
            Some(old) => self.replace_field(mapping, old, &nested()),
            None => self.add_field(mapping, name, &nested()),
        }
    }

    /// Replaces a scalar, or a list in brackets.
    pub(in crate::model::etcd_config) fn replace(
        &self,
        parent: &YamlNode,
        old: &YamlNode,
        value: &Value,
    ) -> String {
        let like = old.style();
        let new =
            if parent.is_flow() { self.in_brackets(value, like) } else { styled(value, like) };
        self.with(old.range.clone(), &new)
    }

    /// Appends items to a list that is not empty.
    pub(in crate::model::etcd_config) fn push(&self, list: &YamlNode, values: &[Value]) -> String {
        let Some(item) = list.items().last() else { return self.text.to_owned() };
        if list.is_flow() {
            let new: Vec<_> =
                values.iter().map(|value| self.in_brackets(value, item.style())).collect();
            return self.add_in_brackets(item.range.clone(), &new.join(", "));
        }

        let indentation = " ".repeat(self.column(self.dash_of(item)));
        let new = values.iter().map(|value| self.block_item(value, &indentation, item.style()));
        self.add_lines(list.range.end, &new.collect::<Vec<_>>().join(lines::newline(self.text)))
    }

    /// Removes the last field with this name.
    pub(in crate::model::etcd_config) fn remove_field(
        &self,
        mapping: &YamlNode,
        name: &str,
    ) -> String {
        let ranges: Vec<_> = mapping.fields().iter().map(|field| self.range_of(field)).collect();
        let index = mapping.fields().iter().rposition(|field| field.name() == name);
        self.remove(&ranges, index.map_or(0..0, |index| index..index + 1), mapping.is_flow())
    }

    pub(in crate::model::etcd_config) fn remove_items(
        &self,
        list: &YamlNode,
        indices: Range<usize>,
    ) -> String {
        let start =
            |item: &YamlNode| if list.is_flow() { item.range.start } else { self.dash_of(item) };
        let ranges: Vec<_> = list.items().iter().map(|item| start(item)..item.range.end).collect();
        self.remove(&ranges, indices, list.is_flow())
    }

    /// Replaces the range `part` of a scalar's value, which must span whole words, and keeps the line folding. `new` is
    /// not escaped, so the caller must parse the result again.
    pub(in crate::model::etcd_config) fn splice(
        &self,
        scalar: &YamlNode,
        part: Range<usize>,
        new: &str,
    ) -> Option<String> {
        let start = self.position(scalar, part.start)?;
        Some(self.with(start..self.position(scalar, part.end)?, new))
    }

    /// Returns a line break with its indentation if the word at this offset of a scalar's value begins a
    /// line, or else a space.
    pub(in crate::model::etcd_config) fn gap_before(
        &self,
        scalar: &YamlNode,
        offset: usize,
    ) -> Option<String> {
        Some(self.gap_at(self.position(scalar, offset)?))
    }

    fn gap_at(&self, at: usize) -> String {
        let head = lines::last_line(self.part(0..at));
        let newline = lines::newline(self.text);
        if head.trim().is_empty() { format!("{newline}{head}") } else { " ".to_owned() }
    }

    /// Maps a word boundary in a scalar's value to its position in the document.
    ///
    /// Folding changes only whitespace, so the other characters are matched. Matching starts from the end, because a
    /// block scalar begins with a header.
    fn position(&self, scalar: &YamlNode, offset: usize) -> Option<usize> {
        let is_quoted = matches!(
            scalar.style()?,
            YamlScalarStyle::SingleQuoted | YamlScalarStyle::DoubleQuoted
        );
        let rest = scalar.text()?.get(offset..)?;
        let mut at = scalar.range.end - usize::from(is_quoted);
        for c in rest.chars().rev().filter(|c| !c.is_whitespace()) {
            at = self.part(0..at).rfind(c)?;
        }
        let is_start = rest.starts_with(|c: char| !c.is_whitespace());
        Some(if is_start { at } else { self.part(0..at).trim_end().len() })
    }

    fn replace_field(&self, mapping: &YamlNode, old: &YamlField, value: &Value) -> String {
        let is_scalar = old.value.style().is_some_and(|style| style != YamlScalarStyle::Block);
        if is_scalar && !value.is_object() || old.value.is_flow() && !old.value.items().is_empty() {
            return self.replace(mapping, &old.value, value);
        }

        let range = self.range_of(old);
        let after_colon = self.after_colon(old)..range.end;
        if mapping.is_flow() {
            return self.with(after_colon, &format!(" {}", self.in_brackets(value, None)));
        }

        let first = old.value.items().first();
        let column = self.column(first.map_or(range.start, |first| self.dash_of(first)));
        let style = first.map_or(self.usual_style(mapping), YamlNode::style);
        self.with(after_colon, &self.block_value(value, &" ".repeat(column), style))
    }

    fn add_field(&self, mapping: &YamlNode, name: &str, value: &Value) -> String {
        let style = self.usual_style(mapping);
        let last = mapping.fields().last().map(|last| self.range_of(last));
        if mapping.is_flow() {
            let key_style = mapping.fields().last().and_then(|last| last.key.style());
            let key = self.in_brackets(&name.into(), key_style);
            let new = format!("{key}: {}", self.in_brackets(value, style));
            let inside = mapping.range.start + 1;
            return match last {
                Some(last) => self.add_in_brackets(last, &new),
                None => self.with(inside..inside, &new),
            };
        }

        let indentation = " ".repeat(last.as_ref().map_or(0, |last| self.column(last.start)));
        let new = format!("{indentation}{name}:{}", self.block_value(value, &indentation, style));
        if let Some(last) = last {
            return self.add_lines(last.end, &new);
        }
        let separator = if self.text.is_empty() || self.text.ends_with('\n') { "" } else { "\n" };
        format!("{}{separator}{new}{}", self.text, lines::newline(self.text))
    }

    fn add_in_brackets(&self, last: Range<usize>, new: &str) -> String {
        self.with(last.end..last.end, &format!(",{}{new}", self.gap_at(last.start)))
    }

    /// Adds lines after the line that contains the position `after`.
    fn add_lines(&self, after: usize, new: &str) -> String {
        let rest = self.part(after..self.text.len());
        let end = after + rest.find(['\r', '\n']).unwrap_or(rest.len());
        self.with(end..end, &format!("{}{new}", lines::newline(self.text)))
    }

    /// Removes the entries at `indices` with their separators. `all` has the range of every entry in the collection.
    fn remove(&self, all: &[Range<usize>], indices: Range<usize>, is_flow: bool) -> String {
        let removed = all.get(indices.clone()).unwrap_or_default();
        let Some((first, last)) = removed.first().zip(removed.last()) else {
            return self.text.to_owned();
        };

        let range = first.start..last.end;
        let before = indices.start.checked_sub(1).and_then(|index| all.get(index));
        let head = lines::last_line(self.part(0..range.start));
        let rest = self.part(range.end..self.text.len());
        let range = match (before, all.get(indices.end)) {
            _ if !is_flow && head.trim_matches(BLANKS).is_empty() => {
                let tail = rest.split_inclusive('\n').next().unwrap_or_default();
                range.start - head.len()..range.end + tail.len()
            }
            (_, Some(next)) => range.start..next.start,
            (Some(before), None) => before.end..range.end,
            (None, None) => range,
        };
        self.with(range, "")
    }

    /// Formats a value in block style, to follow the colon of a key with this indentation.
    fn block_value(
        &self,
        value: &Value,
        indentation: &str,
        style: Option<YamlScalarStyle>,
    ) -> String {
        let newline = lines::newline(self.text);
        let lines: Vec<String> = match value {
            Value::Array(items) if !items.is_empty() => {
                items.iter().map(|item| self.block_item(item, indentation, style)).collect()
            }
            Value::Object(fields) => self.block_fields(fields, &format!("{indentation}  "), style),
            scalar => return format!(" {}", styled(scalar, style)),
        };
        format!("{newline}{}", lines.join(newline))
    }

    fn block_item(
        &self,
        value: &Value,
        indentation: &str,
        style: Option<YamlScalarStyle>,
    ) -> String {
        let item = match value {
            Value::Object(fields) => self.block_fields(fields, &format!("{indentation}  "), style),
            other => vec![styled(other, style)],
        };
        format!("{indentation}- {}", item.join(lines::newline(self.text)).trim_start())
    }

    fn block_fields(
        &self,
        fields: &Map<String, Value>,
        indentation: &str,
        style: Option<YamlScalarStyle>,
    ) -> Vec<String> {
        let line = |(name, value)| {
            format!("{indentation}{name}:{}", self.block_value(value, indentation, style))
        };
        fields.iter().map(line).collect()
    }

    /// Formats a value inside brackets. A document that is entirely in brackets is treated as JSON, which has
    /// only double quotes.
    fn in_brackets(&self, value: &Value, like: Option<YamlScalarStyle>) -> String {
        let has_comma = value.as_str().is_some_and(|text| text.contains(','));
        let needs_quotes =
            like != Some(YamlScalarStyle::SingleQuoted) && (has_comma || self.root.is_flow());
        styled(value, if needs_quotes { Some(YamlScalarStyle::DoubleQuoted) } else { like })
    }

    /// Returns the quoting style for a new value: that of the last string in `mapping`, or else of the last string at
    /// the document's top level.
    fn usual_style(&self, mapping: &YamlNode) -> Option<YamlScalarStyle> {
        let fields = self.root.fields().iter().chain(mapping.fields());
        fields.map(|field| &field.value).rfind(|value| value.string().is_some())?.style()
    }

    fn range_of(&self, field: &YamlField) -> Range<usize> {
        let value = &field.value.range;
        field.key.range.start..if value.is_empty() { self.after_colon(field) } else { value.end }
    }

    fn after_colon(&self, field: &YamlField) -> usize {
        let end = field.key.range.end;
        self.part(end..self.text.len()).find(':').map_or(end, |colon| end + colon + 1)
    }

    fn dash_of(&self, item: &YamlNode) -> usize {
        self.part(0..item.range.start).rfind('-').unwrap_or(item.range.start)
    }

    fn column(&self, at: usize) -> usize {
        lines::last_line(self.part(0..at)).trim_start_matches('\u{feff}').chars().count()
    }

    fn part(&self, range: Range<usize>) -> &str {
        self.text.get(range).unwrap_or_default()
    }

    fn with(&self, range: Range<usize>, new: &str) -> String {
        [self.part(0..range.start), new, self.part(range.end..self.text.len())].concat()
    }
}

/// Formats a string as a YAML scalar, with quotes if it needs them.
pub(in crate::model::etcd_config) fn string(text: &str) -> String {
    // Go's YAML parser also reads dates and `1:30` as other types than strings.
    let has_plain_start = text.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        || text.starts_with("--") && !text.starts_with("---");
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-./:=,@+%".contains(c);
    if has_plain_start && text.chars().all(is_plain) && !text.ends_with(':') && is_string(text) {
        return text.to_owned();
    }
    double_quoted(text)
}

/// Puts a string in double quotes, with escapes that YAML and JSON read alike.
pub(in crate::model::etcd_config) fn double_quoted(text: &str) -> String {
    let escaped = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        _ if is_printable(c) => c.to_string(),
        _ => format!("\\u{:04x}", u32::from(c)),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}

/// Formats a value as JSON on one line, with spaces as a person would write them.
pub(in crate::model::etcd_config) fn inline(value: &Value) -> String {
    match value {
        Value::String(text) => double_quoted(text),
        Value::Array(items) => {
            format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", "))
        }
        Value::Object(fields) => {
            let field = |(name, value)| format!("\"{name}\": {}", inline(value));
            format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

/// Formats a value on one line, for use outside brackets, in the style `like` if possible.
fn styled(value: &Value, like: Option<YamlScalarStyle>) -> String {
    match (value, like) {
        (Value::String(text), Some(YamlScalarStyle::SingleQuoted))
            if text.chars().all(is_printable) =>
        {
            format!("'{}'", text.replace('\'', "''"))
        }
        (Value::String(text), like) if like != Some(YamlScalarStyle::DoubleQuoted) => string(text),
        (other, _) => inline(other),
    }
}

fn is_printable(c: char) -> bool {
    !c.is_control() && !matches!(c, '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}
