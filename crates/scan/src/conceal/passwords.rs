//! Marks the passwords in files that are not specs, as they are read.
//!
//! A server's own passwords are found in the text that it reads, and traced back. Those of probes, clients and other
//! services are found by the words before them, in any mix of YAML, JSON and shell quoting.

use std::ops::Range;

use cachewright_diagnostic::{MappedText, Provenance, SourceId, Sources, Span, Syntax};
use cachewright_model::spec::is_env_var;
use cachewright_model::spec::secrets::{
    is_secret_directive, may_hold_secret, mentions_secret, secret_spans_in_conf,
};
use cachewright_servers::catalog::secret_setting_names;
use cachewright_servers::names::{
    AUTH_PASS, AUTH_USER, LOADMODULE, MASTERAUTH, MASTERUSER, PRIMARYUSER, RENAME_COMMAND, REQUIREPASS,
    SENTINEL_USER, USER,
};
use cachewright_servers::text::acl::{AclRule, read_conf_user};
use cachewright_servers::text::conf::{Arg, ConfDirective, ConfDoc};
use cachewright_servers::text::shell::is_name_char;
use cachewright_servers::text::{ByteRange, code_lines};

use super::pieces::range_in;
use crate::ExistingServer;
use crate::config_kind::is_directive;

const QUOTES: [char; 2] = ['"', '\''];
const SECRET_NAME_PARTS: [&str; 7] = ["pass", "pwd", "secret", "token", "credential", "_key", "apikey"];
/// Those parts only raise a suspicion, as in `TOKEN_CACHE_PORT`. A name with one of these endings leaves no doubt.
const PASSWORD_NAME_ENDINGS: [&str; 8] =
    ["password", "passwd", "_pass", REQUIREPASS, MASTERAUTH, "_pwd", "_secret", "_token"];
/// Booleans, and the headers of YAML block scalars.
const NOT_PASSWORDS: [&str; 9] = ["", "|", ">", "|-", ">-", "yes", "no", "true", "false"];
/// A name with such an ending says where a secret is, not what it is.
const REFERENCE_ENDINGS: [&str; 7] =
    ["file", "name", "ref", "path", "secrets", "existingsecret", "empty_password"];
/// How far a command's arguments are followed. It keeps the search linear.
const MAX_COMMAND_BYTES: usize = 2000;
const MAX_ARGUMENTS: usize = 32;

/// Marks the passwords in a file that was just added. Call it before any text is taken from the file.
pub(crate) fn mark_in_file(id: SourceId, sources: &mut Sources) {
    let ranges = in_any_file(&sources.get(id).text);
    sources.mark_secrets(ranges.into_iter().map(|range| Sources::span(id, range)));
}

/// The passwords that the words before them give away, in any format.
pub(super) fn in_any_file(text: &str) -> Vec<Range<usize>> {
    find(text).into_iter().filter_map(without_reference).map(|secret| range_in(text, secret)).collect()
}

/// The arguments that may be a password in the format of redis.conf.
pub(super) fn in_directives(doc: &ConfDoc) -> impl Iterator<Item = Range<usize>> {
    let lines = || doc.directives().map(|(_, line)| line);
    let wrapped = lines().zip(lines().skip(1)).filter(|(line, next)| is_wrapped_password(line, next));
    lines().flat_map(possible_passwords).chain(wrapped.map(|(_, next)| next.name.span.range()))
}

/// Whether `next` is a word alone after a line that takes a password, as when an editor has wrapped that.
fn is_wrapped_password(line: &ConfDirective, next: &ConfDirective) -> bool {
    let takes_password = may_hold_secret(line.setting_name().trim_start_matches("sentinel "));
    takes_password && next.args.is_empty() && !is_directive(&next.setting_name())
}

/// The value of a variable. If the name says that it is a password, it stays one wherever it ends up, and even if it
/// looks like a port or a keyword.
pub(crate) fn mark_variable(name: &str, value: MappedText) -> MappedText {
    let name = name.to_ascii_lowercase();
    let is_password_name = PASSWORD_NAME_ENDINGS.iter().any(|ending| name.ends_with(ending));
    // Such a variable can also be a switch, as `ALLOW_EMPTY_PASSWORD` is, or hold the whole option.
    let is_switch = NOT_PASSWORDS.iter().any(|word| value.eq_ignore_ascii_case(word));
    let is_option = value.trim_start().starts_with("--") || value.split_whitespace().any(is_secret_directive);
    if is_password_name && !is_switch && !is_option {
        value.with_passwords(std::iter::once(0..value.len()))
    } else {
        value
    }
}

