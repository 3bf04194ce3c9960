//! Servers in containers: Kubernetes manifests, such as the output of `helm template`, and compose files. Every container
//! becomes the configuration file that its server reads.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::ConfigKind;
use super::bitnami::{BitnamiEnv, environment};
use super::commands::{is_systemd_unit, servers_in_tasks, servers_in_unit};
use super::files::collapse_placeholders;
use crate::servers::catalog::{Engine, Release, supported_minors};
use crate::servers::text::conf::{split_args, write_directive};
use crate::spec::FileReader;
use crate::spec::secrets::may_hold_secret;

/// The default DNS suffix of Kubernetes services.
const CLUSTER_DOMAIN: &str = "svc.cluster.local";
/// Limits the work that a huge `replicas` can cause.
const MAX_PODS: u64 = 100;

/// A server found in a manifest, compose file, playbook or unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ManifestServer {
    /// A file name for messages: `CONTAINER.conf`.
    pub name: String,
    pub kind: ConfigKind,
    /// The equivalent configuration file.
    pub text: String,
    /// Its DNS name.
    pub address: Option<String>,
    /// Its version, from the tag of the image.
    pub release: Option<Release>,
}

impl ManifestServer {
    /// Prepends a `dir` directive: a server keeps its data in its working directory unless a later `dir` overrides it.
    pub(super) fn with_working_dir(mut self, dir: Option<&str>) -> Self {
        if let Some(Ok(line)) =
            dir.filter(|_| self.kind == ConfigKind::Server).map(|dir| write_directive("dir", &[dir]))
        {
            self.text = format!("{line}\n{}", self.text);
        }
        self
    }
}

/// Whether the file looks like Kubernetes manifests, a compose file, an Ansible playbook or a systemd unit.
pub(crate) fn is_manifest(path: &Path, text: &str) -> bool {
    if path.extension().is_some_and(|extension| extension == "toml" || extension == "json") {
        return false;
    }
    let is_yaml = path.extension().is_some_and(|extension| extension == "yaml" || extension == "yml");
    is_yaml
        || is_systemd_unit(text)
        || text.lines().any(|line| line.starts_with("apiVersion:") || line.starts_with("services:"))
}

/// The servers in manifests, a compose file, a playbook or a unit.
pub fn servers_in_manifest(
    path: &Path,
    text: &str,
    reader: &dyn FileReader,
) -> Result<Vec<ManifestServer>, String> {
    if is_systemd_unit(text) {
        return Ok(servers_in_unit(path, text, reader));
    }
    let documents: Vec<Value> = serde_saphyr::from_multiple(text).map_err(|error| {
        // The parser's message quotes the text, which may have passwords.
        let line = error.location().map(|location| format!(" at line {}", location.line()));
        format!("it is not valid YAML{}", line.unwrap_or_default())
    })?;
    let mut servers = Vec::new();
    for document in &documents {
        if let Some(services) = document["services"].as_object() {
            for (name, service) in services {
                servers.extend(server_in_service(name, service, path, reader));
            }
        }
        if document.is_array() {
            servers.extend(servers_in_tasks(document, path, reader));
        }
        servers.extend(servers_in_workload(document, &documents));
    }
    Ok(servers)
}

/// The server in a compose service or an Ansible container task. `name` is also its DNS name.
pub(super) fn server_in_service(
    name: &str,
    service: &Value,
    path: &Path,
    reader: &dyn FileReader,
) -> Option<ManifestServer> {
    let engine = image_engine(service)?;
    let mut text = String::new();
    let volumes = service["volumes"].as_array().into_iter().flatten().filter_map(Value::as_str);
    for file in volumes.clone().filter_map(|volume| volume.split(':').next()).filter(|file| is_conf(file)) {
        let file = path.parent().unwrap_or(Path::new("")).join(file);
        text.extend(reader.read(&file).ok());
    }
    let command =
        [&service["entrypoint"], &service["command"]].into_iter().flat_map(command_words).collect::<Vec<_>>();
    let data = volumes.filter_map(|volume| volume.split(':').nth(1)).find(|dir| dir.ends_with("/data"));
    Some(build_server(name, engine, service, text, &command, Some(name.to_owned())).with_working_dir(data))
}

