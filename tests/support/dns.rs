//! The DNS server of the test hosts, and a way for a test to use it too.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Weak};
use std::time::Duration;

use cachewright_test_servers::tools::run_successfully;
use rustix::thread::UnshareFlags;

pub(crate) const DOMAIN: &str = "cache.test";
/// How long it takes to learn that a name outside [`DOMAIN`] does not exist.
const OUTSIDE_DELAY: Duration = Duration::from_secs(3);
const HEADER_BYTES: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];
const NO_SUCH_NAME: u8 = 3;

type Records = BTreeMap<String, Ipv4Addr>;

/// Answers on port 53 until it is dropped.
pub(crate) struct DnsServer {
    address: String,
    _records: Arc<Records>,
}

impl DnsServer {
    pub(crate) fn start(address: &str, records: Records) -> Self {
        let socket = UdpSocket::bind((address, 53)).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
        let records = Arc::new(records);
        let weak = Arc::downgrade(&records);
        std::thread::spawn(move || serve(&socket, &weak));
        DnsServer { address: address.to_owned(), _records: records }
    }

    pub(crate) fn resolv_conf(&self) -> String {
        format!("nameserver {}\nsearch {DOMAIN}\n", self.address)
    }

    /// Makes this thread use the server, and so all threads and programs that it starts. They get their own mounts for
    /// that, so nothing changes for the rest of the machine. Writes a file to `dir`.
    pub(crate) fn use_in_this_thread(&self, dir: &Path) {
        #[expect(deprecated, reason = "it is only unsound with `FILES`")]
        rustix::thread::unshare(UnshareFlags::NEWNS | UnshareFlags::FS).unwrap();
        let file = dir.join("resolv.conf");
        std::fs::write(&file, self.resolv_conf()).unwrap();
        run_successfully(Command::new("mount").args(["--make-rslave", "/"]));
        run_successfully(Command::new("mount").arg("--bind").arg(file).arg("/etc/resolv.conf"));
    }
}

fn serve(socket: &UdpSocket, records: &Weak<Records>) {
    let mut query = [0; 512];
    while let Some(records) = records.upgrade() {
        let Ok((length, client)) = socket.recv_from(&mut query) else { continue };
        let (reply, delay) = answer(&query[..length], &records);
        let socket = socket.try_clone().unwrap();
        std::thread::spawn(move || {
            std::thread::sleep(delay);
            let _ = socket.send_to(&reply, client);
        });
    }
}

/// The reply to a query with one question (RFC 1035, section 4.1), and how long it takes.
fn answer(query: &[u8], records: &Records) -> (Vec<u8>, Duration) {
    let mut labels = Vec::new();
    let mut end = HEADER_BYTES;
    while let length @ 1.. = usize::from(query[end]) {
        labels.push(String::from_utf8_lossy(&query[end + 1..=end + length]));
        end += length + 1;
    }
    let name = labels.join(".");
    let address = records.get(&name);
    let record = if query[end + 1..end + 3] == TYPE_A { address } else { None };
    let code = if address.is_some() { 0 } else { NO_SUCH_NAME };

    let mut reply = query[..2].to_vec();
    reply.extend([0x85, 0x80 + code, 0, 1, 0, u8::from(record.is_some()), 0, 0, 0, 0]);
    reply.extend(&query[HEADER_BYTES..end + 5]);
    if let Some(address) = record {
        // The name of the question, its type and class, five seconds to live, and four bytes of data.
        reply.extend([0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4]);
        reply.extend(address.octets());
    }
    (reply, if name.ends_with(DOMAIN) { Duration::ZERO } else { OUTSIDE_DELAY })
}
