//! Minimal protobuf support for etcd's log: varint and length-delimited fields.

use std::iter;

use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
    uint64,
};

/// Returns the number in a field, or 0 if the field is absent.
pub(super) fn number(message: &[u8], field: u32) -> u64 {
    numbers(message, field).next().unwrap_or_default()
}

/// Returns the numbers in a repeated field.
pub(super) fn numbers(message: &[u8], field: u32) -> impl Iterator<Item = u64> {
    fields(message).filter(move |(found, ..)| *found == field).map(|(_, number, _)| number)
}

/// Returns the bytes, string or message in a field; empty if the field is absent.
pub(super) fn part(message: &[u8], field: u32) -> &[u8] {
    parts(message, field).next().unwrap_or_default()
}

/// Returns the bytes, texts or messages in a repeated field.
pub(super) fn parts(message: &[u8], field: u32) -> impl Iterator<Item = &[u8]> {
    fields(message).filter(move |(found, ..)| *found == field).map(|(.., part)| part)
}

/// Whether a message can be read to its end.
pub(super) fn is_whole(mut message: &[u8]) -> bool {
    while !message.is_empty() {
        // Every revision of a database passes through here, and most of its fields are small.
        if let Some(rest) = after_short_field(message) {
            message = rest;
            continue;
        }

        let Ok((field, kind)) = decode_key(&mut message) else { return false };
        if skip_field(kind, field, &mut message, DecodeContext::default()).is_err() {
            return false;
        }
    }
    true
}

/// A fast path that skips a message's first field, and returns the rest. It only handles a one-byte tag followed by a
/// value or length of up to three bytes.
fn after_short_field(message: &[u8]) -> Option<&[u8]> {
    let [tag @ 0x08..0x80, rest @ ..] = message else { return None };
    let ([low, middle, high], rest) = match *rest {
        [low @ ..0x80, ref rest @ ..] => ([low, 0, 0], rest),
        [low, middle @ ..0x80, ref rest @ ..] => ([low, middle, 0], rest),
        [low, middle, high @ ..0x80, ref rest @ ..] => ([low, middle, high], rest),
        _ => return None,
    };

    let digit = |byte: u8| usize::from(byte & 0x7f);
    match tag & 7 {
        0 => Some(rest),
        2 => rest.get(digit(low) | digit(middle) << 7 | digit(high) << 14..),
        _ => None,
    }
}

/// Iterates over the fields as (field number, value or length, bytes). Stops where the message is damaged.
pub(super) fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, u64, &[u8])> {
    iter::from_fn(move || {
        let (field, kind) = decode_key(&mut message).ok()?;
        let number = decode_varint(&mut message).ok()?;
        let length = match kind {
            WireType::Varint => 0,
            WireType::LengthDelimited => usize::try_from(number).ok()?,
            _ => return None,
        };
        let (part, rest) = message.split_at_checked(length)?;
        message = rest;
        Some((field, number, part))
    })
}

/// Encodes a message with `numbers` in its first fields, followed by a bytes field with `part` unless that is empty.
pub(super) fn encode(numbers: &[u64], part: &[u8]) -> Vec<u8> {
    let (mut message, mut field) = (Vec::new(), 1);
    for number in numbers {
        uint64::encode(field, number, &mut message);
        field += 1;
    }

    if !part.is_empty() {
        encode_key(field, WireType::LengthDelimited, &mut message);
        encode_varint(part.len().try_into().unwrap_or_default(), &mut message);
        message.extend(part);
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_whole_only_with_its_last_byte() {
        for length in [1, 127, 128, 16_383, 16_384, 1 << 21] {
            let mut message = encode(&[0, 300, 70_000, u64::MAX], &vec![0; length]);
            assert!(is_whole(&message), "{length}");
            message.pop();
            assert!(!is_whole(&message), "{length}");
        }
    }
}
