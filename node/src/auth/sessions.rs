//! Sessions of the console. Each is a token in the replicated rights, so it works on every node, outlasts restarts, is listed by
//! `zyflow auth list`, and ends with its owner's rights.
//!
//! ```text
//!   certificate ─▶ link ─▶ session, under the link's number
//!   `OpenID` provider ─────▶ session
//! ```
//! A link works once in the whole cluster: the command that replaces it is fenced by the rights that were looked at, so of two at the same time
//! the second is looked at again, and finds no link.

use std::time::Duration;

use zyflow_api::ApiError;
use zyflow_api::v1::ErrorCode;
use zyflow_crypto::{AccessToken, Role as Certificate, TokenKind};
use zyflow_machine::id::{ClusterTime, RecordId};
use zyflow_machine::record::{Principal, RightsChange, Role, Token};
use zyflow_stdx::time::wall_clock_ms;
use zyflow_web::SESSION_LIFE;

use super::{Asker, Rights, allowed, denied};
use crate::api_error::tables_error;

/// How long a link works: enough to carry it to a browser.
const LINK_LIFE: Duration = Duration::from_mins(10);

/// Links and sessions of one person; the one that would end first makes room. Their other tokens keep most of theirs.
const SESSIONS_MAX: usize = 32;

const LINK_NOTE: &str = "link to the console";
const SESSION_NOTE: &str = "session of the console";

impl Rights {
    /// A link for the holder of a person's certificate, and when it ends.
    pub(crate) async fn make_link(&self, asker: &Asker) -> Result<(AccessToken, ClusterTime), ApiError> {
        if asker.has_token() || !matches!(asker.certificate, Certificate::Client | Certificate::Admin) {
            return Err(denied(
                "a token, an agent or a node may not open the console: use a person's certificate".to_owned(),
            ));
        }
        let token = generate(self.make_room(asker).await?, TokenKind::Link)?;
        let until = self.store(asker, &asker.name, &token, Role::Admin).await?;
        Ok((token, until))
    }

    /// Replaces a link by a session.
    pub(crate) async fn redeem(&self, link: &AccessToken, is_near: bool) -> Result<AccessToken, ApiError> {
        if link.kind != TokenKind::Link {
            return Err(denied("invalid console link: get one with `zyflow console`".to_owned()));
        }
        let asker = Asker::with(link, is_near);
        let (looked, ()) = self.look_for(&asker, |_| Ok(())).await?;
        let mut session = generate(link.principal, TokenKind::Session)?;
        session.number = link.number;
        self.store(&asker, &looked.asker.name, &session, Role::Admin).await?;
        Ok(session)
    }

    /// Refuses a user who has no role without a certificate.
    pub(crate) async fn require_own_role(&self, name: &str) -> Result<(), ApiError> {
        let known = self.newest_principal(name).await?.map(|(_, known)| known).filter(|known| !known.is_group);
        let allowed = {
            let view = self.view()?;
            let principals = |name: &str| view.principal(name).map(|found| found.map(|(_, principal)| principal));
            allowed::said(&principals, known.as_ref()).map_err(|error| tables_error(&error))?
        };
        if allowed.sight().is_none() {
            return Err(denied(format!(
                "{name} has no role in this cluster: an administrator can give one with `zyflow auth grant {name} member`"
            )));
        }
        Ok(())
    }

    /// A session for a person whom the provider has named. An account alone gives no right: somebody must have granted one to that name.
    pub(crate) async fn admit(&self, name: &str, most: Role) -> Result<AccessToken, ApiError> {
        let asker = Asker::known(name, Certificate::Client);
        let session = generate(self.make_room(&asker).await?, TokenKind::OpenId)?;
        self.store(&asker, name, &session, most).await?;
        Ok(session)
    }

    /// Ends a session on every node.
    pub(crate) async fn sign_out(&self, session: &AccessToken, is_near: bool) -> Result<(), ApiError> {
        let asker = Asker::showing(session, is_near)?;
        let name = self.look(&asker)?.asker.name.clone();
        self.change(&asker, name, RightsChange::TokenEnded { number: session.number }).await.map(drop)
    }

