//! A digest that shows whether a secret has changed, and that is slow to check guesses against.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::base::text::sha256;

/// bcrypt's cost, which is also etcd's default for passwords: about 60 ms for each secret. Like the rest of the
/// algorithm, it cannot change without making every recorded secret look changed.
const COST: u32 = 10;

/// The salted bcrypt digest of a secret, as `SALT-ID:DIGEST` in hex.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct SecretDigest(String);

impl SecretDigest {
    /// Computes the digest of a variable's value. The salt comes from the names of the cluster and the variable, because
    /// a file must give the same plan on every machine.
    pub(crate) fn new(cluster: &str, variable: &str, value: &str) -> Self {
        let names = format!("etcdplan secret\0{cluster}\0{variable}\0");
        let mut salt = [0; 16];
        for (byte, from_names) in salt.iter_mut().zip(Sha256::digest(&names)) {
            *byte = from_names;
        }

        // bcrypt takes at most 72 bytes, so it gets 64 that depend on the whole value.
        let input = sha256([names.as_str(), value].concat().as_bytes());
        let slow = bcrypt::bcrypt(COST, salt, input.as_bytes());
        Self(format!("{:.8}:{:.32}", sha256(&salt), sha256(&slow)))
    }

    pub(crate) fn stored(text: &str) -> Self {
        Self(text.to_owned())
    }

    /// Whether both digests have the same salt, so that they can be compared. Renaming a cluster changes its salts.
    pub(crate) fn has_salt_of(&self, other: &Self) -> bool {
        self.0.split(':').next() == other.0.split(':').next()
    }
}

impl fmt::Display for SecretDigest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_of_a_long_secret_counts() {
        let ending_in = |last| SecretDigest::new("prod", "TOKEN", &format!("{:a<200}{last}", ""));
        assert_ne!(ending_in('x'), ending_in('y'));
    }

    /// Clusters have these digests on record.
    #[test]
    fn the_algorithm_stays_the_same() {
        assert_eq!(
            SecretDigest::new("prod", "TOKEN", "hunter2").to_string(),
            "02a06640:d43222e68ddfaea6147b430752d8db7e"
        );
    }
}
