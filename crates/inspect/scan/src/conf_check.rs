//! Validates a whole redis.conf or sentinel.conf as a server would: each line, then their combinations. This module
//! knows the order in which servers read lines, and delegates the validation of values, ACL rules and combinations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cachewright_model::users;
use cachewright_model::users::AclRuleError;
use cachewright_servers::catalog;
use cachewright_servers::catalog::sentinel::{
    SentinelDirective, SentinelRepeat, SentinelScope, directive as sentinel_directive,
};
use cachewright_servers::catalog::{Directive, SpecialSyntax, Target, acl};
use cachewright_servers::names::{
    ANNOUNCE_HOSTNAMES, ANNOUNCE_IP, ANNOUNCE_PORT, CURRENT_EPOCH, DENY_SCRIPTS_RECONFIG, MONITOR, MYID,
    RESOLVE_HOSTNAMES, SENTINEL_PASS, SENTINEL_USER, USER,
};
use cachewright_servers::text::acl::read_conf_user;
use cachewright_servers::text::conf::{Arg, ConfDirective, ConfDoc, ConfLineKind};
use cachewright_servers::text::{ByteRange, SyntaxErrorKind};
use cachewright_servers::value::{
    CommandRenames, FailureStage, FileSettings, HostnamePolicy, RenameError, StartupError,
    UnknownDirectiveOutcome, Validation, Value, ValueError, combine_lines, file_rules,
    unknown_directive_outcome, validate_directive, validate_sentinel,
};

/// The kind of server that reads the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerMode {
    /// A Redis or Valkey server that holds data.
    Server,
    /// A server started as a Sentinel.
    Sentinel,
}

/// Why a line is rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LineError {
    /// The line cannot be split into arguments.
    Syntax(SyntaxErrorKind),
    /// No version has such a directive.
    UnknownDirective(UnknownDirectiveOutcome),
    /// The arguments are rejected.
    InvalidValue(ValueError),
    /// A `user` line has a syntax error.
    UserSyntax(SyntaxErrorKind),
    /// A rule of a user is rejected.
    InvalidAclRule(AclRuleError),
    /// A `rename-command` is rejected.
    Rename(RenameError),
    /// Sentinel has no such directive.
    UnknownSentinelDirective,
    /// A Sentinel line is about a primary without a `monitor` line.
    NoSuchPrimary,
    /// A second `monitor` line for the same primary.
    DuplicatePrimary,
}

impl LineError {
    /// Whether the server stops at the line; otherwise, it fails later.
    pub(crate) fn stops_the_parser(&self) -> bool {
        match self {
            LineError::UnknownDirective(unknown) => *unknown == UnknownDirectiveOutcome::Fatal,
            LineError::InvalidValue(reason) => reason.stage() == FailureStage::Parse,
            _ => true,
        }
    }
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LineError::Syntax(problem) | LineError::UserSyntax(problem) => problem.fmt(f),
            LineError::UnknownDirective(UnknownDirectiveOutcome::Fatal) => {
                f.write_str("no version has this directive")
            }
            LineError::UnknownDirective(_) => {
                f.write_str("no version has this directive, but a module might")
            }
            LineError::InvalidValue(reason) => reason.fmt(f),
            LineError::InvalidAclRule(problem) => problem.fmt(f),
            LineError::Rename(problem) => problem.fmt(f),
            LineError::UnknownSentinelDirective => f.write_str("Sentinel has no such directive"),
            LineError::NoSuchPrimary => f.write_str("no `monitor` line declares this primary"),
            LineError::DuplicatePrimary => f.write_str("another `monitor` line declares this primary"),
        }
    }
}

/// The verdict on one line that is neither blank nor a comment.
#[derive(Debug, Clone)]
pub struct LineVerdict {
    /// The 1-based line number, as in the server's error messages.
    pub line: usize,
    /// The span of the line, or of the rejected part.
    pub span: ByteRange,
    /// The directive, if the engine has it.
    pub directive: Option<&'static Directive>,
    /// How the versions treat its arguments, if they were validated.
    pub validation: Option<Validation>,
    /// Why the line is rejected. `None` if it is accepted.
    pub problem: Option<LineError>,
}

