//! Text that remembers where each of its characters was written.
//!
//! A value may pass through many layers before etcd gets it: continued lines, systemd's quotes, specifiers,
//! variables, a shell's quotes. Each layer derives a [`TracedText`] from the previous one, its parent. A
//! replacement travels in the opposite direction: each layer quotes it for its parent, until it reaches a file
//! or a variable.

use std::ops::Range;
use std::rc::Rc;

use crate::model::etcd_config::FileEdit;
use crate::model::etcd_config::text::quoting::{Quote, Quoting};

/// Marks where an empty value was written, so that the value can be replaced. No argument or variable can
/// contain this character.
pub(in crate::model::etcd_config) const NOTHING: char = '\0';

/// Text in which each character can be traced back to its position in a file.
#[derive(Clone)]
pub(in crate::model::etcd_config) struct TracedText(Rc<TracedLayer>);

struct TracedLayer {
    chars: Vec<TracedChar>,
    parent: LayerParent,
    /// This text's range in its parent, including its quotes.
    raw: Range<usize>,
    quoting: Quoting,
}

enum LayerParent {
    File(String),
    Text(TracedText),
}

#[derive(Clone)]
pub(in crate::model::etcd_config) struct TracedChar {
    pub value: char,
    /// The parent's characters that produced this one, such as `\n`, `%H` or `${NAME}`.
    pub at: Range<usize>,
    pub quote: Quote,
    pub reference: Option<VariableReference>,
    /// Describes the construct at this position, if only the host can evaluate it: "a command substitution".
    pub unknown: Option<&'static str>,
}

/// The variable from which a character was expanded, and the character's index in its value.
#[derive(Clone)]
pub(in crate::model::etcd_config) struct VariableReference {
    pub variable: Rc<str>,
    pub index: usize,
}

/// The result of a replacement: a change to a file or to a variable.
pub(in crate::model::etcd_config) enum TextReplacement {
    File(FileSplice),
    Variable { name: String, range: Range<usize>, new: String },
}

/// A file with one part replaced.
pub(in crate::model::etcd_config) struct FileSplice {
    pub path: String,
    pub before: String,
    pub new: String,
    pub after: String,
}

/// Decides which variables a replacement may change. A reference to any other variable is overwritten instead.
pub(in crate::model::etcd_config) type EditableVariableFilter<'a> = &'a dyn Fn(&str) -> bool;

impl TracedChar {
    pub(in crate::model::etcd_config) fn new(value: char, at: Range<usize>) -> Self {
        Self { value, at, quote: Quote::None, reference: None, unknown: None }
    }

    pub(in crate::model::etcd_config) fn unknown(what: &'static str, at: Range<usize>) -> Self {
        Self { unknown: Some(what), ..Self::new(char::REPLACEMENT_CHARACTER, at) }
    }

    pub(in crate::model::etcd_config) fn quoted(self, quote: Quote) -> Self {
        Self { quote, ..self }
    }
}

impl TextReplacement {
    fn into_variable(self) -> Option<String> {
        match self {
            Self::File(_) => None,
            Self::Variable { name, .. } => Some(name),
        }
    }
}

impl TracedText {
    pub(in crate::model::etcd_config) fn file(path: &str, text: &str) -> Self {
        let chars =
            text.chars().enumerate().map(|(at, c)| TracedChar::new(c, at..at + 1)).collect();
        let parent = LayerParent::File(path.to_owned());
        Self(Rc::new(TracedLayer { chars, parent, raw: 0..0, quoting: Quoting::Verbatim }))
    }

    /// Creates a child layer from the `chars` that a parser produced from the range `raw` of this text.
    pub(in crate::model::etcd_config) fn derive(
        &self,
        quoting: Quoting,
        raw: Range<usize>,
        mut chars: Vec<TracedChar>,
    ) -> Self {
        if quoting != Quoting::Verbatim {
            chars = without_needless_marks(chars);
        }
        if chars.is_empty() {
            chars.push(TracedChar::new(NOTHING, raw.clone()));
        }
        Self(Rc::new(TracedLayer { chars, parent: LayerParent::Text(self.clone()), raw, quoting }))
    }

    pub(in crate::model::etcd_config) fn slice(&self, range: Range<usize>) -> Self {
        let chars = range.clone().filter_map(|at| self.copy(at)).collect();
        self.derive(Quoting::Verbatim, range, chars)
    }

    /// Returns a copy of a character, for use in the next layer.
    pub(in crate::model::etcd_config) fn copy(&self, at: usize) -> Option<TracedChar> {
        let c = self.chars().get(at)?;
        Some(TracedChar { unknown: c.unknown, ..TracedChar::new(c.value, at..at + 1) })
    }

    /// Returns the file in which this text is written. For an expanded variable, that is the file with the reference.
    pub(in crate::model::etcd_config) fn path(&self) -> &str {
        match &self.0.parent {
            LayerParent::File(path) => path,
            LayerParent::Text(parent) => parent.path(),
        }
    }

