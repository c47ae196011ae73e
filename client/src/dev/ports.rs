//! Ports for the nodes of local clusters.

use super::DevError;
use std::net::{Ipv4Addr, TcpListener};
use std::sync::Mutex;

/// First port that is looked at. Ports are taken from below those that the system hands out to outgoing connections
/// (32768 up), so that a node that is down for a while finds its own port free again.
const FIRST: u16 = 20_000;

/// How many ports are looked at.
const COUNT: u16 = 12_000;

/// How many of them this process has looked at. It gives none twice: a node of another cluster that is down for a while
/// has its port still.
static LOOKED_AT: Mutex<u16> = Mutex::new(0);

/// So many ports on 127.0.0.1 that nobody listens on.
///
/// # Errors
/// Where there are fewer.
pub fn free_ports(count: usize) -> Result<Vec<u16>, DevError> {
    let offset = offset_of(std::process::id());
    let mut looked_at = LOOKED_AT.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let mut ports = Vec::with_capacity(count);
    for _ in 0..COUNT {
        if ports.len() == count {
            return Ok(ports);
        }
        let port = FIRST + (offset + *looked_at) % COUNT;
        *looked_at = (*looked_at + 1) % COUNT;
        if TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok() {
            ports.push(port);
        }
    }
    Err(DevError::Ports(count))
}

/// Where a process begins to look. Two that are started together have ids next to each other, and look before either listens.
fn offset_of(process: u32) -> u16 {
    // About `COUNT` over the square of the golden ratio, so that no small difference of ids gives a small one here.
    const STRIDE: u32 = 4_583;
    let count = u32::from(COUNT);
    u16::try_from(process % count * STRIDE % count).expect("invariant: the remainder of a u16")
}

#[cfg(test)]
mod tests {
    use super::{COUNT, free_ports, offset_of};

    #[test]
    fn processes_that_are_started_together_look_far_apart() {
        for later in 1..=50 {
            let apart = offset_of(70_000).abs_diff(offset_of(70_000 + later));
            assert!(apart.min(COUNT - apart) >= 100, "{apart} ports apart, {later} processes later");
        }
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
