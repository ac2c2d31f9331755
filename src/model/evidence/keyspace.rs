//! The space usage of a database, by key and prefix. It has the names of keys, but no values.

use std::fmt::Write as _;
use std::ops::{AddAssign, Range};

use serde::{Deserialize, Serialize};

use crate::base::text::{Text, acts};
use crate::model::evidence::secret_values::is_secret_name;

/// How many bytes of a key's name are shown.
const LONGEST_NAME: usize = 200;

/// The space usage of the keys in one snapshot.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Keyspace {
    /// The member or the file that the snapshot came from.
    pub source: Text,
    pub revision: u64,
    /// The revision of the last compaction. Absent if the history was never compacted.
    pub compacted_revision: Option<u64>,
    pub file_bytes: u64,
    /// The total size of the file's unused pages.
    pub free_bytes: u64,
    pub total: SpaceUsage,
    /// The prefixes that take the most space, sorted by name. Each includes the longer ones that begin with it.
    pub prefixes: Vec<NamedUsage>,
    pub largest_keys: Vec<NamedUsage>,
    pub most_rewritten_keys: Vec<NamedUsage>,
    pub leases: u64,
    pub leases_without_keys: u64,
}

/// The space usage of one prefix or key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NamedUsage {
    pub name: Text,
    #[serde(flatten)]
    pub usage: SpaceUsage,
}

/// The space that some keys take. Bytes are those of names and values, without etcd's own overhead.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SpaceUsage {
    pub keys: u64,
    /// The size of the keys with their current values.
    pub live_bytes: u64,
    /// The number of earlier values and deletions, which a compaction drops.
    pub history_revisions: u64,
    pub history_bytes: u64,
    pub keys_with_lease: u64,
}

impl SpaceUsage {
    pub(crate) const fn bytes(self) -> u64 {
        self.live_bytes + self.history_bytes
    }
}

impl AddAssign for SpaceUsage {
    fn add_assign(&mut self, more: Self) {
        self.keys += more.keys;
        self.live_bytes += more.live_bytes;
        self.history_revisions += more.history_revisions;
        self.history_bytes += more.history_bytes;
        self.keys_with_lease += more.keys_with_lease;
    }
}

impl NamedUsage {
    /// Pairs a usage with a printable form of its key.
    ///
    /// Unprintable bytes are written as `\xNN`, and so are the backslash and the backtick, which would end the name in
    /// a message. A password is written as `***`.
    pub(crate) fn new(key: &[u8], usage: SpaceUsage) -> Self {
        let mut key = key.to_vec();
        if let Some(password) = password_in(&key) {
            key.splice(password, *b"***");
        }

        let mut name = String::new();
        for chunk in key.get(..LONGEST_NAME).unwrap_or(&key).utf8_chunks() {
            for character in chunk.valid().chars() {
                // `Text` would hide all that is before the `@`, except a scheme.
                let hides_more =
                    character == '@' && name.contains(':') && !name.ends_with("://***");
                let is_special = ['\\', '`'].contains(&character) || hides_more;
                if acts(character) || is_special {
                    escape(character.encode_utf8(&mut [0; 4]).as_bytes(), &mut name);
                } else {
                    name.push(character);
                }
            }
            escape(chunk.invalid(), &mut name);
        }

        if key.len() > LONGEST_NAME {
            name.push('…');
        }
        Self { name: name.into(), usage }
    }
}

/// The part of a key that may hold a password: from a `:` to the last `@`, or all that follows a secret's name.
pub(crate) fn password_in(key: &[u8]) -> Option<Range<usize>> {
    // Most keys are ruled out without a copy. `PASSWORD:`, `PASSWD:` and `PWD:` all end in `D:`.
    let has_mark =
        key.iter().any(|byte| matches!(byte, b'@' | b'%' | b'=' | b'"' | b'\'' | b' ' | b'+'));
    if !has_mark && !key.array_windows().any(|pair| matches!(pair, [b'D' | b'd', b':'])) {
        return None;
    }

    let (places, text) = decoded(key);
    let parts = [login_in(&text), secret_parameter_in(&text)].into_iter().flatten();
    let part = parts
        .filter(|part| !part.is_empty())
        .reduce(|one, other| one.start.min(other.start)..one.end.max(other.end))?;

    let place = |index: usize| places.get(index).copied().unwrap_or(key.len());
    Some(place(part.start)..place(part.end))
}

