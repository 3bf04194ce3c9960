//! Copies of a host's files show whether a difference was not rolled out, needs a restart, was written by the server
//! itself, or will be lost at the next restart.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cachewright_deploy::change::{Change, ChangeClass, DriftSource, Subject};
use cachewright_model::NodeId;

use super::fixture::{DriftOptions, drift_with_host_files, render, version_and_build};
use crate::support::files::sha256;
use crate::support::local_fleet::{LocalFleet, text_setting};
use crate::support::port::Port;
use crate::support::servers::{Server, Servers};

fn spec(server: &Server, port: u16) -> String {
    let engine = server.engine.name();
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [{engine}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n{}\
         [{engine}.one.config]\nmaxmemory = \"1gb\"\nsave = [\"900 1\"]\nhz = 20\n\
         client-output-buffer-limit = [\"pubsub 64mb 16mb 90\"]\n",
        version_and_build(server)
    )
}

/// The text of a working file that `start.sh` creates from a rendered one.
fn working_file_text(rendered: &str) -> String {
    let sum = sha256(rendered);
    format!("# Working file, made by start.sh of the SHA-256 {sum}\n{rendered}")
}

/// The reported settings: name, class and state of the files.
fn settings(outcome: &[Change]) -> Vec<(String, ChangeClass, Option<DriftSource>)> {
    let summarize = |change: &Change| match &change.subject {
        Subject::Setting(name) => (name.clone(), change.class, change.drift_source),
        other => (other.to_string(), change.class, change.drift_source),
    };
    outcome.iter().map(summarize).collect()
}

struct Host {
    rendered: (String, String),
    working: (String, PathBuf),
}

impl Host {
    fn new(fleet: &LocalFleet) -> Self {
        let deployment = &fleet.model.deployments[0];
        let node = &deployment.nodes[0];
        let NodeId(id) = &node.id;
        let file = format!("{}.conf", deployment.target.engine.name());
        let artifact = fleet.artifact("one", id, &file);
        let text = String::from_utf8(artifact.bytes.to_vec()).unwrap();
        let path = PathBuf::from(text_setting(deployment, node, "dir").unwrap()).join(&file);
        std::fs::write(&path, working_file_text(&text)).unwrap();
        Host {
            rendered: (format!("{}/{id}/{file}", deployment.service.install_dir), text),
            working: (path.to_string_lossy().into_owned(), path),
        }
    }

    fn read_file(&self, host: &str, path: &str) -> Option<Vec<u8>> {
        assert_eq!(host, "a");
        if path == self.rendered.0 {
            return Some(self.rendered.1.clone().into_bytes());
        }
        (path == self.working.0).then(|| std::fs::read(&self.working.1).unwrap())
    }

    fn drift(&self, fleet: &LocalFleet) -> Vec<(String, ChangeClass, Option<DriftSource>)> {
        let copies = |host: &str, path: &str| self.read_file(host, path);
        let mut outcome = drift_with_host_files(fleet, &DriftOptions::default(), Some(&copies));
        settings(&outcome.remove("one/a").unwrap().unwrap())
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_state_of_files_is_reported() {
    for server in Servers::redis_and_valkey() {
        let port = Port::reserve();
        let fleet = render(&spec(server, port.number()));
        let mut host = Host::new(&fleet);
        let node = &fleet.model.deployments[0].nodes[0];
        let instance = server.launch().file(&host.working.1).listening_at(fleet.socket_addr(node)).start();
        assert_eq!(host.drift(&fleet), [], "{server}, fresh");

        let expected = |class, source| vec![("maxmemory".to_owned(), class, Some(source))];
        // The setting is changed only on the running server.
        instance.command(&["CONFIG", "SET", "maxmemory", "2gb"]);
        assert_eq!(host.drift(&fleet), expected(ChangeClass::Changed, DriftSource::RunningOnly), "{server}");
        // `CONFIG REWRITE` also writes the change to the working file (the copy that the server was started with).
        instance.command(&["CONFIG", "REWRITE"]);
        assert_eq!(host.drift(&fleet), expected(ChangeClass::Changed, DriftSource::Rewritten), "{server}");
        // Reverted on the running server, but its file still has it.
        instance.command(&["CONFIG", "SET", "maxmemory", "1gb"]);
        assert_eq!(host.drift(&fleet), expected(ChangeClass::AtRestart, DriftSource::Rewritten), "{server}");
        instance.command(&["CONFIG", "REWRITE"]);
        assert_eq!(host.drift(&fleet), [], "{server}, back");

        // The spec was not rolled out.
        let new = host.rendered.1.clone();
        let old = new.replace("maxmemory 1gb", "maxmemory 512mb");
        assert_ne!(new, old);
        host.rendered.1 = old.clone();
        std::fs::write(&host.working.1, working_file_text(&old)).unwrap();
        assert_eq!(
            host.drift(&fleet),
            expected(ChangeClass::AtRestart, DriftSource::NotRolledOut),
            "{server}"
        );
        instance.command(&["CONFIG", "SET", "maxmemory", "512mb"]);
        assert_eq!(host.drift(&fleet), expected(ChangeClass::Changed, DriftSource::NotRolledOut), "{server}");
        // Rolled out, but not restarted.
        host.rendered.1 = new;
        assert_eq!(host.drift(&fleet), expected(ChangeClass::Changed, DriftSource::Pending), "{server}");
        instance.command(&["CONFIG", "SET", "maxmemory", "1gb"]);
        assert_eq!(host.drift(&fleet), expected(ChangeClass::Expected, DriftSource::Pending), "{server}");

        // Only one of the two files was copied.
        instance.command(&["CONFIG", "SET", "maxmemory", "1gb"]);
        for path in [&host.rendered.0, &host.working.0] {
            let copies =
                |host_name: &str, asked: &str| host.read_file(host_name, asked).filter(|_| asked == path);
            let outcome =
                drift_with_host_files(&fleet, &DriftOptions::default(), Some(&copies)).remove("one/a");
            let reported = settings(&outcome.unwrap().unwrap());
            assert!(
                reported.contains(&("files".to_owned(), ChangeClass::Unreadable, None)),
                "{server}: {path}: {reported:?}"
            );
        }
        // Nothing was copied.
        let nothing = |_: &str, _: &str| None;
        let outcome = drift_with_host_files(&fleet, &DriftOptions::default(), Some(&nothing));
        let reported: BTreeMap<String, Vec<_>> =
            outcome.into_iter().map(|(node, list)| (node, settings(&list.unwrap()))).collect();
        assert_eq!(reported["one/a"], [("files".to_owned(), ChangeClass::Unreadable, None)], "{server}");
    }
}
