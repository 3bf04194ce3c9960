//! `cachewright learn`: writes a facts file with the settings and commands of a version that the catalog lacks.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::pluralize;
use cachewright_files::{check_can_overwrite, read_cli_text, write_atomic};
use cachewright_learn::{
    FACTS_FILE_HEADER, facts_file, learn_from_binary, learn_from_server, parameters_file,
};
use cachewright_live::redis::Credentials;
use cachewright_live::{Address, Protocol};
use cachewright_model::spec::Platform;
use cachewright_platforms::{FamilyDefaults, backend};
use cachewright_servers::catalog::{FactChanges, LearnedFacts};

use super::drift::access::password_from_env;
use super::exit::Exit;
use super::output::Output;
use super::url::ServerUrl;

#[derive(Debug, clap::Args)]
pub(super) struct LearnArgs {
    /// The server's binary, such as /usr/bin/redis-server
    #[arg(value_name = "BINARY", required_unless_present_any = ["url", "aws"])]
    binary: Option<PathBuf>,

    /// Ask a running server instead: `redis://HOST:PORT`
    #[arg(long, value_name = "URL", conflicts_with_all = ["binary", "arguments"])]
    url: Option<ServerUrl>,

    /// Read the output of `aws elasticache describe-engine-default-parameters` instead
    #[arg(long, value_name = "FILE", conflicts_with_all = ["binary", "arguments", "url"])]
    aws: Option<PathBuf>,

    /// The parameter group family of the `--aws` file, such as `valkey8`, if the file does not state it
    #[arg(long, value_name = "FAMILY", requires = "aws")]
    family: Option<String>,

    /// Write to this file instead of standard output. To use the file, add it to `facts` in a spec
    #[arg(short, long = "out", value_name = "FILE")]
    out: Option<PathBuf>,

    /// Log in to a running server as this user, with the password in `REDISCLI_AUTH`
    #[arg(long, value_name = "USER", requires = "url")]
    user: Option<String>,

    /// Arguments for the binary, such as `-- --loadmodule /opt/my.so`
    #[arg(last = true, value_name = "ARGUMENT")]
    arguments: Vec<String>,
}

pub(super) fn run(args: &LearnArgs, output: &mut Output) -> Exit {
    if let Some(path) = &args.aws {
        return learn_from_aws_output(path, args, output);
    }
    let (name, learned) = match &args.url {
        Some(url) if url.address.protocol == Protocol::Memcached || url.has_tls => {
            return output.usage_error("`learn --url` only supports Redis and Valkey servers without TLS");
        }
        Some(ServerUrl { address, user, .. }) => {
            let user = user.clone().or(args.user.clone());
            let login = password_from_env().map(|password| Credentials { user, password });
            (address.to_string(), learn_from_server(address, login.as_ref()))
        }
        None => {
            let binary = args.binary.clone().unwrap_or_default();
            if binary.to_string_lossy().parse::<Address>().is_ok() {
                return output.usage_error("to ask a running server, write `--url` before its address");
            }
            let learned = learn_from_binary(&binary, &args.arguments, None);
            (binary.display().to_string(), learned.map(|(learned, _)| learned))
        }
    };
    let learned = match learned {
        Ok(learned) => learned,
        Err(failure) => {
            output.eprint(format!("error: {name}: {failure}\n"));
            // A binary that does not work is an input that we cannot use, and not a server that is down.
            return if args.url.is_some() { Exit::Unchecked } else { Exit::Usage };
        }
    };
    write(args, &facts_file(&learned), &summary(&learned), output)
}

/// Handles `--aws`, whose file lists the parameters of an ElastiCache family.
fn learn_from_aws_output(path: &Path, args: &LearnArgs, output: &mut Output) -> Exit {
    match read_defaults(path, args.family.as_deref()) {
        Ok(FamilyDefaults { platform, version, parameters }) => {
            let count = pluralize(parameters.len(), "parameter");
            let summary = format!("{}, family {}: {count}", platform.title(), version.family);
            write(args, &parameters_file(platform, version, &parameters), &summary, output)
        }
        Err(error) => output.usage_error(format!("cannot read {}: {error}", path.display())),
    }
}

fn read_defaults(path: &Path, family: Option<&str>) -> anyhow::Result<FamilyDefaults> {
    let text = read_cli_text(path)?;
    match Platform::all().find_map(|platform| backend(platform).parameter_defaults(&text, family)) {
        Some(defaults) => Ok(defaults?),
        None => anyhow::bail!(
            "it is not the output of `aws elasticache describe-engine-default-parameters`, as JSON"
        ),
    }
}

fn write(args: &LearnArgs, text: &str, summary: &str, output: &mut Output) -> Exit {
    match &args.out {
        None => output.print_verbatim(text),
        Some(path) => {
            let is_generated = |old: &[u8]| old.starts_with(FACTS_FILE_HEADER.as_bytes());
            let written = check_can_overwrite(path, is_generated)
                .and_then(|()| write_atomic(path, text.as_bytes(), 0o644));
            if let Err(error) = written {
                return output.usage_error(&error);
            }
        }
    }
    output.eprint(format!("{summary}\n"));
    Exit::Clean
}

/// What was learned, in one line.
fn summary(learned: &LearnedFacts) -> String {
    let LearnedFacts { engine, version, settings, commands } = learned;
    let settings = count_changes(settings, "setting");
    let commands = count_changes(commands, "command");
    format!("{} {version}: {settings}, {commands}", engine.title())
}

/// For example, `3 settings new or changed and 1 removed`.
fn count_changes(changes: &FactChanges, noun: &str) -> String {
    let removed = changes.values().filter(|change| change.is_none()).count();
    format!("{} new or changed and {removed} removed", pluralize(changes.len() - removed, noun))
}
