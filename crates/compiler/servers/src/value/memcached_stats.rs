//! Values of memcached's options as `stats settings` prints them (`process_stat_settings` in memcached.c).
//!
//! That output differs from the command line: `--memory-limit=64` is printed in bytes, and `--disable-cas` as `no`. The
//! catalog has a `StatFormat` for each option. Switches have no value on the command line, so this module and the
//! catalog's defaults write them as `on` and `off`.

use super::value::Value;
use crate::catalog::memcached::{OptionFacts, OptionValue, StatFormat};

/// How `stats settings` prints a canonical value, or the default if there is no value. `None` if that is unknown.
pub fn option_value_to_stat(facts: &OptionFacts, value: Option<&str>) -> Option<String> {
    let text = match value {
        Some(text) => text,
        None => facts.default?,
    };
    match facts.stat?.format {
        StatFormat::Decimal if matches!(facts.value, OptionValue::Size(_)) => size_in_bytes(text),
        StatFormat::Decimal | StatFormat::AsGiven | StatFormat::Joined | StatFormat::Octal => {
            Some(text.to_owned())
        }
        StatFormat::Multiplied(factor) => Some(text.parse::<u64>().ok()?.checked_mul(factor)?.to_string()),
        StatFormat::Decimals(digits) => {
            Some(format!("{:.*}", usize::from(digits), text.parse::<f64>().ok()?))
        }
        StatFormat::Words(words) => {
            words.iter().find(|(word, _)| *word == text).map(|(_, printed)| (*printed).to_owned())
        }
        // A switch prints the word `given` if it is on, whether by option or by default, and otherwise the opposite
        // word.
        StatFormat::Fixed(given) if value.is_some() || text == "on" => Some(given.to_owned()),
        StatFormat::Fixed(given) => opposite(given).map(str::to_owned),
        // Printing this option crashes the server.
        StatFormat::Unsafe => None,
    }
}

/// Converts `row`, a value from `stats settings`, back into the value of the option. Returns it unchanged if it needs
/// no conversion, or has none.
pub fn option_value_from_stat(facts: &OptionFacts, row: &str) -> String {
    let converted = facts.stat.and_then(|stat| match stat.format {
        StatFormat::Multiplied(factor) => {
            let number = row.parse::<u64>().ok().filter(|number| number % factor == 0)?;
            Some((number / factor).to_string())
        }
        StatFormat::Words(words) => {
            words.iter().find(|(_, printed)| *printed == row).map(|(word, _)| (*word).to_owned())
        }
        StatFormat::Fixed(given) if given == row => Some("on".to_owned()),
        StatFormat::Fixed(given) if opposite(given) == Some(row) => Some("off".to_owned()),
        _ => None,
    });
    converted.unwrap_or_else(|| row.to_owned())
}

/// The typed value of an option, from its canonical argument, its default, or [`option_value_from_stat`]. A switch is
/// on unless the text is `off`.
pub fn option_value(facts: &OptionFacts, text: &str) -> Value {
    let number = match facts.value {
        OptionValue::Switch | OptionValue::Ignored { takes_value: false } => {
            return Value::Bool(text != "off");
        }
        OptionValue::Counter | OptionValue::Atoi(_) | OptionValue::Strtol(_) | OptionValue::Strtoul(_) => {
            text.parse().ok()
        }
        OptionValue::Size(_) => size_in_bytes(text).and_then(|bytes| bytes.parse().ok()),
        // `1.50` and `1.5` are the same number.
        OptionValue::Atof { .. } | OptionValue::Strtod { .. } => match text.parse::<f64>() {
            Ok(number) => return Value::Text(number.to_string().into_bytes()),
            Err(_) => None,
        },
        _ => None,
    };
    number.map_or_else(|| Value::Text(text.into()), Value::Integer)
}

fn opposite(word: &str) -> Option<&'static str> {
    match word {
        "yes" => Some("no"),
        "no" => Some("yes"),
        "on" => Some("off"),
        "off" => Some("on"),
        _ => None,
    }
}

/// A size with a suffix, in bytes.
fn size_in_bytes(text: &str) -> Option<String> {
    let (number, factor) = match text.as_bytes().last()? {
        b'k' => (&text[..text.len() - 1], 1024),
        b'm' => (&text[..text.len() - 1], 1024 * 1024),
        _ => (text, 1),
    };
    Some(number.parse::<u64>().ok()?.checked_mul(factor)?.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Version;
    use crate::catalog::memcached::option;

    #[test]
    fn rows_are_written_and_read() {
        let facts = |name: &str| option(name).unwrap().at(Version::new(1, 6, 38)).unwrap();
        for (name, value, row, round_trip) in [
            ("memory-limit", Some("1024"), "1073741824", "1024"),
            ("memory-limit", None, "67108864", "64"),
            ("max-item-size", None, "1048576", "1048576"),
            ("disable-cas", Some(""), "no", "on"),
            ("disable-cas", None, "yes", "off"),
            ("lru_crawler", None, "yes", "on"),
            ("protocol", None, "auto-negotiate", "auto"),
            ("slab-growth-factor", Some("1.5"), "1.50", "1.50"),
        ] {
            assert_eq!(option_value_to_stat(facts(name), value).as_deref(), Some(row), "{name}");
            assert_eq!(option_value_from_stat(facts(name), row), round_trip, "{name}");
        }
        assert_eq!(option_value_to_stat(facts("napi-ids"), None), None);
    }
}
