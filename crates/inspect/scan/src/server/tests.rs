//! From a container, unit or file to the lines that its server reads.

use cachewright_model::runtime::UnitType;

use crate::Stack;

/// Reads the first of these `(path, text)` files, which may refer to the others. Returns the directives of its servers, then
/// `?SCOPE` for each thing that could not be read, and `!RULE` for each error. `${NAME}` is a value that is unknown.
fn summarize(files: &[(&str, &str)]) -> String {
    let stack = Stack::from_memory(files);
    let mut parts = Vec::new();
    for server in &stack.servers {
        parts.extend(
            server.lines().map(|(id, line)| stack.sources.get(id).text[line.span().range()].to_owned()),
        );
        parts.extend(server.unknowns.iter().map(|unknown| format!("?{:?}", unknown.scope)));
    }
    parts.extend(stack.diagnostics.iter().map(|diagnostic| format!("!{}", diagnostic.rule.name)));
    parts.join("; ")
}

/// The summary of a Compose service with these fields. Beside it are `a.conf` with `hz 20`, and `password` with `abc`.
fn service(fields: &str) -> String {
    let compose = format!("services:\n  kv: {{{fields}}}\n");
    summarize(&[("compose.yaml", &compose), ("a.conf", "hz 20"), ("password", "abc\n")])
}

