//! How text is quoted so that each kind of parser reads it back unchanged.

/// The quotes around a character.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model::etcd_config) enum Quote {
    None,
    Single,
    Double,
}

/// A kind of parser, which determines the characters that need quoting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::model::etcd_config) enum Quoting {
    Verbatim,
    /// Unit text in which specifiers such as `%H` are expanded.
    Specifiers,
    /// Text in which variables are expanded: `${NAME}` in `ExecStart=` or Compose, and `$(NAME)` in a manifest.
    Variables,
    /// A word of a unit, with the escapes of C.
    UnitWord,
    /// A word of a variable that systemd splits.
    SplitWord,
    /// A word with a shell's quoting: in `sh -c`, a wrapper script or a Compose command.
    ShellWord,
    /// A value in an environment file.
    FileValue,
}

impl Quote {
    pub(in crate::model::etcd_config) fn opened_by(c: char) -> Option<Self> {
        match c {
            '\'' => Some(Self::Single),
            '"' => Some(Self::Double),
            _ => None,
        }
    }

    fn mark(self) -> &'static str {
        match self {
            Self::None => "",
            Self::Single => "'",
            Self::Double => "\"",
        }
    }
}

/// Returns text as one word of a unit's directive, in which nothing is expanded.
pub(crate) fn unit_word(text: &str) -> String {
    Quoting::Specifiers.word(Quote::None, &Quoting::UnitWord.word(Quote::None, text))
}

impl Quoting {
    /// Quotes a whole word or value in the style `like`, unless the text needs different quotes.
    pub(in crate::model::etcd_config) fn word(self, like: Quote, text: &str) -> String {
        let quote = match (self, like) {
            (Self::Verbatim | Self::Specifiers | Self::Variables, _) => Quote::None,
            (_, Quote::None) if self.is_plain(text) => Quote::None,
            (Self::FileValue, Quote::None) if text.is_empty() => Quote::None,
            (Self::FileValue, Quote::Single) if text.contains('\'') => Quote::Double,
            // Such words are usually nested in the double quotes of the layer below, so prefer single quotes.
            (Self::ShellWord | Self::SplitWord, Quote::None) => Quote::Single,
            (_, Quote::None) => Quote::Double,
            (_, like) => like,
        };
        format!("{0}{1}{0}", quote.mark(), self.escaped(quote, text))
    }

    /// Quotes a part of the word `whole`, for a position inside `quote`. Returns `None` if the whole word
    /// must be quoted again.
    pub(in crate::model::etcd_config) fn within(
        self,
        quote: Quote,
        text: &str,
        whole: &str,
    ) -> Option<String> {
        match (self, quote) {
            _ if text.is_empty() => Some(String::new()),
            // In an environment file, a quote is special only at the start of a value.
            (Self::FileValue, Quote::None) => {
                let has_blanks = whole.contains(' ') && !text.ends_with(' ');
                let are_plain = |words: &str| words.split(' ').all(|word| self.is_plain(word));
                let is_plain = has_blanks && text.strip_prefix(" -").is_some_and(are_plain);
                (is_plain || self.is_plain(text)).then(|| text.to_owned())
            }
            (Self::FileValue, Quote::Single) if text.contains('\'') => None,
            (_, Quote::None) => Some(self.word(quote, text)),
            _ => Some(self.escaped(quote, text)),
        }
    }

    /// Whether a text needs no quotes.
    fn is_plain(self, text: &str) -> bool {
        // People also load environment files into a shell, so those get the shell's quotes.
        let signs = match self {
            Self::UnitWord | Self::SplitWord => "_-./:=,@+%$*?[]{}()",
            _ => "_-./:=,@+%",
        };
        !text.is_empty() && text.chars().all(|c| c.is_alphanumeric() || signs.contains(c))
    }

    fn escaped(self, quote: Quote, text: &str) -> String {
        let mut escaped = String::new();
        for c in text.chars() {
            let is_mark = Quote::opened_by(c) == Some(quote);
            match (self, c) {
                (Self::Specifiers, '%') | (Self::Variables, '$') => escaped.extend([c, c]),
                (Self::UnitWord, '\n') => escaped.push_str("\\n"),
                (Self::UnitWord, '\r') => escaped.push_str("\\r"),
                (Self::UnitWord | Self::SplitWord, _) if is_mark || c == '\\' => {
                    escaped.extend(['\\', c]);
                }
                (Self::ShellWord, '\'') if is_mark => escaped.push_str("'\\''"),
                (Self::ShellWord | Self::FileValue, '"' | '\\' | '$' | '`')
                    if quote == Quote::Double =>
                {
                    escaped.extend(['\\', c]);
                }
                _ => escaped.push(c),
            }
        }
        escaped
    }
}
