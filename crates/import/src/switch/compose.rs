//! On Compose, an override file adds the new containers to the user's project, and gives them the names of the old ones.
//!
//! Each old service stays in the project with no container, and depends on its successors. So the `depends_on` and `links` of the
//! applications keep working, and going back only takes the override file away.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;

use cachewright_model::ReadConfig;
use cachewright_model::runtime::{ComposeService, Handle, Storage};
use cachewright_model::{AnyNode, Deployment};
use cachewright_platforms::command_line;
use cachewright_servers::names::DIR;

use super::{KEYS_DIR, Move, OUT_DIR, Steps, Switch};
use crate::Note;

const OVERRIDE_FILE: &str = "compose.caches.yaml";
/// In the official images.
const DATA_DIR: &str = "/data";
/// A server saves its keys before it stops.
const STOP_SECONDS: u32 = 300;
const SERVER_USER: &str = "999:999";

/// Fails with the reason why there are none.
pub(super) fn steps(switch: &Switch<'_>) -> Result<Steps, String> {
    let services = services(switch)?;
    let files: Vec<String> = services[0].files.iter().map(|file| file.display().to_string()).collect();
    let dir = services[0].files[0].parent().unwrap_or(Path::new(""));
    let in_project = |name: &str| dir.join(name).display().to_string();
    let old_project = format!("docker compose -f {}", files.join(" -f "));
    let new_project = format!("{old_project} -f {}", in_project(OVERRIDE_FILE));
    let new_names: Vec<String> = AnyNode::all(switch.model).map(|node| node.id().to_string()).collect();
    let new_names = new_names.join(" ");
    let old_names = service_names(services.iter().copied());
    let render = command_line("render", switch.paths.spec, ["-o", &in_project(OUT_DIR)]);
    let exec_commands: Vec<String> =
        services.iter().map(|service| format!("{old_project} exec -T {}", service.name)).collect();
    let (in_place, copied): (Vec<&Deployment>, Vec<&Deployment>) = switch
        .stores()
        .partition(|deployment| switch.moves_of(deployment).all(|(_, each)| reusable_volume(each).is_some()));

    let mut notes = Vec::new();
    let mut commands = vec![render.clone(), format!("cat >{} <<'END'", in_project(OVERRIDE_FILE))];
    commands.extend(override_file(switch, &services, &mut notes));
    commands.push("END".to_owned());
    commands.push(format!("{new_project} config --quiet"));
    commands.extend(switch.secrets.names().into_iter().map(|name| check_env_file(name, &old_project)));
    let kept: Vec<(usize, &Move<'_>)> =
        in_place.iter().flat_map(|deployment| switch.moves_of(deployment)).collect();
    for (index, each) in &kept {
        // Otherwise a wrong password, or the name of another project, would only show to the clients.
        let ping =
            format!("[ \"$({} PING)\" = PONG ] || {{ echo cannot log in >&2; exit 1; }}", each.client());
        commands.push(each.run_logged_in(&exec_commands[*index], &ping));
    }
    for deployment in &copied {
        commands.extend(switch.snapshot_commands(deployment, &exec_commands));
    }

    commands.push(format!(
        "trap 'set +e\n    {new_project} stop {new_names}\n    {old_project} start {old_names}\n    echo The switch has failed, and \
         the old servers are running. If one that saves nothing had to stop, its keys are only in {KEYS_DIR}.' EXIT"
    ));
    for (index, _) in kept {
        let name = &services[index].name;
        commands.push(format!("{old_project} stop --timeout {STOP_SECONDS} {name}"));
        // A server that a shell has started has written its files as root.
        commands.push(format!(
            "{old_project} run -T --rm --no-deps --user 0 --entrypoint chown {name} -R {SERVER_USER} {DATA_DIR} </dev/null"
        ));
    }
    // The others run for as long as they can, because one that saves nothing loses its keys when it stops.
    let in_the_way = switch.moves.iter().zip(&services).filter(|(each, _)| is_in_the_way(each));
    let in_the_way = service_names(in_the_way.map(|(_, service)| *service));
    if !in_the_way.is_empty() {
        commands.push(format!("{old_project} stop {in_the_way}"));
    }
    commands.push(format!("{new_project} up --wait --no-deps {new_names}"));
    for deployment in &copied {
        commands.push(switch.restore_command(deployment) + " \\");
        commands.push(via_options(switch, deployment, &new_project).join(" \\\n"));
    }
    commands.push(format!("{old_project} stop {old_names}"));
    commands.push("trap - EXIT".to_owned());
    commands.extend(env_file_commands(switch, services[0], dir, &mut notes));

    let afterwards = vec![
        format!(
            "From now on, run `docker compose` without `-f`, or add `-f {}`. Otherwise the old servers start beside the new ones.",
            in_project(OVERRIDE_FILE)
        ),
        format!("After each edit of the spec, run `{render}`, and `docker compose up -d`."),
        format!(
            "To go back, remove the last `COMPOSE_FILE` from {}, and run `{old_project} up -d --remove-orphans`. The old servers \
             then only have what is in their own volumes.",
            in_project(".env")
        ),
    ];
    Ok(Steps { exec_commands, commands, restores: !copied.is_empty(), afterwards, notes })
}

/// Each once, with spaces between them.
fn service_names<'s>(services: impl Iterator<Item = &'s ComposeService>) -> String {
    let names: BTreeSet<&str> = services.map(|service| service.name.as_str()).collect();
    Vec::from_iter(names).join(" ")
}