/// The verdict on a file.
#[derive(Debug, Clone)]
pub struct ConfVerdict {
    /// Each line that is neither blank nor a comment, in order.
    pub lines: Vec<LineVerdict>,
    /// The effective values of directives with a single value whose lines are all accepted.
    pub settings: FileSettings,
    /// Combinations with which the server does not start.
    pub startup_errors: Vec<StartupError>,
    /// The index in `lines` of the error that the server reports: the first in the order in which it processes lines.
    first_rejection_index: Option<usize>,
}

impl ConfVerdict {
    /// Whether a server starts with the file, as far as it depends on the file.
    pub fn is_accepted(&self) -> bool {
        self.startup_errors.is_empty() && self.lines.iter().all(|line| line.problem.is_none())
    }

    /// The line at which the server stops.
    pub fn first_rejection(&self) -> Option<&LineVerdict> {
        self.first_rejection_index.and_then(|index| self.lines.get(index))
    }
}

/// Validates a whole file, for every version of the target. Included files are not followed, and nothing that depends
/// on the machine (paths, addresses, modules) is checked.
///
/// The steps are those of a server: each line in order, then the `sentinel` lines, then the combinations of settings.
///
/// Sources: loadServerConfigFromString (config.c) and, for the order of Sentinel's lines, loadSentinelConfigFromQueue
/// (sentinel.c), Redis 6.0.16 to 7.4.1.
pub fn validate_conf(doc: &ConfDoc, target: &Target, mode: ServerMode) -> ConfVerdict {
    let mut validator = Validator {
        target,
        mode,
        renames: CommandRenames::default(),
        deferred_sentinel_lines: Vec::new(),
        lines: Vec::new(),
    };
    for (index, line) in doc.lines().iter().enumerate() {
        match &line.kind {
            ConfLineKind::Blank | ConfLineKind::Comment => {}
            ConfLineKind::Invalid(error) => {
                let problem = Some(LineError::Syntax(error.kind));
                validator.push(index, error.span, None, None, problem);
            }
            ConfLineKind::Directive(line) => validator.validate_line(index, line),
        }
    }
    let first_fatal_line = validator
        .lines
        .iter()
        .position(|line| line.problem.as_ref().is_some_and(LineError::stops_the_parser));
    // Sentinel's own lines are read after all others.
    let sentinel_rejection = validator.validate_sentinel_lines();
    // An error that does not stop the parser only shows once the whole file has been read.
    let first_rejection_index = first_fatal_line
        .or(sentinel_rejection)
        .or_else(|| validator.lines.iter().position(|line| line.problem.is_some()));

    let settings = effective_settings(doc, target);
    let startup_errors = file_rules(&settings, target);
    ConfVerdict { lines: validator.lines, settings, startup_errors, first_rejection_index }
}

/// Collects a verdict for each line, with the state that earlier lines leave behind.
struct Validator<'d> {
    target: &'d Target,
    mode: ServerMode,
    /// The effects of `rename-command` so far.
    renames: CommandRenames,
    /// Sentinel's own lines, each with the index of its verdict.
    deferred_sentinel_lines: Vec<(usize, &'d ConfDirective)>,
    lines: Vec<LineVerdict>,
}

impl<'d> Validator<'d> {
    /// Records the verdict on the line with the 0-based `index` in the file.
    fn push(
        &mut self,
        index: usize,
        span: ByteRange,
        directive: Option<&'static Directive>,
        validation: Option<Validation>,
        problem: Option<LineError>,
    ) {
        self.lines.push(LineVerdict { line: index + 1, span, directive, validation, problem });
    }

