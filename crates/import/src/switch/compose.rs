//! On Compose, an override file adds the new containers to the user's project, and gives them the names of the old ones.
//!
//! Each old service stays in the project with no container, and depends on its successors. So the `depends_on` and `links` of the
//! applications keep working, and going back only takes the override file away.
//!
//! A paste finds out how far an earlier one got. `COMPOSE_FILE` in `.env` means that the switch is done, and
//! [`SWAP_MARKER`] that the new servers may already have keys of this switch.
//!
//! A [`Move`], usually called `pair`, is an old container and its *successor*: the node of the spec that replaces it.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use cachewright_model::ReadConfig;
use cachewright_model::runtime::{ComposeService, Handle, Storage};
use cachewright_model::spec::command_line;
use cachewright_model::{AnyNode, Deployment};
use cachewright_servers::names::DIR;

use super::{DONE, KEYS_DIR, Move, NEWEST, OUT_DIR, Steps, Switch, block, create_keys_dir, keys_dir};
use crate::Note;

const OVERRIDE_FILE: &str = "compose.caches.yaml";
/// This file exists from the first stop of an old server until the switch is done or rolled back.
const SWAP_MARKER: &str = "old-keys/.swapping";
/// The data directory in the official images.
const DATA_DIR: &str = "/data";
/// How long an old server gets to stop. It saves its keys first, which can take minutes.
const STOP_SECONDS: u32 = 300;
/// The user and group that the new containers run as.
const SERVER_USER: &str = "999:999";

/// The parts that many commands share. The block defines the shell functions `old` and `new`, which run
/// `docker compose` without and with the override file.
struct Project<'a> {
    switch: &'a Switch<'a>,
    /// The old service of each of [`Switch::moves`].
    services: Vec<&'a ComposeService>,
    /// The directory of the first Compose file.
    dir: &'a Path,
    /// `docker compose -f …`, with the user's files.
    old_compose: String,
    /// The names of all old and all new services, separated by spaces.
    old_names: String,
    new_names: String,
    /// The deployments that keep their volume.
    in_place: Vec<&'a Deployment>,
    /// Those whose keys are copied with snapshots and `restore`.
    copied: Vec<&'a Deployment>,
}

impl<'a> Project<'a> {
    fn new(switch: &'a Switch<'a>) -> Result<Self, String> {
        let services = services(switch)?;
        let first = services[0];
        let files: Vec<String> = first.files.iter().map(|file| file.display().to_string()).collect();
        let new_names: Vec<String> = AnyNode::all(switch.model).map(|node| node.id().to_string()).collect();
        let (in_place, copied) = switch.stores().partition(|deployment| {
            switch.moves_of(deployment).all(|(_, pair)| reusable_volume(pair).is_some())
        });
        Ok(Project {
            switch,
            dir: first.files[0].parent().unwrap_or(Path::new("")),
            old_compose: format!("docker compose -f {}", files.join(" -f ")),
            old_names: service_names(services.iter().copied()),
            new_names: new_names.join(" "),
            services,
            in_place,
            copied,
        })
    }

    /// See [`Steps::exec_commands`].
    fn exec_commands(&self, compose: &str) -> Vec<String> {
        self.services.iter().map(|service| format!("{compose} exec -T {}", service.name)).collect()
    }

