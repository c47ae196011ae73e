//! The public interface of `zyflow-client` at 3671c60, and the state machine's types that it exposes.
//!
//! The test is that this file compiles. The lists were generated from that release's rustdoc output, and must not be
//! edited: a change that they reject would also break a user's build.

#![expect(unused_qualifications, reason = "every path is named on purpose")]

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Debug, Display};
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, ExitStatus};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use zyflow_api::v1;
use zyflow_client::{
    Client, ClientError, Code, Exit, Profile, Session, agent, backup, certificates, cli, coordinator, create, dev,
    export, import, invited, join, moment, profile, read, renewal, service, url, watch,
};
use zyflow_machine as machine;
use zyflow_machine::id::{ClusterTime, EventId, RecordId, RequestId, Revision, SessionId};

/// A value of any type, for code that is compiled but never run.
fn any<T>() -> T {
    unreachable!()
}

/// Builds each struct from exactly these fields.
macro_rules! structs {
    ($($name:ty { $($field:tt: $type:ty),* })*) => {$(
        const _: fn() -> $name = || {
            type Struct = $name;
            Struct { $($field: any::<$type>()),* }
        };
    )*};
}

/// Matches each enum exhaustively, and builds each variant from exactly these fields.
macro_rules! enums {
    ($($name:ty { $($variant:ident $({ $($field:tt: $type:ty),* })?),* })*) => {$(
        const _: fn($name) -> $name = |value| {
            type Enum = $name;
            match value { $(Enum::$variant { .. } => Enum::$variant { $($($field: any::<$type>()),*)? }),* }
        };
    )*};
}

/// Calls each function with these types.
macro_rules! functions {
    ($($([$($generics:tt)*])? $($path:ident)::+ ($($input:ty),*) $(.$await:tt)? -> $output:ty;)*) => {$(
        const _: () = {
            async fn _call<$($($generics)*)?>() {
                let _result: $output = $($path)::+($(any::<$input>()),*)$(.$await)?;
            }
        };
    )*};
}

macro_rules! constants {
    ($($path:path: $type:ty;)*) => {$(const _: $type = $path;)*};
}

/// Requires the bounds of each type.
macro_rules! traits {
    ($([$($bounds:tt)*] $($type:ty),*;)*) => {$(
        const _: () = {
            const fn check<T: $($bounds)*>() {}
            $(check::<$type>();)*
        };
    )*};
}

// Types with two paths.
const _: fn(Client) -> zyflow_client::client::Client = |same| same;
const _: fn(ClientError) -> zyflow_client::error::ClientError = |same| same;
const _: fn(Code) -> zyflow_client::code::Code = |same| same;
const _: fn(Exit) -> zyflow_client::code::Exit = |same| same;
const _: fn(Profile) -> zyflow_client::profile::Profile = |same| same;
const _: fn(Session) -> zyflow_client::session::Session = |same| same;

