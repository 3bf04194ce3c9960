//! A host with systemd, reached with the system's `ssh`. One connection carries the lock, all commands and all tunnels.
//!
//! ssh starts bash as root, which runs *the script*, `ssh.sh`. Most methods of [`SshHost`] call one of its functions.
//! A request is the number of words and then the words, each followed by a NUL byte. The reply is one line: the output
//! in base64, and the exit status. Tunnels and large outputs share the connection through ssh's control socket.

mod tunnels;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cachewright_live::{Address, KnownSecrets, Masked};
use cachewright_model::peers::same_host;
use cachewright_model::{Service, is_loopback};
use cachewright_plan::UnitState;
use cachewright_render::sha256_hex;
use cachewright_servers::text::shell;
use tempfile::TempDir;

pub use self::tunnels::SshTunnels;
use super::{Deadline, Host, HostError, HostFile, ProvidedSecrets, RESTART_REQUESTED, Unit};

/// The path of a socket must be short.
const TUNNEL_NAME_DIGITS: usize = 10;
const SCRIPT: &str = include_str!("ssh.sh");
/// Becomes root with `sudo` if necessary, and runs what standard input has up to the first NUL byte: [`SCRIPT`].
/// It starts with `sh -c`, because the login shell need not be a POSIX shell.
const REMOTE_COMMAND: &str = r#"sh -c 'test "$(id -u)" = 0 || set -- sudo -n; exec "$@" bash -c "IFS= read -r -d \"\" script && eval \"\$script\""'"#;
/// The line after which the output is ours. `serve` in the script prints it.
const READY: &str = "cachewright-ready";
/// The script gives up after 45 seconds of silence.
const HEARTBEAT: Duration = Duration::from_secs(10);
/// The exit status with which functions of the script say "no".
const NEGATIVE: i32 = 3;
/// The exit status of `before` once its time is up.
const TOO_LATE: i32 = 75;
/// What ssh logs for `AllowTcpForwarding no`, and for a port that `PermitOpen` lacks.
const FORWARDING_REFUSED: &str = "administratively prohibited";
/// The options in the output of `ssh -G` that show that a name has its own entry.
const HOST_OPTIONS: [&str; 5] = ["user", "port", "identityfile", "proxyjump", "proxycommand"];

/// An open ssh connection, on which `ssh.sh` runs as root and answers requests.
pub struct SshHost {
    spec: String,
    /// The name or address that ssh was given.
    target: String,
    /// The file that ssh was given instead of `~/.ssh/config`.
    config: Option<PathBuf>,
    child: Child,
    requests: Arc<Mutex<Option<ChildStdin>>>,
    replies: Mutex<BufReader<ChildStdout>>,
    /// Has the control socket, the tunnels, and the messages of ssh.
    dir: TempDir,
    known_secrets: KnownSecrets,
}

/// A function of the script that returned a status other than 0.
struct Failure {
    status: i32,
    output: Masked,
}

/// How to run ssh.
pub struct Ssh<'a> {
    pub spec: &'a str,
    /// A file to use instead of `~/.ssh/config`.
    pub config: Option<&'a Path>,
    pub takes_lock: bool,
}

