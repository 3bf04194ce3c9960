//! Runs the scripts in tests/servers/libraries/stock, each of which uses a packaged client library at its defaults.
//!
//! A script keeps one client. For each line of input it runs a *round*, and prints `ok` or its error.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::{python, tool_path};

use super::site::{SENTINELS, Site, Topology};

/// What an application is configured with.
pub(crate) struct Target {
    pub(crate) topology: Topology,
    /// Of the primary, the sentinels or the cluster nodes.
    pub(crate) addresses: Vec<String>,
    pub(crate) master_name: String,
    pub(crate) sentinel_password: Option<String>,
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) key_prefix: String,
}

impl Target {
    /// The user `app`, who may use any key. The sentinels have no password, and monitor `cache`.
    pub(crate) fn new(topology: Topology, addresses: Vec<String>, password: &str) -> Self {
        Target {
            topology,
            addresses,
            master_name: "cache".to_owned(),
            sentinel_password: None,
            user: "app".to_owned(),
            password: password.to_owned(),
            key_prefix: String::new(),
        }
    }

    pub(crate) fn from_site(site: &Site) -> Self {
        let group = if site.spec.topology == Topology::Sentinel { SENTINELS } else { "cache" };
        Target::new(site.spec.topology, site.addresses(group).into_values().collect(), &site.app().password)
    }
}

/// A running script.
pub(crate) struct StockClient {
    pub(crate) script: &'static str,
    child: Child,
    output: BufReader<ChildStdout>,
}

impl StockClient {
    pub(crate) fn start(script: &'static str, target: &Target) -> Self {
        let mut command = match script.rsplit('.').next() {
            Some("rb") => ruby(),
            Some("php") => php(),
            Some("js") => node(),
            _ => python(),
        };
        let topology = match target.topology {
            Topology::Standalone | Topology::Replicated => "standalone",
            Topology::Sentinel => "sentinel",
            Topology::Cluster => "cluster",
        };
        command.arg(repo_path("tests/servers/libraries/stock").join(script)).envs([
            ("TOPOLOGY", topology),
            ("ADDRESSES", &target.addresses.join(",")),
            ("MASTER_NAME", &target.master_name),
            ("USERNAME", &target.user),
            ("PASSWORD", &target.password),
            ("PREFIX", &target.key_prefix),
            ("PYTHONDONTWRITEBYTECODE", "1"),
        ]);
        command.envs(target.sentinel_password.iter().map(|password| ("SENTINEL_PASSWORD", password)));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        StockClient { script, output: BufReader::new(child.stdout.take().unwrap()), child }
    }

    /// The error is empty if the script has exited.
    pub(crate) fn round(&mut self) -> Result<(), String> {
        let _ = writeln!(self.child.stdin.as_ref().unwrap());
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        if line == "ok\n" { Ok(()) } else { Err(line) }
    }
}

impl Drop for StockClient {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// The downloaded Ruby. It is not installed, so it needs the paths of its standard library and gems.
pub(crate) fn ruby() -> Command {
    let usr = tool_path("sidekiq/root/usr");
    let native = format!("lib/{}-linux-gnu/ruby/3.3.0", std::env::consts::ARCH);
    let mut load_path = vec![usr.join("lib/ruby/3.3.0"), usr.join(native)];
    for gem in std::fs::read_dir(usr.join("share/rubygems-integration/all/gems")).unwrap() {
        let gem = gem.unwrap().path();
        load_path.extend([gem.join("lib"), gem.join("lib/concurrent-ruby")]);
    }
    let mut ruby = Command::new(tool_path("sidekiq/bin/ruby3.3"));
    ruby.env("RUBYLIB", std::env::join_paths(load_path).unwrap());
    ruby
}

fn php() -> Command {
    let mut php = Command::new(tool_path("php/bin/php8.4"));
    // The number is the version of the interface that PHP 8.4 has for extensions.
    php.args([
        "-n",
        "-d",
        &format!("extension_dir={}", tool_path("php/root/usr/lib/php/20240924").display()),
    ]);
    php.args(["-d", &format!("include_path={}", tool_path("php/root/usr/share/php").display())]);
    php.args(["-d", "extension=igbinary", "-d", "extension=redis"]);
    php
}

fn node() -> Command {
    let mut node = Command::new(tool_path("nodejs/bin/node"));
    node.env("NODE_PATH", tool_path("node/root/usr/share/nodejs"));
    node
}