    /// Ends somebody's links and sessions that are over or too many, and gives the id of their record.
    async fn make_room(&self, asker: &Asker) -> Result<u64, ApiError> {
        let end = |number| self.change(asker, asker.name.clone(), RightsChange::TokenEnded { number });
        let mut known = self.newest_principal(&asker.name).await?;
        if known.is_none() {
            // Any change makes the record.
            end(0).await?;
            known = self.newest_principal(&asker.name).await?;
        }
        let (id, principal) =
            known.ok_or_else(|| ApiError::new(ErrorCode::NoQuorum, "this node is behind the others: try again"))?;
        for number in surplus(&principal, ClusterTime(wall_clock_ms())) {
            end(number).await?;
        }
        Ok(id.to_u64())
    }

    async fn newest_principal(&self, name: &str) -> Result<Option<(RecordId, Principal)>, ApiError> {
        self.settle().await;
        self.view()?.principal(name).map_err(|error| tables_error(&error))
    }

    /// It may do what its owner may, up to the role `most`.
    async fn store(&self, asker: &Asker, name: &str, token: &AccessToken, most: Role) -> Result<ClusterTime, ApiError> {
        let (note, life) =
            if token.kind == TokenKind::Link { (LINK_NOTE, LINK_LIFE) } else { (SESSION_NOTE, SESSION_LIFE) };
        let until = ClusterTime(wall_clock_ms().saturating_add(life.as_secs() * 1_000));
        let made = Token { note: note.to_owned(), hash: token.hash(), role: most, scope: RecordId::ROOT, until };
        self.change(asker, name.to_owned(), RightsChange::TokenMade { number: token.number, token: made }).await?;
        Ok(until)
    }
}

/// What somebody is told whose link or session is over; `None` = they showed neither.
pub(super) fn ended(asker: &Asker) -> Option<ApiError> {
    let message = match asker.token?.kind {
        TokenKind::Program => return None,
        TokenKind::Link => "this link was used already or has expired: get a new one with `zyflow console`",
        TokenKind::Session | TokenKind::OpenId => "your session has ended: sign in again",
    };
    Some(denied(message.to_owned()))
}

fn generate(principal: u64, kind: TokenKind) -> Result<AccessToken, ApiError> {
    let mut token =
        AccessToken::generate(principal).map_err(|error| ApiError::new(ErrorCode::NodeFailed, error.to_string()))?;
    token.kind = kind;
    Ok(token)
}

/// The numbers of the links and sessions that have to go before one more is made.
fn surplus(principal: &Principal, now: ClusterTime) -> Vec<u64> {
    let own = principal.tokens.iter().filter(|(_, token)| [LINK_NOTE, SESSION_NOTE].contains(&token.note.as_str()));
    let mut own: Vec<_> = own.map(|(number, token)| (token.until, *number)).collect();
    own.sort_unstable();
    let count = own.partition_point(|(until, _)| *until <= now).max((own.len() + 1).saturating_sub(SESSIONS_MAX));
    own.into_iter().take(count).map(|(_, number)| number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_sessions_make_room_and_tokens_of_programs_stay() {
        let token = |number: u64| {
            let note = if number == 0 { "nightly report" } else { SESSION_NOTE }.to_owned();
            (
                number,
                Token { note, hash: [0; 32], role: Role::Admin, scope: RecordId::ROOT, until: ClusterTime(number) },
            )
        };
        let with = |sessions: u64| Principal { tokens: (0..=sessions).map(token).collect(), ..Principal::default() };
        assert_eq!(surplus(&with(5), ClusterTime(2)), [1, 2]);
        assert!(surplus(&with(31), ClusterTime(0)).is_empty());
        assert_eq!(surplus(&with(32), ClusterTime(0)), [1]);
    }
}
