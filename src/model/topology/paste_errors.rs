//! Finds what copying YAML from a web page or a chat can add: code fences and unusual spaces. A YAML error does
//! not make these visible.

use crate::base::finding::Finding;
use crate::model::topology::source::SourceText;

/// Returns the finding for the first code fence or unusual space in a text, and a clean copy: fences and zero-width
/// spaces are removed, and other unusual spaces become plain ones.
pub(super) fn find(source: &SourceText) -> Option<(Finding, String)> {
    let (mut first, mut clean, mut start) = (None, String::new(), 0);
    for line in source.text().split_inclusive('\n') {
        if line.trim_start().starts_with("```") {
            let at = start..start + line.trim_end().len();
            let (message, help) = ("invalid YAML: a Markdown code fence", "delete this line");
            first.get_or_insert_with(|| source.invalid_yaml(at, message, help));
            clean.push('\n');
        } else {
            let before_comment = line.split('#').next().unwrap_or_default();
            if let Some((at, odd)) =
                before_comment.char_indices().find(|(_, character)| is_odd_space(*character))
            {
                let at = start + at..start + at + odd.len_utf8();
                let message = format!("invalid YAML: {} (U+{:04X})", name(odd), u32::from(odd));
                let help = "replace each one with a plain space, or delete it if it has no width";
                first.get_or_insert_with(|| source.invalid_yaml(at, message, help));
            }
            clean += &line.replace(ZERO_WIDTH, "").replace(is_odd_space, " ");
        }
        start += line.len();
    }
    first.map(|finding| (finding, clean))
}

const ZERO_WIDTH: [char; 2] = ['\u{200b}', '\u{2060}'];

fn is_odd_space(character: char) -> bool {
    (character.is_whitespace() && !character.is_ascii()) || ZERO_WIDTH.contains(&character)
}

fn name(space: char) -> &'static str {
    match space {
        '\u{a0}' | '\u{2007}' | '\u{202f}' => "a no-break space",
        _ if ZERO_WIDTH.contains(&space) => "a zero-width space",
        _ => "an unusual space",
    }
}