/// Whether the new container needs the published port of the old one, or the old one connects to peers whose names the new
/// ones get.
fn is_in_the_way(each: &Move<'_>) -> bool {
    let has_port = each.new.deployment.published_port().is_some() || each.old.loopback_port().is_some();
    has_port || each.new.deployment.nodes.len() > 1
}

/// Fails if `.env` gives a variable another value, which the next `docker compose up` would then make the password.
fn check_env_file(name: &str, project: &str) -> String {
    format!(
        "in_file=$(unset {name}; {project} config --environment 2>/dev/null | sed -n 's/^{name}=//p')\n\
         [ \"${{in_file:-${name}}}\" = \"${name}\" ] || {{ echo {name} has another value in .env >&2; exit 1; }}"
    )
}

/// The service of each move. Fails unless all are in one project, and can be named in commands.
fn services<'a>(switch: &Switch<'a>) -> Result<Vec<&'a ComposeService>, String> {
    let mut services: Vec<&ComposeService> = Vec::new();
    for each in &switch.moves {
        let name = each.new.group_name().as_str();
        let Some(Handle::Service(service)) = each.handle() else {
            return Err(format!("`{name}` is not a Compose service with a network of its own"));
        };
        if services.first().is_some_and(|first| first.files != service.files) {
            return Err("the services are in several Compose projects".to_owned());
        }
        let is_file = |file: &Path| file.to_str().is_some_and(|file| each.is_plain(file));
        let mut names = service.networks.iter().chain([&service.name]);
        if !names.all(|name| each.is_plain(name)) || !service.files.iter().all(|file| is_file(file)) {
            return Err(format!(
                "the file, the service or a network of `{name}` has an unusual or unknown name"
            ));
        }
        // A command reaches only one container of a service, and an alias must lead to one kind of server.
        let mut earlier = switch.moves.iter().zip(&services).filter(|(_, other)| other.name == service.name);
        if earlier.any(|(other, _)| each.new.deployment.in_cluster() || other.new.owner() != each.new.owner())
        {
            return Err(format!("the service `{}` runs several servers", service.name));
        }
        services.push(service);
    }
    Ok(services)
}

/// The volume of a single server, as its service names it, if the new container can start on its files.
fn reusable_volume<'a>(each: &Move<'a>) -> Option<&'a str> {
    let Some(Handle::Service(service)) = each.handle() else { return None };
    let server = each.old.server;
    let runtime = server.runtime.as_ref()?;
    let mount = runtime.mount_containing(Path::new(DATA_DIR))?;
    let (_, source) = service.volumes.iter().find(|(target, _)| target == Path::new(DATA_DIR))?;

    let own_dir =
        if server.last_line(&[DIR]).is_some() { each.old.config.text(DIR)? } else { ".".to_owned() };
    let dir = runtime.working_dir.as_ref()?.join(own_dir);
    let is_own_volume =
        mount.storage == Storage::Persistent && mount.shared_with.is_none() && !mount.is_read_only;
    // It must have written all keys to that volume once it has stopped. Below a shell, it never gets the signal to do so.
    let saves_there = dir == Path::new(DATA_DIR) && each.new.saves_data() && runtime.shell_parent.is_none();
    // With a guessed version or unknown settings, the new server might not load the files.
    let is_known = server.release.is_some() && server.unknowns.is_empty() && runtime.image.is_some();
    // The new server writes its own configuration and users into that directory.
    let has_only_data =
        runtime.config_file.iter().all(|file| !file.starts_with(DATA_DIR)) && server.acl_file.is_none();
    // Going back would need the old owner of the files.
    let has_usual_user = !runtime.other_keys.contains("user");
    let is_single = each.new.deployment.is_server() && each.new.deployment.nodes.len() == 1;
    let is_safe = is_single && is_own_volume && has_only_data && has_usual_user && saves_there && is_known;
    (is_safe && each.is_plain(source)).then_some(source)
}

