//! Our own cluster for chaos tests: real `zyflowd` processes and agents, each as if it were a machine of its own.
//!
//! ```text
//!   machine 1 ─ node ─ disk ─ checkout      machine 4 ─ node ─ disk      laptop 1 ─ agent ─ disk ─ checkout
//!   machine 2 ─ node ─ disk ─ checkout      machine 5 ─ node ─ disk      laptop 2 ─ agent ─ disk ─ checkout
//!   machine 3 ─ node ─ disk ─ checkout      (may be wiped)
//! ```
//! Where root, namespaces and loop devices are to be had, each machine has a network namespace and an ext4 of its own. Elsewhere the nodes are
//! plain processes on 127.0.0.1, and [`World::missing`] says which faults are left out for that.
//!
//! A machine keeps its number when its node is replaced by one with a new id.

mod agent;
pub mod controls;
pub mod isolation;
pub(crate) mod kernel;
pub(crate) mod machine;
mod network;
mod process;
pub(crate) mod switch;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, ensure};
use futures::future::join_all;
use tokio::process::Command;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};
use uuid::Uuid;
use zyflow_api::v1;
use zyflow_api::v1::NodeRole;
use zyflow_api::v1::admin_client::AdminClient;
use zyflow_client::{Client, Profile};

use crate::disk::LoopDisk;
use crate::workloads::has_git;
use agent::Agent;
use machine::{Addresses, Common, Machine};
use switch::Switch;

/// The cluster's name.
const CLUSTER: &str = "chaos";

/// What the checkouts belong to.
pub const PROJECT: &str = "files";

/// The folder of the backup that faults make, in that of the world.
pub(crate) const BACKUP: &str = "backup";

/// People whose rights are changed.
const PEOPLE: [&str; 2] = ["person-1", "person-2"];

/// Room for a log, tables, snapshots and a checkout. It takes as much of the real disk as is used.
const DISK_BYTES: u64 = 2 << 30;

/// How long the cluster may take until all nodes answer and one leads.
const READY_WITHIN: Duration = Duration::from_mins(2);

/// How long one node may take to say how it is.
const STATUS_WITHIN: Duration = Duration::from_secs(3);

/// How long one command of an administrator may take.
const COMMAND_WITHIN: Duration = Duration::from_secs(30);

/// Between two looks at something that is awaited.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// Until a node that has ended by itself is started again, as by a service manager.
const RESTART_AFTER: Duration = Duration::from_millis(500);

/// What to start.
#[derive(Clone, Debug)]
pub struct WorldConfig {
    /// Where everything lies; absent or empty.
    pub folder: PathBuf,
    /// How many nodes.
    pub nodes: usize,
    /// How many machines that aren't nodes, each with an agent.
    pub agents: usize,
    /// The program of the nodes.
    pub zyflowd: PathBuf,
    /// The program of the agents, and of administrators.
    pub zyflow: PathBuf,
    /// An older `zyflowd`, which the nodes begin with: then they can be upgraded. It knows no agents.
    pub released: Option<PathBuf>,
    /// What is left to chance follows from it.
    pub seed: u64,
}

/// Who keeps a checkout in sync with the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Keeper {
    /// The node on the machine with this number.
    Node(u64),
    /// The agent with this number, from 1.
    Agent(usize),
}

/// A folder that is bound to [`PROJECT`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkout {
    /// Who keeps it.
    pub keeper: Keeper,
    /// Where it is: a real folder, which any program may edit.
    pub folder: PathBuf,
}

/// What a machine leaves behind, for the checks that need it to be stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineRemains {
    /// What its log is called: the number of a node's machine, or `agent-1`.
    pub name: String,
    /// The data folder of its last node, or what its agent keeps for itself.
    pub data: PathBuf,
    /// What its processes said, one after the other.
    pub log: PathBuf,
    /// How they ended where no fault explains it, or failed to end when they were asked to.
    pub crashes: Vec<String>,
}

