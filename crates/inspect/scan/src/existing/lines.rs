//! Reports the lines that a server rejects and that the model does not show, such as those that a later line overrides.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Literal, Sources, Span, Tag, builtin, closest_match};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Doubt, ServerSet};
use cachewright_servers::catalog::acl::{self, DuplicateUser};
use cachewright_servers::catalog::{Target, secret_setting_names};
use cachewright_servers::names::{ACLFILE, MONITOR, RESOLVE_HOSTNAMES, USER};
use cachewright_servers::text::conf::{Arg, ConfDirective};
use cachewright_servers::value::ValueError;

use super::server::ServerCheck;
use crate::ConfigKind;
use crate::conf_check::{LineError, ServerMode, validate_conf};

impl ServerCheck<'_> {
    /// Adds an error for each line that keeps the server from starting, unless `diagnostics` already has one for it.
    pub(super) fn report_rejected_lines(&self, target: &Target, diagnostics: &mut Diagnostics) {
        match self.server.kind {
            ConfigKind::Server => self.validate_docs(ServerMode::Server, target, diagnostics),
            ConfigKind::Sentinel => self.validate_docs(ServerMode::Sentinel, target, diagnostics),
            ConfigKind::Acl | ConfigKind::Memcached => {}
        }
        diagnostics.extend(self.users_and_acl_file());
        // Only some releases refuse to start with a user that is declared twice.
        let behaviour = acl::behaviour(target, target.versions.first);
        if behaviour.is_some_and(|known| known.duplicate_user == DuplicateUser::Fatal) {
            diagnostics.extend(self.server.users_declared_twice().map(|(span, name)| {
                Diagnostic::new(builtin::INVALID_ACL, span, format!("the user `{name}` is declared twice"))
            }));
        }
    }

    /// Marks the settings of rejected lines as invalid. A line that the server cannot even split into its arguments is
    /// not in the model, and rules would otherwise assume the default.
    pub(super) fn mark_rejected_settings(&self, set: &mut ServerSet, diagnostics: &Diagnostics) {
        let errors = diagnostics.iter().filter(|error| {
            !error.rule.is_lint()
                && (error.rule.has_tag(Tag::Unparsed) || error.rule.has_tag(Tag::SettingValue))
        });
        for line in errors.filter_map(|error| self.line_of(error)) {
            let mut words = self.sources.slice(line).split_whitespace();
            let written = words.next().unwrap_or_default().to_ascii_lowercase();
            // Only the default user changes who gets in, and the other users can still be judged.
            if written == USER && words.next() != Some(DEFAULT_USER) {
                continue;
            }
            let config = &set.nodes[0].config;
            let Some((_, name)) = config.lookup_directive(&written) else { continue };
            // If a later line sets the setting again, rules can use that value.
            if config.span(name).is_none_or(|span| span < line) {
                set.change_doubts(|doubts| doubts.add(name, Doubt::Invalid));
            }
        }
    }

    /// Validates each configuration file line by line. Where several lines fail for one cause, such as a missing
    /// `sentinel monitor`, only the first is reported.
    fn validate_docs(&self, mode: ServerMode, target: &Target, diagnostics: &mut Diagnostics) {
        let errors = diagnostics.iter().filter(|diagnostic| !diagnostic.rule.is_lint());
        let reported: BTreeSet<Span> = errors.filter_map(|error| self.line_of(error)).collect();
        // A cause is covered if it needs no error, or no further one. Each file is validated alone, so a cause starts
        // out covered if another file, or an unknown part, may have the line that is missing.
        let mut covered_primaries: BTreeSet<&[u8]> =
            self.sentinel_args(MONITOR).map(|name| name.value.as_slice()).collect();
        let mut are_host_names_covered = self.is_unknown("sentinel resolve-hostnames")
            || self.sentinel_args(RESOLVE_HOSTNAMES).any(|flag| flag.value.eq_ignore_ascii_case(b"yes"));
        let mut is_sentinel_mode_covered = self.is_everything_unknown();
        for (source, doc) in &self.server.docs {
            for verdict in validate_conf(doc, target, mode).lines {
                let Some(problem) = &verdict.problem else { continue };
                let span = Sources::span(*source, verdict.span.range());
                let line = doc.directive(verdict.line - 1);
                // The first three arms report a cause that is not covered yet, and mark it as covered.
                let is_mistake = match problem {
                    LineError::NoSuchPrimary => {
                        let name = line.and_then(|line| line.args.get(1));
                        !self.is_unknown("sentinel monitor")
                            && name.is_some_and(|name| covered_primaries.insert(&name.value))
                    }
                    LineError::InvalidValue(ValueError::NotAnAddress) => {
                        !std::mem::replace(&mut are_host_names_covered, true)
                    }
                    LineError::InvalidValue(ValueError::SentinelOnly) => {
                        !std::mem::replace(&mut is_sentinel_mode_covered, true)
                    }
                    // The catalog does not have the `SENTINEL` command.
                    LineError::InvalidAclRule(_) if mode == ServerMode::Sentinel => {
                        !self.sources.slice(span).to_ascii_lowercase().contains("sentinel")
                    }
                    _ => true,
                };
                if is_mistake && !reported.contains(&self.sources.line_span(span)) {
                    diagnostics.push(diagnose(problem, span, line));
                }
            }
        }
    }

    /// The first argument of each `sentinel NAME` line.
    fn sentinel_args(&self, name: &'static str) -> impl Iterator<Item = &Arg> {
        self.server.sentinel_lines(name).filter_map(|(_, args)| args.first())
    }

    /// The error for a server that has both `user` lines and an `aclfile`.
    fn users_and_acl_file(&self) -> Option<Diagnostic> {
        let acl_file = self.last_line_with_value(ACLFILE)?;
        let user = self.last_line_with_value(USER)?;
        let title = "there are `user` lines and an `aclfile`: servers refuse to start with both";
        Some(
            Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, acl_file, title)
                .related(user, "a user is declared here")
                .help("move the `user` lines into the ACL file"),
        )
    }

    /// The span of the name in the last line of a directive. `None` if that line has an empty value.
    fn last_line_with_value(&self, name: &str) -> Option<Span> {
        let (source, line) = self.server.last_line(&[name])?;
        let has_value = !line.args.first()?.value.is_empty();
        has_value.then(|| Sources::span(source, line.name.span.range()))
    }
}

