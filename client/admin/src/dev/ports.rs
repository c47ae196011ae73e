//! Ports for the nodes of local clusters.
//!
//! A port is chosen some time before a node listens on it, and a node may be down for a while. So a process reserves ports, a block at a time, by binding
//! the UDP port with the block's first number. No other process can bind that as well, it needs no file, and it ends with the process.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::sync::LazyLock;

use parking_lot::Mutex;

use super::DevError;

/// First port that is looked at. Ports are taken from below those that the system hands out to outgoing connections
/// (32768 up), so that a node that is down for a while finds its own port free again.
const FIRST: u16 = 20_000;

/// How many ports are looked at.
const COUNT: u16 = 12_000;

/// Ports that are reserved together: enough for the largest cluster.
const BLOCK: u16 = 30;

/// The search of this process.
static SEARCH: LazyLock<Mutex<Search>> =
    LazyLock::new(|| Mutex::new(Search::starting_at(offset_of(std::process::id()))));

/// Goes round the ports, so that it gives one again only after all the others.
struct Search {
    /// Counted from [`FIRST`].
    next: u16,
    /// By the first port of each block; `None` = the system allows no UDP, so nobody can reserve anything.
    reserved: BTreeMap<u16, Option<UdpSocket>>,
}

/// So many ports on 127.0.0.1 that nobody listens on. No other process gets them from here while this one runs.
///
/// # Errors
/// Where there are fewer.
pub fn free_ports(count: usize) -> Result<Vec<u16>, DevError> {
    SEARCH.lock().take(count)
}

impl Search {
    fn starting_at(offset: u16) -> Self {
        Self { next: offset, reserved: BTreeMap::new() }
    }

    fn take(&mut self, count: usize) -> Result<Vec<u16>, DevError> {
        let ports: Vec<u16> = (0..COUNT).filter_map(|_| self.look_at_next()).take(count).collect();
        if ports.len() == count { Ok(ports) } else { Err(DevError::Ports(count)) }
    }

    /// The next port, if it is ours and free.
    fn look_at_next(&mut self) -> Option<u16> {
        let (port, block) = (FIRST + self.next, FIRST + self.next / BLOCK * BLOCK);
        self.next = (self.next + 1) % COUNT;
        if let Entry::Vacant(place) = self.reserved.entry(block) {
            match UdpSocket::bind((Ipv4Addr::LOCALHOST, block)) {
                Err(error) if error.kind() == ErrorKind::AddrInUse => return None,
                bound => place.insert(bound.ok()),
            };
        }
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok().then_some(port)
    }
}

/// Where a process begins to look. It differs between processes, so that a new cluster seldom gets the ports of one that is stopped.
fn offset_of(process: u32) -> u16 {
    u16::try_from(process % u32::from(COUNT / BLOCK)).expect("invariant: the remainder of a u16") * BLOCK
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Search, free_ports, offset_of};

    #[test]
    fn processes_that_begin_at_the_same_port_get_different_ones() {
        let mut searches = [0; 3].map(|_| Search::starting_at(offset_of(std::process::id())));
        let mut ports = BTreeSet::new();
        for turn in 0..12 {
            ports.extend(searches[turn % 3].take(27).expect("so many are free"));
        }
        assert_eq!(ports.len(), 12 * 27);
    }

    #[test]
    fn no_port_is_given_twice_though_nobody_listens_on_it() {
        let mut ports = free_ports(9).expect("nine are free");
        ports.extend(free_ports(9).expect("nine more are free"));
        let given = ports.len();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!((given, ports.len()), (18, 18), "{ports:?}");
    }
}
