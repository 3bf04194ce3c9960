//! Free loopback ports, safe for parallel test processes.
//!
//! A lock on a file named after the port reserves it. The system releases the lock with its process, so a killed test
//! leaves nothing behind.

use std::fs::{File, OpenOptions};
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, Ordering};

/// The offset of the second port of a cluster node (`CLUSTER_PORT_INCR` in cluster.h).
const BUS_OFFSET: u16 = 10_000;

/// Both ports of a node stay below 32768, where Linux begins to use ports for outgoing connections.
const FIRST_PORT: u16 = 11_000;
const PORT_COUNT: u16 = 11_000;

/// A port that belongs to this test until it is dropped.
#[derive(Debug)]
pub struct Port {
    number: u16,
    _locks: Vec<File>,
}

impl Port {
    pub fn reserve() -> Self {
        Self::search(&[0])
    }

    /// Reserves a port together with its cluster bus port.
    pub fn reserve_for_cluster() -> Self {
        Self::search(&[0, BUS_OFFSET])
    }

    /// Reserves this number of consecutive ports, with their bus ports if `for_cluster`.
    pub fn reserve_range(count: usize, for_cluster: bool) -> Vec<Self> {
        let mut range: Vec<Self> = Vec::new();
        while range.len() < count {
            let next = if for_cluster { Self::reserve_for_cluster() } else { Self::reserve() };
            if range.last().is_some_and(|last| last.number + 1 != next.number) {
                range.clear();
            }
            range.push(next);
        }
        range
    }

    pub fn number(&self) -> u16 {
        self.number
    }

    /// Finds a port number for which the ports at all these offsets are free, and locks them.
    fn search(offsets: &[u16]) -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(0);
        // Processes start at different offsets, so that they rarely try the same port. The factor spreads consecutive
        // process IDs apart.
        let start = u16::try_from(std::process::id() % u32::from(PORT_COUNT)).unwrap().wrapping_mul(37);
        (0..PORT_COUNT)
            .find_map(|_| {
                let step = NEXT.fetch_add(1, Ordering::Relaxed);
                let number = FIRST_PORT + start.wrapping_add(step) % PORT_COUNT;
                let locks = offsets.iter().map(|offset| try_lock(number + offset)).collect::<Option<_>>()?;
                Some(Self { number, _locks: locks })
            })
            .expect("a free port")
    }
}

/// Locks a port if it is free.
fn try_lock(number: u16) -> Option<File> {
    let dir = lock_dir();
    std::fs::create_dir_all(&dir).expect("the directory of port locks");
    let lock = OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .open(dir.join(number.to_string()))
        .ok()?;
    lock.try_lock().ok()?;
    // Programs other than our tests do not take the lock, so check that the port is really free. Not by listening on it: a
    // process that another thread starts now would inherit that socket, and hold the port until it gets to run.
    TcpStream::connect(("127.0.0.1", number)).is_err().then_some(lock)
}

/// A common directory for all test processes of this user. Its name contains the user, because /tmp is shared.
fn lock_dir() -> PathBuf {
    std::env::temp_dir().join(format!("cachewright-ports-{}", crate::user_id()))
}