/// Text for a fact about a container, such as its memory limit or its host name. Facts have no marks, and a number passes
/// for public, so a password that looks like one becomes unknown.
pub(crate) fn without_numeric_passwords(text: &MappedText) -> MappedText {
    let is_numeric_password = |part: &MappedText| {
        // Only the mark of a password cannot be removed.
        part.starts_with(|c: char| c.is_ascii_digit())
            && part.with_public(std::iter::once(0..part.len())).is_secret()
    };
    if !text.is_secret() || !text.parts().any(|part| is_numeric_password(&part)) {
        return text.clone();
    }
    let mut result = MappedText::default();
    for part in text.parts() {
        result.push(&if is_numeric_password(&part) {
            MappedText::unknown("PASSWORD", part.span())
        } else {
            part
        });
    }
    result
}

/// Adds text that a server reads as a source. Its passwords are marked there, and where the user typed them.
pub(crate) fn add_config(
    text: &MappedText,
    doc: &ConfDoc,
    syntax: Syntax,
    sources: &mut Sources,
) -> SourceId {
    let id = sources.add_mapped(text, syntax);
    let mut ranges: Vec<Range<usize>> = find(text).into_iter().map(|secret| range_in(text, secret)).collect();
    ranges.extend(secret_spans_in_conf(id, sources.get(id)).into_iter().map(Span::range));
    ranges.extend(in_directives(doc));
    if !ranges.is_empty() {
        let names = names_before_passwords(doc);
        let after_name = |range: &Range<usize>| match names.iter().find(|name| name.contains(&range.start)) {
            Some(name) => name.end.min(range.end)..range.end,
            None => range.clone(),
        };
        let typed = ranges.iter().map(after_name).filter(|range| !range.is_empty());
        let typed: Vec<Span> = typed.flat_map(|range| as_written(&text.slice(range), sources)).collect();
        sources.mark_secrets(typed);
        sources.replace_mapped(id, &text.with_secrets(ranges));
    }
    id
}

/// The name in each `sentinel auth-pass NAME PASSWORD`, if a `monitor` line has it too. Both lines may take it from one
/// variable, which must then stay readable.
fn names_before_passwords(doc: &ConfDoc) -> Vec<Range<usize>> {
    let names = |setting: &'static str| {
        let lines = doc.directives().map(|(_, line)| line);
        lines
            .filter(move |line| line.setting_name() == setting && line.args.len() > 2)
            .map(|line| &line.args[1])
    };
    let is_monitored = |name: &&Arg| names("sentinel monitor").any(|other| other.value == name.value);
    names("sentinel auth-pass").filter(is_monitored).map(|name| name.span.range()).collect()
}

/// Whether an argument is where a password goes. `setting` is the line's [`ConfDirective::setting_name`].
pub(crate) fn is_password(setting: &str, index: usize, arg: &Arg) -> bool {
    match setting {
        USER => index > 0 && is_acl_password(&arg.value),
        "sentinel auth-pass" => index == 2,
        "sentinel sentinel-pass" => index == 1,
        _ => index == 0 && secret_setting_names().any(|name| name == setting),
    }
}

/// Whether an ACL rule adds or removes a password or its hash.
pub(super) fn is_acl_password(rule: &[u8]) -> bool {
    rule.first().is_some_and(|first| b"><#!".contains(first))
}

impl ExistingServer {
    /// The arguments and ACL rules that are a password or its hash.
    pub(crate) fn password_spans(&self) -> Vec<Span> {
        let mut spans = Vec::new();
        for (source, line) in self.lines() {
            let setting = line.setting_name();
            let args = line.args.iter().enumerate().filter(|(index, arg)| is_password(&setting, *index, arg));
            spans.extend(args.map(|(_, arg)| Sources::span(source, arg.span.range())));
        }
        if let Some((source, file)) = &self.acl_file {
            let rules = file.users().flat_map(|(_, user)| &user.rules.rules);
            let rules =
                rules.filter(|rule| matches!(rule.rule, AclRule::AddPassword(_) | AclRule::AddHash(_)));
            spans.extend(rules.map(|rule| Sources::span(*source, rule.span.range())));
        }
        spans
    }
}

