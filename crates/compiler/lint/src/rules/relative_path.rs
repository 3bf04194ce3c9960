//! Detects relative paths in `include`, `loadmodule` and (before 7.0) `logfile`, which resolve against an unexpected
//! directory, and plain files that leave their data directory to whoever starts the server.

use cachewright_diagnostic::{Diagnostic, Level, Span};
use cachewright_model::{Server, ServerSet};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{APPENDONLY, DIR, INCLUDE, LOADMODULE, LOGFILE};
use cachewright_servers::value::Value;

use super::log_file_called_stdout::stream_logfile_span;
use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("relative-path", group: Operations, level: Warning, enabled: ByDefault, needs: Rendered);
checks!(Fleet(check));

/// Since this version, the path of the log file is relative to the data directory.
const LOG_IN_DATA_DIR_SINCE: Version = Version::new(7, 0, 0);

fn check(cx: &Context<'_>) {
    cx.report_all(cx.fleet.servers().filter_map(|servers| check_data_dir(cx, servers)));
    // With plain files, the user chooses where a server starts.
    for servers in cx.fleet.servers_and_sentinels().filter(|servers| !servers.platform.has_plain_files()) {
        // `unchecked-include` does not report relative paths, because this rule does.
        let mut names = vec![INCLUDE, LOADMODULE];
        if servers.target.versions.first < LOG_IN_DATA_DIR_SINCE {
            names.push(LOGFILE);
        }
        for name in names {
            for (span, nodes) in group_by_span(servers, |server| violation_span(server, name)) {
                let Some(path) = nodes.first().and_then(|server| first_relative_path(server, name)) else {
                    continue;
                };
                cx.report(
                    diagnostic(cx, name, &path, &describe_nodes(&nodes), span).owned_by(servers.owner()),
                );
            }
        }
    }
}

/// Reports servers on other machines that write files, but have no absolute `dir`. Only plain files can lack one. On
/// loopback, someone starts the server by hand, in a directory of their choice.
fn check_data_dir(cx: &Context<'_>, servers: &ServerSet) -> Option<Diagnostic> {
    if !servers.platform.has_plain_files() || servers.is_unknown(&[DIR]) {
        return None;
    }
    let server = servers.servers().find(|server| {
        // A replica saves what it gets in a full sync, and a cluster node its peers.
        let writes_files = server.config.persists() == Some(true) || servers.has_peers();
        let is_absolute = server.config.text(DIR).is_some_and(|dir| dir.starts_with('/'));
        writes_files && !is_absolute && !cx.fleet.host(server.node.host).is_loopback()
    })?;
    let title = format!("{servers} saves its data in the directory where it is started");
    let diagnostic = cx
        .finding(server.config.span(DIR).unwrap_or(servers.name.span), title)
        .help(format!("set `data-dir = \"/var/lib/{}\"`, or wherever its data is now", servers.target.engine))
        .note("Debian's unit starts it in a read-only `/`: it refuses all writes once a snapshot has failed")
        .owned_by(servers.owner());
    // A relative path is at least a choice, and a server that cannot create its AOF does not start at all.
    let is_silent = server.setting(DIR).is_none() && !server.config.bool_equals(APPENDONLY, true);
    let level = if is_silent { Level::Error } else { Level::Warning };
    Some(Diagnostic { level, ..diagnostic })
}

/// The span of the directive `name`, if it has a relative path.
fn violation_span(server: &Server<'_>, name: &str) -> Option<Span> {
    // `log-file-called-stdout` reports this one.
    if name == LOGFILE && stream_logfile_span(server).is_some() {
        return None;
    }
    if first_relative_path(server, name).is_some() { server.config.span(name) } else { None }
}

fn diagnostic(cx: &Context<'_>, name: &str, path: &str, subject: &str, span: Span) -> Diagnostic {
    const IN_WORKING_DIR: &str = "in the directory it is started in, which is `/` for the rendered unit";
    let title = match name {
        LOGFILE => format!("{subject} opens its log `{path}` {IN_WORKING_DIR}"),
        INCLUDE => format!("{subject} looks for `{path}` {IN_WORKING_DIR}"),
        // The rest is `loadmodule`. `dlopen` searches the library directories for a name without a slash.
        _ if path.contains('/') => format!("{subject} looks for `{path}` in its data directory"),
        _ => format!("{subject} looks for `{path}` in the system's library directories"),
    };
    let diagnostic = cx.finding(span, title).help("write the absolute path, starting with `/`");
    match name {
        LOGFILE => {
            diagnostic.note("Redis 6 does not start if it cannot write there (\"Can't open the log file\")")
        }
        INCLUDE => diagnostic
            .help("or move the settings into the spec: cachewright cannot check an included file")
            .note(MISSING_FILE_NOTE),
        _ => diagnostic.note(MISSING_FILE_NOTE),
    }
}

const MISSING_FILE_NOTE: &str = "if the file is not there, the server does not start";

/// The first relative path of a directive.
pub(super) fn first_relative_path(server: &Server<'_>, name: &str) -> Option<String> {
    let values = server.setting(name)?.value.lines();
    let mut paths = values.iter().filter_map(|value| match value {
        Value::Args(args) => args.first().cloned(),
        Value::Text(text) => Some(text.clone()),
        _ => None,
    });
    let path = paths.find(|path| !path.is_empty() && !path.starts_with(b"/"))?;
    String::from_utf8(path).ok()
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn an_include_has_one_finding() {
        let check_with = |config: &str| {
            rule_names(&Example::failing(super::RULE).spec.replace("loadmodule = \"bloom.so\"", config))
        };
        assert_eq!(check_with("include = \"base.conf\""), ["relative-path"]);
        assert_eq!(check_with("include = [\"/etc/redis/base.conf\", \"more.conf\"]"), ["relative-path"]);
        assert_eq!(check_with("include = \"/etc/redis/base.conf\""), ["unchecked-include"]);
    }

    #[test]
    fn a_plain_file_for_another_machine_needs_a_data_directory() {
        let check_with = |host: &str, keys: &str| {
            rule_names(&format!(
                "[redis.a]\nversion = '7.0'\nhosts = ['{host}']\nconfig.requirepass.env = 'P'\n{keys}"
            ))
        };
        for keys in ["", "data-dir = './'", "config.dir = 'data'"] {
            assert_eq!(check_with("10.0.0.1", keys), ["relative-path"], "{keys}");
            assert_eq!(check_with("127.0.0.1", keys), [""; 0], "{keys}");
        }
        for keys in ["data-dir = '/var/lib/redis'", "config.dir = '/var/lib/redis'", "config.save = []"] {
            assert_eq!(check_with("10.0.0.1", keys), [""; 0], "{keys}");
        }
    }

    #[test]
    fn redis_6_opens_its_log_before_it_enters_the_data_directory() {
        let check_with = |version: &str, file: &str| {
            let spec = Example::failing(super::RULE)
                .spec
                .replace("loadmodule = \"bloom.so\"", &format!("logfile = \"{file}\""));
            rule_names(&spec.replace("\"7.2\"", &format!("\"{version}\"")))
        };
        for file in ["redis.log", "logs/redis.log"] {
            assert_eq!(check_with("6.0", file), ["relative-path"], "{file}");
            assert_eq!(check_with("6.2", file), ["relative-path"], "{file}");
            assert_eq!(check_with("7.0", file), [""; 0], "{file}");
        }
        assert_eq!(check_with("6.2", "/var/log/redis/redis.log"), [""; 0]);
        assert_eq!(check_with("6.2", ""), [""; 0]);
        assert_eq!(check_with("6.2", "stdout"), ["log-file-called-stdout"]);
    }
}
