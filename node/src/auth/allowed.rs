//! What somebody may do, made of all that was said of them. Pure: who is looked up where is the caller's.
//!
//! ```text
//!   administrator's certificate                             admin everywhere
//!   client's     own roles, those of their groups, and of the group `clients`: the highest counts
//!   node's       member everywhere: it has all of it anyway
//!   agent's      own roles and those of its groups, never more than its owner may
//!   token        its role where it is for, never more than its owner may
//!   OpenID       own roles and those of their groups; not those of `clients`, as they have no certificate
//!   removed      nothing
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zyflow_crypto::Role as Certificate;
use zyflow_machine::id::{RecordId, Revision};
use zyflow_machine::record::{CLIENTS, Principal, Role, Token};

/// The highest role in the cluster itself, which counts in every project, and in each project where it is higher.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowed {
    /// In every project, and in the cluster itself.
    pub cluster: Option<Role>,
    /// By project: what is there beyond that.
    pub projects: BTreeMap<RecordId, Role>,
}

/// What of the cluster somebody may see. What they may not see doesn't exist for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Sight {
    /// All of it.
    #[default]
    All,
    /// These projects.
    Some(Arc<BTreeSet<RecordId>>),
}

impl Sight {
    /// Whether a project is seen.
    #[must_use]
    pub fn has(&self, project: RecordId) -> bool {
        self.projects().is_none_or(|projects| projects.contains(&project))
    }

    /// The projects, where it isn't all of them.
    #[must_use]
    pub fn projects(&self) -> Option<&Arc<BTreeSet<RecordId>>> {
        match self {
            Self::All => None,
            Self::Some(projects) => Some(projects),
        }
    }
}

impl Allowed {
    /// The same role everywhere.
    #[must_use]
    pub fn everywhere(role: Role) -> Self {
        Self { cluster: Some(role), projects: BTreeMap::new() }
    }

    fn of(roles: &BTreeMap<RecordId, Role>) -> Self {
        let mut projects = roles.clone();
        let cluster = projects.remove(&RecordId::ROOT);
        Self { cluster, projects }
    }

    /// The role in a project, or, for [`RecordId::ROOT`], in the cluster itself.
    #[must_use]
    pub fn role(&self, scope: RecordId) -> Option<Role> {
        self.cluster.max(self.projects.get(&scope).copied())
    }

    /// What of the cluster is seen; `None` = nothing.
    #[must_use]
    pub fn sight(&self) -> Option<Sight> {
        if self.cluster.is_some() {
            return Some(Sight::All);
        }
        let projects: BTreeSet<RecordId> = self.projects.keys().copied().collect();
        (!projects.is_empty()).then(|| Sight::Some(Arc::new(projects)))
    }

    /// What either allows.
    fn or(mut self, other: &Self) -> Self {
        self.cluster = self.cluster.max(other.cluster);
        for (project, role) in &other.projects {
            let known = self.projects.entry(*project).or_insert(*role);
            *known = (*known).max(*role);
        }
        self
    }

    /// What both allow.
    pub(super) fn and(&self, other: &Self) -> Self {
        let cluster = self.cluster.min(other.cluster);
        let scopes: BTreeSet<RecordId> = self.projects.keys().chain(other.projects.keys()).copied().collect();
        let lower = |scope| Some((scope, self.role(scope).min(other.role(scope))?));
        let projects = scopes.into_iter().filter_map(lower).filter(|(_, role)| Some(*role) > cluster).collect();
        Self { cluster, projects }
    }
}

/// Who is looked up by name: `None` = nothing was ever said of them.
pub(super) trait Lookup<E>: Fn(&str) -> Result<Option<Principal>, E> {}

impl<E, F: Fn(&str) -> Result<Option<Principal>, E>> Lookup<E> for F {}