structs! {
    agent::Places { profile: PathBuf, state: PathBuf, socket: PathBuf, key: PathBuf }
    backup::Made { checked: zyflow_crypto::backup::Checked, node: u64 }
    backup::Covered { revision: u64, is_current: bool }
    cli::Global { profile: Option<PathBuf>, output: cli::Format, at: Option<moment::Moment>,
        consistency: read::Consistency, timeout: Duration, yes: bool, node: Option<usize>, author: Option<String> }
    cli::Hosted { client: Client, name: String }
    cli::Rows { items: Vec<serde_json::Value>, revision: Option<u64>, warning: Option<String> }
    cli::Failure { code: Code, message: String }
    cli::Report { output: cli::Output, failure: Option<cli::Failure> }
    coordinator::consistency::Inconsistency { kind: coordinator::consistency::Kind, task: String, id: String,
        field: String, expected: Option<String>, actual: Option<String>, action: String,
        fix: coordinator::consistency::Fix }
    coordinator::resolution::Resolution { ops: Vec<machine::command::BlockOp>, value: Option<String> }
    coordinator::sync::Step { task: String, id: String, field: String, side: &'static str, from: Option<String>,
        to: Option<String> }
    coordinator::sync::Plan { ops: Vec<machine::command::BlockOp>, steps: Vec<coordinator::sync::Step>,
        left: Vec<coordinator::consistency::Inconsistency> }
    coordinator::Change { path: String, convention: zyflow_spec::Convention, policy: machine::record::Policy,
        blocks: Vec<coordinator::Part> }
    coordinator::Part { row: read::Row<machine::record::Block>, block: zyflow_spec::Block,
        facts: Option<zyflow_spec::TaskFacts> }
    create::NewCluster<'static> { name: &str, host: &str, folder: &Path, data: PathBuf, admin: &str, profile: &Path,
        zyflowd: &Path }
    dev::DevConfig { dir: PathBuf, nodes: Option<u64>, zyflowd: Option<PathBuf> }
    dev::NodePorts { peer: u16, api: u16, http: u16 }
    export::Exported { revision: Revision, rows: BTreeMap<String, u64> }
    import::Task { name: String, title: String, heading: Option<String>, parent: Option<String>,
        status: machine::record::Status, assignee: Option<String>, priority: Option<machine::record::Priority>,
        due: Option<String>, labels: BTreeSet<String>, blocked_by: BTreeSet<String>, note: String }
    import::File { path: String, text: Option<String>, tasks: Vec<import::Task>, is_mirrored: bool, is_gone: bool }
    import::Source { files: Vec<import::File>, notes: Vec<String> }
    import::Exported { id: String, title: String, status: machine::record::Status,
        priority: Option<machine::record::Priority>, assignee: Option<String>, due: Option<String>,
        labels: BTreeSet<String>, note: String, blocked_by: Vec<String> }
    join::Addresses { peer: String, api: String, http: SocketAddr }
    join::Prepared { config: PathBuf, profile: PathBuf }
    join::Places<'static> { folder: &Path, data: PathBuf, key: join::KeyPlace }
    moment::ParseMomentError { 0: String }
    Profile { cluster: String, endpoints: Vec<String>, ca: PathBuf, cert: PathBuf, key: PathBuf }
    read::Read { consistency: read::Consistency, at: Option<Revision>, within: Duration }
    read::Answer<u8> { revision: Revision, time: ClusterTime, value: u8 }
    read::Row<u8> { id: RecordId, version: EventId, record: u8 }
    read::Document { change: read::Row<Option<machine::record::Change>>, blocks: Vec<read::Row<machine::record::Block>>
        }
    read::Task { block: read::Row<machine::record::Block>, project: RecordId, project_name: String, change_path: String,
        title_rest: String }
    read::Tasks { tasks: Vec<read::Task>, is_truncated: bool }
    read::PlacedConflict { row: read::Row<machine::record::Conflict>, project_name: String, change_path: String }
    read::Version { version: EventId, provenance: machine::event::Provenance, fact: machine::event::Fact,
        block: Option<machine::record::Block> }
    read::TaskFilter { project: Option<RecordId>, change: Option<RecordId>, status: Option<machine::record::Status>,
        assignee: Option<String>, text: Option<String>, search: Option<String>, is_ready: bool, limit: u32 }
    watch::WatchFilter { project: Option<RecordId>, change: Option<RecordId>, task: Option<RecordId>,
        types: Vec<String>, author: Option<String> }
    watch::WatchEvent { id: EventId, record: RecordId, kind: machine::record::Kind, project: Option<RecordId>,
        change: Option<RecordId>, task: Option<RecordId>, project_name: String, change_path: String,
        correlation: EventId, provenance: machine::event::Provenance, fact: machine::event::Fact }
    Revision { 0: u64 }
    machine::record::Project { name: String, files: Vec<String>, policy: machine::record::Field<machine::record::Policy>
        }
    RecordId { 0: EventId }
    machine::record::Change { project: RecordId, path: String }
    machine::record::Comment { task: RecordId, author: String, time: ClusterTime, text: String }
    machine::record::Point { name: String, revision: Revision, note: String, author: String, time: ClusterTime,
        is_automatic: bool }
    machine::record::Retention { keep: machine::record::Keep, horizon: Revision, horizon_time: ClusterTime }
    machine::record::Conflict { change: RecordId, block: Option<RecordId>, class: machine::record::ConflictClass,
        field: String, base: Option<String>, spec: Option<String>, runtime: Option<String>, author: String,
        settled: Option<machine::record::Settled> }
    machine::record::Policy { strategy: machine::record::Strategy, strategies: BTreeMap<String,
        machine::record::Strategy>, order: Vec<machine::record::Status>, transitions: BTreeMap<machine::record::Status,
        BTreeSet<machine::record::Status>>, convention: Option<String> }
    machine::record::Block { change: RecordId, kind: u8, order: machine::record::Field<machine::record::OrderKey>,
        lead: String, mark: machine::record::Field<String>, text: machine::record::Field<String>,
        task: Option<Box<machine::record::TaskFields>> }
    ClusterTime { 0: u64 }
    machine::event::Provenance { author: machine::command::Author, time: ClusterTime, request: Option<RequestId> }
    machine::command::NewBlock { kind: u8, lead: String, mark: String, text: String }
    machine::command::NewConflict { block: Option<RecordId>, class: machine::record::ConflictClass, field: String,
        base: Option<String>, spec: Option<String>, runtime: Option<String>,
        settlement: Option<machine::record::Settlement> }
    machine::command::Expected { record: RecordId, revision: Revision }
    machine::record::Keep { revisions: Option<u64>, age_ms: Option<u64> }
    machine::level::Level { 0: u16 }
    machine::command::Forget { texts: machine::forget::Texts, records: Vec<RecordId>, before: Revision }
    machine::record::Field<u8> { value: u8, at: Revision }
    machine::record::Settlement { strategy: machine::record::Strategy, by: machine::record::SettledBy,
        value: Option<String> }
    machine::record::Settled { at: Revision, author: String, settlement: machine::record::Settlement }
    machine::record::OrderKey { 0: Vec<u8> }
    machine::record::TaskFields { status: machine::record::Field<machine::record::Status>,
        assignee: machine::record::Field<Option<String>>,
        priority: machine::record::Field<Option<machine::record::Priority>>,
        due: machine::record::Field<Option<String>>, labels: machine::record::Field<BTreeSet<String>>,
        blocked_by: machine::record::Field<BTreeSet<RecordId>>, note: machine::record::Field<String>,
        requirements: machine::record::Field<BTreeSet<String>>,
        claim: machine::record::Field<Option<machine::record::Claim>> }
    machine::outcome::StaleField { record: RecordId, field: String, changed_at: EventId }
    machine::command::Author { name: String, clock_ms: u64 }
    RequestId { session: SessionId, seq: u64 }
    machine::record::Claim { holder: String, until: ClusterTime }
    machine::record::Restore { cut: Revision, last: Revision }
    machine::record::Token { note: String, hash: [u8; 32], role: machine::record::Role, scope: RecordId,
        until: ClusterTime }
    SessionId { 0: EventId }
}