/// Every argument that may be a password, even if the server rejects the line.
fn possible_passwords(line: &ConfDirective) -> Vec<Range<usize>> {
    let setting = line.setting_name();
    let ranges = |first: usize| line.args.iter().skip(first).map(|arg| arg.span.range()).collect();
    match setting.strip_prefix("sentinel ") {
        Some(name) if may_hold_secret(name) => ranges(1),
        // As in `AUTH USER PASSWORD`.
        Some(AUTH_USER) => ranges(3),
        Some(SENTINEL_USER) => ranges(2),
        None if setting == MASTERUSER || setting == PRIMARYUSER => ranges(1),
        None if setting == USER => {
            let passwords = line.args.iter().filter(|arg| is_acl_password(&arg.value)).map(|arg| arg.span);
            // An invalid rule may be a password that is missing its `>`.
            let errors = read_conf_user(line).into_iter().flat_map(|user| user.rules.errors);
            passwords.chain(errors.map(|error| error.span)).map(ByteRange::range).collect()
        }
        None if may_hold_secret(&setting) => ranges(0),
        _ => Vec::new(),
    }
}

/// Where the user typed a password. References to one, such as `${PASSWORD}`, stay readable.
fn as_written(password: &MappedText, sources: &Sources) -> Vec<Span> {
    let mut spans = Vec::new();
    for part in password.parts() {
        let written = sources.mapped(part.span());
        let is_typed = match part.provenance() {
            Provenance::Verbatim => true,
            Provenance::Derived => {
                written.contains(part.trim_matches(QUOTES)) && part.contains(char::is_alphanumeric)
                    || written.starts_with('\\')
            }
            Provenance::Confidential | Provenance::Unknown => false,
        };
        if is_typed && let Some(secret) = without_reference(&written) {
            spans.push(written.slice_ref(secret).span());
        }
    }
    spans
}

/// The secret part of a value: nothing of `$NAME` and `$(cat FILE)`, and the default of `${NAME:-default}`.
fn without_reference(value: &str) -> Option<&str> {
    let Some(reference) = value.trim_matches(['"', '\'', '\\']).strip_prefix('$') else { return Some(value) };
    let reference = reference.trim_start_matches('$');
    if let Some(inner) = reference.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        let operator = inner.trim_start_matches(is_name_char).trim_start_matches(':');
        let is_required = operator.is_empty() || operator.starts_with('?');
        if is_required {
            return None;
        }
        return Some(operator.strip_prefix(['-', '=']).unwrap_or(value));
    }
    let name = reference.trim_matches(['(', ')']);
    // A password can start with `$` too, so only a name in upper case counts as a variable.
    let is_variable = is_env_var(name) && !name.contains(char::is_lowercase);
    (!is_variable && !reference.starts_with("(cat ")).then_some(value)
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let is_secret = SECRET_NAME_PARTS.iter().any(|part| name.contains(part))
        || name.ends_with("auth")
        || name.ends_with("pw");
    is_secret && !REFERENCE_ENDINGS.iter().any(|ending| name.ends_with(ending))
}

/// The parts of `text` that look like passwords.
fn find(text: &str) -> Vec<&str> {
    let mut secrets = Vec::new();
    for line in code_lines(text) {
        secrets.extend(
            line.find(" #").map(|start| &line[start + 1..]).filter(|comment| mentions_secret(comment)),
        );
        for word in line.split(|c: char| !is_name_char(c) && c != '-').filter(|word| !word.is_empty()) {
            let start = range_in(text, word).start;
            let (before, after) = (&text[..start], &text[start + word.len()..]);
            let before = &before[before.ceil_char_boundary(start.saturating_sub(MAX_COMMAND_BYTES))..];
            secrets.extend(announced_by(
                word,
                before,
                &after[..after.floor_char_boundary(MAX_COMMAND_BYTES)],
            ));
        }
    }
    secrets.retain(|secret| !NOT_PASSWORDS.contains(secret));
    secrets
}

