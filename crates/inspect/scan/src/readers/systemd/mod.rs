//! systemd services. A unit names its files by their paths on the host, so they are looked up in the repository.
//!
//! The commands of a unit are not run. `shell::trace` follows them through scripts, on a model of the host's files. To *mount*
//! a file is to put the repository's copy into that model, at its path on the host.

mod runtime;
mod unit;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::MappedText;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::image::Product;
use cachewright_servers::text::env_file::EnvFile;

use self::unit::{Unit, command_args};
use crate::loader::InputFile;
use crate::process::{Environment, FileEntry, FileSystem, Process, shell};
use crate::server::{exits_immediately, path_suffixes, server_binary};
use crate::{ExistingServer, FileKind, Loader};

/// Where repositories keep configuration, relative to the unit's directory or its parent.
const CONFIG_DIRS: [&str; 5] = ["", "conf", "config", "files", "templates"];
/// Each command or environment file costs a search for files. No real unit has this many.
const MAX_LOOKUPS: usize = 32;

pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut units: BTreeMap<PathBuf, &InputFile> = BTreeMap::new();
    for input in inputs {
        // A drop-in such as `redis.service.d/limits.conf` is read as a part of `redis.service`.
        let is_drop_in = input.dir().to_string_lossy().ends_with(".service.d");
        units.insert(if is_drop_in { input.dir().with_extension("") } else { input.path.clone() }, input);
    }
    units.iter().filter_map(|(path, input)| read_service(path, input, loader)).flatten().collect()
}

/// The label that `cachewright render` puts in its units: their spec, deployment, node and ports. `None` for any other unit.
pub(crate) fn unit_label(text: &str) -> Option<&str> {
    text.lines().find_map(|line| line.strip_prefix("X-Cachewright="))
}

/// The servers that the unit at `path` starts. `input` is the unit or one of its drop-ins. `None` without an `ExecStart`.
///
/// Follows `ExecStartPre` for the files that it writes, `ExecStartPost` for what it changes in the running server, and then
/// `ExecStart` up to each call of a server binary.
fn read_service(path: &Path, input: &InputFile, loader: &mut Loader<'_>) -> Option<Vec<ExistingServer>> {
    let (unit, unknowns) = load_unit(path, input, loader);
    let start = unit.last("ExecStart")?;
    let name = MappedText::derived(format!("{}.service", unit.name), start.span);
    let working_dir = unit.last("WorkingDirectory").map_or("/", |dir| dir.value.trim_start_matches('-'));
    let mut process = Process {
        env: environment(&unit, path, loader),
        files: FileSystem::host(start.span),
        working_dir: working_dir.into(),
        unknowns,
        ..Process::default()
    };

    let mut runs_rendered_script = false;
    for command in unit.all("ExecStartPre").into_iter().take(MAX_LOOKUPS) {
        // The script that `render` writes is not followed, because `StartVars` knows what it does.
        if command.value.trim_end_matches(" --starting").ends_with("/start.sh")
            && unit_label(&input.text).is_some()
        {
            runs_rendered_script = true;
            continue;
        }
        // Mount the server's file first, because this command may edit it.
        prepare(&mut process, &start.value, path, loader);
        prepare(&mut process, &command.value, path, loader);
        // `|_| false` looks for no program: only the files that the command leaves behind matter.
        process.files = shell::trace(process.clone(), &|_| false, loader).end.files;
    }
    // These commands may change the running server, as with `CONFIG SET`.
    for command in unit.all("ExecStartPost").into_iter().take(MAX_LOOKUPS) {
        prepare(&mut process, &command.value, path, loader);
        let changes = shell::trace(process.clone(), &|_| false, loader).remote_changes;
        process.unknowns.extend(changes);
    }

    prepare(&mut process, &start.value, path, loader);
    let trace = shell::trace(process, &|program| server_binary(program).is_some(), loader);
    let mut servers = Vec::new();
    for mut call in trace.invocations.into_iter().filter(|call| !exits_immediately(&call.process.args)) {
        mount_arguments(&mut call.process, path, loader);
        let mut runtime = unit.runtime(start.span);
        if runs_rendered_script {
            // Rules warn that a primary may restart without its data. Our start.sh refuses such a start.
            runtime.start.auto_restart = None;
        }
        runtime.start.is_last_command = call.is_last_command;
        let mut server = ExistingServer::for_program(&name, &call.process.args);
        // If the input is a drop-in, a unit that we have not seen may set `Type`, so the default does not apply.
        if input.path != path && unit.last("Type").is_none() {
            runtime.start.unit_type = None;
        }
        server.runtime = Some(runtime);
        server.load(&call.process, loader);
        servers.push(server);
    }

    // A unit that is named after a server probably starts one, even if its command cannot be followed. But if it starts
    // Compose, the Compose file declares that server.
    let starts_compose = start.value.split([' ', '-']).any(|word| word == "compose");
    if servers.is_empty()
        && !starts_compose
        && let Some(Product::Engine(engine)) = Product::from_name(&unit.name)
        && (!trace.unfollowed.is_empty() || start.value.contains(engine.name()))
    {
        let mut server = ExistingServer::unread(&name, Some(engine), unit.name.contains("sentinel"), loader);
        let fallback =
            Unknown::new(UnknownScope::AnySetting, start.span, "cannot follow this command to the server");
        server.unknowns = if trace.unfollowed.is_empty() { vec![fallback] } else { trace.unfollowed };
        loader.is_cut_short = true;
        servers.push(server);
    }
    Some(servers)
}

