//! The servers of one walk, the commands that the judge runs on them, and how clients reach them.
//!
//! The judge is a randomized test of `apply`, and a *walk* is its series of edits to one fleet. A `Draft` is one
//! version of the spec. Each command first writes the draft that it is given to `site.toml`.

use std::assert_matches;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::certificates::Issuer;
use super::draft::Draft;
use super::remote::Remote;
use super::servers;
use crate::support::cli::{Run, capture};
use crate::support::local_dir::LocalDir;
use crate::support::writer::{Access, Route};

/// Values for the last argument of [`Access::connect`].
pub(super) const LOG_IN: bool = true;
const SKIP_LOGIN: bool = false;

/// Running servers, with the directory that has their spec, secrets and certificates.
pub(super) struct Fleet {
    dir: LocalDir,
    /// `None` for servers on this machine.
    remote: Option<Remote>,
    /// `None` until a spec has TLS.
    issuer: Option<Issuer>,
    /// The spec that the servers match.
    pub(super) draft: Draft,
    /// The addresses of the servers, by name.
    pub(super) servers: BTreeMap<String, String>,
    pub(super) sentinels: Vec<String>,
    /// The commands since the last edit began, with their output.
    pub(super) transcript: String,
}

/// The steps of `plan` or `diff`.
pub(super) struct Plan(Vec<Value>);

