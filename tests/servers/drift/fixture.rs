//! Helpers that render a spec as a local fleet, and compute the drift of its running servers.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_change::Change;
use cachewright_change::running::DriftContext;
use cachewright_live::{Address, FleetAccess, LoginOverride, Timeouts, TlsSettings};
use cachewright_model::AnyNode;
use cachewright_servers::secret::Secret;
use cachewright_test_fleets::local_fleet::LocalFleet;
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::servers::{Server, Version};
use time::OffsetDateTime;

use super::fixes;

/// The `version` and `build` lines of a deployment's table that describe an installed server binary.
pub(crate) fn version_and_build(server: &Server) -> String {
    let Version(major, minor, _) = server.version;
    let tls = server.has_tls();
    format!("version = \"{major}.{minor}\"\nbuild = {{ tls = {tls}, defrag = false, systemd = false }}\n")
}

/// Renders a spec for servers of this machine. The password `{ env = "P" }` gets the value `secret-of-env:P`.
pub(crate) fn render(spec: &str) -> LocalFleet {
    let path = Path::new("/drift/spec.toml");
    let spec_files = SpecFiles::default().with_file(path, spec.to_owned());
    match LocalFleet::render(&spec_files, path, Some(Passwords::default())) {
        Ok(fleet) => {
            // For tests that run the CLI.
            std::fs::write(fleet.root().join("spec.toml"), spec).unwrap();
            std::fs::write(fleet.root().join(fixes::SPEC_FILE_NAME), &fleet.data_dir_layer).unwrap();
            fleet
        }
        Err(reason) => panic!("{reason}\n{spec}"),
    }
}

/// Overrides for how `drift` connects to the nodes, and for the current time.
#[derive(Default)]
pub(crate) struct DriftOptions {
    /// A user (`None` for the default user) and a password, instead of the login in the spec.
    pub(crate) login: Option<(Option<String>, String)>,
    /// Like `--via`: where to connect instead of each `HOST:PORT` in the spec.
    pub(crate) via: BTreeMap<String, Address>,
    pub(crate) tls: TlsSettings,
    pub(crate) now: Option<OffsetDateTime>,
    pub(crate) timeouts: Timeouts,
}

/// Compares the running servers with the spec. Returns the differences or the error of each node, by node name.
pub(crate) fn drift(
    fleet: &LocalFleet,
    options: &DriftOptions,
) -> BTreeMap<String, Result<Vec<Change>, String>> {
    let secrets = Passwords::default();
    let login = options.login.as_ref().map(|(user, password)| LoginOverride {
        user: Some(user.as_deref().unwrap_or("default").to_owned()),
        password: Some(Secret(password.clone().into_bytes())),
        for_sentinels: false,
    });
    let access = FleetAccess {
        kubectl: None,
        ssh: BTreeMap::new(),
        login,
        tls: options.tls.clone(),
        tls_cli_args: Vec::new(),
        shell: cachewright_live::shell::UserShell::default(),
        address_overrides: options.via.clone(),
        as_admin: false,
        secrets: &secrets,
        read_file: &|path: &Path| std::fs::read(path).ok(),
        timeouts: options.timeouts,
        concurrency: 16,
    };

    let nodes: Vec<AnyNode<'_>> = AnyNode::all(&fleet.model).collect();
    let observed = cachewright_live::observe(&fleet.model, &nodes, &access, || ());

    let context = DriftContext {
        secrets: &secrets,
        certificates: None,
        now: options.now.unwrap_or_else(OffsetDateTime::now_utc),
    };
    let reports = cachewright_change::running::compare(&fleet.model, &observed, &context);
    reports
        .into_iter()
        .map(|report| (report.node.name(), report.outcome.map_err(|error| error.to_string())))
        .collect()
}

/// One line for each difference, such as `one/a: changed hz: 10 -> 20 [NOTE]`, and `NODE: ERROR` for each error.
pub(crate) fn differences(fleet: &LocalFleet, options: &DriftOptions) -> Vec<String> {
    let mut lines = Vec::new();
    for (node, outcome) in drift(fleet, options) {
        match outcome {
            Ok(changes) => {
                for change in changes.iter().filter(|change| !is_never_shown(change)) {
                    let note = change.note.as_deref().map_or_default(|note| format!(" [{note}]"));
                    lines.push(describe(&node, change) + &note);
                }
            }
            Err(error) => lines.push(format!("{node}: {error}")),
        }
    }
    lines
}

/// A difference as `NODE: CLASS SUBJECT: WANTED -> LIVE`.
pub(crate) fn describe(node: &str, change: &Change) -> String {
    format!("{node}: {} {}: {} -> {}", change.class.name(), change.subject, change.wanted, change.live)
}

/// Whether the change is about a value that servers never show. Those are in every report, whatever the servers do.
fn is_never_shown(change: &Change) -> bool {
    !change.class.is_compared() && !change.is_unchecked()
}

/// A spec with the standalone node `one/a`. `extra` continues the table of its deployment.
pub(crate) fn standalone_spec(server: &Server, port: u16, extra: &str) -> String {
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [{}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n{}{extra}",
        server.engine.name(),
        version_and_build(server)
    )
}
