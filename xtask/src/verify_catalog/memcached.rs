//! Verifies memcached's options: their rows in `stats settings`, their defaults and their runtime commands.

use cachewright_learn::{Aspect, CatalogComparison};
use cachewright_live::memcached::MemcachedClient;
use cachewright_live::{ClientError, TempServer};
use cachewright_servers::catalog::memcached::{StatFormat, options};
use cachewright_servers::value::option_value_to_stat;

/// Runtime commands that do not take exactly one number.
const NON_NUMERIC_COMMANDS: [&str; 5] =
    ["lru tune", "stats sizes_enable", "refresh_certs", "lru_crawler enable", "lru_crawler disable"];

pub(super) fn verify(process: &TempServer) -> Result<CatalogComparison, ClientError> {
    let mut server = MemcachedClient::connect(&process.address)?;
    let mut report = CatalogComparison::new(server.identity());
    let version = report.identity.version;
    let rows = server.settings()?;
    for option in options() {
        let Some((facts, stat)) = option.at(version).and_then(|facts| Some((facts, facts.stat?))) else {
            continue;
        };
        let Some(actual) = rows.get(stat.name) else {
            // Rows of features that were not compiled in are missing.
            if facts.build.or(stat.build).is_none() {
                report.record_if_different(Aspect::Names, option.name, Some(stat.name), None);
            }
            continue;
        };
        report.record_if_different(Aspect::Names, option.name, Some(stat.name), Some(stat.name));
        // A negated option shares the row of its positive form. Addresses and ports were set at startup.
        if facts.negates.is_none()
            && !["listen", "port", "udp-port"].contains(&option.name)
            && let Some(printed) = option_value_to_stat(facts, None)
        {
            report.record_if_different(Aspect::Defaults, option.name, printed.as_str(), actual);
        }

        let runtime_command = facts
            .runtime
            .filter(|command| !NON_NUMERIC_COMMANDS.contains(command) && !command.starts_with("extstore"));
        let number = match stat.format {
            StatFormat::Multiplied(factor) => {
                actual.parse().ok().map(|number: u64| (number / factor).to_string())
            }
            _ => actual.parse().ok().map(|_: f64| actual.clone()),
        };
        // Set the current value again to check that the command exists.
        if let Some((command, number)) = runtime_command.zip(number) {
            let line = format!("{command} {number}");
            let accepted = match server.command(&line) {
                Ok(_) => true,
                Err(ClientError::Rejected(_)) => false,
                Err(failure) => return Err(failure),
            };
            report.record_if_different(Aspect::Runtime, &line, true, accepted);
        }
    }
    Ok(report)
}