    /// Validates one directive: its name, its arguments, and then what `user` and `rename-command` lines mean. On a
    /// sentinel, `sentinel` lines are only queued for [`Self::validate_sentinel_lines`].
    fn validate_line(&mut self, index: usize, line: &'d ConfDirective) {
        let name = line.lowercase_name();
        let Some((directive, spelling)) = catalog::directive_and_spelling(self.target, &name) else {
            let unknown = unknown_directive_outcome(&name, line.args.len(), self.target);
            // The catalog lacks the settings of modules, so a name that may be one is accepted.
            let problem = (unknown != UnknownDirectiveOutcome::MaybeModuleSetting)
                .then_some(LineError::UnknownDirective(unknown));
            return self.push(index, line.span(), None, None, problem);
        };
        // A revision describes the directive for a range of versions. The newest one in the target decides.
        let newest = directive.revisions_in(self.target.versions).last();
        let special = newest.and_then(|facts| match facts.kind {
            catalog::ValueKind::Special(special) => Some(special),
            _ => None,
        });
        if special == Some(SpecialSyntax::Sentinel) && self.mode == ServerMode::Sentinel {
            // The line counts as accepted until the queue is validated. A bare `sentinel` has nothing to validate.
            if !line.args.is_empty() {
                self.deferred_sentinel_lines.push((self.lines.len(), line));
            }
            return self.push(index, line.span(), Some(directive), None, None);
        }

        let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        let validation = validate_directive(directive, &args, self.target);
        // The lookup above also finds names and aliases that only other versions have.
        let is_known_spelling = newest.is_none_or(|facts| facts.has_name(spelling));
        let rejection = validation.rejection().map(|(_, reason)| LineError::InvalidValue(reason.clone()));
        let unknown = LineError::UnknownDirective(unknown_directive_outcome(&name, args.len(), self.target));
        let (problem, span) = match (rejection, special) {
            (Some(rejection), _) => (Some(rejection), line.span()),
            (None, _) if !is_known_spelling => (Some(unknown), line.span()),
            (None, Some(SpecialSyntax::User)) => self.validate_user(line),
            (None, Some(SpecialSyntax::RenameCommand)) => (self.validate_rename(line), line.span()),
            (None, _) => (None, line.span()),
        };
        self.push(index, span, Some(directive), Some(validation), problem);
    }

    /// Validates a `user` line for the newest version. Returns the error, if any, and the span to report.
    fn validate_user(&self, line: &ConfDirective) -> (Option<LineError>, ByteRange) {
        let user = match read_conf_user(line) {
            Ok(user) => user,
            Err(error) => return (Some(LineError::UserSyntax(error.kind)), error.span),
        };
        if let Some(error) = user.rules.errors.first() {
            return (Some(LineError::UserSyntax(error.kind)), error.span);
        }
        let newest = self.target.versions.last;
        let all_channels_by_default =
            acl::behaviour(self.target, newest).is_some_and(|behaviour| behaviour.channels_open);
        match users::validate_rules(&user.rules.rules, self.target, newest, all_channels_by_default)
            .into_iter()
            .find(|rule| !rule.problem.may_be_from_module(self.target))
        {
            Some(invalid) => (Some(LineError::InvalidAclRule(invalid.problem)), invalid.span),
            None => (None, line.span()),
        }
    }

    /// `rename-command`: the command must exist and its new name must be free; an empty name removes it.
    fn validate_rename(&mut self, line: &ConfDirective) -> Option<LineError> {
        let [from, to] = line.args.as_slice() else { return None };
        if self.mode == ServerMode::Sentinel {
            // A Sentinel has its own commands, which are not in the catalog.
            return None;
        }
        self.renames
            .rename(&from.to_string_lossy(), &to.to_string_lossy(), self.target)
            .err()
            .map(LineError::Rename)
    }

    /// Validates Sentinel's own lines in its reading order: first some about the sentinel itself, then `monitor`, then
    /// all others. Versions before 6.2 use the order of the file, so `monitor` must come first there. Returns the
    /// first rejected line.
    fn validate_sentinel_lines(&mut self) -> Option<usize> {
        let queue = std::mem::take(&mut self.deferred_sentinel_lines);
        let resolves_hostnames = queue.iter().any(|(_, line)| turns_on_hostnames(line));
        let hostnames =
            if resolves_hostnames { HostnamePolicy::Resolved } else { HostnamePolicy::AddressesOnly };
        let mut ordered: Vec<&(usize, &ConfDirective)> = queue.iter().collect();
        ordered.sort_by_key(|(index, line)| (reading_pass(line, self.target), *index));

        let mut primaries = BTreeSet::new();
        let mut first = None;
        for (index, line) in ordered {
            let (validation, problem) = validate_sentinel_line(line, hostnames, self.target, &mut primaries);
            let verdict = &mut self.lines[*index];
            verdict.validation = validation;
            if problem.is_some() {
                verdict.problem = problem;
                first = first.or(Some(*index));
            }
        }
        first
    }
}

/// Whether the line is `sentinel resolve-hostnames yes`.
fn turns_on_hostnames(line: &ConfDirective) -> bool {
    let [name, value] = line.args.as_slice() else { return false };
    lowercase(name) == RESOLVE_HOSTNAMES && lowercase(value) == "yes"
}

