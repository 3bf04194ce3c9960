//! Marks the passwords in files that are not specs, as they are read.
//!
//! There are two searches:
//!
//! - [`in_directives`] parses text as a redis.conf, and knows which arguments are passwords.
//! - [`in_any_file`] parses nothing. It finds passwords by the word before them, such as `--requirepass` or
//!   `DB_PASSWORD=`, in any mix of YAML, JSON and shell quoting. This covers probes, clients and other services.
//!
//! [`mark_in_file`] runs the second search on each file. [`add_config`] runs both on the configuration that was
//! assembled for a server, and traces each password back to the file where the user typed it.

use std::ops::Range;
use std::sync::LazyLock;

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
use cachewright_servers::text::acl::read_conf_user;
use cachewright_servers::text::conf::{Arg, ConfDirective, ConfDoc};
use cachewright_servers::text::shell::is_name_char;
use cachewright_servers::text::{ByteRange, code_lines};
use regex::Regex;

use super::pieces::range_in;
use crate::config_kind::is_directive;

const QUOTES: [char; 2] = ['"', '\''];
/// A name that matches may be that of a secret, but need not be: see `TOKEN_CACHE_PORT`.
const SECRET_NAME_PATTERN: &str = "pass|pwd|secret|token|credential|_key|apikey|auth$|pw$";
/// A name with one of these endings is certainly that of a password.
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
    find_passwords(text)
        .into_iter()
        .filter_map(without_reference)
        .map(|secret| range_in(text, secret))
        .collect()
}

/// The arguments that may be a password in the format of redis.conf.
pub(super) fn in_directives(doc: &ConfDoc) -> impl Iterator<Item = Range<usize>> {
    let lines = || doc.directives().map(|(_, line)| line);
    let wrapped = lines().zip(lines().skip(1)).filter(|(line, next)| is_wrapped_password(line, next));
    lines().flat_map(possible_passwords).chain(wrapped.map(|(_, next)| next.name.span.range()))
}

/// Whether `next` is a single word after a line that takes a password, as when an editor has wrapped a long line.
fn is_wrapped_password(line: &ConfDirective, next: &ConfDirective) -> bool {
    let takes_password = may_hold_secret(line.setting_name().trim_start_matches("sentinel "));
    takes_password && next.args.is_empty() && !is_directive(&next.setting_name())
}

/// Marks the value of a variable as a password if the name says that it is one. It then stays secret wherever it ends
/// up, even if it looks like a port or a keyword.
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

/// Replaces passwords that start with a digit by placeholders. Use it on the text for a fact about a container, such as
/// its memory limit or its host name: facts have no marks, so a number in one would count as public.
pub(crate) fn without_numeric_passwords(text: &MappedText) -> MappedText {
    if !text.is_secret() || !text.parts().any(|part| is_numeric_password(&part)) {
        return text.clone();
    }
    let mut result = MappedText::default();
    for part in text.parts() {
        if is_numeric_password(&part) {
            result.push(&MappedText::unknown("PASSWORD", part.span()));
        } else {
            result.push(&part);
        }
    }
    result
}

fn is_numeric_password(part: &MappedText) -> bool {
    // `with_public` removes every mark except that of a password.
    part.starts_with(|c: char| c.is_ascii_digit())
        && part.with_public(std::iter::once(0..part.len())).is_secret()
}

/// Adds text that a server reads as a source. Its passwords are marked there, and where the user typed them.
pub(crate) fn add_config(
    text: &MappedText,
    doc: &ConfDoc,
    syntax: Syntax,
    sources: &mut Sources,
) -> SourceId {
    let id = sources.add_mapped(text, syntax);
    let mut ranges: Vec<Range<usize>> =
        find_passwords(text).into_iter().map(|secret| range_in(text, secret)).collect();
    ranges.extend(secret_spans_in_conf(id, sources.get(id)).into_iter().map(Span::range));
    ranges.extend(in_directives(doc));
    if !ranges.is_empty() {
        // First in the user's files, where the name of a primary must stay readable.
        let names = names_before_passwords(doc);
        let passwords =
            ranges.iter().map(|range| without_leading_name(range, &names)).filter(|range| !range.is_empty());
        let typed: Vec<Span> = passwords.flat_map(|range| as_written(&text.slice(range), sources)).collect();
        sources.mark_secrets(typed);
        // Then in the server's own text.
        sources.replace_mapped(id, &text.with_secrets(ranges));
    }
    id
}