    /// The shell functions that the other commands call.
    fn functions(&self) -> Vec<String> {
        let env_file = self.path(".env");
        let mut finish = vec![
            format!("old stop --timeout {STOP_SECONDS} {}", self.old_names),
            format!("rm -f {SWAP_MARKER}"),
        ];
        for dir in self.copied.iter().map(|deployment| keys_dir(deployment)) {
            // After going back, another switch must not restore these snapshots.
            finish.push(format!("[ ! -e {dir} ] || mv {dir} \"{dir}.$(date +%s)\""));
        }
        finish.extend(self.switch.git_check(Some(&env_file)));
        finish.push(DONE.to_owned());
        let roll_back = [
            format!("new stop {}", self.new_names),
            format!("old start {} || return", self.old_names),
            format!("rm -f {SWAP_MARKER}"),
            format!(
                "echo The switch has failed, and the old servers are running. If one has come back empty, its keys are in {KEYS_DIR}, and the next paste restores them."
            ),
        ];
        let mut functions = vec![
            format!("old() {{ {} \"$@\"; }}", self.old_compose),
            format!("new() {{ old -f {} \"$@\"; }}", self.path(OVERRIDE_FILE)),
            // A project of its own, so its volumes can be deleted.
            format!(
                "trial() {{ docker compose -p \"cachewright-trial-$(pwd | cksum | tr -dc 0-9)\" -f {}/compose.yaml -f {KEYS_DIR}/trial.yaml \"$@\"; }}",
                self.path(OUT_DIR)
            ),
            format!("is_done() {{ grep -qs '^COMPOSE_FILE=.*{OVERRIDE_FILE}' {env_file}; }}"),
            block("finish() {", &finish, "}"),
            block("roll_back() {", &roll_back, "}"),
        ];
        if !self.copied.is_empty() {
            let loops: Vec<String> =
                self.copied.iter().map(|deployment| self.restore_loop(deployment)).collect();
            functions.push(block("restore_into() {", &loops, "}"));
        }
        functions
    }

    /// Restores a deployment in the project `$1`. After a failed switch, a server without persistence only has the newer
    /// writes. So the snapshots from before each stop then add the other keys, the newest first.
    fn restore_loop(&self, deployment: &Deployment) -> String {
        let is_persistent = self.switch.moves_of(deployment).all(|(_, pair)| keeps_keys_when_stopped(pair));
        let limit = if is_persistent { " | head -n 1" } else { "" };
        let mut words = vec![self.switch.restore_command(deployment, "$dir") + " --only-missing"];
        words.extend(via_options(self.switch, deployment));
        block(
            &format!("for dir in $(command ls -dr {}/*{limit}); do", keys_dir(deployment)),
            &[words.join(" \\\n")],
            "done",
        )
    }

    /// Saves the keys of the old servers. In the middle of a swap, those that have stopped already have a snapshot.
    fn snapshots(&self) -> Vec<String> {
        let mut commands = Vec::new();
        for deployment in &self.copied {
            let services: Vec<_> =
                self.switch.moves_of(deployment).map(|(index, _)| self.services[index]).collect();
            let are_running = format!(
                "[ \"$(old ps -q {} | wc -l)\" -ge {} ]",
                service_names(services.iter().copied()),
                services.len()
            );
            let exec_commands = self.exec_commands("old");
            let mut body = self.switch.snapshot_commands(deployment, &exec_commands);
            for (index, pair) in self.switch.moves_of(deployment) {
                // After a failed switch, it would come back with an older snapshot, whose values would count as newer.
                if is_in_the_way(pair)
                    && !keeps_keys_when_stopped(pair)
                    && pair.old.config.persists() != Some(false)
                {
                    body.push(pair.run_logged_in(&exec_commands[index], &format!("{} SAVE", pair.client())));
                }
            }
            commands.push(block(&format!("if [ ! -e {SWAP_MARKER} ] || {are_running}; then"), &body, "fi"));
        }
        commands
    }

    /// Does the whole switch once in a project without ports, while the old servers keep running.
    fn rehearsal(&self) -> String {
        let exec_commands = self.exec_commands("old");
        let mut commands = Vec::new();
        for (index, pair) in self.in_place.iter().flat_map(|deployment| self.switch.moves_of(deployment)) {
            // Otherwise a wrong password, or the name of another project, would only show to the clients.
            commands.push(pair.run_logged_in(&exec_commands[index], &pair.ping_script()));
        }
        let remove = "trial down --volumes --timeout 0";
        commands.extend([
            "echo Trying the new servers in a project of their own.".to_owned(),
            format!("{{ echo services:; printf '  \"%s\": {{ ports: !reset [] }}\\n' {}; }} >{KEYS_DIR}/trial.yaml", self.new_names),
            remove.to_owned(),
            format!("trap '{remove}; echo The trial has failed. No old server was stopped.' EXIT"),
            format!("trial up --wait {}", self.new_names),
        ]);
        if !self.copied.is_empty() {
            commands.push("restore_into trial".to_owned());
        }
        commands.extend([remove.to_owned(), "trap - EXIT".to_owned()]);
        commands.extend(self.set_earlier_data_aside());
        block(&format!("if [ ! -e {SWAP_MARKER} ]; then"), &commands, "fi")
    }

