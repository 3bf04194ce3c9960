//! The tunnels of `--via ssh`. They are those of `apply`, on a connection that needs no sudo and takes no lock.

use std::io::BufRead;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cachewright_live::{Address, Error, Forwarded, Forwarder, KnownSecrets};

use super::{FORWARDING_REFUSED, READY, Ssh, SshHost, check_alias, lock};
use crate::host::HostError;

/// Prints the host's addresses, and then echoes its input until we close it. So a key with `command="cat"` works too.
const REMOTE_COMMAND: &str =
    r#"sh -c 'own=$(hostname -I 2>/dev/null) && echo "cachewright-addresses $own"; exec cat'"#;
const ADDRESSES: &str = "cachewright-addresses ";
/// How long a host counts as unreachable. Otherwise each query of each of its nodes would wait for ssh to time out.
const RETRY_AFTER: Duration = Duration::from_mins(1);
/// Only one ssh logs in at a time: it may prompt, and a bastion drops logins beyond its `MaxStartups`.
static LOGIN: Mutex<()> = Mutex::new(());

/// The tunnels through one host. Connects on first use, and again if the connection has ended.
pub struct SshTunnels {
    name: String,
    address: String,
    config: Option<PathBuf>,
    state: Mutex<State>,
}

enum State {
    New,
    /// The script does not run on this connection, so it only forwards.
    Connected(Arc<SshHost>),
    Failed(HostError, Instant),
}

impl SshTunnels {
    /// `name` and `address` are those of a host in the spec. `config` replaces `~/.ssh/config`.
    pub fn new(name: &str, address: &str, config: Option<&Path>) -> Self {
        SshTunnels {
            name: name.to_owned(),
            address: address.to_owned(),
            config: config.map(Path::to_owned),
            state: Mutex::new(State::New),
        }
    }

    fn connect(&self) -> Result<SshHost, HostError> {
        let ssh = Ssh { spec: "", config: self.config.as_deref(), takes_lock: false };
        let target = ssh.target(&self.name, &self.address)?;
        let _login = lock(&LOGIN);
        let host = ssh.spawn(target, REMOTE_COMMAND, true, &KnownSecrets::default())?;
        host.send(format!("{READY}\n").as_bytes())?;
        let mut own_addresses = None;
        loop {
            let mut line = String::new();
            if !matches!(lock(&host.replies).read_line(&mut line), Ok(1..)) {
                return Err(host.disconnected());
            }
            if let Some((_, addresses)) = line.split_once(ADDRESSES) {
                own_addresses = Some(addresses.to_owned());
            } else if line.trim_end().ends_with(READY) {
                check_alias(target, &self.address, || own_addresses)?;
                return Ok(host);
            }
        }
    }

    fn open(&self, address: &Address) -> Result<Forwarded, HostError> {
        let mut state = lock(&self.state);
        let host = match &*state {
            State::Connected(host) if is_connected(host) => Arc::clone(host),
            State::Failed(error, time) if time.elapsed() < RETRY_AFTER => return Err(error.clone()),
            _ => Arc::new(
                self.connect().inspect_err(|error| *state = State::Failed(error.clone(), Instant::now()))?,
            ),
        };
        *state = State::Connected(Arc::clone(&host));
        let socket = host.forward(address)?;
        let seen = host.messages().len();
        Ok(Forwarded { socket, failure: Box::new(move || failure(host.messages().get(seen..)?)) })
    }
}

/// Whether the host still echoes a line.
fn is_connected(host: &SshHost) -> bool {
    host.send(b"\n").is_ok() && matches!(lock(&host.replies).read_line(&mut String::new()), Ok(1..))
}

/// Finds a line such as `channel 3: open failed: connect failed: Connection refused` in the messages of ssh.
fn failure(messages: &str) -> Option<Error> {
    if messages.contains(FORWARDING_REFUSED) {
        return Some(Error::ForwardingRefused { direct: None });
    }
    let (_, reason) = messages.lines().find_map(|line| line.split_once("open failed: connect failed: "))?;
    Some(Error::NoConnection(reason.trim().to_owned()))
}

impl Forwarder for SshTunnels {
    fn forward(&self, address: &Address) -> Result<Forwarded, Error> {
        self.open(address).map_err(|error| Error::Ssh(error.to_string().replace(char::is_control, " ")))
    }
}
