//! Two networks for the machines: one that nodes use among themselves, whose packets go through a [`Switch`] and its faults, and one for clients
//! and agents, which works unless an agent is taken off it.
//!
//! ```text
//!   network of nodes     10.1.0.N   a device whose packets this program carries
//!   network of clients   10.2.0.N   a bridge of the kernel; nodes don't reach each other there
//! ```
//! Each machine has a network namespace, within that of this process: none of it is seen from outside, and all of it ends with this process.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};

use super::kernel::open_tunnel;
use super::switch::Switch;

/// Fewer and larger packets: each costs this program two system calls.
const PACKET_BYTES: &str = "9000";

/// Packets that wait for this program while it is busy.
const QUEUE_PACKETS: &str = "10000";

/// Where `ip netns` keeps its names.
const NAMES: &str = "/run/netns";

/// Agents have numbers above those of nodes.
const FIRST_AGENT: u8 = 100;

/// This process, in the network of clients.
const OWN: Ipv4Addr = Ipv4Addr::new(10, 2, 0, 254);

/// The address of a node where only nodes are.
pub(crate) fn peer_address(node: u64) -> anyhow::Result<IpAddr> {
    Ok(Ipv4Addr::new(10, 1, 0, number(node)?).into())
}

/// The address of a node for clients.
pub(crate) fn client_address(node: u64) -> anyhow::Result<IpAddr> {
    Ok(Ipv4Addr::new(10, 2, 0, number(node)?).into())
}

fn number(node: u64) -> anyhow::Result<u8> {
    let number = u8::try_from(node)?;
    ensure!((1..FIRST_AGENT).contains(&number), "a network has at most {} nodes", FIRST_AGENT - 1);
    Ok(number)
}

/// The network namespace of a node.
pub(crate) fn namespace_of_node(node: u64) -> PathBuf {
    Path::new(NAMES).join(format!("node-{node}"))
}

/// The network namespace of an agent.
pub(crate) fn namespace_of_agent(agent: usize) -> PathBuf {
    Path::new(NAMES).join(format!("agent-{agent}"))
}

/// Makes the networks of so many nodes and agents. To be called once, and only in namespaces of one's own.
pub(crate) fn make(nodes: u64, agents: usize, seed: u64) -> anyhow::Result<Switch> {
    // What `ip` and the C library keep in files is ours alone, and gone with us.
    for folder in ["/run", "/dev/shm"] {
        run(Command::new("mount").args(["-t", "tmpfs", "tmpfs", folder]))?;
    }
    std::fs::create_dir_all(NAMES)?;
    ip("link set lo up")?;
    // Without an address of its own a bridge takes one of its ports', which would change when an agent is taken off.
    ip("link add clients address 02:00:00:00:00:01 type bridge")?;
    ip(&format!("addr add {OWN}/24 dev clients"))?;
    ip("link set clients up")?;
    let mut devices = BTreeMap::new();
    for node in 1..=nodes {
        let (name, device) = (format!("node-{node}"), format!("peers-{node}"));
        ip(&format!("tuntap add mode tun name {device}"))?;
        devices.insert(node, open_tunnel(&device).with_context(|| format!("open {device}"))?);
        join(&name, client_address(node)?)?;
        // Two nodes that don't hear each other here must not do so by way of the clients.
        ip(&format!("link set {name} type bridge_slave isolated on"))?;
        ip(&format!("link set {device} netns {name}"))?;
        ip(&format!("-n {name} link set {device} mtu {PACKET_BYTES} txqueuelen {QUEUE_PACKETS}"))?;
        ip(&format!("-n {name} addr add {}/24 dev {device}", peer_address(node)?))?;
        ip(&format!("-n {name} link set {device} up"))?;
    }
    for agent in 1..=agents {
        let address = Ipv4Addr::new(10, 2, 0, FIRST_AGENT + u8::try_from(agent)?);
        join(&format!("agent-{agent}"), address.into())?;
    }
    Switch::start(devices, seed)
}

/// Puts an agent on the bridge, or takes it off. Its own interface stays up, so it learns of that only by silence.
pub(crate) fn connect_agent(agent: usize, is_connected: bool) -> anyhow::Result<()> {
    ip(&format!("link set agent-{agent} {}", if is_connected { "master clients" } else { "nomaster" }))
}

/// How many packets an agent has sent.
pub(crate) fn packets_of_agent(agent: usize) -> anyhow::Result<u64> {
    let (devices, name) = (std::fs::read_to_string("/proc/self/net/dev")?, format!("agent-{agent}:"));
    // What it sends is received at this end: bytes first, then packets.
    let counts = devices.lines().find_map(|line| line.trim_start().strip_prefix(&name));
    let packets = counts.and_then(|counts| counts.split_whitespace().nth(1)?.parse().ok());
    packets.with_context(|| format!("the system doesn't count the packets of agent {agent}"))
}

/// A namespace with one interface, in the network of clients.
fn join(name: &str, address: IpAddr) -> anyhow::Result<()> {
    ip(&format!("netns add {name}"))?;
    ip(&format!("link add {name} type veth peer name clients netns {name}"))?;
    ip(&format!("link set {name} master clients up"))?;
    ip(&format!("-n {name} link set lo up"))?;
    ip(&format!("-n {name} addr add {address}/24 dev clients"))?;
    ip(&format!("-n {name} link set clients up"))
}

fn ip(arguments: &str) -> anyhow::Result<()> {
    run(Command::new("ip").args(arguments.split(' ')))
}

fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output().with_context(|| format!("{command:?} can't be run"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(())
}
