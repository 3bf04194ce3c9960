//! `cachewright learn`.

use std::path::{Path, PathBuf};

use super::drift::access::password_from_env;
use super::exit::Exit;
use super::output::Output;
use crate::diagnostic::pluralize;
use crate::files::{check_can_overwrite, write_atomic};
use crate::learn::{FACTS_FILE_HEADER, facts_file, learn_from_binary, learn_from_server};
use crate::live::redis::Credentials;
use crate::live::{Address, Protocol};
use crate::servers::catalog::{FactChanges, LearnedFacts};

#[derive(Debug, clap::Args)]
pub(super) struct LearnArgs {
    /// The server's binary (`/usr/bin/redis-server`), or the address of a running one (`127.0.0.1:6379`)
    #[arg(value_name = "BINARY|HOST:PORT")]
    server: String,

    /// Write to this file, for `facts` in a spec, instead of standard output
    #[arg(short, long = "out", value_name = "FILE")]
    out: Option<PathBuf>,

    /// Log in to a running server as this user, with the password in `REDISCLI_AUTH`
    #[arg(long, value_name = "USER")]
    user: Option<String>,

    /// Arguments for the binary, such as `-- --loadmodule /opt/my.so`
    #[arg(last = true, value_name = "ARGUMENT")]
    arguments: Vec<String>,
}

pub(super) fn run(args: &LearnArgs, output: &mut Output) -> Exit {
    let learned = match args.server.parse::<Address>() {
        Ok(address) if address.protocol == Protocol::Memcached => {
            return output.usage_error("`learn` supports Redis and Valkey, not memcached");
        }
        Ok(_) if !args.arguments.is_empty() => {
            return output.usage_error("arguments are only for binaries, not for running servers");
        }
        Ok(address) => {
            let login = password_from_env().map(|password| Credentials { user: args.user.clone(), password });
            learn_from_server(&address, login.as_ref())
        }
        Err(_) => {
            learn_from_binary(Path::new(&args.server), &args.arguments, None).map(|(learned, _)| learned)
        }
    };
    let learned = match learned {
        Ok(learned) => learned,
        Err(failure) => {
            output.eprint(format!("error: {}: {failure}\n", args.server));
            return Exit::Unchecked;
        }
    };
    let text = facts_file(&learned);
    match &args.out {
        None => output.print_verbatim(&text),
        Some(path) => {
            let is_generated = |old: &[u8]| old.starts_with(FACTS_FILE_HEADER.as_bytes());
            let written = check_can_overwrite(path, is_generated)
                .and_then(|()| write_atomic(path, text.as_bytes(), 0o644));
            if let Err(error) = written {
                return output.usage_error(&error);
            }
        }
    }
    output.eprint(format!("{}\n", summary(&learned)));
    Exit::Clean
}

/// What was learned, in one line.
fn summary(learned: &LearnedFacts) -> String {
    let LearnedFacts { engine, version, settings, commands } = learned;
    let counts = |changes: &FactChanges, noun: &str| {
        let removed = changes.values().filter(|change| change.is_none()).count();
        format!("{} new or changed and {removed} removed", pluralize(changes.len() - removed, noun))
    };
    format!("{} {version}: {}, {}", engine.title(), counts(settings, "setting"), counts(commands, "command"))
}
