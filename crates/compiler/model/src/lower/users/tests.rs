//! Tests of the users that a spec gives a deployment, and of the errors in their rules.

use cachewright_diagnostic::{Rule, builtin};
use cachewright_servers::catalog::{Build, Engine, Modules};
use cachewright_servers::text::SyntaxErrorKind;
use cachewright_servers::text::acl::read_rules;

use crate::lower::users::*;
use crate::testing::decode_spec;
use crate::users::validate_rules;

const BUILD: Build =
    Build { tls: true, defrag: true, systemd: false, compression: false, modules: Modules::NONE };

/// Builds the users of a standalone deployment that also has the TOML lines `extra_keys`. If those contain the
/// comment `# sentinel too`, sentinels log in with the replication login as well.
///
/// Returns each user as an ACL line without passwords, and each diagnostic as `(rule, text that it points at,
/// diagnostic)`.
fn lower(
    engine: &str,
    version: &str,
    extra_keys: &str,
) -> (Vec<String>, Vec<(&'static Rule, String, Diagnostic)>) {
    let text = format!(
        "format = 1\nname = \"x\"\n[{engine}.d]\nversion = \"{version}\"\ntopology = \"standalone\"\n{extra_keys}\n"
    );
    let (spec, sources) = decode_spec(&text);
    let mut diagnostics = Diagnostics::default();
    let (engine, table) =
        if engine == "redis" { (Engine::Redis, &spec.redis) } else { (Engine::Valkey, &spec.valkey) };
    let record = &table.get("d").unwrap().value;
    let target = Target::new(engine, record.version.as_ref().unwrap().value, BUILD);
    let login = record.replication.as_ref().map(|credentials| Login {
        user: credentials.value.user.clone(),
        password: credentials.value.password.clone().unwrap(),
    });
    let observer = record.observer.as_ref().map(|observer| Login {
        user: observer.value.user.clone(),
        password: observer.value.password.clone().unwrap(),
    });
    let sentinel = if extra_keys.contains("# sentinel too") { login.clone() } else { None };
    let inputs = UserInputs {
        is_watched: false,
        platform: crate::spec::Platform::default(),
        samples_keys: false,
        keyspaces: &[],
        declared_users: &record.users,
        replication: login.as_ref(),
        certificate_user: None,
        sentinel_auth: sentinel.as_ref(),
        target: &target,
        observer: observer.as_ref(),
        backup: None,
        proxy: None,
        in_cluster: false,
        requirepass: None,
        has_aof: false,
        dialect: AclDialect::new(target.catalog, target.versions.first, None),
        deployment: "d",
        sources: &sources,
    };
    let users = users(&inputs, &mut diagnostics);
    let lines = users.iter().map(|user| {
        let rules: Vec<_> = user.rules.iter().map(|rule| rule.value.clone()).collect();
        let line = String::from_utf8(write_acl_line(&user.name.value, &rules).unwrap()).unwrap();
        format!("{line} ({} passwords)", user.passwords.len())
    });
    diagnostics.sort();
    let excerpt = |diagnostic: &Diagnostic| sources.slice(diagnostic.span().unwrap()).to_owned();
    (lines.collect(), diagnostics.into_iter().map(|found| (found.rule, excerpt(&found), found)).collect())
}

/// The diagnostics for a user whose `rules` is this TOML value, each as `(text that it points at, title)`.
fn diagnostics(engine: &str, version: &str, rules: &str) -> Vec<(String, String)> {
    let (_, found) = lower(engine, version, &format!("users.app.rules = {rules}"));
    found.into_iter().map(|(_, excerpt, diagnostic)| (excerpt, diagnostic.title)).collect()
}

#[test]
fn declaring_users_turns_the_default_user_off() {
    let (users, found) = lower(
        "redis",
        "7.2",
        "users.app = { password = [{ env = \"A\" }, { env = \"B\" }], rules = [\"~app:*\", \"+@read -@dangerous\"] }\n\
         users.gone = { enabled = false }",
    );
    assert_eq!(found, []);
    assert_eq!(
        users,
        [
            "user app on ~app:* +@read -@dangerous (2 passwords)",
            "user default off (0 passwords)",
            "user gone off (0 passwords)",
        ]
    );
    let (users, _) = lower("redis", "7.2", "users.default.rules = \"nopass +@all\"");
    assert_eq!(users, ["user default on nopass +@all (0 passwords)"]);
    assert_eq!(lower("redis", "7.2", "").0, Vec::<String>::new());
}

#[test]
fn rejected_rules_are_reported_at_the_exact_word() {
    assert_eq!(
        diagnostics("redis", "7.2", "'~a +gett (+config|gte) @read ~* ~b'"),
        [
            ("+gett".into(), "Redis 7.2 refuses a rule of `app`: no such command: `gett`".into()),
            (
                "+config|gte".into(),
                "Redis 7.2 refuses a rule of `app`: no such subcommand: `config|gte`".into()
            ),
            ("@read".into(), format!("a rule of `app` cannot be read: {}", SyntaxErrorKind::AclUnknownRule)),
            (
                "~b".into(),
                "Redis 7.2 refuses a rule of `app`: a key pattern cannot follow `~*` or `allkeys`".into()
            ),
        ] as [(String, String); 4]
    );
    // With escapes, only the span of the whole string is known.
    let found = diagnostics("redis", "7.2", "\"+g\\u0065tt\"");
    assert_eq!(found[0].0, "\"+g\\u0065tt\"");
    let found = diagnostics("redis", "7.2", "[\"on\", \"\"\"\n+get\n+nope\"\"\"]");
    assert_eq!(found.iter().map(|(excerpt, _)| excerpt.as_str()).collect::<Vec<_>>(), ["+nope"]);
}

/// The help of the only diagnostic for these rules.
fn help(rules: &str) -> String {
    let (_, found) = lower("redis", "7.2", &format!("users.app.rules = \"{rules}\""));
    assert_eq!(found.len(), 1, "{rules}: {found:?}");
    found[0].2.help.iter().map(|help| help.text.as_str()).collect::<Vec<_>>().join("; ")
}

#[test]
fn help_suggests_the_intended_rule() {
    assert!(help("+gett").contains("`get`"));
    assert!(help("+config|gett").contains("`config|get`"));
    assert!(help("+@raed").contains("`@read`"));
    assert!(help("@read").contains("`+@read`"));
    assert!(help("get").contains("`+get`"));
    assert!(help("session:*").contains("`~`"));
    assert!(help("nopas").contains("`nopass`"));
    assert!(help("-select|1").contains("-select +select|"));
    assert!(help("db=0").contains("remove"));
}

#[test]
fn accepted_rules_depend_on_the_version() {
    const ACCEPTED: bool = false;
    const REJECTED: bool = true;
    for (engine, version, rules, rejected) in [
        ("redis", "6.0", "resetchannels", REJECTED),
        ("redis", "6.2", "resetchannels &a", ACCEPTED),
        ("redis", "6.2", "&a", REJECTED),
        ("redis", "7.0", "&a", ACCEPTED),
        ("redis", "6.2", "%R~a", REJECTED),
        ("redis", "7.0", "%R~a (~b +get)", ACCEPTED),
        ("redis", "6.2", "(~b +get)", REJECTED),
        ("redis", "6.0", "+getdel", REJECTED),
        ("redis", "6.0", "+lpos", REJECTED),
        ("redis", "6.0.16", "+lpos", ACCEPTED),
        ("redis", "6.2", "-config|get", REJECTED),
        ("redis", "7.0", "-config|get", ACCEPTED),
        ("redis", "6.0", "+@all +config|get", REJECTED),
        ("redis", "6.2", "+@all +config|get", ACCEPTED),
        ("redis", "8.0", "db=0", REJECTED),
        ("valkey", "9.1", "db=0", ACCEPTED),
        ("valkey", "8.1", "db=0", REJECTED),
    ] {
        let found = diagnostics(engine, version, &format!("\"{rules}\""));
        assert_eq!(!found.is_empty(), rejected, "{engine} {version} {rules}: {found:?}");
        assert!(found.len() <= 1);
    }
}

#[test]
fn passwords_in_rules_are_rejected() {
    let (users, found) = lower("redis", "7.2", "users.app.rules = \"on >hunter2 ~a <hunter3\"");
    assert_eq!(found.iter().map(|(rule, ..)| *rule).collect::<Vec<_>>(), [builtin::LITERAL_SECRET; 2]);
    assert_eq!(found[0].1, ">hunter2");
    assert!(found.iter().all(|(.., diagnostic)| !format!("{diagnostic:?}").contains("hunter")));
    assert!(!format!("{users:?}").contains("hunter"));
    let hash = "0123456789abcdef".repeat(4);
    assert_eq!(diagnostics("redis", "7.2", &format!("\"#{hash}\"")), []);
}

#[test]
fn permissions_are_derived() {
    let login = "replication = { user = \"sync\", password = { env = \"R\" } }";
    let (users, found) = lower("redis", "6.2", login);
    assert_eq!(found, []);
    assert_eq!(
        users,
        [
            "user default on nopass ~* &* +@all (0 passwords)",
            "user sync on resetchannels +ping +psync +replconf +role +info|keyspace +info|replication (1 passwords)"
        ]
    );
    assert!(lower("redis", "6.0", login).0[1].contains("on +ping"));
    assert!(lower("valkey", "8.0", login).0[1].contains("+sync"));
    // A derived user may also be declared, to give it additional passwords.
    let (users, found) =
        lower("redis", "7.2", &format!("{login}\nusers.sync.password = [{{ env = \"OLD\" }}]"));
    assert_eq!(found, []);
    assert!(users[1].ends_with("+role +info|keyspace +info|replication (2 passwords)"), "{users:?}");
    let (_, found) = lower("redis", "7.2", &format!("{login}\nusers.sync.rules = \"+@all\""));
    assert_eq!(
        (found[0].0, found[0].1.as_str(), found.len()),
        (builtin::DERIVED_SETTING_CONFLICT, "\"+@all\"", 1)
    );
    // Replicas and sentinels log in as the same user: its rules must keep the channel that sentinels need.
    let (users, _) = lower("redis", "7.2", &format!("{login} # sentinel too"));
    let rules =
        read_rules(users[1].split(" (").next().unwrap().trim_start_matches("user sync ")).without_spans();
    let closed = rules.iter().position(|rule| *rule == AclRule::ResetChannels).unwrap();
    let is_open = |rule: &AclRule| *rule == AclRule::Channel(b"__sentinel__:hello".to_vec());
    assert!(rules.iter().position(is_open).unwrap() > closed);
    // No permissions are derived for the default user.
    assert_eq!(lower("redis", "7.2", "replication = { password = { env = \"R\" } }").0, Vec::<String>::new());
}

#[test]
fn an_observer_does_not_change_the_default_user() {
    let observer = "observer = { user = \"o\", password = { env = \"O\" } }";
    let observer_line = "user o on resetchannels +info +config|get +acl|list (1 passwords)";
    let (lines, diagnostics) = lower("redis", "7.2", observer);
    assert_eq!(diagnostics, []);
    assert_eq!(lines, ["user default on nopass ~* &* +@all (0 passwords)", observer_line]);
    // The password of the replicas becomes the default user's password. Only the ACL file makes the server require it.
    let replication = format!("{observer}\nreplication = {{ password = {{ env = \"R\" }} }}");
    let (lines, _) = lower("redis", "7.2", &replication);
    assert_eq!(lines, ["user default on ~* &* +@all (1 passwords)", observer_line]);
    let users = format!("{observer}\n[redis.d.users.a]\npassword = {{ env = \"A\" }}");
    let (lines, _) = lower("redis", "7.2", &users);
    assert!(lines.contains(&"user default off (0 passwords)".to_owned()), "{lines:?}");
    let (_, diagnostics) = lower("redis", "7.2", &observer.replace("\"o\"", "\"default\""));
    assert_eq!(diagnostics[0].2.title, "the observer cannot be the default user");
}

#[test]
fn user_names_with_spaces_are_rejected() {
    let (_, found) = lower("redis", "7.2", "replication = { user = \"a b\", password = { env = \"R\" } }");
    assert_eq!((found[0].0, found[0].1.as_str()), (builtin::UNREPRESENTABLE, "\"a b\""));
}

#[test]
fn derived_rules_are_valid_in_every_version() {
    let redis = ["6.0.0", "6.0.20", "6.2.0", "6.2.16", "7.0.0", "7.2.6", "7.4.1", "8.0.6"];
    let valkey = ["7.2.7", "8.0.1", "8.1.1", "9.1.2"];
    let in_cluster = true;
    let channels_open = true;
    let all = redis.map(|v| (Engine::Redis, v)).into_iter().chain(valkey.map(|v| (Engine::Valkey, v)));
    for (engine, version) in all {
        let version = version.parse().unwrap();
        for rules in [replication_rules(engine, version, in_cluster), sentinel_rules(engine, version)] {
            let line = String::from_utf8(write_acl_line("u", &rules).unwrap()).unwrap();
            let read = read_rules(line.trim_start_matches("user u "));
            assert_eq!(validate_rules(&read.rules, engine, version, channels_open), [], "{engine} {version}");
        }
    }
}