/// The unit at `path` with its drop-ins, and the parts that could not be read.
fn load_unit(path: &Path, input: &InputFile, loader: &mut Loader<'_>) -> (Unit, Vec<Unknown>) {
    let file_name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut unit = Unit::new(file_name.split(".service").next().unwrap_or_default());
    let dir = path.with_file_name(format!("{file_name}.d"));
    let mut drop_ins: Vec<_> =
        loader.files.list_dir(&dir).iter().flatten().map(|name| dir.join(name)).collect();
    drop_ins.retain(|path| path.extension().is_some_and(|extension| extension == "conf"));
    drop_ins.sort();

    let span = input.text.span().shrink_to_start();
    let mut unknowns = Vec::new();
    for path in std::iter::once(path.to_owned()).chain(drop_ins) {
        match loader.load(&path, FileKind::Manifest, span) {
            Ok(file) => unit.add_file(&file.text),
            Err(error) => {
                let reason = format!("cannot read `{}`: {error}", path.display());
                unknowns.push(Unknown::new(UnknownScope::Runtime, span, reason));
            }
        }
    }
    for line in unit.all("Environment") {
        if shell::split_words(&line.value).is_none() {
            let reason = "cannot read these variables: a quote is not closed";
            unknowns.push(Unknown::new(UnknownScope::AnySetting, line.span, reason));
        }
    }
    for key in ["ExecStartPre", "ExecStartPost", "EnvironmentFile"] {
        if let Some(excess) = unit.all(key).get(MAX_LOOKUPS) {
            let reason = format!("it exceeds cachewright's limit of {MAX_LOOKUPS} `{key}` lines");
            unknowns.push(Unknown::new(UnknownScope::AnyLine, excess.span, reason));
            loader.is_cut_short = true;
        }
    }
    (unit, unknowns)
}

