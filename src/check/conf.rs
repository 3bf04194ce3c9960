//! How a server treats a whole redis.conf or sentinel.conf: every line by itself, and all lines together. This module
//! knows the order in which servers read lines, and delegates the validation of values, ACL rules and combinations.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::model::users::{self, AclProblem};
use crate::servers::catalog::sentinel::{
    Scope, SentinelDirective, SentinelRepeat, directive as sentinel_directive,
};
use crate::servers::catalog::{self, Directive, Special, Target, acl};
use crate::servers::text::acl::read_conf_user;
use crate::servers::text::conf::{Arg, ConfDoc, ConfLineKind, Directive as Line};
use crate::servers::text::{Problem, Span};
use crate::servers::value::{
    FileProblem, FileSettings, HostNames, Judgement, Reason, RenameProblem, Renames, Stage, Unknown, Value,
    file_rules, fold_lines, judge, judge_sentinel, unknown_directive,
};

/// The kind of server that reads the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfReader {
    /// A server.
    Server,
    /// A server started as a Sentinel.
    Sentinel,
}

/// Why a line is rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LineProblem {
    /// It cannot be split into arguments.
    Syntax(Problem),
    /// No version has such a directive.
    UnknownDirective(Unknown),
    /// The arguments are rejected.
    Refused(Reason),
    /// A user cannot be read.
    User(Problem),
    /// A rule of a user is rejected.
    Rule(AclProblem),
    /// A `rename-command` is rejected.
    Rename(RenameProblem),
    /// Sentinel has no such directive.
    UnknownSentinelDirective,
    /// A Sentinel line is about a primary without a `monitor` line.
    NoSuchPrimary,
    /// A second `monitor` line for the same primary.
    PrimaryTwice,
}

impl LineProblem {
    /// Whether the server stops at the line; otherwise, it fails later.
    pub fn stops_the_parser(&self) -> bool {
        match self {
            LineProblem::UnknownDirective(unknown) => *unknown == Unknown::Fatal,
            LineProblem::Refused(reason) => reason.stage() == Stage::Parse,
            _ => true,
        }
    }
}

impl fmt::Display for LineProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LineProblem::Syntax(problem) | LineProblem::User(problem) => problem.fmt(f),
            LineProblem::UnknownDirective(Unknown::Fatal) => f.write_str("no version has this directive"),
            LineProblem::UnknownDirective(_) => {
                f.write_str("no version has this directive, but a module might")
            }
            LineProblem::Refused(reason) => reason.fmt(f),
            LineProblem::Rule(problem) => problem.fmt(f),
            LineProblem::Rename(problem) => problem.fmt(f),
            LineProblem::UnknownSentinelDirective => f.write_str("Sentinel has no such directive"),
            LineProblem::NoSuchPrimary => f.write_str("no `monitor` line declares this primary"),
            LineProblem::PrimaryTwice => f.write_str("another `monitor` line declares this primary"),
        }
    }
}

/// The verdict on one line that is neither blank nor a comment.
#[derive(Debug, Clone)]
pub struct LineVerdict {
    /// The line, counted from 1, as servers count.
    pub line: usize,
    /// The span of the line, or of the rejected part.
    pub span: Span,
    /// The directive, if the engine has it.
    pub directive: Option<&'static Directive>,
    /// How the versions treat its arguments, if they were validated.
    pub judgement: Option<Judgement>,
    /// Why it is rejected.
    pub problem: Option<LineProblem>,
}

/// The verdict on a file.
#[derive(Debug, Clone)]
pub struct ConfVerdict {
    /// Each line that is neither blank nor a comment, in order.
    pub lines: Vec<LineVerdict>,
    /// The effective values of directives with a single value whose lines are all accepted.
    pub settings: FileSettings,
    /// Combinations with which the server does not start.
    pub combinations: Vec<FileProblem>,
    /// The rejected line that the server reports: the first in reading order.
    first: Option<usize>,
}

impl ConfVerdict {
    /// Whether a server starts with the file, as far as it depends on the file.
    pub fn is_accepted(&self) -> bool {
        self.combinations.is_empty() && self.lines.iter().all(|line| line.problem.is_none())
    }

    /// The line at which the server stops.
    pub fn first_refusal(&self) -> Option<&LineVerdict> {
        self.first.and_then(|index| self.lines.get(index))
    }
}