/// The passwords that follow a word.
fn announced_by<'t>(word: &str, before: &str, after: &'t str) -> Vec<&'t str> {
    if let Some(url) = after.strip_prefix("://") {
        return url_password(url).into_iter().collect();
    }
    if before.ends_with("${") {
        return secret_default(word, after).into_iter().collect();
    }
    if after.starts_with('=') || after.trim_start_matches(QUOTES).starts_with(": ") {
        return assigned_secret(word, before, after).into_iter().collect();
    }
    // A variable, the end of a path or the start of a longer word is not a command or an option.
    if before.ends_with(['$', '/']) || !after.starts_with([' ', '\t', '\r', '\n', '"', '\'', ',']) {
        return Vec::new();
    }

    let arguments = || arguments(after);
    let operands = || {
        arguments().take_while(|argument| !argument.starts_with(['|', ';']) && !argument.starts_with("--"))
    };
    let is_client = || before.contains("-cli") || before.contains("-benchmark");
    match word.to_ascii_lowercase().trim_start_matches("--") {
        // `-a` means something else to most other programs.
        "-a" if is_client() => arguments().take(1).collect(),
        // `AUTH [USER] PASSWORD`: either word can be the password.
        "auth" => operands().take(2).collect(),
        USER | "setuser" => {
            let passwords = operands().flat_map(|rules| rules.split(' '));
            passwords.filter_map(|rule| rule.trim_start_matches('\\').strip_prefix(['>', '<', '#'])).collect()
        }
        // We do not know the arguments of a module, so any of them can be a password.
        LOADMODULE => operands().skip(1).collect(),
        // The new name of a command is often meant to be secret. Sentinel has the primary's name first.
        RENAME_COMMAND if before.trim_end().ends_with("sentinel") => operands().skip(2).take(1).collect(),
        RENAME_COMMAND | AUTH_PASS => operands().skip(1).take(1).collect(),
        name if !is_secret_name(name) => Vec::new(),
        name if is_secret_directive(name)
            || word.starts_with("--") && !name.starts_with("no-")
            || before.ends_with("ENV ") =>
        {
            operands().take(1).collect()
        }
        _ => Vec::new(),
    }
}

/// The password in `user:password@host`. Without a colon, all of the login counts.
fn url_password(after_scheme: &str) -> Option<&str> {
    let url = after_scheme.split(char::is_whitespace).next()?;
    let (login, _host) = url.rsplit_once('@')?;
    Some(login.split_once(':').map_or(login, |(_user, password)| password))
}

/// The default in `${NAME:-default}`, if the name is that of a secret.
fn secret_default<'t>(name: &str, after: &'t str) -> Option<&'t str> {
    if !is_secret_name(name) {
        return None;
    }
    let default = after.trim_start_matches(':').strip_prefix(['-', '='])?;
    default.split(['}', '\n']).next()
}

/// The value in `NAME=value` or `NAME: value`, if the name is that of a secret.
fn assigned_secret<'t>(name: &str, before: &str, after: &'t str) -> Option<&'t str> {
    // Kubernetes puts the name of a variable into a key of its own.
    let has_secret_sibling = || {
        let lines =
            before.rsplit('\n').take(2).chain(after.lines().take(2).filter(|line| !line.contains("- ")));
        lines.flat_map(|line| line.split("name: ").skip(1)).any(|rest| is_secret_name(split_word(rest).0))
    };
    if !(is_secret_name(name) || name == "value" && has_secret_sibling()) {
        return None;
    }
    let value = after.split_once(['=', ':'])?.1.lines().next()?;
    let value = if after.starts_with('=') { value } else { value.trim_start() };
    let prefix = before.rsplit('\n').next()?.trim_matches([' ', '-', '"', '\'']);
    // An unquoted value on a line of its own, as in YAML or an env file, can contain spaces.
    let fills_line = prefix.is_empty() && !value.starts_with(['"', '\'', '$']);
    let value = if fills_line { value.trim_end().trim_end_matches(QUOTES) } else { split_word(value).0 };
    // After a colon, a bracket starts a nested map or list.
    (after.starts_with('=') || !value.starts_with(['{', '['])).then_some(value)
}

