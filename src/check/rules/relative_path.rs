//! The rule `relative-path`.

use super::log_file_called_stdout::names_a_stream;
use crate::check::nodes::{describe_nodes, group_by_span};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Assigned, Model, Running, Servers};
use crate::servers::catalog::Version;
use crate::servers::value::Value;

rule!("relative-path", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);

/// `unseen-include` does not report relative paths, because this rule does.
const INCLUDE: &str = "include";
const LOG: &str = "logfile";

/// Since this version, the path of the log file is relative to the data folder.
const LOG_IN_DATA_FOLDER: Version = Version::new(7, 0, 0);

fn check(model: &Model, findings: &mut Diagnostics) {
    for servers in Servers::all(model) {
        let opens_log_early = servers.target.versions.first < LOG_IN_DATA_FOLDER;
        for name in [INCLUDE, "loadmodule"].into_iter().chain(opens_log_early.then_some(LOG)) {
            let relative = |running: &Running<'_>| -> Option<Span> {
                let stream = name == LOG && names_a_stream(running).is_some();
                running.place(name).filter(|_| !stream && first_relative(running, name).is_some())
            };
            for (place, nodes) in group_by_span(servers, relative) {
                let Some(path) = nodes.first().and_then(|running| first_relative(running, name)) else {
                    continue;
                };
                findings.push(finding(name, &path, &describe_nodes(&nodes), place).of(servers.owner()));
            }
        }
    }
}

fn finding(name: &str, path: &str, whose: &str, place: Span) -> Diagnostic {
    const WORKING_FOLDER: &str = "in the folder it is started in, which is `/` for the rendered unit";
    let title = match name {
        LOG => format!("{whose} opens its log `{path}` {WORKING_FOLDER}"),
        INCLUDE => format!("{whose} looks for `{path}` {WORKING_FOLDER}"),
        _ if path.contains('/') => format!("{whose} looks for `{path}` in its data folder"),
        _ => format!("{whose} looks for `{path}` in the system's library folders"),
    };
    let finding = Diagnostic::new(RULE, place, title).help("write the absolute path, starting with `/`");
    match name {
        LOG => finding.note("Redis 6 does not start if it cannot write there (\"Can't open the log file\")"),
        INCLUDE => finding
            .help("or move the settings into the spec: cachewright cannot check an included file")
            .note(MISSING),
        _ => finding.note(MISSING),
    }
}

const MISSING: &str = "if the file is not there, the server does not start";

/// The first relative path of a directive.
pub(super) fn first_relative(running: &Running<'_>, name: &str) -> Option<String> {
    let values = match &running.setting(name)?.value {
        Assigned::Value(value) => std::slice::from_ref(value),
        Assigned::Values(values) => values,
        Assigned::Lines(_) | Assigned::Secret(_) => return None,
    };
    let path = |value: &Value| match value {
        Value::Args(args) => args.first().cloned(),
        Value::Text(text) => Some(text.clone()),
        _ => None,
    };
    let path = values.iter().filter_map(path).find(|path| !path.is_empty() && !path.starts_with(b"/"))?;
    String::from_utf8(path).ok()
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn an_include_has_one_finding() {
        let with = |config: &str| {
            rule_names(&super::RULE.failing().spec.replace("loadmodule = \"bloom.so\"", config))
        };
        assert_eq!(with("include = \"base.conf\""), ["relative-path"]);
        assert_eq!(with("include = [\"/etc/redis/base.conf\", \"more.conf\"]"), ["relative-path"]);
        assert_eq!(with("include = \"/etc/redis/base.conf\""), ["unseen-include"]);
    }
    #[test]
    fn redis_6_opens_its_log_before_it_enters_the_data_folder() {
        let with = |version: &str, file: &str| {
            let spec = super::RULE
                .failing()
                .spec
                .replace("loadmodule = \"bloom.so\"", &format!("logfile = \"{file}\""));
            rule_names(&spec.replace("\"7.2\"", &format!("\"{version}\"")))
        };
        for file in ["redis.log", "logs/redis.log"] {
            assert_eq!(with("6.0", file), ["relative-path"], "{file}");
            assert_eq!(with("6.2", file), ["relative-path"], "{file}");
            assert_eq!(with("7.0", file), [""; 0], "{file}");
        }
        assert_eq!(with("6.2", "/var/log/redis/redis.log"), [""; 0]);
        assert_eq!(with("6.2", ""), [""; 0]);
        assert_eq!(with("6.2", "stdout"), ["log-file-called-stdout"]);
    }
}