/// Validates a whole file, for every version of the target. Included files are not followed, and nothing that depends on
/// the machine (paths, addresses, modules) is checked.
///
/// Sources: loadServerConfigFromString (config.c) and, for the order of Sentinel's lines,
/// loadSentinelConfigFromQueue (sentinel.c), Redis 6.0.16 to 7.4.1.
pub fn judge_conf(doc: &ConfDoc, target: &Target, reader: ConfReader) -> ConfVerdict {
    let mut validator =
        Validator { target, reader, renames: Renames::default(), queue: Vec::new(), lines: Vec::new() };
    for (index, line) in doc.lines().iter().enumerate() {
        match &line.kind {
            ConfLineKind::Blank | ConfLineKind::Comment => {}
            ConfLineKind::Bad(error) => {
                let problem = Some(LineProblem::Syntax(error.problem));
                validator.push(index, error.span, None, None, problem);
            }
            ConfLineKind::Directive(line) => validator.line(index, line),
        }
    }
    let stops = |line: &LineVerdict| line.problem.as_ref().is_some_and(LineProblem::stops_the_parser);
    let mut first = validator.lines.iter().position(stops);
    // Sentinel's own lines are read after all others.
    let own = validator.sentinel_lines();
    first = first.or(own).or_else(|| validator.lines.iter().position(|line| line.problem.is_some()));
    let settings = settings(doc, target);
    let combinations = file_rules(&settings, target);
    ConfVerdict { lines: validator.lines, settings, combinations, first }
}

struct Validator<'d> {
    target: &'d Target,
    reader: ConfReader,
    /// The effects of `rename-command` so far.
    renames: Renames,
    /// Sentinel's own lines, each with the index of its verdict.
    queue: Vec<(usize, &'d Line)>,
    lines: Vec<LineVerdict>,
}

impl<'d> Validator<'d> {
    fn push(
        &mut self,
        index: usize,
        span: Span,
        directive: Option<&'static Directive>,
        judgement: Option<Judgement>,
        problem: Option<LineProblem>,
    ) {
        self.lines.push(LineVerdict { line: index + 1, span, directive, judgement, problem });
    }

    fn line(&mut self, index: usize, line: &'d Line) {
        let name = line.key();
        let Some((directive, spelling)) = catalog::spelled(self.target, &name) else {
            let unknown = unknown_directive(&name, line.args.len(), self.target);
            let problem =
                (unknown != Unknown::PerhapsAModules).then_some(LineProblem::UnknownDirective(unknown));
            return self.push(index, line.span(), None, None, problem);
        };
        let newest = directive.within(self.target.versions).last();
        let special = newest.and_then(|facts| match facts.kind {
            catalog::Kind::Special(special) => Some(special),
            _ => None,
        });
        if special == Some(Special::Sentinel) && self.reader == ConfReader::Sentinel {
            if !line.args.is_empty() {
                self.queue.push((self.lines.len(), line));
            }
            return self.push(index, line.span(), Some(directive), None, None);
        }
        let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        let judgement = judge(directive, &args, self.target);
        let known = newest.is_none_or(|facts| facts.knows(spelling));
        let refusal = judgement.refusal().map(|(_, reason)| LineProblem::Refused(reason.clone()));
        let unknown = LineProblem::UnknownDirective(unknown_directive(&name, args.len(), self.target));
        let (problem, span) = match (refusal, special) {
            (Some(refusal), _) => (Some(refusal), line.span()),
            (None, _) if !known => (Some(unknown), line.span()),
            (None, Some(Special::User)) => self.user(line),
            (None, Some(Special::RenameCommand)) => (self.rename(line), line.span()),
            (None, _) => (None, line.span()),
        };
        self.push(index, span, Some(directive), Some(judgement), problem);
    }

    /// A `user` line. Its rules are validated for the newest version.
    fn user(&self, line: &Line) -> (Option<LineProblem>, Span) {
        let user = match read_conf_user(line) {
            Ok(user) => user,
            Err(error) => return (Some(LineProblem::User(error.problem)), error.span),
        };
        if let Some(error) = user.rules.errors.first() {
            return (Some(LineProblem::User(error.problem)), error.span);
        }
        let newest = self.target.versions.last;
        let open = acl::behaviour(self.target, newest).is_some_and(|behaviour| behaviour.channels_open);
        match users::judge(&user.rules.rules, self.target, newest, open).into_iter().next() {
            Some(invalid) => (Some(LineProblem::Rule(invalid.problem)), invalid.span),
            None => (None, line.span()),
        }
    }

    /// `rename-command`: the command must exist and its new name must be free; an empty name removes it.
    fn rename(&mut self, line: &Line) -> Option<LineProblem> {
        let [from, to] = line.args.as_slice() else { return None };
        if self.reader == ConfReader::Sentinel {
            // A Sentinel has its own commands, which are not in the catalogue.
            return None;
        }
        self.renames.rename(&from.lossy(), &to.lossy(), self.target).err().map(LineProblem::Rename)
    }