/// What is left to check offline. The data folders can be read for as long as this lives.
#[derive(Debug)]
pub struct Remains {
    /// One for each machine.
    pub machines: Vec<MachineRemains>,
    /// The folder of the backup, if one was made.
    pub backup: Option<PathBuf>,
    /// They stay mounted until this is dropped.
    _disks: Vec<LoopDisk>,
}

/// A running cluster. Dropping it kills its processes.
pub struct World {
    config: WorldConfig,
    common: Common,
    machines: Vec<Machine>,
    agents: Vec<Agent>,
    switch: Option<Switch>,
    profile: Profile,
    client: Client,
    missing: Vec<String>,
    next_id: AtomicU64,
    /// Members change one at a time, and one node at a time is away for long.
    pub(crate) changing: Mutex<()>,
}

impl World {
    /// Starts it, and returns once there is a leader and every checkout is bound.
    ///
    /// # Errors
    /// Where it can't be started.
    pub async fn start(config: WorldConfig) -> anyhow::Result<Self> {
        std::fs::create_dir_all(&config.folder)?;
        let config = WorldConfig { folder: config.folder.canonicalize()?, ..config };
        let nodes = u64::try_from(config.nodes)?;
        let mut missing = Vec::new();
        let switch = if isolation::is_isolated() {
            Some(network::make(nodes, config.agents, config.seed)?)
        } else {
            let reason = isolation::refusal().unwrap_or_else(|| "this process has no namespaces of its own".to_owned());
            missing.push(format!("{reason}: partitions, late packets, power cuts and full disks are left out"));
            None
        };
        if !has_git() {
            missing.push("git can't be run: commits, stashes and branches are left out".to_owned());
        }
        let common = common(&config, nodes)?;
        let machines = machines(&config, nodes, &mut missing)?;
        let profile = Profile {
            cluster: CLUSTER.to_owned(),
            endpoints: machines.iter().map(|machine| machine.addresses.api.to_string()).collect(),
            ca: common.certificates.join("ca.pem"),
            cert: common.certificates.join("admin-chaos.pem"),
            key: common.certificates.join("admin-chaos.key"),
        };
        std::fs::write(config.folder.join("client.toml"), toml::to_string(&profile)?)?;
        let client = Client::new(&profile)?;
        let (agents, next_id) = (Vec::new(), AtomicU64::new(nodes + 1));
        let changing = Mutex::default();
        let mut world = Self { config, common, machines, agents, switch, profile, client, missing, next_id, changing };
        for machine in &world.machines {
            machine.install(machine.number, &world.common).await?;
            machine.start().await?;
        }
        world.initialize().await?;
        world.until_ready().await?;
        world.bind().await?;
        Ok(world)
    }

    /// What this machine lacks, one sentence each, with the faults that are left out for it.
    #[must_use]
    pub fn missing(&self) -> Vec<String> {
        self.missing.clone()
    }

    /// The numbers of the machines that are nodes.
    #[must_use]
    pub fn node_ids(&self) -> Vec<u64> {
        self.machines.iter().map(|machine| machine.number).collect()
    }

    /// A client that asks this node first, and the others when it doesn't answer.
    ///
    /// # Errors
    /// Where there is no such node.
    pub fn client_of(&self, node: u64) -> anyhow::Result<Client> {
        let first = self.machine(node)?.addresses.api.to_string();
        let others = self.profile.endpoints.iter().filter(|address| **address != first).cloned();
        let endpoints = std::iter::once(first.clone()).chain(others).collect();
        Ok(Client::new(&Profile { endpoints, ..self.profile.clone() })?)
    }

    /// A client that asks this node alone.
    ///
    /// # Errors
    /// Where there is no such node.
    pub fn client_of_only(&self, node: u64) -> anyhow::Result<Client> {
        let endpoints = vec![self.machine(node)?.addresses.api.to_string()];
        Ok(Client::new(&Profile { endpoints, ..self.profile.clone() })?)
    }

