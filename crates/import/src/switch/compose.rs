//! On Compose, an override file adds the new containers to the user's project, and gives them the names of the old ones.
//!
//! Each old service stays in the project with no container, and depends on its successors. So the `depends_on` and `links` of the
//! applications keep working, and going back only takes the override file away.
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

use super::{KEYS_DIR, Move, OUT_DIR, Steps, Switch};
use crate::Note;

const OVERRIDE_FILE: &str = "compose.caches.yaml";
/// The data directory in the official images.
const DATA_DIR: &str = "/data";
/// How long an old server gets to stop. It saves its keys first, which can take minutes.
const STOP_SECONDS: u32 = 300;
/// The user and group that the new containers run as.
const SERVER_USER: &str = "999:999";

/// The parts that many commands share.
struct Project<'a> {
    /// The old service of each of [`Switch::moves`].
    services: Vec<&'a ComposeService>,
    /// The directory of the first Compose file.
    dir: &'a Path,
    /// `docker compose -f …`, with the user's files.
    old_compose: String,
    /// The same with the override file.
    new_compose: String,
}

impl<'a> Project<'a> {
    fn new(services: Vec<&'a ComposeService>) -> Self {
        let first = services[0];
        let files: Vec<String> = first.files.iter().map(|file| file.display().to_string()).collect();
        let dir = first.files[0].parent().unwrap_or(Path::new(""));
        let old_compose = format!("docker compose -f {}", files.join(" -f "));
        let new_compose = format!("{old_compose} -f {}", dir.join(OVERRIDE_FILE).display());
        Project { services, dir, old_compose, new_compose }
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

/// The shell commands in three phases: prepare while the old servers run, swap the containers under a trap that rolls
/// back, and make the result permanent in `.env`.
///
/// Fails if the switch must be done by hand. The error completes the sentence "… because …".
pub(super) fn steps(switch: &Switch<'_>) -> Result<Steps, String> {
    let project = Project::new(services(switch)?);
    let Project { services, old_compose, new_compose, .. } = &project;
    let new_names: Vec<String> = AnyNode::all(switch.model).map(|node| node.id().to_string()).collect();
    let new_names = new_names.join(" ");
    let old_names = service_names(services.iter().copied());
    let render = command_line("render", switch.paths.spec, ["-o", &project.path(OUT_DIR)]);
    let exec_commands: Vec<String> =
        services.iter().map(|service| format!("{old_compose} exec -T {}", service.name)).collect();
    // A deployment either keeps its volume, or its keys are copied with snapshots and `restore`.
    let (in_place, copied): (Vec<&Deployment>, Vec<&Deployment>) = switch
        .stores()
        .partition(|deployment| switch.moves_of(deployment).all(|(_, pair)| reusable_volume(pair).is_some()));

    // Prepare and check, while the old servers keep running.
    let mut notes = Vec::new();
    let mut commands = vec![render.clone(), format!("cat >{} <<'END'", project.path(OVERRIDE_FILE))];
    commands.extend(override_file(switch, services, &mut notes));
    commands.push("END".to_owned());
    commands.push(format!("{new_compose} config --quiet"));
    commands.extend(switch.secrets.names().into_iter().map(|name| check_env_file(name, old_compose)));
    let in_place_moves: Vec<(usize, &Move<'_>)> =
        in_place.iter().flat_map(|deployment| switch.moves_of(deployment)).collect();
    for (index, pair) in &in_place_moves {
        // Otherwise a wrong password, or the name of another project, would only show to the clients.
        let ping = format!(
            "[ \"$({} PING)\" = PONG ] || {{ echo cannot log in to the old server: check its password and the Compose project >&2; exit 1; }}",
            pair.client()
        );
        commands.push(pair.run_logged_in(&exec_commands[*index], &ping));
    }
    for deployment in &copied {
        commands.extend(switch.snapshot_commands(deployment, &exec_commands));
    }

    // Switch. If a command fails from here on, the trap starts the old servers again.
    commands.push(format!(
        "trap 'set +e\n    {new_compose} stop {new_names}\n    {old_compose} start {old_names}\n    echo The switch has failed, and \
         the old servers are running. If an old server without persistence had to stop, its keys are only in {KEYS_DIR}.' EXIT"
    ));
    for (index, _) in in_place_moves {
        let name = &services[index].name;
        commands.push(format!("{old_compose} stop --timeout {STOP_SECONDS} {name}"));
        // A server that a shell has started has written its files as root.
        commands.push(format!(
            "{old_compose} run -T --rm --no-deps --user 0 --entrypoint chown {name} -R {SERVER_USER} {DATA_DIR} </dev/null"
        ));
    }
    // The other old servers run for as long as possible, because one without persistence loses its keys when it stops.
    let in_the_way = switch.moves.iter().zip(services).filter(|(pair, _)| is_in_the_way(pair));
    let in_the_way = service_names(in_the_way.map(|(_, service)| *service));
    if !in_the_way.is_empty() {
        commands.push(format!("{old_compose} stop {in_the_way}"));
    }
    commands.push(format!("{new_compose} up --wait --no-deps {new_names}"));
    for deployment in &copied {
        commands.push(switch.restore_command(deployment) + " \\");
        commands.push(via_options(switch, deployment, new_compose).join(" \\\n"));
    }
    commands.push(format!("{old_compose} stop {old_names}"));

    // The switch has succeeded.
    commands.push("trap - EXIT".to_owned());
    commands.extend(env_file_commands(switch, services[0], project.dir, &mut notes));

    let afterwards = project.afterwards(&render);
    Ok(Steps { exec_commands, commands, restores: !copied.is_empty(), afterwards, notes })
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

/// Commands that fail if the variable has different values in `.env` and in the shell. The next `docker compose up` would
/// otherwise change the password. `compose` is the `docker compose` command with its `-f` options.
fn check_env_file(name: &str, compose: &str) -> String {
    format!(
        "in_file=$(unset {name}; {compose} config --environment 2>/dev/null | sed -n 's/^{name}=//p')\n\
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
    let mut commands = vec![format!("printf '\\n%s\\n' COMPOSE_FILE={} >>{env_file}", files.join(":"))];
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
    commands
}

/// The `--via` options that give `restore` the IP address of each server and sentinel, because only containers can
/// resolve their names.
fn via_options(switch: &Switch<'_>, deployment: &Deployment, compose: &str) -> Vec<String> {
    let groups = std::iter::once(deployment).chain(switch.model.sentinels_of(deployment));
    let nodes = groups.flat_map(|group| group.nodes.iter().map(move |node| AnyNode::new(group, node)));
    let mut options = Vec::new();
    for node in nodes {
        let name = node.id();
        let port = node.client_port();
        options.push(format!(
            "    --via \"{name}:{port}=$({compose} exec -T {name} getent hosts {name} </dev/null | awk '{{ print $1; exit }}'):{port}\""
        ));
    }
    options
}