    /// Validates Sentinel's own lines in its reading order: first some about the sentinel itself, then `monitor`, then
    /// all others. Versions before 6.2 use the order of the file, so `monitor` must come first there. Returns the
    /// first rejected line.
    fn sentinel_lines(&mut self) -> Option<usize> {
        let queue = std::mem::take(&mut self.queue);
        let resolved = queue.iter().any(|(_, line)| {
            matches!(line.args.as_slice(), [name, yes] if lowercase(name) == "resolve-hostnames" && lowercase(yes) == "yes")
        });
        let names = if resolved { HostNames::Resolved } else { HostNames::AddressesOnly };
        let target = self.target;
        let rank = |line: &Line| {
            let name = line.args.first().map(lowercase).unwrap_or_default();
            match sentinel_directive(target, &name) {
                _ if name == "monitor" => 1,
                Some(directive) if PRE_MONITOR_DIRECTIVES.contains(&directive.name) => 0,
                _ => 2,
            }
        };
        let mut ordered: Vec<&(usize, &Line)> = queue.iter().collect();
        ordered.sort_by_key(|(index, line)| (rank(line), *index));
        let mut primaries = BTreeSet::new();
        let mut first = None;
        for (index, line) in ordered {
            let (judgement, problem) = sentinel_line(line, names, self.target, &mut primaries);
            let verdict = &mut self.lines[*index];
            verdict.judgement = judgement;
            if problem.is_some() {
                verdict.problem = problem;
                first = first.or(Some(*index));
            }
        }
        first
    }
}

/// The directives that Sentinel reads before its primaries (preMonitorCfgName in sentinel.c of 7.0.15).
const PRE_MONITOR_DIRECTIVES: [&str; 9] = [
    "announce-ip",
    "announce-port",
    "deny-scripts-reconfig",
    "sentinel-user",
    "sentinel-pass",
    "current-epoch",
    "myid",
    "resolve-hostnames",
    "announce-hostnames",
];

fn sentinel_line(
    line: &Line,
    names: HostNames,
    target: &Target,
    primaries: &mut BTreeSet<Vec<u8>>,
) -> (Option<Judgement>, Option<LineProblem>) {
    let Some((name, args)) = line.args.split_first() else { return (None, None) };
    let Some(directive) = sentinel_directive(target, &lowercase(name)) else {
        return (None, Some(LineProblem::UnknownSentinelDirective));
    };
    let (primary, rest) = match (directive.scope, args.split_first()) {
        (Scope::Primary, Some((primary, rest))) => (Some(&primary.value), rest),
        _ => (None, args),
    };
    let rest: Vec<&[u8]> = rest.iter().map(|arg| arg.value.as_slice()).collect();
    let judgement = judge_sentinel(directive, &rest, names, target);
    let refusal = judgement.refusal().map(|(_, reason)| LineProblem::Refused(reason.clone()));
    let problem = refusal.or_else(|| validate_primary_name(directive, primary?, target, primaries));
    (Some(judgement), problem)
}

fn validate_primary_name(
    directive: &SentinelDirective,
    primary: &[u8],
    target: &Target,
    primaries: &mut BTreeSet<Vec<u8>>,
) -> Option<LineProblem> {
    let once = directive.at(target.versions.last).is_some_and(|facts| facts.repeat == SentinelRepeat::Once);
    if once {
        return (!primaries.insert(primary.to_vec())).then_some(LineProblem::PrimaryTwice);
    }
    (!primaries.contains(primary)).then_some(LineProblem::NoSuchPrimary)
}

fn lowercase(arg: &Arg) -> String {
    arg.lossy().to_ascii_lowercase()
}

/// A directive and the arguments of each of its lines.
type DirectiveLines<'a> = (&'static Directive, Vec<Vec<&'a [u8]>>);