/// What the holder of a certificate may do.
pub(super) fn of_certificate<E>(
    principals: &impl Lookup<E>,
    certificate: Certificate,
    name: &str,
) -> Result<Allowed, E> {
    let own = principals(name)?;
    if own.as_ref().is_some_and(|own| own.is_removed) {
        return Ok(Allowed::default());
    }
    match certificate {
        Certificate::Admin => Ok(Allowed::everywhere(Role::Admin)),
        Certificate::Voter | Certificate::Learner => {
            Ok(Allowed::everywhere(Role::Member).or(&said(principals, own.as_ref())?))
        }
        Certificate::Client => of_person(principals, own.as_ref()),
        Certificate::Agent => {
            let Some(owner) = own.as_ref().and_then(|own| own.owner.as_ref()) else { return Ok(Allowed::default()) };
            let owner = principals(owner)?;
            Ok(said(principals, own.as_ref())?.and(&of_person(principals, owner.as_ref())?))
        }
    }
}

/// What whoever shows a token may do.
pub(super) fn of_token<E>(principals: &impl Lookup<E>, owner: &Principal, token: &Token) -> Result<Allowed, E> {
    let most = Allowed::of(&BTreeMap::from([(token.scope, token.role)]));
    Ok(most.and(&of_certificate(principals, certificate_of(&owner.name), &owner.name)?))
}

/// The certificate that somebody of that name has at least; administrators have another one, of which nothing is known here.
pub(crate) fn certificate_of(name: &str) -> Certificate {
    if name.starts_with("node-") {
        Certificate::Learner
    } else if name.starts_with("agent-") {
        Certificate::Agent
    } else {
        Certificate::Client
    }
}

/// What a client's certificate lets somebody do.
fn of_person<E>(principals: &impl Lookup<E>, own: Option<&Principal>) -> Result<Allowed, E> {
    if own.is_some_and(|own| own.is_removed) {
        return Ok(Allowed::default());
    }
    let clients = principals(CLIENTS)?.unwrap_or_else(|| Principal::new(CLIENTS, true, Revision::default()));
    Ok(said(principals, own)?.or(&Allowed::of(&clients.roles)))
}