    /// A switch that was taken back has left keys in the new volumes, which would win over those of the old servers.
    fn set_earlier_data_aside(&self) -> Vec<String> {
        let nodes = self.copied.iter().flat_map(|deployment| with_sentinels(self.switch, deployment));
        let names =
            Vec::from_iter(nodes.map(|node| node.id().to_string()).collect::<BTreeSet<_>>()).join(" ");
        if names.is_empty() {
            return Vec::new();
        }
        let command = format!(
            "new run -T --rm --no-deps --entrypoint sh $name -ec </dev/null \\\n    \
             'cd {DATA_DIR}; to=.earlier/$(date +%s); for file in $(ls -A | grep -vx .earlier); do mkdir -p $to; mv $file $to; done'"
        );
        vec![format!("new stop {names}"), block(&format!("for name in {names}; do"), &[command], "done")]
    }

    /// Replaces the containers. If a command fails from here on, the trap starts the old servers again.
    fn swap(&self) -> Vec<String> {
        let mut commands = vec!["trap 'is_done || { set +e; roll_back; }' EXIT".to_owned()];
        // The other old servers run until the end, because one without persistence loses its keys when it stops.
        let mut to_stop = Vec::new();
        for (pair, service) in self.switch.moves.iter().zip(&self.services) {
            if is_in_the_way(pair) || reusable_volume(pair).is_some() {
                to_stop.push(*service);
            }
        }
        for deployment in &self.copied {
            // These snapshots are about to become the only copy, so the next paste must not replace them.
            if self.switch.moves_of(deployment).any(|(_, pair)| is_in_the_way(pair)) {
                let dir = keys_dir(deployment);
                commands.push(format!("[ ! -e {dir}/{NEWEST} ] || mv {dir}/{NEWEST} \"$(mktemp -u {dir}/\"$(date +%s)\".XXXXXX)\""));
            }
        }
        commands.push(format!("touch {SWAP_MARKER}"));
        if !to_stop.is_empty() {
            commands
                .push(format!("old stop --timeout {STOP_SECONDS} {}", service_names(to_stop.into_iter())));
        }
        for (index, _) in self.in_place.iter().flat_map(|deployment| self.switch.moves_of(deployment)) {
            // A server that a shell has started has written its files as root.
            let name = &self.services[index].name;
            commands.push(format!(
                "old run -T --rm --no-deps --user 0 --entrypoint chown {name} -R {SERVER_USER} {DATA_DIR} </dev/null"
            ));
        }
        commands.push(format!("new up --wait --no-deps {}", self.new_names));
        if !self.copied.is_empty() {
            commands.push("restore_into new".to_owned());
        }
        commands
    }

    /// The path of a file in the project's directory.
    fn path(&self, name: &str) -> String {
        self.dir.join(name).display().to_string()
    }

    /// What the user has to know after the switch. `render` is the command that renders the spec.
    fn afterwards(&self, render: &str) -> Vec<String> {
        vec![
            format!(
                "From now on, run `docker compose` without `-f`, or add `-f {}`. Otherwise the old servers start beside the new ones.",
                self.path(OVERRIDE_FILE)
            ),
            format!("After each edit of the spec, run `{render}`, and `docker compose up -d`."),
            format!(
                "To go back, remove the last `COMPOSE_FILE` from {}, and run `{} up -d --remove-orphans`. The old servers \
                 then only have what is in their own volumes.",
                self.path(".env"),
                self.old_compose
            ),
        ]
    }
}

