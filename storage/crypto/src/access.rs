//! Tokens for programs that can't use certificates: `zyt_` and hexadecimal digits.
//!
//! ```text
//!   zyt_ | id of the principal, 16 | the token's number, 16 | secret, 64
//! ```
//! The cluster keeps the secret's hash, under the principal and the number. The secret is 32 random bytes, so a plain SHA-256 of it can be
//! shown to anybody: there is nothing to guess. Whoever makes a token makes it on their own machine, and it is shown there once.
//!
//! Links and sessions of the console are tokens with another beginning ([`TokenKind`]). Their hash covers the beginning, so that nobody can
//! pass one kind off as another.

use std::fmt;
use std::str::FromStr;

use hex::FromHex;
use sha2::{Digest, Sha256};
use zeroize::Zeroizing;

use crate::random::{self, RandomError};

/// What a token is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TokenKind {
    /// For a program.
    Program,
    /// A link to the console, which can only be exchanged for a session.
    Link,
    /// A session of somebody who has a certificate.
    Session,
    /// A session of somebody whom an `OpenID` provider has named.
    OpenId,
}

impl TokenKind {
    const ALL: [Self; 4] = [Self::Program, Self::Link, Self::Session, Self::OpenId];

    fn beginning(self) -> &'static str {
        match self {
            Self::Program => "zyt_",
            Self::Link => "zyl_",
            Self::Session => "zys_",
            Self::OpenId => "zyo_",
        }
    }
}

/// What a program shows instead of a certificate.
#[derive(Clone)]
pub struct AccessToken {
    /// The id of the principal whose it is.
    pub principal: u64,
    /// Its number among theirs.
    pub number: u64,
    /// What it is for.
    pub kind: TokenKind,
    secret: Zeroizing<[u8; 32]>,
}

/// A text that is no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid access token: expected `zyt_` and 96 hexadecimal digits; create one with `zyflow auth token`")]
pub struct AccessTokenError;

impl AccessToken {
    /// A new one of that principal.
    ///
    /// # Errors
    /// The system gave no random bytes.
    pub fn generate(principal: u64) -> Result<Self, RandomError> {
        let number = u64::from_be_bytes(random::bytes()?);
        Ok(Self { principal, number, kind: TokenKind::Program, secret: Zeroizing::new(random::bytes()?) })
    }

    /// What the cluster keeps of the secret.
    #[must_use]
    pub fn hash(&self) -> [u8; 32] {
        let kind = if self.kind == TokenKind::Program { "" } else { self.kind.beginning() };
        Sha256::digest(Zeroizing::new([kind.as_bytes(), self.secret.as_slice()].concat()).as_slice()).into()
    }
}

/// Without the secret.
impl fmt::Debug for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessToken")
            .field("principal", &self.principal)
            .field("number", &self.number)
            .finish_non_exhaustive()
    }
}

/// With the secret: for whoever will show it.
impl fmt::Display for AccessToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let secret = Zeroizing::new(hex::encode(self.secret.as_slice()));
        write!(f, "{}{:016x}{:016x}{}", self.kind.beginning(), self.principal, self.number, *secret)
    }
}

impl FromStr for AccessToken {
    type Err = AccessTokenError;

    fn from_str(text: &str) -> Result<Self, AccessTokenError> {
        let parts = |kind: TokenKind| Some((kind, text.strip_prefix(kind.beginning())?));
        let (kind, digits) = TokenKind::ALL.into_iter().find_map(parts).ok_or(AccessTokenError)?;
        let bytes: Zeroizing<[u8; 48]> = Zeroizing::new(FromHex::from_hex(digits).map_err(|_| AccessTokenError)?);
        let number = |at: usize| bytes[at..at + 8].iter().fold(0, |number: u64, byte| number << 8 | u64::from(*byte));
        let mut secret = Zeroizing::new([0; 32]);
        secret.copy_from_slice(&bytes[16..]);
        Ok(Self { principal: number(0), number: number(8), kind, secret })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_with_another_beginning_is_another_token() {
        let shown = AccessToken::generate(77).unwrap().to_string();
        let hash = |kind: TokenKind| shown.replace("zyt_", kind.beginning()).parse::<AccessToken>().unwrap().hash();
        assert_eq!(std::collections::BTreeSet::from(TokenKind::ALL.map(hash)).len(), TokenKind::ALL.len());
    }

    #[test]
    fn a_token_is_read_as_it_was_shown_and_debugging_tells_no_secret() {
        let token = AccessToken::generate(77).unwrap();
        let shown = token.to_string();
        let read: AccessToken = shown.parse().unwrap();
        assert_eq!((read.principal, read.number, read.hash()), (77, token.number, token.hash()));
        assert_ne!(AccessToken::generate(77).unwrap().hash(), token.hash());
        assert!(!format!("{token:?}").contains(&shown[36..]));
    }

    #[test]
    fn what_is_cut_or_of_something_else_is_no_token() {
        let shown = AccessToken::generate(1).unwrap().to_string();
        for bad in
            ["", "zyt_", &shown[..99], &shown[4..], &format!("{shown}0"), &shown.replace("zyt_", "zyj_"), "zyt_é"]
        {
            assert_eq!(bad.parse::<AccessToken>().unwrap_err(), AccessTokenError, "{bad}");
        }
    }
}