enums! {
    agent::AgentError { Client { 0: ClientError }, Key { 0: zyflow_crypto::KeyFileError }, Seal { state: PathBuf,
        key: PathBuf, source: zyflow_crypto::LocalKeyError }, Checkouts { 0: _ }, Runs, File { path: PathBuf,
        source: std::io::Error } }
    agent::Standing { Connected, Away { since: SystemTime, reason: String }, Refused { 0: String } }
    backup::place::PlaceError { Malformed { 0: String }, File { doing: &'static str, path: PathBuf,
        source: std::io::Error }, Store { place: String, source: object_store::Error }, Object { number: u32,
        place: String, source: zyflow_crypto::backup::ObjectError } }
    backup::place::Kept { Here, Taken }
    backup::place::Place { Folder { 0: PathBuf }, Bucket { store: Arc<dyn object_store::ObjectStore>,
        prefix: object_store::path::Path, shown: String } }
    backup::BackupError { Client { 0: ClientError }, Place { 0: backup::place::PlaceError }, Object { number: u32,
        place: String, source: zyflow_crypto::backup::ObjectError }, Sent { address: String,
        source: zyflow_crypto::backup::ObjectError }, TooLarge { address: String }, Taken { number: u32, place: String
        }, Empty { 0: String } }
    cli::Format { Table, Json, Jsonl }
    cli::Output { Nothing, Text { text: Vec<u8>, value: serde_json::Value }, List { columns: &'static [&'static str],
        items: Vec<serde_json::Value>, revision: Option<Revision> }, One { item: serde_json::Value,
        revision: Option<Revision> } }
    Exit { Done, Failed, Usage, NotFound, Conflict, Unavailable, Denied }
    Code { Ambiguous, Backup, Behind, Certificate, Check, Claimed, Conflict, Connect, Denied, Dev, Differs, DiskFull,
        Exists, FateUnknown, File, Inconsistent, Invalid, Limit, NodeFailed, NoQuorum, NotFound, NotLeader, Overloaded,
        Precondition, Profile, Protocol, Revision, Stale, Stopping, TakeNeeded, Timeout, Upgrade, Usage }
    coordinator::consistency::Kind { MissingResource, ExtraResource, ValueMismatch, TypeMismatch, VersionMismatch,
        DependencyBroken }
    coordinator::consistency::Fix { SpecToRuntime, RuntimeToSpec, None }
    coordinator::resolution::Take { Current, Other, Base, Spec, Runtime, Text { 0: String } }
    coordinator::resolution::ResolutionError { Settled { 0: u64 }, NoValue { 0: &'static str }, Unfit { value: String,
        field: String, hint: &'static str }, BlockGone { 0: String } }
    coordinator::sync::Direction { SpecToRuntime, RuntimeToSpec, Both }
    create::CreateError { Place { 0: join::JoinError }, Occupied { 0: PathBuf }, Certificates { 0: String }, Data {
        0: String }, Client { 0: ClientError } }
    dev::DevError { NoZyflowd, Nodes { 0: u64 }, OtherNodes { dir: PathBuf, made: u64, asked: u64 }, InUse { 0: PathBuf
        }, NotOurs { 0: PathBuf }, File { what: &'static str, path: PathBuf, source: std::io::Error }, Damaged {
        path: PathBuf, problem: String }, Certificates { said: String }, Ports { 0: usize }, Spawn { program: PathBuf,
        source: std::io::Error }, Process { what: &'static str, id: u64, source: std::io::Error }, Ended { id: u64,
        status: ExitStatus, said: String, log: PathBuf }, Silent { id: u64, log: PathBuf, last: String }, Killed {
        id: u64, waited: Duration, log: PathBuf }, NoLeader { waited: Duration, dir: PathBuf }, Data { id: u64,
        program: PathBuf, status: ExitStatus, said: String }, SetUp { what: &'static str, source: Box<ClientError> },
        Outcome { what: &'static str, outcome: machine::outcome::Outcome }, NoSuchNode { 0: u64 }, Profile {
        0: profile::ProfileError }, Client { 0: ClientError } }
    ClientError { Profile { 0: profile::ProfileError }, Certificate { 0: zyflow_crypto::TlsError }, Address {
        address: String }, NoSuchNode { number: usize, count: usize }, Unreachable { address: String, reason: String },
        Service { address: String, error: zyflow_api::ApiError }, Deadline { waited: Duration,
        last: Option<Box<ClientError>>, may_apply: bool }, FateUnknown { reject: machine::outcome::Reject },
        RefusedInDoubt { refused: Box<ClientError> }, Protocol { address: String, problem: String } }
    export::ExportError { Client { 0: ClientError }, Exists { 0: PathBuf }, File { path: PathBuf, source: std::io::Error
        }, Sqlite { path: PathBuf, source: rusqlite::Error }, NotWhole { 0: &'static str } }
    import::Program { Beads, Backlog, Github, Zyflow }
    import::ImportError { File { path: PathBuf, source: std::io::Error }, Unknown { 0: PathBuf }, Content {
        path: PathBuf, place: String, reason: String }, Several { path: PathBuf, projects: Vec<String> } }
    join::JoinError { Client { 0: ClientError }, Key { 0: zyflow_crypto::join::AuthorityError }, DataKey {
        0: zyflow_crypto::KeyFileError }, Certificate { 0: zyflow_crypto::TlsError }, Identity { found: String,
        expected: String }, File { path: PathBuf, source: std::io::Error }, Occupied { 0: PathBuf }, HasProfile {
        0: PathBuf }, OtherKey { 0: PathBuf }, Waits { name: String, key: String }, OtherAddress { config: PathBuf,
        found: String, wanted: String }, Address { 0: String } }
    join::KeyPlace { File { 0: PathBuf }, Usual }
    moment::Moment { Revision { 0: Revision }, Time { 0: ClusterTime }, Point { 0: String } }
    profile::ProfileError { None { 0: PathBuf }, Read { path: PathBuf, source: std::io::Error }, Malformed {
        path: PathBuf, source: Box<toml::de::Error> }, Invalid { path: PathBuf, problem: String } }
    read::Consistency { Local, AtLeast { 0: Revision }, Linearizable, Lease }
    renewal::RenewError { Own { 0: zyflow_crypto::join::AuthorityError }, Client { 0: ClientError }, Certificate {
        0: zyflow_crypto::TlsError }, File { path: PathBuf, source: std::io::Error } }
    watch::Begin { Now, From { 0: Revision }, After { 0: moment::Moment }, Newest { 0: u32 } }
    watch::News { Events { revision: Revision, events: Vec<watch::WatchEvent>, has_more: bool }, Bookmark { 0: Revision
        } }
    machine::command::Body { OpenSession, CloseSession, CreateProject { name: String, files: Vec<String> }, CreateChange
        { project: RecordId, path: String, blocks: Vec<machine::command::NewBlock>, ops: Vec<machine::command::BlockOp>
        }, MoveChange { change: RecordId, path: String, from: String }, DeleteChange { change: RecordId, base: Revision
        }, Edit { change: RecordId, base: Revision, mode: machine::command::EditMode,
        ops: Vec<machine::command::BlockOp>, conflicts: Vec<machine::command::NewConflict> }, SetTask { task: RecordId,
        expected: Option<Revision>, fields: Vec<machine::command::TaskField>, mark: Option<String> }, Claim {
        task: RecordId, holder: String, lease_ms: u64, fields: Vec<machine::command::TaskField>, mark: Option<String> },
        Release { task: RecordId, holder: Option<String> }, Comment { task: RecordId, text: String }, CreatePoint {
        name: String, at: Option<Revision>, note: String, is_automatic: bool }, RemovePoint { point: RecordId },
        SetPolicy { project: RecordId, expected: Option<Revision>, policy: machine::record::Policy }, Expecting {
        expected: Vec<machine::command::Expected>, body: Box<machine::command::Body> }, Group {
        bodies: Vec<machine::command::Body> }, Rollback { scope: machine::command::Scope, to: Revision,
        expected: Option<Revision> }, SetRetention { keep: machine::record::Keep }, Compact { to: Revision,
        time: ClusterTime }, RaiseLevel { to: machine::level::Level }, SetRights { name: String,
        change: machine::record::RightsChange }, Checked { rights: Revision, body: Box<machine::command::Body> }, Forget
        { 0: machine::command::Forget } }
    machine::command::BlockOp { Insert { after: machine::command::Anchor, block: machine::command::NewBlock }, SetText {
        block: RecordId, kind: u8, lead: String, text: String }, SetMark { block: RecordId, mark: String,
        status: Option<machine::record::Status> }, Move { block: RecordId, after: machine::command::Anchor }, Delete {
        block: RecordId }, SetFields { block: machine::command::BlockRef, fields: Vec<machine::command::TaskField> },
        SetBlockers { block: machine::command::BlockRef, on: BTreeSet<machine::command::BlockRef> }, Resolve {
        conflict: RecordId, settlement: machine::record::Settlement }, Revive { block: RecordId,
        after: machine::command::Anchor, line: machine::command::NewBlock } }
    machine::record::Status { Todo, InProgress, Review, Blocked, Done, Cancelled, Archived }
    machine::outcome::Outcome { Accepted { revision: Revision, created: Vec<RecordId> }, Stale { revision: Revision,
        fields: Vec<machine::outcome::StaleField> }, Rejected { 0: machine::outcome::Reject }, Duplicate {
        0: Box<machine::outcome::Outcome> } }
    machine::outcome::Reject { NotFound { what: String, id: RecordId }, Exists { what: String, name: String,
        id: RecordId }, WrongKind { what: String, id: RecordId }, OverLimit { what: String, actual: u64, limit: u64 },
        Invalid { 0: String }, SessionExpired, RequestTooOld { seq: u64, window: u64 }, Claimed { task: RecordId,
        holder: String, until: ClusterTime }, Transition { task: RecordId, from: machine::record::Status,
        to: machine::record::Status }, NoRevision { revision: Revision, oldest: Revision, newest: Revision },
        RightsChanged { seen: Revision, changed: Revision } }
    machine::command::BlockRef { Known { 0: RecordId }, New { 0: u32 } }
    machine::record::Priority { Low, Medium, High }
    machine::event::Fact { ProjectCreated { name: String, files: Vec<String> }, ChangeCreated { project: RecordId,
        path: String }, ChangeDeleted, BlockInserted { change: RecordId, order: machine::record::OrderKey,
        block: machine::command::NewBlock, status: Option<machine::record::Status> }, BlockTextSet { kind: u8,
        lead: String, text: String }, BlockMarked { mark: String, status: Option<machine::record::Status> }, BlockMoved
        { order: machine::record::OrderKey }, BlockDeleted, TaskSet { fields: Vec<machine::command::TaskField>,
        mark: Option<String> }, ConflictRecorded { 0: machine::record::Conflict }, ConflictSettled {
        0: machine::record::Settled }, ChangeMoved { path: String }, PolicySet { 0: machine::record::Policy }, Claimed {
        claim: machine::record::Claim, fields: Vec<machine::command::TaskField>, mark: Option<String> }, Released,
        Commented { 0: machine::record::Comment }, PointCreated { 0: machine::record::Point }, PointRemoved,
        ChangeRestored { path: String }, BlockRestored { order: machine::record::OrderKey,
        block: machine::command::NewBlock, fields: Vec<machine::command::TaskField> }, ConflictRestored {
        settled: Option<machine::record::Settled> }, RetentionCreated { 0: machine::record::Keep }, RetentionSet {
        0: machine::record::Keep }, HorizonMoved { to: Revision, time: ClusterTime }, Restored {
        0: machine::record::Restore }, PrincipalCreated { name: String, is_group: bool }, RightsChanged { of: String,
        change: machine::record::RightsChange } }
    machine::record::Kind { Project, Change, Block, Conflict, Comment, Point, Retention, Restore, Principal }
    machine::command::EditMode { Merge, Strict }
    machine::command::TaskField { Status { 0: machine::record::Status }, Assignee { 0: Option<String> }, Priority {
        0: Option<machine::record::Priority> }, Due { 0: Option<String> }, Labels { 0: BTreeSet<String> }, BlockedBy {
        0: BTreeSet<RecordId> }, Note { 0: String }, Requirements { 0: BTreeSet<String> } }
    machine::command::Scope { All, Project { 0: RecordId }, Change { 0: RecordId } }
    machine::record::RightsChange { Granted { scope: RecordId, role: machine::record::Role }, Revoked { scope: RecordId
        }, Joined { group: String }, Left { group: String }, Owned { by: String }, TokenMade { number: u64,
        token: machine::record::Token }, TokenEnded { number: u64 }, Confirmed, Removed }
    machine::command::Anchor { Start, After { 0: RecordId }, AfterNew { 0: u32 } }
    machine::record::ConflictClass { Data, Structure, Version, Dependency, Permission, Schema }
    machine::record::Strategy { SpecWins, RuntimeWins, LastWriteWins, Merge, Manual, Skip }
    machine::record::Role { Reader, Member, Admin }
    machine::record::SettledBy { Auto, User, System }
}

functions! {
    agent::service::log_of(&agent::Places, &str) -> String;
    agent::service::start(&agent::Places, &str) -> Result<(), String>;
    agent::service::start_for_now(&agent::Places) -> Result<(), String>;
    agent::service::stop(&str) -> Result<(), String>;
    agent::service::uninstall(&str) -> Result<(), String>;
    agent::Places::of(&Path, &str) -> agent::Places;
    agent::end(&agent::Places).await -> Result<bool, agent::AgentError>;
    agent::run(agent::Places, tokio_util::sync::CancellationToken).await -> Result<(), agent::AgentError>;
    agent::forget(&agent::Places) -> Result<(), agent::AgentError>;
    agent::Followed::begin(&Profile, &str) -> Result<agent::Followed, ClientError>;
    agent::Followed::applied(&agent::Followed) -> tokio::sync::watch::Receiver<Revision>;
    agent::Followed::standing(&agent::Followed) -> tokio::sync::watch::Receiver<agent::Standing>;
    agent::Followed::reach(&agent::Followed, Revision) -> ();
    agent::Followed::text(&agent::Followed, &str) -> Option<String>;
    agent::connect(&Path).await -> Result<Option<tonic::transport::Channel>, ClientError>;
    backup::place::Place::parse(&str) -> Result<backup::place::Place, backup::place::PlaceError>;
    backup::place::Place::list(&backup::place::Place).await -> Result<Vec<u32>, backup::place::PlaceError>;
    backup::place::Place::read(&backup::place::Place, u32).await -> Result<bytes::Bytes, backup::place::PlaceError>;
    backup::place::Place::check(&backup::place::Place, u32).await -> Result<zyflow_crypto::backup::Checked,
        backup::place::PlaceError>;
    backup::place::Place::header(&backup::place::Place, u32).await -> Result<(zyflow_crypto::backup::Header, u64),
        backup::place::PlaceError>;
    backup::place::Place::keep(&backup::place::Place, u32, Vec<u8>).await -> Result<backup::place::Kept,
        backup::place::PlaceError>;
    [A: FnMut(&zyflow_crypto::backup::Checked)] backup::verify(&backup::place::Place, A).await -> Result<(),
        backup::BackupError>;
    certificates::make(&[&str]) -> Result<(), String>;
    cli::main() -> ExitCode;
    cli::Context::new(cli::Global) -> cli::Context;
    cli::Hosted::run(&cli::Hosted, Vec<String>).await -> Result<cli::Rows, cli::Failure>;
    cli::Hosted::propose(&cli::Hosted, machine::command::Body, &str).await -> Result<(), cli::Failure>;
    cli::Hosted::details(&cli::Hosted, &str).await -> Result<String, cli::Failure>;
    cli::Hosted::tools(&cli::Hosted) -> _;
    [A: Into<String>] cli::Failure::new(Code, A) -> cli::Failure;
    [A: FnMut(backup::Made)] Client::back_up(&Client, &backup::place::Place, bool, Duration, A).await ->
        Result<backup::Covered, backup::BackupError>;
    Client::new(&Profile) -> Result<Client, ClientError>;
    Client::with_connections(&Profile, NonZeroUsize) -> Result<Client, ClientError>;
    [A: Fn() -> tokio::io::DuplexStream + Send + 'static] Client::in_process(&str, A) -> Client;
    Client::with_connector(&str, &str, &zyflow_crypto::Connector) -> Result<Client, ClientError>;
    Client::cluster(&Client) -> &str;
    Client::endpoints(&Client) -> _;
    Client::prefer(&Client, usize) -> Result<(), ClientError>;
    Client::query(&Client, v1::QueryRequest, Duration).await -> Result<v1::QueryResponse, ClientError>;
    Client::sql(&Client, v1::SqlRequest, Duration).await -> Result<v1::SqlResponse, ClientError>;
    [T, F: FnOnce(v1::admin_client::AdminClient<tonic::transport::Channel>) -> Fut, Fut: Future<Output =
        Result<tonic::Response<T>, tonic::Status>>] Client::admin(&Client, usize, Duration, F).await -> Result<T,
        ClientError>;
    [T, F: Fn(v1::auth_client::AuthClient<tonic::transport::Channel>) -> Fut, Fut: Future<Output =
        Result<tonic::Response<T>, tonic::Status>>] Client::auth(&Client, Duration, F).await -> Result<T, ClientError>;
    Client::node_statuses(&Client, Duration).await -> Vec<Result<v1::NodeStatusResponse, ClientError>>;
    Client::node_status(&Client, usize, Duration).await -> Result<v1::NodeStatusResponse, ClientError>;
    Client::endpoint_of(&Client, u64) -> Option<usize>;
    Client::pin(&Client, read::Read, moment::Moment).await -> Result<Revision, ClientError>;
    Client::projects(&Client, read::Read).await -> Result<read::Answer<Vec<read::Row<machine::record::Project>>>,
        ClientError>;
    Client::changes(&Client, read::Read, RecordId).await ->
        Result<read::Answer<Vec<read::Row<Option<machine::record::Change>>>>, ClientError>;
    Client::document(&Client, read::Read, RecordId).await -> Result<read::Answer<read::Document>, ClientError>;
    Client::tasks(&Client, read::Read, read::TaskFilter).await -> Result<read::Answer<read::Tasks>, ClientError>;
    Client::task(&Client, read::Read, RecordId).await -> Result<read::Answer<read::Task>, ClientError>;
    Client::history(&Client, read::Read, RecordId).await -> Result<read::Answer<Vec<read::Version>>, ClientError>;
    Client::newest_history(&Client, read::Read, RecordId, u32).await -> Result<read::Answer<Vec<read::Version>>,
        ClientError>;
    Client::change_history(&Client, read::Read, RecordId, u32).await -> Result<read::Answer<Vec<read::Version>>,
        ClientError>;
    Client::conflicts(&Client, read::Read, Option<RecordId>, Option<RecordId>, bool).await ->
        Result<read::Answer<Vec<read::PlacedConflict>>, ClientError>;
    Client::conflict(&Client, read::Read, RecordId).await -> Result<read::Answer<read::PlacedConflict>, ClientError>;
    Client::comments(&Client, read::Read, RecordId).await -> Result<read::Answer<Vec<machine::record::Comment>>,
        ClientError>;
    Client::points(&Client, read::Read).await -> Result<read::Answer<Vec<(RecordId, machine::record::Point)>>,
        ClientError>;
    Client::retention(&Client, read::Read).await -> Result<read::Answer<machine::record::Retention>, ClientError>;
    Client::revision(&Client, read::Read).await -> Result<Revision, ClientError>;
    [A: FnMut(u64, u64)] Client::replay(&Client, v1::ReplayRequest, Duration, A).await -> Result<v1::ReplayResult,
        ClientError>;
    Client::replays(&Client, Duration).await -> Result<Vec<v1::ReplayResult>, ClientError>;
    Client::watch(&Client, watch::WatchFilter, watch::Begin, Option<moment::Moment>, Option<Duration>) -> watch::Watch;
    Exit::number(Exit) -> u8;
    Code::as_str(Code) -> &'static str;
    Code::exit(Code) -> Exit;
    coordinator::consistency::report(&coordinator::Change, &dyn Fn(RecordId) -> bool) ->
        Vec<coordinator::consistency::Inconsistency>;
    coordinator::resolution::resolve(&coordinator::Change, RecordId, &machine::record::Conflict,
        &coordinator::resolution::Take) -> Result<coordinator::resolution::Resolution,
        coordinator::resolution::ResolutionError>;
    coordinator::resolution::current(&coordinator::Change, &machine::record::Conflict) -> Option<String>;
    coordinator::sync::plan(&coordinator::Change, coordinator::sync::Direction) -> coordinator::sync::Plan;
    coordinator::sync::shown(&coordinator::Change, RecordId, machine::record::Status) ->
        Option<zyflow_spec::Expression>;
    coordinator::sync::written_status(&coordinator::Change, RecordId, machine::record::Status) ->
        Option<Vec<machine::command::BlockOp>>;
    coordinator::Change::new(&str, &read::Document, &machine::record::Policy) -> coordinator::Change;
    coordinator::Change::tasks(&coordinator::Change) -> _;
    coordinator::Change::title_of(&coordinator::Change, RecordId) -> String;
    coordinator::Change::numbers(&coordinator::Change) -> BTreeMap<String, RecordId>;
    coordinator::Change::known(&coordinator::Change) -> Vec<zyflow_spec::Known<RecordId>>;
    coordinator::Change::mark_of(&coordinator::Change, machine::record::Status) -> Option<String>;
    coordinator::id_key(&str) -> String;
    coordinator::said_status(&zyflow_spec::TaskFacts) -> Option<machine::record::Status>;
    coordinator::spec_block(&machine::record::Block) -> zyflow_spec::Block;
    create::create(&create::NewCluster) -> Result<(), create::CreateError>;
    dev::DevCluster::start(dev::DevConfig).await -> Result<dev::DevCluster, dev::DevError>;
    dev::DevCluster::start_bare(dev::DevConfig).await -> Result<dev::DevCluster, dev::DevError>;
    dev::DevCluster::ensure_checkouts(&mut dev::DevCluster, u64).await -> Result<(), dev::DevError>;
    dev::DevCluster::layout(&dev::DevCluster) -> &dev::DevLayout;
    dev::DevCluster::client(&dev::DevCluster) -> &Client;
    dev::DevCluster::pid(&dev::DevCluster, u64) -> Option<u32>;
    dev::DevCluster::kill(&mut dev::DevCluster, u64).await -> Result<(), dev::DevError>;
    dev::DevCluster::stop_node(&mut dev::DevCluster, u64).await -> Result<(), dev::DevError>;
    dev::DevCluster::restart(&mut dev::DevCluster, u64).await -> Result<(), dev::DevError>;
    dev::DevCluster::ended(&mut dev::DevCluster) -> Option<(u64, ExitStatus)>;
    dev::DevCluster::wait_for_leader(&mut dev::DevCluster).await -> Result<u64, dev::DevError>;
    dev::DevCluster::stop(dev::DevCluster).await -> Result<(), dev::DevError>;
    dev::find_zyflowd() -> Result<PathBuf, dev::DevError>;
    dev::DevLayout::dir(&dev::DevLayout) -> &Path;
    dev::DevLayout::node_ids(&dev::DevLayout) -> RangeInclusive<u64>;
    dev::DevLayout::ports(&dev::DevLayout, u64) -> Option<dev::NodePorts>;
    dev::DevLayout::data(&dev::DevLayout, u64) -> PathBuf;
    dev::DevLayout::config(&dev::DevLayout, u64) -> PathBuf;
    dev::DevLayout::log(&dev::DevLayout, u64) -> PathBuf;
    dev::DevLayout::checkout_numbers(&dev::DevLayout) -> RangeInclusive<u64>;
    dev::DevLayout::node_of(&dev::DevLayout, u64) -> u64;
    dev::DevLayout::checkout(&dev::DevLayout, u64) -> PathBuf;
    dev::DevLayout::profile(&dev::DevLayout) -> PathBuf;
    dev::DevLayout::profile_of(&dev::DevLayout, u64) -> PathBuf;
    dev::free_ports(usize) -> Result<Vec<u16>, dev::DevError>;
    ClientError::code(&ClientError) -> Code;
    export::export(&Client, (read::Consistency, Option<v1::Moment>), &Path, Duration).await -> Result<export::Exported,
        export::ExportError>;
    [A: Iterator<Item = &'static coordinator::Change>] import::dependencies::keep_possible(&mut import::Source,
        &BTreeMap<String, machine::command::BlockRef>, A) -> ();
    import::fit::with_missing(&import::File, &[Option<RecordId>], Option<&str>, &str) -> Option<String>;
    import::fit::steps(&import::File, &[Option<RecordId>], Option<&coordinator::Change>, bool) ->
        Vec<(machine::record::Status, machine::record::Status)>;
    import::fit::fields(&import::File, &[Option<RecordId>], &coordinator::Change, &BTreeMap<String,
        machine::command::BlockRef>) -> Vec<Vec<machine::command::BlockOp>>;
    import::known::lines(&coordinator::Change) -> Vec<import::known::Line>;
    import::known::known(&import::File, &[import::known::Line]) -> Vec<Option<RecordId>>;
    import::place::Places::new(BTreeMap<String, RecordId>, &import::Source) -> import::place::Places;
    import::place::Places::paths(&import::place::Places) -> _;
    import::place::Places::of(&import::place::Places, &import::File) -> Option<(&String, RecordId)>;
    import::place::Places::around(&import::place::Places, &import::File) -> Vec<(&String, RecordId)>;
    import::File::is_made(&import::File) -> bool;
    import::Source::gather(&mut import::Source, &BTreeMap<String, String>) -> ();
    import::read(&Path, Option<import::Program>, Option<&str>, Option<&str>) -> Result<import::Source,
        import::ImportError>;
    import::Exported::name(&import::Exported) -> &str;
    import::beads_line(&import::Exported) -> String;
    invited::accept(&zyflow_crypto::join::Invitation, &Path, Duration).await -> Result<Profile, join::JoinError>;
    join::prepare(&zyflow_crypto::join::JoinToken, &Path, &join::Addresses, Duration).await -> Result<join::Prepared,
        join::JoinError>;
    join::prepare_in(&zyflow_crypto::join::JoinToken, &join::Places, &join::Addresses, Duration).await ->
        Result<join::Prepared, join::JoinError>;
    moment::Moment::parse(&str, &jiff::Zoned) -> Result<moment::Moment, moment::ParseMomentError>;
    Profile::load(&Path) -> Result<Profile, profile::ProfileError>;
    Profile::default_path() -> PathBuf;
    Profile::tls_files(&Profile) -> zyflow_crypto::TlsFiles;
    renewal::is_due(&Profile) -> bool;
    renewal::renew_ended(&Profile, Duration).await -> Result<bool, renewal::RenewError>;
    renewal::renew(&Client, &Profile, Duration).await -> Result<(), renewal::RenewError>;
    service::data_of(&Path) -> PathBuf;
    service::is_service(&Path) -> bool;
    service::hand_over(&Path) -> std::io::Result<()>;
    service::make_data(&Path, &Path) -> Result<(), String>;
    service::start() -> Result<(), String>;
    [A: Into<String>] Session::new(Client, A, usize) -> Session;
    Session::propose(&Session, machine::command::Body, Duration).await -> Result<machine::outcome::Outcome,
        ClientError>;
    Session::close(Session, Duration).await -> Result<(), ClientError>;
    url::private_url(&str) -> Result<reqwest::Url, String>;
    url::is_loopback(&reqwest::Url) -> bool;
    url::failure_of(reqwest::Error) -> String;
    watch::Watch::next(&mut watch::Watch).await -> Result<Option<watch::News>, ClientError>;
    watch::Watch::complete(&watch::Watch) -> Option<Revision>;
}

constants! {
    Code::ALL: [Code; 33];
    dev::NODES_MAX: u64;
    dev::CHECKOUTS_MAX: u64;
    import::NAME_LABEL: &str;
    profile::ENDPOINTS_MAX: usize;
    service::FOLDER: &str;
    service::DATA: &str;
    service::SERVICE_START: &str;
    service::PORTS: [u16; 3];
}

traits! {
    [Debug + Display + From<ClientError> + From<zyflow_crypto::KeyFileError> + Send + Sync +
        std::error::Error] agent::AgentError;
    [Clone + Debug + Send + Sync] agent::Places, backup::Made, cli::Hosted, Client, coordinator::Change,
        coordinator::Part, create::NewCluster, dev::DevConfig, dev::DevLayout, join::Addresses, join::KeyPlace,
        join::Places;
    [Clone + Debug + Eq + Send + Sync] agent::Standing, coordinator::resolution::Take,
        coordinator::resolution::Resolution, export::Exported, import::known::Line, moment::Moment, read::Answer<u8>,
        read::Row<u8>, read::Document, read::Task, read::Tasks, read::PlacedConflict, read::Version, watch::Begin,
        watch::WatchEvent, watch::News;
    [Send + Sync] agent::Followed, dev::DevCluster, import::place::Places, watch::Watch;
    [Debug + Display + Send + Sync + std::error::Error] backup::place::PlaceError, import::ImportError,
        profile::ProfileError;
    [Clone + Copy + Debug + Eq + Send + Sync] backup::place::Kept, backup::Covered;
    [Clone + Debug + Display + Send + Sync] backup::place::Place;
    [Debug + Display + From<ClientError> + From<backup::place::PlaceError> + Send + Sync + std::error::Error]
        backup::BackupError;
    [Debug + Send + Sync + clap::Args + clap::Parser] cli::Cli;
    [Clone + Copy + Debug + Eq + Send + Sync + clap::ValueEnum] cli::Format, import::Program;
    [Clone + Debug + Send + Sync + clap::Args] cli::Global;
    [Debug + Send + Sync] cli::Context, cli::Output, join::Prepared, Session;
    [Debug + Send + Sync + serde::Serialize] cli::Rows;
    [Debug + From<ClientError> + From<agent::AgentError> + From<backup::BackupError> + From<backup::place::PlaceError> +
        From<dev::DevError> + From<export::ExportError> + From<import::ImportError> + Send + Sync] cli::Failure;
    [Debug + From<cli::Output> + Send + Sync] cli::Report;
    [Clone + Copy + Debug + Eq + Ord + Send + Sync] Exit;
    [Clone + Copy + Debug + Eq + From<v1::ErrorCode> + Ord + Send + Sync] Code;
    [Clone + Copy + Debug + Eq + Ord + Send + Sync + serde::Serialize] coordinator::consistency::Kind,
        coordinator::consistency::Fix, coordinator::sync::Direction;
    [Clone + Debug + Eq + Send + Sync + serde::Serialize] coordinator::consistency::Inconsistency,
        coordinator::sync::Step, Profile;
    [Clone + Debug + Display + Eq + Send + Sync + std::error::Error] coordinator::resolution::ResolutionError,
        moment::ParseMomentError;
    [Clone + Debug + Default + Eq + Send + Sync] coordinator::sync::Plan, import::Task, import::File, import::Source,
        import::Exported, read::TaskFilter, watch::WatchFilter;
    [Debug + Display + From<ClientError> + From<join::JoinError> + Send + Sync + std::error::Error] create::CreateError;
    [Debug + Display + From<ClientError> + From<profile::ProfileError> + Send + Sync + std::error::Error] dev::DevError;
    [Clone + Copy + Debug + Eq + Send + Sync + serde::Serialize] dev::NodePorts;
    [Debug + Display + From<profile::ProfileError> + From<zyflow_crypto::TlsError> + Send + Sync + std::error::Error]
        ClientError;
    [Debug + Display + From<ClientError> + Send + Sync + std::error::Error] export::ExportError;
    [Debug + Display + From<ClientError> + From<zyflow_crypto::KeyFileError> + From<zyflow_crypto::TlsError> +
        From<zyflow_crypto::join::AuthorityError> + Send + Sync + std::error::Error] join::JoinError;
    [Clone + Copy + Debug + Default + Eq + Send + Sync] read::Consistency;
    [Clone + Copy + Debug + Send + Sync] read::Read;
    [Debug + Display + From<ClientError> + From<zyflow_crypto::TlsError> + From<zyflow_crypto::join::AuthorityError> +
        Send + Sync + std::error::Error] renewal::RenewError;
}