/// The shell commands in three phases: rehearse while the old servers run, swap the containers under a trap that rolls
/// back, and make the result permanent in `.env`.
///
/// Fails if the switch must be done by hand. The error completes the sentence "… because …".
pub(super) fn steps(switch: &Switch<'_>) -> Result<Steps, String> {
    let project = Project::new(switch)?;
    let render = command_line("render", switch.paths.spec, ["-o", &project.path(OUT_DIR)]);
    let mut notes = Vec::new();
    let mut commands = project.functions();
    commands.push("if is_done; then finish; exit; fi\n".to_owned());

    commands.extend([render.clone(), format!("cat >{} <<'END'", project.path(OVERRIDE_FILE))]);
    commands.extend(override_file(switch, &project.services, &mut notes));
    commands.extend([
        "END".to_owned(),
        "new config --quiet".to_owned(),
        format!(": >>{}", project.path(".env")),
    ]);
    commands.extend(switch.secrets.names().into_iter().map(check_env_file));
    commands.extend(create_keys_dir());
    commands.extend(project.snapshots());
    commands.push(project.rehearsal() + "\n");

    commands.extend(project.swap());
    commands.extend(env_file_commands(switch, project.services[0], project.dir, &mut notes));
    commands.push("finish".to_owned());

    let exec_commands = project.exec_commands(&project.old_compose);
    Ok(Steps { exec_commands, commands, afterwards: project.afterwards(&render), notes })
}

/// The distinct names of the services, separated by spaces.
fn service_names<'s>(services: impl Iterator<Item = &'s ComposeService>) -> String {
    let names: BTreeSet<&str> = services.map(|service| service.name.as_str()).collect();
    Vec::from_iter(names).join(" ")
}

/// Whether the old container must stop before the new ones start: it holds a published port that its successor needs, or
/// it connects to peers whose names the new containers take over.
fn is_in_the_way(pair: &Move<'_>) -> bool {
    let has_port = pair.new.deployment.published_port().is_some() || pair.old.loopback_port().is_some();
    has_port || pair.new.deployment.nodes.len() > 1
}

/// Whether the old container certainly has all its keys after a stop and a start.
fn keeps_keys_when_stopped(pair: &Move<'_>) -> bool {
    let server = pair.old.server;
    let Some(runtime) = &server.runtime else { return false };
    let may_use_tmpfs =
        runtime.mounts.iter().any(|mount| matches!(mount.storage, Storage::Memory | Storage::Unknown));
    // As the child of a shell, the server never gets the signal to save.
    pair.old.config.persists() == Some(true)
        && server.unknowns.is_empty()
        && runtime.shell_parent.is_none()
        && !may_use_tmpfs
}

/// Commands that fail if the variable has different values in `.env` and in the shell. The next `docker compose up` would
/// otherwise change the password.
fn check_env_file(name: &str) -> String {
    format!(
        "in_file=$(unset {name}; old config --environment 2>/dev/null | sed -n 's/^{name}=//p')\n\
         [ \"${{in_file:-${name}}}\" = \"${name}\" ] || {{ echo {name} has different values in .env and in this shell: make them equal >&2; exit 1; }}"
    )
}

/// The service of each move. Fails unless all are in one project, and can be named in commands.
fn services<'a>(switch: &Switch<'a>) -> Result<Vec<&'a ComposeService>, String> {
    let mut services: Vec<&ComposeService> = Vec::new();
    for pair in &switch.moves {
        let name = pair.new.group_name().as_str();
        let Some(Handle::Service(service)) = pair.handle() else {
            return Err(format!("`{name}` is not a Compose service with a network of its own"));
        };
        if services.first().is_some_and(|first| first.files != service.files) {
            return Err("the services are in several Compose projects".to_owned());
        }
        let is_file = |file: &Path| file.to_str().is_some_and(|file| pair.is_plain(file));
        let mut names = service.networks.iter().chain([&service.name]);
        if !names.all(|name| pair.is_plain(name)) || !service.files.iter().all(|file| is_file(file)) {
            return Err(format!(
                "the name of the Compose file, the service or a network of `{name}` is unknown, or has special characters"
            ));
        }
        // A command reaches only one container of a service, and an alias must lead to one kind of server.
        let mut earlier = switch.moves.iter().zip(&services).filter(|(_, other)| other.name == service.name);
        if earlier.any(|(other, _)| pair.new.deployment.in_cluster() || other.new.owner() != pair.new.owner())
        {
            return Err(format!("the service `{}` runs several servers", service.name));
        }
        services.push(service);
    }
    Ok(services)
}