fn diagnose(problem: &LineError, span: Span, line: Option<&ConfDirective>) -> Diagnostic {
    let rule = match problem {
        LineError::Syntax(_) => builtin::SYNTAX,
        LineError::UnknownDirective(_) => builtin::UNKNOWN_DIRECTIVE,
        LineError::UserSyntax(_) | LineError::InvalidAclRule(_) => builtin::INVALID_ACL,
        _ => builtin::INVALID_VALUE,
    };
    match (problem, line) {
        (LineError::UnknownDirective(_), Some(line)) if line.name.value.contains(&b'=') => {
            Diagnostic::new(rule, span, "the server does not accept `=` between a name and its value")
                .help("separate the name and the value with a space")
        }
        (LineError::UnknownDirective(_), Some(line)) => {
            let diagnostic = Diagnostic::new(rule, span, problem.to_string());
            match closest_match(&line.lowercase_name(), secret_setting_names()) {
                Some(name) => diagnostic.help(format!("did you mean `{name}`?")),
                None => diagnostic,
            }
        }
        (LineError::InvalidValue(reason), Some(line)) => {
            let title = format!("wrong value for `{}`: {reason}", line.setting_name());
            with_value_help(Diagnostic::new(rule, span, title), reason)
        }
        _ => Diagnostic::new(rule, span, problem.to_string()),
    }
}

fn with_value_help(diagnostic: Diagnostic, reason: &ValueError) -> Diagnostic {
    match reason {
        ValueError::NotAnAddress => {
            let args = vec![RESOLVE_HOSTNAMES.to_owned(), "yes".to_owned()];
            diagnostic.suggest("allow host names", "sentinel", Literal::Lines(vec![args]))
        }
        ValueError::SentinelOnly => {
            diagnostic.help("start the server with `--sentinel`, or remove the `sentinel` lines")
        }
        _ => diagnostic,
    }
}
