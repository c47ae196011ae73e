//! Every RPC of the API, with the permission that it requires.
//!
//! An RPC that is not in [`CALLS`] is refused. `tests/permissions.rs` checks this list against its matrix.

use zyflow_machine::record::Role;

/// What a call takes, before what it asks for is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// A certificate or token that is of use. What it asks for is looked at by the service.
    Known,
    /// The same or no certificate at all: what is asked for carries its own proof.
    Anybody,
    /// A role anywhere; the answer has what may be seen.
    Sight,
    /// A role in the cluster itself.
    Cluster(Role),
    /// An administrator's certificate, where there is no cluster yet that could know of rights.
    Founder,
}

/// A call of the API.
#[derive(Clone, Copy, Debug)]
pub struct Call {
    /// `/PACKAGE.SERVICE/METHOD`.
    pub path: &'static str,
    /// What it takes.
    pub takes: Takes,
    /// Completes "may not".
    pub what: &'static str,
}

const fn call(path: &'static str, takes: Takes, what: &'static str) -> Call {
    Call { path, takes, what }
}

/// Every call that anybody may make.
pub const CALLS: [Call; 54] = [
    call("/zyflow.v1.Propose/Propose", Takes::Known, "change anything"),
    call("/zyflow.v1.Propose/ProposeOne", Takes::Known, "change anything"),
    call("/zyflow.v1.Query/Query", Takes::Sight, "read"),
    call("/zyflow.v1.Query/Export", Takes::Sight, "export"),
    call("/zyflow.v1.Query/Sql", Takes::Sight, "read"),
    call("/zyflow.v1.Lookup/Tasks", Takes::Sight, "read"),
    call("/zyflow.v1.Watch/Watch", Takes::Sight, "read"),
    call("/zyflow.v1.Sync/Follow", Takes::Sight, "read"),
    call("/zyflow.v1.Checkouts/Git", Takes::Sight, "read"),
    call("/zyflow.v1.Checkouts/Heartbeat", Takes::Sight, "run an agent"),
    call("/zyflow.v1.Checkouts/Workstations", Takes::Cluster(Role::Admin), "see the workstations"),
    call("/zyflow.v1.Replay/Replay", Takes::Cluster(Role::Reader), "replay the history"),
    call("/zyflow.v1.Replay/Replays", Takes::Cluster(Role::Reader), "see the results of replays"),
    call("/zyflow.v1.Backup/ReadBackup", Takes::Cluster(Role::Reader), "make a backup"),
    call("/zyflow.v1.Backup/ConfirmBackup", Takes::Cluster(Role::Reader), "make a backup"),
    call("/zyflow.v1.Admin/NodeStatus", Takes::Known, "see the status of a node"),
    call("/zyflow.v1.Admin/ClusterStatus", Takes::Known, "see the members of the cluster"),
    call("/zyflow.v1.Admin/Initialize", Takes::Founder, "make a cluster"),
    call("/zyflow.v1.Admin/TransferLeader", Takes::Cluster(Role::Admin), "make another node the leader"),
    call("/zyflow.v1.Admin/AddLearner", Takes::Known, "add a node"),
    call("/zyflow.v1.Admin/PromoteMember", Takes::Known, "make a node a voter"),
    call("/zyflow.v1.Admin/DemoteMember", Takes::Cluster(Role::Admin), "make a voter a learner"),
    call("/zyflow.v1.Admin/RemoveMember", Takes::Cluster(Role::Admin), "remove a member"),
    call("/zyflow.v1.Admin/MoveMember", Takes::Cluster(Role::Admin), "change the address of a member"),
    call("/zyflow.v1.Admin/ChangeMembership", Takes::Cluster(Role::Admin), "change who votes"),
    call("/zyflow.v1.Admin/CreateJoinToken", Takes::Known, "invite a user or node"),
    call("/zyflow.v1.Admin/ApproveJoin", Takes::Cluster(Role::Admin), "approve who joins the cluster"),
    call("/zyflow.v1.Admin/Upgrade", Takes::Known, "see the state of an upgrade"),
    call("/zyflow.v1.Admin/RenewCertificate", Takes::Anybody, "have a certificate renewed"),
    call("/zyflow.v1.Admin/DataKeys", Takes::Cluster(Role::Reader), "see which data keys the nodes have"),
    call("/zyflow.v1.Admin/RotateDataKey", Takes::Cluster(Role::Admin), "change the data key"),
    call("/zyflow.v1.Admin/Forget", Takes::Cluster(Role::Admin), "remove a text from the history"),
    call("/zyflow.v1.Admin/ForgetStatus", Takes::Cluster(Role::Admin), "see where a forgotten text is left"),
    call("/zyflow.v1.Admin/ResetBreakers", Takes::Cluster(Role::Admin), "reset the breakers of a node"),
    call("/zyflow.v1.Admin/Verify", Takes::Cluster(Role::Reader), "compare digests"),
    call("/zyflow.v1.Admin/VerifyRange", Takes::Cluster(Role::Reader), "compare digests"),
    call("/zyflow.v1.Admin/CheckoutAdd", Takes::Sight, "bind a folder"),
    call("/zyflow.v1.Admin/CheckoutList", Takes::Sight, "see the checkouts of a node"),
    call("/zyflow.v1.Admin/CheckoutStatus", Takes::Sight, "see the checkouts of a node"),
    call("/zyflow.v1.Admin/CheckoutPause", Takes::Sight, "pause a checkout"),
    call("/zyflow.v1.Admin/CheckoutResume", Takes::Sight, "resume a checkout"),
    call("/zyflow.v1.Admin/CheckoutRescan", Takes::Sight, "rescan a checkout"),
    call("/zyflow.v1.Admin/CheckoutRemove", Takes::Sight, "remove a checkout"),
    call("/zyflow.v1.Auth/CheckPermission", Takes::Known, "see their own rights"),
    call("/zyflow.v1.Auth/GrantPermission", Takes::Known, "give a role"),
    call("/zyflow.v1.Auth/RevokePermission", Takes::Known, "take a role away"),
    call("/zyflow.v1.Auth/ListRights", Takes::Known, "see their own rights"),
    call("/zyflow.v1.Auth/ListCredentials", Takes::Known, "see their own credentials"),
    call("/zyflow.v1.Auth/RevokeCredential", Takes::Known, "revoke a credential"),
    call("/zyflow.v1.Auth/OpenConsole", Takes::Sight, "open the console"),
    call("/grpc.health.v1.Health/Check", Takes::Known, "see the health of a node"),
    call("/grpc.health.v1.Health/Watch", Takes::Known, "see the health of a node"),
    call("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Takes::Known, "list the services"),
    call("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Takes::Known, "list the services"),
];
