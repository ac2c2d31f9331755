//! Reads a CA's private key as openssl, cfssl and kubeadm write it: PKCS#1, SEC1 or PKCS#8, each also encrypted.

use crate::live::supplies::CA_PASSWORD;
use std::path::Path;
use std::sync::Arc;

use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt as _, KeyInit, KeyIvInit as _};
use md5::{Digest as _, Md5};
use pem::Pem;
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

use crate::base::finding::{Code, Finding};
use crate::base::input::{Input, decode};
use crate::base::p521::{SUPPORTED_KEYS, signing_key};
use crate::base::text::Text;
use crate::live::supplies::read_file;

/// `name` is the path as the topology file spells it. `ask` prompts for a password that the environment lacks.
pub(super) fn read(
    path: &Path,
    name: &str,
    ask: impl FnOnce(Text) -> Option<String>,
) -> Result<Arc<dyn SigningKey>, Finding> {
    let unusable =
        |why: &str| Code::CannotIssue.refusal(format!("cannot use the CA's key `{name}`: {why}"));
    let bytes = read_file(path, Input::Credentials).map_err(|error| {
        Code::CaKeyAbsent
            .refusal(format!("cannot read the CA's key `{name}`: {error}"))
            .help("put the key at that path; a relative one starts at the topology file")
    })?;
    let mut blocks = pem::parse_many(&*decode(&bytes).text)
        .map_err(|_| unusable("its PEM text is damaged"))?
        .into_iter();
    let block = blocks
        .find(|block| block.tag().ends_with("PRIVATE KEY"))
        .ok_or_else(|| unusable("it has no private key in PEM format"))?;

    let parse = |der: Vec<u8>| signing_key(&PrivateKeyDer::try_from(der).ok()?);
    if block.tag() != "ENCRYPTED PRIVATE KEY" && block.headers().get("DEK-Info").is_none() {
        return parse(block.into_contents()).ok_or_else(|| {
            unusable("its kind or size is unsupported").help(format!("use {SUPPORTED_KEYS}"))
        });
    }

    let password = std::env::var(CA_PASSWORD).ok().filter(|it| !it.is_empty());
    let password = password
        .or_else(|| ask(format!("Password of the CA's key `{name}`: ").into()))
        .filter(|it| !it.is_empty());
    let password = password.ok_or_else(|| {
        Code::CaKeyAbsent
            .refusal(format!("the CA's key `{name}` is encrypted"))
            .help(format!("set {CA_PASSWORD}"))
    })?;
    decrypt(&block, password.as_bytes()).and_then(parse).ok_or_else(|| {
        unusable("the password does not open it")
            .help(format!("check {CA_PASSWORD}"))
            .help(format!("the key must be {SUPPORTED_KEYS}, encrypted with AES or 3DES"))
    })
}

fn decrypt(block: &Pem, password: &[u8]) -> Option<Vec<u8>> {
    let Some(header) = block.headers().get("DEK-Info") else {
        let encrypted = EncryptedPrivateKeyInfoRef::try_from(block.contents()).ok()?;
        return Some(encrypted.decrypt(password).ok()?.as_bytes().to_vec());
    };

    let (cipher, hex) = header.split_once(',')?;
    let bytes = hex
        .as_bytes()
        .chunks(2)
        .map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok());
    let iv = &bytes.collect::<Option<Vec<_>>>()?;
    match cipher {
        "AES-128-CBC" => decrypt_cbc::<aes::Aes128>(block.contents(), password, iv),
        "AES-192-CBC" => decrypt_cbc::<aes::Aes192>(block.contents(), password, iv),
        "AES-256-CBC" => decrypt_cbc::<aes::Aes256>(block.contents(), password, iv),
        "DES-EDE3-CBC" => decrypt_cbc::<des::TdesEde3>(block.contents(), password, iv),
        _ => None,
    }
}

/// Decrypts the format before PKCS#8. Its key is a chain of MD5 digests, salted with the start of the IV.
fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(
    encrypted: &[u8],
    password: &[u8],
    iv: &[u8],
) -> Option<Vec<u8>> {
    let first = Md5::digest([password, iv.get(..8)?].concat());
    let second = Md5::digest([&first[..], password, iv.get(..8)?].concat());
    let key = [first, second].concat();
    cbc::Decryptor::<C>::new_from_slices(key.get(..C::key_size())?, iv)
        .ok()?
        .decrypt_padded_vec::<Pkcs7>(encrypted)
        .ok()
}