/// The variables from `Environment` and `EnvironmentFile`.
fn environment(unit: &Unit, unit_path: &Path, loader: &mut Loader<'_>) -> Environment {
    let mut env = Environment::default();
    for (name, value) in unit.words("Environment").iter().filter_map(|word| word.split_pair('=')) {
        env.set(&name, value, Some(name.span()));
    }
    for file in unit.all("EnvironmentFile").into_iter().take(MAX_LOOKUPS) {
        // A leading `-` only makes the file optional.
        let path = Path::new(file.value.trim_start_matches('-'));
        let kind = FileKind::Confidential;
        let path = find_in_repository(path, kind, unit_path, loader).unwrap_or_else(|| path.to_owned());
        // Env files are confidential, and never quoted. But this one is memcached's configuration file, so findings should
        // point into it.
        let config = if path.ends_with("sysconfig/memcached") {
            loader.load(&path, FileKind::ServerConfig, file.span).ok()
        } else {
            None
        };
        let Some(loaded) = config.or_else(|| loader.load(&path, kind, file.span).ok()) else {
            // From now on, a variable that looks unset may be set in this file.
            env.unread_source = Some(file.span);
            continue;
        };
        for entry in EnvFile::parse(loaded.text.as_str()).entries() {
            let value = loaded.text.slice(entry.value.span.range()).align(&entry.value.to_string_lossy());
            env.set(&entry.name.to_string_lossy(), value, None);
        }
    }
    env
}

/// Makes `command` the one that `process` runs, and mounts the files that it names.
fn prepare(process: &mut Process, command: &MappedText, unit_path: &Path, loader: &Loader<'_>) {
    process.args = command_args(command, &mut process.env).unwrap_or_else(|| {
        let reason = "cannot read this command: it has an unclosed quote, or is too long";
        let unknown = Unknown::new(UnknownScope::AnyLine, command.span().shrink_to_start(), reason);
        // `ExecStart` is prepared once for each command that runs before it.
        if !process.unknowns.contains(&unknown) {
            process.unknowns.push(unknown);
        }
        Vec::new()
    });
    mount_arguments(process, unit_path, loader);
}

/// Puts the repository's copy of a command's script or configuration file at the path that the command uses.
fn mount_arguments(process: &mut Process, unit_path: &Path, loader: &Loader<'_>) {
    let is_server = process.args.first().is_some_and(|program| server_binary(program).is_some());
    // A server's file is its first argument. A script is the program itself, or the first argument of a shell.
    let (kind, first) = if is_server { (FileKind::ServerConfig, 1) } else { (FileKind::Script, 0) };
    for arg in process.args.iter().take(2).skip(first).filter(|arg| !arg.starts_with('-')) {
        let path = process.working_dir.join(arg.as_str());
        if process.files.entries_below(&path).next().is_none()
            && let Some(found) = find_in_repository(&path, kind, unit_path, loader)
        {
            process.files.insert(&path, FileEntry::Repository(found), arg.span());
        }
    }
}

/// The file that shares the longest suffix with a path on the host: beside the unit, among the other inputs, or nearby.
fn find_in_repository(path: &Path, kind: FileKind, unit_path: &Path, loader: &Loader<'_>) -> Option<PathBuf> {
    for suffix in path_suffixes(path) {
        let mut candidates = vec![unit_path.with_file_name(&suffix)];
        candidates.extend(only_input_ending_with(suffix.as_ref(), loader).map(Path::to_owned));
        // A bare name says little, so it only counts close to the unit.
        let levels = if suffix.iter().count() == 1 { 2 } else { usize::MAX };
        for dir in unit_path.ancestors().skip(1).take(levels) {
            candidates.extend(CONFIG_DIRS.map(|name| dir.join(name).join(&suffix)));
        }
        if let Some(found) =
            candidates.into_iter().find(|candidate| loader.files.read_as(candidate, kind).is_ok())
        {
            return Some(found);
        }
    }
    None
}

/// The loaded file whose path ends with `suffix`. `None` if there are several.
fn only_input_ending_with<'l>(suffix: &Path, loader: &'l Loader<'_>) -> Option<&'l Path> {
    let paths = loader.sources.iter().map(|source| Path::new(&source.name));
    let mut matching = paths.filter(|path| path.ends_with(suffix));
    let first = matching.next()?;
    matching.all(|other| other == first).then_some(first)
}