/// The part of `range` after the name that it starts in, if it starts in one of `names`.
fn without_leading_name(range: &Range<usize>, names: &[Range<usize>]) -> Range<usize> {
    match names.iter().find(|name| name.contains(&range.start)) {
        Some(name) => name.end.min(range.end)..range.end,
        None => range.clone(),
    }
}

/// The name in each `sentinel auth-pass NAME PASSWORD`, if a `monitor` line has it too. Both lines may take it from one
/// variable, which must then stay readable.
fn names_before_passwords(doc: &ConfDoc) -> Vec<Range<usize>> {
    primary_names(doc, "sentinel auth-pass")
        .filter(|name| primary_names(doc, "sentinel monitor").any(|monitored| monitored.value == name.value))
        .map(|name| name.span.range())
        .collect()
}

/// The name of the primary in each line that sets a sentinel's `setting`.
fn primary_names<'d>(doc: &'d ConfDoc, setting: &'static str) -> impl Iterator<Item = &'d Arg> {
    let lines = doc.directives().map(|(_, line)| line);
    lines.filter(move |line| line.setting_name() == setting && line.args.len() > 2).map(|line| &line.args[1])
}

/// Whether an argument is where a password goes. `setting` is the line's [`ConfDirective::setting_name`].
///
/// `index` counts from the second word of the line, so in `sentinel auth-pass NAME PASSWORD` the password is at 2.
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

/// Every argument that may be a password, even if the server rejects the line. Arguments are counted as in
/// [`is_password`].
fn possible_passwords(line: &ConfDirective) -> Vec<Range<usize>> {
    let setting = line.setting_name();
    let args_from = |first: usize| line.args.iter().skip(first).map(|arg| arg.span.range()).collect();
    match setting.strip_prefix("sentinel ") {
        Some(name) if may_hold_secret(name) => args_from(1),
        // A surplus argument after a user name is probably its password, as in `AUTH USER PASSWORD`.
        Some(AUTH_USER) => args_from(3),
        Some(SENTINEL_USER) => args_from(2),
        None if setting == MASTERUSER || setting == PRIMARYUSER => args_from(1),
        None if setting == USER => {
            let passwords = line.args.iter().filter(|arg| is_acl_password(&arg.value)).map(|arg| arg.span);
            // An invalid rule may be a password that is missing its `>`.
            let errors = read_conf_user(line).into_iter().flat_map(|user| user.rules.errors);
            passwords.chain(errors.map(|error| error.span)).map(ByteRange::range).collect()
        }
        None if may_hold_secret(&setting) => args_from(0),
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
            // Text that is no exact copy, as after unquoting. It may also be an image's default, which the user did
            // not type.
            Provenance::Derived => {
                let appears_in_file =
                    written.contains(part.trim_matches(QUOTES)) && part.contains(char::is_alphanumeric);
                let is_escape = written.starts_with('\\');
                appears_in_file || is_escape
            }
            Provenance::Confidential | Provenance::Unknown => false,
        };
        if is_typed && let Some(secret) = without_reference(&written) {
            spans.push(written.slice_ref(secret).span());
        }
    }
    spans
}

