//! The life of an invitation or node token, without I/O.
//!
//! ```text
//!   unused ── a key redeems it ──> waiting ── approved ──> active ──> revoked
//!      └──────────────┬───────────────┘
//!          expired, revoked, or cancelled by its issuer's removal
//! ```
//! Only the first key can redeem it. That key may repeat its request until the expiry, in case a response was lost.

use std::time::Duration;

use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_crypto::join::SecretHash;
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{Account, Credential, Grant, Principal, Role};

use crate::api_error::denied;

/// People paste tokens into chats and notes, so they are valid for a day at most.
const TTL_MAX: Duration = Duration::from_hours(24);
const TTL_DEFAULT: Duration = Duration::from_hours(1);
/// Unused node tokens at one time.
const TOKENS_MAX: usize = 64;
/// Unused invitations at one time: a large team that starts on one day.
const INVITATIONS_MAX: usize = 1_024;

/// When a credential that is created `now` expires.
pub(crate) fn expiry(now: ClusterTime, ttl_ms: Option<u64>) -> ClusterTime {
    ClusterTime(now.0 + zyflow_stdx::time::millis(ttl_ms.map_or(TTL_DEFAULT, Duration::from_millis).min(TTL_MAX)))
}

/// Whether it may still become active.
pub(crate) fn is_pending(credential: &Credential, now: ClusterTime) -> bool {
    !credential.is_approved && !credential.is_revoked && credential.expires > now
}

/// The state for a listing.
pub(crate) fn state(credential: &Credential, now: ClusterTime, is_issuer_removed: bool) -> &'static str {
    match credential {
        Credential { is_revoked: true, .. } => "revoked",
        Credential { is_approved: true, .. } => "active",
        Credential { expires, .. } if *expires <= now => "expired",
        _ if is_issuer_removed => "cancelled",
        Credential { key: Some(_), .. } => "waiting",
        Credential { key: None, .. } => "unused",
    }
}

/// The role that an unused invitation granted, unless it has been changed since.
pub(crate) fn unused_role(invitation: &Credential, user: Option<&Principal>) -> Option<(RecordId, Role)> {
    let (scope, role) = invitation.role.filter(|_| !invitation.is_approved)?;
    (user?.roles.get(&scope) == Some(&role)).then_some((scope, role))
}

/// The id of the node that has this name.
pub(crate) fn node_id(name: &str) -> Option<u64> {
    name.strip_prefix("node-")?.parse().ok()
}

/// The first node id above those of all `members`, past and present, and of all valid or used tokens.
pub(crate) fn next_node_id(all: &[Account], members: impl IntoIterator<Item = u64>, now: ClusterTime) -> u64 {
    let holds_id = |token: &Credential| token.is_approved || is_pending(token, now);
    let reserved = all.iter().filter(|account| account.credentials.iter().any(holds_id));
    reserved.filter_map(|account| node_id(&account.name)).chain(members).max().unwrap_or(0).saturating_add(1)
}

/// Adds a credential to one of `all` accounts. It replaces that account's unused one.
pub(crate) fn add(all: &[Account], account: &mut Account, new: Credential, now: ClusterTime) -> Result<(), ApiError> {
    let is_user = new.grant == Grant::User;
    let (limit, what) = if is_user { (INVITATIONS_MAX, "invitations") } else { (TOKENS_MAX, "join tokens") };
    let pending = all.iter().flat_map(|account| &account.credentials).filter(|other| is_pending(other, now));
    if pending.filter(|other| (other.grant == Grant::User) == is_user).count() >= limit {
        let message = format!("there are {limit} valid {what} already, which is the limit: use or revoke some");
        return Err(ApiError::new(ErrorCode::Overloaded, message));
    }
    account.credentials.retain(|old| old.is_approved);
    account.credentials.push(new);
    Ok(())
}

/// Finds the credential that `key` may redeem with `secret`.
pub(crate) fn redeemable<'a>(
    account: &'a mut Account,
    secret: &[u8],
    key: &str,
    now: ClusterTime,
) -> Result<&'a mut Credential, ApiError> {
    let is_key_revoked = account.lists(key) && account.refuses(key);
    let Account { name, credentials, .. } = account;
    let (what, remedy) = match node_id(name) {
        Some(id) => (format!("the token for node {id}"), "create a new one with `zyflow cluster token`".to_owned()),
        None => (format!("the link for {name}"), format!("ask for a new one from `zyflow invite {name}`")),
    };
    let hash = Some(SecretHash::of(secret));
    let Some(credential) = credentials.iter_mut().find(|known| SecretHash::from_hex(&known.hash) == hash) else {
        return Err(denied(format!("this node doesn't know {what}: {remedy}")));
    };
    let problem = if credential.is_revoked {
        format!("was revoked: {remedy}")
    } else if credential.key.as_ref().is_some_and(|first| first != key) {
        let command = match node_id(name) {
            Some(id) => format!("`zyflow cluster remove {id}` or `zyflow auth remove {name}`, and replace the CA"),
            None => format!("`zyflow auth end {}`", credential.id()),
        };
        format!("was used already, on another machine. If that wasn't you, an administrator must run {command}")
    } else if credential.expires <= now {
        format!("has expired: {remedy}")
    } else if is_key_revoked {
        "can't be used with this machine's revoked key: add --reattach, or delete the key".to_owned()
    } else {
        return Ok(credential);
    };
    Err(denied(format!("{what} {problem}")))
}

/// The part of a key's hash that people compare.
pub(crate) fn short(key: &str) -> String {
    key.chars().take(12).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: ClusterTime = ClusterTime(1_000);

    fn token(id: usize, ttl_ms: u64) -> Account {
        let (hash, expires) = (SecretHash::of(b"secret").to_hex(), expiry(NOW, Some(ttl_ms)));
        let token = Credential { hash, grant: Grant::Learner, expires, ..Credential::default() };
        Account { name: format!("node-{id}"), credentials: vec![token], ..Account::default() }
    }

    fn refusal(account: &mut Account, secret: &[u8], key: &str) -> String {
        redeemable(account, secret, key, NOW).unwrap_err().message
    }

    #[test]
    fn a_token_is_valid_for_one_key() {
        let mut account = token(4, 1);
        assert!(refusal(&mut account, b"guess", "mine").contains("doesn't know"));
        for _ in 0..2 {
            redeemable(&mut account, b"secret", "mine", NOW).unwrap().key = Some("mine".to_owned());
        }
        assert!(refusal(&mut account, b"secret", "theirs").contains("used already"));
        account.credentials[0].is_revoked = true;
        assert!(refusal(&mut account, b"secret", "mine").contains("revoked"));
    }

    #[test]
    fn a_token_expires_and_its_id_is_free_again_unless_it_was_used() {
        let mut all = [token(2, 1), token(3, 0)];
        assert!(refusal(&mut all[1], b"secret", "mine").contains("expired"));
        assert_eq!([next_node_id(&all, [1], NOW), next_node_id(&all, [7], NOW)], [3, 8]);
        all[1].credentials[0].is_approved = true;
        assert_eq!(next_node_id(&all, [1], NOW), 4);
        assert_eq!(expiry(NOW, Some(u64::MAX)).0 - NOW.0, 24 * 3_600_000);
    }

    #[test]
    fn unused_tokens_are_limited() {
        let all: Vec<_> = (0..TOKENS_MAX).map(|id| token(id, 1)).collect();
        let add_to = |others| add(others, &mut Account::default(), all[0].credentials[0].clone(), NOW);
        add_to(&all[1..]).unwrap();
        assert_eq!(add_to(&all).unwrap_err().code, ErrorCode::Overloaded);
    }
}
