//! The machines that servers run on: real hosts over ssh, or this one. Which files a node needs there is in `node/`.
//!
//! Each server runs in a systemd *unit*, which [`process`] imitates. The *stamp* of a unit identifies what its process
//! was started with, so an outdated stamp means that a restart is due.

pub mod process;
pub mod ssh;

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use cachewright_live::{Address, KnownSecrets, Masked};
use cachewright_model::Service;
use cachewright_plan::UnitState;
use cachewright_servers::text::conf::split_args;

/// Opens a host. The arguments are its name and its address in the spec, whether ssh may prompt for a password or a
/// host key, and the secrets to mask.
pub type Connector<'a> = dyn Fn(&str, &str, bool, &KnownSecrets) -> Result<Box<dyn Host>, HostError> + 'a;

/// The stamp of a unit after [`Host::request_restart`].
pub(super) const RESTART_REQUESTED: &str = "restart-requested";

/// A machine on which we run commands, write files and control units. An open host holds the spec's lock on its
/// machine.
///
/// Root only creates, reads or changes a path if no other user can change a directory above it. Everything else, such as
/// a data directory, is left to the service's user. So a compromised server cannot use a symbolic link to reach the files
/// of root.
///
/// A host masks the run's [`KnownSecrets`] in logs and in the output of failed commands, as it reads them.
pub trait Host: Send + Sync {
    /// Runs a program as the service's user, and returns its output. The arguments must not hold secrets.
    fn run(&self, service: &Service, args: &[&str]) -> Result<String, HostError>;
    /// `None` for each file that the service's user cannot read.
    fn read(&self, service: &Service, paths: &[&str]) -> Result<Vec<Option<Vec<u8>>>, HostError>;
    /// Creates a directory of the service's user, as root if necessary. So the path must come from the spec, and never from
    /// a server or from the output of [`Self::run`]: that user can forge both.
    fn make_private_dir(&self, _service: &Service, _dir: &str) -> Result<(), HostError> {
        Ok(())
    }
    /// Writes files as the service's user, into a directory that exists.
    fn write_private(&self, service: &Service, files: &[HostFile]) -> Result<(), HostError>;
    /// Writes files that the service's group may read. Each is replaced atomically.
    fn install(&self, service: &Service, files: &[HostFile]) -> Result<(), HostError>;
    /// Copies those of the named files that exist from one install directory to another, each atomically. They keep their
    /// group and mode, because the service that could read them may have had another user.
    fn copy(&self, names: &[&str], from: &str, to: &str) -> Result<(), HostError>;

    /// Fails with the reason if [`Self::install`] would refuse this directory.
    fn check_install_dir(&self, _dir: &str) -> Result<(), HostError> {
        Ok(())
    }

    fn unit_path(&self, unit: &str) -> String;

    /// Where root keeps the password with which `apply` logs in to the server of a unit.
    fn admin_file(&self, unit: &str) -> String;
    /// What `--local` has put before the data directories of the spec.
    fn data_root(&self) -> Option<String> {
        None
    }
    /// Where the kernel settings go, if the host takes them.
    fn sysctl_path(&self) -> Option<String>;
    /// The names and texts of all units with `X-Cachewright=`.
    fn rendered_units(&self) -> Result<Vec<(String, String)>, HostError>;
    fn unit(&self, unit: &str) -> Result<Unit, HostError>;
    /// Loads an installed unit and the kernel settings.
    fn reload(&self, unit: &str, enable: bool) -> Result<(), HostError>;
    /// Stops and disables a unit, and keeps it from starting while its successor is installed.
    fn retire(&self, unit: &str, successor: &str) -> Result<(), HostError>;
    /// The moment `term` from now, on the host's clock. After that moment, [`Self::start`], [`Self::stop`] and
    /// [`Self::remove`] do nothing, and fail with [`HostError::TooLate`].
    fn deadline(&self, term: Duration) -> Result<Deadline, HostError>;
    /// Enables and starts or restarts a unit, after retiring `replaces`. Does not wait for the start.
    fn start(&self, unit: &str, replaces: Option<&str>, deadline: Option<Deadline>) -> Result<(), HostError>;
    /// Stops a unit, and waits for that. It still starts at the next boot.
    fn stop(&self, unit: &str, deadline: Deadline) -> Result<(), HostError>;
    /// Stops, disables and deletes a unit, and those that make backups beside it.
    fn remove(&self, unit: &str, deadline: Deadline) -> Result<(), HostError>;
    /// Replaces the stamp of a running unit until its next start, so that every run finds its restart due.
    fn request_restart(&self, unit: &str) -> Result<(), HostError>;
    /// The last lines of a unit's log.
    fn log(&self, unit: &str) -> Masked;
    /// A shell command for the operator, which stops a unit and then runs a script as the service's user. It does neither
    /// if the script fails with `--check`. `None` if a path cannot be quoted.
    fn command_to_stop_and_run(&self, service: &Service, unit: &str, script: &str) -> Option<String>;

    /// Stops and deletes the timer and the service that make backups beside this unit, if it has any.
    fn remove_backup_units(&self, _unit: &str) -> Result<(), HostError> {
        Ok(())
    }

    /// Writes a line to the system's log, with who runs cachewright. A failure must not hold up a step, so it is ignored.
    fn write_journal(&self, _line: &str) {}

