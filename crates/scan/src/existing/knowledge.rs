//! Which facts the files of one existing server show.

use cachewright_diagnostic::Fact;
use cachewright_model::runtime::Runtime;
use cachewright_model::{Knowledge, UnknownScope};
use cachewright_servers::names::{ACL_PUBSUB_DEFAULT, BIND, PROTECTED_MODE, REQUIREPASS, USER};
use cachewright_servers::text::conf::Arg;

use super::release::{Certainty, ReleaseChoice};
use super::server::ServerCheck;
use crate::ConfigKind;

impl ServerCheck<'_> {
    pub(super) fn knowledge(&self, choice: ReleaseChoice) -> Knowledge {
        let server = self.server;
        let is_stated = choice.certainty == Certainty::Stated;
        // A file that a directory walk found may be meant for an old release or for a container.
        let is_current = choice.certainty == Certainty::Assumed
            && !server.may_be_outdated
            && !self.is_everything_unknown();
        let has_line = |name| server.last_line(&[name]).is_some();
        let is_hidden = self.is_everything_unknown();

        // Each fact, whether this input has it, and whether it is hidden by something that we could not follow.
        let facts = [
            (Fact::Lines, true, false),
            (Fact::SelfManaged, true, false),
            (Fact::Settings, true, is_hidden),
            (Fact::Users, true, is_hidden),
            (Fact::DefaultUserRules, server.declares_default_user(), self.is_unknown(USER)),
            (
                Fact::ChannelDefault,
                server.kind == ConfigKind::Server && (is_stated || has_line(ACL_PUBSUB_DEFAULT)),
                self.is_unknown(ACL_PUBSUB_DEFAULT),
            ),
            (Fact::ProtectedMode, true, is_hidden || self.may_be_for_an_image()),
            (Fact::Version, is_stated || is_current, false),
            (Fact::Release, is_stated || server.release.is_some(), false),
            (Fact::Intent, server.live.as_ref().is_some_and(|live| live.intent.purpose.is_some()), false),
            (Fact::Runtime, server.runtime.is_some(), false),
            (Fact::HostNetwork, !server.runtime.as_ref().is_some_and(Runtime::is_container), false),
        ];
        let mut knowledge = Knowledge::default();
        for (fact, is_present, is_unreadable) in facts {
            if is_present && is_unreadable {
                knowledge.add_unreadable(fact);
            } else if is_present {
                knowledge.add(fact);
            }
        }
        if !is_stated && self.has_unknown(&UnknownScope::Version) && !knowledge.known.has(Fact::Version) {
            knowledge.add_unreadable(Fact::Version);
        }
        if choice.certainty == Certainty::Substitute {
            knowledge.substituted_release = server.release.map(|tag| tag.value);
        }
        knowledge
    }

    /// Whether a file that a directory walk found lets everyone in with an image's default, and no one with a package's.
    fn may_be_for_an_image(&self) -> bool {
        let server = self.server;
        let is_wildcard =
            |address: &Arg| matches!(address.value.as_slice(), b"0.0.0.0" | b"*" | b"::" | b"::*");
        server.may_be_outdated
            && server.kind == ConfigKind::Server
            && server.last_line(&[BIND]).is_some_and(|(_, line)| line.args.iter().any(is_wildcard))
            && server.last_line(&[PROTECTED_MODE]).is_none()
            && (server.last_line(&[REQUIREPASS]).is_none() || server.declares_default_user())
    }
}