    /// People with a certificate each, and no role yet; released nodes know no rights.
    ///
    /// # Errors
    /// Where a certificate can't be read.
    pub fn people(&self) -> anyhow::Result<Vec<(String, Client)>> {
        let people = if self.config.released.is_some() { &[][..] } else { &PEOPLE[..] };
        let person = |name: &&str| {
            let file = |ending| self.common.certificates.join(format!("client-{name}.{ending}"));
            let profile = Profile { cert: file("pem"), key: file("key"), ..self.profile.clone() };
            anyhow::Ok(((*name).to_owned(), Client::new(&profile)?))
        };
        people.iter().map(person).collect()
    }

    /// All checkouts: one on most nodes, and one with each agent.
    #[must_use]
    pub fn checkouts(&self) -> Vec<Checkout> {
        let of_node = |machine: &Machine| Checkout { keeper: Keeper::Node(machine.number), folder: machine.checkout() };
        let of_agent =
            |agent: &Agent| Checkout { keeper: Keeper::Agent(agent.number), folder: agent.files().to_owned() };
        let with_checkout = self.machines.iter().filter(|machine| !self.may_be_wiped(machine.number));
        with_checkout.map(of_node).chain(self.agents.iter().map(of_agent)).collect()
    }

    /// Whose node leads, as far as one says so now.
    pub async fn leader(&self) -> Option<u64> {
        let status = self.leader_status().await?;
        for machine in &self.machines {
            if machine.node_id().await == status.node_id {
                return Some(machine.number);
            }
        }
        None
    }

    /// Ends all faults, starts what doesn't run, and returns once all nodes answer, one leads, and all have applied the same.
    ///
    /// # Errors
    /// Where a node doesn't come back.
    pub async fn heal(&mut self) -> anyhow::Result<()> {
        if let Some(switch) = &self.switch {
            switch.end_all();
        }
        for machine in &self.machines {
            machine.without_faults()?;
            if self.config.released.is_some() {
                machine.use_program(&self.config.zyflowd).await;
                machine.stop().await?;
            }
            machine.let_up_all().await?;
        }
        for agent in &self.agents {
            agent.let_up_all().await?;
        }
        self.until_ready().await?;
        if self.config.released.is_some() {
            self.command(&["cluster", "upgrade", "--now"]).await?;
        }
        Ok(())
    }

    /// Stops all processes in order.
    pub async fn stop(self) -> Remains {
        let told = |ends: Vec<ExitStatus>, stopped: anyhow::Result<()>| {
            let ends = ends.into_iter().map(|status| format!("it exited unexpectedly with {status}"));
            ends.chain(stopped.err().map(|error| format!("{error:#}"))).collect()
        };
        let of_agent = async |agent: &Agent| MachineRemains {
            name: format!("agent-{}", agent.number),
            data: agent.state(),
            log: agent.log().to_owned(),
            crashes: told(agent.crashes().await, agent.stop().await),
        };
        let of_node = async |machine: &Machine| MachineRemains {
            name: machine.number.to_string(),
            data: machine.data().to_owned(),
            log: machine.log(),
            crashes: told(machine.crashes().await, machine.stop().await),
        };
        let agents = join_all(self.agents.iter().map(of_agent)).await;
        let machines = join_all(self.machines.iter().map(of_node)).await.into_iter().chain(agents).collect();
        let backup = self.backup();
        let disks = self.machines.into_iter().filter_map(Machine::into_disk);
        let disks = disks.chain(self.agents.into_iter().filter_map(Agent::into_disk));
        Remains { machines, backup, _disks: disks.collect() }
    }

    /// Reads the backup that faults have made, and replays it. False = there is none.
    pub(crate) async fn verify_backup(&self) -> anyhow::Result<bool> {
        if self.backup().is_none() {
            return Ok(false);
        }
        let key = self.common.data_key.display().to_string();
        self.command(&["backup", "verify", BACKUP, "--key", &key]).await.map(|_| true)
    }

    fn backup(&self) -> Option<PathBuf> {
        let folder = self.config.folder.join(BACKUP);
        std::fs::read_dir(&folder).is_ok_and(|mut objects| objects.next().is_some()).then_some(folder)
    }

    /// The numbers of the machines with an agent.
    pub(crate) fn agent_numbers(&self) -> Vec<u64> {
        (1..).take(self.agents.len()).collect()
    }