/// Percent-decodes a key into upper-case ASCII, and returns each character's offset in the key too. Service registries
/// percent-encode URLs, wholly or in part, and some of them twice.
fn decoded(key: &[u8]) -> (Vec<usize>, String) {
    let (mut places, mut text, mut place) = (Vec::new(), String::new(), 0);
    while let Some(&byte) = key.get(place) {
        let encoded = ["%25", "%"].into_iter().find_map(|mark| {
            let digits = key.get(place..)?.strip_prefix(mark.as_bytes())?.get(..2)?;
            Some((u8::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()?, mark.len() + 2))
        });
        let (byte, length) = encoded.unwrap_or((if byte == b'+' { b' ' } else { byte }, 1));

        let character = char::from(byte);
        text.push(if character.is_ascii() { character.to_ascii_uppercase() } else { '?' });
        places.push(place);
        place += length;
    }
    (places, text)
}

/// Finds the credentials in a URL or login: from after the first `:` or `://` to the last `@`.
fn login_in(text: &str) -> Option<Range<usize>> {
    let (_, rest) = text.split_once(':')?;
    Some(text.len() - rest.strip_prefix("//").unwrap_or(rest).len()..text.rfind('@')?)
}

/// Finds the text that follows the name of a secret, as in `?api_key=…`, `"token":…`, `password:…` and `--password …`.
fn secret_parameter_in(text: &str) -> Option<Range<usize>> {
    text.match_indices(['=', ':', ' ']).find_map(|(index, mark)| {
        let before = text.get(..index)?;
        let is_of_name = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
        let unquoted = before.trim_end_matches([' ', '"', '\'', '\\', '[', ']']);
        let name = unquoted.rsplit(|c| !is_of_name(c)).next()?;
        let is_password = ["PASSWORD", "PASSWD", "PWD"].iter().any(|word| name.ends_with(word));

        let assigns = match mark {
            // `token:42` is an ordinary key.
            ":" => is_password || before.ends_with(['"', '\'']),
            " " => name.starts_with("--"),
            _ => true,
        };

        // In a store of keys, `key=` is no secret.
        let is_secret = is_password || name == "AUTH" || (is_secret_name(name) && name != "KEY");
        (assigns && is_secret).then_some(index + 1..text.len())
    })
}

fn escape(bytes: &[u8], name: &mut String) {
    for byte in bytes {
        // Writing to a `String` cannot fail.
        let _ = write!(name, "\\x{byte:02x}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_visible_text() {
        let name =
            |key: &[u8]| NamedUsage::new(key, SpaceUsage::default()).name.as_str().to_owned();
        assert_eq!(name("/größe/<b> a".as_bytes()), "/größe/<b> a");
        assert_eq!(name(b"\x1b[2J\n\xff`\\"), r"\x1b[2J\x0a\xff\x60\x5c");
        assert_eq!(name("\u{202e}".as_bytes()), r"\xe2\x80\xae");
        assert_eq!(name(&[b'a'; 300]), "a".repeat(200) + "…");
    }

    #[test]
    fn a_password_is_hidden() {
        let long = format!("/db/redis://:{}@h", "p".repeat(300));
        for (key, shown) in [
            ("/db/postgres://app:p/w @`d@h:5432/x", "/db/postgres://***@h:5432/x"),
            (&long, "/db/redis://***@h"),
            ("/dsn/app:pw@tcp(h)", r"/dsn/app:***\x40tcp(h)"),
            ("/a/amqp%3A%2F%2Fapp%3Apw%40h", "/a/amqp%3A%2F%2F***%40h"),
            ("/a/h?user=app&Password=p&w", "/a/h?user=app&Password=***"),
            (r#"/b/{"user":"u","password":"p"}"#, r#"/b/{"user":"u","password":***"#),
            ("/é/h?key=1&api_key=p", "/é/h?key=1&api_key=***"),
            ("/g/h%3Ftoken%3Dp", "/g/h%3Ftoken%3D***"),
            ("/h/redis:%2F%2Fu:p%40h", "/h/redis:%2F%2F***%40h"),
            ("/i/host=h password = p", "/i/host=h password =***"),
            ("/j/mysql --password p", "/j/mysql --password ***"),
            ("/k/{'user': 'u', 'token': 'p'}", "/k/{'user': 'u', 'token':***"),
            (r#"/l/"{\"token\":\"p\"}""#, r#"/l/"{\x5c"token\x5c":***"#),
            ("/m/Password:p", "/m/Password:***"),
            ("/n/pg%253A%252F%252Fu%253Ap%2540h", "/n/pg%253A%252F%252F***%2540h"),
            ("/o/h?user[password]=p", "/o/h?user[password]=***"),
            ("/p/--password+p", "/p/--password+***"),
            ("/q/h?auth=p", "/q/h?auth=***"),
            ("token:42:id:7", "token:42:id:7"),
            ("/registry/secrets/a=b", "/registry/secrets/a=b"),
            ("/users/ann@example.com/port:80", "/users/ann@example.com/port:80"),
        ] {
            assert_eq!(NamedUsage::new(key.as_bytes(), SpaceUsage::default()).name.as_str(), shown);
        }
    }
}
