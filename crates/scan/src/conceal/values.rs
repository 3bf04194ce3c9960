//! What a review may show of a value that no reader interprets. Nothing says whether it has a password, so its key and the
//! form of its words decide. All other words become `…`.

use std::net::IpAddr;
use std::sync::LazyLock;

use cachewright_model::spec::secrets::mentions_secret;
use regex::Regex;

use super::PublicWords;

const HIDDEN: &str = "…";
const SWITCHES: [&str; 8] = ["", "true", "false", "yes", "no", "on", "off", "null"];
/// The ends of keys that take a secret without saying so.
const SECRET_KEYS: &str = "credential credentials hash key keys pin pw salt seed token tokens";
/// The starts of the words in keys that take a command line, a file or a variable, where a password can be any word.
const COMMAND_KEYS: &str = "arg cmd command conf content data dsn entrypoint env exec flag line opt program run script \
    shell test uri url value";
/// The ends of keys that take one word from a short list, or the name of another object.
const NAME_KEYS: &str = "arch architecture chart class classname condition digest driver engine existingsecret family \
    group image kind level location mode name namespace platform policy preset region registry repository resources \
    restart revision roles sku source tag tier type user version";
/// Below these, `key` and `value` are those of a label.
const SCHEDULING_KEYS: [&str; 3] = ["affinity", "selector", "tolerations"];
const SHELL_WORDS: &str = "sh bash bin c cat cd chmod chown cli cp do done echo elif else eof exec exit fi for if in mkdir \
    n ping rm rf sbin sed server sleep sysctl then while z";
const SHELL_OPERATORS: [&str; 6] = ["&&", "==", ">", ">>", "|", "||"];
/// A longer word is more likely a password than a word of a language.
const MAX_WORD_BYTES: usize = 16;
/// Enough for `m7g` and `r6gd`.
const MAX_CODE_BYTES: usize = 4;
/// A longer number may be a password under an innocent key.
const MAX_DIGITS: usize = 8;
const DIGEST_DIGITS: usize = 12;

/// Up to the next space that is not in an expression of a template.
static TOKEN: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?:\{\{[^}]*\}\}|\S)+").expect("it is valid"));
/// A variable of a shell, a pod, Terraform or a template.
static VARIABLE: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r"\$+\{[A-Za-z_][\w.]*\}?|\$+\(?[A-Z][A-Z0-9_]+\)?|\b(?:var|local|random_[a-z]+)\.[\w.-]+|\{\{-? *[\w.]+ *-?\}\}";
    Regex::new(pattern).expect("it is valid")
});
static DIGEST: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(&format!("sha256:([0-9a-f]{{{DIGEST_DIGITS}}})[0-9a-f]{{52}}")).expect("it is valid")
});

/// The words that are shown, from few to many. Each has those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Shown {
    Variables,
    /// Also numbers and addresses.
    Keywords,
    /// Words as people write them, such as `private`, `ReadWriteOnce` and `m7g`.
    Language,
    Names,
}

/// `path` is dotted, and empty for a line without a key. `None` if nothing of the value may be shown.
pub(crate) fn shown_value(path: &str, value: &str) -> Option<String> {
    if !path.is_empty() && SWITCHES.contains(&value.to_ascii_lowercase().as_str()) {
        return Some(value.to_owned());
    }
    let value = DIGEST.replace_all(value, "sha256:$1");
    let tokens: Vec<&str> = TOKEN.find_iter(&value).map(|token| token.as_str()).collect();
    let mut usual = shown_for_key(path);
    if tokens.len() > 1 && mentions_secret(&value) {
        usual = usual.min(Shown::Keywords);
    }
    // A word alone may be a line of a password file, or the argument after `--requirepass`.
    if let [word] = tokens[..]
        && !word.starts_with("--")
        && (path.is_empty() || ["args", "command", "flags"].iter().any(|end| last_key(path).ends_with(end)))
    {
        usual = Shown::Variables;
    }
    let mut parts: Vec<&str> = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        // As in `auth-pass NAME PASSWORD`, it can be the second word after its option.
        let is_argument = !token.starts_with("--")
            && tokens[..index].iter().rev().take(2).any(|before| takes_secret(before));
        let shown = if is_argument || has_own_secret(token) { Shown::Variables } else { usual };
        let part = if is_shown(token, shown) { token } else { HIDDEN };
        if part != HIDDEN || parts.last() != Some(&HIDDEN) {
            parts.push(part);
        }
    }
    parts.iter().any(|part| *part != HIDDEN).then(|| parts.join(" "))
}

/// In lower case. The value of a variable is judged by the name of that.
fn last_key(path: &str) -> String {
    path.trim_end_matches(".default").rsplit('.').next().unwrap_or_default().to_ascii_lowercase()
}

fn shown_for_key(path: &str) -> Shown {
    let key = last_key(path);
    let ends_in = |ends: &str| ends.split_whitespace().any(|end| key.ends_with(end));
    let lower_path = path.to_ascii_lowercase();
    let is_variable = !path.rsplit('.').next().unwrap_or_default().contains(char::is_lowercase);
    let is_in_environment = lower_path.split('.').any(|part| ["data", "env", "environment"].contains(&part));
    if ends_in("existingsecret secretname") {
        Shown::Names
    } else if SCHEDULING_KEYS.iter().any(|part| lower_path.contains(part)) {
        Shown::Language
    } else if is_secret_path(path) {
        Shown::Variables
    } else if ends_in(NAME_KEYS) {
        Shown::Names
    } else if is_variable || is_in_environment || is_command_key(path) {
        Shown::Keywords
    } else {
        Shown::Language
    }
}

