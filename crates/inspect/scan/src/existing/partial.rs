//! Keeps rules from judging the parts of a server that are unknown, and reports those parts.
//!
//! A part is unknown if it comes from a variable, a script or a file that we cannot read. Its `UnknownScope` says what
//! it may change: one setting, any setting (`AnySetting`), or even the lines that we did read (`AnyLine`). All unknown
//! parts of a server are reported together, in one `partly-checked` finding.

use std::collections::BTreeSet;
use std::sync::Arc;

use cachewright_compile::CheckedServer;
use cachewright_diagnostic::{Diagnostic, Help, Level, Provenance, Span, Tag, builtin};
use cachewright_model::{Doubt, Monitor, ServerSet, Settings, Unknown, UnknownScope};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{Release, Target};
use cachewright_servers::text::conf::{ConfDirective, ConfDoc};
use cachewright_servers::value::{UnknownDirectiveOutcome, unknown_directive_outcome};

use super::release::Certainty;
use super::server::{ServerCheck, ServerResult};
use crate::ConfigKind;

/// More reasons than this make a finding hard to read.
const MAX_REASONS: usize = 5;

/// The one `partly-checked` finding of a declaration.
pub(super) fn diagnostic(server: &CheckedServer) -> Option<Diagnostic> {
    let mut seen_reasons = BTreeSet::new();
    let reasons: Vec<&Unknown> =
        server.unknowns.iter().filter(|unknown| seen_reasons.insert(&unknown.reason)).collect();
    let (first, others) = reasons[..reasons.len().min(MAX_REASONS)].split_first()?;
    let extent = if server.is_fork { "not" } else { "only partly" };
    let title = format!("`{}` is {extent} checked: {}", server.name.value, first.reason);
    let mut diagnostic = Diagnostic::new(builtin::PARTLY_CHECKED, first.span, title).owned_by(&server.name);
    for other in others {
        diagnostic = if other.span == first.span {
            diagnostic.note(&other.reason)
        } else {
            diagnostic.related(other.span, &other.reason)
        };
    }
    if reasons.len() > MAX_REASONS {
        diagnostic = diagnostic.note(format!("{MAX_REASONS} of {} reasons are shown", reasons.len()));
    }
    let advice = reasons.iter().take(MAX_REASONS).filter_map(|unknown| unknown.help.as_ref());
    // A help text is left out if it repeats a reason or an earlier help text.
    let mut seen_texts = seen_reasons;
    diagnostic.help.extend(advice.filter(|help| seen_texts.insert(help)).map(Help::from));
    Some(diagnostic.help("to accept this, put `# cachewright: ignore[partly-checked]` on the line above"))
}

