//! The link that lets a person in: all that their machine has to be told, in one word.
//!
//! ```text
//!   zyi1_ann_<32 digits>_<64 digits>_<8 digits>@10.0.0.1:7401
//!        name secret      SHA-256 of  checksum   where it is taken
//!                         the CA's DER
//! ```
//! As a [`JoinToken`](super::JoinToken) for a node, but that it gives no data key, and says nothing of what the person may do.

use std::fmt;
use std::str::FromStr;

use hex::FromHex;
use zeroize::Zeroizing;

use super::token::{SecretHash, TokenError, checksum};
use crate::holder::is_persons;
use crate::random::{self, RandomError};

const PREFIX: &str = "zyi1";

/// Lets one person in, from one machine. As secret as a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Invitation {
    /// What the person is called.
    pub name: String,
    /// SHA-256 of the CA's certificate.
    pub ca: [u8; 32],
    /// `HOST:PORT` of the node that takes it.
    pub address: String,
    secret: Zeroizing<[u8; 16]>,
}

impl Invitation {
    /// A new link with a new secret.
    ///
    /// # Errors
    /// The system gave no random bytes.
    pub fn new(name: String, ca: [u8; 32], address: String) -> Result<Self, RandomError> {
        Ok(Self { name, ca, address, secret: Zeroizing::new(random::bytes()?) })
    }

    /// Whether a text looks like one, so that it can be told from other links.
    #[must_use]
    pub fn is_meant(text: &str) -> bool {
        text.trim().starts_with(PREFIX)
    }

    /// The secret, to be told to the node that takes the link and to nobody else.
    #[must_use]
    pub fn secret(&self) -> &[u8] {
        &self.secret[..]
    }

    /// What to keep of the secret.
    #[must_use]
    pub fn secret_hash(&self) -> SecretHash {
        SecretHash::of(self.secret())
    }

    fn without_checksum(&self) -> Zeroizing<String> {
        let secret = Zeroizing::new(hex::encode(&self.secret[..]));
        Zeroizing::new(format!("{PREFIX}_{}_{}_{}", self.name, *secret, hex::encode(self.ca)))
    }
}

impl fmt::Display for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.without_checksum();
        write!(f, "{}_{}@{}", *text, hex::encode(checksum(&text, &self.address)), self.address)
    }
}

/// Without its secret.
impl fmt::Debug for Invitation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Invitation({} at {})", self.name, self.address)
    }
}

impl FromStr for Invitation {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let (token, address) = text.trim().split_once('@').ok_or(TokenError("it has no @ and address"))?;
        let rest = token.strip_prefix(PREFIX).and_then(|rest| rest.strip_prefix('_'));
        let rest = rest.ok_or(TokenError("it doesn't begin with zyi1_"))?;
        // A name may hold the sign that divides the parts.
        let parts: Vec<&str> = rest.rsplitn(4, '_').collect();
        let [sum, ca, secret, name] = parts[..] else { return Err(TokenError("it doesn't have its five parts")) };
        let invitation = Self {
            name: Some(name).filter(|name| is_persons(name)).ok_or(TokenError("its name is invalid"))?.to_owned(),
            ca: FromHex::from_hex(ca).map_err(|_| TokenError("the CA's hash isn't 64 digits"))?,
            address: address.to_owned(),
            secret: Zeroizing::new(FromHex::from_hex(secret).map_err(|_| TokenError("its secret isn't 32 digits"))?),
        };
        let is_whole = FromHex::from_hex(sum).ok() == Some(checksum(&invitation.without_checksum(), address));
        if is_whole { Ok(invitation) } else { Err(TokenError("a character is wrong or missing")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invitation(name: &str) -> Invitation {
        Invitation::new(name.to_owned(), [0xab; 32], "10.0.0.1:7401".to_owned()).unwrap()
    }

    #[test]
    fn a_link_is_read_as_it_was_printed_and_says_no_secret_in_a_log() {
        for name in ["ann", "ann_b", "b.-_1"] {
            let one = invitation(name);
            assert_eq!(format!(" {one}\n").parse::<Invitation>().unwrap(), one);
            assert_eq!(format!("{one:?}"), format!("Invitation({name} at 10.0.0.1:7401)"));
            assert!(Invitation::is_meant(&one.to_string()));
        }
        assert_ne!(invitation("ann").secret_hash(), invitation("ann").secret_hash());
    }

    #[test]
    fn every_changed_or_missing_character_is_noticed() {
        let text = invitation("ann").to_string();
        for at in 0..text.len() {
            let (head, tail) = (&text[..at], &text[at + 1..]);
            assert!(format!("{head}{tail}").parse::<Invitation>().is_err(), "without {at}");
            let other = if text[at..].starts_with('5') { '6' } else { '5' };
            assert!(format!("{head}{other}{tail}").parse::<Invitation>().is_err(), "{other} at {at}");
        }
    }

    #[test]
    fn nobody_is_invited_as_a_node_or_a_group() {
        for name in ["node-3", "clients", "agent-5", "-ann", "an n", ""] {
            assert!(invitation(name).to_string().parse::<Invitation>().is_err(), "{name}");
        }
    }
}