    pub(in crate::model::etcd_config) fn chars(&self) -> &[TracedChar] {
        &self.0.chars
    }

    pub(in crate::model::etcd_config) fn get(&self, at: usize) -> Option<char> {
        self.chars().get(at).map(|c| c.value)
    }

    pub(in crate::model::etcd_config) fn len(&self) -> usize {
        self.chars().len()
    }

    /// Returns the first position from `start` on whose character satisfies `is_wanted`, or else the length.
    pub(in crate::model::etcd_config) fn find(
        &self,
        start: usize,
        is_wanted: impl Fn(char) -> bool,
    ) -> usize {
        (start..self.len()).find(|&at| self.get(at).is_some_and(&is_wanted)).unwrap_or(self.len())
    }

    pub(in crate::model::etcd_config) fn text(&self) -> String {
        self.part(0..self.len())
    }

    pub(in crate::model::etcd_config) fn part(&self, range: Range<usize>) -> String {
        range.filter_map(|at| self.get(at)).filter(|&c| c != NOTHING).collect()
    }

    /// Returns the text with `new` in place of `range`.
    pub(in crate::model::etcd_config) fn with(&self, range: Range<usize>, new: &str) -> String {
        format!("{}{new}{}", self.part(0..range.start), self.part(range.end..self.len()))
    }

    /// Returns the edit that replaces the whole source file with `text`.
    pub(in crate::model::etcd_config) fn edit(&self, text: String) -> FileEdit {
        FileEdit { path: self.path().to_owned(), text }
    }

    /// Splits `NAME=value` at the first `=`.
    pub(in crate::model::etcd_config) fn assignment(&self) -> Option<(String, Self)> {
        let equals = self.find(0, |c| c == '=');
        (equals < self.len()).then(|| (self.part(0..equals), self.slice(equals + 1..self.len())))
    }