impl Ssh<'_> {
    /// Connects to `name` if the ssh configuration knows it, and otherwise to `address`.
    pub fn connect(
        &self,
        name: &str,
        address: &str,
        may_prompt: bool,
        known_secrets: &KnownSecrets,
    ) -> Result<SshHost, HostError> {
        let target = self.target(name, address)?;
        let start = Instant::now();
        let host = self.open(target, may_prompt, known_secrets);
        let error = host.as_ref().err().map(ToString::to_string);
        tracing::debug!(error, elapsed = ?start.elapsed(), "ssh {target}: connect");
        let host = host?;
        check_alias(target, address, || host.text(&["hostname", "-I"]).ok())?;
        if !self.takes_lock {
            return Ok(host);
        }
        match host.exchange(&["lock", &operator()])? {
            Ok(_) => Ok(host),
            Err(failure) => Err(HostError::Locked(failure.output.to_string())),
        }
    }

    /// What to pass to ssh for a host.
    fn target<'h>(&self, name: &'h str, address: &'h str) -> Result<&'h str, HostError> {
        // Servers report some addresses, and a `ProxyCommand` passes them to a shell.
        if !address.chars().all(|c| c.is_ascii_alphanumeric() || ".:-_".contains(c)) {
            return Err(HostError::Unreachable(
                "the address is not a valid host name or IP address".to_owned(),
            ));
        }
        Ok(if name != address && self.is_configured(name) { name } else { address })
    }

    fn config_args(&self) -> impl Iterator<Item = &std::ffi::OsStr> {
        self.config.into_iter().flat_map(|path| ["-F".as_ref(), path.as_os_str()])
    }

    /// Whether the ssh configuration has an entry for this host name.
    fn is_configured(&self, name: &str) -> bool {
        // `ssh -G` prints options for any name, so compare with a name that only `Host *` matches.
        self.host_options(name) != self.host_options("unconfigured.invalid")
    }

    /// The lines of `ssh -G NAME` that an entry for this name would typically set.
    fn host_options(&self, name: &str) -> Vec<String> {
        let start = Instant::now();
        let output = Command::new("ssh").args(self.config_args()).args(["-G", "--", name]).output();
        tracing::debug!(elapsed = ?start.elapsed(), "ssh -G {name}");
        let text = output.map_or_default(|output| lossy(&output.stdout));
        let lines = text.lines().filter(|line| match line.split_once(' ') {
            Some(("hostname", target)) => !target.eq_ignore_ascii_case(name),
            Some((option, _)) => HOST_OPTIONS.contains(&option),
            None => false,
        });
        lines.map(str::to_owned).collect()
    }

    /// Starts ssh, and does not wait for the login.
    fn spawn(
        &self,
        target: &str,
        remote_command: &str,
        may_prompt: bool,
        known_secrets: &KnownSecrets,
    ) -> Result<SshHost, HostError> {
        let cannot_run = |error: std::io::Error| HostError::Unreachable(format!("cannot run ssh: {error}"));
        // The path of a socket has at most about 100 bytes, which `TMPDIR` may use up.
        let dir = tempfile::Builder::new()
            .prefix("cachewright-")
            .permissions(fs::Permissions::from_mode(0o700))
            .tempdir_in("/tmp")
            .map_err(cannot_run)?;
        let mut options = vec![
            "ControlPersist=no",
            "ConnectTimeout=10",
            "ServerAliveInterval=5",
            "ServerAliveCountMax=3",
            "ClearAllForwardings=yes",
            "RemoteCommand=none",
            "LogLevel=INFO",
        ];
        if !may_prompt {
            options.push("BatchMode=yes");
        }
        // Ctrl-C must not cut the connection in the middle of a switchover. ssh ends when its input does.
        let mut child = Command::new("sh")
            .args(["-c", r#"trap '' INT; exec ssh "$@""#, "sh"])
            .args(self.config_args())
            // No terminal, no agent or X11 forwarding, and a control socket that later ssh commands share.
            .args(["-T", "-a", "-x", "-M", "-S"])
            .arg(dir.path().join("control"))
            .args(options.into_iter().flat_map(|option| ["-o", option]))
            .args(["--", target, remote_command])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(File::create(dir.path().join("log")).map_err(cannot_run)?)
            .spawn()
            .map_err(cannot_run)?;
        let Some(stdin) = child.stdin.take() else { unreachable!("it is a pipe") };
        let Some(stdout) = child.stdout.take() else { unreachable!("it is a pipe") };
        let requests = Arc::new(Mutex::new(Some(stdin)));
        Ok(SshHost {
            spec: self.spec.to_owned(),
            target: target.to_owned(),
            config: self.config.map(Path::to_owned),
            child,
            requests,
            replies: Mutex::new(BufReader::new(stdout)),
            dir,
            known_secrets: known_secrets.clone(),
        })
    }

    /// Starts ssh, sends the script, and starts the thread that sends heartbeats.
    fn open(
        &self,
        target: &str,
        may_prompt: bool,
        known_secrets: &KnownSecrets,
    ) -> Result<SshHost, HostError> {
        let host = self.spawn(target, REMOTE_COMMAND, may_prompt, known_secrets)?;
        // Names of specs need no quotes.
        host.send(format!("{SCRIPT}\nserve {}\0", self.spec).as_bytes())?;
        // A login script may print something first.
        let is_ready =
            (&mut *lock(&host.replies)).lines().map_while(Result::ok).any(|line| line.ends_with(READY));
        if !is_ready {
            return Err(host.disconnected());
        }
        // The heartbeat is a request of zero words, which gets no reply.
        let requests = Arc::clone(&host.requests);
        std::thread::spawn(move || {
            while lock(&requests).as_mut().is_some_and(|stdin| stdin.write_all(b"0\0").is_ok()) {
                std::thread::sleep(HEARTBEAT);
            }
        });
        Ok(host)
    }
}

/// Checks that an alias leads to the machine in the spec: staging and production may use the same names.
fn check_alias(
    name: &str,
    address: &str,
    own_addresses: impl FnOnce() -> Option<String>,
) -> Result<(), HostError> {
    if name != address
        && address.parse::<IpAddr>().is_ok()
        && !is_loopback(address)
        && let Some(own) = own_addresses()
        && !own.split_whitespace().any(|own| same_host(own, address))
    {
        return Err(HostError::Unreachable(format!(
            "`ssh {name}` leads to a machine that does not have the address {address}. If that machine is \
             the right one, rename its entry in your ssh configuration to `Host {address}`"
        )));
    }
    Ok(())
}

/// Who runs cachewright, and where.
fn operator() -> String {
    // Containers and CI jobs often have neither variable.
    let user = std::env::var("USER").or_else(|_| std::env::var("LOGNAME"));
    let user = user.unwrap_or_else(|_| format!("user {}", rustix::process::getuid().as_raw()));
    let machine = rustix::system::uname().nodename().to_string_lossy().into_owned();
    format!("process {} of {user} on {machine}", std::process::id())
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn lossy(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim().to_owned()
}

/// A call for the log. Only `write_files` carries secrets, in the contents of its files.
fn describe_call(words: &[impl AsRef<[u8]>]) -> String {
    let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
    let shown = match words.as_slice() {
        // Each file is three words: path, mode and contents.
        [name @ b"write_files", _kind, _user, _group, files @ ..] => {
            std::iter::once(*name).chain(files.iter().step_by(3).copied()).collect()
        }
        _ => words,
    };
    lossy(&shown.join(&b' '))
}

/// The user and the group of a service, as arguments for the script.
fn account(service: &Service) -> [&str; 2] {
    [&service.user, service.group.as_deref().unwrap_or_default()]
}

impl SshHost {
    /// What ssh has written to its standard error so far.
    fn messages(&self) -> String {
        lossy(&fs::read(self.dir.path().join("log")).unwrap_or_default())
    }

    /// A Unix socket that leads through the host to an address.
    fn forward(&self, address: &Address) -> Result<PathBuf, HostError> {
        let socket = self.dir.path().join(&sha256_hex(address.to_string().as_bytes())[..TUNNEL_NAME_DIGITS]);
        if !socket.exists() {
            let mut ssh = Command::new("ssh");
            ssh.args([
                "-F",
                "/dev/null",
                "-O",
                "forward",
                "-L",
                &format!("{}:{address}", socket.display()),
                "-S",
            ]);
            let start = Instant::now();
            let output = ssh.arg(self.dir.path().join("control")).arg("host").output();
            tracing::debug!(elapsed = ?start.elapsed(), "ssh {}: forward {address}", self.target);
            output.ok().filter(|output| output.status.success()).ok_or_else(|| self.disconnected())?;
        }
        Ok(socket)
    }

    fn disconnected(&self) -> HostError {
        let messages = self.known_secrets.mask(self.messages());
        // Messages about a channel are about one tunnel, not about the connection.
        let last = messages.lines().rfind(|line| !line.starts_with("channel "));
        HostError::Unreachable(last.unwrap_or("the ssh connection was closed").to_owned())
    }

    fn send(&self, bytes: &[u8]) -> Result<(), HostError> {
        let is_sent = lock(&self.requests).as_mut().is_some_and(|stdin| stdin.write_all(bytes).is_ok());
        is_sent.ok_or_else(|| self.disconnected())
    }

    /// Calls a function of the script, and returns its output. The outer error is one of the connection.
    fn exchange(&self, words: &[impl AsRef<[u8]>]) -> Result<Result<Vec<u8>, Failure>, HostError> {
        let mut request = format!("{}\0", words.len()).into_bytes();
        for word in words.iter().map(AsRef::as_ref) {
            if word.contains(&0) {
                return Err(HostError::Failed("a file or secret contains a NUL byte".to_owned()));
            }
            request.extend(word.iter().chain(&[0]));
        }
        // Lock before sending, so that each thread reads the reply to its own request.
        let mut replies = lock(&self.replies);
        let mut line = String::new();
        let start = Instant::now();
        let reply = self.send(&request).ok().and_then(|()| {
            replies.read_line(&mut line).ok()?;
            let (output, status) = line.strip_suffix('\n')?.split_once(' ')?;
            Some((status.parse().ok()?, BASE64_STANDARD.decode(output).ok()?))
        });
        let status: Option<i32> = reply.as_ref().map(|(status, _)| *status);
        tracing::debug!(status, elapsed = ?start.elapsed(), "ssh {}: {}", self.target, describe_call(words));
        match reply.ok_or_else(|| self.disconnected())? {
            (0, output) => Ok(Ok(output)),
            (status, output) => Ok(Err(Failure { status, output: self.known_secrets.mask(output) })),
        }
    }

    fn call(&self, words: &[impl AsRef<[u8]>]) -> Result<Vec<u8>, HostError> {
        self.exchange(words)?.map_err(|failure| HostError::Failed(failure.output.to_string()))
    }

    /// Calls a function of the script, unless the host's clock is past `deadline`.
    fn call_before(&self, deadline: Option<Deadline>, words: &[&str]) -> Result<(), HostError> {
        let Some(Deadline(time)) = deadline else { return self.call(words).map(drop) };
        match self.exchange(&[&["before", &time.as_millis().to_string()], words].concat())? {
            Ok(_) => Ok(()),
            Err(Failure { status: TOO_LATE, .. }) => Err(HostError::TooLate),
            Err(Failure { output, .. }) => Err(HostError::Failed(output.to_string())),
        }
    }

    fn text(&self, words: &[&str]) -> Result<String, HostError> {
        self.call(words).map(|output| lossy(&output))
    }

    /// Like [`Host::run`], for output of any size. It uses a session of its own on the same connection.
    pub fn run_to_file(&self, service: &Service, args: &[&str], mut output: &File) -> Result<(), HostError> {
        let words = [&["as_user"][..], &account(service), args].concat();
        let quoted: Result<Vec<_>, _> = words.iter().map(|word| shell::quote(word)).collect();
        let quoted = quoted.map_err(|error| HostError::Failed(error.to_string()))?;
        let mut ssh = Command::new("ssh");
        ssh.args(["-F", "/dev/null", "-T", "-S"]).arg(self.dir.path().join("control"));
        // Without the proxy, ssh would connect to a machine called `host` if our connection is gone.
        ssh.args(["-o", "ProxyCommand=false", "host", REMOTE_COMMAND]);
        let start = Instant::now();
        let mut child = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // If ssh has failed, its own message says more.
            let _ = stdin.write_all(format!("{SCRIPT}\necho {READY}; {}\0", quoted.join(" ")).as_bytes());
        }
        if let Some(mut stdout) = child.stdout.take().map(BufReader::new) {
            // A login script may print something first.
            (&mut stdout).lines().map_while(Result::ok).any(|line| line.ends_with(READY));
            std::io::copy(&mut stdout, &mut output)?;
        }
        let finished = child.wait_with_output()?;
        tracing::debug!(status = finished.status.code(), elapsed = ?start.elapsed(), "ssh {}: {}", self.target, args.join(" "));
        if finished.status.success() {
            return Ok(());
        }
        Err(HostError::Failed(self.known_secrets.mask(finished.stderr).to_string()))
    }

    fn write(&self, kind: &str, service: &Service, files: &[HostFile]) -> Result<(), HostError> {
        let mut words: Vec<Vec<u8>> =
            ["write_files", kind].into_iter().chain(account(service)).map(Vec::from).collect();
        for file in files {
            words.extend([
                file.path.clone().into_bytes(),
                format!("{:o}", file.mode).into_bytes(),
                file.bytes.clone(),
            ]);
        }
        self.call(&words).map(drop)
    }
}

impl Host for SshHost {
    fn run(&self, service: &Service, args: &[&str]) -> Result<String, HostError> {
        self.text(&[&["as_user"][..], &account(service), args].concat())
    }

    fn read(&self, service: &Service, paths: &[&str]) -> Result<Vec<Option<Vec<u8>>>, HostError> {
        let output = self.call(&[&["read_files"][..], &account(service), paths].concat())?;
        let mut files = output
            .split_inclusive(|byte| *byte == b'\n')
            .map(|line| BASE64_STANDARD.decode(line.trim_ascii_end()).ok());
        Ok(paths.iter().map(|_| files.next().flatten()).collect())
    }

    fn make_private_dir(&self, service: &Service, dir: &str) -> Result<(), HostError> {
        let [user, group] = account(service);
        self.call(&["make_private_dir", user, group, dir]).map(drop)
    }

    fn write_private(&self, service: &Service, files: &[HostFile]) -> Result<(), HostError> {
        self.write("private", service, files)
    }

    fn install(&self, service: &Service, files: &[HostFile]) -> Result<(), HostError> {
        self.write("shared", service, files)
    }

    fn copy(&self, names: &[&str], from: &str, to: &str) -> Result<(), HostError> {
        self.text(&[&["copy_files", from, to], names].concat()).map(drop)
    }

    fn unit_path(&self, unit: &str) -> String {
        format!("/etc/systemd/system/{unit}")
    }

    fn admin_file(&self, unit: &str) -> String {
        format!("/var/lib/cachewright-admin/{unit}.env")
    }

    fn check_install_dir(&self, dir: &str) -> Result<(), HostError> {
        self.call(&["require_roots", dir]).map(drop)
    }

    fn sysctl_path(&self) -> Option<String> {
        Some(format!("/etc/sysctl.d/60-cachewright-{}.conf", self.spec))
    }

    fn rendered_units(&self) -> Result<Vec<(String, String)>, HostError> {
        let listing = self.text(&["rendered_units"])?;
        let units = listing.lines().filter_map(|line| {
            let (name, text) = line.split_once(' ')?;
            Some((name.to_owned(), lossy(&BASE64_STANDARD.decode(text).ok()?)))
        });
        Ok(units.collect())
    }

    fn unit(&self, unit: &str) -> Result<Unit, HostError> {
        let text = self.text(&["unit", unit])?;
        let facts: BTreeMap<&str, &str> = text.lines().filter_map(|line| line.split_once('=')).collect();
        let fact = |name| facts.get(name).copied().unwrap_or_default();
        // A unit that waits for its automatic restart has no process. A `Job` is a start or stop that is queued.
        let state = match (fact("ActiveState"), fact("SubState"), fact("Job")) {
            (_, "auto-restart" | "auto-restart-queued", _) | ("inactive" | "failed", _, "" | "0") => {
                UnitState::Stopped
            }
            ("active", _, "" | "0") => UnitState::Active,
            _ => UnitState::Changing,
        };
        Ok(Unit {
            state,
            is_enabled: fact("UnitFileState") == "enabled",
            needs_reload: fact("NeedDaemonReload") == "yes",
            enabled_predecessors: fact("EnabledPredecessors").split_whitespace().map(str::to_owned).collect(),
            stamp: Some(fact("Stamp").to_owned()).filter(|stamp| !stamp.is_empty()),
            open_files_limit: fact("OpenFiles").parse().ok(),
            program: Some(fact("Program").to_owned()).filter(|program| !program.is_empty()),
        })
    }

    fn reload(&self, unit: &str, enable: bool) -> Result<(), HostError> {
        self.call(&["reload", unit, &self.sysctl_path().unwrap_or_default(), if enable { "yes" } else { "" }])
            .map(drop)
    }

    fn retire(&self, unit: &str, successor: &str) -> Result<(), HostError> {
        self.call(&["retire", unit, successor]).map(drop)
    }

    fn deadline(&self, term: Duration) -> Result<Deadline, HostError> {
        let now = self.text(&["clock"])?.parse();
        let now = now.map_err(|_| HostError::Failed("cannot read /proc/uptime".to_owned()))?;
        Ok(Deadline(Duration::from_millis(now) + term))
    }

    fn start(&self, unit: &str, replaces: Option<&str>, deadline: Option<Deadline>) -> Result<(), HostError> {
        self.call_before(deadline, &["start", unit, replaces.unwrap_or_default()])
    }

    fn stop(&self, unit: &str, deadline: Deadline) -> Result<(), HostError> {
        self.call_before(Some(deadline), &["stop", unit])
    }

    fn remove(&self, unit: &str, deadline: Deadline) -> Result<(), HostError> {
        self.call_before(Some(deadline), &["remove", unit])
    }

    fn request_restart(&self, unit: &str) -> Result<(), HostError> {
        self.call(&["ln", "-sfn", RESTART_REQUESTED, &format!("/run/{unit}.started")]).map(drop)
    }

    fn command_to_stop_and_run(&self, service: &Service, unit: &str, script: &str) -> Option<String> {
        let quote = |word: &str| shell::quote(word).ok().map(String::from);
        let unit = quote(unit)?;
        let user = quote(&service.user)?;
        let script = quote(script)?;
        let run = format!("sudo -u {user} sh {script}");
        let stop = format!("sudo touch /run/{unit}.no-handover && sudo systemctl stop {unit}");
        let remote = quote(&format!("{run} --check && {stop} && {run}"))?;
        let config = match &self.config {
            Some(path) => format!(" -F {}", quote(path.to_str()?)?),
            None => String::new(),
        };
        // Without `-n`, ssh would read the next of several pasted lines as its input.
        Some(format!("ssh -n{config} {} {remote}", quote(&self.target)?))
    }

    fn remove_backup_units(&self, unit: &str) -> Result<(), HostError> {
        self.call(&["remove_backup_units", unit]).map(drop)
    }

    fn write_journal(&self, line: &str) {
        let _ = self.call(&["write_journal", line, &operator()]);
    }

    fn log(&self, unit: &str) -> Masked {
        self.known_secrets.mask(self.call(&["log", unit]).unwrap_or_default())
    }

    fn unit_of(&self, pid: &str) -> Result<Option<String>, HostError> {
        Ok(Some(self.text(&["unit_of", pid])?).filter(|unit| !unit.is_empty()))
    }

    fn is_root(&self, service: &Service) -> Result<bool, HostError> {
        // By number, because root can have other names.
        let ids = self.run(service, &["sh", "-c", "id -u && id -G"])?;
        Ok(ids.split_whitespace().any(|id| id == "0"))
    }

    fn unit_on_port(&self, address: Ipv4Addr, port: u16) -> Result<Option<String>, HostError> {
        // The kernel shows the address in the byte order of the machine.
        let pattern = format!("{:08X}|{:08X}", address.to_bits(), address.to_bits().swap_bytes());
        Ok(Some(self.text(&["unit_on_port", &pattern, &port.to_string()])?).filter(|unit| !unit.is_empty()))
    }

    fn stopped_unit_on_port(&self, port: u16) -> Result<Option<String>, HostError> {
        Ok(self.text(&["stopped_units_on_port", &port.to_string()])?.lines().next().map(str::to_owned))
    }

    fn units_with_snapshot(&self, dir: &str, name: &str) -> Result<Vec<String>, HostError> {
        Ok(self.text(&["units_with_snapshot", dir, name])?.lines().map(str::to_owned).collect())
    }

    fn enforces_selinux(&self) -> Result<bool, HostError> {
        Ok(self.text(&["selinux_mode"])? == "1")
    }

    fn switches_user(&self) -> bool {
        true
    }

    fn provided_secrets(&self, service: &Service, unit: &str) -> Result<ProvidedSecrets, HostError> {
        let [user, group] = account(service);
        let secrets_file = match self.exchange(&["secrets_file", user, group, unit])? {
            Ok(text) => Some(text),
            Err(Failure { status: NEGATIVE, .. }) => None,
            Err(Failure { output, .. }) => {
                return Err(HostError::Failed(format!("cannot read the secrets of {unit}: {output}")));
            }
        };
        Ok(ProvidedSecrets {
            secrets_file,
            environment: self.call(&["environment_files", user, group, unit])?,
        })
    }

    fn resolve(&self, name: &str) -> Vec<String> {
        self.text(&["resolve", name]).unwrap_or_default().lines().map(str::to_owned).collect()
    }

    fn tunnel(&self, address: &Address) -> Result<Option<PathBuf>, HostError> {
        if self.refuses_tunnels() { Ok(None) } else { self.forward(address).map(Some) }
    }

    fn refuses_tunnels(&self) -> bool {
        self.messages().contains(FORWARDING_REFUSED)
    }
}

impl Drop for SshHost {
    fn drop(&mut self) {
        lock(&self.requests).take();
        // Closing its input is not enough: ssh would wait for open tunnels, or for a host that is gone.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_has_the_paths_of_files_but_not_their_contents() {
        let call = ["write_files", "private", "redis", "", "/a", "600", "hunter2", "/b", "600", "hunter2"];
        assert_eq!(describe_call(&call), "write_files /a /b");
    }
}
