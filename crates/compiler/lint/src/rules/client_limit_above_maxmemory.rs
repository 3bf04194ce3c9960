//! Detects a `maxmemory-clients` that is never reached, because `maxmemory` is reached first.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_CLIENTS};
use cachewright_servers::value::{Value, format_size_rounded};

use crate::nodes::group_by_span;
use crate::rule;

rule!("client-limit-above-maxmemory", group: Memory, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        for (span, nodes) in group_by_span(deployment, violation_span) {
            let server = &nodes[0];
            let Some(ExcessiveLimit { clients, memory }) = excessive_client_limit(server) else { continue };
            let name = &deployment.name.value;
            let title = format!(
                "`{name}` is full before it disconnects a client: `maxmemory-clients` is {clients}, `maxmemory` is {}",
                format_size_rounded(memory)
            );
            diagnostics.push(
                Diagnostic::new(RULE, span, title)
                    .related(
                        server.setting_or_node_span(MAXMEMORY),
                        "client buffers count towards this limit",
                    )
                    .help("set `maxmemory-clients` to the share of `maxmemory` that clients may use, such as `\"5%\"`")
                    .note("when client buffers grow, the server evicts keys or refuses writes")
                    .owned_by(name),
            );
        }
    }
}

/// A `maxmemory-clients` that is not below `maxmemory`.
struct ExcessiveLimit {
    /// `maxmemory-clients`, formatted as a size or a percentage.
    clients: String,
    /// `maxmemory` in bytes.
    memory: u64,
}

fn violation_span(server: &EffectiveConfig<'_>) -> Option<Span> {
    excessive_client_limit(server).map(|_| server.setting_or_node_span(MAXMEMORY_CLIENTS))
}

fn excessive_client_limit(server: &EffectiveConfig<'_>) -> Option<ExcessiveLimit> {
    let memory = server.bytes(MAXMEMORY).filter(|bytes| *bytes > 0)?;
    let clients = match server.value(MAXMEMORY_CLIENTS)? {
        Value::Bytes(clients) if *clients >= memory => format_size_rounded(*clients),
        Value::Percent(100) => "100%".to_owned(),
        _ => return None,
    };
    Some(ExcessiveLimit { clients, memory })
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    const NONE: [&str; 0] = [];

    fn check_config(config: &str) -> Vec<&'static str> {
        check_standalone("redis", "7.2", &format!("config = {{ {config} }}"))
    }

    #[test]
    fn only_a_limit_below_maxmemory_has_an_effect() {
        let found = ["client-limit-above-maxmemory"];
        assert_eq!(check_config("maxmemory = \"1gb\", maxmemory-clients = \"1023mb\""), NONE);
        assert_eq!(check_config("maxmemory = \"1gb\", maxmemory-clients = \"1gb\""), found);
        assert_eq!(check_config("maxmemory = \"1gb\", maxmemory-clients = \"100%\""), found);
        assert_eq!(check_config("maxmemory = \"1gb\", maxmemory-clients = \"99%\""), NONE);
        assert_eq!(check_config("maxmemory = \"1gb\", maxmemory-clients = 0"), NONE);
        assert_eq!(check_config("maxmemory-clients = \"1gb\""), NONE);
    }
}
