//! A host on this machine, without root. It starts the commands of the rendered units as plain processes.
//!
//! It imitates systemd: it reads the `Exec…=` lines of a unit, and keeps the state of the unit in a PID file. That file
//! also has the *stamp*, which identifies what the process was started with.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, UNIX_EPOCH};

use cachewright_diagnostic::io_error_message;
use cachewright_files::write_atomic;
use cachewright_live::{KnownSecrets, Masked};
use cachewright_model::Service;
use cachewright_plan::UnitState;
use cachewright_servers::text::shell;
use rustix::process::{Pid, Signal, getpgid, kill_process, kill_process_group};

use super::{Deadline, Host, HostError, HostFile, RESTART_REQUESTED, Unit, command_line};

/// Does what systemd does for a unit. Arguments: the PID file, the stamp, `start.sh`, and the server's command.
///
/// It writes its own process ID and the stamp to the PID file, and lets `start.sh` prepare the start. The inner shell
/// then writes its ID there, and becomes the server. The launcher stays to report how the server ended.
const LAUNCHER: &str = r#"file=$1 stamp=$2 script=$3 && shift 3
echo "$$ $stamp" >"$file" && CACHEWRIGHT_HOLD=yes "$script" && "$script" --starting || exit
"$script" --release $$
sh -c 'echo "$$ $1" >"$0" && shift && exec "$@"' "$file" "$stamp" "$@"
exec "$script" --stopped $?"#;
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A server ignores SIGTERM while it writes its first AOF or cannot save.
const SIGNAL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a server may take to stop, unless its snapshot keeps growing.
const STOP_TIMEOUT: Duration = Duration::from_mins(1);
const LOG_LINES: usize = 12;

/// For each unit, `dir` has `UNIT`, `UNIT.log`, and `UNIT.pid`, on which the running process holds a lock.
pub struct ProcessHost {
    pub dir: PathBuf,
    /// The directory below which its servers have the data directories of the spec.
    pub data_root: PathBuf,
    pub known_secrets: KnownSecrets,
    /// Where memcached finds its configuration for SASL, instead of /etc/sasl2.
    pub sasl_dir: PathBuf,
}

impl From<io::Error> for HostError {
    fn from(error: io::Error) -> Self {
        HostError::Failed(io_error_message(&error))
    }
}

/// A command with an almost empty environment. The user's own may have real secrets, which `start.sh` would prefer.
fn clean_command(program: &str) -> Command {
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs(
            std::env::vars_os()
                .filter(|(name, _)| ["PATH", "LD_LIBRARY_PATH", "SASL_PATH"].iter().any(|kept| name == kept)),
        )
        .current_dir("/");
    command
}

/// The wall clock, because `Instant` stands still while a laptop sleeps.
fn clock() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or(Duration::ZERO)
}

fn check_deadline(Deadline(time): Deadline) -> Result<(), HostError> {
    if clock() <= time { Ok(()) } else { Err(HostError::TooLate) }
}

impl ProcessHost {
    fn file(&self, unit: &str, extension: &str) -> PathBuf {
        self.dir.join(format!("{unit}.{extension}"))
    }

    /// Whether a process holds the lock on the PID file. The lock ends with the process, so a stale process ID is
    /// never used.
    fn is_running(&self, unit: &str) -> bool {
        File::open(self.file(unit, "pid")).is_ok_and(|file| file.try_lock_shared().is_err())
    }

    /// The process ID and the stamp.
    fn process(&self, unit: &str) -> Option<(Pid, String)> {
        let text = fs::read_to_string(self.file(unit, "pid")).ok()?;
        let (pid, stamp) = text.strip_suffix('\n')?.split_once(' ')?;
        Some((Pid::from_raw(pid.parse().ok()?)?, stamp.to_owned()))
    }