fn override_file(switch: &Switch<'_>, services: &[&ComposeService], notes: &mut Vec<Note>) -> Vec<String> {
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
        for (each, _) in pairs().filter(|(_, other)| other.name == service.name) {
            lines.push(format!("      \"{}\": {{ condition: service_healthy }}", each.new.id()));
        }
    }
    for node in AnyNode::all(switch.model) {
        lines.extend([format!("  \"{}\":", node.id()), "    networks:".to_owned()]);
        if let Some((each, service)) = pairs().find(|(each, _)| each.new.name() == node.name()) {
            lines.extend(successor(each, service, notes));
        } else {
            // The spec has more sentinels than the input, for their quorum.
            lines.extend(services[0].networks.iter().map(|network| format!("      \"{network}\": {{}}")));
        }
    }
    lines
}

/// What a new container takes over from an old one. The first lines are the entries of `networks`.
fn successor(each: &Move<'_>, service: &ComposeService, notes: &mut Vec<Note>) -> Vec<String> {
    let mut aliases = vec![&service.name];
    for address in &each.old.server.addresses {
        if address.parse::<IpAddr>().is_ok() || !each.is_plain(address) {
            notes.push(Note::warning(format!(
                "`{0}` has an IP address or a name that its new container does not get: its clients must use `{0}`",
                service.name
            )));
        } else if !aliases.contains(&address) {
            aliases.push(address);
        }
    }
    notes.extend(left_out_mounts(each, &service.name));
    if each.old.port != each.new.first_port() {
        let port = each.new.first_port();
        notes
            .push(Note::warning(format!("the clients of `{}` must change to the port {port}", service.name)));
    }
    let mut lines: Vec<String> = service
        .networks
        .iter()
        .map(|network| format!("      \"{network}\": {{ aliases: {aliases:?} }}"))
        .collect();
    if let Some(published) = each.old.loopback_port() {
        lines.push(format!("    ports: [\"127.0.0.1:{published}:{}\"]", each.new.first_port()));
    }
    if let Some(volume) = reusable_volume(each)
        && let Some(dir) = each.new.config().and_then(|config| config.text(DIR))
    {
        lines.push(format!("    volumes: [\"{volume}:{dir}\"]"));
    }
    lines
}

/// Its configuration is in the spec, so those mounts need no note.
fn left_out_mounts(each: &Move<'_>, name: &str) -> Vec<Note> {
    let Some(runtime) = &each.old.server.runtime else { return Vec::new() };
    let mut notes = Vec::new();
    for mount in runtime.mounts.iter().filter(|mount| mount.storage == Storage::Persistent) {
        let has_config = runtime.config_file.iter().any(|file| file.starts_with(&mount.path));
        let is_reused = mount.path == Path::new(DATA_DIR) && reusable_volume(each).is_some();
        let path = mount.path.display().to_string();
        if !has_config && !is_reused && each.is_plain(&path) {
            notes.push(Note::warning(format!(
                "the new container of `{name}` does not get the mount at {path}. It keeps its keys in the new volume `{}`",
                each.new.id()
            )));
        }
    }
    notes
}

/// Without these lines in `.env`, the next `docker compose up` would start the old servers again, beside the new ones.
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
        if password.iter().any(|byte| b"'\\\n".contains(byte)) {
            notes.push(Note::warning(format!(
                "the password in `{name}` needs escapes in {env_file}: add it there yourself"
            )));
        } else {
            commands.push(format!(
                "grep -q '^{name}=' {env_file} || {{ chmod o-r {env_file} && printf \"{name}='%s'\\n\" \"${name}\" >>{env_file}; }}"
            ));
        }
    }
    commands
}

/// Only containers can resolve the names of a deployment's servers and sentinels.
fn via_options(switch: &Switch<'_>, deployment: &Deployment, project: &str) -> Vec<String> {
    let groups = std::iter::once(deployment).chain(switch.model.sentinels_of(deployment));
    let nodes = groups.flat_map(|group| group.nodes.iter().map(move |node| AnyNode::new(group, node)));
    let option = |node: AnyNode<'_>| {
        let name = node.id();
        let port = node.client_port();
        format!(
            "    --via \"{name}:{port}=$({project} exec -T {name} getent hosts {name} </dev/null | awk '{{ print $1; exit }}'):{port}\""
        )
    };
    nodes.map(option).collect()
}