    pub(crate) fn agent(&self, number: u64) -> anyhow::Result<&Agent> {
        let number = usize::try_from(number)?;
        self.agents.iter().find(|agent| agent.number == number).with_context(|| format!("there is no agent {number}"))
    }

    pub(crate) fn machines(&self) -> &[Machine] {
        &self.machines
    }

    pub(crate) fn machine(&self, number: u64) -> anyhow::Result<&Machine> {
        self.machines
            .iter()
            .find(|machine| machine.number == number)
            .with_context(|| format!("there is no node {number}"))
    }

    /// `None` = packets can't be touched here.
    pub(crate) fn switch(&self) -> Option<&Switch> {
        self.switch.as_ref()
    }

    pub(crate) fn config(&self) -> &WorldConfig {
        &self.config
    }

    /// Whether a machine has no checkout, so that nothing but its node is on it. It is a minority of them.
    pub(crate) fn may_be_wiped(&self, number: u64) -> bool {
        self.config.released.is_none() && number > u64::try_from(self.machines.len() / 2 + 1).unwrap_or(u64::MAX)
    }

    /// Starts nodes again that have ended by themselves, as a service manager does. Never returns.
    pub(crate) async fn keep_running(&self) -> anyhow::Result<std::convert::Infallible> {
        loop {
            for machine in &self.machines {
                if machine.ended().await.is_some() {
                    machine.start().await?;
                }
            }
            sleep(RESTART_AFTER).await;
        }
    }

    /// A client of the administrator that stays with a node that answers.
    pub(crate) fn client(&self) -> Client {
        self.client.clone()
    }

    /// What the leader says of itself.
    pub(crate) async fn leader_status(&self) -> Option<v1::NodeStatusResponse> {
        let statuses = self.client.node_statuses(STATUS_WITHIN).await;
        // One that was cut off may think so still; the newest term is right.
        let leads = |status: &v1::NodeStatusResponse| status.role() == NodeRole::Leader;
        statuses.into_iter().flatten().filter(leads).max_by_key(|status| status.term)
    }

    /// Replaces the node of a machine by an empty one with a new id, as is done for one whose disk is broken. Whoever wants that holds the turn.
    ///
    /// # Errors
    /// Where the cluster doesn't do it in time.
    pub(crate) async fn replace(&self, number: u64, _turn: &MutexGuard<'_, ()>) -> anyhow::Result<u64> {
        let (machine, id) = (self.machine(number)?, self.next_id.fetch_add(1, Ordering::Relaxed));
        let old = machine.node_id().await;
        machine.allow_to_stop();
        let end = Instant::now() + READY_WITHIN;
        self.change_members(end, &["cluster", "remove", &old.to_string()], |members| !is_member(members, old)).await?;
        machine.kill().await?;
        let certificates = self.common.certificates.display().to_string();
        let made = zyflow_client::certificates::make(&[&certificates, CLUSTER, "node", &id.to_string()]);
        made.map_err(anyhow::Error::msg)?;
        machine.install(id, &self.common).await?;
        machine.let_up().await?;
        let (peer, api) = (machine.addresses.peer.to_string(), machine.addresses.api.to_string());
        let id_text = id.to_string();
        self.change_members(end, &["cluster", "add", &id_text, &peer, "--api", &api], |members| is_member(members, id))
            .await?;
        let votes = |members: &[v1::Member]| members.iter().any(|member| member.node_id == id && member.voter);
        self.change_members(end, &["cluster", "promote", &id_text], votes).await?;
        Ok(id)
    }

    /// Runs a command until the members are as wanted: other faults may be in its way.
    async fn change_members(
        &self,
        end: Instant,
        command: &[&str],
        is_done: impl Fn(&[v1::Member]) -> bool,
    ) -> anyhow::Result<()> {
        loop {
            let said = self.command(command).await;
            if self.leader_status().await.is_some_and(|status| is_done(&status.members)) {
                return Ok(());
            }
            if Instant::now() >= end {
                return Err(said.err().unwrap_or_else(|| anyhow::anyhow!("it had no effect")))
                    .with_context(|| format!("{command:?} for {} s", READY_WITHIN.as_secs()));
            }
            sleep(LOOK_INTERVAL).await;
        }
    }

