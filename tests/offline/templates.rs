//! Custom templates on the command line: their output and their errors.
//!
//! An *artifact* is a custom file that a spec declares in `[artifacts.NAME]`: its template, its path, and whether it
//! is rendered `per` node, deployment or architecture (once for the whole spec).

use std::fmt::Write as _;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use cachewright_test_servers::files::temp_dir_with;
use tempfile::TempDir;

use crate::support::cli::{Run, cachewright, capture};

/// A fleet of every kind of server.
const FLEET: &str = r#"format = 1
name = "shop"
templates = "templates"

[hosts]
cache-a = { address = "10.0.1.11", zone = "z1" }
cache-b = { address = "10.0.2.11" }

[sentinels.main]
version = "6.0"
hosts = ["cache-a"]
auth = { password = { env = "SENTINEL_PASSWORD" } }
lints.open-sentinels = "allow"
[redis.sessions]
version = "7.2"
topology = "sentinel"
initial-primary = "cache-a"
replicas = ["cache-b"]
sentinel = { set = "main", quorum = 1, down-after-milliseconds = 5000 }
config = { maxmemory = "1gb", save = ["900 1", "300 10"], requirepass = { env = "SESSIONS_PASSWORD" } }

[valkey.carts]
version = "8.0"
topology = "standalone"
hosts = ["cache-b"]
port = 6400
config.maxmemory = 0

[memcached.fragments]
version = "1.6.18"
hosts = ["cache-a"]
config = { memory-limit = 1024, slab_chunk_max = 524288 }

[lints]
peers-locked-out = "allow"
few-sentinels = "allow"
open-memcached = "allow"
clients-locked-out = "allow"
vulnerable-version = { level = "allow", reason = "tests an option of an old memcached" }
"#;

const CANARY: &str = "c4n4ry-b1rd";

/// A directory with `shop.toml` and other files.
fn spec_dir(spec: &str, files: &[(&str, &str)]) -> TempDir {
    temp_dir_with(&[files, &[("shop.toml", spec)]].concat())
}

fn run(dir: &Path, args: &[&str]) -> Run {
    let secrets = [("SESSIONS_PASSWORD", CANARY), ("SENTINEL_PASSWORD", CANARY)];
    capture(cachewright().args(args).current_dir(dir).envs(secrets))
}

/// Templates and the output of `check`, for a snapshot.
fn check_transcript(spec: &str, files: &[(&str, &str)]) -> String {
    let dir = spec_dir(spec, files);
    let run = run(dir.path(), &["check", "shop.toml"]);
    let mut page = String::new();
    for (path, text) in files {
        writeln!(page, "==== {path}\n{text}").unwrap();
    }
    format!("{page}==== check\n{}{}", run.out, run.err)
}

/// The content of a rendered file.
fn rendered(dir: &Path, file: &str) -> String {
    let run = run(dir, &["render", "shop.toml", file]);
    assert_eq!((run.code, run.err.as_str()), (Some(0), ""), "{}", run.out);
    run.out
}

/// `FLEET` with a custom file at `path`, rendered from `a.j2` once `per` node, deployment or architecture.
fn with_artifact(per: &str, path: &str) -> String {
    format!("{FLEET}\n[artifacts.a]\ntemplate = \"a.j2\"\nper = \"{per}\"\npath = \"{path}\"\n")
}

#[test]
fn templates_can_extend_and_import() {
    let custom = "{% extends \"base.j2\" %}{% from \"parts/macros.j2\" import line %}{% block head %}{{ line(spec) }}{% endblock %}";
    let files = [
        ("templates/a.j2", custom),
        ("templates/base.j2", "{% block head %}{% endblock %}\n{{ hosts|length > 1 }}\n"),
        ("templates/parts/macros.j2", "{% macro line(text) %}# {{ text|one_line }}{% endmacro %}"),
    ];
    let dir = spec_dir(&with_artifact("architecture", "a"), &files);
    assert_eq!(rendered(dir.path(), "a"), "# shoptrue\n");
}

