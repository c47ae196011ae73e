//! Who may do what: one record for each person, agent, node and group (docs/decisions.md#23).
//!
//! ```text
//!   certificate or token ──says──> name ──> Principal { roles, groups } ──> group's Principal { roles }
//!                                                          the highest role counts
//! ```
//!
//! What it takes to do something is decided where a command is proposed or a question is answered, and not here: the machine only keeps
//! the rights, and refuses a command that was looked at with older ones ([`crate::command::Body::Checked`]). A principal is never deleted, so
//! that nothing brings back who was removed: no rollback, no restore, and no horizon.

use crate::id::{ClusterTime, RecordId, Revision};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

/// The group of all whose certificate is a client's. Where nobody has said anything about it, it is a member of every project.
pub const CLIENTS: &str = "clients";

/// What somebody may do in a project, or in all of them; each role may do what the ones before it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Role {
    /// Read.
    Reader,
    /// Change tasks and their texts.
    Member,
    /// Say how a project treats conflicts, and who may do what.
    Admin,
}

impl Role {
    /// All of them, the lowest first.
    pub const ALL: [Self; 3] = [Self::Reader, Self::Member, Self::Admin];
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reader => "reader",
            Self::Member => "member",
            Self::Admin => "admin",
        })
    }
}

/// A text that names no role.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown role `{0}`: roles are reader, member and admin")]
pub struct ParseRoleError(pub String);

impl FromStr for Role {
    type Err = ParseRoleError;

    fn from_str(text: &str) -> Result<Self, ParseRoleError> {
        let known = Self::ALL.into_iter().find(|role| role.to_string() == text);
        known.ok_or_else(|| ParseRoleError(text.to_owned()))
    }
}

/// Somebody, or a group, with their rights.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Principal {
    /// What certificates call them, or the group's name. Unique among all principals.
    pub name: String,
    /// Whether it is a group.
    pub is_group: bool,
    /// For whom an agent acts; it never may do more than they.
    pub owner: Option<String>,
    /// The groups that they are in.
    pub groups: BTreeSet<String>,
    /// By project; [`RecordId::ROOT`] = in every project, and in the cluster itself.
    pub roles: BTreeMap<RecordId, Role>,
    /// What programs show that act for them without a certificate, by their numbers.
    pub tokens: BTreeMap<u64, Token>,
    /// Their certificates and tokens are of no use any more, for ever.
    pub is_removed: bool,
    /// Of the group [`CLIENTS`]: when it was made, or an administrator last said that the rights are as they should be. Where a restore isn't
    /// older, nobody has said so since.
    pub confirmed: Revision,
}

/// A secret that stands for its owner, in part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// What it is for.
    pub note: String,
    /// SHA-256 of the secret.
    pub hash: [u8; 32],
    /// The most that it may do; its owner's rights count too.
    pub role: Role,
    /// Where; [`RecordId::ROOT`] = wherever its owner may.
    pub scope: RecordId,
    /// Until when, by the cluster's clock.
    pub until: ClusterTime,
}

/// One change of somebody's rights.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RightsChange {
    /// They have that role there, whatever they had before.
    Granted {
        /// A project, or [`RecordId::ROOT`].
        scope: RecordId,
        /// From now on.
        role: Role,
    },
    /// They have no role of their own there any more.
    Revoked {
        /// A project, or [`RecordId::ROOT`].
        scope: RecordId,
    },
    /// They belong to a group, which is made where there is none.
    Joined {
        /// Which.
        group: String,
    },
    /// They belong to it no more.
    Left {
        /// Which.
        group: String,
    },
    /// An agent acts for somebody.
    Owned {
        /// For whom.
        by: String,
    },
    /// They have one more token.
    TokenMade {
        /// Its number.
        number: u64,
        /// What it may do.
        token: Token,
    },
    /// A token is of no use any more.
    TokenEnded {
        /// Its number.
        number: u64,
    },
    /// The rights in the cluster are as they should be, after a restore from a backup. Only of the group [`CLIENTS`].
    Confirmed,
    /// Their certificates, tokens and rights are of no use any more, for ever.
    Removed,
}

impl RightsChange {
    /// The name of its event's type.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Granted { .. } => "right-granted",
            Self::Revoked { .. } => "right-revoked",
            Self::Joined { .. } => "group-joined",
            Self::Left { .. } => "group-left",
            Self::Owned { .. } => "owner-set",
            Self::TokenMade { .. } => "token-made",
            Self::TokenEnded { .. } => "token-ended",
            Self::Confirmed => "rights-confirmed",
            Self::Removed => "principal-removed",
        }
    }

    /// Where it counts: a project, or [`RecordId::ROOT`]; `None` where that can't be said.
    #[must_use]
    pub fn scope(&self) -> Option<RecordId> {
        match self {
            Self::Granted { scope, .. } | Self::Revoked { scope } => Some(*scope),
            Self::TokenMade { token, .. } => Some(token.scope),
            Self::Joined { .. }
            | Self::Left { .. }
            | Self::Owned { .. }
            | Self::TokenEnded { .. }
            | Self::Confirmed
            | Self::Removed => None,
        }
    }
}

impl Principal {
    /// One that is spoken of for the first time. The group [`CLIENTS`] begins with what all certificates could do before there were rights.
    #[must_use]
    pub fn new(name: &str, is_group: bool, at: Revision) -> Self {
        let name = name.to_owned();
        if name == CLIENTS {
            let roles = BTreeMap::from([(RecordId::ROOT, Role::Member)]);
            return Self { name, is_group, roles, confirmed: at, ..Self::default() };
        }
        Self { name, is_group, ..Self::default() }
    }

    /// The same after a change that happened at `at`.
    #[must_use]
    pub fn after(mut self, change: &RightsChange, at: Revision) -> Self {
        match change {
            RightsChange::Granted { scope, role } => drop(self.roles.insert(*scope, *role)),
            RightsChange::Revoked { scope } => drop(self.roles.remove(scope)),
            RightsChange::Joined { group } => drop(self.groups.insert(group.clone())),
            RightsChange::Left { group } => drop(self.groups.remove(group)),
            RightsChange::Owned { by } => self.owner = Some(by.clone()),
            RightsChange::TokenMade { number, token } => drop(self.tokens.insert(*number, token.clone())),
            RightsChange::TokenEnded { number } => drop(self.tokens.remove(number)),
            RightsChange::Confirmed => self.confirmed = at,
            RightsChange::Removed => {
                self = Self {
                    name: self.name,
                    is_group: self.is_group,
                    owner: self.owner,
                    is_removed: true,
                    ..Self::default()
                };
            }
        }
        self
    }
}