    /// Gives the cluster a new data key, and puts it where all nodes look for it.
    pub(crate) async fn rotate_key(&self) -> anyhow::Result<()> {
        let number = self.next_id.fetch_add(1, Ordering::Relaxed);
        let new = self.config.folder.join(format!("data-{number}.key"));
        let path = new.display().to_string();
        self.command(&["key", "rotate", "--key", &path]).await?;
        // Replaced in one go: a node may be reading it.
        std::fs::rename(&new, &self.common.data_key)?;
        Ok(())
    }

    /// Runs `zyflow` as an administrator; what it says.
    ///
    /// # Errors
    /// What it says where it fails.
    pub(crate) async fn command(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let profile = self.config.folder.join("client.toml");
        let mut command = Command::new(&self.config.zyflow);
        command.arg("--profile").arg(profile).arg("--timeout").arg(format!("{}s", COMMAND_WITHIN.as_secs()));
        command.env("ZYFLOWD", &self.config.zyflowd);
        command.arg("--yes").args(arguments).current_dir(&self.config.folder);
        run(&mut command).await
    }

    async fn initialize(&self) -> anyhow::Result<()> {
        self.until("the first node", async || self.client.node_status(0, STATUS_WITHIN).await.is_ok()).await?;
        let member = |machine: &Machine| v1::Member {
            node_id: machine.number,
            peer_address: machine.addresses.peer.to_string(),
            api_address: machine.addresses.api.to_string(),
            voter: true,
        };
        let request = v1::InitializeRequest { members: self.machines.iter().map(member).collect() };
        let call = |mut admin: AdminClient<_>| async move { admin.initialize(request).await };
        self.client.admin(0, COMMAND_WITHIN, call).await?;
        Ok(())
    }

    /// Until all nodes answer, one leads, and all have applied what it had committed.
    async fn until_ready(&self) -> anyhow::Result<()> {
        let mut goal = None;
        let is_ready = async || {
            for machine in &self.machines {
                if machine.ended().await.is_some() {
                    // What can't be started now can be later; the deadline is that of all.
                    let _ = machine.start().await;
                }
            }
            let statuses = self.client.node_statuses(STATUS_WITHIN).await;
            let Some(leader) = statuses.iter().flatten().find(|status| status.role() == NodeRole::Leader) else {
                return false;
            };
            let goal = *goal.get_or_insert(leader.committed);
            statuses.iter().all(|status| status.as_ref().is_ok_and(|status| status.applied >= goal))
        };
        self.until("all nodes to answer and to follow a leader", is_ready).await
    }

    async fn until(&self, what: &str, mut is_done: impl AsyncFnMut() -> bool) -> anyhow::Result<()> {
        let end = Instant::now() + READY_WITHIN;
        while !is_done().await {
            ensure!(Instant::now() < end, "waited {} s for {what}: {}", READY_WITHIN.as_secs(), self.last_words());
            sleep(LOOK_INTERVAL).await;
        }
        Ok(())
    }

    /// The last line of each node.
    fn last_words(&self) -> String {
        let last = |machine: &Machine| {
            let log = std::fs::read_to_string(machine.log()).unwrap_or_default();
            format!("\n  node {}: {}", machine.number, log.lines().last().unwrap_or("(nothing)"))
        };
        self.machines.iter().map(last).collect()
    }

    /// Makes the project, and binds all checkouts to it.
    async fn bind(&mut self) -> anyhow::Result<()> {
        self.command(&["project", "create", PROJECT]).await?;
        for checkout in self.checkouts() {
            let Keeper::Node(number) = checkout.keeper else { continue };
            std::fs::create_dir_all(&checkout.folder)?;
            let folder = checkout.folder.display().to_string();
            let node = number.to_string();
            self.command(&["--node", &node, "checkout", "add", &folder, "--project", PROJECT]).await?;
        }
        if self.config.released.is_some() {
            return Ok(());
        }
        for number in 1..=self.config.agents {
            let home = self.config.folder.join(format!("laptop-{number}"));
            let file = |ending| self.common.certificates.join(format!("client-laptop-{number}.{ending}"));
            let profile = Profile { cert: file("pem"), key: file("key"), ..self.profile.clone() };
            let namespace = self.switch.is_some().then(|| network::namespace_of_agent(number));
            let disk = if self.switch.is_some() { disk(&home, &mut self.missing) } else { None };
            let agent = Agent::start(number, home, disk, &profile, &self.config.zyflow, namespace).await?;
            self.agents.push(agent);
        }
        Ok(())
    }
}

