//! Converts a file's bytes to text and back without loss. A comment in Latin-1 must survive an edit.

/// The offset that maps a byte of invalid UTF-8 to a character in the last private-use plane.
const ESCAPE: u32 = 0x10_FE00;

pub(in crate::live::drivers::ssh) fn decode(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            match escaped_byte(character) {
                Some(_) => text.extend(character.to_string().bytes().filter_map(escape)),
                None => text.push(character),
            }
        }
        text.extend(chunk.invalid().iter().copied().filter_map(escape));
    }
    text
}

pub(in crate::live::drivers::ssh) fn encode(text: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    for character in text.chars() {
        match escaped_byte(character) {
            Some(byte) => bytes.push(byte),
            None => bytes.extend(character.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
    bytes
}

fn escape(byte: u8) -> Option<char> {
    char::from_u32(ESCAPE + u32::from(byte))
}

fn escaped_byte(character: char) -> Option<u8> {
    u32::from(character).checked_sub(ESCAPE)?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn every_byte_comes_back(bytes: Vec<u8>, text: String) {
            let all = [&bytes, text.as_bytes(), "\u{10fe41}".as_bytes()].concat();
            assert_eq!(encode(&decode(&all)), all);
        }
    }
}