/// The effective values after the last line.
fn settings(doc: &ConfDoc, target: &Target) -> FileSettings {
    let mut lines: BTreeMap<&'static str, DirectiveLines<'_>> = BTreeMap::new();
    let mut settings = FileSettings::default();
    for (_, line) in doc.directives() {
        let Some(directive) = catalog::directive(target, &line.key()) else { continue };
        settings.has_user_lines |= line.is("user");
        let Some(facts) = directive.within(target.versions).last() else { continue };
        let args = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        lines.entry(facts.name).or_insert_with(|| (directive, Vec::new())).1.push(args);
    }
    for (name, (directive, lines)) in lines {
        let folded = fold_lines(directive, &lines, target);
        let single = folded.value().filter(|value| !matches!(value, Value::Args(_)));
        if let Some(value) = single {
            settings.values.insert(name, value.clone());
        }
    }
    settings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::servers::catalog::{Build, Engine, Modules};

    fn first_problem(text: &str, reader: ConfReader) -> Option<(usize, LineProblem)> {
        let build = Build { tls: true, defrag: false, systemd: true, modules: Modules::NONE };
        let target = Target::new(Engine::Redis, "7.0.15".parse().unwrap(), build);
        let verdict = judge_conf(&ConfDoc::parse(text), &target, reader);
        assert_eq!(
            verdict.is_accepted(),
            verdict.first_refusal().is_none() && verdict.combinations.is_empty(),
            "{text}"
        );
        verdict.first_refusal().map(|line| (line.line, line.problem.clone().unwrap()))
    }

    fn server(text: &str) -> Option<(usize, LineProblem)> {
        first_problem(text, ConfReader::Server)
    }

    fn sentinel(text: &str) -> Option<(usize, LineProblem)> {
        first_problem(text, ConfReader::Sentinel)
    }

    #[test]
    fn the_first_rejected_line_is_named() {
        assert_eq!(server("# c\n\nPort 1\nsave 900 1 300 10\n"), None);
        assert_eq!(
            server("port 1\nprot 2\nport x\n"),
            Some((2, LineProblem::UnknownDirective(Unknown::Fatal)))
        );
        assert_eq!(server("port \"1\n"), Some((1, LineProblem::Syntax(Problem::UnclosedQuote))));
        assert!(matches!(server("port 1 2\n"), Some((1, LineProblem::Refused(Reason::WrongArity { .. })))));
        assert!(matches!(server("sentinel myid x\n"), Some((1, LineProblem::Refused(Reason::SentinelOnly)))));
    }

    #[test]
    fn users_and_renamed_commands_are_validated() {
        assert_eq!(server("user app on >p ~* +get\n"), None);
        assert_eq!(server("user app on nope\n"), Some((1, LineProblem::User(Problem::AclUnknownRule))));
        assert!(matches!(server("user app +nope\n"), Some((1, LineProblem::Rule(_)))));
        assert_eq!(server("rename-command CONFIG \"\"\nrename-command KEYS config\n"), None);
        assert_eq!(
            server("rename-command NOPE x\n"),
            Some((1, LineProblem::Rename(RenameProblem::NoSuchCommand)))
        );
        let twice = "rename-command KEYS k\nrename-command KEYS j\n";
        assert_eq!(server(twice), Some((2, LineProblem::Rename(RenameProblem::NoSuchCommand))));
        assert_eq!(
            server("rename-command KEYS get\n"),
            Some((1, LineProblem::Rename(RenameProblem::NameTaken)))
        );
    }

    #[test]
    fn combinations_of_lines_are_validated() {
        let build = Build { tls: true, defrag: false, systemd: true, modules: Modules::NONE };
        let target = Target::new(Engine::Redis, "7.0.15".parse().unwrap(), build);
        let doc = ConfDoc::parse("user a on\naclfile /etc/users.acl\nport 0\nport 7000\n");
        let verdict = judge_conf(&doc, &target, ConfReader::Server);
        assert_eq!(verdict.combinations, [FileProblem::UsersAndAclFile]);
        assert_eq!(verdict.settings.values["port"], Value::Integer(7000));
        assert!(verdict.first_refusal().is_none() && !verdict.is_accepted());
    }

    #[test]
    fn sentinel_reads_its_primaries_first() {
        let monitor = "sentinel monitor m 127.0.0.1 6379 2\n";
        assert_eq!(
            sentinel(&format!("sentinel down-after-milliseconds m 1000\n{monitor}port 26379\n")),
            None
        );
        assert_eq!(sentinel("sentinel auth-pass m x\n"), Some((1, LineProblem::NoSuchPrimary)));
        assert_eq!(sentinel(&format!("{monitor}{monitor}")), Some((2, LineProblem::PrimaryTwice)));
        let unknown = format!("sentinel parallel-sync m 1\n{monitor}prot 1\n");
        assert_eq!(sentinel(&unknown), Some((3, LineProblem::UnknownDirective(Unknown::Fatal))));
        assert_eq!(
            sentinel(&format!("sentinel parallel-sync m 1\n{monitor}")),
            Some((1, LineProblem::UnknownSentinelDirective))
        );
    }
}