impl Plan {
    /// `None` if the command has refused the spec.
    pub(super) fn parse(run: &Run) -> Option<Self> {
        let report: Value = serde_json::from_str(&run.out).ok()?;
        Some(Plan(report["steps"].as_array()?.clone()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn has(&self, operation: &str) -> bool {
        self.0.iter().any(|step| step["operation"] == operation)
    }

    /// If the edit takes two runs: the advice, from the part of the spec that must wait for the second run.
    pub(super) fn advice_for_two_runs(&self) -> Option<String> {
        let mut descriptions = self.0.iter().filter_map(|step| step["description"].as_str());
        let (_, rest) =
            descriptions.find_map(|text| text.split_once("First apply this spec with the previous "))?;
        Some(rest.to_owned())
    }

    /// A line for each step, with its conditions and risks.
    pub(super) fn outline(&self) -> String {
        let mut text = String::new();
        for step in &self.0 {
            let risks = Plan(vec![step.clone()]).risks();
            let [deployment, description, requires] =
                ["deployment", "description", "requires"].map(|key| &step[key]);
            text += &format!("{deployment} {description} {requires} {risks:?}\n");
        }
        // `--local` gives the hosts other addresses, and the files other paths.
        let local = regex::Regex::new(r#"\b(10|127)\.\d+\.\d+\.\d+|/[^ ,"]+"#).unwrap();
        local.replace_all(&text, "…").into_owned()
    }

    pub(super) fn has_note(&self) -> bool {
        self.0.iter().any(|step| step["note"].is_string())
    }

    /// The risks of all steps, by their names in `--accept`.
    pub(super) fn risks(&self) -> BTreeSet<String> {
        let risks = self.0.iter().flat_map(|step| step["risks"].as_array().unwrap());
        risks.filter_map(|risk| risk["risk"].as_str()).map(str::to_owned).collect()
    }

    /// The risks to compare with `diff`. This leaves out those about `local-admin`, a user that `--local` adds to a
    /// spec without an admin, and that `diff` does not know.
    pub(super) fn risks_on_real_hosts(&self) -> BTreeSet<String> {
        let risks = self.0.iter().flat_map(|step| step["risks"].as_array().unwrap());
        let real = risks.filter(|risk| !risk.to_string().contains("user local-admin:"));
        real.filter_map(|risk| risk["risk"].as_str()).map(str::to_owned).collect()
    }

    /// The risks that excuse harm during this run. The `data-loss` of a live setting, such as `appendonly no`, is left
    /// out, because it is about a later crash.
    pub(super) fn risks_of_this_run(&self) -> BTreeSet<String> {
        // Remove `data-loss`, and add it back if a step other than a live setting has it.
        let others = self.0.iter().filter(|step| step["operation"] != "configure");
        let mut risks = self.risks();
        risks.remove("data-loss");
        risks.extend(Plan(others.cloned().collect()).risks());
        risks
    }
}

impl Fleet {
    /// Panics if the servers do not start.
    pub(super) fn start(mut draft: Draft, remote: Option<Remote>) -> Self {
        let deploy: &[&str] =
            if remote.is_some() { &["apply", "--yes", "--accept=takeover,unchecked"] } else { &["up"] };
        let mut fleet = Fleet {
            dir: LocalDir::new("site"),
            remote,
            issuer: None,
            draft: draft.clone(),
            servers: BTreeMap::new(),
            sentinels: Vec::new(),
            transcript: String::new(),
        };
        let is_up = fleet.check(&mut draft).is_some()
            && fleet.run(&draft, deploy).code == Some(0)
            && fleet.adopt(&draft);
        assert!(is_up, "{}{}", draft.text(), fleet.transcript);
        fleet
    }

    /// Writes a draft to the file named `spec`. For a cluster, that file extends a second one, named `pins`.
    fn write(&self, draft: &Draft, spec: &str, pins: &str) {
        let mut draft = draft.clone();
        if let Some(remote) = &self.remote {
            remote.adapt(&mut draft);
        }
        if !draft.pins.is_empty() {
            draft.root["extends"] = json!([pins]);
            std::fs::write(self.dir.path().join(pins), &draft.pins).unwrap();
        }
        std::fs::write(self.dir.path().join(spec), draft.text()).unwrap();
    }

    /// Runs a command on a spec. The first argument is the subcommand.
    pub(super) fn run(&mut self, draft: &Draft, args: &[&str]) -> Run {
        self.write(draft, "site.toml", "pins.toml");
        if draft.has_tls() || self.issuer.is_some() {
            self.issuer
                .get_or_insert_with(Issuer::new)
                .write(draft.certificates, &self.dir.path().join("site/tls"));
        }
        let mut command = self.dir.cachewright(draft.server);
        if !draft.is_memcached() {
            // An edit may change the version, so all servers of the judge must be available.
            let dirs = servers().map(|server| server.binary.parent().unwrap());
            command.env("CACHEWRIGHT_SERVERS", std::env::join_paths(dirs).unwrap());
        }
        command.args([args[0], "site.toml"]).args(&args[1..]);
        let connects = ["apply", "drift", "failover", "plan"].contains(&args[0]);
        let run = match &mut self.remote {
            _ if !connects => capture(&mut command),
            Some(remote) => remote.run(&mut command, args[0], draft, &self.dir.path().join("site")),
            None => capture(command.arg("--local")),
        };
        // Keep JSON out of the transcript. A later command shows the same as text.
        let out = if args.contains(&"--format=json") { "" } else { &run.out };
        self.transcript +=
            &format!("$ cachewright {}\n{out}{}[exit {:?}]\n", args.join(" "), run.err, run.code);
        run
    }

    /// Runs `check`, and returns the rules that it reports, or `None` if it rejects the spec. For a cluster, it first
    /// runs `place`, and stores the resulting hosts and slots of the nodes in `draft.pins`.
    pub(super) fn check(&mut self, draft: &mut Draft) -> Option<BTreeSet<String>> {
        if draft.is_cluster() {
            if self.run(draft, &["place", "-o", "pins.toml"]).code != Some(0) {
                return None;
            }
            draft.pins = std::fs::read_to_string(self.dir.path().join("pins.toml")).unwrap();
        }
        let run = self.run(draft, &["check", "--format=json"]);
        assert_matches!(run.code, Some(0 | 1), "{}{run:?}", draft.text());
        if run.code != Some(0) {
            return None;
        }
        let report: Value = serde_json::from_str(&run.out).unwrap();
        let findings = report["findings"].as_array().unwrap();
        Some(findings.iter().map(|finding| finding["rule"].as_str().unwrap().to_owned()).collect())
    }

    /// Runs `diff` from the current spec to `new`.
    pub(super) fn diff(&mut self, new: &Draft) -> Run {
        self.write(new, "new.toml", "new-pins.toml");
        self.run(&self.draft.clone(), &["diff", "new.toml", "--format=json"])
    }

    /// The default data directory has the name of the engine, so every migration would be refused without this.
    pub(super) fn prepare_migration(&mut self, new: &mut Draft) {
        if new.server.engine != self.draft.server.engine {
            self.keep_data_dirs(new);
        }
    }

    /// Adds the `data-dir` lines that `diff` asks for to the only deployment of `new`.
    pub(super) fn keep_data_dirs(&mut self, new: &mut Draft) {
        self.write(new, "new.toml", "new-pins.toml");
        let printed = self.run(&self.draft.clone(), &["diff", "new.toml"]).out;
        let line = regex::Regex::new(r#"(?m)^ +nodes\.(\S+)\.data-dir = "(.+)"$"#).unwrap();
        for found in line.captures_iter(&printed) {
            let deployments = new.root[new.server.engine.name()].as_object_mut().unwrap();
            deployments.values_mut().next().unwrap()["nodes"][&found[1]]["data-dir"] = json!(found[2]);
        }
    }

    pub(super) fn plan(&mut self, draft: &Draft) -> Option<Plan> {
        Plan::parse(&self.run(draft, &["plan", "--format=json"]))
    }

    /// Runs `apply` with these risks accepted. Returns whether it has succeeded.
    pub(super) fn apply(&mut self, draft: &Draft, risks: &BTreeSet<String>) -> bool {
        let mut args = vec!["apply", "--yes", "--wait=40s"];
        args.extend(risks.iter().flat_map(|risk| ["--accept", risk]));
        self.run(draft, &args).code == Some(0)
    }

    /// Makes `draft` the current spec, and takes the addresses of its nodes from `drift`. Returns whether `drift` is
    /// clean.
    pub(super) fn adopt(&mut self, draft: &Draft) -> bool {
        let run = self.run(draft, &["drift", "--format=json", "--timeout=20s"]);
        if run.code != Some(0) {
            // The text is easier to read, but the drift may be gone by then.
            if self.run(draft, &["drift"]).code == Some(0) {
                self.transcript += &format!("The first report was:\n{}", run.out);
            }
        }
        let Ok(report) = serde_json::from_str::<Value>(&run.out) else { return false };
        self.draft = draft.clone();
        self.servers.clear();
        self.sentinels.clear();
        for node in report["nodes"].as_array().unwrap() {
            let address = node["address"].as_str().unwrap().to_owned();
            if node["deployment"] == "cache" {
                self.servers.insert(node["node"].as_str().unwrap().to_owned(), address);
            } else {
                self.sentinels.push(address);
            }
        }
        run.code == Some(0)
    }

    fn secret_path(&self, name: &str) -> PathBuf {
        self.dir.path().join("site/secrets").join(name)
    }

    /// A login with the secret of this name. `table` is the spec's deployment or its sentinels, and decides about TLS.
    fn access_to(&self, table: &Value, user: &str, secret: Option<&str>) -> Access {
        let issuer = table.get("tls").and(self.issuer.as_ref());
        let tls = issuer.map(|issuer| issuer.authority_of(self.draft.certificates).client().certificates);
        let password = secret.map(|name| std::fs::read_to_string(self.secret_path(name)).unwrap());
        Access { user: user.to_owned(), password: password.unwrap_or_default(), tls, names: Arc::default() }
    }

    /// A login as this user if the spec has it, and otherwise as the default user.
    pub(super) fn access(&self, preferred: &str) -> Access {
        let (user, secret) = self.draft.credentials(preferred);
        self.access_to(self.draft.cache(), user, secret)
    }

    /// A login with a user and the name of its secret, or an anonymous one. If `apply` has not generated the secret
    /// yet, the password is a wrong one.
    pub(super) fn access_as(&self, login: Option<(&str, &str)>) -> Access {
        let anonymous = self.access_to(self.draft.cache(), "default", None);
        let Some((user, secret)) = login else { return anonymous };
        let password = std::fs::read_to_string(self.secret_path(secret));
        Access {
            user: user.to_owned(),
            password: password.unwrap_or_else(|_| "unknown".to_owned()),
            ..anonymous
        }
    }

    /// A login as `admin`. If an edit has disabled that user or taken its permissions, this is the `local-admin` that
    /// `up` adds.
    pub(super) fn admin_access(&self) -> Access {
        const SPARE_SECRET: &str = "LOCAL_ADMIN_PASSWORD";
        let access = self.access("admin");
        let has_spare = self.secret_path(SPARE_SECRET).exists();
        if has_spare && !self.servers.values().any(|address| read_config(&access, address).is_ok()) {
            return self.access_to(self.draft.cache(), "local-admin", Some(SPARE_SECRET));
        }
        access
    }

    pub(super) fn sentinel_access(&self) -> Option<Access> {
        let sentinels = self.draft.sentinels()?;
        Some(self.access_to(sentinels, "default", sentinels["config"]["requirepass"]["env"].as_str()))
    }

    /// How a client finds the server to write to.
    pub(super) fn route(&self) -> Route {
        let mut addresses: Vec<String> = self.servers.values().cloned().collect();
        match self.draft.cache()["topology"].as_str() {
            Some("sentinel") => Route::Sentinels {
                addresses: self.sentinels.clone(),
                name: self.draft.master_name().to_owned(),
                access: self.sentinel_access(),
            },
            Some("replicated") => Route::Primary(addresses),
            Some("cluster") => Route::Servers(addresses),
            // Standalone servers are independent, so a client stays with one.
            _ => Route::Servers(vec![addresses.remove(0)]),
        }
    }

    /// Whether any server runs commands for a client without a password.
    pub(super) fn is_open(&self) -> bool {
        let access = self.access("app");
        !self.draft.is_memcached()
            && self.servers.values().any(|address| run_without_login(&access, address).is_ok())
    }

    pub(super) fn is_nearly_full(&self) -> bool {
        let access = self.admin_access();
        self.servers.values().any(|address| is_server_nearly_full(&access, address) == Some(true))
    }

    /// Whether the servers have all of this spec, and their only drift is that they are out of memory.
    pub(super) fn is_only_out_of_memory(&mut self, draft: &Draft) -> bool {
        let run = self.run(draft, &["plan", "--format=json"]);
        let Ok(report) = serde_json::from_str::<Value>(&run.out) else { return false };
        let differences = report["differences"].as_array().unwrap();
        // A server at its limit accepts writes again as soon as a client's buffer is freed.
        let was_full = self.transcript.contains("refuses writes (OOM)");
        report["steps"] == json!([])
            && (was_full || !differences.is_empty())
            && differences.iter().all(|difference| difference.to_string().contains("OOM"))
    }

    /// Kills the server at `address`, which has this process ID.
    pub(super) fn kill(&self, address: &str, pid: i32) {
        match &self.remote {
            Some(remote) => remote.kill(address, pid),
            None => kill_process(Pid::from_raw(pid).unwrap(), Signal::KILL).unwrap(),
        }
    }

    pub(super) fn keep_logs(&self) {
        match &self.remote {
            Some(remote) => remote.all.keep_logs(),
            None => self.dir.keep_logs(),
        }
    }
}

fn read_config(access: &Access, address: &str) -> redis::RedisResult<()> {
    redis::cmd("CONFIG").arg("GET").arg("port").exec(&mut access.connect(address, LOG_IN)?)
}

fn run_without_login(access: &Access, address: &str) -> redis::RedisResult<()> {
    redis::cmd("DBSIZE").exec(&mut access.connect(address, SKIP_LOGIN)?)
}

/// Whether a server uses more than 90% of its `maxmemory`. `None` if it has no limit, or does not answer.
fn is_server_nearly_full(access: &Access, address: &str) -> Option<bool> {
    let mut server = access.connect(address, LOG_IN).ok()?;
    let info: redis::InfoDict = redis::cmd("INFO").arg("memory").query(&mut server).ok()?;
    let limit = info.get::<u64>("maxmemory").filter(|limit| *limit > 0)?;
    Some(info.get::<u64>("used_memory")? > limit / 10 * 9)
}
