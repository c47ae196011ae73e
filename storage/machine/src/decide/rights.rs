//! Who may do what: kept here, held against commands by those who propose them.

use super::{Cause, Decided, check_name, invalid, known, not_found};
use crate::event::Fact;
use crate::id::RecordId;
use crate::level::Level;
use crate::limits::{self, check};
use crate::outcome::Reject;
use crate::record::{Account, Attached, CLIENTS, Principal, Record, RightsChange, RowKind, Token};
use crate::scratch::Scratch;
use crate::signature::Signature;
use crate::view::{Stored, View};
use std::sync::Arc;

/// Changes somebody's rights; nothing where they are so already. Gives the record where it is new.
pub(super) fn set_rights<V: View>(
    scratch: &mut Scratch<'_, V>,
    cause: Cause<'_>,
    name: &str,
    change: &RightsChange,
) -> Decided<Vec<RecordId>, V> {
    check_change(scratch, name, change)?;
    let mut created = Vec::new();
    if let RightsChange::Joined { group } = change {
        let made = find_or_create(scratch, group, true)?;
        if !made.principal.is_group {
            return Err(invalid(format!("`{group}` isn't a group: give the group another name")).into());
        }
        refuse_removed(&made.principal)?;
        created.extend(made.is_new.then_some(made.id));
    }
    let found = find_or_create(scratch, name, name == CLIENTS)?;
    created.extend(found.is_new.then_some(found.id));
    let before = &found.principal;
    if before.is_removed && *change == RightsChange::Removed {
        return Ok(created);
    }
    refuse_removed(before)?;
    if before.is_group && is_about_one(change) {
        return Err(invalid(format!("`{name}` is a group: this is said of those who are in it")).into());
    }
    let after = before.clone().after(change, scratch.revision());
    check("groups of somebody", after.groups.len(), limits::GROUPS_PER_PRINCIPAL_MAX)?;
    check("tokens of somebody", after.tokens.len(), limits::TOKENS_PER_PRINCIPAL_MAX)?;
    if after != *before {
        let fact = Fact::RightsChanged { of: name.to_owned(), change: change.clone() };
        scratch.change(found.id, &found.stored, fact)?;
    }
    let signature = Signature::of(cause.author);
    if scratch.level() >= Level(5)
        && let RightsChange::TokenMade { number, .. } = change
        && let Some(issuer) = signature.agent.or(signature.person).filter(|issuer| *issuer != name)
    {
        let mut account = Account::of(name, scratch.attached(RecordId::ROOT, &Account::key(name))?);
        account.token_issuers.retain(|number, _| after.tokens.contains_key(number));
        account.token_issuers.insert(*number, issuer.to_owned());
        scratch.attach(RecordId::ROOT, Attached::Account(account))?;
    }
    Ok(created)
}

struct FoundPrincipal {
    id: RecordId,
    stored: Arc<Stored>,
    principal: Principal,
    is_new: bool,
}

fn find_or_create<V: View>(scratch: &mut Scratch<'_, V>, name: &str, is_group: bool) -> Decided<FoundPrincipal, V> {
    let there = scratch.find(RowKind::Principal, RecordId::ROOT, name.as_bytes())?;
    let id = match there {
        Some(id) => id,
        None => scratch.create(Fact::PrincipalCreated { name: name.to_owned(), is_group })?,
    };
    let stored = known(scratch, RowKind::Principal, id)?;
    let Some(Record::Principal(principal)) = &stored.record else { return Err(not_found("principal", id).into()) };
    let principal = principal.clone();
    Ok(FoundPrincipal { id, stored, principal, is_new: there.is_none() })
}

/// What makes no sense whoever it is about.
fn check_change<V: View>(scratch: &Scratch<'_, V>, name: &str, change: &RightsChange) -> Decided<(), V> {
    check_principal(name)?;
    match change {
        RightsChange::Granted { scope, .. } => check_scope(scratch, *scope),
        RightsChange::TokenMade { token: Token { scope, note, .. }, .. } => {
            check("bytes of a token's note", note.len(), limits::NAME_BYTES_MAX)?;
            check_scope(scratch, *scope)
        }
        RightsChange::Joined { group } => Ok(check_principal(group)?),
        RightsChange::Owned { by } if by == name => Err(invalid("an agent acts for somebody else").into()),
        RightsChange::Owned { by } => Ok(check_principal(by)?),
        RightsChange::Confirmed if name != CLIENTS => {
            Err(invalid(format!("all rights are confirmed at once, with the group `{CLIENTS}`")).into())
        }
        RightsChange::Removed if name == CLIENTS => {
            let why = format!("the group `{CLIENTS}` is of all certificates: take its role away instead");
            Err(invalid(why).into())
        }
        RightsChange::Revoked { .. }
        | RightsChange::Left { .. }
        | RightsChange::TokenEnded { .. }
        | RightsChange::Confirmed
        | RightsChange::Removed => Ok(()),
    }
}

/// A comma would make two names of one where authors are listed.
fn check_principal(name: &str) -> Result<(), Reject> {
    check_name("principal", name)?;
    if name.contains(',') { Err(invalid("a principal's name holds no comma")) } else { Ok(()) }
}

fn check_scope<V: View>(scratch: &Scratch<'_, V>, scope: RecordId) -> Decided<(), V> {
    if scope == RecordId::ROOT {
        return Ok(());
    }
    let stored = known(scratch, RowKind::Project, scope)?;
    if stored.record.is_none() { Err(not_found("project", scope).into()) } else { Ok(()) }
}

fn refuse_removed(principal: &Principal) -> Result<(), Reject> {
    if principal.is_removed {
        return Err(invalid(format!(
            "`{}` was removed, and what was removed never comes back: make a certificate with another name",
            principal.name
        )));
    }
    Ok(())
}

/// Whether only a person, an agent or a node can have it.
fn is_about_one(change: &RightsChange) -> bool {
    match change {
        RightsChange::Joined { .. }
        | RightsChange::Left { .. }
        | RightsChange::Owned { .. }
        | RightsChange::TokenMade { .. }
        | RightsChange::TokenEnded { .. } => true,
        RightsChange::Granted { .. }
        | RightsChange::Revoked { .. }
        | RightsChange::Confirmed
        | RightsChange::Removed => false,
    }
}