/// Files from built-in templates cannot be replaced: trying it is an error.
#[test]
fn built_in_template_names_are_rejected() {
    for name in ["redis.conf.j2", "sentinel.conf.j2", "memcached.conf.j2", "server.service.j2"] {
        let custom = format!("templates/{name}");
        let files = [(custom.as_str(), "{{ directives }}\n"), ("templates/a.j2", "x\n")];
        let page = check_transcript(&with_artifact("node", "a"), &files);
        let title = format!(
            "error[invalid-template]: `{name}` has the name of a built-in template, but built-in templates cannot be replaced"
        );
        assert!(page.contains(&title), "{page}");
        // The name is allowed if an artifact uses the template as its own.
        let spec_using_template = with_artifact("node", "a").replace("a.j2", name);
        assert_eq!(
            rendered(spec_dir(&spec_using_template, &[(&custom, "x\n")]).path(), "carts/cache-b/a"),
            "x\n"
        );
    }
}

/// Deeply nested expressions would overflow the stack of the template engine.
#[test]
fn deeply_nested_expressions_are_rejected() {
    for text in [
        "{{ ".to_owned() + &"not ".repeat(100_000) + "true }}",
        "{% if a %}".to_owned() + &"{% elif a %}".repeat(100_000),
    ] {
        let dir = spec_dir(&with_artifact("node", "a"), &[("templates/a.j2", &text)]);
        let check = run(dir.path(), &["check", "shop.toml"]);
        assert_eq!(check.code, Some(1), "{}", check.err);
        assert!(check.out.contains("template is too complex"), "{}", check.out);
    }
}

#[test]
fn mistakes_in_templates_are_all_reported_with_their_lines() {
    let spec = format!(
        "{FLEET}\n[artifacts.one]\ntemplate = \"one.j2\"\nper = \"node\"\npath = \"one\"\n\
         [artifacts.two]\ntemplate = \"two.j2\"\nper = \"architecture\"\npath = \"two\"\n"
    );
    insta::assert_snapshot!(check_transcript(
        &spec,
        &[
            ("templates/redis.conf.j2", "# {{ node }}\n{{ directives }}"),
            ("templates/half.j2", "# {{ node }}\n{% if engine == \"redis\" %}\n{{ directives }}"),
            (
                "templates/one.j2",
                "{% filter safe %}{{ node.name }}{% endfilter %}\n{{ node.port | jsn }} {{ node.name|e }}\n"
            ),
            ("templates/two.j2", "{% autoescape true %}\n{{ spec }}\n{% endautoescape %}\n"),
            ("templates/motd.j2", "Hello\n"),
        ],
    ));
}

#[test]
fn runtime_errors_in_templates() {
    let spec = format!(
        "{FLEET}\n[artifacts.one]\ntemplate = \"one.j2\"\nper = \"node\"\npath = \"one\"\n\
         [artifacts.two]\ntemplate = \"two.j2\"\nper = \"architecture\"\npath = \"two\"\n\
         [artifacts.three]\ntemplate = \"three.j2\"\nper = \"deployment\"\npath = \"three\"\n\
         [artifacts.four]\ntemplate = \"four.j2\"\nper = \"deployment\"\npath = \"four\"\n\
         [artifacts.five]\ntemplate = \"five.j2\"\nper = \"deployment\"\npath = \"five\"\n\
         [artifacts.six]\ntemplate = \"six.j2\"\nper = \"node\"\npath = \"six\"\n\
         [artifacts.seven]\ntemplate = \"seven.j2\"\nper = \"node\"\npath = \"seven\"\n"
    );
    insta::assert_snapshot!(check_transcript(
        &spec,
        &[
            // A misspelled field.
            ("templates/one.j2", "{{ node.host.adress }}\n"),
            // Too much work.
            (
                "templates/two.j2",
                "{% for a in range(100000) %}{% for b in range(100000) %}{{ b }}{% endfor %}{% endfor %}\n"
            ),
            // The filter `safe`, called through `map`.
            ("templates/three.j2", "{{ [deployment.name]|map(\"safe\")|join }}\n"),
            // The error is in the included file.
            ("templates/four.j2", "# {% include \"part.j2\" %}\n"),
            // The included file does not exist.
            ("templates/seven.j2", "{% include \"for.j2\" %}\n"),
            ("templates/part.j2", "of all\n{{ deployment.nodes|shell }}\n"),
            // Not every node has a role.
            (
                "templates/six.j2",
                "{% macro role(of) %}{{ of.role }}{% endmacro %}\n{{ node.name }} {{ role(node) }}\n"
            ),
            // Endless recursion.
            ("templates/five.j2", "{% include \"five.j2\" %}\n"),
        ],
    ));
}

