//! Works out how a health check calls `redis-cli`.

use cachewright_diagnostic::MappedText;
use cachewright_model::is_loopback;
use cachewright_model::runtime::{Probe, ProbeAction, ProbeLogin};

use super::inspect::is_unexpanded;
use super::{ExecProbe, Process, shell};
use crate::Loader;

const DEFAULT_PORT: u16 = 6379;
const PASSWORD_VARIABLES: [&str; 2] = ["REDISCLI_AUTH", "VALKEYCLI_AUTH"];
/// The placeholders that the shell interpreter gives for the container's own name.
const OWN_HOSTNAMES: [&str; 2] = ["${hostname}", "${HOSTNAME}"];

impl ExecProbe {
    /// The call of `redis-cli` that the probe makes. `None` unless it makes exactly one, to its own container, and fails
    /// if that call cannot connect.
    pub(super) fn analyze(
        &self,
        container: Process,
        addresses: &[String],
        loader: &mut Loader<'_>,
    ) -> Option<Probe> {
        let text = self.args.iter().map(MappedText::as_str).collect::<Vec<_>>().join(" ");
        // A final `|| exit 1` keeps the failure. Any other `||`, or an `exit 0`, may hide it.
        let text = text.trim_end().trim_end_matches("|| exit 1");
        if text.contains("||") || text.contains("exit 0") {
            return None;
        }
        let process = Process { args: self.args.clone(), ..container };
        let trace = shell::trace(process, &is_client, loader);
        if !trace.unfollowed.is_empty() {
            return None;
        }
        let [call] = <[_; 1]>::try_from(trace.invocations).ok()?;
        let action = read_call(call.process, addresses, checks_reply(text))?;
        Some(Probe { kind: self.kind, action, span: self.span })
    }
}

fn is_client(program: &str) -> bool {
    matches!(program.rsplit('/').next(), Some("redis-cli" | "valkey-cli"))
}

fn is_own_host(host: &str, addresses: &[String]) -> bool {
    is_loopback(host)
        || OWN_HOSTNAMES.contains(&host)
        || addresses.iter().any(|address| address.split('.').next() == Some(host))
}

/// Whether a command fails on an error reply, or `None` if that is unclear. Without `-e`, the client itself exits with 0
/// after one (measured on Redis 6.0 to 8.10 and Valkey 9.1).
fn checks_reply(command: &str) -> Option<bool> {
    let command = command.to_ascii_lowercase();
    // A command that names the error probably accepts it on purpose. One that looks for `PONG` fails without that
    // reply.
    if command.contains("noauth") || command.contains("authentication") || !command.contains("-cli ") {
        None
    } else if command.contains("pong") {
        Some(true)
    } else if command.contains(['|', '[', '=']) {
        // A pipe or a comparison may look at the reply.
        None
    } else {
        Some(false)
    }
}

/// Reads the options of `redis-cli`. `None` if one is unknown, or if it connects to another host.
fn read_call(mut call: Process, addresses: &[String], mut checks_reply: Option<bool>) -> Option<ProbeAction> {
    let has_variable = PASSWORD_VARIABLES.iter().any(|name| call.env.read(name).is_some());
    let mut login = if has_variable { ProbeLogin::Possible } else { ProbeLogin::None };
    let mut port = DEFAULT_PORT;
    let mut uses_tls = false;
    let mut args = call.args.iter().skip(1);
    // Options after the command are sent to the server as its arguments.
    let command = loop {
        match args.next()?.known()? {
            "-p" => port = args.next()?.known()?.parse().ok()?,
            "-h" => {
                if !is_own_host(args.next()?, addresses) {
                    return None;
                }
            }
            "-a" | "--pass" => {
                login = match args.next()? {
                    password if password.is_empty() || password.starts_with("$(") => ProbeLogin::None,
                    password if is_unexpanded(password) => ProbeLogin::NameOfVariable,
                    _ => ProbeLogin::Possible,
                };
            }
            "--tls" => uses_tls = true,
            // With `-e`, the client fails on an error reply. An unclear command stays unclear.
            "-e" => checks_reply = checks_reply.and(Some(true)),
            // These options take a value, and do not matter here.
            "-n" | "-t" | "--user" | "--cert" | "--key" | "--cacert" | "--cacertdir" | "--sni" => {
                _ = args.next()?;
            }
            "-c" | "--raw" | "--no-raw" | "--no-auth-warning" | "--insecure" => {}
            option if option.starts_with('-') => return None,
            command => break command.to_ascii_lowercase(),
        }
    };
    // A server accepts these commands without a login.
    if matches!(command.as_str(), "auth" | "hello" | "quit") {
        login = ProbeLogin::Possible;
    }
    Some(ProbeAction::Cli { port, uses_tls, login, checks_reply })
}
