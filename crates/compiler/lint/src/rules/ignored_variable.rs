//! Detects an environment variable that is meant to configure the server, but that nothing reads.
//!
//! Redis reads no settings from its environment. Only the start scripts of some images turn variables such as
//! `REDIS_PASSWORD` into settings. The rule also tells other rules when such a variable explains a missing setting.

use cachewright_diagnostic::Spanned;
use cachewright_model::NodeKind;
use cachewright_servers::names::{
    APPENDONLY, MAXMEMORY, MAXMEMORY_POLICY, RENAME_COMMAND, REPLICAOF, REQUIREPASS,
};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("ignored-variable", group: Settings, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

/// The names that people expect to work after `REDIS_` or `VALKEY_`, by directive. `None` marks variables with
/// command-line options, which can set any directive.
const VARIABLES: [(Option<&str>, &[&str]); 7] = [
    (Some(REQUIREPASS), &["PASSWORD", "PASSWORD_FILE", "PASS", "REQUIREPASS", "HOST_PASSWORD"]),
    (Some(MAXMEMORY), &["MAXMEMORY", "MAX_MEMORY"]),
    (Some(MAXMEMORY_POLICY), &["MAXMEMORY_POLICY", "MAX_MEMORY_POLICY"]),
    (Some(APPENDONLY), &["APPENDONLY", "AOF_ENABLED"]),
    (Some(REPLICAOF), &["MASTER_HOST", "PRIMARY_HOST"]),
    (Some(RENAME_COMMAND), &["DISABLE_COMMANDS"]),
    (None, &["ARGS", "EXTRA_FLAGS"]),
];

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    // `open-server` reports the password of a server that others can reach.
    let is_open = super::open_server::public_entry(server).is_some();
    let mut ignored =
        ignored_variables(server).filter(|(_, directive)| !is_open || *directive != Some(REQUIREPASS));
    let Some((variable, directive)) = ignored.next() else { return };
    let name = &variable.value;
    let (effect, help) = match directive {
        Some(REQUIREPASS) => (", so it has no password", password_help(server)),
        Some(directive) => {
            ("", format!("set `{directive}` in its command or configuration file, or remove the variable"))
        }
        None => ("", "move these options into its command, or remove the variable".to_owned()),
    };
    let mut diagnostic = cx
        .finding(variable.span, format!("{server} ignores `{name}`{effect}"))
        .help(help)
        .note("the server reads no settings from its environment, and neither does anything that starts it");
    for (other, _) in ignored {
        diagnostic = diagnostic.related(other.span, "also ignored");
    }
    let may_discard_data = ignored_variables(server)
        .any(|(_, directive)| matches!(directive, None | Some(APPENDONLY | REPLICAOF)));
    if may_discard_data {
        diagnostic = diagnostic
            .note("back up its data first: a restart that turns on `appendonly` or `replicaof` discards it");
    }
    cx.report(diagnostic);
}

/// Each unused variable with its directive, unless that is set in another way.
fn ignored_variables<'m>(
    server: &HostedServer<'m>,
) -> impl Iterator<Item = (&'m Spanned<String>, Option<&'static str>)> {
    server.runtime.start.unused_variables.iter().filter_map(|variable| {
        // The variables are not meant for sentinels or memcached.
        server.redis()?;
        let suffix = variable.strip_prefix("REDIS_").or_else(|| variable.strip_prefix("VALKEY_"))?;
        let (directive, _) = *VARIABLES.iter().find(|(_, suffixes)| suffixes.contains(&suffix))?;
        let is_missing = match directive {
            Some(REQUIREPASS) => server.requires_login() == Some(false),
            // A `flags_variable` means that the image's own script starts the server. A primary then often has the same
            // variables as its replicas, and the script rightly ignores this one.
            Some(REPLICAOF) if server.runtime.image.flags_variable.is_some() => false,
            Some(directive) => server.is_unset(directive),
            None => true,
        };
        is_missing.then_some((variable, directive))
    })
}

/// The variable that is meant to set the server's password, but that nothing reads.
pub(super) fn ignored_password<'m>(server: &HostedServer<'m>) -> Option<&'m Spanned<String>> {
    ignored_variables(server)
        .find(|(_, directive)| *directive == Some(REQUIREPASS))
        .map(|(variable, _)| variable)
}

/// Whether a directive may be in a variable or file that never reaches the server, so that it only seems
/// to be unset. Other rules use this to avoid reporting a consequence of that mistake.
pub(super) fn may_be_lost(server: &HostedServer<'_>, name: &str) -> bool {
    !server.runtime.files.unused_config_files.is_empty()
        || ignored_variables(server).any(|(_, directive)| directive.is_none_or(|directive| directive == name))
}

/// Help text on how to give this server a password, in the place that its settings come from.
pub(super) fn password_help(server: &HostedServer<'_>) -> String {
    let variable = server.runtime.image.known.and_then(|image| image.value.password_variable.as_ref());
    let step = match (server.kind(), server.runtime.image.flags_variable, variable) {
        (NodeKind::Memcached, ..) => "turn on SASL or `--auth-file`".to_owned(),
        _ if server.runtime.start.declares_default_user => {
            "set it in the ACL rules of `user default`".to_owned()
        }
        // The image's own script starts the server, and reads a variable for the password or for extra flags.
        (_, Some(_), Some(variable)) => format!("set `{variable}`"),
        (_, Some(flags), None) => format!("pass it with `--requirepass` in `{flags}`"),
        // `is_managed` means that an operator or a chart creates the pod.
        _ if server.runtime.files.config_file.is_some() || server.runtime.is_managed => {
            "set `requirepass`".to_owned()
        }
        _ => "pass it with `--requirepass` in the command".to_owned(),
    };
    format!("give its clients a password, and {step}")
}