#[test]
fn artifacts_are_where_they_are_declared() {
    let node_template =
        "{{ node.name }} {{ node.kind }} {{ node.role or '-' }} {{ node.host.address }}:{{ node.port }}\n";
    let nodes = spec_dir(&with_artifact("node", "etc/a.txt"), &[("templates/a.j2", node_template)]);
    assert_eq!(
        rendered(nodes.path(), "sessions/cache-b/etc/a.txt"),
        "cache-b redis replica 10.0.2.11:6379\n"
    );
    assert_eq!(
        rendered(nodes.path(), "sentinels-main/cache-a/etc/a.txt"),
        "cache-a sentinel - 10.0.1.11:26379\n"
    );
    assert_eq!(
        rendered(nodes.path(), "fragments/cache-a/etc/a.txt"),
        "cache-a memcached - 10.0.1.11:11211\n"
    );

    // One file for the whole spec.
    let all = "{% for deployment in deployments + sentinels %}{{ deployment.output_dir }} {% endfor %}";
    let top = spec_dir(&with_artifact("architecture", "monitoring/a"), &[("templates/a.j2", all)]);
    assert_eq!(rendered(top.path(), "monitoring/a"), "carts fragments sessions sentinels-main ");

    // One file for each deployment, limited to some engines, and executable.
    let deployment_template = "{{ deployment.name }} {{ deployment.watches|length }}";
    let spec = format!(
        "{}engines = [\"sentinel\", \"valkey\"]\nmode = \"0755\"\n",
        with_artifact("deployment", "a")
    );
    let filtered = spec_dir(&spec, &[("templates/a.j2", deployment_template)]);
    assert_eq!(run(filtered.path(), &["render", "shop.toml", "-o", "out"]).code, Some(0));
    let out = filtered.path().join("out");
    assert_eq!(std::fs::read_to_string(out.join("sentinels-main/a")).unwrap(), "main 1");
    assert_eq!(std::fs::read_to_string(out.join("carts/a")).unwrap(), "carts 0");
    assert!(!out.join("sessions/a").exists() && !out.join("fragments/a").exists());
    let mode = std::fs::metadata(out.join("carts/a")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o755);
}

#[test]
fn templates_cannot_read_secrets() {
    let all = "{{ node.settings|json }} {{ node.secrets|json }} {{ deployment|json }}";
    let dir = spec_dir(&with_artifact("node", "a"), &[("templates/a.j2", all)]);
    let render = run(dir.path(), &["render", "shop.toml", "-o", "out", "--with-secrets"]);
    assert_eq!(render.code, Some(0), "{}", render.err);
    let text = std::fs::read_to_string(dir.path().join("out/sessions/cache-a/a")).unwrap();
    assert!(!text.contains(CANARY), "{text}");
    assert!(
        text.contains("\"requirepass\":\"env:SESSIONS_PASSWORD\"")
            && text.contains("\"maxmemory\":\"1073741824\""),
        "{text}"
    );
}

