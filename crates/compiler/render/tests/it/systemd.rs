//! Reads units like systemd, and starts servers exactly like their units, with the same limits.

use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use cachewright_model::{Checked, Model};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions};
use cachewright_test_fleets::compare;
use cachewright_test_fleets::spec_files::{SpecFiles, format_diagnostics, with_installed_scripts};
use cachewright_test_servers::files::{repo_path, write};
use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::{tool, tool_path};
use tempfile::TempDir;

/// The `key=value` lines of a unit file, in order.
struct Unit(Vec<(String, String)>);

impl Unit {
    fn parse(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.starts_with(['#', '[']) && !line.is_empty());
        let pair = |line: &str| line.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
        Unit(lines.map(|line| pair(line).unwrap_or_else(|| panic!("no assignment: {line}"))).collect())
    }

    fn get(&self, key: &str) -> Option<&str> {
        self.0.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    /// The words of a command line, read like `extract_first_word` and specifiers in systemd.
    fn command(&self, key: &str) -> Vec<String> {
        let line = self.get(key).unwrap_or_else(|| panic!("no {key}"));
        let mut words = Vec::new();
        let mut chars = line.chars().peekable();
        while chars.peek().is_some() {
            let mut word = String::new();
            let mut quoted = false;
            while let Some(c) = chars.next() {
                match c {
                    ' ' if !quoted => break,
                    '"' => quoted = !quoted,
                    '\\' => word.push(chars.next().unwrap()),
                    // These are only literal if they are doubled.
                    '%' | '$' => {
                        assert_eq!(chars.next(), Some(c), "a specifier or variable in {line}");
                        word.push(c);
                    }
                    c => word.push(c),
                }
            }
            words.push(word);
        }
        words
    }
}

/// A rendered spec with its files installed where its units expect them.
struct Installed {
    model: Checked<Model>,
    artifacts: Vec<Artifact>,
    root: TempDir,
    port: Port,
}

impl Installed {
    /// Renders the result of `spec` for a directory and a port.
    fn new(spec: impl Fn(&Path, u16) -> String) -> Self {
        let root = TempDir::with_prefix("cachewright-units-").unwrap();
        let port = Port::reserve();
        let path = Path::new("/nowhere/unit.toml");
        let text = spec(&root.path().canonicalize().unwrap(), port.number());
        let compiled = SpecFiles::default().with_file(path, text).compile(path);
        let model = compiled.checked_model().unwrap_or_else(|| panic!("{}", format_diagnostics(&compiled)));
        let artifacts = with_installed_scripts(render_all(&model, &RenderOptions::default()).unwrap());
        for artifact in &artifacts {
            let path = root.path().join("out").join(&artifact.path);
            write(&path, &artifact.bytes, artifact.mode);
        }
        Installed { model, artifacts, root, port }
    }

    fn unit(&self) -> Unit {
        let unit = self.artifacts.iter().find(|file| file.path.ends_with(".service")).unwrap();
        Unit::parse(std::str::from_utf8(&unit.bytes).unwrap())
    }

    /// Like systemd before it starts a service, creates its directory and runs `ExecStartPre=`.
    fn prepare(unit: &Unit) {
        // The server's first argument is its working file, the copy of the configuration that start.sh makes.
        let working = PathBuf::from(&unit.command("ExecStart")[1]);
        let data = working.parent().unwrap();
        std::fs::create_dir_all(data).unwrap();
        std::fs::set_permissions(data, PermissionsExt::from_mode(0o700)).unwrap();
        let [script] = &unit.command("ExecStartPre")[..] else { panic!("start.sh wants no arguments") };
        let output = Command::new(script).current_dir("/").output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        assert!(working.is_file(), "{} is where the unit expects it", working.display());
    }

