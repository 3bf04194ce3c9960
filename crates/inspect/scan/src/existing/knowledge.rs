//! Works out which facts the files of one existing server show. A rule only runs if the facts that it needs are known.
//!
//! A fact is either known, unreadable (the input has it, but something that we could not follow hides it), or absent
//! (this kind of input never shows it).

use cachewright_diagnostic::Fact;
use cachewright_model::runtime::Runtime;
use cachewright_model::{Knowledge, UnknownScope};
use cachewright_servers::names::{ACL_PUBSUB_DEFAULT, BIND, PROTECTED_MODE, REQUIREPASS, USER};
use cachewright_servers::text::conf::Arg;

use super::release::{Certainty, ReleaseChoice};
use super::server::ServerCheck;
use crate::ConfigKind;

impl ServerCheck<'_> {
    /// The facts that are known or unreadable when the server is checked against the chosen release.
    pub(super) fn knowledge(&self, choice: ReleaseChoice) -> Knowledge {
        let server = self.server;
        let is_stated = choice.certainty == Certainty::Stated;
        // Whether it is safe to assume a current release. A file that a directory walk found may be meant for an old
        // one.
        let is_current = choice.certainty == Certainty::Assumed
            && !server.may_be_outdated
            && !self.is_everything_unknown();
        let mut knowledge = Knowledge::of(&[Fact::Lines, Fact::SelfManaged]);

        // The input has these facts, but something that we could not follow may hide them.
        let is_hidden = self.is_everything_unknown();
        add_unless_hidden(&mut knowledge, Fact::Settings, is_hidden);
        add_unless_hidden(&mut knowledge, Fact::Users, is_hidden);
        add_unless_hidden(&mut knowledge, Fact::ProtectedMode, is_hidden || self.may_be_for_an_image());
        if server.declares_default_user() {
            add_unless_hidden(&mut knowledge, Fact::DefaultUserRules, self.is_unknown(USER));
        }
        // The default of `acl-pubsub-default` changed in Redis 7.0, so either the release or the setting must be given.
        if server.kind == ConfigKind::Server
            && (is_stated || server.last_line(&[ACL_PUBSUB_DEFAULT]).is_some())
        {
            add_unless_hidden(&mut knowledge, Fact::ChannelDefault, self.is_unknown(ACL_PUBSUB_DEFAULT));
        }

        for (fact, is_present) in [
            (Fact::Version, is_stated || is_current),
            (Fact::Release, is_stated || server.release.is_some()),
            (Fact::Intent, server.live.as_ref().is_some_and(|live| live.intent.purpose.is_some())),
            (Fact::Runtime, server.runtime.is_some()),
            (Fact::HostNetwork, !server.runtime.as_ref().is_some_and(Runtime::is_container)),
        ] {
            if is_present {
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

    /// Whether we cannot tell if protected mode is on. That is so for a file that a directory walk found, which listens
    /// on all addresses and leaves `protected-mode` at its default. With the default of an image, all clients get in.
    /// With that of a package, no remote client does.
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

fn add_unless_hidden(knowledge: &mut Knowledge, fact: Fact, is_hidden: bool) {
    if is_hidden {
        knowledge.add_unreadable(fact);
    } else {
        knowledge.add(fact);
    }
}
