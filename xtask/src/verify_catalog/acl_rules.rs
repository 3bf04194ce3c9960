//! Verifies the ACL facts by applying each rule to a test user.

use cachewright_learn::{Aspect, CatalogComparison};
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::acl;
use cachewright_servers::catalog::acl::{AclArg, SanitizePrinted, SubcommandRules};

const TEST_USER: &str = "x";

/// Any well-formed SHA-256 hash.
const HASH: &str = "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";

/// Records in `report` where the server differs from the catalog: which rules it accepts, how it treats subcommands,
/// and what a new user has.
pub(super) fn verify(server: &mut RedisClient, report: &mut CatalogComparison) -> Result<(), ClientError> {
    let engine = report.identity.engine;
    let version = report.identity.version;
    let mut compare = |subject: &str, expected: &str, found: &str| {
        report.record_if_different(Aspect::AclRules, subject, expected, found);
    };

    // Each rule is accepted from the version that added it, and an alias has the same effect as its original.
    for rule in acl::rules(engine) {
        let exists = rule.since <= version;
        let found = create_user(server, &samples(rule.text, rule.arg))?;
        compare(rule.text, outcome(exists), outcome(found.is_some()));
        if let Some((other, found)) = rule.same_as.zip(found) {
            let same = create_user(server, &samples(other, rule.arg))?.unwrap_or_default();
            compare(rule.text, &same, &found);
        }
    }

    // A server that takes any first argument for a subcommand allows unknown ones, but cannot deny a single one.
    let Some(behaviour) = acl::behaviour(engine, version) else { return Ok(()) };
    let any_first_argument = behaviour.subcommands == SubcommandRules::AnyFirstArgument;
    compare(
        "+config|nothing",
        outcome(any_first_argument),
        outcome(create_user(server, &["+config|nothing".to_owned()])?.is_some()),
    );
    let deny_subcommand = ["+@all".to_owned(), "-config|get".to_owned()];
    compare(
        "-config|get",
        outcome(!any_first_argument),
        outcome(create_user(server, &deny_subcommand)?.is_some()),
    );

    // The defaults of a new user.
    let fresh = create_user(server, &[])?.unwrap_or_default();
    // Versions before 6.2 print nothing about channels, and restrict none.
    let is_open = fresh.contains(" &* ") || !fresh.contains("resetchannels");
    let channels = |open| if open { "all" } else { "none" };
    compare("channels of a new user", channels(behaviour.channels_open), channels(is_open));
    // Versions differ in when `ACL LIST` shows the `sanitize-payload` flag.
    let skip = ["skip-sanitize-payload".to_owned()];
    let printed = if fresh.contains("sanitize-payload") {
        SanitizePrinted::Always
    } else if create_user(server, &skip)?.is_some_and(|line| line.contains("sanitize-payload")) {
        SanitizePrinted::WhenSkipped
    } else {
        SanitizePrinted::Never
    };
    report.record_if_different(
        Aspect::AclRules,
        "sanitize-payload in ACL LIST",
        behaviour.sanitize_printed,
        printed,
    );
    Ok(())
}

/// The rule with a sample argument, preceded by the rules that it depends on.
fn samples(text: &str, arg: Option<AclArg>) -> Vec<String> {
    let rule = with_sample_argument(text, arg);
    match (text, arg) {
        // A password must exist before it can be removed.
        ("<", _) => vec![">secret".to_owned(), rule],
        ("!", _) => vec![format!("#{HASH}"), rule],
        // Before 7.0, new users have all channels, and adding a pattern is then an error.
        (_, Some(AclArg::ChannelPattern)) => vec!["resetchannels".to_owned(), rule],
        _ => vec![rule],
    }
}

fn with_sample_argument(text: &str, arg: Option<AclArg>) -> String {
    let arg = match arg {
        None => "",
        Some(AclArg::Password) => "secret",
        Some(AclArg::PasswordHash) => HASH,
        Some(AclArg::KeyPattern | AclArg::ChannelPattern) => "cache:*",
        Some(AclArg::Command) => "get",
        Some(AclArg::Category) => "read",
        Some(AclArg::Databases) => "0",
        // The rule's own text is the opening parenthesis.
        Some(AclArg::Selector) => "+get)",
    };
    format!("{text}{arg}")
}

/// The `ACL LIST` line of a new user with these rules; `None` if the server rejects them.
fn create_user(server: &mut RedisClient, rules: &[String]) -> Result<Option<String>, ClientError> {
    server.command(&["ACL", "DELUSER", TEST_USER])?;
    let rules = rules.iter().map(String::as_str);
    let command: Vec<&str> = ["ACL", "SETUSER", TEST_USER].into_iter().chain(rules).collect();
    match server.command(&command) {
        Ok(_) => {}
        Err(ClientError::Rejected(_)) => return Ok(None),
        Err(failure) => return Err(failure),
    }
    let lines = server.query_strings(&["ACL", "LIST"])?;
    let prefix = format!("user {TEST_USER} ");
    Ok(lines.into_iter().find_map(|line| line.strip_prefix(&prefix).map(str::to_owned)))
}

fn outcome(accepted: bool) -> &'static str {
    if accepted { "accepted" } else { "rejected" }
}
