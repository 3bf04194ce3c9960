//! `cachewright init`: writes commented starter specs, from `templates/init/` and `examples/team/`.

use std::path::{Path, PathBuf};

use cachewright_files::{check_can_create, is_stdin, write_atomic};
use cachewright_model::spec::{command_line, is_name};

use super::args::DEFAULT_SPEC;
use super::exit::Exit;
use super::output::Output;

const TEAM_FILES: [(&str, &str); 4] = [
    ("base.toml", include_str!("../../examples/team/base.toml")),
    ("dev.toml", include_str!("../../examples/team/dev.toml")),
    ("staging.toml", include_str!("../../examples/team/staging.toml")),
    ("prod.toml", include_str!("../../examples/team/prod.toml")),
];

#[derive(Debug, clap::Args)]
pub(super) struct InitArgs {
    /// What to start from
    #[arg(value_name = "STARTER", default_value = "standalone")]
    starter: Starter,

    /// The file to write, which must not exist; `-` prints the spec. For `team`, a directory. Default: cachewright.toml, or
    /// the current directory
    #[arg(short, long = "out", value_name = "PATH")]
    out: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Starter {
    /// One Redis server
    Standalone,
    /// A Redis primary with replicas, without automatic failover
    Replicated,
    /// A Redis primary with replicas, and sentinels that fail over
    Sentinel,
    /// A Redis Cluster
    Cluster,
    /// A Valkey primary with replicas, and sentinels that fail over
    Valkey,
    /// A pool of memcached servers
    Memcached,
    /// Four files: a base layer, and specs for dev, staging and prod
    Team,
}

pub(super) fn run(args: &InitArgs, output: &mut Output) -> Exit {
    let template = match args.starter {
        Starter::Standalone => include_str!("../../templates/init/standalone.toml"),
        Starter::Replicated => include_str!("../../templates/init/replicated.toml"),
        Starter::Sentinel => include_str!("../../templates/init/sentinel.toml"),
        Starter::Cluster => include_str!("../../templates/init/cluster.toml"),
        Starter::Valkey => include_str!("../../templates/init/valkey.toml"),
        Starter::Memcached => include_str!("../../templates/init/memcached.toml"),
        Starter::Team => return write_team(args.out.as_deref().unwrap_or(Path::new(".")), output),
    };
    let text = template.replacen("\"shop\"", &format!("\"{}\"", project_name()), 1);
    let path = args.out.as_deref().unwrap_or(Path::new(DEFAULT_SPEC));
    if is_stdin(path) {
        output.print_verbatim(text);
        return Exit::Clean;
    }
    write_new_files(&[(path.to_owned(), text)], path, output)
}

fn write_team(dir: &Path, output: &mut Output) -> Exit {
    if is_stdin(dir) || !dir.is_dir() {
        return output
            .usage_error("`init team` writes four files, so `--out` must be a directory that exists");
    }
    // There is no closing quote, so that the suffix of a name such as `shop-dev` stays.
    let name_line = format!("name = \"{}", project_name());
    let files = TEAM_FILES.map(|(file, text)| {
        let path = if dir == Path::new(".") { PathBuf::from(file) } else { dir.join(file) };
        (path, text.replacen("name = \"shop", &name_line, 1))
    });
    write_new_files(&files, dir, output)
}

/// Writes nothing if one of the files exists. `check_path` is the argument of the `check` that it suggests.
fn write_new_files(files: &[(PathBuf, String)], check_path: &Path, output: &mut Output) -> Exit {
    let written = files
        .iter()
        .try_for_each(|(path, _)| check_can_create(path))
        .and_then(|()| files.iter().try_for_each(|(path, text)| write_atomic(path, text.as_bytes(), 0o644)));
    if let Err(error) = written {
        return output.usage_error(&error);
    }
    let names: Vec<_> = files.iter().map(|(path, _)| path.to_string_lossy()).collect();
    output.eprint(format!("wrote {}; try `{}`\n", names.join(", "), command_line("check", check_path, [])));
    Exit::Clean
}

/// The name of the current directory, or `starter` if that is not a valid name for a spec.
fn project_name() -> String {
    let dir = std::env::current_dir().unwrap_or_default();
    let name = dir.file_name().and_then(|name| name.to_str()).filter(|name| is_name(name));
    name.unwrap_or("starter").to_owned()
}