fn is_member(members: &[v1::Member], id: u64) -> bool {
    members.iter().any(|member| member.node_id == id)
}

/// Certificates and the data key.
fn common(config: &WorldConfig, nodes: u64) -> anyhow::Result<Common> {
    let certificates = config.folder.join("certificates");
    let mut wanted = vec![certificates.display().to_string(), CLUSTER.to_owned(), "ca".to_owned()];
    for id in 1..=nodes {
        wanted.extend(["node".to_owned(), id.to_string()]);
    }
    for agent in 1..=config.agents {
        wanted.extend(["client".to_owned(), format!("laptop-{agent}")]);
    }
    for person in PEOPLE {
        wanted.extend(["client".to_owned(), person.to_owned()]);
    }
    wanted.extend(["admin".to_owned(), CLUSTER.to_owned()]);
    let data_key = config.folder.join("data.key");
    let make = |arguments: &[&str]| zyflow_client::certificates::make(arguments).map_err(anyhow::Error::msg);
    make(&wanted.iter().map(String::as_str).collect::<Vec<_>>())?;
    make(&["key", &data_key.display().to_string()])?;
    let (lineage, is_released) = (Uuid::new_v4().to_string(), config.released.is_some());
    Ok(Common { cluster: CLUSTER.to_owned(), lineage, certificates, data_key, is_released })
}

/// The machines of the nodes, with their networks and disks as far as there are any.
fn machines(config: &WorldConfig, nodes: u64, missing: &mut Vec<String>) -> anyhow::Result<Vec<Machine>> {
    let is_isolated = isolation::is_isolated();
    let ports = if is_isolated { Vec::new() } else { zyflow_client::dev::free_ports(3 * config.nodes)? };
    let mut machines = Vec::new();
    for number in 1..=nodes {
        let addresses = if is_isolated {
            let loopback = IpAddr::from(Ipv4Addr::LOCALHOST);
            Addresses {
                peer: SocketAddr::new(network::peer_address(number)?, 7101),
                api: SocketAddr::new(network::client_address(number)?, 7201),
                http: SocketAddr::new(loopback, 7301),
            }
        } else {
            let first = 3 * machines.len();
            let address = |nth: usize| SocketAddr::from((Ipv4Addr::LOCALHOST, ports[first + nth]));
            Addresses { peer: address(0), api: address(1), http: address(2) }
        };
        let folder = config.folder.join(format!("node-{number}"));
        let disk = if is_isolated { disk(&folder.join("disk"), missing) } else { None };
        let namespace = is_isolated.then(|| network::namespace_of_node(number));
        let program = config.released.clone().unwrap_or_else(|| config.zyflowd.clone());
        machines.push(Machine::new(number, folder, addresses, disk, namespace, program)?);
    }
    Ok(machines)
}

fn disk(mount_point: &Path, missing: &mut Vec<String>) -> Option<LoopDisk> {
    match LoopDisk::create_unnamed(mount_point.with_extension("img"), mount_point.to_owned(), DISK_BYTES) {
        Ok(disk) => Some(disk),
        Err(error) => {
            let reason = format!("{error:#}: power cuts and full disks are left out");
            if !missing.contains(&reason) {
                missing.push(reason);
            }
            None
        }
    }
}

/// Runs a command; what it says.
async fn run(command: &mut Command) -> anyhow::Result<String> {
    let output = command.kill_on_drop(true).output().await.with_context(|| format!("{command:?} can't be run"))?;
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    ensure!(output.status.success(), "{}", said(&output.stderr));
    Ok(said(&output.stdout))
}