/// The words or list items after a word, up to the end of the command.
fn arguments(after: &str) -> impl Iterator<Item = &str> {
    let mut rest = after;
    let next = move || {
        let gap = rest.trim_start_matches(QUOTES);
        let on_line = gap.trim_start_matches([' ', '\t', '\r', ',']);
        let next_line = on_line.trim_start_matches(['\\', '\r']).strip_prefix('\n').map(str::trim_start);
        let word;
        (word, rest) = match next_line.map(|line| (line, line.strip_prefix("- "))) {
            // The next item of a YAML list. Without quotes, it is the whole line.
            Some((_, Some(item))) if item.starts_with(QUOTES) => split_word(item),
            Some((_, Some(item))) => item.split_at(item.find(['\r', '\n']).unwrap_or(item.len())),
            // A JSON array or a shell command that continues on the next line.
            Some((line, None)) if gap.starts_with(',') || on_line.starts_with('\\') => split_word(line),
            None if !on_line.is_empty() && !on_line.starts_with(']') => split_word(on_line),
            _ => return None,
        };
        Some(word)
    };
    std::iter::from_fn(next).take(MAX_ARGUMENTS)
}

/// The first word without its quotes, and the rest.
fn split_word(text: &str) -> (&str, &str) {
    let line = text.lines().next().unwrap_or_default();
    if let Some(quote) = ["\\\"", "\"", "'"].into_iter().find(|quote| line.starts_with(quote)) {
        let inner = &line[quote.len()..];
        let ends_word = |end: &usize| {
            !inner[..*end].ends_with('\\')
                && !inner[end + quote.len()..].trim_start_matches(QUOTES).starts_with(char::is_alphanumeric)
        };
        let end = inner.match_indices(quote).map(|(end, _)| end).find(ends_word).unwrap_or(inner.len());
        return (&inner[..end], &text[line.len().min(end + 2 * quote.len())..]);
    }

    // `${…}` and `$(…)` are one word, even with spaces inside.
    let reference_end = match line.trim_start_matches('$').chars().next() {
        Some('{') if line.starts_with('$') => line.find('}'),
        Some('(') if line.starts_with('$') => line.find(')'),
        _ => None,
    };
    let start = reference_end.map_or(0, |end| end + 1);
    let tail = line[start..].split([' ', '\t']).next().unwrap_or_default();
    let tail = tail.split("\",\"").next().unwrap_or_default();
    text.split_at(start + tail.trim_end_matches(['"', '\'', ',', ']', '}', ';']).len())
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::MASK;

    use super::*;

    /// `§` stands for a password, and everything else must stay readable.
    #[test]
    fn exactly_the_passwords_are_masked() {
        for pattern in [
            r#"args: ["--requirepass §", "--hz", "1"]"#,
            r#"["--masterauth","§","--hz"]"#,
            "- --requirepass\n- § §\n- --hz\n",
            "command: redis-server --requirepass ${A:-§} --masterauth \"$$A\" --hz 1",
            "redis-server --requirepass $(cat /run/a) --masterauth ${A:?set it}",
            r#"test: "redis-cli --no-auth-warning -a \"§\" ping""#,
            "test: [CMD, redis-cli, --pass, §, ping]",
            "redis-cli ACL SETUSER app on '>§' +get",
            "environment: {DB_PASSWORD: §, API_TOKEN: '§ §', HZ: 1}",
            "- REDIS_PASSWORD=§ §\n- REDIS_PASSWORD_FILE=/run/a\n- ALLOW_EMPTY_PASSWORD=1",
            "- name: HZ\n  value: 1\n- name: REDISCLI_AUTH\n  value: §\n",
            "URL=redis://app:§@cache/0 OTHER=${DB_PASS:-§}",
            "loadmodule a.so §\nrename-command CONFIG §\nsentinel auth-pass main §\nhz 1",
            "ENV REDIS_PASSWORD §",
        ] {
            let (mut sources, text) = (Sources::default(), pattern.replace('§', "a,b#1"));
            let id = sources.add("a", &text);
            mark_in_file(id, &mut sources);
            let shown = sources.quote(Sources::span(id, 0..text.len()));
            assert_eq!(shown, pattern.replace("§ §", "§").replace('§', MASK));
        }
    }
}