/// The passes in which Sentinel reads its `sentinel` lines, in order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ReadingPass {
    BeforeMonitor,
    Monitor,
    AfterMonitor,
}

fn reading_pass(line: &ConfDirective, target: &Target) -> ReadingPass {
    let name = line.args.first().map_or_default(lowercase);
    if name == MONITOR {
        return ReadingPass::Monitor;
    }
    match sentinel_directive(target, &name) {
        Some(directive) if PRE_MONITOR_DIRECTIVES.contains(&directive.name) => ReadingPass::BeforeMonitor,
        _ => ReadingPass::AfterMonitor,
    }
}

/// The directives that Sentinel reads before its primaries (preMonitorCfgName in sentinel.c of 7.0.15).
const PRE_MONITOR_DIRECTIVES: [&str; 9] = [
    ANNOUNCE_IP,
    ANNOUNCE_PORT,
    DENY_SCRIPTS_RECONFIG,
    SENTINEL_USER,
    SENTINEL_PASS,
    CURRENT_EPOCH,
    MYID,
    RESOLVE_HOSTNAMES,
    ANNOUNCE_HOSTNAMES,
];

/// Validates one `sentinel` line. `primaries` collects the names that `monitor` lines have declared so far.
fn validate_sentinel_line(
    line: &ConfDirective,
    hostnames: HostnamePolicy,
    target: &Target,
    primaries: &mut BTreeSet<Vec<u8>>,
) -> (Option<Validation>, Option<LineError>) {
    let Some((name, args)) = line.args.split_first() else { return (None, None) };
    let Some(directive) = sentinel_directive(target, &lowercase(name)) else {
        return (None, Some(LineError::UnknownSentinelDirective));
    };
    // A directive about one primary has that primary's name as its first argument.
    let (primary, values) = match (directive.scope, args.split_first()) {
        (SentinelScope::Primary, Some((primary, values))) => (Some(&primary.value), values),
        _ => (None, args),
    };
    let values: Vec<&[u8]> = values.iter().map(|arg| arg.value.as_slice()).collect();
    let validation = validate_sentinel(directive, &values, hostnames, target);
    let rejection = validation.rejection().map(|(_, reason)| LineError::InvalidValue(reason.clone()));
    let problem = rejection.or_else(|| validate_primary_name(directive, primary?, target, primaries));
    (Some(validation), problem)
}

/// Checks that `primary` is declared exactly once, and before other lines use it. Adds a new name to `primaries`.
fn validate_primary_name(
    directive: &SentinelDirective,
    primary: &[u8],
    target: &Target,
    primaries: &mut BTreeSet<Vec<u8>>,
) -> Option<LineError> {
    // `monitor` is the directive that may only appear once for a primary, and it declares the name.
    let declares_primary =
        directive.at(target.versions.last).is_some_and(|facts| facts.repeat == SentinelRepeat::Once);
    if declares_primary {
        let is_new = primaries.insert(primary.to_vec());
        return if is_new { None } else { Some(LineError::DuplicatePrimary) };
    }
    if primaries.contains(primary) { None } else { Some(LineError::NoSuchPrimary) }
}

fn lowercase(arg: &Arg) -> String {
    arg.to_string_lossy().to_ascii_lowercase()
}

/// A directive and the arguments of each of its lines.
type DirectiveLines<'a> = (&'static Directive, Vec<Vec<&'a [u8]>>);