/// One server per pod and container. Pods of a stateful set have their own DNS names.
fn servers_in_workload(workload: &Value, documents: &[Value]) -> Vec<ManifestServer> {
    let pod = &workload["spec"]["template"]["spec"];
    let name = workload["metadata"]["name"].as_str().unwrap_or("server");
    let namespace = workload["metadata"]["namespace"].as_str().unwrap_or("default");
    let replicas = workload["spec"]["replicas"].as_u64().unwrap_or(1).min(MAX_PODS);
    let service = workload["spec"]["serviceName"].as_str();
    let mut servers = Vec::new();
    for container in pod["containers"].as_array().into_iter().flatten() {
        let Some(engine) = image_engine(container) else { continue };
        let command = [&container["command"], &container["args"]]
            .into_iter()
            .flat_map(command_words)
            .collect::<Vec<_>>();
        let is_sentinel = container["name"].as_str().is_some_and(|name| name.contains("sentinel"));
        let is_replica = BitnamiEnv::from_container(container).and_then(|variables| variables.is_replica());
        for ordinal in 0..replicas {
            let pod_name =
                if replicas > 1 || service.is_some() { format!("{name}-{ordinal}") } else { name.to_owned() };
            let address = service.map_or_else(
                || format!("{name}.{namespace}.{CLUSTER_DOMAIN}"),
                |service| format!("{pod_name}.{service}.{namespace}.{CLUSTER_DOMAIN}"),
            );
            // Charts have one file for primaries, and one for replicas.
            let files = config_files(pod, documents).into_iter().filter(|(file, _)| match *file {
                "master.conf" | "primary.conf" => is_replica == Some(false) && !is_sentinel,
                "replica.conf" | "slave.conf" => is_replica == Some(true) && !is_sentinel,
                file => file.contains("sentinel") == is_sentinel,
            });
            let text = files.fold(String::new(), |joined, (_, text)| joined + text + "\n");
            let file = if is_sentinel { format!("{pod_name}-sentinel") } else { pod_name };
            servers.push(build_server(&file, engine, container, text, &command, Some(address)));
        }
    }
    servers
}

fn is_conf(file: &str) -> bool {
    Path::new(file).extension().is_some_and(|extension| extension == "conf")
}

/// The files of the config maps that a pod mounts, by name.
fn config_files<'m>(pod: &Value, documents: &'m [Value]) -> Vec<(&'m str, &'m str)> {
    let volumes = pod["volumes"].as_array().into_iter().flatten();
    let maps = volumes.filter_map(|volume| volume["configMap"]["name"].as_str());
    let mut files = Vec::new();
    for map in maps {
        let config_map = documents
            .iter()
            .find(|document| document["kind"] == "ConfigMap" && document["metadata"]["name"] == map);
        let data = config_map.and_then(|map| map["data"].as_object()).into_iter().flatten();
        files.extend(
            data.filter(|(name, _)| is_conf(name))
                .filter_map(|(name, text)| Some((name.as_str(), text.as_str()?))),
        );
    }
    // The common file comes first, so that role-specific files override it.
    files.sort_by_key(|(name, _)| *name != "redis.conf" && *name != "valkey.conf");
    files
}

fn image_engine(container: &Value) -> Option<Engine> {
    let image = container["image"].as_str()?;
    let name = image.rsplit('/').next()?.split([':', '@']).next()?;
    if ["exporter", "commander", "insight", "operator", "ui"].iter().any(|other| name.contains(other)) {
        return None;
    }
    let named = |engine: &Engine| name.contains(engine.name());
    let engine = Engine::ALL.into_iter().find(named);
    engine.or_else(|| name.contains("sentinel").then_some(Engine::Redis))
}

/// The version in the tag of an image: `redis:7.2.4-alpine`.
fn image_release(container: &Value, engine: Engine) -> Option<Release> {
    let tag = container["image"].as_str()?.rsplit('/').next()?.split_once(':')?.1;
    let number = tag.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
    // `redis:7` is the newest 7.x.
    let mut minors = supported_minors(engine).iter().map(|minor| minor.range);
    let newest = minors.rfind(|minor| minor.to_string().starts_with(&format!("{number}.")));
    Some(Release { engine, versions: number.parse().ok().or(newest)? })
}

/// Splits a command, given as a string or a list, into arguments. Unwraps `sh -c`.
pub(super) fn command_words(command: &Value) -> Vec<String> {
    let words = match command {
        Value::String(text) => split_words(text),
        Value::Array(items) => items.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => Vec::new(),
    };
    // `sh -c "redis-server --port 7000"`
    let script = words.iter().skip_while(|word| *word != "-c").nth(1);
    match script.map(|script| split_words(script)) {
        Some(inner) if inner.iter().any(|word| is_server_binary(word)) => {
            inner.into_iter().skip_while(|word| !is_server_binary(word)).collect()
        }
        _ => words,
    }
}

fn is_server_binary(word: &str) -> bool {
    ["redis-server", "valkey-server", "memcached"].iter().any(|name| word.ends_with(name))
}

fn split_words(text: &str) -> Vec<String> {
    let words = split_args(collapse_placeholders(text.to_owned()).as_bytes(), 0).unwrap_or_default();
    words.iter().map(|word| word.to_string_lossy().into_owned()).collect()
}