#[test]
fn invalid_artifact_declarations() {
    let spec = format!(
        "{FLEET}\n[artifacts.a]\ntemplate = \"a.j2\"\nper = \"node\"\npath = \"../a\"\n\
         [artifacts.b]\ntemplate = \"a.j2\"\nper = \"nodes\"\npath = \"/etc/b\"\nmode = \"0777\"\n\
         [artifacts.c]\ntemplate = \"a.j3\"\nper = \"architecture\"\npath = \"c\"\nengines = [\"redis\"]\n\
         [artifacts.d]\ntemplate = \"a.j2\"\nper = \"node\"\npath = \"d\"\ndeployments = [\"main\", \"cart\"]\nmode = 644\n"
    );
    insta::assert_snapshot!(check_transcript(&spec, &[("templates/a.j2", "x\n")]));
}

#[test]
fn conflicting_artifact_paths() {
    let spec = format!(
        "{FLEET}\n[artifacts.a]\ntemplate = \"a.j2\"\nper = \"architecture\"\npath = \"manifest.json\"\n\
         [artifacts.b]\ntemplate = \"a.j2\"\nper = \"architecture\"\npath = \"carts\"\n\
         [artifacts.c]\ntemplate = \"a.j2\"\nper = \"node\"\npath = \"redis.conf/x\"\n\
         [artifacts.d]\ntemplate = \"a.j2\"\nper = \"node\"\npath = \"same\"\n\
         [artifacts.e]\ntemplate = \"a.j2\"\nper = \"node\"\npath = \"same\"\n"
    );
    insta::assert_snapshot!(check_transcript(&spec, &[("templates/a.j2", "x\n")]));
}

/// With `--layout host`, only per-node artifacts move into the host directories.
#[test]
fn node_artifacts_go_into_host_dirs() {
    let spec = format!(
        "{}[artifacts.b]\ntemplate = \"a.j2\"\nper = \"deployment\"\npath = \"all/b\"\n\
         [artifacts.c]\ntemplate = \"a.j2\"\nper = \"architecture\"\npath = \"top/c\"\n",
        with_artifact("node", "etc/a")
    );
    let dir = spec_dir(&spec, &[("templates/a.j2", "of {{ spec }}\n")]);
    for layout in ["host", "deployment"] {
        let render =
            run(dir.path(), &["render", "shop.toml", "--layout", layout, "-o", &format!("out-{layout}")]);
        assert_eq!(render.code, Some(0), "{}{}", render.out, render.err);
    }
    let exists = |path: &str| dir.path().join(path).is_file();
    for (host, path) in [
        ("cache-a/", "sessions/cache-a/etc/a"),
        ("cache-b/", "sessions/cache-b/etc/a"),
        ("cache-a/", "sentinels-main/cache-a/etc/a"),
        ("cache-a/", "fragments/cache-a/etc/a"),
        ("", "sessions/all/b"),
        ("", "sentinels-main/all/b"),
        ("", "top/c"),
    ] {
        assert!(exists(&format!("out-host/{host}{path}")), "{host}{path}");
        assert!(exists(&format!("out-deployment/{path}")), "{path}");
        let one = run(dir.path(), &["render", "shop.toml", "--layout", "host", &format!("{host}{path}")]);
        assert_eq!((one.code, one.out.as_str()), (Some(0), "of shop\n"), "{host}{path}: {}", one.err);
    }
    assert!(!exists("out-host/sessions/cache-a/etc/a"));
}

/// Whether `render` refuses a custom file because its path conflicts with another. Any other failure panics.
fn clashes(per: &str, path: &str, layout: &str) -> bool {
    let dir = spec_dir(&with_artifact(per, path), &[("templates/a.j2", "x\n")]);
    let render = run(dir.path(), &["render", "shop.toml", "--layout", layout, "-o", "out"]);
    let is_refused = render.combined_output().contains("error[artifact-clash]");
    assert_eq!(render.code, Some(if is_refused { 2 } else { 0 }), "{path}: {render:?}");
    assert_eq!(dir.path().join("out").exists(), !is_refused, "{path}");
    is_refused
}