/// The volume of a single server, as its service names it, if the new container can start on its files.
fn reusable_volume<'a>(pair: &Move<'a>) -> Option<&'a str> {
    let Some(Handle::Service(service)) = pair.handle() else { return None };
    let server = pair.old.server;
    let runtime = server.runtime.as_ref()?;
    let mount = runtime.mount_containing(Path::new(DATA_DIR))?;
    let (_, source) = service.volumes.iter().find(|(target, _)| target == Path::new(DATA_DIR))?;

    let dir_setting =
        if server.last_line(&[DIR]).is_some() { pair.old.config.text(DIR)? } else { ".".to_owned() };
    let dir = runtime.working_dir.as_ref()?.join(dir_setting);
    let is_own_volume =
        mount.storage == Storage::Persistent && mount.shared_with.is_none() && !mount.is_read_only;
    // The old server must save all keys to that volume when it stops. As the child of a shell, it never gets the signal.
    let saves_there = dir == Path::new(DATA_DIR) && pair.new.saves_data() && runtime.shell_parent.is_none();
    // With a guessed version or unknown settings, the new server might not load the files.
    let is_known = server.release.is_some() && server.unknowns.is_empty() && runtime.image.is_some();
    // The new server writes its own configuration and users into that directory.
    let has_only_data =
        runtime.config_file.iter().all(|file| !file.starts_with(DATA_DIR)) && server.acl_file.is_none();
    // Going back would need the old owner of the files.
    let has_usual_user = !runtime.other_keys.contains("user");
    let is_single = pair.new.deployment.is_server() && pair.new.deployment.nodes.len() == 1;
    let is_safe = is_single && is_own_volume && has_only_data && has_usual_user && saves_there && is_known;
    (is_safe && pair.is_plain(source)).then_some(source)
}

/// The lines of the override file: the old services without containers, and the additions to the new services.
fn override_file(switch: &Switch<'_>, services: &[&ComposeService], notes: &mut Vec<Note>) -> Vec<String> {
    // Each old service runs no container, and waits for its successors.
    let mut lines =
        vec![format!("include: [{OUT_DIR}/compose.yaml]"), "---".to_owned(), "services:".to_owned()];
    let pairs = || switch.moves.iter().zip(services);
    let mut seen = Vec::new();
    for service in services {
        if seen.contains(&&service.name) {
            continue;
        }
        seen.push(&service.name);
        lines.push(format!("  \"{}\":", service.name));
        lines.extend(["    scale: 0", "    deploy: { replicas: 0 }", "    depends_on:"].map(str::to_owned));
        for (pair, _) in pairs().filter(|(_, other)| other.name == service.name) {
            lines.push(format!("      \"{}\": {{ condition: service_healthy }}", pair.new.id()));
        }
    }

    // Each new service joins the networks of the old one.
    for node in AnyNode::all(switch.model) {
        lines.extend([format!("  \"{}\":", node.id()), "    networks:".to_owned()]);
        if let Some((pair, service)) = pairs().find(|(pair, _)| pair.new.name() == node.name()) {
            lines.extend(successor(pair, service, notes));
        } else {
            // The spec has more sentinels than the input, for their quorum.
            lines.extend(services[0].networks.iter().map(|network| format!("      \"{network}\": {{}}")));
        }
    }
    lines
}

/// The YAML lines with the names, port and volume that a new container takes over. They continue a `networks:` line.
fn successor(pair: &Move<'_>, service: &ComposeService, notes: &mut Vec<Note>) -> Vec<String> {
    let mut aliases = vec![&service.name];
    for address in &pair.old.server.addresses {
        if address.parse::<IpAddr>().is_ok() || !pair.is_plain(address) {
            notes.push(Note::warning(format!(
                "the new container of `{0}` does not get the old fixed IP address, or one of the old host names: its clients must connect to the name `{0}`",
                service.name
            )));
        } else if !aliases.contains(&address) {
            aliases.push(address);
        }
    }
    notes.extend(left_out_mounts(pair, &service.name));
    if pair.old.port != pair.new.first_port() {
        let port = pair.new.first_port();
        notes.push(Note::warning(format!(
            "the new container of `{}` listens on another port: its clients must connect to port {port}",
            service.name
        )));
    }
    let mut lines: Vec<String> = service
        .networks
        .iter()
        // The `Debug` form of a list of plain names is also valid YAML.
        .map(|network| format!("      \"{network}\": {{ aliases: {aliases:?} }}"))
        .collect();
    if let Some(published) = pair.old.loopback_port() {
        lines.push(format!("    ports: [\"127.0.0.1:{published}:{}\"]", pair.new.first_port()));
    }
    if let Some(volume) = reusable_volume(pair)
        && let Some(dir) = pair.new.config().and_then(|config| config.text(DIR))
    {
        lines.push(format!("    volumes: [\"{volume}:{dir}\"]"));
    }
    lines
}