    /// Calls `signal` repeatedly until the unit's process has exited. The timeout starts over while its snapshot
    /// grows.
    fn stop_with(&self, unit: &str, signal: impl Fn(Pid) -> rustix::io::Result<()>) -> Result<(), HostError> {
        let mut next_signal = Instant::now();
        let mut deadline = Instant::now() + STOP_TIMEOUT;
        let mut saved_bytes = 0;
        while self.is_running(unit) {
            if Instant::now() > deadline {
                return Err(HostError::Failed(format!("{unit} does not stop:\n{}", self.log(unit))));
            }
            if Instant::now() >= next_signal
                && let Some((pid, _)) = self.process(unit)
            {
                // It may have just exited.
                let _ = signal(pid);
                next_signal += SIGNAL_INTERVAL;
                // A server works in its data directory. Without `/proc`, the timeout is fixed.
                let pid = pid.as_raw_nonzero();
                let snapshot = fs::metadata(format!("/proc/{pid}/cwd/temp-{pid}.rdb"));
                if let Ok(snapshot) = snapshot
                    && snapshot.len() > saved_bytes
                {
                    saved_bytes = snapshot.len();
                    deadline = Instant::now() + STOP_TIMEOUT;
                }
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Stops a unit with its `KillSignal=`, and waits for that. memcached gets SIGUSR1 to keep its `memory-file`.
    fn terminate(&self, unit: &str) -> Result<(), HostError> {
        let text = fs::read_to_string(self.dir.join(unit)).unwrap_or_default();
        let signal =
            if command_line(&text, "KillSignal") == ["SIGUSR1"] { Signal::USR1 } else { Signal::TERM };
        let was_running = self.is_running(unit);
        self.stop_with(unit, |pid| kill_process(pid, signal))?;
        // For other servers, the launcher has done what the unit does after a stop.
        if was_running
            && signal == Signal::USR1
            && let [program, args @ ..] = &command_line(&text, "ExecStopPost")[..]
        {
            clean_command(program).args(args).status()?;
        }
        Ok(())
    }

    /// Kills all servers without letting them save, and returns how many were running.
    pub fn kill_all(&self) -> Result<usize, HostError> {
        let mut units = self.rendered_units()?;
        units.retain(|(unit, _)| self.is_running(unit));
        units.iter().try_for_each(|(unit, _)| {
            self.stop_with(unit, |pid| kill_process_group(getpgid(Some(pid))?, Signal::KILL))
        })?;
        Ok(units.len())
    }
}

fn write_file(path: &Path, bytes: &[u8], mode: u32) -> Result<(), HostError> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path))?;
    write_atomic(path, bytes, mode).map_err(|error| HostError::Failed(error.to_string()))
}

impl Host for ProcessHost {
    fn run(&self, _: &Service, args: &[&str]) -> Result<String, HostError> {
        let start = Instant::now();
        let output = clean_command(args[0]).args(&args[1..]).stdin(Stdio::null()).output()?;
        tracing::debug!(status = output.status.code(), elapsed = ?start.elapsed(), "run {}", args.join(" "));
        let text = [output.stdout, output.stderr].concat();
        if !output.status.success() {
            return Err(HostError::Failed(self.known_secrets.mask(text).to_string()));
        }
        Ok(String::from_utf8_lossy(&text).trim().to_owned())
    }

    fn read(&self, _: &Service, paths: &[&str]) -> Result<Vec<Option<Vec<u8>>>, HostError> {
        Ok(paths.iter().map(|path| fs::read(path).ok()).collect())
    }

    fn write_private(&self, service: &Service, files: &[HostFile]) -> Result<(), HostError> {
        self.install(service, files)
    }

    fn install(&self, _: &Service, files: &[HostFile]) -> Result<(), HostError> {
        files.iter().try_for_each(|file| write_file(Path::new(&file.path), &file.bytes, file.mode))
    }

    fn copy(&self, names: &[&str], from: &str, to: &str) -> Result<(), HostError> {
        for name in names {
            let source = Path::new(from).join(name);
            if let Ok(metadata) = source.metadata() {
                write_file(&Path::new(to).join(name), &std::fs::read(source)?, metadata.mode() & 0o777)?;
            }
        }
        Ok(())
    }

    fn unit_path(&self, unit: &str) -> String {
        self.dir.join(unit).to_string_lossy().into_owned()
    }

    fn admin_file(&self, unit: &str) -> String {
        self.file(unit, "env").to_string_lossy().into_owned()
    }

    fn unit_of(&self, pid: &str) -> Result<Option<String>, HostError> {
        for (unit, _) in self.rendered_units()? {
            if self.is_running(&unit)
                && let Some((unit_pid, _)) = self.process(&unit)
                && unit_pid.as_raw_nonzero().to_string() == pid
            {
                return Ok(Some(unit));
            }
        }
        Ok(None)
    }

    fn data_root(&self) -> Option<String> {
        Some(self.data_root.display().to_string())
    }

    fn sysctl_path(&self) -> Option<String> {
        None
    }