#[test]
fn conflicting_artifact_paths_in_host_layout() {
    // These paths collide with a node's file or a directory only with `--layout host`.
    for path in ["cache-b/carts/cache-b/valkey.conf", "cache-b", "cache-b/carts/cache-b"] {
        assert!(clashes("architecture", path, "host"), "{path}");
        assert!(!clashes("architecture", path, "deployment"), "{path}");
    }
    assert!(!clashes("architecture", "carts/cache-b/valkey.conf", "host"));
    assert!(clashes("architecture", "carts/cache-b/valkey.conf", "deployment"));
    assert!(clashes("node", "sysctl.conf", "host"));
    assert!(clashes("deployment", "cache-b", "deployment"));
    assert!(!clashes("deployment", "cache-b", "host"));
}

#[test]
fn the_template_dir_is_relative_to_its_layer() {
    let spec =
        with_artifact("node", "a").replace("templates = \"templates\"\n", "extends = [\"base/base.toml\"]\n");
    let files =
        [("base/base.toml", "templates = \"t\"\n"), ("base/t/a.j2", "below\n"), ("mine/a.j2", "over\n")];
    assert_eq!(rendered(spec_dir(&spec, &files).path(), "carts/cache-b/a"), "below\n");
    let spec = spec.replace("[hosts]", "templates = \"mine\"\n[hosts]");
    assert_eq!(rendered(spec_dir(&spec, &files).path(), "carts/cache-b/a"), "over\n");
    let no_dir = spec_dir(FLEET, &[]);
    let run = run(no_dir.path(), &["check", "shop.toml"]);
    assert!(
        run.out.contains("cannot read the template directory `templates`: No such file or directory"),
        "{}",
        run.out
    );
}

#[test]
fn nodes_of_a_cluster_know_their_shard() {
    let spec = "format = 1\nname = \"shop\"\ntemplates = \"templates\"\n[hosts]\na = { address = \"10.0.0.1\" }\n\
                b = { address = \"10.0.0.2\" }\nc = { address = \"10.0.0.3\" }\n\
                [redis.catalog]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3\n\
                replicas = 1\nport = 7000\nconfig = { protected-mode = false, maxmemory = 0 }\n\
                tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\", cluster-bus = true, replication = true }\n\
                [artifacts.a]\ntemplate = \"a.j2\"\nper = \"deployment\"\npath = \"a\"\n";
    let text = "{% for node in deployment.nodes %}\n{{ node.shard }} {{ node.slots }} {{ node.role }} \
                {{ node.primary or \"-\" }} {{ node.tls.port }} {{ node.data_dir }} {{ node.name }}\n{% endfor %}\n";
    let dir = spec_dir(spec, &[("templates/a.j2", text)]);
    insta::assert_snapshot!(rendered(dir.path(), "catalog/a"));
}

#[test]
fn rendering_one_artifact_matches_a_full_render() {
    use cachewright_platforms::{render_all, render_file};
    use cachewright_render::RenderOptions;

    let spec = format!(
        "{}[artifacts.b]\ntemplate = \"a.j2\"\nper = \"architecture\"\npath = \"sessions/all\"\n\
         [artifacts.c]\ntemplate = \"a.j2\"\nper = \"architecture\"\npath = \"top\"\n",
        with_artifact("node", "etc/a")
    );
    let compiled =
        cachewright_compile::example::compile_example(&spec, &[("templates/a.j2", "{{ spec }}\n")]);
    let model = compiled.checked_model().unwrap();
    let all = render_all(&model, &RenderOptions::default()).unwrap();
    let custom: Vec<_> = all.iter().filter(|artifact| *artifact.bytes == *b"shop\n").collect();
    // One file for each of the five nodes, and two for the whole spec.
    assert_eq!(custom.len(), 5 + 2);
    for artifact in all.iter().filter(|artifact| artifact.path != cachewright_render::MANIFEST) {
        let one = render_file(&model, &RenderOptions::default(), &artifact.path).unwrap();
        assert_eq!(one.as_ref(), Some(artifact), "{}", artifact.path);
    }
}