    /// Prepares the start of `ExecStart=`.
    fn launch<'s>(self, server: &'s Server, unit: &Unit) -> Launch<'s> {
        let words = unit.command("ExecStart");
        assert_eq!(Path::new(&words[0]), server.binary, "the wrapper is the program");
        let socket = std::net::SocketAddrV4::new(std::net::Ipv4Addr::LOCALHOST, self.port.number());
        server.launch().only_args(words[1..].to_vec()).port(self.port).listening_at(socket)
    }
}

/// The same server, started by the script `dir/program`. That first sets the limit of open files, and runs the shell
/// line `variable`, which may be empty.
fn with_wrapper_script(server: &Server, dir: &Path, max_files: &str, variable: &str) -> Server {
    let program = dir.join("program");
    let text = format!(
        "#!/bin/sh\nulimit -n {max_files}\n{variable}\nexec '{}' \"$@\"\n",
        server.binary.canonicalize().unwrap().display()
    );
    write(&program, text.as_bytes(), 0o755);
    Server { binary: program, ..server.clone() }
}

/// The spec's `build` key that describes this server binary.
fn build(server: &Server) -> String {
    let tls = server.has_tls();
    format!("build = {{ tls = {tls}, defrag = false }}")
}

fn spec_header() -> String {
    "format = 1\nname = \"units\"\n[hosts]\nh = { address = \"127.0.0.1\" }\n".to_owned()
}

/// A standalone server, whose binary is a wrapper in `bin_dir`.
fn standalone(server: &Server, root: &Path, port: u16, bin_dir: &Path, extra: &str) -> String {
    let engine = server.engine.name();
    let version = server.minor();
    let build = build(server);
    let root = root.display();
    let program = bin_dir.join("program");
    format!(
        "{}[{engine}.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"h\"]\nport = {port}\n{build}\n\
         data-dir = \"{root}/data one\"\ninstall-dir = \"{root}/out/s\"\nservice.binary = \"{}\"\n{extra}\n",
        spec_header(),
        program.display()
    )
}

/// Starts every server with the exact lines of its unit: it matches the spec, the way it is started changes no
/// default, and it needs no more files than the unit allows.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn servers_start_like_their_units() {
    for server in Servers::redis_and_valkey() {
        let bin_dir = TempDir::new().unwrap();
        let installed = Installed::new(|root, port| standalone(server, root, port, bin_dir.path(), ""));
        let unit = installed.unit();
        let max_files = unit.get("LimitNOFILE").unwrap().to_owned();
        let server = with_wrapper_script(server, bin_dir.path(), &max_files, "");
        Installed::prepare(&unit);
        let model = installed.model.clone();
        let deployment = &model.deployments[0];
        let node = &deployment.nodes[0];
        let (instance, _root) = installed.start(&server, &unit);
        let compared = compare::config(&instance, &model, deployment, node, None);
        assert_eq!(compared.mismatches, [""; 0], "{server}");
        // A server lowers this default if it cannot open enough files.
        assert_eq!(instance.config_get_all()["maxclients"], "10000", "{server}");
        assert_eq!(open_files_limit(instance.pid()), max_files, "{server} had to raise its limit");
        println!("{server}: {} settings as declared, {max_files} files", compared.rows);
    }
}

/// The limit of open files of a process.
fn open_files_limit(pid: u32) -> String {
    let limits = std::fs::read_to_string(format!("/proc/{pid}/limits")).unwrap();
    let line = limits.lines().find(|line| line.starts_with("Max open files")).unwrap();
    line.split_whitespace().nth(3).unwrap().to_owned()
}

impl Installed {
    /// Starts the server, and returns it with the temporary directory, which must outlive it.
    fn start(
        mut self,
        server: &Server,
        unit: &Unit,
    ) -> (cachewright_test_servers::running_server::RunningServer, TempDir) {
        let root = std::mem::replace(&mut self.root, TempDir::new().unwrap());
        (self.launch(server, unit).start(), root)
    }
}