    fn rendered_units(&self) -> Result<Vec<(String, String)>, HostError> {
        let names = fs::read_dir(&self.dir)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok());
        names
            .filter(|name| name.ends_with(".service"))
            .map(|name| Ok((name.clone(), fs::read_to_string(self.dir.join(name))?)))
            .collect()
    }

    fn unit(&self, unit: &str) -> Result<Unit, HostError> {
        let is_running = self.is_running(unit);
        let stamp = self.process(unit).map(|(_, stamp)| stamp);
        let state = match (is_running, &stamp) {
            (false, _) => UnitState::Stopped,
            (true, None) => UnitState::Changing,
            (true, Some(_)) => UnitState::Active,
        };
        let link = self
            .process(unit)
            .and_then(|(pid, _)| fs::read_link(format!("/proc/{}/exe", pid.as_raw_nonzero())).ok());
        let program = link.map(|path| path.to_string_lossy().into_owned());
        // As with systemd, the first start enables it.
        let is_enabled = self.file(unit, "pid").exists();
        Ok(Unit { state, is_enabled, stamp, program, ..Unit::default() })
    }

    fn reload(&self, _: &str, _: bool) -> Result<(), HostError> {
        Ok(())
    }

    fn retire(&self, unit: &str, _: &str) -> Result<(), HostError> {
        self.terminate(unit)
    }

    fn switches_user(&self) -> bool {
        false
    }

    fn deadline(&self, term: Duration) -> Result<Deadline, HostError> {
        Ok(Deadline(clock() + term))
    }

    fn start(&self, unit: &str, replaces: Option<&str>, deadline: Option<Deadline>) -> Result<(), HostError> {
        deadline.map_or(Ok(()), check_deadline)?;
        replaces.into_iter().chain([unit]).try_for_each(|unit| self.terminate(unit))?;
        let text = fs::read_to_string(self.dir.join(unit))?;
        // `ExecStartPost=-+/bin/ln -sfn STAMP PATH`
        let stamp = command_line(&text, "ExecStartPost").into_iter().nth(2).unwrap_or_default();
        // The last word is the path of `start.sh`. Without one, the launcher runs `true` instead.
        let prepare = super::start_script(&text).unwrap_or_else(|| "true".to_owned());
        // The server inherits the locked file as its standard input, and so holds the lock until it exits.
        let lock = File::create(self.file(unit, "pid"))?;
        lock.lock()?;
        let log = File::options().create(true).append(true).open(self.file(unit, "log"))?;
        let mut child = clean_command("sh")
            .args(["-c", LAUNCHER, "sh"])
            .arg(self.file(unit, "pid"))
            .args([stamp, prepare])
            .args(command_line(&text, "ExecStart"))
            .env("SASL_CONF_PATH", &self.sasl_dir)
            .stdin(lock)
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()?;
        tracing::debug!(pid = child.id(), "start {unit}");
        // So that a server that stops during this run does not stay a zombie.
        std::thread::spawn(move || child.wait());
        Ok(())
    }

    fn stop(&self, unit: &str, deadline: Deadline) -> Result<(), HostError> {
        check_deadline(deadline)?;
        self.terminate(unit)
    }

    fn remove(&self, unit: &str, deadline: Deadline) -> Result<(), HostError> {
        self.stop(unit, deadline)?;
        // Either may be missing.
        let _ = fs::remove_file(self.file(unit, "pid"));
        let _ = fs::remove_file(self.admin_file(unit));
        Ok(fs::remove_file(self.dir.join(unit))?)
    }

    fn request_restart(&self, unit: &str) -> Result<(), HostError> {
        let Some((pid, _)) = self.process(unit) else { return Ok(()) };
        // In place, because the server holds its lock on this very file.
        Ok(fs::write(self.file(unit, "pid"), format!("{} {RESTART_REQUESTED}\n", pid.as_raw_nonzero()))?)
    }

    fn command_to_stop_and_run(&self, _: &Service, unit: &str, script: &str) -> Option<String> {
        let pid_file = self.file(unit, "pid");
        let pid_file = shell::quote(pid_file.to_str()?).ok()?;
        let script = shell::quote(script).ok()?;
        // Signals the server once a second until its lock is free. `flock` exits with 1 if it times out.
        let stop = format!(
            "until flock -w 1 {pid_file} true; [ $? != 1 ]; do kill \"$(cut -d ' ' -f 1 {pid_file})\"; done"
        );
        Some(format!("sh {script} --check && {{ {stop}; flock {pid_file} sh {script}; }}"))
    }

    fn log(&self, unit: &str) -> Masked {
        let text = fs::read_to_string(self.file(unit, "log")).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        self.known_secrets.mask(lines[lines.len().saturating_sub(LOG_LINES)..].join("\n"))
    }
}