impl ServerCheck<'_> {
    pub(super) fn has_unknown(&self, scope: &UnknownScope) -> bool {
        self.unknown_scopes.contains(scope)
    }

    pub(super) fn is_everything_unknown(&self) -> bool {
        self.has_unknown(&UnknownScope::AnySetting) || self.has_unknown(&UnknownScope::AnyLine)
    }

    pub(super) fn is_unknown(&self, setting: &str) -> bool {
        self.is_everything_unknown() || self.has_unknown(&UnknownScope::Setting(setting.to_owned()))
    }

    /// Revises the findings about single lines, so that only certain errors remain:
    ///
    /// 1. A finding that an unknown value or edit could explain is dropped.
    /// 2. An error about a line that a sentinel ignores becomes a warning.
    /// 3. An error that a template or a newer release could explain moves to the unknowns of `result`.
    pub(super) fn drop_uncertain_errors(&self, target: &Target, result: &mut ServerResult) {
        let ServerResult { diagnostics, unknowns, choice, .. } = result;
        // If a script may edit any line, or the release is a substitute, only an obvious typo is certainly wrong.
        let only_typos =
            self.has_unknown(&UnknownScope::AnyLine) || choice.certainty == Certainty::Substitute;
        diagnostics.retain_mut(|diagnostic| {
            let Some(span) = diagnostic.span() else { return true };
            if self.depends_on_unknown(diagnostic, span) || (only_typos && !self.is_typo(diagnostic, span)) {
                return false;
            }
            if diagnostic.level == Level::Error && self.is_ignored_by_sentinel(diagnostic, span, target) {
                diagnostic.rule = builtin::IGNORED_DIRECTIVE;
                diagnostic.level = Level::Warning;
                diagnostic.notes =
                    vec!["a sentinel of this version ignores the line and starts anyway".to_owned()];
            }
            match self.error_as_unknown(diagnostic, span, target, choice.release) {
                Some(unknown) => {
                    unknowns.push(unknown);
                    false
                }
                None => true,
            }
        });
    }

    /// What to report in place of an error that a placeholder or a release newer than the catalog may explain.
    fn error_as_unknown(
        &self,
        diagnostic: &Diagnostic,
        span: Span,
        target: &Target,
        release: Release,
    ) -> Option<Unknown> {
        let unknown = |reason| Unknown::new(UnknownScope::Setting(self.setting_at(span)), span, reason);
        if self.has_bare_placeholder(diagnostic, span) {
            let reason = "this value looks like a placeholder in a template".to_owned();
            return Some(unknown(reason).help("fill in the template, and check the result"));
        }
        if target.is_newer_than_catalog()
            && !diagnostic.rule.is_lint()
            && !diagnostic.rule.has_tag(Tag::Unparsed)
        {
            let reason = format!(
                "no version that cachewright knows accepts this setting, but {release} is newer and may accept it"
            );
            return Some(unknown(reason).help("check the spelling, or update cachewright"));
        }
        None
    }

    /// A server keeps some unknown directives for its modules, and exits if none takes them. A sentinel never checks
    /// that. Measured on Redis 7.2 to 8.8 and Valkey 9.
    fn is_ignored_by_sentinel(&self, diagnostic: &Diagnostic, span: Span, target: &Target) -> bool {
        if self.server.kind != ConfigKind::Sentinel || !diagnostic.rule.has_tag(Tag::SettingName) {
            return false;
        }
        ConfDoc::parse(self.sources.line(span)).directive(0).is_some_and(|line| {
            let name = line.lowercase_name();
            name != "sentinel"
                && unknown_directive_outcome(&name, line.args.len(), target) != UnknownDirectiveOutcome::Fatal
        })
    }

    /// Whether a file that is checked alone has a value such as `REDIS_PORT`, which some script probably replaces.
    fn has_bare_placeholder(&self, diagnostic: &Diagnostic, span: Span) -> bool {
        self.server.runtime.is_none()
            && diagnostic.rule.has_tag(Tag::SettingValue)
            && diagnostic.fix.is_none()
            && self.sources.slice(span).split_whitespace().any(is_upper_snake_case)
    }

    /// Whether a finding could disappear if the unknown parts of the server were known.
    fn depends_on_unknown(&self, diagnostic: &Diagnostic, span: Span) -> bool {
        let has_placeholder = |span| self.sources.mapped(span).has(Provenance::Unknown);
        if diagnostic.rule.has_tag(Tag::SettingName) {
            // A wrong name is wrong with any value, so only a placeholder in the name can explain it.
            has_placeholder(span)
        } else if diagnostic.rule.has_tag(Tag::Combination) {
            // The finding is about several settings together. For memcached, options that we could not read may
            // complete the combination. For other servers, the finding is kept.
            self.server.kind == ConfigKind::Memcached && self.is_everything_unknown()
        } else {
            // The finding is about a value, which may be a placeholder or be overridden.
            has_placeholder(span) || self.has_unknown(&UnknownScope::Setting(self.setting_at(span)))
        }
    }

    /// Whether a word is close to a valid one, and does not look like a placeholder that a script replaces.
    fn is_typo(&self, diagnostic: &Diagnostic, span: Span) -> bool {
        diagnostic.rule.has_tag(Tag::Typo)
            && diagnostic.fix.is_some()
            && self.sources.slice(span).bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
    }

    /// The name of the setting on the line of `span`. Empty if the line has none.
    fn setting_at(&self, span: Span) -> String {
        let doc = ConfDoc::parse(self.sources.line(span));
        doc.directive(0).map_or_default(ConfDirective::setting_name)
    }

    /// Marks what could not be read, so that rules skip what depends on it.
    pub(super) fn mark_unread(&self, set: &mut ServerSet, monitors: &mut [Monitor]) {
        let names = self.unknown_names(&set.target);
        for monitor in monitors {
            if self.is_everything_unknown() {
                monitor.settings = Settings::default();
            }
            for name in &names {
                monitor.settings.remove(name);
            }
        }
        set.change_doubts(|doubts| {
            doubts.add_each(names, Doubt::Unread);
            if self.is_everything_unknown() {
                doubts.add_about_all(Doubt::Unread);
            }
        });
        if let Some(runtime) = &mut set.nodes[0].runtime
            && self.has_unknown(&UnknownScope::Runtime)
        {
            Arc::make_mut(runtime).is_partly_read = true;
        }
    }

    /// The single settings that could not be read, by their canonical names.
    pub(super) fn unknown_names(&self, target: &Target) -> Vec<String> {
        let mut names = Vec::new();
        for scope in &self.unknown_scopes {
            if let UnknownScope::Setting(name) = scope {
                names.push(name.trim_start_matches("sentinel "));
            }
        }

        // The model has each setting under one name, but a file may use an alias such as `slaveof`.
        let canonical = |name| Some(catalog::directive(target, name)?.at(target.versions.last)?.name);
        names.into_iter().map(|name| canonical(name).unwrap_or(name).to_owned()).collect()
    }
}

fn is_upper_snake_case(word: &str) -> bool {
    word.contains('_') && word.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
}