/// The part of a value that is secret. `None` for `$NAME` and `$(cat FILE)`, and only the default of `${NAME:-default}`.
fn without_reference(value: &str) -> Option<&str> {
    let Some(reference) = value.trim_matches(['"', '\'', '\\']).strip_prefix('$') else { return Some(value) };
    // Compose writes `$$` for a `$` that the shell expands.
    let reference = reference.trim_start_matches('$');
    if let Some(inner) = reference.strip_circumfix('{', '}') {
        let operator = inner.trim_start_matches(is_name_char).trim_start_matches(':');
        // `${NAME}` and `${NAME:?message}` have no default.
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
    // This runs for each word of each file.
    static SECRET_NAME: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(&format!("(?i-u){SECRET_NAME_PATTERN}")).expect("the pattern is valid"));
    let is_reference = |name: String| REFERENCE_ENDINGS.iter().any(|ending| name.ends_with(ending));
    SECRET_NAME.is_match(name) && !is_reference(name.to_ascii_lowercase())
}

/// The parts of `text` that look like passwords: trailing comments that mention a secret, and what [`announced_by`]
/// finds after each word.
fn find_passwords(text: &str) -> Vec<&str> {
    let has_letter = |word: &&str| word.contains(|c: char| c.is_ascii_alphabetic());
    let mut secrets = Vec::new();
    for line in code_lines(text) {
        let trailing_comment = line.find(" #").map(|start| &line[start + 1..]);
        secrets.extend(trailing_comment.filter(|comment| mentions_secret(comment)));

        for word in line.split(|c: char| !is_name_char(c) && c != '-').filter(has_letter) {
            let Range { start, end } = range_in(text, word);
            let before = &text[text.ceil_char_boundary(start.saturating_sub(MAX_COMMAND_BYTES))..start];
            let after = &text[end..text.floor_char_boundary(end + MAX_COMMAND_BYTES)];
            secrets.extend(announced_by(word, before, after));
        }
    }
    secrets.retain(|secret| !NOT_PASSWORDS.contains(secret));
    secrets
}