/// Whether the key at this dotted path takes a password.
pub(crate) fn is_secret_path(path: &str) -> bool {
    let lower_path = path.to_ascii_lowercase();
    let name = lower_path.trim_end_matches(".default").trim_end_matches(".value");
    mentions_secret(path) || SECRET_KEYS.split_whitespace().any(|end| name.ends_with(end))
}

fn is_command_key(path: &str) -> bool {
    let key = path.trim_end_matches(".default").rsplit('.').next().unwrap_or_default();
    let lower_key = key.to_ascii_lowercase();
    let starts_word = |start: usize| {
        !key[..start].ends_with(char::is_alphabetic) || key[start..].starts_with(char::is_uppercase)
    };
    COMMAND_KEYS
        .split_whitespace()
        .any(|word| lower_key.match_indices(word).any(|(start, _)| starts_word(start)))
}

fn takes_secret(token: &str) -> bool {
    let token = VARIABLE.replace_all(token, "").to_ascii_lowercase();
    mentions_secret(&token)
        || token.contains("rename-command")
        || ["-a", "-p"].contains(&token.trim_matches(['"', '\'']))
}

/// As in `>password`, `password=a` and `redis://:a@host`.
fn has_own_secret(token: &str) -> bool {
    let bare = token.trim_start_matches(['"', '\'', '(']);
    bare.starts_with(['>', '<', '#', '!']) && bare.len() > 2
        || token.contains("://") && token.contains('@')
        || token.split_once(['=', ':']).is_some_and(|(name, _)| mentions_secret(name))
}

fn is_shown(token: &str, shown: Shown) -> bool {
    if SHELL_OPERATORS.contains(&token) {
        return true;
    }
    let rest = VARIABLE.replace_all(token, " ");
    if shown == Shown::Variables {
        return rest != token && rest.chars().all(|c| " \"',;".contains(c));
    }
    if let [b'-', letter] = token.as_bytes() {
        return letter.is_ascii_alphabetic();
    }
    let bare = rest.trim_matches(['"', '\'', '[', ']', ',']);
    if bare.split('/').next().is_some_and(|address| address.parse::<IpAddr>().is_ok()) {
        return bare.split_once('/').is_none_or(|(_, bits)| bits.parse::<u8>().is_ok());
    }
    let mut words = rest.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).peekable();
    // Generated passwords are short words between signs.
    let has_odd_signs = rest
        .replace("@sha256:", "")
        .replace("+@", "")
        .replace("-@", "")
        .contains(['!', '@', '#', '%', '&', '`']);
    if words.peek().is_none() {
        return rest != token || token.len() <= 3;
    }
    !has_odd_signs && words.all(|word| is_shown_word(word, shown))
}

fn is_shown_word(word: &str, shown: Shown) -> bool {
    let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
    let digits = word.len() - unit.len();
    if digits > 0 && unit.len() <= 2 && unit.chars().all(char::is_alphabetic) && shown < Shown::Names {
        return digits <= MAX_DIGITS;
    }
    let is_keyword = || {
        SHELL_WORDS.split_whitespace().any(|known| known.eq_ignore_ascii_case(word))
            || PublicWords::default().has(word)
    };
    match shown {
        Shown::Variables => false,
        Shown::Keywords => is_keyword(),
        Shown::Language => is_language(word) || is_keyword(),
        Shown::Names => true,
    }
}

fn is_language(word: &str) -> bool {
    if word.contains(|c: char| !c.is_ascii_alphabetic()) {
        return word.len() <= MAX_CODE_BYTES && !word.contains(char::is_uppercase);
    }
    let capitals = word.matches(char::is_uppercase).count();
    let is_abbreviation = word.len() <= MAX_CODE_BYTES && !word.contains(char::is_lowercase);
    word.len() <= MAX_WORD_BYTES && (is_abbreviation || word.len() >= capitals * 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ordinary_values_are_shown() {
        for (path, value) in [
            ("resources.requests.cpu", "100m"),
            ("auth.enabled", "false"),
            ("restart", "unless-stopped"),
            ("node_size", "cache.m7g.large"),
            ("spec.accessModes", "ReadWriteOnce"),
            ("ingress.cidr_blocks", "[\"10.0.0.0/8\", var.extra]"),
            ("memory_limit", "{{ '768M' if target_env == 'prod' else '384M' }}"),
            ("ports", "${EXPOSED_PORT}:${PORT}"),
            ("security_group_ids", "[module.web.group_id]"),
            ("auth_token", "var.token"),
            ("", "echo \"masterauth $PASSWORD\" >> /data/redis.conf"),
        ] {
            assert_eq!(shown_value(path, value).as_deref(), Some(value), "{path}");
        }
    }

    #[test]
    fn what_can_be_a_password_is_not() {
        for (path, value, expected) in [
            ("auth.password", "1234", None),
            ("auth_token", "swordfish", None),
            ("note", "hunter2", None),
            ("note", "x7$Kq!2@mZ", None),
            ("number", "123456789", None),
            ("user", "a:b@c", None),
            ("url", "redis://:redis@redis", None),
            ("environment.A", "swordfish", None),
            ("args", "redis", None),
            ("", "redis", None),
            ("", "requirepass redis", Some("requirepass …")),
            ("", "sentinel auth-pass mymaster 1234", Some("sentinel auth-pass …")),
            ("", "user default on >redis +@all", Some("user default on … +@all")),
            ("command", "redis-cli -a 1234 --hz 10", Some("redis-cli -a … --hz 10")),
            ("command", "--requirepass ${A:-redis} --hz=1", Some("--requirepass … --hz=1")),
        ] {
            assert_eq!(shown_value(path, value).as_deref(), expected, "{path}: {value}");
        }
    }
}