/// Notes on the persistent mounts that the new container does not get. Mounts of configuration files need no note,
/// because their settings are in the spec.
fn left_out_mounts(pair: &Move<'_>, name: &str) -> Vec<Note> {
    let Some(runtime) = &pair.old.server.runtime else { return Vec::new() };
    let mut notes = Vec::new();
    for mount in runtime.mounts.iter().filter(|mount| mount.storage == Storage::Persistent) {
        let has_config = runtime.config_file.iter().any(|file| file.starts_with(&mount.path));
        let is_reused = mount.path == Path::new(DATA_DIR) && reusable_volume(pair).is_some();
        let path = mount.path.display().to_string();
        if !has_config && !is_reused && pair.is_plain(&path) {
            notes.push(Note::warning(format!(
                "the new container of `{name}` does not get the mount at {path}. It keeps its keys in the new volume `{}`",
                pair.new.id()
            )));
        }
    }
    notes
}

/// Commands that add `COMPOSE_FILE` and the passwords to `.env`.
///
/// Without `COMPOSE_FILE`, the next `docker compose up` would start the old servers again, beside the new ones.
fn env_file_commands(
    switch: &Switch<'_>,
    service: &ComposeService,
    dir: &Path,
    notes: &mut Vec<Note>,
) -> Vec<String> {
    let env_file = dir.join(".env").display().to_string();
    let mut files: Vec<String> = Vec::new();
    for file in service.files.iter() {
        files.push(file.strip_prefix(dir).unwrap_or(file).display().to_string());
    }
    files.push(OVERRIDE_FILE.to_owned());
    // The file may not end with a line break.
    let mut commands = vec![format!("echo >>{env_file}")];
    // The other passwords come from the environment, as they did before.
    for (name, password) in switch.secrets.variables() {
        // The value is written between single quotes, without escaping.
        if password.iter().any(|byte| b"'\\\n".contains(byte)) {
            notes.push(Note::warning(format!(
                "the password in `{name}` has a quote, a backslash or a line break, so the commands do not write it to {env_file}: add it there yourself, escaped"
            )));
        } else {
            commands.push(format!(
                "grep -q '^{name}=' {env_file} || {{ chmod o-r {env_file} && printf \"{name}='%s'\\n\" \"${name}\" >>{env_file}; }}"
            ));
        }
    }
    // This line completes the switch, so it comes last.
    commands.push(format!("echo COMPOSE_FILE={} >>{env_file}", files.join(":")));
    commands
}

/// The nodes of a deployment, and those of its sentinels.
fn with_sentinels<'a>(switch: &Switch<'a>, deployment: &'a Deployment) -> impl Iterator<Item = AnyNode<'a>> {
    let groups = std::iter::once(deployment).chain(switch.model.sentinels_of(deployment));
    groups.flat_map(|group| group.nodes.iter().map(move |node| AnyNode::new(group, node)))
}

/// The `--via` options that give `restore` the IP address of each server and sentinel in the project `$1`, because only
/// containers can resolve their names.
fn via_options(switch: &Switch<'_>, deployment: &Deployment) -> Vec<String> {
    let mut options = Vec::new();
    for node in with_sentinels(switch, deployment) {
        let name = node.id();
        let port = node.client_port();
        options.push(format!(
            "    --via \"{name}:{port}=$($1 exec -T {name} getent hosts {name} </dev/null | awk '{{ print $1; exit }}'):{port}\""
        ));
    }
    options
}