/// The passwords that follow `word`. `before` and `after` are the text around it.
///
/// The word can be the scheme of a URL, the name in `${NAME:-default}`, the name in an assignment, or a command or
/// option that takes a password. They are tried in this order.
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

    match word.to_ascii_lowercase().trim_start_matches("--") {
        // `-a` means something else to most other programs.
        "-a" if before.contains("-cli") || before.contains("-benchmark") => {
            arguments(after).take(1).collect()
        }
        // `AUTH [USER] PASSWORD`: either word can be the password.
        "auth" => operands(after).take(2).collect(),
        USER | "setuser" => {
            let rules = operands(after).flat_map(|rules| rules.split(' '));
            rules.filter_map(|rule| rule.trim_start_matches('\\').strip_prefix(['>', '<', '#'])).collect()
        }
        // We do not know the arguments of a module, so any of them can be a password.
        LOADMODULE => operands(after).skip(1).collect(),
        // The new name of a command is often meant to be secret. Sentinel has the primary's name first.
        RENAME_COMMAND if before.trim_end().ends_with("sentinel") => {
            operands(after).skip(2).take(1).collect()
        }
        RENAME_COMMAND | AUTH_PASS => operands(after).skip(1).take(1).collect(),
        name if is_secret_name(name) => {
            // An option such as `--no-auth-warning` takes no value. A Dockerfile has `ENV NAME value`.
            let is_option = word.starts_with("--") && !name.starts_with("no-");
            let takes_value = is_secret_directive(name) || is_option || before.ends_with("ENV ");
            if takes_value { operands(after).take(1).collect() } else { Vec::new() }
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
    let is_secret = is_secret_name(name) || (name == "value" && has_secret_sibling(before, after));
    if !is_secret {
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

/// Whether the `name:` key beside a `value:` key names a secret, as in the `env` of a Kubernetes container.
fn has_secret_sibling(before: &str, after: &str) -> bool {
    let lines_before = before.rsplit('\n').take(2);
    // A dash starts the next variable.
    let lines_after = after.lines().take(2).filter(|line| !line.contains("- "));
    let mut names = lines_before.chain(lines_after).flat_map(|line| line.split("name: ").skip(1));
    names.any(|name| is_secret_name(split_word(name).0))
}

/// The [`arguments`] up to the next long option or shell operator.
fn operands(after: &str) -> impl Iterator<Item = &str> {
    arguments(after).take_while(|argument| !argument.starts_with(['|', ';']) && !argument.starts_with("--"))
}

/// The words or list items after a word, up to the end of the command.
fn arguments(after: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(next_argument(after), |(_, rest)| next_argument(rest))
        .map(|(word, _)| word)
        .take(MAX_ARGUMENTS)
}

/// The argument that follows a word, and the text after that argument. `None` at the end of the command.
fn next_argument(after: &str) -> Option<(&str, &str)> {
    // Skip the closing quote of the previous word, the separators, and a `\` that continues the line.
    let gap = after.trim_start_matches(QUOTES);
    let same_line = gap.trim_start_matches([' ', '\t', '\r', ',']);
    let Some(next_line) = same_line.trim_start_matches(['\\', '\r']).strip_prefix('\n').map(str::trim_start)
    else {
        let is_end = same_line.is_empty() || same_line.starts_with(']');
        return if is_end { None } else { Some(split_word(same_line)) };
    };
    match next_line.strip_prefix("- ") {
        // The next item of a YAML list. Without quotes, it is the whole line.
        Some(item) if item.starts_with(QUOTES) => Some(split_word(item)),
        Some(item) => Some(item.split_at(item.find(['\r', '\n']).unwrap_or(item.len()))),
        // A JSON array or a shell command that continues on the next line.
        None if gap.starts_with(',') || same_line.starts_with('\\') => Some(split_word(next_line)),
        None => None,
    }
}

/// The offset of the quote that ends a word. A quote that is escaped, or that more letters follow, does not end it.
fn closing_quote(text: &str, quote: &str) -> Option<usize> {
    text.match_indices(quote).map(|(offset, _)| offset).find(|&offset| {
        let is_escaped = text[..offset].ends_with('\\');
        let word_continues =
            text[offset + quote.len()..].trim_start_matches(QUOTES).starts_with(char::is_alphanumeric);
        !is_escaped && !word_continues
    })
}

/// The first word without its quotes, and the rest.
fn split_word(text: &str) -> (&str, &str) {
    let line = text.lines().next().unwrap_or_default();
    // The quote can be `\"`, in a command that is itself inside a quoted string.
    if let Some(quote) = ["\\\"", "\"", "'"].into_iter().find(|quote| line.starts_with(quote)) {
        let inner = &line[quote.len()..];
        let end = closing_quote(inner, quote).unwrap_or(inner.len());
        return (&inner[..end], &text[line.len().min(end + 2 * quote.len())..]);
    }

    // `${…}` and `$(…)` are one word, even with spaces inside.
    let reference_end = match line.trim_start_matches('$').chars().next() {
        Some('{') if line.starts_with('$') => line.find('}'),
        Some('(') if line.starts_with('$') => line.find(')'),
        _ => None,
    };
    let start = reference_end.map_or(0, |end| end + 1);
    // An unquoted word ends at a space, or at the `","` of a JSON array. Punctuation at its end belongs to the list
    // or the command around it.
    let tail = line[start..].split([' ', '\t']).next().unwrap_or_default();
    let tail = tail.split("\",\"").next().unwrap_or_default();
    text.split_at(start + tail.trim_end_matches(['"', '\'', ',', ']', '}', ';']).len())
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::MASK;

    use super::*;

    /// `§` is replaced by a password, and everything else must stay readable.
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
            let mut sources = Sources::default();
            let text = pattern.replace('§', "a,b#1");
            let id = sources.add("a", &text);
            mark_in_file(id, &mut sources);
            let shown = sources.quote(Sources::span(id, 0..text.len()));
            assert_eq!(shown, pattern.replace("§ §", "§").replace('§', MASK));
        }
    }
}