/// What was said of somebody, and of the groups that they are in.
pub(super) fn said<E>(principals: &impl Lookup<E>, own: Option<&Principal>) -> Result<Allowed, E> {
    let Some(own) = own.filter(|own| !own.is_removed) else { return Ok(Allowed::default()) };
    let mut allowed = Allowed::of(&own.roles);
    for group in &own.groups {
        if let Some(group) = principals(group)?.filter(|group| !group.is_removed) {
            allowed = allowed.or(&Allowed::of(&group.roles));
        }
    }
    Ok(allowed)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use zyflow_machine::id::ClusterTime;
    use zyflow_machine::record::RightsChange;

    use super::*;

    fn web() -> RecordId {
        RecordId::from_u64(1 << 20)
    }

    fn api() -> RecordId {
        RecordId::from_u64(2 << 20)
    }

    /// Who is there, by what was said of them.
    fn principals(said: &[(&str, RightsChange)]) -> BTreeMap<String, Principal> {
        let mut all: BTreeMap<String, Principal> = BTreeMap::new();
        for (name, change) in said {
            let known = all.remove(*name).unwrap_or_else(|| Principal::new(name, false, Revision(1)));
            all.insert((*name).to_owned(), known.after(change, Revision(2)));
        }
        all
    }

    fn may(said: &[(&str, RightsChange)], certificate: Certificate, name: &str) -> Allowed {
        let all = principals(said);
        let Ok(allowed) = of_certificate(&|name: &str| Ok::<_, Infallible>(all.get(name).cloned()), certificate, name);
        allowed
    }

    fn grant(role: Role, scope: RecordId) -> RightsChange {
        RightsChange::Granted { scope, role }
    }

    #[test]
    fn certificates_do_what_they_did_until_somebody_says_something_else() {
        assert_eq!(may(&[], Certificate::Client, "ann"), Allowed::everywhere(Role::Member));
        assert_eq!(may(&[], Certificate::Admin, "ann"), Allowed::everywhere(Role::Admin));
        assert_eq!(may(&[], Certificate::Voter, "node-1"), Allowed::everywhere(Role::Member));
        assert_eq!(may(&[], Certificate::Agent, "agent-1"), Allowed::default());
        // The first word about a group that narrows it.
        let narrow = (CLIENTS, RightsChange::Revoked { scope: RecordId::ROOT });
        assert_eq!(may(std::slice::from_ref(&narrow), Certificate::Client, "ann"), Allowed::default());
        let ann = may(&[narrow, ("ann", grant(Role::Reader, web()))], Certificate::Client, "ann");
        assert_eq!((ann.role(web()), ann.role(api()), ann.role(RecordId::ROOT)), (Some(Role::Reader), None, None));
        assert!(ann.sight().is_some_and(|sight| sight.has(web()) && !sight.has(api())));
    }

    #[test]
    fn the_highest_of_all_roles_counts() {
        let said = [
            (CLIENTS, grant(Role::Reader, RecordId::ROOT)),
            ("team", grant(Role::Admin, api())),
            ("ann", grant(Role::Member, web())),
            ("ann", grant(Role::Member, api())),
            ("ann", RightsChange::Joined { group: "team".to_owned() }),
        ];
        let ann = may(&said, Certificate::Client, "ann");
        assert_eq!((ann.role(web()), ann.role(api())), (Some(Role::Member), Some(Role::Admin)));
        assert_eq!(ann.role(RecordId::ROOT), Some(Role::Reader));
    }

    #[test]
    fn an_agent_may_what_both_it_and_its_owner_may() {
        let owned = ("agent-5", RightsChange::Owned { by: "ann".to_owned() });
        let said = [
            (CLIENTS, RightsChange::Revoked { scope: RecordId::ROOT }),
            ("ann", grant(Role::Reader, RecordId::ROOT)),
            ("ann", grant(Role::Admin, web())),
            ("agent-5", grant(Role::Member, web())),
            ("agent-5", grant(Role::Member, api())),
        ];
        assert_eq!(may(&said, Certificate::Agent, "agent-5"), Allowed::default(), "nobody's");
        let with_owner = [&said[..], std::slice::from_ref(&owned)].concat();
        let agent = may(&with_owner, Certificate::Agent, "agent-5");
        assert_eq!(
            (agent.role(web()), agent.role(api()), agent.cluster),
            (Some(Role::Member), Some(Role::Reader), None)
        );
        let without = [&with_owner[..], &[("ann", RightsChange::Removed)]].concat();
        assert_eq!(may(&without, Certificate::Agent, "agent-5"), Allowed::default(), "the owner is gone");
    }

    #[test]
    fn who_was_removed_may_nothing_with_any_certificate() {
        for (certificate, name) in
            [(Certificate::Client, "ann"), (Certificate::Admin, "ann"), (Certificate::Voter, "node-4")]
        {
            let said = [(name, grant(Role::Admin, RecordId::ROOT)), (name, RightsChange::Removed)];
            assert_eq!(may(&said, certificate, name), Allowed::default(), "{certificate}");
        }
    }

    #[test]
    fn a_token_is_never_more_than_its_owner() {
        let all = principals(&[
            (CLIENTS, RightsChange::Revoked { scope: RecordId::ROOT }),
            ("ann", grant(Role::Member, web())),
        ]);
        let lookup = |name: &str| Ok::<_, Infallible>(all.get(name).cloned());
        let of = |scope, role| {
            let token = Token { note: String::new(), hash: [0; 32], role, scope, until: ClusterTime(0) };
            let Ok(allowed) = of_token(&lookup, &all["ann"], &token);
            allowed
        };
        assert_eq!(of(RecordId::ROOT, Role::Admin).role(web()), Some(Role::Member));
        assert_eq!(of(web(), Role::Reader).role(web()), Some(Role::Reader));
        assert_eq!(of(api(), Role::Admin), Allowed::default());
    }
}