    /// Describes the first construct in the text that only the host can evaluate, if there is one.
    pub(in crate::model::etcd_config) fn unknown(&self) -> Option<&'static str> {
        self.chars().iter().find_map(|c| c.unknown)
    }

    /// Whether this is an empty variable without quotes, which gives no argument at all.
    pub(in crate::model::etcd_config) fn vanishes(&self) -> bool {
        matches!(self.0.quoting, Quoting::SplitWord | Quoting::ShellWord)
            && self.chars().iter().all(|c| c.value == NOTHING && c.quote == Quote::None)
    }

    /// Whether the text was written without quotes or escapes.
    pub(in crate::model::etcd_config) fn is_verbatim(&self) -> bool {
        self.0.raw.len() == self.len()
    }

    /// Returns the first kind of quote that the text was written with.
    pub(in crate::model::etcd_config) fn quote(&self) -> Quote {
        self.chars()
            .iter()
            .map(|c| c.quote)
            .find(|&quote| quote != Quote::None)
            .unwrap_or(Quote::None)
    }

    /// Returns the variable that a replacement of `range` would change.
    pub(in crate::model::etcd_config) fn variable_at(
        &self,
        range: Range<usize>,
        follows: EditableVariableFilter,
    ) -> Option<String> {
        self.replace(range, "", follows).into_variable()
    }

    /// Returns the variable that adding words after this one would change.
    pub(in crate::model::etcd_config) fn variable_with_words(
        &self,
        follows: EditableVariableFilter,
    ) -> Option<String> {
        self.add_words(&["word".to_owned()], follows).into_variable()
    }

    /// Replaces `range` with `new`, quoting it for each parent layer until it reaches a file or a variable.
    pub(in crate::model::etcd_config) fn replace(
        &self,
        range: Range<usize>,
        new: &str,
        follows: EditableVariableFilter,
    ) -> TextReplacement {
        let parent = match &self.0.parent {
            LayerParent::Text(parent) => parent,
            LayerParent::File(path) => {
                let before = self.part(0..range.start);
                let after = self.part(range.end..self.len());
                return TextReplacement::File(FileSplice {
                    path: path.clone(),
                    before,
                    new: new.into(),
                    after,
                });
            }
        };

        if let Some((name, range)) = self.followed(&range, follows) {
            return TextReplacement::Variable { name, range, new: new.to_owned() };
        }

        let wide = self.widened(&range);
        let new = [&self.part(wide.start..range.start), new, &self.part(range.end..wide.end)];
        let new = new.concat();
        let (at, quote) = self.in_parent(&wide);
        if !self.is_quoted_at(&at, follows) {
            return parent.replace(at, &new, follows);
        }

        if let Some(quoted) =
            quote.and_then(|quote| self.0.quoting.within(quote, &new, &self.text()))
        {
            return parent.replace(at, &quoted, follows);
        }

        let whole = self.0.quoting.word(self.quote(), &self.with(wide, &new));
        parent.replace(self.0.raw.clone(), &whole, follows)
    }

    /// Removes this word with its quotes. The blanks around it stay.
    pub(in crate::model::etcd_config) fn remove_word(
        &self,
        follows: EditableVariableFilter,
    ) -> TextReplacement {
        match &self.0.parent {
            LayerParent::Text(parent) if self.is_word(follows) => {
                parent.replace(self.0.raw.clone(), "", follows)
            }
            LayerParent::Text(parent) => parent.remove_word(follows),
            LayerParent::File(_) => self.replace(0..self.len(), "", follows),
        }
    }

    /// Adds words after this one.
    pub(in crate::model::etcd_config) fn add_words(
        &self,
        words: &[String],
        follows: EditableVariableFilter,
    ) -> TextReplacement {
        let LayerParent::Text(parent) = &self.0.parent else {
            return self.replace(self.len()..self.len(), &words.join(" "), follows);
        };

        let mut words = words.to_vec();
        if self.is_quoted_at(&self.0.raw, follows) {
            words = words.iter().map(|word| self.0.quoting.word(Quote::None, word)).collect();
        }

        if !self.is_word(follows) {
            return parent.add_words(&words, follows);
        }
        if self.vanishes() && parent.followed(&self.0.raw, follows).is_some() {
            return parent.replace(self.0.raw.clone(), &words.join(" "), follows);
        }
        parent.replace(self.0.raw.end..self.0.raw.end, &format!(" {}", words.join(" ")), follows)
    }

    /// Returns the variable from which all of `range` was expanded, and the corresponding range in its value, if
    /// `follows` allows editing that variable.
    fn followed(
        &self,
        range: &Range<usize>,
        follows: EditableVariableFilter,
    ) -> Option<(String, Range<usize>)> {
        // An insertion belongs to the character before it.
        let last = self.chars().get(range.end.checked_sub(1)?)?;
        let first = self.chars().get(range.start.min(range.end - 1))?;
        let reference = last.reference.as_ref().filter(|reference| follows(&reference.variable))?;
        let end = reference.index + 1;
        let start = end.checked_sub(range.len())?;
        (first.at == last.at).then(|| (reference.variable.to_string(), start..end))
    }

    /// Widens a range to whole specifiers and references, which cannot be replaced in part.
    fn widened(&self, range: &Range<usize>) -> Range<usize> {
        let is_inside = |at: usize| {
            let before = at.checked_sub(1).and_then(|at| self.chars().get(at));
            before.zip(self.chars().get(at)).is_some_and(|(one, other)| one.at == other.at)
        };
        let start = (0..=range.start).rfind(|&at| !is_inside(at)).unwrap_or(0);
        let end = (range.end..=self.len()).find(|&at| !is_inside(at)).unwrap_or(self.len());
        start..end
    }

    /// Returns the corresponding range in the parent, and its quote if the range begins and ends in the
    /// same kind of quote.
    fn in_parent(&self, range: &Range<usize>) -> (Range<usize>, Option<Quote>) {
        let first = self.chars().get(range.start);
        let last = range.end.checked_sub(1).and_then(|at| self.chars().get(at));
        match (first, last) {
            (Some(first), Some(last)) if !range.is_empty() => {
                (first.at.start..last.at.end, (first.quote == last.quote).then_some(first.quote))
            }
            (_, Some(last)) => (last.at.end..last.at.end, Some(last.quote)),
            (Some(first), None) => (first.at.start..first.at.start, Some(first.quote)),
            (None, None) => (self.0.raw.clone(), None),
        }
    }

    /// Whether this layer's quoting applies at a range of the parent. A shell's quoting applies only outside a
    /// variable's value, and that of systemd's `$NAME` splitting only inside one.
    fn is_quoted_at(&self, at: &Range<usize>, follows: EditableVariableFilter) -> bool {
        let LayerParent::Text(parent) = &self.0.parent else { return false };
        let is_in_variable = parent.followed(at, follows).is_some();
        match self.0.quoting {
            Quoting::ShellWord => !is_in_variable,
            Quoting::SplitWord => is_in_variable,
            _ => true,
        }
    }

    /// Whether this is the layer at which blanks separate words.
    fn is_word(&self, follows: EditableVariableFilter) -> bool {
        match self.0.quoting {
            Quoting::UnitWord | Quoting::ShellWord => true,
            Quoting::SplitWord => self.is_quoted_at(&self.0.raw, follows),
            _ => false,
        }
    }
}

/// Drops the empty-value marker [`NOTHING`] wherever it cannot be a whole value. There it would separate `\` or `$`
/// from the next character.
fn without_needless_marks(chars: Vec<TracedChar>) -> Vec<TracedChar> {
    let values: Vec<char> = chars.iter().map(|c| c.value).collect();
    let is_needed = |at: usize| {
        let (before, after) = values.split_at(at);
        let before = before.iter().rfind(|&&c| c != NOTHING);
        let after = after.iter().find(|&&c| c != NOTHING);
        before.is_none_or(|&c| " \t=\"'".contains(c))
            && after.is_none_or(|&c| " \t;\"'".contains(c))
    };

    let kept = chars.into_iter().enumerate().filter(|(at, c)| c.value != NOTHING || is_needed(*at));
    kept.map(|(_, c)| c).collect()
}