/// `Type=notify` works: the server sends `READY=1`, unless it was built without libsystemd.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn servers_with_type_notify_report_readiness() {
    let mut notified = 0;
    let from_debian = Servers::get(Engine::Redis, "8.0");
    for server in Servers::redis_and_valkey().chain([from_debian]) {
        let bin_dir = TempDir::new().unwrap();
        let extra = "config.supervised = \"systemd\"";
        let installed = Installed::new(|root, port| standalone(server, root, port, bin_dir.path(), extra));
        let unit = installed.unit();
        assert_eq!(unit.get("Type"), Some("notify"));
        let socket = UnixDatagram::bind(bin_dir.path().join("notify")).unwrap();
        let variable = format!("export NOTIFY_SOCKET='{}/notify'", bin_dir.path().display());
        let server = with_wrapper_script(server, bin_dir.path(), "4096", &variable);
        Installed::prepare(&unit);
        let (instance, _root) = installed.start(&server, &unit);
        if sends_ready(&socket) {
            notified += 1;
        } else {
            let log = instance.log();
            assert!(log.contains("libsystemd"), "{server} could notify and does not: {log}");
        }
    }
    assert!(notified > 0, "Debian builds its servers with libsystemd");
}

fn sends_ready(socket: &UnixDatagram) -> bool {
    socket.set_read_timeout(Some(Duration::from_secs(2))).unwrap();
    let mut buffer = [0; 4096];
    while let Ok(length) = socket.recv(&mut buffer) {
        if buffer[..length].windows(7).any(|window| window == b"READY=1") {
            return true;
        }
    }
    false
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_start_like_their_units() {
    for server in Servers::redis_and_valkey() {
        let bin_dir = TempDir::new().unwrap();
        let primary_port = Port::reserve();
        let installed = Installed::new(|root, port| {
            let engine = server.engine.name();
            let version = server.minor();
            let build = build(server);
            let root = root.display();
            let program = bin_dir.path().join("program");
            format!(
                "{}[sentinels.main]\nengine = \"{engine}\"\nversion = \"{version}\"\nhosts = [\"h\"]\nport = {port}\n{build}\n\
                 data-dir = \"{root}/data\"\ninstall-dir = \"{root}/out/sentinels-main\"\nservice.binary = \"{}\"\n\
                 [{engine}.s]\nversion = \"{version}\"\ntopology = \"sentinel\"\ninitial-primary = \"h\"\nport = {}\n\
                 {build}\nsentinel = {{ set = \"main\", quorum = 1 }}\nsurvives = \"nothing\"\n",
                spec_header(),
                program.display(),
                primary_port.number(),
            )
        });
        let unit = installed.artifacts.iter().find(|file| file.path.contains("-sentinel-main-")).unwrap();
        let unit = Unit::parse(std::str::from_utf8(&unit.bytes).unwrap());
        let server = with_wrapper_script(server, bin_dir.path(), unit.get("LimitNOFILE").unwrap(), "");
        Installed::prepare(&unit);
        let (instance, _root) = installed.start(&server, &unit);
        let reply: Vec<String> = redis::cmd("SENTINEL")
            .arg("GET-MASTER-ADDR-BY-NAME")
            .arg("s")
            .query(&mut instance.connect().unwrap())
            .unwrap();
        assert_eq!(reply, ["127.0.0.1".to_owned(), primary_port.number().to_string()], "{server}");
        assert_eq!(open_files_limit(instance.pid()), unit.get("LimitNOFILE").unwrap(), "{server}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn memcached_starts_like_its_unit() {
    for server in Servers::by_engine(Engine::Memcached) {
        let bin_dir = TempDir::new().unwrap();
        let installed = Installed::new(|_, port| {
            format!(
                "{}[memcached.m]\nversion = \"1.6\"\nhosts = [\"h\"]\nport = {port}\nservice.binary = \"{}\"\n\
                 config = {{ conn-limit = 3000, D = \"$\", threads = 2 }}\n",
                spec_header(),
                bin_dir.path().join("program").display()
            )
        });
        let unit = installed.unit();
        assert_eq!(unit.get("LimitNOFILE"), Some("3000"));
        let argv = installed.artifacts.iter().find(|file| file.path.ends_with("memcached.argv")).unwrap();
        let argv = String::from_utf8(argv.bytes.to_vec()).unwrap();
        assert_eq!(unit.command("ExecStart")[1..], argv.lines().collect::<Vec<_>>());
        let server = with_wrapper_script(server, bin_dir.path(), "3000", "");
        let (instance, _root) = installed.start(&server, &unit);
        assert_eq!(open_files_limit(instance.pid()), "3000", "{server}");
    }
}

const EXAMPLES: [&str; 5] = [
    "examples/local/local.toml",
    "examples/shop/production.toml",
    "templates/init/sentinel.toml",
    "templates/init/cluster.toml",
    "templates/init/memcached.toml",
];

/// A spec that uses everything that units can have.
const ALL_FEATURES_SPEC: &str = r#"
format = 1
name = "odd"
[hosts]
h = { address = "10.0.0.1" }
[redis.one]
version = "7.2"
topology = "standalone"
hosts = ["h"]
port = 80
data-dir = "/srv/50% of $HOME"
install-dir = "/opt/caches"
service = { user = "0", group = "daemon" }
config = { supervised = "systemd", unixsocket = "/run/one/s.sock", logfile = "/var/log/one/one.log", save = [], shutdown-timeout = 600 }
[valkey.two]
version = "8.0"
topology = "standalone"
hosts = ["h"]
port = 81
config = { daemonize = true, pidfile = "/run/two/two.pid", unixsocket = "/tmp/two.sock", tls-ca-cert-file = "/home/ca.pem" }
[memcached.three]
version = "1.6"
hosts = ["h"]
port = 82
config = { D = "'", lock-memory = true, daemon = true, pidfile = "/run/three/three.pid", ext_path = "/srv/e x:1g" }
"#;

/// systemd itself accepts every unit without warnings.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn systemd_understands_every_unit() {
    let dir = TempDir::new().unwrap();
    let odd = dir.path().join("odd.toml");
    std::fs::write(&odd, ALL_FEATURES_SPEC).unwrap();
    let specs = EXAMPLES.iter().map(|example| repo_path(example)).chain([odd]);
    let mut units = Vec::new();
    for spec in specs {
        let artifacts = SpecFiles::default().render(&spec);
        for unit in artifacts.iter().filter(|file| file.path.ends_with(".service")) {
            let path = dir.path().join(unit.path.rsplit('/').next().unwrap());
            std::fs::write(&path, with_stub_binaries(std::str::from_utf8(&unit.bytes).unwrap())).unwrap();
            units.push(path);
        }
    }
    let mut analyze = Command::new(tool("systemd-analyze"));
    // The units depend on the targets that come with systemd. A systemd from `PATH` finds its own.
    let targets = tool_path("systemd-analyze").join("root/lib/systemd/system");
    if targets.exists() {
        analyze.env("SYSTEMD_UNIT_PATH", targets);
    }
    let output = analyze.args(["verify", "--man=no"]).args(&units).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert_eq!(String::from_utf8_lossy(&printed), "", "of {} units", units.len());
    assert!(output.status.success());
    println!("systemd-analyze verify: {} units", units.len());
}

/// Replaces the binaries in a unit with /bin/true, because systemd-analyze checks that they exist.
fn with_stub_binaries(unit: &str) -> String {
    let line = |line: &str| match line.split_once('=') {
        Some((key, command)) if key.starts_with("Exec") => match command.split_once(' ') {
            Some((_, arguments)) => format!("{key}=/bin/true {arguments}\n"),
            None => format!("{key}=/bin/true\n"),
        },
        _ => format!("{line}\n"),
    };
    unit.lines().map(line).collect()
}
