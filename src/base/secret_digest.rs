//! A digest that shows whether a secret has changed, and that is slow to check guesses against.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::base::text::sha256;

/// bcrypt's cost, which is also etcd's default for passwords: about 60 ms for each secret. Like the rest of the
/// algorithm, it cannot change without making every recorded secret look changed.
const COST: u32 = 10;

/// The salted bcrypt digest of a secret, in hex.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub struct SecretDigest(String);

impl SecretDigest {
    /// Computes the digest of a variable's value. The salt comes from the variable's name, because a file must give the
    /// same plan on every machine, and a cluster's name and id can change while its secrets stay.
    pub(crate) fn new(variable: &str, value: &str) -> Self {
        let label = format!("etcdplan secret\0{variable}\0");
        let mut salt = [0; 16];
        for (byte, from_label) in salt.iter_mut().zip(Sha256::digest(&label)) {
            *byte = from_label;
        }

        // bcrypt takes at most 72 bytes, so it gets 64 that depend on the whole value.
        let input = sha256([label.as_str(), value].concat().as_bytes());
        let slow = bcrypt::bcrypt(COST, salt, input.as_bytes());
        Self(format!("{:.32}", sha256(&slow)))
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
        let ending_in = |last| SecretDigest::new("TOKEN", &format!("{:a<200}{last}", ""));
        assert_ne!(ending_in('x'), ending_in('y'));
    }

    /// Clusters have these digests on record.
    #[test]
    fn the_algorithm_stays_the_same() {
        assert_eq!(
            SecretDigest::new("TOKEN", "hunter2").to_string(),
            "238dce776c84feef0e0d792436a5eeb7"
        );
    }
}
