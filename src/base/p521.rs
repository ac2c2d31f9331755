//! ECDSA on the P-521 curve, which Go supports but the `ring` crate does not.

use std::sync::{Arc, LazyLock};

use p521::SecretKey;
use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use p521::ecdsa::{Signature, SigningKey, VerifyingKey};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{self, public_key_to_spki};
use rustls::{SignatureAlgorithm, SignatureScheme};
use sha2::{Digest as _, Sha256, Sha384, Sha512};

type VerificationAlgorithm = &'static dyn SignatureVerificationAlgorithm;

/// Returns the cryptography for TLS.
#[expect(
    deprecated,
    reason = "ring lacks post-quantum key exchange, but needs nothing more than a C compiler to build"
)]
pub(crate) fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// The signature algorithms that TLS verifies: those of `ring`, followed by those for P-521.
///
/// The order matters. TLS 1.3 uses the first algorithm of a scheme. In TLS 1.2 a scheme names only the hash,
/// and a server picks the first scheme that it can use. That must not be SHA-512, which ring lacks for the
/// other curves.
pub(crate) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    const SHA256: VerificationAlgorithm = &EcdsaP521::Sha256;
    const SHA384: VerificationAlgorithm = &EcdsaP521::Sha384;
    const SHA512: VerificationAlgorithm = &EcdsaP521::Sha512;

    let of_ring = provider().signature_verification_algorithms;
    let extended = of_ring.mapping.iter().map(|&(scheme, algorithms)| {
        let more: &[VerificationAlgorithm] = match scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => &[SHA256],
            SignatureScheme::ECDSA_NISTP384_SHA384 => &[SHA384],
            _ => &[],
        };
        (scheme, &*[algorithms, more].concat().leak())
    });

    let own: (_, &[VerificationAlgorithm]) = (SCHEME, &[SHA512]);
    WebPkiSupportedAlgorithms {
        all: [of_ring.all, &[SHA256, SHA384, SHA512]].concat().leak(),
        mapping: extended.chain([own]).collect::<Vec<_>>().leak(),
    }
});

const SCHEME: SignatureScheme = SignatureScheme::ECDSA_NISTP521_SHA512;

/// A P-521 signature verifier for each hash. OpenSSL signs certificates with SHA-256 by default, and Go with SHA-512.
#[derive(Debug)]
enum EcdsaP521 {
    Sha256,
    Sha384,
    Sha512,
}

impl SignatureVerificationAlgorithm for EcdsaP521 {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = VerifyingKey::from_sec1_bytes(key).or(Err(InvalidSignature))?;
        let signature = Signature::from_der(signature).or(Err(InvalidSignature))?;
        let hash = match self {
            Self::Sha256 => Sha256::digest(message).to_vec(),
            Self::Sha384 => Sha384::digest(message).to_vec(),
            Self::Sha512 => Sha512::digest(message).to_vec(),
        };
        key.verify_prehash(&hash, &signature).or(Err(InvalidSignature))
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P521
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        match self {
            Self::Sha256 => alg_id::ECDSA_SHA256,
            Self::Sha384 => alg_id::ECDSA_SHA384,
            Self::Sha512 => alg_id::ECDSA_SHA512,
        }
    }
}

/// Reads a private key of any kind that `ring` supports, or on this curve.
pub(crate) fn signing_key(der: &PrivateKeyDer<'_>) -> Option<Arc<dyn sign::SigningKey>> {
    let own = || {
        SecretKey::from_der(der.secret_der())
            .ok()
            .map(|key| -> Arc<dyn sign::SigningKey> { Arc::new(P521PrivateKey(key.into())) })
    };
    ring::sign::any_supported_type(der).ok().or_else(own)
}

/// The kinds of key that [`signing_key`] reads.
pub(crate) const SUPPORTED_KEYS: &str =
    "RSA with 2048 to 4096 bits, ECDSA on P-256, P-384 or P-521, or Ed25519";

#[derive(Clone, Debug)]
struct P521PrivateKey(SigningKey);

impl sign::SigningKey for P521PrivateKey {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn sign::Signer>> {
        offered.contains(&SCHEME).then(|| -> Box<dyn sign::Signer> { Box::new(self.clone()) })
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        let point = self.0.verifying_key().to_sec1_point(false);
        Some(public_key_to_spki(&alg_id::ECDSA_P521, point))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl sign::Signer for P521PrivateKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rustls::Error> {
        let signed: Result<Signature, _> = self.0.try_sign(message);
        let signature = signed.map_err(|error| rustls::Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SCHEME
    }
}