#[test]
fn arguments_are_parsed_like_that_version_does() {
    for (tag, args, expected) in [
        ("7", "'--requirepass abc', --hz, '20'", "requirepass abc; hz 20"),
        ("7", "--save, --save, '', --save", r#"save ""; save ""; save """#),
        ("7", "--requirepass, --hz, '20'", "requirepass --hz 20"),
        ("6", "--requirepass, --hz, '20'", "requirepass; hz 20"),
        ("7", "--hz, '20', a.conf", "hz 20 a.conf"),
        ("7", "/a.conf, --sentinel, --sentinel, monitor, m", "hz 20; sentinel monitor m"),
        ("7", "--dir, /, --include, a.conf", "dir /; include a.conf; hz 20"),
        ("7", "--include, '/*.conf'", "include /*.conf; hz 20"),
        ("6", "--include, '/*.conf'", "include /*.conf; hz 20; !missing-config-file"),
        ("7", "--hz, '${A:?}', '${B:?}'", "hz ${A}; ?AnySetting"),
        ("7", "--hz, '20', '-'", "hz 20; ?AnySetting"),
        ("7", "b.conf", "?AnySetting; !missing-config-file"),
        ("7", "redis-server, redis-server", "?AnySetting; !missing-config-file"),
    ] {
        let found =
            service(&format!("image: 'redis:{tag}', volumes: ['./a.conf:/a.conf'], command: [{args}]"));
        // The official image has `protected-mode no` compiled in.
        assert_eq!(found, format!("protected-mode no; {expected}"), "{tag} {args}");
    }
}

#[test]
fn images_start_their_servers() {
    // An empty summary means that the service runs no server.
    for (fields, expected) in [
        ("image: 'redis@sha256:00'", "protected-mode no; ?Version"),
        ("image: redis, command: redis-cli ping", ""),
        ("image: redis, command: --version", ""),
        ("image: redis, command: /data/b.conf, volumes: ['d:/data']", "protected-mode no; ?AnySetting"),
        ("image: valkey/valkey, environment: [VALKEY_EXTRA_FLAGS=--hz 5]", "protected-mode no; hz 5"),
        (
            "image: bitnami/redis-sentinel, volumes: ['./a.conf:/bitnami/redis-sentinel/conf/sentinel.conf']",
            "hz 20; daemonize no",
        ),
        ("image: oliver006/redis_exporter", ""),
        ("image: acme/flask-redis", ""),
        ("image: 'acme/my-redis:7.2', command: /b.conf --hz 5", "hz 5; ?AnySetting; ?AnySetting"),
        ("image: debian, entrypoint: redis-server --requirepass a", "requirepass a; ?Version"),
        ("image: eqalpha/keydb, command: redis-server --hz x", "?AnyLine; ?Version; ?Runtime"),
        (
            "image: bitnami/memcached, environment: [MEMCACHED_THREADS=2, MEMCACHED_EXTRA_FLAGS=-vm 9]",
            "-t 2; -vm 9",
        ),
        ("image: bitnami/redis, command: redis-server --hz 5, environment: [REDIS_PASSWORD=a]", "hz 5"),
        (
            "image: redis/redis-stack, volumes: ['./a.conf:/redis-stack.conf'], environment: [REDIS_ARGS=--hz 5]",
            "hz 20; dir /data; protected-mode no; daemonize no; hz 5",
        ),
        (
            "image: bitnami/redis, volumes: ['./a.conf:/opt/bitnami/redis/mounted-etc/redis.conf']",
            "hz 20; daemonize no; !missing-variable",
        ),
        (
            "image: bitnami/valkey, volumes: ['./password:/p'], environment: [VALKEY_PASSWORD_FILE=/p, \
             VALKEY_REPLICATION_MODE=replica, VALKEY_PRIMARY_HOST=a, VALKEY_MASTER_PASSWORD=b, VALKEY_RDB_POLICY=9#1]",
            "dir /bitnami/valkey/data; save \"\"; masterauth b; replicaof a 6379; bind 0.0.0.0 ::; port 6379; \
             appendonly yes; requirepass abc; save 9 1; daemonize no",
        ),
    ] {
        assert_eq!(service(fields), expected, "{fields}");
    }
}

#[test]
fn plain_files_have_placeholders_and_nearby_includes() {
    for (text, expected) in [
        ("port %port%\nhz __HZ__\nmaxmemory ${M:-1}mb", "port ${port}; hz ${HZ}; maxmemory ${M}mb"),
        (
            "requirepass a%b%$CD\nuser a &__sentinel__:hello",
            "requirepass a%b%$CD; user a &__sentinel__:hello",
        ),
        ("include /etc/redis/a.conf", "include /etc/redis/a.conf; hz ${hz}; port ${p}; ?AnySetting"),
        ("include redis.conf", "include redis.conf; ?AnySetting"),
    ] {
        let included = "hz {{ a.hz | int }}\nport <%= @p %>\n{{ more }}";
        assert_eq!(summarize(&[("redis.conf", text), ("a.conf", included)]), expected);
    }
}

#[test]
fn a_unit_and_its_files_are_one_server() {
    let unit = "[Service]\nType=forking\nEnvironment=\"A=--hz 5\"\nEnvironmentFile=-/etc/default/kv\n\
                ExecStart=-/usr/bin/redis-server /etc/redis/%i.conf \\\n  $A $UNSET --requirepass ${B}$$%%\n";
    let files = [
        ("units/redis@a.service", unit),
        ("units/redis@a.service.d/a.conf", "[Service]\nType=notify\nMemoryMax=1.5K\nLimitNOFILE=1:2\n"),
        ("etc/default/kv", "B='x y'"),
        ("etc/redis/a.conf", "port 1"),
        ("units/a.conf", "port 2"),
    ];
    // `%i` is `a`, and etc/redis/a.conf matches more of that path than units/a.conf does. `$$%%` is a literal `$%`.
    assert_eq!(summarize(&files), r#"port 1; hz 5; requirepass "x y$%""#);

    // The drop-in overrides `Type`. 1.5K is 1536 bytes, and of `1:2` the hard limit counts.
    let runtime = Stack::from_memory(&files).servers.remove(0).runtime.unwrap();
    assert_eq!(*runtime.start.unit_type.unwrap(), UnitType::Notify);
    assert_eq!((*runtime.limits.memory.unwrap(), *runtime.limits.open_files.unwrap()), (1536, 2));
}