/// Appends the settings from the environment and the command line to `text`, the mounted configuration.
pub(super) fn build_server(
    name: &str,
    engine: Engine,
    container: &Value,
    mut text: String,
    command: &[String],
    address: Option<String>,
) -> ManifestServer {
    let is_memcached = engine == Engine::Memcached;
    let is_sentinel = name.contains("sentinel")
        || container["image"].as_str().is_some_and(|image| image.contains("sentinel"))
        || text.lines().any(|line| line.trim_start().starts_with("sentinel "))
        || command.iter().any(|word| word == "--sentinel" || word.ends_with("-sentinel"));
    let kind = match engine {
        Engine::Memcached => ConfigKind::Memcached,
        _ if is_sentinel => ConfigKind::Sentinel,
        _ => ConfigKind::Server,
    };
    let (mut command, environment) = (command.to_vec(), environment(container));
    if let Some(variables) = BitnamiEnv::from_container(container).filter(|_| !is_memcached) {
        text += &variables.to_conf(kind, !text.is_empty());
        command.extend(variables.get("EXTRA_FLAGS").into_iter().flat_map(split_words));
    } else {
        let image = container["image"].as_str().unwrap_or_default();
        let extra = [("redis-stack", "REDIS_ARGS"), ("valkey", "VALKEY_EXTRA_FLAGS")].into_iter();
        let extra = extra
            .filter(|(name, _)| image.contains(name))
            .filter_map(|(_, variable)| environment.get(variable));
        command.extend(extra.flat_map(|flags| split_words(flags)));
    }
    // If no configuration was mounted, include the file that the command names.
    let mut words = command.iter().skip_while(|word| !is_server_binary(word)).skip(1);
    if let Some(file) = words.next().filter(|word| !word.starts_with('-') && text.is_empty() && !is_memcached)
    {
        text.extend(write_directive("include", &[file]).map(|line| line + "\n"));
    }
    let dashes = if is_memcached { "-" } else { "--" };
    // Each command-line option becomes a configuration line. Only memcached options keep their leading dashes.
    let mut options: Vec<Vec<&str>> = Vec::new();
    for word in command.iter().filter(|word| *word != "--sentinel") {
        match word.strip_prefix(dashes) {
            Some(option) => options.push(vec![if is_memcached { word } else { option }]),
            None => options.last_mut().into_iter().for_each(|args| args.push(word)),
        }
    }
    for option in options {
        let args: Vec<&str> =
            option[1..].iter().map(|arg| expand_variable(option[0], arg, &environment)).collect();
        text.extend(write_directive(option[0], &args).map(|line| line + "\n"));
    }
    ManifestServer {
        name: format!("{name}.conf"),
        kind,
        text,
        address,
        release: image_release(container, engine),
    }
}