    /// The unit whose main process this is.
    fn unit_of(&self, pid: &str) -> Result<Option<String>, HostError>;

    /// Whether the service's user is root, or in its group. On this machine it does not matter: `up` chooses the program.
    fn is_root(&self, _service: &Service) -> Result<bool, HostError> {
        Ok(false)
    }

    /// The unit whose main process listens on exactly this address and port.
    fn unit_on_port(&self, _address: Ipv4Addr, _port: u16) -> Result<Option<String>, HostError> {
        Ok(None)
    }

    /// Another unit that is stopped, but enabled, and whose configuration file has this port.
    fn stopped_unit_on_port(&self, _port: u16) -> Result<Option<String>, HostError> {
        Ok(None)
    }

    /// The other enabled units whose configuration file has this `dir` and `dbfilename`.
    fn units_with_snapshot(&self, _dir: &str, _name: &str) -> Result<Vec<String>, HostError> {
        Ok(Vec::new())
    }

    /// Whether SELinux confines the units.
    fn enforces_selinux(&self) -> Result<bool, HostError> {
        Ok(false)
    }

    /// Whether servers run as the user of their service, and not as the operator.
    fn switches_user(&self) -> bool;

    /// The secrets that a unit gets from its drop-ins.
    fn provided_secrets(&self, _service: &Service, _unit: &str) -> Result<ProvidedSecrets, HostError> {
        Ok(ProvidedSecrets::default())
    }

    /// The IP addresses of a host name.
    fn resolve(&self, _name: &str) -> Vec<String> {
        Vec::new()
    }

    /// Whether sshd has refused a tunnel. That only shows after the first attempt to use one.
    fn refuses_tunnels(&self) -> bool {
        false
    }

    /// A Unix socket that leads through the host to an address. `None` to connect directly.
    fn tunnel(&self, _address: &Address) -> Result<Option<PathBuf>, HostError> {
        Ok(None)
    }
}

/// A reading of a host's clock, which only that host can compare with.
#[derive(Debug, Clone, Copy)]
pub struct Deadline(Duration);

#[derive(Clone)]
pub struct HostFile {
    pub path: String,
    pub mode: u32,
    pub bytes: Vec<u8>,
}

impl HostFile {
    /// Writes a file of the service's user, at a path from the spec: see [`Host::make_private_dir`].
    pub(crate) fn write_with_dir(self, host: &dyn Host, service: &Service) -> Result<(), HostError> {
        host.make_private_dir(service, self.path.rsplit_once('/').map_or(".", |(dir, _)| dir))?;
        host.write_private(service, &[self])
    }
}

/// The state of a systemd unit.
#[derive(Debug, Clone, Default)]
pub struct Unit {
    pub state: UnitState,
    pub is_enabled: bool,
    pub needs_reload: bool,
    /// The units that were retired for this one, and are enabled again.
    pub enabled_predecessors: Vec<String>,
    /// Identifies what the running process was started with. `None` if that is not recorded.
    pub stamp: Option<String>,
    pub open_files_limit: Option<u64>,
    /// What `/proc/PID/exe` shows for its process. `None` if it is stopped, or without `/proc`.
    pub program: Option<String>,
}

/// The line `X-Cachewright=` of a rendered unit.
pub struct UnitLabel {
    pub spec: String,
    pub group: String,
    pub node: String,
    pub ports: Vec<u16>,
}

impl UnitLabel {
    pub fn parse(unit_text: &str) -> Option<Self> {
        let mut words = unit_text.lines().find_map(|line| line.strip_prefix("X-Cachewright="))?.split(' ');
        Some(UnitLabel {
            spec: words.next()?.to_owned(),
            group: words.next()?.to_owned(),
            node: words.next()?.to_owned(),
            ports: words.filter_map(|port| port.parse().ok()).collect(),
        })
    }
}

/// The path of start.sh in a unit. `None` for memcached.
pub(crate) fn start_script(unit_text: &str) -> Option<String> {
    let mut last_words = unit_text.lines().filter_map(|line| command_line(line, "ExecStartPre").pop());
    last_words.find(|word| word.ends_with("/start.sh"))
}

/// The words of the first line with this key in a unit.
pub(crate) fn command_line(unit_text: &str, key: &str) -> Vec<String> {
    let line = unit_text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
    let words = line.and_then(|line| split_args(line.as_bytes(), 0).ok()).unwrap_or_default();
    words.iter().map(|word| word.to_string_lossy().replace("%%", "%").replace("$$", "$")).collect()
}

#[derive(Default)]
pub struct ProvidedSecrets {
    /// A file that `start.sh` reads instead of the one in the data directory.
    pub secrets_file: Option<Vec<u8>>,
    /// The concatenated `EnvironmentFile=`s.
    pub environment: Vec<u8>,
}

#[derive(Debug, Clone, thiserror::Error)]
pub enum HostError {
    #[error("{0}")]
    Unreachable(String),
    #[error("another run of cachewright is changing this spec's servers: {0}")]
    Locked(String),
    #[error("the command reached the host after its deadline, so the host did not run it")]
    TooLate,
    /// A command has failed. Holds its output, with secrets masked.
    #[error("{0}")]
    Failed(String),
}