/// The value of each directive after all of its lines, to check combinations with. Leaves out directives with a
/// rejected line, and those that are only a list of arguments.
fn effective_settings(doc: &ConfDoc, target: &Target) -> FileSettings {
    let mut lines: BTreeMap<&'static str, DirectiveLines<'_>> = BTreeMap::new();
    let mut settings = FileSettings::default();
    for (_, line) in doc.directives() {
        let Some(directive) = catalog::directive(target, &line.lowercase_name()) else { continue };
        settings.has_user_lines |= line.has_name(USER);
        let Some(facts) = directive.revisions_in(target.versions).last() else { continue };
        let args = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        lines.entry(facts.name).or_insert_with(|| (directive, Vec::new())).1.push(args);
    }
    for (name, (directive, lines)) in lines {
        let combined = combine_lines(directive, &lines, target);
        if let Some(value) = combined.value()
            && !matches!(value, Value::Args(_))
        {
            settings.values.insert(name, value.clone());
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use cachewright_servers::catalog::{Build, Engine, Modules};

    use super::*;

    /// The number and error of the line at which Redis 7.0.15 stops reading `text`.
    fn first_error(text: &str, mode: ServerMode) -> Option<(usize, LineError)> {
        let build =
            Build { tls: true, defrag: false, systemd: true, compression: false, modules: Modules::NONE };
        let target = Target::new(Engine::Redis, "7.0.15".parse().unwrap(), build);
        let verdict = validate_conf(&ConfDoc::parse(text), &target, mode);
        assert_eq!(
            verdict.is_accepted(),
            verdict.first_rejection().is_none() && verdict.startup_errors.is_empty(),
            "{text}"
        );
        verdict.first_rejection().map(|line| (line.line, line.problem.clone().unwrap()))
    }

    fn server(text: &str) -> Option<(usize, LineError)> {
        first_error(text, ServerMode::Server)
    }

    fn sentinel(text: &str) -> Option<(usize, LineError)> {
        first_error(text, ServerMode::Sentinel)
    }

    #[test]
    fn the_first_rejected_line_is_named() {
        assert_eq!(server("# c\n\nPort 1\nsave 900 1 300 10\n"), None);
        assert_eq!(
            server("port 1\nprot 2\nport x\n"),
            Some((2, LineError::UnknownDirective(UnknownDirectiveOutcome::Fatal)))
        );
        assert_eq!(server("port \"1\n"), Some((1, LineError::Syntax(SyntaxErrorKind::UnclosedQuote))));
        assert_matches!(
            server("port 1 2\n"),
            Some((1, LineError::InvalidValue(ValueError::WrongArity { .. })))
        );
        assert_matches!(
            server("sentinel myid x\n"),
            Some((1, LineError::InvalidValue(ValueError::SentinelOnly)))
        );
    }

    #[test]
    fn users_and_renamed_commands_are_validated() {
        assert_eq!(server("user app on >p ~* +get\n"), None);
        assert_eq!(
            server("user app on nope\n"),
            Some((1, LineError::UserSyntax(SyntaxErrorKind::AclUnknownRule)))
        );
        assert_matches!(server("user app +nope\n"), Some((1, LineError::InvalidAclRule(_))));
        assert_eq!(server("rename-command CONFIG \"\"\nrename-command KEYS config\n"), None);
        assert_eq!(
            server("rename-command NOPE x\n"),
            Some((1, LineError::Rename(RenameError::NoSuchCommand)))
        );
        let twice = "rename-command KEYS k\nrename-command KEYS j\n";
        assert_eq!(server(twice), Some((2, LineError::Rename(RenameError::NoSuchCommand))));
        assert_eq!(server("rename-command KEYS get\n"), Some((1, LineError::Rename(RenameError::NameTaken))));
    }

    #[test]
    fn combinations_of_lines_are_validated() {
        let build =
            Build { tls: true, defrag: false, systemd: true, compression: false, modules: Modules::NONE };
        let target = Target::new(Engine::Redis, "7.0.15".parse().unwrap(), build);
        let doc = ConfDoc::parse("user a on\naclfile /etc/users.acl\nport 0\nport 7000\n");
        let verdict = validate_conf(&doc, &target, ServerMode::Server);
        assert_eq!(verdict.startup_errors, [StartupError::UsersAndAclFile]);
        assert_eq!(verdict.settings.values["port"], Value::Integer(7000));
        assert!(verdict.first_rejection().is_none() && !verdict.is_accepted());
    }

    #[test]
    fn sentinel_reads_its_primaries_first() {
        let monitor = "sentinel monitor m 127.0.0.1 6379 2\n";
        assert_eq!(
            sentinel(&format!("sentinel down-after-milliseconds m 1000\n{monitor}port 26379\n")),
            None
        );
        assert_eq!(sentinel("sentinel auth-pass m x\n"), Some((1, LineError::NoSuchPrimary)));
        assert_eq!(sentinel(&format!("{monitor}{monitor}")), Some((2, LineError::DuplicatePrimary)));
        let unknown = format!("sentinel parallel-sync m 1\n{monitor}prot 1\n");
        assert_eq!(
            sentinel(&unknown),
            Some((3, LineError::UnknownDirective(UnknownDirectiveOutcome::Fatal)))
        );
        assert_eq!(
            sentinel(&format!("sentinel parallel-sync m 1\n{monitor}")),
            Some((1, LineError::UnknownSentinelDirective))
        );
    }
}