/// Expands `$NAME` and `${NAME:-default}`. The default of a password is unlikely to be the real one, so it is not used.
fn expand_variable<'a>(option: &str, word: &'a str, environment: &'a BTreeMap<String, String>) -> &'a str {
    // Compose passes `$$NAME` on to the shell as `$NAME`.
    let word = if word.starts_with("$$") { &word[1..] } else { word };
    let Some(name) = word.strip_prefix('$').map(|name| name.trim_matches(['{', '}', '(', ')'])) else {
        return word;
    };
    let default = name.split_once(":-").map(|(_, default)| default).filter(|_| !may_hold_secret(option));
    environment.get(name).map(String::as_str).or(default).unwrap_or(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    struct FixedContent;

    impl FileReader for FixedContent {
        fn read(&self, _: &Path) -> Result<String, String> {
            Ok("maxmemory 1gb\n".to_owned())
        }
    }

    fn read(text: &str) -> Vec<(String, String, String)> {
        let servers = servers_in_manifest(Path::new("a.yaml"), text, &FixedContent).unwrap();
        servers
            .into_iter()
            .map(|server| (server.name, server.address.unwrap_or_default(), server.text))
            .collect()
    }

    #[test]
    fn compose_services_combine_mounted_files_and_options() {
        let text = "services:\n  cache:\n    image: redis:7.2-alpine\n    command: redis-server /etc/redis.conf --appendonly yes --save 60 1\n\
                    \x20   volumes: [\"./redis.conf:/etc/redis.conf\"]\n  web: { image: nginx }\n";
        let expected = "maxmemory 1gb\nappendonly yes\nsave 60 1\n".to_owned();
        assert_eq!(read(text), [("cache.conf".to_owned(), "cache".to_owned(), expected)]);
    }

    #[test]
    fn variables_are_expanded_and_the_data_volume_sets_dir() {
        let text = "services:\n  a:\n    image: valkey/valkey\n    volumes: ['d:/data']\n\
                    \x20   command: sh -c 'valkey-server --requirepass $$PW --maxmemory ${MEM:-1gb}'\n\
                    \x20   environment: { PW: x, VALKEY_EXTRA_FLAGS: --hz 20 }\n";
        assert_eq!(read(text)[0].2, "dir /data\nrequirepass x\nmaxmemory 1gb\nhz 20\n");
    }

    #[test]
    fn a_major_version_tag_selects_the_newest_minor() {
        let release = image_release(&serde_json::json!({ "image": "redis:7-alpine" }), Engine::Redis);
        assert_eq!(release.unwrap().to_string(), "Redis 7.4");
    }

    #[test]
    fn syntax_errors_do_not_quote_the_text() {
        let error = servers_in_manifest(Path::new("a.yaml"), "a: 1\npassword: hunter2: x\n", &FixedContent)
            .unwrap_err();
        assert_eq!(error, "it is not valid YAML at line 2");
    }

    #[test]
    fn every_pod_of_a_chart_is_a_server() {
        let text = "kind: ConfigMap\nmetadata: { name: conf }\ndata:\n  redis.conf: |-\n    appendonly yes\n  master.conf: |-\n    hz 20\n\
                    \x20 replica.conf: |-\n    hz 30\n---\n\
                    kind: StatefulSet\nmetadata: { name: shop, namespace: prod }\nspec:\n  replicas: 2\n  serviceName: headless\n\
                    \x20 template:\n    spec:\n      volumes: [{ name: c, configMap: { name: conf } }]\n      containers:\n\
                    \x20       - image: docker.io/bitnami/redis:8.0.2-debian-12\n          env:\n\
                    \x20           - { name: REDIS_REPLICATION_MODE, value: replica }\n\
                    \x20           - { name: REDIS_MASTER_HOST, value: first.headless }\n            - { name: REDIS_PASSWORD }\n";
        let servers = read(text);
        assert_eq!(servers.len(), 2);
        assert_eq!(
            (servers[1].0.as_str(), servers[1].1.as_str()),
            ("shop-1.conf", "shop-1.headless.prod.svc.cluster.local")
        );
        assert_eq!(
            servers[1].2,
            "appendonly yes\nhz 30\nrequirepass ${REDIS_PASSWORD}\nreplicaof first.headless 6379\nmasterauth ${REDIS_PASSWORD}\n"
        );
    }

    #[test]
    fn bitnami_variables_become_directives() {
        let text = "services:\n  a:\n    image: bitnami/redis:7.2\n    environment: [REDIS_REPLICATION_MODE=replica, REDIS_MASTER_HOST=b,\n\
                    \x20     REDIS_PASSWORD=x, 'REDIS_EXTRA_FLAGS=--hz 20', 'REDIS_RDB_POLICY=900#1 60#9']\n\
                    \x20 s: { image: bitnami/valkey-sentinel, environment: { VALKEY_PRIMARY_HOST: b, VALKEY_SENTINEL_QUORUM: 3 } }\n\
                    \x20 o: { image: redis, environment: { REDIS_PASSWORD: unused } }\n";
        let texts: Vec<String> = read(text).into_iter().map(|server| server.2).collect();
        let server = "bind 0.0.0.0 ::\nappendonly yes\nsave 900 1 60 9\nrequirepass x\nreplicaof b 6379\nmasterauth x\nhz 20\n";
        let sentinel = "sentinel monitor mymaster b 6379 3\nsentinel down-after-milliseconds mymaster 60000\n\
                        sentinel failover-timeout mymaster 180000\n";
        assert_eq!(texts, [server, sentinel, ""]);
    }

    #[test]
    fn finds_servers_in_ansible_tasks_and_systemd_units() {
        let text = "- tasks:\n    - name: a\n      docker_container: { name: b, image: redis, command: 'redis-server --requirepass {{ x }}' }\n\
                    \x20   - { name: c, shell: redis-cli ping }\n    - { name: d, command: /usr/bin/memcached -m 64 }\n";
        let servers = read(text);
        assert_eq!(servers[0], ("b.conf".to_owned(), "b".to_owned(), "requirepass {{x}}\n".to_owned()));
        assert_eq!(servers[1], ("d.conf".to_owned(), String::new(), "-m 64\n".to_owned()));
        let unit = "[Service]\nEnvironment=PORT=7000 \"MORE=--hz 20\"\n\
                    ExecStart=-/usr/bin/redis-server /etc/redis.conf \\\n  --port ${PORT} $MORE\n";
        assert_eq!(read(unit)[0].2, "include /etc/redis.conf\nport 7000\nhz 20\n");
    }
}
